//! Which failed drills each host must remember, and which it may, judged by the requests and their answers.
//!
//! A request that has timed out or was never answered may have taken effect. So may either of two that contradict each other
//! and overlap. Nothing is certain any more once a host has been cloned.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_cluster::{Config, DrillStage, Request};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::observer::Hosts;
use super::requests::{named_host, with_groups};
use crate::daemon::Simulated;
use crate::host;
use crate::options::group_of;
use crate::settings::Layout;

#[derive(Debug, Default)]
pub(crate) struct Drills {
    memories: BTreeMap<(HostId, IpAddr), Memory>,
    /// The requests that may still take effect.
    open: Vec<Open>,
    /// How many requests have been seen, for each host and life of its daemon.
    seen: BTreeMap<(HostId, u32), usize>,
    /// When a request last ended.
    closed: Moment,
    had_clone: bool,
}

/// What is known of one address on one host.
#[derive(Clone, Copy, Debug, Default)]
struct Memory {
    certain: Option<Certain>,
    /// Until when the host may have remembered a failure.
    possible_until: Moment,
    /// That may be a failed test, which a drill without a test does not clear.
    may_be_test: bool,
}

/// A failure that the host has stored.
#[derive(Clone, Copy, Debug)]
struct Certain {
    since: Moment,
    stage: DrillStage,
}

#[derive(Debug)]
struct Open {
    /// The host that was asked, the life of its daemon, and the index of the request there.
    on: HostId,
    life: u32,
    index: usize,
    /// The host that it concerns.
    of: HostId,
    change: Change,
    asked: Moment,
    /// A request to the opposite effect has been open at the same time.
    is_contradicted: bool,
}

#[derive(Debug)]
enum Change {
    Remember { address: IpAddr, stage: DrillStage },
    Clear(Clearing),
}

#[derive(Debug)]
enum Clearing {
    Passed { addresses: Vec<IpAddr>, tested: bool },
    Forgotten { address: IpAddr },
    AllForgotten,
}

impl Drills {
    /// Whether no drill has been reported to have failed.
    pub(crate) fn is_empty(&self) -> bool {
        self.memories.is_empty()
    }

    /// The addresses whose failure a host has surely remembered ever since `from`.
    pub(crate) fn failures(&self, host: HostId, from: Moment) -> impl Iterator<Item = IpAddr> {
        self.memories.iter().filter_map(move |(&(of, address), memory)| {
            let certain = memory.certain?;
            (of == host && certain.since <= from).then_some(address)
        })
    }

    /// Whether a host has surely remembered a failure of one of these addresses ever since `from`.
    pub(crate) fn has_failed(&self, host: HostId, group: &[IpAddr], from: Moment) -> bool {
        self.failures(host, from).any(|address| group.contains(&address))
    }

    /// Whether it may have remembered one at any time since `from`.
    pub(crate) fn may_have_failed(&self, host: HostId, group: &[IpAddr], from: Moment) -> bool {
        let may_arrive = self.open.iter().any(|open| {
            open.of == host
                && matches!(open.change, Change::Remember { address, .. } if group.contains(&address))
        });
        let mut memories = group.iter().filter_map(|address| self.memories.get(&(host, *address)));
        may_arrive || memories.any(|memory| from < memory.possible_until)
    }

    /// Whether it may be a last resort for them even as their holder or without its partner, as during the cluster's start-up.
    pub(crate) fn may_yield(
        &self,
        world: &World<impl Simulated>,
        host: HostId,
        group: &[IpAddr],
        from: Moment,
    ) -> bool {
        self.may_have_failed(host, group, from) && !host::has_seen_start_up(world, host)
    }

    /// Whether no request can have taken effect since `from`.
    pub(crate) fn is_steady(&self, from: Moment) -> bool {
        self.open.is_empty() && self.closed <= from
    }

    /// A daemon has started. A damaged file has cost it its failures.
    pub(super) fn started(&mut self, world: &World<impl Simulated>, host: HostId) {
        if host::stored_drills(&world.host(host).disk).is_none() {
            self.doubt(host, |_, _| true);
        }
    }

    /// The daemon of the `node` has loaded a file. It forgets the addresses that it may not serve.
    pub(super) fn loaded(&mut self, host: HostId, file: &Config, node: IpAddr) {
        self.doubt(host, |address, _| file.addresses_for(node).all(|entry| entry.address != address));
    }

    /// Follows the requests and their answers.
    pub(super) fn refresh(&mut self, layout: &Layout, hosts: &Hosts, world: &World<impl Simulated>) {
        for on in world.members() {
            if world.original_of(on).is_some() {
                self.had_clone = true;
                for memory in self.memories.values_mut() {
                    memory.certain = None;
                }
            }
            self.follow_requests(layout, world, on);
        }

        for open in std::mem::take(&mut self.open) {
            if !self.follow_answer(hosts, world, &open) {
                self.open.push(open);
            }
        }
    }

    fn follow_requests(&mut self, layout: &Layout, world: &World<impl Simulated>, on: HostId) {
        let Some(activity) = host::activity(world, on).filter(|activity| !activity.requests.is_empty())
        else {
            return;
        };
        let life = world.host(on).lives;
        let seen = self.seen.insert((on, life), activity.requests.len()).unwrap_or(0);

        for (index, (request, _)) in activity.requests.iter().enumerate().skip(seen) {
            let Some((node, change)) = Change::of(request) else { continue };
            let Some(of) = named_host(layout, world, on, node) else { continue };

            let mut is_contradicted = false;
            for other in self.open.iter_mut().filter(|other| other.of == of) {
                if other.change.clears() != change.clears() {
                    other.is_contradicted = true;
                    is_contradicted = true;
                }
            }
            if let Change::Clear(clearing) = &change {
                self.may_be_cleared(world, of, clearing);
            }
            self.open.push(Open { on, life, index, of, change, asked: world.now(), is_contradicted });
        }
    }

    /// Returns whether the request can take no further effect.
    fn follow_answer(&mut self, hosts: &Hosts, world: &World<impl Simulated>, open: &Open) -> bool {
        let now = world.now();
        let asked_host = world.host(open.on);
        let activity = if asked_host.lives == open.life { host::activity(world, open.on) } else { None };
        let answer = activity.and_then(|activity| activity.requests[open.index].1);

        let is_done = answer == Some(true);
        if answer == Some(false) && now == open.asked {
            return true;
        }
        // A request that was forwarded may arrive at any time.
        let has_ended = answer.is_some() || asked_host.lives != open.life;
        if !(is_done || (has_ended && open.of == open.on)) {
            return false;
        }

        self.closed = now;
        let target = hosts.get(open.of);
        let is_decisive = is_done && !open.is_contradicted && !self.had_clone && target.loaded <= open.asked;
        match &open.change {
            &Change::Remember { address, stage } => {
                let memory = self.memories.entry((open.of, address)).or_default();
                memory.possible_until = Moment::NEVER;
                memory.may_be_test |= stage == DrillStage::Test;
                if is_decisive {
                    let certain = memory.certain.get_or_insert(Certain { since: now, stage });
                    if stage == DrillStage::Test {
                        certain.stage = stage;
                    }
                }
            }
            Change::Clear(clearing) => {
                // A reload may have changed the groups meanwhile.
                self.may_be_cleared(world, open.of, clearing);
                if is_decisive {
                    self.cleared(now, open.of, &target.file, clearing);
                }
            }
        }
        true
    }

    fn may_be_cleared(&mut self, world: &World<impl Simulated>, host: HostId, clearing: &Clearing) {
        self.doubt(host, |address, stage| {
            clearing.clears(address, &Vec::from_iter(with_groups(world, &[address])), stage)
        });
    }

    fn cleared(&mut self, now: Moment, host: HostId, file: &Config, clearing: &Clearing) {
        for (&(of, address), memory) in &mut self.memories {
            let stage = if memory.may_be_test { DrillStage::Test } else { DrillStage::Takeover };
            if of == host && clearing.clears(address, &group_of(file, address), stage) {
                *memory = Memory { possible_until: memory.possible_until.min(now), ..Memory::default() };
            }
        }
    }

    /// Gives up the certainty that a host remembers the selected failures.
    fn doubt(&mut self, host: HostId, is_selected: impl Fn(IpAddr, DrillStage) -> bool) {
        for (&(of, address), memory) in &mut self.memories {
            memory.certain.take_if(|certain| of == host && is_selected(address, certain.stage));
        }
    }
}

impl Change {
    /// The node that a request concerns, and what it changes there.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other request concerns drills")]
    fn of(request: &Request) -> Option<(u32, Self)> {
        Some(match *request {
            Request::DrillFailed { node, address, stage, .. } => (node, Self::Remember { address, stage }),
            Request::DrillPassed { node, ref addresses, tested } => {
                (node, Self::Clear(Clearing::Passed { addresses: addresses.clone(), tested }))
            }
            Request::ForgetDrills { node, address: Some(address) } => {
                (node, Self::Clear(Clearing::Forgotten { address }))
            }
            Request::ForgetDrills { node, address: None } => (node, Self::Clear(Clearing::AllForgotten)),
            _ => return None,
        })
    }

    const fn clears(&self) -> bool {
        matches!(self, Self::Clear(_))
    }
}

impl Clearing {
    /// Whether it clears the failure of an address, which belongs to this `group`.
    fn clears(&self, failed: IpAddr, group: &[IpAddr], stage: DrillStage) -> bool {
        match (self, stage) {
            (Self::Passed { addresses, tested }, DrillStage::Test) => *tested && addresses.contains(&failed),
            (Self::Passed { addresses, .. }, DrillStage::Takeover) => {
                addresses.iter().any(|address| group.contains(address))
            }
            (Self::Forgotten { address }, _) => group.contains(address),
            (Self::AllForgotten, _) => true,
        }
    }
}
