//! Every node learns who has ordered a drain, a move or a pause, and why.

use standin_base::reader::Reader;
use standin_base::time::Duration;
use standin_cluster::{Attribution, Cause, Maintenance, MoveStage, Request, Status};
use standin_sim_engine::plan::Setup;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::player::Player;
use crate::{ClusterKit, host};

/// The holder n0, its standby n1, and a bystander. Jitter lets heartbeats overtake details.
const SCENARIO: &str = "nodes 3; set vips 1; set prefer 10.1.0.10@n0+n1+n2
    at 3s weather private all latency 1ms jitter 5ms";
const HOSTS: [HostId; 3] = [HostId(0), HostId(1), HostId(2)];
const SEEDS: u64 = 3;
/// After this time a move has been recorded.
const SETTLED_MILLIS: u64 = 2_500;

/// A cluster whose address is on n0.
struct Run {
    player: Player,
    seed: u64,
    /// How many records each host has made during the start-up.
    earlier_records: [usize; 3],
}

impl Run {
    fn start(seed: u64) -> Self {
        let scenario = parse::<ClusterKit>(SCENARIO).unwrap();
        let mut player = Player::start(&Setup { seed, ..scenario.setup }).unwrap();
        player.play(&scenario.steps);
        player.run_until(Moment::START + Duration::from_secs(5));

        let earlier_records = HOSTS.map(|host| host::files(player.world(), host).moves.len());
        Self { player, seed, earlier_records }
    }

    /// Each seed gives its commands on another host.
    fn ask(&mut self, request: Request, then_millis: u64) {
        self.player.ask(HOSTS[self.seed as usize % HOSTS.len()], request);
        self.pass(then_millis);
    }

    fn act(&mut self, step: &str, then_millis: u64) {
        let mut steps = parse::<ClusterKit>(&format!("nodes 3\nat 0s {step}")).unwrap().steps;
        steps[0].at = self.player.world().now();
        self.player.play(&steps);
        self.pass(then_millis);
    }

    fn pass(&mut self, millis: u64) {
        self.player.run_until(self.player.world().now() + Duration::from_millis(millis));
    }

    fn assert_shown(&self, select: impl Fn(Status) -> Option<Attribution>, expected: Option<&Attribution>) {
        for host in HOSTS {
            let status = host::status(self.player.world(), host).unwrap();
            assert_eq!(select(status).as_ref(), expected, "seed {}, on {host}", self.seed);
        }
    }

    /// The causes of the moves from one host to another that a host has recorded.
    fn causes(&self, host: HostId) -> Vec<Cause> {
        let records =
            host::files(self.player.world(), host).moves.iter().skip(self.earlier_records[host.index()]);
        let moves =
            records.filter(|one| one.stage == MoveStage::Final && one.from.is_some() && one.to.is_some());
        moves.map(|one| one.why.clone()).collect()
    }

    /// All hosts have recorded the same words for exactly these commands.
    fn assert_recorded(&self, expected: &[Option<Attribution>]) {
        let first = self.causes(HOSTS[0]);
        let recorded: Vec<_> = first.iter().map(|cause| cause.attribution().cloned()).collect();
        assert_eq!(recorded, expected, "seed {}: {first:?}", self.seed);

        for host in HOSTS {
            assert_eq!(self.causes(host), first, "seed {}, on {host}", self.seed);
        }
    }
}

fn admin() -> Attribution {
    Attribution::new("admin", "new kernel")
}

fn drain(by: Attribution) -> Request {
    Request::DrainPersistently { node: 0, seconds: None, force: false, by: Some(by) }
}

const UNDRAIN: Request = Request::Undrain { node: 0, state: Maintenance::Drained };

fn move_to(node: u32, by: Option<Attribution>) -> Request {
    Request::Move { address: [10, 1, 0, 10].into(), node, by }
}

fn drainer(mut status: Status) -> Option<Attribution> {
    status.nodes.remove(0).drained_by
}

fn mover(mut status: Status) -> Option<Attribution> {
    status.addresses.remove(0).moved_by
}

fn pauser(status: Status) -> Option<Attribution> {
    status.paused_by
}

#[test]
fn a_drain_names_its_user_on_every_node_until_it_ends() {
    for seed in 0..SEEDS {
        let mut run = Run::start(seed);
        run.ask(drain(admin()), SETTLED_MILLIS);
        run.assert_shown(drainer, Some(&admin()));
        run.assert_recorded(&[Some(admin())]);

        run.act("restart all", 4_000);
        run.assert_shown(drainer, Some(&admin()));

        run.ask(UNDRAIN, 500);
        run.assert_shown(drainer, None);
    }
}

#[test]
fn a_drain_that_ends_before_its_move_is_recorded_keeps_its_user() {
    for seed in 0..SEEDS {
        let mut run = Run::start(seed);
        run.ask(drain(admin()), 150);
        assert_eq!(run.causes(HOSTS[2]), [], "seed {seed}");

        run.ask(UNDRAIN, SETTLED_MILLIS);
        run.assert_recorded(&[Some(admin())]);
    }
}

#[test]
fn each_of_several_quick_moves_keeps_its_own_user() {
    let users = [Some(admin()), Some(Attribution::of_drill("bob")), None, Some(Attribution::new("eve", ""))];
    for seed in 0..SEEDS {
        let mut run = Run::start(seed);
        for (node, by) in [1, 2, 1, 2].into_iter().zip(&users) {
            run.ask(move_to(node, by.clone()), 250);
            run.assert_shown(mover, by.as_ref());
        }

        run.pass(SETTLED_MILLIS);
        run.assert_recorded(&users);
    }
}

#[test]
fn a_later_pin_does_not_inherit_the_user_of_a_move() {
    let addresses = || vec![[10, 1, 0, 10].into()];
    let mut run = Run::start(0);
    run.ask(move_to(1, Some(admin())), 250);
    run.ask(Request::Unpin { addresses: addresses(), node: 1 }, 250);
    run.ask(Request::Pin { addresses: addresses(), node: 1 }, SETTLED_MILLIS);

    assert!(host::status(run.player.world(), HOSTS[0]).unwrap().addresses[0].moved_by_hand);
    run.assert_shown(mover, None);
}

#[test]
fn a_pause_keeps_its_user_through_a_rolling_restart() {
    for seed in 0..SEEDS {
        let mut run = Run::start(seed);
        run.ask(Request::Pause { seconds: None, by: Some(admin()) }, 500);
        run.assert_shown(pauser, Some(&admin()));

        for host in HOSTS {
            run.act(&format!("restart-gracefully {host}"), 3_000);
        }
        run.assert_shown(pauser, Some(&admin()));

        run.ask(Request::Pause { seconds: None, by: None }, 500);
        run.assert_shown(pauser, None);
    }
}

#[test]
fn a_drill_is_named_in_public_but_no_user_is() {
    let mut run = Run::start(0);
    run.ask(drain(admin()), SETTLED_MILLIS);
    run.ask(move_to(2, Some(admin())), SETTLED_MILLIS);
    run.ask(move_to(1, Some(Attribution::of_drill("admin"))), SETTLED_MILLIS);
    let causes = run.causes(HOSTS[2]);

    let private: Vec<_> = causes.iter().map(|cause| cause.describe(Reader::OPERATOR)).collect();
    let public: Vec<_> = causes.iter().map(|cause| cause.withheld().describe(Reader::OPERATOR)).collect();
    assert_eq!(
        private,
        [
            "node 10.0.0.1 was drained by admin (new kernel)",
            "moved by admin (new kernel)",
            "moved by a drill of admin"
        ]
    );
    assert_eq!(public, ["node 10.0.0.1 was drained", "moved by hand", "moved by a drill"]);
}
