//! Load on this machine while something is measured.

use std::process::{Child, Command, Stdio};

/// Processes that compute until this is dropped, or their parent is gone.
#[derive(Default)]
pub(crate) struct Busy(Vec<Child>);

impl Busy {
    pub(crate) fn start(count: u16) -> Result<Self, String> {
        Self::running(
            count,
            "while kill -0 $PPID; do i=0; while [ $i -lt 100000 ]; do i=$((i + 1)); done; done",
        )
    }

    /// The same with another shell command, which has to notice by itself that its parent is gone.
    pub(crate) fn running(count: u16, command: &str) -> Result<Self, String> {
        let mut all = Self::default();
        for _ in 0..count {
            let process = Command::new("sh").args(["-c", command]).stderr(Stdio::null()).spawn();
            all.0.push(process.map_err(|why| format!("sh: {why}"))?);
        }
        Ok(all)
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        for process in &mut self.0 {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
