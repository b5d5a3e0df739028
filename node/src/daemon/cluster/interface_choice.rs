//! Looks for the interface of an address without `interface`, if its network came up late or the chosen one has gone.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use standin_base::address_syntax::PublicAddress;
use standin_cluster::Fact;
use standin_core::host;
use tokio::sync::mpsc::UnboundedSender;

use crate::config::ClusterFile;
use crate::config::file::host::Host;
use crate::os::thread_pool::spawn_blocking;

/// How often the host's networks are searched.
const SEARCH_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct InterfaceChoice {
    /// This host among the file's nodes, unless it serves nothing.
    node: Option<IpAddr>,
    /// The host's interfaces, as the machine knows them.
    existing: BTreeSet<String>,
    /// Some address may lack its interface.
    is_needed: bool,
    searched: Instant,
}

impl InterfaceChoice {
    pub(super) fn new() -> Self {
        Self { node: None, existing: BTreeSet::new(), is_needed: false, searched: Instant::now() }
    }

    /// A file has been activated.
    pub(super) const fn configure(&mut self, node: Option<IpAddr>) {
        (self.node, self.is_needed) = (node, true);
    }

    /// The machine is about to get this fact.
    pub(super) fn follow(&mut self, fact: &host::Fact) {
        if let host::Fact::Interface { name, .. } = fact {
            self.existing.insert(name.clone());
        } else if let host::Fact::InterfaceGone { name } = fact {
            self.is_needed |= self.existing.remove(name);
        }
    }

    /// Whether none of an address's interfaces exists. Only then does the machine use the result of a search.
    pub(super) fn lacks_interface(&self, one: &PublicAddress) -> bool {
        !one.interfaces.iter().any(|name| self.existing.contains(name))
    }

    /// Reports [`Fact::InterfacesChosen`] once an interface is in the network of an address that has none.
    pub(super) fn search(&mut self, file: &Arc<ClusterFile>, facts: &UnboundedSender<Fact>) {
        if !self.is_needed || self.searched.elapsed() < SEARCH_EVERY {
            return;
        }
        self.searched = Instant::now();
        let own = self.node.into_iter().flat_map(|node| file.left_to_choose(node));
        let lacking: BTreeSet<_> =
            own.filter(|one| self.lacks_interface(one)).map(|one| one.address).collect();
        self.is_needed = !lacking.is_empty();
        if !self.is_needed {
            return;
        }
        let (file, facts) = (Arc::clone(file), facts.clone());
        drop(spawn_blocking(move || {
            let mut next = ClusterFile::clone(&file);
            next.choose_interfaces(&Host::read().unwrap_or_default(), []);
            let found = next.host_specific().zip(file.host_specific()).filter(|(next, active)| {
                lacking.contains(&next.address) && next.interfaces != active.interfaces
            });
            let chosen: BTreeMap<_, _> =
                found.map(|(one, _)| (one.address, one.interfaces.clone())).collect();
            if !chosen.is_empty() {
                let _ = facts.send(Fact::InterfacesChosen(chosen));
            }
        }));
    }
}
