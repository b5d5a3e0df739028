//! `rehearse --html` into a directory that was used before.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use crate::{output, temporary};

const PAIR: &str = "protocol cluster\nnodes 2\nset vips 1\nset timing 5s\n";
const ONE_FAULT: &str = "at 60s power-off n1\nend 61s\n";

fn names_in(directory: &Path) -> BTreeSet<String> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn old_timelines_are_removed_and_the_users_files_stay() {
    let (_temporary, [file, pages]) = temporary(["pair.scn", "pages"]);
    let directory = Path::new(&pages);
    fs::write(&file, format!("{PAIR}{ONE_FAULT}")).unwrap();
    output(&format!("rehearse {file} --html {pages}"));
    let old = ["1.html", "12-split-brain.html", "3-bug.html", "pair-2.html"];
    let saved = ["before.html", "2027.html", "1.html.bak", "pair-2-kept.html"];
    for name in old.iter().chain(&saved) {
        fs::copy(directory.join("index.html"), directory.join(name)).unwrap();
    }
    fs::write(directory.join("4.html"), "<p>Notes on `standin rehearse`").unwrap();
    fs::create_dir(directory.join("5.html")).unwrap();
    symlink("before.html", directory.join("6.html")).unwrap();

    output(&format!("rehearse {file} --html {pages}"));

    let expected = saved.into_iter().chain(["4.html", "5.html", "6.html", "index.html"]);
    assert_eq!(names_in(directory), expected.map(str::to_owned).collect());
}

#[test]
#[ignore = "slow: rehearses every single fault"]
fn slow_no_page_of_a_whole_rehearsal_outlasts_the_next() {
    let (_temporary, [file, pages]) = temporary(["pair.scn", "pages"]);
    fs::write(&file, PAIR).unwrap();
    output(&format!("rehearse {file} --no-advice --html {pages}"));
    assert!(names_in(Path::new(&pages)).len() > 10);

    fs::write(&file, format!("{PAIR}{ONE_FAULT}")).unwrap();
    output(&format!("rehearse {file} --html {pages}"));

    assert_eq!(names_in(Path::new(&pages)), BTreeSet::from(["index.html".to_owned()]));
}
