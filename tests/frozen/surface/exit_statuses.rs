//! The exit statuses that the manual promises, by situation: `lists/exit-statuses.txt`.

use std::path::Path;
use std::process::{Command, Stdio};

/// Runs the commands of a situation in order, each in a new `sh`, with the directory of `program` first on the `PATH`.
#[track_caller]
pub(crate) fn check(situation: &str, program: &str, sh: impl Fn() -> Command) {
    let list = std::fs::read_to_string(super::List::open("exit-statuses").path).unwrap();
    let heading = format!("[{situation}]");
    let section =
        list.lines().skip_while(|line| *line != heading).skip(1).take_while(|line| !line.starts_with('['));
    let lines: Vec<_> = section.filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    assert!(!lines.is_empty(), "exit-statuses.txt has no {heading}");
    let directory = Path::new(program).parent().unwrap();
    super::verify(lines.into_iter().map(|line| {
        let (expected, command) = line.split_once(' ').expect("a status and a command");
        let script = format!("PATH=$0:$PATH; {command}");
        let output = sh().args(["-c", &script]).arg(directory).stdin(Stdio::null()).output().unwrap();
        if output.status.code() == Some(expected.parse().expect("a status")) {
            return Ok(());
        }
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        Err(format!(
            "{heading} `{}` must exit with {expected}, not with {}\n{printed}",
            command.trim(),
            output.status
        ))
    }));
}

/// As [`check`], in an empty directory of this host.
#[track_caller]
pub(crate) fn check_offline(situation: &str, program: &str) {
    let temporary = tempfile::tempdir().unwrap();
    let directory = temporary.path();
    check(situation, program, || {
        let mut sh = Command::new("sh");
        sh.current_dir(directory);
        sh
    });
}
