//! `outcomes`: compares what simulated clients lose with the committed table, by running that test of `tests/simulation`.
//! With `--bursts`, it compares the exceptions that the gate's sample needs instead.

use std::path::Path;

use crate::cargo;
use crate::failure::{Failure, no_cargo};

/// Options of `outcomes`.
#[derive(clap::Args)]
pub struct Args {
    /// Run only the rows whose name contains this, such as `pair/unit/` or `/power`.
    rows: Option<String>,
    /// Instead of the table, compare which runs of the gate's bursts and pairs need an exception.
    #[arg(long, conflicts_with = "rows")]
    bursts: bool,
    /// Write better and new rows into the table, or remove the matches that are gone.
    #[arg(long)]
    record: bool,
    /// Write worse rows or new matches too, each with this reason beside it.
    #[arg(long, value_name = "TEXT", requires = "record")]
    reason: Option<String>,
}

/// Returns 1 if a row still differs from the table, or the test does not build.
pub fn run(root: &Path, args: &Args) -> i32 {
    let mut cargo = cargo(root);
    cargo.args(["test", "--profile=sim", "--package=standin-simulation", "--test=outcomes", "--"]);
    let test = if args.bursts { "the_sample_of_bursts_and_pairs" } else { "clients_get_what_the_table_says" };
    cargo.args(["--quiet", "--nocapture", test]);
    cargo.env("STANDIN_OUTCOMES_ROWS", args.rows.as_deref().unwrap_or_default());
    if args.record {
        cargo.env("STANDIN_OUTCOMES_RECORD", args.reason.as_deref().unwrap_or_default());
    }
    match cargo.status() {
        Ok(status) => i32::from(!status.success()),
        Err(why) => Failure::cannot_run(no_cargo(why)).print(),
    }
}
