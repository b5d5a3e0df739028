//! Risks: clients are served, but the next failure may end that, or failures keep recurring.
//!
//! The rows and their comments have the same form as in `problems.rs`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::kinds::problems;
use standin_base::private::Private;
use standin_base::reader::{Audience, Reader};

use super::cause::Cause;
use super::failed_drills::{self, DrillStage};
use super::problems::{list_nodes, look_alike, name_nodes};
use super::router_types::{RouterState, RouterStatus};
use super::service_types::{Remark, RemarkKind};
use super::status::{
    AddressStatus, FailingCheck, NodeName, NodeStatus, Problem, Status, Warning, rounded_up, summarise,
};
use super::timing_status::Misfit;

/// For so many minutes a failover counts as recent.
pub(crate) const RECENT_MINUTES: u64 = 10;
/// An address with so many recent failovers is flapping.
const FLAPPING: u32 = 3;

problems! {
    /// What endangers addresses that are served now. A risk alone does not make a [`Status`] unhealthy.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    #[cfg_attr(feature = "serde", serde(tag = "kind", rename_all = "kebab-case"))]
    pub enum Risk in describe(reader: Reader<'_>) {
        /// The majority needs every node that can still vote. If one more is lost, no address is served.
        ///
        /// Bring the missing nodes back, or replace them.
        "no_spare_vote" NoSpareVote {
            /// How many nodes can vote.
            voting: u32,
            /// How many should.
            voters: u32,
            /// How many of those are up.
            up: u32,
        } => "{voting} of {voters} nodes {}: if one more is lost, no address is served",
            if voting == up { "are up" } else { "can vote" };
        /// Enough nodes can vote, but if a certain node is lost, too few of the others reach each other to form a
        /// majority.
        ///
        /// Repair the network between the other nodes.
        "quorum_depends_on_node" QuorumDependsOn {
            /// That node.
            node: NodeName,
        } => "if node {node} is lost, no majority is left: repair the network between the other nodes";
        /// No other node could take addresses over, or their service is down on the node that would.
        ///
        /// Repair or undrain a standby. If a check should pass on one host only, give it `role = true`.
        "no_standby" NoStandby {
            /// The node that has them.
            node: NodeName,
            /// The addresses.
            addresses: Vec<IpAddr>,
            /// The checks that are the cause, if any.
            failing: Vec<FailingCheck>,
        } => "{}", describe_no_standby(node, addresses, failing);
        /// An address has had three or more unplanned moves, outages or lost claims within ten minutes.
        ///
        /// Run `standin why` for the causes. Repair the service, or make its check more tolerant.
        "flapping" Flapping {
            /// The addresses, the one with the most failovers first.
            addresses: Vec<IpAddr>,
            /// How many that one has had.
            failovers: u32,
            /// The reason for the last of them.
            #[cfg_attr(feature = "serde", serde(serialize_with = "super::sentences::optional_cause"))]
            why: Option<Cause>,
        } => "{}", describe_flapping(addresses, *failovers, why.as_ref(), reader);
        /// A round trip to another node takes longer than `timing` tolerates. If the leader is lost, the failover
        /// takes seconds.
        ///
        /// Choose a longer `timing`.
        "slow_link" SlowLink {
            /// The round trip.
            measured_ms: u32,
            /// What the timing tolerates.
            tolerated_ms: u32,
        } => "a round trip to another node takes {measured_ms} ms, but `timing` tolerates {tolerated_ms} ms: \
            if the leader is lost, the failover takes seconds; choose a longer `timing`";
        /// A daemon runs, but would not return after a reboot. Its configuration or key on disk is broken, its key
        /// file was replaced, a user or CA file that a check needs is missing, or `standin.service` runs it and is not
        /// enabled.
        ///
        /// Repair the cause that the status names.
        "cannot_restart" CannotRestart {
            /// Their nodes.
            nodes: Vec<NodeName>,
            /// The cause and its remedy.
            why: Private,
        } => "{} would not come back after a reboot: {}", name_nodes(nodes), why.show(reader);
        /// The last start of a unit or of an `only-on-holder` check has failed on a node. A failover to that node may
        /// fail too, and it gets no failback.
        ///
        /// Repair the service. Then move the address to that host, or run `standin reload` there.
        "failed_start" FailedStart {
            /// That node.
            node: NodeName,
            /// The name of the unit or holder's check.
            name: String,
            /// Whether it is a check.
            is_check: bool,
            /// How it has failed.
            problem: Failure,
        } => "{}", describe_failed_start(name, *is_check, &[*node], problem, reader);
        /// An address has failed a drill on a node. That node gets the address only as a last resort, and its clients may
        /// then get no service.
        ///
        /// Repair that host and drill again, or run `standin drill --forget NODE`.
        "failed_drill" FailedDrill {
            /// That node.
            node: NodeName,
            /// The addresses, the one with the newest failure first. The other fields describe that failure.
            addresses: Vec<IpAddr>,
            /// How long ago it was.
            seconds_ago: u32,
            /// What has failed.
            stage: DrillStage,
            /// How it has failed.
            problem: Failure,
        } => "{}", failed_drills::describe_risk(node, addresses, *seconds_ago, *stage, problem, reader);
        /// The processes of a unit have ended, but systemd still calls it active, so its address does not move.
        ///
        /// Restart the unit, and see what `standin check` says about it on that host.
        "unit_exited" UnitExited {
            /// The node on which it should run.
            node: NodeName,
            /// The unit.
            unit: String,
        } => "unit {unit} has no processes left on node {node}, although systemd calls it active: restart it, and \
            see `standin check` there";
        /// A node cannot write its state directory, so a restart there forgets drains and changes of `nodes`.
        ///
        /// Repair that disk, or free space on it.
        "cannot_store" CannotStore {
            /// That node.
            node: NodeName,
            /// The directory and its error.
            why: Private,
        } => "node {node} cannot write {}, so a restart there forgets drains and changes of `nodes`: repair that disk",
            if reader.audience == Audience::Operator { why.for_operator() } else { "its state directory" };
        /// A node's flight recorder has stopped although it is enabled, so an incident there could not be replayed.
        ///
        /// Repair the cause that the status names. If the risk stays, drain the node and restart its daemon.
        "recorder_stopped" RecorderStopped {
            /// That node.
            node: NodeName,
            /// The cause.
            why: Private,
        } => "the flight recorder has stopped on node {node} ({}), so an incident there could not be replayed: repair that; \
            if this stays, drain the node and restart its daemon", why.show(reader);
        /// Another program, such as a cloud's guest agent, has added a local route for a virtual IP. So a node answers
        /// for that address without holding it.
        ///
        /// Find the route with `ip route show table local`, remove it, and keep the program from adding it again.
        "local_route" LocalRoute {
            /// That node.
            node: NodeName,
            /// The addresses.
            addresses: Vec<IpAddr>,
        } => "node {node} answers for {} {}", summarise(addresses.iter().copied()).unwrap_or_default(), Risk::LOCAL_ROUTE_ADVICE;
        /// For 30 s, a holder has had no route from its virtual IPs to other networks.
        ///
        /// Restore the route on that host. If all clients are on the address's own network, set `watch-router =
        /// false`.
        "no_route" NoRoute {
            /// That node.
            node: NodeName,
            /// The addresses.
            addresses: Vec<IpAddr>,
            /// For how long.
            seconds: u32,
        } => "node {node} has had no route from {} to other networks for {}",
            summarise(addresses.iter().copied()).unwrap_or_default(), rounded_up(*seconds);
        /// For 30 s, the first router has not answered the pings from a virtual IP. This counts if the router answered
        /// before, or with `watch-router = true`.
        ///
        /// Run `standin check --router` on the holder.
        "router_silent" RouterSilent {
            /// Their holder.
            node: NodeName,
            /// The addresses.
            addresses: Vec<IpAddr>,
            /// The router; none on a point-to-point link.
            router: Option<IpAddr>,
            /// For how long.
            seconds: u32,
        } => "the router{} has not answered {} on node {node} for {}",
            router.map(|router| format!(" {router}")).unwrap_or_default(),
            summarise(addresses.iter().copied()).unwrap_or_default(), rounded_up(*seconds);
        /// This node runs a file as root that another user can change. That user could become root, so reloads are
        /// refused.
        ///
        /// Run `standin check` on this host, which prints the `chown` or `chmod` that repairs it.
        "unsafe_files" UnsafeFiles {
            /// This node.
            node: NodeName,
            /// The file, the cause and the remedy.
            why: Private,
        } => "another user could become root on node {node}, so reloads fail there: {}", why.show(reader);
        /// A node cannot use the packet fence, and has fallen back on the guard process. It would keep answering if
        /// its daemon and guard were killed together.
        ///
        /// Restore the packet fence on that host, or set `fence = "kernel"` on all nodes.
        "fence_fallback" FenceFallback {
            /// That node.
            node: NodeName,
        } => "node {node} has fallen back on the fence `guard`, and would keep answering if its daemon and guard were killed \
            together: restore its packet fence, or set `fence = \"kernel\"` on all nodes";
    }
}

impl Risk {
    /// The cause and remedy of [`Risk::LocalRoute`], for `standin check`.
    pub const LOCAL_ROUTE_ADVICE: &'static str = "even without a lease, because another program has added a local route \
        (see `ip route show table local`): remove it. On Google Cloud, set `ip_forwarding = false` under `[NetworkInterfaces]` in \
        /etc/default/instance_configs.cfg, disable nm-cloud-setup, and reboot that host";
}

#[expect(clippy::wildcard_enum_match_arm, reason = "few risks are shared by several nodes, or have a cause")]
impl Risk {
    /// Its nodes, if other nodes often have the same risk; otherwise empty.
    #[must_use]
    pub fn shared_nodes(&self) -> &[NodeName] {
        match self {
            Self::FailedStart { node, .. } => core::slice::from_ref(node),
            Self::CannotRestart { nodes, .. } => nodes,
            _ => &[],
        }
    }

    /// Whether both can be [shared](Self::shared_nodes), and the reader sees no difference but their nodes.
    #[must_use]
    pub fn is_alike(&self, other: &Self, reader: Reader<'_>) -> bool {
        match (self, other) {
            (
                Self::FailedStart { name, is_check, problem, .. },
                Self::FailedStart {
                    name: other_name, is_check: other_is_check, problem: other_problem, ..
                },
            ) => {
                name == other_name && is_check == other_is_check && look_alike(problem, other_problem, reader)
            }
            (Self::CannotRestart { why, .. }, Self::CannotRestart { why: other_why, .. }) => {
                reader.audience != Audience::Operator || why == other_why
            }
            _ => false,
        }
    }

    /// One text for all `nodes` whose risks are [alike](Self::is_alike). A risk that is never shared ignores them.
    #[must_use]
    pub fn describe_for(&self, nodes: &[NodeName], reader: Reader<'_>) -> String {
        match self {
            Self::FailedStart { name, is_check, problem, .. } => {
                describe_failed_start(name, *is_check, nodes, problem, reader)
            }
            Self::CannotRestart { why, .. } => {
                // They come in the order of their private causes.
                let mut nodes = nodes.to_vec();
                nodes.sort_by_key(|node| node.number);
                Self::CannotRestart { nodes, why: why.clone() }.describe(reader)
            }
            _ => self.describe(reader),
        }
    }

    /// Its text without the cause of the last failover, for a report that shows that elsewhere.
    #[must_use]
    pub fn describe_without_cause(&self, reader: Reader<'_>) -> String {
        match self {
            Self::Flapping { addresses, failovers, .. } => {
                describe_flapping(addresses, *failovers, None, reader)
            }
            _ => self.describe(reader),
        }
    }
}

fn describe_flapping(
    addresses: &[IpAddr],
    failovers: u32,
    why: Option<&Cause>,
    reader: Reader<'_>,
) -> String {
    let worst = summarise(addresses.iter().copied().take(1)).unwrap_or_default();
    let last = why.map_or_default(|why| format!(" (last: {})", why.describe(reader)));
    let others = match addresses {
        [] | [_] => String::new(),
        [_, other] => format!(", and {other} is flapping too"),
        [_, others @ ..] => format!(", and {} other addresses are flapping too", others.len()),
    };

    format!(
        "flapping: {failovers} failovers of {worst} in {RECENT_MINUTES} min{last}{others}; {} lists the causes",
        reader.command("why")
    )
}

fn describe_failed_start(
    name: &str,
    is_check: bool,
    nodes: &[NodeName],
    failure: &Failure,
    reader: Reader<'_>,
) -> String {
    format!(
        "{} {name} failed at its last start on {} ({}), so that node gets no failback: repair it, then move the address \
         there, or run `standin reload` there",
        if is_check { "check" } else { "unit" },
        list_nodes(nodes),
        failure.show(reader)
    )
}

fn describe_no_standby(node: &NodeName, addresses: &[IpAddr], failing: &[FailingCheck]) -> String {
    let addresses = summarise(addresses.iter().copied()).unwrap_or_default();
    let Some(FailingCheck { check, .. }) = failing.first() else {
        return format!("only node {node} can serve {addresses} now");
    };
    let nodes: Vec<_> = failing.iter().filter(|one| one.check == *check).map(|one| one.node).collect();
    format!(
        "{addresses} cannot fail over: check {check} is down on {}; repair the service there",
        name_nodes(&nodes)
    )
}

impl Status {
    /// What would be down if one more node were lost, and what keeps failing over.
    #[must_use]
    pub fn risks(&self) -> Vec<Risk> {
        let mut risks = self.router_risks();
        let with_local_routes = self.nodes.iter().filter(|node| !node.local_routes.is_empty());
        risks.extend(
            with_local_routes
                .map(|node| Risk::LocalRoute { node: node.name(), addresses: node.local_routes.clone() }),
        );
        risks.extend(self.quorum_risks());
        // With one serving node by design, having no second is no news.
        if self.nodes.iter().filter(|node| !node.witness).count() >= 2 {
            let groups = self.group_candidates(|one, node| {
                [&one.eligible, &one.last_resort, &one.standby].iter().any(|nodes| nodes.contains(&node))
            });
            risks.extend(self.nodes.iter().flat_map(|node| self.standby_risks(node, &groups)));
        }
        risks.extend(self.flapping());
        risks.extend(self.restart_risks());
        let cannot_store = |node: &NodeStatus| {
            Some(Risk::CannotStore { node: node.name(), why: node.cannot_store.clone()? })
        };
        risks.extend(self.nodes.iter().filter_map(cannot_store));
        let recorder_stopped = |node: &NodeStatus| {
            Some(Risk::RecorderStopped { node: node.name(), why: node.recorder_stopped.clone()? })
        };
        risks.extend(self.nodes.iter().filter_map(recorder_stopped));
        for node in &self.nodes {
            risks.extend(node.unsafe_files.clone().map(|why| Risk::UnsafeFiles { node: node.name(), why }));
            if node.fence_fallback.is_some() && !node.witness && !self.addresses.is_empty() {
                risks.push(Risk::FenceFallback { node: node.name() });
            }
        }
        risks.extend(self.nodes.iter().flat_map(|node| self.service_risks(node)));
        risks.extend(self.nodes.iter().filter_map(NodeStatus::drill_risk));
        risks
    }

    /// One for each holder, cause and router. They come first, because clients may be down already.
    fn router_risks(&self) -> Vec<Risk> {
        let mut groups = BTreeMap::<_, (Vec<_>, u32)>::new();
        for one in &self.addresses {
            if let Some((node, RouterStatus { state, router, seconds })) = one.node.zip(one.router)
                && matches!(state, RouterState::NoRoute | RouterState::RouterSilent)
            {
                let (addresses, longest) = groups.entry((node, state, router)).or_default();
                addresses.push(one.address);
                *longest = seconds.unwrap_or_default().max(*longest);
            }
        }
        let risk = |((node, state, router), (addresses, seconds))| {
            let node = self.node(node)?.name();
            Some(match state == RouterState::NoRoute {
                true => Risk::NoRoute { node, addresses, seconds },
                false => Risk::RouterSilent { node, addresses, router, seconds },
            })
        };
        groups.into_iter().filter_map(risk).collect()
    }

    fn service_risks(&self, of: &NodeStatus) -> impl Iterator<Item = Risk> {
        // During the back-off a warning says the same.
        let is_problem = |name: &String| {
            let mut services = self.addresses.iter().flat_map(|one| &one.services);
            services.any(|it| it.node == of.number && it.name == *name && it.problem.is_some())
        };
        let node = of.name();
        of.remarks.iter().filter_map(move |remark| {
            let Remark { name, is_check, kind, detail } = remark.clone();
            match kind {
                RemarkKind::FailedStart if is_problem(&name) => None,
                RemarkKind::FailedStart => Some(Risk::FailedStart { node, name, is_check, problem: detail }),
                RemarkKind::Exited => Some(Risk::UnitExited { node, unit: remark.unit()?.into() }),
                RemarkKind::CannotRun | RemarkKind::PartFailed => None,
            }
        })
    }

    /// One risk for each cause.
    fn restart_risks(&self) -> impl Iterator<Item = Risk> {
        let mut by_cause: BTreeMap<&Private, Vec<NodeName>> = BTreeMap::new();
        for node in &self.nodes {
            if let Some(why) = &node.cannot_restart {
                by_cause.entry(why).or_default().push(node.name());
            }
        }
        by_cause.into_iter().map(|(why, nodes)| Risk::CannotRestart { nodes, why: why.clone() })
    }

    fn quorum_risks(&self) -> Vec<Risk> {
        let voters = self.nodes.iter().filter(|node| node.votes).count();
        if self.majority != Some(true) || voters < 2 || voters == 2 && self.pair != Some(false) {
            return Vec::new();
        }
        let mut voting: Vec<_> = self.nodes.iter().filter(|node| node.votes && node.answers()).collect();
        let (up, majority) = (voting.len() as u32, voters / 2 + 1);
        voting.retain(|node| !node.problems.iter().any(|one| matches!(one, Problem::CannotVote { .. })));
        if voting.len() < majority {
            // The lease is about to end.
            return Vec::new();
        }
        if voting.len() == majority {
            return [Risk::NoSpareVote { voting: majority as u32, voters: voters as u32, up }].into();
        }
        let cuts: BTreeSet<_> = self.warnings.iter().filter_map(cut).flatten().collect();
        let is_needed = |lost: &&&NodeStatus| {
            let rest = || voting.iter().map(|node| node.number).filter(|number| *number != lost.number);
            rest().all(|one| rest().filter(|other| !cuts.contains(&(one, *other))).count() < majority)
        };
        let needed = voting.iter().filter(is_needed).map(|node| Risk::QuorumDependsOn { node: node.name() });
        needed.chain(self.slow_link()).collect()
    }

    fn slow_link(&self) -> Option<Risk> {
        let Misfit { stall, measured_ms, tolerated_ms } = self.timing?.misfit()?;
        (!stall).then_some(Risk::SlowLink { measured_ms, tolerated_ms })
    }

    /// One risk for each check that leaves addresses of a node without a standby, and one for all other causes. `groups`
    /// has the nodes that could serve each group.
    fn standby_risks(
        &self,
        node: &NodeStatus,
        groups: &BTreeMap<&String, Vec<u32>>,
    ) -> impl Iterator<Item = Risk> {
        let mut by_check = BTreeMap::new();
        for one in self.addresses.iter().filter(|one| one.assigned_to() == Some(node.number)) {
            let of_group = one.group.as_ref().and_then(|group| groups.get(group));
            if let Some(failing) = one.lacks_standby(node.number, of_group) {
                let check = failing.first().map(|first| first.check.clone());
                by_check.entry(check).or_insert((Vec::new(), failing)).0.push(one.address);
            }
        }
        by_check.into_values().map(|(addresses, failing)| Risk::NoStandby {
            node: node.name(),
            addresses,
            failing,
        })
    }

    fn flapping(&self) -> Option<Risk> {
        let mut all: Vec<_> = self.addresses.iter().filter(|one| one.recent_failovers >= FLAPPING).collect();
        all.sort_by_key(|one| core::cmp::Reverse(one.recent_failovers));
        let worst = all.first()?;
        Some(Risk::Flapping {
            addresses: all.iter().map(|one| one.address).collect(),
            failovers: worst.recent_failovers,
            why: worst.recent_failure.clone(),
        })
    }
}

/// The two nodes that cannot grant to each other according to a warning, in both orders.
const fn cut(warning: &Warning) -> Option<[(u32, u32); 2]> {
    let (Warning::Unheard { from, to, .. } | Warning::Disconnected { nodes: [from, to], .. }) = warning
    else {
        return None;
    };
    Some([(from.number, to.number), (to.number, from.number)])
}

impl AddressStatus {
    /// If its clients may not be served after the loss of `holder`: the checks that are to blame.
    fn lacks_standby(&self, holder: u32, of_group: Option<&Vec<u32>>) -> Option<Vec<FailingCheck>> {
        if self.nodes.as_ref().is_some_and(|nodes| *nodes == [holder]) {
            // It has no standby by design.
            return None;
        }
        let is_standby = |node: &u32| *node != holder && of_group.is_none_or(|nodes| nodes.contains(node));
        let others = |nodes: &[u32]| nodes.iter().copied().filter(is_standby).collect::<Vec<_>>();
        let works = |node: &u32| self.failing_checks.iter().all(|one| one.node.number != *node);
        let score = |node: &u32| self.scores.iter().find(|one| one.node == *node).map(|one| one.score);
        let mut next = others(&self.eligible);
        let is_safe = if let Some(best) = next.iter().map(score).max() {
            next.retain(|node| score(node) == best);
            next.iter().all(works)
        } else {
            // A node that lacks only a role takes over once it has that, as a replica does after its promotion.
            next = [others(&self.last_resort), others(&self.standby)].concat();
            next.iter().any(works)
        };
        (!is_safe).then(|| {
            self.failing_checks.iter().filter(|one| next.contains(&one.node.number)).cloned().collect()
        })
    }
}
