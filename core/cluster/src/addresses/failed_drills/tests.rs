//! What a node remembers of drills, when it answers, and how it ranks itself.

use alloc::sync::Arc;
use alloc::vec;

use standin_base::failure::Ending;
use standin_base::machine::Effect;
use standin_leases::Plants;
use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;

use super::*;
use crate::addresses::Addresses;
use crate::api::config::{AddressConfig, CheckConfig, Probe};
use crate::api::control::{RequestId, Response};
use crate::api::node_flags::NodeFlags;
use crate::health::criteria::Criteria;
use crate::testing::{Harness, host, second, startup};
use crate::transport::peers::Peers;
use crate::transport::wire::{Details, LastList};

const CLIENT: Requester = Requester::Client(RequestId(1));

/// The addresses 1 and 2 form a group. Address 3 has a weighted check.
fn floating(number: u8) -> IpAddr {
    [192, 0, 2, number].into()
}

fn drill(number: u8, stage: DrillStage) -> FailedDrill {
    let problem = Failure { ending: Some(Ending::Exited(7)), details: Private::new("hunter2") };
    FailedDrill { address: floating(number), unix_micros: 5, stage, problem }
}

/// The first of three nodes.
struct Node {
    addresses: Addresses,
    settings: Settings,
    peers: Peers,
    transport: Transport,
    harness: Harness,
    served: BTreeSet<IpAddr>,
    pinned: BTreeSet<IpAddr>,
    cluster_started: bool,
    has_lost_partner: bool,
}

impl Node {
    fn new() -> Self {
        let mut startup = startup();
        let address = |number| AddressConfig {
            group: (number < 3).then(|| "web".into()),
            ..AddressConfig::new(floating(number), 24, vec!["eth0".into()])
        };
        startup.config.addresses = (1..=30).map(address).collect();
        startup.config.addresses[2].weights.insert("web".into(), -50);
        startup.config.checks.push(CheckConfig::new("web".into(), Probe::Process("nginx".into())));

        Self {
            addresses: Addresses::for_test(),
            settings: Settings::new(&startup),
            peers: Peers::for_test(),
            transport: Transport::for_test(),
            harness: Harness::default(),
            served: BTreeSet::new(),
            pinned: BTreeSet::new(),
            cluster_started: true,
            has_lost_partner: false,
        }
    }

    fn after(drill: FailedDrill) -> Self {
        let mut node = Self::new();
        node.record(drill);
        node
    }

    fn record(&mut self, drill: FailedDrill) {
        _ = self.addresses.failed_drills.record(&mut self.harness.at(0), drill, &self.settings).unwrap();
    }

    fn pass(&mut self, moved: &[IpAddr], tested: &[IpAddr]) {
        _ = self.addresses.failed_drills.pass(&mut self.harness.at(0), moved, tested, &self.settings);
    }

    fn forget(&mut self, address: Option<IpAddr>) {
        _ = self.addresses.failed_drills.forget(&mut self.harness.at(0), address, &self.settings);
    }

    fn await_disk(&mut self) {
        let cx = &mut self.harness.at(0);
        self.addresses.failed_drills.answer_once_stored(cx, CLIENT, &self.settings, &mut self.transport);
    }

    fn end_write(&mut self, result: Result<(), FileError>) {
        let cx = &mut self.harness.at(0);
        self.addresses.failed_drills.stored(cx, result, &self.settings, &mut self.transport);
    }

    /// The answers since the last call.
    fn answers(&mut self) -> Vec<Response> {
        self.harness.responses().into_iter().map(|(_, response)| response).collect()
    }

    /// The writes that have begun since the last call.
    fn writes(&mut self) -> Vec<Vec<FailedDrill>> {
        let content = |effect| {
            let Effect::Start { what: Job::StoreFailedDrills(drills), .. } = effect else { return None };
            Some(drills)
        };
        self.harness.effects().into_iter().filter_map(content).collect()
    }

    fn remembered(&self) -> Vec<IpAddr> {
        self.addresses.failed_drills.all().iter().map(|drill| drill.address).collect()
    }

    /// The lists of a host with this rank for all addresses, and whose weighted check is up.
    fn lists(&self, rank: Rank) -> Lists {
        let ranks = self.settings.config.addresses.iter().map(|entry| (entry.address, rank));
        let checks = Criteria::of(&self.settings.config).results(|_| Some(true));
        Lists { checks, ..Lists::from_ranks(ranks) }
    }

    fn hear(&mut self, number: u8, lists: Lists) {
        let peer = self.peers.get_mut(host(number)).unwrap();
        peer.leased = true;
        peer.lists = Arc::new(lists);
    }

    fn hear_of_drill(&mut self, number: u8, drill: FailedDrill) {
        let details = Details { failed_drills: LastList(vec![drill]), ..Details::default() };
        self.peers.get_mut(host(number)).unwrap().details = Some((details, second(0)));
    }

    /// Its rank for an address, if it is healthy.
    fn rank(&self, number: u8) -> Rank {
        let mut lists = self.lists(Rank::Full);
        let inputs = RankInputs {
            has: &|address| self.served.contains(&address),
            pinned: &self.pinned,
            cluster_started: self.cluster_started,
            has_lost_partner: self.has_lost_partner,
            peers: &self.peers,
            criteria: &Criteria::of(&self.settings.config),
            plants: Plants::default(),
        };
        self.addresses.withhold_after_drills(&mut lists, &inputs);
        lists.rank(floating(number))
    }
}

#[test]
fn only_a_test_of_its_address_clears_a_failed_test() {
    let mut node = Node::after(drill(1, DrillStage::Test));

    node.pass(&[floating(1)], &[]);
    node.pass(&[floating(2)], &[floating(2)]);
    assert_eq!(node.remembered(), [floating(1)]);

    node.pass(&[floating(1)], &[floating(1)]);
    assert!(node.remembered().is_empty());
}

#[test]
fn any_drill_of_its_group_clears_a_failed_takeover() {
    let mut node = Node::after(drill(1, DrillStage::Takeover));
    node.record(drill(3, DrillStage::Takeover));

    node.pass(&[floating(2)], &[]);

    assert_eq!(node.remembered(), [floating(3)]);
}

#[test]
fn a_failed_takeover_does_not_replace_a_failed_test() {
    let mut node = Node::after(drill(1, DrillStage::Test));

    node.record(drill(1, DrillStage::Takeover));
    node.pass(&[floating(1)], &[]);

    assert_eq!(node.remembered(), [floating(1)]);
}

#[test]
fn an_operator_forgets_one_group_or_all() {
    let mut node = Node::new();
    for number in [1, 3, 4] {
        node.record(drill(number, DrillStage::Test));
    }

    node.forget(Some(floating(2)));
    assert_eq!(node.remembered(), [floating(4), floating(3)]);

    node.forget(None);
    assert!(node.remembered().is_empty());
}

#[test]
fn an_address_that_the_node_may_not_serve_is_refused() {
    let mut node = Node::new();

    let cx = &mut node.harness.at(0);
    let result = node.addresses.failed_drills.record(cx, drill(99, DrillStage::Test), &node.settings);

    assert!(result.is_err());
}

#[test]
fn a_reload_drops_only_the_addresses_that_it_removes() {
    let mut node = Node::after(drill(1, DrillStage::Test));
    node.record(drill(30, DrillStage::Test));

    let mut config = node.settings.config.clone();
    config.addresses.pop();
    node.settings.replace(config);
    node.addresses.failed_drills.configure(&mut node.harness.at(0), &node.settings);
    node.end_write(Ok(()));

    assert_eq!(node.remembered(), [floating(1)]);
    assert_eq!(node.writes().last().map(Vec::len), Some(1));
}

#[test]
fn the_next_daemon_remembers_what_was_stored() {
    let failed_drills = Node::after(drill(1, DrillStage::Test)).writes().remove(0);

    let mut node = Node::new();
    node.addresses.failed_drills = FailedDrills::new(&Startup { failed_drills, ..startup() });
    node.addresses.failed_drills.configure(&mut node.harness.at(0), &node.settings);

    assert_eq!(node.rank(1), Rank::LastResort);
    assert!(node.writes().is_empty());
}

#[test]
fn the_output_of_a_test_is_not_stored() {
    let writes = Node::after(drill(1, DrillStage::Test)).writes();

    assert_eq!(writes[0][0].problem, Ending::Exited(7).into());
}

#[test]
fn only_the_newest_failures_keep_one_short_line() {
    let mut node = Node::new();
    for number in 1..=30 {
        let problem = Failure::private("long\n".repeat(500));
        node.record(FailedDrill { problem, ..drill(number, DrillStage::Test) });
    }

    let all = node.addresses.failed_drills.all();
    let text: String = all.iter().map(|drill| drill.problem.details.for_operator()).collect();

    assert_eq!(text.chars().count(), WITH_DETAILS * FailedDrill::DETAILS_MAX);
    assert!(!text.contains('\n'));
}

#[test]
fn a_request_waits_for_the_write_that_has_its_change() {
    let mut node = Node::after(drill(1, DrillStage::Test));
    node.record(drill(3, DrillStage::Test));
    node.await_disk();

    node.end_write(Ok(()));
    assert!(node.answers().is_empty());

    node.end_write(Ok(()));
    assert_eq!(node.answers(), [Response::Done]);
}

#[test]
fn a_request_that_changes_nothing_is_answered_at_once() {
    let mut node = Node::new();

    node.forget(None);
    node.await_disk();

    assert_eq!(node.answers(), [Response::Done]);
}

#[test]
fn a_failed_write_is_reported_and_the_next_request_repeats_it() {
    let mut node = Node::after(drill(1, DrillStage::Test));
    node.await_disk();

    node.end_write(Err(FileError::Full));
    assert!(matches!(&node.answers()[..], [Response::Refused { reason }] if reason.contains("disk full")));
    assert_eq!(node.rank(1), Rank::LastResort);

    node.await_disk();
    assert_eq!(node.writes().len(), 1);
}

#[test]
fn a_request_does_not_wait_for_a_stalled_disk() {
    let mut node = Node::after(drill(1, DrillStage::Test));
    node.await_disk();

    let cx = &mut node.harness.at(WRITE_TIMEOUT.as_secs());
    node.addresses.failed_drills.poll_requests(cx, &node.settings, &mut node.transport);

    assert!(matches!(node.answers()[..], [Response::Refused { .. }]));
}

#[test]
fn the_host_is_a_last_resort_for_the_group_and_for_nothing_else() {
    let mut node = Node::after(drill(1, DrillStage::Test));
    node.hear(2, node.lists(Rank::Full));

    assert_eq!([1, 2, 3].map(|number| node.rank(number)), [Rank::LastResort, Rank::LastResort, Rank::Full]);
}

#[test]
fn a_holder_keeps_its_rank_once_the_cluster_has_started() {
    let mut node = Node::after(drill(1, DrillStage::Test));
    node.hear(2, node.lists(Rank::Full));
    node.served.insert(floating(2));
    assert_eq!(node.rank(1), Rank::Full);

    node.cluster_started = false;
    assert_eq!(node.rank(1), Rank::LastResort);
}

#[test]
fn the_target_of_a_move_has_the_full_rank() {
    let mut node = Node::after(drill(1, DrillStage::Test));
    node.hear(2, node.lists(Rank::Full));

    node.pinned.insert(floating(1));

    assert_eq!(node.rank(1), Rank::Full);
}

#[test]
fn the_host_beats_a_last_resort_only_while_no_healthy_host_is_left() {
    let mut node = Node::after(drill(1, DrillStage::Test));

    node.hear(2, node.lists(Rank::LastResort));
    assert_eq!(node.rank(1), Rank::Full);

    node.hear(3, node.lists(Rank::Full));
    assert_eq!(node.rank(1), Rank::LastResort);
}

#[test]
fn a_node_of_a_pair_has_its_usual_rank_without_its_partner_but_not_during_the_start_up() {
    let mut node = Node::after(drill(1, DrillStage::Test));
    node.has_lost_partner = true;
    assert_eq!(node.rank(1), Rank::Full);

    node.cluster_started = false;
    assert_eq!(node.rank(1), Rank::LastResort);
}

#[test]
fn the_host_competes_with_one_whose_weighted_check_is_down() {
    let mut node = Node::after(drill(3, DrillStage::Test));
    let checks = Criteria::of(&node.settings.config).results(|_| Some(false));

    node.hear(2, Lists { checks, ..node.lists(Rank::Full) });

    assert_eq!(node.rank(3), Rank::Full);
}

#[test]
fn another_host_with_a_failed_drill_is_worse_only_if_it_is_unhealthy() {
    let mut node = Node::after(drill(1, DrillStage::Test));
    node.hear_of_drill(2, drill(2, DrillStage::Test));
    node.hear(2, node.lists(Rank::LastResort));
    assert_eq!(node.rank(1), Rank::LastResort);

    node.peers.get_mut(host(2)).unwrap().state.flags = NodeFlags::UNHEALTHY;
    assert_eq!(node.rank(1), Rank::Full);
}

#[test]
fn another_host_with_a_failed_drill_is_better_only_as_the_holder() {
    let mut node = Node::after(drill(1, DrillStage::Test));
    node.hear(3, node.lists(Rank::LastResort));
    node.hear_of_drill(2, drill(2, DrillStage::Test));

    node.hear(2, node.lists(Rank::Full));
    assert_eq!(node.rank(1), Rank::Full);

    let holds = [floating(1), floating(2)].into_iter().collect();
    node.hear(2, Lists { holds, ..node.lists(Rank::Full) });
    assert_eq!(node.rank(1), Rank::LastResort);
}
