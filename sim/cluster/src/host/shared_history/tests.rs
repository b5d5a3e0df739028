//! Compares the account that the nodes give of a night with what the simulated client has measured.

use std::ops::Range;

use standin_cluster::{Account, AccountEvent, Cause, CauseLabel, EventDowntime};
use standin_sim_engine::campaign::prepare;
use standin_sim_engine::kit::Kit as _;
use standin_sim_engine::kit_helpers::usual_vip4;
use standin_sim_engine::plan::{Overrides, StepAction};
use standin_sim_engine::run::Run;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::fault::Fault;

use super::*;
use crate::ClusterKit;

/// The calm before each fault. The last sign of life before a crash lies within it.
const CALM_LASTS: Duration = Duration::from_secs(15);
/// Each fault lasts for so long, and the cluster has as long again to recover.
const FAULT_LASTS: Duration = Duration::from_secs(12);
/// By how much a node's measurement may differ from the client's: the latency of heartbeats and announcements.
const TOLERANCE: Duration = Duration::from_millis(300);
/// By how much an upper bound may exceed the downtime: the interval of a check, or a lease.
const SLACK: Duration = Duration::from_secs(2);

/// A fault of the first address's `HOLDER` or `STANDBY`, and its repair.
struct Phase {
    fault: &'static str,
    repair: &'static str,
    /// Recognises the one event that it must leave in the account; none if it must leave none.
    event: Option<fn(&AccountEvent) -> bool>,
}

const HOLDER_STALLS: Phase = Phase {
    fault: "pause HOLDER",
    repair: "resume HOLDER",
    event: Some(|event| matches!(event.cause, Cause::Stalled { .. }) && event.from != event.to),
};
const SERVICE_HANGS: Phase = Phase {
    fault: "service-hang HOLDER web",
    repair: "service-start HOLDER web",
    event: Some(|event| event.cause.failed_check() == Some("web")),
};
const WITNESS_GOES_OFF: Phase = Phase { fault: "power-off n2", repair: "look", event: None };
const QUORUM_IS_LOST: Phase = Phase {
    fault: "cable-pull STANDBY",
    repair: "cable-plug STANDBY",
    event: Some(|event| event.label == CauseLabel::NoMajority && event.cause.blamed_node().is_none()),
};
const WITNESS_RETURNS: Phase = Phase { fault: "power-on n2", repair: "look", event: None };
const STANDBY_IS_CUT_OFF: Phase = Phase { event: None, ..QUORUM_IS_LOST };
const HOLDER_IS_CUT_OFF: Phase = Phase {
    fault: "cable-pull HOLDER",
    repair: "cable-plug HOLDER",
    event: Some(|event| event.cause.blamed_node() == event.from && event.from != event.to),
};
/// A pair's holder stays while beacons pass on the clients' network.
const HOLDER_IS_UNPLUGGED: Phase = Phase {
    fault: "cable-pull HOLDER public and cable-pull HOLDER private",
    repair: "cable-plug HOLDER public and cable-plug HOLDER private",
    ..HOLDER_IS_CUT_OFF
};
const HOLDER_REBOOTS: Phase = Phase {
    fault: "power-off HOLDER",
    repair: "power-on HOLDER",
    event: Some(|event| event.label == CauseLabel::Lost && matches!(event.downtime, EventDowntime::Exact(_))),
};
const ALL_HOSTS_CRASH: Phase = Phase {
    fault: "power-off all",
    repair: "power-on all",
    event: Some(|event| matches!(event.downtime, EventDowntime::AtLeast(_)) && event.unobserved.is_some()),
};
const ALL_DAEMONS_STOP: Phase = Phase {
    fault: "stop all",
    repair: "start all",
    event: Some(|event| matches!(event.downtime, EventDowntime::AtMost(_))),
};

struct Night {
    run: Run<ClusterKit>,
}

/// What the client has measured during a phase.
struct Measurement {
    time: Range<UnixMicros>,
    downtime: Duration,
}

impl Night {
    fn begin(settings: &str) -> Self {
        let text = format!(
            "{settings}; set vips 1; set checks web every=500ms timeout=500ms down-after=2\n\
             set invariants false\nat 0s look"
        );
        let scenario =
            parse::<ClusterKit>(&text).unwrap_or_else(|why| panic!("{}", why.render("test", &text)));
        let mut run =
            Run::new(ClusterKit::new(&scenario.setup).expect("valid settings"), &scenario.setup, false);
        run.start();

        let mut night = Self { run };
        night.wait(FAULT_LASTS);
        night
    }

    fn wait(&mut self, time: Duration) {
        self.run.until(self.run.world.now() + time, |_| true);
        assert!(self.run.broken().is_none(), "{:?}", self.run.broken());
    }

    fn act(&mut self, step: &str) {
        let text = format!("nodes {}\nat 0s {step}", self.run.world.members().count());
        let mut scenario = parse::<ClusterKit>(&text).expect(&text);
        self.run.apply(&scenario.steps.remove(0).deed);
    }

    fn play(&mut self, phase: &Phase) -> Measurement {
        let holder = self.run.world.public_holders(usual_vip4(0)).next().expect("a holder");
        let standby = HostId(1 - holder.0);
        let named =
            |step: &str| step.replace("HOLDER", &holder.to_string()).replace("STANDBY", &standby.to_string());

        let began = time_of_day(&self.run.world, HostId(0));
        let down_before = client_downtime(&self.run.world, usual_vip4(0));
        self.wait(CALM_LASTS);

        self.act(&named(phase.fault));
        self.wait(FAULT_LASTS);
        self.act(&named(phase.repair));
        self.wait(FAULT_LASTS);

        Measurement {
            time: began..time_of_day(&self.run.world, HostId(0)),
            downtime: client_downtime(&self.run.world, usual_vip4(0)) - down_before,
        }
    }
}

fn client_downtime(world: &World<impl Simulated>, address: IpAddr) -> Duration {
    let view = world.client_view();
    let (_, seen) = view.iter().find(|(watched, _)| *watched == address).expect("a watched address");
    seen.out.total
}

fn account_of(world: &World<impl Simulated>, host: HostId) -> Account {
    files(world, host).history.account()
}

fn check_night(settings: &str, phases: &[Phase]) {
    let mut night = Night::begin(settings);
    let measurements: Vec<Measurement> = phases.iter().map(|phase| night.play(phase)).collect();

    let world = &night.run.world;
    let account = account_of(world, HostId(0));
    for host in world.members() {
        assert_eq!(account_of(world, host).events(), account.events(), "{settings}: on {host}");
    }

    for (phase, Measurement { time, downtime }) in phases.iter().zip(measurements) {
        let events: Vec<_> = account.events().iter().filter(|event| time.contains(&event.began)).collect();
        let total = account.downtime_of(usual_vip4(0), time);
        let what =
            format!("{settings}: `{}` cost {downtime}, and left {total:?} in {events:#?}", phase.fault);

        assert_eq!(events.len(), usize::from(phase.event.is_some()), "{what}");
        assert!(phase.event.is_none_or(|is_right| is_right(events[0])), "{what}");
        assert!(total.at_least <= downtime + TOLERANCE, "{what}");
        assert!(downtime <= total.at_most + total.unobserved + TOLERANCE, "{what}");
        assert!(total.at_most <= downtime + SLACK, "{what}");
        assert_eq!(total.unobserved > Duration::ZERO, phase.fault == ALL_HOSTS_CRASH.fault, "{what}");
    }
}

#[test]
fn three_nodes_give_one_true_account_of_a_night() {
    let phases = [
        HOLDER_STALLS,
        SERVICE_HANGS,
        WITNESS_GOES_OFF,
        QUORUM_IS_LOST,
        WITNESS_RETURNS,
        HOLDER_REBOOTS,
        STANDBY_IS_CUT_OFF,
        HOLDER_IS_CUT_OFF,
        ALL_HOSTS_CRASH,
        ALL_DAEMONS_STOP,
    ];
    check_night("nodes 3; seed 1; set witnesses n2", &phases);
}

#[test]
fn a_pair_gives_one_true_account_of_a_night() {
    let phases = [
        HOLDER_STALLS,
        SERVICE_HANGS,
        STANDBY_IS_CUT_OFF,
        HOLDER_IS_UNPLUGGED,
        HOLDER_REBOOTS,
        ALL_HOSTS_CRASH,
    ];
    check_night("nodes 2; seed 1", &phases);
}

fn play_seed(seed: u64) -> Run<ClusterKit> {
    let (kit, plan) = prepare::<ClusterKit>(seed, &Overrides::default()).expect("a valid seed");
    let mut run = Run::new(kit, &plan.setup, false);
    run.start();
    for step in &plan.steps {
        run.until(step.at, |_| true);
        run.apply(&step.deed);
    }

    run.apply(&StepAction::Fault(Fault::Heal));
    run.until(plan.heal_at + run.kit.settles_within(), |_| true);
    run
}

#[test]
fn the_account_of_a_seed_ends_with_the_real_holders() {
    for seed in 1..=2 {
        let world = play_seed(seed).world;

        let leader = crate::host::leaders(&world).next().expect("a leader");
        let account = account_of(&world, leader);
        for configured in &files(&world, leader).config.addresses {
            let holder = world.public_holders(configured.address).next().expect("a holder");
            let last = account.events_of(configured.address).next_back().expect("an event");
            assert_eq!(
                last.to,
                world.host(holder).cluster().map(standin_cluster::Cluster::address),
                "seed {seed}: {last:?}"
            );
        }
    }
}
