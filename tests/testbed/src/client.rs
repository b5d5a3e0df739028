//! A client on the public network that wants every address all the time.

use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::socket::{setsockopt, sockopt};

use crate::background::Background;
use crate::node::Node;
use crate::responder::{self, PORT};
use crate::shell::io;
use crate::testbed::Testbed;
use crate::{Error, Result, netns};

/// How often each address is asked.
const EVERY: Duration = Duration::from_millis(20);

/// An address that has not answered for so long is silent: ten questions.
const SILENT: Duration = Duration::from_millis(200);

/// How many addresses a client in a hurry asks per millisecond.
const HURRIED_PER_MS: usize = 8;

/// A longer gap counts as downtime even if no question was lost: they may have waited for ARP.
const DELAY_MAX: Duration = Duration::from_millis(100);

/// How many addresses a client asks at most: more would take a processor to itself.
const ASKED_MAX: usize = 250;

/// What the kernel keeps for a neighbour that does not answer yet, and takes from the socket's buffer.
const UNRESOLVED_BYTES: usize = 256 * 1024;

/// Asks each address every 20 ms through the normal neighbour table and keeps every answer.
#[derive(Debug)]
pub struct Client {
    logs: Arc<Logs>,
    hurry_until: Arc<Mutex<Instant>>,
    _asker: Background,
    _responders: Background,
}

/// The addresses that are asked, with their answers.
type Logs = Vec<(Ipv4Addr, Mutex<Vec<Answer>>)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Answer {
    at: Instant,
    node: usize,
    /// The number of the question, which wraps.
    round: u16,
}

/// Two answers with nothing between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// The last answer before the silence, or the beginning of what was looked at.
    pub from: Instant,
    /// The first after it, or the end of what was looked at.
    pub to: Instant,
}

impl Outage {
    /// How long it lasted.
    pub fn length(&self) -> Duration {
        self.to.saturating_duration_since(self.from)
    }
}

impl Client {
    /// Begins to ask for all of the bed's addresses; every node answers from now on, for as long as the
    /// client lives.
    ///
    /// # Errors
    ///
    /// There are more than 250 addresses, the client's namespace cannot be entered, or a socket does not open.
    pub fn start(bed: &Testbed) -> Result<Self> {
        Self::asking(bed, bed.addresses())
    }

    /// The same for some of the addresses.
    ///
    /// # Errors
    ///
    /// As [`start`](Self::start).
    pub fn asking(bed: &Testbed, addresses: &[Ipv4Addr]) -> Result<Self> {
        Self::with(bed, addresses, None)
    }

    /// The same at a shorter interval, and with real-time scheduling, so that a busy machine adds no gaps.
    ///
    /// # Errors
    ///
    /// As [`start`](Self::start).
    pub fn precise(bed: &Testbed, addresses: &[Ipv4Addr], every: Duration) -> Result<Self> {
        Self::with(bed, addresses, Some(every))
    }

    /// A second client, on the [router](Testbed::add_router) and so on the nodes' link. The nodes answer while the first lives.
    ///
    /// # Errors
    ///
    /// There is no router, or as [`start`](Self::start).
    pub fn on_router(bed: &Testbed) -> Result<Self> {
        Self::in_namespace(&bed.space("router"), bed.addresses(), None, Background::realtime_if(false))
    }

    fn with(bed: &Testbed, addresses: &[Ipv4Addr], precise: Option<Duration>) -> Result<Self> {
        let responders = responder::start(bed.nodes.iter().map(Node::space), precise.is_some());
        Self::in_namespace(&bed.space("client"), addresses, precise, responders)
    }

    fn in_namespace(
        space: &str,
        addresses: &[Ipv4Addr],
        precise: Option<Duration>,
        responders: Background,
    ) -> Result<Self> {
        let count = addresses.len();
        if count > ASKED_MAX {
            return Err(Error::new(format!("a client asks {ASKED_MAX} addresses at most, not {count}")));
        }
        let socket = netns::inside(space, || UdpSocket::bind(("0.0.0.0", 0)))?;
        let socket = socket.and_then(|socket| {
            setsockopt(&socket, sockopt::SndBufForce, &(count.max(1) * UNRESOLVED_BYTES))?;
            socket.set_read_timeout(Some(EVERY / 2))?;
            socket.set_write_timeout(Some(EVERY / 2)).map(|()| socket)
        });
        let socket = io(space.as_ref(), socket)?;
        let logs: Arc<Logs> =
            Arc::new(addresses.iter().map(|&address| (address, Mutex::default())).collect());
        let hurry_until = Arc::new(Mutex::new(Instant::now()));
        let (asked, until) = (Arc::clone(&logs), Arc::clone(&hurry_until));
        let usual = precise.unwrap_or(EVERY);
        let hurried = usual.min(Duration::from_millis(count.div_ceil(HURRIED_PER_MS).max(1) as u64));
        let every = move || {
            if Instant::now() < *until.lock().expect("no thread panics while asking") {
                hurried
            } else {
                usual
            }
        };
        let asker =
            Background::realtime_if(precise.is_some()).with(move |stop| ask(&socket, &asked, every, stop));
        Ok(Self { logs, hurry_until, _asker: asker, _responders: responders })
    }

    /// Asks every millisecond for a while, or less often if there are more than eight addresses. Many clients that
    /// always did so would slow down the daemons. Returns once the shorter interval applies.
    ///
    /// # Panics
    ///
    /// The thread that asks has panicked.
    pub fn hurry(&self, length: Duration) {
        let lead = 2 * EVERY;
        *self.hurry_until.lock().expect("no thread panics while asking") = Instant::now() + lead + length;
        thread::sleep(lead);
    }

    /// The node that answered for an address within the last 200 ms.
    ///
    /// # Panics
    ///
    /// The address is not asked for.
    pub fn answers(&self, address: Ipv4Addr) -> Option<usize> {
        self.log(address).last().filter(|last| last.at.elapsed() < SILENT).map(|last| last.node)
    }

    /// The node that answers for each address asked now, in the order of [`Testbed::addresses`].
    pub fn all(&self) -> Vec<(Ipv4Addr, Option<usize>)> {
        self.logs.iter().map(|(address, _)| (*address, self.answers(*address))).collect()
    }

    /// The addresses a node answers for now.
    pub fn of(&self, node: usize) -> Vec<Ipv4Addr> {
        self.all().into_iter().filter(|(_, who)| *who == Some(node)).map(|(address, _)| address).collect()
    }

    /// The longest time without an answer for an address, among those that reach beyond `from`
    /// and began before `to`. About 20 ms when all is well.
    ///
    /// # Panics
    ///
    /// The address is not asked for.
    pub fn longest_gap(&self, address: Ipv4Addr, from: Instant, to: Instant) -> Outage {
        let times: Vec<Instant> = self.log(address).iter().map(|answer| answer.at).collect();
        longest(&times, from, to)
    }

    /// The same for the worst of several addresses, with its address.
    ///
    /// # Panics
    ///
    /// One of the addresses is not asked for.
    pub fn worst_gap(
        &self,
        addresses: &[Ipv4Addr],
        from: Instant,
        to: Instant,
    ) -> Option<(Ipv4Addr, Outage)> {
        let gaps = addresses.iter().map(|&address| (address, self.longest_gap(address, from, to)));
        gaps.max_by_key(|(_, gap)| gap.length())
    }

    /// The longest gap of any of these addresses in which a question was lost, or zero. Unlike in
    /// [`worst_gap`](Self::worst_gap), the client's own interval and short stalls do not count.
    ///
    /// # Panics
    ///
    /// One of the addresses is not asked for.
    pub fn downtime(&self, addresses: &[Ipv4Addr], from: Instant, to: Instant) -> Duration {
        let of_one = |&address: &Ipv4Addr| {
            let gap = self.longest_gap(address, from, to).length();
            if gap > DELAY_MAX { gap } else { longest_loss(&self.log(address), from, to) }
        };
        addresses.iter().map(of_one).max().unwrap_or_default()
    }

    /// How often another node than before answered for an address since `from`.
    ///
    /// # Panics
    ///
    /// The address is not asked for.
    pub fn moves(&self, address: Ipv4Addr, from: Instant) -> usize {
        let answers = self.log(address);
        let since = answers.partition_point(|answer| answer.at < from);
        answers[since..].windows(2).filter(|two| two[0].node != two[1].node).count()
    }

    /// When a node last answered for any address, if ever.
    pub fn last_answer_of(&self, node: usize) -> Option<Instant> {
        let last =
            |address| self.log(address).iter().rfind(|answer| answer.node == node).map(|answer| answer.at);
        self.logs.iter().filter_map(|(address, _)| last(*address)).max()
    }

    /// When an address was first answered for, if ever.
    ///
    /// # Panics
    ///
    /// The address is not asked for.
    pub fn first_answer(&self, address: Ipv4Addr) -> Option<Instant> {
        self.log(address).first().map(|first| first.at)
    }

    /// Every time between two moments without an answer for an address that lasted longer than
    /// `least`, cut off at both.
    ///
    /// # Panics
    ///
    /// The address is not asked for.
    pub fn silences(&self, address: Ipv4Addr, from: Instant, to: Instant, least: Duration) -> Vec<Outage> {
        let answers = self.log(address);
        let times = answers.iter().map(|answer| answer.at).filter(|&at| at > from && at < to);
        let mut last = from;
        let mut found = Vec::new();
        for at in times.chain([to]) {
            let gap = Outage { from: last, to: at };
            found.extend((gap.length() > least).then_some(gap));
            last = at;
        }
        found
    }

    /// Waits until `what` holds of [`Self::all`]; how long after `since` it did, to 5 ms.
    ///
    /// # Errors
    ///
    /// It does not within `limit` from now; the error says which nodes answered at last.
    pub fn wait(
        &self,
        since: Instant,
        limit: Duration,
        mut what: impl FnMut(&[(Ipv4Addr, Option<usize>)]) -> bool,
    ) -> Result<Duration> {
        let until = Instant::now() + limit;
        loop {
            let all = self.all();
            if what(&all) {
                return Ok(since.elapsed());
            }
            if Instant::now() > until {
                return Err(Error::late(format!("after {} s: {}", limit.as_secs(), told(&all))));
            }
            thread::sleep(EVERY / 4);
        }
    }

    fn log(&self, address: Ipv4Addr) -> MutexGuard<'_, Vec<Answer>> {
        let found = self.logs.iter().find(|(other, _)| *other == address);
        let (_, answers) = found.unwrap_or_else(|| panic!("{address} is not asked for"));
        answers.lock().expect("no thread panics while asking")
    }
}

/// `10.78.1.1 n0, 10.78.1.2 silent`
fn told(all: &[(Ipv4Addr, Option<usize>)]) -> String {
    let one = |(address, who): &(Ipv4Addr, Option<usize>)| match who {
        Some(node) => format!("{address} n{node}"),
        None => format!("{address} silent"),
    };
    all.iter().map(one).collect::<Vec<_>>().join(", ")
}

/// A question is an address' place among those asked and the round, and an answer the node's number before them.
fn ask(socket: &UdpSocket, logs: &Logs, every: impl Fn() -> Duration, stop: &AtomicBool) {
    let mut next = Instant::now();
    let mut answer = [0; 64];
    let mut round = 0_u16;
    while !stop.load(Ordering::Relaxed) {
        round = round.wrapping_add(1);
        let [high, low] = round.to_be_bytes();
        for (place, (address, _)) in (0..=u8::MAX).zip(logs) {
            // What does not get out is as lost as what does not get there.
            let _ = socket.send_to(&[place, high, low], (*address, PORT));
        }
        // After a stall one question, not all that were missed.
        next = (next + every()).max(Instant::now());
        loop {
            let left = next.saturating_duration_since(Instant::now());
            // A socket's own timeout counts in kernel ticks, which are too coarse.
            let mut readable = [PollFd::new(socket.as_fd(), PollFlags::POLLIN)];
            if left.is_zero() || ppoll(&mut readable, Some(left.into()), None) != Ok(1) {
                break;
            }
            if let Ok((4, _)) = socket.recv_from(&mut answer) {
                let [node, place] = [answer[0], answer[1]].map(usize::from);
                let round = u16::from_be_bytes([answer[2], answer[3]]);
                let answer = Answer { at: Instant::now(), node, round };
                logs[place].1.lock().expect("no thread panics while asking").push(answer);
            }
        }
    }
}

fn longest_loss(answers: &[Answer], from: Instant, to: Instant) -> Duration {
    let within = answers.windows(2).filter(|two| two[1].at >= from && two[0].at < to);
    let losses = within.filter(|two| two[1].round.wrapping_sub(two[0].round).cast_signed() > 1);
    losses.map(|two| two[1].at - two[0].at).max().unwrap_or_default()
}

fn longest(times: &[Instant], from: Instant, to: Instant) -> Outage {
    let first = times.partition_point(|&at| at < from);
    let before = first.checked_sub(1).map_or(from, |last| times[last]);
    let within = times[first..].iter().copied().take_while(|&at| at < to);
    let after = times[first..].iter().copied().find(|&at| at >= to).unwrap_or(to);
    let mut longest = Outage { from: before, to: before };
    let mut last = before;
    for at in within.chain([after]) {
        if at.saturating_duration_since(last) > longest.length() {
            longest = Outage { from: last, to: at };
        }
        last = at;
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gap_ms(times: &[u64], from: u64, to: u64) -> (u64, u64) {
        let zero = Instant::now();
        let at = |ms: u64| zero + Duration::from_millis(ms);
        let times: Vec<Instant> = times.iter().map(|&ms| at(ms)).collect();
        let gap = longest(&times, at(from), at(to));
        let ms = |at: Instant| u64::try_from(at.saturating_duration_since(zero).as_millis()).unwrap();
        (ms(gap.from), ms(gap.to))
    }

    #[test]
    fn an_outage_lasts_from_answer_to_answer() {
        assert_eq!(gap_ms(&[0, 20, 500, 520], 30, 510), (20, 500));
        assert_eq!(gap_ms(&[0, 20, 40, 900, 920], 30, 100), (40, 900));
    }

    #[test]
    fn a_gap_is_downtime_only_if_a_question_was_lost() {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let answers = [(0, u16::MAX), (20, 0), (23, 3), (60, 4), (100, 6)].map(|(ms, round)| Answer {
            at: at(ms),
            node: 0,
            round,
        });
        let loss_ms = |from, to| longest_loss(&answers, at(from), at(to)).as_millis();
        assert_eq!([loss_ms(0, 20), loss_ms(0, 60), loss_ms(0, 61)], [0, 3, 40]);
    }

    #[test]
    fn an_outage_without_an_answer_ends_with_the_measurement() {
        assert_eq!(gap_ms(&[], 0, 100), (0, 100));
        assert_eq!(gap_ms(&[0, 20], 10, 300), (20, 300));
        assert_eq!(gap_ms(&[200], 100, 250), (100, 200));
    }
}
