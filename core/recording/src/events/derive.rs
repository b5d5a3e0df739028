//! Infers events where none were recorded: in 0.3.0's recordings, and in a ring.
//!
//! Heartbeats show who was alive and what they served, and the kernel's reports show the daemon's own addresses. A decision
//! to log has the event's kind and a digest of its subject, which is looked up among the nodes, addresses and names.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_leases::lists::digest;
use standin_leases::message::{Envelope, Message};

use super::{Event, Logged, Outline, json_0_3};
use crate::decisions::{logged, subject_digest};
use crate::file::Part;
use crate::mark::Mark;
use crate::record::{Record, records};

/// What a lease message begins with.
const LEASE_MAGIC: &[u8] = b"AELS";

/// What is known of one daemon and its peers.
#[derive(Debug)]
pub(super) struct Deriver {
    pub(super) node: IpAddr,
    /// The nodes by their numbers.
    pub(super) members: BTreeMap<u32, IpAddr>,
    /// What each peer has last reported to serve. Heartbeats omit that while it does not change.
    pub(super) served: BTreeMap<IpAddr, BTreeSet<IpAddr>>,
    outline: Outline,
    has_lease: bool,
    /// When the last grant that the daemon has received ends.
    granted_until: u64,
    leader: Option<IpAddr>,
    holders: BTreeMap<IpAddr, IpAddr>,
    /// By [`subject_digest`]: addresses, alone and with an interface; and the names of checks and interfaces.
    addresses: BTreeMap<u32, IpAddr>,
    names: BTreeMap<u32, String>,
    /// The addresses that were last reported as added to the kernel.
    present: BTreeSet<IpAddr>,
    down: BTreeSet<String>,
}

impl Deriver {
    pub(super) fn new(node: IpAddr) -> Self {
        let (members, served, outline, holders, addresses, names, present, down) = Default::default();
        Self {
            node,
            members,
            served,
            outline,
            has_lease: false,
            granted_until: 0,
            leader: None,
            holders,
            addresses,
            names,
            present,
            down,
        }
    }

    /// Takes note of events, whether recorded or derived.
    #[expect(clippy::wildcard_enum_match_arm, reason = "nothing is derived from other events")]
    pub(super) fn follow(&mut self, events: &[Event]) {
        for event in events {
            match event {
                Event::Configured(outline) => {
                    if self.members.is_empty() {
                        self.members = (0..).zip(outline.nodes.iter().copied()).collect();
                    }
                    let keyed = outline.addresses.iter().map(|one| (subject_digest(&[word(one)]), *one));
                    self.addresses.extend(keyed);
                    outline.checks.iter().for_each(|check| self.add_name(&check.name));
                    self.outline = Outline::clone(outline);
                }
                Event::Lease(end) => self.has_lease = end.is_some(),
                Event::Holder { address, node: Some(node) } => _ = self.holders.insert(*address, *node),
                Event::Holder { address, node: None } => _ = self.holders.remove(address),
                Event::Placed { address, interface, is_present: true } => {
                    self.add_place(*address, interface);
                    self.present.insert(*address);
                }
                Event::Placed { address, .. } => _ = self.present.remove(address),
                _ => {}
            }
        }
    }

    /// Makes a check or an interface recognisable in log events.
    pub(super) fn add_name(&mut self, name: &str) {
        self.names.insert(subject_digest(&[word(&name)]), name.into());
    }

    /// The same for an address on an interface.
    pub(super) fn add_place(&mut self, address: IpAddr, interface: &str) {
        self.addresses.insert(subject_digest(&[word(&address), word(&interface)]), address);
        self.add_name(interface);
    }

    /// The events of an input and its decisions.
    pub(super) fn turn(&mut self, at: u64, input: &Record<'_>, decisions: &[u8]) -> Vec<Event> {
        let mut events = Vec::new();
        if let Record::Datagram { from, bytes, .. } = *input {
            if let (Some(peer), Ok(envelope)) =
                (self.node_at(from.ip().to_canonical()), Message::decode(bytes))
            {
                self.message(at, peer, &envelope, &mut events);
            }
        } else if let Record::Bytes { bytes, .. } = *input {
            // Where UDP is blocked, heartbeats arrive within the frames of a stream.
            for rest in
                (0..bytes.len()).map(|start| &bytes[start..]).filter(|rest| rest.starts_with(LEASE_MAGIC))
            {
                if let Ok(envelope) = Message::decode(rest)
                    && let Some(&peer) = self.members.get(&envelope.from.0)
                {
                    self.message(at, peer, &envelope, &mut events);
                }
            }
        } else if let Record::Input { json, .. } | Record::Done { json, .. } = *input {
            let is_reloaded = logged(decisions).any(|(kind, _)| kind == "reloaded");
            events.extend(json_0_3::input(json, is_reloaded, self));
            self.follow(&events);
        }
        for (kind, subject) in logged(decisions) {
            let line = self.log_event(kind, subject, &mut events);
            events.extend(line.map(|line| Event::Logged(line.into())));
        }
        // The exact end is not recorded. It matters only if the daemon stalls: otherwise that logs the end in time.
        // A node that serves alone needs no grants.
        let end =
            if at < self.granted_until { self.granted_until } else { at.saturating_add(self.outline.lease) };
        events.extend(self.has_lease.then_some(Event::Lease(Some(end))));
        events
    }

    fn node_at(&self, address: IpAddr) -> Option<IpAddr> {
        let has_it = |node: &IpAddr| {
            *node == address
                || self.outline.additional_addresses.get(node).is_some_and(|all| all.contains(&address))
        };
        self.outline.nodes.iter().chain(self.members.values()).copied().find(has_it)
    }

    fn message(&mut self, at: u64, peer: IpAddr, envelope: &Envelope, events: &mut Vec<Event>) {
        if let Message::Grant { number: 1.., .. } = envelope.message {
            self.granted_until = at.saturating_add(self.outline.lease);
        }
        let Message::Heartbeat { term, report, .. } = &envelope.message else { return };
        self.members.insert(envelope.from.0, peer);
        events.push(Event::Heard(peer, at));
        if report.leased
            && term.number > 0
            && term.leader == envelope.from
            && self.leader.replace(peer) != Some(peer)
        {
            events.extend([Event::Leader(Some(peer)), Event::Leads(false)]);
        }
        if report.lists.is_some() || !report.leased {
            let served: BTreeSet<_> = report.lists().served().copied().filter(|_| report.leased).collect();
            let given_up =
                self.holders.iter().filter(|(address, node)| **node == peer && !served.contains(*address));
            events.extend(given_up.map(|(&address, _)| Event::Holder { address, node: None }));
            let before = self.served.entry(peer).or_default();
            events.extend(
                served.difference(before).map(|&address| Event::Holder { address, node: Some(peer) }),
            );
            *before = served;
        }
    }

    /// Adds what follows from a log event, and returns the event itself if an account uses it.
    fn log_event(&mut self, kind: &str, subject: u32, events: &mut Vec<Event>) -> Option<Logged> {
        let mut line = Logged { kind: kind.into(), ..Logged::default() };
        match kind {
            "listening" | "reloaded" => {}
            "runstate" => events.push(Event::Starting(false)),
            "lease-taken" => self.has_lease = true,
            "lease-lost" => {
                self.has_lease = false;
                events.extend([Event::Lease(None), Event::Leads(false)]);
                events.extend(self.present.iter().map(|address| Event::Blocked(*address, true)));
            }
            "leases-led" => {
                self.leader = Some(self.node);
                events.extend([Event::Leader(self.leader), Event::Leads(true)]);
            }
            "node-connected" | "node-dead" | "node-stopped" | "daemon-died" | "lease-ended" => {
                let (_, node) = self
                    .members
                    .iter()
                    .find(|(number, _)| subject_digest(&[u64::from(**number)]) == subject)?;
                (line.nodes, line.text) = (vec![*node], format!("node {node}"));
            }
            "taking" | "taken" | "announcing" | "released" | "address-wrong" | "claiming" | "claimed"
            | "claim-lost" => {
                let address = *self.addresses.get(&subject)?;
                events.extend(
                    matches!(kind, "taking" | "taken" | "announcing")
                        .then_some(Event::Blocked(address, false)),
                );
                (line.addresses, line.text) = (vec![address], address.to_string());
            }
            "check-up" | "check-down" | "address-check-down" => {
                let name = self.names.get(&subject)?.clone();
                line.is_warning = kind == "check-down";
                _ = if line.is_warning { self.down.insert(name.clone()) } else { self.down.remove(&name) };
                events.push(Event::Unhealthy(!self.down.is_empty()));
                line.text = format!("check {name} is {}", if kind == "check-up" { "up" } else { "down" });
                line.subject = name;
            }
            "link-down" | "link-up" | "interface-unreachable" | "interface-reachable" => {
                let name = self.names.get(&subject)?;
                (line.subject, line.text) = (name.clone(), name.clone());
            }
            _ => return None,
        }
        Some(line)
    }
}

/// An address or a name, as it goes into the digest of a log event.
fn word(subject: &impl ToString) -> u64 {
    digest(subject.to_string().as_bytes())
}

/// A mark, which stands in for the reason of a move.
pub(super) fn mark(code: &str) -> Event {
    let text = format!("marks an incident: {}", Mark::decode(code));
    Event::Logged(Logged { kind: "mark".into(), is_warning: true, text, ..Logged::default() }.into())
}

/// The first events of a recording whose snapshot yields nothing. Only from a daemon's start do heartbeats show all of them.
pub(super) fn from_start(part: &Part<'_>) -> Option<Vec<Event>> {
    let (mut peers, mut addresses, mut lease) = (BTreeMap::new(), BTreeSet::new(), None);
    for (_, record) in records(part.frames).take_while(|_| part.first == 0) {
        if let Record::Datagram { from, bytes, .. } = record
            && let Ok(envelope) = Message::decode(bytes)
            && let Message::Heartbeat { requested: asks, report, .. } = envelope.message
        {
            peers.entry(envelope.from.0).or_insert(from.ip().to_canonical());
            addresses.extend(report.lists().offers.iter().copied());
            lease = lease.max(Some(asks.0));
        }
    }
    let own = (0..=peers.len() as u32).find(|number| !peers.contains_key(number))?;
    peers.insert(own, part.header.node);
    let (nodes, addresses, lease) = (peers.into_values().collect(), addresses.into_iter().collect(), lease?);
    let outline = Outline { nodes, addresses, heartbeat: lease / 5, lease, ..Outline::default() };
    Some(vec![Event::Configured(outline.into()), Event::Starting(true)])
}
