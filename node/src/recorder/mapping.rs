//! Creates the ring file, and writes records into it through a mapping.

use std::ffi::c_void;
use std::fs::{self, File};
use std::io;
use std::num::NonZeroUsize;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering, fence};

use nix::fcntl::{FallocateFlags, fallocate};
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use nix::sys::statvfs::statvfs;
use standin_core::machine::Level;
use standin_recording::record::Header;
use standin_recording::ring::{self, Content, Field, HEAD};

use super::archive::{CRASHED_RING, RING};
use super::truncation;

/// What the ring leaves free for the daemon's other files in the run directory.
const RESERVE: u64 = 1 << 20;

/// The head and the area of records.
#[derive(Debug)]
pub(super) struct Mapping {
    file: Arc<File>,
    base: NonNull<c_void>,
    capacity: usize,
    written: u64,
}

// SAFETY: the mapping belongs to this value alone, and to no thread.
unsafe impl Send for Mapping {}

impl Mapping {
    /// Replaces the ring in the run directory. Also returns the previous one, if its daemon has crashed.
    pub(super) fn create(run: &Path, size: u64, header: &Header) -> io::Result<(Self, Option<Content>)> {
        let (path, aside) = (run.join(RING), run.join(CRASHED_RING));
        let read = |path: &Path| File::open(path).and_then(|file| Content::read(&file)).ok();
        // It stays there until it is on disk, also through further restarts.
        match read(&path) {
            Some(previous) if !previous.ended => _ = fs::rename(&path, &aside),
            _ => _ = fs::remove_file(&path),
        }
        let crashed = read(&aside);
        let file = match in_run_directory(run, size) {
            Ok(file) => file,
            Err(error) => {
                let _ = fs::remove_file(&path);
                let level =
                    if error.kind() == io::ErrorKind::Unsupported { Level::Info } else { Level::Warn };
                let text = format!(
                    "{}: {error}; the recording will not outlive a crash of the daemon",
                    path.display()
                );
                super::LogEvent::InMemory { problem: error.to_string() }.log(level, &text);
                allocate(crate::os::syscalls::memory_file(c"standin-recording")?, size)?
            }
        };
        ring::initialise(&file, size, header)?;
        let capacity = ring::records_capacity(size) as usize;
        let length = NonZeroUsize::new(HEAD + capacity).expect("the head is not empty");
        let (access, flags) =
            (ProtFlags::PROT_READ | ProtFlags::PROT_WRITE, MapFlags::MAP_SHARED | MapFlags::MAP_POPULATE);
        // SAFETY: the kernel chooses the address, so no other memory is affected.
        let base = unsafe { mmap(None, length, access, flags, &file, 0)? };
        let mapping = Self { file: Arc::new(file), base, capacity, written: 0 };
        truncation::watch(base.addr().get(), length.get())?;
        Ok((mapping, crashed))
    }

    /// Whether another program has truncated or overwritten the file.
    pub(super) fn is_damaged(&self) -> bool {
        // SAFETY: the head is mapped, and any bytes are valid.
        let magic = unsafe { self.base.cast::<[u8; ring::MAGIC.len()]>().read_volatile() };
        magic != *ring::MAGIC || truncation::has_happened()
    }

    pub(super) const fn file(&self) -> &Arc<File> {
        &self.file
    }

    /// How many bytes have been appended.
    pub(super) const fn written(&self) -> u64 {
        self.written
    }

    /// Appends frames. Of more than fits only the end is kept, which no snapshot leads to.
    pub(super) fn append(&mut self, bytes: &[u8]) {
        self.written += bytes.len() as u64;
        self.set(Field::RecordsReserved, self.written);
        fence(Ordering::Release);
        let bytes = &bytes[bytes.len().saturating_sub(self.capacity)..];
        let at = ((self.written - bytes.len() as u64) % self.capacity as u64) as usize;
        let (first, wrapped) = bytes.split_at(bytes.len().min(self.capacity - at));
        for (at, piece) in [(at, first), (0, wrapped)] {
            // SAFETY: the piece ends within the area, and this process reads the area only by system calls.
            unsafe {
                self.base
                    .cast::<u8>()
                    .add(HEAD + at)
                    .as_ptr()
                    .copy_from_nonoverlapping(piece.as_ptr(), piece.len());
            }
        }
        self.set(Field::RecordsWritten, self.written);
    }

    /// Tells the next daemon that this one has not crashed.
    pub(super) fn set_ended(&self) {
        self.set(Field::Ended, 1);
    }

    fn set(&self, field: Field, value: u64) {
        // SAFETY: each field is aligned and lies within the head, and these are only written here.
        let field = unsafe { AtomicU64::from_ptr(self.base.byte_add(field.at()).cast().as_ptr()) };
        field.store(value.to_le(), Ordering::Release);
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        truncation::unwatch();
        // SAFETY: this is what was mapped, and nothing refers to it any more.
        let _ = unsafe { munmap(self.base, HEAD + self.capacity) };
    }
}

/// Removes what a recorder has left in the run directory.
pub(super) fn remove(run: &Path) {
    for name in [RING, CRASHED_RING] {
        let _ = fs::remove_file(run.join(name));
    }
}

fn in_run_directory(run: &Path, size: u64) -> io::Result<File> {
    // On a disk, a write to the mapping could wait for it.
    if statfs(run)?.filesystem_type() != TMPFS_MAGIC {
        return Err(io::Error::new(io::ErrorKind::Unsupported, "the directory is not on a tmpfs"));
    }
    if !has_room(run, size + RESERVE) {
        return Err(io::ErrorKind::StorageFull.into());
    }
    allocate(File::options().read(true).write(true).create_new(true).mode(0o600).open(run.join(RING))?, size)
}

/// Whether a file system has so many bytes free, or does not say.
pub(super) fn has_room(directory: &Path, bytes: u64) -> bool {
    let Ok(space) = statvfs(directory) else { return true };
    space.blocks() == 0
        || u128::from(space.blocks_available()) * u128::from(space.fragment_size()) >= bytes.into()
}

/// Takes all pages now: a write to a mapped page that the file system cannot supply would be a SIGBUS.
fn allocate(file: File, size: u64) -> io::Result<File> {
    fallocate(&file, FallocateFlags::empty(), 0, size.try_into().map_err(io::Error::other)?)?;
    Ok(file)
}
