//! Lines of the configuration, the output of checks, and operators' names and reasons are only for root and `status-group`.

use std::fs;

use serde_json::json;
use standin_testbed::Testbed;
use standin_testbed::test_network::http_get;

use super::common::bed::{shows, wait};
use super::incidents::all_recorded_text;
use super::{
    LIMIT, LONG_LEASES, STANDIN, hosts, nodes_line, prefer, section, shell, standin, status_shows, write,
};

const SECRET: &str = "hunter2";
const METRICS: &str = "127.0.0.1:4380";
const PAGE: &str = "127.0.0.1:4381";

#[test]
fn only_root_and_the_status_group_read_errors_and_output_in_new_and_old_files() {
    let Some(bed) = hosts("toml-private", 1) else { return };
    let configure = |head: &str, option: &str| {
        let check = format!("[[check]]\nname = 'db'\n{option} = '[ ! -e /run/sick ] || ! echo {SECRET}'\n");
        let ports = format!("metrics = '{METRICS}'\nstatus-page = '{PAGE}'\n");
        write(&bed, &format!("{}{ports}{head}\n{}{check}", nodes_line(&[0]), section(&bed.addresses()[0])));
    };
    let shows = |command: &str, wanted: &str| {
        let output = || bed.shell(0, command).unwrap().out;
        wait(LIMIT, || output().contains(wanted), || format!("`{command}` lacks {wanted:?}: {}", output()));
    };
    // The files in which a user of this group finds a text.
    let finds = |group: &str, text: &str, files: &str| {
        let grep = format!("grep -rls -D skip '{text}' /run/standin /var/lib/standin");
        let user = format!("setpriv --reuid 65534 --regid {group} --clear-groups");
        shows(&format!("echo found $({user} {grep} | sed 's,.*/,,' | sort)."), &format!("found {files}."));
    };
    let old = format!(
        r#"{{"time":"2026-12-26T00:55:46.799692Z","address":"192.0.2.10","from":0,"to":null,"why":"node 0 was unhealthy: check old is down: exited with status 1: {SECRET}"}}"#
    );
    fs::write(bed.folder(0).join("moves/moves.json"), old).unwrap();
    configure("status-group = 'daemon'", "command");
    bed.start(0).unwrap();
    shows("cat /var/lib/standin/moves.json", "can serve it");
    shell(&bed, 0, "touch /run/sick");
    shows("cat /var/lib/standin/moves.json", "check db is down");
    configure("status-group = 'daemon'", "comand");
    shell(&bed, 0, "kill -HUP $(cat /run/standin/standind.pid)");

    finds(
        "daemon",
        SECRET,
        "checks-private.json history-private.json moves-private.json reload-private.json",
    );
    finds("65534", "only for root", "checks.json history.json moves.json reload.json");
    finds("65534", SECRET, "");
    shows(&format!("{STANDIN} why 192.0.2.10"), SECRET);
    assert_ports_lack_the_secret(&bed);
    let recorded = all_recorded_text(&bed);
    assert!(recorded.contains("check db is down"), "the recording lacks the move");
    assert!(!recorded.contains(SECRET), "the recording has the secret");

    configure("", "command");
    shell(&bed, 0, &format!("{STANDIN} reload"));
    finds("daemon", SECRET, "");
}

#[test]
fn only_root_and_the_status_group_read_who_gave_a_command_and_why() {
    let Some(bed) = hosts("toml-unnamed", 2) else { return };
    let address = bed.addresses()[0];
    let ports = format!("metrics = '{METRICS}'\nstatus-page = '{PAGE}'\n");
    write(&bed, &format!("{}{LONG_LEASES}{ports}{}{}", nodes_line(&[0, 1]), section(&address), prefer(0)));
    bed.start_all().unwrap();
    status_shows(&bed, 0, |it| it["well"] == true && it["addresses"][0]["node"] == 0);

    // Node 0 gets the first of these from its peer, and sends the last to it.
    for (node, command) in [(1, "drain 0"), (1, "pause"), (0, &format!("move {address} 1"))] {
        shell(&bed, node, &format!("SUDO_USER={SECRET}-user {STANDIN} {command} --reason {SECRET}-reason"));
    }
    let by = json!({ "user": format!("{SECRET}-user"), "reason": format!("{SECRET}-reason") });
    status_shows(&bed, 0, |it| {
        it["nodes"][0]["drained_by"] == by && it["paused_by"] == by && it["addresses"][0]["moved_by"] == by
    });

    for node in [0, 1] {
        shows(|| standin(&bed, node, "why"), &format!("drained by {SECRET}-user ({SECRET}-reason)"));
        let user = "setpriv --reuid 65534 --regid 65534 --clear-groups";
        let finds = |text| {
            shell(
                &bed,
                node,
                &format!("{user} grep -rls -D skip '{text}' /run/standin /var/lib/standin || true"),
            )
        };
        shows(|| finds("was drained"), "moves.json");
        assert_eq!(finds(SECRET), "");
    }

    for (server, path) in [(PAGE, "/page.json"), (PAGE, "/status.json"), (METRICS, "/metrics")] {
        let get = || bed.inside(0, || http_get(server, path)).unwrap();
        shows(get, if path == "/page.json" { "was drained" } else { "drained" });

        let body = get();
        assert!(!body.contains(SECRET), "{path}: {body}");
    }

    let recorded = all_recorded_text(&bed);
    assert!(recorded.contains("was drained by [redacted"), "the recording lacks the move");
    assert!(!recorded.contains(SECRET), "the recording has the secret");
}

/// Each route must report the failed check, without its output. The page itself is static, and draws `/page.json`.
fn assert_ports_lack_the_secret(bed: &Testbed) {
    for (server, path, report) in [
        (PAGE, "/page.json", "check db is down"),
        (PAGE, "/status.json", "check db is down"),
        (METRICS, "/metrics", "standin_check_up{check=\"db\"} 0"),
    ] {
        let get = || bed.inside(0, || http_get(server, path)).unwrap();
        wait(LIMIT, || get().contains(report), || format!("{path} lacks {report:?}: {}", get()));

        let body = get();
        assert!(!body.contains(SECRET), "{path}: {body}");
    }
}
