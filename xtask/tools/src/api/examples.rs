//! The examples of the library guide as they were released, built against this tree from a user's own workspace.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use toml_writer::ToTomlValue as _;

use super::read;
use crate::failure::{Failure, at, no_cargo};

const RELEASE: &str = "0.8.0";
const COMMIT: &str = "aa9f721d";

/// What the guide of that release points to.
const SOURCES: [&str; 3] = ["sim/examples", "sim/tests/simulator/guide_example.rs", "node/examples"];

/// These two have a manifest of their own. `raft` is also a workspace of its own, with expensive dependencies.
const FOCA: &str = "sim/examples/foca";
const RAFT: &str = "sim/examples/raft";

/// An example that needs a manifest.
struct Package {
    name: &'static str,
    /// The rest of the manifest. `ROOT` stands for this repository.
    manifest: &'static str,
}

const MANIFESTS: [Package; 4] = [
    Package {
        name: "guide",
        manifest: r#"
            test = [{ name = "guide", path = "../sim/tests/simulator/guide_example.rs" }]
            [dev-dependencies]
            standin-sim = { path = "ROOT/sim", default-features = false }"#,
    },
    Package {
        name: "store",
        manifest: r#"
            bin = [{ name = "store", path = "../sim/examples/store/main.rs" }]
            [dependencies]
            standin-sim = { path = "ROOT/sim", default-features = false, features = ["cli"] }"#,
    },
    Package {
        name: "lease",
        manifest: r#"
            bin = [{ name = "lease", path = "../sim/examples/lease/main.rs" }]
            [dependencies]
            standin-core = { path = "ROOT/core", features = ["plants"] }
            standin-sim = { path = "ROOT/sim", features = ["protocols"] }"#,
    },
    Package {
        name: "live-lease",
        manifest: r#"
            bin = [{ name = "live-lease", path = "../node/examples/live_lease.rs" }]
            [dependencies]
            standin-core = { path = "ROOT/core", default-features = false }
            standin-node = { path = "ROOT/node", features = ["tokio"] }
            tokio = { version = "1", features = ["macros", "rt", "sync", "time"] }"#,
    },
];

/// Cargo merges the features of the packages that it builds together, so each set of features needs a run of its own:
/// none, only `cli`, and the defaults.
const SELECTIONS: [&[&str]; 3] = [
    &["--package=guide", "--package=foca-example"],
    &["--package=store", "--package=foca-example", "--features=foca-example/cli"],
    &["--workspace"],
];

/// The workspace of the examples.
pub(super) struct Examples {
    directory: PathBuf,
    target: PathBuf,
}

impl Examples {
    /// Takes the examples from git, and makes them depend on the crates in `root`.
    pub(super) fn extract(root: &Path) -> Result<Self, Failure> {
        let target = crate::target(root);
        let directory = target.join("released-examples");
        fs::create_dir_all(&directory).map_err(at(&directory))?;
        unpack(root, &directory).map_err(Failure::cannot_run)?;

        let examples = Self { directory, target };
        examples.write_manifests(root)?;
        Ok(examples)
    }

    fn write_manifests(&self, root: &Path) -> Result<(), String> {
        let quoted_path = |directory: &str| root.join(directory).display().to_string().to_toml_value();

        let mut members = vec![FOCA];
        for Package { name, manifest } in MANIFESTS {
            let package = format!(r#"package = {{ name = "{name}", edition = "2024" }}"#);
            let mut manifest = package + manifest;
            for directory in ["core", "node", "sim"] {
                manifest = manifest.replace(&format!(r#""ROOT/{directory}""#), &quoted_path(directory));
            }
            self.write(&format!("{name}/Cargo.toml"), &manifest)?;
            members.push(name);
        }

        for example in [FOCA, RAFT] {
            let file = format!("{example}/Cargo.toml");
            let manifest = read(&self.directory.join(&file))?;
            self.write(&file, &manifest.replace(r#""../..""#, &quoted_path("sim")))?;
        }

        // With our versions and our profiles, cargo reuses the libraries that it has already built.
        let ours = read(&root.join("Cargo.toml"))?;
        let profiles = ours.find("\n[profile.").map_or("", |start| &ours[start..]);
        self.write(
            "Cargo.toml",
            &format!("[workspace]\nresolver = \"3\"\nmembers = {members:?}\n{profiles}"),
        )?;
        self.write("Cargo.lock", &read(&root.join("Cargo.lock"))?)
    }

    fn write(&self, file: &str, text: &str) -> Result<(), String> {
        let file = self.directory.join(file);
        let parent = file.parent().expect("it is in the workspace");
        fs::create_dir_all(parent).map_err(at(parent))?;
        fs::write(&file, text).map_err(at(&file))
    }

    /// Cargo, in this workspace.
    pub(super) fn cargo(&self) -> Command {
        let mut cargo = crate::cargo(&self.directory);
        cargo.arg("--quiet").env("CARGO_TARGET_DIR", &self.target);
        cargo
    }

    /// Type-checks all examples but `raft`, and returns whether they compile.
    pub(super) fn check(&self) -> Result<bool, Failure> {
        for selection in SELECTIONS {
            if !self.run(&[&["check", "--all-targets"], selection].concat())? {
                return Ok(false);
            }
        }
        println!("api: the examples of {RELEASE} compile");
        Ok(true)
    }

    /// Runs the tests and scenarios of all examples, and returns whether they pass.
    pub(super) fn test(&self) -> Result<bool, Failure> {
        let passed = self.run(&["test", "--workspace"])?
            && self.run(&["run", "--bin=lease", "--", "scenario", "check", "sim/examples/lease"])?
            && self.run(&["test", &format!("--manifest-path={RAFT}/Cargo.toml")])?;
        if passed {
            println!("api: the examples of {RELEASE} pass their tests");
        }
        Ok(passed)
    }

    fn run(&self, args: &[&str]) -> Result<bool, Failure> {
        let status = self.cargo().args(args).status().map_err(|why| Failure::cannot_run(no_cargo(why)))?;
        if !status.success() {
            let command = args.join(" ");
            let directory = self.directory.display();
            println!("api: an example of {RELEASE} is broken: `cargo {command}` failed in {directory}");
        }
        Ok(status.success())
    }
}

/// Copies [`SOURCES`] from the history of `repository`. They get the time of the commit, so cargo builds them only once.
fn unpack(repository: &Path, directory: &Path) -> Result<(), String> {
    let archive = directory.join("sources.tar");
    let mut git = Command::new("git");
    git.current_dir(repository).args(["archive", "--output"]).arg(&archive).arg(COMMIT).args(SOURCES);
    let archived = git.output().map_err(|why| format!("git: {why}"))?;
    if !archived.status.success() {
        return Err(format!(
            "cannot read the examples of {RELEASE} from commit {COMMIT}. If this clone is shallow, run \
             `git fetch --unshallow`.\n{}",
            String::from_utf8_lossy(&archived.stderr).trim_end()
        ));
    }

    let mut tar = Command::new("tar");
    tar.current_dir(directory).args(["--no-same-owner", "-xf"]).arg(&archive);
    let status = tar.status().map_err(|why| format!("tar: {why}"))?;
    status.success().ok_or_else(|| format!("tar could not unpack {}", archive.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clone_without_the_release_is_told_to_fetch_it() {
        let temporary = tempfile::tempdir().unwrap();
        let clone = temporary.path();
        assert!(Command::new("git").args(["init", "--quiet"]).arg(clone).status().unwrap().success());

        let error = unpack(clone, clone).unwrap_err();

        assert!(error.contains("run `git fetch --unshallow`"), "{error}");
    }
}
