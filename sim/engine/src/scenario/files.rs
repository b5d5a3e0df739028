//! Which files are meant: those that are named, and all below a directory.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// Where scenarios lie if no file is named.
pub const FOLDER: &str = "scenarios";

/// The files, and the scenarios below the directories among them, sorted and each once.
///
/// # Errors
/// If a directory cannot be read.
pub fn scenarios(given: &[PathBuf]) -> io::Result<Vec<PathBuf>> {
    let (directories, mut files): (Vec<PathBuf>, Vec<_>) =
        given.iter().cloned().partition(|path| path.is_dir());
    // The default directory may not be there yet; a file that was named has to be.
    files.retain(|path| path != Path::new(FOLDER));

    files.extend(below(directories)?);
    files.sort();
    files.dedup();
    Ok(files)
}

/// All scenarios in these folders and in theirs.
fn below(mut folders: Vec<PathBuf>) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).map_err(|why| at(&folder, &why))? {
            let entry = entry?;
            let path = entry.path();
            if entry.file_type()?.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|ending| ending == "scn") {
                found.push(path);
            }
        }
    }
    Ok(found)
}

fn at(path: &Path, why: &io::Error) -> io::Error {
    io::Error::new(why.kind(), format!("{}: {why}", path.display()))
}
