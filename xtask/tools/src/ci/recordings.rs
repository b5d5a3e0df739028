//! The live tests keep their daemons' recordings, and a later step replays them all.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use standin_testbed::RECORDINGS;

use super::{Ended, ended};
use crate::{build, simulator};

fn directory(root: &Path) -> PathBuf {
    crate::target(root).join("recordings")
}

/// Has these tests keep their recordings, in place of earlier ones.
pub(super) fn keep(root: &Path, tests: &mut Command) {
    let directory = directory(root);
    let _ = fs::remove_dir_all(&directory);
    if fs::create_dir_all(&directory).is_ok() {
        tests.env(RECORDINGS, directory);
    }
}

/// Fails if any decision differs. The files stay, to be looked at with `standin replay`.
pub(super) fn replay(root: &Path) -> Ended {
    let directory = directory(root);
    if fs::read_dir(&directory).map_or(true, |mut files| files.next().is_none()) {
        return Ended::Skipped("no live test has left a recording".into());
    }
    match build::tool(root, "standin-sim") {
        Ok(program) => {
            let arguments: [OsString; 3] = ["replay".into(), "--each".into(), directory.into()];
            ended(simulator::run(root, &program, arguments.into_iter()))
        }
        Err(why) => Ended::Failed(why),
    }
}
