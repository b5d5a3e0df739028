//! The daemon's packet fence as its guard process sees it. The guard can read and close it, but never opens it.
//!
//! While addresses are kept after a lapse, the guard checks every 50 ms that the fence runs first on every interface,
//! and removes them at once if not.

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::os::fd::{OwnedFd, RawFd};

use nix::errno::Errno;
use nix::time::ClockId;
use serde::{Deserialize, Serialize};

use super::attach::{Hook, Programs};
use super::bpf::{Map, Program};
use super::interfaces::Interface;
use crate::clock;
use crate::net::addresses::link_scope::{is_among, scoped};
use crate::net::kernel_state::Kernel;

/// How another process finds a fence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FenceHandle {
    pub(super) hook: Hook,
    /// The daemon's descriptors of its two maps and four programs, to be sent while the fence exists. Opening them by
    /// their numbers would need `CAP_SYS_ADMIN`.
    pub(crate) descriptors: [RawFd; 6],
    /// How far the kernel's clock is ahead of boot time, in nanoseconds.
    pub(super) clock_offset: i64,
}

/// A fence that another process has attached.
#[derive(Debug)]
pub(crate) struct FenceView {
    programs: Programs,
    state: Map<4, 16>,
    addresses: Map<16, 1>,
    clock_offset: i64,
}

impl FenceView {
    /// `parts` are this process's copies of the handle's descriptors.
    pub(crate) fn open(
        FenceHandle { hook, clock_offset, .. }: FenceHandle,
        parts: &[OwnedFd],
    ) -> io::Result<Self> {
        let part = |at: usize| parts.get(at).ok_or(Errno::EBADF)?.try_clone();
        let program = |at| io::Result::Ok(Program::of(part(at)?)?);
        let programs = Programs { hook, copies: [[program(2)?, program(3)?], [program(4)?, program(5)?]] };
        Ok(Self { state: Map::of(part(0)?)?, addresses: Map::of(part(1)?)?, programs, clock_offset })
    }

    /// For how many more microseconds it lets packets pass.
    pub(crate) fn time_left(&self) -> Result<u64, Errno> {
        let deadline = self.deadline()?.saturating_add_signed(-self.clock_offset) / 1_000;
        Ok(deadline.saturating_sub(clock::read(ClockId::CLOCK_BOOTTIME)))
    }

    /// Closes it. True if the kernel then has it closed.
    pub(crate) fn close(&self) -> bool {
        self.state.set(&[0; 4], &[0; 16]).and_then(|()| self.deadline()) == Ok(0)
    }

    fn deadline(&self) -> Result<u64, Errno> {
        let state = self.state.get(&[0; 4])?;
        Ok(u64::from_ne_bytes(std::array::from_fn(|at| state[at])))
    }

    /// Whether no other host can reach any of these addresses while it is closed: this host has none of them, or the
    /// fence lists them and runs first on every interface that is up. That is more than the daemon demands, which attaches it to no
    /// tunnel, and before Linux 6.6 to no link of a container.
    pub(crate) fn covers(&self, kernel: &mut Kernel, addresses: &BTreeSet<IpAddr>) -> io::Result<bool> {
        kernel.refresh()?;
        let present = kernel.state.addresses.keys().filter(|key| is_among(addresses, key.0, key.1));
        let is_listed = |address| self.addresses.get(&super::key(address)).is_ok();
        if !present.clone().all(|key| is_listed(key.1) || is_listed(scoped(key.1, key.0))) {
            return Ok(false);
        }
        let holding: BTreeSet<u32> = present.map(|key| key.0).collect();
        if holding.is_empty() {
            return Ok(true);
        }
        for (index, interface) in Interface::all(&mut kernel.netlink)? {
            if !interface.link.loopback
                && (interface.may_answer() || holding.contains(&index))
                && !self.programs.run_first(&mut kernel.netlink, index)?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
