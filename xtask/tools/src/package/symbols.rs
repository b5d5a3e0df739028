//! The symbols of the packaged programs, in an archive that is unpacked into `/usr/lib/debug`.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::Command;

use super::programs::Program;
use super::target;
use super::tools::{self, output};
use super::tree::Tree;

/// Writes the archive beside the packages, and returns its path. `perf` and `gdb` find each file by the program's build ID.
pub(super) fn make(tree: &Tree, programs: &[Program]) -> io::Result<PathBuf> {
    let Tree { output: directory, version, .. } = tree;
    let files = directory.join("symbols");
    tools::empty_directory(&files)?;
    for Program { built, .. } in programs {
        let listing = output(Command::new("readelf").args(["--notes", "--sections", "--wide"]).arg(built))?;
        let place = debug_file(&listing)
            .map(|name| files.join(name))
            .map_err(|lack| io::Error::other(format!("{} has no {lack}", built.display())))?;
        place.parent().map_or(Ok(()), fs::create_dir_all)?;
        output(Command::new(&tree.objcopy).arg("--only-keep-debug").arg(built).arg(&place))?;
    }
    tools::make_readable(&files)?;
    let archive =
        directory.join(format!("standin-symbols-{version}-linux-{}.tar.gz", target::cpu(tree.cross)));
    let mut tar = Command::new("tar");
    tar.args([
        "--create",
        "--sort=name",
        "--owner=root:0",
        "--group=root:0",
        "--use-compress-program=gzip -n",
    ]);
    output(tar.arg("--file").arg(&archive).arg("--directory").arg(&files).arg(".build-id"))?;
    Ok(archive)
}

/// Where a program's symbols belong, by the output of `readelf`. The error names what the program lacks.
fn debug_file(listing: &str) -> Result<String, &'static str> {
    if !listing.contains(" .symtab ") {
        return Err("symbols");
    }
    let id = listing.split_once("Build ID: ").and_then(|(_, rest)| rest.split_whitespace().next());
    let (directory, name) = id.and_then(|id| id.split_at_checked(2)).ok_or("build ID")?;
    Ok(format!(".build-id/{directory}/{name}.debug"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn symbols_are_filed_under_the_build_id() {
        let (symbols, id) =
            ("  [30] .symtab  SYMTAB\n", "GNU 0x14\tNT_GNU_BUILD_ID\t    Build ID: 8b9552f6\n");
        assert_eq!(debug_file(&format!("{symbols}{id}")).as_deref(), Ok(".build-id/8b/9552f6.debug"));
        assert_eq!(debug_file(id), Err("symbols"));
        assert_eq!(debug_file(symbols), Err("build ID"));
    }
}
