//! What tests of processes share: waiting with a deadline, and the stock programs.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use standin_testbed::assert_in_time;

use super::common::folder::Folder;

impl Folder {
    /// What a script has written, once it is whole lines.
    pub(crate) async fn read(&self, name: &str) -> String {
        let path = self.file(name);
        let mut text = String::new();
        until(name, || {
            text = fs::read_to_string(&path).unwrap_or_default();
            text.ends_with('\n')
        })
        .await;
        text
    }
}

/// Waits until something is so; it has half a minute.
pub(crate) async fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !is_so() {
        assert_in_time!(begin.elapsed() < Duration::from_secs(30), "in vain: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// A program of the Debian package `ctdb`, which judges us.
pub(crate) fn stock(program: &str) -> PathBuf {
    let places = [Path::new("/usr/libexec/ctdb"), Path::new("/usr/bin")];
    let found = places.map(|place| place.join(program)).into_iter().find(|path| path.exists());
    found.unwrap_or_else(|| panic!("no {program}: this test needs the package ctdb 4.17"))
}
