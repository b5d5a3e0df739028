//! Files that are wrong: one line each that says where and what, before anything has begun.

use std::fs;

use nix::net::if_::if_nametoindex;
use standin_testbed::CommandOutput;
use standin_testbed::test_network::{in_namespace, ip};

use super::test_daemon::{TestDir, on_loopback};

/// What is wrong, how it is made so, and what is said about it. `BASE` is the base folder.
struct InvalidFile {
    what: &'static str,
    make: fn(&TestDir),
    said: &'static str,
}

const fn wrong(what: &'static str, make: fn(&TestDir), said: &'static str) -> InvalidFile {
    InvalidFile { what, make, said }
}

fn conf(dir: &TestDir, text: &str) {
    dir.write("ctdb.conf", text);
}

const WRONG: &[InvalidFile] = &[
    wrong(
        "a boolean",
        |dir| conf(dir, "[failover]\n  disabled = maybe\n"),
        "BASE/ctdb.conf:2:14: `maybe` is neither true nor false (expected ",
    ),
    wrong(
        "an address in ctdb.conf",
        |dir| conf(dir, "[cluster]\nnode address = 127.0.0.300\n"),
        "BASE/ctdb.conf:2:24: `300` in `127.0.0.300` is not part of an address (expected ",
    ),
    wrong(
        "a timeout",
        |dir| conf(dir, "[cluster]\nleader timeout = soon\n"),
        "BASE/ctdb.conf:2:18: `soon` is not a number (expected ",
    ),
    wrong(
        "a directory that is not there",
        |dir| conf(dir, "[database]\n\n state database directory = /nowhere/at/all\n"),
        "BASE/ctdb.conf:3:29: state database directory: /nowhere/at/all is not a directory (expected an existing one)",
    ),
    wrong(
        "a node address that is no node's",
        |dir| conf(dir, "[cluster]\nnode address = 127.0.0.9\n"),
        "BASE/ctdb.conf:2:16: 127.0.0.9 is not one of the nodes (expected an address of BASE/nodes)",
    ),
    wrong(
        "a node address that is not this host's",
        |dir| {
            conf(dir, "[cluster]\nnode address = 10.9.9.9\n");
            dir.write("nodes", "10.9.9.9\n");
        },
        "BASE/ctdb.conf:2:16: 10.9.9.9 cannot be listened on (expected an address of this host)",
    ),
    wrong(
        "an address in nodes",
        |dir| drop(dir.write("nodes", "127.0.0.1\n127.0.0.x\n")),
        "BASE/nodes:2:1: `127.0.0.x` is a name, not an address (expected ",
    ),
    wrong(
        "a node twice",
        |dir| drop(dir.write("nodes", "127.0.0.1\n127.0.0.2\n127.0.0.1\n")),
        "BASE/nodes:3:1: `127.0.0.1` is the node of line 1 already (expected an address of its own for each node)",
    ),
    wrong(
        "no nodes",
        |dir| fs::remove_file(dir.base().join("nodes")).unwrap(),
        "BASE/nodes: No such file or directory (os error 2) (expected a file with the address of each node on a line)",
    ),
    wrong(
        "none of the nodes is here",
        |dir| {
            conf(dir, "");
            dir.write("nodes", "10.9.9.1\n10.9.9.2\n");
        },
        "BASE/nodes: this host has none of the nodes' addresses (expected one on an interface)",
    ),
    wrong(
        "a mask",
        |dir| drop(dir.write("public_addresses", "192.168.100.1/33 lo\n")),
        "BASE/public_addresses:1:15: prefix length `33` is invalid for an IPv4 address (expected 0 to 32)",
    ),
    wrong(
        "a public address twice",
        |dir| drop(dir.write("public_addresses", "# ours\n10.1.1.1/24 lo\n10.1.1.1/24 lo\n")),
        "BASE/public_addresses:3:1: `10.1.1.1` stands in line 2 already (expected ",
    ),
    wrong(
        "public addresses that are a folder",
        |dir| {
            fs::remove_file(dir.base().join("public_addresses")).unwrap();
            fs::create_dir(dir.base().join("public_addresses")).unwrap();
        },
        "BASE/public_addresses: Is a directory (os error 21) (expected a file, or none)",
    ),
    wrong(
        "an interface that is not there",
        |dir| drop(dir.write("public_addresses", "10.1.1.1/24 lo\n 10.1.1.2/24  lo,eth77\n")),
        "BASE/public_addresses:2:18: no interface `eth77` (expected one of this host's)",
    ),
    wrong(
        "an interface by its other name",
        |dir| {
            if if_nametoindex("eth5").is_err() {
                ip("link add eth5 type veth peer name port5");
                ip("link property add dev eth5 altname enp7s0");
            }
            dir.write("public_addresses", "10.1.1.1/24 enp7s0\n");
        },
        "BASE/public_addresses:1:13: `enp7s0` is another name of `eth5` (expected `eth5`)",
    ),
    wrong(
        "a node's address among the public ones",
        |dir| {
            dir.write("nodes", "127.0.0.1\n127.0.0.2\n");
            dir.write("public_addresses", "10.1.1.1/24 lo\n127.0.0.2/8 lo\n");
        },
        "BASE/public_addresses:2:1: 127.0.0.2 is a node's own address (expected one that may move)",
    ),
    wrong(
        "a debug script that is not there",
        |dir| conf(dir, "[event]\ndebug script = missing.sh\n"),
        "BASE/ctdb.conf:2:16: debug script: BASE/missing.sh is not a program (expected an existing executable)",
    ),
    wrong(
        "a debug script that cannot be executed",
        |dir| conf(dir, "[database]\nlock debug script = nodes\n"),
        "BASE/ctdb.conf:2:21: lock debug script: BASE/nodes is not a program (expected an existing executable)",
    ),
    wrong(
        "a command for the nodes that fails",
        |dir| conf(dir, "[cluster]\nnodes list = !/bin/false please\n"),
        "!/bin/false please: exit status: 1 (expected a file with the address of each node on a line)",
    ),
    wrong(
        "a nodes file elsewhere that is not there",
        |dir| conf(dir, "[cluster]\nnodes list = /nowhere/nodes\n"),
        "/nowhere/nodes: No such file or directory (os error 2) (expected a file with the address of each node on a line)",
    ),
];

fn is_said(it: &InvalidFile, said: &CommandOutput, dir: &TestDir) {
    let wanted = format!("standind: {}", it.said.replace("BASE", &dir.base().display().to_string()));
    assert_eq!(said.status, 78, "{}: {}", it.what, said.err);
    assert!(said.err.starts_with(&wanted), "{}: wanted\n{wanted}\nand got\n{}", it.what, said.err);
    assert_eq!(said.err.lines().count(), 1, "{}: one line: {}", it.what, said.err);
    assert!(said.err.contains("(expected "), "{}", said.err);
}

#[test]
fn what_is_wrong_is_said_in_one_line_before_the_background() {
    in_namespace(|| {
        ip("link set lo up");
        for it in WRONG {
            for name in ["standind", "ctdbd"] {
                let mut dir = TestDir::new();
                // Interfaces are looked at where they matter.
                dir.test_mode = !it.said.contains("interface") && !it.said.contains("another name");
                (it.make)(&dir);
                let mut command = dir.command(dir.program(name));
                if name == "standind" {
                    command.arg("--foreground");
                }
                is_said(it, &command.output().unwrap().into(), &dir);
                assert!(!dir.base().join("run/ctdbd.pid").exists(), "{}: nothing is left", it.what);
            }
        }
    });
}

#[test]
fn a_version_that_is_none_and_a_base_that_is_none_are_said() {
    let dir = TestDir::new();
    let said = CommandOutput::from(dir.foreground().env("CTDB_TEST_SAMBA_VERSION", "4.17").output().unwrap());
    let wanted = "standind: CTDB_TEST_SAMBA_VERSION: `4.17` is not a version (expected a whole number, ";
    assert!(said.status == 78 && said.err.starts_with(wanted), "{said:?}");

    for (name, what) in [("nodes", "not a directory"), ("nowhere", "No such file or directory (os error 2)")]
    {
        let base = dir.base().join(name);
        let mut command = dir.command(dir.program("ctdbd"));
        let said = CommandOutput::from(command.arg("--base").arg(&base).output().unwrap());
        let expected = "expected the directory of ctdb.conf, nodes and public_addresses";
        let wanted = format!("standind: {}: {what} ({expected})\n", base.display());
        assert_eq!((said.status, said.err), (78, wanted));
    }
    assert!(!dir.base().join("nowhere").exists());
}

#[test]
fn all_that_is_wrong_is_said_in_one_go() {
    let dir = TestDir::new();
    conf(&dir, "[cluster]\nleader timeout = x\nnode address = y\n[failover]\ndisabled = z\n");
    dir.write("nodes", "a.b\n127.0.0.1 2\n");
    dir.write("public_addresses", "10.0.0.1 lo\n");
    let said = dir.refusal();
    assert_eq!(said.status, 78);
    let files: Vec<_> =
        said.err.lines().filter_map(|line| line.split(':').nth(1)?.rsplit('/').next()).collect();
    assert_eq!(
        files,
        ["ctdb.conf", "ctdb.conf", "ctdb.conf", "nodes", "nodes", "public_addresses"],
        "{}",
        said.err
    );
}

#[test]
fn a_log_that_cannot_be_opened_is_said_before_the_background() {
    on_loopback(TestDir::new, |dir| {
        conf(&dir, "[logging]\nlocation = file:/nowhere/log\n[cluster]\nnode address = 127.0.0.1\n");
        let said = dir.as_ctdbd();
        let wanted =
            "standind: /nowhere/log: No such file or directory (os error 2) (expected a file to log to)\n";
        assert_eq!((said.status, said.err.as_str()), (78, wanted));
    });
}

#[test]
fn nodes_are_listed_where_ctdb_conf_says() {
    on_loopback(TestDir::alone, |dir| {
        dir.write("nodes", "127.0.0.1\n127.0.0.3\n");
        let others = dir.write("others", "127.0.0.1\n127.0.0.2\n");
        for list in ["others", &format!("!/bin/cat {}", others.display())] {
            conf(&dir, &format!("[cluster]\nnodes list = {list}\nnode address = 127.0.0.1\n"));
            let _daemon = dir.start();
            let status = dir.tool("status").out;
            assert!(status.contains("127.0.0.2") && !status.contains("127.0.0.3"), "{list}: {status}");
        }
    });
}

#[test]
fn what_is_odd_is_logged_at_the_start_and_databases_are_refused() {
    on_loopback(TestDir::alone, |dir| {
        dir.write("nodes", "127.0.0.1\n127.0.0.2\n# room 3\n");
        dir.write("home_nodes", "192.168.100.1 1\n192.168.100.2 5\n");
        let _daemon = dir.start();
        let log = dir.log();
        for said in [
            "nodes:3:1: `# room 3` is not a comment but a deleted node",
            "home_nodes:2:15: there is no node 5 (expected an address and the number of its node, 0 to 2)",
        ] {
            assert!(log.contains(said), "{said}: {log}");
        }
        // A program learns it by the status.
        for line in ["attach state.tdb persistent", "pstore state.tdb key value", "pfetch state.tdb key"] {
            let said = dir.tool(line);
            assert!(said.status != 0, "{line}: {said:?}");
        }
    });
}
