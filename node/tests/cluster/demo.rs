//! `standin demo` as a newcomer runs it: without root, from a temporary directory that is laid out like the tarball.

use std::fs::{self, File, Permissions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, killpg};
use standin_testbed::test_network::{http_get, in_namespace, ip};
use standin_testbed::{assert_in_time, comes_true, test_has, usable};
use tempfile::TempDir;

use crate::common::process::{Process, runs};
use crate::{LIMIT, STANDIN};

const NOBODY: u32 = 65_534;
/// Defines `await COMMAND` in the demo's shell.
const AWAIT: &str = r#"set -e
await() { until eval "$1" >/dev/null 2>&1; do ((SECONDS < 90)) || { echo "timed out: $1"; client; exit 1; }; sleep 0.2; done; }
"#;

#[test]
fn three_nodes_fail_over_three_times() {
    let Some(rows) = tour(3) else { return };
    assert_in_time!(rows.iter().all(|row| row.contains("moved from")), "{rows:?}");
}

#[test]
fn a_pair_keeps_its_address_in_a_partition() {
    let Some(rows) = tour(2) else { return };
    assert_in_time!(rows[0].contains("moved from") && rows[1].contains("still on"), "{rows:?}");
}

/// Returns the rows of the summary.
fn tour(nodes: usize) -> Option<Vec<String>> {
    let unpacked = Unpacked::new()?;
    let text = succeeds(&mut unpacked.as_nobody(&format!("bin/standin demo --nodes {nodes}")));
    assert!(text.contains("Fence: guard.") && text.contains("No split brain"), "{text}");
    assert!(text.lines().all(|line| line.len() <= 80), "{text}");
    let rows = text.lines().skip_while(|line| !line.starts_with("Downtime")).skip(1).take(3);
    let rows: Vec<_> = rows.map(str::to_owned).collect();
    // After a death notice, the others would not wait for the lease to end.
    let power_cut: f64 = rows[0].split_whitespace().nth(2).unwrap().parse().unwrap();
    assert!(power_cut > 0.15, "{text}");
    Some(rows)
}

#[test]
fn an_interruption_leaves_no_process() {
    let Some(unpacked) = Unpacked::new() else { return };
    for signal in [Some(Signal::SIGINT), Some(Signal::SIGKILL), None] {
        let mut command = unpacked.as_nobody("exec env --default-signal bin/standin demo");
        let mut demo = Process::start(command.process_group(0).stdout(Stdio::piped()));
        let mut lines = BufReader::new(demo.stdout.take().unwrap()).lines();
        assert_in_time!(lines.any(|line| line.unwrap().contains("answers")));
        // While it is open, no other namespace gets its number.
        let path = format!("/proc/{}/ns/user", demo.pid());
        let (_open, namespace) = (File::open(&path).unwrap(), fs::read_link(&path).unwrap());
        let processes = || {
            let all = fs::read_dir("/proc").unwrap().flatten();
            all.filter(|one| fs::read_link(one.path().join("ns/user")).is_ok_and(|its| its == namespace))
                .filter(|one| runs(&one.file_name().to_string_lossy()))
                .count()
        };
        assert!(processes() > 9);
        if signal == Some(Signal::SIGINT) {
            killpg(demo.pid(), signal).unwrap();
        } else if let Some(signal) = signal {
            demo.signal(signal);
        } else {
            drop(lines);
            assert!(comes_true(LIMIT, || processes() == 0), "after a closed pipe");
            continue;
        }
        assert!(!lines.any(|line| line.unwrap().starts_with("Downtime")), "it ran on after {signal:?}");
        assert!(comes_true(LIMIT, || processes() == 0), "after {signal:?}");
    }
}

#[test]
fn the_shells_commands_work_and_its_client_sees_a_second_holder() {
    let Some(unpacked) = Unpacked::new() else { return };
    let script = r#"
        await 'standin move 192.0.2.10 a; client | tail -1 | grep "a answers"'
        crash a; await 'client | tail -1 | grep "[bc] answers after"'
        on a true || crash z || true
        await 'standin why 192.0.2.10 | grep lost'
        boot a; await 'on a standin status'
        partition b; await '! standin status'
        heal b; await 'standin status'
        await 'on b standin drain'; await 'on b standin undrain'
        if client | grep SPLIT; then exit 1; fi
        for host in a b; do on $host ip route append local 192.0.2.10 dev lo; done
        await 'client | grep "SPLIT BRAIN"'
    "#;
    let text = succeeds(unpacked.as_nobody("bin/standin demo --shell").stdin(unpacked.script(script)));
    assert!(text.contains("on: a has no power") && text.contains("one of these hosts: a b c"), "{text}");
}

#[test]
fn the_page_is_on_the_callers_loopback_and_outlives_the_holder() {
    let Some(unpacked) = Unpacked::new() else { return };
    in_namespace(move || {
        ip("link set lo up");
        let mut command = unpacked.as_nobody("exec bin/standin demo --page --shell");
        let mut demo = Process::start(command.stdin(Stdio::piped()).stdout(Stdio::piped()));
        let mut lines = BufReader::new(demo.stdout.take().unwrap()).lines();
        assert_in_time!(lines.any(|line| line.unwrap().ends_with(" http://127.0.0.1:4381/")));
        assert_in_time!(lines.any(|line| line.unwrap().contains("This shell runs on the client")));
        let shows = |text: &str| {
            let page = || http_get("127.0.0.1:4381", "/status.json");
            assert_in_time!(comes_true(LIMIT, || page().contains(text)), "{}", page());
        };
        shows(r#""level":"healthy""#);
        demo.stdin.as_mut().unwrap().write_all(b"crash a; crash b\n").unwrap();
        shows(r#""level":"outage""#);
    });
}

#[test]
#[ignore = "slow: a host has to boot again"]
fn slow_the_page_of_a_host_that_has_lost_power_shows_that_power_cut() {
    let Some(unpacked) = Unpacked::new() else { return };
    in_namespace(move || {
        ip("link set lo up");
        let mut command = unpacked.as_nobody("exec bin/standin demo --page --shell");
        let mut demo = Process::start(command.stdin(Stdio::piped()).stdout(Stdio::piped()));
        let script = r#"
            await 'standin move 192.0.2.10 a; standin why 192.0.2.10'
            crash a; await 'standin why 192.0.2.10 | grep lost'
            boot a; await 'standin move 192.0.2.10 a'
            echo is-back
        "#;
        demo.stdin.as_mut().unwrap().write_all(format!("{AWAIT}{script}\n").as_bytes()).unwrap();
        let mut lines = BufReader::new(demo.stdout.take().unwrap()).lines();
        assert_in_time!(lines.any(|line| line.unwrap().ends_with("is-back")));

        let page = || http_get("127.0.0.1:4381", "/page.json");
        let shows_power_cut = || {
            let page = page();
            page.contains(r#""source":{"address":"10.0.0.1""#) && page.contains("a was lost")
        };
        assert_in_time!(comes_true(LIMIT, shows_power_cut), "{}", page());
    });
}

#[test]
fn ctrl_c_in_the_shell_ends_only_the_command() {
    let Some(unpacked) = Unpacked::new() else { return };
    let line = "exec env --default-signal script -qec 'bin/standin demo --shell; read word; echo got-$word' /dev/null";
    let screen = unpacked.path("screen");
    let mut command = unpacked.as_nobody(line);
    let mut terminal = Process::start(command.stdin(Stdio::piped()).stdout(File::create(&screen).unwrap()));
    let shown = || fs::read_to_string(&screen).unwrap();
    for (keys, expected) in [
        ("", "demo$ "),
        ("on a sh -c 'echo sleeps-$?; exec sleep 600'\n", "sleeps-0"),
        ("\x03", "demo$ "),
        ("\x03", "demo$ "),
        ("until standin status; do sleep 1; done\n", "HEALTHY"),
        ("exit\nterminal\n", "got-terminal"),
    ] {
        let before = shown().len();
        terminal.stdin.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
        assert_in_time!(comes_true(LIMIT, || shown()[before..].contains(expected)), "{keys:?}: {}", shown());
    }
}

/// A host of one demo stands in for a production host, and runs a second demo.
#[test]
fn as_root_it_leaves_the_hosts_daemon_alone() {
    let Some(unpacked) = Unpacked::new() else { return };
    let script = r#"
        state() { on a sh -c 'cat /etc/standin/* /run/standin/*.pid; ls /run; ls /var/lib/standin | grep drain; ip -br link'; }
        before=$(state) mounts=$(on a cat /proc/mounts)
        on a env STANDIN_LOG=inherited NOTIFY_SOCKET=/run/inherited CTDB_SOCKET=/run/inherited standin demo --nodes 2 --shell \
            <<<'standin drain a --persist; ! on a sh -c "cat /proc/[0-9]*/environ" | grep -a inherited'
        diff <(echo "$before") <(state)
        # Inherited mounts vanish whenever another test deletes a network namespace.
        if diff <(echo "$mounts") <(on a cat /proc/mounts) | grep '^>'; then exit 1; fi
        await 'on a standin status'
        on a standin status | grep Fence:
    "#;
    let mut command = unpacked.as_nobody("bin/standin demo --shell");
    let text = succeeds(command.uid(0).gid(0).stdin(unpacked.script(script)));
    assert_in_time!(text.contains("is drained"), "{text}");
    let fences: Vec<_> =
        text.lines().filter_map(|line| line.strip_prefix("Fence: ")?.split('.').next()).collect();
    assert_eq!(fences, [fences[2]; 3], "{text}");
}

#[test]
fn a_missing_requirement_is_named_with_its_remedy() {
    let Some(unpacked) = Unpacked::new() else { return };
    let sudo = format!("sudo {} demo --nodes 2", unpacked.path("bin/standin").display());
    for (setup, cause, remedy) in [
        ("echo 0 >/proc/sys/user/max_user_namespaces", "user.max_user_namespaces is 0", sudo.as_str()),
        // As under AppArmor, it can create the namespace but not map its user: here for lack of CAP_SETFCAP.
        ("true", "cannot become root in one", sudo.as_str()),
        (
            "mount --bind /dev/null $(PATH=$PATH:/sbin command -v ip)",
            "missing",
            "ip: install the package iproute2",
        ),
    ] {
        let line =
            format!("unshare -Urm sh -ec '{setup}; setpriv --bounding-set -all bin/standin demo --nodes 2'");
        let output = unpacked.as_nobody(&line).output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(78) && text.contains(cause) && text.contains(remedy),
            "{output:?}"
        );
    }
}

struct Unpacked(TempDir);

impl Unpacked {
    fn new() -> Option<Self> {
        let unpacked = test_has(usable()).then(|| Self(tempfile::tempdir().unwrap()))?;
        fs::set_permissions(unpacked.0.path(), Permissions::from_mode(0o755)).unwrap();
        for (from, to) in [(STANDIN, "bin/standin"), (env!("CARGO_BIN_EXE_standind"), "sbin/standind")] {
            succeeds(Command::new("install").args(["-D", from]).arg(unpacked.path(to)));
        }
        Some(unpacked)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn as_nobody(&self, line: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", line]).env_clear().env("PATH", "/usr/bin:/bin").stdin(Stdio::null());
        command.current_dir(self.0.path()).uid(NOBODY).gid(NOBODY);
        command
    }

    fn script(&self, text: &str) -> File {
        fs::write(self.path("script"), [AWAIT, text].concat()).unwrap();
        File::open(self.path("script")).unwrap()
    }
}

fn succeeds(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(!text.contains("SPLIT BRAIN"), "{text}");
    assert_in_time!(!text.contains("timed out"), "{text}");
    assert!(output.status.success(), "{text}");
    text
}
