//! Replays `ctdb_tool.txt`, a session with the stock `ctdb` tool that every release must reproduce.
//!
//! `N$ COMMAND` and `N! COMMAND` run a shell command on node N. `N? COMMAND` repeats it until its output is the expected one,
//! because nodes learn of a change one after the other.
//! The lines that follow are that output, and the exit status unless it is 0.

use std::time::Duration;

use standin_testbed::{Network, Options, Program, Testbed, comes_true, has_ctdb, test_has, usable};

use crate::common::bed::unique;

const RECORDED: &str = include_str!("ctdb_tool.txt");
const LIMIT: Duration = Duration::from_secs(30);

/// Three nodes, each preferred by one address, with a check that fails while `/run/sick` exists.
fn cluster(name: &str, daemon: &Program) -> Testbed {
    let mut bed = Testbed::up(&unique(name), &Options { public: 3, ..Options::new(3, daemon) }).unwrap();
    let nodes: Vec<String> = (0..3).map(|node| Network::Private.address(node)).collect();
    let mut file =
        format!("nodes = {nodes:?}\n[placement]\nreturn-home = true\nreturn-home-after = \"1s\"\n");
    for (node, address) in bed.addresses().iter().enumerate() {
        let prefer = [&nodes[node], &nodes[(node + 1) % 3]];
        file +=
            &format!("[[address]]\naddress = \"{address}/16\"\ninterface = \"eth1\"\nprefer = {prefer:?}\n");
    }
    file += "[[check]]\nname = \"sick\"\ncommand = \"test ! -e /run/sick\"\nevery = \"500ms\"\n";
    bed.go_by(&file).unwrap();
    bed.start_all().unwrap();
    bed
}

fn run(bed: &Testbed, node: usize, command: &str) -> String {
    let setup = "export CTDB_SOCKET=/run/standin/ctdbd.socket; exec 2>&1";
    let tool = "ctdb() { timeout 20 ctdb \"$@\"; }";
    let said = bed.shell(node, &format!("{setup}; {tool}; ({command}) || echo \"exit status $?\"")).unwrap();
    said.out
        .lines()
        .map(str::trim_end)
        .filter(|line| !line.is_empty())
        .map(|line| format!("{line}\n"))
        .collect()
}

/// A line's node, prompt and command.
fn command(line: &str) -> Option<(usize, char, &str)> {
    let (prompt, command) = line.split_once(' ')?;
    Some((prompt.strip_suffix(['$', '?', '!'])?.parse().ok()?, prompt.chars().last()?, command))
}

/// Asserts that a cluster of this daemon prints what was recorded.
pub(crate) fn replay(name: &str, daemon: &Program) {
    if !test_has(usable()) || !test_has(has_ctdb()) {
        return;
    }
    let bed = cluster(name, daemon);
    let mut lines = RECORDED.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).peekable();
    let mut differences = Vec::new();
    while let Some(line) = lines.next() {
        let (node, prompt, script) = command(line).expect("a command");
        let output = std::iter::from_fn(|| lines.next_if(|line| command(line).is_none()));
        let expected: String = output.map(|line| format!("{line}\n")).collect();
        if prompt == '?' {
            // One difference often causes more.
            let _ = comes_true(LIMIT / (1 + 5 * differences.len() as u32), || {
                run(&bed, node, script) == expected
            });
        }
        let printed = run(&bed, node, script);
        if printed != expected {
            differences.push(format!("{line}\n{printed}--- recorded:\n{expected}"));
        }
    }
    assert!(differences.is_empty(), "{} commands differ:\n\n{}", differences.len(), differences.join("\n"));
}
