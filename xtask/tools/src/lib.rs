//! The commands of `cargo xtask` that lint, test and package, with a module for each.

pub use xtask::root;
use xtask::{USAGE, build, cargo, cargo_with_flags, failure, shell_status, simulator, target};

pub mod api;
pub mod ci;
pub mod coverage;
pub mod fuzz;
pub mod madsim;
pub mod mutants;
pub mod outcomes;
pub mod package;
pub mod releases;
pub mod tidy;
