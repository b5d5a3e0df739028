//! The plan against a model of the hosts, interrupted after every step.

use std::collections::BTreeMap;
use std::path::Path;

use standin_cluster::{AddressStatus, KeyStatus, NodeStatus, Private, Status};

use super::super::sealing::PublicKey;
use super::*;
use crate::checks::next_start::Hindrance;

mod keys;

/// The key that a cluster has at the start of a test, and the one before it.
const OLD: Label = [1; 4];
const RETIRED: Label = [9; 4];

fn node(number: u8) -> IpAddr {
    [10, 0, 0, number].into()
}

fn goal(nodes: &[u8]) -> Goal {
    let nodes: Vec<_> = nodes.iter().map(|number| format!("'{}'", node(*number))).collect();
    let files = Files {
        main: format!("nodes = [{}]\nkey-file = '/etc/standin/key'\n", nodes.join(", ")),
        ..Files::default()
    };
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

/// Hosts 1 to 4.
#[derive(Clone)]
struct Model {
    hosts: BTreeMap<IpAddr, HostState>,
    /// The keys that each daemon has loaded last.
    loaded: BTreeMap<IpAddr, Vec<Label>>,
    members: Vec<IpAddr>,
    version: u32,
    /// Where the command runs.
    local: IpAddr,
    /// The keys that no host may get any more.
    retired: Vec<Label>,
}

impl Model {
    fn new(members: &[u8]) -> Self {
        let fresh =
            HostState { has_systemctl: true, public_key: Some(PublicKey::default()), ..HostState::default() };
        let mut model = Self {
            hosts: (1..=4).map(|number| (node(number), fresh.clone())).collect(),
            loaded: BTreeMap::new(),
            members: Vec::new(),
            version: 0,
            local: node(1),
            retired: vec![RETIRED],
        };
        for number in members {
            let host = model.host(*number);
            host.on_disk = goal(members).files;
            host.active = Some(host.on_disk.clone());
            host.keys = vec![OLD];
            host.is_key_usable = true;
            model.loaded.insert(node(*number), vec![OLD]);
        }
        model.settle();
        model
    }

    fn host(&mut self, number: u8) -> &mut HostState {
        self.hosts.get_mut(&node(number)).unwrap()
    }

    /// Whether both daemons run, and share a key.
    fn can_talk(&self, one: IpAddr, other: IpAddr) -> bool {
        [one, other].iter().all(|node| self.hosts[node].active.is_some())
            && self.loaded[&one].iter().any(|key| self.loaded[&other].contains(key))
    }

    /// Each node of a pair has a quorum by itself.
    fn has_quorum(&self, own: IpAddr) -> bool {
        let heard = self.members.iter().filter(|other| self.can_talk(own, **other)).count();
        self.members.contains(&own) && (self.members.len() == 2 || 2 * heard > self.members.len())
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
        for (own, _) in &running {
            let (mut status, mut key) = (Status::default(), KeyStatus::default());
            let nodes =
                self.members.iter().chain([own].into_iter().filter(|own| !self.members.contains(own)));
            status.nodes.extend(nodes.zip(0..).map(|(node, number)| NodeStatus::new(number, *node)));
            status.nodes.iter_mut().for_each(|node| node.up = self.can_talk(*own, node.address));
            status.this_node = status.nodes.iter().find(|node| node.address == *own).unwrap().number;
            if !self.hosts[own].keys.iter().any(|key| self.loaded[own].contains(key)) {
                let hindrance = Hindrance::KeyReplaced { file: "/etc/standin/key".into() };
                status.nodes[status.this_node as usize].cannot_restart =
                    Some(Private::new(hindrance.encode()));
            }
            key.file = Some("key".into());
            (status.majority, status.protected, status.key) =
                (Some(self.has_quorum(*own)), Some(true), Some(key));
            let host = self.hosts.get_mut(own).unwrap();
            host.status = Some(status);
            if self.members.contains(own) || host.node_list.is_some() {
                host.node_list = Some(list.clone());
            }
        }
    }

    fn survey(&self, goal: &Goal, unreachable: &[u8]) -> Survey {
        let mut survey = Survey { local: self.local, hosts: self.hosts.clone() };
        let leaving = survey.leaving(&goal.file.nodes);
        survey
            .hosts
            .retain(|at, _| *at == self.local || goal.file.nodes.contains(at) || leaving.contains(at));
        survey.hosts.retain(|at, _| !unreachable.iter().any(|number| node(*number) == *at));
        survey
    }

    /// Carries out the first `count` steps, and returns whether that was all.
    fn apply(&mut self, goal: &Goal, unreachable: &[u8], count: usize) -> bool {
        let plan = plan(goal, &self.survey(goal, unreachable)).unwrap();
        for step in plan.steps.iter().take(count) {
            let rejected = self.loaded.iter().filter(|(_, keys)| **keys == [RETIRED]);
            let rejected: Vec<_> = rejected.map(|(node, _)| *node).collect();
            self.take(step, goal);
            self.settle();
            self.assert_all_can_talk(goal, &rejected);
        }
        let is_done = count > plan.steps.len();
        self.hosts.get_mut(&self.local).unwrap().unfinished = (!is_done).then_some(plan.unfinished);
        is_done
    }

    fn take(&mut self, step: &Step, goal: &Goal) {
        match step {
            Step::Install { node, content, reloads, .. } => {
                let host = self.hosts.get_mut(node).unwrap();
                assert_eq!(*reloads, host.runs());
                (host.on_disk, host.active) = (content.files.clone(), reloads.then(|| content.files.clone()));
                if !content.keys.is_empty() {
                    let mut gained = content.keys.iter().filter(|key| !host.keys.contains(key));
                    assert!(!gained.any(|key| self.retired.contains(key)), "{node} gets a retired key");
                    if host.keys.contains(&OLD) && !content.keys.contains(&OLD) {
                        self.retired.push(OLD);
                    }
                    (host.keys, host.is_key_usable) = (content.keys.clone(), true);
                }
                if *reloads {
                    self.loaded.insert(*node, host.keys.clone());
                }
            }
            Step::Start { node, .. } => {
                let has_old_nodes = self.running().iter().any(|(_, file)| file.nodes != goal.file.nodes);
                let host = self.hosts.get_mut(node).unwrap();
                assert!(!has_old_nodes, "new hosts start last");
                assert_eq!(
                    parse(&host.on_disk).new_cluster == Some(false),
                    !self.members.is_empty(),
                    "it must not found a second cluster"
                );
                host.active = Some(host.on_disk.clone());
                self.loaded.insert(*node, host.keys.clone());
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

    fn assert_all_can_talk(&self, goal: &Goal, rejected: &[IpAddr]) {
        let is_needed = |node: &&IpAddr| self.hosts[node].runs() && !rejected.contains(node);
        let needed: Vec<_> = self.members.iter().chain(&goal.file.nodes).filter(is_needed).collect();
        for one in &needed {
            for other in &needed {
                assert!(self.can_talk(**one, **other), "{one} rejects {other}");
            }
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
        for rotates_key in [false, true] {
            let mut start = Model::new(before);
            dead.iter().for_each(|number| start.hosts.get_mut(&node(*number)).unwrap().active = None);
            start.settle();
            let first = Goal { rotates_key, ..goal(after) };
            for count in 0.. {
                let mut model = start.clone();
                let is_done = model.apply(&first, dead, count);
                if !is_done {
                    model.apply(&Goal { rotates_key, fresh_key: [3; 4], ..goal(after) }, dead, usize::MAX);
                }
                let keys = model.hosts[&node(after[0])].keys.clone();
                assert!(keys.len() == 1 && (keys == [OLD]) == (!rotates_key && !before.is_empty()));
                for (at, host) in &model.hosts {
                    let is_wanted = first.file.nodes.contains(at);
                    assert_eq!(
                        host.active.as_ref(),
                        is_wanted.then_some(&first.files),
                        "{before:?} to {after:?}, {count}"
                    );
                    assert!(!is_wanted || host.keys == keys);
                }
                assert!(plan(&goal(after), &model.survey(&first, dead)).unwrap().steps.is_empty());
                if is_done {
                    break;
                }
            }
        }
    }
}

#[test]
fn another_script_or_mode_is_installed_without_a_reload() {
    let wanted = Goal { outdated: [node(2)].into(), ..goal(&[1, 2]) };
    let plan = plan(&wanted, &Model::new(&[1, 2]).survey(&wanted, &[])).unwrap();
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
    let three = Model::new(&[1, 2, 3]);
    let same = goal(&[1, 2, 3]);
    let more = goal(&[1, 2, 3, 4]);
    assert!(plan(&same, &three.survey(&same, &[3])).unwrap().steps.is_empty());
    assert_refused(
        &Goal { rotates_key: true, ..goal(&[1, 2, 3]) },
        &three.survey(&same, &[3]),
        "the key changes",
    );
    assert_refused(&more, &three.survey(&more, &[3]), "must load the new `nodes`");
    assert_refused(&same, &Model::new(&[]).survey(&same, &[3]), "only if every host answers");
    let alone = goal(&[1]);
    let pair = Model::new(&[1, 2]);
    assert_refused(&alone, &pair.survey(&alone, &[2]), "a majority of the current nodes");
}

#[test]
fn a_partner_is_not_removed_while_only_its_beacons_arrive_and_is_stopped_first_without_beacons() {
    let alone = goal(&[1]);
    let pair = Model::new(&[1, 2]);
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
    let wanted = goal(&[1, 2, 3]);
    let other = Model::new(&[3, 4]);
    // From a fresh host, and from a node of a pair that happens to have the same key.
    assert_refused(&wanted, &other.survey(&wanted, &[]), "another cluster");
    let mut both = Model::new(&[1, 2]);
    let mut foreign = other.hosts[&node(3)].clone();
    (foreign.node_list, foreign.status) =
        (foreign.node_list.map(|list| list.replace("cluster 5", "cluster 7")), None);
    both.hosts.insert(node(3), foreign);
    assert_refused(&wanted, &both.survey(&wanted, &[]), "another cluster");
}

#[test]
fn a_host_whose_node_list_is_cut_is_refused_with_the_remedy() {
    let (wanted, mut model) = (goal(&[1, 2, 3]), Model::new(&[1, 2, 3]));
    model.hosts.get_mut(&node(3)).unwrap().node_list.as_mut().unwrap().pop();
    assert_refused(&wanted, &model.survey(&wanted, &[]), "run `rm /var/lib/standin/nodes`");
}

#[test]
fn a_host_that_is_out_of_the_cluster_neither_gets_the_new_key_nor_brings_an_old_one_back() {
    let gets = |plan: &Plan, key: Label, hosts: &[u8]| {
        plan.steps.iter().any(|step| {
            matches!(step, Step::Install { node: at, content, .. }
                if content.keys.contains(&key) && hosts.iter().any(|number| node(*number) == *at))
        })
    };
    let mut model = Model::new(&[1, 2, 3]);
    let fewer = Goal { rotates_key: true, ..goal(&[2, 3]) };
    model.hosts.get_mut(&node(1)).unwrap().is_key_usable = false;
    assert!(!gets(&plan(&fewer, &model.survey(&fewer, &[])).unwrap(), fewer.fresh_key, &[1]));
    model.apply(&fewer, &[], usize::MAX);
    let again = goal(&[1, 2, 3]);
    assert!(!gets(&plan(&again, &model.survey(&again, &[])).unwrap(), OLD, &[1, 2, 3]));
}
