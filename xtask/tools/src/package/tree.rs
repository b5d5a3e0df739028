//! The files that every package installs: programs, manual pages, completions, units, scripts and the manual.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::programs::Program;
use super::target::{self, Target};
use super::tools::{self, copy, empty_directory, output};
use super::{Args, glibc, manual};

/// Files of `xtask/package`, where they go, and their mode.
const TEXTS: [(&str, &str, u32); 11] = [
    ("standin.service", "usr/lib/systemd/system", 0o644),
    ("standin@.service", "usr/lib/systemd/system", 0o644),
    ("standin-ctdb.service", "usr/lib/systemd/system", 0o644),
    ("standin-witness.service", "usr/lib/systemd/system", 0o644),
    ("ctdb-node-lost", "usr/lib/standin", 0o755),
    ("claim-aws", "usr/lib/standin", 0o755),
    ("claim-hetzner", "usr/lib/standin", 0o755),
    ("notify", "usr/lib/standin", 0o755),
    ("witness-files", "usr/lib/standin", 0o755),
    ("lifecycle", "usr/lib/standin", 0o755),
    ("preinst", "usr/lib/standin", 0o755),
];

/// Files of `xtask/package` for programs that read only `/etc`, and their paths. Packages mark them as configuration files.
pub(super) const SETTINGS: [(&str, &str); 2] = [
    // Operators may have a `standin.conf` of their own there, about which dpkg would stop and ask.
    ("needrestart.conf", "etc/needrestart/conf.d/50-standin.conf"),
    ("ufw-profile", "etc/ufw/applications.d/standin"),
];
const FIREWALLD_SERVICE: &str = "usr/lib/firewalld/services/standin.xml";
pub(super) const ZSH_COMPLETIONS: &str = "usr/share/zsh/site-functions";
pub(super) const LICENSES: &str = "usr/share/licenses/standin";
pub(super) const DOCS: &str = "usr/share/doc/standin";

/// Where shells look for completions, by file name extension.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions"),
    ("fish", "usr/share/fish/vendor_completions.d"),
    ("", ZSH_COMPLETIONS),
];

/// The files as they are installed, and what a package states about them.
pub(super) struct Tree {
    /// The directory that has `etc` and `usr`.
    pub(super) files: PathBuf,
    /// `xtask/package`.
    pub(super) sources: PathBuf,
    /// Where packages are written.
    pub(super) output: PathBuf,
    pub(super) version: String,
    /// The oldest glibc that the programs run with.
    pub(super) glibc: glibc::Version,
    /// Whether to compress quickly rather than well.
    pub(super) is_debug: bool,
    /// The architecture, unless it is the host's.
    pub(super) cross: Option<Target>,
    pub(super) objcopy: PathBuf,
    /// The configuration template, without its title.
    template: String,
}

impl Tree {
    pub(super) fn fill(
        root: &Path,
        output: PathBuf,
        programs: &[Program],
        site: Option<&Path>,
        version: &str,
        args: &Args,
    ) -> io::Result<Self> {
        let daemon = programs.iter().find(|program| program.installed.ends_with("standind"));
        let daemon = daemon.expect("every package has the daemon");
        let mut tree = Self {
            files: output.join("tree"),
            sources: root.join("xtask/package"),
            output,
            version: String::new(),
            glibc: glibc::needed_by(&programs.iter().map(|program| &program.built).collect::<Vec<_>>())?,
            is_debug: args.debug,
            cross: args.cross(),
            objcopy: target::objcopy(root, args.cross())?,
            template: tools::output(Command::new(&daemon.for_host).arg("--template"))?,
        };
        empty_directory(&tree.files)?;
        for program in programs {
            tree.add_program(program)?;
        }
        for (name, directory, mode) in TEXTS {
            copy(&tree.sources.join(name), &tree.files.join(directory).join(name), mode)?;
        }
        for (name, place) in SETTINGS.into_iter().chain([("firewalld.xml", FIREWALLD_SERVICE)]) {
            copy(&tree.sources.join(name), &tree.files.join(place), 0o644)?;
        }
        manual::install(root, site, &tree.files.join(DOCS))?;
        // Minimal images omit the manual, which has these too.
        for name in ["metrics-alerts.yml", "metrics-dashboard.json"] {
            copy(
                &root.join("docs/reference").join(name),
                &tree.files.join("usr/share/standin").join(name),
                0o644,
            )?;
        }
        for name in ["LICENSE-MIT", "LICENSE-APACHE"] {
            copy(&root.join(name), &tree.files.join(LICENSES).join(name), 0o644)?;
        }
        tree.set_version(version)?;
        Ok(tree)
    }

    /// Sets the version, which the configuration template also names. A downgrade to the RPM or tarball of 0.8.0 reads it there.
    pub(super) fn set_version(&mut self, version: &str) -> io::Result<()> {
        version.clone_into(&mut self.version);
        let place = "usr/share/standin/standin.toml";
        let title =
            format!("# The options of standin {version}. The installed version's template is /{place}.");
        tools::write(&self.files.join(place), format!("{title}\n\n{}", self.template), 0o644)
    }

    /// A new directory with hard links to all files, to which a format can add its own.
    pub(super) fn stage(&self, format: &str) -> io::Result<PathBuf> {
        let directory = self.output.join(format);
        empty_directory(&directory)?;
        output(
            Command::new("cp")
                .arg("-al")
                .args(["etc", "usr"].map(|top| self.files.join(top)))
                .arg(&directory),
        )?;
        Ok(directory)
    }

    /// Adds a program, its manual pages and its completions.
    fn add_program(&self, program: &Program) -> io::Result<()> {
        let installed = self.files.join(&program.installed);
        copy(&program.built, &installed, 0o755)?;
        output(Command::new(&self.objcopy).arg("--strip-all").arg(&installed))?;
        target::check_alignment(&installed, self.cross)?;
        let manual = self.output.join("manual");
        empty_directory(&manual)?;
        output(Command::new(&program.for_host).arg("--write-manual").arg(&manual))?;
        for page in fs::read_dir(&manual)? {
            let page = page?.path();
            let name = page.file_name().unwrap_or_default();
            if name.to_string_lossy().contains("-help") {
                // A page for `standin help help` says nothing.
                continue;
            }
            let extension = page.extension().unwrap_or_default().to_string_lossy();
            if let Some((_, directory)) = COMPLETIONS.iter().find(|(of, _)| *of == extension) {
                // Bash looks for a file of the program's name.
                let name = if extension == "bash" { page.file_stem().unwrap_or_default() } else { name };
                copy(&page, &self.files.join(directory).join(name), 0o644)?;
            } else {
                let place = self.files.join(format!("usr/share/man/man{extension}")).join(name);
                copy(&page, &place, 0o644)?;
                tools::compress(&place)?;
            }
        }
        Ok(())
    }
}
