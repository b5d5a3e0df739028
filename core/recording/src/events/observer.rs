//! Takes events from a machine that follows a recording. Its inputs are redacted, so the events hold no secret either.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::replace;
use std::net::IpAddr;

use standin_base::host::{self, Placed};
use standin_base::machine::{Effect, Input, Level, LinkInput, Noticed as _, Why};
use standin_base::time::Instant;
use standin_cluster::{
    CheckStatus, Cluster, Config, Ending, Fact, Fence, Job, MoveRecord, MoveStage, Notice, Order, Reader,
    Request,
};

use super::{Check, Event, Explanation, Logged, Move, Outline, SCENARIO_ADDRESSES_MAX, encode};
use crate::decisions;
use crate::player::{Daemon, Given, Player};
use crate::record::{Record, frames};

/// A status takes time in proportion to the addresses, so one is taken at most once in this time for each of them.
const STATUS_PAUSE: u64 = 40;

/// What a machine has shown last. Only changes become events.
#[derive(Debug, Default)]
pub struct Observer {
    own: [Option<Event>; 4],
    heard: BTreeMap<IpAddr, Instant>,
    blocked: BTreeSet<IpAddr>,
    blocked_revision: Option<u64>,
    holders: BTreeMap<IpAddr, Option<IpAddr>>,
    status_revision: Option<u64>,
    next_status: u64,
}

impl Observer {
    /// Begins at a snapshot. The events describe its state, and the first is the configuration.
    #[must_use]
    pub fn begin(at: u64, cluster: &Cluster) -> (Self, Vec<Event>) {
        let (mut observer, mut events) = (Self::default(), vec![configured(cluster)]);
        events.extend(cluster.held_places().map(|place| placed(&place, true)));
        let status = cluster.status(Instant(at));
        let drained = status.nodes.iter().filter(|node| node.drained().is_some());
        events.extend(drained.map(|node| Event::WasDrained(node.address)));
        let down = cluster.checks().filter(|check| check.up == Some(false));
        events.extend(down.map(|check| Event::WasDown(check.name.clone())));
        observer.poll(at, cluster, &mut events);
        (observer, events)
    }

    /// The events of an input that `cluster` has just handled.
    pub fn turn(
        &mut self,
        at: u64,
        given: &Given<'_>,
        effects: &[Effect<Daemon>],
        cluster: &Cluster,
    ) -> Vec<Event> {
        let mut events = Vec::new();
        if let Given::Input(input) = given {
            events.extend(of_input(at, input, cluster));
        }
        for effect in effects {
            if let Effect::Start { what: Job::RecordMoves(moves), .. } = effect {
                events.extend(moves.iter().filter(|one| one.stage != MoveStage::Provisional).map(moved));
            }
            let Effect::Notice(notice) = effect else { continue };
            if let Notice::Reloaded { .. } = notice {
                events.push(configured(cluster));
            }
            events.push(Event::Logged(of_notice(notice, cluster.log_level(notice)).into()));
            events.extend(explain(notice).map(Event::Explained));
        }
        self.poll(at, cluster, &mut events);
        events
    }

    fn poll(&mut self, at: u64, cluster: &Cluster, events: &mut Vec<Event>) {
        let own = [
            Event::Starting(
                cluster.node_list().is_none() || cluster.checks().any(|check| check.up.is_none()),
            ),
            Event::Unhealthy(cluster.checks().any(CheckStatus::makes_unhealthy)),
            Event::Leads(cluster.is_leader()),
            Event::Lease(cluster.lease_end().map(|end| end.0)),
        ];
        for (known, new) in self.own.iter_mut().zip(own) {
            if known.as_ref() != Some(&new) {
                events.push(known.insert(new).clone());
            }
        }
        for (peer, heard) in cluster.last_heard() {
            if self.heard.insert(peer, heard) != Some(heard) {
                events.push(Event::Heard(peer, heard.0));
            }
        }
        if self.blocked_revision.replace(cluster.blocked_revision()) != Some(cluster.blocked_revision()) {
            let before = replace(&mut self.blocked, cluster.blocked_addresses().clone());
            let changed = before.symmetric_difference(&self.blocked);
            events.extend(changed.map(|address| Event::Blocked(*address, !before.contains(address))));
        }
        if at >= self.next_status
            && self.status_revision.replace(cluster.status_revision()) != Some(cluster.status_revision())
        {
            let status = cluster.status(Instant(at));
            let address_of = |number: Option<u32>| Some(status.node(number?)?.address);
            let holders = status.addresses.iter().map(|one| (one.address, address_of(one.node))).collect();
            let mut before = replace(&mut self.holders, holders);
            for (&address, &node) in &self.holders {
                if before.remove(&address) != Some(node) {
                    events.push(Event::Holder { address, node });
                }
            }
            events.extend(before.into_keys().map(|address| Event::Holder { address, node: None }));
            events.push(Event::Leader(address_of(status.leader)));
            self.next_status = at + STATUS_PAUSE * status.addresses.len() as u64;
        }
    }
}

impl Outline {
    /// The outline of a node's configuration.
    #[must_use]
    pub fn of(config: &Config, node: IpAddr) -> Self {
        let timing = config.lease_timing(node, Fence::Packets);
        let checks = config.all_checks().map(|check| Check {
            name: check.name.clone(),
            every: check.every.0,
            down_after: check.down_after,
            up_after: check.up_after,
        });
        let settings = config.scenario_settings(&config.nodes, SCENARIO_ADDRESSES_MAX).settings;
        Self {
            nodes: config.nodes.clone(),
            names: config.names.iter().map(|(node, name)| (*node, name.to_string())).collect(),
            additional_addresses: config.additional_addresses.clone(),
            addresses: config.addresses.iter().map(|one| one.address).collect(),
            checks: checks.collect(),
            heartbeat: timing.heartbeat.0,
            lease: timing.lease.0,
            scenario: settings.into_iter().map(|(name, value)| (name.into(), value)).collect(),
        }
    }
}

fn configured(cluster: &Cluster) -> Event {
    Event::Configured(Outline::of(cluster.config(), cluster.address()).into())
}

fn moved(one: &MoveRecord) -> Event {
    let MoveRecord { address, from_address: from, to_address: to, unix_micros, at_most, .. } = *one;
    // A lower bound does not tell when the outage began.
    let downtime = if one.at_least { None } else { one.downtime.map(|time| time.0) };
    Event::Moved(Move { address, from, to, unix_micros, downtime, at_most }.into())
}

fn placed(place: &Placed, is_present: bool) -> Event {
    Event::Placed { address: place.address, interface: place.interface.clone(), is_present }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "few inputs and requests say anything about a fault")]
fn of_input(at: u64, input: &Input<'_, Daemon>, cluster: &Cluster) -> Option<Event> {
    Some(match input {
        Input::Fact(Fact::Host(host::Fact::Appeared(place))) => placed(place, true),
        Input::Fact(Fact::Host(host::Fact::Vanished(place))) => placed(place, false),
        // Links with even numbers lead to other nodes.
        Input::Link(link, LinkInput::Closed(Why::Eof | Why::Reset)) if link.0.is_multiple_of(2) => {
            Event::Closed
        }
        Input::Order(Order::Stop) => Event::Stop,
        Input::Order(Order::Request(_, request)) if !request.is_read_only() => {
            let node = match request {
                Request::Drain { node, .. }
                | Request::DrainPersistently { node, .. }
                | Request::Undrain { node, .. }
                | Request::Pin { node, .. }
                | Request::Unpin { node, .. }
                | Request::DrillFailed { node, .. }
                | Request::DrillPassed { node, .. }
                | Request::ForgetDrills { node, .. }
                | Request::Move { node, .. } => {
                    cluster.status(Instant(at)).node(*node).map(|node| node.address)
                }
                _ => None,
            };
            Event::Request { json: serde_json::to_string(request).ok()?, node }
        }
        _ => return None,
    })
}

#[expect(clippy::wildcard_enum_match_arm, reason = "an account needs only the text of other notices")]
fn of_notice(notice: &Notice, level: Level) -> Logged {
    let (kind, text) = (Notice::KINDS[notice.kind()].into(), notice.to_string());
    let mut logged = Logged { kind, is_warning: level >= Level::Warn, text, ..Logged::default() };
    match notice {
        Notice::Acquired { address, .. }
        | Notice::Released { address, .. }
        | Notice::AddressMissing { address, .. }
        | Notice::Claiming { address, .. }
        | Notice::Claimed { address, .. }
        | Notice::ClaimLost { address, .. } => logged.addresses.push(*address),
        Notice::NodeUp { at, .. }
        | Notice::NodeDown { at, .. }
        | Notice::NodeStopped { at, .. }
        | Notice::DaemonDied { at, .. }
        | Notice::LeaseEnded { at, .. } => logged.nodes.push(*at),
        Notice::CheckUp { check: name, .. }
        | Notice::CheckDown { check: name, .. }
        | Notice::AddressCheckDown { check: name, .. }
        | Notice::LinkDown { interface: name, .. }
        | Notice::InterfaceUnreachable { interface: name, .. } => logged.subject.clone_from(name),
        Notice::Moved { addresses, from_address: Some(from), to_address: Some(to), why, .. } => {
            logged.addresses.clone_from(addresses);
            logged.nodes = vec![*from, *to];
            logged.subject = why.describe(Reader::OPERATOR);
        }
        _ => {}
    }
    logged
}

#[expect(clippy::wildcard_enum_match_arm, reason = "an account needs no more values of other notices")]
fn explain(notice: &Notice) -> Option<Explanation> {
    match notice {
        Notice::CheckDown { failure, .. } | Notice::AddressCheckDown { failure, .. } => {
            Some(Explanation::CheckDown { has_timed_out: failure.ending == Some(Ending::TimedOut) })
        }
        Notice::Moved { why, .. } => Some(Explanation::Moved { cause: serde_json::to_string(why).ok()? }),
        _ => None,
    }
}

/// Runs the machine on frames of this build, and returns those from the position `from` on with their events added.
///
/// Frames stay as they are once `has_time` is false, and wherever the machine does not repeat the recorded decisions.
#[must_use]
pub fn annotate(bytes: &[u8], from: usize, has_time: &dyn Fn() -> bool) -> Vec<u8> {
    let (mut out, mut position, mut running, mut input) = (Vec::new(), 0, None, None);
    for frame in frames(bytes).take_while(|_| has_time()) {
        let mut events = None;
        if let Record::Snapshot { at, state, .. } = frame.record {
            running = Player::restore(state).ok().map(|player| {
                let (observer, first) = Observer::begin(at, player.machine().as_ref());
                events = Some(first);
                (player, observer)
            });
        } else if let Record::Decisions(recorded) = frame.record {
            // An input is played only now: one without decisions may have crashed the daemon.
            events = running
                .as_mut()
                .zip(input.take())
                .and_then(|(running, input)| play(running, &input, recorded));
            running.take_if(|_| events.is_none());
        } else if frame.record.input_time().is_some() {
            input = Some(frame.record.clone());
        }
        match events {
            _ if position < from => {}
            Some(events) => frame.record.write_with(&encode(&events), &mut out),
            None => out.extend_from_slice(&bytes[position..position + frame.length]),
        }
        position += frame.length;
    }
    out.extend_from_slice(&bytes[position.max(from)..]);
    out
}

fn play(
    (player, observer): &mut (Player, Observer),
    input: &Record<'_>,
    recorded: &[u8],
) -> Option<Vec<Event>> {
    let (at, given, mut decided) = (input.input_time()?, Given::of(input).ok()?, Vec::new());
    let (effects, datagrams) = player.play(Instant(at), given.clone());
    decisions::encode(player.machine(), &effects, &datagrams, &mut decided);
    (decided == recorded).then(|| observer.turn(at, &given, &effects, player.machine().as_ref()))
}
