//! Wrong histories of a CTDB cluster.

use std::rc::Rc;

use standin_ctdb::notice::{BanCause, Cause, Credit, Notice, Trigger};
use standin_ctdb::types::{Generation, Pnn, RequestId};
use standin_ctdb::wire::{Asked, Header, RequestData, encode_request};
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::kit::Kit as _;
use standin_sim_engine::kit_helpers::setup;
use standin_sim_engine::run::Run;
use standin_sim_engine::world::scripted_connection::ScriptedConnectionId;

use super::{CalmCluster, Proof, assert_all_fail};

#[test]
fn every_invariant_of_ctdb_is_seen_to_fail() {
    assert_all_fail(PROOFS);
}

const PROOFS: &[Proof<CtdbKit>] = &[
    ("closed-connection-is-noticed", "nodes 2", |cluster| {
        cluster.act("crash n1").secretly("pause n0", 0).wait(1);
    }),
    ("reachable-node-is-not-dead", "", |cluster| {
        cluster.forge(0, Notice::NodeDead { pnn: Pnn(1), cause: Cause::Silence });
    }),
    ("running-after-heal", "", |cluster| cluster.act("crash n1").finish()),
    ("node-number-is-its-line", "", |cluster| {
        cluster.forge(0, Notice::Listening { pnn: Pnn(1), address: [10, 0, 0, 1].into() });
    }),
    ("numbers-never-shift", "", |cluster| {
        // The same hosts and lives, but a deleted line precedes theirs.
        cluster.0.world = CalmCluster::<CtdbKit>::new("set deleted 0").0.world;
        cluster.reveal();
    }),
    ("answer-fits-its-question", "", answer_to_another_question),
    ("one-leader", "set lock true", |cluster| cluster.act("lock-unreachable all").act("lock-lost").finish()),
    ("lock-loss-is-known", "", lock_that_the_storage_has_not_granted),
    ("culprit-is-blamed", "", |cluster| {
        cluster.forge(0, Notice::Credited { pnn: Pnn(1), count: 1, credit: Credit::Recovery });
        cluster.forge(0, Notice::RecoveryStarted(Trigger::OtherMap(Pnn(2))));
    }),
    ("healthy-after-heal", "", |cluster| cluster.act("disable n1").wait(60).finish()),
    ("served-after-heal", "", |cluster| cluster.secretly("address-del all 10.1.0.10", 0).finish()),
    ("quiet-after-heal", "", |cluster| cluster.act("recover n0").wait(20).finish()),
    ("one-holder-after-a-run", "nodes 2", |cluster| {
        // Each node takes all addresses, and the run that follows their reunion releases none.
        cluster.secretly("partition n0 | n1", 60_000).secretly("script-hang all releaseip", 0);
        cluster.secretly("rejoin n0 | n1", 3_000);
        forge_takeover_run(cluster, 0);
    }),
    ("inactive-node-serves-nothing", "", |cluster| {
        cluster.act("script-slow n1 releaseip 5s").act("disable n1").wait(2);
        let leader = cluster.0.kit.duties(&cluster.0.world)[0].hosts[0];
        forge_takeover_run(cluster, leader.0);
    }),
    ("ban-has-a-reason", "", |cluster| {
        cluster.forge(1, Notice::Banned { seconds: 300, cause: BanCause::Conflict });
    }),
    ("ban-lasts-its-time", "", |cluster| {
        cluster.act("ban n1 60s").wait(10).forge(1, Notice::Unbanned);
    }),
    ("wrong-address-is-noticed", "plant check-skipped; set strict true", |cluster| {
        cluster.act("address-del all 10.1.0.10").wait(20);
    }),
    ("majority-serves", "set quorum true", |cluster| {
        // The address is gone again whenever the checker looks.
        for _ in 0..6 {
            cluster.secretly("look", 1_000).act("address-del all 10.1.0.10");
        }
    }),
    ("leases-off-for-a-reason", "set quorum true", |cluster| {
        cluster.forge(0, Notice::LeasesOff { without: Some(Pnn(1)) });
    }),
];

fn forge_takeover_run(cluster: &mut CalmCluster<CtdbKit>, leader: u32) {
    cluster.forge(leader, Notice::TakeoverStarted);
    cluster.forge(leader, Notice::TakeoverFinished { moved: 0, unassigned: 0 });
}

/// While an operator waits for n1, the connection carries a second question that the checker does not know.
fn answer_to_another_question(cluster: &mut CalmCluster<CtdbKit>) {
    cluster.act("pause n1").act("ping n0 n1").wait(1);
    let (destination, source) = (Pnn::CURRENT_NODE, Pnn::UNKNOWN);
    let header = Header { generation: Generation(0), destination, source, reqid: RequestId(99) };
    let mut bytes = Vec::new();
    encode_request(&header, Asked::default(), &RequestData::Ping, &mut bytes);
    let connection = ScriptedConnectionId(cluster.0.world.scripted_connection_count() - 1);
    cluster.0.world.scripted_send(connection, &bytes);
    cluster.wait(1).reveal();
}

/// The daemons take another lock than the one by which they are judged.
fn lock_that_the_storage_has_not_granted(cluster: &mut CalmCluster<CtdbKit>) {
    let setup = setup(1, 3, &[("lock", "true")]);
    let [daemons, mut judge] = [(); 2].map(|()| CtdbKit::new(&setup).expect("valid settings"));
    Rc::get_mut(&mut judge.cluster).expect("not shared yet").config.cluster_lock = Some("another".into());
    cluster.0 = Run::new(judge, &setup, false);
    cluster.0.world = daemons.build(&setup);
    cluster.0.start();
    cluster.wait(30);
}
