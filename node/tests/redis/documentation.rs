//! The manual as a reader follows it: `docs/redis/witness.md` with every command as written and every line it
//! promises.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use standin_testbed::comes_true;

use super::cluster::{Cluster, LONG};

const MANUAL: &str = include_str!("../../../docs/redis/witness.md");
const INSTALL: &str = include_str!("../../../docs/guides/install.md");

/// Commands, and what they are said to print.
struct Step<'a> {
    commands: &'a str,
    printed: Vec<&'a str>,
}

/// The blocks of a kind, in order, with what stands behind each.
fn steps(text: &str) -> Vec<Step<'_>> {
    let mut steps: Vec<Step<'_>> = Vec::new();
    let mut parts = text.split("```");
    // Text, block, text, block…
    while let (Some(_), Some(block)) = (parts.next(), parts.next()) {
        let (kind, body) = block.split_once('\n').expect("a block has lines");
        match (kind, steps.last_mut()) {
            ("sh", _) => steps.push(Step { commands: body, printed: Vec::new() }),
            ("text", Some(step)) => step.printed = body.lines().collect(),
            _ => {}
        }
    }
    steps
}

/// Whether a line is as told: `…` is anything.
fn is_as_told(line: &str, told: &str) -> bool {
    let mut pieces = told.split('…');
    let first = pieces.next().unwrap_or_default();
    let Some(mut rest) = line.strip_prefix(first) else { return false };
    for piece in pieces.map(|piece| piece.trim_end_matches(' ')) {
        match rest.find(piece) {
            Some(at) => rest = &rest[at + piece.len()..],
            None => return false,
        }
    }
    told.ends_with('…') || rest.trim().is_empty()
}

/// A daemon that a shell left behind; it ends with the test.
struct Background(Pid);

impl Drop for Background {
    fn drop(&mut self) {
        let _ = kill(self.0, Signal::SIGTERM);
        // The daemon saves its state before it ends. A zombie process has no command line.
        let line = format!("/proc/{}/cmdline", self.0);
        let _ = comes_true(LONG, || fs::read(&line).unwrap_or_default().is_empty());
    }
}

/// A story of `server_versions`.
pub(crate) fn follows_the_guide(mut cluster: Cluster) {
    let by_default = |conf: String| conf.replace("cluster-node-timeout", "# cluster-node-timeout");
    let all = [(); 4].map(|()| cluster.redis_with(by_default));
    cluster.pair(&all);
    let home = cluster.folder().join("home");
    fs::create_dir_all(&home).expect("a folder");
    let host = cluster.bare_host(9);
    let programs =
        Path::new(env!("CARGO_BIN_EXE_standind")).parent().expect("it has one").display().to_string();
    let path = format!("{programs}:{}", std::env::var("PATH").unwrap_or_default());
    let mut daemon = None;
    for (number, step) in steps(MANUAL).iter().enumerate() {
        // The shell tells which process went to the background. Files, as that process keeps a pipe open.
        let script = format!("{}\necho $! > {}\n", step.commands, home.join("background").display());
        let [out, err] = ["out", "err"].map(|name| home.join(format!("{number}.{name}")));
        let mut command = Command::new("timeout");
        command.arg((LONG * 2).as_secs().to_string()).args(["bash", "-e", "-c", &script]);
        command.current_dir(&home).env("PATH", &path).env("TERM", "dumb").stdin(Stdio::null());
        command.stdout(File::create(&out).expect("a file")).stderr(File::create(&err).expect("a file"));
        let status = host.within(|| command.status().expect("a shell"));
        let said = fs::read_to_string(&out).expect("text");
        let pid = fs::read_to_string(home.join("background")).unwrap_or_default();
        daemon = daemon.or_else(|| pid.trim().parse().ok().map(Pid::from_raw).map(Background));
        let told = || {
            let err = fs::read_to_string(&err).unwrap_or_default();
            format!("step {number}: {status}\n{}\n---\n{said}\n---\n{err}\n{}", step.commands, cluster.told())
        };
        assert!(status.success(), "{}", told());
        for line in &step.printed {
            assert!(said.lines().any(|out| is_as_told(out, line)), "`{line}` is missing of {}", told());
        }
    }
    let daemon = daemon.expect("the manual starts a daemon");
    kill(daemon.0, None).expect("it runs to the end");

    cluster.start(0);
    for setting in ["cluster-require-full-coverage", "cluster-allow-replica-migration"] {
        let reply = cluster.ask(0, &format!("CONFIG GET {setting}"));
        assert_eq!(reply, Some(format!("{setting}\nno")), "it outlasts a restart");
    }
}

#[test]
fn the_guide_stops_when_the_witness_refuses_its_slot() {
    let Some(mut cluster) = Cluster::new("refused-step") else { return };
    let mut all = cluster.masters_and_replicas(2);
    let witness = cluster.add_standin(&mut all, "");
    let step =
        steps(MANUAL).into_iter().find(|step| step.commands.contains("importing")).expect("it has one");

    // Without `-e`, as in a reader's shell.
    let script = step.commands.replace("10.0.0.9", cluster.ip(witness));
    let output = Command::new("bash").args(["-c", &script]).output().expect("a shell");
    assert!(!output.status.success(), "{output:?}");
    assert!(format!("{output:?}").contains("cluster-require-full-coverage no"), "{output:?}");
    for by in all {
        assert_eq!(cluster.seen(by, witness).map(|line| line.count()), Some(0));
    }
    cluster.wait_checked(&[0]);
}

#[test]
fn the_manual_links_to_the_page_that_builds_the_package() {
    assert!(
        steps(INSTALL)[0].commands.contains("cargo xtask package")
            && MANUAL.contains("(../guides/install.md)")
    );
}
