//! For `standin check`: other machines that answer for the file's addresses.

use std::collections::BTreeMap;
use std::io;

use standin_cluster::{Status, summarise};
use standin_core::host::Placed;
use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::mpsc::unbounded_channel;

use crate::config::host::Host;
use crate::config::{Address, ClusterFile};
use crate::net::{Net, OtherHolder};

/// A line for each machine that answers for addresses which the `running` daemon's cluster does not serve. None if the
/// neighbours cannot be asked, as without privileges.
pub(super) fn warnings(file: &ClusterFile, host: &Host, running: Option<&Status>) -> Vec<String> {
    let mut places = Vec::new();
    for Address { public, claim, .. } in &file.addresses {
        let (address, prefix) = (public.address, public.bits);
        // A provider's router may answer for any address.
        if claim.is_none() && running.is_none_or(|status| status.holder(address).is_none()) {
            let up = public.interfaces.iter().filter(|name| host.interfaces.get(*name) == Some(&true));
            places.extend(up.map(|name| Placed { interface: name.clone(), address, prefix }));
        }
    }
    let mut by_machine = BTreeMap::<_, Vec<_>>::new();
    for holder in find(&places, file).unwrap_or_default() {
        by_machine.entry(holder.mac).or_default().push(holder.address);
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

fn find(places: &[Placed], file: &ClusterFile) -> io::Result<Vec<OtherHolder>> {
    if places.is_empty() {
        return Ok(Vec::new());
    }
    let (facts, _unread) = unbounded_channel();
    let runtime = Builder::new_current_thread().enable_all().build_local(LocalOptions::default())?;
    runtime.block_on(async {
        let net = Net::open(facts).await?;
        net.set_balanced(file.balanced_addresses());
        net.find_other_hosts(places).await
    })
}
