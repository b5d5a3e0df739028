//! Linking against an old glibc, and finding out which version a program needs.

use std::env::consts::ARCH;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::target::Target;
use super::tools::{self, output};

/// The oldest that Rust's standard library supports: CentOS 7's.
const FLOOR: Version = Version(2, 17);

/// From PyPI. Zig can link against any version of glibc; cargo-zigbuild adapts rustc's arguments for it.
const ZIG: &str = "0.17.1";
const ZIGBUILD: &str = "0.24.1";

/// A version of glibc.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version(u32, u32);

impl fmt::Display for Version {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}", self.0, self.1)
    }
}

/// A linker for [`FLOOR`], which is installed at its first use. `None` means the host's linker and glibc.
pub(super) fn linker(cross: Option<Target>) -> io::Result<Option<PathBuf>> {
    if let Some(target) = cross {
        // The host's linker cannot take its place.
        return install_linker(target.cpu()).map(Some);
    }
    // On 32-bit hosts, `fcntl` passes open file description locks on correctly only since glibc 2.28.
    if !matches!(ARCH, "x86_64" | "aarch64") {
        return Ok(None);
    }
    install_linker(ARCH).map(Some).or_else(|error| {
        let error = io::Error::other(format!("cannot install the linker for glibc {FLOOR}: {error}"));
        tools::warn_unless_ci(error, "linking against this host's glibc").map(|()| None)
    })
}

fn install_linker(cpu: &str) -> io::Result<PathBuf> {
    let home = std::env::home_dir().ok_or_else(|| io::Error::other("there is no home directory"))?;
    let environment = home.join(format!(".cache/standin/zig-{ZIG}-{ZIGBUILD}"));
    let target = format!("{cpu}-linux-gnu.{FLOOR}");
    let linker = environment.join(format!("bin/{target}-cc"));
    if !linker.exists() {
        eprintln!("xtask: installing ziglang and cargo-zigbuild in {}", environment.display());
        output(Command::new("python3").args(["-m", "venv"]).arg(&environment))?;
        let mut pip = Command::new(environment.join("bin/pip"));
        pip.args(["install", "--disable-pip-version-check", "--no-compile", "--only-binary=:all:"]);
        output(pip.args([format!("ziglang=={ZIG}"), format!("cargo-zigbuild=={ZIGBUILD}")]))?;
        let script = format!(
            "#!/bin/sh\nPATH=${{0%/*}}:$PATH\nexec cargo-zigbuild zig cc -- -target {target} \"$@\"\n"
        );
        tools::write(&linker, script, 0o755)?;
    }
    Ok(linker)
}

/// The oldest glibc that can load all these programs.
pub(super) fn needed_by(programs: &[impl AsRef<Path>]) -> io::Result<Version> {
    let mut readelf = Command::new("readelf");
    readelf.args(["--version-info", "--wide"]).args(programs.iter().map(AsRef::as_ref));
    newest(&output(&mut readelf)?)
        .ok_or_else(|| io::Error::other("the programs are not linked against glibc"))
}

/// The newest symbol version of glibc in the output of `readelf`.
fn newest(listing: &str) -> Option<Version> {
    let version = |word: &str| {
        let mut numbers = word.strip_prefix("GLIBC_")?.split('.').map(str::parse);
        Some(Version(numbers.next()?.ok()?, numbers.next()?.ok()?))
    };
    listing.split_whitespace().filter_map(version).max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        let listing = "Name: GLIBC_2.9  Flags: none\nName: GLIBC_2.17\nName: GLIBC_2.3.4\nName: GCC_4.2.0\nName: GLIBC_PRIVATE";
        assert_eq!(newest(listing), Some(Version(2, 17)));
        assert_eq!(newest("No version information found in this file."), None);
    }
}
