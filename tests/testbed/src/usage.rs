//! What a node's processes take of the machine, read from outside: no program is started for it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::time::Duration;

use nix::libc;
use nix::net::if_::if_nametoindex;
use nix::time::ClockId;
use nix::unistd::Pid;

use crate::testbed::Testbed;
use crate::{Error, Network, Result};

/// What Linux counts the time of ended processes in.
const TICK: Duration = Duration::from_millis(10);

const PAGE_BYTES: u64 = 4096;

/// What all processes of a node take together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Processor time, with that of ended processes whose parent lives.
    pub processor: Duration,
    /// Resident memory.
    pub resident_bytes: u64,
}

impl Testbed {
    /// What a node's processes have taken so far; without power, nothing.
    ///
    /// # Errors
    ///
    /// No such node, or `/proc` cannot be read.
    pub fn usage(&self, node: usize) -> Result<Usage> {
        let mut usage = Usage::default();
        // A process that has ended meanwhile is left out.
        for found in self.processes(node)?.into_iter().filter_map(of_process) {
            usage.processor += found.processor;
            usage.resident_bytes += found.resident_bytes;
        }
        Ok(usage)
    }

    /// The memory of all processes of a node, with the recorder's whole ring and without the C library, which any host has
    /// loaded. Each page counts once and in full, even if other nodes share it.
    ///
    /// # Errors
    ///
    /// No such node, or `/proc` cannot be read.
    pub fn memory_bytes(&self, node: usize) -> Result<u64> {
        let (mut frames, mut ring) = (BTreeSet::new(), 0);
        for pid in self.processes(node)? {
            frames.extend(
                page_frames(pid).ok_or_else(|| Error::new(format!("cannot read /proc/{pid}/pagemap")))?,
            );
            let files = fs::read_dir(format!("/proc/{pid}/fd"))
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.path());
            let rings =
                files.filter(|file| fs::read_link(file).is_ok_and(|path| is_ring(&path.to_string_lossy())));
            ring = rings.flat_map(fs::metadata).map(|file| file.len()).fold(ring, u64::max);
        }
        Ok(frames.len() as u64 * PAGE_BYTES + ring)
    }

    /// A node's processes as this process numbers them, except for the first, which only sleeps.
    ///
    /// # Errors
    ///
    /// No such node, or `/proc` cannot be read.
    pub fn processes(&self, node: usize) -> Result<Vec<u32>> {
        let Some(pid1) = self.node(node)?.pid1 else { return Ok(Vec::new()) };
        let space = |pid: u32| fs::read_link(PathBuf::from(format!("/proc/{pid}/ns/pid"))).ok();
        let node_space = space(pid1);
        let all = fs::read_dir("/proc").map_err(|why| Error::new(format!("/proc: {why}")))?;
        let pids = all.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        Ok(pids.filter(|&pid| pid != pid1 && node_space.is_some() && space(pid) == node_space).collect())
    }

    /// How many programs tcx runs on a node's interface, inbound and outbound. `None` without the interface, or before
    /// Linux 6.6.
    ///
    /// # Errors
    ///
    /// No such node, or it has no power.
    pub fn tcx_programs(&self, node: usize, network: Network) -> Result<Option<[usize; 2]>> {
        const PROG_QUERY: u32 = 16;
        const INGRESS: u32 = 46;
        const EGRESS: u32 = 47;
        const COUNT: usize = 6;
        let count = |direction| {
            let mut query = [0_u32; 32];
            query[..2].copy_from_slice(&[if_nametoindex(network.interface()).ok()?, direction]);
            // SAFETY: the query has the stated size, and contains no pointer.
            let result =
                unsafe { libc::syscall(libc::SYS_bpf, PROG_QUERY, query.as_mut_ptr(), size_of_val(&query)) };
            (result == 0).then_some(query[COUNT] as usize)
        };
        self.inside(node, || Some([count(INGRESS)?, count(EGRESS)?]))
    }
}

fn is_ring(path: &str) -> bool {
    path.trim_end_matches(" (deleted)").ends_with("recording")
}

/// The physical pages that a process has mapped, other than those of the ring and of the C library.
fn page_frames(pid: u32) -> Option<Vec<u64>> {
    const PRESENT: u64 = 1 << 63;
    const FRAME: u64 = (1 << 55) - 1;
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).ok()?;
    let (table, mut frames) = (File::open(format!("/proc/{pid}/pagemap")).ok()?, Vec::new());
    for line in maps
        .lines()
        .filter(|line| !is_ring(line) && !line.contains("/libc.so") && !line.ends_with("[vsyscall]"))
    {
        let mut pages =
            line.split(['-', ' ']).map(|hex| Some(u64::from_str_radix(hex, 16).ok()? / PAGE_BYTES));
        let (start, end) = (pages.next()??, pages.next()??);
        let mut entries = vec![[0; 8]; (end - start) as usize];
        table.read_exact_at(entries.as_flattened_mut(), start * 8).ok()?;
        frames.extend(
            entries
                .into_iter()
                .map(u64::from_ne_bytes)
                .filter(|entry| entry & PRESENT != 0)
                .map(|entry| entry & FRAME),
        );
    }
    // Without privileges every frame reads as 0.
    frames.iter().any(|frame| *frame != 0).then_some(frames)
}

fn of_process(pid: u32) -> Option<Usage> {
    let own = ClockId::pid_cpu_clock_id(Pid::from_raw(pid.try_into().ok()?)).ok()?.now().ok()?;
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let (waited_ticks, resident_pages) = read_stat(&stat)?;
    Some(Usage {
        processor: Duration::from(own) + TICK * waited_ticks,
        resident_bytes: resident_pages * PAGE_BYTES,
    })
}

/// Ticks of the children that a process has waited for, and its resident pages: fields 16, 17 and 24. Its name,
/// field 2, may have blanks and brackets in it.
fn read_stat(stat: &str) -> Option<(u32, u64)> {
    let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
    let ticks = |at: usize| fields.get(at)?.parse::<u32>().ok();
    Some((ticks(13)? + ticks(14)?, fields.get(21)?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ended_children_and_memory_are_read_whatever_a_process_is_called() {
        let stat = "7 (a ) b) S 1 7 7 0 -1 0 0 0 0 0 11 12 13 14 20 0 1 0 100 4096 21 9 0\n";
        assert_eq!(read_stat(stat), Some((27, 21)));
        assert_eq!(read_stat("7 (a"), None);
    }

    #[test]
    fn a_process_that_computes_takes_time() {
        let usage = || of_process(std::process::id()).unwrap();
        let before = usage();
        assert!(before.resident_bytes > 100_000, "{before:?}");
        while usage().processor < before.processor + Duration::from_millis(20) {}
    }
}
