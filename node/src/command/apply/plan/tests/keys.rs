//! Which key the hosts get after restores, stops and interrupted rotations. The model fails if a host gets a retired one.

use self::Fate::*;
use super::*;

/// What has happened to a host since its cluster has replaced [`RETIRED`] by [`OLD`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Runs,
    Stopped,
    /// From a backup that was made before the rotation.
    Restored,
    RestoredAndStopped,
    /// From a backup that was made during the rotation.
    RestoredWithBothKeys,
    /// Its daemon still has the current key.
    FileRestored,
    FileLost,
}

const FATES: [Fate; 7] =
    [Runs, Stopped, Restored, RestoredAndStopped, RestoredWithBothKeys, FileRestored, FileLost];

fn numbers(fates: &[Fate]) -> Vec<u8> {
    (1..).take(fates.len()).collect()
}

fn cluster(fates: &[Fate]) -> Model {
    let mut model = Model::new(&numbers(fates));
    for (number, fate) in (1..).zip(fates) {
        let host = model.host(number);
        host.keys = match fate {
            Runs | Stopped => vec![OLD],
            Restored | RestoredAndStopped | FileRestored => vec![RETIRED],
            RestoredWithBothKeys => vec![OLD, RETIRED],
            FileLost => Vec::new(),
        };
        host.is_key_usable = !host.keys.is_empty();

        let keys = host.keys.clone();
        match fate {
            Stopped | RestoredAndStopped => host.active = None,
            Restored | RestoredWithBothKeys => drop(model.loaded.insert(node(number), keys)),
            Runs | FileRestored | FileLost => {}
        }
    }
    model.settle();
    model
}

fn plan_for(model: &Model, goal: &Goal) -> Result<Plan, String> {
    plan(goal, &model.survey(goal, &[]))
}

fn rotation(nodes: &[u8]) -> Goal {
    Goal { rotates_key: true, ..goal(nodes) }
}

/// Whether anything shows which key is the current one. Nothing does if restored daemons have the only quorum.
fn is_decidable(fates: &[Fate]) -> bool {
    let count = |kinds: &[Fate]| fates.iter().filter(|fate| kinds.contains(fate)).count();
    if fates.len() == 2 && fates.contains(&Restored) {
        return count(&[Runs, FileRestored, FileLost]) == 1;
    }
    count(&[Runs, Stopped]) > 0 && count(&[Restored, RestoredWithBothKeys]) < 2
}

#[test]
fn no_host_gets_a_retired_key_whatever_was_restored_or_stopped() {
    let mut clusters = Vec::new();
    for own in FATES {
        for (at, second) in FATES.into_iter().enumerate() {
            clusters.push(vec![own, second]);
            clusters.extend(FATES[at..].iter().map(|third| vec![own, second, *third]));
        }
    }

    for fates in clusters.iter().filter(|fates| is_decidable(fates)) {
        println!("{fates:?}");
        let nodes = numbers(fates);
        for goal in [goal(&nodes), rotation(&nodes)] {
            let mut model = cluster(fates);
            if plan_for(&model, &goal).is_err() {
                assert!(fates[0] != Runs || !fates[1..].contains(&Runs), "a healthy majority is refused");
                continue;
            }

            model.apply(&goal, &[], usize::MAX);
            let expected = if goal.rotates_key { goal.fresh_key } else { OLD };
            for node in &goal.file.nodes {
                assert_eq!(model.hosts[node].keys, [expected]);
                assert!(!model.hosts[node].runs() || model.loaded[node] == [expected]);
            }
        }
    }
}

#[test]
fn only_the_restored_host_gets_a_file() {
    for fate in [Restored, RestoredAndStopped, RestoredWithBothKeys, FileRestored] {
        let plan = plan_for(&cluster(&[Runs, Runs, fate]), &goal(&[1, 2, 3])).unwrap();
        assert!(matches!(plan.steps[..], [Step::Install { node: at, .. }] if at == node(3)), "{fate:?}");
        assert!(!plan.changes_key, "{fate:?}");
        assert_eq!(plan.losing_key, [node(3)]);
    }
}

#[test]
fn a_restored_file_with_the_wrong_mode_is_no_source_although_its_daemon_does_not_report_it() {
    let goal = goal(&[1, 2, 3]);
    let mut survey = cluster(&[Runs, Runs, FileRestored]).survey(&goal, &[]);
    let restored = survey.hosts.get_mut(&node(3)).unwrap();
    restored.is_key_usable = false;
    for node in &mut restored.status.as_mut().unwrap().nodes {
        node.cannot_restart = None;
    }

    let plan = plan(&goal, &survey).unwrap();

    assert!(!plan.changes_key);
    assert!(matches!(plan.steps[..], [Step::Install { node: at, .. }] if at == node(3)));
}

#[test]
fn a_refusal_names_the_next_step() {
    let rejected = "10.0.0.1 has another key than 10.0.0.2 and 10.0.0.3. Run `standin apply` on 10.0.0.2.";
    let refusals: [(&[Fate], &str); 7] = [
        (&[Restored, Runs, Runs], rejected),
        (&[RestoredAndStopped, Runs, Runs], rejected),
        (&[Runs, Restored], "stop the daemon and delete the key file"),
        (&[RestoredAndStopped, Stopped, Stopped], "10.0.0.1 differs from that of 10.0.0.2 and 10.0.0.3"),
        (&[Restored, FileRestored], "10.0.0.2 has no contact with 10.0.0.1"),
        (&[FileRestored, FileRestored], "restore the cluster's key file"),
        (&[FileLost, Stopped], "restore the cluster's key file"),
    ];
    for (fates, words) in refusals {
        for goal in [goal(&numbers(fates)), rotation(&numbers(fates))] {
            assert_refused(&goal, &cluster(fates).survey(&goal, &[]), words);
        }
    }
}

#[test]
fn an_interrupted_rotation_does_not_go_back_from_any_host() {
    let nodes = [1, 2, 3];
    for count in 0..=7 {
        let mut running = Model::new(&nodes);
        running.apply(&rotation(&nodes), &[], count);
        let mut stopped = running.clone();
        stopped.hosts.values_mut().for_each(|host| host.active = None);
        stopped.settle();

        for interrupted in [running, stopped] {
            for local in nodes {
                for next in [goal(&nodes), Goal { fresh_key: [3; 4], ..rotation(&nodes) }] {
                    let mut model = Model { local: node(local), ..interrupted.clone() };
                    model.apply(&next, &[], usize::MAX);
                    let keys = &model.hosts[&node(1)].keys;
                    assert!(next.file.nodes.iter().all(|node| model.hosts[node].keys == *keys));
                }
            }
        }
    }
}

#[test]
fn a_key_that_was_added_by_hand_is_copied() {
    let mut model = Model::new(&[1, 2]);
    model.host(1).keys.insert(0, [5; 4]);
    model.apply(&goal(&[1, 2]), &[], usize::MAX);
    assert_eq!(model.loaded[&node(2)], [[5; 4], OLD]);
}

#[test]
fn a_leaving_host_does_not_load_its_restored_file() {
    let mut model = cluster(&[Runs, Runs, FileRestored]);
    model.apply(&goal(&[1, 2]), &[], usize::MAX);
    assert_eq!(model.loaded[&node(3)], [OLD]);
}

#[test]
fn a_stopped_cluster_gets_a_new_key_only_if_it_has_never_had_one() {
    let pair = goal(&[1, 2]);
    let mut model = cluster(&[Stopped, Stopped]);
    model.hosts.values_mut().for_each(|host| host.keys.clear());
    assert_refused(&pair, &model.survey(&pair, &[]), "no host has the cluster's key");

    model.host(2).on_disk.main = "nodes = ['10.0.0.1', '10.0.0.2']".into();
    assert_refused(&pair, &model.survey(&pair, &[2]), "cannot be skipped");
    model.apply(&pair, &[], usize::MAX);
    assert_eq!(model.host(2).keys, [pair.fresh_key]);
}

#[test]
fn a_stopped_host_spreads_no_key_while_another_is_skipped() {
    let three = goal(&[1, 2, 3]);
    let mut model = cluster(&[RestoredAndStopped, Stopped, Stopped]);
    model.host(2).keys.clear();
    assert_refused(&three, &model.survey(&three, &[3]), "cannot be skipped");
}

#[test]
fn daemons_without_a_key_are_not_changed() {
    let pair = goal(&[1, 2]);
    let mut survey = Model::new(&[1, 2]).survey(&pair, &[]);
    for status in survey.hosts.values_mut().flat_map(|host| &mut host.status) {
        status.key = Some(KeyStatus::default());
    }
    assert_refused(&pair, &survey, "10.0.0.1 runs without a key");
}

#[test]
fn no_key_travels_to_or_from_a_host_that_cannot_seal_it() {
    let pair = goal(&[1, 2]);
    let mut model = Model::new(&[1, 2]);
    model.host(2).public_key = None;
    assert!(plan_for(&model, &Goal { outdated: [node(2)].into(), ..goal(&[1, 2]) }).is_ok());
    assert_refused(&rotation(&[1, 2]), &model.survey(&pair, &[]), "to or from 10.0.0.2");

    model.host(1).keys.clear();
    assert_refused(&pair, &model.survey(&pair, &[]), "to or from 10.0.0.2");
}
