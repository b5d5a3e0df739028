//! A machine's state can be written down and read back, and goes on as if nothing had happened.

use serde::Serialize;
use serde::de::DeserializeOwned;
use standin_core::machine::{Depth, Input, Machine, Outbox};
use standin_core::time::Instant;
use standin_ctdb::Ctdb;
use standin_sim::kit::Kit;
use standin_sim::plan::Setup;
use standin_sim::world::World;
use standin_sim::world::fault::{Fault, Target};
use standin_sim::world::ids::HostId;
use standin_sim::world::time::Moment;
use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_gossip::GossipKit;

/// What a machine does in its next thirty wakes, in words.
fn future<M: Machine>(machine: &mut M) -> String {
    let mut out = Outbox::new();
    let mut told = String::new();
    for _ in 0..30 {
        let at = machine.next_deadline().map_or(Instant(u64::MAX / 2), |next| next.at);
        machine.handle(at, Input::Wake, &mut out);
        told.push_str(&format!("{at}: {:?} {:?}\n", out.take(), out.take_datagrams()));
    }
    told
}

/// Writes the first host's machine down, some time after another lost power, and reads it back. Both
/// are to notice that next, in this word.
fn goes_on<M: Machine + Serialize + DeserializeOwned>(mut world: World<M>, loss: u64, then: u64, word: &str) {
    let pass = |world: &mut World<M>, seconds: u64| {
        while world.advance(Moment(seconds * 1_000_000)) {
            world.news.clear();
        }
    };
    world.members().for_each(|host| world.start(host));
    pass(&mut world, loss);
    world.inject(&Fault::PowerOff(Target::One(HostId(2))));
    pass(&mut world, then);
    let mut machine = world.host(HostId(0)).machine().expect("it runs").clone();
    let written = serde_json::to_string(&machine).expect("every part is plain data");
    let mut read: M = serde_json::from_str(&written).expect("what was written");
    assert_eq!(serde_json::to_string(&read).expect("as before"), written);
    let told = future(&mut machine);
    assert!(told.contains(word), "no {word} in thirty wakes");
    assert!(future(&mut read) == told, "it goes another way");
}

#[test]
fn a_deserialized_ctdb_machine_goes_on_like_the_original() {
    let setup = Setup { seed: 7, nodes: 4, settings: Vec::new(), plant: None };
    goes_on(CtdbKit::new(&setup).expect("nothing is set").build(&setup), 61, 88, "NodeDead");
}

#[test]
fn a_deserialized_cluster_machine_goes_on_like_the_original() {
    let settings =
        [("checks", "web, db process"), ("hooks", "all"), ("routes", "10.1.0.10 default via 10.1.0.1")];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let setup = Setup { seed: 7, nodes: 4, settings, plant: None };
    goes_on(ClusterKit::new(&setup).expect("that can be set").build(&setup), 5, 6, "LeaseLost");
}

#[test]
fn a_deserialized_gossip_machine_goes_on_like_the_original() {
    let settings = vec![("sparing-from".to_owned(), "1".to_owned())];
    let setup = Setup { seed: 7, nodes: 6, settings, plant: None };
    goes_on(GossipKit::new(&setup).expect("that can be set").build(&setup), 20, 27, "Pfail");
}

/// Every node is written and read back every 25 ms through the first election, a node's power loss and the failover.
#[test]
fn a_deserialized_machine_with_leases_goes_on_like_the_original() {
    let settings = vec![("quorum".to_owned(), "1".to_owned())];
    let setup = Setup { seed: 7, nodes: 3, settings, plant: None };
    let mut world = CtdbKit::new(&setup).expect("that can be set").build(&setup);
    world.members().for_each(|host| world.start(host));
    let mut leases_lost = 0;
    for millis in (700..1_000).chain(20_000..20_800).step_by(25) {
        while world.advance(Moment(millis * 1_000)) {
            world.news.clear();
        }
        if millis == 20_000 {
            let leader = world.host(HostId(0)).machine().and_then(Ctdb::leader).expect("a node leads");
            world.inject(&Fault::PowerOff(Target::One(HostId(leader.0))));
        }
        for host in world.members() {
            let Some(machine) = world.host(host).machine() else { continue };
            let written = serde_json::to_string(machine).expect("every part is plain data");
            let mut read: Ctdb = serde_json::from_str(&written).expect("what was written");
            read.check(Depth::Whole);
            assert_eq!(serde_json::to_string(&read).expect("as before"), written);
            assert_eq!(read.lease_end(), machine.lease_end());
            let expected = future(&mut machine.clone());
            assert!(future(&mut read) == expected, "{host:?} diverges after {millis} ms");
            leases_lost += usize::from(expected.contains("LeaseLost"));
        }
    }
    assert!(leases_lost > 0, "no node held a lease");
}
