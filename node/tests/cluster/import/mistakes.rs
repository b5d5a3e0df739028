//! Mistakes: what is said of them names the lines that keepalived itself complains about, wherever it is installed.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use standin_node::command::import::{Kind, import};
use standin_testbed::test_network::{in_namespace, ip};
use standin_testbed::{has_keepalived, test_has, usable};

/// A file that has none, line by line.
const RIGHT: &str = "vrrp_script up {
  script \"/bin/true\"
  interval 2
}
vrrp_instance VI_1 {
  state BACKUP
  interface eth0
  virtual_router_id 51
  priority 100
  unicast_peer {
    192.0.2.2
  }
  track_script {
    up
  }
  virtual_ipaddress {
    192.0.2.10/24
  }
}
";

/// A part of that file, the mistake in its place, and the line and some words of the note about it.
const MISTAKES: &[(&str, &str, usize, &str)] = &[
    ("priority 100", "prority 100", 9, "did you mean `priority`?"),
    ("priority 100", "Priority 100", 9, "`Priority` is not a keyword"),
    ("priority 100", "priority = 100", 9, "keepalived uses 100"),
    ("priority 100", "priority 300", 9, "from 1 to 255"),
    ("priority 100", "priority", 9, "keepalived exits at startup"),
    ("state BACKUP", "state SLAVE", 6, "keepalived uses BACKUP"),
    ("track_script {", "track_scripts {", 13, "also skips the lines after"),
    ("    up\n", "    down\n", 14, "keepalived does not watch it"),
    ("script \"/bin/true\"", "# none", 1, "keepalived ignores it"),
    ("interval 2", "interval two", 3, "keepalived uses 1"),
    ("192.0.2.2\n", "192.0.2.500\n", 11, "keepalived ignores this peer"),
    ("192.0.2.10/24", "192.0.2.300/24", 17, "keepalived ignores it"),
    ("192.0.2.10/24", "192.0.2.10/33", 17, "with /32"),
    ("192.0.2.10/24", "192.0.2.10/255.255.255.0", 17, "with /32"),
    ("192.0.2.10/24", "192.0.2.10/24 device eth0", 17, "2.2.7 ignores it"),
    ("192.0.2.10/24", "192.0.2.10/24\n2001:db8::1/64", 18, "either IPv4 or IPv6"),
    ("192.0.2.10/24", "$VIP", 17, "is not an IP address"),
    ("vrrp_instance VI_1 {", "vrrp_instance {", 5, "it has no name"),
    ("  }\n}\n", "  }\n}\n}\n", 20, "one `}` too many"),
];

#[test]
fn mistakes_are_found_where_keepalived_finds_them() {
    if !test_has(usable()) || !test_has(has_keepalived()) {
        return;
    }
    in_namespace(|| {
        ip("link add eth0 type veth peer name other");
        ip("addr add 192.0.2.1/24 dev eth0");
        ip("link set eth0 up");
        let nodes = ["192.0.2.1".parse().unwrap(), "192.0.2.2".parse().unwrap()];
        let file = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("mistaken.conf");
        for (right, wrong, line, words) in MISTAKES {
            let at = RIGHT.rfind(right).unwrap_or_else(|| panic!("{right}"));
            let text = format!("{}{wrong}{}", &RIGHT[..at], &RIGHT[at + right.len()..]);
            fs::write(&file, &text).unwrap();
            let notes = import(std::slice::from_ref(&file), &nodes).unwrap().notes;
            let told: Vec<_> =
                notes.iter().filter(|note| matches!(note.kind, Kind::Mistake | Kind::Missing)).collect();
            let place = format!(":{line}");
            let found = told.iter().any(|note| note.text.contains(words) && note.places[0].ends_with(&place));
            assert!(found, "{wrong}: {told:#?}");

            let mut keepalived = Command::new("/usr/sbin/keepalived");
            let said =
                keepalived.args(["--vrrp", "--config-test", "--use-file"]).arg(&file).output().unwrap();
            let said = String::from_utf8_lossy(&said.stderr).into_owned();
            let lines: BTreeSet<usize> =
                said.split("Line ").skip(1).filter_map(|rest| rest.split(')').next()?.parse().ok()).collect();
            // keepalived names a block's end where a block lacks something.
            let near = lines.iter().any(|found| found == line || (*line == 1 && *found <= 4));
            assert!(near, "{wrong}: keepalived complains about other lines:\n{said}");
        }
    });
}
