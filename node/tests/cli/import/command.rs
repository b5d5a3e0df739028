//! The command: the files that it writes, and its verdict.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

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
fn a_usual_setup_gets_only_a_verdict() {
    let own = "track_script { s weight -60 }\nauthentication { auth_pass x }\nnotify /bin/true";
    let directory = hosts("vrrp_script s { script /bin/true }", own, &[150, 100]);
    let [toml, said] = import(&directory, "1.conf 2.conf");
    assert_eq!(said, "The new file behaves the same as keepalived.\n");
    assert!(toml.contains("sooner\ndown-after = 4") && !toml.contains("\nkey-file"), "{toml}");
    assert!(import(&directory, "1.conf 2.conf --with-key")[0].contains("\nkey-file = \"/etc/standin/key\""));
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
