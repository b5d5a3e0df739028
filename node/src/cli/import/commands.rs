//! Notify scripts → hooks. keepalived runs them for each instance, Standin for each address: the first address of
//! an instance stands for it.
//!
//! A host that fails runs both `unfit` and `address-down`, where keepalived enters only FAULT. A marker file therefore
//! defers BACKUP until the host has recovered.

use std::net::IpAddr;

use super::draft::{Section, quoted};
use super::keepalived::host::Host;
use super::keepalived::notify::State;
use super::notes::{Kind, Notes, Place};
use super::probe::is_one_of;
use super::units::Shared;
use crate::cluster::RUN;

/// The packaged script for mail and webhooks.
const MAILER: &str = "/usr/lib/standin/notify";

/// Adds the hooks of an instance to the section of its first address.
pub(super) fn address_hooks(section: Section, one: &Shared<'_>) -> Section {
    let [master, backup, fault] =
        [State::Master, State::Backup, State::Fault].map(|state| scripts(one, state, &[]));
    let down = backup.map(|backup| match fault {
        Some(_) => format!("if [ ! -e {} ]; then\n{backup}\nfi", marker()),
        None => backup,
    });
    section
        .optional("address-up", master.as_deref().map(quoted))
        .optional("address-down", down.as_deref().map(quoted))
}

fn marker() -> String {
    format!("{RUN}/notify-fault")
}

/// `[commands]`; it is empty if no command is run. `instances` has the first address of each instance, and whether that
/// address requires checks of its own.
pub(super) fn commands(
    hosts: &[Host],
    owners: &[IpAddr],
    instances: &[(&Shared<'_>, bool)],
    sends_mail: bool,
    notes: &mut Notes,
) -> Section {
    // Mail comes first in a hook, so that the hook's exit status is that of the notify script.
    let mail = |event: &str| Vec::from_iter(sends_mail.then(|| format!("{MAILER} {event}")));
    let (marker, mut faults, mut backups) = (marker(), mail("unfit"), Vec::new());
    for (one, has_own_checks) in instances {
        report(one, *has_own_checks, notes);
        faults.extend(scripts(one, State::Fault, owners));
        backups.extend(scripts(one, State::Backup, owners));
    }
    let startup: Vec<_> =
        owners.iter().zip(hosts).map(|(node, host)| (*node, host.startup.clone())).collect();
    let mut start: Vec<String> = merged(&startup).into_iter().collect();
    let mut fit = mail("fit");
    if !backups.is_empty() {
        let backups = backups.join("\n");
        faults.insert(0, format!("touch {marker}"));
        fit.push(format!("if rm {marker} 2>/dev/null; then\n{backups}\nfi"));
        // keepalived begins as a backup.
        start.extend([format!("rm -f {marker}"), backups]);
    }
    let has_scripts = !start.is_empty()
        || instances.iter().flat_map(|(one, _)| &one.hosts).any(|(_, one)| !one.notify.is_empty());
    let for_host = |lines: Vec<String>| (!lines.is_empty()).then(|| quoted(&lines.join("\n")));
    let place = instances.first().map_or_else(Place::default, |(one, _)| one.instance().place);
    Section::new("[commands]", place)
        // keepalived sets no limit, and this is the longest.
        .optional("timeout", has_scripts.then(|| quoted("1h")))
        .optional("address-up", for_host(mail("address-up")))
        .optional("address-down", for_host(mail("address-down")))
        .optional("unfit", for_host(faults))
        .optional("fit", for_host(fit))
        .optional("start", for_host(start))
}

/// The shell lines for one state of an instance. They do nothing on those of `owners` that lack the instance.
fn scripts(one: &Shared<'_>, state: State, owners: &[IpAddr]) -> Option<String> {
    let priority = one.instance().priority;
    let of_hosts = one.hosts.iter().map(|(node, instance)| {
        let scripts = instance.notify.iter().filter(|script| script.state == state);
        let lines = scripts.map(|script| match script.takes_priority {
            true => format!("{} {priority}", script.line),
            false => script.line.clone(),
        });
        (*node, lines.collect())
    });
    let others = owners.iter().filter(|owner| one.hosts.iter().all(|(node, _)| node != *owner));
    merged(&of_hosts.chain(others.map(|node| (*node, Vec::new()))).collect::<Vec<_>>())
}

/// One text from the lines of all hosts, in which each line runs only on the hosts that have it.
fn merged(hosts: &[(IpAddr, Vec<String>)]) -> Option<String> {
    let mut lines = Vec::new();
    for (at, (_, own)) in hosts.iter().enumerate() {
        for line in own.iter().filter(|line| !hosts[..at].iter().any(|(_, earlier)| earlier.contains(line))) {
            let others: Vec<_> =
                hosts.iter().filter(|(_, own)| !own.contains(line)).map(|(node, _)| *node).collect();
            lines.push(match others.is_empty() {
                true => line.clone(),
                false => format!("if ! {}; then\n{line}\nfi", is_one_of(&others)),
            });
        }
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Where hooks differ from notify scripts.
fn report(one: &Shared<'_>, has_own_checks: bool, notes: &mut Notes) {
    let scripts = || one.hosts.iter().flat_map(|(_, instance)| &instance.notify);
    let has_fault = scripts().any(|script| script.state == State::Fault);
    for script in scripts() {
        let mut add = |what: &str| notes.add(Kind::Different, script.place, what);
        add(
            "a script waits for the previous one, and is killed after an hour (`timeout` in [commands]). If it fails, \
             `standin status` reports that",
        );
        if script.takes_priority {
            add("the last argument of `notify` is always the `priority` of the first file");
        }
        match script.state {
            State::Fault => {
                add(
                    "the script is also run for FAULT when the node is drained, loses its quorum or shuts down. A host \
                     whose check fails from the start, or that loses the link of an address, is in BACKUP instead",
                );
                if has_own_checks {
                    add(
                        "a failed check that only some addresses require (`checks`) causes BACKUP, not FAULT",
                    );
                }
            }
            State::Backup if !has_fault => {
                add(
                    "`notify_backup` is also run at every start, and when a fault or a shutdown releases the addresses",
                );
            }
            State::Backup | State::Master => {}
        }
    }
}
