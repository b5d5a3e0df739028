//! `outcomes`: compares what simulated clients lose with the committed table, by running that test of `tests/simulation`.

use std::path::Path;

use crate::cargo;
use crate::failure::{Failure, no_cargo};

/// Options of `outcomes`.
#[derive(clap::Args)]
pub struct Args {
    /// Run only the rows whose name contains this, such as `pair/unit/` or `/power`.
    rows: Option<String>,
    /// Write better and new rows into the table.
    #[arg(long)]
    record: bool,
    /// Write worse rows too, each with this reason beside it.
    #[arg(long, value_name = "TEXT", requires = "record")]
    reason: Option<String>,
}

/// Returns 1 if a row still differs from the table, or the test does not build.
pub fn run(root: &Path, args: &Args) -> i32 {
    let mut cargo = cargo(root);
    cargo.args(["test", "--profile=sim", "--package=standin-simulation", "--test=outcomes", "--"]);
    cargo.args(["--quiet", "--nocapture", "clients_get_what_the_table_says"]);
    cargo.env("STANDIN_OUTCOMES_ROWS", args.rows.as_deref().unwrap_or_default());
    if args.record {
        cargo.env("STANDIN_OUTCOMES_RECORD", args.reason.as_deref().unwrap_or_default());
    }
    match cargo.status() {
        Ok(status) => i32::from(!status.success()),
        Err(why) => Failure::cannot_run(no_cargo(why)).print(),
    }
}
