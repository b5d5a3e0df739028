//! The command: the files that it writes, and its verdict.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use super::ALL_CLEAR;

/// A file for each priority: `top`, and an instance with the lines `own`.
fn hosts(top: &str, own: &str, priorities: &[u8]) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (host, priority) in (1..).zip(priorities) {
        let text = format!(
            "{top}\nvrrp_instance A\n{{\ninterface eth0\nvirtual_router_id 1\npriority {priority}\n\
             virtual_ipaddress {{ 192.0.2.10/24 }}\n{own}\n}}\n"
        );
        fs::write(directory.path().join(format!("{host}.conf")), text).unwrap();
    }
    directory
}

/// Standard output and standard error.
fn import(directory: &TempDir, arguments: &str) -> [String; 2] {
    let nodes = if arguments.contains("3.conf") { "10.0.0.1,10.0.0.2,10.0.0.3" } else { "10.0.0.1,10.0.0.2" };
    let mut command = Command::new(env!("CARGO_BIN_EXE_standin"));
    let output = command
        .args(["import", "--nodes", nodes])
        .args(arguments.split(' '))
        .current_dir(directory)
        .output()
        .unwrap();
    [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
}

#[test]
fn a_usual_setup_gets_only_the_way_to_a_key_and_a_verdict() {
    let own = "track_script { s weight -60 }\nauthentication { auth_pass x }\nnotify /bin/true";
    let directory = hosts("vrrp_script s { script /bin/true }", own, &[150, 100]);
    let [toml, said] = import(&directory, "1.conf 2.conf");
    assert_eq!(said, ALL_CLEAR);
    assert!(
        toml.contains("sooner\ndown-after = 4") && toml.contains("\nkey-file = \"/etc/standin/key\""),
        "{toml}"
    );
    assert_eq!(import(&directory, "1.conf 2.conf --with-key")[0], toml);
}

#[test]
fn a_pair_that_keepalived_ran_by_unicast_keeps_its_beacons() {
    let directory = hosts("", "unicast_peer { 10.0.0.1 10.0.0.2 }", &[150, 100]);
    let [toml, _] = import(&directory, "1.conf 2.conf");
    assert!(toml.contains("[[address]]"), "{toml}");
    assert!(!toml.contains("beacons"), "{toml}");
}

#[test]
fn no_host_ties_with_priority_255() {
    let directory =
        hosts("vrrp_script s { script /bin/true }", "track_script { s weight 5 }", &[255, 250, 248]);
    let [toml, _] = import(&directory, "1.conf 2.conf 3.conf");
    assert!(
        toml.contains(r#"= 254, "10.0.0.2" = 248, "10.0.0.3" = 246"#) && toml.contains("[[check]]"),
        "{toml}"
    );
    assert!(!import(&directory, "1.conf 2.conf")[0].contains("[[check]]"));
    let restarts =
        hosts("vrrp_script s { script \"systemctl start web\" }", "track_script { s weight 5 }", &[255, 254]);
    assert!(import(&restarts, "1.conf 2.conf")[0].contains("[[check]]"));
}

#[test]
fn the_other_files_are_written_and_replace_no_input() {
    let top = "global_defs { notification_email { a@b `c`@d }\nsmtp_server 10.0.0.9\nstartup_script /bin/true }\n\
               vrrp_script s { script \"pkill keepalived\" }\n\
               virtual_server 192.0.2.10 80 { ha_suspend\nreal_server 10.9.0.1 80 { regex \"\\d {1}\" } }";
    let directory = hosts(top, "smtp_alert\ntrack_script { s }", &[150, 100]);
    let path = |name: &str| directory.path().join(name);
    let read = |name: &str| fs::read_to_string(path(name)).unwrap();
    let [toml, said] = import(&directory, "1.conf 2.conf");
    assert!(
        toml.contains("process = \"keepalived\"") && toml.contains(">/dev/null && pkill keepalived"),
        "{toml}"
    );
    assert!(said.contains("without its `vrrp_instance`") && said.contains("are 2 things to do"), "{said}");

    let (input, original) = ("10.0.0.2.keepalived.conf", read("2.conf"));
    fs::rename(path("2.conf"), path(input)).unwrap();
    let [_, said] = import(&directory, &format!("1.conf {input} --output new.toml --overwrite"));
    assert!(said.contains(&format!("{input} exists, and was not replaced")), "{said}");
    assert_eq!(read("notify.conf"), "MAIL_TO='`c`@d, a@b'\n");
    assert_eq!(
        Vec::from_iter(
            read("10.0.0.1.keepalived.conf").lines().filter(|line| !line.starts_with('#')).map(str::trim)
        )
        .join(" "),
        "global_defs { notification_email { a@b `c`@d } smtp_server 10.0.0.9 } \
         virtual_server 192.0.2.10 80 { real_server 10.9.0.1 80 { regex \"\\d {1}\" } } static_routes { }"
    );
    fs::write(path("notify.conf"), "URL=mine").unwrap();
    import(&directory, &format!("1.conf {input} --output new.toml --overwrite"));
    assert!(
        import(&directory, &format!("1.conf {input} --output ./{input} --overwrite"))[1]
            .contains("is an input")
    );
    assert_eq!([read(input), read("notify.conf")], [original, "URL=mine".into()]);
}

#[test]
fn the_configuration_is_private_and_no_other_output_is_more_readable_than_an_input_or_its_predecessor() {
    let set = |path: &Path, mode| fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    for (folder, input, old, is_private) in [
        (0o755, 0o644, 0o644, false),
        (0o755, 0o640, 0o644, true),
        (0o700, 0o644, 0o644, true),
        (0o755, 0o644, 0o600, true),
    ] {
        let directory = hosts("static_routes { 10.9.0.0/16 dev eth0 }", "", &[150, 100]);
        let outputs = ["new.toml", "10.0.0.1.keepalived.conf"].map(|name| directory.path().join(name));
        for output in &outputs {
            fs::write(output, "").unwrap();
            set(output, old);
        }
        set(directory.path(), folder);
        set(&directory.path().join("1.conf"), 0o644);
        set(&directory.path().join("2.conf"), input);
        import(&directory, "1.conf 2.conf --output new.toml --overwrite");
        let is_closed = |path: &Path| {
            path.metadata().is_ok_and(|it| it.len() > 0 && it.permissions().mode() & 0o077 == 0)
        };
        assert_eq!(outputs.map(|path| is_closed(&path)), [true, is_private], "{folder:o} {input:o} {old:o}");
    }
}

#[test]
fn only_what_needs_an_action_is_a_thing_to_do() {
    const SAME: &str = "behaves the same";
    let curl = "vrrp_script s { script \"timeout 1 curl -o /dev/null http://localhost/\" }";
    for (top, own, flags, expected) in [
        ("", "lvs_sync_daemon_interface eth0", "", SAME),
        ("vrrp_script s { script /no/such/program }", "", "", SAME),
        (curl, "track_script { s }", "", SAME),
        (
            "",
            "virtual_ipaddress_excluded { fe80::10/64 scope link\n192.0.2.11/24 brd 192.0.2.255 }",
            "",
            SAME,
        ),
        ("", "auth_hmac { key 1 hex:00\nactive_key 1 }\nstrict_mode off", "", SAME),
        ("global_defs { vrrp_strict }", "advert_int 2", "", "There is nothing to do"),
        ("global_defs { vrrp_delay_after_boot 30 }", "", "", "1 thing to do"),
        ("include absent.conf", "", "", "1 thing to do"),
        (
            "virtual_server 198.51.100.1 80 { real_server 10.9.0.1 80 { } }",
            "",
            "",
            "for 198.51.100.1, which is neither",
        ),
        ("", "unicast_peer { 10.0.0.9\n10.0.0.1 }", "", "the peer 10.0.0.9 is not in `--nodes`"),
        (&"vrrp_instance B { }\n".repeat(1_000), "", "", "too many instances (expected at most 1000)"),
        (&"vrrp_script s { }\n".repeat(1_001), "", "", "too many checks (expected at most 1000)"),
    ] {
        let [toml, said] = import(&hosts(top, own, &[150, 100]), &format!("1.conf 2.conf{flags}"));
        assert!(said.contains(expected), "{own}: {said}{toml}");
    }
}
