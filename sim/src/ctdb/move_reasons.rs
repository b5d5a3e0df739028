//! Why addresses move, as nodes tell it, held against the fault that was injected.

use std::net::IpAddr;

use standin_core::ctdb::Ctdb;
use standin_core::ctdb::moves::{MoveLog, Reason, Words};
use standin_core::ctdb::types::Pnn;
use standin_core::time::{Duration, Instant};

use super::CtdbKit;
use crate::kit::Kit as _;
use crate::kit_helpers::{daemon, setup};
use crate::plan::StepAction;
use crate::scenario::parse::parse;
use crate::world::fault::{Fault, Target};
use crate::world::ids::HostId;
use crate::world::{News, World};

struct Cluster {
    kit: CtdbKit,
    world: World<Ctdb>,
    logs: Vec<MoveLog>,
    address: IpAddr,
    /// What each host told of the address.
    told: Vec<(HostId, Reason)>,
}

impl Cluster {
    fn of_three(scripts: &str) -> Self {
        let setup = setup(7, 3, &[("leases-only", "1"), ("public", "3"), ("scripts", scripts)]);
        let kit = CtdbKit::new(&setup).unwrap_or_else(|wrong| panic!("{}", wrong.what));
        let mut world = kit.build(&setup);
        world.inject(&Fault::Start(Target::All));
        let logs = vec![MoveLog::default(); 3];
        let mut cluster = Self { kit, world, logs, address: "10.1.0.10".parse().unwrap(), told: Vec::new() };
        cluster.run(20);
        cluster
    }

    fn run(&mut self, seconds: u64) {
        let until = self.world.now() + Duration::from_secs(seconds);
        while self.world.now() < until {
            let step = (self.world.now() + Duration::from_millis(50)).min(until);
            while self.world.advance(step) {
                for news in std::mem::take(&mut self.world.news) {
                    if let News::Notice(host, notice) = &news
                        && let Some((machine, now)) = daemon(&self.world, *host)
                    {
                        self.logs[host.0 as usize].noticed(now, machine, notice);
                    }
                }
                self.look();
            }
            self.look();
        }
    }

    fn look(&mut self) {
        for host in self.world.members() {
            let Some((machine, now)) = daemon(&self.world, host) else { continue };
            let moves = self.logs[host.0 as usize].look(now, machine);
            let told = moves.into_iter().filter(|one| one.address == self.address);
            self.told.extend(told.map(|one| (host, one.reason)));
        }
    }

    /// The host that has the address.
    fn holder(&self) -> HostId {
        let has = |host: &HostId| self.world.host(*host).kernel.usable(self.address);
        self.world.members().find(has).expect("it is served")
    }

    /// What all nodes tell of the address after a step of a scenario, in which `HOLDER` is its host
    /// and `OTHER` the next.
    fn after(scripts: &str, step: &str) -> (Pnn, Vec<(bool, Reason)>) {
        let mut cluster = Self::of_three(scripts);
        cluster.told.clear();
        let host = cluster.holder();
        let step =
            step.replace("HOLDER", &host.to_string()).replace("OTHER", &format!("n{}", (host.0 + 1) % 3));
        let scenario = parse::<CtdbKit>(&format!("nodes 3\nat 1s {step}")).expect(&step);
        match &scenario.steps[0].deed {
            StepAction::Fault(fault) => cluster.world.inject(fault),
            StepAction::Protocol(action) => cluster.kit.act(&mut cluster.world, action),
            StepAction::Look => panic!("{step} does nothing"),
        }
        cluster.run(25);
        let told = cluster.told.iter().map(|(by, reason)| (*by == host, reason.clone())).collect();
        (Pnn(host.0), told)
    }
}

struct Numbers;

impl Words for Numbers {
    fn node(&self, node: Pnn) -> String {
        format!("node {}", node.0)
    }

    fn time(&self, _: Instant) -> String {
        "then".into()
    }
}

#[test]
fn a_node_tells_the_fault_that_made_an_address_move() {
    // What happens; what the host itself tells, and what the others do.
    for (what, own, others) in [
        ("power-off HOLDER", "", "was lost: last heard at then"),
        ("crash HOLDER", "", "was lost: last heard at then"),
        ("hang HOLDER", "", "was lost: last heard at then"),
        ("cable-pull HOLDER private", "had lost the majority", "was lost: last heard at then"),
        ("cable-pull HOLDER public", "had no link on eth1", "was unhealthy"),
        ("script-fail HOLDER monitor 1", "was unhealthy: check", "was unhealthy"),
        ("disable HOLDER", "was drained", "was drained"),
        ("stop HOLDER", "", "was told to stop"),
        ("address-del HOLDER 10.1.0.10", "vanished from eth1, and was put back", ""),
        ("moveip 10.1.0.10 OTHER", "moved by hand", "moved by hand"),
    ] {
        // Only stock scripts can fail, and they judge links themselves.
        let scripts = if what.starts_with("script-fail") { "stock" } else { "builtin" };
        let (node, told) = Cluster::after(scripts, what);
        for (wanted, by_itself) in [(own, true), (others, false)] {
            let told = told.iter().filter(|(own, _)| *own == by_itself);
            let told: Vec<_> = told.map(|(_, reason)| reason.told(&Numbers)).collect();
            assert_eq!(told.is_empty(), wanted.is_empty(), "{what}, at node {}: {told:?}", node.0);
            for one in &told {
                assert!(one.contains(wanted), "{what}, at node {}: {one:?} and not {wanted:?}", node.0);
            }
        }
        let named = |reason: &Reason| !matches!(reason, Reason::Unfit(unfit, _) if *unfit != node);
        assert!(told.iter().all(|(_, reason)| named(reason)), "{what}: another node is named in {told:?}");
    }
}
