//! The architecture that the packages are for, and what building for another one than the host's needs.

use std::env::consts::ARCH;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::tools::output;

/// The largest page size of ARM64's kernels. RHEL can have it, and the Raspberry Pi 5 has a quarter of it.
const ARM64_PAGE_MAX: u64 = 64 << 10;

/// An architecture that can be chosen with `--target`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Target {
    /// 64-bit ARM, such as a Raspberry Pi with a 64-bit system.
    #[value(alias = "aarch64")]
    Arm64,
}

impl Target {
    /// Its name for Rust, Zig and RPM.
    pub(super) const fn cpu(self) -> &'static str {
        match self {
            Self::Arm64 => "aarch64",
        }
    }

    pub(super) const fn debian_name(self) -> &'static str {
        match self {
            Self::Arm64 => "arm64",
        }
    }

    pub(super) fn triple(self) -> String {
        format!("{}-unknown-linux-gnu", self.cpu())
    }

    /// Adds its standard library to the toolchain, unless that has it.
    pub(super) fn install(self, root: &Path) -> io::Result<()> {
        let triple = self.triple();
        if library_directory(root, &["--target", &triple])?.is_dir() {
            return Ok(());
        }
        eprintln!("xtask: adding the Rust target {triple}");
        output(Command::new("rustup").current_dir(root).args(["target", "add", &triple])).map(drop)
    }
}

/// The name of the packages' CPU, in file names. `cross` is none if that is the host's.
pub(super) fn cpu(cross: Option<Target>) -> &'static str {
    cross.map_or(ARCH, Target::cpu)
}

/// An `objcopy` that reads the programs. The host's knows only its own architecture, but rustc brings LLVM's.
pub(super) fn objcopy(root: &Path, cross: Option<Target>) -> io::Result<PathBuf> {
    match cross {
        Some(_) => Ok(library_directory(root, &[])?.with_file_name("bin").join("rust-objcopy")),
        None => Ok("objcopy".into()),
    }
}

fn library_directory(root: &Path, options: &[&str]) -> io::Result<PathBuf> {
    let printed =
        output(Command::new("rustc").current_dir(root).args(["--print", "target-libdir"]).args(options))?;
    Ok(printed.trim_end().into())
}

/// Fails if an ARM64 kernel with large pages could not load the program.
pub(super) fn check_alignment(program: &Path, cross: Option<Target>) -> io::Result<()> {
    if cpu(cross) != Target::Arm64.cpu() {
        return Ok(());
    }
    let listing = output(Command::new("readelf").args(["--segments", "--wide"]).arg(program))?;
    match smallest_alignment(&listing) {
        Some(ARM64_PAGE_MAX..) => Ok(()),
        found => Err(io::Error::other(format!(
            "{} has a segment that is aligned to {} bytes (expected {ARM64_PAGE_MAX}, the largest page size)",
            program.display(),
            found.unwrap_or_default()
        ))),
    }
}

/// Of the loaded segments in the output of `readelf`.
fn smallest_alignment(listing: &str) -> Option<u64> {
    let alignment = |line: &str| u64::from_str_radix(line.rsplit_once("0x")?.1.trim(), 16).ok();
    listing.lines().filter(|line| line.trim_start().starts_with("LOAD ")).map(alignment).min()?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loaded_segments_must_be_aligned() {
        let listing =
            "  PHDR 0x000040 0x40 0x40 0x230 0x230 R   0x8\n  LOAD 0x000000 0x0 0x0 0x9c 0x9c R   0x10000\n";
        assert_eq!(smallest_alignment(listing), Some(ARM64_PAGE_MAX));
        let small = format!("{listing}  LOAD 0x00009c 0x109c 0x109c 0x10 0x10 R E 0x1000\n");
        assert_eq!(smallest_alignment(&small), Some(4096));
        assert_eq!(smallest_alignment("There are no program headers in this file."), None);
    }
}
