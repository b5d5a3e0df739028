//! Writes that were acknowledged, and how many of them are gone in the end, by cause. These are figures and no
//! promise: neither replication nor the disk is waited for.

use std::cell::RefCell;
use std::rc::Rc;

use standin_base::sorted::SortedMap;
use standin_gossip::{Gossip, Notice};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::history::{History, Register};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::{News, World};

use super::super::client_requests::acknowledged;
use super::super::cluster_setup::Cluster;
use super::super::facts::{all_up, owns, serves};

/// What is counted: a line of the report, and what it means.
type Count = (&'static str, &'static str);

const ACKNOWLEDGED: Count = ("writes acknowledged", "Counts the writes that a master acknowledged.");
const LOST: Count = ("writes lost", "Counts the acknowledged writes that no owner has in the end.");
const RESTART: Count = ("writes lost by a restart", "Counts those that a master came back without.");
const FAILOVER: Count =
    ("writes lost by a failover", "Counts those that had not reached the promoted replica.");
const OPERATOR: Count =
    ("writes lost by a command", "Counts those whose slot was given away without its keys.");

const NOT_LINEARIZABLE: Count =
    ("slots not linearizable", "Counts the slots whose last value no order of their writes explains.");

/// A slot that was written to.
#[derive(Debug, Default)]
struct Slot {
    /// The host that served it last, and whether it has started anew since.
    server: Option<HostId>,
    restarted: bool,
    /// The cause of each write that its server lacks, the latest last.
    losses: Vec<Count>,
}

/// One line of the report. That of [`LOST`] keeps the books for all.
#[derive(Debug)]
struct Writes {
    cluster: Rc<Cluster>,
    slots: Rc<RefCell<SortedMap<u16, Slot>>>,
    what: Count,
    count: u64,
}

pub(super) fn all(cluster: &Rc<Cluster>) -> [Box<dyn Checker<Gossip>>; 6] {
    let slots = Rc::default();
    [ACKNOWLEDGED, LOST, RESTART, FAILOVER, OPERATOR, NOT_LINEARIZABLE].map(|what| {
        Box::new(Writes { cluster: cluster.clone(), slots: Rc::clone(&slots), what, count: 0 }) as _
    })
}

impl Writes {
    fn acknowledged(&self, world: &World<Gossip>, slot: Option<u16>) -> u64 {
        let log = self.cluster.operator_log.borrow();
        let writes = log.writes.iter().filter(|write| slot.is_none_or(|slot| slot == write.slot));
        writes.map(|write| write.acknowledged(world)).sum()
    }

    /// A slot's writes, and a read of this value now. Of a client's writes in a row two can matter: the last that
    /// was acknowledged, and a later one of that value.
    fn history(&self, world: &World<Gossip>, slot: u16, value: u64) -> History<Register<u64>> {
        let mut history = History::default();
        for write in self.cluster.operator_log.borrow().writes.iter().filter(|write| write.slot == slot) {
            let connection = world.scripted_connection(write.connection);
            let unanswered =
                write.value + acknowledged(&connection.heard)..write.value + u64::from(write.times);
            if let Some(last) = (write.value..unanswered.start).next_back() {
                let number = history.ask(connection.born, Some(last));
                history.answer(number, connection.last_heard, last);
            }
            if unanswered.contains(&value) {
                history.ask(connection.born, Some(value));
            }
        }
        let read = history.ask(world.now(), None);
        history.answer(read, world.now(), value);
        history
    }

    fn each_slot(&self, mut visit: impl FnMut(u16, &mut Slot)) {
        let mut slots = self.slots.borrow_mut();
        for write in &self.cluster.operator_log.borrow().writes {
            let slot = slots.entry(write.slot).or_default();
            slot.server = slot.server.or(write.asked.map(|(host, _)| host));
        }
        slots.iter_mut().for_each(|(number, slot)| visit(*number, slot));
    }

    /// This host serves a slot now: what more is missing than before is due to how it came to.
    fn book(&self, world: &World<Gossip>, number: u16, slot: &mut Slot, host: Option<HostId>) {
        let log = self.cluster.operator_log.borrow();
        let emptied = [host, slot.server].iter().flatten().any(|host| log.emptied.contains(host));
        let cause = if host == slot.server && slot.restarted {
            RESTART
        } else if emptied || log.merged || log.touched.contains(&number) {
            OPERATOR
        } else {
            FAILOVER
        };
        let kept =
            host.and_then(|host| world.host(host).machine()?.register(number)).unwrap_or_default().writes;
        slot.losses.resize(self.acknowledged(world, Some(number)).saturating_sub(kept) as usize, cause);
        (slot.server, slot.restarted) = (host, false);
    }
}

impl Checker<Gossip> for Writes {
    fn name(&self) -> &'static str {
        self.what.0
    }

    fn promise(&self) -> &'static str {
        self.what.1
    }

    fn news(&mut self, world: &World<Gossip>, news: &News<Gossip>) -> Result<(), Violation> {
        match news {
            _ if self.what != LOST => {}
            News::Started(host) => self.each_slot(|_, slot| slot.restarted |= slot.server == Some(*host)),
            // A master that came back empty has emptied its replica, even if it never served again.
            News::Notice(_, Notice::Replicating { master, .. }) => self.each_slot(|number, slot| {
                let server = slot.server.and_then(|host| world.host(host).machine());
                if slot.restarted && server.is_some_and(|it| it.id() == *master) {
                    self.book(world, number, slot, slot.server);
                }
            }),
            News::Notice(host, Notice::StateChanged { .. } | Notice::Promoted { .. }) => {
                self.each_slot(|number, slot| {
                    if (slot.restarted || slot.server != Some(*host)) && serves(world, *host, number) {
                        self.book(world, number, slot, Some(*host));
                    }
                });
            }
            _ => {}
        }
        Ok(())
    }

    fn end(&mut self, world: &World<Gossip>, settled: bool) -> Result<(), Violation> {
        if self.what == ACKNOWLEDGED {
            self.count = self.acknowledged(world, None);
        } else if settled {
            let mut count = 0;
            self.each_slot(|number, slot| {
                let owner = all_up(world).find(|(_, machine)| owns(machine, number));
                if self.what == NOT_LINEARIZABLE {
                    let value =
                        owner.and_then(|(_, machine)| machine.register(number)).unwrap_or_default().value;
                    count += usize::from(self.history(world, number, value).check().is_err());
                }
                self.book(world, number, slot, owner.map(|(host, _)| host));
                count += slot.losses.iter().filter(|cause| [LOST, **cause].contains(&self.what)).count();
            });
            self.count = count as u64;
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.count
    }
}
