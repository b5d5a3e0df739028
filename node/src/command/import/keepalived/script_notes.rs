//! What follows from the contents of the scripts that the files name.

use std::collections::{BTreeMap, BTreeSet};

use standin_core::time::Duration;

use super::super::notes::{Kind, Notes, Place};
use super::super::probe::Probe;
use super::blocks::Statement;
use super::host::Host;
use super::remainder::Need;
use super::script_reader::{self, Findings};
use super::virtual_mac::created_interfaces;
use crate::config::words::joined;

const HOOKS: [&str; 6] =
    ["notify", "notify_master", "notify_backup", "notify_fault", "notify_stop", "startup_script"];

/// A note names so many files.
const NAMED_MAX: usize = 10;

/// Files that one note is about, with the lines that lead to them.
#[derive(Default)]
struct Files {
    /// Each file's name, with the first place in a script that calls it.
    callers: BTreeMap<String, Option<String>>,
    places: BTreeSet<Place>,
}

/// What could not be read, of all scripts. One action settles each group, so each gets one note.
#[derive(Default)]
struct Unread {
    by_cause: BTreeMap<String, Files>,
    tools: Files,
    optional: Files,
}

/// Reads each script as this machine has it. Returns those that need keepalived.
pub(in super::super) fn review(hosts: &mut [Host], notes: &mut Notes) -> Vec<Need> {
    let (mut read, mut needs) = (BTreeMap::new(), Vec::new());
    let mut unread = Unread::default();
    for Host { blocks, instances, .. } in hosts {
        let created = created_interfaces(blocks);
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
                    report(line, found, timeout, &created, notes);
                    if !notes.has_missing_program(line.place) {
                        unread.add(line.place, found);
                    }
                } else if let Some(place) = &found.controls {
                    let what = format!(
                        "{place} controls keepalived, but keepalived 2.2.7 does not run it, nor does Standin"
                    );
                    notes.mistake(line.place, what);
                }
            }
        }
    }
    unread.report(notes);
    needs
}

impl Unread {
    fn add(&mut self, place: Place, found: &Findings) {
        for (name, file) in &found.unread {
            self.by_cause.entry(file.cause.clone()).or_default().add(name, file.caller.clone(), place);
        }
        for name in &found.absent_tools {
            self.tools.add(name, None, place);
        }
        for name in &found.absent_optional {
            self.optional.add(name, None, place);
        }
    }

    fn report(&self, notes: &mut Notes) {
        for (cause, files) in &self.by_cause {
            let what = format!(
                "{} cannot be read: {cause}. Make sure that no such script stops keepalived, or import as root on a host \
                 that has the scripts",
                files.named()
            );
            for place in &files.places {
                notes.add(Kind::Different, *place, &what);
            }
        }

        let what = format!(
            "this machine lacks {}, which the import takes for installed software that does not stop keepalived",
            self.tools.named()
        );
        for place in &self.tools.places {
            notes.add(Kind::Minor, *place, &what);
        }

        let what = format!(
            "this machine lacks {}, which a script tests for before it runs it. The import assumes that the other hosts lack it too",
            self.optional.named()
        );
        for place in &self.optional.places {
            notes.add(Kind::Minor, *place, &what);
        }
    }
}

impl Files {
    fn add(&mut self, name: &str, caller: Option<String>, place: Place) {
        self.callers.entry(name.to_owned()).or_insert(caller);
        self.places.insert(place);
    }

    fn named(&self) -> String {
        let names = self.callers.iter().map(|(name, caller)| match caller {
            Some(caller) => format!("{name} (called in {caller})"),
            None => name.clone(),
        });
        let named = joined(names.take(NAMED_MAX), ", ");
        match self.callers.len().saturating_sub(NAMED_MAX) {
            0 => named,
            more => format!("{named} and {more} more"),
        }
    }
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

/// Reports the other findings about a line's script. Only a check has a `timeout`. `created` are keepalived's own interfaces.
fn report(
    line: &Statement,
    found: &Findings,
    timeout: Option<Duration>,
    created: &BTreeSet<String>,
    notes: &mut Notes,
) {
    if let (Some(place), None) = (&found.stops_unknown, &found.controls) {
        let what = format!(
            "{place} controls a service or process whose name is known only at run time. If that can be keepalived, write \
             its name there, and import again"
        );
        notes.add(Kind::Different, line.place, what);
    }
    if let (Some(place), None) = (&found.runs_unknown, &found.controls) {
        let what = format!(
            "{place} runs a command that is known only at run time. The import assumes that it does not stop keepalived"
        );
        notes.add(Kind::Minor, line.place, what);
    }
    if let Some(place) = &found.signals_parent {
        let what =
            format!("{place} signals its parent, which is no longer keepalived: use `pkill -x keepalived`");
        notes.add(Kind::Missing, line.place, what);
    }
    let uses_created = created.iter().find_map(|name| found.devices.get(name));
    if let Some(place) = found.names_virtual_mac.as_ref().or(uses_created) {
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
