//! `cargo xtask`: builds the one program that a command needs, and replaces itself with it.

use std::ffi::OsString;
use std::process::exit;

use xtask::{DAEMON_BENCHMARKS, build, root, simulator};

fn main() {
    let line: Vec<OsString> = std::env::args_os().skip(1).collect();
    let word = |index: usize| line.get(index).and_then(|word| word.to_str()).unwrap_or_default();
    let root = root();
    let tool = |name| build::exec(build::tool(&root, name), &line);
    exit(match (word(0), word(1)) {
        (verb @ ("sim" | "allocate"), _) => simulator::pass(&root, verb, &line[1..]),
        ("demo", _) => {
            build::exec(build::as_tested(&root, "standin", &["--bin=standin", "--bin=standind"]), &line)
        }
        ("scenario", _) => simulator::scenario(&root, &line[1..]),
        ("bench", name) if !DAEMON_BENCHMARKS.contains(&name) => simulator::bench(&root, &line[1..]),
        ("bench" | "chaos" | "cluster", _) | ("help", "chaos" | "cluster") => tool("standin-bench"),
        _ => tool("xtask-tools"),
    })
}
