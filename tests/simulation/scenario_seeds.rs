//! The scenarios of a `standin.toml` cluster pass with other seeds than their own.

use std::path::Path;
use std::sync::Mutex;

use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::scenario::command::{Protocol, run_seeds, scenarios};

use super::parallel;

fn cluster_scenarios_pass(seeds: u64) {
    let protocols = [Protocol::of::<CtdbKit>(), Protocol::of::<ClusterKit>()];
    let mut files = scenarios(&[Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios")]).unwrap();
    files.retain(|file| {
        std::fs::read_to_string(file.with_extension("snap")).unwrap().contains("\n# cluster,")
    });
    assert!(files.len() > 300, "only {} scenarios were found", files.len());
    let failures = Mutex::new(String::new());
    parallel::for_each(&files, |file| {
        if let (1.., text) = run_seeds(file, seeds, &protocols) {
            failures.lock().unwrap().push_str(&text);
        }
    });
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "{failures}");
}

#[test]
fn cluster_scenarios_pass_with_three_seeds() {
    cluster_scenarios_pass(3);
}

#[test]
#[ignore = "slow: some thousand runs"]
fn slow_cluster_scenarios_pass_with_twenty_seeds() {
    cluster_scenarios_pass(20);
}
