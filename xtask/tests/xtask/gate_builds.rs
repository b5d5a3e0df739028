//! However the gate ends, its builds end with it.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crate::xtask;

/// Runs a step until its compiler has started, calls `interrupt` with the gate's process id, and returns its status.
fn assert_the_compiler_ends(xtask: &mut Command, interrupt: impl FnOnce(u32)) -> Option<i32> {
    let mut gate = xtask.args(["ci", "--only", "clippy"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(gate.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line == "compiling"));
    interrupt(gate.id());
    let status = gate.wait().unwrap();
    // The compiler has inherited the pipe.
    let (send, closed) = mpsc::channel();
    thread::spawn(move || send.send(lines.count()));
    closed.recv_timeout(Duration::from_secs(60)).expect("the compiler has ended");
    status.code()
}

#[test]
fn a_failed_gate_leaves_no_build_running() {
    assert_eq!(assert_the_compiler_ends(xtask().env("FAIL", "yes"), drop), Some(1));
}

#[test]
fn an_interrupted_gate_leaves_no_build_running() {
    for signal in ["TERM", "KILL"] {
        let kill = |pid| {
            assert!(
                Command::new("sh").args(["-c", &format!("kill -{signal} {pid}")]).status().unwrap().success()
            );
        };
        assert_eq!(assert_the_compiler_ends(&mut xtask(), kill), None, "{signal}");
    }
}
