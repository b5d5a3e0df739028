//! The Debian package.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::tools::{self, output, write};
use super::tree::{DOCS, LICENSES, SETTINGS, Tree, ZSH_COMPLETIONS};
use super::{DESCRIPTION, SUMMARY};

const MAINTAINER: &str = "The Standin developers <standin@localhost>";

pub(super) fn make(tree: &Tree) -> io::Result<PathBuf> {
    let Tree { version, glibc, .. } = tree;
    let files = tree.stage("deb")?;
    follow_policy(&files, version)?;
    let architecture = match tree.cross {
        Some(target) => target.debian_name().to_owned(),
        None => output(Command::new("dpkg").arg("--print-architecture"))?,
    };
    let (architecture, size) = (architecture.trim(), size_of(&files)? / 1024);
    let control = format!(
        "Package: standin\nVersion: {version}\nArchitecture: {architecture}\nMaintainer: {MAINTAINER}\n\
         Installed-Size: {size}\nDepends: libc6 (>= {glibc}), passwd\n\
         Suggests: awscli, ca-certificates, ctdb, curl, iproute2, jq\nSection: net\nPriority: optional\n\
         Description: {SUMMARY}\n {}\n",
        DESCRIPTION.replace('\n', "\n ")
    );
    write(&files.join("DEBIAN/control"), control, 0o644)?;
    write(&files.join("DEBIAN/conffiles"), SETTINGS.map(|(_, path)| format!("/{path}\n")).concat(), 0o644)?;
    for script in ["preinst", "postinst", "prerm", "postrm"] {
        tools::copy(&tree.sources.join(script), &files.join("DEBIAN").join(script), 0o755)?;
    }
    tools::make_readable(&files)?;
    let package = tree.output.join(format!("standin_{version}_{architecture}.deb"));
    // Ubuntu's default is zstd, which dpkg cannot unpack before Debian 12.
    let compression: &[&str] = if tree.is_debug { &["-Zgzip", "-z1"] } else { &["-Zxz"] };
    output(
        Command::new("dpkg-deb")
            .args(["--build", "--root-owner-group"])
            .args(compression)
            .args([&files, &package]),
    )?;
    Ok(package)
}

/// Adds and moves files as Debian's policy requires.
fn follow_policy(files: &Path, version: &str) -> io::Result<()> {
    let zsh = files.join(ZSH_COMPLETIONS);
    fs::rename(&zsh, zsh.with_file_name("vendor-completions"))?;
    let (docs, licenses) = (files.join(DOCS), files.join(LICENSES));
    let copyright = fs::read_to_string(licenses.join("LICENSE-MIT"))?
        + "\n\nor, at your choice, the Apache License, version 2.0: /usr/share/common-licenses/Apache-2.0\n\n\
           The manual's scripts, styles and fonts come from mdBook (MPL-2.0) and the libraries that it bundles.\n\
           They keep their own licenses.\n";
    write(&docs.join("copyright"), copyright, 0o644)?;
    licenses.parent().map_or(Ok(()), fs::remove_dir_all)?;
    let date = output(Command::new("date").arg("-R"))?;
    let changes = format!(
        "standin ({version}) unstable; urgency=medium\n\n  * See CHANGELOG.html in this directory.\n\n -- {MAINTAINER}  {date}"
    );
    write(&docs.join("changelog"), changes, 0o644)?;
    tools::compress(&docs.join("changelog"))?;
    // There is no address to write to yet.
    let overrides = "standin: bogus-mail-host\nstandin: bogus-mail-host-in-debian-changelog\n";
    write(&files.join("usr/share/lintian/overrides/standin"), overrides, 0o644)
}

fn size_of(path: &Path) -> io::Result<u64> {
    let found = fs::symlink_metadata(path)?;
    if !found.is_dir() {
        return Ok(found.len());
    }
    fs::read_dir(path)?.map(|entry| size_of(&entry?.path())).sum()
}
