//! What counts as a thing to do, and which files are refused.

use std::fs;
use std::process::Command;

use super::ALL_CLEAR;

/// An instance whose block is still open.
const INSTANCE: &str =
    "vrrp_instance A {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress { 192.0.2.10/24 }\n";
const ONLY_ERRORS: &str =
    "There is nothing to do before you switch over, but review the errors in the original.\n";

/// What the command prints to standard error for two hosts' files.
fn import(first: &str, second: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("1.conf"), first).unwrap();
    fs::write(directory.path().join("2.conf"), second).unwrap();

    let output = Command::new(env!("CARGO_BIN_EXE_standin"))
        .args(["import", "1.conf", "2.conf", "--nodes", "10.0.0.1,10.0.0.2"])
        .current_dir(&directory)
        .output()
        .unwrap();
    String::from_utf8(output.stderr).unwrap()
}

/// The same for hosts that both have the lines `top`, and an instance with the lines `own`.
fn import_lines(top: &str, own: &str) -> String {
    let text = format!("{top}\n{INSTANCE}{own}\n}}\n");
    import(&text, &text)
}

#[test]
fn what_keepalived_ignores_is_an_error_and_no_thing_to_do() {
    let script = "vrrp_script s { script /bin/true }";
    for (top, own) in [
        ("q", ""),
        ("stray { inner 1 }", ""),
        ("", "prority 90"),
        ("", "virtual_ipaddress_excluded { 192.0.2.11/24 stray }"),
        ("", "unicast_peer { 10.0.0.1\n10.0.0.2 stray 3 }"),
        (script, "track_script { s stray }"),
        (script, "track_script { s weight -60 stray }"),
    ] {
        let said = import_lines(top, own);
        assert!(said.ends_with(ONLY_ERRORS), "{top}{own}:\n{said}");
    }
}

#[test]
fn an_unknown_block_that_hides_later_lines_from_keepalived_is_a_thing_to_do() {
    let said = import_lines("", "track_scripts { s }\nnopreempt");
    assert!(said.contains("There is 1 thing to do"), "{said}");
}

#[test]
fn typographic_quotes_are_named_once() {
    let top = "vrrp_script s {\nscript “/no/check now”\n}";
    let own = "notify_master “/no/role up”\nnotify_backup ‘/no/role’\nnotify_fault \"/no/role broken”\n\
               notify_stop /no/role “end”\ntrack_script { s }";

    let said = import_lines(top, own);

    assert_eq!(said.matches("typographic quotes").count(), 1, "{said}");
    assert!(said.contains("2.conf:2,8,9,10,11: typographic quotes"), "{said}");
    assert!(said.ends_with(ONLY_ERRORS), "{said}");
}

#[test]
fn typographic_quotes_within_a_script_or_a_comment_are_text() {
    let said = import_lines("# “web”", "notify_master \"/bin/echo “up”\"");
    assert_eq!(said, ALL_CLEAR);
}

#[test]
fn the_keywords_of_newer_releases_are_known() {
    let top = "global_defs {\nuse_symlink_paths\njson_version 2\nvrrp_vmac_garp_intvl 60\nset_supplementary_groups\n\
               iproute_etc_dir /etc/iproute2\nstate_file_location /run/\ndbus_no_interface_name none\n}";
    let own = "timer_expired_backup\nowner_ignore_adverts\nauth_hmac {\nkey 1 file:${_ENV KEYS}/vrrp\nactive_key 1\n}";
    assert_eq!(import_lines(top, own), ALL_CLEAR);
}

#[test]
fn a_value_from_the_environment_is_a_thing_to_do() {
    let said = import_lines("", "priority ${_ENV PRIORITY}");
    assert!(said.contains("`PRIORITY` comes from keepalived's environment"), "{said}");
}

#[test]
fn one_action_is_one_thing_to_do() {
    for own in [
        "notify_master /no/master.sh\nnotify_backup /no/backup.sh\nnotify_fault /no/fault.sh",
        "notify_master /bin/echo no-master\nnotify_backup /bin/echo no-backup",
        "notify_master /etc/passwd\nnotify_backup /etc/passwd",
    ] {
        let said = import_lines("", own);
        assert!(said.contains("There is 1 thing to do"), "{own}:\n{said}");
    }
}

#[test]
fn an_include_of_an_empty_directory_is_no_thing_to_do() {
    let said = import_lines("include ./*.none", "");
    assert!(said.contains("There is nothing to do"), "{said}");
}

#[test]
fn a_file_without_an_instance_is_refused_by_name() {
    let whole = format!("{INSTANCE}}}\n");
    for (text, expected) in [
        ("", "2.conf: the file is empty"),
        ("# web2\n\n", "2.conf: the file is empty"),
        ("global_defs {\n}\n", "2.conf: there is nothing to import"),
        ("include absent.conf\n", "2.conf:1: this machine has no file"),
        (&format!("# web2\n{whole}").replace('\n', "\r"), "2.conf: its lines end with CR"),
        (&whole.replace('\n', "\r"), "2.conf: its lines end with CR"),
    ] {
        let said = import(&whole, text);
        assert!(said.contains(expected), "{text:?}:\n{said}");
    }
}

#[test]
fn lines_may_end_with_cr_lf() {
    let text = format!("{INSTANCE}}}\n").replace('\n', "\r\n");
    assert_eq!(import(&text, &text), ALL_CLEAR);
}
