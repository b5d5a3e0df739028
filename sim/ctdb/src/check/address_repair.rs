//! The local check: a table that does not agree with its own kernel is found within a round or
//! two, whatever the cause.

use std::net::IpAddr;
use std::rc::Rc;

use standin_base::sorted::SortedMap;
use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::{RecoveryMode, RunState};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::busy_leaders::Busy;
use super::reachability::Shared;
use super::view::{is_active, node};

/// How often a difference is looked at, while there is one.
const LOOK: Duration = Duration::from_secs(1);
/// How long a difference may go unnoticed while nothing keeps the node from looking, where rounds are a second
/// apart.
const UNSEEN_MAX: Duration = Duration::from_secs(6);

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Repaired {
    cluster: Rc<Cluster>,
    truth: Shared,
    /// Tables that differ from their kernels, and since when that was not said.
    wrong: SortedMap<(HostId, IpAddr), Moment>,
    /// How each kernel was when it was last looked at.
    kernels: SortedMap<HostId, u64>,
    /// Leaders amid a recovery or a takeover run: their next round is some time away.
    busy: Busy,
    next: Option<Moment>,
    looked: u64,
}

impl Repaired {
    pub(super) fn new(cluster: Rc<Cluster>, truth: Shared) -> Self {
        Self { cluster, truth, ..Self::default() }
    }

    fn compare_all(&mut self, world: &World<Ctdb>, host: HostId) {
        self.wrong.retain(|(of, _), _| *of != host);
        let Some((machine, own)) = node(world, host) else { return };
        for public in machine.public_addresses() {
            self.compare(world, (host, public.address), public.holder == Some(own));
        }
    }

    fn compare_one(&mut self, world: &World<Ctdb>, host: HostId, address: IpAddr) {
        self.wrong.remove(&(host, address));
        let Some((machine, own)) = node(world, host) else { return };
        if let Some(public) = machine.public_addresses().find(|public| public.address == address) {
            self.compare(world, (host, address), public.holder == Some(own));
        }
    }

    fn compare(&mut self, world: &World<Ctdb>, (host, address): (HostId, IpAddr), held: bool) {
        self.looked += 1;
        if held != world.host(host).kernel.holds(address) {
            self.wrong.insert((host, address), world.now());
            self.next.get_or_insert(world.now() + LOOK);
        }
    }

    /// Whether something keeps a node from looking, or from being sure.
    fn is_hindered(&self, world: &World<Ctdb>, host: HostId, since: Moment) -> bool {
        let Some((machine, _)) = node(world, host) else { return true };
        let truth = self.truth.borrow();
        let works = !self.busy.is(host)
            && machine.runstate() == RunState::Running
            && is_active(world, host)
            && machine.recovery_mode() == RecoveryMode::Normal
            && machine.takeover_runs_off().is_none()
            && !machine.is_electing()
            // A leader waits for its own scripts, however long they take.
            && !machine.public_addresses().any(|public| machine.is_changing(public.address))
            && truth.steady_since(host, since);
        // A round waits for all nodes that count as connected.
        !works || !truth.hears_all_since(world, host, since)
    }
}

impl Checker<Ctdb> for Repaired {
    name_and_promise!(
        "address-repair",
        "An address missing from a kernel, or wrongly there, is noticed within two rounds."
    );

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        if self.cluster.config.failover_disabled {
            return Ok(());
        }
        self.busy.watch(news);
        match news {
            News::Changed => {
                for host in world.members() {
                    let changes = world.host(host).kernel.changes();
                    if self.kernels.insert(host, changes) != Some(changes) {
                        self.compare_all(world, host);
                    }
                }
            }
            News::Started(host) | News::Exited(host, _) => self.wrong.retain(|(of, _), _| of != host),
            News::Notice(
                host,
                Notice::Taking { address, .. }
                | Notice::Taken { address, .. }
                | Notice::TakeFailed { address, .. }
                | Notice::Released { address, .. }
                | Notice::ReleaseFailed { address }
                | Notice::ReleaseRedundant { address, .. }
                | Notice::Updating { address, .. }
                | Notice::Updated { address, .. },
            ) => self.compare_one(world, *host, *address),
            News::Notice(host, Notice::RunStateReached { .. } | Notice::AddressesReloaded { .. }) => {
                self.compare_all(world, *host);
            }
            // The difference has been found; what comes of it is the leader's to decide.
            News::Notice(host, Notice::AddressWrong { address, .. }) => {
                self.wrong.remove(&(*host, *address));
            }
            // There is no check while a run is on, and runs that fail every second may meet every check.
            News::Notice(_, Notice::TakeoverStarted) => {
                self.wrong.values_mut().for_each(|since| *since = world.now());
            }
            News::Notice(..) | News::Meddled(..) | News::Spins(..) => {}
        }
        Ok(())
    }

    fn due(&self) -> Option<Moment> {
        self.next
    }

    fn look(&mut self, world: &World<Ctdb>) -> Result<(), Violation> {
        let now = world.now();
        let all: Vec<_> = self.wrong.iter().map(|(what, since)| (*what, *since)).collect();
        for ((host, address), since) in all {
            self.looked += 1;
            // A table is put right without a word, too. And an operator may have taken off the list
            // what its node did not hold: what the kernel has is not looked at then.
            let differs = node(world, host).is_some_and(|(machine, own)| {
                let there = world.host(host).kernel.holds(address);
                machine.knows_public_address(address) && (machine.holder_of(address) == Some(own)) != there
            });
            if !differs {
                self.wrong.remove(&(host, address));
            } else if self.is_hindered(world, host, since) {
                self.wrong.insert((host, address), now);
            } else if now.since(since) >= UNSEEN_MAX + self.cluster.rounds_later().times(2) {
                let what = format!("{host} has not seen for {} that {address} is wrong", now.since(since));
                return Err(Violation::safety("wrong-address-is-noticed", what));
            }
        }
        self.next = (!self.wrong.is_empty()).then_some(now + LOOK);
        Ok(())
    }
}
