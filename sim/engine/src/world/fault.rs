//! Every fault of hosts and networks, and what undoes it. A fault prints as the words that a
//! scenario uses for it.

use std::fmt;
use std::net::IpAddr;

use standin_base::time::Duration;

use super::datagrams::DatagramFault;
use super::disk::DiskFault;
use super::ids::{HostId, Net};
use super::network::Weather;
use super::scripts::ScriptFault;

/// A word for every event.
pub const ANY_EVENT: &str = "any";
/// What stands before the number of a watched address.
pub const WATCHED: &str = "watched-";

/// One host, or every member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// This host.
    One(HostId),
    /// All hosts that run a daemon.
    All,
}

/// Which directions of which pairs a cut concerns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CutScope {
    /// From the first to the second only.
    OneWay(HostId, HostId),
    /// Between two, both ways.
    Between(HostId, HostId),
    /// Between every two of different sides. A host on no side keeps all its ways.
    Sides(Vec<Vec<HostId>>),
}

/// The address that a fault concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressRef {
    /// This address.
    Given(IpAddr),
    /// The address of this number among those the client watches, counted from 0 and round again;
    /// for plans drawn without knowing the addresses.
    Watched(u32),
}

/// A fault, or the end of one. The text form is in `scenarios/README.md`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// Silence: no FIN, nothing synced.
    PowerOff(Target),
    /// The kernel is up at once and starts the daemon.
    PowerOn(Target),
    /// The daemon dies as by SIGKILL; its kernel closes its sockets.
    Crash(Target),
    /// The daemon is started, where it does not run.
    Start(Target),
    /// Crash and start.
    Restart(Target),
    /// The daemon takes no input any more, and never will again.
    Hang(Target),
    /// SIGSTOP.
    Pause(Target),
    /// SIGCONT; what waited is taken at once.
    Resume(Target),
    /// The whole host sleeps; its clock will have jumped.
    Suspend(Target),
    /// The host wakes.
    Wake(Target),
    /// Every input is taken this much late; zero ends it.
    Slow(Target, Duration),
    /// The monotonic clock runs this much too fast (ppm).
    ClockRate(Target, i32),
    /// The monotonic clock jumps forward.
    ClockJump(Target, Duration),
    /// Addresses flushed, the interface gone for a while, back under a new index with the
    /// host's own addresses.
    NetworkRestart(Target, Net, Duration),
    /// The interface is set down.
    InterfaceDown(Target, Net),
    /// The interface is set up.
    InterfaceUp(Target, Net),
    /// No carrier.
    CablePull(Target, Net),
    /// Carrier.
    CablePlug(Target, Net),
    /// A network stops carrying these ways.
    Cut(Net, CutScope),
    /// The network carries them again.
    Mend(Net, CutScope),
    /// Cut and mended in turn.
    Flap {
        /// The network.
        net: Net,
        /// The ways that flap.
        ways: CutScope,
        /// How long it is cut.
        down: Duration,
        /// How long it then carries.
        up: Duration,
    },
    /// The flapping ends, mended.
    Unflap(Net, CutScope),
    /// Delay, jitter and loss at one port or all.
    Weather(Net, Target, Weather),
    /// A computer that is no member dials every port of the daemon.
    Knock(Target),
    /// Bytes that mean nothing, on the stream the first opened to the second.
    Garbage(HostId, HostId),
    /// The disk takes no more.
    DiskFull(Target),
    /// The disk has room again.
    DiskFree(Target),
    /// An address is deleted by hand, wherever on the host it is; a primary's secondaries go
    /// with it.
    AddressDel(Target, AddressRef),
    /// An address is added by hand. Without network bits it gets those it has elsewhere, or
    /// usually has: 24, 64 for IPv6.
    AddressAdd(Target, Net, AddressRef, Option<u8>),
    /// The host puts its own addresses back where they are missing.
    Readdress(Target),
    /// The kernel takes no further address, as where IPv6 is off.
    AddressesRefuse(Target),
    /// The kernel takes addresses again.
    AddressesAccept(Target),
    /// Whether the kernel promotes a secondary when its primary goes.
    Promote(Target, bool),
    /// Something is wrong with a script of an event (`None`: of any), the one named or the
    /// usual one (see [`Scripts::set_fault`](super::scripts::Scripts::set_fault)).
    Script(Target, Option<String>, ScriptFault, Option<String>),
    /// Nothing is wrong any more with the scripts of an event (`None`: of all).
    ScriptFine(Target, Option<String>),
    /// Every lock vanishes under its holder, who is told unless it is cut off from the storage.
    LockLost,
    /// The locks' storage answers no host.
    LockStall,
    /// The locks' storage answers again.
    LockUnstall,
    /// The locks' storage cannot be reached from here, and gives no error.
    LockUnreachable(Target),
    /// The locks' storage can be reached again.
    LockReachable(Target),
    /// Everything above is undone.
    Heal,
    /// What happens to the datagrams that a host sends; none: nothing any more.
    Datagrams(Target, Option<DatagramFault>),
    /// What is wrong with a host's disk; none: nothing any more.
    Disk(Target, Option<DiskFault>),
    /// A block of one file becomes random bytes.
    DiskDamage(Target),
    /// The time of day is this far behind, also after a reboot; zero ends it. The monotonic clock is not affected.
    ClockBack(Target, Duration),
}

/// The interface of a host on each network, as the kits here name them: any name will do.
#[must_use]
pub const fn interface_name(net: Net) -> &'static str {
    match net {
        Net::Private => "eth0",
        Net::Public => "eth1",
    }
}

/// The table of faults, handed to the macro of this name. A row says
///
/// - the text, `{who}` and such standing for words of the scenario language: the first word is the verb,
/// - these words in order: `written` prints each, and the method of `Words` of that name reads it,
/// - the fault they make,
/// - what undoes it, if anything has to; a fault that would undo itself needs nothing,
/// - what it applies to, as the manual says it.
///
/// Of several rows for one fault the first is how it prints.
macro_rules! fault_table {
    ($macro:ident) => {
        $macro! {
            "power-off {who}" (who) [PowerOff(who)] undone by [PowerOn(who)] in "hosts";
            "power-on {who}" (who) [PowerOn(who)] in "hosts";
            "crash {who}" (who) [Crash(who)] undone by [Start(who)] in "daemons";
            "start {who}" (who) [Start(who)] in "daemons";
            "restart {who}" (who) [Restart(who)] in "daemons";
            "hang {who}" (who) [Hang(who)] undone by [Restart(who)] in "daemons";
            "pause {who}" (who) [Pause(who)] undone by [Resume(who)] in "daemons";
            "resume {who}" (who) [Resume(who)] in "daemons";
            "suspend {who}" (who) [Suspend(who)] undone by [Wake(who)] in "hosts";
            "wake {who}" (who) [Wake(who)] in "hosts";
            "slow {who} {span}" (who, span) [Slow(who, span)]
                undone by [Slow(who, Duration::ZERO)] in "daemons";
            "clock-rate {who} {rate:+}ppm" (who, rate) [ClockRate(who, rate)]
                undone by [ClockRate(who, 0)] in "clocks";
            "clock-jump {who} {span}" (who, span) [ClockJump(who, span)] in "clocks";
            "clock-back {who} {span}" (who, span) [ClockBack(who, span)]
                undone by [ClockBack(who, Duration::ZERO)] in "clocks";
            "network-restart {who} {net} {span}" (who, net, span)
                [NetworkRestart(who, net, span)] in "interfaces";
            "interface-down {who} {net}" (who, net) [InterfaceDown(who, net)]
                undone by [InterfaceUp(who, net)] in "interfaces";
            "interface-up {who} {net}" (who, net) [InterfaceUp(who, net)] in "interfaces";
            "cable-pull {who} {net}" (who, net) [CablePull(who, net)]
                undone by [CablePlug(who, net)] in "interfaces";
            "cable-plug {who} {net}" (who, net) [CablePlug(who, net)] in "interfaces";
            "cut {net} {ways}" (net, ways) [Cut(net, ways)]
                undone by [Mend(net, ways)] in "streams, datagrams";
            "mend {net} {ways}" (net, ways) [Mend(net, ways)] in "streams, datagrams";
            "partition {net} {ways}" (net, ways) [Cut(net, ways)]
                undone by [Mend(net, ways)] in "streams, datagrams";
            "rejoin {net} {ways}" (net, ways) [Mend(net, ways)] in "streams, datagrams";
            "flap {net} {ways} down {down} up {up}" (net, ways, down, up) [Flap { net, ways, down, up }]
                undone by [Unflap(net, ways)] in "streams, datagrams";
            "unflap {net} {ways}" (net, ways) [Unflap(net, ways)] in "streams, datagrams";
            "weather {net} {who} {weather}" (net, who, weather) [Weather(net, who, weather)]
                undone by [Weather(net, who, Weather::CALM)] in "streams, datagrams";
            "knock {who}" (who) [Knock(who)] in "streams, datagrams";
            "garbage {from} -> {to}" (from, to) [Garbage(from, to)] in "streams, datagrams";
            "datagrams-twice {who}" (who) [Datagrams(who, Some(DatagramFault::Twice))]
                undone by [Datagrams(who, None)] in "datagrams";
            "datagrams-damaged {who}" (who) [Datagrams(who, Some(DatagramFault::Damaged))]
                undone by [Datagrams(who, None)] in "datagrams";
            "datagrams-limit {who} {size}" (who, size) [Datagrams(who, Some(DatagramFault::Limit(size)))]
                undone by [Datagrams(who, None)] in "datagrams";
            "datagrams-fine {who}" (who) [Datagrams(who, None)] in "datagrams";
            "disk-fail-reads {who}" (who) [Disk(who, Some(DiskFault::ReadsFail))]
                undone by [Disk(who, None)] in "disks";
            "disk-fail-writes {who}" (who) [Disk(who, Some(DiskFault::WritesFail))]
                undone by [Disk(who, None)] in "disks";
            "disk-skip-syncs {who}" (who) [Disk(who, Some(DiskFault::SyncsLie))]
                undone by [Disk(who, None)] in "disks";
            "disk-stall {who}" (who) [Disk(who, Some(DiskFault::Stalls))]
                undone by [Disk(who, None)] in "disks";
            "disk-fine {who}" (who) [Disk(who, None)] in "disks";
            "disk-damage {who}" (who) [DiskDamage(who)] in "disks";
            "disk-full {who}" (who) [DiskFull(who)] undone by [DiskFree(who)] in "disks";
            "disk-free {who}" (who) [DiskFree(who)] in "disks";
            "address-del {who} {address}" (who, address) [AddressDel(who, address)]
                undone by [Readdress(who)] in "addresses";
            "address-add {who} {net} {base}{bits}" (who, net, base, bits) [AddressAdd(who, net, base, bits)]
                undone by [AddressDel(who, base)] in "addresses";
            "readdress {who}" (who) [Readdress(who)] in "addresses";
            "addresses-refuse {who}" (who) [AddressesRefuse(who)]
                undone by [AddressesAccept(who)] in "addresses";
            "addresses-accept {who}" (who) [AddressesAccept(who)] in "addresses";
            "promote {who} {switch}" (who, switch) [Promote(who, switch)]
                undone by [Promote(who, !switch)] in "addresses";
            "script-slow {who} {event} {span}{script}" (who, event, span, script)
                [Script(who, event, ScriptFault::Slow(span), script)]
                undone by [ScriptFine(who, event)] in "scripts";
            "script-fail {who} {event} {status}{script}" (who, event, status, script)
                [Script(who, event, ScriptFault::Fails(status), script)]
                undone by [ScriptFine(who, event)] in "scripts";
            "script-fail-late {who} {event} {status}{script}" (who, event, status, script)
                [Script(who, event, ScriptFault::FailsLate(status), script)]
                undone by [ScriptFine(who, event)] in "scripts";
            "script-hang {who} {event}{script}" (who, event, script)
                [Script(who, event, ScriptFault::Hangs, script)]
                undone by [ScriptFine(who, event)] in "scripts";
            "script-fine {who} {event}" (who, event) [ScriptFine(who, event)] in "scripts";
            "lock-lost" () [LockLost] in "locks";
            "lock-stall" () [LockStall] undone by [LockUnstall] in "locks";
            "lock-unstall" () [LockUnstall] in "locks";
            "lock-unreachable {who}" (who) [LockUnreachable(who)] undone by [LockReachable(who)] in "locks";
            "lock-reachable {who}" (who) [LockReachable(who)] in "locks";
            "heal" () [Heal] in "all";
        }
    };
}
pub(crate) use fault_table;

/// Undoing, place and text of each fault, by its row.
macro_rules! faults {
    ($(
        $text:literal ($($word:ident),*) [$($fault:tt)*] $(undone by [$($undoing:tt)*])? in $place:literal;
    )*) => {
        #[expect(unused_variables, reason = "a row names all words of its fault")]
        #[expect(unreachable_patterns, reason = "a synonym's row comes after the one that prints")]
        impl Fault {
            /// What undoes it, if anything has to.
            #[must_use]
            pub fn undo(&self) -> Option<Self> {
                let undoing = match self.clone() {
                    $(Self::$($fault)* => [$(Self::$($undoing)*)?].into_iter().next(),)*
                };
                undoing.filter(|undoing| undoing != self)
            }

            /// What it applies to: `hosts`, `streams, datagrams`.
            #[must_use]
            pub const fn applies_to(&self) -> &'static str {
                match self {
                    $(Self::$($fault)* => $place,)*
                }
            }
        }

        #[expect(unreachable_patterns, reason = "a synonym's row comes after the one that prints")]
        impl fmt::Display for Fault {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$($fault)* => {
                        $(let $word = written::$word($word);)*
                        write!(f, $text)
                    })*
                }
            }
        }
    };
}
fault_table!(faults);

/// The words of faults as they print: most as they are.
mod written {
    pub(super) use std::convert::{
        identity as who, identity as net, identity as ways, identity as span, identity as rate,
        identity as down, identity as up, identity as weather, identity as from, identity as to,
        identity as address, identity as base, identity as status, identity as size,
    };

    pub(super) fn switch(on: &bool) -> &'static str {
        if *on { "on" } else { "off" }
    }

    pub(super) fn event(event: &Option<String>) -> &str {
        event.as_deref().unwrap_or(super::ANY_EVENT)
    }

    pub(super) fn bits(bits: &Option<u8>) -> String {
        bits.map_or_else(String::new, |bits| format!("/{bits}"))
    }

    pub(super) fn script(name: &Option<String>) -> String {
        name.as_ref().map_or_else(String::new, |name| format!(" {name}"))
    }
}

/// The first word of a text.
pub(crate) const fn verb(text: &'static str) -> &'static str {
    let mut end = 0;
    while end < text.len() && text.as_bytes()[end] != b' ' {
        end += 1;
    }
    text.split_at(end).0
}

impl CutScope {
    /// Every (from, to) it stands for.
    #[must_use]
    pub fn pairs(&self) -> Vec<(HostId, HostId)> {
        match self {
            Self::OneWay(from, to) => vec![(*from, *to)],
            Self::Between(one, other) => vec![(*one, *other), (*other, *one)],
            Self::Sides(sides) => {
                let mut pairs = Vec::new();
                for (at, side) in sides.iter().enumerate() {
                    let others = sides.iter().enumerate().filter(|(other, _)| *other != at);
                    for (_, other) in others {
                        pairs.extend(side.iter().flat_map(|&from| other.iter().map(move |&to| (from, to))));
                    }
                }
                pairs
            }
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(host) => write!(f, "{host}"),
            Self::All => f.write_str("all"),
        }
    }
}

impl fmt::Display for AddressRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Given(address) => write!(f, "{address}"),
            Self::Watched(number) => write!(f, "{WATCHED}{number}"),
        }
    }
}

impl fmt::Display for CutScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OneWay(from, to) => write!(f, "{from} -> {to}"),
            Self::Between(one, other) => write!(f, "{one} <-> {other}"),
            Self::Sides(sides) => {
                let side =
                    |hosts: &Vec<HostId>| hosts.iter().map(HostId::to_string).collect::<Vec<_>>().join(" ");
                f.write_str(&sides.iter().map(side).collect::<Vec<_>>().join(" | "))
            }
        }
    }
}
