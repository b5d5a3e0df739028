//! Carries faults out, and undoes them.

use std::net::SocketAddr;

use standin_base::host::Fact;
use standin_base::machine::{Endpoint, Machine};
use standin_base::time::Duration;

use super::endpoint::{EndRef, Owner, Side};
use super::fault::{CutScope, Fault, Target};
use super::guard::Guard;
use super::host::{Pace, QueuedInput};
use super::ids::{HostId, Net};
use super::input_log::LoggedStep;
use super::lock::Storage;
use super::{Event, News, World};

/// A link that flaps.
#[derive(Clone, Debug)]
pub(super) struct Flapping {
    serial: u32,
    net: Net,
    ways: CutScope,
    down: Duration,
    up: Duration,
    is_down: bool,
}

impl<M: Machine> World<M> {
    /// Carries out a fault, or its undoing, now.
    #[inline(never)]
    pub fn inject(&mut self, fault: &Fault) {
        match fault {
            Fault::PowerOff(who) => self.each(*who, Self::power_off),
            Fault::PowerOn(who) => self.each(*who, Self::power_on),
            Fault::Crash(who) => self.each_awake(*who, Self::crash),
            Fault::Start(who) => self.each_awake(*who, Self::start),
            Fault::Restart(who) => self.each_awake(*who, |world, host| {
                world.crash(host);
                world.start(host);
            }),
            Fault::Hang(who) | Fault::Pause(who) => self.pace(*who, Pace::Stopped),
            Fault::Resume(who) | Fault::Slow(who, Duration::ZERO) => self.pace(*who, Pace::Running),
            Fault::Slow(who, late) => self.pace(*who, Pace::Slow(*late)),
            Fault::Suspend(who) => self.each(*who, Self::suspend),
            Fault::Wake(who) => self.each(*who, Self::wake_up),
            Fault::ClockRate(who, ppm) => self.each(*who, |world, host| {
                world.hosts[host.index()].clock.set_drift(world.now, *ppm);
                world.clock_changed(host, Duration::ZERO);
            }),
            Fault::ClockJump(who, ahead) => self.each(*who, |world, host| {
                world.hosts[host.index()].clock.jump(world.now, *ahead);
                world.clock_changed(host, *ahead);
            }),
            Fault::ClockBack(who, behind) => self.each(*who, |world, host| world.set_back(host, *behind)),
            Fault::NetworkRestart(who, net, gap) => self.each(*who, |world, host| {
                // Addresses go first, one by one, and only then the link: so it is reported.
                let there = &mut world.hosts[host.index()];
                let Some(name) = there.plug(world.network.of_interface(*net)) else { return };
                let Ok(mut facts) = there.kernel.flush(&name) else { return };
                let Ok(gone) = there.kernel.remove_interface(&name) else { return };
                facts.extend(gone);
                world.kernel_changed(host, facts);
                world.schedule.push(world.now + *gap, Event::InterfaceReturns { host, net: *net });
            }),
            Fault::InterfaceDown(who, net) => self.each(*who, |world, host| world.admin(host, *net, false)),
            Fault::InterfaceUp(who, net) => self.each(*who, |world, host| {
                world.admin(host, *net, true);
                // IPv6 addresses went with the interface; the host configures its own again.
                world.readdress(host, *net);
            }),
            Fault::CablePull(who, net) => self.each(*who, |world, host| world.cable(host, *net, false)),
            Fault::CablePlug(who, net) => self.each(*who, |world, host| world.cable(host, *net, true)),
            Fault::Cut(net, ways) => self.set_cut(*net, ways, true),
            Fault::Mend(net, ways) => self.set_cut(*net, ways, false),
            Fault::Flap { net, ways, down, up } => {
                let serial = self.next_serial;
                self.next_serial += 1;
                let (net, ways, down, up) = (*net, ways.clone(), *down, *up);
                self.flaps.push(Flapping { serial, net, ways, down, up, is_down: false });
                self.toggle_flap(serial);
            }
            Fault::Unflap(net, ways) => {
                let found = self.flaps.iter().position(|flap| flap.net == *net && flap.ways == *ways);
                if let Some(at) = found
                    && self.flaps.remove(at).is_down
                {
                    self.set_cut(*net, ways, false);
                }
            }
            Fault::Weather(net, who, weather) => {
                self.network.set_weather(*net, *who, *weather);
                self.changed();
            }
            Fault::Knock(who) => self.each(*who, Self::knock),
            Fault::Garbage(from, to) => self.garbage(*from, *to),
            Fault::DiskFull(who) => self.each(*who, |world, host| world.disk(host).full = true),
            Fault::DiskFree(who) => self.each(*who, |world, host| world.disk(host).full = false),
            Fault::AddressDel(who, which) => self.address_del(*who, *which),
            Fault::AddressAdd(who, net, which, bits) => self.address_add(*who, *net, *which, *bits),
            Fault::Readdress(who) => self.each_awake(*who, |world, host| {
                world.readdress(host, Net::Private);
                world.readdress(host, Net::Public);
            }),
            Fault::AddressesRefuse(who) | Fault::AddressesAccept(who) => {
                self.each_awake(*who, |world, host| {
                    let refuses = matches!(fault, Fault::AddressesRefuse(_));
                    world.hosts[host.index()].kernel.refuses_addresses = refuses;
                });
            }
            Fault::Promote(who, on) => self.each_awake(*who, |world, host| {
                world.hosts[host.index()].kernel.promote_secondaries = *on;
            }),
            Fault::Script(who, event, trouble, script) => self.each(*who, |world, host| {
                world.scripts(host).set_fault(event.as_deref(), *trouble, script.as_deref());
            }),
            Fault::ScriptFine(who, event) => {
                self.each(*who, |world, host| world.scripts(host).clear_fault(event.as_deref()));
            }
            Fault::LockLost => {
                let news = self.locks.lose_all();
                self.tell_locks(news);
            }
            Fault::LockStall | Fault::LockUnstall => {
                let news = self.locks.set_stalled(*fault == Fault::LockStall);
                self.tell_locks(news);
            }
            Fault::LockUnreachable(who) => self.storage(*who, Storage::Silent),
            Fault::LockReachable(who) => self.storage(*who, Storage::Fine),
            Fault::Datagrams(who, fault) => {
                self.each(*who, |world, host| world.hosts[host.index()].datagram_fault = *fault);
            }
            Fault::Disk(who, fault) => self.each(*who, |world, host| world.disk(host).fault = *fault),
            Fault::DiskDamage(who) => {
                self.each(*who, |world, host| world.hosts[host.index()].disk.damage(&mut world.chance));
            }
            Fault::Heal => self.heal(),
        }
    }

    pub(super) fn each(&mut self, who: Target, mut what: impl FnMut(&mut Self, HostId)) {
        match who {
            Target::One(host) => what(self, host),
            Target::All => (0..self.members).for_each(|host| what(self, HostId(host))),
        }
    }

    /// As [`each`](Self::each), without hosts that sleep or have no power.
    pub(super) fn each_awake(&mut self, who: Target, mut what: impl FnMut(&mut Self, HostId)) {
        self.each(who, |world, host| {
            if world.hosts[host.index()].awake() {
                what(world, host);
            }
        });
    }

    fn power_off(&mut self, host: HostId) {
        let there = &mut self.hosts[host.index()];
        if !there.powered {
            return;
        }
        there.powered = false;
        there.power_losses += 1;
        there.suspended = None;
        if let Some(process) = there.process.take() {
            self.translator.ended(&process.machine, &mut there.disk, true);
        }
        for text in there.disk.lose_unsynced(&mut self.chance) {
            self.log.push(LoggedStep { at: self.now, host, kind: "disk-lost", text });
        }
        self.locks.died(host);
        self.tcp_forget(host);
        self.changed();
    }

    fn power_on(&mut self, host: HostId) {
        let there = &mut self.hosts[host.index()];
        if there.powered {
            return;
        }
        there.powered = true;
        there.disk.reboots += 1;
        there.kernel.boot(&there.wiring);
        (there.guard, there.packet_fence) = (Guard::default(), None);
        there.clock.set_drift(self.now, 0);
        self.added_by_hand.retain(|(stray, _)| *stray != host);
        self.changed();
        self.start(host);
    }

    fn pace(&mut self, who: Target, pace: Pace) {
        self.each(who, |world, host| {
            let Some(process) = &mut world.hosts[host.index()].process else { return };
            process.pace = pace;
            if pace != Pace::Stopped {
                world.hasten_inbox(host);
            }
            world.changed();
        });
    }

    /// All that waits for a host's daemon is due now.
    fn hasten_inbox(&mut self, host: HostId) {
        let Some(process) = &mut self.hosts[host.index()].process else { return };
        process.inbox.iter_mut().for_each(|(ready, _)| *ready = (*ready).min(self.now));
        self.schedule.push(self.now, Event::Inbox { host, life: process.life });
    }

    fn suspend(&mut self, host: HostId) {
        let there = &mut self.hosts[host.index()];
        if there.awake() {
            there.suspended = Some(self.now);
            self.changed();
        }
    }

    fn wake_up(&mut self, host: HostId) {
        let Some(since) = self.hosts[host.index()].suspended.take() else { return };
        let slept = self.now.since(since);
        if self.is_lease_over(host) {
            self.close_packet_fence(host);
        }
        self.schedule_kernel(host);
        self.clock_changed(host, slept);
        for job in std::mem::take(&mut self.hosts[host.index()].sleeping_jobs) {
            self.schedule.push(self.now, job);
        }
    }

    /// The daemon's deadlines fall at other times now; a jump is told as a fact, before anything that waits
    /// for the daemon already. So is the time of day if the clock has left it: what a wrong rate has
    /// done is told when the rate changes again.
    fn clock_changed(&mut self, host: HostId, ahead: Duration) {
        self.guard_follows_clock(host);
        if let Some(process) = &mut self.hosts[host.index()].process {
            let waiting = process.inbox.len();
            process.deadline = None;
            self.hasten_inbox(host);
            let jumped = ahead != Duration::ZERO;
            let news = if jumped {
                QueuedInput::Fact(Box::new(Fact::Woke { slept: ahead }))
            } else {
                QueuedInput::Wake
            };
            self.deliver_soon(host, news);
            self.tell_time(host);
            if let Some(process) = &mut self.hosts[host.index()].process
                && jumped
                && process.has_begun()
            {
                let mut told = process.inbox.split_off(waiting);
                if told.len() > 1 {
                    // The time of day is told anew: what waits of it is out of date.
                    process.inbox.retain(|(_, input)| !input.is_time_of_day());
                }
                told.append(&mut process.inbox);
                process.inbox = told;
            }
        }
        self.changed();
    }

    fn set_back(&mut self, host: HostId, behind: Duration) {
        if std::mem::replace(&mut self.hosts[host.index()].set_back, behind) != behind {
            self.tell_time(host);
        }
    }

    fn admin(&mut self, host: HostId, net: Net, up: bool) {
        let there = &mut self.hosts[host.index()];
        if let Some(name) = there.plug(self.network.of_interface(net))
            && let Ok(facts) = there.kernel.set_admin(&name, up)
        {
            self.kernel_changed(host, facts);
        }
    }

    fn cable(&mut self, host: HostId, net: Net, plugged: bool) {
        for one in [Net::Private, Net::Public] {
            if one == net || self.one_cable {
                self.carrier(host, one, plugged);
            }
        }
    }

    fn carrier(&mut self, host: HostId, net: Net, up: bool) {
        let there = &mut self.hosts[host.index()];
        if let Some(name) = there.plug(self.network.of_interface(net))
            && let Ok(facts) = there.kernel.set_carrier(&name, up)
        {
            self.kernel_changed(host, facts);
        }
    }

    /// The interface is there again, with what the host itself configures on it.
    pub(super) fn interface_returns(&mut self, host: HostId, net: Net) {
        let net = self.network.of_interface(net);
        let there = &mut self.hosts[host.index()];
        let Some(name) = there.plug(net) else { return };
        let Some(mac) = there.wiring.interface(&name).map(|interface| interface.mac) else { return };
        if !there.powered || there.kernel.interface(&name).is_some() {
            return;
        }
        let mut facts = there.kernel.add_interface(&name, net, mac);
        facts.extend(there.kernel.set_admin(&name, true).unwrap_or_default());
        self.kernel_changed(host, facts);
        self.readdress(host, net);
    }

    fn set_cut(&mut self, net: Net, ways: &CutScope, cut: bool) {
        for (from, to) in ways.pairs() {
            self.network.set_cut(net, from, to, cut);
        }
        self.changed();
    }

    pub(super) fn toggle_flap(&mut self, serial: u32) {
        let Some(flap) = self.flaps.iter_mut().find(|flap| flap.serial == serial) else { return };
        flap.is_down = !flap.is_down;
        let (net, ways, cut) = (flap.net, flap.ways.clone(), flap.is_down);
        let lasts = if cut { flap.down } else { flap.up };
        self.set_cut(net, &ways, cut);
        self.schedule.push(self.now + lasts, Event::FlapToggles { serial });
    }

    fn knock(&mut self, host: HostId) {
        self.forge_datagram(None, host);
        let Some(stranger) = self.stranger else { return };
        let there = &self.hosts[host.index()];
        let Some(process) = &there.process else { return };
        // A daemon that listens on all addresses is dialled at the first.
        let first = there.kernel.addresses().map(|placed| placed.address).next();
        let place = |door: SocketAddr| match first {
            Some(first) if door.ip().is_unspecified() => SocketAddr::new(first, door.port()),
            _ => door,
        };
        let doors: Vec<_> = process.listens_on().map(place).collect();
        for door in doors {
            let says = self.noise(120);
            self.scripted_dial(stranger, None, &Endpoint::Tcp(door), says);
        }
    }

    fn garbage(&mut self, from: HostId, to: HostId) {
        self.forge_datagram(Some(from), to);
        for end in self.dialled(from, to) {
            let bytes = self.noise(200);
            self.send_forged(from, to, end, bytes);
        }
    }

    /// Random bytes, one at least.
    fn noise(&mut self, most: u64) -> Vec<u8> {
        (0..self.chance.between(1, most)).map(|_| self.chance.bits() as u8).collect()
    }

    /// A daemon's ends of the streams that it has dialled to a host.
    pub(super) fn dialled(&self, from: HostId, to: HostId) -> Vec<EndRef> {
        let ours = self.conns.ids().into_iter().filter(|conn| {
            self.conns.find(*conn).is_some_and(|it| {
                it.is_between(from, to) && matches!(it.owner(Side::Dialler), Owner::Machine(_))
            })
        });
        ours.map(|conn| EndRef { conn, side: Side::Dialler }).collect()
    }

    /// Bytes on a stream that its owner never sent.
    fn send_forged(&mut self, from: HostId, to: HostId, end: EndRef, bytes: Vec<u8>) {
        self.news.push(News::Meddled(from, to));
        self.tcp_send(end, bytes);
    }

    /// Like [`Fault::Garbage`], with bytes of the caller's choice.
    pub fn speak_as(&mut self, from: HostId, to: HostId, bytes: &[u8]) {
        for end in self.dialled(from, to) {
            self.send_forged(from, to, end, bytes.to_vec());
        }
    }

    /// Undoes every fault: power, daemons, clocks, interfaces, addresses, networks, disks, scripts,
    /// locks.
    fn heal(&mut self) {
        self.flaps.clear();
        self.network.heal();
        self.heal_locks();
        self.drop_added_by_hand();
        self.changed();
        for host in (0..self.members).map(HostId) {
            for net in [Net::Private, Net::Public] {
                if self.hosts[host.index()].powered {
                    self.hosts[host.index()].kernel.refuses_addresses = false;
                    self.interface_returns(host, net);
                    self.admin(host, net, true);
                    self.carrier(host, net, true);
                    self.readdress(host, net);
                }
            }
            let there = &mut self.hosts[host.index()];
            (there.disk.full, there.disk.fault, there.datagram_fault) = (false, None, None);
            there.scripts.clear_fault(None);
            there.kernel.promote_secondaries = there.wiring.promote_secondaries;
            if there.clock.drift_ppm() != 0 {
                there.clock.set_drift(self.now, 0);
                self.clock_changed(host, Duration::ZERO);
            }
            self.set_back(host, Duration::ZERO);
            self.wake_up(host);
            match self.hosts[host.index()].process.as_ref().map(|process| process.pace) {
                Some(Pace::Running) => {}
                Some(Pace::Stopped | Pace::Slow(_)) => self.pace(Target::One(host), Pace::Running),
                None => {
                    self.power_on(host);
                    self.start(host);
                }
            }
        }
    }

    /// The host's own addresses are put back where they are missing.
    fn readdress(&mut self, host: HostId, net: Net) {
        let there = &mut self.hosts[host.index()];
        let Some(name) = there.plug(self.network.of_interface(net)) else { return };
        let mut facts = Vec::new();
        // That fault spares the host's own addresses.
        let refuses = std::mem::take(&mut there.kernel.refuses_addresses);
        for placed in there.wiring.addresses().filter(|placed| placed.interface == name) {
            facts.extend(there.kernel.at(self.now).add_address(&placed).unwrap_or_default());
        }
        there.kernel.refuses_addresses = refuses;
        if facts.is_empty() {
            self.schedule_kernel(host);
        } else {
            self.kernel_changed(host, facts);
        }
    }
}
