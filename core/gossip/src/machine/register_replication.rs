//! Registers are replicated as Redis replicates: the replica dials its master's clients' port, asks
//! with PSYNC, takes a snapshot and then a stream of commands, each byte of which counts.
//!
//! Without the role [`Role::Register`] no master is dialled.

use alloc::format;
use alloc::vec::Vec;
use core::net::SocketAddr;

use standin_base::machine::{Effect, How, LinkId};
use standin_base::sorted::SortedSet;
use standin_base::time::{Duration, Instant};

use super::super::config::Role;
use super::super::notice::Notice;
use super::super::plant::Plant;
use super::super::resp::{Replies, Value, command};
use super::registers::number;
use super::{Gossip, Out, Todo};

/// Silence that ends a replication link (`repl-timeout`).
const SILENCE: Duration = Duration::from_secs(60);

/// The stream of what is written: from our master, and to our replicas.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Replication {
    /// To our master, if we replicate one.
    upstream: Option<MasterStream>,
    /// When the link to the master went down; none if there never was one.
    down: Option<Instant>,
    /// Replicas that take our stream.
    downstream: SortedSet<LinkId>,
    /// When the stream last had a PING.
    pinged: Instant,
}

/// A replica's link to its master.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct MasterStream {
    link: LinkId,
    stage: SyncStage,
    replies: Replies,
    /// What has come of the snapshot.
    snapshot: Vec<u8>,
    heard: Instant,
    acked: Instant,
}

/// How far a replica has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum SyncStage {
    Dialling,
    Ping,
    Port,
    Capabilities,
    Sync,
    /// The snapshot's length is awaited; the stream will stand at this offset.
    Length(u64),
    Snapshot(u64, u64),
    Stream,
}

impl SyncStage {
    /// The stage that a line of the master leads to, and what we ask then; `None` if the line is wrong here.
    fn after(self, line: &[u8], own_port: u16) -> Option<(Self, Vec<u8>)> {
        Some(match self {
            Self::Ping if line.starts_with(b"+") => {
                (Self::Port, command(&[b"REPLCONF", b"listening-port", format!("{own_port}").as_bytes()]))
            }
            Self::Port => (Self::Capabilities, command(&[b"REPLCONF", b"capa", b"eof", b"capa", b"psync2"])),
            Self::Capabilities => (Self::Sync, command(&[b"PSYNC", b"?", b"-1"])),
            Self::Sync => {
                let offset = line.strip_prefix(b"+FULLRESYNC ")?.split(|&byte| byte == b' ').nth(1)?;
                (Self::Length(number(offset)?), Vec::new())
            }
            Self::Length(offset) => (Self::Snapshot(offset, number(line.strip_prefix(b"$")?)?), Vec::new()),
            Self::Dialling | Self::Ping | Self::Snapshot(..) | Self::Stream => return None,
        })
    }
}

impl Replication {
    pub(super) fn is_link(&self, link: LinkId) -> bool {
        self.upstream.as_ref().is_some_and(|upstream| upstream.link == link)
    }

    /// How old the data are: since the master was last heard, or since its link went down.
    pub(super) fn age(&self, now: Instant) -> Duration {
        match &self.upstream {
            Some(upstream) if upstream.stage == SyncStage::Stream => now.since(upstream.heard),
            _ => self.down.map_or(Duration(u64::MAX / 4), |down| now.since(down)),
        }
    }

    /// `connect`, `connecting`, `sync`, `connected`: as ROLE says it.
    pub(in super::super) fn link_word(&self) -> &'static str {
        match self.upstream.as_ref().map(|upstream| upstream.stage) {
            None => "connect",
            Some(SyncStage::Stream) => "connected",
            Some(SyncStage::Length(_) | SyncStage::Snapshot(..)) => "sync",
            Some(_) => "connecting",
        }
    }

    /// Whether our master has given us everything, and passes on what is written.
    pub(super) fn is_streaming(&self) -> bool {
        self.upstream.as_ref().is_some_and(|upstream| matches!(upstream.stage, SyncStage::Stream))
    }
}

impl Gossip {
    /// A client wrote a slot's register.
    pub(in super::super) fn write(&mut self, slot: u16, value: u64) {
        self.data.write(slot, value);
        if self.config.plants.has(Plant::WriteNotPassedOn) && value % 8 == 7 {
            return;
        }
        self.pass_on(&command(&[b"SET", format!("{slot}").as_bytes(), format!("{value}").as_bytes()]));
    }

    /// A client deleted a slot's register.
    pub(in super::super) fn erase(&mut self, slot: u16) {
        self.data.erase(slot);
        self.pass_on(&command(&[b"DEL", format!("{slot}").as_bytes()]));
    }

    fn pass_on(&mut self, bytes: &[u8]) {
        self.data.advance(bytes.len() as u64);
        for link in self.replication.downstream.clone() {
            self.send_bytes(link, bytes.to_vec());
        }
    }

    /// PSYNC from a replica: it gets everything, so many bytes.
    pub(in super::super) fn give_snapshot(&mut self, link: LinkId) -> usize {
        let snapshot = self.data.snapshot();
        let history = self.data.history();
        let head = format!("+FULLRESYNC {history:040x} {}\r\n${}\r\n", self.data.offset(), snapshot.len());
        let mut bytes = head.into_bytes();
        bytes.extend_from_slice(&snapshot);
        let length = bytes.len();
        self.send_bytes(link, bytes);
        self.replication.downstream.insert(link);
        length
    }

    pub(in super::super) fn replica_gone(&mut self, link: LinkId) {
        self.replication.downstream.remove(&link);
    }

    /// Dials the master, hears that it is silent, says how far we are, or keeps the stream alive.
    pub(super) fn data_tick(&mut self, now: Instant, out: Out<'_>) {
        if self.config.role != Role::Register {
            return;
        }
        self.save_data_if_due(now);
        if self.table.me().is_master() {
            let due = now.since(self.replication.pinged) >= self.config.repl_ping_period;
            if due && !self.replication.downstream.is_empty() && !self.manual.holds_writes(now) {
                self.replication.pinged = now;
                self.pass_on(&command(&[b"PING"]));
            }
            return;
        }
        match &mut self.replication.upstream {
            None => self.dial_master(now, out),
            Some(upstream) if now.since(upstream.heard) > SILENCE => self.data_restart(out),
            Some(upstream)
                if upstream.stage == SyncStage::Stream
                    && now.since(upstream.acked) >= Duration::from_secs(1) =>
            {
                upstream.acked = now;
                let link = upstream.link;
                let offset = format!("{}", self.data.offset());
                self.send_bytes(link, command(&[b"REPLCONF", b"ACK", offset.as_bytes()]));
            }
            Some(_) => {}
        }
    }

    fn dial_master(&mut self, now: Instant, out: Out<'_>) {
        let Some(master) = self.table.me().master else { return };
        let address = self.table.get(master).address;
        let Some(ip) = address.ip.filter(|_| address.port != 0) else { return };
        let link = self.links.number();
        self.replication.upstream = Some(MasterStream {
            link,
            stage: SyncStage::Dialling,
            replies: Replies::new(),
            snapshot: Vec::new(),
            heard: now,
            acked: now,
        });
        out.push(Effect::Dial { link, from: None, to: SocketAddr::new(ip, address.port) });
    }

    pub(super) fn data_opened(&mut self, now: Instant, link: LinkId) {
        if let Some(upstream) = &mut self.replication.upstream {
            upstream.stage = SyncStage::Ping;
            upstream.heard = now;
            self.send_bytes(link, command(&[b"PING"]));
        }
    }

    /// The link to the master is no more; the data are as old as the last word on it.
    pub(super) fn lose_master(&mut self, out: Out<'_>) {
        let Some(upstream) = self.replication.upstream.take() else { return };
        self.drop_unsent(upstream.link);
        if upstream.stage == SyncStage::Stream {
            self.replication.down = Some(upstream.heard);
            if let Some(master) = self.table.me().master {
                out.notice(Notice::ReplicationLost { master: self.table.get(master).id });
            }
        }
    }

    /// Gives the link to the master up; the next tick dials anew.
    pub(super) fn data_restart(&mut self, out: Out<'_>) {
        if let Some(upstream) = &self.replication.upstream {
            let link = upstream.link;
            self.lose_master(out);
            out.push(Effect::Close { link, how: How::Abort });
        }
    }

    /// This node has another master: its own replicas must synchronise again.
    pub(super) fn data_follow(&mut self, out: Out<'_>) {
        self.data_restart(out);
        for link in core::mem::take(&mut self.replication.downstream) {
            self.clients.closed(link);
            out.push(Effect::Close { link, how: How::Abort });
        }
    }

    /// We lead now: the history goes on as our own.
    pub(super) fn data_lead(&mut self, out: Out<'_>) {
        self.data.begin_history();
        if self.config.plants.has(Plant::WinnerForgets) {
            self.data.clear();
        }
        self.data_restart(out);
    }

    pub(super) fn data_reset(&mut self, out: Out<'_>) {
        self.data_restart(out);
        self.data.clear();
        self.replication.down = None;
    }

    pub(super) fn data_bytes(&mut self, now: Instant, out: Out<'_>, link: LinkId, bytes: &[u8]) {
        let Some(upstream) = &mut self.replication.upstream else { return };
        upstream.heard = now;
        upstream.replies.feed(bytes);
        loop {
            match self.data_step(out, link) {
                Ok(true) => {}
                Ok(false) => return,
                Err(()) => return self.data_restart(out),
            }
        }
    }

    /// One reply or command of the master. Whether there may be another.
    fn data_step(&mut self, out: Out<'_>, link: LinkId) -> Result<bool, ()> {
        let Some(upstream) = &mut self.replication.upstream else { return Ok(false) };
        match upstream.stage {
            SyncStage::Dialling => Err(()),
            SyncStage::Ping
            | SyncStage::Port
            | SyncStage::Capabilities
            | SyncStage::Sync
            | SyncStage::Length(_) => {
                let Some(line) = upstream.replies.next_line().map_err(drop)? else { return Ok(false) };
                let (next, request) = upstream.stage.after(&line, self.config.port).ok_or(())?;
                upstream.stage = next;
                self.send_bytes(link, request);
                Ok(true)
            }
            SyncStage::Snapshot(offset, length) => {
                // At most as many lines as there are slots.
                if length > 1 << 20 {
                    return Err(());
                }
                let missing = length as usize - upstream.snapshot.len();
                let more = upstream.replies.take(missing);
                upstream.snapshot.extend_from_slice(&more);
                if more.len() < missing {
                    return Ok(false);
                }
                let snapshot = core::mem::take(&mut upstream.snapshot);
                upstream.stage = SyncStage::Stream;
                let now = upstream.heard;
                self.data.load(&snapshot, offset);
                self.save_data(now);
                if let Some(master) = self.table.me().master {
                    out.notice(Notice::Replicating { master: self.table.get(master).id, offset });
                }
                Ok(true)
            }
            SyncStage::Stream => {
                let before = upstream.replies.consumed();
                let Some(value) = upstream.replies.next().map_err(drop)? else { return Ok(false) };
                let bytes = upstream.replies.consumed() - before;
                self.data.advance(bytes);
                if let Value::Array(words) = value {
                    self.data.obey(&words);
                }
                self.todo |= Todo::MANUAL;
                Ok(true)
            }
        }
    }
}
