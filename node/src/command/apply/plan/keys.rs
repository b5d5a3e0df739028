//! Which keys the hosts get. Pure.
//!
//! A host that was restored from a backup, or has been out of the cluster, may have a retired key. So keys come only from
//! *sources*: the hosts whose daemon has a quorum and still uses its key file.

use std::net::IpAddr;

use standin_cluster::Suggested;

use super::super::protocol::HostState;
use super::super::survey::Survey;
use super::{Goal, Parts, Step};
use crate::config::words::joined;
use crate::os::instance;
use crate::runtime::cluster_key::{KEYS_MAX, Label};

/// The cluster key during a change and after it.
pub(super) struct Keys {
    pub(super) during: Vec<Label>,
    pub(super) after: Vec<Label>,
    /// Whether the cluster gains or loses a key. It does not if a single host only gets the others' keys.
    pub(super) changes: bool,
}

impl Keys {
    /// Fails if the hosts leave a doubt about the current key. `founds`: no host is in a cluster yet.
    pub(super) fn choose(goal: &Goal, survey: &Survey, parts: &Parts, founds: bool) -> Result<Self, String> {
        let mut trusted = sources(goal, survey)?;
        let has_sources = !trusted.is_empty();
        if !has_sources {
            trusted = members_with_keys(goal, survey, parts, founds)?;
        }
        trusted.sort_by_key(|node| *node != survey.local);

        let keys = if trusted.is_empty() {
            Self { during: vec![goal.fresh_key], after: vec![goal.fresh_key], changes: !founds }
        } else {
            let mut keys = Self::of_trusted(goal, survey, parts, &trusted)?;
            // Without a source, a skipped host may be the only one that has the current key.
            keys.changes |= !has_sources && parts.staying.iter().any(|node| !trusted.contains(node));
            keys
        };

        if keys.changes
            && let Some(skipped) = goal.file.nodes.iter().find(|node| !survey.hosts.contains_key(node))
        {
            return Err(format!(
                "the key changes, so {} cannot be skipped: it would be locked out",
                goal.file.describe_node(*skipped)
            ));
        }
        Ok(keys)
    }

    /// The key file of the first trusted host decides which of the valid keys stay.
    fn of_trusted(goal: &Goal, survey: &Survey, parts: &Parts, trusted: &[IpAddr]) -> Result<Self, String> {
        let file_of = |node: &IpAddr| &survey.hosts[node].keys[..];
        let mut in_use = file_of(&trusted[0]).to_vec();
        in_use.retain(|key| trusted.iter().all(|node| file_of(node).contains(key)));
        if in_use.is_empty() {
            return Err(no_shared_key(goal, survey, trusted));
        }
        check_own_host(goal, survey, parts, trusted, &in_use)?;

        // Any member, even a stopped one, shows that a key is retired if it has a newer one without it.
        let mut shared: Vec<Label> = Vec::new();
        for key in &in_use {
            let has_dropped_it =
                |file: &[Label]| !file.contains(key) && shared.iter().any(|newer| file.contains(newer));
            if !parts.staying.iter().map(file_of).any(has_dropped_it) {
                shared.push(*key);
            }
        }

        let is_valid =
            |key: &Label| trusted.iter().any(|node| without_retired(file_of(node), &shared).contains(key));
        let after = match survey.begun_key().filter(is_valid) {
            Some(begun) => vec![begun],
            None if goal.rotates_key => vec![goal.fresh_key],
            None => without_retired(file_of(&trusted[0]), &shared),
        };

        let mut during = after.clone();
        during.extend(shared.iter().filter(|key| !after.contains(key)));
        if during.len() > KEYS_MAX {
            return Err(format!(
                "the hosts have too many different keys (expected at most {KEYS_MAX}, with the new one)"
            ));
        }
        Ok(Self { changes: after != in_use, during, after })
    }

    /// What a host that leaves needs for its last reload. That is not the new key, unless there is no other.
    pub(super) fn for_leaving(&self) -> Vec<Label> {
        let old: Vec<_> = self.during.iter().copied().filter(|key| !self.after.contains(key)).collect();
        if old.is_empty() { self.during.clone() } else { old }
    }
}

/// A file lists its newest key first. A key that only some hosts have is new if it precedes the `shared` ones, and else retired.
fn without_retired(file: &[Label], shared: &[Label]) -> Vec<Label> {
    let new = file.iter().take_while(|key| !shared.contains(key));
    new.chain(file.iter().filter(|key| shared.contains(key))).copied().collect()
}

fn sources(goal: &Goal, survey: &Survey) -> Result<Vec<IpAddr>, String> {
    // A daemon of 0.8.0 does not compare a key file that has the wrong mode or owner, so that file may hold a retired key.
    let is_certain = |host: &HostState| host.has_quorum() && !host.has_lost_key() && host.is_key_usable;
    let has_certain_source = survey.hosts.values().any(is_certain);
    let (with_lost_key, sources): (Vec<IpAddr>, Vec<_>) =
        survey.nodes_with(HostState::has_quorum).partition(|node| {
            let host = &survey.hosts[node];
            host.has_lost_key() || (has_certain_source && !host.is_key_usable)
        });
    if sources.is_empty() {
        return Ok(sources);
    }

    // Both nodes of a divided pair have a quorum. The daemon that has lost its file may be the one with the current key.
    for node in with_lost_key {
        if !sources.iter().any(|source| survey.hosts[&node].sees(*source).is_some_and(|seen| seen.up)) {
            return Err(format!(
                "{} has no contact with {}, and its daemon uses another key than its file: run {reload} there if \
                 the file has the current key, or else restore that file",
                goal.file.describe_node(node),
                names(goal, &sources),
                reload = Suggested::elsewhere("reload")
            ));
        }
    }
    Ok(sources)
}

/// The hosts that must agree on the key if there is no source. There are none only if the cluster has never had a key.
fn members_with_keys(
    goal: &Goal,
    survey: &Survey,
    parts: &Parts,
    founds: bool,
) -> Result<Vec<IpAddr>, String> {
    if let Some(node) = survey.nodes_with(HostState::runs_without_key).next() {
        return Err(format!(
            "{} runs without a key: add one with {apply} of 0.8.0, or stop all daemons and run this again",
            goal.file.describe_node(node),
            apply = instance::command("apply")
        ));
    }
    if survey.hosts.values().any(HostState::has_lost_key) {
        return Err(format!(
            "no host with a quorum has the key on disk that its daemon uses: restore the cluster's key file on one, \
                    and run {} there",
            Suggested::elsewhere("reload")
        ));
    }

    let is_member = |node: &IpAddr| {
        parts.staying.contains(node) || survey.hosts[node].runs() || (founds && *node == survey.local)
    };
    let members: Vec<_> = survey.nodes_with(|host| !host.keys.is_empty()).filter(is_member).collect();

    // The local file names a key in any case, since it is the one that the operator has edited.
    let has_had_key = |node: &IpAddr| *node != survey.local && survey.hosts[node].names_key_file();
    if members.is_empty() && parts.staying.iter().any(has_had_key) {
        return Err(format!(
            "no host has the cluster's key: restore it on one, or create another with {}",
            instance::command("key")
        ));
    }
    Ok(members)
}

fn no_shared_key(goal: &Goal, survey: &Survey, trusted: &[IpAddr]) -> String {
    let first = &survey.hosts[&trusted[0]].keys;
    let (same, others): (Vec<IpAddr>, Vec<_>) =
        trusted.iter().partition(|node| survey.hosts[node].keys == *first);
    format!(
        "the key of {} differs from that of {}, and either may be retired. On each host that has a retired key, stop the \
         daemon and delete the key file. Then run {apply} on another host",
        names(goal, &same),
        names(goal, &others),
        apply = Suggested::elsewhere("apply")
    )
}

/// Fails on a member that the others reject, because its configuration is as old as its key.
fn check_own_host(
    goal: &Goal,
    survey: &Survey,
    parts: &Parts,
    trusted: &[IpAddr],
    in_use: &[Label],
) -> Result<(), String> {
    let own = survey.own();
    let is_member = parts.staying.contains(&survey.local) || own.runs();
    let has_other_key = !own.keys.is_empty() && !own.keys.iter().any(|key| in_use.contains(key));
    if is_member && has_other_key && !own.has_quorum() {
        return Err(format!(
            "{} has another key than {}. Run {apply} on {}.",
            goal.file.describe_node(survey.local),
            names(goal, trusted),
            goal.file.describe_node(trusted[0]),
            apply = Suggested::elsewhere("apply")
        ));
    }
    Ok(())
}

/// Fails if a key would have to travel to or from a host that cannot encrypt it.
pub(super) fn check_sealing(goal: &Goal, survey: &Survey, steps: &[Step]) -> Result<(), String> {
    for step in steps {
        let Step::Install { node, content, .. } = step else { continue };
        let host = &survey.hosts[node];
        for key in content.keys.iter().filter(|key| !host.keys.contains(key)) {
            let owner = survey.owner_of(*key);
            if let Some(old) =
                owner.into_iter().chain([*node]).find(|node| survey.hosts[node].public_key.is_none())
            {
                return Err(format!(
                    "a key must be copied to or from {}, whose release would expose it to sudo's log: upgrade it first",
                    goal.file.describe_node(old)
                ));
            }
        }
    }
    Ok(())
}

fn names(goal: &Goal, nodes: &[IpAddr]) -> String {
    joined(nodes.iter().map(|node| goal.file.describe_node(*node)), " and ")
}
