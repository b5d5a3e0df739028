//! The drills that have failed on this host. It remembers them until one passes, or an operator clears them.
//!
//! A change takes effect at once. Its request is answered when the disk has it, or says that it does not.
//! [`ranks`] has the consequences for placement.

mod ranks;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::host::FileError;
use standin_base::private::Private;
use standin_base::time::Instant;
use standin_leases::Plant;

use self::ranks::Followed;
pub(crate) use self::ranks::{RankInputs, has_address, has_lost_partner};
use crate::api::attribution::one_line;
use crate::api::failed_drills::{DrillStage, FailedDrill};
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::api::startup::Startup;
use crate::changes::Changed;
use crate::context::{Context, Purpose};
use crate::settings::Settings;
use crate::stored::{Stored, WRITE_TIMEOUT};
use crate::transport::Transport;
use crate::transport::replies::{Requester, WAITING_MAX};

/// The file in the state directory.
const FILE: &str = "failed-starts";
/// Only so many of the newest failures keep their details, because all are sent to the other nodes after every change.
const WITH_DETAILS: usize = 16;

/// The failed drills, and the requests that wait until they are stored.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct FailedDrills {
    /// The newest first, and at most one for each address that this node may serve.
    all: Vec<FailedDrill>,
    /// The groups of their addresses. An address without a group forms its own.
    groups: Vec<Vec<IpAddr>>,
    /// Counts the changes of `all`.
    revision: Stored<u64>,
    waiting: Vec<Waiting>,
    followed: Followed,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Waiting {
    requester: Requester,
    deadline: Instant,
}

impl FailedDrills {
    pub(super) fn new(startup: &Startup) -> Self {
        if startup.plants.has(Plant::FailedDrillIsForgotten) {
            return Self::default();
        }
        Self { all: startup.failed_drills.clone(), ..Self::default() }
    }

    /// Follows the groups of a file, and drops the addresses that it does not let this node serve.
    pub(super) fn configure(&mut self, cx: &mut Context<'_>, settings: &Settings) {
        let count = self.all.len();
        let mut seen = BTreeSet::new();
        self.all.retain(|drill| may_serve(drill.address, settings) && seen.insert(drill.address));

        if self.all.len() == count {
            self.find_groups(settings);
        } else {
            _ = self.changed(cx, settings);
        }
    }

    /// The newest first.
    pub(crate) fn all(&self) -> &[FailedDrill] {
        &self.all
    }

    /// Remembers a failure, or says why it cannot.
    pub(crate) fn record(
        &mut self,
        cx: &mut Context<'_>,
        mut drill: FailedDrill,
        settings: &Settings,
    ) -> Result<Changed, String> {
        let address = drill.address;
        if !may_serve(address, settings) {
            return Err(format!(
                "the configuration of node {} does not let it serve {address}",
                settings.endpoint.ip()
            ));
        }
        cx.notice(Notice::DrillFailed { address });

        // Otherwise the next drill without a test could clear a failed test.
        let has_failed_test =
            self.all.iter().any(|known| known.address == address && known.stage == DrillStage::Test);
        if has_failed_test && drill.stage == DrillStage::Takeover {
            return Ok(Changed::NOTHING);
        }

        drill.problem.details = one_line(drill.problem.details.for_operator(), FailedDrill::DETAILS_MAX);
        self.all.retain(|known| known.address != address);
        self.all.insert(0, drill);
        if let Some(older) = self.all.get_mut(WITH_DETAILS) {
            older.problem.details = Private::default();
        }
        Ok(self.changed(cx, settings))
    }

    /// A drill has moved these addresses here with their groups, and its test has passed for the `tested` ones.
    pub(crate) fn pass(
        &mut self,
        cx: &mut Context<'_>,
        moved: &[IpAddr],
        tested: &[IpAddr],
        settings: &Settings,
    ) -> Changed {
        let moved = settings.config.with_groups(moved.iter().copied());
        let tested: BTreeSet<IpAddr> = tested.iter().map(IpAddr::to_canonical).collect();

        let addresses = self.remove(|drill| match drill.stage {
            DrillStage::Takeover => moved.contains(&drill.address),
            DrillStage::Test => tested.contains(&drill.address),
        });
        if addresses.is_empty() {
            return Changed::NOTHING;
        }

        cx.notice(Notice::DrillCleared { addresses, passed: true });
        self.changed(cx, settings)
    }

    /// An operator clears the failures of an address and its group, or all.
    pub(crate) fn forget(
        &mut self,
        cx: &mut Context<'_>,
        address: Option<IpAddr>,
        settings: &Settings,
    ) -> Changed {
        let group = settings.config.with_groups(address);

        let addresses = self.remove(|drill| address.is_none() || group.contains(&drill.address));
        if addresses.is_empty() {
            return Changed::NOTHING;
        }

        cx.notice(Notice::DrillCleared { addresses, passed: false });
        self.changed(cx, settings)
    }

    /// Answers a request as soon as the disk has what this node remembers. A write that has failed is repeated.
    pub(crate) fn answer_once_stored(
        &mut self,
        cx: &mut Context<'_>,
        requester: Requester,
        settings: &Settings,
        transport: &mut Transport,
    ) {
        self.store(cx, self.revision.wanted());

        if !self.revision.is_writing() {
            transport.reply(cx, requester, Ok(()));
        } else if self.waiting.len() >= WAITING_MAX {
            transport.reply(cx, requester, Err(not_stored("too many requests are waiting", settings)));
        } else {
            self.waiting.push(Waiting { requester, deadline: cx.now + WRITE_TIMEOUT });
        }
    }

    /// A write has ended.
    pub(crate) fn stored(
        &mut self,
        cx: &mut Context<'_>,
        result: Result<(), FileError>,
        settings: &Settings,
        transport: &mut Transport,
    ) {
        if let Err(error) = result {
            cx.notice(Notice::StateNotStored { file: FILE, error });
        }
        if self.revision.finished(result.is_ok()).is_some() {
            self.write(cx);
            return;
        }

        let answer = result.map_err(|error| not_stored(&error.to_string(), settings));
        for waiting in core::mem::take(&mut self.waiting) {
            transport.reply(cx, waiting.requester, answer.clone());
        }
    }

    /// Answers the requests that have waited for the disk too long.
    pub(crate) fn poll_requests(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        transport: &mut Transport,
    ) {
        let now = cx.now;
        for late in self.waiting.extract_if(.., |waiting| now >= waiting.deadline) {
            let why = format!("no answer from the disk within {WRITE_TIMEOUT}");
            transport.reply(cx, late.requester, Err(not_stored(&why, settings)));
        }
    }

    /// Returns the addresses of the removed failures.
    fn remove(&mut self, is_meant: impl Fn(&FailedDrill) -> bool) -> Vec<IpAddr> {
        self.all.extract_if(.., |drill| is_meant(drill)).map(|drill| drill.address).collect()
    }

    fn changed(&mut self, cx: &mut Context<'_>, settings: &Settings) -> Changed {
        self.find_groups(settings);
        self.store(cx, self.revision.wanted() + 1);
        Changed::OFFERS.and(Changed::STATUS)
    }

    fn find_groups(&mut self, settings: &Settings) {
        let affected = settings.config.with_groups(self.all.iter().map(|drill| drill.address));

        let mut groups: BTreeMap<Result<&String, IpAddr>, Vec<IpAddr>> = BTreeMap::new();
        for entry in settings.config.addresses.iter().filter(|entry| affected.contains(&entry.address)) {
            groups.entry(entry.group.as_ref().ok_or(entry.address)).or_default().push(entry.address);
        }
        self.groups = groups.into_values().collect();
        self.followed = Followed::default();
    }

    fn store(&mut self, cx: &mut Context<'_>, revision: u64) {
        if self.revision.set(revision).is_some() {
            self.write(cx);
        }
    }

    /// Every user can read the file, so it gets no details.
    fn write(&self, cx: &mut Context<'_>) {
        let public = self.all.iter().map(|drill| FailedDrill {
            problem: drill.problem.ending.map_or_default(Failure::from),
            ..*drill
        });
        cx.start(Purpose::StoreFailedDrills, Job::StoreFailedDrills(public.collect()));
    }
}

fn may_serve(address: IpAddr, settings: &Settings) -> bool {
    let this_node = settings.endpoint.ip();
    settings.address_of(this_node, address).is_some() && !settings.excludes(this_node, address)
}

fn not_stored(why: &str, settings: &Settings) -> String {
    format!(
        "that is in effect, but may not outlast a restart: node {} cannot write {}/{FILE} ({why})",
        settings.endpoint.ip(),
        settings.reader().state_directory()
    )
}
