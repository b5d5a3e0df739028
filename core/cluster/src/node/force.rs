//! `standin force-quorum`: waits until the loss of the majority is certain, asks the clients' network whether any host
//! still answers for an address, and only then forces the node list.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::time::{Duration, Instant};
use standin_leases::membership::Refusal;
use standin_leases::node_list::NodeList;
use standin_leases::{Member, Plant};

use super::Node;
use crate::context::{Context, Purpose};
use crate::control::{RequestId, Response};
use crate::host::Job;
use crate::notice::Notice;
use crate::status::{OtherHolder, Status, Warning};

/// The least time before the network is asked. By then a node that has just started has heard all others, and a majority
/// that has just lost this node has taken its addresses over.
const WAIT: Duration = Duration::from_secs(1);
/// The most requests that may wait at a time.
const WAITING_MAX: usize = 8;

/// The requests that have not been answered yet.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Forcing {
    waiting: BTreeMap<u64, Waiting>,
    /// The generation of the forced list that was last logged, while that applies.
    logged: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Waiting {
    dry_run: bool,
    probes: bool,
    /// When its wait is over; never once the network is being asked.
    due: Instant,
}

impl Node {
    pub(super) fn force_requested(
        &mut self,
        cx: &mut Context<'_>,
        id: RequestId,
        dry_run: bool,
        probes: bool,
    ) {
        let due = cx.now + WAIT.max(self.quorum.leases.peer_timeout());
        if self.forcing.waiting.len() >= WAITING_MAX {
            cx.run(Job::Respond(id, refused("too many such requests are waiting".into())));
        } else if self.quorum.leases.lease_end().is_some()
            && let Some(response) = self.force_objection(cx.now, probes)
        {
            cx.run(Job::Respond(id, response));
        } else {
            self.forcing.waiting.insert(id.0, Waiting { dry_run, probes, due });
        }
    }

    /// Goes on with the requests whose wait is over.
    pub(super) fn poll_forcing(&mut self, cx: &mut Context<'_>) {
        while let Some((&id, waiting)) = self.forcing.waiting.iter_mut().find(|(_, it)| cx.now >= it.due) {
            waiting.due = Instant::NEVER;
            if waiting.probes && self.force_objection(cx.now, true).is_none() {
                cx.start(Purpose::FindHolders(RequestId(id)), Job::FindHolders(self.places_to_probe()));
            } else {
                self.decide_force(cx, RequestId(id), Ok(Vec::new()));
            }
        }
    }

    /// Answers a request, knowing who else answers for the addresses.
    pub(super) fn decide_force(
        &mut self,
        cx: &mut Context<'_>,
        id: RequestId,
        holders: Result<Vec<OtherHolder>, String>,
    ) {
        let Some(Waiting { dry_run, probes, .. }) = self.forcing.waiting.remove(&id.0) else { return };
        let objection = self.force_objection(cx.now, probes).or_else(|| match holders {
            Ok(_) if self.plants.has(Plant::ForceIgnoresHolders) => None,
            Ok(holders) => self.describe_holders(&holders).map(refused),
            Err(why) => {
                Some(refused(format!("cannot ask whether another host answers for the addresses: {why}")))
            }
        });
        if objection.is_none() && !dry_run {
            self.force(cx, probes);
        }
        cx.run(Job::Respond(id, objection.unwrap_or(Response::Done)));
    }

    fn force(&mut self, cx: &mut Context<'_>, probed: bool) {
        self.serials.quorum_forced();
        let unix_micros = self.host.time_of_day.saturating_add_unsigned(cx.now.0);
        let (quorum, seconds) = (&mut self.quorum, u64::try_from(unix_micros / 1_000_000).unwrap_or(0));
        quorum.membership.force(cx.now, seconds, &mut quorum.leases, &mut quorum.effects);
        let list = quorum.membership.list();
        self.forcing.logged = Some(list.generation());
        cx.notice(Notice::QuorumForced { voters: voters(list), probed });
        // No heartbeat may carry the new term under the old list's name.
        self.apply_lease_effects(cx);
    }

    /// The response to a request that must not, or need not, be carried out.
    fn force_objection(&self, now: Instant, probes: bool) -> Option<Response> {
        Some(refused(match self.quorum.membership.force_refusal(now, &self.quorum.leases) {
            Some(Refusal::AlreadyForced) => return Some(Response::Done),
            Some(Refusal::HasMajority) => "a majority of the nodes is reachable, so there is no need".into(),
            Some(Refusal::ServedElsewhere(Some(node))) => {
                format!("node {node} still has a majority: repair this host's connection to the other nodes")
            }
            Some(Refusal::ServedElsewhere(None)) => "nodes with another node list are serving the addresses".into(),
            Some(Refusal::Removed) => "the other nodes have removed this one; if they are all gone, restart its daemon \
                with a file that names it"
                .into(),
            None if !probes => return None,
            None if self.config.witnesses.contains(&self.endpoint.ip()) => {
                match self.views().iter().find(|view| !view.state.witness) {
                    Some(server) => format!(
                        "a witness cannot ask the clients' network who answers for the addresses: run this on node {}",
                        server.name
                    ),
                    None => "only witnesses are left, and a witness serves no address: start one of the other hosts".into(),
                }
            }
            None if self.local.configured_count() > 0 && self.places_to_probe().is_empty() => {
                "this host has no link to the clients' network, so it can neither ask who answers for the addresses nor \
                 serve them: it may be the one that is cut off"
                    .into()
            }
            None => return None,
        }))
    }

    /// Why these holders forbid a force; none if there are none.
    fn describe_holders(&self, holders: &[OtherHolder]) -> Option<String> {
        let (OtherHolder { address, mac }, others) = holders.split_first()?;
        let more = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
        let is_claimed = self.local.configured(*address).is_some_and(|one| one.claim.is_some());
        let hint =
            if is_claimed { ". If that is the provider's network itself, use `--no-probe`" } else { "" };
        Some(format!(
            "another host, {mac}, still answers for {address}{more}: the other nodes may be running without this one. \
             Repair the network between the nodes, or turn that host off{hint}"
        ))
    }

    /// Each address on each of its interfaces that works.
    fn places_to_probe(&self) -> Vec<Placed> {
        let mut working = self.local.interfaces();
        working.retain(|interface| interface.up && interface.problem.is_none());
        let mut places = Vec::new();
        for one in self.config.addresses_of(self.endpoint.ip()) {
            let names = one.interfaces.iter().filter(|name| working.iter().any(|it| it.name == **name));
            let (address, prefix) = (one.address, one.prefix);
            places.extend(names.map(|name| Placed { interface: name.clone(), address, prefix }));
        }
        places
    }

    /// Logs that this node has begun to use a forced list, or that its last lost node has returned or was removed.
    pub(super) fn follow_forced_list(&mut self, cx: &mut Context<'_>) {
        let list = self.quorum.membership.list();
        let generation = list.is_forced().then(|| list.generation());
        if core::mem::replace(&mut self.forcing.logged, generation) != generation {
            cx.notice(match generation {
                Some(_) => Notice::ForcedQuorumJoined { voters: voters(list) },
                None => Notice::ForcedQuorumEnded,
            });
        }
    }

    /// A node that lost its vote by a force is back. It may have drawn the clients to itself meanwhile.
    pub(super) fn reclaim_clients(&mut self, cx: &Context<'_>, returned: Member) {
        if self.quorum.membership.list().lost().any(|lost| lost == returned) {
            let held: Vec<IpAddr> = self.local.held().map(|place| place.address).collect();
            held.into_iter().for_each(|address| self.local.announce(cx, address));
        }
    }

    /// Adds to a status that the quorum is lost, or was forced. Either replaces the warnings that it explains.
    pub(super) fn add_forced_quorum(&self, now: Instant, status: &mut Status) {
        let (membership, list) = (&self.quorum.membership, self.quorum.membership.list());
        status.quorum_lost = membership.force_refusal(now, &self.quorum.leases).is_none();
        let lost: Vec<_> = list.lost().filter_map(|member| status.node(member.0)).collect();
        let down: Vec<_> = lost.iter().filter(|node| !node.up).map(|node| node.name()).collect();
        let forced = (!lost.is_empty() && !membership.is_removed()).then(|| Warning::QuorumForced {
            without: lost.iter().map(|node| node.name()).collect(),
            split_brain_possible: list.is_earlier_majority(down.len()),
        });
        let quorum_lost = status.quorum_lost;
        status.warnings.retain(|warning| {
            !(quorum_lost && *warning == Warning::NodesPending
                || matches!(warning, Warning::NotVoting { node, .. } if down.contains(node)))
        });
        status.warnings.extend(forced);
    }
}

const fn refused(reason: String) -> Response {
    Response::Refused { reason }
}

fn voters(list: &NodeList) -> Vec<IpAddr> {
    list.iter().filter(|(_, entry)| entry.votes).map(|(_, entry)| entry.address).collect()
}
