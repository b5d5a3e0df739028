//! The table of ordinary hosts. Node 0 is preferred, node 1 is its standby, and the client is behind a router on `eth1`.

/// How the hosts of a cluster are connected and configured.
pub(super) struct Layout {
    /// At most 14 characters, since it also names the namespaces.
    pub(super) name: &'static str,
    /// The nodes' addresses: 10.77.0.x on `eth0`, or 10.78.0.x on `eth1`.
    pub(super) nodes: &'static [&'static str],
    /// Whether node 2 is a witness.
    pub(super) has_witness: bool,
    /// Configures a node's network at each boot, with `$NODE` and `$GATEWAY`. It begins with both addresses, and no gateway.
    pub(super) boot: &'static str,
    /// Configures the router.
    pub(super) router: &'static str,
    /// Further options of the floating address 10.78.1.1.
    pub(super) address_options: &'static str,
    /// Another floating address of its group, and its interface.
    pub(super) group_member: Option<(&'static str, &'static str)>,
    /// Further commands of `address-up` and `address-down`.
    pub(super) hooks: [&'static str; 2],
    pub(super) fails_back: bool,
    /// The options of a `[[check]]`, if there is one.
    pub(super) check: &'static str,
    /// The router advertises itself and a prefix, and the client also connects to `fd00::53`.
    pub(super) is_dual_stack: bool,
    /// A further host, on `eth0`, connects to the client through the floating gateway 10.77.0.100.
    pub(super) masquerades: bool,
}

pub(super) const PAIR: Layout = Layout {
    name: "",
    nodes: &["10.77.0.1", "10.77.0.2"],
    has_witness: false,
    boot: "ip route add default via $GATEWAY",
    router: "",
    address_options: "",
    group_member: None,
    hooks: ["", ""],
    fails_back: false,
    check: "",
    is_dual_stack: false,
    masquerades: false,
};

const ROUTE_HOOKS: [&str; 2] = ["ip route replace default via 10.78.255.1", "ip route flush exact 0/0"];

pub(super) const ONE_INTERFACE: Layout = Layout {
    name: "one-interface",
    nodes: &["10.78.0.1", "10.78.0.2"],
    boot: "ip address flush dev eth0; ip link set eth0 down; ip route add default via $GATEWAY",
    ..PAIR
};

pub(super) const HEARTBEAT_NETWORK: Layout =
    Layout { name: "heartbeat-net", nodes: &["10.77.0.1", "10.77.0.2", "10.77.0.3"], ..PAIR };

pub(super) const DUAL_STACK: Layout = Layout {
    name: "dual-stack",
    group_member: Some(("fd00::53/64", "eth1")),
    is_dual_stack: true,
    ..ONE_INTERFACE
};

pub(super) const UNNUMBERED_LINK: Layout = Layout {
    name: "unnumbered",
    boot: "ip -4 address flush dev eth1",
    address_options: "routes = 'default via 10.78.255.1'",
    ..PAIR
};

pub(super) const MASQUERADING_GATEWAY: Layout = Layout {
    name: "masquerading",
    boot: "ip -4 address flush dev eth1
           sysctl -qw net.ipv4.ip_forward=1
           nft 'table ip nat { chain out { type nat hook postrouting priority 100; oifname eth1 masquerade; }; }'",
    group_member: Some(("10.77.0.100/24", "eth0")),
    masquerades: true,
    ..UNNUMBERED_LINK
};

pub(super) const POLICY_ROUTING: Layout = Layout {
    name: "policy-routing",
    boot: "ip route add default via 10.77.0.250
           ip route add 10.78.0.0/16 dev eth1 table 7
           ip route add default via $GATEWAY table 7
           ip rule add from 10.78.0.0/16 table 7",
    ..PAIR
};

pub(super) const ROUTE_FROM_HOOKS: Layout =
    Layout { name: "route-hooks", boot: "", hooks: ROUTE_HOOKS, ..PAIR };

pub(super) const ROUTE_FROM_HOOKS_WITH_FAILBACK: Layout =
    Layout { name: "hooks-failback", fails_back: true, ..ROUTE_FROM_HOOKS };

/// The servers exchange heartbeats on the clients' link, and reach the witness another way.
pub(super) const DISTANT_WITNESS: Layout = Layout {
    name: "witness",
    nodes: &["10.78.0.1", "10.78.0.2", "10.77.0.3"],
    has_witness: true,
    boot: "if [ $NODE = 2 ]; then
               ip address flush dev eth1; ip link set eth1 down; ip link set eth1 name unused
               for server in 1 2; do ip route add 10.78.0.$server via 10.77.0.$server; done
           else
               ip route add default via $GATEWAY
           fi",
    ..PAIR
};

/// The preferred host's default route uses another link.
pub(super) const UNEQUAL_ROUTES: Layout = Layout {
    name: "unequal-routes",
    boot: "if [ $NODE = 0 ]; then
               ip route add default via 10.77.0.250; ip route add 10.80.0.0/24 via $GATEWAY
           else
               ip route add default via $GATEWAY
           fi",
    fails_back: true,
    ..PAIR
};

/// The gateway forwards for the preferred host, but ignores its ARP requests.
pub(super) const IGNORED_BY_THE_GATEWAY: Layout = Layout {
    name: "ignored-host",
    boot: "ip route add default via $GATEWAY
           [ $NODE != 0 ] || ip neighbour replace $GATEWAY dev eth1 lladdr 02:77:00:00:02:01",
    router:
        "nft 'table arp filter { chain in { type filter hook input priority 0
                 arp operation request arp saddr ether 02:77:00:00:01:00 arp daddr ip 10.78.255.1 drop; }; }'",
    fails_back: true,
    ..PAIR
};
