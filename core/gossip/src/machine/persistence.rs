//! What must survive a power loss, and what waits until it would.
//!
//! A vote or an epoch of our own is saved before anything that follows from it is sent; the rest is saved in passing.
//! A node that can be elected sends nothing meanwhile, like Redis. A witness or observer must keep answering pings,
//! so it holds back only the vote or the client's reply, and advertises the claim that is on disk.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::host::{FileError, Job};
use standin_base::machine::{Effect, How, JobId, LinkId};
use standin_base::time::{Duration, Instant};

use super::super::config::Role;
use super::super::nodes_conf::{Line, NodesConf};
use super::super::notice::Notice;
use super::super::plant::Plant;
use super::super::slots::SlotSet;
use super::super::table::{Ix, Node};
use super::super::types::{Epoch, NodeFlags, NodeId};
use super::{Gossip, Out, Todo, Wake, aux_fields};

/// How long what is not urgent waits, and a saving that failed before it is tried again.
const LATER: Duration = Duration::from_secs(1);
/// How often a witness saves without need, to find a bad disk before an election does; and after a slow save.
const TEST_PERIOD: Duration = Duration::from_secs(60);
const RETEST_PERIOD: Duration = Duration::from_secs(5);

/// The state of the state file.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct StateWriter {
    /// The saving under way.
    writing: Option<JobId>,
    next: u64,
    /// There is more to save.
    dirty: bool,
    /// The next saving has waited long enough.
    pub(super) due: bool,
    /// So many savings must end well before anything is sent: the one under way, the next.
    wanted: AwaitedSave,
    failed: bool,
    pub(super) stopping: bool,
    /// Variables of the file we do not know.
    pub(super) kept_vars: Vec<(Box<str>, Box<str>)>,
    #[cfg_attr(feature = "serde", serde(default))]
    progress: Progress,
}

/// How far the saves have come.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Progress {
    /// The numbers of the last save that began, and of the last that succeeded.
    begun: u64,
    succeeded: u64,
    /// When the last save began, and how long the last that ended took.
    began_at: Instant,
    took: Duration,
    /// This node's claim in the save under way, and on disk.
    writing: Option<Claim>,
    saved: Option<Claim>,
}

/// What this node says of itself in every packet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Claim {
    id: NodeId,
    epoch: Epoch,
    slots: SlotSet,
}

impl Claim {
    fn of(node: &Node) -> Self {
        Self { id: node.id, epoch: node.epoch, slots: node.slots().clone() }
    }
}

/// Which saving is waited for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum AwaitedSave {
    #[default]
    None,
    /// The saving under way.
    This,
    /// The saving after that.
    Next,
}

impl StateWriter {
    /// For a job of ours.
    const fn number(&mut self) -> JobId {
        self.next += 1;
        JobId(self.next)
    }
}

impl Gossip {
    /// The end of an input: saves what is to be saved, sends what may be sent.
    pub(super) fn flush(&mut self, now: Instant, out: Out<'_>) {
        self.save_in_background();
        let todo = core::mem::take(&mut self.todo);
        if todo.intersects(Todo::SAVE | Todo::SYNC) {
            self.state_writer.dirty = true;
        }
        if todo.contains(Todo::SYNC) {
            self.state_writer.wanted = AwaitedSave::Next;
            self.state_writer.due |= !self.state_writer.failed;
        } else if self.state_writer.dirty && self.timers.at(Wake::Save).is_none() {
            self.timers.set(Wake::Save, now + LATER);
        }
        self.save(now, out);
        if self.state_writer.wanted == AwaitedSave::None {
            for (link, bytes) in self.staged.drain(..) {
                // Nothing to say is the end, see `close_after_sending`.
                out.push(match bytes.is_empty() {
                    true => Effect::Close { link, how: How::Orderly },
                    false => Effect::Send { link, bytes },
                });
            }
        }
    }

    fn save(&mut self, now: Instant, out: Out<'_>) {
        let state_writer = &mut self.state_writer;
        if !state_writer.dirty || state_writer.writing.is_some() || !state_writer.due {
            return;
        }
        state_writer.dirty = false;
        state_writer.due = false;
        self.timers.cancel(Wake::Save);
        if state_writer.wanted == AwaitedSave::Next {
            state_writer.wanted = AwaitedSave::This;
        }
        let job = state_writer.number();
        state_writer.writing = Some(job);
        state_writer.progress.begun += 1;
        state_writer.progress.began_at = now;
        state_writer.progress.writing = Some(Claim::of(self.table.me()));
        let content = self.to_save().print().into_bytes();
        let name = self.config.state_file.as_ref().into();
        out.push(Effect::Start { job, what: Job::WriteFile { name, content } });
    }

    /// A save has ended. Returns whether it changed the claim that this node advertises.
    pub(super) fn saved(
        &mut self,
        now: Instant,
        out: Out<'_>,
        job: JobId,
        wrote: Result<(), FileError>,
    ) -> bool {
        if self.state_writer.writing != Some(job) {
            return false;
        }
        self.state_writer.writing = None;
        self.state_writer.progress.took = now.since(self.state_writer.progress.began_at);
        if let Err(error) = wrote {
            if !core::mem::replace(&mut self.state_writer.failed, true) {
                out.notice(Notice::SaveFailed { error });
            }
            self.state_writer.dirty = true;
            if self.state_writer.wanted == AwaitedSave::This {
                self.state_writer.wanted = AwaitedSave::Next;
            }
            if self.state_writer.stopping {
                self.exit(out, 1);
                return false;
            }
            self.state_writer.due = false;
            self.timers.set(Wake::Save, now + LATER);
            return false;
        }
        let is_advertised = !self.waits_for_disk();
        let progress = &mut self.state_writer.progress;
        progress.succeeded = progress.begun;
        let is_news = progress.saved != progress.writing;
        progress.saved = progress.writing.take();
        if core::mem::replace(&mut self.state_writer.failed, false) {
            out.notice(Notice::SaveRecovered);
        }
        if self.state_writer.wanted == AwaitedSave::This {
            self.state_writer.wanted = AwaitedSave::None;
        }
        if self.state_writer.stopping && !self.state_writer.dirty {
            self.exit(out, 0);
        }
        is_news && is_advertised
    }

    /// The state file has been read.
    pub(super) fn claim_was_loaded(&mut self) {
        self.state_writer.progress.saved = Some(Claim::of(self.table.me()));
    }

    /// Whether this node sends nothing during an urgent save. A witness does so only while its ID is not on disk.
    pub(super) fn waits_for_disk(&self) -> bool {
        !matches!(self.config.role, Role::Witness | Role::Observer)
            || self.state_writer.progress.saved.as_ref().is_none_or(|saved| saved.id != self.table.me().id)
            || self.config.plants.has(Plant::WitnessWaitsForDisk)
    }

    /// Schedules an urgent save, if this input asked for one and the node goes on sending meanwhile. Returns its
    /// number: what depends on it must wait until [`Self::is_saved`].
    pub(in super::super) fn save_in_background(&mut self) -> Option<u64> {
        if !self.todo.contains(Todo::SYNC) || self.waits_for_disk() {
            return None;
        }
        self.todo.remove(Todo::SYNC);
        self.state_writer.dirty = true;
        self.state_writer.due |= !self.state_writer.failed;
        Some(self.state_writer.progress.begun + 1)
    }

    /// Whether the save with this number, or a later one, has succeeded.
    pub(in super::super) const fn is_saved(&self, save: u64) -> bool {
        self.state_writer.progress.succeeded >= save
    }

    /// The config epoch and slots that others are told for a node. Of our own, only what is on disk.
    pub(super) fn advertised_claim(&self, at: Ix) -> (Epoch, Cow<'_, SlotSet>) {
        let node = self.table.get(at);
        let saved =
            self.state_writer.progress.saved.as_ref().filter(|_| at == Ix::ME && !self.waits_for_disk());
        match saved {
            None => (node.epoch, Cow::Borrowed(node.slots())),
            Some(saved) if saved.slots == *node.slots() => (saved.epoch, Cow::Borrowed(node.slots())),
            Some(saved) => {
                let mut kept = SlotSet::new();
                saved
                    .slots
                    .iter()
                    .filter(|&slot| node.slots().contains(slot))
                    .for_each(|slot| kept.insert(slot));
                (saved.epoch, Cow::Owned(kept))
            }
        }
    }

    /// Whether the last save failed.
    pub(in super::super) const fn save_has_failed(&self) -> bool {
        self.state_writer.failed
    }

    /// Whether a save takes more than half as long as an election may: a vote can have to wait for two.
    pub(super) fn is_disk_slow(&self, now: Instant) -> bool {
        let Progress { began_at, took, .. } = self.state_writer.progress;
        let running = self.state_writer.writing.map_or(Duration::ZERO, |_| now.since(began_at));
        took.max(running).times(2) > self.config.election_timeout()
    }

    /// Saves the state if the disk has not been tried for a while.
    pub(super) fn test_disk(&mut self, now: Instant) {
        let period = if self.is_disk_slow(now) { RETEST_PERIOD } else { TEST_PERIOD };
        if self.state_writer.writing.is_none() && now.since(self.state_writer.progress.began_at) >= period {
            self.todo |= Todo::SAVE;
        }
    }

    /// The end of this machine: nothing is heard any more.
    pub(super) fn exit(&mut self, out: Out<'_>, status: u8) {
        self.over = true;
        out.push(Effect::Exit { status });
    }

    /// Whether what is said waits until a promise is saved.
    pub(in super::super) fn is_saving(&self) -> bool {
        self.state_writer.wanted != AwaitedSave::None
    }

    /// Whether a promise could not be saved, so that nothing is heard of us until it can.
    pub(in super::super) fn cannot_save(&self) -> bool {
        self.is_saving() && self.state_writer.failed
    }

    /// Whether bytes for this connection have not left yet.
    pub(in super::super) fn has_unsent(&self, link: LinkId) -> bool {
        self.staged.iter().any(|&(to, _)| to == link)
    }

    /// A stream is no more: nothing waits to be sent on it.
    pub(in super::super) fn drop_unsent(&mut self, link: LinkId) {
        self.staged.retain(|&(to, _)| to != link);
    }

    /// Writes the state file at once (`CLUSTER SAVECONFIG`); it is durable once the answer leaves.
    pub(in super::super) fn save_now(&mut self) {
        self.todo |= Todo::SYNC;
    }

    /// Has these settings written into the file they came from; the answer names the job.
    pub(in super::super) fn keep_settings(&mut self, out: Out<'_>, settings: Vec<(String, String)>) -> JobId {
        let job = self.state_writer.number();
        out.push(Effect::Start { job, what: Job::KeepSettings { settings } });
        job
    }

    /// The contents of the state file.
    pub(super) fn to_save(&self) -> NodesConf {
        let known = self.table.iter().filter(|(_, node)| !node.in_handshake());
        let aux = |node| aux_fields::print(node, self.config.is_tls_cluster());
        NodesConf {
            nodes: known.map(|(at, node)| Line { aux: aux(node), ..self.describe(at, node) }).collect(),
            current_epoch: self.current_epoch,
            last_vote_epoch: self.last_vote,
            unknown_vars: self.state_writer.kept_vars.clone(),
        }
    }

    /// A node's line, as `CLUSTER NODES` and the state file have it.
    pub(in super::super) fn describe(&self, at: Ix, node: &Node) -> Line {
        let ms = |at: Option<Instant>| at.map_or(0, |at| self.wall.millis(at));
        let open = |slots: &super::SortedMap<u16, Ix>| {
            let named = slots.iter().map(|(&slot, &other)| (slot, self.table.get(other).id));
            if at == Ix::ME { named.collect() } else { Vec::new() }
        };
        let master = node.replicates();
        Line {
            id: node.id,
            ip: node.address.ip,
            port: node.address.port,
            bus_port: node.address.bus_port,
            hostname: node.hostname.clone(),
            // Clients are not told.
            aux: Vec::new(),
            flags: node.flags & shown(),
            master: master.map(|master| self.table.get(master).id),
            ping_sent: ms(node.ping_sent.get()),
            pong_received: ms(self.table.pong_received(at).get()),
            epoch: master.map_or(node.epoch, |master| self.table.get(master).epoch),
            connected: at == Ix::ME || node.has_link(),
            slots: node.slots().clone(),
            migrating: open(&self.migrating),
            importing: open(&self.importing),
        }
    }
}

/// The flags that have a word.
fn shown() -> NodeFlags {
    NodeFlags::WORDS.iter().map(|&(flag, _)| flag).collect()
}
