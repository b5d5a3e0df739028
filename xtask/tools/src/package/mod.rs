//! `package`: a Debian package, an RPM and a tarball of the daemon, the command and the simulator.
//!
//! All three are made from one directory tree, by `dpkg-deb`, `rpmbuild` and `tar`. Units, scripts and trials are in
//! `xtask/package`. The programs are stripped, and their symbols go into an archive beside the packages.

mod deb;
mod frozen_paths;
mod glibc;
mod manual;
mod programs;
mod rpm;
mod symbols;
mod tarball;
mod target;
pub(crate) mod tools;
mod tree;

use std::env::consts::ARCH;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use self::target::Target;
use self::tree::Tree;
use crate::failure::Failure;

/// Options of `package`.
#[derive(clap::Args)]
pub struct Args {
    /// Package debug builds: quick to build, slow to run, linked against this host's glibc, and without the manual's pages.
    #[arg(long)]
    debug: bool,
    /// Leave out standin-sim, which saves nearly half the build's CPU time. `standin rehearse` and `standin replay` need it. The packages
    /// go into target/package/without-simulator.
    #[arg(long, conflicts_with = "trial")]
    without_simulator: bool,
    /// Build for this architecture instead of the host's. This adds the Rust target with rustup.
    #[arg(long, value_name = "ARCHITECTURE", conflicts_with_all = ["debug", "trial"])]
    target: Option<Target>,
    /// The packages' version; by default the workspace's.
    #[arg(long, value_name = "VERSION", value_parser = version)]
    version: Option<String>,
    /// Test the packages: install, run, upgrade and remove them on systemd hosts in namespaces. Requires root. With
    /// --debug, only the Debian package is built and tested, and the Ansible role is not.
    #[arg(long = "try")]
    trial: bool,
}

impl Args {
    /// As CI tries it.
    pub(crate) const fn trial() -> Self {
        Self { debug: true, without_simulator: false, target: None, version: None, trial: true }
    }

    /// The target, unless that is the host's own architecture.
    fn cross(&self) -> Option<Target> {
        self.target.filter(|target| target.cpu() != ARCH)
    }
}

/// The exit status if the packages cannot be tried on this machine.
pub(crate) const NOT_TRIED: i32 = 77;

const SUMMARY: &str = "virtual IP failover without split brain";
const DESCRIPTION: &str = "\
Standin keeps floating IP addresses available when hosts fail. Nodes agree
by majority which of them serves each address, and fail over within a
second. It is an alternative to keepalived, can replace ctdbd, and can act
as a witness in a Redis Cluster. Its deterministic simulator, standin-sim,
shows the effect of each fault on a configuration.";

/// Packs the tree, and returns the path of the package.
type Format = fn(&Tree) -> io::Result<PathBuf>;

/// Each format, after the program that it needs.
const FORMATS: [(&str, Format); 3] =
    [("dpkg-deb", deb::make), ("rpmbuild", rpm::make), ("tar", tarball::make)];

/// Makes the packages and prints their paths, the Debian package's first. Returns the exit status.
#[must_use]
pub fn run(root: &Path, args: &Args) -> i32 {
    make_and_try(root, args)
        .unwrap_or_else(|why| Failure::cannot_run(format!("cannot build the packages: {why}")).print())
}

fn make_and_try(root: &Path, args: &Args) -> io::Result<i32> {
    let version = args.version.as_deref().unwrap_or(env!("CARGO_PKG_VERSION"));
    let wanted = if args.debug && args.trial { &FORMATS[..1] } else { &FORMATS };
    let mut formats = Vec::new();
    for (tool, format) in wanted {
        match tools::output(Command::new(tool).arg("--version")) {
            Ok(_) => formats.push(format),
            Err(error) if args.trial => return Err(error),
            Err(error) => tools::warn_unless_ci(error, "leaving out the package that it makes")?,
        }
    }
    // The gate packages debug builds, and must not wait for mdBook to compile.
    let site = if args.debug { None } else { Some(manual::build_site(root)?) };
    let programs = programs::build(root, args).map_err(io::Error::other)?;
    let mut output = crate::target(root).join("package");
    if args.without_simulator {
        // The files have the same names, so that either package upgrades the other.
        output.push("without-simulator");
    }
    let mut tree = Tree::fill(root, output, &programs, site.as_deref(), version, args)?;
    let mut packages = Vec::new();
    for format in &formats {
        let package = format(&tree)?;
        println!("{}", package.display());
        packages.push(package);
    }
    if !args.debug {
        eprintln!("xtask: the symbols are in {}", symbols::make(&tree, &programs)?.display());
    }
    eprintln!("xtask: the programs need glibc {} or later", tree.glibc);
    if !args.trial {
        return Ok(0);
    }
    // Only the Debian package rearranges the tree.
    for (format, files) in [("deb", &tree.output.join("deb")), ("rpm", &tree.files), ("tarball", &tree.files)]
    {
        frozen_paths::check(root, format, files)?;
    }
    try_manual(root, &tree.output.join("deb"), args.debug)?;
    tree.set_version(&format!("{version}+newer"))?;
    let debs = [&packages[0], &deb::make(&tree)?];
    let status = try_out(root, "trial", &debs)?.max(try_out(root, "witness-trial", &debs)?);
    match &packages[..] {
        [_, rpm, tarball] if status == 0 => {
            let formats = try_out(root, "formats-trial", &[rpm, &rpm::make(&tree)?, tarball])?;
            let witness = |package| try_out(root, "witness-trial", &[package, package]);
            let witness = witness(rpm)?.max(witness(tarball)?);
            let units = try_out(root, "units-trial", &debs[..1])?;
            let services = try_out(root, "services-trial", &debs[..1])?;
            let release = crate::releases::programs(root).map_err(io::Error::other)?;
            let apply = try_out(root, "apply-trial", &[debs[0], &release])?;
            let remote = try_out(root, "remote-trial", &debs[..1])?;
            let switch = try_out(root, "switch-trial", &debs[..1])?;
            let ansible = try_out(root, "ansible-trial", &debs)?;
            Ok(formats.max(witness).max(units).max(services).max(apply).max(remote).max(switch).max(ansible))
        }
        _ => Ok(status),
    }
}

/// Runs the manual's simulator commands. Whole seeds would take long with a debug build.
fn try_manual(root: &Path, installed: &Path, is_debug: bool) -> io::Result<()> {
    let mut trial = Command::new(root.join("xtask/package/manual-trial"));
    let status = trial.arg(installed).args((!is_debug).then_some("--all")).status()?;
    if status.success() {
        Ok(())
    } else {
        Err(io::Error::other(format!("xtask/package/manual-trial failed: {status}")))
    }
}

/// Runs a trial script: 0, or [`NOT_TRIED`].
fn try_out(root: &Path, trial: &str, packages: &[&PathBuf]) -> io::Result<i32> {
    let scripts = root.join("xtask/package");
    let status =
        Command::new(scripts.join("try")).arg("--trial").arg(scripts.join(trial)).args(packages).status()?;
    let code = status.code().filter(|code| matches!(*code, 0 | NOT_TRIED));
    code.ok_or_else(|| io::Error::other(format!("xtask/package/{trial} failed: {status}")))
}

/// Accepts the characters of a Debian version.
fn version(text: &str) -> Result<String, &'static str> {
    let is_valid = text.starts_with(|first: char| first.is_ascii_digit())
        && text.chars().all(|each| each.is_ascii_alphanumeric() || ".+~-:".contains(each));
    is_valid
        .then(|| text.to_owned())
        .ok_or("expected a digit, then letters, digits, `.`, `+`, `~`, `-` or `:`")
}
