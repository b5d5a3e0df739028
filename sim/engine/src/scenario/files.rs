//! Which files are meant: those that are named, all below a folder, and those that have moved since.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Where scenarios lie if no file is named.
pub const FOLDER: &str = "scenarios";
/// In [`FOLDER`]: scenarios that had another name, `OLD NEW` a line; `#` begins a comment. One that has moved to another
/// folder has its path from there as NEW.
const RENAMED: &str = "renamed.txt";

/// The files, and the scenarios below the folders among them, sorted and each once. A file that has
/// moved is [found](locate).
///
/// # Errors
/// If a folder cannot be read, or a file has moved and several have its name.
pub fn scenarios(given: &[PathBuf]) -> io::Result<Vec<PathBuf>> {
    let (folders, mut files): (Vec<PathBuf>, Vec<_>) = given.iter().cloned().partition(|path| path.is_dir());
    // The default folder may not be there yet; a file that was named has to be.
    files.retain(|path| path != Path::new(FOLDER));
    let mut found = below(folders)?;
    for file in &files {
        found.push(locate(file)?);
    }
    found.sort();
    found.dedup();
    Ok(found)
}

/// Where a scenario lies now. Notes and reports name files by paths that were right once: if there is
/// none at this one, it is the file of that name in a folder below, or of the name that it has now.
/// Without any the answer is the path as it is. Only below a folder [`FOLDER`] is anything looked for:
/// elsewhere a mistyped name could mean to read a whole disk.
///
/// # Errors
/// If a folder cannot be read, or several files have that name.
pub fn locate(file: &Path) -> io::Result<PathBuf> {
    let as_it_is = || Ok(file.to_owned());
    let (Some(folder), Some(name), false) = (file.parent(), file.file_name(), file.exists()) else {
        return as_it_is();
    };
    let folder = if folder == Path::new("") { Path::new(".") } else { folder };
    let Some(top) = top(folder) else { return as_it_is() };
    let files = below(vec![folder.to_owned()])?;
    let called = |name: &OsStr| -> Vec<&PathBuf> {
        files.iter().filter(|file| file.file_name() == Some(name)).collect()
    };
    let mut found = called(name);
    if found.is_empty()
        && let Some(name) = new_name(&top, name)?
    {
        if Path::new(&name).components().count() > 1 {
            return Ok(top.join(name));
        }
        found = called(&name);
    }
    match found[..] {
        [] => as_it_is(),
        [one] => Ok(one.clone()),
        _ => {
            found.sort();
            let found: Vec<_> = found.iter().map(|file| file.display().to_string()).collect();
            let (file, found) = (file.display(), found.join(", "));
            Err(io::Error::other(format!("{file}: it has moved, and several have its name: {found}")))
        }
    }
}

/// The innermost [`FOLDER`] that a folder is, or lies in.
fn top(folder: &Path) -> Option<PathBuf> {
    let whole = folder.canonicalize().ok()?;
    whole.ancestors().find(|folder| folder.ends_with(FOLDER)).map(Path::to_owned)
}

/// What a scenario's file is called now, by the list in `top`.
fn new_name(top: &Path, old: &OsStr) -> io::Result<Option<OsString>> {
    let list = top.join(RENAMED);
    let text = match fs::read_to_string(&list) {
        Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|why| at(&list, &why))?,
    };
    let mut names = text.lines().filter_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        Some((words.next()?, words.next()?))
    });
    Ok(names.find_map(|(name, now)| (*old == *format!("{name}.scn")).then(|| format!("{now}.scn").into())))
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

#[cfg(test)]
mod tests {
    use super::*;

    /// A tree of empty scenarios and a list of new names, in a folder of the test's own.
    fn tree(test: &str, files: &[&str], renamed: &str) -> io::Result<PathBuf> {
        let root = std::env::temp_dir().join(format!("standin-{test}-{}", std::process::id()));
        for file in files {
            let file = root.join(file);
            fs::create_dir_all(file.parent().unwrap_or(&root))?;
            fs::write(file, "")?;
        }
        fs::write(root.join(FOLDER).join(RENAMED), renamed)?;
        Ok(root)
    }

    #[test]
    fn a_scenario_is_found_by_the_path_it_had() -> io::Result<()> {
        let files = [
            "scenarios/ctdb/power/lost.scn",
            "scenarios/gossip/failover/lost.scn",
            "scenarios/regressions/votes/cause.scn",
            "scenarios/ctdb/here.scn",
            "scenarios/ctdb/power/here.scn",
            "scenarios/cluster/pairs/two.scn",
        ];
        let renamed = "# Old and new.\nsymptom   cause # found later\npair cluster/pairs/two\n";
        let root = tree("moved", &files, renamed)?;
        for (old, now) in [
            ("scenarios/ctdb/lost.scn", "scenarios/ctdb/power/lost.scn"),
            ("scenarios/gossip/lost.scn", "scenarios/gossip/failover/lost.scn"),
            ("scenarios/regressions/symptom.scn", "scenarios/regressions/votes/cause.scn"),
            ("scenarios/ctdb/../regressions/cause.scn", "scenarios/ctdb/../regressions/votes/cause.scn"),
            ("scenarios/ctdb/power/pair.scn", "scenarios/cluster/pairs/two.scn"),
            ("scenarios/ctdb/here.scn", "scenarios/ctdb/here.scn"),
            ("scenarios/ctdb/cause.scn", "scenarios/ctdb/cause.scn"),
            ("scenarios/ctdb/never.scn", "scenarios/ctdb/never.scn"),
            ("scenarios/none/lost.scn", "scenarios/none/lost.scn"),
            ("lost.scn", "lost.scn"),
        ] {
            assert_eq!(scenarios(&[root.join(old)])?, [root.join(now)], "{old}");
        }
        fs::remove_dir_all(root)
    }

    #[test]
    fn a_name_that_several_have_is_not_guessed() -> io::Result<()> {
        let files = ["scenarios/ctdb/power/lost.scn", "scenarios/ctdb/network/lost.scn"];
        let root = tree("several", &files, "")?;
        let why = locate(&root.join("scenarios/ctdb/lost.scn")).expect_err("there are two");
        let said = why.to_string().replace(&*root.to_string_lossy(), "…");
        assert_eq!(
            said,
            "…/scenarios/ctdb/lost.scn: it has moved, and several have its name: \
             …/scenarios/ctdb/network/lost.scn, …/scenarios/ctdb/power/lost.scn"
        );
        fs::remove_dir_all(root)
    }
}
