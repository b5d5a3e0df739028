//! What follows from the contents of the scripts that the files name.

use std::collections::BTreeMap;

use standin_core::time::Duration;

use super::super::notes::{Kind, Notes};
use super::super::probe::Probe;
use super::blocks::Statement;
use super::host::Host;
use super::remainder::Need;
use super::script_reader::{self, Findings};

const HOOKS: [&str; 6] =
    ["notify", "notify_master", "notify_backup", "notify_fault", "notify_stop", "startup_script"];

/// Reads each script as this machine has it. Returns those that need keepalived.
pub(in super::super) fn review(hosts: &mut [Host], notes: &mut Notes) -> Vec<Need> {
    let (mut read, mut needs) = (BTreeMap::new(), Vec::new());
    for Host { blocks, instances, .. } in hosts {
        for block in &*blocks {
            let hooks = block.block.iter().filter(|line| HOOKS.contains(&line.keyword()));
            for line in hooks.chain(block.last("script")) {
                let found = read.entry(line.first()).or_insert_with(|| script_reader::read(line.first()));
                let is_check = line.keyword() == "script";
                let names = [block.first().to_owned(), format!("not-{}", block.first())];
                let checks =
                    instances.iter_mut().flat_map(|one| &mut one.tracks).map(|track| &mut track.check);
                // Among the trackers of that name, only a script has a timeout.
                let mut timeout = None;
                for check in checks.filter(|it| is_check && names.contains(&it.name) && it.timeout.is_some())
                {
                    (timeout, check.effects) = (check.timeout, found.effects);
                    if found.controls.is_some() {
                        // Stopping keepalived has also ended the script's own runs. `pgrep` would also find a zombie.
                        let guard = "pidof keepalived >/dev/null";
                        check.probe = Probe::Shell(if let Probe::Shell(text) = &check.probe {
                            format!("{guard} || exit\n{text}")
                        } else {
                            format!("{guard} && {}", check.probe.shell_line())
                        });
                    }
                }
                if !is_check || timeout.is_some() {
                    needs.extend(need(line, found));
                    report(line, found, timeout, notes);
                } else if let Some(place) = &found.controls {
                    let what = format!(
                        "{place} controls keepalived, but keepalived 2.2.7 does not run it, nor does Standin"
                    );
                    notes.mistake(line.place, what);
                }
            }
        }
    }
    needs
}

/// Why a line's script needs keepalived, if it does.
pub(super) fn need(line: &Statement, found: &Findings) -> Option<Need> {
    let (what, remedy) = match (&found.controls, &found.mentions) {
        (Some(place), _) if line.keyword() == "script" => (
            format!("{place} controls keepalived"),
            "make that script exit with 1 instead, without a `weight`",
        ),
        (Some(place), _) => {
            (format!("{place} controls keepalived"), "replace that line by a check, or by `standin drain`")
        }
        (None, place) => (format!("{} mentions keepalived", place.as_ref()?), "remove that line"),
    };
    Some(Need { place: line.place, what, remedy })
}

/// Reports the other findings about a line's script. Only a check has a `timeout`.
fn report(line: &Statement, found: &Findings, timeout: Option<Duration>, notes: &mut Notes) {
    let is_reported = notes.has_missing_program(line.place);
    for (file, why) in found.unread.iter().take(10).filter(|_| !is_reported) {
        let what = format!(
            "{file} cannot be read: {why}. Make sure that it does not stop keepalived, or import on a host that has it"
        );
        notes.add(Kind::Different, line.place, what);
    }
    if let Some(place) = &found.signals_parent {
        let what =
            format!("{place} signals its parent, which is no longer keepalived: use `pkill -x keepalived`");
        notes.add(Kind::Missing, line.place, what);
    }
    if let Some(place) = &found.names_virtual_mac {
        let what = format!(
            "{place} names an interface that only keepalived creates: name the host's own interface there"
        );
        notes.add(Kind::Different, line.place, what);
    }
    if found.names_conntrackd {
        let what = "set `DisableExternalCache on` in conntrackd.conf: the new holder answers before this script commits \
                    the cache, which resets busy connections";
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
