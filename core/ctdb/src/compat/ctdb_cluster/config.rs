//! The released configuration of a cluster without `ctdbd`, and its translation for the cluster machine.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Fact;
use standin_base::time::Duration;
use standin_cluster::{self as cluster, AddressConfig, CheckConfig, Fence, Probe, Startup, TimingProfile};

use super::scripts::CHECKS;
use crate::config::{Config, Preference, Timing};
use crate::files::public_addresses::PublicAddresses;

/// With [`Config::cluster`], the exit status by which a `monitor` script lets its node serve only what no other can.
#[deprecated(note = "now `cluster::CheckConfig::serve_last`")]
pub const SERVES_LAST: u8 = 2;

/// The value of the deprecated [`Config::cluster`]. A [`Ctdb`](crate::Ctdb) with one runs a [`cluster::Cluster`].
///
/// Event scripts run for `init`, `startup`, `monitor`, `takeip` and `releaseip`. Of [`Config::quorum`] the nearest
/// [`TimingProfile`] and [`Fence`] are used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ClusterConfig {
    /// The nodes' private addresses.
    pub nodes: Vec<IpAddr>,
    /// The addresses that this node may serve; none for a witness.
    pub addresses: PublicAddresses,
    /// The preferences of all addresses of the cluster.
    pub placement: Vec<Preference>,
    /// Whether addresses fail back to a preferred node that returns.
    pub return_home: bool,
    /// How long that node must be healthy first.
    pub return_home_after: Duration,
}

impl Config {
    /// Whether [`Config::cluster`] is set.
    #[deprecated(note = "use `cluster::Cluster` for a cluster without `ctdbd`")]
    #[must_use]
    pub const fn leases_only(&self) -> bool {
        self.cluster.is_some()
    }
}

pub(super) fn startup(config: &Config, address: IpAddr) -> Startup {
    let mut startup = Startup::new(address, translate(config, address));
    startup.port = config.port;
    startup.drained = config.start_as_disabled || config.start_as_stopped;
    startup.drained_for = config.disabled_for;
    startup.plants = config.lease_plants;
    startup
}

/// The cluster machine's configuration for the node with the address `own`.
pub(super) fn translate(config: &Config, own: IpAddr) -> cluster::Config {
    let ClusterConfig { nodes, addresses, placement, return_home, return_home_after } =
        config.cluster.as_deref().cloned().unwrap_or_default();
    let is_witness = addresses.entries().is_empty();
    let preferences: BTreeMap<IpAddr, &Preference> = placement.iter().map(|one| (one.address, one)).collect();
    let mut addresses: Vec<AddressConfig> = if is_witness {
        // A witness needs only their number.
        placement.iter().map(|one| AddressConfig::new(one.address, 0, Vec::new())).collect()
    } else {
        addresses
            .entries()
            .iter()
            .map(|one| AddressConfig::new(one.address, one.bits, one.interfaces.clone()))
            .collect()
    };
    for one in &mut addresses {
        if let Some(preference) = preferences.get(&one.address) {
            (one.prefer, one.group) = (preference.nodes.clone(), preference.group.clone());
        }
    }
    let (timing, fence) = nearest_timing(config.quorum.unwrap_or(Timing::NORMAL));
    let timeout = config.tunables.event_script_timeout();
    let check = |name: &str| {
        let mut check = CheckConfig::new(name.into(), Probe::Command("monitor".into()));
        check.serve_last = name != CHECKS[0];
        check.every = config.tunables.monitor_interval();
        check.timeout = timeout;
        check.down_after = 1;
        check.up_after = 1;
        check
    };
    let mut translated = cluster::Config::default();
    translated.nodes = nodes;
    translated.witnesses = is_witness.then_some(own).into_iter().collect();
    translated.timing = timing;
    translated.fence = Some(fence);
    translated.addresses = addresses;
    translated.return_home = return_home;
    translated.return_home_after = return_home_after;
    // Its host cannot list connections.
    translated.reset_clients = false;
    translated.checks = CHECKS.map(check).into();
    translated.hooks.start = Some("startup".into());
    translated.hooks.address_up = Some("takeip".into());
    translated.hooks.address_down = Some("releaseip".into());
    translated.hooks.timeout = timeout;
    translated
}

/// In `test_mode` no kernel reports the interfaces, and all count as up.
pub(super) fn assumed_interfaces(config: &Config) -> impl Iterator<Item = Fact> + use<> {
    let cluster = config.cluster.iter().filter(|_| config.test_mode);
    let names = cluster.flat_map(|cluster| cluster.addresses.entries()).flat_map(|one| &one.interfaces);
    let names: BTreeSet<String> = names.cloned().collect();
    names.into_iter().map(|name| Fact::Interface { name, index: 0, up: true })
}

fn nearest_timing(timing: Timing) -> (TimingProfile, Fence) {
    let profile =
        if timing.lease <= Timing::FAST.lease { TimingProfile::Fast } else { TimingProfile::Normal };
    let fence = match timing.fence {
        _ if timing.has_kernel_fence() => Fence::Kernel,
        fence if fence <= timing.with_packet_fence().fence => Fence::Packets,
        _ => Fence::Guard,
    };
    (profile, fence)
}
