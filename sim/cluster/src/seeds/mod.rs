//! What a seed draws for a cluster: its hosts and files (`settings`), single faults (`families`), and the sequences of steps
//! that operators go through (`membership`, `lost_lists`, `operations`), which are written in a `script`.
//!
//! All of it is drawn as the text of a scenario, so whatever a seed does, a scenario can do.

mod address_checks;
mod address_nodes;
mod beacons;
mod claims;
mod clients;
mod clones;
mod demotions;
mod dense_changes;
mod drill;
mod failed_drills;
mod families;
mod first;
mod force;
mod founding;
mod green_light;
mod growing_pair;
mod harmless_addresses;
mod isolation;
mod lasting;
mod late_network;
mod leaders;
mod long_outages;
mod lost_lists;
mod lost_router;
mod maintenance;
mod membership;
mod neighbours;
mod old_lists;
mod operations;
mod overload;
mod pair_changes;
mod paths;
mod reloads;
mod requests;
mod restraint;
mod script;
mod serials;
mod services;
mod settings;
mod stalls;
#[cfg(test)]
mod tests;
mod timings;
mod tolerances;
mod unit_faults;

use std::ops::Range;

use standin_base::rng::Rng;
use standin_cluster::Fence;
use standin_sim_engine::plan::Step;
use standin_sim_engine::world::time::Moment;

pub(super) use self::families::FAMILIES;
pub(super) use self::restraint::Restraint;
use self::script::Script;
pub(super) use self::settings::{HOSTS, draw_settings};
use super::Action;
use super::options::limits_nodes;
use super::settings::Layout;

/// A procedure of several steps.
struct Sequence {
    name: &'static str,
    /// How likely it is for a cluster as it is now, against the others; 0 if it is impossible there.
    weight: fn(&Script<'_>) -> u64,
    write: fn(&mut Script<'_>),
}

const fn sequence(
    name: &'static str,
    weight: fn(&Script<'_>) -> u64,
    write: fn(&mut Script<'_>),
) -> Sequence {
    Sequence { name, weight, write }
}

const fn when(is_possible: bool, weight: u64) -> u64 {
    if is_possible { weight } else { 0 }
}

const SEQUENCES: [Sequence; 88] = [
    sequence("add-nodes", |it| when(!it.spares().is_empty(), 10 * it.spares().len() as u64), membership::add),
    sequence("remove-nodes", |it| when(it.nodes.len() > 1, it.nodes.len() as u64), membership::remove),
    sequence(
        "replace-nodes",
        |it| when(it.nodes.len() > 1 && !it.spares().is_empty(), 10),
        membership::replace,
    ),
    sequence("wrong-file", |it| when(it.nodes.len() > 1, 6), membership::wrong_file),
    sequence(
        "dead-nodes-file",
        |it| when(it.nodes.len() > 2, it.nodes.len() as u64),
        membership::dead_nodes_file,
    ),
    sequence("start-anew", |it| when(it.nodes.len() > 2, 5), membership::start_anew),
    sequence("replace-disk", |_| 4, membership::replace_disk),
    sequence("change-timing", |_| 4, operations::change_timing),
    sequence("change-option", |_| 5, operations::change_option),
    sequence("boot-deaf", |it| if it.nodes.len() == 2 { 8 } else { 1 }, operations::boot_deaf),
    sequence("boot-in-the-past", |it| if it.nodes.len() == 2 { 8 } else { 1 }, operations::boot_in_the_past),
    sequence("restart-in-the-past", |it| when(it.nodes.len() > 2, 2), operations::restart_in_the_past),
    sequence(
        "drop-fragments",
        |it| if it.config().addresses.len() > 40 { 80 } else { 1 },
        operations::drop_fragments,
    ),
    sequence("restart-last-host", |_| 3, operations::restart_last_host),
    sequence("rolling-restart", |_| 2, operations::rolling_restart),
    sequence(
        "move-group",
        |it| when(!it.group().is_empty() && it.nodes.len() > 1, 8),
        operations::move_group,
    ),
    sequence("second-cluster", |it| when(!it.spares().is_empty(), 5), membership::second_cluster),
    sequence("undo-removal", |it| when(it.nodes.len() > 2, 3), membership::undo_removal),
    sequence(
        "replace-all",
        |it| when(it.nodes.len() == 3 && !it.spares().is_empty(), 12),
        lost_lists::replace_all,
    ),
    sequence(
        "found-pair-twice",
        |it| when(matches!(it.nodes.len(), 2 | 3) && it.hosts().len() > 2, 2),
        lost_lists::found_pair_twice,
    ),
    sequence(
        "swap-partner",
        |it| when(it.nodes.len() == 2 && !it.spares().is_empty(), 8),
        lost_lists::swap_partner,
    ),
    sequence(
        "mix-fences",
        |it| when(it.nodes.len() > 1, if it.nodes.len() == 2 { 4 } else { 1 }),
        operations::mix_fences,
    ),
    sequence("quick-reboot", |it| when(it.nodes.len() > 1, 2), operations::quick_reboot),
    sequence("late-link", |it| if it.layout.hosts[0].is_ipv6() { 8 } else { 0 }, operations::late_link),
    sequence(
        "hasty-restarts",
        |it| if it.nodes.len() == 2 && it.config().fence == Some(Fence::Kernel) { 50 } else { 2 },
        operations::hasty_restarts,
    ),
    sequence("wrong-clock-rate", |it| when(it.nodes.len() > 1, 1), operations::wrong_clock_rate),
    sequence("stall-disks", |_| 4, stalls::stall_disks),
    sequence(
        "stall-node-list",
        |it| when(it.nodes.len() > 2 || !it.spares().is_empty(), 3),
        stalls::stall_node_list,
    ),
    sequence(
        "cut-new-holder",
        |it| when(it.nodes.len() > 2 && !it.config().addresses.is_empty(), 3),
        serials::cut_new_holder,
    ),
    sequence("serve-in-turn", |it| when(it.nodes.len() == 2, 4), serials::serve_in_turn),
    sequence("lose-all-power", |it| when(!it.config().addresses.is_empty(), 2), serials::lose_all_power),
    sequence("stall-logs", |_| 2, stalls::stall_logs),
    sequence("defeat-fence", |it| when(it.nodes.len() > 2, 3), operations::defeat_fence),
    sequence("drop-announcements", |it| when(it.nodes.len() > 1, 2), operations::drop_announcements),
    sequence("lose-paths", |it| when(it.has_second_path(), 30), paths::lose_in_turn),
    sequence("change-paths", |it| when(it.has_second_path(), 6), paths::change),
    sequence("split-pair", |it| when(it.nodes.len() == 2, 8), paths::split_pair),
    sequence("pause-moves", |_| 10, maintenance::pause),
    sequence("persistent-drain", |_| 3, maintenance::persistent_drain),
    sequence("idle-clients", |it| when(!it.config().addresses.is_empty(), 8), clients::idle_clients),
    sequence(
        "switch-roles",
        |it| when(!it.address_checks().is_empty() && it.servers().len() > 1, 40),
        address_checks::switch_roles,
    ),
    sequence("late-call", |it| when(it.has_claims() && it.nodes.len() > 1, 25), claims::late_call),
    sequence("provider-fails", |it| when(it.has_claims(), 40), claims::provider_fails),
    sequence("change-claims", |it| when(it.has_claims(), 10), claims::change_claims),
    sequence("change-address-nodes", |it| when(limits_nodes(it.config()), 50), address_nodes::change),
    // Drawn apart from the others, as the first of a run.
    sequence(force::NAME, |_| 0, force::force_quorum),
    sequence(clones::NAME, |_| 0, clones::clone_node),
    sequence(timings::STALL, |_| 0, timings::short_stalls),
    sequence(timings::KILL, |_| 0, timings::kill_daemons),
    sequence(timings::SHORT, |_| 0, timings::short_timing),
    sequence(timings::LONG, |_| 0, timings::long_timing),
    sequence(leaders::EXCLUDE, |_| 0, leaders::exclude_node),
    sequence(leaders::SLOW_CANDIDATE, |_| 0, leaders::slow_candidate),
    sequence(leaders::MISS_RESTART, |_| 0, leaders::miss_restart),
    sequence(leaders::LATE_STREAM, |_| 0, leaders::late_stream),
    sequence(lost_lists::ABANDON, |_| 0, lost_lists::abandon_first_list),
    sequence(lost_lists::NEED_REMOVED, |_| 0, lost_lists::need_removed_node),
    sequence(lost_lists::NEED_UNNAMED, |_| 0, lost_lists::need_unnamed_host),
    sequence(neighbours::UNRELATED, |_| 0, neighbours::unrelated_cluster),
    sequence(neighbours::JOIN_ONLY, |_| 0, neighbours::join_only),
    sequence(founding::NAME, |_| 0, founding::found_cluster),
    sequence(reloads::MISTYPE, |_| 0, reloads::mistype_check),
    sequence(reloads::ADD, |_| 0, reloads::add_addresses),
    sequence(beacons::APART, |it| when(it.nodes.len() == 2, 30), beacons::pair_apart),
    sequence(green_light::NAME, |_| 0, green_light::quiet_faults),
    sequence(services::NAME, |_| 0, services::services),
    sequence(beacons::LINK, |_| 0, beacons::fail_link),
    sequence("lose-uplink", |_| 0, operations::lose_uplink),
    sequence(overload::NAME, |_| 0, overload::overload),
    sequence(tolerances::NAME, |_| 0, tolerances::single_faults),
    sequence(old_lists::NAME, |_| 0, old_lists::upgrade),
    sequence(leaders::SLOW_EXPIRY, |_| 0, leaders::slow_expiry),
    sequence(pair_changes::NAME, |_| 0, pair_changes::change_pair),
    sequence(lasting::NAME, |_| 0, lasting::lasting_faults),
    sequence(dense_changes::NAME, |_| 0, dense_changes::dense_change),
    sequence(harmless_addresses::NAME, |_| 0, harmless_addresses::harmless_addresses),
    sequence(drill::NAME, |_| 0, drill::drill),
    sequence(growing_pair::NAME, |_| 0, growing_pair::grow_pair),
    sequence(late_network::NAME, |_| 0, late_network::late_network),
    sequence(requests::NAME, |_| 0, requests::awkward_requests),
    sequence(unit_faults::NAME, |_| 0, unit_faults::unit_faults),
    sequence(demotions::NAME, |_| 0, demotions::slow_demotion),
    sequence(isolation::NAME, |_| 0, isolation::isolated_standby),
    sequence(lost_router::NAME, |_| 0, lost_router::lost_router),
    sequence(paths::LONG_DATAGRAMS, |_| 0, paths::lose_long_datagrams),
    sequence(long_outages::NAME, |_| 0, long_outages::long_outage),
    sequence(failed_drills::NAME, |_| 0, failed_drills::failed_drill),
    // Seed 42 draws the last one.
    sequence("host-failures", |it| when(it.nodes.len() > 1, 5), operations::host_failures),
];

pub(super) const SEQUENCE_NAMES: [&str; SEQUENCES.len()] = {
    let (mut names, mut at) = ([""; SEQUENCES.len()], 0);
    while at < names.len() {
        names[at] = SEQUENCES[at].name;
        at += 1;
    }
    names
};

/// One sequence after the other, each with a random stream of its own.
pub(super) fn draw_sequences(
    layout: &Layout,
    rng: &mut Rng,
    wanted: &[&str],
    time: Range<Moment>,
) -> Vec<Step<Action>> {
    let mut script = Script::new(layout, time.start);
    let is_omitted = |name: &str| wanted.len() == SEQUENCES.len() && layout.restraint.omits_sequence(name);
    let allowed: Vec<_> = wanted.iter().copied().filter(|name| !is_omitted(name)).collect();
    force::draw(&mut script, rng.clone().bits(), &allowed);
    clones::draw(&mut script, rng.clone().bits(), wanted);
    if script.steps.is_empty() {
        neighbours::draw(&mut script, rng.clone().bits(), wanted);
    }
    if script.steps.is_empty() {
        beacons::draw_for_pair(&mut script, rng.clone().bits(), &allowed);
    }
    first::draw_start_in_pair(&mut script, rng.clone().bits(), &allowed);
    if script.steps.is_empty() {
        first::draw(&mut script, rng.clone().bits(), &allowed);
    }
    pair_changes::draw(&mut script, rng.clone().bits(), &allowed);
    beacons::draw(&mut script, rng.clone().bits(), &allowed);
    green_light::draw(&mut script, rng.clone().bits(), &allowed);
    services::draw(&mut script, rng.clone().bits(), &allowed);
    claims::draw_busy_provider(&mut script, rng.clone().bits(), &allowed);
    claims::draw_api_outage(&mut script, rng.clone().bits(), &allowed);
    first::draw_defeated_fence(&mut script, rng.clone().bits(), &allowed);
    overload::draw(&mut script, rng.clone().bits(), &allowed);
    tolerances::draw(&mut script, rng.clone().bits(), &allowed);
    old_lists::draw(&mut script, rng.clone().bits(), &allowed);
    leaders::draw(&mut script, rng.clone().bits(), &allowed);
    lasting::draw(&mut script, rng.clone().bits(), &allowed);
    dense_changes::draw(&mut script, rng.clone().bits(), &allowed);
    harmless_addresses::draw(&mut script, rng.clone().bits(), &allowed);
    drill::draw(&mut script, rng.clone().bits(), &allowed);
    growing_pair::draw(&mut script, rng.clone().bits(), &allowed);
    late_network::draw(&mut script, rng.clone().bits(), &allowed);
    requests::draw(&mut script, rng.clone().bits(), &allowed);
    unit_faults::draw(&mut script, rng.clone().bits(), &allowed);
    demotions::draw(&mut script, rng.clone().bits(), &allowed);
    isolation::draw(&mut script, rng.clone().bits(), &allowed);
    lost_router::draw(&mut script, rng.clone().bits(), &allowed);
    founding::draw(&mut script, rng.clone().bits(), &allowed);
    beacons::draw_never_passed(&mut script, rng.clone().bits(), &allowed);
    paths::draw_long_datagrams(&mut script, rng.clone().bits(), &allowed);
    let drill_seed = rng.clone().bits();
    failed_drills::draw(&mut script, drill_seed, &allowed);
    while script.now < time.end {
        let weights = SEQUENCES.iter().map(|one| when(wanted.contains(&one.name), (one.weight)(&script)));
        let mut left = rng.below(weights.clone().sum());
        let is_drawn =
            |(_, weight): &(&Sequence, u64)| left.checked_sub(*weight).map(|rest| left = rest).is_none();
        let Some((drawn, _)) = SEQUENCES.iter().zip(weights).find(is_drawn) else { break };
        if is_omitted(drawn.name) {
            continue;
        }
        script.begin(drawn.name, Rng::new(rng.bits(), 0));
        (drawn.write)(&mut script);
        script.end();
    }
    long_outages::draw(&mut script, rng.bits(), &allowed);
    failed_drills::draw_background(&mut script, drill_seed, &allowed, time.start);
    script.steps
}
