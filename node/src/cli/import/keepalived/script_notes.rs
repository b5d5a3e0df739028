//! Notes about the contents of the scripts that the files name.

use std::collections::BTreeMap;

use standin_core::time::Duration;

use super::super::notes::{Kind, Notes};
use super::blocks::Statement;
use super::host::Host;
use super::script_reader::{self, Findings};

const HOOKS: [&str; 6] =
    ["notify", "notify_master", "notify_backup", "notify_fault", "notify_stop", "startup_script"];

/// Reads each script as this machine has it, even a check that is not imported: an older keepalived may have run it.
pub(in super::super) fn review(hosts: &[Host], notes: &mut Notes) {
    let mut read = BTreeMap::new();
    for host in hosts {
        for block in &host.blocks {
            let mut checks = host.instances.iter().flat_map(|one| &one.tracks).map(|track| &track.check);
            let check = block.last("script").map(|line| {
                let names = [block.first().to_owned(), format!("not-{}", block.first())];
                (line, checks.find(|check| names.contains(&check.name)).and_then(|check| check.timeout))
            });
            let hooks = block.block.iter().filter(|line| HOOKS.contains(&line.keyword()));
            for (line, timeout) in hooks.map(|line| (line, None)).chain(check) {
                let found = read.entry(line.first()).or_insert_with(|| script_reader::read(line.first()));
                report(line, found, timeout, notes);
            }
        }
    }
}

/// Reports the findings about a line's script. Only a check has a `timeout`.
pub(super) fn report(line: &Statement, found: &Findings, timeout: Option<Duration>, notes: &mut Notes) {
    if let Some(place) = &found.controls {
        let instead = match line.keyword() {
            "script" => {
                "make the script exit with 1 instead, and remove the check from `weights` if it is there"
            }
            _ => "add a [[check]] that fails instead, or run `standin drain`",
        };
        let what = format!("{place} controls keepalived, which will no longer move the address: {instead}");
        notes.add(Kind::Missing, line.place, what);
    } else if let Some(place) = &found.mentions {
        let advice = match line.keyword() {
            "script" => "if it tests whether that runs, remove this check, or no host will serve",
            _ => "make sure that it works when keepalived does not run",
        };
        let what = format!("{place} mentions keepalived: {advice}");
        notes.add(Kind::Different, line.place, what);
    }
    for (file, why) in found.unread.iter().take(10) {
        let what = format!(
            "{file} cannot be read: {why}. Make sure that it does not stop keepalived, which will no longer move the \
             address"
        );
        notes.add(Kind::Different, line.place, what);
    }
    if let Some(((_, place), _)) =
        found.sleep.as_ref().zip(timeout).filter(|((sleep, _), limit)| sleep >= limit)
    {
        let what = format!(
            "{place} sleeps until the check's timeout. As in keepalived, that run fails and is killed, and only \
             daemons that it has started survive: raise `timeout` to let it finish"
        );
        notes.mistake(line.place, what);
    }
}
