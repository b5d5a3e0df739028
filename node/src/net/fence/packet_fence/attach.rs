//! Keeps the two programs first on one interface, by either of the kernel's hooks. Only what is read back counts.

use std::collections::BTreeMap;
use std::{fmt, io};

use nix::errno::Errno;

use super::Maps;
use super::bpf::{self, Program, TCX_PROGRAMS_MAX};
use super::cls_bpf::{self, HANDLE};
use super::program::{self, Direction};
use crate::net::netlink::Netlink;

/// The index of the loopback interface, in every network namespace.
pub(super) const LOOPBACK: u32 = 1;

/// How programs get to see an interface's packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) enum Hook {
    /// Needs no qdisc, and runs before all filters. Linux 6.6.
    Tcx,
    /// A filter in a `clsact` qdisc.
    ClsBpf,
}

impl Hook {
    /// The better one that this kernel has.
    pub(super) fn of_this_kernel() -> Self {
        if bpf::tcx_programs(LOOPBACK, Direction::In).is_ok() { Self::Tcx } else { Self::ClsBpf }
    }
}

/// Why an interface is not fenced.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Failure {
    Kernel(Errno),
    /// The kernel does not know the kind of qdisc or filter.
    NoModule,
    /// What another program has done.
    Obstacle(String),
}

impl Failure {
    fn of_filter(errno: Errno) -> Self {
        if matches!(errno, Errno::ENOENT | Errno::EOPNOTSUPP) { Self::NoModule } else { Self::Kernel(errno) }
    }
}

impl From<Errno> for Failure {
    fn from(errno: Errno) -> Self {
        Self::Kernel(errno)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kernel(errno) => write!(f, "the kernel refuses the program: {}", errno.desc()),
            Self::NoModule => f.write_str("the kernel needs the modules `sch_ingress` and `cls_bpf`"),
            Self::Obstacle(what) => f.write_str(what),
        }
    }
}

/// The fence's programs.
#[derive(Debug)]
pub(super) struct Programs {
    pub(super) hook: Hook,
    /// Two copies for each direction. A program cannot be moved or attached twice, so the other copy is attached in front
    /// before the displaced one is detached.
    pub(super) copies: [[Program; 2]; 2],
}

impl Programs {
    pub(super) fn load(hook: Hook, maps: &Maps) -> io::Result<Self> {
        let load = |direction: Direction| {
            let code = program::fence(direction, maps.state.descriptor(), maps.addresses.descriptor());
            io::Result::Ok([
                bpf::load(&code, direction.program_name())?,
                bpf::load(&code, direction.program_name())?,
            ])
        };
        Ok(Self { hook, copies: [load(Direction::In)?, load(Direction::Out)?] })
    }

    /// Whether both programs are attached, and run before all others.
    pub(super) fn run_first(&self, netlink: &mut Netlink, interface: u32) -> Result<bool, Errno> {
        let mut is_first =
            |direction| Ok(matches!(self.order(netlink, interface, direction)?[..], [Some(_), ..]));
        Ok(is_first(Direction::In)? && is_first(Direction::Out)?)
    }

    /// Fails if it can be seen that [`put_first`](Self::put_first) would. Changes nothing.
    pub(super) fn check_room(&self, netlink: &mut Netlink, interface: u32) -> Result<(), Failure> {
        if self.hook == Hook::ClsBpf {
            return cls_bpf::obstacle(netlink, interface)?
                .map_or(Ok(()), |what| Err(Failure::Obstacle(what)));
        }
        for direction in Direction::BOTH {
            let order = self.order(netlink, interface, direction)?;
            if order.len() >= TCX_PROGRAMS_MAX && order[0].is_none() {
                return Err(Failure::Obstacle("tcx has no room for another program".to_owned()));
            }
        }
        Ok(())
    }

    /// Makes both programs [run first](Self::run_first). Sets `added_qdisc` if that takes a new qdisc.
    pub(super) fn put_first(
        &self,
        netlink: &mut Netlink,
        interface: u32,
        added_qdisc: &mut bool,
    ) -> Result<(), Failure> {
        self.check_room(netlink, interface)?;
        *added_qdisc |= self.hook == Hook::ClsBpf
            && cls_bpf::add_qdisc(netlink, interface).map_err(Failure::of_filter)?;
        // Outgoing packets matter more.
        for direction in [Direction::Out, Direction::In] {
            let order = self.order(netlink, interface, direction)?;
            if matches!(order[..], [Some(_), ..]) {
                continue;
            }
            let mut attached = order.into_iter().flatten();
            let displaced = attached.next();
            attached.try_for_each(|spare| self.detach_copy(netlink, interface, direction, spare))?;
            let copy = displaced.map_or(0, |displaced| 1 - displaced);
            let program = &self.copies[direction as usize][copy];
            match self.hook {
                Hook::Tcx => program.attach_first(interface, direction)?,
                Hook::ClsBpf => {
                    cls_bpf::attach(netlink, (interface, direction), HANDLE + copy as u32, program)
                        .map_err(Failure::of_filter)?;
                }
            }
            displaced
                .map_or(Ok(()), |displaced| self.detach_copy(netlink, interface, direction, displaced))?;
        }
        match self.run_first(netlink, interface)? {
            true => Ok(()),
            false => Err(Failure::Obstacle("another program runs before the fence".to_owned())),
        }
    }

    /// Removes the programs from an interface, and its qdisc if that was `added_qdisc`.
    pub(super) fn detach(
        &self,
        netlink: &mut Netlink,
        interface: u32,
        added_qdisc: bool,
    ) -> Result<(), Errno> {
        for direction in Direction::BOTH {
            for copy in self.order(netlink, interface, direction)?.into_iter().flatten() {
                self.detach_copy(netlink, interface, direction, copy)?;
            }
        }
        if added_qdisc { cls_bpf::remove_empty_qdisc(netlink, interface) } else { Ok(()) }
    }

    fn detach_copy(
        &self,
        netlink: &mut Netlink,
        interface: u32,
        direction: Direction,
        copy: usize,
    ) -> Result<(), Errno> {
        match self.hook {
            Hook::Tcx => self.copies[direction as usize][copy].detach(interface, direction),
            Hook::ClsBpf => cls_bpf::detach(netlink, (interface, direction), HANDLE + copy as u32),
        }
    }

    /// What runs in a direction, in order: one of the two copies, or something else.
    fn order(
        &self,
        netlink: &mut Netlink,
        interface: u32,
        direction: Direction,
    ) -> Result<Vec<Option<usize>>, Errno> {
        let copy = |id: u32| self.copies[direction as usize].iter().position(|program| program.id == id);
        Ok(match self.hook {
            Hook::Tcx => bpf::tcx_programs(interface, direction)?.into_iter().map(copy).collect(),
            Hook::ClsBpf => {
                let all = cls_bpf::filters(netlink, interface, direction)?.into_iter();
                let running = all.filter(|filter| filter.handle != 0 && filter.is_in_first_chain);
                running.map(|filter| filter.fence.and_then(copy)).collect()
            }
        })
    }
}

/// The fence programs that a killed daemon has left, by either hook and of any release.
#[derive(Debug, Default)]
pub(super) struct Leftovers {
    /// By their numbers.
    pub(super) programs: BTreeMap<u32, Program>,
    /// Where tcx runs which of them.
    tcx: Vec<(u32, Direction, u32)>,
    /// Where they are filters, with which handle.
    filters: Vec<(u32, Direction, u32)>,
}

impl Leftovers {
    /// Adds those of an interface.
    pub(super) fn search(&mut self, netlink: &mut Netlink, interface: u32) -> Result<(), Errno> {
        for direction in Direction::BOTH {
            // A kernel without tcx has none, and a process that may not open programs cannot have attached one.
            for id in bpf::tcx_programs(interface, direction).unwrap_or_default() {
                if let Some(program) =
                    Program::by_id(id).ok().filter(|it| it.is_called(direction.program_name()))
                {
                    self.programs.insert(id, program);
                    self.tcx.push((interface, direction, id));
                }
            }
            // Nor does a kernel without traffic control have filters.
            for filter in cls_bpf::filters(netlink, interface, direction).unwrap_or_default() {
                if let Some(id) = filter.fence {
                    self.programs.insert(id, Program::by_id(id)?);
                    self.filters.push((interface, direction, filter.handle));
                }
            }
        }
        Ok(())
    }

    /// Detaches them all, and removes the qdiscs that held nothing else.
    pub(super) fn remove(self, netlink: &mut Netlink) -> Result<(), Errno> {
        for (interface, direction, id) in self.tcx {
            match self.programs[&id].detach(interface, direction) {
                Ok(()) | Err(Errno::ENODEV | Errno::ENOENT) => {}
                Err(errno) => return Err(errno),
            }
        }
        for (interface, direction, handle) in self.filters {
            cls_bpf::detach(netlink, (interface, direction), handle)?;
            cls_bpf::remove_empty_qdisc(netlink, interface)?;
        }
        Ok(())
    }
}
