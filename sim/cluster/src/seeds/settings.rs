//! The hosts of a seed and the options of their files.

use std::net::IpAddr;

use standin_base::rng::Rng;
use standin_cluster::TimingProfile;
use standin_sim_engine::plan::Setup;
use standin_sim_engine::plan::fault_families::pick;
use standin_sim_engine::world::ids::HostId;

use super::super::options::HOOKS;
use super::super::settings::Layout;
use super::script::{first_nodes, joined, sample, without};
use super::{Restraint, address_checks, address_nodes, claims};
use crate::reach;

/// The numbers of hosts. Those that are no nodes are spares; they cost nothing until they are added.
pub(crate) const HOSTS: [u32; 8] = [2, 3, 3, 4, 4, 5, 5, 7];

/// What a value is drawn for: the cluster with the settings before it.
struct Cluster<'l> {
    layout: &'l Layout,
    nodes: &'l [HostId],
}

/// A setting, in how many of a hundred seeds it is drawn, and its value, unless it makes no sense for the cluster.
type Row = (&'static str, u32, fn(&mut Rng, &Cluster<'_>) -> Option<String>);

/// Later stages refer to what earlier ones have drawn.
const STAGES: [&[Row]; 5] = [
    &[
        ("ipv6", 15, |_, _| word("1")),
        ("interfaces", 15, |_, _| word("2")),
        ("accept_dad", 10, |_, _| word("1")),
        ("ip_nonlocal_bind", 10, |_, _| word("1")),
        ("nodes", 100, nodes),
        ("vips", 100, vips),
        ("timing", 12, |_, _| word("fast")),
        ("fence", 40, |rng, _| word(pick(rng, &["packets", "guard", "guard", "kernel"]))),
        ("return-home", 35, |_, _| word("true")),
        ("return-home-after", 92, |rng, _| word(pick(rng, &["0s", "1s", "3s", "8s"]))),
        ("checks", 50, checks),
        ("hooks", 30, |rng, _| {
            let count = rng.between(1, 7) as usize;
            // The last hook is newer than the recorded seeds, and takes no draw of its own.
            let mut hooks = sample(rng, &HOOKS[..5], count);
            hooks.extend((count > 1).then_some(HOOKS[5]));
            Some(joined(hooks, ","))
        }),
        ("hook-timeout", 25, |rng, _| word(pick(rng, &["100ms", "1s", "5s"]))),
        ("port", 10, |rng, _| Some(rng.between(1_024, 30_000).to_string())),
    ],
    &[
        ("no-packet-fence", 15, |rng, it| {
            it.layout.files[0].fence.is_none().then(|| pick(rng, it.nodes).to_string())
        }),
        ("witnesses", 25, |rng, it| {
            let count = rng.between(1, (it.nodes.len() as u64 / 2).max(1)) as usize;
            (it.nodes.len() > 2).then(|| joined(sample(rng, it.nodes, count), ","))
        }),
        ("groups", 35, groups),
        ("routes", 15, |rng, it| {
            let address = it.address(rng)?;
            Some(format!(
                "{address} default via {} table 100{}",
                if address.is_ipv4() { reach::GATEWAY } else { reach::IPV6_GATEWAY },
                // By the address, so that it takes no draw.
                if address.to_string().ends_with(['0', '2', '5']) { " metric $STANDIN_METRIC" } else { "" }
            ))
        }),
        ("rules", 10, |rng, it| it.address(rng).map(|address| format!("{address} from {address} table 100"))),
    ],
    &[
        ("prefer", 30, preferences),
        // It doubles the datagrams, which a pair has the fewest of.
        ("second-path", 35, |rng, it| (it.nodes.len() == 2 || rng.chance(200_000)).then(|| "all".to_owned())),
        ("both-links", 50, |rng, it| {
            it.address(rng).filter(|_| it.layout.interfaces.len() == 2).map(|address| address.to_string())
        }),
        ("reset-clients", 5, |_, _| word("false")),
        ("address-checks", 25, |rng, it| address_checks::required(rng, &it.layout.files[0])),
        ("weights", 25, |rng, it| address_checks::weights(rng, &it.layout.files[0])),
        ("priority", 15, |rng, it| address_checks::priority(rng, &it.layout.files[0], it.nodes)),
        ("no-preempt", 25, |rng, it| {
            it.layout.files[0]
                .checks
                .first()
                .and_then(|_| address_checks::no_preempt(rng, &it.layout.files[0]))
        }),
    ],
    &[
        ("claims", 25, |rng, it| Some(claims::addresses(rng, &it.layout.files[0]))),
        ("address-nodes", 6, |rng, it| address_nodes::limits(rng, &it.layout.files[0], &it.servers())),
        ("interface-names", 15, |rng, it| {
            let names = it.layout.hosts.iter().map(|_| pick(rng, &["eth1", "ens3", "bond0", "vlan7"]));
            (it.layout.interfaces.len() == 1).then(|| joined(names, ","))
        }),
    ],
    // Mostly shorter than the defaults, since a run lasts until all of them have passed.
    &[
        ("claim-timeout", 92, |rng, it| claims::option(rng, &it.layout.files[0], &["2s", "3s", "5s", "10s"])),
        ("claim-verify-every", 92, |rng, it| claims::option(rng, &it.layout.files[0], &["2s", "5s", "10s"])),
        ("claims-at-once", 40, |rng, it| {
            let values: &[&str] =
                if it.layout.vips().len() > 40 { &["4", "16", "64"] } else { &["1", "2", "4"] };
            claims::option(rng, &it.layout.files[0], values)
        }),
        // Shorter and longer ones would cost too much for a whole run: sequences use them for a while.
        ("timing", 3, |rng, it| {
            let is_free = it.layout.files[0].timing == TimingProfile::Normal;
            is_free.then(|| pick(rng, &["200ms", "350ms", "500ms", "600ms", "1s"]).to_owned())
        }),
        // Beacons would hide many bugs of the leases and of node lists.
        ("beacons", 25, |_, _| word("false")),
        ("gateway", 30, |_, _| word("0")),
        ("claim-verify-after-move", 10, |rng, it| claims::option(rng, &it.layout.files[0], &["3s", "8s"])),
        ("address-hooks", 4, |_, _| word("all")),
        ("hooks-at-once", 6, |rng, it| {
            (it.layout.files[0].addresses.len() < 10).then(|| rng.between(1, 2).to_string())
        }),
        ("keep-connections", 12, |rng, _| word(pick(rng, &["0s", "2s", "6s"]))),
        ("networks", 75, |_, it| {
            let needs_two =
                it.layout.interfaces.len() > 1 || !it.layout.files[0].additional_addresses.is_empty();
            if needs_two { None } else { word("1") }
        }),
        ("dual-stack", 30, |_, _| word("true")),
        ("routed-elsewhere", 6, |rng, it| Some(pick(rng, it.nodes).to_string())),
        ("holder-route", 20, |_, it| it.layout.files[0].hooks.address_up.as_ref().and_then(|_| word("true"))),
        // The first requests of all addresses then take at most 80 ms.
        ("announcement-rate", 8, |rng, it| {
            Some((it.layout.vips().len().max(1) as u64 * pick(rng, &[12, 25, 50])).min(10_000).to_string())
        }),
        ("state-hooks", 5, |_, it| word("all").filter(|_| it.layout.files[0].addresses.len() < 20)),
        ("omit-interface", 25, |_, it| word("true").filter(|_| it.layout.interfaces.len() == 1)),
        ("watch-routes", 5, |_, _| word("false")),
        ("watch-router", 10, |rng, it| {
            let one = format!("{} {}", it.address(rng)?, rng.chance(700_000));
            word(pick(rng, &["true", "true", &one]))
        }),
        ("check-hooks", 25, |_, it| it.layout.files[0].checks.first().and_then(|_| word("true"))),
        // Without it, hosts that have lost their lists seldom form a second cluster.
        ("new-cluster", 30, |_, _| word("true")),
        ("verdict-hook", 10, |_, _| word("true")),
    ],
];

/// The options that an operator changes in a running cluster, apart from `nodes` and `timing`.
const EDITED: [&str; 10] = [
    "vips",
    "fence",
    "witnesses",
    "groups",
    "prefer",
    "routes",
    "checks",
    "hooks",
    "return-home",
    "return-home-after",
];

/// The settings that `setup` does not have yet.
pub(crate) fn draw_settings(rng: &mut Rng, setup: &Setup) -> Vec<(String, String)> {
    let (mut whole, seed) = (setup.clone(), rng.bits());
    for (stage, rows) in (0..).zip(STAGES) {
        let Ok(layout) = Layout::draft(&whole) else { break };
        let cluster = Cluster { layout: &layout, nodes: &first_nodes(&layout) };
        for (stream, (name, percent, draw)) in (stage * 100..).zip(rows) {
            let mut rng = Rng::new(seed, stream);
            if rng.chance(percent * 10_000)
                && setup.settings.iter().all(|(given, _)| !given.eq_ignore_ascii_case(name))
            {
                whole.settings.extend(draw(&mut rng, &cluster).map(|value| ((*name).to_owned(), value)));
            }
        }
    }
    whole.settings.split_off(setup.settings.len())
}

/// An option with a new value, as the verb `edit` takes it.
pub(super) fn draw_edit(rng: &mut Rng, layout: &Layout, nodes: &[HostId]) -> String {
    let cluster = Cluster { layout, nodes };
    match pick(rng, &EDITED) {
        "vips" => match cluster.address(rng) {
            Some(address) if rng.chance(500_000) => format!("remove-vip {address}"),
            _ => format!("add-vip 10.1.250.{}/16", rng.between(1, 3)),
        },
        "return-home" => format!("return-home {}", !layout.files[0].return_home),
        option => {
            let row = STAGES.into_iter().flatten().find(|(name, ..)| *name == option);
            let value = row.and_then(|(_, _, draw)| draw(rng, &cluster));
            format!("{option} {}", value.as_deref().unwrap_or("none"))
        }
    }
}

impl Cluster<'_> {
    fn servers(&self) -> Vec<HostId> {
        let witnesses = self.layout.files[0].witnesses.iter().filter_map(|node| self.layout.host_at(*node));
        without(self.nodes, &witnesses.collect::<Vec<_>>())
    }

    fn address(&self, rng: &mut Rng) -> Option<IpAddr> {
        let all = &self.layout.files[0].addresses;
        Some(all[rng.index(all.len())?].address)
    }
}

fn word(value: &str) -> Option<String> {
    Some(value.to_owned())
}

/// Mostly three nodes: the cost of a run grows with the square of their number.
fn nodes(rng: &mut Rng, it: &Cluster<'_>) -> Option<String> {
    let hosts = it.nodes.len();
    let sizes: &[usize] = match hosts {
        2 => &[1, 2, 2, 2, 2, 2, 2, 2, 2, 2],
        3 => &[2, 3, 3, 3, 3],
        4 => &[2, 3, 3, 3, 3, 3, 3, 4, 4],
        5 => &[3, 3, 3, 3, 4, 5, 5, 5],
        6 | 7 => &[3, 3, 3, 4, 5, 5, 5, 6, 7],
        _ => &[hosts, hosts.saturating_sub(2).max(1)],
    };
    let count = pick(rng, sizes).max(if it.layout.restraint == Restraint::All && hosts > 2 { 3 } else { 1 });
    (count < hosts).then(|| joined(&it.nodes[..count], " "))
}

/// A few addresses; now and then so many, each in another network, that lists of them do not fit into a datagram;
/// and rarely more than 500, with which heartbeats are spaced and placement only evens out the numbers.
fn vips(rng: &mut Rng, _: &Cluster<'_>) -> Option<String> {
    Some(match rng.below(100) {
        0 | 1 => joined((0..rng.between(150, 220)).map(|network| format!("10.20.{network}.5/24")), ","),
        2 => joined((0..rng.between(70, 110)).map(|network| format!("fd20:{network:x}::5/64")), ","),
        3..20 => format!("{}+{}", rng.below(4), rng.between(1, 3)),
        _ => {
            let few = rng.between(1, 7);
            (if rng.chance(1_000) { 500 + few } else { few }).to_string()
        }
    })
}

fn checks(rng: &mut Rng, _: &Cluster<'_>) -> Option<String> {
    const WORDS: [&[&str]; 6] = [
        &["", "", " process"],
        &["", "", " if-down=serve-last"],
        &["", " every=200ms", " every=500ms", " every=2s"],
        &["", " timeout=100ms", " timeout=1s"],
        &["", " down-after=1", " down-after=3"],
        &["", " up-after=1", " up-after=3"],
    ];
    let names = &["web", "db"][..pick(rng, &[1, 1, 2])];
    let mut all: Vec<_> =
        names.iter().map(|name| format!("{name}{}", WORDS.map(|words| pick(rng, words)).concat())).collect();
    for check in &mut all {
        check.push_str(pick(rng, &["", "", "", "", "", " invert"]));
        check.push_str(pick(rng, &["", "", "", " role", " alarm=any-down", " alarm=never"]));
    }
    Some(joined(all, ", "))
}

fn groups(rng: &mut Rng, it: &Cluster<'_>) -> Option<String> {
    let (count, size) = (rng.between(2, 6) as usize, rng.between(2, 3) as usize);
    let members = sample(rng, &it.layout.vips(), count);
    let groups = members.chunks(size).filter(|group| group.len() > 1);
    (members.len() > 1).then(|| joined(groups.map(|group| joined(group, "+")), ","))
}

/// The addresses of a group prefer the same nodes.
fn preferences(rng: &mut Rng, it: &Cluster<'_>) -> Option<String> {
    let config = &it.layout.files[0];
    let servers = Some(it.servers()).filter(|servers| !servers.is_empty())?;
    let mut all = std::collections::BTreeMap::new();
    for _ in 0..rng.between(1, 4) {
        let (one, count) =
            (&config.addresses[rng.index(config.addresses.len())?], rng.between(1, 3) as usize);
        let hosts = joined(sample(rng, &servers, count), "+");
        let alike = config
            .addresses
            .iter()
            .filter(|other| *other == one || one.group.is_some() && other.group == one.group);
        all.extend(alike.map(|other| (other.address, hosts.clone())));
    }
    Some(joined(all.iter().map(|(address, hosts)| format!("{address}@{hosts}")), ","))
}
