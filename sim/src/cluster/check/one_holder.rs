//! No address is on two hosts.
//!
//! The only exception that a network can cause is a pair, as its files name it, that is partitioned. The others are those
//! of "What it does not promise" in `docs/quorum.md`: wrong clocks, a host that wakes without a packet fence, and a guard
//! that is killed where the kernel does not fence. What an operator adds by hand is not the cluster's doing.

use std::rc::Rc;

use standin_core::cluster::{Cluster, Fence};
use standin_core::time::Duration;

use super::super::host::active_config;
use super::super::settings::Layout;
use super::is_partitioned;
use crate::check::{Checker, Violation};
use crate::kit_helpers::{hosts_in_sentence, name_and_promise};
use crate::world::ids::HostId;
use crate::world::time::Moment;
use crate::world::{News, World};

/// How wrong a clock may run, in parts per million.
const DRIFT_MAX: u32 = 10_000;
/// How long an exception outlasts its cause: grants expire, and one node of a pair releases its addresses.
const AFTERMATH: Duration = Duration::from_secs(4);

/// An exception to the invariant, which lasts as long as its cause and a while longer.
#[derive(Clone, Copy, Debug, Default)]
struct Exception {
    caused: bool,
    until: Moment,
}

impl Exception {
    fn update(&mut self, now: Moment, caused: bool, aftermath: Duration) {
        if std::mem::replace(&mut self.caused, caused) && !caused {
            self.until = now + aftermath;
        }
    }

    fn applies(self, now: Moment) -> bool {
        self.caused || now < self.until
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct HostState {
    clock_jumps: u32,
    wrong_clock: Exception,
    /// Its addresses may outlast its lease.
    unfenced: Exception,
    /// Its file names two nodes, which cannot reach each other.
    split_pair: Exception,
}

pub(super) struct OneHolder {
    layout: Rc<Layout>,
    hosts: Vec<HostState>,
    /// When to look again at duplicates that were excused.
    due: Option<Moment>,
    looked: u64,
}

impl OneHolder {
    pub(super) fn new(layout: Rc<Layout>) -> Self {
        Self { hosts: vec![HostState::default(); layout.hosts.len()], layout, due: None, looked: 0 }
    }

    fn update_exceptions(&mut self, world: &World<Cluster>) {
        let now = world.now();
        for (host, state) in world.members().zip(&mut self.hosts) {
            let there = world.host(host);
            state.wrong_clock.caused |=
                std::mem::replace(&mut state.clock_jumps, there.clock.jumps()) != there.clock.jumps();
            state.wrong_clock.update(now, there.clock.drift_ppm().unsigned_abs() > DRIFT_MAX, AFTERMATH);

            let (own, config) = (self.layout.address(host), active_config(world, host));
            let sleeps = there.suspended.is_some() && !there.has_packet_fence();
            let unguarded = world.is_guard_killed(host) && !there.has_kernel_fencing() && !there.brisk();
            let late = config
                .lease_timing(
                    own,
                    config.fence.filter(|fence| *fence == Fence::Kernel).unwrap_or(Fence::Guard),
                )
                .fence;
            state.unfenced.update(now, sleeps || unguarded, late + Duration::from_millis(1));

            let partner = match config.nodes[..] {
                [one, other] | [other, one] if one == own => self.layout.host_at(other),
                _ => None,
            };
            let is_split = partner.is_some_and(|partner| is_partitioned(&self.layout, world, host, partner));
            state.split_pair.update(now, is_split, AFTERMATH);
        }
    }

    fn check(&mut self, world: &World<Cluster>) -> Result<(), Violation> {
        self.update_exceptions(world);
        self.due = None;
        let now = world.now();
        for &address in world.watched() {
            self.looked += 1;
            if world.public_holders(address).nth(1).is_none() {
                continue;
            }
            let state = |host: &HostId| self.hosts[host.index()];
            let counts =
                |host: &HostId| !world.is_added_by_hand(*host, address) && !state(host).unfenced.applies(now);
            let holders: Vec<_> = world.public_holders(address).filter(counts).collect();
            let is_pair =
                holders.len() == 2 && holders.iter().all(|host| state(host).split_pair.applies(now));
            if holders.len() > 1 && !is_pair && !self.hosts.iter().any(|host| host.wrong_clock.applies(now)) {
                let what = format!("{address} is on {} at the same time", hosts_in_sentence(&holders));
                return Err(Violation::safety("no-split-brain", what));
            }
            let ends = self.hosts.iter().flat_map(|it| [it.wrong_clock, it.unfenced, it.split_pair]);
            self.due = ends.map(|exception| exception.until).filter(|until| *until > now).min();
        }
        Ok(())
    }
}

impl Checker<Cluster> for OneHolder {
    name_and_promise!(
        "one-holder",
        "No address is on two hosts, unless the files name a pair and it is partitioned."
    );

    fn news(&mut self, world: &World<Cluster>, news: &News<Cluster>) -> Result<(), Violation> {
        if matches!(news, News::Changed) { self.check(world) } else { Ok(()) }
    }

    fn due(&self) -> Option<Moment> {
        self.due
    }

    fn look(&mut self, world: &World<Cluster>) -> Result<(), Violation> {
        self.check(world)
    }
}
