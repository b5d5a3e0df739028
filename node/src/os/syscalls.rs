//! System calls that glibc 2.17, which the packages are linked against, has no functions for.

use std::ffi::{CStr, c_int};
use std::fs::File;
use std::os::fd::FromRawFd as _;
use std::path::Path;

use nix::errno::Errno;
use nix::{NixPath as _, libc};

/// Swaps two directory entries atomically (`renameat2`, Linux 3.15).
pub(crate) fn exchange(one: &Path, other: &Path) -> Result<(), Errno> {
    let swap = |one: &CStr, other: &CStr| {
        let (here, flags) = (libc::AT_FDCWD, libc::RENAME_EXCHANGE);
        // SAFETY: both paths end with a zero and outlive the call.
        let result =
            unsafe { libc::syscall(libc::SYS_renameat2, here, one.as_ptr(), here, other.as_ptr(), flags) };
        Errno::result(result).map(drop)
    };
    one.with_nix_path(|one| other.with_nix_path(|other| swap(one, other))?)?
}

/// Creates a file that exists only in memory (`memfd_create`, Linux 3.17).
pub(crate) fn memory_file(name: &CStr) -> Result<File, Errno> {
    // SAFETY: the name ends with a zero, and nothing else owns the new descriptor.
    unsafe {
        let descriptor =
            Errno::result(libc::syscall(libc::SYS_memfd_create, name.as_ptr(), libc::MFD_CLOEXEC))?;
        Ok(File::from_raw_fd(descriptor as c_int))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn two_files_are_exchanged() {
        let directory = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"].map(|name| directory.path().join(name));
        fs::write(&one, "1").unwrap();
        assert_eq!(exchange(&one, &other), Err(Errno::ENOENT));
        fs::write(&other, "2").unwrap();
        exchange(&one, &other).unwrap();
        assert_eq!([one, other].map(|file| fs::read_to_string(file).unwrap()), ["2", "1"]);
    }

    #[test]
    fn a_memory_file_keeps_what_is_written() {
        let (file, mut read) = (memory_file(c"test").unwrap(), [0; 2]);
        file.write_all_at(b"ab", 0).unwrap();
        file.read_exact_at(&mut read, 0).unwrap();
        assert_eq!(&read, b"ab");
    }
}
