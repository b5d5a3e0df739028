//! The same stories with each server that users run. `.ci/servers FOLDER` gets those that Debian does not
//! have; `STANDIN_SERVERS` names the folder. The table in `docs/redis/reference.md` says what is tried here.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;

use standin_gossip::resp::Value;
use standin_testbed::{Error, test_has};

use super::client::{text, values};
use super::cluster::{Cluster, FULL_COVERAGE, NODE_TIMEOUT, able};
use super::documentation::follows_the_guide;
use super::tls::member_over_tls;
use super::witness_access::acls_apply;
use super::witness_slot::refuses_a_harmful_slot;
use super::witness_status::regains_its_vote;

/// What the manual calls each story, in its order, and what it says of servers without it.
const STORIES: &[(&str, &str, &str)] = &[
    (
        "joins_and_moves_slots",
        "joins with `--cluster add-node`; passes published messages on; `reshard` moves slots to it and back",
        "",
    ),
    ("follows_the_guide", "[the guide](witness.md) works as printed", "not tried"),
    ("refuses_a_harmful_slot", "refuses a slot that would do harm, and reports the settings", "not tried"),
    ("its_vote_decides", "its vote decides who replaces a dead master", ""),
    (
        "all_start_again",
        "all nodes restart after a power cut, even if a replica had migrated to it",
        "**no**",
    ),
    (
        "all_find_each_other_again",
        "the nodes find each other again, even if all of them come back with new addresses",
        "**no**",
    ),
    ("forgotten_nodes_stay_away", "`CLUSTER FORGET`: the node does not come back", "**no**"),
    ("names_are_known", "adopts the cluster's hostnames, users and version", "**no**"),
    ("acls_apply", "applies the masters' ACLs, and disconnects deleted users", "not tried"),
    (
        "regains_its_vote",
        "reports a closed bus port and a lost state file, and regains its vote",
        "not tried",
    ),
    ("commands_are_known", "redirects clients to the right node for every command", ""),
    ("client_addresses", "redirects clients to client-only addresses (`cluster-announce-client-ipv4`)", "–"),
    ("databases", "several databases (`cluster-databases`)", "–"),
    ("atomic_migration", "follows slots that real nodes move with `CLUSTER MIGRATESLOTS`", "–"),
    ("member_over_tls", "`tls-cluster yes`", "not tried"),
];

/// A module of tests for each server, and a table of them.
macro_rules! servers {
    ($($module:ident $program:literal $name:literal: $($story:ident)*;)*) => {
        $(mod $module {
            $(#[test]
            fn $story() {
                if let Some(cluster) = super::nodes_of($program) {
                    super::$story(cluster);
                }
            })*
        })*
        /// Each server's name, and the stories it is tried with.
        const SERVERS: &[(&str, &[&str])] = &[$(($name, &[$(stringify!($story)),*])),*];
    };
}

servers! {
    redis_7_0 "redis-server" "Redis 7.0":
        acls_apply regains_its_vote follows_the_guide refuses_a_harmful_slot
        joins_and_moves_slots its_vote_decides all_start_again all_find_each_other_again forgotten_nodes_stay_away names_are_known
        commands_are_known member_over_tls;
    redis_7_4 "redis-7.4" "Redis 7.4":
        joins_and_moves_slots its_vote_decides all_start_again all_find_each_other_again forgotten_nodes_stay_away
        names_are_known commands_are_known member_over_tls;
    valkey_8_1 "valkey-8.1" "Valkey 8.1":
        joins_and_moves_slots its_vote_decides all_start_again all_find_each_other_again forgotten_nodes_stay_away
        names_are_known commands_are_known client_addresses;
    valkey_9_1 "valkey-9.1" "Valkey 9.1":
        acls_apply regains_its_vote follows_the_guide refuses_a_harmful_slot
        joins_and_moves_slots its_vote_decides all_start_again all_find_each_other_again forgotten_nodes_stay_away
        names_are_known commands_are_known client_addresses databases atomic_migration;
}

/// A switch for nodes that run a server, if it is there.
fn nodes_of(program: &str) -> Option<Cluster> {
    if !able() {
        return None;
    }
    let path = if program == "redis-server" { program.into() } else { folder().join(program) };
    let found = program == "redis-server" || path.exists();
    let missing =
        || Error::new(format!("{} is missing: run .ci/servers {}", path.display(), folder().display()));
    test_has(if found { Ok(()) } else { Err(missing()) }).then(|| Cluster::of(program, path))
}

/// Where `.ci/run` has the servers put.
fn folder() -> PathBuf {
    let home = || Path::new(&std::env::var_os("HOME").unwrap_or_default()).join(".cache/standin/servers");
    std::env::var_os("STANDIN_SERVERS").map_or_else(home, PathBuf::from)
}

/// Adds a witness by the tool, and gives it the first slot of the second master.
fn joined(cluster: &mut Cluster, all: &mut Vec<usize>) -> usize {
    let witness = cluster.add_standin(all, &format!("data-nodes = \"10.0.0.0/24\"\n{FULL_COVERAGE}"));
    cluster.reshard(1, witness, 1);
    cluster.wait_checked(&[0, witness]);
    witness
}

fn joins_and_moves_slots(mut cluster: Cluster) {
    let mut all = cluster.masters(3);
    // The tool copies the cluster's functions to a node that it adds.
    let load = r##"FUNCTION LOAD "#!lua name=lib\nredis.register_function('f', function() return 1 end)""##;
    all.iter().for_each(|&at| assert_eq!(cluster.ask(at, load).as_deref(), Some("lib")));
    let witness = joined(&mut cluster, &mut all);
    // `3560` is in slot 0: real nodes move it, and the witness knows where to.
    cluster.tell(0, "SET 3560 value");
    cluster.reshard(0, 1, 2);
    let moved = format!("-MOVED 0 {}", cluster.address(1));
    cluster.wait("it follows", |it| it.ask(witness, "GET 3560").as_ref() == Some(&moved));
    assert_eq!(cluster.ask(1, "GET 3560").as_deref(), Some("value"));
    super::published_messages::exchange(&cluster, 0, witness);
    cluster.reshard(witness, 1, 1);
    cluster.wait_checked(&all);
    cluster.wait("three votes", |it| it.info(0, "cluster_size") == "3");
}

fn its_vote_decides(mut cluster: Cluster) {
    let mut all = cluster.masters_and_replicas(2);
    let witness = joined(&mut cluster, &mut all);
    cluster.kill(0);
    cluster.wait("its replica is promoted", |it| {
        [1, 2, 3, witness].iter().all(|&by| {
            it.is_ok(by) && it.seen(by, 2).is_some_and(|line| line.has("master") && line.count() == 8192)
        })
    });
    let voted = format!("votes for {}", &cluster.id(2)[..8]);
    assert!(cluster.log(witness).contains(&voted), "{}", cluster.log(witness));
    cluster.start(0);
    cluster.wait_seen("the old one follows", &all, 0, |line| line.is_replica_of(&cluster.id(2)));
}

/// Power is cut after a replica moved to the witness: every node starts again, as a member of the cluster.
fn all_start_again(mut cluster: Cluster) {
    let mut all = cluster.masters_and_replicas(2);
    let witness = joined(&mut cluster, &mut all);
    cluster.tell(3, &format!("CLUSTER REPLICATE {}", cluster.id(witness)));
    cluster.wait_seen("all know its master", &all, 3, |line| line.is_replica_of(&cluster.id(witness)));
    all.iter().for_each(|&at| cluster.kill(at));
    all.iter().for_each(|&at| cluster.start(at));
    cluster.wait_well(&all);
    cluster.wait_checked(&[0, witness]);
}

/// Every node with data comes back with a new address, which it tells the witness: the only one that it can still
/// reach. Then the witness moves.
fn all_find_each_other_again(mut cluster: Cluster) {
    let mut all = cluster.masters_and_replicas(2);
    let witness = joined(&mut cluster, &mut all);
    for moved in [&all[..witness], &[witness]] {
        moved.iter().for_each(|&at| cluster.kill(at));
        for &at in moved {
            cluster.move_away(at);
            cluster.spawn(at);
        }
        cluster.wait_well(&all);
    }
    cluster.wait_checked(&[0, witness]);
    // A server takes a new address from gossip only after the node timeout, so a replica may be promoted first.
    cluster.wait("each shard has one master, and the witness knows which", |it| {
        let is_master = |at, of| it.seen(at, of).map(|node| node.has("master"));
        (0..witness).all(|of| is_master(witness, of).is_some_and(|role| Some(role) == is_master(of, of)))
            && (0..2).all(|shard| is_master(witness, shard) != is_master(witness, shard + 2))
    });
}

/// One CLUSTER FORGET is enough since Redis 7.2, at a real node or at the witness; before, each node has to be
/// told.
fn forgotten_nodes_stay_away(mut cluster: Cluster) {
    let mut all = cluster.redises(5);
    cluster.create(&all[..3], 0);
    all[3..].iter().for_each(|&at| cluster.meet(at, 0));
    cluster.wait("they are in", |it| it.meshed(&all));
    let witness = joined(&mut cluster, &mut all);
    let each = cluster.ask(0, "CLUSTER MYSHARDID").is_none_or(|said| said.starts_with('-'));
    for (gone, at) in [(4, 0), (3, witness)] {
        let id = cluster.id(gone);
        cluster.kill(gone);
        all.retain(|&at| at != gone);
        let told = if each { &all[..] } else { &[at] };
        told.iter().for_each(|&at| cluster.tell(at, &format!("CLUSTER FORGET {id}")));
        cluster.wait("all have forgotten it", |it| it.meshed(&all));
    }
    sleep(NODE_TIMEOUT * 2);
    assert!(
        all.iter().all(|&at| cluster.nodes(at).len() <= all.len()),
        "a forgotten node is back\n{}",
        cluster.told()
    );
    cluster.wait("the others are linked", |it| it.meshed(&all));
}

fn names_are_known(mut cluster: Cluster) {
    let mut all = cluster.masters(3);
    let witness = joined(&mut cluster, &mut all);
    cluster.tell(1, "CONFIG SET cluster-announce-hostname one.example.org");
    cluster.wait("its name is known", |it| {
        let nodes = it.ask(witness, "CLUSTER NODES").unwrap_or_default();
        nodes.contains(&format!("{}@16379,one.example.org", it.address(1)))
    });
    cluster.wait("the witness has one that clients reach", |it| {
        it.ask(1, "CLUSTER NODES").unwrap_or_default().contains(&format!("@16379,{}", it.ip(witness)))
    });
    // What the bus does not tell: users, and the version.
    (0..3).for_each(|at| cluster.tell(at, "ACL SETUSER app on >one >two +@all"));
    let ask = |at, login: &str| cluster.cli(&format!("-h {} {login} INFO server", cluster.ip(at))).out;
    let version = |info: String| info.lines().find(|it| it.starts_with("redis_version")).map(str::to_owned);
    cluster.tell(witness, "CONFIG SET requirepass own");
    assert_eq!(version(ask(witness, "--user app --pass two")), version(ask(0, "")));
    assert_eq!(version(ask(witness, "--user app --pass three")), None);
}

/// Valkey can send clients elsewhere than other nodes. The witness knows it of a dead node too, after a restart.
fn client_addresses(mut cluster: Cluster) {
    let mut all = cluster.masters(3);
    let witness = joined(&mut cluster, &mut all);
    cluster.tell(0, "CONFIG SET cluster-announce-client-ipv4 192.0.2.1");
    let moved = "-MOVED 0 192.0.2.1:6379";
    cluster.wait("it is known", |it| it.ask(witness, "GET 3560").as_deref() == Some(moved));
    cluster.kill(0);
    cluster.stop(witness);
    cluster.start(witness);
    let nodes = cluster.ask(witness, "CLUSTER NODES").unwrap_or_default();
    assert!(nodes.contains(" 192.0.2.1:6379@16379 master"), "{nodes}");
}

/// Valkey 9 can have several databases in a cluster.
fn databases(mut cluster: Cluster) {
    let mut all: Vec<usize> =
        (0..3).map(|_| cluster.redis_with(|conf| format!("{conf}cluster-databases 16\n"))).collect();
    cluster.create(&all, 0);
    let witness = joined(&mut cluster, &mut all);
    let set = cluster.cli(&format!("-c -n 5 -h {} SET 3560 value", cluster.ip(witness)));
    assert_eq!(set.out, "OK\n", "{set:?}");
    assert_eq!(cluster.cli(&format!("-n 5 -h {} GET 3560", cluster.ip(0))).out, "value\n");
    assert_eq!(cluster.cli(&format!("-h {} GET 3560", cluster.ip(0))).out, "\n");

    let second = cluster.add_standin(&mut all, FULL_COVERAGE);
    let reply =
        cluster.cli(&format!("-h {} CLUSTER SETSLOT 0 IMPORTING {}", cluster.ip(second), cluster.id(0)));
    assert!(reply.out.contains("it has keys"), "{reply:?}");
}

/// Slots that Valkey 9 moves whole: the witness learns of it, and takes none.
fn atomic_migration(mut cluster: Cluster) {
    let mut all = cluster.masters(3);
    let witness = joined(&mut cluster, &mut all);
    cluster.tell(0, "SET 3560 value");
    cluster.tell(0, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 0 9 NODE {}", cluster.id(1)));
    let moved = format!("-MOVED 0 {}", cluster.address(1));
    cluster.wait("it follows", |it| it.ask(witness, "GET 3560").as_ref() == Some(&moved));
    cluster.tell(0, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 10 10 NODE {}", cluster.id(witness)));
    cluster.wait("refused", |it| {
        let said = it.ask(0, "CLUSTER GETSLOTMIGRATIONS").unwrap_or_default();
        said.contains("failed") && it.log(0).contains("stores no keys")
    });
    cluster.wait_checked(&all);
    assert_eq!(cluster.seen(witness, witness).map(|line| line.count()), Some(1));
}

/// A command as COMMAND tells it.
#[derive(Debug)]
struct CommandInfo {
    /// How many words it takes; negative: at least so many.
    words: i64,
    flags: Vec<String>,
    /// Where its first key stands, its last, and how far apart they are.
    keys: [i64; 3],
}

fn commands(cluster: &Cluster, at: usize) -> BTreeMap<String, CommandInfo> {
    let text = |value: &Value| text(value).to_ascii_lowercase();
    let told = |row: &Value| {
        let Value::Array(row) = row else { panic!("{row:?}") };
        let [name, Value::Integer(words), Value::Array(flags), rest @ ..] = &row[..] else {
            panic!("{row:?}")
        };
        let [Value::Integer(first), Value::Integer(last), Value::Integer(step), ..] = rest else {
            panic!("{row:?}")
        };
        let flags = flags.iter().map(text).collect();
        (text(name), CommandInfo { words: *words, flags, keys: [*first, *last, *step] })
    };
    let said = values(&cluster.address(at), &["COMMAND"]);
    let Some([Value::Array(rows)]) = said.as_deref() else { panic!("no commands") };
    rows.iter().map(told).collect()
}

/// Commands about the server itself that are not offered: a client has no use for another's.
const NOT_OFFERED: [&str; 5] = ["debug", "lolwut", "monitor", "pfselftest", "shutdown"];

fn commands_are_known(mut cluster: Cluster) {
    let (real, witness) = (cluster.redis(), cluster.standin(""));
    let (mut theirs, ours) = (commands(&cluster, real), commands(&cluster, witness));
    theirs.retain(|name, told| {
        let same = ours.get(name).is_some_and(|our| {
            // Some take more options in later versions, which an older one need not refuse here.
            let takes = our.words == told.words || our.words < 0 && -our.words <= told.words.abs();
            takes && our.keys == told.keys
        });
        !same && !NOT_OFFERED.contains(&name.as_str())
    });
    if std::env::var_os("STANDIN_RECORD").is_some() {
        record(&theirs);
    }
    assert!(theirs.is_empty(), "{NEWER_COMMANDS} lacks these, or has them otherwise:\n{theirs:#?}");
}

const NEWER_COMMANDS: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../core/gossip/src/commands/newer_commands.rs");

/// Adds commands to the table of those that are done elsewhere.
fn record(commands: &BTreeMap<String, CommandInfo>) {
    let text = fs::read_to_string(NEWER_COMMANDS).expect("the table");
    let (head, rows) = text.split_once("= &[\n").expect("a list");
    let mut rows: Vec<String> = rows.lines().filter(|line| *line != "];").map(Into::into).collect();
    for (name, CommandInfo { words, flags, keys }) in commands {
        let has = |flag: &str| flags.iter().any(|it| it == flag);
        // Where the keys are, and what an operator's command does at another node, is for a person to
        // find out.
        if has("movablekeys") || has("admin") || rows.iter().any(|row| row.contains(&format!("(\"{name}\",")))
        {
            continue;
        }
        let kind = if has("write") { "W" } else { "R" };
        let fast = if has("fast") { ".union(F)" } else { "" };
        rows.push(match keys {
            [0, ..] => format!("    any(\"{name}\", {words}, {kind}{fast}),"),
            [1, 1, _] => format!("    far(\"{name}\", {words}, {kind}{fast}, ONE),"),
            [first, last, step] => {
                format!(
                    "    far(\"{name}\", {words}, {kind}{fast}, KeyPositions::At({first}, {last}, {step})),"
                )
            }
        });
    }
    rows.sort_by_key(|row| row.split('"').nth(1).map(str::to_owned));
    fs::write(NEWER_COMMANDS, format!("{head}= &[\n{}\n];\n", rows.join("\n"))).expect("it is ours");
}

/// The table of the manual, as it has to be.
fn table() -> String {
    let names = SERVERS.iter().map(|(name, _)| *name);
    let mut table = format!("| | {} |\n|---|", names.collect::<Vec<_>>().join(" | "));
    SERVERS.iter().for_each(|_| table.push_str("---|"));
    for (story, text, without) in STORIES {
        let tried = SERVERS.iter().map(|(_, stories)| if stories.contains(story) { "yes" } else { without });
        let _ = write!(table, "\n| {text} | {} |", tried.collect::<Vec<_>>().join(" | "));
    }
    table
}

#[test]
fn manual_lists_the_server_versions_tested() {
    let manual = include_str!("../../../docs/redis/reference.md");
    assert!(manual.contains(&table()), "docs/redis/reference.md needs this table:\n{}", table());
}
