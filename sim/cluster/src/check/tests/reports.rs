//! The status or the history of moves is wrong.

use standin_cluster::{Cause, CauseNode, Downtime, MoveEvent, MoveLine, ServiceFault};
use standin_leases::addresses::reason::{Obstacle, Reason};
use standin_sim_engine::kit_helpers::usual_vip4;
use standin_sim_engine::world::fault::Target;

use super::*;

pub(super) const PROOFS: &[Proof] = &[
    ("status-matches-kernels", status_differs_from_the_hosts),
    ("healthy-means-served", || hosts_do_not_answer([0, 2])),
    ("no-risk-means-redundant", || hosts_do_not_answer([1, 2])),
    ("reported-downtime-is-true", || downtime_is_reported(Mishap::PowerLoss, Some(0))),
    ("reported-downtime-is-true", || downtime_is_reported(Mishap::PowerLoss, Some(9))),
    ("reported-downtime-is-true", || downtime_is_reported(Mishap::FailedCheck, Some(0))),
    ("reported-downtime-is-true", || downtime_is_reported(Mishap::FailedCheck, Some(9))),
    ("recorded-move-happened", || move_is_invented(Some(0), Some(2))),
    ("recorded-move-happened", || move_is_invented(Some(2), Some(0))),
    ("recorded-move-happened", || move_is_invented(None, Some(0))),
    ("recorded-move-happened", || move_is_invented(Some(0), None)),
    ("histories-are-equal", history_cannot_be_fetched),
    ("routed-outage-is-reported", || watch_differs("true", Some(false), "default-route-del all")),
    ("routed-outage-is-reported", || watch_differs("none", Some(false), "default-route-del all")),
    ("routed-outage-is-reported", || watch_differs("none", Some(false), "gateway-stale all")),
    ("router-risk-is-true", || watch_differs("false", Some(true), "gateway-ignore all")),
    ("router-risk-is-true", router_that_never_answered_is_reported),
    ("router-risk-is-true", answers_survive_a_reload),
    ("failing-check-is-reported", check_hook_is_not_run),
];

/// What happens to n0, which has the address.
#[derive(Clone, Copy)]
enum Mishap {
    PowerLoss,
    FailedCheck,
}

fn status_differs_from_the_hosts() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.act("status n0");
    cluster.0.world.inject(&Fault::PowerOff(Target::One(HostId(2))));
    cluster.pass_secretly();
    cluster.broken_within(1)
}

/// The run counts as healed, although n2 still has no stream to the others.
fn history_cannot_be_fetched() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.act("firewall n2 in tcp");
    cluster.act("restart-gracefully n0");
    assert_eq!(cluster.broken_within(90), None);
    cluster.broken_at_the_end()
}

/// The file has `option`, and the daemons use another value.
fn watch_differs(option: &str, used: Option<bool>, fault: &str) -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("watch-router", option)]);
    assert_eq!(cluster.broken_within(35), None);
    for host in (0..3).map(HostId) {
        cluster.configure_secretly(host, |config| {
            config.addresses.iter_mut().for_each(|one| one.watch_router = used);
        });
    }
    cluster.act(fault);
    cluster.broken_within(45)
}

/// The option is unset, and the gateway has ignored all hosts for five seconds.
fn ignored_cluster() -> CalmCluster {
    let mut cluster = CalmCluster::new(&[("watch-router", "none")]);
    cluster.act("gateway-ignore all");
    assert_eq!(cluster.broken_within(5), None);
    cluster
}

/// The gateway has not answered since the last reload, and the daemons act as with `true`.
fn router_that_never_answered_is_reported() -> Option<&'static str> {
    let mut cluster = ignored_cluster();
    cluster.act("reload all");
    assert_eq!(cluster.broken_within(1), None);

    for host in (0..3).map(HostId) {
        cluster.configure_secretly(host, |config| {
            for address in &mut config.addresses {
                address.watch_router = Some(true);
            }
        });
    }
    cluster.broken_within(45)
}

fn answers_survive_a_reload() -> Option<&'static str> {
    let mut cluster = ignored_cluster();
    let file = host::active_config(&cluster.0.world, HostId(0)).file.clone();
    cluster.forge(HostId(0), Notice::Reloaded { file });
    cluster.broken_within(45)
}

fn check_hook_is_not_run() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("checks", "web"), ("check-hooks", "true")]);
    cluster.configure_secretly(HostId(2), |config| config.hooks.check_down = None);
    cluster.act("check-fail n2 web");
    cluster.broken_within(30)
}

fn hosts_do_not_answer(hosts: [u32; 2]) -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.act("firewall n2 stateful udp");
    for host in hosts {
        cluster.0.world.set_addresses_without_service(HostId(host), vec![usual_vip4(0)]);
    }
    cluster.broken_within(10)
}

fn downtime_is_reported(mishap: Mishap, seconds: Option<u64>) -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("checks", "web")]);
    let obstacle = match mishap {
        Mishap::PowerLoss => {
            cluster.inject(Fault::PowerOff(Target::One(HostId(0))));
            assert_eq!(cluster.broken_within(2), None);
            Obstacle::Lost { heard: None }
        }
        Mishap::FailedCheck => {
            cluster.act("check-fail n0 web");
            assert_eq!(cluster.broken_within(3), None);
            let fault = ServiceFault::CheckDown { check: "web".into(), serves_last: false, failure: None };
            Obstacle::Unhealthy { check: Some(fault) }
        }
    };

    let to = cluster.0.world.public_holders(usual_vip4(0)).next().unwrap();
    if let Some(seconds) = seconds {
        let why = Reason::Ineligible(node(0), obstacle).into();
        cluster.forge(HostId(1), moved(Some(0), Some(to.0), why, Duration::from_secs(seconds)));
    }
    cluster.broken_within(3)
}

fn move_is_invented(from: Option<u32>, to: Option<u32>) -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.forge(HostId(1), moved(from, to, Cause::default(), Duration::ZERO));
    cluster.broken_within(1)
}

fn node(number: u32) -> CauseNode {
    CauseNode::Host { address: [10, 0, 0, number as u8 + 1].into(), name: None }
}

/// A report about the first address.
pub(super) fn moved(from: Option<u32>, to: Option<u32>, why: Cause, unserved: Duration) -> Notice {
    let line = MoveLine {
        addresses: vec![usual_vip4(0)],
        from: from.map(node),
        to: to.map(node),
        why: why.clone(),
        event: MoveEvent::Moved,
        unserved,
        downtime: Downtime::Measured,
        has_left: false,
    };
    Notice::Moved {
        addresses: line.addresses.clone(),
        from,
        to,
        from_address: line.from.as_ref().and_then(CauseNode::address),
        to_address: line.to.as_ref().and_then(CauseNode::address),
        unserved,
        why,
        line: Box::new(line),
    }
}

#[test]
fn the_downtime_that_daemons_report_is_accepted() {
    assert_eq!(
        [Mishap::PowerLoss, Mishap::FailedCheck].map(|mishap| downtime_is_reported(mishap, None)),
        [None; 2]
    );
}
