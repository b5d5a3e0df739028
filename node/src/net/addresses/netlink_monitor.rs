//! Reports the kernel's interfaces and addresses as facts: all of them first, then every change.
//!
//! Netlink messages are read in batches and applied to a copy of the kernel's state; what is reported is
//! the difference to the state reported last. So a change is reported once however often the kernel
//! repeats it, an address that went and came back within a batch is not reported, and after lost messages
//! it is enough to read the whole state again.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::iter::{from_fn, once};
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use netlink_sys::Socket;
use nix::errno::Errno;
use standin_core::host::{Fact, Placed};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender};
use tokio::sync::{Mutex, oneshot};

use crate::net::kernel_state::{Backlog, Kernel, KernelState, Place};
use crate::net::netlink::{is_usable, messages};

/// Pause after the state could not be read.
const RETRY: Duration = Duration::from_millis(100);

/// Reports what changes in the kernel's state.
#[derive(Debug)]
pub(in crate::net) struct NetlinkMonitor {
    /// Says when there are messages.
    news: AsyncFd<Arc<Socket>>,
    /// Locked while addresses are removed or replaced: what is off for a moment only is not reported.
    kernel: Arc<Mutex<Kernel>>,
    reported: NamedState,
    tell: UnboundedSender<Fact>,
    /// Callers that wait until everything received so far is reported.
    asked: UnboundedReceiver<oneshot::Sender<()>>,
}

impl NetlinkMonitor {
    /// Subscribes, reads the whole state, and reports it.
    pub(in crate::net) fn open(
        tell: UnboundedSender<Fact>,
        asked: UnboundedReceiver<oneshot::Sender<()>>,
    ) -> io::Result<(Self, Arc<Mutex<Kernel>>)> {
        let (mut kernel, socket) = Kernel::subscribe()?;
        // SAFETY: the socket owns its descriptor, gives out no other, and is closed only when its last owner, of which
        // `AsyncFd` is one, is dropped.
        let news = unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE)? };
        let mut reported = NamedState::default();
        reported.report(&mut kernel.state, &tell);
        let kernel = Arc::new(Mutex::new(kernel));
        Ok((Self { news, kernel: Arc::clone(&kernel), reported, tell, asked }, kernel))
    }

    /// Reports changes until the receiver is dropped.
    pub(in crate::net) async fn run(mut self) {
        let listener = self.tell.clone();
        tokio::select! {
            () = listener.closed() => {}
            () = self.follow() => {}
        }
    }

    async fn follow(&mut self) {
        loop {
            tokio::select! {
                ready = self.news.readable() => {
                    let Ok(mut ready) = ready else { return };
                    if self.reported.update(&self.kernel, Kernel::read_batch, &self.tell).await == Backlog::Empty {
                        ready.clear_ready();
                    }
                }
                asked = self.asked.recv() => {
                    let Some(first) = asked else { return };
                    // All that have asked by now are answered together.
                    let waiting: Vec<_> = once(first).chain(from_fn(|| self.asked.try_recv().ok())).collect();
                    self.reported.update(&self.kernel, Kernel::refresh, &self.tell).await;
                    for asker in waiting {
                        let _ = asker.send(());
                    }
                }
            }
            // A storm of news must not starve the rest of the daemon.
            tokio::task::yield_now().await;
        }
    }
}

/// The facts that follow from these netlink datagrams alone.
#[must_use]
pub fn facts_of(datagrams: &[&[u8]]) -> Vec<Fact> {
    let mut state = KernelState::default();
    datagrams.iter().flat_map(|datagram| messages(datagram)).for_each(|message| state.read(&message));
    changes(&NamedState::default(), &NamedState::of(&state))
}

/// The kernel's state by interface name, as it is reported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct NamedState {
    /// Index and state by name.
    links: BTreeMap<String, (u32, bool)>,
    addresses: BTreeSet<Placed>,
}

impl NamedState {
    fn of(state: &KernelState) -> Self {
        let mut named = Self::default();
        state.links.keys().for_each(|index| named.add(state, *index));
        named
    }

    /// An interface as the kernel has it, with its addresses.
    fn add(&mut self, state: &KernelState, index: u32) {
        let Some(link) = state.links.get(&index) else { return };
        self.links.insert(link.name.clone(), (index, link.up));
        let usable = state.on(index).filter(|(_, message)| is_usable(message));
        self.addresses.extend(
            usable.filter_map(|((_, address, prefix, _), _)| placed(state, (index, *address, *prefix))),
        );
    }

    /// Takes out an interface and its addresses.
    fn take(&mut self, name: &str) -> Self {
        let lowest = Placed { interface: name.to_owned(), address: [0; 4].into(), prefix: 0 };
        let addresses: Vec<_> =
            self.addresses.range(lowest..).take_while(|placed| placed.interface == name).cloned().collect();
        for placed in &addresses {
            self.addresses.remove(placed);
        }
        let links = self.links.remove_entry(name).into_iter().collect();
        Self { links, addresses: addresses.into_iter().collect() }
    }

    fn append(&mut self, mut other: Self) {
        self.links.append(&mut other.links);
        self.addresses.append(&mut other.addresses);
    }

    /// Has the kernel's state read, until that succeeds, and reports what has changed.
    async fn update<T: Send + 'static>(
        &mut self,
        kernel: &Arc<Mutex<Kernel>>,
        read: fn(&mut Kernel) -> Result<T, Errno>,
        tell: &UnboundedSender<Fact>,
    ) -> T {
        loop {
            let (mut kernel, read) = Kernel::read_shared(kernel, read).await;
            if kernel.state.has_news_of_links() {
                kernel.links_changed.notify_one();
            }
            self.report(&mut kernel.state, tell);
            drop(kernel);
            match read {
                Ok(read) => return read,
                Err(error) => tracing::warn!(%error, "cannot list interfaces and addresses; trying again"),
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Tells what is no longer as it was told. Only what the kernel has spoken of is looked at: a host may make and delete
    /// thousands of interfaces.
    fn report(&mut self, state: &mut KernelState, tell: &UnboundedSender<Fact>) {
        // Without a receiver the monitor is about to end.
        let tell = |fact| drop(tell.send(fact));
        let touched = state.take_touched();
        let (mut old, mut new) = (Self::default(), Self::default());
        if touched.all {
            (old, new) = (take(self), Self::of(state));
        }
        for (index, name) in &touched.links {
            old.append(self.take(name));
            new.add(state, *index);
        }
        changes(&old, &new).into_iter().for_each(tell);
        self.append(new);
        let mut appeared = Vec::new();
        for place in touched.places {
            let Some(placed) = placed(state, place) else { continue };
            let (index, address, prefix) = place;
            let is_there =
                state.at(index, address).any(|(key, message)| key.2 == prefix && is_usable(message));
            if is_there && self.addresses.insert(placed.clone()) {
                appeared.push(Fact::Appeared(placed));
            } else if !is_there && self.addresses.remove(&placed) {
                tell(Fact::Vanished(placed));
            }
        }
        appeared.into_iter().for_each(tell);
    }
}

/// An address with its interface's name, if that is known.
fn placed(state: &KernelState, (index, address, prefix): Place) -> Option<Placed> {
    let interface = state.links.get(&index)?.name.clone();
    Some(Placed { interface, address, prefix })
}

/// The facts that lead from one to the other: what goes before what comes, and an interface's
/// addresses after and before it. A name with a new index is another interface: its addresses go
/// and come too.
fn changes(old: &NamedState, new: &NamedState) -> Vec<Fact> {
    let index = |seen: &NamedState, name: &str| seen.links.get(name).map(|(index, _)| *index);
    let same = |name: &str| index(old, name) == index(new, name);
    let mut facts = Vec::new();
    let vanished = |placed: &&Placed| !new.addresses.contains(*placed) || !same(&placed.interface);
    facts.extend(old.addresses.iter().filter(vanished).cloned().map(Fact::Vanished));
    for name in old.links.keys().filter(|name| !same(name)) {
        facts.push(Fact::InterfaceGone { name: name.clone() });
    }
    for (name, (index, up)) in &new.links {
        if old.links.get(name) != Some(&(*index, *up)) {
            facts.push(Fact::Interface { name: name.clone(), index: *index, up: *up });
        }
    }
    let appeared = |placed: &&Placed| !old.addresses.contains(*placed) || !same(&placed.interface);
    facts.extend(new.addresses.iter().filter(appeared).cloned().map(Fact::Appeared));
    facts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn placed(interface: &str, address: &str) -> Placed {
        Placed { interface: interface.into(), address: address.parse().unwrap(), prefix: 24 }
    }

    fn seen(links: &[(&str, u32, bool)], addresses: &[Placed]) -> NamedState {
        NamedState {
            links: links.iter().map(|(name, index, up)| ((*name).to_owned(), (*index, *up))).collect(),
            addresses: addresses.iter().cloned().collect(),
        }
    }

    #[test]
    fn an_unchanged_kernel_state_reports_nothing() {
        let some = seen(&[("eth0", 2, true)], &[placed("eth0", "10.0.0.1")]);
        assert_eq!(changes(&some, &some), []);
    }

    #[test]
    fn a_link_down_reports_its_address_vanished() {
        let old = seen(&[("eth0", 2, true)], &[placed("eth0", "10.0.0.1")]);
        let new = seen(&[("eth0", 2, false)], &[]);
        let down = Fact::Interface { name: "eth0".into(), index: 2, up: false };
        assert_eq!(changes(&old, &new), [Fact::Vanished(placed("eth0", "10.0.0.1")), down]);
    }

    #[test]
    fn a_name_with_a_new_index_is_another_interface() {
        let address = placed("eth0", "10.0.0.1");
        let old = seen(&[("eth0", 2, true)], std::slice::from_ref(&address));
        let new = seen(&[("eth0", 7, true)], std::slice::from_ref(&address));
        let gone = Fact::InterfaceGone { name: "eth0".into() };
        let come = Fact::Interface { name: "eth0".into(), index: 7, up: true };
        assert_eq!(
            changes(&old, &new),
            [Fact::Vanished(address.clone()), gone, come, Fact::Appeared(address)]
        );
    }

    #[test]
    fn a_renamed_interface_reports_its_addresses_again() {
        let old = seen(&[("eth0", 2, true)], &[placed("eth0", "10.0.0.1")]);
        let new = seen(&[("lan", 2, true)], &[placed("lan", "10.0.0.1")]);
        let gone = Fact::InterfaceGone { name: "eth0".into() };
        let come = Fact::Interface { name: "lan".into(), index: 2, up: true };
        let [went, came] = [placed("eth0", "10.0.0.1"), placed("lan", "10.0.0.1")];
        assert_eq!(changes(&old, &new), [Fact::Vanished(went), gone, come, Fact::Appeared(came)]);
    }
}
