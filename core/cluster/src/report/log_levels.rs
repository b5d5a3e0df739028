//! Which events are steps of an ordinary procedure, and no warnings: hosts start, stop and reload one after another.
//!
//! Such an event is logged as information. If the procedure is not finished in time, it is logged again as a warning.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::machine::Why;
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::Alerts;
use crate::api::config::Config;
use crate::api::notice::Notice;
use crate::context::Context;
use crate::placement::offers::OwnReport;
use crate::quorum::Quorum;
use crate::settings::Settings;
use crate::transport::Transport;
use crate::transport::peers::{Peer, Peers};
use crate::transport::wire::Details;

/// The time for a reboot, or for a change that takes several steps on each host.
const PROCEDURE: Duration = Duration::from_secs(300);
/// The time for one reload of all hosts.
const RELOADS: Duration = Duration::from_secs(10);
/// The options whose change takes several steps.
const STEPWISE: [&str; 4] = ["nodes", "witnesses", "key-file", "accept-without-key"];
/// The time in which a new node receives and stores the cluster's node list.
const JOINING: Duration = Duration::from_secs(5);
/// A node that has just started may not accept connections yet.
const STARTING: Duration = Duration::from_secs(2);

/// What has been logged as information, and may become a warning.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Deferred {
    /// By the address that is dialled; with since when that fails, and why.
    unreachable: SortedMap<IpAddr, (Instant, Why)>,
    /// When it becomes one.
    nodes_wait: Option<Instant>,
    /// By node: when it becomes one, or never if it has, and the sections that differ.
    files: SortedMap<IpAddr, (Instant, Vec<String>)>,
}

impl Deferred {
    pub(crate) fn nodes_wait(&mut self, now: Instant) {
        self.nodes_wait = Some(now + PROCEDURE);
    }
}

impl Alerts {
    /// Whether a notice of the last input is part of an ordinary procedure.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most warnings are never expected")]
    pub(crate) fn is_expected(
        &self,
        notice: &Notice,
        settings: &Settings,
        peers: &Peers,
        quorum: &Quorum,
    ) -> bool {
        match notice {
            Notice::LeaseEnded { at, .. } => peers.get(*at).is_some_and(|peer| {
                // After a quick restart the next daemon has been heard already.
                let stopped = peer.loss.stopped;
                peer.has_stopped() || stopped > 0 && quorum.leases().is_revoked(peer.member, stopped)
            }),
            Notice::NodeUnreachable { at, .. } => self.deferred.unreachable.contains_key(&at.ip()),
            Notice::ServedElsewhere { .. } => quorum.has_begun_to_wait(),
            Notice::NodesWait { .. } => self.deferred.nodes_wait.is_some(),
            Notice::ConfigDiffers { at, .. } => {
                self.deferred.files.get(at).is_some_and(|(due, _)| *due != Instant::NEVER)
            }
            Notice::LeftCluster | Notice::LeaseLost => {
                !settings.config.nodes.contains(&settings.endpoint.ip())
            }
            _ => false,
        }
    }

    /// A node cannot be dialled. That is expected if it has not been started yet, or was shut down.
    pub(crate) fn defer_unreachable(
        &mut self,
        now: Instant,
        at: SocketAddr,
        since: Duration,
        why: Why,
        peers: &Peers,
        transport: &Transport,
    ) {
        let is_expected = |peer: &Peer| match peer.up {
            true => now.since(peer.up_since) < STARTING,
            false => peer.heard.is_none() || peer.has_stopped(),
        };
        if peers.get(transport.paths().node_at(at.ip())).is_some_and(is_expected) {
            self.deferred.unreachable.insert(at.ip(), (Instant(now.0.saturating_sub(since.0)), why));
        }
    }

    /// This node's file has changed.
    pub(crate) fn compare_files(&mut self, cx: &mut Context<'_>, settings: &Settings, peers: &Peers) {
        let up: Vec<IpAddr> = peers.iter().filter(|(_, peer)| peer.up).map(|(at, _)| at).collect();
        up.into_iter().for_each(|at| self.compare_file_of(cx, at, settings, peers));
    }

    /// Logs that another node's file has begun to differ from this node's, or differs in other sections.
    pub(crate) fn compare_file_of(
        &mut self,
        cx: &mut Context<'_>,
        at: IpAddr,
        settings: &Settings,
        peers: &Peers,
    ) {
        let details = peers.get(at).and_then(|peer| peer.details.as_ref());
        let sections =
            details.map(|(details, _)| differing_sections(&settings.config, details)).unwrap_or_default();
        if sections.is_empty() {
            self.deferred.files.remove(&at);
        } else if self.deferred.files.get(&at).is_none_or(|(_, known)| *known != sections) {
            let is_stepwise = sections.iter().any(|name| STEPWISE.contains(&name.as_str()));
            let due = cx.now + if is_stepwise { PROCEDURE } else { RELOADS };
            self.deferred.files.insert(at, (due, sections.clone()));
            cx.notice(Notice::ConfigDiffers { at, sections });
        }
    }

    /// Warns of the procedures that have not been finished in time.
    pub(crate) fn poll_deferred_warnings(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        peers: &Peers,
        transport: &Transport,
        quorum: &mut Quorum,
        own: &OwnReport,
    ) {
        quorum.repeat_served_elsewhere(cx, JOINING);
        let (deferred, paths, streams) = (&mut self.deferred, transport.paths(), transport.streams());
        deferred.unreachable.retain(|remote, (began, why)| {
            let (node, since) = (paths.node_at(*remote), cx.now.since(*began));
            let Some(peer) = peers.get(node).filter(|_| !streams.is_ready(node)) else { return false };
            if since >= PROCEDURE {
                let at = SocketAddr::new(*remote, settings.endpoint.port());
                cx.notice(Notice::NodeUnreachable { node: peer.member.0, at, since, why: *why });
            }
            since < PROCEDURE
        });
        deferred.files.retain(|at, (due, sections)| {
            let Some(peer) = peers.get(*at) else { return false };
            if cx.now >= *due && peer.up {
                *due = Instant::NEVER;
                cx.notice(Notice::ConfigDiffers { at: *at, sections: sections.clone() });
            }
            true
        });
        if deferred.nodes_wait.take_if(|due| cx.now >= *due).is_some()
            && !quorum.membership().list().has_staying_nodes(&settings.config.nodes)
            && let Some((at, _)) =
                peers.iter().find(|(_, peer)| peer.up && peer.state.file != own.state().file)
        {
            cx.notice(Notice::NodesWait { at });
        }
    }

    #[inline]
    pub(crate) fn nodes_wait(&mut self, now: Instant) {
        self.deferred.nodes_wait(now);
    }
}

/// The sections in which a node's file differs from this node's.
pub(super) fn differing_sections(config: &Config, details: &Details) -> Vec<String> {
    let (own, other) = (&config.sections, &details.sections);
    if other.is_empty() || own == other {
        return Vec::new();
    }
    let names: BTreeSet<&String> = own.keys().chain(other.keys()).collect();
    names.into_iter().filter(|name| own.get(*name) != other.get(*name)).cloned().collect()
}
#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Harness, host, second, startup};

    #[test]
    fn a_differing_file_becomes_a_warning_after_the_time_for_its_change() {
        for (section, due) in [("timing", 10), ("nodes", 300)] {
            let mut harness = Harness::default();
            let (settings, mut peers, mut alerts) =
                (Settings::new(&startup()), Peers::for_test(), Alerts::default());
            let mut details = Details::default();
            details.sections.insert(section.into(), "digest".into());
            _ = peers.details_received(second(0), host(2), details);
            for now in [0, 1] {
                alerts.compare_file_of(&mut harness.at(now), host(2), &settings, &peers);
            }
            assert_eq!(harness.effects().len(), 1, "it is logged once");
            assert_eq!(alerts.deferred.files.get(&host(2)).unwrap().0, second(due));
        }
    }

    #[test]
    fn losing_the_lease_is_expected_only_of_a_node_that_its_file_omits() {
        let (mut settings, peers, quorum) =
            (Settings::new(&startup()), Peers::for_test(), Quorum::for_test());
        assert!(!Alerts::default().is_expected(&Notice::LeaseLost, &settings, &peers, &quorum));
        settings.config.nodes.remove(0);
        assert!(Alerts::default().is_expected(&Notice::LeaseLost, &settings, &peers, &quorum));
    }
}
