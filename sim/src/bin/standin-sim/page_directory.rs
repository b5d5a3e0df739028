//! The directory of `rehearse --html`: it gets the pages of one rehearsal, and keeps none of an earlier one.

use std::path::Path;
use std::{fs, io};

use standin_sim_engine::cli::Refusal;
use standin_sim_engine::cli::output_file::AtomicFile;

/// The data of a rehearsal's timeline has this, in every release. That of the simulator's other pages does not.
const SIGNATURE: &str = r#""again":"standin rehearse""#;

/// Writes pages under their names, and then removes the timelines of earlier rehearsals. Other files stay.
pub(crate) fn write_pages(
    directory: &Path,
    pages: io::Result<Vec<(String, Vec<u8>)>>,
) -> Result<(), Refusal> {
    let refuse = |why: io::Error| Refusal::file(directory, &why.to_string());
    let pages = pages.map_err(refuse)?;
    fs::create_dir_all(directory).map_err(refuse)?;
    for (name, page) in &pages {
        AtomicFile::begin(&directory.join(name))?.finish(|out| out.write_all(page))?;
    }

    for entry in fs::read_dir(directory).map_err(refuse)? {
        let entry = entry.map_err(refuse)?;
        let is_new = pages.iter().any(|(name, _)| entry.file_name() == name.as_str());
        if !is_new && is_timeline(&entry) {
            let path = entry.path();
            fs::remove_file(&path)
                .map_err(|why| Refusal::file(&path, &format!("cannot remove this old page: {why}")))?;
        }
    }
    Ok(())
}

/// Whether a rehearsal has written this file. A copy that the user has saved under another name is the user's.
fn is_timeline(entry: &fs::DirEntry) -> bool {
    entry.file_name().to_str().is_some_and(is_timeline_name)
        && entry.file_type().is_ok_and(|kind| kind.is_file())
        && fs::read_to_string(entry.path()).is_ok_and(|page| page.contains(SIGNATURE))
}

/// `7.html`, `7-split-brain.html`, `7-bug.html` or `pair-7.html`, for the row of a report.
fn is_timeline_name(name: &str) -> bool {
    let Some(stem) = name.strip_suffix(".html") else { return false };
    let row = stem
        .strip_prefix("pair-")
        .or_else(|| stem.strip_suffix("-split-brain"))
        .or_else(|| stem.strip_suffix("-bug"))
        .unwrap_or(stem);
    matches!(row.as_bytes(), [b'1'..=b'9'] | [b'1'..=b'9', b'0'..=b'9'])
}
