//! Hosts that have other work to do: a cluster with many addresses, in a storm, leaves them their processors.

use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::time::ClockId;
use standin_testbed::{Network, Options, Testbed, assert_in_time, test_has, usable};

use crate::common::bed::{standind, unique, wait};
use crate::common::process::Process;

const ADDRESSES: usize = 1_000;
const PROGRAMS: usize = 8;

/// How long programs run without the cluster, and with it.
const ALONE: Duration = Duration::from_secs(4);
const STORM: Duration = Duration::from_secs(12);
/// The link goes down or up this often.
const FLAP: Duration = Duration::from_millis(700);

/// Programs that compute until this is dropped.
struct Programs(Vec<Process>);

impl Programs {
    fn start() -> Self {
        // Each in a session of its own, as the daemons are: the kernel may share the processors by session first.
        let script = "while kill -0 $PPID; do :; done";
        let start = |_| Process::start(Command::new("setsid").args(["sh", "-c", script]));
        Self((0..PROGRAMS).map(start).collect())
    }

    /// Processor time that they have had.
    fn progress(&self) -> Duration {
        let of = |one: &Process| Duration::from(ClockId::pid_cpu_clock_id(one.pid()).unwrap().now().unwrap());
        self.0.iter().map(of).sum()
    }

    /// Processors that they had while something was done.
    fn processors(&self, meanwhile: impl FnOnce()) -> f64 {
        let (began, before) = (Instant::now(), self.progress());
        meanwhile();
        (self.progress() - before).as_secs_f64() / began.elapsed().as_secs_f64()
    }
}

#[test]
fn other_programs_keep_their_processors_while_a_link_of_a_large_cluster_flaps() {
    if !test_has(usable()) {
        return;
    }
    let options = Options { public: ADDRESSES, ..Options::new(3, &standind()) };
    let mut bed = Testbed::up(&unique("busy"), &options).unwrap();
    // Without CTDB's scripts, which look at each address every few seconds.
    bed.go_by(&bed.cluster_file("")).unwrap();
    let programs = Programs::start();
    let alone = programs.processors(|| sleep(ALONE));
    let storm = programs.processors(|| {
        let began = Instant::now();
        bed.start_all().unwrap();
        for plugged in [false, true].into_iter().cycle() {
            bed.cable(2, Network::Public, plugged).unwrap();
            if plugged && began.elapsed() >= STORM {
                break;
            }
            sleep(FLAP);
        }
    });
    println!("{PROGRAMS} programs had {alone:.2} processors alone, and {storm:.2} beside the cluster");
    // Three daemons that never rest are due a quarter of the time, as any program is.
    assert_in_time!(storm > 0.5 * alone, "{storm:.2} processors instead of {alone:.2}");
    drop(programs);
    let served = || (0..3).map(|node| bed.addresses_on(node).unwrap().len()).sum::<usize>();
    wait(
        Duration::from_secs(60),
        || served() == ADDRESSES,
        || format!("{} of {ADDRESSES} addresses are served", served()),
    );
}
