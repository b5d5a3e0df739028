//! The tarball: one directory with `etc`, `usr` and the script `install`.

use std::io;
use std::path::PathBuf;
use std::process::Command;

use super::target;
use super::tools::{self, output};
use super::tree::Tree;

pub(super) fn make(tree: &Tree) -> io::Result<PathBuf> {
    let files = tree.stage("tarball")?;
    tools::copy(&tree.sources.join("install"), &files.join("install"), 0o755)?;
    tools::make_readable(&files)?;
    let name = format!("standin-{}-linux-{}", tree.version, target::cpu(tree.cross));
    let package = tree.output.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--create", "--sort=name", "--owner=root:0", "--group=root:0"]);
    tar.arg(format!("--transform=s,^[.],{name},"));
    tar.args(["--use-compress-program", if tree.is_debug { "gzip -n -1" } else { "gzip -n" }]);
    output(tar.arg("--file").arg(&package).arg("--directory").arg(&files).arg("."))?;
    Ok(package)
}
