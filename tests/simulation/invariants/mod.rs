//! Every invariant of CTDB and Redis Cluster is seen to fail: a scenario catches a planted bug by it, or a proof here shows its
//! checker a wrong history. The cluster's proofs are in `sim/cluster/src/check/tests`.

mod ctdb;
mod gossip;

use standin_core::machine::Machine;
use standin_core::time::Duration;
use standin_sim_engine::kit::Kit;
use standin_sim_engine::kit_helpers::pass;
use standin_sim_engine::plan::StepAction;
use standin_sim_engine::run::Run;
use standin_sim_engine::scenario::command::prepare;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::News;
use standin_sim_engine::world::ids::HostId;

use super::plants::catches;

/// An invariant, the header of a scenario, and what goes wrong once that cluster is calm.
type Proof<K> = (&'static str, &'static str, fn(&mut CalmCluster<K>));

fn assert_all_fail<K: Kit>(proofs: &[Proof<K>]) {
    let mut wrong = Vec::new();
    for (invariant, header, go_wrong) in proofs {
        let mut cluster = CalmCluster::<K>::new(header);
        go_wrong(&mut cluster);
        let found = cluster.0.broken();
        if found.is_none_or(|violation| violation.checker != *invariant) {
            wrong.push(format!("the proof of {invariant} ends with {found:?}"));
        }
    }
    let catches = catches::<K>();
    for (invariant, ..) in K::PROMISES {
        let is_caught = catches.iter().any(|catch| catch.invariant == *invariant);
        if !is_caught && proofs.iter().all(|(name, ..)| name != invariant) {
            wrong.push(format!(
                "expected a proof of {invariant}, or `catches PLANT {invariant}` in a scenario"
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A cluster that has run for two minutes, with all of its kit's checkers.
struct CalmCluster<K: Kit>(Run<K>);

impl<K: Kit> CalmCluster<K> {
    fn new(header: &str) -> Self {
        let (kit, scenario) = prepare::<K>(&format!("{header}\nat 0s look")).expect(header);
        let mut cluster = Self(Run::new(kit, &scenario.setup, false));
        cluster.0.start();
        cluster.wait(120);
        assert_eq!(cluster.0.broken(), None, "{header}");
        cluster
    }

    fn action(&self, text: &str) -> StepAction<K::Action> {
        let text = format!("nodes {}\nat 0s {text}", self.0.world.members().count());
        parse::<K>(&text).expect(&text).steps.remove(0).deed
    }

    fn act(&mut self, text: &str) -> &mut Self {
        self.0.apply(&self.action(text));
        self
    }

    fn wait(&mut self, seconds: u64) -> &mut Self {
        self.0.until(self.0.world.now() + Duration::from_secs(seconds), |_| true);
        self
    }

    /// Does something and lets time pass, and withholds all news of that from the checkers.
    fn secretly(&mut self, text: &str, millis: u64) -> &mut Self {
        match self.action(text) {
            StepAction::Fault(fault) => self.0.world.inject(&fault),
            StepAction::Protocol(action) => self.0.kit.act(&mut self.0.world, &action),
            StepAction::Look => {}
            StepAction::Joined(_) | StepAction::OnLeader(_) => panic!("expected a single action: {text}"),
        }
        pass(&mut self.0.world, Duration::from_millis(millis));
        self
    }

    /// The checkers see a log event that the daemon has not logged.
    fn forge(&mut self, host: u32, notice: <K::Machine as Machine>::Notice) -> &mut Self {
        self.0.world.news.push(News::Notice(HostId(host), notice));
        self.wait(0)
    }

    /// The checkers look at the world again.
    fn reveal(&mut self) -> &mut Self {
        self.0.world.news.push(News::Changed);
        self.wait(0)
    }

    /// Ends the run as if every fault had been healed long ago.
    fn finish(&mut self) {
        self.0.finish(true);
    }
}
