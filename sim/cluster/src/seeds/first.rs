//! Sequences that a fixed share of the runs begins with: the costly ones, and those whose bugs show only in an intact cluster.

use standin_base::rng::Rng;
use standin_cluster::Fence;

use super::script::Script;
use super::{claims, leaders, lost_lists, maintenance, membership, operations, reloads, serials, timings};

const STREAM: u64 = 68;
const FENCE_STREAM: u64 = 1_068;
const PAIR_STREAM: u64 = 1_099;

/// A sequence, in how many of a hundred runs it is drawn, whether it is possible in a cluster, and its steps.
type Row = (&'static str, u64, fn(&Script<'_>) -> bool, fn(&mut Script<'_>));

const ALL: [Row; 12] = [
    (timings::STALL, 3, |_| true, timings::short_stalls),
    (timings::KILL, 2, |_| true, timings::kill_daemons),
    // A second with 30 ms costs as much as twenty with `normal`.
    (timings::SHORT, 2, |_| true, timings::short_timing),
    (timings::LONG, 2, |_| true, timings::long_timing),
    (
        "add-nodes",
        6,
        |it| it.nodes.len() % 2 == 1 && !it.spares().is_empty(),
        membership::add_to_bare_majority,
    ),
    ("restart-in-the-past", 4, |it| it.nodes.len() > 2, operations::restart_in_the_past),
    ("dead-nodes-file", 4, |it| it.nodes.len() > 2, membership::dead_nodes_file),
    ("replace-all", 4, |it| it.nodes.len() == 3 && !it.spares().is_empty(), lost_lists::replace_all),
    ("start-anew", 2, |it| it.nodes.len() > 2, membership::start_anew),
    ("serve-in-turn", 4, |it| it.nodes.len() == 2, serials::serve_in_turn),
    ("persistent-drain", 2, |_| true, maintenance::persistent_drain),
    ("pause-moves", 3, |it| !it.config().checks.is_empty(), maintenance::pause),
];

/// Rows for certain sizes of clusters. They take their share only where they are possible. More than 22 for four
/// nodes would change seed 42, which the manual shows.
const BY_SIZE: [Row; 27] = [
    (leaders::EXCLUDE, 20, |it| it.nodes.len() == 5, leaders::exclude_node),
    (leaders::SLOW_CANDIDATE, 12, |it| it.nodes.len() == 4, leaders::slow_candidate),
    (leaders::MISS_RESTART, 3, |it| it.nodes.len() == 3, leaders::miss_restart),
    (
        "hasty-restarts",
        50,
        |it| it.nodes.len() == 2 && it.config().fence == Some(Fence::Kernel),
        operations::hasty_restarts,
    ),
    (leaders::LATE_STREAM, 20, |it| it.nodes.len() == 2, leaders::late_stream),
    (lost_lists::ABANDON, 2, |it| it.nodes.len() == 4, lost_lists::abandon_first_list),
    (lost_lists::NEED_REMOVED, 2, |it| it.nodes.len() == 3, lost_lists::need_removed_node),
    (timings::KILL, 8, |it| matches!(it.nodes.len(), 3 | 4), timings::kill_in_turn),
    ("restart-in-the-past", 10, |it| it.nodes.len() == 3, operations::restart_in_the_past),
    ("mix-fences", 25, |it| it.nodes.len() == 2, operations::mix_fences),
    (leaders::SLOW_CANDIDATE, 30, |it| it.nodes.len() == 5, leaders::slow_candidate),
    (lost_lists::ABANDON, 5, |it| it.nodes.len() == 3, lost_lists::propose_to_removed_node),
    ("wrong-clock-rate", 8, |it| it.nodes.len() == 2, operations::wrong_clock_rate),
    ("serve-in-turn", 6, |it| it.nodes.len() == 2, serials::serve_in_turn),
    ("quick-reboot", 3, |it| it.nodes.len() == 2, operations::quick_reboot),
    ("lose-uplink", 2, |it| it.nodes.len() == 3, operations::lose_uplink),
    (
        lost_lists::NEED_UNNAMED,
        6,
        |it| it.nodes.len() == 3 && !it.spares().is_empty(),
        lost_lists::need_unnamed_host,
    ),
    ("provider-fails", 12, |it| it.nodes.len() == 3 && it.has_claims(), claims::move_to_refused_host),
    ("remove-nodes", 3, |it| it.nodes.len() == 3, membership::remove_with_full_disks),
    (
        "cut-new-holder",
        3,
        |it| it.nodes.len() == 3 && !it.config().addresses.is_empty(),
        serials::cut_new_holder,
    ),
    ("drop-announcements", 3, |it| it.nodes.len() == 3, operations::drop_announcements),
    ("move-group", 10, |it| it.nodes.len() == 3 && !it.group().is_empty(), operations::move_group),
    ("wrong-file", 3, |it| matches!(it.nodes.len(), 3 | 5), membership::lone_files),
    (
        "start-anew",
        9,
        |it| matches!(it.nodes.len(), 3 | 5) && !it.spares().is_empty(),
        membership::start_anew,
    ),
    ("replace-all", 5, |it| it.nodes.len() == 3 && !it.spares().is_empty(), lost_lists::replace_all),
    (reloads::MISTYPE, 4, |it| it.nodes.len() != 4, reloads::mistype_check),
    (reloads::ADD, 4, |it| it.nodes.len() != 4, reloads::add_addresses),
];

/// Perhaps begins a run with one of the sequences; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let mut left = rng.below(100);
    let rows = || ALL.iter().chain(BY_SIZE.iter().filter(|(_, _, is_possible, _)| is_possible(it)));
    let drawn = rows().find(|(_, share, ..)| left.checked_sub(*share).map(|rest| left = rest).is_none());
    let Some((name, _, is_possible, write)) = rows().find(|(name, ..)| wanted == [*name]).or(drawn) else {
        return;
    };
    if wanted.contains(name) && it.nodes.len() > 1 && is_possible(it) {
        it.begin(name, rng);
        write(it);
        it.end();
    }
}

/// Perhaps begins the run of a pair with a node that starts at a bad moment. Later in a run, other faults mostly excuse the
/// outcome.
pub(super) fn draw_start_in_pair(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, PAIR_STREAM);
    // The gap between the ranges leaves the seeds that `tests/simulation/plants.rs` records with their traces.
    let (name, write): (_, fn(&mut Script<'_>)) = match rng.below(100) {
        0..15 if !it.config().return_home => ("boot-deaf", operations::boot_deaf_repeatedly),
        15..22 => ("hasty-restarts", operations::return_before_expiry),
        40..52 => ("quick-reboot", operations::quick_reboot),
        _ => return,
    };
    if it.steps.is_empty() && it.nodes.len() == 2 && wanted.contains(&name) {
        it.begin(name, rng);
        write(it);
        it.end();
    }
}

/// Perhaps begins a run that has no sequence yet with a defeated fence.
pub(super) fn draw_defeated_fence(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, FENCE_STREAM);
    if it.steps.is_empty() && it.nodes.len() > 2 && wanted.contains(&"defeat-fence") && rng.chance(200_000) {
        it.begin("defeat-fence", rng);
        operations::defeat_fence(it);
        it.end();
    }
}
