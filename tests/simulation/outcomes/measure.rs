//! Runs a row's scenario, and measures what its client has lost.

use std::collections::BTreeMap;

use standin_sim_cluster::ClusterKit;
use standin_sim_cluster::player::Player;
use standin_sim_engine::panics::guarded;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::world::ids::HostId;

use super::cases::Case;

/// A kind of harm. More is worse.
pub(super) struct Column {
    pub(super) name: &'static str,
    /// The largest difference that does not count.
    pub(super) tolerance: u64,
}

pub(super) const COLUMNS: [Column; 6] = [
    Column { name: "down-ms", tolerance: 50 },
    Column { name: "moves", tolerance: 0 },
    Column { name: "broken", tolerance: 0 },
    Column { name: "hung", tolerance: 0 },
    Column { name: "restarts", tolerance: 0 },
    Column { name: "splits", tolerance: 0 },
];

/// The result of one run.
pub(super) type Harm = [u64; COLUMNS.len()];

/// Measures rows that [begin alike](Case::begins_like), and runs that beginning once for each seed.
#[derive(Default)]
pub(super) struct Meter {
    /// By seed: the totals when the client has connected, and the cluster just before the fault.
    beginnings: BTreeMap<u64, (Harm, Player)>,
}

impl Meter {
    pub(super) fn measure(&mut self, case: &Case, seed: u64) -> Harm {
        let mut harm = Harm::default();
        if let Err(panic) = guarded(|| harm = self.run(case, seed)) {
            panic!("{panic}\n{}", case.scenario(seed));
        }
        harm
    }

    fn run(&mut self, case: &Case, seed: u64) -> Harm {
        let scenario = parse::<ClusterKit>(&case.scenario(seed)).unwrap();
        let (before, fault) = scenario.steps.split_at(scenario.steps.len() - case.fault.len());
        let (initial, player) = self.beginnings.entry(seed).or_insert_with(|| {
            let mut player = Player::start(&scenario.setup).unwrap();
            let (until_connected, circumstance) = before.split_at(1 + usize::from(case.first_step.is_some()));
            player.play(until_connected);
            assert_eq!(servers(&player).last(), Some(&HostId(0)), "n0 does not serve");
            assert_eq!(player.working_connections(), 1, "the client cannot connect");
            let initial = totals(&player);
            player.play(circumstance);
            player.run_until(fault[0].at);
            (initial, player)
        });
        assert_eq!(player.world().now(), fault[0].at, "all faults must begin at the same time");
        let mut player = player.clone();
        player.play(fault);
        player.run_until(scenario.end);
        let totals = totals(&player);
        std::array::from_fn(|column| totals[column] - initial[column])
    }
}

fn totals(player: &Player) -> Harm {
    let (_, seen) = &player.world().client_view()[0];
    [
        seen.out.total.0 / 1_000,
        servers(player).len() as u64,
        (player.opened_connections() - player.working_connections()) as u64,
        player.hung_connections() as u64,
        player.service_starts().into(),
        seen.twice.count.into(),
    ]
}

/// The hosts that have answered the client, one after the other.
fn servers(player: &Player) -> Vec<HostId> {
    let (_, history) = &player.world().client_history()[0];
    let mut servers: Vec<_> = history.iter().filter_map(|sighting| sighting.by).collect();
    servers.dedup();
    servers
}
