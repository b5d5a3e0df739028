//! The cluster's seeds and checkers on the machine that `standind --config` runs.

use std::rc::Rc;

use standin_cluster::{Cluster, Done, Fact, Job};
use standin_core::host;
use standin_ctdb_tools::WithCtdbTools;
use standin_sim_cluster::ClusterKit;
use standin_sim_cluster::wrapped::{WrappedKit, Wrapper};
use standin_sim_engine::campaign::run_seed;
use standin_sim_engine::kit::Kit;
use standin_sim_engine::outcome::{Outcome, Verdict};
use standin_sim_engine::plan::Overrides;
use standin_sim_engine::world::Translator;
use standin_sim_engine::world::disk::{Disk, DiskJob};
use standin_sim_engine::world::ids::HostId;

use super::parallel;

#[derive(Debug)]
struct Standind(Rc<dyn Translator<Cluster>>);

impl Wrapper for Standind {
    type Machine = WithCtdbTools;

    fn wrap(inner: Rc<dyn Translator<Cluster>>) -> Rc<dyn Translator<WithCtdbTools>> {
        Rc::new(Self(inner))
    }
}

impl Translator<WithCtdbTools> for Standind {
    fn boot(&self, host: HostId, disk: &Disk, seed: u64) -> WithCtdbTools {
        let cluster = self.0.boot(host, disk, seed);
        WithCtdbTools::new(cluster, "/run/standin/ctdbd.socket", "/run/standin/status.socket", 1)
    }

    fn job(&self, job: Job) -> host::Job {
        self.0.job(job)
    }

    fn disk_job(&self, job: &Job) -> Option<DiskJob> {
        self.0.disk_job(job)
    }

    fn done(&self, done: host::Done) -> Done {
        self.0.done(done)
    }

    fn fact(&self, fact: host::Fact) -> Option<Fact> {
        self.0.fact(fact)
    }
}

fn run<K: Kit>(seed: u64, keep_trace: bool) -> Outcome {
    run_seed::<K>(seed, &Overrides::default(), keep_trace).expect("nothing is set")
}

#[test]
fn seeds_pass() {
    parallel::for_each(&(1..=250).collect::<Vec<_>>(), |&seed| {
        assert_eq!(run::<WrappedKit<Standind>>(seed, false).verdict, Verdict::Passed, "seed {seed}");
    });
}

/// This makes the results of the unwrapped machine's longer campaigns apply to the daemon.
#[test]
fn the_wrapper_changes_no_trace() {
    parallel::for_each(&(1..=20).collect::<Vec<_>>(), |&seed| {
        let (wrapped, bare) = (run::<WrappedKit<Standind>>(seed, true), run::<ClusterKit>(seed, true));
        // The final hashes differ: they include the number of inputs, and each socket of the wrapper adds one.
        assert_eq!(
            wrapped.lines.iter().zip(&bare.lines).find(|(one, other)| one != other),
            None,
            "seed {seed}"
        );
        assert_eq!((wrapped.lines.len(), wrapped.checks), (bare.lines.len(), bare.checks), "seed {seed}");
        assert!(wrapped.counts.events > bare.counts.events, "seed {seed}: the wrapper opened no socket");
    });
}
