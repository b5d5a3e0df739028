//! A script that stops keepalived is found, however it is called and however it gets the name.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use nix::unistd::{Uid, setfsuid};
use standin_node::command::import::{Kind, Note, import, report};

/// Scripts beside the check, in `DIR`.
const OTHERS: [(&str, &str); 4] = [
    ("halt", "#!/bin/sh\nsystemctl stop keepalived"),
    ("hooks/10-halt", "#!/bin/sh\nsystemctl stop keepalived"),
    ("unit", "#!/bin/sh\nsystemctl stop \"$1\""),
    ("unit.py", "#!/usr/bin/python3\nsubprocess.run(['systemctl', 'stop', sys.argv[1]])"),
];

/// The notes about a check with these arguments and lines, without those that only inform.
fn notes(arguments: &str, lines: &str) -> Vec<Note> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    fs::create_dir(path.join("hooks")).unwrap();
    for (name, text) in OTHERS.into_iter().chain([("check", lines)]) {
        fs::write(path.join(name), text.replace("DIR", path.to_str().unwrap())).unwrap();
        fs::set_permissions(path.join(name), Permissions::from_mode(0o755)).unwrap();
    }

    let text = format!(
        "vrrp_script s {{\nscript \"{}/check {arguments}\"\nuser nobody\n}}\nvrrp_instance A {{\ninterface eth0\n\
         virtual_router_id 1\nvirtual_ipaddress {{ 192.0.2.10/24 }}\ntrack_script {{ s }}\n}}\n",
        path.display()
    );
    let file = path.join("keepalived.conf");
    fs::write(&file, text).unwrap();

    let nodes = ["10.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap()];
    let mut notes = import(&[file.clone(), file], &nodes).unwrap().notes;
    notes.retain(|note| note.kind != Kind::Needless);
    notes
}

#[track_caller]
fn assert_reported(arguments: &str, lines: &str, expected: &str) {
    let said = report(&notes(arguments, lines));
    assert!(said.contains(expected), "{lines}\n{said}");
}

#[test]
fn a_script_is_followed_behind_any_wrapper() {
    for lines in [
        "taskset -c 0 DIR/halt",
        "ssh -i /no/key root@localhost DIR/halt",
        "ssh localhost 'cd /; DIR/halt now'",
        "ip netns exec blue DIR/halt",
        "never-heard-of --fast DIR/halt",
        "never-heard-of 'DIR/halt now'",
        "never-heard-of --exec=DIR/halt",
        "find . -exec sh DIR/halt",
        "trap 'DIR/halt now' EXIT",
        "function end { DIR/halt; }",
        "RUN='ssh -q peer'\n$RUN DIR/halt",
        "if true; then S=DIR/halt; else S=/bin/true; fi\n$S",
        "for hook in DIR/hooks/*; do \"$hook\"; done",
        "run-parts DIR/hooks",
        "echo DIR/halt | at now",
        "cat DIR/halt | sh",
        "ssh peer <<END\nDIR/halt\nEND",
        "echo 'systemctl stop keepalived' | sudo sh",
    ] {
        assert_reported("", lines, "controls keepalived");
    }
}

#[test]
fn printed_text_is_a_command_if_any_shell_gets_it() {
    for shell in ["sudo su", "dash", "sudo -u root sh", "sudo -i", "sh 2>/dev/null"] {
        assert_reported("", &format!("echo 'systemctl stop keepalived' | {shell}"), "controls keepalived");
    }
    assert_eq!(notes("", "echo 'about to stop keepalived' | sudo tee /no/log"), []);
}

#[test]
fn the_name_is_followed_through_arguments_and_variables() {
    for (arguments, lines) in [
        ("keepalived", "systemctl stop \"$1\""),
        ("web keepalived.service", "shift\nsystemctl stop \"$@\""),
        ("keepalived", "UNIT=${1:-nginx}\nservice $UNIT stop"),
        ("keepalived", "pid=$(pidof \"$1\")\nkill $pid"),
        ("", "DIR/unit keepalived"),
        ("", "DIR/unit.py keepalived"),
        ("", "env UNIT=keepalived sh -c 'pkill $UNIT'"),
        ("", "end() {\nlocal -r unit=$1\n/etc/init.d/$unit stop\n}\nend keepalived"),
        ("", "end() { systemctl stop $UNIT; }\nUNIT=keepalived\nend"),
        ("", "if true; then UNIT=keepalived; else UNIT=nginx; fi\nsystemctl stop $UNIT"),
        ("", "for unit in nginx keepalived; do\nsystemctl stop $unit\ndone"),
        ("", "UNITS=(nginx keepalived)\nsystemctl stop \"${UNITS[@]}\""),
        ("", "UNIT=keepalived.service\nkillall ${UNIT%.service}"),
        ("", "echo keepalived | xargs systemctl stop"),
        ("", "systemctl stop 'keepal*'"),
        ("", "#!/usr/bin/python3\nunit = 'keepalived'\nos.system('systemctl stop ' + unit)"),
    ] {
        assert_reported(arguments, lines, "controls keepalived");
    }
    assert_reported("keepalived", "systemctl is-active $1", "mentions keepalived");
}

#[test]
fn a_name_that_is_known_only_at_run_time_is_reported() {
    for lines in [
        "systemctl stop $(cat /etc/unit)",
        "read -r unit </etc/unit\npkill \"$unit\"",
        "systemctl stop $FROM_THE_ENVIRONMENT",
        "COMMAND=$(cat /etc/command)\n$COMMAND",
        "eval \"$ACTION\"",
        "end() { systemctl stop $1; }\nend 'nginx keepalived'",
    ] {
        assert_reported("", lines, "known only at run time");
    }
}

#[test]
fn a_missing_script_behind_a_wrapper_is_reported() {
    for lines in ["taskset 0x1 /no/such", "ssh -o BatchMode=yes peer /no/such", "never-heard-of /no/such.sh"]
    {
        assert_reported("", lines, "cannot be read");
    }
}

#[test]
fn a_missing_script_without_a_suffix_is_reported_behind_an_unknown_wrapper() {
    for directory in
        ["/usr/local/sbin", "/etc/keepalived", "/usr/local/etc/keepalived/web", "/no/scripts", "DIR"]
    {
        assert_reported("", &format!("cgexec -g cpu:x {directory}/no-such-demote"), "cannot be read");
    }
}

#[test]
fn a_missing_argument_that_looks_like_data_is_not_reported() {
    for path in ["/no/store", "/etc/keepalived/no-such.pem", "DIR/state.json", "DIR/hooks"] {
        assert_eq!(notes("", &format!("cgexec -g cpu:x storectl {path}")), [], "{path}");
    }
}

#[test]
fn a_script_that_the_user_may_not_read_is_reported_behind_an_unknown_wrapper() {
    // Root reads any file. This changes only this thread, and nothing for another user.
    let user = setfsuid(Uid::from_raw(65_534));
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("demote");
    fs::write(&script, "#!/bin/sh\nsystemctl stop keepalived").unwrap();
    let call = format!("cgexec -g cpu:x {}", script.display());

    fs::set_permissions(&script, Permissions::from_mode(0o111)).unwrap();
    assert_reported("", &call, "cannot be read: Permission denied");

    fs::set_permissions(&directory, Permissions::from_mode(0o000)).unwrap();
    assert_reported("", &call, "cannot be read: Permission denied");

    fs::set_permissions(&directory, Permissions::from_mode(0o700)).unwrap();
    setfsuid(user);
}

#[test]
fn data_and_other_services_are_not_reported() {
    for (arguments, lines) in [
        ("", "export STORE=/no/store\nsudo -u nobody -i storectl -f -d $STORE"),
        ("", "flock -w 5 /no/lock storectl /no/store"),
        ("", "runuser -u nobody storectl /no/store"),
        ("", "ssh -i /no/key peer storectl /no/store"),
        ("", "pgrep -f /no/server.py\nchmod +x DIR/halt"),
        ("nginx", "logger -t keepalived down\nsystemctl restart \"$1\""),
        ("", "TAG=keepalived\nUNIT=nginx\nsystemctl restart $UNIT"),
        ("", "for unit in nginx haproxy; do systemctl start $unit; done"),
        ("", "kill $(cat /run/nginx.pid)"),
        ("", "SERVICE=nginx\nservice $SERVICE status\nservice $SERVICE start"),
        ("", "DATE=$(which date)\nnow=$($DATE)\n[[ -n $now && $now != 0 ]]"),
        ("", "cat <<END >>/tmp/log\n/no/disk is full\n$HOSTNAME is down\nEND"),
        (
            "",
            "#!/usr/bin/python3\ngetLogger('keepalived')\nrun(['systemctl', 'restart', 'nginx'], check=True)",
        ),
    ] {
        assert_eq!(notes(arguments, lines), [], "{lines}");
    }
}

#[test]
fn what_only_looks_like_a_missing_script_is_not_reported() {
    for lines in [
        "source ~/.bash_profile\n. /no/home/.bashrc\n. /no/rc.d/init.d/functions",
        "[[ -n $x && ! -f /no/down && -e /no/up ]] && exit 1",
        "timeout 1 bash -c '</dev/tcp/127.0.0.1/80'",
        "python3 - <<END\nprint(1/2)\nEND",
        "bash << END\ntrue\nEND",
        "awk '\n/down/ { exit 1 }\n'",
    ] {
        assert_eq!(notes("", lines), [], "{lines}");
    }
}

#[test]
fn a_logging_function_gets_a_message_unless_that_has_a_command() {
    assert_eq!(notes("", "write_log INFO 'start of the keepalived check'"), []);
    for lines in
        ["log_and_run 'systemctl stop keepalived'", "log_and_run 'DIR/halt now'", "on_error stop keepalived"]
    {
        assert_reported("", lines, "controls keepalived");
    }
}

#[test]
fn a_script_is_read_after_a_test() {
    assert_reported("", "[[ -n $x && -x DIR/halt ]] && DIR/halt", "controls keepalived");
}

#[test]
fn a_missing_file_that_the_script_tests_for_is_a_difference_without_an_action() {
    let notes = notes("", "[ -f /no/settings ] && . /no/settings");
    assert_eq!(Vec::from_iter(notes.iter().map(|note| note.kind)), [Kind::Minor], "{notes:?}");
}

#[test]
fn a_missing_script_is_named_once() {
    let said = report(&notes("", "/no/role.sh down\n/no/role.sh up"));
    assert_eq!(said.matches("/no/role.sh").count(), 1, "{said}");
}

#[test]
fn missing_installed_software_is_a_difference_without_an_action() {
    let notes =
        notes("", "/usr/bin/no-such-cli ping\n${NO_HOME}/bin/sqlplus -L\n/home/no/bin//redis-cli ping");
    assert_eq!(Vec::from_iter(notes.iter().map(|note| note.kind)), [Kind::Minor], "{notes:?}");
}
