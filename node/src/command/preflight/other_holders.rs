//! Other machines that have the file's addresses: `check` warns of them, and `apply` and `reload` refuse to take such an address.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use standin_cluster::summarise;
use standin_core::host::Placed;
use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::mpsc::unbounded_channel;

use crate::config::host::Host;
use crate::config::{Address, ClusterFile};
use crate::net::{Net, OtherHolder};

/// The machine that has an address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Owner {
    /// The gateway of the host that has looked.
    Gateway,
    /// It has answered a probe, with this hardware address.
    Machine(String),
}

/// An address whose clients would be cut off if the cluster served it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Occupied {
    pub(crate) address: IpAddr,
    pub(crate) owner: Owner,
}

/// Why a command refuses these addresses, a line for each owner.
pub(crate) fn refusals<'a>(occupied: impl IntoIterator<Item = &'a Occupied>) -> Vec<String> {
    let mut by_owner = BTreeMap::<_, BTreeSet<_>>::new();
    for Occupied { address, owner } in occupied {
        by_owner.entry(owner).or_default().insert(*address);
    }

    let describe = |(owner, addresses): (&Owner, BTreeSet<IpAddr>)| {
        let addresses = summarise(addresses.into_iter()).unwrap_or_default();
        let harm = match owner {
            Owner::Gateway => format!("serving {addresses} would cut the network off from its gateway"),
            Owner::Machine(mac) => format!("serving {addresses} would displace another machine ({mac})"),
        };
        format!("{harm}: choose an unused address, or add `--force`")
    };
    by_owner.into_iter().map(describe).collect()
}

/// What this host has found out about the owners of some addresses.
#[derive(Debug, Default)]
pub(crate) struct OtherHolders {
    /// The addresses that are a gateway of this host. Nobody is asked for them.
    gateways: Vec<IpAddr>,
    /// Where the others were asked for.
    places: Vec<Placed>,
    answers: Vec<OtherHolder>,
    /// All addresses of the file.
    virtual_ips: BTreeSet<IpAddr>,
}

impl OtherHolders {
    /// Asks for the file's addresses that `should_ask` selects. Nobody answers if the neighbours cannot be asked, as without
    /// privileges.
    pub(super) fn search(file: &ClusterFile, host: &Host, should_ask: impl Fn(IpAddr) -> bool) -> Self {
        let mut found = Self::default();
        for Address { public, claim, .. } in &file.addresses {
            let (address, prefix) = (public.address, public.bits);
            found.virtual_ips.insert(address);
            if host.has_gateway(public) {
                found.gateways.push(address);
            } else if claim.is_none() && should_ask(address) {
                // A provider's router may answer for any address that has a claim.
                let up = public.interfaces.iter().filter(|name| host.interfaces.get(*name) == Some(&true));
                found.places.extend(up.map(|name| Placed { interface: name.clone(), address, prefix }));
            }
        }

        found.answers = ask(&found.places, file.balanced_addresses()).unwrap_or_default();
        found
    }

    /// A line for each machine that has answered.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut by_machine = BTreeMap::<_, Vec<_>>::new();
        for holder in &self.answers {
            by_machine.entry(&holder.mac).or_default().push(holder.address);
        }
        let lines = by_machine.into_iter().filter_map(|(mac, addresses)| {
            Some(format!(
                "another machine ({mac}) already answers for {} (expected an unused address, unless that is a node of this \
                 cluster or a host that you are migrating)",
                summarise(addresses.into_iter())?
            ))
        });
        lines.collect()
    }

    /// Which of the addresses that are new to the cluster have an owner. Blocks for a second if any was answered for.
    pub(crate) fn occupied(&self, is_new: impl Fn(IpAddr) -> bool) -> Vec<Occupied> {
        let answers: Vec<_> = self.answers.iter().filter(|answer| is_new(answer.address)).collect();
        let proxies = self.proxies(&answers);

        let gateways = self.gateways.iter().filter(|address| is_new(**address));
        let gateways = gateways.map(|address| Occupied { address: *address, owner: Owner::Gateway });
        let machines = answers.into_iter().filter(|answer| !proxies.contains(&answer.mac));
        let machines = machines
            .map(|answer| Occupied { address: answer.address, owner: Owner::Machine(answer.mac.clone()) });
        gateways.chain(machines).collect()
    }

    /// The hardware addresses that answer for unrelated addresses too, as a network with proxy ARP does. Their answers prove nothing.
    fn proxies(&self, answers: &[&OtherHolder]) -> BTreeSet<String> {
        let samples: BTreeMap<_, _> = answers.iter().map(|answer| (&answer.mac, answer.address)).collect();
        if samples.is_empty() {
            return BTreeSet::new();
        }

        let sampled: BTreeSet<_> = samples.into_values().collect();
        let places = self.places.iter().filter(|place| sampled.contains(&place.address));
        let found = with_net(async |net| {
            net.set_virtual_ips(self.virtual_ips.clone());
            net.find_proxies(places.cloned().collect()).await
        });
        found.unwrap_or_default()
    }
}

fn ask(places: &[Placed], balanced: BTreeSet<IpAddr>) -> io::Result<Vec<OtherHolder>> {
    if places.is_empty() {
        return Ok(Vec::new());
    }
    with_net(async |net| {
        net.set_balanced(balanced);
        net.find_other_hosts(places).await
    })
}

fn with_net<T>(query: impl AsyncFnOnce(Net) -> io::Result<T>) -> io::Result<T> {
    let (facts, _unread) = unbounded_channel();
    let runtime = Builder::new_current_thread().enable_all().build_local(LocalOptions::default())?;
    runtime.block_on(async { query(Net::open(facts).await?).await })
}
