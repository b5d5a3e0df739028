//! What a recording shows of one daemon and its peers. All times are the daemon's own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use standin_cluster::Config;
use standin_core::machine::Datagram;
use standin_recording::decisions;
use standin_recording::events::{Event, Explanation, Move, Observer, Outline, Reader};
use standin_recording::file::Part;
use standin_recording::player::Player;
use standin_recording::record::{Record, records};

use super::load::{Start, other_build};
use super::play::{Played, Stop, play};
use super::spans::Spans;
use standin_sim_engine::panics::guarded;

/// Longer intervals in a file are cut to this, so that sums cannot overflow.
const INTERVAL_MAX: u64 = 1 << 40;

/// Where the events of a run come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Source {
    /// This build's machine, on the recorded inputs.
    #[default]
    Replay,
    /// The recording carries them.
    Events,
    /// Some or all are derived from heartbeats and marks.
    Heartbeats,
}

#[derive(Default)]
pub(super) struct Observed<'a> {
    pub(super) source: Source,
    /// The time of the last input that is covered.
    pub(super) until: u64,
    /// The first configuration, and each that was reloaded.
    pub(super) configs: Vec<(u64, Outline)>,
    /// The same in full, which only a replay has.
    pub(super) full_configs: Vec<(u64, Config)>,
    /// The events that are not summed up in the fields below.
    pub(super) events: Vec<(u64, Event)>,
    /// Its move history by address, with the time at which each entry was added.
    pub(super) moves: BTreeMap<IpAddr, Vec<(u64, Move)>>,
    pub(super) sent: Vec<(u64, Datagram)>,
    /// Without a replay: when each datagram was first sent, by its digest.
    pub(super) sent_digests: BTreeMap<u32, u64>,
    pub(super) received: Vec<(u64, SocketAddr, &'a [u8])>,
    /// A longer silence is more than a lost heartbeat.
    pub(super) gap_max: u64,
    pub(super) heartbeat: u64,
    /// When it was handling inputs.
    pub(super) active: Spans,
    pub(super) leased: Spans,
    pub(super) leads: Spans,
    pub(super) starting: Spans,
    pub(super) unhealthy: Spans,
    /// When each peer's heartbeats were arriving.
    pub(super) heard: BTreeMap<IpAddr, Spans>,
    /// When its kernel had each address.
    on_host: BTreeMap<IpAddr, Spans>,
    /// When the fence blocked it all the same, or a provider did not route it here.
    blocked: BTreeMap<IpAddr, Spans>,
    unclaimed: BTreeMap<IpAddr, Spans>,
    /// By address and node: when its status showed the address on that node.
    pub(super) believed: BTreeMap<(IpAddr, IpAddr), Spans>,
    /// When its status showed each node as the leader.
    pub(super) follows: BTreeMap<IpAddr, Spans>,
    /// The current interfaces and holder of each address.
    places: BTreeMap<IpAddr, BTreeSet<String>>,
    holders: BTreeMap<IpAddr, Option<IpAddr>>,
}

/// Replays a part. If it is of another build and cannot be replayed to its end, its events are read instead.
pub(super) fn observe<'a>(part: &Part<'a>, start: Start) -> (Played, Observed<'a>) {
    let (mut played, mut seen) = match start.player {
        Ok(player) => replay(part, player, start.outline),
        Err(why) => (Played::skipped(why), Observed::default()),
    };
    if (played.skipped.is_some() || played.stop.is_some())
        && other_build(&part.header).is_some()
        && let Some(reader) = Reader::new(part)
    {
        if let Some(stop @ Stop::Undecodable(_)) = &played.stop {
            played = Played::skipped(stop.to_string());
        }
        (played.inputs, seen) = read(part, reader);
    }
    // What was heard lately has not fallen silent just because the recording ends.
    for spans in seen.heard.values_mut() {
        let newest = spans.iter().next_back();
        if let Some((_, last)) = newest.filter(|(_, last)| seen.until <= last + seen.gap_max) {
            spans.add(last, seen.until);
        }
    }
    (played, seen)
}

fn replay<'a>(part: &Part<'a>, mut player: Player, outline: Outline) -> (Played, Observed<'a>) {
    let (mut seen, mut observer) = (Observed::default(), Observer::default());
    let mut first = vec![Event::Configured(outline.into())];
    // A state that makes this panic makes the replay panic too, which is reported.
    let _ = guarded(|| (observer, first) = Observer::begin(part.first, player.machine().as_ref()));
    seen.turn(part.first, first);
    seen.full_configs.push((part.first, player.machine().as_ref().config().clone()));
    let played = play(part, &mut player, (0, u64::MAX), &mut |turn| {
        if let Record::Datagram { at, from, bytes } = *turn.record {
            seen.received.push((at, from, bytes));
        }
        seen.sent.extend(turn.datagrams.iter().map(|datagram| (turn.at, datagram.clone())));
        seen.turn(turn.at, observer.turn(turn.at, turn.given, turn.effects, turn.cluster));
        if seen.full_configs.len() < seen.configs.len() {
            seen.full_configs.push((turn.at, turn.cluster.config().clone()));
        }
    });
    seen.until = played.reached;
    (played, seen)
}

/// Also returns the number of inputs.
fn read<'a>(part: &Part<'a>, reader: Reader) -> (u64, Observed<'a>) {
    let (mut seen, mut inputs, mut now) =
        (Observed { until: part.last, ..Observed::default() }, 0, part.first);
    let is_derived = reader.read(part, &mut |at, events| seen.turn(at, events));
    seen.source = if is_derived { Source::Heartbeats } else { Source::Events };
    for (_, record) in records(part.frames) {
        if let Some(at) = record.input_time() {
            (now, inputs) = (at, inputs + 1);
        }
        if let Record::Datagram { at, from, bytes } = record {
            seen.received.push((at, from, bytes));
        } else if let Record::Decisions(all) = record {
            decisions::sent(all).for_each(|digest| _ = seen.sent_digests.entry(digest).or_insert(now));
        }
    }
    (inputs, seen)
}

impl Observed<'_> {
    /// When the host has held an address, and was allowed to answer for it.
    pub(super) fn served(&self, address: IpAddr) -> Spans {
        let Some(on_host) = self.on_host.get(&address) else { return Spans::default() };
        let hindered = [&self.blocked, &self.unclaimed].into_iter().filter_map(|all| all.get(&address));
        hindered.fold(on_host.and(&self.leased), |served, hindered| served.without(hindered))
    }

    /// Each of `events` with its time, and with the explanation that follows it.
    pub(super) fn explained_events(&self) -> impl Iterator<Item = (u64, &Event, Option<&Explanation>)> {
        self.events.iter().enumerate().map(|(place, (at, event))| match self.events.get(place + 1) {
            Some((_, Event::Explained(explanation))) => (*at, event, Some(explanation)),
            _ => (*at, event, None),
        })
    }

    /// The configuration that was active at a time.
    pub(super) fn config_at(&self, time: u64) -> &Outline {
        &self.configs.iter().rfind(|(at, _)| *at <= time).unwrap_or(&self.configs[0]).1
    }

    /// Frees them once they have been matched.
    pub(super) fn forget_datagrams(&mut self) {
        (self.sent, self.sent_digests, self.received) = Default::default();
    }

    fn turn(&mut self, at: u64, events: Vec<Event>) {
        // A daemon that is starting has no heartbeats to wake it.
        let was_starting = self.starting.contains(at);
        events.into_iter().for_each(|event| self.apply(at, event));
        self.active.touch(at, if was_starting { u64::MAX } else { self.gap_max });
    }

    fn apply(&mut self, at: u64, event: Event) {
        match event {
            Event::Configured(mut outline) => {
                outline.lease = outline.lease.min(INTERVAL_MAX);
                outline.checks.iter_mut().for_each(|check| check.every = check.every.min(INTERVAL_MAX));
                self.heartbeat = outline.heartbeat.min(INTERVAL_MAX);
                self.gap_max = (self.heartbeat * 9 / 4).max(outline.lease * 2 / 3);
                self.configs.push((at, *outline));
            }
            Event::Moved(one) => self.moves.entry(one.address).or_default().push((at, *one)),
            Event::Lease(Some(end)) => self.leased.add(at, end),
            Event::Lease(None) => self.leased.set(at, false),
            Event::Heard(peer, heard) => {
                self.heard.entry(peer).or_default().touch(heard.min(at), self.gap_max);
            }
            Event::Starting(is_starting) => self.starting.set(at, is_starting),
            Event::Unhealthy(is_unhealthy) => self.unhealthy.set(at, is_unhealthy),
            Event::Leads(leads) => self.leads.set(at, leads),
            Event::Leader(leader) => {
                self.follows.values_mut().for_each(|spans| spans.set(at, false));
                if let Some(leader) = leader {
                    self.follows.entry(leader).or_default().set(at, true);
                }
            }
            Event::Holder { address, node } => {
                for changed in self.holders.insert(address, node).flatten().into_iter().chain(node) {
                    self.believed.entry((address, changed)).or_default().set(at, Some(changed) == node);
                }
            }
            Event::Placed { address, interface, is_present } => {
                let places = self.places.entry(address).or_default();
                _ = if is_present { places.insert(interface) } else { places.remove(&interface) };
                self.on_host.entry(address).or_default().set(at, !places.is_empty());
            }
            Event::Blocked(address, is_blocked) => {
                self.blocked.entry(address).or_default().set(at, is_blocked);
            }
            Event::Logged(ref line) => {
                if let ("claiming" | "claim-lost" | "claimed", [address]) =
                    (&line.kind[..], &line.addresses[..])
                {
                    self.unclaimed.entry(*address).or_default().set(at, line.kind != "claimed");
                }
                self.events.push((at, event));
            }
            Event::Request { .. }
            | Event::Stop
            | Event::Closed
            | Event::WasDrained(_)
            | Event::WasDown(_)
            | Event::Explained(_) => {
                self.events.push((at, event));
            }
        }
    }
}
