//! How an interface relates to others, from the attributes of its netlink messages.

use nix::libc;

/// `linux/if_link.h` and `linux/if_bridge.h`.
const IFLA_BRPORT_STATE: u16 = 1;
const BR_STATE_FORWARDING: u8 = 3;

/// What an interface is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::net) enum Kind {
    Bridge,
    /// A bond or a team.
    Bond,
    /// A VLAN or the like, on top of the interface with this index.
    Stacked(u32),
    /// It leads to a virtual machine or a container, or nowhere.
    Guest,
    OpenVswitch,
    #[default]
    Other,
}

/// An interface's place among the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::net) struct Layers {
    pub(in crate::net) kind: Kind,
    /// The bridge, bond or switch that takes its packets.
    pub(in crate::net) master: Option<u32>,
    /// It is a bridge's port that forwards nothing, for instance because of spanning tree.
    pub(in crate::net) is_blocked: bool,
    /// The VRF that it belongs to.
    pub(in crate::net) vrf: Option<u32>,
    /// It is a VRF itself.
    pub(in crate::net) is_vrf: bool,
    pub(in crate::net) is_dummy: bool,
}

impl Layers {
    pub(in crate::net) fn read(name: &str, attributes: &[u8]) -> Self {
        let index = |kind| Some(u32::from_ne_bytes(*find(attributes, kind)?.first_chunk()?));
        let info = find(attributes, libc::IFLA_LINKINFO).unwrap_or_default();
        let kind = match find(info, libc::IFLA_INFO_KIND).unwrap_or_default() {
            b"bridge\0" => Kind::Bridge,
            b"bond\0" | b"team\0" => Kind::Bond,
            b"vlan\0" | b"macvlan\0" | b"ipvlan\0" | b"macsec\0" => {
                let is_here = find(attributes, libc::IFLA_LINK_NETNSID).is_none();
                index(libc::IFLA_LINK).filter(|_| is_here).map_or(Kind::Other, Kind::Stacked)
            }
            // Inside a container, its own interface is a veth with the name of a physical one.
            b"veth\0" | b"netkit\0" if name.starts_with("eth") || name.starts_with("en") => Kind::Other,
            b"veth\0" | b"netkit\0" | b"tun\0" | b"dummy\0" => Kind::Guest,
            b"openvswitch\0" => Kind::OpenVswitch,
            _ => Kind::Other,
        };
        let master = find(info, libc::IFLA_INFO_SLAVE_KIND).unwrap_or_default();
        let is_port = matches!(master, b"bridge\0" | b"bond\0" | b"team\0" | b"openvswitch\0");
        let port = find(info, libc::IFLA_INFO_SLAVE_DATA).filter(|_| master == b"bridge\0");
        Self {
            kind,
            master: index(libc::IFLA_MASTER).filter(|_| is_port && kind != Kind::OpenVswitch),
            is_blocked: port.and_then(is_blocked) == Some(true),
            vrf: index(libc::IFLA_MASTER).filter(|_| master == b"vrf\0"),
            is_vrf: find(info, libc::IFLA_INFO_KIND).is_some_and(|kind| kind == b"vrf\0"),
            is_dummy: find(info, libc::IFLA_INFO_KIND).is_some_and(|kind| kind == b"dummy\0"),
        }
    }
}

/// Whether a port is blocked, from the attributes of a message of the bridge's own family.
pub(in crate::net) fn reported_blocked(attributes: &[u8]) -> Option<bool> {
    is_blocked(find(attributes, libc::IFLA_PROTINFO)?)
}

fn is_blocked(port: &[u8]) -> Option<bool> {
    Some(*find(port, IFLA_BRPORT_STATE)?.first()? != BR_STATE_FORWARDING)
}

/// The value of the first attribute of a kind.
pub(in crate::net) fn find(attributes: &[u8], kind: u16) -> Option<&[u8]> {
    crate::net::netlink::attributes(attributes).find_map(|(found, value)| (found == kind).then_some(value))
}
