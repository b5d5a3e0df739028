//! What a seed may draw of CTDB's own.

use standin_base::rng::Rng;
use standin_base::time::Duration;
use standin_ctdb::files::public_addresses::PublicAddress;
use standin_sim_engine::kit_helpers::switch;
use standin_sim_engine::plan::fault_families::{host, one, s, settings_on, two};
use standin_sim_engine::plan::{Family, Setup, StepAction, Tuning};
use standin_sim_engine::world::fault::{AddressRef, Fault, Target, interface_name};
use standin_sim_engine::world::ids::{HostId, Net};

use super::build::{Cluster, QUORUM};
use super::verbs::{Action, AddressesFile, AddressesLine, Forgery, NodesLine, Operator, StartAs, Whom};

fn drawn(action: Action) -> Option<StepAction<Action>> {
    Some(StepAction::Protocol(action))
}

fn at(whom: Whom, operator: Operator) -> Action {
    Action::Operator(whom, operator)
}

fn on_one(rng: &mut Rng, setup: &Setup, operator: Operator) -> Option<StepAction<Action>> {
    drawn(at(Whom::Who(one(rng, setup)), operator))
}

/// All hosts, so many times in a million; else one. That host is drawn either way.
fn all_or_one(rng: &mut Rng, setup: &Setup, all_ppm: u32) -> Target {
    let (all, one) = (rng.chance(all_ppm), one(rng, setup));
    if all { Target::All } else { one }
}

/// One of the public addresses the cluster begins with.
fn public(rng: &mut Rng, cluster: &Cluster) -> Option<PublicAddress> {
    let at = rng.bits().checked_rem(cluster.public().len() as u64)?;
    Some(cluster.public()[at as usize].entry.clone())
}

/// An address the cluster does not begin with.
fn fresh(rng: &mut Rng) -> PublicAddress {
    let address = [10, 1, 250, rng.between(1, 20) as u8].into();
    PublicAddress { address, bits: 16, interfaces: vec![interface_name(Net::Public).to_owned()] }
}

/// A ban: mostly a minute or so, sometimes over before it was noticed.
fn ban(rng: &mut Rng) -> Operator {
    let (long, short, brief) = (rng.between(20, 120) as u32, rng.between(1, 3) as u32, rng.chance(200_000));
    Operator::Ban(if brief { short } else { long })
}

fn move_ip(rng: &mut Rng, setup: &Setup) -> Option<Action> {
    let address = public(rng, &Cluster::new(setup).ok()?);
    let (to, on, said) = (host(rng, setup), host(rng, setup), rng.chance(500_000));
    Some(Action::MoveIp { address: address?.address, to, on: said.then_some(on) })
}

/// Something an operator does at a bad moment: to any node, or to the leader's.
fn hasty(rng: &mut Rng, setup: &Setup) -> Option<Action> {
    let (leader, who, ban) = (rng.chance(500_000), one(rng, setup), ban(rng));
    let whom = if leader { Whom::Leader } else { Whom::Who(who) };
    let moved = move_ip(rng, setup);
    match rng.below(8) {
        0 | 1 => Some(at(whom, Operator::StopNode)),
        2 => Some(at(whom, Operator::Disable)),
        3 => Some(at(whom, ban)),
        4 => Some(at(whom, Operator::Recover)),
        5 => Some(at(whom, Operator::IpReallocate)),
        6 => Some(Action::ReloadIps(who)),
        _ => moved,
    }
}

/// A public addresses file as an operator may have left it.
fn edited(rng: &mut Rng, cluster: &Cluster) -> AddressesFile {
    let mut entries: Vec<_> = cluster.public().iter().map(|public| public.entry.clone()).collect();
    let (place, added) = (rng.bits(), fresh(rng));
    let gone = place.checked_rem(entries.len() as u64).map(|at| at as usize);
    let mut wrong = None;
    match rng.below(16) {
        0..6 => drop(gone.map(|at| entries.remove(at))),
        6..11 => entries.push(added),
        11 | 12 => {
            gone.map(|at| entries.remove(at));
            entries.push(added);
        }
        13 => entries.reverse(),
        14 => entries.clear(),
        _ => wrong = Some(AddressesLine::Text("10.1.0.300/16".to_owned())),
    }
    let lines: Vec<_> = entries.into_iter().map(AddressesLine::Entry).chain(wrong).collect();
    if lines.is_empty() { AddressesFile::Gone } else { AddressesFile::Lines(lines) }
}

/// Append only: a family's place is its stream.
pub(super) const FAMILIES: &[Family<Action>] = &[
    Family::new("clean-stop", (Duration::from_millis(500), s(90)), |rng, setup| {
        drawn(Action::Stop(one(rng, setup)))
    }),
    Family::new("reload", (s(5), s(120)), |rng, setup| {
        let who = if rng.chance(700_000) { Target::All } else { one(rng, setup) };
        let mut lines = Cluster::new(setup).ok()?.nodes_lines();
        let touched = host(rng, setup);
        let place = lines.iter().position(|line| *line == NodesLine::Node(touched))?;
        match rng.below(6) {
            0 => lines[place] = NodesLine::Deleted(touched),
            1 => lines.insert(place, NodesLine::Blank),
            2 => lines.push(NodesLine::Text(format!("10.0.251.{}", rng.between(1, 250)))),
            3 => lines[place] = NodesLine::Text("10.0.0.300".to_owned()),
            4 => drop(lines.pop()),
            _ => {}
        }
        drawn(Action::Renodes(who, lines))
    }),
    Family::new("operator", (s(2), s(60)), |rng, setup| {
        let operator = if rng.chance(500_000) { Operator::Disable } else { Operator::StopNode };
        on_one(rng, setup, operator)
    }),
    Family::new("ping", (Duration::from_millis(100), s(2)), |rng, setup| {
        let (from, to) = (host(rng, setup), host(rng, setup));
        drawn(Action::Ping(from, to))
    }),
    Family::new("start-as", (s(20), s(300)), |rng, setup| {
        let how = if rng.chance(500_000) { StartAs::Stopped } else { StartAs::Disabled };
        drawn(Action::StartAs(one(rng, setup), how))
    }),
    Family::new("forged", (s(0), s(0)), |rng, setup| {
        let (from, to) = two(rng, setup)?;
        let forgeries: Vec<_> =
            Forgery::ALL.iter().filter(|(forgery, _)| *forgery != Forgery::ForeignVersion).collect();
        let (forgery, _) = forgeries[rng.below(forgeries.len() as u64) as usize];
        drawn(Action::Forge(from, to, *forgery))
    }),
    Family::new("ban", (s(2), s(150)), |rng, setup| {
        let ban = ban(rng);
        on_one(rng, setup, ban)
    }),
    Family::new("moveip", (s(0), s(0)), |rng, setup| move_ip(rng, setup).and_then(drawn)),
    Family::new("addip", (s(5), s(120)), |rng, setup| {
        let added = fresh(rng);
        drawn(at(Whom::Who(all_or_one(rng, setup, 600_000)), Operator::AddIp(added)))
    }),
    Family::new("delip", (s(5), s(120)), |rng, setup| {
        let gone = public(rng, &Cluster::new(setup).ok()?);
        let whom = Whom::Who(all_or_one(rng, setup, 400_000));
        drawn(at(whom, Operator::DelIp(gone?.address)))
    }),
    Family::new("reloadips", (s(5), s(180)), |rng, setup| {
        let file = edited(rng, &Cluster::new(setup).ok()?);
        drawn(Action::Readdress(all_or_one(rng, setup, 600_000), file))
    }),
    Family::new("ipreallocate", (s(0), s(0)), |rng, setup| on_one(rng, setup, Operator::IpReallocate)),
    Family::new("recover", (s(0), s(0)), |rng, setup| on_one(rng, setup, Operator::Recover)),
    Family::new("setifacelink", (s(1), s(90)), |rng, setup| {
        let down = Operator::SetIfaceLink(interface_name(Net::Public).to_owned(), false);
        on_one(rng, setup, down)
    }),
    // The node stays away until something starts it.
    Family::new("shutdown", (s(120), s(600)), |rng, setup| on_one(rng, setup, Operator::Shutdown)),
    Family::new("bad-moment", (Duration::from_millis(50), s(20)), |rng, setup| {
        let (first, second) = (hasty(rng, setup), hasty(rng, setup));
        match (first, second) {
            (Some(first), Some(second)) => drawn(Action::Together(vec![first, second])),
            (first, second) => first.or(second).and_then(drawn),
        }
    }),
    Family::new("records", (s(0), s(0)), |rng, setup| {
        // Copies of different age, on hosts that may be the same.
        let mut all: Vec<_> = (0..6).map(|_| copy(rng, setup)).collect();
        let recovered = rng.chance(500_000);
        if Cluster::new(setup).ok()?.databases.is_empty() {
            return None;
        }
        // Mostly nothing else makes the cluster look at them.
        all.extend(recovered.then(|| at(Whom::Leader, Operator::Recover)));
        drawn(Action::Together(all))
    }),
    Family::new("address-mask", (s(1), s(120)), |rng, setup| {
        let who = one(rng, setup);
        let address = public(rng, &Cluster::new(setup).ok()?)?.address;
        // Mostly the mask was left out.
        let (bare, other) = if address.is_ipv4() { (32, 24) } else { (128, 96) };
        let bits = if rng.chance(700_000) { bare } else { other };
        Some(StepAction::Fault(Fault::AddressAdd(who, Net::Public, AddressRef::Given(address), Some(bits))))
    }),
    // A node that is upgraded, or all at once; and back.
    Family::new("upgrade", (s(20), s(600)), |rng, setup| {
        let (who, minor) = (all_or_one(rng, setup, 300_000), rng.between(18, 25));
        drawn(Action::Upgrade(who, 0x0004_0000 | minor as u32))
    }),
    // A node that goes by a nodes file of its own.
    Family::new("other-nodes", (s(20), s(300)), |rng, setup| {
        let (who, touched) = (one(rng, setup), host(rng, setup));
        let mut lines = Cluster::new(setup).ok()?.nodes_lines();
        let place = lines.iter().position(|line| *line == NodesLine::Node(touched))?;
        match rng.below(3) {
            0 => lines[place] = NodesLine::Deleted(touched),
            1 => lines.push(NodesLine::Text(format!("10.0.251.{}", rng.between(1, 250)))),
            _ => drop(lines.pop()),
        }
        drawn(Action::RestartNodes(who, lines))
    }),
    // All nodes one after the other, by the impatient too; some to another version.
    Family::new("rolling-restart", (s(2), s(90)), |rng, _| {
        let (other, minor) = (rng.chance(300_000), rng.between(18, 25) as u32);
        drawn(Action::RestartCleanly(HostId(0), other.then_some(0x0004_0000 | minor)))
    }),
    // A host that can have no further address, where addresses go by leases.
    Family::new("refusal", (s(5), s(180)), |rng, setup| {
        let fault = StepAction::Fault(Fault::AddressesRefuse(one(rng, setup)));
        setup.settings.iter().any(|(name, value)| name == QUORUM && value != "0").then_some(fault)
    }),
];

/// What a program leaves on a host: mostly a record of the volatile database.
fn copy(rng: &mut Rng, setup: &Setup) -> Action {
    let (host, key, number) = (host(rng, setup), rng.below(3) as u32, rng.between(1, 30) as u32);
    let (deleted, whole) = (rng.chance(300_000), rng.chance(250_000));
    if whole { Action::Transaction(host, number) } else { Action::Record { host, key, number, deleted } }
}

/// One seed in three runs with tunables of its own, some with deleted lines, some strict; most
/// serve addresses, and four in ten have a lock.
pub(super) fn draw_settings(rng: &mut Rng) -> Vec<(String, String)> {
    let tuned = rng.chance(330_000);
    settings_on([
        (tuned, "KeepaliveInterval", rng.between(1, 10).to_string()),
        (tuned, "KeepaliveLimit", rng.between(3, 8).to_string()),
        (rng.chance(250_000), "deleted", rng.below(4).to_string()),
        (rng.chance(200_000), "ipv6", "1".into()),
        (rng.chance(150_000), "strict", "1".into()),
        (rng.chance(500_000), "listen", "configured".into()),
        (rng.chance(400_000), "lock", "1".into()),
        // Hardly ever none: addresses are what it is all about.
        (true, "public-per-node", rng.below(20).div_ceil(6).to_string()),
        (rng.chance(200_000), "public6", rng.between(1, 4).to_string()),
        (rng.chance(150_000), "public-interfaces", "2".into()),
        (rng.chance(100_000), "publicless", rng.below(4).to_string()),
        (rng.chance(100_000), "no-leader", rng.below(4).to_string()),
        (rng.chance(100_000), "no-lmaster", rng.below(4).to_string()),
        (rng.chance(150_000), "partial", "1".into()),
        (rng.chance(200_000), "scripts", "builtin".into()),
        (rng.chance(100_000), "NoIPFailback", "1".into()),
        (rng.chance(30_000), "NoIPTakeover", "1".into()),
        (rng.chance(300_000), "IPAllocAlgorithm", rng.below(2).to_string()),
        // A ban of the usual five minutes would outlast most runs.
        (rng.chance(900_000), "RecoveryBanPeriod", "30".into()),
    ])
}

/// One seed in seven has data to lose, on all of the first four hosts or all but one, who may neither
/// keep nor recover any. In some, versions are taken over, or hosts let every address be bound.
pub(super) fn draw_later_settings(rng: &mut Rng) -> Vec<(String, String)> {
    let (databases, every, without) = (rng.chance(150_000), rng.chance(400_000), rng.below(4));
    let keeps = (0..4).filter(|host| every || *host != without).map(|host| host.to_string());
    settings_on([
        (databases, "databases", keeps.collect::<Vec<_>>().join(",")),
        (databases && !every && rng.chance(600_000), "stub", without.to_string()),
        (rng.chance(400_000), "adopt-version", "1".into()),
        (rng.chance(100_000), "ip_nonlocal_bind", "1".into()),
    ])
}

/// Seeds that manuals and tests name, with what they leave: they go by CTDB's rules.
const fn is_recorded(seed: u64) -> bool {
    matches!(seed, 0..=100 | 1_000_003)
}

/// About a third of all seeds serve addresses by leases. A planted bug is looked for by the rules that it belongs to.
/// Where a seed uses leases, `releaseip` is slow in one of three.
pub(super) fn draw_quorum(rng: &mut Rng, setup: &Setup) -> Vec<(String, String)> {
    let drawn = rng.chance(530_000);
    // A majority takes three nodes, `standind` has no leases with `--strict`, and what seeds with databases are
    // about are CTDB's recoveries.
    let excludes = |(name, value): &(String, String)| match name.to_ascii_lowercase().as_str() {
        "quorum" | "no-quorum" => true,
        "strict" => value == "1",
        "databases" => value != "none",
        "failover" => value == "off",
        _ => false,
    };
    let can_be = setup.nodes >= 3 && setup.plant.is_none() && !setup.settings.iter().any(excludes);
    let gets_leases = drawn && can_be && !is_recorded(setup.seed);

    let is_on =
        |(name, value): &(String, String)| name.eq_ignore_ascii_case(QUORUM) && switch(value) != Some(false);
    let is_mixed = setup.settings.iter().any(|(name, _)| name.eq_ignore_ascii_case("no-quorum"));
    let has_leases = gets_leases || (setup.nodes >= 3 && !is_mixed && setup.settings.iter().any(is_on));
    let is_given = setup.settings.iter().any(|(name, _)| name.eq_ignore_ascii_case("releaseip-time"));
    let is_slow = has_leases && !is_given && rng.chance(330_000);
    settings_on([
        (gets_leases, "quorum", "1".into()),
        (is_slow, "releaseip-time", format!("{}ms", rng.between(100, 2_000))),
    ])
}

/// Tunables as operators have them: each end of what can be lived with, and something between. What
/// breaks a cluster by itself is not among them: `KeepaliveLimit` 1, a `leader-timeout` of a second,
/// scripts cut short before an IPv6 address is ready; and no bans, with which a lost lock stops a `strict`
/// cluster for ever.
pub(super) const TUNING: Tuning = &[
    ("ControlTimeout", &["1", "2", "5", "120", "300"]),
    ("ElectionTimeout", &["1", "3", "20"]),
    ("EventScriptTimeout", &["5", "60", "120"]),
    ("IPAllocAlgorithm", &["0", "1"]),
    ("KeepaliveInterval", &["1", "2", "10", "20"]),
    ("KeepaliveLimit", &["2", "3", "8"]),
    ("MonitorInterval", &["2", "5", "45"]),
    ("MonitorTimeoutCount", &["1", "5"]),
    ("NoIPFailback", &["1"]),
    ("NoIPTakeover", &["1"]),
    ("RecoverInterval", &["2", "4", "10", "30"]),
    ("RecoverTimeout", &["1", "5", "60"]),
    ("RecoveryBanPeriod", &["1", "5", "60", "600"]),
    ("RecoveryDropAllIPs", &["2", "10"]),
    ("RecoveryGracePeriod", &["1", "30", "300"]),
    ("RerecoveryTimeout", &["1", "3", "30"]),
    ("TakeoverTimeout", &["1", "5", "30"]),
    ("TickleUpdateInterval", &["1", "60"]),
    ("leader-timeout", &["2", "10", "30"]),
];
