//! Every story keeps its promises, and its run is the one on record.
//!
//! One that differs on purpose is read and accepted: `cargo insta review`, or
//! `cargo xtask scenario accept FILE`. This file lies here because `cargo insta` looks for snapshots
//! below the folder of a test.

use std::panic::{self, catch_unwind};
use std::path::{Path, PathBuf};

use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::scenario::command::{FOLDER, Protocol, scenarios, snapshot};
use standin_sim_gossip::GossipKit;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

#[test]
fn every_scenario_keeps_its_promises_and_its_snapshot() {
    let protocols = [Protocol::of::<CtdbKit>(), Protocol::of::<GossipKit>(), Protocol::of::<ClusterKit>()];
    std::env::set_current_dir(ROOT).expect("the repository is there");
    let files = scenarios(&[PathBuf::from(FOLDER)]).expect("scenarios can be read");
    assert!(!files.is_empty(), "there are scenarios");
    let wrong = |file: &PathBuf| match snapshot(file, &protocols) {
        Ok(text) => differs(file, &text).then(|| format!("{}: not the run on record\n", file.display())),
        Err(why) => Some(why),
    };
    // Insta panics at each difference that it has printed.
    panic::set_hook(Box::new(|_| ()));
    let wrong: Vec<_> = files.iter().filter_map(wrong).collect();
    drop(panic::take_hook());
    assert!(wrong.is_empty(), "{} of {} scenarios:\n{}", wrong.len(), files.len(), wrong.concat());
}

/// Whether a run is not the one on record. Insta prints the difference and, unless `CI` is set, keeps the
/// new one for review.
fn differs(file: &Path, text: &str) -> bool {
    let mut settings = insta::Settings::new();
    settings.set_snapshot_path(Path::new(ROOT).join(file).with_file_name(""));
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    settings.bind(|| catch_unwind(|| insta::assert_snapshot!(name.as_ref(), text)).is_err())
}
