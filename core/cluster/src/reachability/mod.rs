//! Decides when clients cannot reach this host, so that it becomes impaired for its addresses.
//!
//! **A loss may move an address. A mere difference between hosts never does.** No node demotes another.
//!
//! | evidence | verdict | effect | what ends it |
//! |---|---|---|---|
//! | The host reports a bridge or bond without an uplink | its text | impaired on that interface | the host's next report |
//! | An own address that counts has been gone for 0.5 s ([`own_addresses`]) | lost address | impaired for its family on that interface, and for their groups there | an address that reaches as far; a reload of an unchanged file, or after renumbering |
//! | The default route is gone after a change of its link ([`default_route`]), and a peer reaches the gateway | lost route | impaired for that interface's groups; IPv6 only if its route has gone too | the route's return; a restart |
//! | Five probes of the [`gateway`] fail, and between two of them a peer that is missed on the link gets an answer | cut off | the rank *cut off* for that interface's groups | an answer of the gateway, or of that peer |
//! | The same, but that peer's beacons still arrive there | unanswered | impaired for those groups | the same |
//! | Pings show that this node is on the smaller side of its link, and no next hop answers (`beacons/dead_ports.rs`) | cut off | the rank *cut off* for those groups | a reply, or an answer of a next hop |
//! | The same, if the other side's heartbeats do not arrive: a third node passes on that a peer has company on the link | cut off | the same | an answer of the gateway, or of that peer |
//! | The default gateway is silent while a pair is apart | isolated | announces again only after 3 and 10 s, and resets nobody; the partner keeps what both hold | their reunion, an answer, or a minute |
//! | The daemon has started, or a link works again (`beacons/probation.rs`) | untested | takes nothing from a peer | a reply or an answer; 2.5 s |
//! | The host reports that its `holder-endpoint` does not listen (`host_facts/endpoint.rs`) | its text | takes nothing from a peer; impaired after 5 s | the host's next report |
//!
//! [`gateway_choice`] says whom a probe asks, [`relay`] passes reports on, and [`withholding`] applies the verdicts to this node's
//! offers. The beacons' links and the host's addresses hold the state of these rules. `beacons/missed_peers.rs` feeds them
//! with the replies to beacons, and `beacons/probing.rs` runs the probes.

pub(crate) mod default_route;
pub(crate) mod gateway;
pub(crate) mod gateway_choice;
pub(crate) mod gateway_reports;
pub(crate) mod own_addresses;
pub(crate) mod relay;
pub(crate) mod verdict;
pub(crate) mod withholding;

pub(crate) use standin_leases::addresses::family;
