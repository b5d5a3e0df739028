//! Handover: on `ctdb stop` or `ctdb ban`, the leader first moves its addresses and then steps down.

use std::rc::Rc;

use standin_base::sorted::SortedMap;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::{BanCause, By, Notice};
use standin_ctdb::types::{NodeFlags, Pnn, RunState};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::view::{held, is_inactive, leads, node};

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Handover {
    cluster: Rc<Cluster>,
    /// What each node's notices have reported so far.
    nodes: SortedMap<HostId, Node>,
    looked: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Node {
    leads: bool,
    /// Its latest ban was an operator's.
    banned_by_hand: bool,
    /// It has begun a handover.
    hands_over: bool,
    /// When it last changed its view of another node.
    flags_changed: Moment,
}

impl Handover {
    pub(super) fn new(cluster: Rc<Cluster>) -> Self {
        Self { cluster, ..Self::default() }
    }

    /// A node has become inactive at an operator's request.
    fn stopped(&mut self, world: &World<Ctdb>, host: HostId, before: Node) -> Result<(), Violation> {
        let Some((machine, own)) = node(world, host) else { return Ok(()) };
        if !before.leads || machine.runstate() != RunState::Running || !is_inactive(world, host) {
            return Ok(());
        }
        self.looked += 1;
        let fail = |what: &str| Err(Violation::safety("leader-hands-over-first", format!("{host} {what}")));
        if leads(world, host) && !machine.is_electing() {
            return fail("was stopped or banned, and still leads");
        }
        let mut others = (0..machine.node_count()).map(Pnn).filter(|pnn| *pnn != own);
        let has_taker = others.any(|pnn| machine.flags(pnn).is_some_and(|flags| flags.is_empty()))
            && before.flags_changed < world.now();
        let by_runs = self.cluster.config.quorum.is_none() && !self.cluster.config.failover_disabled;
        // As in ctdbd, a request that follows the stop can make the table name this node for an address that it lacks.
        let serves = held(world, host).any(|address| world.host(host).kernel.holds(address));
        if by_runs && has_taker && !before.hands_over && serves {
            return fail(
                "was stopped or banned while it led, and drops addresses that it has not tried to move",
            );
        }
        Ok(())
    }
}

impl Checker<Ctdb> for Handover {
    name_and_promise!(
        "handover",
        "A leader that is stopped or banned hands over its addresses, then the lead."
    );

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        if let News::Started(host) = news {
            self.nodes.remove(host);
        }
        let &News::Notice(host, ref notice) = news else { return Ok(()) };
        let Some((_, own)) = node(world, host).filter(|_| self.cluster.config.fixes.run_after_change) else {
            return Ok(());
        };
        let state = self.nodes.entry(host).or_default();
        let before = *state;
        match *notice {
            Notice::LeaderChanged { to, .. } => state.leads = to == Some(own),
            Notice::HandingOver { .. } => state.hands_over = true,
            Notice::Banned { cause, .. } => state.banned_by_hand = cause == BanCause::Told(By::Client),
            Notice::FlagsChanged { pnn, .. } if pnn != own => state.flags_changed = world.now(),
            Notice::FlagsChanged { from, to, .. } if !from.is_inactive() && to.is_inactive() => {
                state.hands_over = false;
                if to.contains(NodeFlags::STOPPED) || before.banned_by_hand {
                    return self.stopped(world, host, before);
                }
            }
            _ => {}
        }
        Ok(())
    }
}
