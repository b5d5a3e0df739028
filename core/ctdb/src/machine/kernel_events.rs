//! Looking after the addresses of this node: what the kernel reports, and the local check of every round.

use core::net::IpAddr;

use standin_base::host::Fact;
use standin_base::time::{Duration, Instant};
use standin_leases::addresses::kernel::Change;

use super::super::context::Wake;
use super::super::notice::{AddressFault, Notice};
use super::super::plant::Plant;
use super::super::public_addresses::{Entry, Wrong};
use super::super::types::{RecoveryMode, RunState};
use super::super::wire::{PublicIp, WireAddr};
use super::{Daemon, Out};

/// When the leader is asked again about a node that it does not take for dead: only this node may
/// have lost it.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// How far apart an address is put back.
const PUT_BACK_EVERY: Duration = Duration::from_secs(1);

impl Daemon {
    /// The host observed something.
    pub(super) fn fact(&mut self, now: Instant, out: Out<'_>, fact: &Fact) {
        match fact {
            Fact::Woke { slept } => out.notice(Notice::Woke { slept: *slept }),
            Fact::TimeOfDay { offset } => self.state.time_of_day = *offset,
            Fact::Spent(_) => {}
            Fact::Interface { .. } | Fact::InterfaceGone { .. } | Fact::Appeared(_) | Fact::Vanished(_) => {
                let change = self.kernel.apply(fact);
                self.kernel_changed(now, out, &change);
            }
        }
    }

    /// What the kernel reports, if that fix is on: a lost link is a reason to look at our health,
    /// an address of ours that vanished is put back.
    fn kernel_changed(&mut self, now: Instant, out: Out<'_>, change: &Change<'_>) {
        if self.rules.are_leases() {
            self.look_after_change(change);
        }
        if !self.config.fixes.watch_kernel || self.state.runstate != RunState::Running {
            return;
        }
        match change {
            Change::InterfaceChanged { name, up, lost } => self.link_changed(now, name, *up, lost),
            Change::InterfaceGone { name, lost } => self.link_changed(now, name, false, lost),
            // By leases each address is looked at when it changes.
            Change::Vanished(_) | Change::Appeared(_) if self.rules.are_leases() => {}
            Change::Vanished(address) => self.put_back(now, out, *address),
            Change::Appeared(address) if self.addresses.get(*address).is_some() => self.prompt(),
            Change::Appeared(_) | Change::Nothing => {}
        }
    }

    /// An interface has a link or none, and the addresses `lost` are on it no more.
    fn link_changed(&mut self, now: Instant, name: &str, up: bool, lost: &[IpAddr]) {
        self.link_lost |= !up && self.addresses.names(name);
        self.hurry_monitor(name, if up { now + Duration::from_secs(2) } else { now });
        if lost.iter().any(|address| self.addresses.get(*address).is_some()) {
            self.prompt();
        }
    }

    /// An address of ours has vanished from the kernel: take it again, unless a leader is about to
    /// decide.
    fn put_back(&mut self, now: Instant, out: Out<'_>, address: IpAddr) {
        let ours = self.addresses.get(address).is_some_and(|entry| entry.is_held() && !entry.is_changing());
        let up = self.addresses.get(address).and_then(|entry| entry.interface());
        let up = up.is_some_and(|name| self.kernel.is_up(name));
        let off = self.timers.at(Wake::TakeoverRunsOn).is_some();
        // What is deleted again and again is left to the check of every round.
        let again = self.put_back.get(&address).is_some_and(|at| now.since(*at) < PUT_BACK_EVERY);
        if again {
            return self.prompt();
        }
        let normal = self.state.recovery_mode == RecoveryMode::Normal;
        if !ours || !up || off || self.config.failover_disabled || !normal {
            return;
        }
        self.put_back.insert(address, now);
        out.notice(Notice::AddressWrong { address, fault: AddressFault::Missing });
        let ip = PublicIp { pnn: self.state.own(), address: WireAddr::public(address) };
        if let Some(answer) = self.takeover_asked(now, out, None, &ip)
            && answer.status != 0
        {
            self.prompt();
        }
    }

    /// Does our table agree with our kernel? If not, the leader is to look.
    pub(super) fn check_addresses(&mut self, now: Instant, out: Out<'_>) {
        let skipped = self.config.plants.has(Plant::CheckSkipped);
        let off = self.timers.at(Wake::TakeoverRunsOn).is_some();
        if skipped || off || self.config.failover_disabled || self.rules.are_leases() {
            return;
        }
        let (me, flags, offers) = (self.state.own(), self.state.own_flags(), self.could_take());
        let (state, patience) = (&self.state, self.config.tunables.keepalive_interval().times(2));
        let looks_itself = self.state.is_leader() || !self.config.fixes.run_after_change;
        let missed = &self.missed;
        let is_gone = |holder| {
            let Some(lost) = state.node(holder).and_then(|node| node.lost) else { return false };
            let asked = missed.get(&holder).filter(|asked| **asked >= lost);
            !looks_itself
                && now.since(lost) >= patience
                && asked.is_none_or(|asked| now.since(*asked) >= ASK_AGAIN_AFTER)
        };
        let mut wrong =
            self.addresses.check(me, flags, offers, &self.kernel, is_gone, &mut self.interfaces_seen);
        if self.config.fixes.run_after_change
            && let Some(leader) = self.state.leader
            && now.since(self.state.leader_since) >= patience
        {
            let outdated = self.addresses.outdated(leader).into_iter();
            wrong.extend(outdated.map(|address| Wrong::Address(address, AddressFault::Outdated)));
        }
        let blind = self.config.test_mode;
        // What is being put right already is no reason, if that fix is on.
        let patient = self.config.fixes.watch_kernel;
        wrong.retain(|wrong| match wrong {
            Wrong::Address(_, AddressFault::Missing | AddressFault::Foreign) if blind => false,
            Wrong::Address(address, _) => !patient || !self.is_changing(*address),
            Wrong::Interfaces { .. } => true,
        });
        for wrong in &wrong {
            out.notice(match *wrong {
                Wrong::Interfaces { up, down } => Notice::InterfacesChanged { up, down },
                Wrong::Address(address, fault) => Notice::AddressWrong { address, fault },
            });
            if let Wrong::Address(address, AddressFault::Abandoned) = wrong
                && let Some(holder) = self.addresses.get(*address).and_then(Entry::holder)
            {
                self.missed.insert(holder, now);
            }
        }
        if !wrong.is_empty() {
            self.ask_for_takeover(out);
        }
    }
}
