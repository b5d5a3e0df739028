//! `standin --host`, with scripts in place of ssh and sudo, and a daemon that only answers.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::{env, fs, thread};

use serde_json::{Value, json};
use standin_cluster::{AddressStatus, NodeStatus, Response, Status};
use standin_testbed::{CommandOutput, Error, test_has};

use crate::STANDIN;
use crate::common::folder::Folder;

const VIRTUAL_IP: &str = "192.0.2.10";
const FILE: &str = "nodes = ['10.0.0.1', '10.0.0.2', '10.0.0.3']\nkey-file = '/etc/standin/key'\n";

/// The name `www` leads to the virtual IP. The node has a directory of its own, no terminal, and a noisy login script.
const SSH: &str = r#"[ "$1" = -G ] && exit
shift $(($# - 2))
[ "$1" = www ] && address=192.0.2.10 || address=10.0.0.1
export SSH_CONNECTION="10.0.0.9 40000 $address 22"
cd "$NODE"
[ -e quiet ] || printf Welcome
sh -c "$2"
status=$?; echo $status >status; exit $status"#;
/// It logs the arguments that follow its own.
const SUDO: &str = r#"shift 5; printf '%s\n' "$@" >sudo.log; SUDO_USER=alice exec standin "$@""#;
/// The beginning of a `standin` that has been called by a later release.
const GREET: &str = "echo 'standin --remote 1'; read -r opening";

/// A workstation, and a node behind its `ssh`.
struct Site {
    directory: Folder,
    /// What the daemon has been asked, apart from its status.
    requests: Receiver<Value>,
}

impl Site {
    fn new(name: &str) -> Self {
        let directory = Folder::new(name);
        directory.script("bin/ssh", SSH);
        directory.script("bin/sudo", SUDO);
        directory.script("bin/id", "echo 1000");
        directory.script("bin/standin", &format!("exec '{STANDIN}' \"$@\""));
        fs::create_dir(directory.file("node")).unwrap();

        let listener = UnixListener::bind(directory.file("control.socket")).unwrap();
        let (sender, requests) = channel();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let sender = sender.clone();
                thread::spawn(move || answer(&stream, &sender));
            }
        });
        Self { directory, requests }
    }

    /// A shell on the workstation, without a controlling terminal. `$STANDIN` is the program with the daemon's socket.
    fn shell(&self, line: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", line]).current_dir(self.directory.path()).stdin(Stdio::null());
        command
            .env("PATH", format!("{}:{}", self.directory.file("bin").display(), env::var("PATH").unwrap()));
        command.env("NODE", self.directory.file("node"));
        command.env(
            "STANDIN",
            format!("{STANDIN} --socket {}", self.directory.file("control.socket").display()),
        );
        command.env("SHELL", "/bin/sh").env("TERM", "xterm").env_remove("NO_COLOR").env_remove("SUDO_USER");
        // SAFETY: the closure makes one system call.
        unsafe { command.pre_exec(|| Ok(nix::unistd::setsid().map(drop)?)) };
        command
    }

    fn run(&self, arguments: &str) -> CommandOutput {
        self.shell(&format!("$STANDIN {arguments}")).output().unwrap().into()
    }

    /// The same on a terminal of 60 columns, on which a line is typed.
    fn run_on_terminal(&self, arguments: &str, typed: &str) -> CommandOutput {
        let line = format!("printf '{typed}' | script -qec 'stty cols 60; $STANDIN {arguments}' /dev/null");
        self.shell(&line).output().unwrap().into()
    }

    #[track_caller]
    fn assert_same_as_on_the_node(&self, arguments: &str) -> CommandOutput {
        let local = self.run(arguments);
        let remote = self.run(&format!("--host admin@web1 {arguments}"));

        assert_eq!((remote.status, &remote.out, &remote.err), (local.status, &local.out, &local.err));
        remote
    }

    fn on_node(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.directory.file("node").join(file)).ok()
    }
}

/// The status of a cluster that does not serve its address, and `done` for every other request.
fn answer(mut stream: &UnixStream, requests: &Sender<Value>) {
    let status = Status {
        nodes: vec![NodeStatus::new(0, [10, 0, 0, 1].into())],
        addresses: vec![AddressStatus::new(VIRTUAL_IP.parse().unwrap())],
        config_file: Some("/nonexistent/standin.toml".into()),
        accepts_by: true,
        ..Status::default()
    };

    for line in BufReader::new(stream).lines().map_while(Result::ok) {
        let request: Value = serde_json::from_str(&line).unwrap();
        let response = if request["command"] == "status" || request["command"] == "watch" {
            Response::Status { status: Box::new(status.clone()) }
        } else if request["command"] == "force-quorum" && request["dry_run"] != true {
            Response::Refused { reason: "it was asked".into() }
        } else {
            let _ = requests.send(request);
            Response::Done
        };
        let _ = writeln!(stream, "{}", json!(response));
    }
}

fn has_script() -> bool {
    test_has(which::which("script").map(drop).map_err(|_| Error::new("`script` is not installed")))
}

#[test]
fn output_and_exit_status_are_those_on_the_node() {
    let site = Site::new("remote-output");

    assert_eq!(site.assert_same_as_on_the_node("status").status, 1);
    assert!(site.assert_same_as_on_the_node("status --json").out.starts_with('{'));
    assert!(site.assert_same_as_on_the_node("addresses").out.contains(VIRTUAL_IP));
    assert!(site.assert_same_as_on_the_node("undrain nobody").err.contains("nobody"));
    site.assert_same_as_on_the_node("status --nagios");

    fs::remove_file(site.directory.file("control.socket")).unwrap();
    assert_eq!(site.assert_same_as_on_the_node("status").status, 69);
}

#[test]
fn the_daemon_learns_the_operator_and_any_reason() {
    let site = Site::new("remote-reason");
    let reason = r#"it's "$HOME" `id` \n! größer"#;

    let mut command = site.shell("$STANDIN pause --host admin@web1 --reason \"$REASON\"");
    let output = command.env("REASON", reason).output().unwrap();

    assert!(output.status.success(), "{output:?}");
    assert_eq!(site.requests.recv().unwrap()["by"], json!({ "user": "alice", "reason": reason }));
}

#[test]
fn sudo_sees_the_command_as_it_was_typed() {
    let site = Site::new("remote-arguments");

    site.run("--host web1 --instance east status --json");

    let socket = site.directory.file("control.socket");
    let expected = format!("--remote\n--socket\n{}\n--instance\neast\nstatus\n--json\n", socket.display());
    assert_eq!(site.on_node("sudo.log"), Some(expected));
}

#[test]
fn root_needs_no_sudo() {
    let site = Site::new("remote-root");
    site.directory.script("bin/id", "echo 0");

    site.assert_same_as_on_the_node("addresses");

    assert_eq!(site.on_node("sudo.log"), None);
}

#[test]
fn a_failure_of_ssh_or_sudo_is_no_verdict() {
    for (program, script, message) in [
        ("ssh", "exit 255", "ssh cannot log in"),
        ("ssh", "exit 127", "Standin is not installed there"),
        ("sudo", "echo 'alice is not in the sudoers file.' >&2; exit 1", "alice is not in the sudoers file"),
        ("sudo", "echo 'sudo: you must have a tty' >&2; exit 1", "!requiretty"),
        ("sudo", "printf %s \"$3\" >&2; read -r password; exit 1", "sudo needs a password there"),
        ("standin", "echo 'standin --remote 2'", "it runs another release"),
        ("standin", GREET, "the connection was lost"),
    ] {
        let site = Site::new("remote-failure");
        site.directory.script(&format!("bin/{program}"), script);

        let plain = site.run("--host web1 status --json");
        assert_eq!((plain.status, plain.out.as_str()), (255, ""), "{plain:?}");
        assert!(plain.err.starts_with("standin: web1: ") && plain.err.contains(message), "{plain:?}");

        let nagios = site.run("--host web1 status --nagios");
        assert_eq!(nagios.status, 3, "{nagios:?}");
        assert!(nagios.out.starts_with("UNKNOWN: web1: "), "{nagios:?}");
    }
}

#[test]
fn a_virtual_ip_is_refused_only_for_a_change() {
    let site = Site::new("remote-virtual");

    for destination in ["www", "admin@192.0.2.10"] {
        let refused = site.run(&format!("--host {destination} drain"));
        assert_eq!(refused.status, 64, "{refused:?}");
        assert!(refused.err.contains("192.0.2.10 is a virtual IP"), "{refused:?}");

        assert!(site.run(&format!("--host {destination} addresses")).out.contains(VIRTUAL_IP));
    }
    assert!(site.requests.try_recv().is_err());
}

#[test]
fn what_needs_no_node_is_refused_without_a_login() {
    let site = Site::new("remote-refused");
    for arguments in [
        "--host web1",
        "--host=-oProxyCommand=x status",
        "--host web1 demo",
        "--host web1 import keepalived.conf",
        "--host web1 key ./key",
        "key ./key --host web1",
        "--host web1 init --nodes nonsense=10.0.0.1 --address nonsense",
        "--host web1 rehearse --base .",
    ] {
        let output = site.run(arguments);

        assert_eq!(output.status, 64, "{arguments}: {output:?}");
        assert!(output.err.contains("--host"), "{arguments}: {output:?}");
    }
    assert_eq!(site.on_node("status"), None);
}

#[test]
fn a_named_file_is_the_workstations() {
    let site = Site::new("remote-file");
    site.directory.write("node/repo/standin.toml", "this is another file");
    site.directory.write("repo/standin.toml", FILE);
    site.directory
        .write("repo/standin.d/web.toml", "[[address]]\naddress = '192.0.2.11/24'\ninterface = 'lo'\n");
    site.directory.write("repo/standin.d/web.conf", "");

    let checked = site.assert_same_as_on_the_node("check --no-host repo/standin.toml");
    assert!(checked.ok() && checked.out.contains("repo/standin.d/web.conf is ignored"), "{checked:?}");
    assert!(site.assert_same_as_on_the_node("plan repo/standin.toml").out.contains("192.0.2.11"));
    assert_eq!(site.assert_same_as_on_the_node("check --json missing.toml").status, 78);

    site.directory.write("repo/standin.d/web.toml", "unknown = 1\n");
    for command in ["plan", "rehearse"] {
        let refused = site.assert_same_as_on_the_node(&format!("{command} repo/standin.toml"));
        assert!(refused.err.contains("repo/standin.d/web.toml:1"), "{refused:?}");
    }
}

#[test]
fn a_rehearsal_is_simulated_on_the_workstation() {
    let site = Site::new("remote-rehearse");
    site.directory.write("standin.toml", &format!("{FILE}[[address]]\naddress = '192.0.2.10/24'\n"));

    let output = site.run("--host web1 rehearse standin.toml --off 0 --html pages");

    let has_pages = site.directory.file("pages").exists() && output.out.contains("Verdict: ");
    assert!(has_pages || output.err.contains("the simulator is not installed"), "{output:?}");
}

#[test]
fn an_incident_is_saved_whole_and_privately_or_not_at_all() {
    let site = Site::new("remote-incident");
    let file = site.directory.write("outage.rec", "old");
    let send = r#"echo '{"Bytes":["Delivery","bmV3"]}'"#;

    site.directory.script("bin/standin", &format!("{GREET}; {send}"));
    assert_eq!(site.run("--host web1 incident save -o outage.rec").status, 255);
    assert_eq!(fs::read_to_string(&file).unwrap(), "old");

    site.directory
        .script("bin/standin", &format!(r#"{GREET}; {send}; echo '"Delivered"'; echo '{{"Ended":0}}'"#));
    assert_eq!(site.run("--host web1 incident save -o outage.rec").status, 0);
    assert_eq!(fs::read_to_string(&file).unwrap(), "new");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn watch_streams_and_ends_on_the_node_with_its_caller() {
    let site = Site::new("remote-watch");
    let mut command = site.shell("exec $STANDIN --host web1 watch");
    let mut watch = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();

    let mut first = String::new();
    BufReader::new(watch.stdout.as_mut().unwrap()).read_line(&mut first).unwrap();
    assert!(first.contains("watching 1 address on 1 node"), "{first}");

    watch.kill().unwrap();
    // ssh holds the standard error until the node's process has ended.
    watch.wait_with_output().unwrap();
    assert_eq!(site.on_node("status").unwrap(), "255\n");
}

#[test]
fn a_terminal_gets_its_width_and_colours() {
    if !has_script() {
        return;
    }
    let site = Site::new("remote-terminal");

    let remote = site.run_on_terminal("--host web1 status", "");

    assert!(remote.out.contains("\x1b[1;"), "{remote:?}");
    assert_eq!(remote.out, site.run_on_terminal("status", "").out);
}

#[test]
fn the_node_asks_the_user_of_the_workstation() {
    if !has_script() {
        return;
    }
    let site = Site::new("remote-question");

    let declined = site.run_on_terminal("--host web1 force-quorum", "n\\n");
    assert!(declined.out.contains("Force the quorum? [y/N]"), "{declined:?}");
    assert!(declined.out.contains("not confirmed"), "{declined:?}");

    let confirmed = site.run_on_terminal("--host web1 force-quorum", "y\\n");
    assert!(confirmed.out.contains("it was asked"), "{confirmed:?}");

    assert!(site.assert_same_as_on_the_node("force-quorum").err.contains("there is no terminal"));
}

#[test]
fn sudo_gets_the_password_from_the_terminal() {
    if !has_script() {
        return;
    }
    let site = Site::new("remote-password");
    let ask = r#"until [ "$password" = right ]; do printf %s "$3" >&2; read -r password || exit 1; done"#;
    site.directory.script("bin/sudo", &format!("{ask}\n{SUDO}"));

    let output = site.run_on_terminal("--host web1 addresses --json >result", "wrong\\nright\\n");

    assert_eq!(output.out.matches("Password for sudo on web1: ").count(), 2, "{output:?}");
    assert_eq!(fs::read_to_string(site.directory.file("result")).unwrap(), site.run("addresses --json").out);
}

#[test]
fn release_0_8_runs_the_commands_that_need_no_local_file() {
    let site = Site::new("remote-old");
    site.directory
        .script("bin/standin", &format!("[ \"$1\" = --remote ] && exit 64; exec '{STANDIN}' \"$@\""));
    site.directory.write("node/quiet", "");

    assert_eq!(site.assert_same_as_on_the_node("status --json").status, 1);
    site.assert_same_as_on_the_node("undrain nobody");
    assert!(site.run("--host www drain").err.contains("192.0.2.10 is a virtual IP"));

    for arguments in ["plan standin.toml", "incident save -o outage.rec", "watch"] {
        let refused = site.run(&format!("--host web1 {arguments}"));
        assert!(refused.status == 255 && refused.err.contains("upgrade it first"), "{refused:?}");
    }

    fs::remove_file(site.directory.file("control.socket")).unwrap();
    assert_eq!(site.assert_same_as_on_the_node("resume").status, 69);
}
