//! Runs a machine on recorded inputs, and takes and restores its snapshots. A snapshot is JSON, compressed with deflate.

use miniz_oxide::deflate::compress_to_vec;
use miniz_oxide::inflate::decompress_to_vec_with_limit;
use standin_base::machine::{Datagram, Effect, Input, JobId, LinkId, LinkInput, Machine, Outbox};
use standin_base::time::Instant;
use standin_cluster::{Cluster, Done, Fact, Job, Notice, Order};
use standin_ctdb_tools::WithCtdbTools;

use crate::encoder::OtherInput;
use crate::record::Record;

/// The largest snapshot, before its compression.
const JSON_MAX: usize = 128 << 20;
const COMPRESSION_LEVEL: u8 = 2;

/// The machine that the daemon runs.
pub type Daemon = WithCtdbTools;

/// A machine whose inputs can be recorded.
pub trait Recordable:
    Machine<Job = Job, Done = Done, Fact = Fact, Order = Order, Notice = Notice> + AsRef<Cluster>
{
    /// Hands it to a player.
    fn into_player(self) -> Player;
}

impl Recordable for Daemon {
    fn into_player(self) -> Player {
        Player { machine: self }
    }
}

/// A recorded input.
#[derive(Clone, Debug)]
pub enum Given<'a> {
    /// For [`Machine::datagram`].
    Datagram(Datagram),
    /// For [`Machine::handle`].
    Input(Input<'a, Daemon>),
}

impl<'a> Given<'a> {
    /// The input in a record.
    ///
    /// # Errors
    /// If there is none that this build knows.
    pub fn of(record: &Record<'a>) -> Result<Self, String> {
        let unknown = |error: serde_json::Error| format!("an input cannot be decoded: {error}");
        let input = match *record {
            Record::Datagram { from, bytes, .. } => {
                return Ok(Self::Datagram(Datagram { peer: from, bytes: bytes.into() }));
            }
            Record::Wake { .. } => Input::Wake,
            Record::Bytes { link, bytes, .. } => Input::Link(LinkId(link), LinkInput::Bytes(bytes)),
            Record::Done { job, json, .. } => {
                Input::Job(JobId(job), serde_json::from_slice(json.as_bytes()).map_err(unknown)?)
            }
            Record::Input { json, .. } => match serde_json::from_slice(json.as_bytes()).map_err(unknown)? {
                OtherInput::Port(port, result) => Input::Port(port, result),
                OtherInput::Opened(link, local) => Input::Link(link, LinkInput::Opened { local }),
                OtherInput::Accepted { link, port, from, local, peer_pid } => {
                    Input::Link(link, LinkInput::Accepted { port, from, local, peer_pid })
                }
                OtherInput::Drained(link) => Input::Link(link, LinkInput::Drained),
                OtherInput::Closed(link, why) => Input::Link(link, LinkInput::Closed(why)),
                OtherInput::Fact(fact) => Input::Fact(fact),
                OtherInput::Order(order) => Input::Order(order),
            },
            Record::Header(_)
            | Record::Collection(_)
            | Record::Snapshot { .. }
            | Record::Decisions(_)
            | Record::Mark { .. }
            | Record::End { .. } => return Err("a record is no input".into()),
        };
        Ok(Self::Input(input))
    }
}

/// The compressed state of a machine.
#[derive(Debug)]
pub struct Snapshot {
    /// The content of [`Record::Snapshot`].
    pub state: Vec<u8>,
    /// Its size before the compression, which its cost is proportional to.
    pub plain_size: usize,
}

/// The JSON of a snapshot.
pub(crate) fn inflate(state: &[u8]) -> Result<Vec<u8>, String> {
    decompress_to_vec_with_limit(state, JSON_MAX)
        .map_err(|error| format!("a snapshot cannot be decompressed: {error}"))
}

/// A machine that follows a recording.
#[derive(Clone, Debug)]
pub struct Player {
    machine: Daemon,
}

impl Player {
    /// Restores a snapshot.
    ///
    /// # Errors
    /// If it is not the state of this build's machine.
    pub fn restore(state: &[u8]) -> Result<Self, String> {
        let machine = serde_json::from_slice(&inflate(state)?)
            .map_err(|error| format!("a snapshot cannot be decoded: {error}"))?;
        Ok(Self { machine })
    }

    /// Takes a snapshot.
    ///
    /// # Errors
    /// If a part of the state has no form in JSON, which is a bug.
    pub fn snapshot(&self) -> Result<Snapshot, String> {
        let json =
            serde_json::to_vec(&self.machine).map_err(|error| format!("cannot take a snapshot: {error}"))?;
        Ok(Snapshot { state: compress_to_vec(&json, COMPRESSION_LEVEL), plain_size: json.len() })
    }

    /// The machine.
    #[must_use]
    pub const fn machine(&self) -> &Daemon {
        &self.machine
    }

    /// Gives the machine an input, and returns what it asks for.
    pub fn play(&mut self, now: Instant, given: Given<'_>) -> (Vec<Effect<Daemon>>, Vec<Datagram>) {
        let mut out = Outbox::new();
        match given {
            Given::Datagram(datagram) => self.machine.datagram(now, &datagram, &mut out),
            Given::Input(input) => self.machine.handle(now, input, &mut out),
        }
        (out.take(), out.take_datagrams())
    }
}
