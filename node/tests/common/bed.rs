//! Clusters in network namespaces: the daemon that they run, and waiting until they serve.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use serde_json::Value;
use standin_testbed::{Client, Program, Testbed, assert_in_time, comes_true};

/// The daemon that was built for these tests.
pub(crate) fn standind() -> Program {
    Program::Standind { path: env!("CARGO_BIN_EXE_standind").into(), strict: false }
}

/// The daemon as it is packaged, for slow tests with thousands of addresses. Three unoptimised daemons would take their own
/// overload for dead ports. The first call compiles for minutes, so such a test runs alone.
pub(crate) fn optimised_standind() -> Program {
    static PATH: LazyLock<PathBuf> = LazyLock::new(|| {
        let built = xtask::build::program(&xtask::root(), "standin-node", "standind", "dist").unwrap();

        // The testbed expects the command beside the daemon. Optimising that too would take minutes more.
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("optimised");
        fs::create_dir_all(&directory).unwrap();
        fs::copy(env!("CARGO_BIN_EXE_standin"), directory.join("standin")).unwrap();
        fs::copy(built, directory.join("standind")).unwrap();
        directory.join("standind")
    });
    Program::Standind { path: PATH.clone(), strict: false }
}

/// A testbed's name that no other run of the tests has.
pub(crate) fn unique(name: &str) -> String {
    format!("{name}-{}", std::process::id() % 100_000)
}

/// The other two of three nodes.
pub(crate) fn others(node: usize) -> Vec<usize> {
    (0..3).filter(|other| *other != node).collect()
}

/// What a node's daemon has logged.
pub(crate) fn log(bed: &Testbed, node: usize) -> String {
    fs::read_to_string(bed.folder(node).join("log/standind.log")).unwrap()
}

/// Waits until every address that the client asks for answers from one of these nodes.
pub(crate) fn served_by_any(client: &Client, nodes: &[usize], limit: Duration) {
    served(client, nodes, limit, false);
}

/// The same, and each of the nodes serves.
pub(crate) fn served_by_each(client: &Client, nodes: &[usize], limit: Duration) {
    served(client, nodes, limit, true);
}

fn served(client: &Client, nodes: &[usize], limit: Duration, each: bool) {
    let served = |all: &[(Ipv4Addr, Option<usize>)]| {
        all.iter().all(|(_, who)| who.is_some_and(|who| nodes.contains(&who)))
            && nodes.iter().all(|node| !each || all.iter().any(|(_, who)| *who == Some(*node)))
    };
    if let Err(why) = client.wait(Instant::now(), limit, served) {
        panic!("{why}; expected to be served by {nodes:?}");
    }
}

/// No address that the client asks for was out for as long as `limit`, from a time on; the longest that one was.
#[track_caller]
pub(crate) fn out_less_than(client: &Client, since: Instant, limit: Duration) -> Duration {
    let asked: Vec<Ipv4Addr> = client.all().into_iter().map(|(address, _)| address).collect();
    let (address, worst) = client.worst_gap(&asked, since, Instant::now()).expect("there are addresses");
    assert_in_time!(worst.length() < limit, "{address} was out for {:?}", worst.length());
    worst.length()
}

/// Waits until something is so; after the limit the test is late, with what `instead` says.
#[track_caller]
pub(crate) fn wait(limit: Duration, is_so: impl Fn() -> bool, instead: impl Fn() -> String) {
    assert_in_time!(comes_true(limit, is_so), "{}", instead());
}

/// Waits until a text contains `part`.
#[track_caller]
pub(crate) fn shows(text: impl Fn() -> String, part: &str) {
    wait(Duration::from_secs(60), || has_words(&text(), part), || format!("no {part:?} in {}", text()));
}

/// Whether a text contains `part`, even if `standin` has wrapped it.
pub(crate) fn has_words(text: &str, part: &str) -> bool {
    text.contains(part) || Vec::from_iter(text.lines().map(str::trim)).join(" ").contains(part)
}

/// The output of `standin status --json` on a node; null if no daemon answers.
pub(crate) fn status(bed: &Testbed, node: usize) -> Value {
    let output = bed.shell(node, concat!(env!("CARGO_BIN_EXE_standin"), " status --json"));
    output.ok().and_then(|output| serde_json::from_str(&output.out).ok()).unwrap_or_default()
}

/// Asserts a result that only a lapsed lease may change. A failure counts as lateness only if a daemon has measured a stall.
#[track_caller]
pub(crate) fn assert_unless_stalled(bed: &Testbed, holds: bool, message: &str) {
    if holds {
        return;
    }
    for node in 0..bed.len() {
        if let Ok(status) = bed.status(node) {
            assert_in_time!(!status.has_stalled(), "{message}\nnode {node} has stalled: {:?}", status.timing);
        }
    }
    panic!("{message}");
}
