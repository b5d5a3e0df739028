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
//! Terms:
//!
//! - A *voter* is a node that counts towards a majority. The *node list* names all nodes, and says which of them vote.
//! - An *incarnation* of a node ends when its daemon restarts or it loses its lease. The rule judges each by itself.
//! - Heartbeats are numbered in ascending order. A *grant* is a voter's answer, and repeats the number and the incarnation.
//! - In a heartbeat's `Lists`, `holds` is the sender's assignment, `coming` the part that it has not added yet, and `leaving`
//!   what it has yet to remove. A heartbeat may omit the lists, but always has their *digest*, which is a hash.
//!
//! The simulator calls `Rule::sent` for each lease message and receiver, with a `Sent`: its sender (`host`), receiver (`to`),
//! decoded `envelope`, raw `bytes`, and the sender's state afterwards (`daemon`). An `Err` fails the run. Most runs with a
//! deliberately planted bug make no such calls, because that bug must show real harm and not only a broken rule.
//!
//! Where the messages leave doubt, the rule lets the node pass. The code that it checks is `core/cluster/src/quorum/permits.rs`.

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

// A grant's datagram is: the grant, then optionally the marker and the refused addresses, then fields that do not matter here.
// The rule decodes that itself, so both constants repeat those of `core/cluster/src/transport/datagram.rs`.

/// The length of a grant with its header (`GRANT_BYTES` there).
const GRANT_LENGTH: usize = 68;
/// The bytes that precede the refused addresses (`REFUSED_MAGIC` there).
const REFUSED_MARKER: &[u8] = b"RFSD";

/// The rule's state.
#[derive(Default)]
pub(super) struct Permits {
    nodes: BTreeMap<HostId, Node>,
    /// Two daemons have used one node's own IP address, as after cloning a virtual machine.
    /// A grant may have gone to either, so the rule judges no more.
    has_seen_clone: bool,
    /// How many requests have been followed to their end. With none, a run has not tested this rule.
    finished_requests: u64,
}

/// What one incarnation of a node has sent under one node list.
#[derive(Default)]
struct Node {
    incarnation: u64,
    /// The digest of the node list.
    node_list_digest: u64,
    /// The digest of the address lists of its last heartbeat.
    lists_digest: u64,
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
    // Without this, `sent` is never called.
    const READS_WIRE: bool = true;

    fn sent(&mut self, seen: &Observer, sent: &Sent<'_>) -> Verdict {
        let message = &sent.envelope.message;
        if let Message::Grant { number, incarnation, .. } = *message {
            self.record_grant(sent, incarnation, number);
        } else if let Message::Heartbeat { number, ref report, .. } = *message {
            self.has_seen_clone |= is_from_clone(seen, sent);
            self.check_heartbeat(sent, number, report)?;
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.finished_requests
    }
}

impl Permits {
    /// Records the reservations that a grant for the receiver's heartbeat `number` implies.
    fn record_grant(&mut self, sent: &Sent<'_>, incarnation: u64, number: u64) {
        let Some(node) = self.nodes.get_mut(&sent.to) else { return };
        if node.incarnation != incarnation || node.requests.is_empty() {
            return;
        }

        let refused = refused_addresses(sent).unwrap_or_default();
        for (address, request) in &mut node.requests {
            // A voter that denies the whole heartbeat answers with the number 0, which precedes every request.
            if number >= request.first_heartbeat && !refused.contains(address) {
                request.reserved_by = request.reserved_by.with(sent.host);
            }
        }
    }

    /// Records the new requests of a heartbeat, and judges the addresses that its sender has acquired.
    fn check_heartbeat(&mut self, sent: &Sent<'_>, number: u64, report: &Report) -> Verdict {
        let node = self.nodes.entry(sent.host).or_default();
        let incarnation = report.incarnation;
        let node_list_digest = node_list_digest(sent);
        if node.incarnation != incarnation || node.node_list_digest != node_list_digest {
            // Grants to another incarnation, or from other voters, prove nothing about this one.
            *node = Node { incarnation, node_list_digest, ..Node::default() };
        }

        let is_unchanged = node.lists_digest == report.digest && node.lists.is_some();
        if is_unchanged || self.has_seen_clone {
            return Ok(());
        }

        let previous = node.lists.take();
        node.lists_digest = report.digest;
        node.lists = report.lists.clone();
        let (Some(previous), Some(lists)) = (previous, &report.lists) else {
            // Without both lists, the rule cannot tell when an address was first requested.
            node.requests.clear();
            return Ok(());
        };

        node.record_new_requests(number, &previous, lists);

        // A request ends when its address is no longer `coming`: the node has acquired it, or has given it up.
        for (address, request) in node.requests.extract_if(.., |address, _| !lists.coming.contains(address)) {
            self.finished_requests += 1;
            let is_acquired = lists.holds.contains(&address);
            if is_acquired {
                check_majority(sent, address, &request)?;
            }
        }
        Ok(())
    }
}

impl Node {
    /// Starts a request for each address that the heartbeat with this number is the first to name.
    fn record_new_requests(&mut self, number: u64, previous: &Lists, current: &Lists) {
        for address in current.holds.iter() {
            // An address that was still being released may have kept its permit.
            if !previous.holds.contains(address) && !previous.leaving.contains(address) {
                let request = Request { first_heartbeat: number, reserved_by: HostSet::default() };
                self.requests.insert(*address, request);
            }
        }
    }
}

/// Fails unless a majority has reserved an address that the sender of this heartbeat has acquired.
fn check_majority(heartbeat: &Sent<'_>, address: IpAddr, request: &Request) -> Verdict {
    let reserved = request.reserved_by.len() as usize;
    if reserved < other_voters_needed(heartbeat) {
        let host = heartbeat.host;
        let what = format!("{host} serves {address}, which only {reserved} other voters have reserved");
        return Err(Violation::safety("address-has-permit", what));
    }
    Ok(())
}

/// Whether the sender uses another IP address than the one that the simulation has given its host.
fn is_from_clone(seen: &Observer, sent: &Sent<'_>) -> bool {
    sent.daemon.address() != seen.layout.address(sent.host)
}

/// The digest of the node list under which a message was sent.
const fn node_list_digest(sent: &Sent<'_>) -> u64 {
    sent.envelope.voters
}

/// The addresses that a grant refuses, if it has such a list.
fn refused_addresses(grant: &Sent<'_>) -> Option<Addresses> {
    let list = grant.bytes.get(GRANT_LENGTH..)?.strip_prefix(REFUSED_MARKER)?;
    take_addresses(&mut Reader::new(list)).ok()
}

/// How many voters besides the sender of a heartbeat make a majority. The sender's own vote is not on the wire.
fn other_voters_needed(heartbeat: &Sent<'_>) -> usize {
    // The sender may have changed its node list since it made the heartbeat. The voters are unknown then.
    let Some(list) = heartbeat.daemon.node_list() else { return 0 };
    let is_same_list = list.name() == node_list_digest(heartbeat);

    // In a *pair*, either of the two voters may serve alone, so it needs no permits.
    if list.is_pair() || !is_same_list {
        return 0;
    }
    list.voters().count() / 2
}
