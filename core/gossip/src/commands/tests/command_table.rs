//! The table of commands beside redis-server's own.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::super::super::config::Role;
use super::super::super::resp::{Replies, Value};
use super::super::newer_commands::LATER;
use super::TestServer;

/// What redis-server 7.0.15 said to COMMAND, a line each: name, arity, first key, last key, step,
/// `keyed` if it has key specifications, and of its flags those we tell.
const REDIS: &str = include_str!("redis-commands.txt");

/// Redis' keyless commands that are not answered here: they are about what this node does not have
/// (users of its own), or should not do for a client.
const LEFT_OUT: [&str; 10] = [
    "acl|genpass",
    "command|getkeysandflags",
    "debug",
    "lolwut",
    "module|load",
    "module|loadex",
    "module|unload",
    "monitor",
    "pfselftest",
    "shutdown",
];

/// `COMMAND`'s rows, those of families too, in the form of [`REDIS`].
fn told(rows: &[Value], all: &mut BTreeMap<String, String>) {
    for row in rows {
        let Value::Array(row) = row else { panic!("{row:?}") };
        let [Value::Bulk(name), Value::Integer(arity), Value::Array(flags), rest @ ..] = &row[..] else {
            panic!("{row:?}")
        };
        let [
            Value::Integer(first),
            Value::Integer(last),
            Value::Integer(step),
            _,
            _,
            _,
            Value::Array(within),
        ] = rest
        else {
            panic!("{row:?}")
        };
        let mut flags: Vec<&str> = flags
            .iter()
            .map(
                |flag| if let Value::Simple(flag) = flag { core::str::from_utf8(flag).unwrap() } else { "?" },
            )
            .collect();
        flags.sort_unstable();
        let name = String::from_utf8(name.clone()).unwrap();
        all.insert(name, format!("{arity} {first} {last} {step} {}", flags.join(" ")));
        told(within, all);
    }
}

#[test]
fn command_table_matches_redis_server() {
    let (mut server, link) = TestServer::new(Role::Witness).and_client();
    server.send(link, b"COMMAND\r\n");
    let mut replies = Replies::new();
    replies.feed(server.told(link).as_bytes());
    let Ok(Some(Value::Array(rows))) = replies.next() else { panic!("no array") };
    let mut ours = BTreeMap::new();
    told(&rows, &mut ours);
    let mut missing = BTreeSet::new();
    let mut wrong = Vec::new();
    for line in REDIS.lines() {
        let mut words = line.split(' ');
        let name = words.next().unwrap();
        let mut theirs: Vec<&str> = words.collect();
        let keyed = theirs.remove(4) == "keyed";
        theirs[4..].sort_unstable();
        let theirs = format!("{} {}", theirs[..4].join(" "), theirs[4..].join(" "));
        match ours.remove(name) {
            None if keyed => wrong.push(format!("{name} has keys and is missing")),
            None => _ = missing.insert(name),
            // Its answer comes later, which a transaction's cannot.
            Some(_) if name == "config|rewrite" => {}
            // They take an option more since 7.2.
            Some(_) if matches!(name, "zrank" | "zrevrank") => {}
            Some(ours) if ours != theirs => wrong.push(format!("{name}: redis {theirs}, ours {ours}")),
            Some(_) => {}
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert_eq!(missing, BTreeSet::from(LEFT_OUT));
    // Of later ones, beside the table of those that are done elsewhere.
    ours.retain(|name, _| !LATER.iter().any(|row| row.name == name));
    let later = [
        "client|capa",
        "client|import-source",
        "client|no-touch",
        "client|setinfo",
        "cluster|cancelslotmigrations",
        "cluster|flushslot",
        "cluster|getslotmigrations",
        "cluster|migrateslots",
        "cluster|migration",
        "cluster|myshardid",
        "cluster|slot-stats",
        "cluster|syncslots",
        "commandlog",
        "commandlog|get",
        "commandlog|help",
        "commandlog|len",
        "commandlog|reset",
        "script|show",
        "waitaof",
    ];
    assert_eq!(ours.into_keys().collect::<Vec<_>>(), later);
}
