//! `sim --checks` and `sim --plant list` of the built-in kits.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use standin_sim::check::OF_EVERY_RUN;
use standin_sim::kit::Kit;
use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_gossip::GossipKit;

use super::{output, root};

/// The name and the sentence of each check that is printed.
fn listed_checks(protocol: &str, asked: &str) -> Vec<(String, String)> {
    let text = output(&format!("sim --protocol {protocol} --checks {asked}"));
    let rows = text.lines().skip(1).map(|line| line.trim().split_once("  ").expect("a name and a sentence"));
    rows.map(|(name, sentence)| (name.to_owned(), sentence.trim().to_owned())).collect()
}

#[test]
fn every_check_of_every_protocol_has_a_name_of_its_own_and_a_sentence() {
    for protocol in [CtdbKit::NAME, GossipKit::NAME, ClusterKit::NAME] {
        for (name, sentence) in listed_checks(protocol, "list") {
            assert!(sentence.ends_with('.') && sentence.len() < 100, "{name}: {sentence}");
            let mut command = Command::new(env!("CARGO_BIN_EXE_standin-sim"));
            let found = command.args(["sim", "--protocol", protocol, "--checks", &name]).output().unwrap();
            let found = String::from_utf8(found.stdout).unwrap();
            assert_eq!(
                found.split_whitespace().collect::<Vec<_>>().join(" "),
                format!("{protocol} {name} {sentence}")
            );
        }
    }
}

#[test]
fn a_check_is_found_by_its_name_or_that_of_an_invariant() {
    let checks = |names| output(&format!("sim --protocol both --checks {names}"));
    let line = "  duplicate-addresses  Two hosts serve one address only while a rule of CTDB allows it.\n";
    assert_eq!(checks("duplicate-addresses"), format!("ctdb\n{line}"));
    let refused = Command::new(env!("CARGO_BIN_EXE_standin-sim")).args(["sim", "--checks", "vote"]).output();
    let why = String::from_utf8(refused.unwrap().stderr).unwrap();
    assert!(why.contains("did you mean `votes`?"), "{why}");
    assert!(why.contains("\n  invariants: acknowledged-write-is-kept, "), "{why}");
    assert_eq!(
        checks("vote-is-durable,one-host-by-lease"),
        "ctdb\n  leases             By leases (`--set quorum=1`) no address is ever on two hosts.\n  \
         one-host-by-lease  explained in /usr/share/doc/standin/docs/reference/guarantees.html, Failures and their results\n\
         gossip\n  votes            A master votes once in an epoch, also across a loss of power.\n  \
         vote-is-durable  explained in /usr/share/doc/standin/docs/development/redis-cluster-protocol.html, Election\n"
    );
    let list = checks("list");
    assert!(list.starts_with("ctdb\n") && list.contains("\ngossip\n"), "{list}");
}

#[test]
fn planted_bugs_stand_under_their_protocol_unless_it_is_the_only_one() {
    assert!(output("sim --protocol ctdb --plant list").starts_with("dead-count-not-reset\n"));
    let all = output("sim --plant list");
    assert!(all.starts_with("ctdb\n  dead-count-not-reset\n") && all.contains("\ncluster\n  "), "{all}");
}

#[test]
fn every_promise_of_the_source_has_a_check_and_a_page_that_explains_it() {
    check_promises::<CtdbKit>(&[]);
    check_promises::<GossipKit>(&[]);
    // The oracle names its invariants in one `match`.
    let oracle = read_all(&root().join("sim/cluster/src/oracle/mod.rs"));
    let arms = oracle.split_once("fn invariant").unwrap().1.split_once('}').unwrap().0;
    check_promises::<ClusterKit>(&Vec::from_iter(arms.split('"').skip(1).step_by(2)));
}

fn check_promises<K: Kit>(raised_elsewhere: &[&str]) {
    let mut source = read_all(&root().join("sim").join(K::NAME).join("src/check"));
    source.retain(|c| !c.is_whitespace());
    let raised = source.split("Violation::").skip(1).filter_map(|call| {
        let call = call.strip_prefix("safety(\"").or_else(|| call.strip_prefix("liveness(\""))?;
        call.split('"').next()
    });
    let listed: BTreeSet<&str> = K::PROMISES.iter().map(|(promise, ..)| *promise).collect();
    let raised: BTreeSet<_> = raised.chain(raised_elsewhere.iter().copied()).collect();
    assert_eq!(raised, listed, "{}", K::NAME);
    let checks = listed_checks(K::NAME, "list");
    for (promise, of, place) in K::PROMISES.iter().chain(OF_EVERY_RUN) {
        assert!(checks.iter().any(|(name, _)| name == of), "{promise}: {of}");
        let (page, title) = place.split_once(", ").unwrap();
        let text = fs::read_to_string(root().join(page)).unwrap();
        let found = text.lines().any(|line| {
            line.strip_prefix("**").is_some_and(|line| line.starts_with(title))
                || line.starts_with('#') && line.trim_start_matches('#').trim().starts_with(title)
        });
        assert!(found, "{promise}: {place}");
    }
}

/// The text of a file, or of all files below a directory.
fn read_all(path: &Path) -> String {
    if path.is_file() {
        return fs::read_to_string(path).unwrap();
    }
    fs::read_dir(path).unwrap().map(|entry| read_all(&entry.unwrap().path())).collect()
}
