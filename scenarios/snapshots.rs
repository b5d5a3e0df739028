//! Every story keeps its promises, and its run is the one on record.
//!
//! One that differs on purpose is read and accepted: `cargo insta review`, or
//! `cargo xtask scenario accept FILE`. This file lies here because `cargo insta` looks for snapshots
//! below the folder of a test.
//!
//! Two packages build this file. `standin-tests` runs a sample of each protocol's scenarios for `cargo xtask test`, and
//! `standin-simulation` runs all others with optimisation.

use std::panic::catch_unwind;
use std::path::{Path, PathBuf};

use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::scenario::command::{FOLDER, Protocol, scenarios, snapshot_and_warnings};
use standin_sim_gossip::GossipKit;

#[test]
fn every_scenario_keeps_its_promises_and_its_snapshot() {
    let protocols = [Protocol::of::<CtdbKit>(), Protocol::of::<GossipKit>(), Protocol::of::<ClusterKit>()];
    std::env::set_current_dir(root()).expect("the repository is there");
    let mut files = scenarios(&[PathBuf::from(FOLDER)]).expect("scenarios can be read");
    let sample = sample(&files);
    files.retain(|file| sample.contains(file) == (env!("CARGO_PKG_NAME") == "standin-tests"));
    assert!(!files.is_empty(), "there are scenarios");
    let check = |file: &PathBuf| match snapshot_and_warnings(file, &protocols) {
        Ok((_, warnings)) if !warnings.is_empty() => {
            Some(format!("{}: {}\n", file.display(), warnings.join("\n")))
        }
        Ok((text, _)) if text.contains("; trace hash ") => Some(format!(
            "{}: expected a snapshot without a trace hash, as `scenario accept` creates it\n",
            file.display()
        )),
        Ok((text, _)) => differs(file, &text).then(|| format!("{}: not the run on record\n", file.display())),
        Err(why) => Some(why),
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let share = |core| files.iter().skip(core).step_by(cores).filter_map(check).collect::<Vec<_>>();
    let wrong: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..cores).map(|core| scope.spawn(move || share(core))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a run catches its panics")).collect()
    });
    assert!(wrong.is_empty(), "{} of {} scenarios:\n{}", wrong.len(), files.len(), wrong.concat());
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
