//! Which package may depend on which: the border, as the manifests state it.

use super::{Finding, Repo};

const CHECK: &str = "packages";

/// All that the machines may depend on besides each other, sorted.
const CORE: &[&str] = &["bitflags", "crc", "fixedbitset", "rand_chacha", "serde", "sha1_smol"];

const NO_OTHER_MACHINE: &str = "no machine depends on another";

/// The packages in which directory must not depend on which, tests included. A name also stands for those that begin with it.
const NEVER: &[(&str, &[&str], &str)] = &[
    ("sim/", &["tokio", "standin-node"], "the world has no other clock and no real I/O"),
    ("core/", &["standin-sim", "standin-node"], "a machine does not know what drives it"),
    ("core/ctdb/", &["standin-cluster", "standin-ctdb-tools", "standin-gossip"], NO_OTHER_MACHINE),
    ("core/cluster/", &["standin-ctdb", "standin-gossip"], NO_OTHER_MACHINE),
    ("core/gossip/", &["standin-cluster", "standin-ctdb"], NO_OTHER_MACHINE),
    ("node/", &["standin-sim"], "a daemon carries no simulator"),
    (
        "tests/testbed/",
        &["tokio", "standin"],
        "what measures either daemon knows neither, and is no part of what it measures",
    ),
];

pub(super) fn check(repo: &Repo, found: &mut Vec<Finding>) {
    let mut say =
        |file: &str, line, what| found.push(Finding { file: file.into(), line, check: CHECK, what });
    // The recorder is no machine, and uses the standard library.
    for (file, manifest) in
        repo.below("core/", "Cargo.toml").filter(|(file, _)| !file.contains("/recording/"))
    {
        for Dependency { name, line, shipped } in dependencies(manifest) {
            if shipped && !CORE.contains(&name) && !name.starts_with("standin-") {
                say(
                    file,
                    line,
                    format!("core depends on {} and nothing else, not on `{name}`", CORE.join(", ")),
                );
            }
        }
    }
    for (directory, refused, why) in NEVER {
        // Parts of a tree, as tests have them, lack more than that.
        if repo.get("Cargo.toml").is_some() && repo.below(directory, "Cargo.toml").next().is_none() {
            say(directory, 0, "there is no such manifest, and a rule names it".into());
        }
        for (file, manifest) in repo.below(directory, "Cargo.toml") {
            for Dependency { name, line, .. } in dependencies(manifest) {
                if refused.iter().any(|refused| name.starts_with(refused)) {
                    say(file, line, format!("no dependency on `{name}`: {why}"));
                }
            }
        }
    }
}

struct Dependency<'a> {
    name: &'a str,
    /// Built into the package, or run to build it; else for tests, examples and benches.
    shipped: bool,
    line: usize,
}

/// Reads a manifest's dependencies line by line: `name = …`, `name.workspace = true`,
/// `[dependencies.name]`, any of them for one target only, and `package = "name"`.
fn dependencies(manifest: &str) -> Vec<Dependency<'_>> {
    let mut found = Vec::new();
    let mut section = None;
    for (index, line) in manifest.lines().enumerate() {
        let line = line.split('#').next().unwrap_or_default().trim();
        let mut names = Vec::new();
        if let Some(header) = line.strip_prefix('[') {
            let (table, name) = table(header.trim_end_matches(']'));
            section = shipped(table);
            names.extend(name);
        } else {
            names.extend(line.split_once(['=', '.']).map(|(name, _)| name));
            names.extend(line.split_once("package").map(|(_, renamed)| renamed));
        }
        let Some(shipped) = section else { continue };
        for name in names {
            let name = name.split(',').next().unwrap_or_default();
            let name = name.trim_matches(|char: char| !char.is_alphanumeric());
            found.push(Dependency { name, shipped, line: index + 1 });
        }
    }
    found
}

/// `dependencies.serde` is the table `dependencies` and the name `serde`.
fn table(header: &str) -> (&str, Option<&str>) {
    const WORD: &str = "dependencies";
    match header.rfind("dependencies.") {
        Some(at) => (&header[..at + WORD.len()], Some(&header[at + WORD.len()..])),
        None => (header, None),
    }
}

/// `target.'cfg(unix)'.build-dependencies` is shipped; `features` is no table of dependencies.
fn shipped(table: &str) -> Option<bool> {
    match table.rsplit('.').next()? {
        "dependencies" | "build-dependencies" => Some(true),
        "dev-dependencies" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::said;

    const FINE: &str = "[features]\nserde = []\n[dependencies]\nbitflags.workspace = true\n\
        rand_chacha = \"0.10\" # streams\nfixedbitset = \"0.5\"\nserde = { workspace = true, optional = true }\nsha1_smol = \"1\"\n\
        [dev-dependencies]\nproptest = \"1\"\n[lints]\nworkspace = true\n";

    #[test]
    fn core_depends_on_few_packages_and_no_other() {
        assert_eq!(said(check, &[("core/base/Cargo.toml", FINE)]), [""; 0]);
        for more in [
            "[dependencies]\ntokio = \"1\"",
            "[dependencies.tokio]\nversion = \"1\"",
            "[build-dependencies]\ntokio.workspace = true",
            "[target.'cfg(unix)'.dependencies]\n\"tokio\" = \"1\"",
        ] {
            let said = said(check, &[("core/base/Cargo.toml", &format!("{FINE}{more}"))]);
            assert!(said.iter().any(|line| line.contains("not on `tokio`")), "{more}: {said:?}");
        }
    }

    #[test]
    fn a_rule_about_a_manifest_that_is_gone_is_found() {
        let said = said(check, &[("Cargo.toml", "[workspace]")]);
        assert_eq!(said.len(), NEVER.len(), "{said:?}");
        assert!(said.iter().all(|line| line.ends_with("no such manifest, and a rule names it")), "{said:?}");
    }

    #[test]
    fn the_simulator_the_daemon_and_the_testbed_keep_apart() {
        for (file, name) in [
            ("sim/engine/Cargo.toml", "tokio"),
            ("node/Cargo.toml", "standin-sim-engine"),
            ("sim/Cargo.toml", "standin-node"),
            ("node/Cargo.toml", "standin-sim"),
            ("tests/testbed/Cargo.toml", "standin-core"),
        ] {
            for text in [
                format!("[dependencies]\n{name}.workspace = true"),
                format!("[dev-dependencies]\nother = {{ package = \"{name}\", version = \"1\" }}"),
            ] {
                let said = said(check, &[(file, &text)]);
                assert_eq!(said.len(), 1, "{said:?}");
                assert!(said[0].starts_with(&format!("{file}:2: packages: no dependency on `{name}`")));
            }
        }
        assert_eq!(said(check, &[("node/Cargo.toml", "[dependencies]\ntokio = \"1\"")]), [""; 0]);
    }
}
