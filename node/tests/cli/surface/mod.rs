//! `standind` and `standin` keep their released commands, flags, options, JSON fields, metrics, log events and hook
//! variables. The lists are in `tests/frozen/surface/lists`.

mod json_fields;
mod options;

use std::process::Command;

use standin_core::machine::Noticed;

use crate::frozen::{Entries, List, commands, verify};
use crate::{STANDIN, STANDIND};

/// The tables of notices that each kind of daemon logs from. A new table is one more row. In place of ctdbd, the event
/// `moved` is in no table.
const NOTICES: &[(&str, &[&str])] = &[
    ("addresses", standin_ctdb::notice::Notice::KINDS),
    ("cluster", standin_cluster::Notice::KINDS),
    ("witness", standin_gossip::Notice::KINDS),
];

#[test]
fn log_event_names_stay() {
    let names =
        NOTICES.iter().flat_map(|(daemon, kinds)| kinds.iter().map(move |kind| format!("{daemon} {kind}")));
    verify([List::open("log-events").compare(&names.collect::<Entries>())]);
}

#[test]
fn flags_of_standind_stay() {
    commands::check("standind", || Command::new(STANDIND));
}

#[test]
fn commands_and_flags_of_standin_stay() {
    commands::check("standin", || Command::new(STANDIN));
}

#[test]
fn exit_statuses_without_a_daemon_stay() {
    crate::frozen::exit_statuses::check_offline("offline", STANDIN);
}
