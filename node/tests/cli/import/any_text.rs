//! Whatever a file says, what is made of it is accepted, or nothing is.

use std::fs;
use std::path::PathBuf;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use standin_node::command::import::{Kind, import};
use standin_node::config;

/// What files are made of, and what breaks them.
const PIECES: [&str; 69] = [
    "vrrp_instance",
    "vrrp_script",
    "vrrp_sync_group",
    "vrrp_track_process",
    "global_defs",
    "virtual_server",
    "virtual_server a 1 { real_server 10.0.0.1 { notify_down /a\nTCP_CHECK {",
    "advert_int 0.001\n",
    "advert_int 9\n",
    "virtual_ipaddress",
    "virtual_routes",
    "virtual_rules",
    "track_script",
    "track_interface",
    "track_process",
    "track_file",
    "file /run/a\n",
    "a weight 254\n",
    "priority 255\n",
    "init_file\n",
    "param_match\n",
    "unicast_peer",
    "group",
    "state MASTER\n",
    "interface",
    "interface eth0\n",
    "priority 150\n",
    "priority",
    "nopreempt\n",
    "preempt_delay 99999\n",
    "notify_master \"/bin/x '''\\\\ \"\n",
    "notify /bin/y root\n",
    "script \"a | b\"\n",
    "interval 0.05\n",
    "timeout 1000000\n",
    "fall 99999\n",
    "weight -3 reverse\n",
    "user nobody\n",
    "process x 'y z'\n",
    "quorum 3\n",
    "eth0\n",
    "eth0 weight 3\n",
    "192.0.2.10/24\n",
    "192.0.2.0/24 dev eth0 label eth0:web\n",
    "127.0.0.1/8\n",
    "0.0.0.0/0\n",
    "192.0.2.10\n",
    "2001:db8::1/64\n",
    "10.0.0.1\n",
    "10.0.0.2",
    "default via 192.0.2.1 table 100\n",
    "from",
    "a",
    "a",
    "b",
    "{\n",
    "{\n",
    "{",
    "}\n",
    "}\n",
    "}",
    "\n",
    " ",
    "\"",
    "$A=b ${A}\n",
    "${A}",
    "@x ",
    "~SEQ(A,1,9) ",
    "\\\n",
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]
    #[test]
    fn what_is_written_is_always_accepted(
        pieces in prop::collection::vec(prop::sample::select(&PIECES[..]), 0..80),
        odd in "\\PC{0,8}",
        at in any::<prop::sample::Index>(),
        is_whole in any::<bool>(),
    ) {
        let mut text: Vec<&str> = pieces.iter().flat_map(|piece| [*piece, " "]).collect();
        text.insert(at.index(text.len() + 1), &odd);
        let mut text = text.concat();
        // Half of the files begin as most do, so that there is something to write.
        if is_whole {
            text.insert_str(0, "vrrp_script a {\nscript \"/bin/a\"\n}\nvrrp_instance a {\nvirtual_ipaddress {\n192.0.2.9/24\n}\n");
        }
        let file = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("any_text.conf");
        fs::write(&file, &text).unwrap();
        let nodes = ["10.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap()];
        if let Ok(imported) = import(&[file], &nodes) {
            let read = config::parse(&imported.toml);
            prop_assert!(read.is_ok(), "{}\n{text}", read.unwrap_err().render("standin.toml", &imported.toml));
        }
    }
}

/// A file with nothing to do. `+` marks the places between the statements of blocks that take keywords.
const KNOWN: &str = "+ global_defs { + router_id a + script_user root + } +
vrrp_script web { + script /bin/true + interval 2 + weight -60 + } +
vrrp_track_process db { + process postgres + quorum 2 + } +
track_file f { + file /run/f + weight 0 + } +
vrrp_sync_group G { + group { A } + sync_group_tracking_weight + notify /bin/true + } +
vrrp_instance A { + interface eth0 + virtual_router_id 1 + priority PRIORITY + authentication { + auth_pass x + } +
virtual_ipaddress { 192.0.2.10/24 } + track_script { web } + track_process { db } + track_file { f } + notify_master /bin/true + } +";

/// The new file without its first line, which names the inputs, and the number of errors and things to do.
fn with_insertion(at: usize, inserted: &str) -> (String, usize) {
    let directory = tempfile::tempdir().unwrap();
    let mut parts: Vec<_> = KNOWN.split('+').collect();
    parts.insert(at + 1, inserted);
    let files = ["150", "100"].map(|priority| {
        let file = directory.path().join(priority);
        fs::write(&file, parts.join("\n").replace("PRIORITY", priority)).unwrap();
        file
    });
    let imported = import(&files, &["10.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap()]).unwrap();
    let problems = imported
        .notes
        .iter()
        .filter(|note| matches!(note.kind, Kind::Mistake | Kind::Missing | Kind::Different | Kind::Error));
    (imported.toml.split_once('\n').unwrap().1.into(), problems.count())
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(128) })]
    #[test]
    fn an_unknown_keyword_or_block_changes_the_verdict_and_nothing_else(
        at in 0..KNOWN.matches('+').count(),
        unknown in r"(notify_|track_|vrrp_)?new_[a-z]{1,8}( [a-z0-9]{1,4}){0,2}(\n?\{( priority 7\n| inner \{ weight 1 \}| x\n){0,3}\})?",
    ) {
        let (toml, problems) = with_insertion(at, "");
        prop_assert_eq!(problems, 0);
        prop_assert_eq!(with_insertion(at, &unknown), (toml, 1));
    }
}
