//! `madsim`: the driver's own code in virtual time.
//!
//! `--cfg madsim` changes every package that is built with it, so it has a target directory of its
//! own and stands in no configuration file.

use std::path::Path;

use crate::failure::{Failure, no_cargo};
use crate::{cargo_with_flags, shell_status};

/// Options of `madsim`.
#[derive(clap::Args)]
pub struct Args {
    /// How many seeds, from 0.
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Run one seed instead, and print its notices.
    #[arg(long, value_name = "SEED", conflicts_with = "seeds")]
    seed: Option<u64>,
}

impl Args {
    /// So many seeds.
    pub(crate) const fn seeds(seeds: u64) -> Self {
        Self { seeds, seed: None }
    }
}

/// Builds the rehearsal of `standin-node` and runs it; 1 if a seed fails or it does not build.
pub fn run(root: &Path, args: &Args) -> i32 {
    let (option, value) = args.seed.map_or(("--seeds", args.seeds), |seed| ("--seed", seed));
    let mut cargo = cargo_with_flags(root, "--cfg madsim", &crate::target(root).join("madsim"));
    cargo.args(["test", "--quiet", "--package", "standin-node", "--no-default-features"]).args([
        "--test",
        "madsim",
        "--",
        option,
        &value.to_string(),
    ]);
    match cargo.status() {
        Ok(status) if status.success() => 0,
        Ok(status) if status.code().is_some() => 1,
        Ok(status) => shell_status(status),
        Err(why) => Failure::cannot_run(no_cargo(why)).print(),
    }
}
