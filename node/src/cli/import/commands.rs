//! Notify scripts → `[commands]`. keepalived runs one for each instance, Standin for each address: the first address of an
//! instance stands for it.

use std::net::IpAddr;

use super::draft::{Section, quoted};
use super::keepalived::host::{Host, Instance, Notify};
use super::notes::{Kind, Notes};

/// The section; it is empty if no command is run.
pub(super) fn commands(hosts: &[Host], addresses: &[(IpAddr, &Instance)], notes: &mut Notes) -> Section {
    let mut instances: Vec<(IpAddr, &Instance)> = Vec::new();
    for (address, instance) in addresses {
        if instances.iter().all(|(_, known)| known.name != instance.name) {
            instances.push((*address, instance));
        }
    }
    tell_of_differences(hosts, &instances, notes);
    let alone = addresses.len() == 1;
    let for_address = |of: fn(&Notify) -> &Vec<String>| {
        let with = instances.iter().filter(|(_, instance)| !of(&instance.notify).is_empty());
        let cases: Vec<_> =
            with.map(|(address, instance)| (address, of(&instance.notify).join("\n"))).collect();
        if let ([(_, only)], true) = (&cases[..], alone) {
            return Some(only.clone());
        }
        let cases: String = cases.iter().map(|(address, run)| format!("{address})\n{run}\n;;\n")).collect();
        (!cases.is_empty()).then(|| format!("case \"$STANDIN_ADDRESS\" in\n{cases}esac\n"))
    };
    let for_host = |first: Option<&String>, of: fn(&Notify) -> &Vec<String>| {
        let mut all: Vec<&str> = first.into_iter().map(String::as_str).collect();
        for command in instances.iter().flat_map(|(_, instance)| of(&instance.notify)) {
            if !all.contains(&command.as_str()) {
                all.push(command);
            }
        }
        (!all.is_empty()).then(|| all.join("\n"))
    };
    let startup = hosts.iter().find_map(|host| host.startup.as_ref());
    let (up, down) = (for_address(|notify| &notify.master), for_address(|notify| &notify.backup));
    let unfit = for_host(None, |notify| &notify.fault);
    // keepalived begins as a backup.
    let start = for_host(startup, |notify| &notify.backup);
    let place = instances.first().map_or_else(Default::default, |(_, instance)| instance.place);
    let text = |command: Option<String>| command.map(|command| quoted(&command));
    Section::new("[commands]", place)
        .optional("address-up", text(up))
        .optional("address-down", text(down))
        .optional("unfit", text(unfit))
        .optional("start", text(start))
}

/// All nodes have one file, and so the same commands.
fn tell_of_differences(hosts: &[Host], instances: &[(IpAddr, &Instance)], notes: &mut Notes) {
    for (_, first) in instances {
        let same = hosts.iter().flat_map(|host| &host.instances).filter(|other| other.name == first.name);
        for other in same.filter(|other| other.notify != first.notify) {
            let what = "the hosts' notify scripts differ: the first file's are used; a script can run `hostname` to \
                tell the hosts apart";
            notes.add(Kind::Different, other.place, what);
        }
    }
}
