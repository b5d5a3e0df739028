//! Checks that a node acquires an address only with a *permit*: a majority of the voters has reserved it for that node.
//!
//! The rule judges by the messages that the nodes send, and does not trust their own record of permits:
//!
//! 1. A node *requests* an address with the first heartbeat that has it in the list `holds`.
//! 2. A voter *reserves* it by granting that heartbeat or a later one, unless the grant lists it as refused.
//! 3. The node has *acquired* it once a heartbeat has it in `holds`, but not in `coming`.
//!
//! Enough voters must have done step 2 before step 3. Whether their grants arrived, and when they expire, is not checked.
//!
//! The simulator calls `Rule::sent` for each lease message, with a `Sent`: its sender (`host`), receiver (`to`), decoded
//! `envelope`, raw `bytes`, and the sender's state afterwards (`daemon`). In most runs with a planted bug it does not: see
//! `is_read` in `observe/wire.rs`. `looked` reports how often the rule had something to judge.
//!
//! In a heartbeat's `Lists`, `holds` is the sender's assignment, `coming` the part that it has not added yet, and `leaving`
//! what it has yet to remove. A heartbeat may omit the lists, but always has their digest. The rule itself is in
//! `core/cluster/src/quorum/permits.rs`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use standin_base::bytes::Reader;
use standin_leases::lists::{Addresses, Lists, take_addresses};
use standin_leases::message::{Message, Report};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::ids::HostId;

use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::Observer;
use crate::check::observe::wire::Sent;
use crate::check::{Rule, Verdict};

/// The length of a grant's datagram up to the optional list of refused addresses.
const GRANT_LENGTH: usize = 68;
/// The bytes that precede that list. They must equal `REFUSED_MAGIC` in `core/cluster/src/transport/datagram.rs`.
const REFUSED_MARKER: &[u8] = b"RFSD";

/// The rule's state.
#[derive(Default)]
pub(super) struct Permits {
    nodes: BTreeMap<HostId, Node>,
    /// Two daemons have used one node's address. A grant may have gone to either, so the rule judges no more.
    has_seen_clone: bool,
    /// How many requests have been followed to their end.
    finished_requests: u64,
}

/// What one incarnation of a node has sent under one node list.
#[derive(Default)]
struct Node {
    incarnation: u64,
    /// The digest of the node list, which `Envelope::voters` carries.
    list_name: u64,
    /// The digest of the address lists of its last heartbeat.
    digest: u64,
    /// The lists with that digest, unless the heartbeats have omitted them.
    lists: Option<Arc<Lists>>,
    /// The addresses that it has requested, and not acquired yet.
    requests: BTreeMap<IpAddr, Request>,
}

/// A node's request for one address.
struct Request {
    /// The number of the first heartbeat that has named the address.
    first_heartbeat: u64,
    /// The other nodes that have reserved it since.
    reserved_by: HostSet,
}

impl Rule for Permits {
    const NAME: &'static str = "permits";
    const PROMISE: &'static str = "An address is acquired only when a majority has reserved it.";
    const READS_WIRE: bool = true;

    fn sent(&mut self, seen: &Observer, sent: &Sent<'_>) -> Verdict {
        let message = &sent.envelope.message;
        if let Message::Grant { number, incarnation, .. } = *message {
            self.grant_sent(sent, incarnation, number);
        } else if let Message::Heartbeat { number, ref report, .. } = *message {
            // A daemon that uses another address than its host's own is a clone of another node.
            self.has_seen_clone |= sent.daemon.address() != seen.layout.address(sent.host);
            self.heartbeat_sent(sent, number, report)?;
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.finished_requests
    }
}

impl Permits {
    /// Records the reservations that a grant for the receiver's heartbeat `number` implies.
    fn grant_sent(&mut self, sent: &Sent<'_>, incarnation: u64, number: u64) {
        let Some(node) = self.nodes.get_mut(&sent.to) else { return };
        if node.incarnation != incarnation || node.requests.is_empty() {
            return;
        }

        let refused = refused_addresses(sent).unwrap_or_default();
        for (address, request) in &mut node.requests {
            // A denial has the number 0, so it precedes every request.
            if number >= request.first_heartbeat && !refused.contains(address) {
                request.reserved_by = request.reserved_by.with(sent.host);
            }
        }
    }

    /// Records the new requests of a heartbeat, and judges the addresses that its sender has acquired.
    fn heartbeat_sent(&mut self, sent: &Sent<'_>, number: u64, report: &Report) -> Verdict {
        let node = self.nodes.entry(sent.host).or_default();
        let incarnation = report.incarnation;
        let list_name = sent.envelope.voters;
        if node.incarnation != incarnation || node.list_name != list_name {
            *node = Node { incarnation, list_name, ..Node::default() };
        }

        let is_unchanged = node.digest == report.digest && node.lists.is_some();
        if is_unchanged || self.has_seen_clone {
            return Ok(());
        }

        let previous = node.lists.take();
        node.digest = report.digest;
        node.lists = report.lists.clone();
        let (Some(previous), Some(lists)) = (previous, &report.lists) else {
            // Without both lists, the rule cannot tell when an address was first requested.
            node.requests.clear();
            return Ok(());
        };

        for address in lists.holds.iter() {
            // An address that was still being released may have kept its permit.
            if !previous.holds.contains(address) && !previous.leaving.contains(address) {
                let request = Request { first_heartbeat: number, reserved_by: HostSet::default() };
                node.requests.insert(*address, request);
            }
        }

        // A request ends when the node acquires the address, or gives it up.
        let needed = other_voters_needed(sent);
        for (address, request) in node.requests.extract_if(.., |address, _| !lists.coming.contains(address)) {
            self.finished_requests += 1;
            let reserved = request.reserved_by.len() as usize;
            if lists.holds.contains(&address) && reserved < needed {
                let host = sent.host;
                let what =
                    format!("{host} serves {address}, which only {reserved} other voters have reserved");
                return Err(Violation::safety("address-has-permit", what));
            }
        }
        Ok(())
    }
}

/// The addresses that a grant refuses, if it has such a list.
fn refused_addresses(grant: &Sent<'_>) -> Option<Addresses> {
    let list = grant.bytes.get(GRANT_LENGTH..)?.strip_prefix(REFUSED_MARKER)?;
    take_addresses(&mut Reader::new(list)).ok()
}

/// How many voters besides the sender of a heartbeat make a majority. The sender's own vote is not on the wire.
fn other_voters_needed(heartbeat: &Sent<'_>) -> usize {
    match heartbeat.daemon.node_list() {
        Some(list) if !list.is_pair() && list.name() == heartbeat.envelope.voters => {
            list.voters().count() / 2
        }
        // A pair needs no permits, and the voters are unknown if the sender has changed its list meanwhile.
        _ => 0,
    }
}
