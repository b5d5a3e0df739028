//! Recoveries and takeover runs, step by step: in the right order, and each step refused once.

use std::net::{IpAddr, SocketAddr};
use std::ops::Range;

use crate::test_cluster::node_messages::{During, Instead, NodeMessage, Rule, What, Which};
use crate::test_cluster::{FOUR, SECOND, TestCluster};
use standin_core::host::ScriptEnd;
use standin_ctdb::config::{Config, Fixes};
use standin_ctdb::notice::{Credit, Notice, RecoveryStep, TakeoverStep};
use standin_ctdb::types::{ControlFlags, DbFlags, DbId, NodeFlags, Opcode, Pnn, RecoveryMode, SrvId};
use standin_ctdb::wire::{
    AddrInfo, BanState, ControlRequest, DbEntry, DbMap, Disable, MessageData, ReplyData, RequestData,
    SrvIdMessage, Text, WireAddr,
};

const LEADER: Pnn = Pnn(0);
/// The node that refuses.
const CULPRIT: Pnn = Pnn(2);

/// Has a client ask for a recovery, as `ctdb recover` does.
fn ask_for_recovery(cluster: &mut TestCluster) {
    cluster.command(1, &RequestData::SetRecMode(RecoveryMode::Active));
}

/// Has a client ask for a takeover run, without waiting for its result.
fn ask_for_run(cluster: &mut TestCluster) {
    let client = cluster.client(1);
    let asked = SrvIdMessage { pnn: Pnn(1), srvid: SrvId(0) };
    cluster.say(client, Pnn::BROADCAST_CONNECTED, &MessageData::TakeoverRun(asked));
}

/// Goes on for so many seconds and looks every 10 ms whether an address is served twice.
fn run_watched(cluster: &mut TestCluster, seconds: u64) {
    for _ in 0..seconds * 100 {
        cluster.run(SECOND / 100);
        cluster.assert_served_once();
    }
}

fn recoveries_failed(cluster: &TestCluster, from: usize) -> Vec<(RecoveryStep, Option<Pnn>)> {
    cluster
        .noticed(from)
        .filter_map(|notice| {
            let Notice::RecoveryFailed { step, pnn } = notice else { return None };
            Some((*step, *pnn))
        })
        .collect()
}

#[test]
fn a_recovery_that_fails_at_a_step_is_tried_again_and_succeeds_once_the_step_works() {
    let opened = TestCluster::settled(&Config::default());
    assert_eq!(opened.leader(), LEADER);
    let steps: [(Which, u32, RecoveryStep); 11] = [
        (|asked| asked.opcode == Opcode::GET_CAPABILITIES, 0, RecoveryStep::Roles),
        (|asked| asked.opcode == Opcode::MODIFY_FLAGS, 0, RecoveryStep::Flags),
        (|asked| asked.opcode == Opcode::GET_NODEMAP, 0, RecoveryStep::NodeMaps),
        (|asked| asked.opcode == Opcode::GET_CAPABILITIES, 1, RecoveryStep::Capabilities),
        (|asked| asked.opcode == Opcode::GET_DBMAP, 0, RecoveryStep::Databases),
        (is_mode::<1>, 0, RecoveryStep::Active),
        (|asked| asked.opcode == Opcode::START_RECOVERY, 0, RecoveryStep::Start),
        (|asked| asked.opcode == Opcode::SETVNNMAP, 0, RecoveryStep::VnnMap),
        (is_mode::<0>, 0, RecoveryStep::Normal),
        (|asked| asked.opcode == Opcode::END_RECOVERY, 0, RecoveryStep::End),
        // A node that does not answer at all is not different, only slower.
        (|asked| asked.opcode == Opcode::START_RECOVERY, 0, RecoveryStep::Start),
    ];
    for (number, (which, pass, step)) in steps.into_iter().enumerate() {
        let mut cluster = opened.clone();
        let (before, from) = (cluster.machine(0).generation(), cluster.wire.notices.len());
        let silent = number == 10;
        let instead = if silent { Instead::Silence } else { Instead::Status(-1) };
        cluster.wire.rules.push(Rule { pass, instead, ..Rule::refuse(2, Some(During::Recovery), which) });
        ask_for_recovery(&mut cluster);
        run_watched(&mut cluster, if silent { 35 } else { 5 });
        let failed = recoveries_failed(&cluster, from);
        assert!(failed.iter().all(|&failed| failed == (step, Some(CULPRIT))), "{step:?}: {failed:?}");
        let attempts = if silent { 1..=1 } else { 4..=10 };
        assert!(attempts.contains(&failed.len()), "{step:?}: {} attempts", failed.len());
        assert!(!cluster.has_recovered(from), "{step:?}");
        cluster.wire.rules.clear();
        run_watched(&mut cluster, if silent { 33 } else { 3 });
        assert!(cluster.has_recovered(from), "{step:?}");
        cluster.assert_settled();
        assert_ne!(cluster.machine(0).generation(), before, "{step:?}");
        let masters = [Pnn(0), Pnn(1), Pnn(2)];
        assert!((0..3).all(|pnn| cluster.machine(pnn).vnn_map() == masters), "{step:?}");
        let lost = |notice: &Notice| matches!(notice, Notice::Banned { .. } | Notice::DroppingAll { .. });
        assert!(!cluster.wire.notices[from..].iter().any(|(_, _, notice)| lost(notice)), "{step:?}");
    }
}

fn is_mode<const MODE: u8>(asked: &ControlRequest<'_>) -> bool {
    asked.opcode == Opcode::SET_RECMODE && asked.data.first() == Some(&MODE)
}

#[test]
fn a_leader_without_databases_steps_down_for_a_node_with_one() {
    let mut cluster = TestCluster::settled(&Config::default());
    let from = cluster.wire.notices.len();
    let databases = vec![DbEntry { id: DbId::of("ctdb.tdb"), flags: DbFlags::PERSISTENT }];
    let instead = Instead::Data(ReplyData::DbMap(DbMap { databases }));
    cluster.wire.rules.push(Rule::answer(2, None, Opcode::GET_DBMAP, instead));
    ask_for_recovery(&mut cluster);
    run_watched(&mut cluster, 60);
    let failed = recoveries_failed(&cluster, from);
    assert!(failed.iter().all(|&failed| failed == (RecoveryStep::Databases, Some(CULPRIT))), "{failed:?}");
    // Each of the others tried once; then the node with the database leads, and recovers.
    assert!((1..=2).contains(&failed.len()), "{} attempts", failed.len());
    assert_eq!(cluster.leader(), CULPRIT);
    cluster.wire.rules.clear();
    run_watched(&mut cluster, 3);
    cluster.assert_settled();
}

/// What came of takeover runs.
#[derive(Default)]
struct FailedRuns {
    failed: Vec<(TakeoverStep, Option<Pnn>)>,
    /// What the culprit had after each credit.
    credits: Vec<u32>,
}

/// The takeover runs that failed among these notices; only the culprit gets credits.
fn failed_runs(cluster: &TestCluster, during: Range<usize>) -> FailedRuns {
    let mut runs = FailedRuns::default();
    for (_, _, notice) in cluster.wire.notices[during].iter().filter(|(_, who, _)| *who == LEADER) {
        if let Notice::TakeoverFailed { step, pnn } = notice {
            runs.failed.push((*step, *pnn));
        } else if let Notice::Credited { pnn, count, credit } = notice {
            assert_eq!((*pnn, *credit), (CULPRIT, Credit::Takeover));
            runs.credits.push(*count);
        }
    }
    runs
}

/// Every ban the leader sent, from a place in the list on.
fn bans(cluster: &TestCluster, from: usize) -> impl Iterator<Item = &NodeMessage> {
    let ban = RequestData::SetBanState(BanState { pnn: CULPRIT, seconds: 300 });
    cluster.wire.said[from..].iter().filter(move |said| {
        let sent = matches!(said.control(), Some(RequestData::SetBanState(_)));
        assert!(!sent || (said.control() == Some(&ban) && said.to == CULPRIT && said.from == LEADER));
        sent
    })
}

/// A version in which takeover runs have all steps.
const LATEST: u32 = 0x0004_0019;

const RUN_STEPS: [(Which, TakeoverStep); 6] = [
    (is_asked_for_addresses::<false>, TakeoverStep::Known),
    (is_asked_for_addresses::<true>, TakeoverStep::Available),
    (|asked| asked.opcode == Opcode::START_IPREALLOCATE, TakeoverStep::Prepare),
    (|asked| asked.opcode == Opcode::RELEASE_IP, TakeoverStep::Release),
    (|asked| asked.opcode == Opcode::TAKEOVER_IP, TakeoverStep::Take),
    (|asked| asked.opcode == Opcode::IPREALLOCATED, TakeoverStep::Reallocated),
];

fn is_asked_for_addresses<const AVAILABLE: bool>(asked: &ControlRequest<'_>) -> bool {
    asked.opcode == Opcode::GET_PUBLIC_IPS && asked.flags.contains(ControlFlags::AVAILABLE_ONLY) == AVAILABLE
}

#[test]
fn two_takeover_runs_that_fail_because_of_a_node_ban_it() {
    let opened = TestCluster::settled(&Config { version: LATEST, ..Config::default() });
    for (which, step) in RUN_STEPS {
        let mut cluster = opened.clone();
        let (from, said) = (cluster.wire.notices.len(), cluster.wire.said.len());
        cluster.wire.rules.push(Rule::refuse(2, Some(During::Takeover), which));
        ask_for_run(&mut cluster);
        let banned = cluster.run_until(5 * SECOND, |cluster| bans(cluster, said).next().is_some());
        assert!(banned, "{step:?}");
        let sent = bans(&cluster, said).next().map_or(0, |ban| ban.at);
        let until = cluster.wire.notices.iter().take_while(|(at, _, _)| *at <= sent).count();
        let runs = failed_runs(&cluster, from..until);
        assert_eq!(runs.failed, [(step, Some(CULPRIT)); 2]);
        assert_eq!(runs.credits, [3, 6], "{step:?}");
        cluster.run(SECOND / 10);
        assert!(cluster.machine(2).flags(CULPRIT).is_some_and(|flags| flags.contains(NodeFlags::BANNED)));
        assert_eq!(cluster.hosts[2].served().count(), 0, "{step:?}");
        assert_eq!(
            bans(&cluster, said).next().and_then(|ban| ban.answered).map(|(_, status)| status),
            Some(0)
        );
        run_watched(&mut cluster, 15);
        cluster.wire.rules.clear();
        run_watched(&mut cluster, 3);
        let served: usize = cluster.hosts[..2].iter().map(|host| host.served().count()).sum();
        assert_eq!(served, 4, "{step:?}");
        let unban = RequestData::SetBanState(BanState { pnn: CULPRIT, seconds: 0 });
        cluster.command(2, &unban);
        run_watched(&mut cluster, 15);
        cluster.assert_settled();
    }
}

#[test]
fn nodes_prepare_before_addresses_move_if_their_version_can() {
    let mut config = Config::default();
    config.tunables.set("AllowMixedVersions", 1).expect("a tunable");
    let versions = [LATEST, 0x0004_0015, 0x0004_0014];
    let configs = versions.map(|version| Config { version, ..config.clone() });
    let mut cluster = TestCluster::settled_each(FOUR, &configs);
    assert_eq!(cluster.leader(), LEADER);
    let from = cluster.wire.said.len();
    ask_for_run(&mut cluster);
    run_watched(&mut cluster, 5);
    let prepares = |said: &&NodeMessage| said.control() == Some(&RequestData::StartIpReallocate);
    let prepared: Vec<_> = cluster.wire.said[from..].iter().filter(prepares).collect();
    assert_eq!(prepared.iter().map(|said| said.to).collect::<Vec<_>>(), [Pnn(1)]);
    let released = |said: &&NodeMessage| matches!(said.control(), Some(RequestData::ReleaseIp(_)));
    let released =
        cluster.wire.said[from..].iter().find(released).expect("each node releases what it shall not hold");
    let (answered, status) = prepared[0].answered.expect("an answer");
    assert!(answered <= released.at && status == 0);
}

#[test]
fn a_node_prepares_by_an_event_whose_status_it_tells() {
    let script: fn(&str) -> ScriptEnd =
        |event| if event == "startipreallocate" { ScriptEnd::Failed(3) } else { ScriptEnd::Ok };
    let mut cluster = TestCluster::settled(&Config::default());
    let client = cluster.client(1);
    assert_eq!(cluster.call(client, &RequestData::StartIpReallocate).status, 0);
    cluster.hosts[1].script = Some(script);
    assert_eq!(cluster.call(client, &RequestData::StartIpReallocate).status, 8);
    // A node that does not serve yet has nothing to prepare: no script of it may end a run.
    let mut cluster = TestCluster::open(0, 3, FOUR, &Config::default());
    cluster.hosts[1].script = Some(script);
    cluster.run(2 * SECOND);
    cluster.command(1, &RequestData::StartIpReallocate);
}

#[test]
fn no_node_is_banned_for_takeover_runs_with_enable_bans_off() {
    let mut config = Config { version: LATEST, ..Config::default() };
    config.tunables.set("EnableBans", 0).expect("a tunable");
    let opened = TestCluster::settled(&config);
    for (which, step) in RUN_STEPS {
        let mut cluster = opened.clone();
        let (from, said) = (cluster.wire.notices.len(), cluster.wire.said.len());
        cluster.wire.rules.push(Rule::refuse(2, Some(During::Takeover), which));
        ask_for_run(&mut cluster);
        run_watched(&mut cluster, 10);
        let FailedRuns { failed, credits } = failed_runs(&cluster, from..cluster.wire.notices.len());
        assert!(failed.iter().all(|&failed| failed == (step, Some(CULPRIT))), "{failed:?}");
        assert!((9..=20).contains(&failed.len()), "{step:?}: {} runs in 10 s", failed.len());
        assert_eq!((credits.len(), bans(&cluster, said).count()), (0, 0), "{step:?}");
        cluster.wire.rules.clear();
        run_watched(&mut cluster, 3);
        cluster.assert_settled();
    }
}

#[test]
fn each_take_that_fails_counts_and_the_node_with_most_of_them_is_to_blame() {
    let six: String = (1..=6).map(|last| format!("10.1.0.{last}/24 eth1\n")).collect();
    let opened = TestCluster::settled_with(&six, &Config::default());
    // In one of the two orders the node with fewer failures is the first to fail.
    for (fewer, worst) in [(1, 2), (2, 1)] {
        let mut cluster = opened.clone();
        let from = cluster.wire.notices.len();
        let take: Which = |asked| asked.opcode == Opcode::TAKEOVER_IP;
        cluster.wire.rules.push(Rule { most: 1, ..Rule::refuse(fewer, Some(During::Takeover), take) });
        cluster.wire.rules.push(Rule::refuse(worst, Some(During::Takeover), take));
        ask_for_run(&mut cluster);
        cluster.run(SECOND / 2);
        let blamed = cluster.noticed(from).find_map(|notice| {
            let Notice::TakeoverFailed { step: TakeoverStep::Take, pnn } = notice else { return None };
            *pnn
        });
        assert_eq!(blamed, Some(Pnn(worst)));
    }
}

/// The controls a leader sent while it did something, in groups of one opcode and payload kind.
fn groups(said: &[NodeMessage]) -> Vec<Vec<&NodeMessage>> {
    let mut groups: Vec<Vec<&NodeMessage>> = Vec::new();
    for said in said.iter().filter(|said| said.from == LEADER) {
        let kind = |said: &NodeMessage| match &said.what {
            What::Control(data, flags) => Some((data.opcode(), *flags, is_normal(data))),
            What::Message(_) => None,
        };
        if kind(said).is_none() {
            continue;
        }
        match groups.last_mut() {
            Some(group) if kind(group[0]) == kind(said) => group.push(said),
            _ => groups.push(vec![said]),
        }
    }
    groups
}

fn is_normal(data: &RequestData) -> bool {
    *data == RequestData::SetRecMode(RecoveryMode::Normal)
}

/// Every answer of a group arrived before the next group was sent, and all were well.
fn assert_awaited(groups: &[Vec<&NodeMessage>]) {
    for pair in groups.windows(2) {
        for said in &pair[0] {
            let (order, status) = said.answered.unwrap_or_else(|| panic!("no answer to {said:?}"));
            assert_eq!(status, 0, "{said:?}");
            assert!(order < pair[1][0].order, "{said:?} was not awaited by {:?}", pair[1][0]);
        }
    }
}

fn opcodes(groups: &[Vec<&NodeMessage>]) -> Vec<(Opcode, usize)> {
    let of = |group: &Vec<&NodeMessage>| (group[0].control().expect("a control").opcode(), group.len());
    groups.iter().map(of).collect()
}

#[test]
fn a_recovery_asks_in_the_order_of_the_protocol_and_waits_for_every_answer() {
    let mut cluster = TestCluster::settled(&Config::default());
    let at = |cluster: &TestCluster| {
        let started = |(_, _, notice): &&(u64, Pnn, Notice)| matches!(notice, Notice::RecoveryStarted(_));
        cluster.wire.notices.iter().rev().find(started).map(|&(at, _, _)| at)
    };
    let booted = at(&cluster);
    ask_for_recovery(&mut cluster);
    assert!(cluster.run_until(2 * SECOND, |cluster| at(cluster) != booted));
    let begun = at(&cluster).expect("it has begun");
    cluster.run(SECOND / 2);
    let ended =
        cluster.wire.notices.iter().rev().find(|(_, _, notice)| matches!(notice, Notice::TakeoverStarted));
    let ended = ended.map(|&(at, _, _)| at).expect("a run ends it");
    let during: Vec<_> =
        cluster.wire.said.iter().filter(|said| (begun..ended).contains(&said.at)).cloned().collect();
    let groups = groups(&during);
    assert_eq!(
        opcodes(&groups),
        [
            (Opcode::GET_CAPABILITIES, 2),
            (Opcode::MODIFY_FLAGS, 6),
            (Opcode::GET_NODEMAP, 2),
            (Opcode::GET_CAPABILITIES, 2),
            (Opcode::GET_DBMAP, 2),
            (Opcode::SET_RECMODE, 2),
            (Opcode::START_RECOVERY, 2),
            (Opcode::SETVNNMAP, 2),
            (Opcode::SET_RECMODE, 2),
            (Opcode::END_RECOVERY, 2),
        ]
    );
    assert_awaited(&groups);
}

#[test]
fn a_takeover_run_as_ctdbd_has_it_releases_everything_before_it_takes_anything() {
    let fixes = Fixes { prompt_rounds: false, ..Fixes::ALL };
    let mut cluster = TestCluster::settled(&Config { fixes, ..Config::default() });
    cluster.command(2, &RequestData::DisableNode);
    cluster.run(3 * SECOND);
    let said = cluster.wire.said.len();
    ask_for_run(&mut cluster);
    cluster.run(SECOND);
    let during = &cluster.wire.said[said..];
    let groups = groups(during);
    let begin = groups.iter().position(|group| group[0].control() == Some(&RequestData::GetPublicIps));
    let groups = &groups[begin.expect("a run")..];
    assert_eq!(
        opcodes(&groups[..5]),
        [
            (Opcode::GET_PUBLIC_IPS, 2),
            (Opcode::GET_PUBLIC_IPS, 2),
            // Each address to both others, or to one and the leader itself.
            (Opcode::RELEASE_IP, 6),
            (Opcode::TAKEOVER_IP, 2),
            (Opcode::IPREALLOCATED, 2),
        ]
    );
    let asked = |group: &[&NodeMessage]| group.iter().map(|said| said.what.clone()).collect::<Vec<_>>();
    let get = |flags| vec![What::Control(RequestData::GetPublicIps, flags); 2];
    assert_eq!(asked(&groups[0]), get(ControlFlags::empty()));
    assert_eq!(asked(&groups[1]), get(ControlFlags::AVAILABLE_ONLY));
    assert_awaited(&groups[..5]);
    let last = groups[4].iter().map(|said| said.answered.expect("an answer").0).max();
    let switches: Vec<_> = during
        .iter()
        .filter_map(|said| {
            let MessageData::DisableTakeoverRuns(disable) = said.message()? else { return None };
            Some((said.order, said.to, *disable))
        })
        .collect();
    let nobody = SrvIdMessage { pnn: Pnn::UNKNOWN, srvid: SrvId(0) };
    let wanted: Vec<_> = [(1, 60), (2, 60), (1, 0), (2, 0)]
        .map(|(pnn, seconds)| (Pnn(pnn), Disable { answer_to: nobody, seconds }))
        .into();
    assert_eq!(switches.iter().map(|&(_, to, disable)| (to, disable)).collect::<Vec<_>>(), wanted);
    assert!(switches[1].0 < groups[0][0].order && switches[2].0 > last.expect("answers"));
}

/// The leader's own check finds an unassigned address, in every round.
fn add_unassigned(cluster: &mut TestCluster) {
    let address = WireAddr::from(SocketAddr::from(([10, 1, 0, 9], 0)));
    let add = AddrInfo { address, mask: 24, interfaces: Some(Text::from("eth1")) };
    cluster.command(0, &RequestData::AddPublicIp(add));
}

#[test]
fn a_leader_that_wants_a_run_itself_does_not_spin_while_runs_fail() {
    let mut config = Config::default();
    config.tunables.set("EnableBans", 0).expect("a tunable");
    let mut cluster = TestCluster::settled(&config);
    let from = cluster.wire.notices.len();
    cluster.wire.rules.push(Rule::answer(2, Some(During::Takeover), Opcode::RELEASE_IP, Instead::Status(-1)));
    add_unassigned(&mut cluster);
    run_watched(&mut cluster, 10);
    let failed = failed_runs(&cluster, from..cluster.wire.notices.len()).failed;
    assert!((9..=12).contains(&failed.len()), "{} runs in 10 s", failed.len());
    cluster.wire.rules.clear();
    run_watched(&mut cluster, 3);
    assert!(cluster.hosts[0].served().any(|served| served == IpAddr::from([10, 1, 0, 9])));
}

#[test]
fn a_leader_that_wants_a_run_itself_does_not_spin_while_recoveries_fail() {
    for which in [is_mode::<0>, |asked| asked.opcode == Opcode::END_RECOVERY] as [Which; 2] {
        let mut cluster = TestCluster::settled(&Config::default());
        let from = cluster.wire.notices.len();
        cluster.wire.rules.push(Rule::refuse(2, Some(During::Recovery), which));
        add_unassigned(&mut cluster);
        ask_for_recovery(&mut cluster);
        run_watched(&mut cluster, 10);
        let failed = recoveries_failed(&cluster, from);
        assert!((8..=12).contains(&failed.len()), "{} recoveries in 10 s", failed.len());
        cluster.wire.rules.clear();
        run_watched(&mut cluster, 3);
        assert!(cluster.hosts[0].served().any(|served| served == IpAddr::from([10, 1, 0, 9])));
    }
}
