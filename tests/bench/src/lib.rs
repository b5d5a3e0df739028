//! Real daemons in network namespaces: [`cluster`] runs them by hand, [`chaos`] injects random faults, and
//! [`mod@bench`] measures them, with a module for each benchmark.

use xtask::{USAGE, build, cargo, failure, shell_status};

pub mod bench;
mod bgp;
mod bus;
mod busy;
mod calm;
pub mod chaos;
mod checks;
pub mod cluster;
mod failover;
mod recorder;
mod resets;
mod samba;
mod status;
mod timing;

/// Reads a command line, the program's name first.
///
/// # Errors
/// The exit status, once help or the mistake has been printed.
pub fn parse<C: clap::Parser>(line: &[std::ffi::OsString]) -> Result<C, i32> {
    C::try_parse_from(line).map_err(|why| {
        // Nothing is left to do about a closed terminal.
        let _ = why.print();
        if why.use_stderr() { USAGE } else { 0 }
    })
}
