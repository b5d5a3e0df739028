//! The history for people: notes first, and then a line for each event.

use std::net::IpAddr;
use std::ops::Range;

use standin_cluster::{AddressSet, EventDowntime, Status, UnixMicros, summarise};

use super::downtime;
use super::entry::{Entry, Selection};
use super::hosts::{Host, Hosts};
use super::known::Known;
use crate::command::{claims, services, table, wrap};
use crate::config::words::joined;
use crate::os::instance;
use crate::report::verdict::lacking;

/// The most addresses that a line names.
const NAMED_MAX: usize = 3;

/// Whether the lines have to say which addresses they are about.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    OneAddress,
    AllAddresses,
}

pub(super) fn print_one(known: &Known, address: IpAddr, since: Option<UnixMicros>) {
    let mut notes = Vec::from_iter(missing_daemon(known));
    if let Some(cluster) = known.cluster() {
        notes.push(present_state(cluster, &known.hosts, address));
        let claim = cluster.address(address).and_then(|now| claims::note(cluster, now));
        notes.extend(claim.map(|note| format!("At the provider: {note}.")));
    }
    print(known, notes, &Selection::of_one(known, address, since), since, Subject::OneAddress);
}

pub(super) fn print_all(known: &Known, since: Option<UnixMicros>) {
    let mut notes = Vec::from_iter(missing_daemon(known));
    if let Some(cluster) = known.cluster()
        && !cluster.knows_holders()
    {
        notes
            .push(format!("This node has no {}, so other nodes may know of later events.", lacking(cluster)));
    }
    print(known, notes, &Selection::of_all(known, since), since, Subject::AllAddresses);

    if let Some(cluster) = known.cluster()
        && cluster.knows_holders()
        && let Some(unserved) = summarise(cluster.unserved())
    {
        table::sentence(format_args!("NOT SERVED now: {unserved}."));
    }
}

fn print(
    known: &Known,
    mut notes: Vec<String>,
    selection: &Selection<'_>,
    since: Option<UnixMicros>,
    subject: Subject,
) {
    notes.extend(what_is_left_out(known, selection, since));
    for note in &notes {
        table::sentence(note);
    }
    if !notes.is_empty() && !selection.entries.is_empty() {
        table::say("");
    }

    let mut gaps = selection.unobserved.iter().peekable();
    for entry in &selection.entries {
        while let Some(gap) = gaps.next_if(|gap| gap.start <= entry.began()) {
            table::sentence(gap_line(gap, subject));
        }
        table::sentence(wrap::printable(&event_line(entry, known, subject)));
    }
    for gap in gaps {
        table::sentence(gap_line(gap, subject));
    }
}

fn missing_daemon(known: &Known) -> Option<String> {
    let absence = known.status.as_ref().err()?;
    Some(format!(
        "No daemon answers here ({}); showing the history on disk, which may lack later events.",
        absence.summary
    ))
}

fn present_state(cluster: &Status, hosts: &Hosts, address: IpAddr) -> String {
    let Some(now) = cluster.address(address) else {
        return format!("{address} is no longer an address of this cluster.");
    };
    match now.node {
        Some(holder) => {
            let reservation = services::reservation(cluster, address);
            format!("{address} is served by {}{reservation}.", hosts.show(Host::Number(holder)))
        }
        None if cluster.knows_holders() => format!("{address} is NOT SERVED."),
        None => {
            format!(
                "This node has no {}: it does not serve {address}, and cannot know who does.",
                lacking(cluster)
            )
        }
    }
}

fn what_is_left_out(known: &Known, selection: &Selection<'_>, since: Option<UnixMicros>) -> Vec<String> {
    let mut notes = Vec::new();
    if known.is_damaged {
        notes.push("This host's history.json cannot be read, so only its own moves are shown.".to_owned());
    }
    if let Some(start) = known.complete_since
        && since.is_none_or(|since| since < start)
    {
        notes.push(format!(
            "The history is complete only since {} UTC: older events may have been dropped.",
            moment(start)
        ));
    }

    if selection.omitted > 0 {
        let events = if selection.omitted == 1 { "event is" } else { "events are" };
        notes.push(format!(
            "{} earlier {events} not shown; add `--since`, such as `--since 30d`.",
            selection.omitted
        ));
    }

    if !known.has_file && known.cluster().is_none_or(|cluster| cluster.majority.is_none()) {
        notes.push("There is no record of moves on this host: ctdbd keeps none.".to_owned());
    } else if selection.entries.is_empty() {
        let period = since.map_or_default(|since| format!(" since {} UTC", moment(since)));
        notes.push(format!("No move or outage has been recorded{period}."));
    }
    notes
}

/// `2027-01-02 03:12:07  web1 to web2, down for 0.4 s: web1 was lost`
fn event_line(entry: &Entry<'_>, known: &Known, subject: Subject) -> String {
    let hosts = &known.hosts;
    let time = moment(entry.began());
    let bound = if entry.is_found() { " or before" } else { "" };
    let way = way(entry, hosts, subject);
    let downtime = downtime_clause(entry, known).map_or_default(|clause| format!(", {clause}"));

    let author = entry.author(hosts);
    let cause =
        entry.cause().describe_naming(instance::operator(), &|node| hosts.show_in_cause(node), &author);
    format!("{time}{bound}  {way}{downtime}: {cause}")
}

/// Where the addresses have gone.
fn way(entry: &Entry<'_>, hosts: &Hosts, subject: Subject) -> String {
    let to = match entry.new_holder() {
        Some(host) => hosts.show(host),
        None if entry.is_holder_unknown() => "an unknown node".to_owned(),
        None => "no node".to_owned(),
    };
    let way = match entry.former_holder() {
        from if from == entry.new_holder() => format!("on {to}"),
        None => format!("to {to}"),
        Some(from) if subject == Subject::OneAddress => format!("{} to {to}", hosts.show(from)),
        Some(from) => format!("from {} to {to}", hosts.show(from)),
    };

    match subject {
        Subject::OneAddress => way,
        Subject::AllAddresses => format!("{} {way}", list(entry.addresses())),
    }
}

/// None for a first placement, for a planned move that was too short to measure, and for a numbered move.
fn downtime_clause(entry: &Entry<'_>, known: &Known) -> Option<String> {
    let event = entry.event()?;
    let is_first_placement = event.from.is_none() && event.to.is_some() && event.unobserved.is_none();
    match downtime::figure(event.downtime) {
        Some(_) if event.is_planned && downtime::is_too_short_to_measure(event.downtime) => None,
        Some(figure) => Some(format!("down for {figure}")),
        None if event.downtime == EventDowntime::Ongoing => {
            let is_removed = event.addresses.iter().all(|address| known.is_removed(address));
            Some(if is_removed { "down until its removal" } else { "down since then" }.to_owned())
        }
        None if is_first_placement => None,
        None => Some("downtime unknown".to_owned()),
    }
}

fn gap_line(gap: &Range<UnixMicros>, subject: Subject) -> String {
    let what = match subject {
        Subject::OneAddress => "this time",
        Subject::AllAddresses => "some or all addresses during this time",
    };
    let length = downtime::length(gap.end.0.abs_diff(gap.start.0));
    format!("{}  unknown for {length}: no node has observed {what}", moment(gap.start))
}

fn list(addresses: &AddressSet) -> String {
    match addresses.iter().next() {
        Some(first) if addresses.len() > NAMED_MAX => format!("{first} and {} more", addresses.len() - 1),
        Some(_) | None => joined(addresses.iter(), ", "),
    }
}

fn moment(time: UnixMicros) -> String {
    table::moment(&table::timestamp_of(time.0))
}
