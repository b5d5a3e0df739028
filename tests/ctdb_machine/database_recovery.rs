//! A leader that recovers the databases of others: n0 keeps none, n1 and n2 rehearse with some.

#![expect(clippy::wildcard_enum_match_arm, reason = "a test looks at what concerns it")]

use crate::test_cluster::node_messages::{During, Instead, Rule, What};
use crate::test_cluster::{FOUR, SECOND, TestCluster};
use standin_core::bytes::Wire as _;
use standin_ctdb::config::{Config, Databases};
use standin_ctdb::notice::{DatabaseStep, Notice, RecoveryStep};
use standin_ctdb::types::{Capabilities, ControlFlags, DbFlags, DbId, Opcode, Pnn, RecoveryMode, SrvId};
use standin_ctdb::wire::{
    DbEntry, DbMap, DbStream, LtdbHeader, MessageData, Record, RecordBuffer, RecordCount, ReplyData,
    RequestData, RoleSwitch, Text, Traverse, TraverseExt,
};

const LEADER: Pnn = Pnn(0);
const VOLATILE: &str = "vol.tdb";
const PERSISTENT: &str = "pers.tdb";

/// Three healthy nodes; each that keeps databases has one of each kind.
fn cluster_of(roles: [Databases; 3], bytes_max: usize) -> TestCluster {
    let config = |databases| Config { databases, database_bytes_max: bytes_max, ..Config::default() };
    let mut cluster = TestCluster::settled_each(FOUR, &roles.map(config));
    for (pnn, role) in (0..).zip(roles) {
        if role == Databases::Rehearses {
            let client = cluster.client(pnn);
            for attach in [
                RequestData::DbAttach(Text::from(VOLATILE)),
                RequestData::DbAttachPersistent(Text::from(PERSISTENT)),
            ] {
                // Amid a recovery, which the attach before may have begun, it is refused.
                let attached = (0..5).any(|_| {
                    let done = cluster.call(client, &attach).status == 0;
                    cluster.run(SECOND);
                    done
                });
                assert!(attached, "n{pnn}");
            }
        }
    }
    cluster
}

fn cluster() -> TestCluster {
    cluster_of([Databases::Recovers, Databases::Rehearses, Databases::Rehearses], usize::MAX)
}

/// A node's copy of a record; without data it is one that was deleted.
fn write(
    cluster: &mut TestCluster,
    pnn: u32,
    database: &str,
    key: &[u8],
    (rsn, dmaster): (u64, u32),
    data: &[u8],
) {
    let header = LtdbHeader { rsn, dmaster: Pnn(dmaster), reserved: 0, flags: 0 };
    let records = vec![Record::with_header(key, header, data)];
    let update = RequestData::UpdateRecord(RecordBuffer { id: DbId::of(database), records });
    cluster.command(pnn, &update);
}

fn number(cluster: &mut TestCluster, pnn: u32, number: u64) {
    write(cluster, pnn, PERSISTENT, b"__db_sequence_number__\0", (number, pnn), &number.to_le_bytes());
}

/// A database as a node has it: each key with sequence number, data master and data.
fn copies(cluster: &TestCluster, pnn: u32, database: &str) -> Vec<(String, u64, u32, Vec<u8>)> {
    let held = cluster.machine(pnn).databases().find(|held| held.name == database);
    let held = held.unwrap_or_else(|| panic!("n{pnn} has no {database}"));
    let text = |key: &[u8]| String::from_utf8_lossy(key).into_owned();
    held.records()
        .map(|record| (text(record.key), record.number, record.master.0, record.data.to_vec()))
        .collect()
}

fn recover(cluster: &mut TestCluster, seconds: u64) -> usize {
    let from = cluster.wire.notices.len();
    cluster.command(1, &RequestData::SetRecMode(RecoveryMode::Active));
    cluster.run(seconds * SECOND);
    from
}

fn failures(cluster: &TestCluster, from: usize) -> Vec<(DatabaseStep, Pnn)> {
    let failed = cluster.noticed(from).filter_map(|notice| {
        if let Notice::DatabaseFailed { step, pnn, .. } = notice { Some((*step, *pnn)) } else { None }
    });
    failed.collect()
}

#[test]
fn a_node_without_databases_ends_its_part_of_a_walk_at_once() {
    let mut cluster = TestCluster::settled(&Config::default());
    let client = cluster.client(1);
    let (id, srvid) = (DbId::of(VOLATILE), SrvId(0xbe_0000_0001));
    let traverse = Traverse { id, reqid: 77, pnn: Pnn(1), client_reqid: 5, srvid };
    let ext = TraverseExt { traverse, deleted: 1 };
    for asked in [RequestData::TraverseAll(traverse), RequestData::TraverseAllExt(ext)] {
        let from = cluster.wire.said.len();
        cluster.ask(client, Pnn::BROADCAST_ACTIVE, &asked, ControlFlags::NOREPLY);
        cluster.run(SECOND / 100);
        let end = RequestData::TraverseData(Record { reqid: 77, key: Vec::new(), data: Vec::new() });
        let ends = cluster.wire.said[from..].iter().filter(|said| said.control() == Some(&end));
        assert_eq!(
            ends.map(|said| (said.from, said.to)).collect::<Vec<_>>(),
            [0, 2].map(|pnn| (Pnn(pnn), Pnn(1)))
        );
    }
    // Numbers beyond the nodes belong to no node.
    for pnn in [Pnn(3), Pnn::UNKNOWN, Pnn::BROADCAST_ALL, Pnn::CURRENT_NODE] {
        let asked = RequestData::TraverseAll(Traverse { pnn, ..traverse });
        cluster.ask(client, Pnn(2), &asked, ControlFlags::NOREPLY);
    }
    cluster.run(SECOND);
    cluster.assert_settled();
}

#[test]
fn records_are_counted_wherever_they_were_announced() {
    let mut cluster = TestCluster::settled(&Config::default());
    let client = cluster.client(1);
    let (id, srvid) = (DbId::of(PERSISTENT), SrvId(0xce02_0000_0000_0001));
    let record = |key: &[u8]| Record { reqid: 0, key: key.to_vec(), data: Vec::new() };
    let data = RecordBuffer { id, records: vec![record(b"a"), record(b"b")] }.to_bytes();
    let push = DbStream { id, lmaster: Pnn::UNKNOWN, srvid };
    cluster.say(client, Pnn(1), &MessageData::Raw { srvid, data: data.clone() });
    assert_eq!(cluster.call(client, &RequestData::DbPushStart(push)).status, 0);
    for data in [data.clone(), b"no records".to_vec(), data] {
        cluster.say(client, Pnn(1), &MessageData::Raw { srvid, data });
    }
    let confirmed = cluster.call(client, &RequestData::DbPushConfirm(id));
    assert_eq!((confirmed.status, confirmed.data), (0, 4_u32.to_le_bytes().to_vec()));
}

#[test]
fn every_node_has_the_latest_of_each_record_and_of_each_database() {
    let mut cluster = cluster();
    assert_eq!(cluster.leader(), LEADER);
    for (pnn, key, header, data) in [
        (1, "a", (3, 1), "of n1"),
        (2, "a", (2, 1), "old"),
        (2, "b", (5, 2), "of n2"),
        (1, "b", (5, 2), "what n2 had before"),
        (1, "c", (1, 1), "deleted later"),
        (2, "c", (2, 2), ""),
        // This record's data master is gone.
        (2, "d", (9, 7), "left behind"),
    ] {
        write(&mut cluster, pnn, VOLATILE, key.as_bytes(), header, data.as_bytes());
    }
    for (pnn, latest, data) in [(1, 4, "newer"), (2, 3, "older")] {
        number(&mut cluster, pnn, latest);
        write(&mut cluster, pnn, PERSISTENT, b"k", (10 - latest, pnn), data.as_bytes());
    }
    // A database that one node alone has written to.
    cluster.command(2, &RequestData::DbAttachReplicated(Text::from("repl.tdb")));
    write(&mut cluster, 2, "repl.tdb", b"r", (1, 2), b"seen");
    write(&mut cluster, 2, "repl.tdb", b"__db_sequence_number__\0", (1, 2), &1_u64.to_le_bytes());
    let from = recover(&mut cluster, 5);
    assert!(cluster.has_recovered(from) && failures(&cluster, from).is_empty());
    cluster.assert_settled();
    for pnn in [1, 2] {
        let volatile = [("a", 3, 1, "of n1"), ("b", 5, 2, "of n2"), ("d", 9 + (1 << 20), 2, "left behind")];
        let volatile =
            volatile.map(|(key, rsn, dm, data)| (key.to_owned(), rsn, dm, data.as_bytes().to_vec()));
        assert_eq!(copies(&cluster, pnn, VOLATILE), volatile, "n{pnn}");
        let persistent = copies(&cluster, pnn, PERSISTENT);
        assert_eq!(persistent[1], ("k".to_owned(), 6, 1, b"newer".to_vec()), "n{pnn}");
        assert_eq!(persistent[0].1, 4, "n{pnn}");
        assert_eq!(copies(&cluster, pnn, "repl.tdb")[1], ("r".to_owned(), 1, 2, b"seen".to_vec()), "n{pnn}");
    }
    // A node without databases says so, and is no location master.
    assert_eq!(cluster.machine(0).databases().count(), 0);
    assert_eq!(cluster.machine(1).vnn_map(), [Pnn(1), Pnn(2)]);
    let master = RequestData::SetLmasterRole(RoleSwitch(true));
    let client = cluster.client(0);
    assert_eq!(cluster.call(client, &master).status, -1);
}

#[test]
fn a_database_is_recovered_step_by_step_as_a_stock_leader_does() {
    let mut cluster = cluster();
    write(&mut cluster, 1, VOLATILE, b"a", (3, 1), b"one");
    number(&mut cluster, 2, 3);
    let from = cluster.wire.said.len();
    recover(&mut cluster, 5);
    let steps = |database: &str| -> Vec<(Opcode, u32)> {
        let id = DbId::of(database);
        let about = |data: &RequestData| -> Option<DbId> {
            Some(match data {
                RequestData::GetDbName(id)
                | RequestData::DbFreeze(id)
                | RequestData::DbThaw(id)
                | RequestData::DbPushConfirm(id)
                | RequestData::DbTransactionCancel(id) => *id,
                RequestData::DbTransactionStart(change)
                | RequestData::DbTransactionCommit(change)
                | RequestData::WipeDatabase(change) => change.id,
                RequestData::GetDbSeqNum(id) => id.0,
                RequestData::DbPull(stream) | RequestData::DbPushStart(stream) => stream.id,
                _ => return None,
            })
        };
        let asked = cluster.wire.said[from..].iter().filter(|said| said.from == LEADER);
        asked
            .filter_map(|said| {
                let data = said.control().filter(|data| about(data) == Some(id))?;
                Some((data.opcode(), said.to.0))
            })
            .collect()
    };
    let both = |opcode| [(opcode, 1), (opcode, 2)];
    let before = [Opcode::GET_DBNAME, Opcode::DB_FREEZE, Opcode::DB_TRANSACTION_START];
    let after = [
        Opcode::WIPE_DATABASE,
        Opcode::DB_PUSH_START,
        Opcode::DB_PUSH_CONFIRM,
        Opcode::DB_TRANSACTION_COMMIT,
        Opcode::DB_THAW,
    ];
    let volatile = before.into_iter().chain([Opcode::DB_PULL]).chain(after).flat_map(both);
    assert_eq!(steps(VOLATILE), volatile.collect::<Vec<_>>());
    let mut persistent: Vec<_> = before.into_iter().chain([Opcode::GET_DB_SEQNUM]).flat_map(both).collect();
    persistent.push((Opcode::DB_PULL, 2));
    persistent.extend(after.into_iter().flat_map(both));
    assert_eq!(steps(PERSISTENT), persistent);
    // No step begins before the one before is answered, and a stream has a number of its own.
    let mut streams: Vec<_> = cluster.wire.said[from..]
        .iter()
        .filter_map(|said| match said.control()? {
            RequestData::DbPull(stream) => Some(stream.srvid.0),
            _ => None,
        })
        .collect();
    let asked = streams.len();
    streams.dedup();
    assert_eq!((streams.len(), asked), (3, 3));
}

#[test]
fn a_node_that_lacks_a_database_attaches_it_for_the_recovery() {
    let mut cluster = cluster_of([Databases::Recovers, Databases::Rehearses, Databases::None], usize::MAX);
    write(&mut cluster, 1, VOLATILE, b"a", (3, 1), b"one");
    let from = (cluster.wire.said.len(), recover(&mut cluster, 15));
    assert!(cluster.has_recovered(from.1));
    let attached: Vec<_> = cluster.wire.said[from.0..]
        .iter()
        .filter_map(|said| match &said.what {
            What::Control(data @ (RequestData::DbAttach(_) | RequestData::DbAttachPersistent(_)), flags) => {
                Some((data.opcode(), said.to.0, *flags))
            }
            _ => None,
        })
        .collect();
    let flag = ControlFlags::ATTACH_FOR_RECOVERY;
    assert_eq!(
        attached,
        [(Opcode::DB_ATTACH_PERSISTENT, 2, flag), (Opcode::DB_ATTACH, 2, flag)],
        "by number"
    );
    assert_eq!(copies(&cluster, 1, VOLATILE).len(), 1);
}

#[test]
fn a_step_that_is_refused_is_tried_again_and_nothing_is_lost() {
    let opened = {
        let mut cluster = cluster();
        write(&mut cluster, 1, VOLATILE, b"a", (3, 1), b"one");
        write(&mut cluster, 2, VOLATILE, b"b", (4, 2), b"two");
        number(&mut cluster, 2, 3);
        cluster
    };
    let steps = [
        (Opcode::GET_DBNAME, DatabaseStep::Name, true),
        (Opcode::DB_FREEZE, DatabaseStep::Freeze, true),
        (Opcode::DB_TRANSACTION_START, DatabaseStep::Begin, false),
        (Opcode::GET_DB_SEQNUM, DatabaseStep::SeqNum, false),
        (Opcode::DB_PULL, DatabaseStep::Pull, true),
        (Opcode::WIPE_DATABASE, DatabaseStep::Wipe, false),
        (Opcode::DB_PUSH_START, DatabaseStep::Announce, false),
        (Opcode::DB_PUSH_CONFIRM, DatabaseStep::Confirm, false),
        (Opcode::DB_TRANSACTION_COMMIT, DatabaseStep::Commit, false),
        (Opcode::DB_THAW, DatabaseStep::Thaw, false),
    ];
    for (opcode, step, blamed) in steps {
        let refuses = Rule::answer(2, Some(During::Recovery), opcode, Instead::Status(-1));
        // Once: the second attempt succeeds.
        let mut cluster = opened.clone();
        cluster.wire.rules.push(Rule { most: 1, ..refuses.clone() });
        let from = recover(&mut cluster, 5);
        assert_eq!(failures(&cluster, from), [(step, Pnn(2))], "{step:?}");
        assert!(cluster.has_recovered(from), "{step:?}");
        cluster.assert_settled();
        assert_eq!(copies(&cluster, 1, VOLATILE).len(), 2, "{step:?}");
        assert_eq!(copies(&cluster, 1, VOLATILE), copies(&cluster, 2, VOLATILE), "{step:?}");
        // Always: after three times the culprit is banned.
        let mut cluster = opened.clone();
        cluster.wire.rules.push(refuses);
        let from = recover(&mut cluster, 3);
        let failed = failures(&cluster, from);
        assert!(failed.len() >= 3 && failed.iter().all(|&failed| failed == (step, Pnn(2))), "{failed:?}");
        let banned = cluster.wire.notices[from..]
            .iter()
            .any(|(_, who, notice)| *who == Pnn(2) && matches!(notice, Notice::Banned { .. }));
        assert_eq!(banned, blamed, "{step:?}");
        assert_eq!(cluster.has_recovered(from), blamed, "the others go on without the banned: {step:?}");
        cluster.wire.rules.clear();
        cluster.run(3 * SECOND);
        assert!(cluster.has_recovered(from), "{step:?}");
        assert_eq!(copies(&cluster, 1, VOLATILE)[0].0, "a", "{step:?}");
    }
}

#[test]
fn answers_that_cannot_be_so_are_failures() {
    let opened = cluster();
    let entry = |name: &str, flags| DbEntry { id: DbId::of(name), flags };
    let counted = |count| Instead::Data(ReplyData::RecordCount(RecordCount(count)));
    let listed = |databases| Instead::Data(ReplyData::DbMap(DbMap { databases }));
    let answers: [(Opcode, Instead, Option<DatabaseStep>); 7] = [
        (Opcode::GET_DBNAME, Instead::Data(ReplyData::Text(Text::from("other"))), Some(DatabaseStep::Name)),
        (Opcode::DB_PULL, counted(9), Some(DatabaseStep::Pull)),
        (Opcode::DB_PUSH_CONFIRM, counted(9), Some(DatabaseStep::Confirm)),
        (Opcode::GET_DB_SEQNUM, Instead::Status(0), Some(DatabaseStep::SeqNum)),
        (Opcode::DB_PULL, Instead::Silence, Some(DatabaseStep::Pull)),
        // Another kind than the same database has elsewhere, and one twice.
        (Opcode::GET_DBMAP, listed(vec![entry(VOLATILE, DbFlags::PERSISTENT)]), None),
        (Opcode::GET_DBMAP, listed(vec![entry("x", DbFlags::empty()); 2]), None),
    ];
    for (opcode, instead, step) in answers {
        let mut cluster = opened.clone();
        cluster.wire.rules.push(Rule { most: 1, ..Rule::answer(2, Some(During::Recovery), opcode, instead) });
        let from = recover(&mut cluster, 40);
        match step {
            Some(step) => assert_eq!(failures(&cluster, from)[0], (step, Pnn(2)), "{opcode}"),
            None => {
                // Which of the two is wrong cannot be known.
                let failed = |notice: &Notice| {
                    matches!(notice, Notice::RecoveryFailed { step: RecoveryStep::Databases, .. })
                };
                assert!(cluster.noticed(from).any(failed), "{opcode}");
            }
        }
        cluster.wire.rules.clear();
        cluster.run(5 * SECOND);
        assert!(cluster.has_recovered(from), "{opcode}");
    }
}

#[test]
fn a_large_database_goes_in_messages_that_are_awaited_one_by_one() {
    let mut cluster = cluster();
    for number in 0..12_u8 {
        write(&mut cluster, 1 + u32::from(number % 2), VOLATILE, &[number], (1, 1), &vec![number; 300_000]);
    }
    let from = (cluster.wire.said.len(), recover(&mut cluster, 5));
    assert!(cluster.has_recovered(from.1));
    for pnn in [1, 2] {
        assert!(copies(&cluster, pnn, VOLATILE).iter().map(|copy| copy.3.len()).eq([300_000; 12]));
    }
    let sent: Vec<_> = cluster.wire.said[from.0..]
        .iter()
        .filter(|said| said.from == LEADER && said.to == Pnn(2))
        .filter_map(|said| match &said.what {
            What::Message(MessageData::Records { records, .. }) => Some(records.records.len()),
            What::Control(RequestData::GetRunState, _) => Some(0),
            _ => None,
        })
        .collect();
    // The last is the persistent one's, which has no records.
    assert_eq!(sent, [0, 4, 0, 4, 0, 4], "between two messages all are asked whether they have read it");
    let told = cluster.noticed(from.1).find(|notice| {
        matches!(notice, Notice::DatabaseRecovered { name, records: 12, messages: 3, .. } if **name == *VOLATILE)
    });
    assert!(told.is_some());
}

#[test]
fn a_database_beyond_the_memory_limit_makes_another_node_lead() {
    let roles = [Databases::Recovers, Databases::Rehearses, Databases::Rehearses];
    let mut cluster = cluster_of(roles, 1_000);
    write(&mut cluster, 1, VOLATILE, b"a", (1, 1), &[7; 1_000]);
    assert_eq!(cluster.leader(), LEADER);
    let from = recover(&mut cluster, 3);
    let told =
        Notice::DatabaseTooLarge { id: DbId::of(VOLATILE), record: false, bytes_max: 1_000, another: true };
    assert_eq!(cluster.noticed(from).filter(|notice| **notice == told).count(), 1);
    assert!(!cluster.has_recovered(from), "what cannot be recovered is not declared recovered");
    assert_eq!(copies(&cluster, 1, VOLATILE).len(), 1, "and nothing of it is lost");
    assert!(!cluster.machine(0).config().capabilities.contains(Capabilities::LEADER));
}

#[test]
fn without_a_location_master_a_node_with_data_stands_in() {
    let roles = [Databases::Recovers, Databases::Rehearses, Databases::Recovers];
    let mut cluster = cluster_of(roles, usize::MAX);
    let master = RequestData::SetLmasterRole(RoleSwitch(false));
    cluster.command(1, &master);
    let from = recover(&mut cluster, 5);
    assert!(cluster.has_recovered(from));
    assert!((0..3).all(|pnn| cluster.machine(pnn).vnn_map() == [Pnn(1)]));
}
