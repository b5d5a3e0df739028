//! Files read again while we run: how each differs from what it was is taken over.
//!
//! A tool's controls hold a file against what is in force, as ctdbd does. The order from beside
//! us (SIGHUP) holds it against what it said when it was last read: what operators have changed
//! by hand since stays as they want it. ctdbd knows no such order.
//!
//! A nodes file is taken over or refused as a whole. ctdbd takes whatever file there is and leaves the
//! questions to its tool. After a signal they are asked here; a control comes from a tool that has
//! asked them. In any case our own line stays ours.

use alloc::boxed::Box;
use alloc::vec::Vec;

use standin_base::host::FileError;
use standin_base::time::Instant;

use super::super::context::{Cx, Wake, cx};
use super::super::control_answers::Answer;
use super::super::files::nodes::{Diff, Nodes, Refusal};
use super::super::files::public_addresses::{PublicAddress, PublicAddresses};
use super::super::files::tunables;
use super::super::jobs::{FileRead, Purpose, Reloader};
use super::super::notice::{AddRefused, BadFile, FileFault, Notice, Stop, Unanswered};
use super::super::pending_requests::{Gather, Task, Ticket};
use super::super::plant;
use super::super::public_addresses::Reloaded;
use super::super::self_messages::Heard;
use super::super::tunables::{TUNABLES, Tunables};
use super::super::types::{NodeFlags, Pnn};
use super::super::wire::{MessageData, NodeEntry, NodeMap, ReplyData, RequestData};
use super::{Daemon, Out};

/// What files said when they were last read. (Of the nodes file the state keeps it.)
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct AsRead {
    pub(super) addresses: PublicAddresses,
    tunables: Tunables,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) home_nodes: Option<FileRead>,
}

impl AsRead {
    /// At birth the tunables are as their file says.
    pub(super) fn born(tunables: Tunables) -> Self {
        Self { tunables, ..Self::default() }
    }
}

/// A nodes file that a signal had us read. It is taken over once all connected nodes have the same.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Proposal {
    text: Vec<u8>,
    answers: Gather,
}

/// Whether another node's file, as GET_NODES_FILE tells it, says the same as this one.
fn is_same(text: &[u8], theirs: &NodeMap) -> bool {
    let there = |entry: &NodeEntry| (!entry.flags.contains(NodeFlags::DELETED)).then(|| entry.address.ip());
    let theirs = theirs.nodes.iter().map(there);
    Nodes::parse(text).is_ok_and(|ours| ours.iter().map(|(_, address)| address).eq(theirs))
}

impl Daemon {
    /// Reads the files again, and takes over how they differ from what they were.
    pub(super) fn reload(&mut self, out: Out<'_>) {
        self.jobs.read_file(out, Purpose::Reload(Reloader::Beside), &self.config.nodes_file);
        let addresses = Purpose::ReloadAddresses(Reloader::Beside);
        self.jobs.read_file(out, addresses, &self.config.public_addresses_file);
        self.jobs.read_file(out, Purpose::ReloadTunables, &self.config.tunables_file);
    }

    /// The nodes file was read again. The stock tool has compared it on all nodes before it asks; after a
    /// signal this node asks the others. A node that went by a file of its own would have the cluster
    /// recover every few seconds.
    pub(super) fn nodes_reread(&mut self, now: Instant, out: Out<'_>, reloader: Reloader, read: FileRead) {
        let others = self.state.others();
        // What was read before is out of date, however late the others answer about it.
        self.proposal = None;
        match read {
            Ok(text) if reloader == Reloader::Beside && !others.is_empty() && self.has_new_nodes(&text) => {
                let answers = self.ask(now, out, &others, &RequestData::GetNodesFile, Task::NodesFiles);
                self.proposal = Some(Proposal { text, answers });
            }
            read => self.nodes_reloaded(now, out, reloader, read),
        }
    }

    /// What another node's nodes file says.
    pub(super) fn nodes_file_heard(
        &mut self,
        now: Instant,
        out: Out<'_>,
        from: Pnn,
        ticket: Ticket,
        heard: &Heard,
    ) {
        let Some(Proposal { text, answers }) = &mut self.proposal else { return };
        let same = matches!(&heard.data, ReplyData::NodeMap(theirs) if is_same(text, theirs));
        if !answers.takes(ticket, from, !same) || !answers.is_complete() {
            return;
        }
        if let Some(&Pnn(pnn)) = answers.failed.first() {
            self.proposal = None;
            return out.notice(Notice::ReloadRefused(Refusal::OtherFile { pnn }));
        }
        let text = core::mem::take(text);
        self.proposal = None;
        // All take it over now, as with the stock tool: a node that was told before the last file had been
        // edited has refused it. Unless we cannot any more: a node that it deletes may have come back.
        if self.has_new_nodes(&text) {
            self.pass_on(now, out, &RequestData::ReloadNodesFile);
        }
        self.nodes_reloaded(now, out, Reloader::Beside, Ok(text));
    }

    /// Whether a nodes file says anything new, and all of it could be taken over.
    fn has_new_nodes(&self, text: &[u8]) -> bool {
        let (Some(held), Ok(file)) = (&self.state.file, Nodes::parse(text)) else { return false };
        *held != file && held.diff(&file).refusals(|pnn| self.state.is_connected(Pnn(pnn))).is_empty()
    }

    fn nodes_reloaded(&mut self, now: Instant, out: Out<'_>, reloader: Reloader, read: FileRead) {
        let text = read.map_err(FileFault::Unreadable);
        let answer = match text.and_then(|text| Nodes::parse(&text).map_err(FileFault::Wrong)) {
            Ok(file) => self.adopt_nodes(now, out, reloader, plant::read(self.config.plants, file)),
            Err(fault) => {
                let name = self.config.nodes_file.clone();
                out.notice(Notice::ReloadFailed(Box::new(BadFile { name, fault })));
                if !self.config.fixes.keep_nodes {
                    return self.stop(now, out, Stop::NodesFile);
                }
                Answer::REFUSED
            }
        };
        self.reply_all(out, reloader.asker(), &answer);
    }

    /// Takes a nodes file over, if it may be.
    fn adopt_nodes(&mut self, now: Instant, out: Out<'_>, reloader: Reloader, file: Nodes) -> Answer {
        // A daemon that is still starting reads the file anyway.
        let Some(held) = &self.state.file else { return Answer::REFUSED };
        let mut refusals = held.diff(&file).refusals(|pnn| self.state.is_connected(Pnn(pnn)));
        refusals.retain(|refusal| reloader == Reloader::Beside || self.state.is_me(Pnn(refusal.pnn())));
        if !refusals.is_empty() {
            refusals.into_iter().for_each(|refusal| out.notice(Notice::ReloadRefused(refusal)));
            return Answer::REFUSED;
        }
        self.follow_nodes(now, out, file);
        Answer::OK
    }

    /// The nodes are these from now on; this one keeps its number.
    fn follow_nodes(&mut self, now: Instant, out: Out<'_>, file: Nodes) {
        let Some(held) = &self.state.file else { return };
        let Diff { kept: _, added, deleted, undeleted, changed, removed } = held.diff(&file);
        out.notice(Notice::NodesReloaded {
            count: file.count(),
            added: added.len() as u32,
            deleted: deleted.len() as u32,
            undeleted: undeleted.len() as u32,
            changed: changed.len() as u32,
            removed: removed.len() as u32,
        });
        let changed = changed.into_iter().map(|changed| changed.pnn);
        let fresh: Vec<_> = added.into_iter().chain(undeleted).chain(changed).map(Pnn).collect();
        deleted.iter().for_each(|&pnn| self.state.replace(Pnn(pnn), None));
        fresh.iter().for_each(|&pnn| self.state.replace(pnn, file.address(pnn.0)));
        self.state.nodes.truncate(file.count() as usize);
        self.state.file = Some(file);
        for pnn in removed.into_iter().chain(deleted).map(Pnn).chain(fresh.iter().copied()) {
            self.forgiven.push(pnn);
            self.changed = true;
            self.hang_up(now, out, pnn);
        }
        self.dial_new(now, out, fresh);
    }

    /// A number's node is no more, or another one: its links close, and questions to it fail.
    fn hang_up(&mut self, now: Instant, out: Out<'_>, pnn: Pnn) {
        self.links.drop_peer(&mut cx!(self, now, out), pnn);
        self.timers.cancel(Wake::Redial(pnn));
        self.keepalive.forget(pnn);
        for lost in self.requests.take_to(pnn) {
            self.unanswered(out, lost, Unanswered::Died);
        }
    }

    /// The node map is another one, in which these nodes are new.
    fn dial_new(&mut self, now: Instant, out: Out<'_>, nodes: impl IntoIterator<Item = Pnn>) {
        self.links.resize(self.state.nodes.len());
        self.keepalive.resize(self.state.nodes.len());
        for pnn in nodes {
            self.links.dial(&mut cx!(self, now, out), &self.state, pnn);
        }
        self.prompt();
    }

    /// The public addresses file was read again: what is new is added, what is gone goes.
    pub(super) fn addresses_reloaded(&mut self, out: Out<'_>, reloader: Reloader, read: FileRead) {
        let held = !self.as_read.addresses.entries().is_empty();
        let file = match read {
            Ok(text) => {
                let by_leases = self.config.requires_leases;
                let parse =
                    if by_leases { PublicAddresses::parse_for_leases } else { PublicAddresses::parse };
                parse(&text).map_err(FileFault::Wrong)
            }
            // A tool's control takes no file for none wanted. A signal may come from what rotates logs.
            Err(FileError::Missing) if reloader != Reloader::Beside || !held => {
                Ok(PublicAddresses::default())
            }
            Err(error) => Err(FileFault::Unreadable(error)),
        };
        let answer = match file {
            Ok(file) => self.adopt_addresses(out, reloader, file),
            Err(fault) => {
                self.refuse_addresses(out, fault);
                Answer::REFUSED
            }
        };
        self.reply_all(out, reloader.asker(), &answer);
    }

    pub(super) fn adopt_addresses(
        &mut self,
        out: Out<'_>,
        reloader: Reloader,
        file: PublicAddresses,
    ) -> Answer {
        let beside = reloader == Reloader::Beside;
        let Reloaded { mut delete, mut add } = self.addresses.reload(&file);
        let was = core::mem::replace(&mut self.as_read.addresses, file.clone());
        let before = |address| was.entries().iter().find(|entry| entry.address == address);
        if beside {
            delete.retain(|&address| before(address).is_some());
            add.retain(|entry| before(entry.address).is_none());
        }
        // With other network bits or interfaces than before. ctdbd compares the addresses alone.
        let compares = beside || self.config.fixes.run_after_change;
        let differs = |entry: &&PublicAddress| {
            let other = compares && before(entry.address).is_some_and(|old| old != *entry);
            other && self.addresses.get(entry.address).is_some()
        };
        let replace: Vec<_> = file.entries().iter().filter(differs).collect();
        for &address in &delete {
            self.addresses.delete(address);
        }
        // That the leader gives us more than we need to have is a tool's wish, not a signal's.
        if !beside && delete.len() + add.len() > 0 {
            self.tell(out, Pnn::BROADCAST_CONNECTED, &MessageData::RebalanceNode(self.state.own()));
        }
        let (mut added, mut removed, mut unfit) = (0, delete.len() as u32, Vec::new());
        for entry in &add {
            let is_nodes_own = self.state.find(entry.address).is_some();
            let refused = if is_nodes_own { Err(AddRefused::NodesOwn) } else { Ok(()) };
            match refused.and_then(|()| self.addresses.add(entry, &self.kernel)) {
                Ok(()) => {
                    // This host may have it already.
                    self.reconciler.mark(entry.address);
                    added += 1;
                }
                Err(why) => unfit.push((entry.address, why)),
            }
        }
        for entry in replace {
            match self.addresses.replace(entry, &self.kernel) {
                Ok(()) => (added, removed) = (added + 1, removed + 1),
                Err(why) => unfit.push((entry.address, why)),
            }
        }
        if added + removed > 0 {
            out.notice(Notice::AddressesReloaded { added, removed });
            if beside {
                self.ask_for_takeover(out);
            }
        }
        for (address, _) in unfit.iter().filter(|(_, why)| *why == AddRefused::NoInterface) {
            // Once the interface is there the file is to be read again.
            self.as_read.addresses.forget(*address, &was);
        }
        let Some(&(address, why)) = unfit.first() else { return Answer::OK };
        let more = unfit.len() as u32 - 1;
        self.refuse_addresses(out, FileFault::Unfit { address, why, more });
        Answer::REFUSED
    }

    fn refuse_addresses(&self, out: Out<'_>, fault: FileFault) {
        let name = self.config.public_addresses_file.clone();
        out.notice(Notice::AddressesRefused(Box::new(BadFile { name, fault })));
    }

    /// The tunables file was read again: what it says otherwise than it did is in force. No file
    /// changes nothing, and a line that means nothing leaves its tunable as it was.
    pub(super) fn tunables_reloaded(&mut self, out: Out<'_>, read: FileRead) {
        let fault = match read {
            Ok(text) => {
                let (file, problems) = tunables::parse_again(&text, &self.as_read.tunables);
                let was = core::mem::replace(&mut self.as_read.tunables, file.clone());
                let both = was.values().iter().zip(file.values());
                for (tunable, (_, &value)) in TUNABLES.iter().zip(both).filter(|(_, (old, new))| old != new) {
                    self.set_tunable(out, tunable.name, value);
                }
                if problems.is_empty() {
                    return;
                }
                FileFault::Wrong(problems)
            }
            Err(FileError::Missing) => return,
            Err(error) => FileFault::Unreadable(error),
        };
        let name = self.config.tunables_file.clone();
        out.notice(Notice::TunablesRefused(Box::new(BadFile { name, fault })));
    }

    /// A tunable that there is has this value from now on.
    pub(super) fn set_tunable(&mut self, out: Out<'_>, name: &'static str, value: u32) {
        let tunables = &mut self.config.tunables;
        let Some(from) = tunables.get(name) else { return };
        let set = tunables.set(name, value);
        assert!(set.is_ok(), "{name} was looked up before");
        if from != value {
            out.notice(Notice::TunableSet { name, from, to: value });
            if matches!(name, "IPAllocAlgorithm" | "NoIPFailback" | "NoIPTakeover") {
                self.placement.invalidate();
                self.refresh_home_nodes(out);
            }
        }
    }
}
