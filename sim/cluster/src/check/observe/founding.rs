//! Which hosts without a committed node list may vote, by the manual's rules for a new cluster.

use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::lists::Known;
use super::observer::Observer;

/// Whether a host may found a cluster under its uncommitted `list` without hearing all nodes.
pub(crate) fn needs_only_majority(seen: &Observer, host: HostId, list: &Known) -> bool {
    let it = seen.hosts.get(host);
    it.file.new_cluster.unwrap_or(list.voters.len() < 3 || it.founders == list.voters)
}

/// Whether the wait for all nodes of a new cluster may have kept a host from voting at some time since `from`.
pub(crate) fn may_wait_for_founders(seen: &Observer, host: HostId, from: Moment) -> bool {
    let Some(own) = seen.lists.of(host) else { return false };
    if own.list.is_committed() && seen.lists.get(host).blank_until <= from {
        return false;
    }

    let it = seen.hosts.get(host);
    if it.loaded > from.max(it.started) {
        // Its previous file may have made it wait.
        return true;
    }
    if it.file.new_cluster == Some(false) || needs_only_majority(seen, host, own) {
        return false;
    }

    if it.nodes.value != own.voters {
        // Its file omits it, so it takes no other node's list either.
        return true;
    }

    let others = own.voters.without(host);
    let heard = (others & seen.hosts.steady(from)).filter(|other| {
        let state = seen.lists.get(other);
        seen.hosts.are_linked(host, other, from)
            && state.voters_since <= from
            && !state.has_left
            && seen.lists.of(other).is_some_and(|its| its.voters == own.voters)
    });
    // The list of a single node suffices, if it has the same voters.
    let has_twin = heard.iter().any(|other| {
        seen.lists.get(other).blank_until <= from
            && seen.lists.of(other).is_some_and(|its| its.list.is_committed())
    });
    heard != others && !has_twin
}
