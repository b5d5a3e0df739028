//! Finds interfaces that clients cannot reach although they have a carrier: bridges and bonds without a working uplink,
//! what is stacked on them, and their ports.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use nix::libc::NETLINK_ROUTE;

use super::link_layers::Kind;
use crate::net::netlink::{Link, Netlink};

/// The kernel nests interfaces no deeper.
const DEPTH_MAX: u8 = 8;

type Links = BTreeMap<u32, Link>;

/// Judges interfaces, and remembers which bridges have had an uplink: one that never had any may serve guests only.
#[derive(Debug, Default)]
pub(crate) struct Uplinks {
    had_uplink: BTreeSet<u32>,
}

impl Uplinks {
    /// Those of these interfaces that clients cannot reach, each with a reason that follows its name in a sentence.
    pub(in crate::net) fn problems(
        &mut self,
        links: &Links,
        names: &BTreeSet<String>,
    ) -> BTreeMap<String, String> {
        self.had_uplink.retain(|index| links.contains_key(index));
        let problem = |link: &Link| {
            let master = link.layers.master.and_then(|master| links.get(&master));
            let as_port =
                master.map(|master| match matches!(master.layers.kind, Kind::Bridge | Kind::Bond) {
                    true => format!("is a port of {0} (expected {0} in `interface`)", master.name),
                    false => {
                        "is a port of a virtual switch (expected the switch's own interface in `interface`)"
                            .into()
                    }
                });
            Some((link.name.clone(), as_port.or_else(|| self.below(links, link, DEPTH_MAX))?))
        };
        links.values().filter(|link| names.contains(&link.name)).filter_map(problem).collect()
    }

    /// What is wrong with the interfaces that carry a link's packets.
    fn below(&mut self, links: &Links, link: &Link, depth: u8) -> Option<String> {
        let depth = depth.checked_sub(1)?;
        let what = match link.layers.kind {
            Kind::Bridge => "bridge",
            Kind::Bond => "bond",
            Kind::Stacked(lower) => {
                let lower = links.get(&lower)?;
                return Some(format!(
                    "is on top of {}, which {}",
                    lower.name,
                    self.below(links, lower, depth)?
                ));
            }
            Kind::Guest | Kind::OpenVswitch | Kind::Other => return None,
        };
        let failure = |port: &Link| {
            let why = match () {
                () if !port.up => "has no link".into(),
                () if port.layers.is_blocked => "does not forward".into(),
                () => self.below(links, port, depth)?,
            };
            Some(format!("{} {why}", port.name))
        };
        let failures: Vec<Option<String>> = uplinks_of(links, link).map(failure).collect();
        if failures.is_empty() {
            return self
                .had_uplink
                .contains(&link.index)
                .then(|| format!("is a {what} whose uplink was removed"));
        }
        self.had_uplink.insert(link.index);
        let failures: Vec<String> = failures.into_iter().collect::<Option<_>>()?;
        Some(format!("is a {what} without a working uplink ({})", failures.join(", ")))
    }
}

fn uplinks_of<'l>(links: &'l Links, master: &'l Link) -> impl Iterator<Item = &'l Link> {
    let ports = links.values().filter(|port| port.layers.master == Some(master.index));
    ports.filter(|port| master.layers.kind == Kind::Bond || port.layers.kind != Kind::Guest)
}

/// For `standin check`: the problems of these interfaces now, and those whose uplink cannot be watched. A sentence each.
pub(crate) fn warnings(names: &BTreeSet<String>) -> io::Result<Vec<String>> {
    let links: Links =
        Netlink::open(NETLINK_ROUTE)?.links()?.into_iter().map(|link| (link.index, link)).collect();
    let problems = Uplinks::default().problems(&links, names).into_iter();
    let problems =
        problems.map(|(name, problem)| format!("{name} {problem}: this host serves its addresses last"));
    let is_unwatched = |link: &&Link| {
        let kind = link.layers.kind;
        kind == Kind::OpenVswitch || kind == Kind::Bridge && uplinks_of(&links, link).next().is_none()
    };
    let unwatched = links.values().filter(|link| names.contains(&link.name)).filter(is_unwatched).map(|link| {
        format!(
            "{} is a bridge without a recognisable uplink: if clients are outside this host, add a [[check]] that \
             pings the gateway",
            link.name
        )
    });
    Ok(problems.chain(unwatched).collect())
}

#[cfg(test)]
mod tests {
    use super::super::link_layers::Layers;
    use super::*;

    /// Bonds and VLANs cannot be created in every test environment.
    #[test]
    fn a_vlan_on_a_bridge_on_a_bond_needs_one_cable() {
        let link = |(index, name, kind, master): (u32, &str, Kind, Option<u32>)| {
            let layers = Layers { kind, master, ..Layers::default() };
            (index, Link { index, name: name.into(), up: true, loopback: false, mac: None, layers })
        };
        let all = [
            (1, "eno1", Kind::Other, Some(3)),
            (2, "eno2", Kind::Other, Some(3)),
            (3, "bond0", Kind::Bond, Some(5)),
            (4, "tap0", Kind::Guest, Some(5)),
            (5, "br0", Kind::Bridge, None),
            (6, "br0.7", Kind::Stacked(5), None),
        ];
        let (mut links, mut uplinks) = (Links::from(all.map(link)), Uplinks::default());
        let mut problem =
            |links: &Links, name: &str| uplinks.problems(links, &[name.into()].into()).remove(name);
        assert_eq!(problem(&links, "eno1").unwrap(), "is a port of bond0 (expected bond0 in `interface`)");
        links.get_mut(&1).unwrap().up = false;
        assert_eq!(problem(&links, "br0.7"), None);
        links.get_mut(&2).unwrap().up = false;
        assert_eq!(
            problem(&links, "br0.7").unwrap(),
            "is on top of br0, which is a bridge without a working uplink (bond0 is a bond without a working uplink \
             (eno1 has no link, eno2 has no link))"
        );
        links.remove(&3);
        assert_eq!(problem(&links, "br0").unwrap(), "is a bridge whose uplink was removed");
        assert!(
            Uplinks::default().problems(&links, &["br0".into()].into()).is_empty(),
            "it may serve guests only"
        );
    }
}
