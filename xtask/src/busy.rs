//! Load on this machine while something is measured.

use std::process::{Child, Command, Stdio};

/// Processes that compute until this is dropped, or their parent is gone.
#[derive(Default)]
pub(crate) struct Busy(Vec<Child>);

impl Busy {
    pub(crate) fn start(count: u16) -> Result<Self, String> {
        let mut all = Self::default();
        let compute = "while kill -0 $PPID; do i=0; while [ $i -lt 100000 ]; do i=$((i + 1)); done; done";
        for _ in 0..count {
            let process = Command::new("sh").args(["-c", compute]).stderr(Stdio::null()).spawn();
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
