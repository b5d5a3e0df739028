//! Compares the causes with the state of hosts and kernels, which no daemon has reported.

use std::collections::BTreeSet;

use standin_base::rng::Rng;
use standin_base::time::Duration;
use standin_sim_engine::campaign::prepare;
use standin_sim_engine::kit::Kit as _;
use standin_sim_engine::kit_helpers::usual_vip4;
use standin_sim_engine::plan::{Overrides, Setup, Step};
use standin_sim_engine::run::Run;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::time::Moment;

use super::*;
use crate::{Action, ClusterKit};

const SAMPLE_EVERY: Duration = Duration::from_millis(500);
/// The cluster has reacted to a phase's fault long before that phase ends.
const PHASE_SECONDS: u64 = 4;

/// Takes the steps, and calls `sample` at regular times, each time before the steps of that moment.
fn play(setup: &Setup, steps: &[Step<Action>], mut sample: impl FnMut(&World<standin_cluster::Cluster>)) {
    let mut run = Run::new(ClusterKit::new(setup).expect("valid settings"), setup, false);
    run.start();
    let mut next = Moment::START + SAMPLE_EVERY;
    for step in steps {
        while next <= step.at {
            run.until(next, |_| true);
            sample(&run.world);
            next += SAMPLE_EVERY;
        }
        run.until(step.at, |_| true);
        run.apply(&step.deed);
    }
}

#[test]
fn no_cause_contradicts_the_kernels_of_a_seed() {
    let mut seen = BTreeSet::new();
    for seed in 1..=5 {
        let (_, mut plan) = prepare::<ClusterKit>(seed, &Overrides::default()).expect("a valid seed");
        plan.setup.settings.push(("invariants".into(), "false".into()));
        play(&plan.setup, &plan.steps, |world| {
            for (address, cause) in causes(world) {
                let answers = |host: &HostId| world.host(*host).answers_for(address);
                // Other fences let an address outlast its lease.
                let proves_lease = |host: HostId| {
                    let there = world.host(host);
                    there.has_packet_fence()
                        && !there.fence_defeated
                        && !world.is_added_by_hand(host, address)
                };
                let is_true = match cause {
                    NO_QUORUM => !world.members().filter(answers).any(proves_lease),
                    NO_ELIGIBLE_NODE => world.public_holders(address).next().is_none(),
                    UNCLAIMED | BROKEN_HOLDER => world.members().any(|host| answers(&host)),
                    _ => world.members().any(|host| world.host(host).runs()),
                };
                assert!(is_true, "seed {seed} at {:?}: {address}: {cause}", world.now());
                seen.insert(cause);
            }
        });
    }
    assert!(seen.contains(NO_QUORUM) && seen.contains(FAILOVER), "{seen:?}");
}

/// Faults of a cluster whose address only n2 may serve, each with its repair and the cause that it is.
const PHASES: [(&str, &str, &str); 8] = [
    ("power-off n0 and power-off n1", "power-on all", NO_QUORUM),
    ("cut private n0 | n1 | n2", "mend private n0 | n1 | n2", NO_QUORUM),
    ("power-off n2", "power-on n2", NO_ELIGIBLE_NODE),
    ("drain n2 force", "undrain n2", NO_ELIGIBLE_NODE),
    ("service-stop n2 web", "service-start n2 web", NO_ELIGIBLE_NODE),
    ("service-hang n2 web", "service-start n2 web", BROKEN_HOLDER),
    ("port-dead n2", "port-fine n2", BROKEN_HOLDER),
    ("provider-refuse n2 and provider-point 10.1.0.10 n0", "provider-fine n2", UNCLAIMED),
];

/// Daemons restart between the phases, so that their clocks differ from their hosts'.
#[test]
fn each_lasting_fault_is_named_whatever_has_happened_before() {
    for (seed, (fault, repair, cause)) in (1..).zip(PHASES) {
        let mut rng = Rng::new(seed, 0);
        let claims = if cause == UNCLAIMED { "all" } else { "none" };
        let mut text = format!(
            "nodes 3; seed {seed}; set vips 1; set address-nodes 10.1.0.10@n2; set checks web process\n\
             set claims {claims}; set invariants false\nat 3s look\n"
        );
        for host in 0..3 {
            text += &format!("at +{}ms restart n{host}\n", rng.between(100, 1_500));
        }
        text += &format!("at 12s {fault}\nat +{PHASE_SECONDS}s {repair}\nend 17s");
        let scenario =
            parse::<ClusterKit>(&text).unwrap_or_else(|why| panic!("{}", why.render("test", &text)));
        let mut last = Vec::new();
        play(&scenario.setup, &scenario.steps, |world| last = causes(world));
        assert_eq!(last, [(usual_vip4(0), cause)], "{text}");
    }
}

#[test]
fn the_wait_for_a_lost_holder_is_a_failover_while_a_standby_is_eligible() {
    let text = "nodes 3; set vips 1; set prefer 10.1.0.10@n2; set first-leader n0; set invariants false\n\
                at 3s restart n0\nat 7.8s power-off n2\nat 8s look\nend 8s";
    let scenario = parse::<ClusterKit>(text).unwrap_or_else(|why| panic!("{}", why.render("test", text)));
    let mut last = (Vec::new(), 0);
    play(&scenario.setup, &scenario.steps, |world| {
        last = (causes(world), world.public_holders(usual_vip4(0)).count());
    });
    assert_eq!(last, (vec![(usual_vip4(0), FAILOVER)], 0));
}
