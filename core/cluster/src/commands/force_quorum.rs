//! `standin force-quorum`: waits until the loss of the majority is certain, asks the clients' network whether any host
//! still answers for an address, and only then forces the node list.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::host::Placed;
use standin_base::time::{Duration, Instant};
use standin_leases::Plant;
use standin_leases::membership::Refusal;

use super::Commands;
use crate::addresses::Addresses;
use crate::api::control::{RequestId, Response};
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::api::status::OtherHolder;
use crate::context::{Context, Purpose};
use crate::host_facts::HostFacts;
use crate::quorum::Quorum;
use crate::report::Overview;
use crate::settings::Settings;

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

/// What becomes of a request.
pub(crate) struct ForceDecision {
    pub(crate) forces: bool,
    /// The network was asked first.
    pub(crate) probed: bool,
    pub(crate) response: Response,
}

impl Commands {
    pub(crate) fn force_requested(
        &mut self,
        cx: &mut Context<'_>,
        id: RequestId,
        dry_run: bool,
        probes: bool,
        overview: &Overview<'_>,
    ) {
        let due = cx.now + WAIT.max(overview.quorum.leases().peer_timeout());
        if self.forcing.waiting.len() >= WAITING_MAX {
            cx.run(Job::Respond(id, refused("too many such requests are waiting".into())));
        } else if overview.quorum.leases().lease_end().is_some()
            && let Some(response) = force_objection(cx.now, probes, overview)
        {
            cx.run(Job::Respond(id, response));
        } else {
            self.forcing.waiting.insert(id.0, Waiting { dry_run, probes, due });
        }
    }

    /// Goes on with the requests whose wait is over.
    /// Returns the next one that can be decided without asking the network.
    pub(crate) fn next_force(&mut self, cx: &mut Context<'_>, overview: &Overview<'_>) -> Option<RequestId> {
        while let Some((&id, waiting)) = self.forcing.waiting.iter_mut().find(|(_, it)| cx.now >= it.due) {
            waiting.due = Instant::NEVER;
            if waiting.probes && force_objection(cx.now, true, overview).is_none() {
                cx.start(
                    Purpose::FindHolders(RequestId(id)),
                    Job::FindHolders(places_to_probe(overview.settings, overview.addresses)),
                );
            } else {
                return Some(RequestId(id));
            }
        }
        None
    }

    /// Decides on a request, knowing who else answers for the addresses.
    pub(crate) fn judge_force(
        &mut self,
        now: Instant,
        id: RequestId,
        holders: Result<Vec<OtherHolder>, String>,
        overview: &Overview<'_>,
    ) -> Option<ForceDecision> {
        let Waiting { dry_run, probes, .. } = self.forcing.waiting.remove(&id.0)?;
        let objection = force_objection(now, probes, overview).or_else(|| match holders {
            Ok(_) if overview.settings.plants.has(Plant::ForceIgnoresHolders) => None,
            Ok(holders) => describe_holders(&holders, overview.addresses).map(refused),
            Err(why) => {
                Some(refused(format!("cannot ask whether another host answers for the addresses: {why}")))
            }
        });
        Some(ForceDecision {
            forces: objection.is_none() && !dry_run,
            probed: probes,
            response: objection.unwrap_or(Response::Done),
        })
    }

    pub(crate) fn force(
        &mut self,
        cx: &mut Context<'_>,
        probed: bool,
        host: &HostFacts,
        quorum: &mut Quorum,
    ) {
        quorum.force_list(cx.now, u64::try_from(host.unix_micros(cx.now) / 1_000_000).unwrap_or(0));
        let list = quorum.membership().list();
        self.forcing.logged = Some(list.generation());
        cx.notice(Notice::QuorumForced { voters: list.voter_addresses().collect(), probed });
    }

    /// Logs that this node has begun to use a forced list, or that its last lost node has returned or was removed.
    pub(crate) fn follow_forced_list(&mut self, cx: &mut Context<'_>, quorum: &Quorum) {
        let list = quorum.membership().list();
        let generation = list.is_forced().then(|| list.generation());
        if core::mem::replace(&mut self.forcing.logged, generation) != generation {
            cx.notice(match generation {
                Some(_) => Notice::ForcedQuorumJoined { voters: list.voter_addresses().collect() },
                None => Notice::ForcedQuorumEnded,
            });
        }
    }
}

/// The response to a request that must not, or need not, be carried out.
fn force_objection(now: Instant, probes: bool, overview: &Overview<'_>) -> Option<Response> {
    let Overview { settings, quorum, addresses, .. } = overview;
    Some(refused(match quorum.membership().force_refusal(now, quorum.leases()) {
        Some(Refusal::AlreadyForced) => return Some(Response::Done),
        Some(Refusal::HasMajority) => "a majority of the nodes is reachable, so there is no need".into(),
        Some(Refusal::ServedElsewhere(Some(node))) => {
            format!("node {node} still has a majority: repair this host's connection to the other nodes")
        }
        Some(Refusal::ServedElsewhere(None)) => "nodes with another node list are serving the addresses".into(),
        Some(Refusal::Removed) => format!(
            "the other nodes have removed this one; if they are all gone, add it to `nodes` and run {} first",
            settings.reader().command("reload")
        ),
        None if !probes => return None,
        None if settings.config.only_votes(settings.endpoint.ip()) => {
            match overview.views().iter().find(|view| !view.state.witness) {
                Some(server) => format!(
                    "a witness cannot ask the clients' network who answers for the addresses: run this on node {}",
                    server.name
                ),
                None => "only witnesses are left, and a witness serves no address: start one of the other hosts".into(),
            }
        }
        None if addresses.local().configured_count() > 0 && places_to_probe(settings, addresses).is_empty() => {
            "this host has no link to the clients' network, so it can neither ask who answers for the addresses nor \
             serve them: it may be the one that is cut off".into()
        }
        None => return None,
    }))
}

/// Why these holders forbid a force; none if there are none.
fn describe_holders(holders: &[OtherHolder], addresses: &Addresses) -> Option<String> {
    let (OtherHolder { address, mac }, others) = holders.split_first()?;
    let more = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
    let is_claimed = addresses.local().configured(*address).is_some_and(|one| one.claim.is_some());
    let hint = if is_claimed { ". If that is the provider's network itself, use `--no-probe`" } else { "" };
    Some(format!(
        "another host, {mac}, still answers for {address}{more}: the other nodes may be running without this one. \
         Repair the network between the nodes, or turn that host off{hint}"
    ))
}

/// Each address on each of its interfaces that works.
fn places_to_probe(settings: &Settings, addresses: &Addresses) -> Vec<Placed> {
    let mut working = addresses.local().interfaces();
    working.retain(|interface| interface.up && interface.problem.is_none());
    let mut places = Vec::new();
    for one in settings.config.addresses_for(settings.endpoint.ip()) {
        let names = one.interfaces.iter().filter(|name| working.iter().any(|it| it.name == **name));
        let (address, prefix) = (one.address, one.prefix);
        places.extend(names.map(|name| Placed { interface: name.clone(), address, prefix }));
    }
    places
}

const fn refused(reason: String) -> Response {
    Response::Refused { reason }
}
