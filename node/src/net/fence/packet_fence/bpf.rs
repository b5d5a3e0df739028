//! The system call `bpf`: maps, programs for traffic control, and their attachment by tcx.

use std::ffi::{CStr, c_int};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd as _, OwnedFd};

use nix::errno::Errno;
use nix::libc;

use super::program::Direction;

/// Commands (`enum bpf_cmd`).
const MAP_CREATE: c_int = 0;
const MAP_LOOKUP_ELEM: c_int = 1;
const MAP_UPDATE_ELEM: c_int = 2;
const MAP_DELETE_ELEM: c_int = 3;
const MAP_GET_NEXT_KEY: c_int = 4;
const PROG_LOAD: c_int = 5;
const PROG_ATTACH: c_int = 8;
const PROG_DETACH: c_int = 9;
const PROG_TEST_RUN: c_int = 10;
const PROG_GET_FD_BY_ID: c_int = 13;
const MAP_GET_FD_BY_ID: c_int = 14;
const OBJ_GET_INFO_BY_FD: c_int = 15;
const PROG_QUERY: c_int = 16;

const MAP_TYPE_HASH: u32 = 1;
const MAP_TYPE_ARRAY: u32 = 2;
/// Entries take memory only once they are there.
const NO_PREALLOC: u32 = 1;
const PROG_TYPE_SCHED_CLS: u32 = 3;
/// Without a program to refer to: before all others.
const BEFORE: u32 = 1 << 3;

/// How many programs tcx runs in one direction of an interface.
pub(super) const TCX_PROGRAMS_MAX: usize = 63;

/// Some of the kernel's helpers want a program that the GPL allows to be linked.
const LICENCE: &CStr = c"Dual MIT/GPL";

/// The verifier's complaint; longer ones are cut.
const COMPLAINT_BYTES: usize = 64 * 1024;

/// A name as the kernel keeps it: at most 15 letters, digits, `_` and `.`.
type Name = [u8; 16];

const fn name(text: &str) -> Name {
    let (mut name, text) = ([0; 16], text.as_bytes());
    name.split_at_mut(text.len()).0.copy_from_slice(text);
    name
}

/// A pointer in the attributes of a command: 64 bits wide on every architecture.
fn address<T>(pointer: *const T) -> u64 {
    pointer.expose_provenance() as u64
}

/// # Safety
/// What the attributes point at has to be as the command wants it, until this returns.
unsafe fn bpf<T>(command: c_int, attributes: &mut T) -> Result<c_int, Errno> {
    // SAFETY: the attributes are as long as it is said, and the rest is promised.
    let result = unsafe { libc::syscall(libc::SYS_bpf, command, &raw mut *attributes, size_of::<T>()) };
    Errno::result(result).map(|value| value as c_int)
}

/// The system call, for commands that open something.
///
/// # Safety
/// As [`bpf`].
unsafe fn open<T>(command: c_int, attributes: &mut T) -> Result<OwnedFd, Errno> {
    // SAFETY: it is promised, and the kernel gives a descriptor of our own, closed at `exec`.
    unsafe { Ok(OwnedFd::from_raw_fd(bpf(command, attributes)?)) }
}

/// A table that programs and we share: keys of `K` bytes, values of `V`.
#[derive(Debug)]
pub(super) struct Map<const K: usize, const V: usize>(OwnedFd);

/// What the commands for entries want.
#[repr(C)]
struct Entry {
    map: c_int,
    _pad: u32,
    key: u64,
    /// Or where the next key goes.
    value: u64,
    flags: u64,
}

impl<const K: usize, const V: usize> Map<K, V> {
    fn create(kind: u32, entries: u32, flags: u32, called: &str) -> Result<Self, Errno> {
        #[repr(C)]
        struct Attributes(u32, u32, u32, u32, u32, [u32; 2], Name);
        let mut wanted = Attributes(kind, K as u32, V as u32, entries, flags, [0; 2], name(called));
        // SAFETY: they point at nothing.
        unsafe { open(MAP_CREATE, &mut wanted) }.map(Self)
    }

    /// An open map; `EMSGSIZE` if it is of another kind, or has other sizes.
    pub(super) fn of(map: OwnedFd) -> Result<Self, Errno> {
        // `struct bpf_map_info`: kind, number, key size, value size.
        let mut found = [0_u32; 4];
        // SAFETY: it points at nothing.
        unsafe { info(&map, &mut found)? };
        let fits = matches!(found[0], MAP_TYPE_HASH | MAP_TYPE_ARRAY) && found[2..] == [K as u32, V as u32];
        fits.then_some(Self(map)).ok_or(Errno::EMSGSIZE)
    }

    /// A map with room for so many entries.
    pub(super) fn hash(entries: u32, name: &str) -> Result<Self, Errno> {
        Self::create(MAP_TYPE_HASH, entries, NO_PREALLOC, name)
    }

    fn entry(&self, key: &[u8; K], value: *const u8) -> Entry {
        Entry { map: self.0.as_raw_fd(), _pad: 0, key: address(key), value: address(value), flags: 0 }
    }

    /// Writes an entry, new or not. A hash map replaces it atomically. An array copies it in place, so a program may
    /// read one field from before the write and another from after it.
    pub(super) fn set(&self, key: &[u8; K], value: &[u8; V]) -> Result<(), Errno> {
        // SAFETY: both are as long as the map's.
        unsafe { bpf(MAP_UPDATE_ELEM, &mut self.entry(key, value.as_ptr())) }.map(drop)
    }

    /// The value of an entry; `ENOENT` if there is none.
    pub(super) fn get(&self, key: &[u8; K]) -> Result<[u8; V], Errno> {
        let mut value = [0; V];
        // SAFETY: both are as long as the map's.
        unsafe { bpf(MAP_LOOKUP_ELEM, &mut self.entry(key, value.as_mut_ptr())) }.map(|_| value)
    }

    pub(super) fn remove(&self, key: &[u8; K]) -> Result<(), Errno> {
        // SAFETY: the key is as long as the map's.
        unsafe { bpf(MAP_DELETE_ELEM, &mut self.entry(key, std::ptr::null())) }.map(drop)
    }

    /// All keys, while no other process changes them.
    pub(super) fn keys(&self) -> Result<Vec<[u8; K]>, Errno> {
        let mut keys: Vec<[u8; K]> = Vec::new();
        loop {
            let mut next = [0; K];
            let mut entry = self.entry(&[0; K], next.as_mut_ptr());
            entry.key = keys.last().map_or(0, |key| address(key));
            // SAFETY: both are as long as the map's keys; without one it gives the first.
            match unsafe { bpf(MAP_GET_NEXT_KEY, &mut entry) } {
                Ok(_) => keys.push(next),
                Err(Errno::ENOENT) => return Ok(keys),
                Err(errno) => return Err(errno),
            }
        }
    }

    pub(super) fn descriptor(&self) -> BorrowedFd<'_> {
        use std::os::fd::AsFd as _;
        self.0.as_fd()
    }
}

impl<const V: usize> Map<4, V> {
    /// A map with a single entry, of zeros.
    pub(super) fn single(name: &str) -> Result<Self, Errno> {
        Self::create(MAP_TYPE_ARRAY, 1, 0, name)
    }
}

/// Loads a program for traffic control.
///
/// # Errors
/// The kernel's word, with the verifier's last lines if it refuses the program.
pub(super) fn load(code: &[u64], called: &str) -> io::Result<Program> {
    #[repr(C)]
    struct Attributes {
        kind: u32,
        count: u32,
        code: u64,
        licence: u64,
        log_level: u32,
        log_size: u32,
        log: u64,
        kernel_version: u32,
        flags: u32,
        name: Name,
    }
    let mut wanted = Attributes {
        kind: PROG_TYPE_SCHED_CLS,
        count: code.len() as u32,
        code: address(code.as_ptr()),
        licence: address(LICENCE.as_ptr()),
        log_level: 0,
        log_size: 0,
        log: 0,
        kernel_version: 0,
        flags: 0,
        name: name(called),
    };
    // SAFETY: code and licence live on, and the lengths are theirs.
    let first = match unsafe { open(PROG_LOAD, &mut wanted) } {
        Err(errno @ (Errno::EINVAL | Errno::EACCES)) => errno,
        other => return Ok(Program::of(other?)?),
    };
    // Asked for only now: a log that does not fit makes a good program fail.
    let mut log = vec![0_u8; COMPLAINT_BYTES];
    (wanted.log_level, wanted.log_size, wanted.log) = (1, COMPLAINT_BYTES as u32, address(log.as_mut_ptr()));
    // SAFETY: the same, and the log is as long as it is said.
    let _ = unsafe { open(PROG_LOAD, &mut wanted) };
    let log = String::from_utf8_lossy(&log);
    let lines: Vec<&str> = log.trim_end_matches('\0').lines().collect();
    let last = lines[lines.len().saturating_sub(3)..].join("; ");
    Err(io::Error::new(io::Error::from(first).kind(), format!("{}: {last}", first.desc())))
}

/// A program in the kernel.
#[derive(Debug)]
pub(super) struct Program {
    descriptor: OwnedFd,
    /// The kernel's number for it.
    pub(super) id: u32,
    name: Name,
    /// The numbers of its first maps.
    maps: Vec<u32>,
}

impl Program {
    /// The program with this number, whichever process has loaded it. Needs `CAP_SYS_ADMIN`.
    pub(super) fn by_id(id: u32) -> Result<Self, Errno> {
        Self::of(by_id(PROG_GET_FD_BY_ID, id)?)
    }

    pub(super) fn of(descriptor: OwnedFd) -> Result<Self, Errno> {
        /// `struct bpf_prog_info`, as far as it matters.
        #[derive(Default)]
        #[repr(C)]
        struct Info {
            _kind: u32,
            id: u32,
            _unused: [u32; 11],
            map_count: u32,
            map_ids: u64,
            name: Name,
        }
        let mut maps = vec![0_u32; 8];
        let mut found =
            Info { map_count: maps.len() as u32, map_ids: address(maps.as_mut_ptr()), ..Info::default() };
        // SAFETY: it has room for as many numbers as it says.
        unsafe { info(&descriptor, &mut found)? };
        maps.truncate(found.map_count as usize);
        Ok(Self { descriptor, id: found.id, name: found.name, maps })
    }

    pub(super) fn is_called(&self, called: &str) -> bool {
        self.name == name(called)
    }

    pub(super) fn descriptor(&self) -> c_int {
        self.descriptor.as_raw_fd()
    }

    /// Its maps with keys of `K` bytes and values of `V`. Needs `CAP_SYS_ADMIN`.
    pub(super) fn maps<const K: usize, const V: usize>(&self) -> Result<Vec<Map<K, V>>, Errno> {
        let mut maps = Vec::new();
        for id in &self.maps {
            match Map::of(by_id(MAP_GET_FD_BY_ID, *id)?) {
                Err(Errno::EMSGSIZE) => {}
                map => maps.push(map?),
            }
        }
        Ok(maps)
    }

    /// Runs it once, on a frame of zeros.
    pub(super) fn run(&self) -> Result<(), Errno> {
        /// The program, its verdict, the sizes of input and output, the input, and fields that stay zero.
        #[repr(C)]
        struct Attributes(c_int, u32, u32, u32, u64, [u64; 7]);
        let frame = [0_u8; 64];
        let mut wanted =
            Attributes(self.descriptor(), 0, frame.len() as u32, 0, address(frame.as_ptr()), [0; 7]);
        // SAFETY: the frame is as long as it is said.
        unsafe { bpf(PROG_TEST_RUN, &mut wanted) }.map(drop)
    }

    /// Has tcx run it before all other programs. Unlike a BPF link, this outlives the process.
    pub(super) fn attach_first(&self, interface: u32, direction: Direction) -> Result<(), Errno> {
        self.change_tcx(PROG_ATTACH, interface, direction, BEFORE)
    }

    /// Undoes [`attach_first`](Self::attach_first).
    pub(super) fn detach(&self, interface: u32, direction: Direction) -> Result<(), Errno> {
        self.change_tcx(PROG_DETACH, interface, direction, 0)
    }

    fn change_tcx(
        &self,
        command: c_int,
        interface: u32,
        direction: Direction,
        flags: u32,
    ) -> Result<(), Errno> {
        let mut wanted = [interface, self.descriptor().cast_unsigned(), attach_type(direction), flags];
        // SAFETY: they point at nothing.
        unsafe { bpf(command, &mut wanted) }.map(drop)
    }
}

/// The numbers of the programs that tcx runs on an interface, in their order. `EINVAL` before Linux 6.6.
pub(super) fn tcx_programs(interface: u32, direction: Direction) -> Result<Vec<u32>, Errno> {
    #[derive(Default)]
    #[repr(C)]
    struct Attributes {
        interface: u32,
        attach_type: u32,
        _flags: [u32; 2],
        ids: u64,
        count: u32,
        /// The kernel writes a revision to the end, however short the attributes are said to be.
        _rest: [u32; 9],
    }
    let mut ids = vec![0_u32; TCX_PROGRAMS_MAX];
    let mut wanted = Attributes {
        interface,
        attach_type: attach_type(direction),
        ids: address(ids.as_mut_ptr()),
        count: ids.len() as u32,
        ..Attributes::default()
    };
    // SAFETY: it has room for as many numbers as it says.
    match unsafe { bpf(PROG_QUERY, &mut wanted) } {
        // With `ENOSPC` these are the first ones.
        Ok(_) | Err(Errno::ENOSPC) => ids.truncate(wanted.count as usize),
        Err(errno) => return Err(errno),
    }
    Ok(ids)
}

/// `enum bpf_attach_type`.
const fn attach_type(direction: Direction) -> u32 {
    match direction {
        Direction::In => 46,
        Direction::Out => 47,
    }
}

fn by_id(command: c_int, id: u32) -> Result<OwnedFd, Errno> {
    // SAFETY: a number, and two fields that are zero.
    unsafe { open(command, &mut [id, 0, 0]) }
}

/// # Safety
/// What `into` points at has to be as it says.
unsafe fn info<T>(of: &OwnedFd, into: &mut T) -> Result<(), Errno> {
    #[repr(C)]
    struct Attributes(c_int, u32, u64);
    let mut wanted = Attributes(of.as_raw_fd(), size_of::<T>() as u32, address(&raw mut *into));
    // SAFETY: it is as long as it is said, and the rest is promised.
    unsafe { bpf(OBJ_GET_INFO_BY_FD, &mut wanted) }.map(drop)
}
