//! `standin apply --undo`: takes the files to apply from the hosts' `previous/`.
//!
//! They are applied like a file that the command line names. So nothing is written before the ordinary steps, and those save
//! what they replace, which a second undo restores.

mod choice;
mod saved;
mod scripts;

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_cluster::rounded_up;

pub(super) use self::choice::Choice;
use self::saved::{Contents, Listing, Run, digest};
pub(super) use self::saved::{list_runs, read_run};
use self::scripts::Versions;
use super::copies::Copies;
use super::extras::{Access, Extras};
use super::files::Files;
use super::hosts::{Hosts, Local};
use super::plan::Goal;
use super::preview::printable;
use super::previous::PREVIOUS;
use super::protocol::{HostState, Request};
use super::{Apply, read_scripts, refuse_unknown_scripts, refuse_unsafe_files};
use crate::command::failure::{Failure, Outcome};
use crate::command::remote::Destination;
use crate::command::table;
use crate::config::ClusterFile;

/// Finds the earlier files, and logs in to their nodes and to the present ones.
pub(super) fn gather(arguments: &Apply, remote: Option<&Destination>) -> Outcome<(Goal, Copies, Hosts)> {
    let local = Local::open(remote)?;
    let own = &local.state;
    let in_use = own.active.as_ref().unwrap_or(&own.on_disk);
    let place = remote.map_or_default(|destination| format!("{destination}: "));
    let present = in_use.parse(&own.config_file).map_err(|why| Failure::config(format!("{place}{why}")))?;
    let flags = flags_for_present_nodes(arguments, &present, own);
    let mut hosts = Hosts::open(&flags, &present, local)?;

    let choice = find_run(&mut hosts).map_err(Failure::refused)?;
    let mut saved = read_directories(&choice, &mut hosts).map_err(Failure::refused)?;
    let Some(Contents { files, encoded, scripts: own_scripts }) = saved.remove(&choice.source) else {
        return Err(Failure::usage(format!(
            "{} cannot be left out: the unfinished undo restores its files",
            hosts.name(choice.source)
        )));
    };

    let own = hosts.survey.own();
    let extras = Extras { encoded, access: modes_for(&files, own), ..Extras::default() };
    extras.check_encoding(&own.config_file).map_err(Failure::config)?;
    let file = files.parse(&own.config_file).map_err(Failure::config)?;
    if file.key_file != present.key_file {
        table::item(
            "Note: `key-file` changes back, and that file gets the current key. If a host refuses because of what is \
             left of that file, delete it there.",
        );
    }

    hosts.log_in_to_nodes(arguments, &file)?;
    refuse_unsafe_files(&files, &hosts)?;

    let source = source_of_scripts(&choice, &file, &hosts);
    let scripts = read_scripts(&file, source, &mut hosts).map_err(Failure::refused)?;
    refuse_unknown_scripts(arguments, scripts.get(&source), &hosts.name(source))?;
    let saved = saved.into_iter().map(|(node, contents)| (node, contents.scripts));
    let versions =
        Versions { present: scripts, saved: saved.chain([(choice.source, own_scripts)]).collect(), source };
    let copies = versions.into_copies((&files, &extras), &hosts.survey, &arguments.replace_script);

    hosts.ask::<()>(hosts.survey.local, &Request::MarkUndo(choice)).map_err(Failure::refused)?;
    let goal = Goal {
        files,
        file,
        rotates_key: false,
        starts_daemons: !arguments.no_start,
        fresh_key: hosts.fresh_key,
        outdated: copies.outdated(),
    };
    Ok((goal, copies, hosts))
}

/// The flags refer to the restored `nodes`, which only the present ones can tell. Until then, a present node that is to be
/// removed is skipped, and the flags for other nodes wait.
fn flags_for_present_nodes(arguments: &Apply, present: &ClusterFile, own: &HostState) -> Apply {
    let name_of = |node: &IpAddr| present.names.get(node).map(|name| String::from(*name));
    let nodes = present.nodes.iter().map(|node| (*node, name_of(node))).collect();
    let is_present = |named: &str| is_among(named, &nodes);
    // An interrupted run still logs in to these.
    let is_leaving = |named: &str| own.unfinished.as_ref().is_some_and(|run| is_among(named, &run.leaving));

    let mut flags = arguments.clone();
    flags.skip.extend(flags.remove.extract_if(.., |named| is_present(named)));
    flags.skip.retain(|named| is_present(named));
    flags.ssh.retain(|(named, _)| is_present(named) || is_leaving(named));
    flags.witness_instance.clear();
    flags
}

/// Whether a flag specifies one of these nodes, by its address or its name.
fn is_among(named: &str, nodes: &BTreeMap<IpAddr, Option<String>>) -> bool {
    match named.parse::<IpAddr>() {
        Ok(address) => nodes.contains_key(&address.to_canonical()),
        Err(_) => nodes.values().flatten().any(|name| name.eq_ignore_ascii_case(named)),
    }
}

/// Chooses the run, or continues with the one that an interrupted undo has chosen. Prints which that is.
fn find_run(hosts: &mut Hosts) -> Result<Choice, String> {
    let mut listings = list_all(hosts)?;
    refuse_unfinished(&listings, hosts)?;

    if let Some(begun) = listings.get_mut(&hosts.survey.local).and_then(|own| own.begun.take()) {
        table::item("Continuing the undo that has not finished.");
        return Ok(begun);
    }

    refuse_edits(hosts)?;
    let runs: BTreeMap<_, _> = listings.into_iter().map(|(node, listing)| (node, listing.runs)).collect();
    let own = hosts.survey.own();
    let Some(choice) = choice::choose(&digest(&own.on_disk), &runs) else {
        let directory = own.operator().state_directory();
        return Err(format!(
            "there is no run to undo: no host has earlier files of this cluster in {directory}/{PREVIOUS}"
        ));
    };

    print_choice(&choice, &runs[&choice.source], hosts);
    Ok(choice)
}

fn list_all(hosts: &mut Hosts) -> Result<BTreeMap<IpAddr, Listing>, String> {
    let older = Vec::from_iter(hosts.survey.nodes_with(|host| !host.is_upgraded()));
    if !older.is_empty() {
        return Err(format!(
            "the release on {} is too old for `--undo`: upgrade it first, or edit the change back and apply that",
            hosts.names(&older)
        ));
    }

    // All are asked at once, so that their runs' ages count to the same moment.
    for session in hosts.sessions.values_mut() {
        session.send(&Request::ListRuns);
    }

    let mut listings = BTreeMap::new();
    for (node, session) in &hosts.sessions {
        let listing =
            session.receive::<Listing>().flatten().map_err(|why| format!("{}: {why}", hosts.name(*node)))?;
        listings.insert(*node, listing);
    }
    Ok(listings)
}

/// An undo that has begun on the local host is no obstacle, because this run continues it.
fn refuse_unfinished(listings: &BTreeMap<IpAddr, Listing>, hosts: &Hosts) -> Result<(), String> {
    for node in hosts.survey.nodes_with(|host| host.unfinished.is_some()) {
        let arguments = match listings[&node].begun {
            Some(_) if node == hosts.survey.local => continue,
            Some(_) => "apply --undo",
            None => "apply",
        };
        return Err(format!(
            "a run on {} has not finished: finish it first, with {}",
            hosts.name(node),
            hosts.command_on(node, arguments)
        ));
    }
    Ok(())
}

/// An undo would replace an edit together with the run before it, although the operator may mean only the edit.
fn refuse_edits(hosts: &Hosts) -> Result<(), String> {
    let has_edit =
        |host: &HostState| host.active.as_ref().is_some_and(|active| digest(active) != digest(&host.on_disk));
    if let Some(node) = hosts.survey.nodes_with(has_edit).next() {
        return Err(format!(
            "{} has an edit that its daemon has not loaded: revert that edit, or apply it with {}",
            hosts.name(node),
            hosts.command_on(node, "apply")
        ));
    }

    let own = digest(&hosts.survey.own().on_disk);
    let differing = hosts.survey.hosts.iter().filter(|(_, host)| digest(&host.on_disk) != own);
    let differing = Vec::from_iter(differing.map(|(node, _)| node));
    if !differing.is_empty() {
        return Err(format!(
            "the files on {} differ from those on {}: first apply those of the host that has the right ones",
            hosts.names(differing),
            hosts.name(hosts.survey.local)
        ));
    }
    Ok(())
}

/// `runs` are those of the choice's source.
fn print_choice(choice: &Choice, runs: &[Run], hosts: &Hosts) {
    let name = &choice.directories[&choice.source];
    let later = runs.iter().take_while(|run| run.name != *name).count();
    let seconds = runs[later].age.and_then(|age| u32::try_from(age.as_secs()).ok());
    let ago = seconds.map_or_default(|seconds| format!(" ({} ago)", rounded_up(seconds)));

    table::item(printable(&format!(
        "Undoing the run of {} UTC{ago}, with the files that {} has kept.",
        table::moment(name),
        hosts.name(choice.source)
    )));
    if runs[later].was_edited {
        table::item(
            "Note: no other host has files from that run, so a script that was edited with it stays as it is.",
        );
    }
    if later > 0 {
        table::item("Note: later runs have left no other files. A key rotation is never undone.");
    }
}

fn read_directories(choice: &Choice, hosts: &mut Hosts) -> Result<BTreeMap<IpAddr, Contents>, String> {
    let mut all = BTreeMap::new();
    for (node, name) in &choice.directories {
        // The run that continues an undo may skip a host.
        if hosts.sessions.contains_key(node) {
            all.insert(*node, hosts.ask(*node, &Request::ReadRun(name.clone()))?);
        }
    }
    Ok(all)
}

/// The files have the modes that they have on the local host now. One that returns is private, because a directory or a link
/// that has protected it may be gone.
fn modes_for(files: &Files, own: &HostState) -> BTreeMap<String, Access> {
    let mut modes = own.extras.access.clone();
    modes.retain(|_, access| access.is_directory);
    for (name, _) in files.named() {
        let access = own.extras.access.get(&name).cloned().unwrap_or_else(|| Access::with_mode(0o600));
        modes.insert(name, access);
    }
    modes
}

/// The source of the configuration, unless that is an instance, which has no scripts.
fn source_of_scripts(choice: &Choice, file: &ClusterFile, hosts: &Hosts) -> IpAddr {
    let mut preferred = [&choice.source].into_iter().chain(choice.directories.keys()).chain(&file.nodes);
    let has_scripts = |node: &&IpAddr| hosts.survey.hosts.get(*node).is_some_and(|host| !host.is_instance);
    preferred.find(has_scripts).copied().unwrap_or(choice.source)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::{Args as _, Command, FromArgMatches as _};

    use super::super::files::MAIN;
    use super::super::protocol::Unfinished;
    use super::*;

    /// The flags for the first logins, if `a` and `b` are the nodes, and an interrupted run is removing `c`.
    fn first_flags(line: &str) -> Apply {
        let matches =
            Apply::augment_args(Command::new("apply")).try_get_matches_from(line.split(' ')).unwrap();
        let main = "nodes = { a = '10.0.0.1', b = '10.0.0.2' }\nkey-file = '/key'".into();
        let present = Files { main, ..Files::default() }.parse(Path::new(MAIN)).unwrap();
        let leaving = [([10, 0, 0, 3].into(), Some("c".into()))].into();
        let own = HostState {
            unfinished: Some(Unfinished { leaving, ..Unfinished::default() }),
            ..HostState::default()
        };

        flags_for_present_nodes(&Apply::from_arg_matches(&matches).unwrap(), &present, &own)
    }

    #[test]
    fn a_node_that_is_to_be_removed_is_skipped_while_it_is_present() {
        let flags = first_flags("apply --undo --remove B --remove c");

        assert_eq!(flags.skip, ["B"]);
        assert_eq!(flags.remove, ["c"]);
    }

    #[test]
    fn only_the_login_to_a_node_that_returns_waits() {
        let flags = first_flags("apply --undo --ssh 10.0.0.2=one --ssh c=two --ssh d=three");

        assert_eq!(Vec::from_iter(flags.ssh.iter().map(|(_, destination)| destination)), ["one", "two"]);
    }
}
