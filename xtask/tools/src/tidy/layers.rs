//! Which module may name which inside `node` or a crate of `core`: paths through `crate::` and `super::` against a table.
//! The manifests decide which crate may use which.
//!
//! Comments and strings do not count; test modules do. A module that the table does not know
//! is a finding too: a new module gets its row when it is made.

use super::rust_tokens::{Token, code, tokens};
use super::{Finding, Repo};

const CHECK: &str = "layers";

/// A module, named with its crate's directory, and what it may use besides itself.
struct Row {
    /// `ctdb::wire`; `ctdb::*` is any module of that folder without a row of its own.
    module: &'static str,
    may: &'static [&'static [&'static str]],
}

/// What the parts of the CTDB machine share; they meet nowhere else but in `machine`.
const SHARED: &[&str] = &[
    "ctdb::state",
    "ctdb::context",
    "ctdb::config",
    "ctdb::plant",
    "ctdb::notice",
    "ctdb::types",
    "ctdb::wire",
    "ctdb::files",
    "ctdb::tunables",
    "ctdb::pending_requests",
    "ctdb::jobs",
];

/// What the parts of the gossip machine share; they meet nowhere else but in `machine` and
/// `commands`.
const WORDS: &[&str] = &[
    "gossip::table",
    "gossip::config",
    "gossip::data_nodes",
    "gossip::plant",
    "gossip::notice",
    "gossip::types",
    "gossip::slots",
    "gossip::wire",
    "gossip::resp",
    "gossip::nodes_conf",
    "gossip::password",
];

/// What all parts of the cluster machine may use.
const CLUSTER_SHARED: &[&str] = &[
    "cluster::api",
    "cluster::changes",
    "cluster::context",
    "cluster::host_facts",
    "cluster::settings",
    "cluster::stored",
    "cluster::testing",
];

/// The lowest layers of `node`.
const HOST: &[&str] =
    &["node::VERSION", "node::clock", "node::os", "node::net", "node::runtime", "node::reference_pages"];

/// What the daemon and the command share besides.
const BOTH_PROGRAMS: &[&str] =
    &["node::config", "node::state_files", "node::checks", "node::control", "node::recorder", "node::report"];
const MODES: &[&str] = &["node::daemon::cluster", "node::daemon::ctdb", "node::daemon::redis"];

/// The layers, lowest first.
const TABLE: &[Row] = &[
    Row { module: "base::rng", may: &[&["base::time"]] },
    Row { module: "base::machine", may: &[&["base::time"]] },
    Row { module: "base::kinds", may: &[&["base::machine"]] },
    Row { module: "base::host", may: &[&["base::time", "base::machine"]] },
    Row { module: "base::address_syntax", may: &[&["base::text"]] },
    Row { module: "base::timers", may: &[&["base::machine", "base::time"]] },
    Row { module: "base::text", may: &[&["base::time"]] },
    Row { module: "base::fencing", may: &[&["base::time"]] },
    Row { module: "base::defence", may: &[&["base::time", "base::host", "base::address_map"]] },
    Row { module: "base::private", may: &[&["base::reader"]] },
    Row { module: "base::failure", may: &[&["base::private", "base::reader"]] },
    Row { module: "base::*", may: &[] },
    Row { module: "leases", may: &[] },
    Row { module: "cluster::api", may: &[] },
    // The context names the machine, whose outbox it is.
    Row { module: "cluster::context", may: &[&["cluster::api", "cluster::Cluster"]] },
    Row { module: "cluster::testing", may: &[&["cluster::api", "cluster::context", "cluster::Cluster"]] },
    Row { module: "cluster::settings", may: &[&["cluster::api"]] },
    Row { module: "cluster::host_facts", may: &[&["cluster::api", "cluster::changes", "cluster::context"]] },
    Row { module: "cluster::transport", may: &[CLUSTER_SHARED, &["cluster::PEER_PORT"]] },
    Row { module: "cluster::quorum", may: &[CLUSTER_SHARED, &["cluster::transport"]] },
    Row { module: "cluster::health", may: &[CLUSTER_SHARED, &["cluster::transport"]] },
    Row { module: "cluster::shutdown", may: &[CLUSTER_SHARED, &["cluster::transport", "cluster::quorum"]] },
    Row { module: "cluster::reachability", may: &[CLUSTER_SHARED, &["cluster::transport"]] },
    Row {
        module: "cluster::addresses",
        may: &[
            CLUSTER_SHARED,
            &[
                "cluster::reachability::family",
                "cluster::reachability::gateway",
                "cluster::reachability::own_addresses",
                "cluster::reachability::verdict",
            ],
            &["cluster::transport", "cluster::quorum", "cluster::health", "cluster::shutdown"],
        ],
    },
    Row {
        module: "cluster::reachability::withholding",
        may: &[CLUSTER_SHARED, &["cluster::transport", "cluster::addresses"]],
    },
    Row {
        module: "cluster::beacons",
        may: &[
            CLUSTER_SHARED,
            &["cluster::transport", "cluster::quorum", "cluster::reachability", "cluster::addresses"],
            &["cluster::health"],
        ],
    },
    Row { module: "cluster::hooks", may: &[CLUSTER_SHARED, &["cluster::addresses", "cluster::health"]] },
    Row {
        module: "cluster::clients",
        may: &[CLUSTER_SHARED, &["cluster::transport", "cluster::quorum", "cluster::addresses"]],
    },
    Row {
        module: "cluster::maintenance",
        may: &[
            CLUSTER_SHARED,
            &["cluster::transport", "cluster::quorum", "cluster::shutdown", "cluster::addresses"],
        ],
    },
    Row {
        module: "cluster::placement",
        may: &[
            CLUSTER_SHARED,
            &["cluster::reachability::verdict", "cluster::reachability::withholding"],
            &[
                "cluster::transport",
                "cluster::quorum",
                "cluster::health",
                "cluster::shutdown",
                "cluster::addresses",
                "cluster::beacons",
                "cluster::maintenance",
            ],
        ],
    },
    Row {
        module: "cluster::report",
        may: &[
            CLUSTER_SHARED,
            &["cluster::reachability::withholding"],
            &[
                "cluster::transport",
                "cluster::quorum",
                "cluster::health",
                "cluster::addresses",
                "cluster::beacons",
                "cluster::hooks",
                "cluster::maintenance",
                "cluster::placement",
            ],
        ],
    },
    Row {
        module: "cluster::history",
        may: &[
            CLUSTER_SHARED,
            &["cluster::reachability::verdict"],
            &["cluster::transport", "cluster::quorum", "cluster::addresses", "cluster::report"],
        ],
    },
    Row {
        module: "cluster::commands",
        may: &[
            CLUSTER_SHARED,
            &["cluster::reachability::withholding"],
            &[
                "cluster::transport",
                "cluster::quorum",
                "cluster::health",
                "cluster::addresses",
                "cluster::report",
            ],
        ],
    },
    // It only reports, so no row but that of `node` may name it.
    Row {
        module: "cluster::router_watch",
        may: &[CLUSTER_SHARED, &["cluster::transport", "cluster::addresses"]],
    },
    Row { module: "cluster::verdict", may: &[CLUSTER_SHARED] },
    Row {
        module: "cluster::node",
        may: &[
            CLUSTER_SHARED,
            &[
                "cluster::transport",
                "cluster::quorum",
                "cluster::health",
                "cluster::shutdown",
                "cluster::addresses",
                "cluster::beacons",
                "cluster::hooks",
                "cluster::clients",
                "cluster::maintenance",
                "cluster::placement",
                "cluster::report",
                "cluster::history",
                "cluster::commands",
                "cluster::router_watch",
                "cluster::verdict",
                "cluster::Cluster",
            ],
        ],
    },
    Row {
        module: "cluster::boot",
        may: &[
            CLUSTER_SHARED,
            &["cluster::transport", "cluster::node", "cluster::Cluster", "cluster::PEER_PORT"],
        ],
    },
    Row { module: "cluster::dead_service", may: &[&["cluster::api"]] },
    Row { module: "cluster::redaction", may: &[&["cluster::api", "cluster::transport"]] },
    Row { module: "cluster::wire_text", may: &[&["cluster::transport", "cluster::beacons"]] },
    Row { module: "cluster::fence_instructor", may: &[&["cluster::api", "cluster::Cluster"]] },
    Row {
        module: "cluster::tests",
        may: &[
            CLUSTER_SHARED,
            &[
                "cluster::transport",
                "cluster::beacons",
                "cluster::Cluster",
                "cluster::PEER_PORT",
                "cluster::PORT",
            ],
        ],
    },
    Row { module: "cluster::*", may: &[] },
    Row { module: "recording", may: &[] },
    Row { module: "ctdb-tools", may: &[] },
    Row { module: "ctdb-wire::statistics", may: &[&["ctdb-wire::types", "ctdb-wire::wire"]] },
    Row { module: "ctdb-wire::tunables", may: &[] },
    Row { module: "ctdb-wire::types", may: &[] },
    Row { module: "ctdb-wire::wire", may: &[&["ctdb-wire::types"]] },
    // The rooms of the machine, where the parts meet: they see the whole folder.
    Row { module: "ctdb::machine", may: &[&["ctdb"]] },
    // Pure arithmetic over what a leader has gathered.
    Row { module: "ctdb::ipalloc", may: &[&["ctdb::types"]] },
    // The file of tunables is read against their table.
    Row { module: "ctdb::files", may: &[&["ctdb::tunables"]] },
    // A job's beginning goes into the machine's outbox.
    Row { module: "ctdb::jobs", may: &[SHARED, &["ctdb::machine"]] },
    // The context names the machine, whose outbox it is.
    Row { module: "ctdb::context", may: &[SHARED, &["ctdb::machine"]] },
    // The tests of events read the machine's outbox.
    Row { module: "ctdb::events", may: &[SHARED, &["ctdb::machine"]] },
    // The record of moves looks at the machine from outside.
    Row { module: "ctdb::moves", may: &[SHARED, &["ctdb::machine"]] },
    // How an event ended is what the monitor counts.
    Row { module: "ctdb::monitor", may: &[SHARED, &["ctdb::events"]] },
    // Controls about databases are answered as any other.
    Row { module: "ctdb::database_stub", may: &[SHARED, &["ctdb::control_answers"]] },
    Row { module: "ctdb::simulated_databases", may: &[SHARED, &["ctdb::control_answers"]] },
    Row { module: "ctdb::*", may: &[SHARED] },
    Row { module: "gossip::machine", may: &[&["gossip"]] },
    Row { module: "gossip::commands", may: &[&["gossip"]] },
    Row { module: "gossip::types", may: &[] },
    Row { module: "gossip::slots", may: &[&["gossip::types"]] },
    Row { module: "gossip::wire", may: &[&["gossip::types", "gossip::slots"]] },
    Row { module: "gossip::resp", may: &[] },
    Row { module: "gossip::notice", may: &[WORDS] },
    Row { module: "gossip::nodes_conf", may: &[&["gossip::types", "gossip::slots"]] },
    // Names and streams are found by their hashes.
    Row { module: "gossip::table", may: &[WORDS, &["gossip::hash_index"]] },
    Row { module: "gossip::bus_links", may: &[WORDS, &["gossip::hash_index"]] },
    Row { module: "gossip::*", may: &[WORDS] },
    Row { module: "node::clock", may: &[] },
    // Only in tests.
    Row { module: "node::reference_pages", may: &[] },
    Row { module: "node::os", may: &[&["node::VERSION", "node::clock"]] },
    Row { module: "node::net", may: &[&["node::clock", "node::os"]] },
    Row { module: "node::config::words", may: &[] },
    Row { module: "node::config::toml_value", may: &[&["node::config::words"]] },
    Row {
        module: "node::runtime",
        may: &[
            &["node::VERSION", "node::clock", "node::os", "node::net", "node::reference_pages"],
            &["node::config::toml_value"],
        ],
    },
    Row { module: "node::config", may: &[HOST] },
    Row { module: "node::state_files", may: &[HOST, &["node::config"]] },
    Row { module: "node::checks", may: &[HOST, &["node::config"]] },
    Row { module: "node::control", may: &[HOST] },
    Row { module: "node::recorder", may: &[HOST, &["node::config"]] },
    Row { module: "node::report", may: &[HOST, &["node::config"]] },
    Row { module: "node::daemon::cluster", may: &[HOST, BOTH_PROGRAMS] },
    Row { module: "node::daemon::ctdb", may: &[HOST, &["node::config", "node::state_files"]] },
    Row { module: "node::daemon::redis", may: &[HOST, &["node::config"]] },
    // The two programs never name each other.
    Row { module: "node::daemon", may: &[HOST, BOTH_PROGRAMS] },
    Row { module: "node::command", may: &[HOST, BOTH_PROGRAMS] },
    Row { module: "node::bin", may: &[] },
    // A test of every mode's log events.
    Row { module: "node::os::log::surface", may: &[HOST, BOTH_PROGRAMS, MODES] },
];

pub(super) fn check(repo: &Repo, found: &mut Vec<Finding>) {
    for (file, text) in repo.below(ROOT, ".rs").chain(repo.below("node/src/", ".rs")) {
        let module = module_of(file);
        if module.len() < 2 {
            continue; // lib.rs: the map names everything
        }
        let Some((me, may)) = reach(&module) else {
            let what = format!(
                "`{}` has no row in the table of xtask/tools/src/tidy/layers.rs",
                module[..2].join("::")
            );
            found.push(Finding { file: file.into(), line: 0, check: CHECK, what });
            continue;
        };
        for Use { path, line } in uses(&tokens(&code(text)), &module) {
            if within(&path, &me) || may.iter().any(|other| within(&path, other)) {
                continue;
            }
            let may = if may.is_empty() { "nothing".into() } else { may.join(", ") };
            let what =
                format!("`crate::{}` is out of reach: `{me}` may use itself and {may}", path[1..].join("::"));
            found.push(Finding { file: file.into(), line, check: CHECK, what });
        }
    }
}

const ROOT: &str = "core/";

/// `core/gossip/src/wire/mod.rs` is `gossip::wire`. A file outside the sources of an inner crate is no module.
fn module_of(file: &str) -> Vec<&str> {
    let inside = file.trim_start_matches(ROOT).trim_end_matches(".rs");
    let Some((package, path)) = inside.split_once("/src/") else { return Vec::new() };
    let mut module: Vec<&str> = [package].into_iter().chain(path.split('/')).collect();
    if matches!(module.last(), Some(&"mod" | &"lib")) {
        module.pop();
    }
    module
}

/// What a module counts as, and what that may use.
fn reach(module: &[&str]) -> Option<(String, Vec<&'static str>)> {
    let row = |name: &str| TABLE.iter().find(|row| row.module == name).map(|row| row.may.concat());
    (1..=module.len()).rev().find_map(|depth| {
        let name = module[..depth].join("::");
        let may = row(&name).or_else(|| row(&format!("{}::*", module[..depth - 1].join("::"))))?;
        Some((name, may))
    })
}

fn within(path: &[String], module: &str) -> bool {
    let mut path = path.iter();
    module.split("::").all(|name| path.next().is_some_and(|step| step == name))
}

/// A path from the crate's root, and where it is written.
struct Use {
    path: Vec<String>,
    line: usize,
}

/// Every path that starts at `crate::` or `super::`, in `use` lines and in expressions.
fn uses(tokens: &[Token<'_>], module: &[&str]) -> Vec<Use> {
    let mut found = Vec::new();
    // Modules written in place: one entry a brace, named if a module opened it.
    let mut braces: Vec<Option<&str>> = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        let before = |back: usize| at.checked_sub(back).map_or("", |index| tokens[index].text);
        match token.text {
            "{" => braces.push((before(2) == "mod").then_some(before(1))),
            "}" => drop(braces.pop()),
            _ => {}
        }
        let starts = before(1) != "::" && tokens.get(at + 1).is_some_and(|next| next.text == "::");
        let visibility = before(1) == "in" && before(2) == "(" && before(3) == "pub";
        if !starts || visibility || !matches!(token.text, "crate" | "super") {
            continue;
        }
        let inline = braces.iter().flatten();
        let here: Vec<String> = match token.text {
            "crate" => vec![module[0].into()],
            _ => module.iter().chain(inline).map(|&name| name.into()).collect(),
        };
        let mut next = if token.text == "crate" { at + 2 } else { at };
        let mut paths = Vec::new();
        tree(tokens, &mut next, here, &mut paths);
        found.extend(paths.into_iter().map(|path| Use { path, line: token.line }));
    }
    found
}

/// Reads one path or a group of them from `at`, and leaves `at` behind it.
fn tree(tokens: &[Token<'_>], at: &mut usize, mut path: Vec<String>, found: &mut Vec<Vec<String>>) {
    let text = |at: usize| tokens.get(at).map_or("", |token| token.text);
    loop {
        match text(*at) {
            "{" => {
                *at += 1;
                while !matches!(text(*at), "}" | "") {
                    tree(tokens, at, path.clone(), found);
                    while !matches!(text(*at), "," | "}" | "") {
                        *at += 1; // `as name`
                    }
                    if text(*at) == "," {
                        *at += 1;
                    }
                }
                *at += 1;
                return;
            }
            "super" => path.truncate(path.len().max(2) - 1),
            "self" => {}
            step if step == "*" || step.starts_with(super::rust_tokens::in_word) => path.push(step.into()),
            _ => break, // `::<` and the like: the path ends before it
        }
        *at += 1;
        if text(*at) != "::" {
            break;
        }
        *at += 1;
    }
    found.push(path);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::said;

    /// The paths of a file that are out of its reach.
    fn refused(file: &str, text: &str) -> Vec<String> {
        let said = said(check, &[(file, text)]);
        said.iter().filter_map(|line| Some(line.split('`').nth(1)?.to_string())).collect()
    }

    #[test]
    fn a_finding_names_the_line_the_use_and_what_is_allowed() {
        let said = said(check, &[("core/base/src/rng.rs", "//! Streams.\n\nuse crate::host::Job;\n")]);
        let line = "core/base/src/rng.rs:3: layers: `crate::host::Job` is out of reach: `base::rng` may use itself and base::time";
        assert_eq!(said, [line]);
    }

    #[test]
    fn arrows_point_up_the_page_only() {
        assert_eq!(
            refused("core/base/src/time.rs", "use crate::machine::Deadline;"),
            ["crate::machine::Deadline"]
        );
        assert_eq!(refused("core/base/src/machine.rs", "use crate::time::Instant;"), [""; 0]);
        assert_eq!(
            refused("core/base/src/bytes/reader.rs", "use crate::bytes::Short; use super::Short;"),
            [""; 0]
        );
        assert_eq!(refused("core/base/src/bytes/reader.rs", "use crate::text::Span;"), ["crate::text::Span"]);
    }

    #[test]
    fn parts_meet_in_the_state_and_not_each_other() {
        let part = "core/ctdb/src/keepalive.rs";
        assert_eq!(refused(part, "use crate::{state::State, context::Cx, wire};"), [""; 0]);
        assert_eq!(refused(part, "use crate::node_links::Link;"), ["crate::node_links::Link"]);
        assert_eq!(refused(part, "use super::node_links::Link;"), ["crate::node_links::Link"]);
        assert_eq!(refused(part, "use crate::Ctdb;"), ["crate::Ctdb"]);
        assert_eq!(refused("core/ctdb/src/lib.rs", "use crate::node_links::Link;"), [""; 0]);
    }

    #[test]
    fn the_gossip_machines_parts_share_types_only() {
        let text = "use super::{slots::SlotSet, wire::Packet, table::Table};";
        assert_eq!(refused("core/gossip/src/bus_links.rs", text), [""; 0]);
        assert_eq!(
            refused("core/gossip/src/bus_links.rs", "use super::votes::Vote;"),
            ["crate::votes::Vote"]
        );
        assert_eq!(refused("core/gossip/src/commands/meet.rs", "use crate::votes::Vote;"), [""; 0]);
        assert_eq!(refused("core/gossip/src/wire/packet.rs", "use crate::slots::Bitmap;"), [""; 0]);
        assert_eq!(refused("core/gossip/src/wire/packet.rs", "use crate::resp::Out;").len(), 1);
    }

    #[test]
    fn a_part_in_a_folder_sees_its_own_folder() {
        let file = "core/ctdb/src/leader/election.rs";
        assert_eq!(refused(file, "use crate::leader::lease; use super::survey;"), [""; 0]);
        assert_eq!(refused(file, "use super::super::node_links;"), ["crate::node_links"]);
    }

    #[test]
    fn files_and_codecs_know_less_than_parts() {
        assert_eq!(refused("core/ctdb-wire/src/wire/header.rs", "use crate::types::Pnn;"), [""; 0]);
        assert_eq!(refused("core/ctdb-wire/src/wire/header.rs", "use crate::state::State;").len(), 1);
        assert_eq!(refused("core/ctdb/src/files/nodes.rs", "use standin_base::text::Span;"), [""; 0]);
        assert_eq!(refused("core/ctdb/src/files/tunables.rs", "use crate::tunables::TABLE;"), [""; 0]);
        assert_eq!(refused("core/ctdb-wire/src/tunables.rs", "use crate::files::nodes;").len(), 1);
        assert_eq!(refused("core/ctdb/src/files/nodes.rs", "use crate::types::Pnn;").len(), 1);
    }

    #[test]
    fn groups_expressions_and_globs_are_read() {
        let text = "use crate::{time::{self, Instant as I}, host::*};\nfn a() { crate::machine::b::<u8>() }";
        assert_eq!(refused("core/base/src/rng.rs", text), ["crate::host::*", "crate::machine::b"]);
    }

    #[test]
    fn comments_strings_and_visibility_are_no_uses() {
        let text = "// use crate::host;\nconst A: &str = \"crate::host\";\npub(in crate::ctdb) struct A;";
        assert_eq!(refused("core/base/src/rng.rs", text), [""; 0]);
    }

    #[test]
    fn a_test_module_sees_the_file_around_it() {
        let file = "core/ctdb/src/links.rs";
        assert_eq!(refused(file, "mod tests {\n use super::*;\n use super::super::keepalive;\n}").len(), 1);
        assert_eq!(refused(file, "fn a() {}\nuse super::*;"), ["crate::*"]);
    }

    #[test]
    fn the_daemons_modes_are_strangers_and_its_layers_point_down() {
        let start = "node/src/daemon/cluster/start.rs";
        assert_eq!(refused(start, "use crate::{daemon::ctdb, net};"), ["crate::daemon::ctdb"]);
        assert_eq!(refused("node/src/config/file/mod.rs", "use crate::checks;"), ["crate::checks"]);
        assert_eq!(refused("node/src/runtime/mod.rs", "use crate::config::file;"), ["crate::config::file"]);
        assert_eq!(refused("node/src/os/log.rs", "use crate::{clock, runtime};"), ["crate::runtime"]);
    }

    #[test]
    fn the_daemon_and_the_command_never_import_each_other() {
        assert_eq!(refused("node/src/daemon/main.rs", "use crate::{command, report};"), ["crate::command"]);
        assert_eq!(refused("node/src/command/main.rs", "use crate::{daemon, report};"), ["crate::daemon"]);
    }

    #[test]
    fn what_both_programs_share_imports_neither() {
        for module in BOTH_PROGRAMS {
            let file = format!("{}/mod.rs", module.replace("::", "/src/"));
            assert_eq!(refused(&file, "use crate::{command, daemon};"), ["crate::command", "crate::daemon"]);
        }
    }

    #[test]
    fn the_rows_of_the_daemon_and_the_cluster_machine_allow_no_cycle() {
        let is_checked = |row: &Row| row.module.starts_with("node::") || row.module.starts_with("cluster::");
        for (index, row) in TABLE.iter().enumerate().filter(|(_, row)| is_checked(row)) {
            for later in &TABLE[index + 1..] {
                assert!(!row.may.concat().contains(&later.module), "{} uses {}", row.module, later.module);
            }
        }
    }

    #[test]
    fn a_module_without_a_layer_is_found() {
        let said = said(check, &[("core/odds/src/a.rs", "")]);
        assert_eq!(
            said,
            [
                "core/odds/src/a.rs: layers: `odds::a` has no row in the table of xtask/tools/src/tidy/layers.rs"
            ]
        );
    }
}
