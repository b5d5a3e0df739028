use super::*;

const A: IpAddr = node(1);
const B: IpAddr = node(2);
const C: IpAddr = node(3);

const fn node(number: u8) -> IpAddr {
    IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, number))
}

/// The directory of a run that has replaced a configuration so many seconds ago. It is named after both.
fn run(configuration: &str, seconds: u64) -> Run {
    Run {
        name: format!("{configuration}@{seconds}"),
        age: Some(Duration::from_secs(seconds)),
        configuration: configuration.into(),
        nodes: vec![A, B, C],
        ..Run::default()
    }
}

fn edited(run: Run) -> Run {
    Run { was_edited: true, ..run }
}

fn with_script(name: &str, run: Run) -> Run {
    Run { changed_scripts: [name.into()].into(), ..run }
}

fn saved_after(seconds: u64, run: Run) -> Run {
    Run { saved_after: Duration::from_secs(seconds), ..run }
}

fn with_nodes(nodes: &[IpAddr], run: Run) -> Run {
    Run { nodes: nodes.into(), ..run }
}

/// The choice among the runs of A, B and so on, if the hosts have the configuration `now`.
fn choice<const N: usize>(hosts: [Vec<Run>; N]) -> Option<Choice> {
    choose("now", &[A, B, C].into_iter().zip(hosts).collect())
}

/// The name of the directory from which the configuration is read.
fn source<const N: usize>(hosts: [Vec<Run>; N]) -> String {
    let choice = choice(hosts).unwrap();
    choice.directories[&choice.source].clone()
}

fn hosts_of<const N: usize>(hosts: [Vec<Run>; N]) -> Vec<IpAddr> {
    choice(hosts).unwrap().directories.into_keys().collect()
}

#[test]
fn without_a_run_there_is_nothing_to_undo() {
    assert_eq!(choice([vec![], vec![]]), None);
}

#[test]
fn the_newest_run_is_undone() {
    let runs = vec![run("two", 10), run("one", 20)];
    assert_eq!(source([runs.clone(), runs]), "two@10");
}

#[test]
fn the_editing_host_is_not_the_source_even_if_its_directory_is_the_newest() {
    assert_eq!(source([vec![edited(run("one", 10))], vec![run("one", 11)]]), "one@11");
}

#[test]
fn the_editing_host_is_the_source_if_no_other_has_the_run() {
    let editing = vec![edited(run("two", 10)), run("one", 20)];
    assert_eq!(source([editing, vec![run("one", 20)]]), "two@10");
}

#[test]
fn hosts_that_were_reloaded_by_hand_do_not_outvote_the_one_with_the_run() {
    let by_hand = vec![run("one", 20)];
    let hosts = [by_hand.clone(), by_hand, vec![run("two", 10), run("one", 20)]];
    assert_eq!(hosts_of(hosts), [C]);
}

#[test]
fn ages_decide_between_hosts_that_have_no_run_in_common() {
    assert_eq!(source([vec![run("one", 20)], vec![run("two", 10)]]), "two@10");
    assert_eq!(source([vec![run("two", 10)], vec![run("one", 20)]]), "two@10");
}

#[test]
fn a_key_rotation_is_passed_over() {
    let runs = vec![run("now", 5), run("one", 10)];
    assert_eq!(source([runs.clone(), runs]), "one@10");
}

#[test]
fn a_key_rotation_alone_is_nothing_to_undo() {
    assert_eq!(choice([vec![run("now", 5)], vec![run("now", 5)]]), None);
}

#[test]
fn a_second_undo_redoes() {
    let runs = vec![run("two", 5), run("now", 10), run("zero", 20)];
    assert_eq!(source([runs.clone(), runs]), "two@5");
}

#[test]
fn a_configuration_that_has_recurred_is_judged_by_its_age() {
    let by_hand = vec![run("two", 20), run("one", 30)];
    let other = vec![run("one", 10), run("two", 20), run("one", 30)];
    assert_eq!(source([by_hand, other]), "one@10");
}

#[test]
fn a_run_that_has_only_updated_a_lagging_host_is_passed_over() {
    let current = vec![run("two", 20), run("one", 30)];
    let hosts = [current.clone(), current, vec![run("one", 10)]];
    assert_eq!(hosts_of(hosts), [A, B]);
}

#[test]
fn a_change_that_took_two_runs_is_undone_as_one() {
    let hosts = [vec![edited(run("one", 10))], vec![with_script("web", run("one", 9000))]];
    assert_eq!(hosts_of(hosts), [A, B]);
}

#[test]
fn a_run_that_has_replaced_only_a_script_is_undone() {
    let other = vec![with_script("web", run("now", 10)), run("one", 20)];
    assert_eq!(source([vec![edited(run("one", 20))], other]), "now@10");
}

#[test]
fn runs_that_have_replaced_different_scripts_are_not_merged() {
    let hosts = [
        vec![with_script("web", run("now", 20))],
        vec![with_script("mail", run("now", 10))],
        vec![with_script("mail", run("now", 11)), with_script("web", run("now", 20))],
    ];
    assert_eq!(hosts_of(hosts), [B, C]);
}

#[test]
fn the_blank_file_of_a_new_host_is_not_restored() {
    assert_eq!(choice([vec![], vec![with_nodes(&[], run("blank", 10))]]), None);
}

#[test]
fn nothing_is_restored_from_before_a_host_has_rejoined() {
    let rejoined = vec![with_nodes(&[A], run("without it", 10)), run("ancient", 20)];
    assert_eq!(choice([vec![], rejoined]), None);
}

#[test]
fn the_most_common_files_of_a_run_are_restored() {
    let member = vec![saved_after(5, run("one", 11))];
    for draft_age in [10, 12] {
        let hosts = [member.clone(), member.clone(), vec![saved_after(5, run("draft", draft_age))]];
        assert_eq!(hosts_of(hosts), [A, B]);
    }
}

#[test]
fn the_host_on_which_a_run_began_breaks_a_tie() {
    assert_eq!(source([vec![run("its own", 10)], vec![saved_after(5, run("one", 12))]]), "one@12");
}

#[test]
fn a_run_that_had_saved_its_files_before_the_last_began_has_no_vote() {
    let by_hand = vec![saved_after(1, run("one", 12))];
    assert_eq!(source([by_hand.clone(), by_hand, vec![run("two", 10)]]), "two@10");
}

#[test]
fn a_date_in_the_future_does_not_make_a_run_the_newest() {
    let misdated = Run { age: None, ..run("one", 0) };
    assert_eq!(source([vec![misdated], vec![run("two", 10)]]), "two@10");
}

#[test]
fn the_order_on_one_host_overrules_a_clock_that_was_set_back() {
    let misdated = Run { age: None, ..run("two", 0) };
    assert_eq!(source([vec![run("one", 20)], vec![misdated, run("one", 5)]]), "two@0");
}

#[test]
fn ages_decide_if_each_host_lags_behind_another() {
    let hosts = [
        vec![run("one", 30), run("two", 40)],
        vec![run("two", 10), run("three", 40)],
        vec![run("three", 20), run("one", 40)],
    ];
    assert_eq!(source(hosts), "two@10");
}

/// Every sequence of four runs on three hosts. A run rotates the key, or makes a change that some hosts have loaded by hand.
#[test]
fn the_last_change_is_undone_whichever_hosts_have_saved_it() {
    const RUNS: u32 = 4;
    // A bit for each host that a change has reached through `apply`. Zero is a key rotation.
    const KINDS: u32 = 8;

    for sequence in 0..KINDS.pow(RUNS) {
        let mut hosts = BTreeMap::from([A, B, C].map(|node| (node, Vec::new())));
        let mut version = 0;
        for step in 0..RUNS {
            let kind = sequence / KINDS.pow(step) % KINDS;
            for (bit, runs) in hosts.values_mut().enumerate() {
                if kind == 0 || kind & (1 << bit) != 0 {
                    runs.insert(0, run(&version.to_string(), (RUNS - step).into()));
                }
            }
            version += u32::from(kind != 0);
        }

        let restored = choose(&version.to_string(), &hosts).map(|choice| {
            let name = &choice.directories[&choice.source];
            hosts[&choice.source].iter().find(|run| run.name == *name).unwrap().configuration.clone()
        });
        assert_eq!(restored, version.checked_sub(1).map(|last| last.to_string()), "{sequence:o}");
    }
}
