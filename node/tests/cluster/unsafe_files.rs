//! Root runs only what root controls: who refuses a file that another user can change, and who only reports it.

use serde_json::json;
use standin_testbed::{CLUSTER_FILE as FILE, Testbed};

use crate::common::bed::{log, shows, status, wait};
use crate::{LIMIT, STANDIN, hosts, shell};

const STANDIND: &str = env!("CARGO_BIN_EXE_standind");
const CHECK: &str = "[[check]]\nname = 'app'\ncommand = 'sh /run/app/check'\nevery = '100ms'\n";
const REMEDY: &str = "run `chown root /run/app/check`, or add `user = \"daemon\"` to the check";

/// One host, whose check's script belongs to root and records who runs it.
fn host(name: &str) -> Option<Testbed> {
    let mut bed = hosts(name, 1)?;
    bed.go_by(&(bed.cluster_file("") + CHECK)).unwrap();
    shell(&bed, 0, "mkdir /run/app; echo 'touch /run/ran-as-$(id -u)' >/run/app/check");
    Some(bed)
}

#[track_caller]
fn assert_refuses(bed: &Testbed, command: &str, message: &str) {
    let output = bed.shell(0, &format!("{command} 2>&1")).unwrap();
    assert!(output.status == 78 && output.out.contains(message), "{command}: {output:?}");
}

fn await_risk(bed: &Testbed, is_expected: bool) {
    let has_risk = || Some(status(bed, 0)["risk_kinds"].as_array()?.contains(&json!("unsafe_files")));
    wait(LIMIT, || has_risk() == Some(is_expected), || status(bed, 0).to_string());
}

#[test]
fn a_first_start_refuses_a_users_script_unless_that_user_runs_it() {
    let Some(bed) = host("unsafe-first") else { return };
    shell(&bed, 0, "chown daemon /run/app/check");

    assert_refuses(&bed, &format!("{STANDIND} --config {FILE}"), REMEDY);
    assert_refuses(&bed, &format!("{STANDIN} check {FILE}"), REMEDY);
    assert_refuses(&bed, &format!("{STANDIN} check --restart {FILE}"), REMEDY);
    assert_refuses(&bed, &format!("{STANDIN} check --run-checks {FILE}"), REMEDY);

    bed.write_files(&(bed.cluster_file("") + CHECK + "user = 'daemon'\n")).unwrap();
    bed.start(0).unwrap();
    shows(|| shell(&bed, 0, "ls /run"), "ran-as-1");
    shell(&bed, 0, "test ! -e /run/ran-as-0");
}

#[test]
fn a_reload_refuses_what_a_restart_only_reports() {
    let Some(bed) = host("unsafe-later") else { return };
    bed.start(0).unwrap();
    shows(|| shell(&bed, 0, "ls /var/lib/standin"), "nodes");

    let fragments = "/etc/ctdb/standin.d";
    shell(
        &bed,
        0,
        &format!("mkdir {fragments}; touch /run/app/more.toml; ln -s /run/app/more.toml {fragments}"),
    );
    for path in [FILE, "/etc/ctdb", fragments, "/run/app/more.toml", "/run/app"] {
        shell(&bed, 0, &format!("chmod g+w {path}"));
        let remedy = format!("chmod go-w {path}");
        assert_refuses(&bed, &format!("{STANDIN} reload"), &remedy);
        assert_refuses(&bed, &format!("{STANDIN} check {FILE}"), &remedy);
        shell(&bed, 0, &remedy);
    }
    shell(&bed, 0, &format!("{STANDIN} reload"));

    shell(&bed, 0, "chown daemon /run/app/check");
    assert_refuses(&bed, &format!("{STANDIN} reload"), REMEDY);
    let for_package = bed.shell(0, &format!("{STANDIN} check --restart {FILE}")).unwrap();
    assert!(for_package.ok() && for_package.err.contains(REMEDY), "{for_package:?}");

    bed.stop(0).unwrap();
    let logged = log(&bed, 0).matches("/run/app/check as root").count();
    bed.start(0).unwrap();
    await_risk(&bed, true);
    shows(|| status(&bed, 0)["nodes"][0]["unsafe_files"].as_str().unwrap_or_default().into(), REMEDY);
    wait(LIMIT, || log(&bed, 0).matches("/run/app/check as root").count() > logged, || log(&bed, 0));

    shell(&bed, 0, "chown root /run/app/check");
    await_risk(&bed, false);
}

#[test]
fn a_draft_may_be_a_users_and_a_read_only_directory_anybodys() {
    let Some(bed) = host("unsafe-draft") else { return };
    shell(&bed, 0, &format!("mkdir /run/home; cp {FILE} /run/home; chown -R daemon /run/home"));
    shell(&bed, 0, &format!("{STANDIN} check /run/home/standin.toml"));

    shell(&bed, 0, "chmod 777 /run/app; mount --bind -o ro /run/app /run/app");
    shell(&bed, 0, &format!("{STANDIN} check {FILE}"));
}
