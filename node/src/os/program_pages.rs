//! Keeps the program's code and constants in memory. What runs for the first time during a failover must not have to come
//! from a disk that may hang.

use std::fs::{self, File};
use std::ops::Range;
use std::ptr::without_provenance_mut;

use elf::ElfStream;
use elf::endian::NativeEndian;
use nix::errno::Errno;
use nix::libc;
use nix::unistd::{SysconfVar, sysconf};

const PROGRAM: &str = "/proc/self/exe";

/// Only the loader and a panic read these sections.
const UNUSED: [&str; 4] = [".rela.dyn", ".gcc_except_table", ".eh_frame_hdr", ".eh_frame"];

/// Reads the program into locked memory, and gives back the pages of [`UNUSED`].
pub(super) fn lock() -> Result<(), Errno> {
    let (Ok(program), Ok(maps)) = (fs::read_link(PROGRAM), fs::read_to_string("/proc/self/maps")) else {
        return Ok(());
    };
    let mapping = |line: &str| {
        let fields: Vec<_> = line.strip_suffix(program.to_str()?)?.split(' ').collect();
        let [range, access, offset, ..] = fields[..] else { return None };
        let (start, end) = range.split_once('-').filter(|_| access.starts_with('r'))?;
        let [start, end, offset] = [start, end, offset].map(|hex| usize::from_str_radix(hex, 16).ok());
        Some((start?, end? - start?, offset?))
    };
    let unused = unused_pages().unwrap_or_default();
    for (start, length, offset) in maps.lines().filter_map(mapping) {
        // SAFETY: it changes no memory, and the kernel checks the range.
        Errno::result(unsafe { libc::mlock(without_provenance_mut(start), length) })?;
        // Afterwards, because the kernel also maps the neighbours of each page that it reads.
        for pages in unused.iter().filter(|pages| offset <= pages.start && pages.end <= offset + length) {
            let at = without_provenance_mut(start + (pages.start - offset));
            // SAFETY: these pages are never written, so an access reads the same bytes from the file again.
            unsafe {
                libc::munlock(at, pages.len());
                libc::madvise(at, pages.len(), libc::MADV_DONTNEED);
            }
        }
    }
    Ok(())
}

/// The whole pages within the read-only sections of [`UNUSED`], as positions in the file.
fn unused_pages() -> Option<Vec<Range<usize>>> {
    let page = sysconf(SysconfVar::PAGE_SIZE).ok()?? as usize;
    let mut file = ElfStream::<NativeEndian, _>::open_stream(File::open(PROGRAM).ok()?).ok()?;
    let pages = |name| {
        let section = *file.section_header_by_name(name).ok()??;
        let (start, end) = (section.sh_offset as usize, (section.sh_offset + section.sh_size) as usize);
        let pages = start.next_multiple_of(page)..end - end % page;
        (section.sh_flags & u64::from(elf::abi::SHF_WRITE) == 0 && !pages.is_empty()).then_some(pages)
    };
    Some(UNUSED.into_iter().filter_map(pages).collect())
}
