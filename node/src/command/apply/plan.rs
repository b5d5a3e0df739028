//! The steps of `standin apply`, as a pure function of the goal and the hosts. They are the procedures of
//! `docs/guides/without-ssh.md`, and follow from what the hosts have now, so a second run continues the first.

mod keys;

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_base::manual;
use standin_leases::node_list::NodeList;

use self::keys::Keys;
use super::files::Files;
use super::protocol::{HostState, Unfinished};
use super::survey::Survey;
use crate::config::ClusterFile;
use crate::os::instance;
use crate::runtime::cluster_key::Label;

/// What the operator wants.
pub(super) struct Goal {
    pub(super) files: Files,
    pub(super) file: ClusterFile,
    pub(super) rotates_key: bool,
    pub(super) starts_daemons: bool,
    /// Becomes the key if a new one is needed.
    pub(super) fresh_key: Label,
    /// The hosts that have other bytes, modes or scripts than they should.
    pub(super) outdated: BTreeSet<IpAddr>,
}

/// A host's files and keys. Without keys, its key file stays.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) files: Files,
    pub(super) keys: Vec<Label>,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// Write, and reload if the daemon runs. `what` names the content.
    Install {
        node: IpAddr,
        content: Content,
        reloads: bool,
        what: &'static str,
    },
    /// A stored list from before its removal is put aside first.
    Start {
        node: IpAddr,
        forgets_list: bool,
    },
    Stop(IpAddr),
    /// Until these hosts have a quorum, and votes among exactly the wanted nodes.
    AwaitNodes(Vec<IpAddr>),
    /// Until these hosts use the new key with each other.
    AwaitKey(Vec<IpAddr>),
}

pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    pub(super) founds: bool,
    /// The nodes of a new cluster that the operator will start, so that a majority of them has to suffice. Otherwise empty.
    pub(super) founders: Vec<IpAddr>,
    pub(super) added: Vec<IpAddr>,
    pub(super) leaving: BTreeSet<IpAddr>,
    pub(super) changes_key: bool,
    /// The members that have a key on disk which the cluster will not have.
    pub(super) losing_key: Vec<IpAddr>,
    /// To be stored until the last step is done.
    pub(super) unfinished: Unfinished,
}

/// The hosts that have answered, by their part in the change.
struct Parts {
    /// The local one is last: its previous files may exist only in its daemon, and then never have to be restored.
    staying: Vec<IpAddr>,
    joining: Vec<IpAddr>,
    leaving: Vec<IpAddr>,
}

/// Fails with the reason why nothing may be changed. A node that is not in the survey is skipped or removed unseen.
pub(super) fn plan(goal: &Goal, survey: &Survey) -> Result<Plan, String> {
    let wanted = &goal.file.nodes;
    let current = survey.current_list();
    let is_listed = |node: &IpAddr| current.as_ref().is_some_and(|list| list.find(*node).is_some());
    let (leaving, added) =
        (survey.leaving(wanted), Vec::from_iter(wanted.iter().copied().filter(|it| !is_listed(it))));
    let answering = wanted.iter().copied().filter(|node| survey.hosts.contains_key(node));
    let (joining, mut staying): (Vec<_>, Vec<_>) =
        answering.partition(|node| survey.joins(*node, current.as_ref()));
    staying.sort_by_key(|node| *node == survey.local);
    let parts = Parts {
        staying,
        joining,
        leaving: leaving.iter().copied().filter(|it| survey.hosts.contains_key(it)).collect(),
    };
    check_hosts(goal, survey, &parts)?;
    let changes_nodes = !added.is_empty() || leaving.iter().any(is_listed);
    match &current {
        None => check_founding(goal, survey)?,
        Some(list) if changes_nodes => check_membership_change(goal, survey, list, &leaving)?,
        Some(_) if !parts.joining.is_empty() => require_quorum(survey)?,
        Some(_) => {}
    }
    let keys = Keys::choose(goal, survey, &parts, current.is_none())?;
    let is_unfinished = survey.own().unfinished.as_ref().is_some_and(|it| !it.is_reversible);
    let mut steps = Steps {
        survey,
        outdated: &goal.outdated,
        all: Vec::new(),
        reloads_all: keys.changes || is_unfinished,
    };
    steps.add(goal, &parts, &keys, current.as_ref(), changes_nodes || is_unfinished);
    if !goal.starts_daemons && steps.all.iter().any(|step| matches!(step, Step::Start { .. })) {
        if survey.hosts.values().any(HostState::runs) {
            return Err("a node joins a running cluster only by its start: leave out `--no-start`".into());
        }
        steps.all.retain(|step| matches!(step, Step::Install { reloads: false, .. }));
    }
    keys::check_sealing(goal, survey, &steps.all)?;
    let loses_key = |node: &IpAddr| survey.hosts[node].keys.iter().any(|key| !keys.after.contains(key));
    let name = |node: &IpAddr| {
        let stored = || survey.own().unfinished.as_ref()?.leaving.get(node)?.clone();
        survey.own().sees(*node).and_then(|it| it.host_name).map(String::from).or_else(stored)
    };
    let unfinished = Unfinished {
        leaving: leaving.iter().map(|node| (*node, name(node))).collect(),
        new_key: if let [key] = keys.after[..]
            && keys.changes
        {
            Some(key)
        } else {
            survey.begun_key()
        },
        is_reversible: !keys.changes && !changes_nodes && !is_unfinished,
    };
    let founds = current.is_none();
    Ok(Plan {
        steps: steps.all,
        founds,
        founders: if founds && !goal.starts_daemons { wanted.clone() } else { Vec::new() },
        added,
        leaving,
        changes_key: keys.changes,
        losing_key: parts.staying.iter().copied().filter(loses_key).collect(),
        unfinished,
    })
}

fn check_hosts(goal: &Goal, survey: &Survey, parts: &Parts) -> Result<(), String> {
    for (node, host) in &survey.hosts {
        let name = goal.file.describe_node(*node);
        survey.check_identity(*node, &name, goal.file.nodes.contains(node))?;
        if let Some(own) = host.running_as().filter(|own| own != node) {
            return Err(format!(
                "{name} runs as {own}, and a new node address needs a restart: see {}",
                manual::section("docs/guides/change-nodes.md, Renumber hosts")
            ));
        } else if !host.has_systemctl
            && (parts.leaving.contains(node)
                || goal.starts_daemons && parts.joining.contains(node) && !host.runs())
        {
            return Err(format!(
                "{name} has no systemd, so start or stop it by hand: see {}",
                manual::installed("docs/guides/without-ssh.md")
            ));
        }
    }
    Ok(())
}

fn check_founding(goal: &Goal, survey: &Survey) -> Result<(), String> {
    for node in &goal.file.nodes {
        let name = goal.file.describe_node(*node);
        match survey.hosts.get(node) {
            None => {
                return Err(format!(
                    "a new cluster is founded only if every host answers, so {name} cannot be skipped"
                ));
            }
            Some(host) if host.node_list.is_some() => {
                return Err(format!(
                    "{name} has the node list of an earlier cluster: remove {}/nodes there",
                    host.operator().state_directory()
                ));
            }
            Some(_) => {}
        }
    }
    if goal.file.new_cluster == Some(false) {
        return Err("no host is in a cluster yet, and `new-cluster = false` forbids founding one".into());
    }
    Ok(())
}

fn require_quorum(survey: &Survey) -> Result<(), String> {
    match survey.hosts.values().any(HostState::has_quorum) {
        true => Ok(()),
        false => Err(format!(
            "nodes can only join or leave a cluster that has a quorum: start its daemons, or see \
                      {}",
            instance::command("force-quorum --help")
        )),
    }
}

fn check_membership_change(
    goal: &Goal,
    survey: &Survey,
    list: &NodeList,
    leaving: &BTreeSet<IpAddr>,
) -> Result<(), String> {
    require_quorum(survey)?;
    let name = |node: &IpAddr| goal.file.describe_node(*node);
    if let Some(node) = leaving.iter().find(|node| survey.sends_only_beacons(**node)) {
        return Err(format!(
            "{} still runs: its beacons arrive, but no heartbeats. Repair the network or stop it, and then remove it",
            name(node)
        ));
    }
    let mut skipped = goal.file.nodes.iter().filter(|node| !survey.hosts.contains_key(node));
    if let Some(node) = skipped.find(|node| {
        survey.is_heard(**node) || survey.sends_only_beacons(**node) || list.find(**node).is_none()
    }) {
        return Err(format!(
            "{} cannot be skipped: a new node, or one that runs, must load the new `nodes`",
            name(node)
        ));
    }
    let voters: Vec<_> = list.voter_addresses().collect();
    let (reloading, others): (Vec<IpAddr>, Vec<_>) =
        voters.iter().partition(|node| survey.hosts.get(node).is_some_and(HostState::runs));
    if !reloading.iter().any(|node| goal.file.nodes.contains(node)) {
        Err("at least one running node must stay: add the new nodes first, and remove the old ones in a second run".into())
    } else if list.is_pair() && others.is_empty() && !voters.iter().all(|node| survey.is_heard(*node)) {
        Err("both nodes of the pair run, but have no contact: repair that, or stop one, before `nodes` changes".into())
    } else if 2 * reloading.len() > voters.len()
        || list.is_pair() && !others.iter().any(|node| survey.is_heard(*node))
    {
        Ok(())
    } else {
        Err("a majority of the current nodes must load the new `nodes`: log in to them, or stop a partner that leaves".into())
    }
}

struct Steps<'a> {
    survey: &'a Survey,
    outdated: &'a BTreeSet<IpAddr>,
    all: Vec<Step>,
    /// A daemon does not tell which keys it has loaded.
    reloads_all: bool,
}

impl Steps<'_> {
    fn add(
        &mut self,
        goal: &Goal,
        parts: &Parts,
        keys: &Keys,
        current: Option<&NodeList>,
        awaits_nodes: bool,
    ) {
        let hosts = &self.survey.hosts;
        let last = Content { files: goal.files.clone(), keys: keys.after.clone() };
        let first = Content { files: goal.files.clone(), keys: keys.during.clone() };
        let mut joining = first.clone();
        if current.is_some() && goal.file.new_cluster != Some(false) {
            joining.files = joining.files.with_temporary("new-cluster", false);
        }
        let what = if keys.changes { "the configuration and the new key" } else { "the configuration" };

        // Without beacons, a partner that runs while a pair becomes a single node may overlap with that.
        let is_unprotected = |node: &IpAddr| {
            goal.file.nodes.len() == 1
                && current
                    .is_some_and(|list| list.is_pair() && list.voter_addresses().any(|voter| voter == *node))
                && hosts[node].status.as_ref().is_some_and(|status| status.protected != Some(true))
        };
        let (stopped_first, stopped_last): (Vec<_>, Vec<_>) =
            parts.leaving.iter().copied().partition(is_unprotected);
        self.all.extend(stopped_first.iter().copied().map(Step::Stop));
        parts.staying.iter().for_each(|node| self.install(*node, &first, what));
        for node in stopped_last.iter().chain(&stopped_first) {
            let reloads = hosts[node].runs() && stopped_last.contains(node);
            let needs_key = !hosts[node].is_key_usable || hosts[node].has_lost_key();
            let keys = if reloads && needs_key { keys.for_leaving() } else { Vec::new() };
            let content = Content { keys, ..first.clone() };
            self.all.push(Step::Install { node: *node, content, reloads, what: "the configuration" });
        }
        parts.joining.iter().for_each(|node| self.install(*node, &joining, what));
        for node in parts.joining.iter().filter(|node| !hosts[node].runs()) {
            self.all.push(Step::Start { node: *node, forgets_list: hosts[node].node_list.is_some() });
        }
        let running: Vec<_> =
            parts.staying.iter().filter(|node| hosts[node].runs()).chain(&parts.joining).copied().collect();
        if awaits_nodes || !parts.joining.is_empty() {
            self.all.push(Step::AwaitNodes(running.clone()));
        }
        self.all.extend(stopped_last.into_iter().map(Step::Stop));
        if first != last {
            self.all.push(Step::AwaitKey(running.clone()));
        }
        let what = if first == last { "the final configuration" } else { "the new key alone" };
        let staying = parts.staying.iter().filter(|_| first != last);
        for node in parts.joining.iter().filter(|_| joining != last).chain(staying) {
            self.all.push(Step::Install {
                node: *node,
                content: last.clone(),
                reloads: running.contains(node),
                what,
            });
        }
    }

    /// Adds a host's first step, unless it has that content already.
    fn install(&mut self, node: IpAddr, content: &Content, what: &'static str) {
        let host = &self.survey.hosts[&node];
        let has_keys = host.keys == content.keys && host.is_key_usable && !host.has_lost_key();
        let has_loaded = !host.runs() || !self.reloads_all && host.active.as_ref() == Some(&content.files);
        if !(host.on_disk == content.files && has_keys && has_loaded) {
            self.all.push(Step::Install { node, content: content.clone(), reloads: host.runs(), what });
        } else if self.outdated.contains(&node) {
            self.all.push(Step::Install {
                node,
                content: content.clone(),
                reloads: false,
                what: "the changed files",
            });
        }
    }
}

#[cfg(test)]
mod tests;
