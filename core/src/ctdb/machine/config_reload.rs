//! Files read again while we run: how each differs from what it was is taken over.
//!
//! A tool's controls hold a file against what is in force, as ctdbd does. The order from beside
//! us (SIGHUP) holds it against what it said when it was last read: what operators have changed
//! by hand since stays as they want it. ctdbd knows no such order.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::super::config::ClusterConfig;
use super::super::context::{Cx, Wake, cx};
use super::super::control_answers::Answer;
use super::super::files::nodes::{Nodes, Refusal};
use super::super::files::public_addresses::{PublicAddress, PublicAddresses};
use super::super::files::tunables;
use super::super::jobs::{Purpose, Reloader};
use super::super::nodes_reload::{self, Applied, Refused};
use super::super::notice::{AddRefused, BadFile, FileFault, Notice, Stop, Unanswered};
use super::super::pending_requests::{Gather, Task, Ticket};
use super::super::self_messages::Heard;
use super::super::tunables::{TUNABLES, Tunables};
use super::super::types::Pnn;
use super::super::wire::{MessageData, ReplyData, RequestData};
use super::start::Boot;
use super::{Daemon, Out};
use crate::host::FileError;
use crate::time::Instant;

/// What files said when they were last read. (Of the nodes file the state keeps it.)
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct AsRead {
    pub(super) addresses: PublicAddresses,
    tunables: Tunables,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) home_nodes: Option<Result<Vec<u8>, FileError>>,
}

impl AsRead {
    /// At birth the tunables are as their file says.
    pub(super) fn born(tunables: Tunables) -> Self {
        Self { addresses: PublicAddresses::default(), tunables, home_nodes: None }
    }
}

/// A nodes file that a signal had us read. It is taken over once all connected nodes have the same.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Proposal {
    text: Vec<u8>,
    answers: Gather,
}

/// How the list of public addresses is to become another one.
#[derive(Default)]
struct Changes {
    delete: Vec<IpAddr>,
    add: Vec<PublicAddress>,
    /// With other network bits or interfaces than before.
    replace: Vec<PublicAddress>,
}

impl Daemon {
    /// Reads the files again, and takes over how they differ from what they were.
    pub(super) fn reload(&mut self, out: Out<'_>) {
        self.jobs.read_file(out, Purpose::Reload(Reloader::Beside), &self.config.nodes_file);
        self.jobs.read_file(
            out,
            Purpose::ReloadAddresses(Reloader::Beside),
            &self.config.public_addresses_file,
        );
        self.jobs.read_file(out, Purpose::ReloadTunables, &self.config.tunables_file);
    }

    /// Goes by what another file says from now on. Its nodes are in force once all agree.
    pub(super) fn follow(&mut self, out: Out<'_>, cluster: Box<ClusterConfig>) {
        // A node that is still starting reads them then.
        if self.boot == Boot::Done {
            self.adopt_addresses(out, Reloader::Beside, cluster.addresses.clone());
        }
        self.placement.prefer(cluster.placement.clone());
        self.set_tunable(out, "NoIPFailback", u32::from(!cluster.return_home));
        self.config.cluster = Some(cluster);
    }

    /// The nodes file was read again. The stock tool has compared it on all nodes before it asks; after a
    /// signal this node asks the others. A node that went by a file of its own would have the cluster
    /// recover every few seconds.
    pub(super) fn nodes_reread(
        &mut self,
        now: Instant,
        out: Out<'_>,
        reloader: Reloader,
        read: Result<Vec<u8>, FileError>,
    ) {
        let others = self.state.others();
        // What was read before is out of date, however late the others answer about it.
        self.proposal = None;
        match read {
            Ok(text)
                if reloader == Reloader::Beside
                    && !others.is_empty()
                    && nodes_reload::has_news(&self.state, &text) =>
            {
                let answers = self.ask(now, out, &others, &RequestData::GetNodesFile, Task::NodesFiles);
                self.proposal = Some(Proposal { text, answers });
            }
            read => self.nodes_reloaded(now, out, reloader, &read),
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
        let same = matches!(&heard.data, ReplyData::NodeMap(theirs) if nodes_reload::is_same(text, theirs));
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
        if nodes_reload::has_news(&self.state, &text) {
            self.pass_on(now, out, &RequestData::ReloadNodesFile);
        }
        self.nodes_reloaded(now, out, Reloader::Beside, &Ok(text));
    }

    fn nodes_reloaded(
        &mut self,
        now: Instant,
        out: Out<'_>,
        reloader: Reloader,
        read: &Result<Vec<u8>, FileError>,
    ) {
        let asked_beside = reloader == Reloader::Beside;
        let taken = nodes_reload::take_over(&mut cx!(self, now, out), &mut self.state, read, asked_beside);
        let answer = match taken {
            Ok(applied) => {
                self.links_follow(now, out, applied);
                Answer::OK
            }
            Err(Refused::Unreadable) if !self.config.fixes.keep_nodes => {
                return self.stop(now, out, Stop::NodesFile);
            }
            Err(Refused::Unreadable | Refused::Refused) => Answer::REFUSED,
        };
        if let Reloader::Control(asker) = reloader {
            self.reply_all(out, asker, &answer);
        }
    }

    /// The nodes are these from now on; this one keeps its number.
    pub(super) fn follow_nodes(&mut self, now: Instant, out: Out<'_>, nodes: Nodes) {
        if let Some(diff) = self.state.file.as_ref().map(|held| held.diff(&nodes)) {
            let applied = nodes_reload::replace(&mut cx!(self, now, out), &mut self.state, nodes, diff);
            self.links_follow(now, out, applied);
        }
    }

    fn links_follow(&mut self, now: Instant, out: Out<'_>, applied: Applied) {
        for pnn in applied.drop {
            self.forgiven.push(pnn);
            self.changed = true;
            self.links.drop_peer(&mut cx!(self, now, out), pnn);
            self.timers.cancel(Wake::Redial(pnn));
            self.keepalive.forget(pnn);
            for lost in self.requests.take_to(pnn) {
                self.unanswered(out, lost, Unanswered::Died);
            }
        }
        self.links.resize(self.state.nodes.len());
        self.keepalive.resize(self.state.nodes.len());
        for pnn in applied.dial {
            self.links.dial(&mut cx!(self, now, out), &self.state, pnn);
        }
        self.prompt();
    }

    /// The public addresses file was read again: what is new is added, what is gone goes.
    pub(super) fn addresses_reloaded(
        &mut self,
        out: Out<'_>,
        reloader: Reloader,
        read: &Result<Vec<u8>, FileError>,
    ) {
        let held = !self.as_read.addresses.entries().is_empty();
        let file = match read {
            Ok(text) => {
                let by_leases = self.config.quorum.is_some();
                let parse =
                    if by_leases { PublicAddresses::parse_for_leases } else { PublicAddresses::parse };
                parse(text).map_err(FileFault::Wrong)
            }
            // A tool's control takes no file for none wanted. A signal may come from what rotates logs.
            Err(FileError::Missing) if reloader != Reloader::Beside || !held => {
                Ok(PublicAddresses::default())
            }
            Err(error) => Err(FileFault::Unreadable(*error)),
        };
        let answer = match file {
            Ok(file) => self.adopt_addresses(out, reloader, file),
            Err(fault) => {
                self.refuse_addresses(out, fault);
                Answer::REFUSED
            }
        };
        if let Reloader::Control(asker) = reloader {
            self.reply_all(out, asker, &answer);
        }
    }

    pub(super) fn adopt_addresses(
        &mut self,
        out: Out<'_>,
        reloader: Reloader,
        file: PublicAddresses,
    ) -> Answer {
        let beside = reloader == Reloader::Beside;
        let changes = if beside { self.differing(&file) } else { self.lacking(&file) };
        let was = core::mem::replace(&mut self.as_read.addresses, file);
        let mut unfit = Vec::new();
        let mut removed = 0;
        for &address in &changes.delete {
            self.addresses.delete(address);
            removed += 1;
        }
        // That the leader gives us more than we need to have is a tool's wish, not a signal's.
        if !beside && removed + changes.add.len() as u32 > 0 {
            self.tell(out, Pnn::BROADCAST_CONNECTED, &MessageData::RebalanceNode(self.state.own()));
        }
        let mut added = 0;
        for entry in &changes.add {
            let is_nodes_own = self.state.find(entry.address).is_some();
            let refused = if is_nodes_own { Err(AddRefused::NodesOwn) } else { Ok(()) };
            match refused.and_then(|()| self.addresses.add(entry, &self.kernel)) {
                Ok(()) => {
                    // This host may have it already.
                    self.on_this_host.look_at(entry.address);
                    added += 1;
                }
                Err(why) => unfit.push((entry.address, why)),
            }
        }
        for entry in &changes.replace {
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

    /// How a file differs from the list in force.
    fn lacking(&self, file: &PublicAddresses) -> Changes {
        let reloaded = self.addresses.reload(file);
        // ctdbd compares the addresses alone.
        let replace =
            if self.config.fixes.run_after_change { self.differing(file).replace } else { Vec::new() };
        Changes { delete: reloaded.delete, add: reloaded.add, replace }
    }

    /// How a file differs from what it was, as far as that is not in force already.
    fn differing(&self, file: &PublicAddresses) -> Changes {
        let was = &self.as_read.addresses;
        let wanted = self.addresses.reload(file);
        let of = |file: &PublicAddresses, address| {
            file.entries().iter().find(|entry| entry.address == address).cloned()
        };
        let delete = wanted.delete.into_iter().filter(|&address| of(was, address).is_some()).collect();
        let add = wanted.add.into_iter().filter(|entry| of(was, entry.address).is_none()).collect();
        let other = |entry: &&PublicAddress| of(was, entry.address).is_some_and(|old| old != **entry);
        let listed = |entry: &&PublicAddress| self.addresses.get(entry.address).is_some();
        let replace = file.entries().iter().filter(other).filter(listed).cloned().collect();
        Changes { delete, add, replace }
    }

    /// The tunables file was read again: what it says otherwise than it did is in force. No file
    /// changes nothing, and a line that means nothing leaves its tunable as it was.
    pub(super) fn tunables_reloaded(&mut self, out: Out<'_>, read: Result<Vec<u8>, FileError>) {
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
        debug_assert!(set.is_ok(), "{name} was looked up before");
        if from != value {
            out.notice(Notice::TunableSet { name, from, to: value });
        }
    }
}
