//! The simulator's command line, for foca.

use standin_sim::cli::{self, Protocol};

fn main() -> std::process::ExitCode {
    cli::main("cargo run --release -p foca-example -F cli --", &[Protocol::of::<foca_example::FocaKit>()])
}
