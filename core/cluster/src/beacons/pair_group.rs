//! What the [pair rule](super::pair_rule) derives from all addresses of a group.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::frame::Fitness;
use super::pair_slot::Slot;

pub(super) type Group = Vec<(IpAddr, Slot)>;

fn slots(group: &Group) -> impl Iterator<Item = &Slot> {
    group.iter().map(|(_, slot)| slot)
}

/// How well this node could serve a group. Without one of its links, it still serves the clients on the others.
pub(super) fn own_fitness(group: &Group) -> Fitness {
    let linked = slots(group).filter(|slot| !slot.lacks_carrier);
    let fitness = linked.map(|slot| Fitness::of(slot.offer, slot.is_outweighed)).min().unwrap_or_default();
    if slots(group).any(|slot| slot.lacks_carrier) { fitness.min(Fitness::Impaired) } else { fitness }
}

/// Until when the partner counts as a better holder of a group. It must be heard on each link on which this node could serve.
pub(super) fn partner_is_better_until(group: &Group, own: Fitness) -> Instant {
    let until = |slot: &Slot| {
        if slot.partner_fitness > own { slot.partner_stands_by_until } else { Instant::START }
    };
    let could_serve = |slot: &&Slot| own > Fitness::Useless && !slot.link.is_demoted && !slot.lacks_carrier;

    let on_each_link = slots(group).filter(could_serve).map(until).min();
    on_each_link.or_else(|| slots(group).map(until).max()).unwrap_or(Instant::START)
}

/// Until when a holder that has lost a link leaves the whole group to its partner, which needs one grant to take it.
///
/// That link may have carried the heartbeats. If one has been echoed since, the leader decides instead.
pub(super) fn left_to_partner_until(group: &Group, echoed: Option<Instant>, grant: Duration) -> Instant {
    let losses = slots(group).filter_map(|slot| slot.unplugged_at);
    let unreported = losses.filter(|lost| echoed.is_none_or(|sent| sent <= *lost));
    unreported.max().map_or(Instant::START, |lost| lost + grant.times(2))
}
