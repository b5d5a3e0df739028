//! Decisions as they are recorded: for each its kind, and a digest of all of it that is neither redacted text nor a sentence.
//!
//! The decisions on one input are its effects, then its datagrams, then the end of the lease with the next deadline.
//! The digests of datagrams and log events are read from other builds' recordings, so they must not change.

use std::net::{IpAddr, SocketAddr};

use standin_base::machine::{Datagram, Effect, Endpoint, Noticed as _};
use standin_cluster::{Job, Notice, Redactor, Response};
use standin_leases::node_list_file;

use crate::player::Recordable;
use crate::record::checksum;

/// A kind, and 32 bits of the digest.
const SIZE: usize = 5;

/// The log events whose hashed fields are sentences. Only their kind counts, although 0.8.0 has recorded a digest of the words.
const WORDED_EVENTS: [&str; 3] = ["start-refused", "route-failed", "restart-needed"];

/// The first byte of a decision.
#[derive(Clone, Copy)]
enum Kind {
    Listen,
    Unlisten,
    Dial,
    Send,
    Close,
    Start,
    Cancel,
    Notice,
    Exit,
    Datagram,
    Times,
}

/// In the order of [`Kind`].
const KIND_NAMES: [&str; 11] = [
    "open a port",
    "close a port",
    "open a connection",
    "send on a connection",
    "close a connection",
    "start a job",
    "cancel a job",
    "log",
    "exit",
    "send a datagram",
    "wait, with the lease's end and the next deadline",
];

/// Replaces `out` by the decisions on one input.
pub fn encode<M: Recordable>(machine: &M, effects: &[Effect<M>], datagrams: &[Datagram], out: &mut Vec<u8>) {
    out.clear();
    let mut put = |kind: Kind, Digest(sum): Digest| {
        out.push(kind as u8);
        out.extend_from_slice(&((sum >> 32) as u32).to_le_bytes());
    };
    let new = Digest::default();
    for effect in effects {
        match effect {
            Effect::Listen { port, on: Endpoint::Tcp(on) } => {
                put(Kind::Listen, new.add(port.0.into()).socket(*on));
            }
            Effect::Listen { port, on: Endpoint::Unix(_) } => put(Kind::Listen, new.add(port.0.into())),
            Effect::Unlisten { port } => put(Kind::Unlisten, new.add(port.0.into())),
            Effect::Dial { link, from, to } => {
                put(Kind::Dial, from.map_or(new, |from| new.address(from)).add(link.0).socket(*to));
            }
            Effect::Send { link, bytes } => {
                put(Kind::Send, new.add(link.0).bytes(Redactor::unaffected(bytes)));
            }
            Effect::Close { link, how } => put(Kind::Close, new.add(link.0).add(*how as u64)),
            Effect::Start { job, what } => put(Kind::Start, new.add(job.0).job(what)),
            Effect::Cancel { job } => put(Kind::Cancel, new.add(job.0)),
            Effect::Notice(notice) => put(Kind::Notice, new.notice(notice)),
            Effect::Exit { status } => put(Kind::Exit, new.add((*status).into())),
        }
    }
    datagrams.iter().for_each(|one| put(Kind::Datagram, new.socket(one.peer).bytes(&one.bytes)));
    let cluster = machine.as_ref();
    let (lease, deadline) = (cluster.lease_end(), machine.next_deadline());
    let times = new.add(lease.map_or(0, |end| end.0)).add(deadline.map_or(0, |next| next.at.0));
    put(Kind::Times, times.add(cluster.blocked_addresses().len() as u64));
}

/// How many decisions these are.
#[must_use]
pub const fn count(encoded: &[u8]) -> usize {
    encoded.len() / SIZE
}

fn digests(encoded: &[u8], kind: Kind) -> impl Iterator<Item = u32> {
    let of_kind = encoded.as_chunks::<SIZE>().0.iter().filter(move |one| one[0] == kind as u8);
    of_kind.map(|&[_, digest @ ..]| u32::from_le_bytes(digest))
}

/// The [`datagram_digest`] of each datagram that was sent.
pub fn sent(encoded: &[u8]) -> impl Iterator<Item = u32> {
    digests(encoded, Kind::Datagram)
}

/// What its sender has recorded of a datagram.
#[must_use]
pub fn datagram_digest(to: SocketAddr, bytes: &[u8]) -> u32 {
    (Digest::default().socket(to).bytes(bytes).0 >> 32) as u32
}

/// The name and the [`subject_digest`] of each log event.
pub(crate) fn logged(encoded: &[u8]) -> impl Iterator<Item = (&'static str, u32)> {
    digests(encoded, Kind::Notice)
        .filter_map(|digest| Some((*Notice::KINDS.get(digest as usize & 0xff)?, digest >> 8)))
}

/// What is recorded of a log event with these hashed fields.
pub(crate) fn subject_digest(words: &[u64]) -> u32 {
    (words.iter().copied().fold(Digest::default(), Digest::add).0 >> 40) as u32
}

/// The position of the first decision that differs.
#[must_use]
pub fn first_difference(one: &[u8], other: &[u8]) -> Option<usize> {
    let pairs = one.chunks(SIZE).zip(other.chunks(SIZE));
    let equal = pairs.take_while(|(one, other)| compared(one) == compared(other)).count();
    (equal * SIZE < one.len().max(other.len())).then_some(equal)
}

/// The bytes of a decision that a replay must repeat.
fn compared(decision: &[u8]) -> &[u8] {
    match *decision {
        [kind, event, ..] if kind == Kind::Notice as u8 && is_worded(event.into()) => &decision[..2],
        _ => decision,
    }
}

fn is_worded(kind_of_notice: usize) -> bool {
    Notice::KINDS.get(kind_of_notice).is_some_and(|name| WORDED_EVENTS.contains(name))
}

/// What is known of the decision at a position.
#[must_use]
pub fn describe(encoded: &[u8], position: usize) -> String {
    let Some(&[kind, a, b, c, d]) = encoded.chunks(SIZE).nth(position) else { return "nothing".into() };
    let event = Notice::KINDS.get(usize::from(a)).filter(|_| kind == Kind::Notice as u8);
    let (name, digest) =
        (KIND_NAMES.get(usize::from(kind)).unwrap_or(&"unknown"), u32::from_le_bytes([a, b, c, d]));
    format!("{name}{} (digest {digest:08x})", event.map(|event| format!(" {event}")).unwrap_or_default())
}

/// Its upper half is recorded.
#[derive(Clone, Copy, Default)]
struct Digest(u64);

impl Digest {
    const fn add(self, word: u64) -> Self {
        Self((self.0.rotate_left(29) ^ word).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    fn bytes(self, bytes: &[u8]) -> Self {
        self.add(checksum(bytes).into())
    }

    fn address(self, address: IpAddr) -> Self {
        match address {
            IpAddr::V4(address) => self.add(address.to_bits().into()),
            IpAddr::V6(address) => self.bytes(&address.octets()),
        }
    }

    fn socket(self, at: SocketAddr) -> Self {
        self.address(at.ip()).add(at.port().into())
    }

    /// The lowest byte that is recorded is the notice's kind.
    fn notice(mut self, notice: &Notice) -> Self {
        if !is_worded(notice.kind()) {
            notice.words(&mut |word| self = self.add(word));
        }
        Self(self.0 & !(0xff << 32) | (notice.kind() as u64 & 0xff) << 32)
    }

    /// A reason may quote the output of a check.
    fn environment(self, variables: &[(String, String)]) -> Self {
        let compared = variables.iter().filter(|(name, _)| !name.ends_with("REASON"));
        compared.fold(self, |sum, (name, value)| sum.bytes(name.as_bytes()).bytes(value.as_bytes()))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most jobs hold no text of commands")]
    fn job(self, job: &Job) -> Self {
        match job {
            Job::Check { name, timeout, .. } => self.add(1).bytes(name.as_bytes()).add(timeout.0),
            Job::Hook { name, environment, timeout, .. } => {
                self.add(2).bytes(name.as_bytes()).environment(environment).add(timeout.0)
            }
            Job::Claim { address, action, environment, timeout, .. } => {
                self.add(3).address(*address).add(*action as u64).environment(environment).add(timeout.0)
            }
            Job::RecordMoves(moves) => moves.iter().fold(self.add(4), |sum, one| {
                let nodes = [one.from_address, one.to_address].into_iter().flatten();
                let sum =
                    nodes.fold(sum.address(one.address), Self::address).bytes(one.cause.as_str().as_bytes());
                sum.add(one.downtime.map_or(0, |time| time.0))
            }),
            Job::Respond(id, response) => {
                self.add(5).add(id.0).add(matches!(response, Response::Refused { .. }).into())
            }
            Job::SetCleanup { address, command, .. } => {
                self.add(20).address(*address).add(command.is_some().into())
            }
            Job::Verdict(call) => self.add(21).add(call.status.level() as u64).add(call.timeout.0),
            Job::Relayed { from, .. } => self.add(6).address(*from),
            Job::Tickle { connections, .. } => {
                connections.iter().fold(self.add(7), |sum, one| sum.socket(one.client))
            }
            Job::SendBeacon(beacon) => self
                .add(8)
                .bytes(beacon.interface.as_bytes())
                .bytes(&beacon.mac.unwrap_or_default())
                .bytes(&beacon.payload),
            // These two keep the digests of release 0.8.0, whose files lack what is left out here.
            Job::WriteNodeList(text) => {
                let job = Job::WriteNodeList(node_list_file::without_checksum(text));
                self.bytes(&serde_json::to_vec(&job).unwrap_or_default())
            }
            Job::StoreDrain(record) => {
                self.bytes(format!(r#"{{"StoreDrain":{}}}"#, record.is_some()).as_bytes())
            }
            other => self.bytes(&serde_json::to_vec(other).unwrap_or_default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log_decision(name: &str, digest: u8) -> [u8; SIZE] {
        let event = Notice::KINDS.iter().position(|kind| *kind == name).unwrap();
        [Kind::Notice as u8, event as u8, digest, 0, 0]
    }

    #[test]
    fn the_words_of_a_log_event_are_not_compared() {
        for name in WORDED_EVENTS {
            assert_eq!(first_difference(&log_decision(name, 1), &log_decision(name, 2)), None);
        }
    }

    #[test]
    fn the_subject_of_a_log_event_is_compared() {
        assert_eq!(first_difference(&log_decision("taken", 1), &log_decision("taken", 2)), Some(0));
    }

    #[test]
    fn a_missing_decision_is_a_difference() {
        let taken = log_decision("taken", 1);

        assert_eq!(first_difference(&[taken, taken].concat(), &taken), Some(1));
    }
}
