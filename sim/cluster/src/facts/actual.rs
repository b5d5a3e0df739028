//! The actual value of what a fact is about, for the report of a failed expectation.

use std::net::IpAddr;

use standin_base::machine::Noticed as _;
use standin_cluster::{Cluster, Notice, Response, Status};
use standin_sim_engine::kit_helpers::{comma_list, hosts_in_sentence, logged_since_step};
use standin_sim_engine::scenario::words::word_of;
use standin_sim_engine::world::ids::HostId;

use super::{Claim, FENCES, Named, PROBLEMS, RESPONSES, RISKS, View, WARNINGS, first_unserved};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host;

/// How many of the last hooks are listed, at least.
const HOOKS_SHOWN: usize = 6;

impl<M: Simulated> View<'_, M> {
    pub(super) fn actual(&self, claim: &Claim) -> String {
        let world = self.world;
        let machine = |host: HostId| world.host(host).cluster();
        let activity = |host: HostId| host::activity(world, host);
        let hosts_with = |claim: &dyn Fn(HostId) -> Claim| {
            comma_list(world.members().filter(|host| self.holds(&claim(*host))))
        };
        match *claim {
            Claim::Address(address, _) => self.placement(address),
            Claim::AllServed => {
                first_unserved(self.layout, world).map_or_else(|| self.counts(), |one| self.placement(one))
            }
            Claim::Balanced | Claim::Holds(..) => self.counts(),
            Claim::Source(host, to, _) => {
                format!("the source is {}", comma_list(world.host(host).kernel.source(to)))
            }
            Claim::Routes(_, address) => {
                format!("hosts with its routes: {}", hosts_with(&|host| Claim::Routes(host, address)))
            }
            Claim::UnitRuns(_, ref unit) => {
                format!("hosts that run it: {}", hosts_with(&|host| Claim::UnitRuns(host, unit.clone())))
            }
            Claim::Resets(_) => format!("hosts that have reset connections: {}", hosts_with(&Claim::Resets)),
            Claim::Running(_) => format!("running: {}", hosts_with(&Claim::Running)),
            Claim::Ready(_) => format!("ready: {}", hosts_with(&Claim::Ready)),
            Claim::Lease(_) => format!("hosts with a lease: {}", hosts_with(&Claim::Lease)),
            Claim::Leader(_) | Claim::NoLeader => format!(
                "leading: {}; accepted by all connected nodes: {}",
                comma_list(host::leaders(world)),
                hosts_with(&Claim::Leader)
            ),
            Claim::Connected(at, _) => {
                format!("{at} shows as up: {}", hosts_with(&|of| Claim::Connected(at, of)))
            }
            Claim::Dead(of) => {
                format!("hosts that show {of} as up: {}", hosts_with(&|at| Claim::Connected(at, of)))
            }
            Claim::AllConnected => {
                let running = world.members().filter(|host| world.host(*host).runs());
                running.map(|at| self.actual(&Claim::Connected(at, at))).collect::<Vec<_>>().join("; ")
            }
            Claim::Provider(address, _) => {
                format!("it is routed to {}", comma_list(host::provider(world).routes_to(address)))
            }
            Claim::Calls(host, action, _) => {
                let calls = host::provider(world)
                    .calls
                    .iter()
                    .filter(|call| call.host == host && call.action == action);
                format!("{host} has made {}", calls.count())
            }
            Claim::ClientsWaiting(_) => {
                format!("{} are waiting", host::clients(world).waiting(world).count())
            }
            Claim::ClientsConnected(_) => format!("{} are connected", host::clients(world).connected(world)),
            Claim::ClientsKnown(host, _) => {
                let counts = machine(host).map(Cluster::connection_counts);
                format!("{host} knows {}", comma_list(counts.map(|it| it.tracked + it.standby)))
            }
            Claim::Hooks(host, ref wanted) => {
                let all: Vec<_> = activity(host).iter().flat_map(|it| &it.hooks).collect();
                let first = all.len().saturating_sub(HOOKS_SHOWN.max(wanted.len()));
                format!("the last hooks: {}", comma_list(&all[first..]))
            }
            Claim::Verdicts(_) | Claim::VerdictSender(_) => {
                let describe = |message: &host::verdicts::Message| {
                    format!("{} from {}", host::verdicts::word_of(message.level), message.host)
                };
                format!("delivered: {}", comma_list(host::verdicts::delivered(world).map(describe)))
            }
            Claim::VerdictOutage(..) => {
                format!(
                    "seconds in the last message: {}",
                    comma_list(host::verdicts::last_outage_seconds(world))
                )
            }
            Claim::StoredNodes(host, _) => {
                format!(
                    "{host} has stored {}",
                    comma_list(host::stored_list(world, host).map(|list| list.iter().count()))
                )
            }
            Claim::Nodes(host, _) | Claim::Voters(host, _) => {
                match machine(host).and_then(Cluster::node_list) {
                    Some(list) => format!(
                        "{host} has {} nodes and {} voters",
                        list.iter().count(),
                        list.voters().count()
                    ),
                    None => format!("{host} has no node list"),
                }
            }
            Claim::Number(host, _) => format!(
                "its number is {}",
                comma_list(host::number_at(world, host, self.layout.address(host)))
            ),
            Claim::Fence(host, _) => {
                let fence = machine(host).and_then(Cluster::fence);
                format!("its fence is {}", comma_list(fence.map(|it| word_of(&FENCES, &it))))
            }
            Claim::Check(host, ..) => {
                let states = [(Some(true), "up"), (Some(false), "down"), (None, "undecided")];
                let checks = machine(host).into_iter().flat_map(Cluster::checks);
                format!(
                    "its checks: {}",
                    comma_list(checks.map(|it| format!("{} {}", it.name, word_of(&states, &it.up))))
                )
            }
            Claim::Response(host, _) => match activity(host).and_then(|it| it.response.clone()) {
                Some(Response::Refused { reason, .. }) => format!("the response is refused: {reason}"),
                other => format!("the response is {}", words(&RESPONSES, other.as_slice())),
            },
            Claim::Noticed(host, _) => logged_since_step(host, Notice::KINDS, self.seen),
            Claim::Serial(at, address, _)
            | Claim::State(at, address, _)
            | Claim::Holder(at, address, _)
            | Claim::FollowsRole(at, address)
            | Claim::LastMove(at, address, _) => {
                self.shown(at, |status| self.address_status(status, address))
            }
            Claim::NodeLists(at, _) => {
                self.shown(at, |status| format!("{} node lists", status.node_lists.len()))
            }
            Claim::LogDropped(at) => {
                self.shown(at, |status| format!("{} dropped lines", status.log_lines_dropped))
            }
            Claim::Healthy(at, _)
            | Claim::Problem(at, ..)
            | Claim::Warning(at, _)
            | Claim::StatusOk(at)
            | Claim::Protected(at)
            | Claim::QuorumLost(at)
            | Claim::Risk(at, _)
            | Claim::NoRisk(at)
            | Claim::ShutDown(at, _) => self.shown(at, |status| self.findings(status)),
            Claim::Verdict(at, _) => {
                self.shown(at, |status| format!("{:?}; {}", status.level(), self.findings(status)))
            }
        }
    }

    fn placement(&self, address: IpAddr) -> String {
        let world = self.world;
        let holders: Vec<_> = world.members().filter(|host| world.host(*host).answers_for(address)).collect();
        let remark = if holders.is_empty() {
            ""
        } else if world.client_served_by(address).is_none() {
            ", and the client gets no answer"
        } else if !self.layout.lacks_gateway
            && !crate::reach::answers_routed_client(self.layout, world, address)
        {
            ", and the client behind the gateway gets no answer"
        } else {
            ""
        };
        format!("{address} is on {}{remark}", hosts_in_sentence(&holders))
    }

    fn counts(&self) -> String {
        comma_list(self.world.members().map(|host| format!("{host} holds {}", self.held(host))))
    }

    fn shown(&self, at: HostId, describe: impl FnOnce(&Status) -> String) -> String {
        match host::status(self.world, at) {
            Some(status) => format!("{at} shows {}", describe(&status)),
            None => format!("{at} has no status"),
        }
    }

    fn host_name(&self, address: IpAddr) -> String {
        self.layout.host_at(address).map_or_else(|| address.to_string(), |host| host.to_string())
    }

    fn address_status(&self, status: &Status, address: IpAddr) -> String {
        let Some(one) = status.address(address) else { return "no such address".to_owned() };
        let holder = one.node.and_then(|node| status.node(node)).map(|node| self.host_name(node.address));
        let mut parts = vec![format!("it on {}", holder.as_deref().unwrap_or("nobody"))];
        parts.extend(one.serial.map(|serial| format!("serial {serial}")));
        parts.extend(one.claim.as_ref().map(|claim| format!("claim {}", claim.state.name())));
        if let Some(last) = &one.last_move {
            parts.push(format!("last move {}", if last.unplanned { "unplanned" } else { "planned" }));
        }
        parts.extend(one.follows_role.then(|| "following a role".to_owned()));
        parts.join(", ")
    }

    fn findings(&self, status: &Status) -> String {
        let troubled = status.nodes.iter().filter(|node| !node.problems.is_empty());
        let problems = troubled
            .map(|node| format!("{} ({})", self.host_name(node.address), words(&PROBLEMS, &node.problems)));
        let unserved = status.addresses.iter().filter(|one| one.node.is_none());
        format!(
            "problems: {}; warnings: {}; risks: {}; addresses without a holder: {}",
            comma_list(problems),
            words(&WARNINGS, &status.warnings),
            words(&RISKS, &status.risks()),
            unserved.count()
        )
    }
}

/// The words that scenarios have for these values.
fn words<T>(table: &[Named<T>], values: &[T]) -> String {
    let word = |value| table.iter().rfind(|(is, _)| is(value)).map_or("another", |(_, word)| word);
    comma_list(values.iter().map(word))
}
