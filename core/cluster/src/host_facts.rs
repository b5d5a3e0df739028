//! What the host has reported of its clock, its key, its fence and its neighbours.

pub(crate) mod endpoint;

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host;
use standin_base::private::Private;
use standin_base::time::Instant;

use self::endpoint::Endpoint;
use crate::api::file_findings::FileFindings;
use crate::api::host::{Fact, FailedHook};
use crate::api::notice::Notice;
use crate::api::responders::Responders;
use crate::api::shared_history::HistoryDigest;
use crate::api::status::{KeyStatus, OtherHolder};
use crate::api::verdict_types::VerdictReport;
use crate::changes::Changed;
use crate::context::Context;

/// What the host has reported beside its interfaces and addresses.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct HostFacts {
    /// Add this to the monotonic clock for microseconds since 1970.
    pub(crate) time_of_day: i64,
    pub(crate) other_holders: Vec<OtherHolder>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) responders: Option<Responders>,
    pub(crate) key: Option<KeyStatus>,
    pub(crate) log_lines_dropped: u64,
    /// Why the packet fence is not effective.
    pub(crate) fence_failure: Option<Private>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) lacks_guard: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) failed_hook: Option<FailedHook>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) cannot_restart: Option<Private>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) cannot_store: Option<Private>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) recorder_stopped: Option<Private>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) local_routes: Vec<IpAddr>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) endpoint: Endpoint,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) history: Option<HistoryDigest>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) files: FileFindings,
    /// What this node tells its peers for the hook `verdict`.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) verdict: Option<VerdictReport>,
}

impl HostFacts {
    /// Takes in a fact, if it is of a kind that is kept here.
    pub(crate) fn note(&mut self, cx: &mut Context<'_>, fact: Fact) -> Changed {
        let changed = Changed::STATE.when(matches!(
            fact,
            Fact::OtherHolders(_)
                | Fact::Responders(_)
                | Fact::Key(_)
                | Fact::PacketFence(_)
                | Fact::GuardMissing(_)
                | Fact::CannotRestart(_)
                | Fact::CannotStore(_)
                | Fact::RecorderStopped(_)
                | Fact::LocalRoutes(_)
                | Fact::HistoryDigest(_)
        ));
        match fact {
            Fact::Host(host::Fact::TimeOfDay { offset }) => self.time_of_day = offset,
            Fact::Host(host::Fact::Woke { slept }) => cx.notice(Notice::Woke { slept }),
            Fact::OtherHolders(all) => self.other_holders = all,
            Fact::Responders(responders) => self.responders = Some(responders),
            Fact::Key(key) => self.key = Some(key),
            Fact::GuardMissing(is_missing) => self.lacks_guard = is_missing,
            Fact::CannotRestart(why) => self.cannot_restart = why.map(Private::new),
            Fact::CannotStore(why) => self.cannot_store = why.map(Private::new),
            Fact::RecorderStopped(why) => self.recorder_stopped = why.map(Private::new),
            Fact::LocalRoutes(addresses) => self.local_routes = addresses,
            Fact::HistoryDigest(digest) => self.history = Some(digest),
            Fact::EndpointFailure(why) => {
                self.endpoint.reported(cx.now, why.map(Private::new));
                return Changed::OFFERS;
            }
            Fact::Files(findings) => {
                self.files = findings;
                return Changed::STATUS;
            }
            Fact::LogLinesDropped(lines) => self.log_lines_dropped = lines,
            Fact::PacketFence(state) => self.fence_failure = state.err().map(Private::new),
            Fact::Host(_)
            | Fact::InterfaceProblems(_)
            | Fact::ProcessExited(_)
            | Fact::RoutesChanged
            | Fact::Retransmissions(_)
            | Fact::OtherVrfs(_)
            | Fact::InterfacesChosen(_)
            | Fact::AddressCleanedUp(_)
            | Fact::StateCleanedUp(_)
            | Fact::BeaconInterfaces(_)
            | Fact::Beacons(_)
            | Fact::MacChanged(_)
            | Fact::GuardedUnitsStopped
            | Fact::Connections { .. }
            | Fact::ProvisionalClaimed => {}
        }
        changed
    }

    pub(crate) fn set_failed_hook(&mut self, hook: Option<FailedHook>) -> Changed {
        Changed::STATE
            .and(Changed::STATUS)
            .when(core::mem::replace(&mut self.failed_hook, hook) != self.failed_hook)
    }

    pub(crate) fn set_verdict(&mut self, report: Option<VerdictReport>) -> Changed {
        Changed::STATE.when(core::mem::replace(&mut self.verdict, report) != self.verdict)
    }

    pub(crate) const fn unix_micros(&self, at: Instant) -> i64 {
        self.time_of_day.saturating_add_unsigned(at.0)
    }
}
