//! The files of all hosts → one cluster: each address once, with its priorities, checks, routes and hooks.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_leases::lists::exceeded_limit;

use super::checks::checks;
use super::commands::{commands, state_hook};
use super::draft::{Draft, check_nodes, list, name, quoted, table};
use super::keepalived::host::{Host, Instance};
use super::keepalived::{mail, real_servers, remainder, script_notes};
use super::nodes::nodes;
use super::notes::{Kind, Notes, Place, quoted as shown};
use super::scores::{placement, scores};
use super::timing::{announcement_rate, timing};
use super::units::{self, Shared, shared, units};
use super::{ExtraFile, Options};

/// Makes one cluster, and the other files that it needs.
///
/// # Errors
/// If the files do not say which nodes there are, or exceed a limit.
pub(super) fn cluster(
    hosts: &mut [Host],
    named: &[IpAddr],
    options: Options,
    notes: &mut Notes,
) -> Result<(Draft, Vec<ExtraFile>), String> {
    let (nodes, owners) = nodes(hosts, named, notes)?;
    check_nodes(&nodes)?;
    let mut needs = script_notes::review(hosts, notes);
    needs.extend(real_servers::adopt(hosts, &nodes, notes));
    let hosts = &*hosts;
    let (kept, files) =
        remainder::keep((hosts, &owners), needs, (options, hosts.len() == nodes.len()), notes).unzip();
    if hosts.len() < nodes.len() {
        let what = "the files of the other hosts were not given: their priorities are guessed, and they get the same \
                    interfaces and scripts";
        notes.add(Kind::Missing, Place::default(), what);
    }
    let mut shared = shared(hosts, &owners, &nodes, notes);
    if let Some(expected) = exceeded_limit(&shared.iter().map(|one| one.first.address).collect()) {
        return Err(format!("{} addresses are too many for a cluster (expected {expected})", shared.len()));
    }
    shared.retain(|one| {
        let problem = one.section(&nodes).problem(&nodes);
        problem.inspect(|why| notes.add(Kind::Missing, one.first.place, format!("omitted: {why}"))).is_none()
    });
    report_instances_without_addresses(hosts, &owners, &shared, notes);
    if nodes.len() == 2 {
        report_further_links(&shared, notes);
    }
    let units = units(hosts, &owners, &nodes, &mut shared, notes);
    let scores: Vec<_> = units.iter().map(|unit| scores(unit, &owners, &nodes, notes)).collect();
    let unranked =
        units.iter().zip(&scores).filter(|(_, one)| one.priority.is_empty() && one.prefer.is_empty());
    for (unit, _) in unranked.skip(1) {
        let what = "instances that prefer no host are spread over the hosts, while keepalived leaves them on the first \
                    that starts: give addresses that belong together one `group`";
        notes.add(Kind::Minor, unit.hosts[0].first.place, what);
    }
    let reserved = kept.iter().map(|_| remainder::KEEPALIVED.to_owned()).collect();
    let (checks, named) = checks((&units, &scores), &nodes, reserved, notes)?;
    let mut taken = Vec::new();
    let groups: Vec<_> =
        units.iter().map(|unit| (unit.size > 1).then(|| name(unit.name, &mut taken))).collect();

    let mut sections = Vec::new();
    let (mut instances_seen, mut units_seen) = (BTreeSet::new(), BTreeSet::new());
    for one in &shared {
        let allowed = &units[one.unit].nodes;
        let mut section = one.section(allowed);
        if allowed.len() < nodes.len() {
            section = section.required("nodes", list(allowed));
        }
        section = section
            .optional("group", groups[one.unit].as_deref().map(quoted))
            .optional("deprecated", one.first.is_preferred.then(|| "false".to_owned()))
            .optional("label", one.first.label.as_deref().map(quoted));
        // What belongs to an instance comes and goes with its first address.
        let keys = one.hosts.iter().map(|(node, instance)| (*node, &instance.name));
        if keys.filter(|key| !instances_seen.insert(*key)).count() == 0 {
            section = section
                .optional("routes", entries(one, "routes", |instance| &instance.routes, &nodes, notes))
                .optional("rules", entries(one, "rules", |instance| &instance.rules, &nodes, notes))
                .optional("on-state", state_hook(one, notes));
        }
        // These apply to the whole group.
        if units_seen.insert(one.unit) {
            let (scores, named) = (&scores[one.unit], &named[one.unit]);
            let is_ranked = !scores.priority.is_empty() || !named.weights.is_empty();
            section = section
                .linked("priority", table(&scores.priority))
                .linked("prefer", (!scores.prefer.is_empty()).then(|| list(&scores.prefer)))
                .linked("weights", table(&named.weights))
                .linked("preempt", (is_ranked && !scores.preempts).then(|| "false".to_owned()))
                .linked("checks", (!named.required.is_empty()).then(|| list(&named.required)));
        }
        sections.push(section);
        sections.extend(one.repeats.iter().map(|repeat| units::section(repeat, None)));
    }
    sections.extend(placement(&scores, notes));
    sections.extend(checks.into_iter().chain(kept));
    let mail = mail::settings(hosts, options, notes);
    sections.push(commands(hosts, &owners, mail.is_some()));
    report_general_changes(nodes.len(), notes);
    let timing = timing(hosts, notes);
    let announcement_rate = announcement_rate(hosts, notes);
    Ok((
        Draft { nodes, timing, announcement_rate, sections },
        files.into_iter().flatten().chain(mail).collect(),
    ))
}

/// What changes whatever the files say.
fn report_general_changes(nodes: usize, notes: &mut Notes) {
    let mut what = "the nodes use port 4379 (TCP and UDP) instead of VRRP".to_owned();
    if nodes > 2 {
        what += &format!(
            ". They need a majority: if {} of the {nodes} hosts are lost, no address is served until enough return, or \
             you run `standin force-quorum`",
            nodes.div_ceil(2)
        );
    }
    notes.comment("nodes", Place::END, what);
}

/// VRRP notices a dead port on every link that has an instance. A pair needs the default gateway there.
fn report_further_links(shared: &[Shared<'_>], notes: &mut Notes) {
    let Some(first) = shared.first() else { return };
    let is_elsewhere = |one: &&Shared<'_>| {
        one.instance().name != first.instance().name && one.first.interface != first.first.interface
    };
    if let Some(other) = shared.iter().find(is_elsewhere) {
        let what = "VRRP runs on several links. If a switch port dies but keeps its carrier, two nodes fail over only on a \
                    link with their heartbeats or default gateway: elsewhere, add a witness, or a check that pings a device";
        notes.add(Kind::Different, other.instance().place, what);
    }
}

/// In clouds an instance often has no address, and its `notify_master` claims one through the provider's API.
fn report_instances_without_addresses(
    hosts: &[Host],
    owners: &[IpAddr],
    shared: &[Shared<'_>],
    notes: &mut Notes,
) {
    let used: BTreeSet<_> =
        shared.iter().flat_map(|one| &one.hosts).map(|(node, one)| (node, &one.name)).collect();
    if hosts.iter().all(|host| host.instances.is_empty()) {
        notes.add(
            Kind::Missing,
            Place::default(),
            "there is no `vrrp_instance`, so the new file has no address",
        );
    }
    for (host, owner) in hosts.iter().zip(owners) {
        for instance in host.instances.iter().filter(|one| !used.contains(&(owner, &one.name))) {
            let what = format!(
                "the instance {} has no address that can be imported, so its notify scripts, routes and rules are \
                 omitted. Standin elects a host for each address: give the instance one, even an unused one, and import \
                 again",
                shown(&instance.name)
            );
            let scripts = instance.notify.iter().map(|script| script.place);
            let entries = instance.routes.iter().chain(&instance.rules).map(|(place, _)| *place);
            scripts
                .chain(entries)
                .chain([instance.place])
                .for_each(|place| notes.add(Kind::Missing, place, &what));
        }
    }
}

/// The value of `routes` or `rules`. Each entry is tried alone, so that a bad one does not cost the others.
fn entries(
    one: &Shared<'_>,
    option: &str,
    of: fn(&Instance) -> &Vec<(Place, String)>,
    nodes: &[IpAddr],
    notes: &mut Notes,
) -> Option<String> {
    let texts = |instance| of(instance).iter().map(|(_, text)| text).collect::<BTreeSet<_>>();
    let first = texts(one.instance());
    for (_, other) in &one.hosts[1..] {
        let own = texts(other);
        let extra = of(other).iter().filter(|(_, text)| !first.contains(text));
        for (place, _) in extra.chain(of(one.instance()).iter().filter(|(_, text)| !own.contains(text))) {
            let what = format!("the hosts' {option} differ: those of the first file are used on all hosts");
            notes.add(Kind::Different, *place, what);
        }
    }
    let mut kept = Vec::new();
    for (place, text) in of(one.instance()) {
        match one.section(nodes).required(option, list(&[text])).problem(nodes) {
            Some(why) => {
                notes.add(Kind::Missing, *place, format!("this line is omitted from `{option}`: {why}"));
            }
            None => kept.push(text),
        }
    }
    (!kept.is_empty()).then(|| list(&kept))
}
