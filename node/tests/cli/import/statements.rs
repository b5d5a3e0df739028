//! Single statements: each keeps its meaning, or a note names its line.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use standin_node::command::import::{Imported, import, report};

/// Imports two hosts with the priorities 150 and 100. `top` begins on line 1, and `own` follows it inside the instance.
/// `HOST` stands for 1 or 2.
fn imported(top: &str, own: [&str; 2]) -> (String, String) {
    let directory = tempfile::tempdir().unwrap();
    let files = [(1, 150), (2, 100)].map(|(host, priority)| {
        let text = format!(
            "{top}\nvrrp_instance A {{ {}\ninterface eth0\nvirtual_router_id 1\npriority {priority}\n\
             unicast_src_ip 10.0.0.{host}/24\nunicast_peer {{ 10.0.0.{}/24 }}\n\
             virtual_ipaddress {{ 192.0.2.10/24 }}\n}}\n",
            own[host - 1],
            3 - host
        );
        let file = directory.path().join(format!("{host}.conf"));
        fs::write(&file, text.replace("HOST", &host.to_string())).unwrap();
        file
    });
    let Imported { toml, notes } = import(&files, &[]).unwrap();
    let toml = toml.split_inclusive('\n').filter(|line| !line.starts_with('#')).collect();
    (toml, report(&notes).replace(&format!("{}/", directory.path().display()), ""))
}

/// The new file has these texts, and the notes have those.
#[track_caller]
fn becomes(top: &str, own: &str, texts: &[&str], notes: &[&str]) {
    let (toml, said) = imported(top, [own, own]);
    texts.iter().for_each(|text| assert!(toml.contains(text), "{text} is not in:\n{toml}"));
    notes.iter().for_each(|note| assert!(said.contains(note), "{note} is not in:\n{said}"));
}

#[test]
fn scripts_keep_their_arguments_and_users() {
    let script = |lines: &str, texts: &[&str], notes: &[&str]| {
        becomes(&format!("vrrp_script s {{ {lines} }}"), "track_script { s }", texts, notes);
    };
    script("script \"pkill -0 mysql\"", &[r#"command = ["pkill", "-0", "mysql"]"#], &["`keepalived_script`"]);
    script("script \"curl http://h/?a&b 'c d' *\"", &[r#"["curl", "http://h/?a&b", "c d", "*"]"#], &[]);
    script("script /bin/true\nuser nobody daemon", &["user = \"nobody:daemon\""], &[]);
    script("script /no/such x", &[r#"["/no/such"]"#], &["ignores the arguments", "no program `/no/such`"]);
    script(
        "script \"[[ $(pgrep -f x) ]]\"",
        &["SCRIPT='[[ $(pgrep -f x) ]]' bash -c 'eval "],
        &["1.conf:1, 2.conf:1: `[[ "],
    );
    script("script \"[[ -f /x ]]\"", &["bash -c '[[ -f /x ]]'"], &["1.conf:1, 2.conf:1: `[[ -f /x ]]`"]);
    script("script /bin/true\nweight 0 reverse\nfall 3", &["invert = true", "up-after = 3"], &[]);
    let user = "global_defs { script_user nobody }";
    becomes(user, "notify_master \"/bin/up $x\"", &["runuser -u nobody -- /bin/up '$x'"], &[]);
}

#[test]
fn a_script_for_root_that_others_can_change_is_reported() {
    let script = tempfile::NamedTempFile::new().unwrap();
    fs::set_permissions(&script, fs::Permissions::from_mode(0o777)).unwrap();
    let path = script.path().display();

    for (user, count) in [("root", 2), ("nobody", 0)] {
        let top = format!(
            "global_defs {{ script_user {user}\nenable_script_security }}\nvrrp_script s {{ script {path} }}"
        );
        let own = format!("track_script {{ s }}\nnotify_master {path}");
        let (_, notes) = imported(&top, [&own, &own]);
        assert_eq!(notes.matches("go-w").count(), count, "{notes}");
    }
}

/// The expected arguments are those that keepalived 2.2.7 has passed.
#[test]
fn escapes_are_read_twice_like_keepalived_does() {
    for (arguments, expected) in [
        (r"'PING\r\n' x\ty", r#""PING\u000D\n", "x", "y""#),
        (r"'\a\E\e\q' \\t", r#""\u0007\u001Beq", "\u0009""#),
        (r"\x41\x4g \101\1018 \x414 '\cA' \xg", r#""A\u0004g", "AA8", "\u0014", "\u0001", "xg""#),
        (r#"\"a b\" a\ b a\\ b"#, r#""a b", "a", "b", "a b""#),
        (r"\xc3\xa4 a\0b c", r#""ä", "a""#),
    ] {
        let top = format!("vrrp_script s {{ script \"/bin/true {arguments}\" }}");
        let (toml, _) = imported(&top, ["track_script { s }"; 2]);
        let expected = format!("command = [\"/bin/true\", {expected}]");
        let probe = |text: &str| format!("{:?}", standin_node::config::parse(text).unwrap().checks[0].test);
        assert_eq!(
            probe(&toml),
            probe(&format!("nodes = ['10.0.0.1']\n[[check]]\nname = 's'\n{expected}")),
            "{toml}"
        );
    }
    becomes(r#"vrrp_script s { script "/bin/true \xff" }"#, "track_script { s }", &[], &["not UTF-8"]);
}

#[test]
fn weights_that_move_nothing_are_kept_and_reported() {
    let top = "vrrp_script s { script /bin/true }";
    becomes(top, "track_script { s weight -20 }", &["weights = { \"s\" = -20 }"], &["weights are no larger"]);
    becomes(
        top,
        "nopreempt\ntrack_script { s weight -60 }",
        &["preempt = false"],
        &["2.conf:3: with `nopreempt`"],
    );
    let (toml, said) =
        imported(top, ["nopreempt\ntrack_script { s weight -60 }", "track_script { s weight -60 }"]);
    assert!(
        !toml.contains("preempt")
            && said.starts_with("Error:")
            && said.contains("1.conf:2: only some hosts have `nopreempt`"),
        "{said}"
    );
    // The other host could never take the address anyway.
    let (toml, said) = imported("", ["nopreempt", ""]);
    assert!(toml.contains("preempt = false") && !said.contains("only some hosts"), "{toml}{said}");
}

#[test]
fn a_tracked_file_is_initialised_and_its_limits_are_reported() {
    let top = "track_file f {\nfile /run/f\nweight -50\ninit_file 1\n}";
    let texts =
        ["at-most = 5\n", "\"f-does-not-lower\" = -50", "start = \"test -e /run/f || echo 1 >/run/f\""];
    becomes(
        top,
        "track_file { f }",
        &texts,
        &["1.conf:6, 2.conf:6: `f`: keepalived adds the file's number times -50"],
    );
}

/// keepalived gets no process events in a namespace, so its manual is the reference here.
#[test]
fn tracked_processes_match_their_arguments() {
    let mark = format!("60.{}", std::process::id());
    let mut child = Command::new("sleep").args([&mark, "12"]).spawn().unwrap();
    let found = |lines: &str| {
        let top = format!("vrrp_track_process p {{\n{}\n}}", lines.replace("MARK", &mark));
        let (toml, _) = imported(&top, ["track_process { p }"; 2]);
        let command = toml.lines().find_map(|line| line.strip_prefix("command = ")).unwrap();
        let line = match command.strip_prefix('[') {
            Some(words) => words.trim_end_matches(']').replace(", ", " "),
            None => toml::de::DeValue::parse(command).unwrap().get_ref().as_str().unwrap().to_owned(),
        };
        Command::new("sh").args(["-c", &line]).output().unwrap().status.success()
    };
    let cases = [
        ("process sleep MARK 12", true),
        ("process sleep MARK", false),
        ("process sleep MARK\nparam_match partial", true),
        ("process sleep MARK 1\nparam_match partial", false),
        ("process sleep MARK 1\nparam_match initial", true),
        ("process sleep MARK 12\nquorum 2", false),
        ("process sleep MARK 12\nquorum_max 0", false),
        ("process sleep MARK 13\nquorum_max 0", true),
    ];
    let results = cases.map(|(lines, _)| (lines, found(lines)));
    child.kill().and_then(|()| child.wait()).unwrap();
    assert_eq!(results, cases);
    let texts = ["process = \"nginx\"", "any-namespace = true", "down-after = 4", "up-after = 1"];
    becomes(
        "vrrp_track_process p {\nprocess nginx\nterminate_delay 3\n}",
        "track_process { p }",
        &texts,
        &[],
    );
}

#[test]
fn a_bad_route_or_rule_costs_only_itself() {
    let own = "virtual_routes {\n0.0.0.0/0 via 192.0.2.1 protocol static\n10.1.0.0/16 dev eth0 realms 5\n\
               10.2.0.0/16 dev eth0\n}\nvirtual_rules {\nfrom 192.0.2.10 goto 7\nfrom 192.0.2.10 table 5\n}";
    let texts =
        [r#"routes = ["default via 192.0.2.1", "10.2.0.0/16 dev eth0"]"#, r#"["from 192.0.2.10 table 5"]"#];
    let notes = [
        "2.conf:3: `protocol` is omitted",
        "1.conf:4: this line is omitted",
        "1.conf:8: this line is omitted",
    ];
    becomes("", own, &texts, &notes);
}

#[test]
fn no_notify_script_vanishes() {
    let cloud = "vrrp_instance CLOUD {\nvirtual_router_id 2\nnotify_master /bin/claim\n}";
    becomes(
        cloud,
        "notify_stop /bin/stop",
        &["STOP)\n  /bin/stop\n  exit 0 ;;"],
        &["2.conf:1,3: the instance `CLOUD`"],
    );
    let (toml, _) = imported("", ["notify_master \"/bin/up 1\"", "notify_master \"/bin/up 2\""]);
    assert!(toml.contains("10.0.0.2)\n    /bin/up 2\n    ;;\n  *)\n    /bin/up 1\n"), "{toml}");
}

#[test]
fn an_empty_file_is_refused_for_being_empty() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let refused = import(&[file.path().to_owned()], &[]).unwrap_err();
    assert!(refused.contains("expected a `vrrp_instance`"), "{refused}");
}

#[test]
fn a_file_of_pacemaker_is_refused_even_with_nodes() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(file.path(), "primitive vip IPaddr2 params ip=192.0.2.10\n").unwrap();
    let nodes = ["10.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap()];
    let refused = import(&[file.path().to_owned()], &nodes).unwrap_err();
    assert!(refused.contains("Pacemaker is migrated by hand"), "{refused}");
}

#[test]
fn a_check_that_may_test_a_role_belongs_to_the_address() {
    let top = "vrrp_script s { script \"curl -f http://localhost:8008/primary\" }";
    becomes(top, "track_script { s }", &["checks = [\"s\"]"], &[]);
    becomes(top, "track_script { s }\nnotify_fault /bin/fault", &["checks = [\"s\"]"], &[]);
    let (toml, _) = imported("vrrp_script s { script \"pidof nginx\" }", ["track_script { s }"; 2]);
    assert!(!toml.contains("checks ="), "{toml}");
}

#[test]
fn mail_is_sent_only_if_keepalived_sends_it() {
    for (global, own, is_sent) in [
        ("smtp_server 10.0.0.9", "smtp_alert", true),
        ("smtp_server 10.0.0.9\nsmtp_alert", "", true),
        ("smtp_server 10.0.0.9\nsmtp_alert", "smtp_alert off", false),
        ("smtp_server 10.0.0.9\nsmtp_alert_vrrp no\nsmtp_alert", "", false),
        ("smtp_server 10.0.0.9", "", false),
        ("", "smtp_alert", false),
    ] {
        let top = format!("global_defs {{\nnotification_email {{ a@example.com }}\n{global}\n}}");
        let (toml, _) = imported(&top, [own; 2]);
        assert_eq!(toml.contains("/usr/lib/standin/notify verdict"), is_sent, "{global}, {own}:\n{toml}");
    }
}

#[test]
fn a_link_local_address_stays_on_each_of_its_interfaces() {
    let own = "virtual_ipaddress_excluded {\nfe80::1/64 dev eth1\nfe80::1/64 dev eth2\n}";
    let top = "vrrp_instance B {\ninterface eth0\nvirtual_router_id 2\n";
    let texts = ["fe80::1/64\"\ninterface = \"eth1\"", "fe80::1/64\"\ninterface = \"eth2\""];
    becomes(&format!("{top}{own}\n}}"), "", &texts, &["2.conf:6: fe80::1 is on several interfaces"]);
}

#[test]
fn scripts_are_read_and_never_run() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let placed = |text: &str| text.replace("DIR", directory.path().to_str().unwrap());
    nix::unistd::mkfifo(&path("fifo"), nix::sys::stat::Mode::S_IRWXU).unwrap();
    fs::write(path("lib"), "UNIT=keepalived\nsystemctl stop \"${UNIT}\"").unwrap();
    fs::copy(path("lib"), path("stop.sh")).unwrap();
    fs::set_permissions(path("stop.sh"), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    fs::write(path("large"), "#".repeat(2 << 20)).unwrap();
    let said = |command: &str, script: &str| {
        fs::write(path("s"), placed(&format!("{script}\ntouch DIR/ran"))).unwrap();
        imported(&placed(&format!("vrrp_script s {{ script \"{command}\" }}")), ["track_script { s }"; 2]).1
    };
    for (command, script, note) in [
        ("sh -c 'false || service keepalived stop'", "", "this command controls keepalived"),
        ("timeout 5 bash -e DIR/s", "p=$(cat DIR/keepalived.pid)\nkill $p", "line 2 of `DIR/s` controls"),
        ("sh -c 'true; sh DIR/s'", ". \"$(dirname \"$0\")/lib\"", "`DIR/lib` (used by `DIR/s`) controls"),
        ("python3 DIR/s", "run(['systemctl', 'stop', 'keepalived'])", "`DIR/s` controls"),
        ("sh DIR/s", "systemd-cat systemctl stop keepalived", "`DIR/s` controls"),
        ("sh DIR/s", "sudo -Hu mysql DIR/stop.sh", "`DIR/stop.sh` (used by `DIR/s`) controls"),
        ("sh DIR/s", "nice -n 5 taskset -c 0 DIR/stop.sh", "`DIR/stop.sh` (used by `DIR/s`) controls"),
        ("sh DIR/s", "ip link set vrrp.7 up", "`DIR/s` names an interface that only keepalived creates"),
        ("sh DIR/s", "ps ax | grep [k]eepalived", "`DIR/s` mentions"),
        ("sh DIR/s", ". DIR/s\nsleep 1", "line 2 of `DIR/s` sleeps"),
        ("sh DIR/s", "kill $PPID", "signals its parent"),
        ("sh DIR/s", ". $LIB", "its name is computed"),
        ("DIR/s", "", "is not executable"),
        ("sh DIR/fifo", "", "`DIR/fifo` cannot be read: it is not a regular file"),
        ("sh DIR/large", "", "at most 1 MiB"),
        ("sh DIR/none", "", "`DIR/none` cannot be read"),
    ] {
        let said = said(command, script);
        assert!(said.contains(&placed(note)), "{command}, {script}:\n{said}");
    }
    let harmless = "alert 'keepalived has switched'\ncurl -d 'keepalived is down'\n# stop keepalived\ncd /etc/keepalived\necho 'stop keepalived' | tee DIR/keepalived.log\necho restart | systemd-cat -t keepalived";
    assert_eq!(said("sh DIR/s", harmless), said("true", ""));
    assert!(!path("ran").exists());
    becomes("", "notify_fault \"pkill keepalived\"", &["timeout = \"1h\""], &["`standin drain`"]);
}

#[test]
fn a_script_that_uses_a_named_virtual_mac_interface_is_reported() {
    let script = tempfile::NamedTempFile::new().unwrap();
    fs::write(&script, "ip route replace default via 192.0.2.1 dev vip").unwrap();

    for (interface, is_reported) in [("vip", true), ("other", false)] {
        let own = format!("use_vmac {interface}\nnotify_master \"sh {}\"", script.path().display());
        let (_, said) = imported("", [own.as_str(); 2]);
        assert_eq!(said.contains("names an interface that only keepalived creates"), is_reported, "{said}");
    }
}

#[test]
fn the_interval_between_announcements_becomes_their_rate() {
    becomes(
        "global_defs { vrrp_garp_interval 0.05\nvrrp_gna_interval 1 }",
        "",
        &["announcement-rate = 20\n"],
        &[],
    );
    for interval in ["0", "0.000001"] {
        let (toml, _) = imported(&format!("global_defs {{ vrrp_garp_interval {interval} }}"), [""; 2]);
        assert!(!toml.contains("announcement-rate"), "{toml}");
    }
}

#[test]
fn a_source_route_to_the_own_subnet_is_halved() {
    let route = |line: &str, texts: &[&str], notes: &[&str]| {
        becomes("", &format!("virtual_routes {{ {line} }}"), texts, notes);
    };
    let halves = ["\"192.0.2.0/25 dev eth0 src 192.0.2.10\"", "\"192.0.2.128/25 dev eth0 src 192.0.2.10\""];
    route("192.0.2.0/24 dev eth0 src 192.0.2.10", &halves, &["two halves"]);
    route("src 192.0.2.10 to 192.0.2.0/24 dev eth0", &halves, &[]);
    route("2001:db8::/64 dev eth0 src 2001:db8::10", &["2001:db8::/65 ", "2001:db8:0:0:8000::/65 "], &[]);
    route("192.0.2.0/24 dev eth0 src 192.0.2.10 table 7", &["192.0.2.0/24 dev"], &[]);
    route("10.9.0.0/16 via 192.0.2.1 src 192.0.2.10", &["10.9.0.0/16 via"], &[]);
    route("default via 192.0.2.1 src 192.0.2.10", &["default via"], &["0.0.0.0/1 and 128.0.0.0/1"]);
}

#[test]
fn checks_that_cannot_help_are_reported() {
    becomes(
        "vrrp_script s { script \"killall -0 keepalived\" }",
        "track_script { s }",
        &[],
        &["keep keepalived running, because this command mentions"],
    );
    // The priorities differ by 50.
    becomes(
        "vrrp_script s { script \"true\" }",
        "track_script { s weight 50 }",
        &[],
        &["never move an address"],
    );
}

#[test]
fn adverts_set_the_timing_and_delay_weights() {
    becomes("", "advert_int 5", &["timing = \"5s\""], &["about 15 s"]);
    becomes("", "advert_int 0.1\nversion 3", &["timing = \"fast\""], &[]);
    becomes("global_defs { vrrp_down_timer_adverts 4 }", "", &["timing = \"4s\""], &[]);
    let (toml, said) = imported("", ["advert_int 1"; 2]);
    assert!(toml.contains("timing = \"3s\"") && said.contains("in half a second"), "{toml}{said}");
    assert_eq!(said, imported("", [""; 2]).1);
    let top = "vrrp_script s { script \"pidof haproxy\"\ninterval 2 }";
    becomes(top, "track_script { s weight 60 }", &["down-after = 2", "alarm = \"any-down\""], &[]);
    becomes(top, "track_script { s }", &["down-after = 1"], &[]);
}

#[test]
fn hosts_keep_their_states_interfaces_and_instances() {
    let top = "$S1=BACKUP\n$S2=MASTER\nvrrp_instance B { state $SHOST\npriority 100\ninterface ethHOST\nvirtual_ipaddress { 192.0.2.2 } }";
    becomes(top, "", &[r#"prefer = ["10.0.0.2"]"#, r#"{ "10.0.0.1" = "eth1", "10.0.0.2" = "eth2" }"#], &[]);
    let top = "vrrp_instance B { virtual_ipaddress { 192.0.2.HOST } }";
    becomes(top, "", &[r#"nodes = ["10.0.0.2"]"#], &["never fails over"]);
}

#[test]
fn a_real_server_that_stops_its_own_keepalived_is_a_check() {
    let top = |server: &str, script: &str, checker: &str| {
        format!(
            "virtual_server 192.0.2.10 80 {{ real_server {server} 81 {{ notify_down \"{script}\"\n{checker} }} }}"
        )
    };
    let (stop, tcp) = ("pkill keepalived", "TCP_CHECK { retry 3 }");
    becomes(
        &top("10.0.0.HOST", stop, tcp),
        "",
        &["tcp = \"127.0.0.1:81\"", "down-after = 4"],
        &["no longer run", "balanc"],
    );
    let https = top("192.0.2.HOST", "/no/such", "SSL_GET { url { path /a\nstatus_code 200-201 } }");
    becomes(&https, "", &["https://127.0.0.1:81/a", "[200, 201]", "verify = false"], &["presumably"]);
    for top in [top("192.0.2.99", stop, tcp), top("10.0.0.HOST", "logger down", tcp)] {
        let (toml, said) = imported(&top, [""; 2]);
        assert!(!toml.contains("tcp =") && said.contains("keep keepalived"), "{toml}{said}");
    }
}

#[test]
fn what_would_be_lost_or_fail_is_a_thing_to_do() {
    let tasks = |top: &str, lines: &str| {
        let (_, said) = imported(top, [lines; 2]);
        let mut is_task = false;
        let lines = said.lines().filter(|line| {
            if !line.starts_with(' ') {
                is_task = line.starts_with("Not imported") || line.starts_with("Imported, but");
            }
            is_task && line.starts_with(' ')
        });
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    for (top, lines) in [
        ("", "no_accept off"),
        ("", "use_vmac vrrp5\nvirtual_routes { 10.9.0.0/16 via 10.0.0.254 dev vrrp5 }"),
        ("", "use_vmac\nnotify_master \"/bin/echo vrrp.1\""),
        ("", "notify_master_rx_lower_pri /bin/true"),
        ("vrrp_script s { script \"/no/such/program\" }", "track_script { s }"),
    ] {
        assert_eq!(tasks(top, lines).len(), 1, "{lines}: {:?}", tasks(top, lines));
    }
    for lines in ["use_vmac vrrp5", "strict_mode off"] {
        assert_eq!(tasks("", lines), [""; 0]);
    }
}
