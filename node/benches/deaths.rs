//! How long a master's death takes: clusters of real `redis-server`s and of ours, each of three masters
//! with a replica, lose one by `kill -9` in the same minute. `cargo xtask bench deaths` runs it.
//!
//! Times are those of the nodes' own logs. A death falls into any moment between two pings, so one
//! cluster says little: the more there are, the more is said.

use std::thread;
use std::time::Duration;

#[path = "../tests/redis/client.rs"]
#[expect(dead_code, reason = "the tests look at more")]
mod client;
#[path = "../tests/redis/cluster.rs"]
#[expect(dead_code, reason = "the tests do more")]
mod cluster;
#[path = "../tests/common/mod.rs"]
mod common;
#[path = "../tests/redis/log_times.rs"]
mod log_times;
#[path = "../tests/redis/network.rs"]
mod network;

use cluster::{Cluster, able};
use log_times::{now, said_at};

const MASTERS: usize = 3;
/// Until nodes have heard of each other as often as they always will.
const SETTLING: Duration = Duration::from_secs(20);
/// Two deaths lie this much apart: no part of a second, so that each meets another moment.
const APART: Duration = Duration::from_millis(370);

/// What is measured, and in clusters of what.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Program {
    Standin,
    Redis,
}

/// Seconds after the kill.
#[derive(Clone, Copy, Debug)]
struct Death {
    /// The last of the five others holds it for failed.
    failed: f64,
    /// Its replica is master.
    promoted: f64,
}

impl Program {
    fn cluster(self, timeout: Duration) -> Cluster {
        let mut cluster = Cluster::new("deaths").expect("checked at the start");
        cluster.node_timeout = timeout;
        let add = |at| match self {
            Self::Redis => cluster.redis(),
            Self::Standin if at < MASTERS => cluster.standin(""),
            Self::Standin => cluster.standin("role = \"replica\"\nstands = true"),
        };
        let all: Vec<usize> = (0..2 * MASTERS).map(add).collect();
        cluster.pair(&all);
        cluster
    }

    /// The words of a log that say so.
    fn failed(self, id: &str) -> Vec<String> {
        match self {
            Self::Standin => vec![format!("FAIL {}", &id[..8])],
            Self::Redis => {
                vec![format!("Marking node {id} as failing"), "FAIL message received from".to_owned()]
            }
        }
    }

    const fn promoted(self) -> &'static str {
        match self {
            Self::Standin => "is master by epoch",
            Self::Redis => "Failover election won",
        }
    }
}

fn death(program: Program, timeout: Duration, wait: Duration) -> Death {
    let mut cluster = program.cluster(timeout);
    thread::sleep(SETTLING + wait);
    let id = cluster.id(0);
    let killed = now();
    cluster.kill(0);
    let successor = MASTERS;
    cluster.wait("promoted", |it| it.seen(successor, successor).is_some_and(|line| line.has("master")));
    let after = |at: usize, words: &str| said_at(&cluster.log(at), words, killed).map(|at| at - killed);
    let failed = (1..2 * MASTERS).map(|at| {
        let said = program.failed(&id).iter().filter_map(|words| after(at, words)).reduce(f64::min);
        said.unwrap_or_else(|| panic!("node {at} did not notice\n{}", cluster.told()))
    });
    Death {
        failed: failed.fold(0.0, f64::max),
        promoted: after(successor, program.promoted())
            .unwrap_or_else(|| panic!("no word of it\n{}", cluster.told())),
    }
}

/// Least, median and most.
fn spread(deaths: &[Death], of: impl Fn(&Death) -> f64) -> String {
    let mut all: Vec<f64> = deaths.iter().map(of).collect();
    all.sort_by(f64::total_cmp);
    format!("{:.2} / {:.2} / {:.2}", all[0], all[all.len() / 2], all[all.len() - 1])
}

fn main() {
    if !able() {
        return;
    }
    let numbers: Vec<u64> = std::env::args().filter_map(|word| word.parse().ok()).collect();
    let &[clusters, ref timeouts @ ..] = &numbers[..] else {
        panic!("how many clusters, then node timeouts in seconds")
    };
    println!("seconds after a master's kill -9, {clusters} clusters each: least / median / most");
    println!("{:<14}{:<14}{:<24}promoted", "node timeout", "", "FAIL at all five");
    for &seconds in timeouts {
        let timeout = Duration::from_secs(seconds);
        // Each on a thread of its own: that is where its switch is.
        thread::scope(|scope| {
            let run = |program| {
                let one = move |number: u64| move || death(program, timeout, APART * number as u32);
                (0..clusters).map(|number| scope.spawn(one(number))).collect::<Vec<_>>()
            };
            let running = [Program::Standin, Program::Redis].map(|program| (program, run(program)));
            for (program, threads) in running {
                let deaths: Vec<Death> =
                    threads.into_iter().map(|it| it.join().expect("it is measured")).collect();
                let name = if program == Program::Standin { "standind" } else { "redis-server" };
                println!(
                    "{:<14}{name:<14}{:<24}{}",
                    format!("{seconds} s"),
                    spread(&deaths, |it| it.failed),
                    spread(&deaths, |it| it.promoted)
                );
            }
        });
    }
}
