//! Notify scripts → hooks. keepalived runs them for each instance, Standin for each address: the first address of
//! an instance stands for it.

use std::net::IpAddr;

use super::draft::{Section, quoted};
use super::keepalived::host::{Host, Instance};
use super::keepalived::notify::{STATES, STOP};
use super::notes::{Notes, Place};
use super::units::Shared;

/// The packaged script for mail and webhooks.
const MAILER: &str = "/usr/lib/standin/notify";

/// The value of `on-state` for the first address of an instance.
pub(super) fn state_hook(one: &Shared<'_>, notes: &mut Notes) -> Option<String> {
    let scripts = || one.hosts.iter().flat_map(|(_, instance)| &instance.notify);
    let what = "a script waits for the previous one, and is killed after `timeout` in [commands]. If it fails, \
                `standin status` reports that";
    notes.comment("on-state", scripts().next()?.place, what);
    let mut lines = Vec::new();
    if scripts().any(|script| script.takes_priority) {
        lines.push("case \"$STANDIN_NODE\" in".to_owned());
        lines.extend(one.hosts[1..].iter().map(|(node, it)| format!("{node}) priority={} ;;", it.priority)));
        lines.push(format!("*) priority={} ;;\nesac", one.instance().priority));
    }
    lines.push("case \"$STANDIN_STATE\" in".into());
    for state in STATES {
        let of_host = |(node, instance): &(IpAddr, &Instance)| {
            let scripts = instance.notify.iter().filter(|script| script.state == state);
            (*node, scripts.map(|script| script.line.clone()).collect())
        };
        let Some(text) = merged(&Vec::from_iter(one.hosts.iter().map(of_host))) else { continue };
        // Many scripts fail for a state that they do not know, which keepalived ignores.
        let end = if state == STOP { "exit 0 ;;" } else { ";;" };
        lines.push(format!("{state})"));
        lines.extend(text.iter().map(String::as_str).chain([end]).map(|line| format!("  {line}")));
    }
    Some(quoted(&(lines.join("\n") + "\nesac")))
}

/// `[commands]`; it is empty if no command is run.
pub(super) fn commands(hosts: &[Host], owners: &[IpAddr], sends_mail: bool) -> Section {
    let startup: Vec<_> =
        owners.iter().zip(hosts).map(|(node, host)| (*node, host.startup.clone())).collect();
    let start = merged(&startup).map(|lines| lines.join("\n"));
    let instances = || hosts.iter().flat_map(|host| &host.instances);
    let has_scripts = start.is_some() || instances().any(|one| !one.notify.is_empty());
    let section = Section::new("[commands]", instances().next().map_or_else(Place::default, |one| one.place))
        // keepalived sets no limit, and this is the longest.
        .optional("timeout", has_scripts.then(|| quoted("1h")));
    section
        .optional("verdict", sends_mail.then(|| quoted(&format!("{MAILER} verdict"))))
        .optional("start", start.as_deref().map(quoted))
}

/// The statements in which each host runs its own lines. A host without a file gets those of the first. A line break within a
/// statement belongs to an argument.
fn merged(hosts: &[(IpAddr, Vec<String>)]) -> Option<Vec<String>> {
    let ((_, first), others) = hosts.split_first()?;
    let differing = others.iter().filter(|(_, lines)| lines != first);
    let branches: Vec<_> = differing.map(|(node, lines)| (node.to_string(), lines)).collect();
    if branches.is_empty() {
        return (!first.is_empty()).then(|| first.clone());
    }
    let mut all = vec!["case \"$STANDIN_NODE\" in".to_owned()];
    for (pattern, lines) in branches.into_iter().chain([("*".into(), first)]) {
        all.push(format!("{pattern})"));
        all.extend(lines.iter().map(String::as_str).chain([";;"]).map(|line| format!("  {line}")));
    }
    all.push("esac".into());
    Some(all)
}
