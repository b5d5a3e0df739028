//! What `standin check --no-host` finds in files. It sends nothing.

use std::fs;
use std::process::Command;

const BASE: &str = "nodes = '10.0.0.1'\nkey-file = '/etc/standin/key'\n[[address]]\naddress = ['192.0.2.1/24', '2001:db8::1/64']\ninterface = 'eth0'\n";

/// The exit status and the output for a main file, with these empty files in its `standin.d`.
fn check(text: &str, fragments: &[&str]) -> (i32, String) {
    let temporary = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let directory = temporary.path();
    fs::create_dir_all(directory.join("standin.d")).unwrap();
    fs::write(directory.join("standin.toml"), text).unwrap();
    fragments.iter().for_each(|name| fs::write(directory.join("standin.d").join(name), "").unwrap());
    let mut command = Command::new(env!("CARGO_BIN_EXE_standin"));
    let output = command
        .args(["check", "--no-host", "--strict"])
        .arg(directory.join("standin.toml"))
        .output()
        .unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn an_ignored_fragment_is_named() {
    assert_eq!(check(BASE, &["a.toml", "a.toml~", ".a.swp"]).0, 0);
    let (status, output) = check(BASE, &["x.conf"]);
    assert!(status == 78 && output.contains("standin.d/x.conf is ignored"), "{output}");
}

#[test]
fn a_check_of_its_own_floating_address_is_named() {
    for (options, warns) in [
        ("tcp = '192.0.2.1:80'", true),
        ("http = 'http://[2001:db8:0::1]/'", true),
        ("command = 'curl http://192.0.2.1:80/'", true),
        ("command = ['ping', '2001:db8::1']", true),
        ("command = 'ping 192.0.2.10'", false),
        ("command = 'ip address | grep 192.0.2.1'", false),
        (
            "tcp = '192.0.2.1:80'\n[[address]]\naddress = '192.0.2.2/24'\ninterface = 'eth0'\nchecks = 'web'",
            false,
        ),
    ] {
        let (status, output) = check(&format!("{BASE}[[check]]\nname = 'web'\n{options}"), &[]);
        assert_eq!(
            (status == 78, output.contains("tests the floating address")),
            (warns, warns),
            "{options}: {output}"
        );
    }
}

#[test]
fn reading_stops_after_the_first_errors() {
    let unknown = (0..5_000).rev().map(|number| format!("k{number} = 1\n")).collect();
    let list = |name| format!("{name} = [{}]", "1,".repeat(5_000));
    for text in [unknown, "?\n".repeat(5_000), "[[check]]\n".repeat(5_000), list("nodes"), list("address")] {
        let (status, output) = check(&text, &[]);
        assert!(
            status == 78 && output.contains("standin.toml:1:") && output.contains("too many errors"),
            "{output}"
        );
        let more = output.split("… and ").nth(1).and_then(|rest| rest.split(' ').next()?.parse::<u32>().ok());
        assert!(more.unwrap() < 200, "{output}");
    }
}
