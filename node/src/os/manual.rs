//! Manual pages and completions of shells, written by the program that they are about.

use std::io;
use std::path::Path;

use clap::Command;
use clap_complete::Shell;

/// Writes them into a folder that is there: a page for the program and for each of its commands.
///
/// # Errors
/// If a file cannot be written.
pub(crate) fn write(mut command: Command, folder: &Path) -> io::Result<()> {
    let name = command.get_name().to_owned();
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        clap_complete::generate_to(shell, &mut command, &name, folder)?;
    }
    clap_mangen::generate_to(command, folder)
}
