//! `package`: a Debian package of the daemon, the command and the simulator, with units, manual pages,
//! completions and the manual. `dpkg-deb` is all it needs.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::build;
use crate::ci::AS_TESTED;
use crate::failure::{Failure, at};

/// Options of `package`.
#[derive(clap::Args)]
pub struct Args {
    /// Package debug builds: quick to build, slow to run.
    #[arg(long)]
    debug: bool,
    /// The package's version; by default the workspace's.
    #[arg(long, value_name = "VERSION")]
    version: Option<String>,
    /// Test the package: install, run, upgrade and remove it on three systemd hosts in namespaces. Requires root.
    #[arg(long = "try")]
    trial: bool,
}

impl Args {
    /// As CI tries it.
    pub(crate) const fn trial() -> Self {
        Self { debug: true, version: None, trial: true }
    }
}

/// Where each program goes.
const PROGRAMS: [(&str, &str); 3] =
    [("standind", "usr/sbin"), ("standin", "usr/bin"), ("standin-sim", "usr/bin")];

/// The texts beside this file, where they go, and their mode.
const TEXTS: [(&str, &str, u32); 9] = [
    ("standin.service", "usr/lib/systemd/system", 0o644),
    ("standin-ctdb.service", "usr/lib/systemd/system", 0o644),
    ("standin-witness.service", "usr/lib/systemd/system", 0o644),
    ("ctdb-node-lost", "usr/lib/standin", 0o755),
    ("claim-aws", "usr/lib/standin", 0o755),
    ("witness-files", "usr/lib/standin", 0o755),
    ("postinst", "DEBIAN", 0o755),
    ("prerm", "DEBIAN", 0o755),
    ("postrm", "DEBIAN", 0o755),
];

const MAINTAINER: &str = "The Standin developers <standin@localhost>";

/// Where shells look for completions, by how a file of them ends.
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions"),
    ("fish", "usr/share/fish/vendor_completions.d"),
    ("", "usr/share/zsh/vendor-completions"),
];

/// The exit status if the package cannot be tried on this machine.
pub(crate) const NOT_TRIED: i32 = 77;

/// Makes the package and says where it is. Returns the exit status.
#[must_use]
pub fn run(root: &Path, args: &Args) -> i32 {
    let version = args.version.as_deref().unwrap_or(env!("CARGO_PKG_VERSION"));
    let tried = programs(root, args.debug).and_then(|programs| {
        let package = make(root, &programs, args.debug, version)?;
        println!("{}", package.display());
        if !args.trial {
            return Ok(0);
        }
        try_out(root, &package, &make(root, &programs, args.debug, &format!("{version}+newer"))?)
    });
    tried.unwrap_or_else(|why| Failure::cannot_run(format!("cannot build the package: {why}")).print())
}

/// Runs the trial of the package: 0, or [`NOT_TRIED`].
fn try_out(root: &Path, package: &Path, newer: &Path) -> Result<i32, String> {
    let tried = Command::new(root.join("xtask/package/try")).args([package, newer]).status();
    match tried {
        Ok(status) if matches!(status.code(), Some(0 | NOT_TRIED)) => Ok(status.code().unwrap_or_default()),
        Ok(status) => Err(format!("its trial failed: {status}")),
        Err(error) => Err(format!("its trial cannot run: {error}")),
    }
}

fn make(root: &Path, programs: &[PathBuf], debug: bool, version: &str) -> Result<PathBuf, String> {
    let architecture = said("dpkg", &["--print-architecture"])?;
    let target = crate::target(root).join("package");
    let tree = target.join("tree");
    fill(root, &tree, programs, version, &architecture).map_err(at(&tree))?;
    let package = target.join(format!("standin_{version}_{architecture}.deb"));
    let mut build = Command::new("dpkg-deb");
    build.args(["--build", "--root-owner-group"]);
    if debug {
        build.args(["-Zgzip", "-z1"]);
    }
    let made = build.arg(&tree).arg(&package).output().map_err(|error| format!("dpkg-deb: {error}"))?;
    if !made.status.success() {
        return Err(format!("dpkg-deb: {}", String::from_utf8_lossy(&made.stderr).trim()));
    }
    Ok(package)
}

fn programs(root: &Path, debug: bool) -> Result<Vec<PathBuf>, String> {
    if debug {
        let built = |name| build::with(root, name, AS_TESTED, |_| {});
        return PROGRAMS.into_iter().map(|(name, _)| built(name)).collect();
    }
    Ok(vec![
        build::program(root, "standin-node", "standind", "release")?,
        build::program(root, "standin-node", "standin", "release")?,
        // The simulator keeps its assertions: they are what it finds bugs with. Its campaigns name the commit.
        build::with(
            root,
            "standin-sim",
            &["--profile=sim", "--package=standin-sim", "--bin=standin-sim"],
            |cargo| {
                cargo.envs(crate::simulator::commit(root).map(|commit| ("STANDIN_COMMIT", commit)));
            },
        )?,
    ])
}

/// Lays out everything as it is to be installed.
fn fill(root: &Path, tree: &Path, programs: &[PathBuf], version: &str, architecture: &str) -> io::Result<()> {
    if tree.exists() {
        fs::remove_dir_all(tree)?;
    }
    let manual = tree.with_file_name("manual");
    for (program, (name, folder)) in programs.iter().zip(PROGRAMS) {
        let installed = tree.join(folder).join(name);
        put(&fs::read(program)?, &installed, 0o755)?;
        let _ = Command::new("strip").arg(&installed).status();
        if manual.exists() {
            fs::remove_dir_all(&manual)?;
        }
        fs::create_dir_all(&manual)?;
        run_program(&installed, &["--write-manual".as_ref(), manual.as_os_str()])?;
        for page in fs::read_dir(&manual)? {
            let page = page?.path();
            if page.to_string_lossy().contains("-help") {
                // A page for `standin help help` says nothing.
                continue;
            }
            let ending = page.extension().unwrap_or_default().to_string_lossy().into_owned();
            let completions = COMPLETIONS.iter().find(|(of, _)| *of == ending);
            let section = format!("usr/share/man/man{ending}");
            let folder = completions.map_or(section.as_str(), |(_, folder)| folder);
            // Bash looks for a file of the program's name.
            let file = if ending == "bash" { page.file_stem() } else { page.file_name() };
            let place = tree.join(folder).join(file.unwrap_or_default());
            put(&fs::read(&page)?, &place, 0o644)?;
            if completions.is_none() {
                compress(&place)?;
            }
        }
    }
    let texts = root.join("xtask/package");
    for (name, folder, mode) in TEXTS {
        put(&fs::read(texts.join(name))?, &tree.join(folder).join(name), mode)?;
    }
    let template = run_program(&tree.join("usr/sbin/standind"), &["--template".as_ref()])?;
    let place = "usr/share/standin/standin.toml";
    let title =
        format!("# The options of standin {version}. The installed version's template is /{place}.\n\n");
    put(&[title.into_bytes(), template].concat(), &tree.join(place), 0o644)?;
    let docs = tree.join("usr/share/doc/standin");
    put_directory(&root.join("docs"), &docs.join("docs"))?;
    let pages = fs::read_to_string(root.join("scenarios/README.md"))?
        + &fs::read_to_string(root.join("docs/reference/ctdb-event-scripts.md"))?;
    for linked in pages.split(['(', ')']).filter(|part| part.ends_with(".scn")) {
        let linked = linked.trim_start_matches("../../scenarios/");
        put(&fs::read(root.join("scenarios").join(linked))?, &docs.join("scenarios").join(linked), 0o644)?;
    }
    for name in ["README.md", "CHANGELOG.md", "scenarios/README.md"] {
        put(&fs::read(root.join(name))?, &docs.join(name), 0o644)?;
    }
    let mut licences = fs::read_to_string(root.join("LICENSE-MIT"))?;
    licences +=
        "\n\nor, at your choice, the Apache License, version 2.0: /usr/share/common-licenses/Apache-2.0\n";
    put(licences.as_bytes(), &docs.join("copyright"), 0o644)?;
    let date = said("date", &["-R"]).map_err(io::Error::other)?;
    let changes = format!(
        "standin ({version}) unstable; urgency=medium\n\n  * See CHANGELOG.md in this directory.\n\n -- {MAINTAINER}  {}\n",
        date.trim()
    );
    let changelog = docs.join("changelog");
    put(changes.as_bytes(), &changelog, 0o644)?;
    compress(&changelog)?;
    // There is no address to write to yet.
    let mail = "standin: bogus-mail-host\nstandin: bogus-mail-host-in-debian-changelog\n";
    put(mail.as_bytes(), &tree.join("usr/share/lintian/overrides/standin"), 0o644)?;
    put(control(version, architecture, tree)?.as_bytes(), &tree.join("DEBIAN/control"), 0o644)
}

/// Copies a directory of documents, with its subdirectories.
fn put_directory(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            put_directory(&entry.path(), &target)?;
        } else {
            put(&fs::read(entry.path())?, &target, 0o644)?;
        }
    }
    Ok(())
}

fn control(version: &str, architecture: &str, tree: &Path) -> io::Result<String> {
    // The programs were built against this one; an older one may lack what they call.
    let libc = said("dpkg-query", &["-W", "-f=${Version}", "libc6"]).map_err(io::Error::other)?;
    let libc = libc.split('-').next().unwrap_or(&libc).to_owned();
    let size = size_of(tree)? / 1024;
    Ok(format!(
        "Package: standin\nVersion: {version}\nArchitecture: {architecture}\nMaintainer: {MAINTAINER}\n\
         Installed-Size: {size}\nDepends: libc6 (>= {libc}), passwd\nSuggests: awscli, ctdb, iproute2\n\
         Section: net\n\
         Priority: optional\nDescription: virtual IP failover without split brain\n \
         Standin keeps floating IP addresses available when hosts fail. Nodes agree\n \
         by majority which of them serves each address, and fail over within a\n \
         second. It is an alternative to keepalived, can replace ctdbd, and can act\n \
         as a witness in a Redis Cluster. The included deterministic simulator\n \
         shows the effect of each fault on a configuration.\n"
    ))
}

fn size_of(path: &Path) -> io::Result<u64> {
    let found = fs::symlink_metadata(path)?;
    if !found.is_dir() {
        return Ok(found.len());
    }
    fs::read_dir(path)?.map(|entry| size_of(&entry?.path())).sum()
}

/// As Debian wants manual pages and changelogs.
fn compress(path: &Path) -> io::Result<()> {
    let done = Command::new("gzip").args(["-9", "-n"]).arg(path).status()?;
    if done.success() { Ok(()) } else { Err(io::Error::other(format!("gzip: {done}"))) }
}

fn put(content: &[u8], path: &Path, mode: u32) -> io::Result<()> {
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    fs::write(path, content)?;
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

/// What a program of ours prints.
fn run_program(program: &Path, arguments: &[&std::ffi::OsStr]) -> io::Result<Vec<u8>> {
    let ran = Command::new(program).args(arguments).output()?;
    if ran.status.success() {
        return Ok(ran.stdout);
    }
    Err(io::Error::other(format!("{}: {}", program.display(), String::from_utf8_lossy(&ran.stderr).trim())))
}

fn said(program: &str, arguments: &[&str]) -> Result<String, String> {
    let ran =
        Command::new(program).args(arguments).output().map_err(|error| format!("{program}: {error}"))?;
    Ok(String::from_utf8_lossy(&ran.stdout).trim().to_owned())
}
