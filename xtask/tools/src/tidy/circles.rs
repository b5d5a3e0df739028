//! The files of a machine call each other downward: no two may need each other.
//!
//! A machine is one type whose methods lie in many files, so paths do not show which file needs which.
//! Its calls do: `self.name(…)`, where one other file of the folder alone has a `fn name`.

use std::collections::{BTreeMap, VecDeque};

use super::rust_tokens::{Token, code, tokens};
use super::{Finding, Repo};

const CHECK: &str = "circles";
const MACHINES: &[&str] = &[
    "core/cluster/src/addresses/",
    "core/cluster/src/clients/",
    "core/cluster/src/commands/",
    "core/cluster/src/health/",
    "core/cluster/src/history/",
    "core/cluster/src/maintenance/",
    "core/cluster/src/node/",
    "core/cluster/src/placement/",
    "core/cluster/src/quorum/",
    "core/cluster/src/report/",
    "core/cluster/src/transport/",
    "core/ctdb/src/machine/",
    "core/gossip/src/machine/",
];

/// A call from one file into another.
struct Call<'a> {
    to: &'a str,
    name: &'a str,
    line: usize,
}

/// The calls out of each file.
type Calls<'a> = BTreeMap<&'a str, Vec<Call<'a>>>;

pub(super) fn check(repo: &Repo, found: &mut Vec<Finding>) {
    for machine in MACHINES {
        let sources: Vec<(&str, String)> = repo
            .below(machine, ".rs")
            .filter(|(file, _)| !file.ends_with("tests.rs"))
            .map(|(file, text)| (file, code(text.split("#[cfg(test)]\nmod ").next().unwrap_or(text))))
            .collect();
        let calls = calls(&sources);
        for (&from, call) in calls.iter().flat_map(|(from, calls)| calls.iter().map(move |call| (from, call)))
        {
            let Some(back) = way(&calls, call.to, from) else { continue };
            let what = format!("`{}` is in {}, which calls back: {back}", call.name, base(call.to));
            found.push(Finding { file: from.into(), line: call.line, check: CHECK, what });
        }
    }
}

fn calls<'a>(sources: &'a [(&'a str, String)]) -> Calls<'a> {
    let files: Vec<(&str, Vec<Token<'_>>)> =
        sources.iter().map(|(file, code)| (*file, tokens(code))).collect();
    // A name that several files define names none of them.
    let mut homes: BTreeMap<&str, Option<&str>> = BTreeMap::new();
    for (file, tokens) in &files {
        for pair in tokens.windows(2).filter(|pair| pair[0].text == "fn") {
            let home = homes.entry(pair[1].text).or_insert(Some(file));
            *home = home.filter(|home| home == file);
        }
    }
    let mut calls = Calls::new();
    for (file, tokens) in &files {
        for four in tokens.windows(4) {
            let [own, dot, name, open] = four else { continue };
            let to = homes.get(name.text).copied().flatten();
            if let ("self", ".", "(", Some(to)) = (own.text, dot.text, open.text, to)
                && to != *file
            {
                calls.entry(file).or_default().push(Call { to, name: name.text, line: name.line });
            }
        }
    }
    calls
}

/// The shortest way of calls from one file to another: `b.rs calls c of d.rs`.
fn way(calls: &Calls<'_>, from: &str, to: &str) -> Option<String> {
    let mut said = BTreeMap::from([(from, String::new())]);
    let mut next = VecDeque::from([from]);
    while let Some(file) = next.pop_front() {
        if file == to {
            return said.remove(file);
        }
        for call in calls.get(file).into_iter().flatten() {
            if !said.contains_key(call.to) {
                let before = &said[file];
                let comma = if before.is_empty() { "" } else { ", " };
                let step =
                    format!("{before}{comma}{} calls `{}` of {}", base(file), call.name, base(call.to));
                said.insert(call.to, step);
                next.push_back(call.to);
            }
        }
    }
    None
}

fn base(file: &str) -> &str {
    file.rsplit('/').next().unwrap_or(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::said;

    const A: &str = "core/gossip/src/machine/a.rs";
    const B: &str = "core/gossip/src/machine/b.rs";

    #[test]
    fn two_files_that_call_each_other_are_found_with_the_way_back() {
        let files = [(A, "fn one(&self) {\n self.two() }"), (B, "fn two(&self) { self.one() }")];
        let back = "`two` is in b.rs, which calls back: b.rs calls `one` of a.rs";
        assert_eq!(said(check, &files)[0], format!("{A}:2: circles: {back}"));
    }

    #[test]
    fn the_cluster_machine_is_checked() {
        let files = [
            ("core/cluster/src/node/a.rs", "fn one(&self) { self.two() }"),
            ("core/cluster/src/node/b.rs", "fn two(&self) { self.one() }"),
        ];
        assert_eq!(said(check, &files).len(), 2);
    }

    #[test]
    fn calls_downward_are_well() {
        let files = [(A, "fn one(&self) { self.two() }"), (B, "fn two(&self) { self.three.one(); two() }")];
        assert_eq!(said(check, &files), [""; 0]);
    }

    #[test]
    fn names_with_two_homes_and_tests_do_not_count() {
        let twice = [
            (A, "fn one(&self) { self.two() } fn new() {}"),
            (B, "fn two(&self) { self.new() } fn new() {}"),
        ];
        assert_eq!(said(check, &twice), [""; 0]);
        let tested =
            [(A, "fn one(&self) { self.two() }"), (B, "fn two() {}\n#[cfg(test)]\nmod tests { self.one() }")];
        assert_eq!(said(check, &tested), [""; 0]);
    }
}
