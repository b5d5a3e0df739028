//! Finds the interfaces in other VRFs, where the same bits as a floating address are the host's own address.

use std::collections::{BTreeMap, BTreeSet};

use crate::net::netlink::Link;

/// Remembers where floating addresses may have been, since one can stay there after a reload or a change of the interface.
#[derive(Debug, Default)]
pub(crate) struct Vrfs {
    interfaces: BTreeSet<u32>,
    /// By the VRF's own index; `None` is the default one.
    used: BTreeSet<Option<u32>>,
}

const fn vrf_of(link: &Link) -> Option<u32> {
    if link.layers.is_vrf { Some(link.index) } else { link.layers.vrf }
}

impl Vrfs {
    /// The interfaces whose VRF has never had one of the `configured` ones, with their indices.
    pub(in crate::net) fn others(
        &mut self,
        links: &BTreeMap<u32, Link>,
        configured: &BTreeSet<String>,
    ) -> BTreeMap<String, u32> {
        self.interfaces.retain(|index| links.contains_key(index));
        self.interfaces
            .extend(links.values().filter(|link| configured.contains(&link.name)).map(|link| link.index));
        self.used.extend(self.interfaces.iter().map(|index| vrf_of(&links[index])));
        let is_other = |link: &&Link| match self.used.is_empty() {
            true => vrf_of(link).is_some(),
            false => !self.used.contains(&vrf_of(link)),
        };
        links.values().filter(is_other).map(|link| (link.name.clone(), link.index)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::link_layers::Layers;
    use super::*;

    #[test]
    fn a_vrf_counts_from_the_first_time_that_it_has_a_configured_interface() {
        let link = |(index, name, vrf): (u32, &str, _)| {
            let layers = Layers { vrf, is_vrf: name == "red", ..Layers::default() };
            (index, Link { index, name: name.into(), up: true, loopback: false, mac: None, layers })
        };
        let links =
            [(1, "eth0", None), (2, "eth1", None), (3, "eth2", Some(4)), (4, "red", None)].map(link).into();
        let mut vrfs = Vrfs::default();
        let mut others = |name: &str| Vec::from_iter(vrfs.others(&links, &[name.into()].into()).into_keys());
        assert_eq!(others("missing"), ["eth2", "red"]);
        assert_eq!(others("eth1"), ["eth2", "red"]);
        assert!(others("eth2").is_empty() && others("eth1").is_empty());
    }
}
