//! `standin import`: a configuration file from those of keepalived or CTDB.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use crate::cli::import::{self, Conversion, ExtraFile, Imported, Kind, Note, Options};
use serde_json::json;

use super::failure::{Failure, Outcome, WELL};
use super::table;
use crate::runtime::jobs::files::read_now;

/// Writes the files, and to standard error what remains to do.
pub(crate) fn import(
    files: &[PathBuf],
    nodes: &[IpAddr],
    output: Option<&Path>,
    (overwrite, with_key): (bool, bool),
    as_json: bool,
) -> Outcome {
    let Conversion { imported: Imported { toml, mut notes }, extra_files, inputs, keepalived_hosts } =
        import::convert(files, nodes, Options { with_key, writes_files: output.is_some() })
            .map_err(Failure::config)?;
    let mut written = Vec::new();
    if let Some(output) = output {
        if is_among(output, &inputs) {
            return Err(Failure::refused(format!(
                "{} is an input (expected another `--output`)",
                output.display()
            )));
        }
        write(output, &toml, overwrite)?;
        written.push(output.display().to_string());
        let protected = [&inputs[..], &[output.to_owned()]].concat();
        for ExtraFile { name, text, otherwise, is_replaceable } in extra_files {
            let path = output.with_file_name(name);
            let may_replace = overwrite && is_replaceable && !is_among(&path, &protected);
            if may_replace || !path.exists() {
                write(&path, &text, may_replace)?;
                written.push(path.display().to_string());
            } else if !read_now(&path).is_ok_and(|old| old == text.as_bytes()) {
                let text = format!("{} exists, and was not replaced: {otherwise}", path.display());
                let at = notes.partition_point(|note| !matches!(note.kind, Kind::Different | Kind::Needless));
                notes.insert(at, Note { kind: Kind::Missing, places: Vec::new(), text });
            }
        }
    }
    let to_do = notes.iter().filter(|note| !matches!(note.kind, Kind::Mistake | Kind::Needless)).count();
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
    text.extend(keepalived_hosts.map(|hosts| verdict(to_do, notes.len() > to_do, hosts)));
    let _ = io::stderr().write_all(text.as_bytes());
    Ok(WELL)
}

fn verdict(to_do: usize, has_mistakes: bool, hosts: usize) -> String {
    let result = match to_do {
        0 => "The new file behaves the same as keepalived".to_owned(),
        1 => "There is 1 thing to do before you switch over".to_owned(),
        _ => format!("There are {to_do} things to do before you switch over"),
    };
    let mistakes = if has_mistakes { "; also review the errors in the original" } else { "" };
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

/// Writes it beside the old file, which stays if that fails.
fn write(path: &Path, text: &str, overwrite: bool) -> Outcome<()> {
    let refused = |error: io::Error| {
        let there = if error.kind() == ErrorKind::AlreadyExists { " (expected --overwrite)" } else { "" };
        Failure::refused(format_args!("{}: {error}{there}", path.display()))
    };
    if !overwrite {
        return File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes())).map_err(refused);
    }
    let mut aside = path.as_os_str().to_owned();
    aside.push(".new");
    let written = fs::write(&aside, text).and_then(|()| fs::rename(&aside, path));
    written.inspect_err(|_| drop(fs::remove_file(&aside))).map_err(refused)
}
