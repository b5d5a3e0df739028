//! keepalived's defaults, its strict mode and the lines that it ignores. Each expectation is what keepalived 2.2.7 did.

use std::fs;

use standin_node::command::import::{import, report};

const STRICT: &str = "global_defs { vrrp_strict }";
const AH: &str = "authentication { auth_type AH\nauth_pass x }";
const STAYS: &str = "preempt = false";
const AT_ONCE: &str = "return-home-after = \"3s\"";
const DELAYED: &str = "return-home-after = \"63s\"";

/// The new file without its comments, and the notes.
struct Outcome {
    toml: String,
    notes: String,
}

/// A file whose instance has these lines from line 3 on.
fn file(top: &str, lines: &str) -> String {
    format!(
        "{top}\nvrrp_instance A {{\n{lines}\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {{ 192.0.2.10/24 }}\n}}\n"
    )
}

fn imported(texts: [String; 2]) -> Outcome {
    let directory = tempfile::tempdir().unwrap();
    let files = ["1.conf", "2.conf"].map(|name| directory.path().join(name));
    for (file, text) in files.iter().zip(texts) {
        fs::write(file, text).unwrap();
    }

    let imported = import(&files, &["10.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap()]).unwrap();
    Outcome {
        toml: imported.toml.split_inclusive('\n').filter(|line| !line.starts_with('#')).collect(),
        notes: report(&imported.notes),
    }
}

/// The first host has these lines, and the second priority 90.
#[track_caller]
fn becomes(top: &str, lines: &str, option: &str, note: &str) {
    let Outcome { toml, notes } = imported([file(top, lines), file(top, "priority 90")]);

    assert!(toml.contains(option), "{lines:?}: {option} is not in:\n{toml}");
    assert!(notes.contains(note), "{lines:?}: {note} is not in:\n{notes}");
}

#[test]
fn a_master_without_a_priority_owns_the_address() {
    for (lines, priority, note) in [
        ("state MASTER", 254, "means priority 255"),
        ("state MASTER\nstate BACKUP", 254, "already has `state MASTER`"),
        ("state MASTER\npriority 150;", 100, "keepalived uses 100"),
        ("state MASTER\npriority '150'", 100, "keepalived uses 100"),
        ("state MASTER\npriority \"150\"", 150, ""),
        ("state 'MASTER'", 100, "keepalived uses BACKUP"),
    ] {
        becomes("", lines, &format!("\"10.0.0.1\" = {priority},"), note);
    }

    let both = imported([file("", "state MASTER"), file("", "state MASTER")]);
    assert!(both.notes.contains("several hosts have priority 255"), "{}", both.notes);
}

#[test]
fn nopreempt_applies_if_keepalived_starts_as_backup() {
    let master = "state MASTER\npriority 150\nnopreempt";
    for (top, lines, option) in [
        ("", "", AT_ONCE),
        (STRICT, "", STAYS),
        (STRICT, "strict_mode off", AT_ONCE),
        (STRICT, "strict_mode OFF", STAYS),
        ("global_defs { vrrp_strict off }", "", STAYS),
        ("", "strict_mode", STAYS),
        (STRICT, "priority 255", AT_ONCE),
        (STRICT, "preempt", AT_ONCE),
        ("", AH, STAYS),
        ("global_defs { vrrp_version 3 }", AH, AT_ONCE),
        ("", "authentication { auth_type AH }", AT_ONCE),
    ] {
        becomes(top, &format!("{master}\n{lines}"), option, "");
    }
    becomes(STRICT, "state MASTER\nnopreempt", AT_ONCE, "only with a `priority` below 255");
}

#[test]
fn preempt_delay_applies_only_to_a_backup_outside_strict_mode() {
    for (top, lines, option, note) in [
        ("", "", DELAYED, ""),
        (STRICT, "", AT_ONCE, "does not apply in strict mode"),
        ("", "state MASTER\npriority 150", AT_ONCE, "only with `state BACKUP`"),
        ("", &format!("state MASTER\npriority 150\n{AH}"), DELAYED, ""),
        ("", "priority 255", AT_ONCE, "only with `state BACKUP`"),
        ("", "priority 255\nstate BACKUP", DELAYED, ""),
        ("", "preempt_delay 1001", AT_ONCE, "from 0 to 1000"),
        ("", "preempt_delay 60s", AT_ONCE, "from 0 to 1000"),
    ] {
        becomes(top, &format!("preempt_delay 60\n{lines}"), option, note);
    }
}

#[test]
fn the_version_and_strict_mode_limit_the_timing() {
    becomes("", "advert_int 0.1", "timing = \"3s\"", "whole seconds in VRRP version 2: keepalived uses 1");
    becomes("", "advert_int 300", "timing = \"3s\"", "from 0.01 to 255");
    becomes(STRICT, "down_timer_adverts 5", "timing = \"3s\"", "in strict mode");
}

#[test]
fn strict_mode_is_a_difference_only_where_it_drops_packets() {
    for (lines, drops) in
        [("", true), ("accept", true), ("accept\nversion 3", false), ("strict_mode no", false)]
    {
        let notes = imported([file(STRICT, lines), file(STRICT, lines)]).notes;
        assert_eq!(notes.contains("drops packets"), drops, "{lines}: {notes}");
    }
}

#[test]
fn hosts_that_cannot_hear_each_other_are_reported() {
    let password = |text: &str| format!("authentication {{ auth_type PASS\nauth_pass {text} }}");
    for (first, second, is_split) in [
        (password("a"), password("b"), true),
        (password("password1"), password("password2"), false),
        (password("a"), String::new(), true),
        (password("a"), password("a") + "\nstrict_mode", true),
        (password("a") + "\nversion 3", "version 3".to_owned(), false),
        ("version 3".to_owned(), String::new(), true),
        ("advert_int 2".to_owned(), String::new(), true),
        ("advert_int 2\nversion 3".to_owned(), "version 3".to_owned(), false),
        ("unicast_peer { 10.0.0.2 }".to_owned(), String::new(), true),
        ("mcast_dst_ip 224.0.0.19".to_owned(), String::new(), true),
        ("mcast_dst_ip 224.0.0.18".to_owned(), String::new(), false),
    ] {
        let notes = imported([file("", &first), file("", &second)]).notes;
        assert_eq!(notes.contains("they all serve"), is_split, "{first} and {second}: {notes}");
    }
}

#[test]
fn a_sync_group_fails_back_only_if_all_its_instances_outrank() {
    let with_second = |own: u8, second: u8| {
        let top = format!(
            "vrrp_sync_group G {{ group {{ A\nB }} }}\nvrrp_instance B {{ interface eth0\nvirtual_router_id 2\n\
             priority {second}\nvirtual_ipaddress {{ 192.0.2.11/24 }} }}"
        );
        file(&top, &format!("priority {own}"))
    };

    for (own, stays) in [(150, false), (100, true), (50, true)] {
        let toml = imported([with_second(own, 150), with_second(100, 100)]).toml;
        assert_eq!(toml.contains(STAYS), stays, "{toml}");
    }
}

#[test]
fn the_instances_of_a_sync_group_are_paired_by_their_addresses() {
    let group = |[first, second]: [&str; 2], priority: u8| {
        format!(
            "vrrp_sync_group G {{ group {{ {first}\n{second} }} }}\n\
             vrrp_instance {first} {{ interface eth0\nvirtual_router_id 1\npriority {priority}\n\
             virtual_ipaddress {{ 192.0.2.10/24 }} }}\n\
             vrrp_instance {second} {{ interface eth0\nvirtual_router_id 2\npriority {}\n\
             virtual_ipaddress {{ 192.0.2.11/24 }} }}\n",
            250 - priority
        )
    };

    for names in [["C", "D"], ["B", "A"]] {
        let Outcome { toml, notes } = imported([group(["A", "B"], 150), group(names, 100)]);

        assert!(toml.contains(STAYS), "{toml}");
        assert!(notes.contains("different priorities or weights"), "{notes}");
    }
}

#[test]
fn most_numbers_end_at_their_last_digit() {
    let script = |lines: &str| format!("vrrp_script s {{ script /bin/true\n{lines} }}");

    becomes(&script("weight -20;"), "track_script { s }", "\"s\" = -20", "keepalived uses -20");
    becomes(&script("weight -300"), "track_script { s }", "\"s\" = -253", "keepalived uses -300");
    becomes(&script(""), "track_script { s weight -20; }", "\"s\" = -20", "keepalived uses -20");
    becomes(&script("interval 2s"), "track_script { s }", "every = \"2s\"", "keepalived uses 2");
    becomes(&script("fall 3;"), "track_script { s }", "down-after = 3", "keepalived uses 3");
    becomes("", "virtual_ipaddress { 192.0.2.11/24; }", "192.0.2.11/24", "with /24");
}

#[test]
fn an_unusual_space_is_a_letter() {
    let ignored =
        "1.conf:3: keepalived takes a no-break or other unusual space for a letter, so it ignores the line";
    for line in ["\u{a0}\u{a0}nopreempt", "\u{a0} nopreempt", "nopreempt\u{a0}", "\u{3000}nopreempt"] {
        becomes("", line, AT_ONCE, ignored);
    }
    becomes("", "priority 150\u{a0}", "\"10.0.0.1\" = 100,", "part of the value");

    let harmless = imported([file("\u{a0}", "nopreempt \u{a0}"), file("", "priority 90")]);
    assert!(harmless.toml.contains(STAYS) && !harmless.notes.contains("unusual"), "{}", harmless.notes);
}

#[test]
fn a_file_that_was_damaged_on_its_way_is_read_as_it_was_meant() {
    let pasted = imported([file("", "nopreempt").replace('\n', "\n\u{a0} "), file("", "priority 90")]);
    assert!(pasted.toml.contains(STAYS), "{}", pasted.toml);
    assert!(pasted.notes.contains("cannot run this instance"), "{}", pasted.notes);

    becomes(&format!("\u{feff}{STRICT}"), "state MASTER\npriority 150\nnopreempt", STAYS, "byte order mark");
}
