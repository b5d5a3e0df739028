//! Puts the daemons' clocks on one timeline.
//!
//! No message arrives before it was sent. So the quickest message in each direction bounds the difference between two
//! clocks, as in NTP. That is done every few seconds, because clocks drift. The time of day only places a daemon that has
//! exchanged no message with the others.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use rustc_hash::FxHashMap;
use standin_recording::decisions::datagram_digest;
use standin_recording::file::Part;

use super::DaemonRun;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// The time for which one difference is measured.
const WINDOW: u64 = 2_000_000;
/// A measurement counts unless its round trip is longer than twice the median, and this.
const NOISE: u64 = 200;

/// A run, by its place, and a time of its clock.
pub(super) type Stamp = (usize, u64);

/// A datagram, with each end that has recorded it.
pub(super) struct Message<'a> {
    pub(super) from: HostId,
    pub(super) to: HostId,
    pub(super) bytes: std::borrow::Cow<'a, [u8]>,
    pub(super) sent: Option<Stamp>,
    pub(super) received: Option<Stamp>,
}

/// Converts a daemon's times.
#[derive(Clone, Debug)]
pub(super) struct Clock {
    /// Times of the daemon in ascending order, and what to add to each. There is at least one.
    anchors: Vec<(u64, i64)>,
    /// Whether they are from messages, or others are aligned with this clock by messages.
    pub(super) by_messages: bool,
}

impl Clock {
    pub(super) fn by_time_of_day(part: &Part<'_>) -> Self {
        Self { anchors: vec![(part.first, part.unix_offset)], by_messages: false }
    }

    pub(super) fn moment(&self, at: u64) -> Moment {
        Moment(self.convert(at).try_into().unwrap_or(0))
    }

    /// The daemon's last time that is not after a moment.
    pub(super) fn local(&self, moment: Moment) -> u64 {
        let (mut low, mut high) = (0, 1 << 56);
        while high - low > 1 {
            let middle = u64::midpoint(low, high);
            *(if self.convert(middle) <= moment.0.min(1 << 60) as i64 { &mut low } else { &mut high }) =
                middle;
        }
        low
    }

    fn convert(&self, at: u64) -> i64 {
        let next = self.anchors.partition_point(|(anchor, _)| *anchor <= at);
        let ((from, low), (to, high)) =
            (self.anchors[next.saturating_sub(1)], self.anchors[next.min(self.anchors.len() - 1)]);
        let drift = if from < to {
            i128::from(high - low) * i128::from(at - from) / i128::from(to - from)
        } else {
            0
        };
        at as i64 + low + drift as i64
    }

    /// From the bounds on the difference in each window: at least the first, and at most the second.
    fn from_bounds(windows: BTreeMap<u64, (i64, i64)>) -> Option<Self> {
        let bounded: Vec<_> =
            windows.into_iter().filter(|(_, (low, high))| *low > i64::MIN && *high < i64::MAX).collect();
        let mut widths: Vec<u64> = bounded.iter().map(|(_, (low, high))| low.abs_diff(*high)).collect();
        widths.sort_unstable();
        let (limit, mut anchors) = (2 * widths.get(widths.len() / 2)? + NOISE, Vec::<(u64, i64)>::new());
        for (window, (low, high)) in bounded {
            let (at, offset) = (window * WINDOW + WINDOW / 2, low.midpoint(high));
            // Time never runs backwards.
            if low.abs_diff(high) <= limit
                && anchors.last().is_none_or(|(last, known)| *last as i64 + known < at as i64 + offset)
            {
                anchors.push((at, offset));
            }
        }
        Some(Self { anchors, by_messages: true })
    }
}

/// Finds each datagram's arrival by its bytes. Copies, as on several paths, count once.
pub(super) fn match_messages<'a>(
    runs: &[DaemonRun<'a>],
    host_at: &BTreeMap<IpAddr, HostId>,
) -> Vec<Message<'a>> {
    let (mut messages, mut places) =
        (Vec::<Message<'a>>::new(), FxHashMap::<(u32, u32, &[u8]), usize>::default());
    let host = |address: IpAddr| host_at.get(&address.to_canonical()).copied();
    for (place, run) in runs.iter().enumerate() {
        let own: Vec<_> =
            host_at.iter().filter(|(_, host)| **host == run.host).map(|(own, _)| *own).collect();
        for &(at, sender, bytes) in &run.seen.received {
            let Some(from) = host(sender.ip()) else { continue };
            places.entry((from.0, run.host.0, bytes)).or_insert_with(|| {
                messages.push(Message {
                    from,
                    to: run.host,
                    bytes: bytes.into(),
                    sent: own
                        .iter()
                        .find_map(|own| sent_without_replay(runs, from, (*own, sender.port()).into(), bytes)),
                    received: Some((place, at)),
                });
                messages.len() - 1
            });
        }
    }
    for (place, run) in runs.iter().enumerate() {
        for (at, datagram) in &run.seen.sent {
            let Some(to) = host(datagram.peer.ip()) else { continue };
            let known = *places.entry((run.host.0, to.0, &datagram.bytes)).or_insert_with(|| {
                messages.push(Message {
                    from: run.host,
                    to,
                    bytes: datagram.bytes.clone().into(),
                    sent: None,
                    received: None,
                });
                messages.len() - 1
            });
            messages[known].sent.get_or_insert((place, *at));
        }
    }
    messages
}

/// When a host has sent a datagram, according to the digests of a run that was not replayed.
fn sent_without_replay(runs: &[DaemonRun<'_>], from: HostId, to: SocketAddr, bytes: &[u8]) -> Option<Stamp> {
    let mut senders =
        runs.iter().enumerate().filter(|(_, run)| run.host == from && !run.seen.sent_digests.is_empty());
    senders.find_map(|(place, run)| Some((place, *run.seen.sent_digests.get(&datagram_digest(to, bytes))?)))
}

/// Sets the runs' clocks, so that the timeline begins with the first recording. Returns the time of day then.
pub(super) fn align(runs: &mut [DaemonRun<'_>], messages: &[Message<'_>]) -> i64 {
    // For each run: its own time, the other end, and whether it was the sender.
    let mut ends = vec![Vec::new(); runs.len()];
    for (sent, received) in messages.iter().filter_map(|message| message.sent.zip(message.received)) {
        ends[sent.0].push((sent.1, received, true));
        ends[received.0].push((received.1, sent, false));
    }
    let mut waiting: Vec<usize> = (0..runs.len()).collect();
    waiting.sort_by_key(|run| std::cmp::Reverse(ends[*run].len()));
    let mut is_placed = vec![false; runs.len()];
    while !waiting.is_empty() {
        let measure = |run: usize| {
            let mut windows = BTreeMap::new();
            for &(at, (other, then), is_sender) in
                ends[run].iter().filter(|(_, (other, _), _)| is_placed[*other])
            {
                let difference = runs[other].clock.convert(then) - at as i64;
                let (low, high) = windows.entry(at / WINDOW).or_insert((i64::MIN, i64::MAX));
                if is_sender { *high = difference.min(*high) } else { *low = difference.max(*low) }
            }
            Clock::from_bounds(windows)
        };
        let (place, clock) =
            waiting.iter().enumerate().find_map(|(place, run)| Some((place, measure(*run)?))).unzip();
        let run = waiting.remove(place.unwrap_or(0));
        match clock {
            Some(clock) => runs[run].clock = clock,
            None => {
                runs[run].clock.by_messages = ends[run].iter().any(|(_, (other, _), _)| !is_placed[*other]);
            }
        }
        is_placed[run] = true;
    }
    let began = runs.iter().map(|run| run.clock.convert(run.part.first)).min().unwrap_or(0);
    runs.iter_mut().flat_map(|run| &mut run.clock.anchors).for_each(|(_, offset)| *offset -= began);
    began
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_follows_drift_and_ignores_a_stalled_window() {
        // It loses 200 µs in each window, and a round trip takes 100 µs.
        let mut windows: BTreeMap<_, _> =
            (0..10).map(|at| (at, (5_000 + 200 * at as i64 - 50, 5_000 + 200 * at as i64 + 50))).collect();
        windows.insert(4, (5_750, 900_000));
        windows.insert(10, (7_000, i64::MAX));
        let clock = Clock::from_bounds(windows).unwrap();
        assert_eq!([0, 9_000_000, 99_000_000].map(|at| clock.moment(at).0 - at), [5_000, 5_800, 6_800]);
        assert_eq!(clock.local(Moment(9_005_800)), 9_000_000);
    }
}
