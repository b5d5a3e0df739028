//! `standin import`: a configuration file from those of keepalived or CTDB.

use std::fs::File;
use std::io::{self, ErrorKind, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use crate::command::import::{self, Conversion, ExtraFile, Imported, Kind, Note, Options};
use serde_json::json;

use super::failure::{Failure, Outcome, WELL};
use super::table;
use crate::os::atomic_file::{self, Durability};
use crate::os::instance;
use crate::runtime::jobs::files::read_now;

/// Writes the files, and to standard error what remains to do.
pub(crate) fn import(
    files: &[PathBuf],
    nodes: &[IpAddr],
    output: Option<&Path>,
    overwrite: bool,
    as_json: bool,
) -> Outcome {
    let Conversion { imported: Imported { toml, mut notes }, extra_files, inputs, keepalived_hosts } =
        import::convert(files, nodes, Options { writes_files: output.is_some() }).map_err(Failure::config)?;
    let (mut written, is_public) = (Vec::new(), inputs.iter().all(|input| is_readable_by_all(input)));
    if let Some(output) = output {
        if is_among(output, &inputs) {
            return Err(Failure::refused(format!(
                "{} is an input (expected another `--output`)",
                output.display()
            )));
        }
        // The configuration may get a password later, even if the inputs have none.
        write(output, &toml, overwrite, false)?;
        written.push(output.display().to_string());
        let protected = [&inputs[..], &[output.to_owned()]].concat();
        for ExtraFile { name, text, otherwise, is_replaceable } in extra_files {
            let path = output.with_file_name(name);
            let may_replace = overwrite && is_replaceable && !is_among(&path, &protected);
            if may_replace || !path.exists() {
                write(&path, &text, may_replace, is_public)?;
                written.push(path.display().to_string());
            } else if !read_now(&path).is_ok_and(|old| old == text.as_bytes()) {
                let text = format!("{} exists, and was not replaced: {otherwise}", path.display());
                let at = notes.partition_point(|note| note.kind.rank() <= Kind::Missing.rank());
                notes.insert(at, Note { kind: Kind::Missing, places: Vec::new(), text });
            }
        }
    }
    let to_do = notes.iter().filter(|note| note.kind.is_task()).count();
    if as_json {
        table::print_json(json!({ "toml": toml, "notes": notes, "to_do": to_do, "written": written }));
        return Ok(WELL);
    }
    if output.is_none() {
        io::stdout().write_all(toml.as_bytes()).map_err(Failure::refused)?;
    }
    notes.retain(|note| note.kind != Kind::Needless);
    let mut text = if written.len() > 1 { format!("Wrote {}.\n", written.join(", ")) } else { String::new() };
    text += &import::report(&notes);
    text += &key_advice(keepalived_hosts);
    text.extend(keepalived_hosts.map(|hosts| verdict(&notes, to_do, hosts)));
    table::indented_aside(&text);
    Ok(WELL)
}

/// How to get the key that the new file names.
fn key_advice(keepalived_hosts: Option<usize>) -> String {
    // Without `--no-start`, the daemons would start while keepalived still serves the addresses.
    let with_apply = match keepalived_hosts {
        Some(_) => format!(", or let {} do both", instance::command("apply --no-start")),
        None => String::new(),
    };

    format!(
        "The daemon needs a key before it starts. Run {} on one host and copy {} to the others{with_apply}.\n",
        instance::command("key"),
        instance::key_file().display(),
    )
}

fn verdict(notes: &[Note], to_do: usize, hosts: usize) -> String {
    let has = |kind| notes.iter().any(|note| note.kind == kind);
    let result = match to_do {
        0 if has(Kind::Minor) => {
            "There is nothing to do before you switch over, but read the differences above".to_owned()
        }
        // Some errors make keepalived exit or serve twice, and a later keepalived may know a keyword that this import does not.
        0 if has(Kind::Mistake) => {
            "There is nothing to do before you switch over, but review the errors in the original".to_owned()
        }
        0 => "The new file behaves the same as keepalived".to_owned(),
        1 => "There is 1 thing to do before you switch over".to_owned(),
        _ => format!("There are {to_do} things to do before you switch over"),
    };
    let mistakes = if has(Kind::Mistake) && (to_do > 0 || has(Kind::Minor)) {
        "; also review the errors in the original"
    } else {
        ""
    };
    let majority = if hosts > 2 {
        format!(" Standin serves only while {} of the {hosts} hosts are up.", hosts / 2 + 1)
    } else {
        String::new()
    };
    format!("{result}{mistakes}.{majority}\n")
}

fn is_among(path: &Path, others: &[PathBuf]) -> bool {
    path.canonicalize()
        .is_ok_and(|real| others.iter().any(|other| other.canonicalize().is_ok_and(|it| it == real)))
}

/// Whether every user may read a file, and enter the directories that lead to it.
fn is_readable_by_all(path: &Path) -> bool {
    let allows =
        |path: &Path, right| path.metadata().is_ok_and(|it| it.permissions().mode() & right == right);
    path.canonicalize()
        .is_ok_and(|real| allows(&real, 0o044) && real.ancestors().skip(1).all(|it| allows(it, 0o011)))
}

/// Writes it beside the old file, which stays if that fails. Checks often have passwords, so only the owner may read the file,
/// unless the inputs are public and so is the file that it replaces.
fn write(path: &Path, text: &str, overwrite: bool, is_public: bool) -> Outcome<()> {
    let refused = |error: io::Error| {
        let there = if error.kind() == ErrorKind::AlreadyExists { " (expected --overwrite)" } else { "" };
        Failure::refused(format_args!("{}: {error}{there}", path.display()))
    };
    let mode = if is_public && (!path.exists() || is_readable_by_all(path)) { 0o644 } else { 0o600 };
    let written = if overwrite {
        atomic_file::replace(path, text.as_bytes(), mode, Durability::Volatile)
    } else {
        let new = File::options().write(true).create_new(true).mode(mode).open(path);
        new.and_then(|mut file| file.write_all(text.as_bytes()))
    };
    written.map_err(refused)
}
