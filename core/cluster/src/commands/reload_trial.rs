//! Tries the checks of a file before it becomes active, and decides whether they would cause an outage.
//!
//! A node that would become ineligible for an address asks its peers what they can serve. Heartbeats would not do: they
//! are outdated when all nodes reload at once. A peer leaves out what its own trial has put in doubt. So a node relies
//! only on peers that ask later than itself, if at all, and the last one to ask is refused.
//!
//! If peers do not answer, the node waits for 1 to 9 s and then relies on their heartbeats. A trial covers each check
//! that is new, renamed, or has another test, `invert` or `timeout`. A changed check that was down still needs
//! `up-after` successes.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::private::Private;
use standin_base::reader::Reader;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::Addresses;
use standin_leases::ranks::Rank;

use crate::api::config::{AddressConfig, CheckConfig, Config};
use crate::api::host::{CommandEnd, Job};
use crate::api::status::{CheckStatus, summarise};
use crate::context::{Context, Purpose};
use crate::health::checks::{FirstRun, FirstRuns, failure_of};
use crate::health::criteria::Criteria;
use crate::report::Overview;
use crate::transport::Transport;
use crate::transport::peers::Peer;
use crate::transport::wire::Message;

/// After this, heartbeats stand in for the replies of peers that have no stream.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// Each node waits this much longer than the one before it, and so sees what that one has decided.
const STAGGER: Duration = Duration::from_millis(500);
const STAGGERED_MAX: usize = 16;

/// Why a file would cause an outage.
pub(crate) enum Refusal {
    /// A holder's check fails on this host, which holds its address.
    FailsOnHolder { check: String, failure: Failure },
    /// A check would take these addresses from the last node that can serve them.
    NoOtherNode { check: String, failure: Failure, addresses: Vec<IpAddr> },
}

impl Refusal {
    /// The refusal for somebody who can repeat `standin SUBCOMMAND` with `--force`.
    pub(crate) fn describe(&self, subcommand: &str, reader: Reader<'_>) -> String {
        let force = reader.command(format_args!("{subcommand} --force"));
        match self {
            Self::FailsOnHolder { check, failure } => format!(
                "check {check} fails on this host, which holds its address ({}): correct the check, or run {force}",
                failure.show(reader)
            ),
            Self::NoOtherNode { check, failure, addresses } => format!(
                "check {check} fails on this host ({}), and no other node can serve {} now (correct the check, \
                 or run {force})",
                if failure.is_empty() { "it is still recovering".into() } else { failure.show(reader) },
                summarise(addresses.iter().copied()).unwrap_or_default()
            ),
        }
    }
}

/// A valid file that is not active yet.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Trial {
    pub(super) config: Box<Config>,
    pub(super) first_runs: FirstRuns,
    started: Instant,
    /// How many checks have not ended yet.
    running: usize,
    /// When the peers were asked.
    asked: Option<Instant>,
    /// What each peer can serve.
    replies: BTreeMap<IpAddr, Addresses>,
}

impl Trial {
    pub(super) fn start(cx: &mut Context<'_>, config: Box<Config>, overview: &Overview<'_>) -> Self {
        let (own, active) = (overview.settings.endpoint.ip(), overview.health.checks());
        let mut running = 0;
        for check in config
            .checks_for(own)
            .iter()
            .filter(|check| active.is_untested(check))
            .chain(holder_checks_to_try(&config, overview))
        {
            let CheckConfig { name, probe, timeout, .. } = check.clone();
            cx.start(Purpose::FirstRun(name.clone()), Job::Check { name, probe, timeout });
            running += 1;
        }
        Self {
            config,
            first_runs: FirstRuns::new(),
            started: cx.now,
            running,
            asked: None,
            replies: BTreeMap::new(),
        }
    }

    pub(super) fn check_finished(&mut self, name: String, end: &CommandEnd, output: &Private) {
        self.running = self.running.saturating_sub(1);
        if let Some(check) = self
            .config
            .checks
            .iter()
            .chain(self.config.holder_checks.iter().map(|one| &one.check))
            .find(|check| check.name == name)
        {
            let failure = failure_of(check, end, output);
            let cannot_run = end.inability(output);
            self.first_runs.insert(name, FirstRun { started: self.started, failure, cannot_run });
        }
    }

    pub(super) const fn is_running(&self) -> bool {
        self.running > 0
    }

    pub(super) fn peer_replied(&mut self, from: IpAddr, addresses: Vec<IpAddr>) {
        self.replies.insert(from, addresses.into_iter().collect());
    }

    /// The addresses for which the file's checks would make this node ineligible, each with the first such check.
    pub(super) fn losses(&self, overview: &Overview<'_>) -> BTreeMap<IpAddr, CheckStatus> {
        let checks = self.config.checks_for(overview.settings.endpoint.ip());
        let checks = checks.iter().map(|check| overview.health.checks().preview(check, &self.first_runs));
        let down: Vec<_> = checks.filter(|check| check.up == Some(false)).collect();
        if down.is_empty() {
            return BTreeMap::new();
        }
        let (criteria, servable) = (Criteria::of(&self.config), servable(overview));
        let addresses = self
            .config
            .addresses_for(overview.settings.endpoint.ip())
            .map(|one| one.address)
            .filter(|address| servable.contains(address));
        addresses.filter_map(|address| Some((address, criteria.blocking(address, &down)?.clone()))).collect()
    }

    /// Whether the file may become active, or why not; none while replies are missing.
    pub(super) fn judge(
        &mut self,
        cx: &mut Context<'_>,
        id: u64,
        overview: &Overview<'_>,
        transport: &mut Transport,
    ) -> Option<Result<(), Refusal>> {
        // No standby can tell whether such a check would pass there.
        for name in self.config.holder_checks.iter().map(|one| &one.check.name) {
            if let Some(FirstRun { failure: Some(failure), .. }) = self.first_runs.get(name) {
                return Some(Err(Refusal::FailsOnHolder { check: name.clone(), failure: failure.clone() }));
            }
        }
        let mut losses = self.losses(overview);
        let peers = || {
            overview
                .peers
                .iter()
                .filter(|(_, peer)| peer.leased && !peer.state.stopping && !peer.state.witness)
        };
        let earlier = overview.peers.iter().filter(|(_, peer)| peer.member < overview.quorum.me()).count();
        let timeout = REPLY_TIMEOUT + STAGGER.times(earlier.min(STAGGERED_MAX) as u64);
        let is_late = self.asked.is_some_and(|asked| cx.now.since(asked) >= timeout);
        for (at, peer) in peers() {
            match self.replies.get(&at) {
                Some(addresses) => losses.retain(|address, _| !addresses.contains(address)),
                None if is_late => losses.retain(|address, _| !seems_able(peer, *address)),
                None => {}
            }
        }
        let Some(CheckStatus { name, failure, .. }) = losses.values().next() else { return Some(Ok(())) };
        if self.asked.is_none() {
            self.asked = Some(cx.now);
            transport.broadcast(cx, &Message::StandbyQuery { id });
        }
        if !is_late && peers().any(|(at, _)| !self.replies.contains_key(&at)) {
            return None;
        }
        let addresses = losses.keys().copied().collect();
        Some(Err(Refusal::NoOtherNode { check: name.clone(), failure: failure.clone(), addresses }))
    }
}

/// The new or changed holder's checks of services that run here, and that the file starts in the same way.
fn holder_checks_to_try<'a>(
    new: &'a Config,
    overview: &Overview<'_>,
) -> impl Iterator<Item = &'a CheckConfig> {
    let (active, local) = (&overview.settings.config, overview.addresses.local());
    let is_unchanged = move |one: &AddressConfig| {
        local.configured(one.address).is_some_and(|old| old.units == one.units)
            && active.hooks.own_up.get(&one.address) == new.hooks.own_up.get(&one.address)
    };
    let held = move || new.addresses.iter().filter(move |one| local.holds(one.address));
    new.holder_checks.iter().map(|one| &one.check).filter(move |check| {
        !active
            .holder_checks
            .iter()
            .any(|old| (&old.check.probe, old.check.invert) == (&check.probe, check.invert))
            && (&active.hooks.address_up, &active.hooks.own_up) == (&new.hooks.address_up, &new.hooks.own_up)
            && active.hooks.on_state.keys().eq(new.hooks.on_state.keys())
            && held().all(is_unchanged)
            && held().any(|one| one.holder_checks.contains(&check.name))
    })
}

/// The addresses that this node serves or could serve, without those that only a pause keeps here.
pub(super) fn servable(overview: &Overview<'_>) -> Addresses {
    let (view, health) = (overview.own_view(), overview.health);
    let lists = &view.lists;
    let kept = lists.holds.iter().filter(|address| lists.rank(**address).is_impaired());
    let all = lists.offers.iter().chain(lists.with_rank(Rank::LastResort)).chain(kept).copied();
    all.filter(|address| {
        view.leased && health.criteria().blocking(*address, health.checks().statuses()).is_none()
    })
    .collect()
}

/// Whether a peer offers an address, and has no check on its way down, which its offers show only after `down-after`.
fn seems_able(peer: &Peer, address: IpAddr) -> bool {
    let mut checks = peer.details.iter().flat_map(|(details, _)| &details.checks);
    peer.lists.rank(address) >= Rank::LastResort
        && !checks.any(|check| check.up.is_none_or(|up| up && check.failures > 0))
}
