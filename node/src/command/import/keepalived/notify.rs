//! The notify scripts of an instance or a sync group.

use std::collections::BTreeSet;

use standin_cluster::HookConfig;

use super::super::notes::{Notes, Place};
use super::blocks::Statement;
use super::scripts::Defaults;
use crate::config::words::shell_word;

/// Standin's states have the same names as keepalived's.
pub(in super::super) const STATES: [&str; 4] = HookConfig::STATES;
pub(in super::super) const STOP: &str = "STOP";

/// A script that runs when a state is entered.
#[derive(Clone, Debug)]
pub(in super::super) struct Notify {
    pub(in super::super) place: Place,
    pub(in super::super) state: &'static str,
    /// For the shell.
    pub(in super::super) line: String,
    /// The line needs the host's priority in `$priority`.
    pub(in super::super) takes_priority: bool,
}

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
        let state = STATES
            .into_iter()
            .find(|state| keyword.trim_start_matches("notify_").eq_ignore_ascii_case(state));
        let Some(line) = defaults.hook(statement, notes) else {
            notes.mistake(place, format!("`{keyword}` names no script: keepalived ignores it"));
            continue;
        };
        if let Some(state) = state {
            specific.push(Notify { place, state, line, takes_priority: false });
            continue;
        }
        for state in STATES {
            let (kind, priority) = if is_group { ("GROUP", "0") } else { ("INSTANCE", "$priority") };
            let line = format!("{line} {kind} {} {state} {priority}", shell_word(block.first()));
            general.push(Notify { place, state, line, takes_priority: !is_group });
        }
    }
    specific.extend(general);
    specific
}
