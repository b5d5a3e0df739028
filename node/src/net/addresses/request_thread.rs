//! Changes of addresses, on a thread of their own.
//!
//! The kernel changes one interface at a time: while another program removes one, a request can wait for a second.
//! The daemon's own thread has heartbeats to answer meanwhile. Requests that wait go to the kernel together.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::iter::once;
use std::mem::take;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::thread;

use nix::libc::NETLINK_ROUTE;
use standin_core::host::{AddressError, Placed};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{Mutex, oneshot};

use crate::net::fence::packet_fence::FencedInterfaces;
use crate::net::kernel_state::Kernel;
use crate::net::netlink::Netlink;
use crate::net::{Lifetime, addresses};
use crate::os::realtime;

/// Addresses changed at a time. During a removal the kernel's state is locked.
const TOGETHER: usize = 100;

/// What the thread is asked for.
pub(in crate::net) enum Request {
    Change(Change),
    /// Sets the lifetime of addresses, if the function says that this is still wanted then.
    Renew(BTreeSet<IpAddr>, Lifetime, Box<dyn Fn() -> bool + Send>),
    /// From now on attaches this fence to an interface before it adds an address there.
    PutBehind(Arc<FencedInterfaces>),
    /// Gives addresses these labels from now on.
    Label(BTreeMap<IpAddr, String>),
    /// Uses the settings of a cluster in which these IPv6 addresses are preferred.
    Configure(BTreeSet<IpAddr>),
    /// Restores the options of these addresses, if the function says that this is still wanted then.
    RestoreOptions(Arc<[Placed]>, Arc<BTreeSet<IpAddr>>, Box<dyn Fn() -> bool + Send>),
}

/// What is done with an address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::net) enum Operation {
    Add,
    Remove,
}

/// An address to be put on or taken off.
pub(in crate::net) struct Change {
    adds: bool,
    placed: Placed,
    answer: oneshot::Sender<Result<(), AddressError>>,
}

/// Ends when it is dropped, after what was asked before.
#[derive(Debug)]
pub(in crate::net) struct RequestThread(Sender<Request>);

impl RequestThread {
    /// Starts it, scheduled as the calling thread is. The monitor is asked to look after each change.
    pub(in crate::net) fn start(
        kernel: Arc<Mutex<Kernel>>,
        monitor: UnboundedSender<oneshot::Sender<()>>,
    ) -> io::Result<Self> {
        let (requests, asked) = channel::<Request>();
        let mut netlink = Netlink::open(NETLINK_ROUTE)?;
        let urgent = realtime::is_realtime();
        thread::Builder::new().name("netlink".into()).spawn(move || {
            if urgent {
                // If it is refused, a busy host delays changes of addresses.
                let _ = realtime::enable_realtime();
            }
            let mut waiting = Vec::new();
            while let Ok(first) = asked.recv() {
                take_in(&kernel, once(first).chain(asked.try_iter()), &mut waiting);
                // Requests other than changes read the kernel's reports too.
                if waiting.is_empty() && kernel.blocking_lock().state.has_news() {
                    let _ = monitor.send(oneshot::channel().0);
                }
                while !waiting.is_empty() {
                    realtime::resume_realtime();
                    change_together(&kernel, &mut netlink, take_next(&kernel, &mut waiting));
                    // The monitor was to hear of what has been read here.
                    let _ = monitor.send(oneshot::channel().0);
                    take_in(&kernel, asked.try_iter(), &mut waiting);
                }
            }
        })?;
        Ok(Self(requests))
    }

    /// Puts an address on, or takes it off. If nothing waits for the answer any more when its turn comes, it is not
    /// done.
    pub(in crate::net) async fn change(
        &self,
        operation: Operation,
        placed: Placed,
    ) -> Result<(), AddressError> {
        let (answer, answered) = oneshot::channel();
        self.send(Request::Change(Change { adds: operation == Operation::Add, placed, answer }));
        answered.await.unwrap_or(Err(AddressError::Other))
    }

    pub(in crate::net) fn send(&self, request: Request) {
        // The thread lives as long as this does, unless a request panicked: then none succeeds.
        let _ = self.0.send(request);
    }
}

/// Changes have to wait for their turn; what is to be renewed is renewed at once.
fn take_in(kernel: &Mutex<Kernel>, requests: impl Iterator<Item = Request>, waiting: &mut Vec<Change>) {
    // Of several renewals the last counts: else there may be no time for anything else.
    let mut renewal = None;
    for request in requests {
        match request {
            Request::Change(change) => waiting.push(change),
            Request::PutBehind(fence) => kernel.blocking_lock().fence = Some(fence),
            Request::Renew(all, lifetime, still) => renewal = Some((all, lifetime, still)),
            Request::RestoreOptions(all, floating, still) => {
                addresses::restore_options(&mut kernel.blocking_lock(), &all, &floating, &still);
            }
            Request::Configure(preferred) => kernel.blocking_lock().settings.configure(preferred),
            Request::Label(all) => addresses::label(&mut kernel.blocking_lock(), all),
        }
    }
    if let Some((all, lifetime, still)) = renewal {
        let mut kernel = kernel.blocking_lock();
        kernel.expiring = lifetime == Lifetime::Expiring;
        if still()
            && let Err(error) = addresses::renew(&mut kernel, &all)
        {
            tracing::debug!(%error, "lifetimes of public addresses were not renewed");
        }
    }
}

/// Takes some of the changes that wait. Of each address one at a time, so that their order does not matter, and those
/// last that take off an address with secondaries: of 2,500 in a subnet each such costs the kernel 50 ms.
fn take_next(kernel: &Mutex<Kernel>, waiting: &mut Vec<Change>) -> Vec<Change> {
    let mut changing = BTreeSet::new();
    // Additions at the front are next in any case, so thousands behind them need not be sorted each time.
    if waiting
        .get(..TOGETHER)
        .is_some_and(|next| next.iter().all(|it| it.adds && changing.insert(it.placed.address)))
    {
        return waiting.drain(..TOGETHER).collect();
    }
    changing.clear();
    let (mut changes, later): (Vec<_>, Vec<_>) =
        take(waiting).into_iter().partition(|change| changing.insert(change.placed.address));
    let kernel = kernel.blocking_lock();
    changes.sort_by_cached_key(|change| !change.adds && addresses::is_primary(&kernel, &change.placed));
    *waiting = changes.split_off(changes.len().min(TOGETHER));
    waiting.extend(later);
    changes
}

fn change_together(kernel: &Mutex<Kernel>, netlink: &mut Netlink, mut changes: Vec<Change>) {
    changes.retain(|change| !change.answer.is_closed());
    // What goes off first cannot take along what comes.
    let (adds, drops): (Vec<_>, Vec<_>) = changes.into_iter().partition(|change| change.adds);
    answer(drops, |all| addresses::drop(&mut kernel.blocking_lock(), all));
    answer(adds, |all| addresses::add_unlocked(kernel, netlink, all));
}

fn answer(all: Vec<Change>, change: impl FnOnce(&[&Placed]) -> Vec<Result<(), AddressError>>) {
    if all.is_empty() {
        return;
    }
    let results = change(&all.iter().map(|change| &change.placed).collect::<Vec<_>>());
    for (Change { answer, .. }, result) in all.into_iter().zip(results) {
        let _ = answer.send(result);
    }
}
