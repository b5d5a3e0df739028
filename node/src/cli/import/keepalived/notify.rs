//! The notify scripts of an instance or a sync group.

use std::collections::BTreeSet;

use super::super::notes::{Kind, Notes, Place};
use super::super::probe::word;
use super::blocks::Statement;
use super::scripts::Defaults;

/// The states that have a hook in Standin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum State {
    Master,
    Backup,
    Fault,
}

/// A script that runs when a state is entered.
#[derive(Clone, Debug)]
pub(in super::super) struct Notify {
    pub(in super::super) place: Place,
    pub(in super::super) state: State,
    /// For the shell.
    pub(in super::super) line: String,
    /// The instance's priority follows as the last argument.
    pub(in super::super) takes_priority: bool,
}

const STOP: &str = "to run a script when the daemon stops, set ExecStopPost= in `systemctl edit standin`";

/// Reads the scripts of a block, in the order in which keepalived starts them.
pub(super) fn notify(block: &Statement, defaults: &Defaults, notes: &mut Notes) -> Vec<Notify> {
    let is_group = block.keyword() == "vrrp_sync_group";
    let (mut specific, mut general, mut seen) = (Vec::new(), Vec::new(), BTreeSet::new());
    for statement in block.block.iter().filter(|line| line.keyword().starts_with("notify")) {
        let (keyword, place) = (statement.keyword(), statement.place);
        if !seen.insert(keyword) {
            notes.mistake(place, format!("`{keyword}` is already specified: keepalived ignores this line"));
            continue;
        }
        let state = match keyword {
            "notify_master" => Some(State::Master),
            "notify_backup" => Some(State::Backup),
            "notify_fault" => Some(State::Fault),
            "notify" => None,
            _ => {
                notes.add(Kind::Missing, place, format!("`notify_stop`: {STOP}"));
                continue;
            }
        };
        let Some(line) = defaults.hook(statement, notes) else {
            notes.mistake(place, format!("`{keyword}` names no script: keepalived ignores it"));
            continue;
        };
        if let Some(state) = state {
            specific.push(Notify { place, state, line, takes_priority: false });
            continue;
        }
        notes.add(Kind::Missing, place, format!("`notify` is never called with STOP: {STOP}"));
        for (state, name) in [(State::Master, "MASTER"), (State::Backup, "BACKUP"), (State::Fault, "FAULT")] {
            let (kind, priority) = if is_group { ("GROUP", " 0") } else { ("INSTANCE", "") };
            let line = format!("{line} {kind} {} {name}{priority}", word(block.first()));
            general.push(Notify { place, state, line, takes_priority: !is_group });
        }
    }
    specific.extend(general);
    specific
}
