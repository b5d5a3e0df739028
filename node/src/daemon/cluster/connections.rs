//! The machine's jobs on client connections. Whatever takes time in proportion to their number runs on other threads.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use standin_cluster::{Connection, Fact};
use standin_core::host::{AddressError, Placed};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::{JoinHandle, spawn_local};

use crate::net::connections::connection_watch::{Changes, ConnectionWatch};
use crate::net::connections::tickle_thread::{Interface, TickleThread};
use crate::net::{Net, Which};
use crate::runtime::jobs::addresses;
use crate::runtime::turn_batch::TurnBatch;

/// The most connections in one fact.
const BATCH: usize = 1024;
/// How long the removal of an address waits for its connections to be closed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Watches, closes and tickles connections.
pub(super) struct Connections {
    net: Net,
    facts: UnboundedSender<Fact>,
    watch: Rc<ConnectionWatch>,
    tickles: TickleThread,
    /// The number of each address's present watch. Reports of an earlier one are dropped.
    serials: Rc<RefCell<BTreeMap<IpAddr, u64>>>,
    last_serial: u64,
    new_watches: TurnBatch<(Placed, u64)>,
    closing: BTreeMap<IpAddr, JoinHandle<()>>,
}

impl Connections {
    pub(super) fn start(net: Net, facts: UnboundedSender<Fact>) -> io::Result<Self> {
        let (sender, mut changes) = unbounded_channel();
        let watch = Rc::new(ConnectionWatch::start(move |changes| drop(sender.send(changes)))?);
        let serials = Rc::new(RefCell::new(BTreeMap::new()));
        let (current, to) = (Rc::clone(&serials), facts.clone());
        spawn_local(async move {
            while let Some(Changes { address, serial, opened, closed }) = changes.recv().await {
                if current.borrow().get(&address) == Some(&serial) {
                    report(&to, address, &opened, &closed);
                }
            }
        });
        let tickles = TickleThread::start()?;
        let (new_watches, closing) = Default::default();
        Ok(Self { net, facts, watch, tickles, serials, last_serial: 0, new_watches, closing })
    }

    pub(super) fn watch(&mut self, placed: Placed) {
        self.last_serial += 1;
        self.serials.borrow_mut().insert(placed.address, self.last_serial);
        self.new_watches.push((placed, self.last_serial), || {
            let (net, watch, serials) = (self.net.clone(), Rc::clone(&self.watch), Rc::clone(&self.serials));
            async move |all: Vec<(Placed, u64)>| {
                for some in all.chunk_by(|a, b| a.0.interface == b.0.interface) {
                    let index = net.index_of(&some[0].0.interface).await;
                    let serials = serials.borrow();
                    let current =
                        some.iter().filter(|(placed, serial)| serials.get(&placed.address) == Some(serial));
                    current.for_each(|(placed, serial)| watch.watch(placed, index, *serial));
                }
            }
        });
    }

    /// Returns whether the address was being watched.
    pub(super) fn unwatch(&self, address: IpAddr) -> bool {
        self.watch.unwatch(address);
        self.serials.borrow_mut().remove(&address).is_some()
    }

    pub(super) fn close(&mut self, placed: Placed) {
        let (net, address) = (self.net.clone(), placed.address);
        let task =
            spawn_local(async move { drop(addresses::destroy_connections(&net, &placed, Which::All).await) });
        self.closing.insert(address, task);
    }

    /// Removes an address. The connections that this destroys are reported, however young they are.
    pub(super) fn remove_address(
        &mut self,
        placed: Placed,
    ) -> impl Future<Output = Result<(), AddressError>> + use<> {
        let (was_watched, closing) = (self.unwatch(placed.address), self.closing.remove(&placed.address));
        let (net, facts) = (self.net.clone(), self.facts.clone());
        async move {
            if let Some(closing) = closing {
                let _ = tokio::time::timeout(CLOSE_TIMEOUT, closing).await;
            }
            let mut destroyed = addresses::remove(&net, &placed).await?;
            destroyed.retain(|connection| was_watched && connection.client.ip() != placed.address);
            report(&facts, placed.address, &destroyed, &[]);
            Ok(())
        }
    }

    /// Destroys connections of an address that has left, and reports them.
    pub(super) fn destroy(&self, placed: Placed, which: Which) -> impl Future<Output = ()> + use<> {
        let (net, facts) = (self.net.clone(), self.facts.clone());
        async move {
            let mut destroyed = addresses::destroy_connections(&net, &placed, which).await;
            destroyed.retain(|connection| connection.client.ip() != placed.address);
            report(&facts, placed.address, &destroyed, &[]);
        }
    }

    pub(super) fn tickle(&self, interface: String, connections: Vec<Connection>) {
        let (net, tickles) = (self.net.clone(), self.tickles.clone());
        spawn_local(async move {
            let on = Interface { index: net.index_of(&interface).await, vrf: net.vrf_of(&interface).await };
            tickles.send(connections, on);
        });
    }
}

/// Closed connections come first, since they make room.
fn report(facts: &UnboundedSender<Fact>, address: IpAddr, opened: &[Connection], closed: &[Connection]) {
    let closed = closed.chunks(BATCH).map(|batch| (Vec::new(), batch.to_vec()));
    for (opened, closed) in closed.chain(opened.chunks(BATCH).map(|batch| (batch.to_vec(), Vec::new()))) {
        let _ = facts.send(Fact::Connections { address, opened, closed });
    }
}
