//! The plan against a model of the hosts, interrupted after every step.

use std::collections::BTreeMap;
use std::path::Path;

use standin_cluster::{AddressStatus, KeyStatus, NodeStatus, Status};

use super::*;

const OLD: Label = [1; 4];

fn node(number: u8) -> IpAddr {
    [10, 0, 0, number].into()
}

fn goal(nodes: &[u8], has_key: bool) -> Goal {
    let nodes: Vec<_> = nodes.iter().map(|number| format!("'{}'", node(*number))).collect();
    let key = if has_key { "key-file = '/etc/standin/key'\n" } else { "" };
    let files = Files { main: format!("nodes = [{}]\n{key}", nodes.join(", ")), ..Files::default() };
    Goal {
        file: parse(&files),
        files,
        rotates_key: false,
        starts_daemons: true,
        fresh_key: [2; 4],
        outdated: BTreeSet::new(),
    }
}

fn parse(files: &Files) -> ClusterFile {
    files.parse(Path::new("standin.toml")).unwrap()
}

/// Hosts 1 to 4. The command runs on the first.
#[derive(Clone)]
struct Model {
    hosts: BTreeMap<IpAddr, HostState>,
    members: Vec<IpAddr>,
    version: u32,
}

impl Model {
    fn new(members: &[u8], has_key: bool) -> Self {
        let fresh = HostState { has_systemctl: true, ..HostState::default() };
        let hosts = (1..=4).map(|number| (node(number), fresh.clone())).collect();
        let mut model = Self { hosts, members: Vec::new(), version: 0 };
        for number in members {
            let host = model.hosts.get_mut(&node(*number)).unwrap();
            (host.on_disk, host.is_key_usable) = (goal(members, has_key).files, has_key);
            (host.active, host.keys) =
                (Some(host.on_disk.clone()), has_key.then_some(OLD).into_iter().collect());
        }
        model.settle();
        model
    }

    fn running(&self) -> Vec<(IpAddr, ClusterFile)> {
        self.hosts.iter().filter_map(|(node, host)| Some((*node, parse(host.active.as_ref()?)))).collect()
    }

    /// Commits the nodes once all that run agree and the new ones run, and renews the statuses.
    fn settle(&mut self) {
        let running = self.running();
        let runs = |node: &IpAddr| running.iter().any(|(other, _)| other == node);
        if let Some((_, file)) = running.first()
            && running.iter().all(|(_, other)| other.nodes == file.nodes)
            && file.nodes.iter().all(|node| runs(node) || self.members.contains(node))
        {
            (self.members, self.version) = (file.nodes.clone(), self.version + 1);
        }
        let entries = self.members.iter().enumerate().map(|(at, node)| format!("{at} {node} votes stays\n"));
        let list = format!("made 1 0 1 {} cluster 5 6\n{}", self.version, entries.collect::<String>());
        self.hosts.values_mut().for_each(|host| host.status = None);
        for (own, file) in &running {
            let (mut status, mut key) = (Status::default(), KeyStatus::default());
            let nodes =
                self.members.iter().chain([own].into_iter().filter(|own| !self.members.contains(own)));
            status.nodes.extend(nodes.zip(0..).map(|(node, number)| NodeStatus::new(number, *node)));
            status.nodes.iter_mut().for_each(|node| node.up = runs(&node.address));
            status.this_node = status.nodes.iter().find(|node| node.address == *own).unwrap().number;
            key.file = file.key_file.as_ref().map(|_| "key".into());
            (status.majority, status.protected, status.key) = (Some(true), Some(true), Some(key));
            let host = self.hosts.get_mut(own).unwrap();
            host.status = Some(status);
            if self.members.contains(own) || host.node_list.is_some() {
                host.node_list = Some(list.clone());
            }
        }
    }

    fn survey(&self, goal: &Goal, unreachable: &[u8]) -> Survey {
        let mut survey = Survey { local: node(1), hosts: self.hosts.clone() };
        let leaving = survey.leaving(&goal.file.nodes);
        survey.hosts.retain(|at, _| *at == node(1) || goal.file.nodes.contains(at) || leaving.contains(at));
        survey.hosts.retain(|at, _| !unreachable.iter().any(|number| node(*number) == *at));
        survey
    }

    /// Carries out the first `count` steps, and returns whether that was all.
    fn apply(&mut self, goal: &Goal, unreachable: &[u8], count: usize) -> bool {
        let plan = plan(goal, &self.survey(goal, unreachable)).unwrap();
        for step in plan.steps.iter().take(count) {
            self.take(step, goal);
            self.settle();
            self.assert_all_can_talk(goal);
        }
        let is_done = count > plan.steps.len();
        self.hosts.get_mut(&node(1)).unwrap().unfinished = (!is_done).then_some(plan.unfinished);
        is_done
    }

    fn take(&mut self, step: &Step, goal: &Goal) {
        match step {
            Step::Install { node, content, reloads, .. } => {
                let host = self.hosts.get_mut(node).unwrap();
                assert_eq!(*reloads, host.runs());
                (host.on_disk, host.active) = (content.files.clone(), reloads.then(|| content.files.clone()));
                if !content.keys.is_empty() {
                    (host.keys, host.is_key_usable) = (content.keys.clone(), true);
                }
            }
            Step::Start { node, .. } => {
                let has_old_nodes = self.running().iter().any(|(_, file)| file.nodes != goal.file.nodes);
                let host = self.hosts.get_mut(node).unwrap();
                assert!(!has_old_nodes, "new hosts start last");
                assert_eq!(
                    parse(&host.on_disk).join_only,
                    !self.members.is_empty(),
                    "it must not found a second cluster"
                );
                host.active = Some(host.on_disk.clone());
            }
            Step::Stop(node) => {
                assert!(!self.members.contains(node), "a host stops only when it has been removed");
                self.hosts.get_mut(node).unwrap().active = None;
            }
            Step::AwaitNodes(_) => assert_eq!(self.members, goal.file.nodes),
            Step::AwaitKey(nodes) => {
                assert!(nodes.iter().all(|at| self.hosts[at].keys[0] == self.hosts[&nodes[0]].keys[0]));
            }
        }
    }

    fn assert_all_can_talk(&self, goal: &Goal) {
        let running = self.running();
        let needed = || {
            running.iter().filter(|(node, _)| self.members.contains(node) || goal.file.nodes.contains(node))
        };
        for ((one, file), (other, other_file)) in
            needed().flat_map(|one| needed().map(move |other| (one, other)))
        {
            let shares_key = self.hosts[one].keys.iter().any(|key| self.hosts[other].keys.contains(key));
            let accepts = file.key_file.is_none() || (other_file.key_file.is_some() && shares_key);
            assert!(accepts, "{one} rejects {other}");
        }
    }
}

#[test]
fn every_change_is_safe_after_each_step_and_a_second_run_completes_it() {
    let changes: [(&[u8], &[u8], &[u8]); 8] = [
        (&[], &[1, 2, 3], &[]),
        (&[1, 2], &[1, 2], &[]),
        (&[1, 2], &[1, 2, 3], &[]),
        (&[1, 2, 3], &[1, 2], &[]),
        (&[1, 2, 3], &[1, 2, 4], &[]),
        (&[1, 2, 3], &[1, 2, 4], &[3]),
        (&[1, 2, 3], &[2, 3, 4], &[]),
        (&[1, 2], &[1, 3], &[2]),
    ];
    for (before, after, dead) in changes {
        for (had_key, rotates_key) in [(true, false), (true, true), (false, false)] {
            let mut start = Model::new(before, had_key);
            dead.iter().for_each(|number| start.hosts.get_mut(&node(*number)).unwrap().active = None);
            start.settle();
            let first = Goal { rotates_key, ..goal(after, true) };
            for count in 0.. {
                let mut model = start.clone();
                let is_done = model.apply(&first, dead, count);
                if !is_done {
                    model.apply(
                        &Goal { rotates_key, fresh_key: [3; 4], ..goal(after, true) },
                        dead,
                        usize::MAX,
                    );
                }
                let keys = model.hosts[&node(after[0])].keys.clone();
                assert!(
                    keys.len() == 1 && (keys == [OLD]) == (had_key && !rotates_key && !before.is_empty())
                );
                for (at, host) in &model.hosts {
                    let is_wanted = first.file.nodes.contains(at);
                    assert_eq!(
                        host.active.as_ref(),
                        is_wanted.then_some(&first.files),
                        "{before:?} to {after:?}, {count}"
                    );
                    assert!(!is_wanted || host.keys == keys);
                }
                assert!(plan(&goal(after, true), &model.survey(&first, dead)).unwrap().steps.is_empty());
                if is_done {
                    break;
                }
            }
        }
    }
}

#[test]
fn another_script_or_mode_is_installed_without_a_reload() {
    let wanted = Goal { outdated: [node(2)].into(), ..goal(&[1, 2], true) };
    let plan = plan(&wanted, &Model::new(&[1, 2], true).survey(&wanted, &[])).unwrap();
    assert!(matches!(plan.steps[..], [Step::Install { node: at, reloads: false, .. }] if at == node(2)));
    assert!(plan.unfinished.is_reversible);
}

#[track_caller]
fn assert_refused(goal: &Goal, survey: &Survey, words: &str) {
    let refusal = plan(goal, survey).err().expect("a refusal");
    assert!(refusal.contains(words), "{refusal}");
}

#[test]
fn a_host_is_not_skipped_where_that_would_lock_it_out_or_stall_the_change() {
    let (three, same, more) =
        (Model::new(&[1, 2, 3], true), goal(&[1, 2, 3], true), goal(&[1, 2, 3, 4], true));
    assert!(plan(&same, &three.survey(&same, &[3])).unwrap().steps.is_empty());
    assert_refused(
        &Goal { rotates_key: true, ..goal(&[1, 2, 3], true) },
        &three.survey(&same, &[3]),
        "the key changes",
    );
    assert_refused(&more, &three.survey(&more, &[3]), "must load the new `nodes`");
    assert_refused(&same, &Model::new(&[], true).survey(&same, &[3]), "only if every host answers");
    assert_refused(&goal(&[1, 2, 3], false), &three.survey(&same, &[]), "would reject each other");
    let (alone, pair) = (goal(&[1], true), Model::new(&[1, 2], true));
    assert_refused(&alone, &pair.survey(&alone, &[2]), "a majority of the current nodes");
}

#[test]
fn a_partner_is_not_removed_while_only_its_beacons_arrive_and_is_stopped_first_without_beacons() {
    let (alone, pair) = (goal(&[1], true), Model::new(&[1, 2], true));
    let mut survey = pair.survey(&alone, &[2]);
    let status = survey.hosts.get_mut(&node(1)).unwrap().status.as_mut().unwrap();
    status.addresses.push(AddressStatus::new([192, 0, 2, 10].into()));
    (status.nodes[1].up, status.addresses[0].node) = (false, Some(1));
    assert_refused(&alone, &survey, "its beacons arrive");

    let mut survey = pair.survey(&alone, &[]);
    survey
        .hosts
        .values_mut()
        .flat_map(|host| &mut host.status)
        .for_each(|status| status.protected = Some(false));
    assert!(plan(&alone, &survey).unwrap().steps[0] == Step::Stop(node(2)));
}

#[test]
fn a_node_of_another_cluster_is_not_taken_over() {
    let (wanted, other) = (goal(&[1, 2, 3], true), Model::new(&[3, 4], true));
    // From a fresh host, and from a node of a pair that happens to have the same key.
    assert_refused(&wanted, &other.survey(&wanted, &[]), "another cluster");
    let mut both = Model::new(&[1, 2], true);
    let mut foreign = other.hosts[&node(3)].clone();
    (foreign.node_list, foreign.status) =
        (foreign.node_list.map(|list| list.replace("cluster 5", "cluster 7")), None);
    both.hosts.insert(node(3), foreign);
    assert_refused(&wanted, &both.survey(&wanted, &[]), "another cluster");
}

#[test]
fn a_host_that_is_out_of_the_cluster_neither_gets_the_new_key_nor_brings_an_old_one_back() {
    let gets = |plan: &Plan, key: Label, hosts: &[u8]| {
        plan.steps.iter().any(|step| {
            matches!(step, Step::Install { node: at, content, .. }
                if content.keys.contains(&key) && hosts.iter().any(|number| node(*number) == *at))
        })
    };
    let (mut model, fewer) =
        (Model::new(&[1, 2, 3], true), Goal { rotates_key: true, ..goal(&[2, 3], true) });
    model.hosts.get_mut(&node(1)).unwrap().is_key_usable = false;
    assert!(!gets(&plan(&fewer, &model.survey(&fewer, &[])).unwrap(), fewer.fresh_key, &[1]));
    model.apply(&fewer, &[], usize::MAX);
    let again = goal(&[1, 2, 3], true);
    assert!(!gets(&plan(&again, &model.survey(&again, &[])).unwrap(), OLD, &[1, 2, 3]));
}
