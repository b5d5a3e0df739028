//! Every story keeps its promises, and its run is the one on record.
//!
//! One that differs on purpose is read and accepted: `cargo insta review`, or
//! `cargo xtask scenario accept FILE`. This file lies here because `cargo insta` looks for snapshots
//! below the folder of a test.
//!
//! Two packages build this file. `standin-tests` runs a sample of each protocol's scenarios for `cargo xtask test`, and
//! `standin-simulation` runs all with optimisation.

use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::fan_out::fan_out;
use standin_sim_engine::kit::Kit as _;
use standin_sim_engine::scenario::command::{FOLDER, Protocol, Recorded, recorded, scenarios};
use standin_sim_engine::scenario::sentences::{self, Sentences};
use standin_sim_engine::scenario::snapshot::Form;
use standin_sim_gossip::GossipKit;

/// Nearly every change of the cluster machine rewrites a whole trace, and somebody has to read it.
const CLUSTER_TRACES_MAX: usize = 12;

#[test]
fn every_scenario_keeps_its_promises_and_its_snapshot() {
    let protocols = [Protocol::of::<CtdbKit>(), Protocol::of::<GossipKit>(), Protocol::of::<ClusterKit>()];
    std::env::set_current_dir(root()).expect("the repository is there");
    let all = scenarios(&[PathBuf::from(FOLDER)]).expect("scenarios can be read");
    let runs_all = env!("CARGO_PKG_NAME") != "standin-tests";
    let files = if runs_all { all } else { sample(&all) };
    assert!(!files.is_empty(), "there are scenarios");

    let mut wrong = Vec::new();
    let mut logged = Sentences::default();
    let mut traces = 0;
    let play = |place: u64| {
        let file = &files[place as usize];
        recorded(file, &protocols).map(|recorded| (file, recorded))
    };
    let check = |played: Result<(&PathBuf, Recorded), String>| {
        match played {
            Ok((file, recorded)) => {
                wrong.extend(objection(file, &recorded).map(|why| format!("{}: {why}\n", file.display())));
                if recorded.protocol == ClusterKit::NAME {
                    logged.add(&recorded.sentences);
                    traces += usize::from(recorded.form == Form::Trace);
                }
            }
            Err(why) => wrong.push(why),
        }
        true
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    fan_out(files.len() as u64, cores, || false, play, check);
    assert!(wrong.is_empty(), "{} of {} scenarios:\n{}", wrong.len(), files.len(), wrong.concat());
    assert!(traces <= CLUSTER_TRACES_MAX, "{traces} cluster scenarios store their whole trace");
    let file = sentences::path(Path::new(FOLDER), ClusterKit::NAME);
    assert!(!runs_all || !differs(&file, &logged.snapshot(ClusterKit::NAME)), "{} differs", file.display());
}

fn objection(file: &Path, recorded: &Recorded) -> Option<String> {
    if !recorded.warnings.is_empty() {
        return Some(recorded.warnings.join("\n"));
    }
    if recorded.protocol == ClusterKit::NAME && recorded.form == Form::Summary {
        return Some("expected a snapshot of holders, as `scenario accept --holders` creates it".into());
    }
    if recorded.snapshot.contains("; trace hash ") {
        return Some("expected a snapshot without a trace hash, as `scenario accept` creates it".into());
    }
    differs(file, &recorded.snapshot).then(|| "not the run on record".into())
}

fn root() -> &'static Path {
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    folders.find(|folder| folder.join("Cargo.lock").exists()).expect("the package is in the workspace")
}

/// The first few failovers of each protocol.
fn sample(files: &[PathBuf]) -> Vec<PathBuf> {
    let first_in = |directory| {
        files.iter().filter(move |file| file.starts_with(Path::new(FOLDER).join(directory))).take(2).cloned()
    };
    let directories = ["cluster/failover", "cluster/pairs", "ctdb/power", "gossip/failover"];
    directories.into_iter().flat_map(first_in).collect()
}

/// Whether a run is not the one on record. Insta prints the difference and, unless `CI` is set, keeps the
/// new one for review.
fn differs(file: &Path, text: &str) -> bool {
    let mut settings = insta::Settings::new();
    settings.set_snapshot_path(root().join(file).with_file_name(""));
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    let name = file.file_stem().unwrap_or_default().to_string_lossy();
    settings.bind(|| catch_unwind(|| insta::assert_snapshot!(name.as_ref(), text)).is_err())
}
