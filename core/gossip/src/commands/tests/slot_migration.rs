//! Slots on their way, and their keys: MIGRATE, and what it sends.

use alloc::format;

use standin_base::time::Duration;

use super::super::super::config::Role;
use super::{OTHER, TestServer};

const SYNTAX: &str = "-ERR syntax error";
const INTEGER: &str = "-ERR value is not an integer or out of range";
const BOTH: &str = "-ERR When using MIGRATE KEYS option, the key argument must be set to the empty string";
const NOT_SERVED: &str = "-CLUSTERDOWN Hash slot not served";

/// Each row is redis-server's at a master that owns all slots but 0 and has no keys.
const ROWS: &[(&str, &str)] = &[
    ("MIGRATE h 1 a 0 100", "+NOKEY"),
    ("MIGRATE h x a 0 100", "+NOKEY"),
    ("MIGRATE h 1 a -5 -7", "+NOKEY"),
    ("MIGRATE h 1 a x 100", INTEGER),
    ("MIGRATE h 1 a 0 x", INTEGER),
    ("MIGRATE h 1 a 0 99999999999999999999", INTEGER),
    ("MIGRATE h 1 a 0 100 foo", SYNTAX),
    ("MIGRATE h 1 a 0 100 copy foo KEYS b", SYNTAX),
    ("MIGRATE h 1 a x 100 foo", SYNTAX),
    ("MIGRATE h 1 a 0 100 AUTH", SYNTAX),
    ("MIGRATE h 1 a 0 100 AUTH x COPY replace", "+NOKEY"),
    ("MIGRATE h 1 a 0 100 AUTH2 x", SYNTAX),
    ("MIGRATE h 1 a 0 100 AUTH2 x y", "+NOKEY"),
    ("MIGRATE h 1 a 0 100 KEYS", BOTH),
    ("MIGRATE h 1 a 0 100 KEYS b", BOTH),
    ("MIGRATE h 1 \"\" 0 100 KEYS", "+NOKEY"),
    ("MIGRATE h 1 \"\" 0 100 copy copy KEYS a {a}b", "+NOKEY"),
    ("MIGRATE h 1 \"\" 0 x KEYS a {a}b", INTEGER),
    ("MIGRATE h 1 \"\" 0 100 KEYS a b", "-CROSSSLOT Keys in request don't hash to the same slot"),
    ("MIGRATE h 1 \"\" 0 100 AUTH keys KEYS a", "+NOKEY"),
    ("MIGRATE h 1 \"\" 0 100 AUTH2 x y KEYS a", "+NOKEY"),
    ("MIGRATE h 1 \"\" 0 100", NOT_SERVED),
    ("MIGRATE h 1 \"\" 0 100 AUTH keys", NOT_SERVED),
    ("MIGRATE h 1 \"\" 0 100 AUTH2 x KEYS a", NOT_SERVED),
    ("COMMAND GETKEYS MIGRATE h 1 a 0 100", "*1¶$1¶a"),
    ("COMMAND GETKEYS MIGRATE h 1 \"\" 0 100 AUTH keys KEYS a", "*1¶$1¶a"),
    ("COMMAND GETKEYS MIGRATE h 1 \"\" 0 100 KEYS keys a", "*2¶$4¶keys¶$1¶a"),
    ("COMMAND GETKEYS MIGRATE h 1 a 0 100 KEYS b", "-ERR Invalid arguments specified for command"),
];

#[test]
fn migrate_of_missing_keys_answers_like_redis() {
    for role in [Role::Witness, Role::Register] {
        let (mut server, link) = TestServer::alone(role);
        server.expect(link, &[("CONFIG SET cluster-require-full-coverage no", "+OK")]);
        server.expect(link, &[("CLUSTER DELSLOTS 0", "+OK")]);
        server.expect(link, ROWS);
    }
}

#[test]
fn witness_answers_nokey_for_migrating_slots() {
    let (mut server, link) = TestServer::alone(Role::Witness);
    server.expect(link, &[("CLUSTER DELSLOTSRANGE 15000 16383", "+OK")]);
    let other = server.other(15000, 16383);
    server.wait(Duration::from_secs(6));
    server.expect(link, &[(&format!("CLUSTER SETSLOT 3300 MIGRATING {OTHER}"), "+OK")]);
    server.node.importing.insert(15495, other);
    let [away, here] = ["b", "a"].map(|key| format!("MIGRATE h 1 {key} 0 100"));
    let moved = "-MOVED 15494 127.0.0.1:7001";
    server.expect(link, &[(&away, "+NOKEY"), (&here, "+NOKEY"), ("MIGRATE h 1 1619 0 100", moved)]);
    // What a real node sends when it moves a key here: refused, so that it keeps the key.
    let ours = "-CLUSTERDOWN Hash slot not served: this node is a standin witness and stores no keys";
    server.expect(link, &[("RESTORE-ASKING a 0 x", ours), ("RESTORE a 0 x", "-MOVED 15495 127.0.0.1:7001")]);
    server.expect(link, &[("CLUSTER SETSLOT 15495 STABLE", "+OK"), (&here, "-MOVED 15495 127.0.0.1:7001")]);
}

#[test]
fn migrate_refuses_registers() {
    let (mut server, link) = TestServer::alone(Role::Register);
    let stays = "-ERR a standin node's register stays where it is: delete it before the slot moves";
    server.expect(link, &[("SET a 7", "+OK")]);
    server.expect(link, &[("MIGRATE h 1 \"\" 0 100 KEYS a {a}b", stays), ("MIGRATE h 1 a 0 100", stays)]);
    server.expect(link, &[("GET a", "$1¶7"), ("DEL a", ":1"), ("MIGRATE h 1 a 0 100", "+NOKEY")]);
}

/// Each row with `TIMEOUT` is Valkey 9.1's.
#[test]
fn setslot_takes_the_timeout_of_valkey() {
    let (mut server, link) = TestServer::alone(Role::Register);
    server.other(100, 200);
    let wrong = "-ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP";
    let importing = format!("CLUSTER SETSLOT 100 IMPORTING {OTHER} TIMEOUT 0");
    server.expect(
        link,
        &[
            ("CLUSTER SETSLOT 1 STABLE TIMEOUT 100", "+OK"),
            (&importing, "+OK"),
            ("CLUSTER SETSLOT 1 STABLE TIMEOUT x", "-ERR timeout is not an integer or out of range"),
            ("CLUSTER SETSLOT 1 STABLE TIMEOUT -1", "-ERR timeout is negative"),
            ("CLUSTER SETSLOT 1 STABLE TIMEOUT", "-ERR Missing timeout value"),
            ("CLUSTER SETSLOT 1 NODE x TIMEOUT 100", "-ERR Unknown node x"),
            ("CLUSTER SETSLOT 1 FOO x TIMEOUT 100", wrong),
            ("CLUSTER SETSLOT 1 TIMEOUT 100", wrong),
            ("CLUSTER SETSLOT 1 STABLE 5 6", wrong),
        ],
    );
}

#[test]
fn newer_ways_to_move_slots_are_refused_with_the_reason() {
    let (mut server, link) = TestServer::alone(Role::Witness);
    let refused =
        |what| format!("-ERR '{what}' is not offered: this node is a standin witness and stores no keys");
    for (line, what) in [
        ("CLUSTER MIGRATION IMPORT 1 1", "cluster|migration"),
        ("CLUSTER MIGRATESLOTS SLOTSRANGE 1 1 NODE x", "cluster|migrateslots"),
        // What the nodes themselves say: Valkey 9 to the target, Redis 8 to the source.
        ("CLUSTER SYNCSLOTS ESTABLISH SOURCE x NAME y SLOTSRANGE 1 1", "cluster|syncslots"),
        ("AUTH \"internal connection\" secret", "slot migration"),
    ] {
        assert_eq!(server.ask(link, line), refused(what), "{line}");
    }
    server.expect(
        link,
        &[
            ("CLUSTER GETSLOTMIGRATIONS", "*0"),
            ("CLUSTER CANCELSLOTMIGRATIONS", "-ERR No migrations ongoing"),
        ],
    );
}

/// What Valkey 9.1 says at a master without keys that owns all slots.
#[test]
fn keys_of_slots_are_counted_as_valkey_does() {
    let (mut server, link) = TestServer::alone(Role::Witness);
    let [zero, one] = [0, 1].map(|slot| format!("*2¶:{slot}¶*2¶$9¶key-count¶:0"));
    let limit = "-ERR Limit has to lie in between 1 and 16384 (maximum number of slots).";
    let twice = "-ERR Multiple filters of the same type are disallowed.";
    let misused = "-ERR unknown subcommand or wrong number of arguments for 'SLOT-STATS'. Try CLUSTER HELP.";
    server.expect(
        link,
        &[
            ("CLUSTER SLOT-STATS SLOTSRANGE 0 1", &format!("*2¶{zero}¶{one}")),
            (
                "CLUSTER SLOT-STATS SLOTSRANGE 2 0",
                "-ERR Start slot number 2 is greater than end slot number 0",
            ),
            ("CLUSTER SLOT-STATS SLOTSRANGE 0 99999", "-ERR Invalid or out of range slot"),
            ("CLUSTER SLOT-STATS SLOTSRANGE 0 1 2", misused),
            ("CLUSTER SLOT-STATS FOO a b", misused),
            ("CLUSTER SLOT-STATS ORDERBY key-count LIMIT 1 ASC", &format!("*1¶{zero}")),
            ("CLUSTER SLOT-STATS ORDERBY key-count LIMIT 0", limit),
            ("CLUSTER SLOT-STATS ORDERBY key-count LIMIT x", limit),
            ("CLUSTER SLOT-STATS ORDERBY key-count LIMIT", SYNTAX),
            ("CLUSTER SLOT-STATS ORDERBY key-count FOO", SYNTAX),
            ("CLUSTER SLOT-STATS ORDERBY key-count ASC DESC", twice),
            ("CLUSTER SLOT-STATS ORDERBY key-count LIMIT 1 LIMIT 2", twice),
            ("CLUSTER SLOT-STATS ORDERBY cpu-usec", "-ERR Unrecognized sort metric for ORDERBY."),
        ],
    );
}

#[test]
fn a_node_without_keys_has_every_database() {
    let (mut server, link) = TestServer::alone(Role::Witness);
    server.expect(
        link,
        &[
            ("SELECT 0", "+OK"),
            ("SELECT 2147483647", "+OK"),
            ("SELECT -1", "-ERR DB index is out of range"),
            ("SELECT x", INTEGER),
        ],
    );
    assert!(server.ask(link, "CLIENT LIST").contains(" db=2147483647 "));
    assert_eq!(server.ask(link, "RESET"), "+RESET");
    assert!(server.ask(link, "CLIENT LIST").contains(" db=0 "));
    let (mut server, link) = TestServer::alone(Role::Register);
    server.expect(link, &[("SELECT 1", "-ERR SELECT is not allowed in cluster mode")]);
}

#[test]
fn a_witness_refuses_a_second_slot_before_it_is_open() {
    let mut server = TestServer::new(Role::Witness);
    server.other(0, 100);
    let (link, me) = (server.client(), server.node.id());
    let (import, take) = (format!("IMPORTING {OTHER}"), format!("NODE {me}"));
    for (slot, how, taken) in
        [(1, &import, true), (2, &import, false), (1, &take, true), (2, &import, false), (2, &take, false)]
    {
        assert_eq!(
            server.ask(link, &format!("CLUSTER SETSLOT {slot} {how}")) == "+OK",
            taken,
            "{slot} {how}"
        );
    }
    assert!(server.node.importing.is_empty());
}

#[test]
fn a_shard_channel_ends_when_its_slot_leaves() {
    let (mut server, link) = TestServer::alone(Role::Witness);
    server.ask(link, "SSUBSCRIBE 3560");
    server.other(0, 0);
    server.wait(Duration::from_secs(1));
    assert_eq!(server.told(link), "*3\r\n$12\r\nsunsubscribe\r\n$4\r\n3560\r\n:0\r\n");
}
