//! A run as an operator reads it: faults in plain words, hosts by their names, and the downtime that the table has.

use std::net::IpAddr;

use standin_core::time::Duration;
use standin_sim_engine::episodes::{self, Change};
use standin_sim_engine::page::{Interval, Reported, ServiceFigures};

use super::report::{Figures, in_cell, in_words, rounded};
use super::troubles::UNCHECKED;
use super::{Cluster, Outage, Seen, name_hosts};
use crate::outcome::Outcome;
use crate::recording::Recording;
use crate::world::availability::history::Sighting;
use crate::world::fault::interface_name;
use crate::world::ids::Net;
use crate::world::time::Moment;

/// Rewrites the faults and the log of a run.
pub(super) fn reword(cluster: &Cluster, outcome: &mut Outcome) {
    let (names, has_one_cable) = (cluster.host_names(), cluster.setting("cables") == Some("1"));
    // The guard's work is a part of the fault "daemon killed".
    let is_guard = |step: &str| {
        let address = step.rsplit(' ').next().and_then(|last| last.parse().ok());
        step.starts_with("address-del") && address.is_some_and(|address| cluster.public.contains(&address))
    };
    outcome.lines.retain(|line| line.host.is_some() || !is_guard(&format!("{} {}", line.kind, line.text)));
    for line in &mut outcome.lines {
        if line.host.is_none() {
            (line.kind, line.text) =
                step_in_words(&names, has_one_cable, &format!("{} {}", line.kind, line.text));
        } else {
            line.text = log_line(&line.text, &cluster.hosts, &names);
        }
    }
    if let Some(Recording { faults, .. }) = &mut outcome.recording {
        faults.retain(|fault| !is_guard(&fault.text));
        for fault in faults {
            let (what, hosts) = step_in_words(&names, has_one_cable, &fault.text);
            fault.text = format!("{what}: {hosts}");
        }
    }
}

/// What a step of a scenario does, and to which hosts. A step that neither rehearsals nor incidents use keeps its verb.
pub(crate) fn step_in_words(names: &[String], has_one_cable: bool, step: &str) -> (String, String) {
    let words: Vec<_> = step.split_whitespace().collect();
    let cable = |net| match net {
        _ if has_one_cable => "cable",
        "private" => "heartbeat cable",
        _ => "cable to the clients",
    };
    let service =
        |check| if check == UNCHECKED { "service".to_owned() } else { format!("service of check {check}") };
    let (what, hosts): (String, _) = match words[..] {
        ["power-off", host] => ("power lost".into(), host),
        ["power-on", host] => ("power back".into(), host),
        ["cable-pull", host, net] => (format!("{} pulled", cable(net)), host),
        ["cable-plug", host, net] => (format!("{} plugged in", cable(net)), host),
        ["crash", host] => ("daemon killed".into(), host),
        ["hang", host] => ("daemon hangs".into(), host),
        ["start" | "restart", host] => ("daemon restarted by systemd".into(), host),
        ["restart-gracefully" | "restart-cleanly", host] => ("daemon restarted".into(), host),
        ["addresses-refuse", host] => ("kernel refuses addresses".into(), host),
        ["addresses-accept", host] => ("kernel accepts addresses".into(), host),
        ["network-restart", host, ..] => ("interface restarted".into(), host),
        ["service-stop", host, check] => (format!("{} stops", service(check)), host),
        ["service-hang" | "check-hang", host, check] => (format!("{} hangs", service(check)), host),
        ["service-start", host, check] => (format!("{} works again", service(check)), host),
        ["script-fail", host, "monitor", ..] => ("service fails".into(), host),
        ["script-fine", host, "monitor"] => ("service works again".into(), host),
        ["port-dead", host] => ("switch port dies".into(), host),
        ["port-fine", host] => ("switch port works again".into(), host),
        ["provider-throttle", host] => ("provider's API down".into(), host),
        ["provider-refuse", host] => ("provider refuses calls".into(), host),
        ["provider-fine", host] => ("provider works again".into(), host),
        ["provider-point", address, host] => (format!("late call takes {address}"), host),
        ["check-fail", host, check] => (format!("check {check} fails"), host),
        ["check-fine", host, check] => (format!("check {check} passes again"), host),
        ["stop", host] => ("daemon stopped".into(), host),
        ["pause", host] => ("daemon stalls".into(), host),
        ["resume", host] => ("daemon runs again".into(), host),
        ["uplink-down", host] => ("cut off from the clients".into(), host),
        ["uplink-up", host] => ("reaches the clients again".into(), host),
        ["address-del", host, address] => (format!("{address} vanishes"), host),
        ["readdress", host] => ("own address is back".into(), host),
        ["suspend", host] => ("host suspended".into(), host),
        ["wake", host] => ("host wakes up".into(), host),
        ["default-route-del", host] => ("default route lost".into(), host),
        ["default-route-add", host] => ("default route is back".into(), host),
        ["firewall", host, "off"] => ("firewall opened".into(), host),
        ["firewall", host, "in", protocol] => (format!("firewall drops {}", protocol.to_uppercase()), host),
        ["gateway-ignore", host] => ("ignored by the gateway".into(), host),
        ["gateway-answer", host] => ("gateway answers again".into(), host),
        ["beacons-drop", host] => ("beacons dropped".into(), host),
        ["beacons-pass", host] => ("beacons pass again".into(), host),
        ["disk-full", host] => ("disk full".into(), host),
        ["disk-free", host] => ("disk has space again".into(), host),
        ["move", address, host, ..] => (format!("operator asks to move {address} to"), host),
        ["pin", addresses, host, ..] => (format!("operator pins {addresses} on"), host),
        ["unpin", addresses, host, ..] => (format!("operator unpins {addresses} on"), host),
        ["pause-moves", host, ..] => ("operator pauses moves".into(), host),
        ["resume-moves", host] => ("operator resumes moves".into(), host),
        ["force-quorum", host, ..] => ("operator forces the quorum".into(), host),
        ["drain" | "drain-persistently" | "disable", host, ..] => ("drained".into(), host),
        ["undrain", host, ..] => ("undrained".into(), host),
        ["start-as", host, "drained" | "disabled"] => ("stays drained after a restart".into(), host),
        [verb @ ("cut" | "mend" | "partition" | "rejoin"), net, ref sides @ ..] => {
            let path = if net == "private" { "heartbeats" } else { "messages on the clients' link" };
            let sides = name_hosts(names, &sides.join(" "));
            let hosts = match sides.split_once(" -> ") {
                Some((from, to)) => format!("from {from} to {to}"),
                None => {
                    let sides = sides.replace(" <-> ", "|").replace(" | ", "|");
                    format!("between {}", sides.replace(", ", " ").replace(' ', ", ").replace('|', " and "))
                }
            };
            return (
                format!("{path} {}", if matches!(verb, "cut" | "partition") { "lost" } else { "pass again" }),
                hosts,
            );
        }
        [verb, ref rest @ ..] => return (verb.to_owned(), name_hosts(names, &rest.join(" "))),
        [] => (String::new(), ""),
    };
    (what, name_hosts(names, hosts))
}

/// A daemon's log line with the names of nodes, and without the name of the simulated interface.
fn log_line(text: &str, hosts: &[IpAddr], names: &[String]) -> String {
    let word = |word: &str| {
        let bare = word.trim_end_matches([':', ';', ',']);
        let name = match bare.parse::<IpAddr>() {
            Ok(address) => hosts.iter().position(|host| *host == address).map(|host| &*names[host]),
            Err(_) => (bare == interface_name(Net::Public)).then_some("the clients' interface"),
        };
        format!("{}{}", name.unwrap_or(bare), &word[bare.len()..])
    };
    text.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

/// Inserts the `time` that a check needs to notice a stopped service, into a run that skips it at `since`.
pub(super) fn insert_wait(outcome: &mut Outcome, since: Moment, time: Duration) {
    let shift = |at: &mut Moment| *at = if *at > since { *at + time } else { *at };
    outcome.simulated = outcome.simulated + time;
    outcome.failed_at.iter_mut().for_each(shift);
    outcome.lines.iter_mut().for_each(|line| shift(&mut line.at));
    let Some(Recording { columns, duties, faults, addresses, .. }) = &mut outcome.recording else { return };
    columns.iter_mut().for_each(|(at, _)| shift(at));
    duties.iter_mut().flat_map(|duty| &mut duty.hosts).for_each(|(at, _)| shift(at));
    faults.iter_mut().flat_map(|fault| fault.until.iter_mut().chain([&mut fault.at])).for_each(shift);
    for (_, history) in addresses {
        // The downtime begins before the wait.
        let first = history.iter().position(|seen| seen.at >= since).filter(|at| history[*at].by.is_none());
        let others = history.iter_mut().enumerate().filter(|(place, _)| Some(*place) != first);
        others.for_each(|(_, seen)| shift(&mut seen.at));
    }
}

/// Splits each downtime and each split brain that began before `since`, from which on it counts. Returns when the first of them began.
pub(super) fn split_downtime(outcome: &mut Outcome, since: Moment) -> Moment {
    let mut begin = since;
    for (_, history) in outcome.recording.iter_mut().flat_map(|recording| &mut recording.addresses) {
        let next = history.partition_point(|seen| seen.at <= since);
        if let Some(seen) = history[..next].last()
            && seen.at < since
            && (seen.by.is_none() || seen.answering.len() > 1)
        {
            begin = begin.min(seen.at);
            history.insert(next, Sighting { at: since, ..seen.clone() });
        }
    }
    begin
}

/// The labels of each address's lane, counted and worded like the table. `seen` has the figures of the same run.
pub(super) fn lane_figures(
    outcome: &Outcome,
    seen: &[Seen],
    since: Moment,
    mended: Option<Moment>,
) -> Reported {
    let end = Moment(outcome.simulated.0);
    let histories = outcome.recording.iter().flat_map(|recording| &recording.addresses);

    let mut reported = Reported::new(rounded);
    for ((address, history), seen) in histories.zip(seen) {
        let totals = Figures::of(&[*seen], true, None).in_words();
        let mut figures = ServiceFigures { totals: Some(totals), ..ServiceFigures::default() };

        let earlier = &history[..history.partition_point(|sighting| sighting.at < since)];
        for episode in
            episodes::harm(earlier, since).into_iter().chain(episodes::harm_since(history, since, end))
        {
            let lasted = match Outage::of(&episode, mended, end) {
                Outage::UntilMended => in_cell(Outage::UntilMended),
                other @ (Outage::For(_) | Outage::ForGood) => in_words(other),
            };
            let interval = Interval { from: episode.from, to: episode.to, lasted };
            if episode.change == Change::SplitBrain {
                figures.split_brains.push(interval);
            } else {
                figures.outages.push(interval);
            }
        }
        reported.addresses.insert(address.to_string(), figures);
    }
    reported
}
