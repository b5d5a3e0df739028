//! What keeps addresses off the network after their lease has ended, whether the daemon runs or not.
//!
//! This file chooses between the two means: [`guard`] is a process that removes the addresses, and `packet_fence` has the
//! kernel drop their packets.

pub mod guard;
pub(crate) mod guard_instructions;
pub(crate) mod guard_supervisor;
pub(super) mod orphaned_guards;
pub(crate) mod packet_fence;
pub(super) mod unix_sockets;

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;

use nix::errno::Errno;
use standin_core::time::{Duration, Instant};
use standin_leases::timing::Timing;

use self::packet_fence::{Owner, PacketFence, Started, inspect};
use crate::clock::Clock;
use crate::net::{Lifetime, Net};
use crate::os::startup_error::{StartupError, system};

/// What keeps addresses off the network after a lease has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Fence {
    /// The kernel drops their packets, even if all processes hang; falls back to `guard` on kernels without support
    Packets,
    /// The guard process removes them
    Guard,
    /// They also expire in the kernel; a failover takes 3.2 s instead of 0.43 s by default, and all nodes need this setting
    Kernel,
}

impl Fence {
    /// As options have them, in the order of the variants.
    pub const NAMES: [&str; 3] = ["packets", "guard", "kernel"];

    /// Its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// What this host uses if `asked` for, by default packets, and public addresses may be on these interfaces; and why
    /// not packets, if they were wanted. Changes nothing.
    #[must_use]
    pub fn here(asked: Option<Self>, interfaces: &BTreeSet<String>) -> (Self, Option<String>) {
        match asked {
            None | Some(Self::Packets) => match inspect(interfaces) {
                Ok(()) => (Self::Packets, None),
                Err(why) => (Self::Guard, Some(why)),
            },
            Some(other) => (other, None),
        }
    }
}

/// How long leases last, and what fences an address once its lease has ended. By default that is the packet fence where the
/// kernel supports it, and otherwise the guard process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseOptions {
    /// Without what the fence adds.
    pub timing: Timing,
    /// Which one is asked for.
    pub fence: Option<Fence>,
}

/// Attaches the packet fence, closed. Only the `owner` of this network's addresses can.
pub(crate) fn attach(owner: Option<&Owner>, interfaces: &BTreeSet<String>) -> io::Result<Started> {
    match owner {
        Some(_) => PacketFence::start(interfaces),
        None => Err(io::Error::other("another daemon has addresses in this network")),
    }
}

/// Removes the packet fence that a killed daemon left, and the addresses behind it before.
///
/// # Errors
/// If a daemon runs here, or the kernel refuses.
pub fn clear() -> Result<(), StartupError> {
    match Owner::claim().map_err(system("cannot remove the packet fence"))? {
        Some(_) => Ok(()),
        None => Err(StartupError::config(
            "a daemon runs here: stop it first, and it removes its packet fence".into(),
        )),
    }
}

/// Moves the packet fence's deadline with the lease.
#[derive(Debug)]
pub(crate) struct Deadline {
    pub(crate) fence: PacketFence,
    clock: Clock,
    /// What the fence was last told.
    end: Option<Instant>,
    /// What this host still has from an earlier lease.
    blocked: BTreeSet<IpAddr>,
    /// Whether the last [`set`](Self::set) has failed, and the last [`hold`](Self::hold).
    is_stuck: bool,
    is_incomplete: bool,
    /// The addresses of that call.
    public: Vec<IpAddr>,
}

impl Deadline {
    pub(crate) fn new(fence: PacketFence, clock: Clock) -> Self {
        Self {
            fence,
            clock,
            end: None,
            blocked: BTreeSet::new(),
            is_stuck: false,
            is_incomplete: false,
            public: Vec::new(),
        }
    }

    /// The machine has had an input. The fence is open until its lease ends. What this host still has from a lease
    /// before that one stays shut until it is gone: another may serve it by now.
    pub(crate) fn follow(
        &mut self,
        end: Option<Instant>,
        unwanted: impl FnOnce() -> BTreeSet<IpAddr>,
        is_unwanted: impl Fn(IpAddr) -> bool,
    ) {
        let opens = end != self.end && self.end.is_none_or(|end| self.clock.now() >= end);
        let blocked = match end {
            Some(Instant::NEVER) => BTreeSet::new(),
            _ if opens => unwanted(),
            _ => self.blocked.iter().copied().filter(|one| is_unwanted(*one)).collect(),
        };
        self.set(end, Some(blocked));
        if self.fence.audit().is_err() || self.is_incomplete {
            let public = std::mem::take(&mut self.public);
            // It logs a failure.
            let _ = self.hold(&public);
        }
    }

    /// Opens the fence until `end`, except for the addresses that are `blocked` (`None`: the same as before). If the kernel
    /// refuses, the fence is closed, and the next call tries again.
    pub(crate) fn set(&mut self, end: Option<Instant>, blocked: Option<BTreeSet<IpAddr>>) {
        let mut moved = Ok(());
        let has_changed =
            blocked.is_some_and(|new| std::mem::replace(&mut self.blocked, new) != self.blocked);
        if has_changed || self.is_stuck {
            moved = self.fence.mark(&self.blocked);
        }
        if end != self.end || self.is_stuck {
            let deadline = end.map(|end| self.clock.kernel_deadline(end));
            moved = moved.and_then(|()| self.fence.open_until(deadline));
            self.end = end;
        }
        let was_stuck = std::mem::replace(&mut self.is_stuck, moved.is_err());
        if let Err(errno) = moved {
            // This needs no memory.
            let _ = self.fence.open_until(None);
            if !was_stuck {
                tracing::error!("the packet fence does not move: {}", errno.desc());
            }
        }
    }

    /// Blocks more addresses. After a failure, the caller has to [`set`](Self::set) all.
    pub(crate) fn block(&mut self, addresses: Vec<IpAddr>) -> Result<(), Errno> {
        for address in addresses {
            self.fence.mark_one(address)?;
            self.blocked.insert(address);
        }
        Ok(())
    }

    /// Stops blocking these addresses, at a cost that does not depend on how many others are blocked. If the kernel
    /// refuses, [`set`](Self::set) has to be given all blocked addresses.
    pub(crate) fn unblock(&mut self, addresses: Vec<IpAddr>) -> Result<(), Errno> {
        for address in addresses {
            self.fence.unmark(address)?;
            self.blocked.remove(&address);
        }
        Ok(())
    }

    /// The public addresses have changed. Fails, and logs that once, unless all are behind the fence.
    pub(crate) fn hold(&mut self, public: &[IpAddr]) -> Result<(), String> {
        self.public = public.to_vec();
        let held = self.fence.hold(public.iter().copied().collect());
        let was_incomplete = std::mem::replace(&mut self.is_incomplete, held.is_err());
        held.map_err(|errno| {
            format!("not all public addresses are behind the packet fence: {}", errno.desc())
        })
        .inspect_err(|why| {
            if !was_incomplete {
                tracing::error!("{why}");
            }
        })
    }
}

/// Lifetimes are renewed this often: the kernel may remove an address after 0.75 s.
const RENEW_EVERY: Duration = Duration::from_millis(150);

/// The kernel fence: renews the lifetimes of addresses while there is a lease.
#[derive(Debug)]
pub(crate) struct Lifetimes {
    net: Net,
    pub(crate) clock: Clock,
    renewed: Option<Instant>,
}

impl Lifetimes {
    pub(crate) const fn new(net: Net, clock: Clock) -> Self {
        Self { net, clock, renewed: None }
    }

    /// The lease now lasts until `end`: extends the lifetimes of the `assigned` addresses. If it has no end, the `held`
    /// addresses become permanent.
    pub(crate) fn renew(
        &mut self,
        end: Instant,
        assigned: impl FnOnce() -> BTreeSet<IpAddr>,
        held: impl FnOnce() -> BTreeSet<IpAddr>,
    ) {
        if end == Instant::NEVER {
            return self.net.renew(held(), Lifetime::Permanent, || true);
        }
        let (clock, now) = (self.clock, self.clock.now());
        if now < end && self.renewed.is_none_or(|renewed| now.since(renewed) >= RENEW_EVERY) {
            self.renewed = Some(now);
            self.net.renew(assigned(), Lifetime::Expiring, move || clock.now() < end);
        }
    }
}
