//! Keeps the ring of each daemon's flight recorder before it is lost, for CI to replay.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::node::Node;

/// The variable that names the directory for the rings. Without it none is kept.
pub const RECORDINGS: &str = "STANDIN_RECORDINGS";

/// An open ring, which outlives its host.
pub(crate) struct Ring {
    file: File,
    copy: PathBuf,
}

impl Node {
    /// The ring that the node has now, if rings are kept.
    pub(crate) fn ring(&self) -> Option<Ring> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        if !self.keeps_rings {
            return None;
        }
        let (directory, pid1) = (PathBuf::from(std::env::var_os(RECORDINGS)?), self.pid1?);
        // A test may have put a file system there that hangs.
        let mounts = fs::read_to_string(format!("/proc/{pid1}/mounts")).ok()?;
        if mounts.contains(" /run/standin fuse") {
            return None;
        }
        let file =
            File::open(PathBuf::from(format!("/proc/{pid1}/root")).join("run/standin/recording")).ok()?;
        let (process, count) = (std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        Some(Ring { file, copy: directory.join(format!("{}-{process}-{count}.ring", self.space())) })
    }
}

impl Ring {
    /// Copies it, once its daemon has ended.
    pub(crate) fn keep(self) {
        if let Err(error) = self.copy_sparsely() {
            eprintln!("{}: {error}", self.copy.display());
            let _ = fs::remove_file(&self.copy);
        }
    }

    /// Most of a ring is still zero after a test.
    fn copy_sparsely(&self) -> io::Result<()> {
        const BLOCK: usize = 16 << 10;
        let size = self.file.metadata()?.len();
        let (mut block, zero, mut copy) = (vec![0; BLOCK], vec![0; BLOCK], None);
        for at in (0..size).step_by(BLOCK) {
            let read = self.file.read_at(&mut block, at)?;
            if block[..read] != zero[..read] {
                copy.take()
                    .map_or_else(|| File::create(&self.copy), Ok)
                    .and_then(|file| copy.insert(file).write_all_at(&block[..read], at))?;
            }
        }
        copy.map_or(Ok(()), |copy: File| copy.set_len(size))
    }
}
