//! The RPM, by `xtask/package/standin.spec`.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::Command;

use super::tools::{self, output};
use super::tree::Tree;
use super::{DESCRIPTION, SUMMARY};

pub(super) fn make(tree: &Tree) -> io::Result<PathBuf> {
    let files = tree.stage("rpm")?;
    tools::make_readable(&files)?;
    // rpmbuild expands macros in a script.
    let script = fs::read_to_string(tree.sources.join("preinst"))?.replace('%', "%%");
    tools::write(&files.join("pre"), script, 0o644)?;
    // In an RPM, `-` ends the version, and `~` marks a pre-release. A Debian epoch becomes the first number.
    let version = tree.version.replace('-', "~").replace(':', ".");
    let architecture = match tree.cross {
        Some(target) => target.cpu().to_owned(),
        None => output(Command::new("rpmbuild").args(["--eval", "%{_target_cpu}"]))?,
    };
    let name = format!("standin-{version}-1.{}.rpm", architecture.trim());
    let mut rpmbuild = Command::new("rpmbuild");
    rpmbuild.args(tree.cross.map(|target| format!("--target={}-linux", target.cpu())));
    for (name, value) in [
        ("_topdir", files.to_string_lossy().as_ref()),
        ("_rpmdir", &tree.output.to_string_lossy()),
        ("_rpmfilename", &name),
        // Older versions of rpm cannot unpack zstd.
        ("_binary_payload", if tree.is_debug { "w1.gzdio" } else { "w6.gzdio" }),
        ("standin_version", &version),
        ("standin_glibc", &tree.glibc.to_string()),
        ("standin_summary", SUMMARY),
        ("standin_description", &format!("%{{expand:{DESCRIPTION}}}")),
    ] {
        rpmbuild.arg("--define").arg(format!("{name} {value}"));
    }
    output(rpmbuild.arg("-bb").arg(tree.sources.join("standin.spec")))?;
    Ok(tree.output.join(name))
}
