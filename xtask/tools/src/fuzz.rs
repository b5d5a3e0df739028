//! `fuzz`: any bytes for everything that reads bytes, libFuzzer choosing them.
//!
//! The readers are instrumented, so this has a target directory of its own and the flags stand in no
//! configuration file. libFuzzer is C++ and comes with a package that only `--cfg fuzzing` asks for:
//! nothing else needs a compiler for it, and no nightly toolchain is needed for any of this.
//!
//! A target's corpus is one text file, an input a line: `NAME "BYTES"`, escaped as in Rust, the name
//! only where it tells something. libFuzzer is handed the inputs as files.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::str::Chars;
use std::{env, fs};

use crate::failure::{at, no_cargo};
use crate::{USAGE, cargo_with_flags, shell_status, simulator};

/// Options of `fuzz`.
#[derive(clap::Args)]
pub struct Args {
    /// The target to fuzz; by default all, in turn.
    target: Option<String>,
    /// How long to fuzz each target.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Print the targets.
    #[arg(long, conflicts_with_all = ["target", "keep", "pack"])]
    list: bool,
    /// Instead of fuzzing, add those inputs of earlier runs to the corpus that increase its coverage.
    #[arg(long)]
    keep: bool,
    /// Instead of fuzzing, move the files of `tests/fuzz/corpus/TARGET/` into the corpus, under their names.
    #[arg(long, conflicts_with = "keep")]
    pack: bool,
    /// Further libFuzzer options, after `--`.
    #[arg(last = true, value_name = "OPTION")]
    more: Vec<OsString>,
}

/// Where the corpora are: `TARGET.txt`, and what lies in `TARGET/`, a file an input.
const CORPORA: &str = "tests/fuzz/corpus";

/// What makes the compiler count which way a run takes. The flags are LLVM's, not nightly's.
const FLAGS: &str = "--cfg fuzzing -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares";

/// Runs one target or all; 1 if something was found.
pub fn run(root: &Path, args: &Args) -> i32 {
    carry_out(root, args).unwrap_or_else(|why| {
        eprintln!("fuzz: {why}");
        simulator::CANNOT_RUN
    })
}

fn carry_out(root: &Path, args: &Args) -> Result<i32, String> {
    let corpora = root.join(CORPORA);
    let targets = targets(&corpora)?;
    if args.list {
        targets.iter().for_each(|target| println!("{target}"));
        return Ok(0);
    }
    let wanted: Vec<&String> =
        targets.iter().filter(|target| args.target.as_ref().is_none_or(|wanted| wanted == *target)).collect();
    if wanted.is_empty() {
        let unknown = args.target.as_deref().unwrap_or_default();
        eprintln!("fuzz: there is no target `{unknown}`; there are: {}", targets.join(", "));
        return Ok(USAGE);
    }
    if args.pack {
        return wanted.iter().try_for_each(|target| pack(&corpora.join(target))).map(|()| 0);
    }
    let folder = crate::target(root).join("fuzz");
    let program = build(root, &folder)?;
    for target in wanted {
        println!("── {target}");
        let status = feed(root, &program, &folder, target, args)?;
        if status != 0 {
            eprintln!(
                "fuzz: {target} broke on the file above. Once more: cargo run -p standin-fuzz -- {target} FILE\n\
                 fuzz: mended, it belongs into {CORPORA}/{target}/ under a name that tells what it was; then \
                 `cargo xtask fuzz {target} --pack`"
            );
            return Ok(if status > 128 { status } else { 1 });
        }
    }
    Ok(0)
}

/// The targets, by name: every one has a corpus, and a test sees to it that there are no others.
///
/// # Errors
///
/// The folder of the corpora cannot be read.
pub fn targets(corpora: &Path) -> Result<Vec<String>, String> {
    let names = fs::read_dir(corpora).map_err(at(corpora))?.map(|entry| {
        let path = entry.map_err(at(corpora))?.path();
        Ok(path.file_stem().unwrap_or_default().to_string_lossy().into_owned())
    });
    Ok(names.collect::<Result<BTreeSet<_>, String>>()?.into_iter().collect())
}

/// The program with libFuzzer in it.
fn build(root: &Path, folder: &Path) -> Result<PathBuf, String> {
    let compiler = env::var_os("CXX").unwrap_or_else(|| "c++".into());
    let asked = Command::new(&compiler).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
    if !asked.is_ok_and(|status| status.success()) {
        return Err(format!(
            "{} does not run: libFuzzer is C++, and needs a compiler for it once (Debian: apt-get install g++; \
             or name one in CXX)",
            compiler.display()
        ));
    }
    let host = host(root)?;
    let mut cargo = cargo_with_flags(root, FLAGS, folder);
    cargo
        .args(["build", "--quiet", "--profile", "fuzz", "--package", "standin-fuzz", "--bin", "standin-fuzz"])
        // With a target named, what runs while building is not instrumented.
        .args(["--target", &host]);
    if !cargo.status().map_err(no_cargo)?.success() {
        return Err("the targets do not build".into());
    }
    Ok(folder.join(host).join("fuzz/standin-fuzz"))
}

/// The machine this compiler builds for.
fn host(root: &Path) -> Result<String, String> {
    let mut rustc = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    let said =
        rustc.arg("-vV").current_dir(root).output().map_err(|why| format!("rustc did not start: {why}"))?;
    let said = String::from_utf8_lossy(&said.stdout).into_owned();
    let host = said.lines().find_map(|line| line.strip_prefix("host: "));
    host.map(str::to_owned).ok_or_else(|| "rustc does not say what it builds for".into())
}

/// Feeds a target from its corpus, and from what earlier runs on this machine found worth trying.
fn feed(root: &Path, program: &Path, folder: &Path, target: &str, args: &Args) -> Result<i32, String> {
    let corpus_folder = root.join(CORPORA).join(target);
    let inputs = corpus(&corpus_folder)?;
    let (unpacked, tried, found) =
        (folder.join("corpus").join(target), folder.join("tried").join(target), folder.join("found"));
    if unpacked.exists() {
        fs::remove_dir_all(&unpacked).map_err(at(&unpacked))?;
    }
    for folder in [&unpacked, &tried, &found] {
        fs::create_dir_all(folder).map_err(at(folder))?;
    }
    for (number, (_, bytes)) in inputs.iter().enumerate() {
        fs::write(unpacked.join(number.to_string()), bytes).map_err(at(&unpacked))?;
    }
    let mut fuzzer = Command::new(program);
    fuzzer.env("STANDIN_FUZZ", target).current_dir(root);
    fuzzer.arg(format!("-artifact_prefix={}/{target}-", found.display()));
    fuzzer.args(["-timeout=20", "-rss_limit_mb=2048"]);
    if args.keep {
        fuzzer.arg("-merge=1").args(&args.more).args([&unpacked, &tried]);
    } else {
        fuzzer.args([format!("-max_total_time={}", args.seconds), "-print_final_stats=1".into()]);
        fuzzer.args(&args.more).args([&tried, &unpacked]);
    }
    let status = fuzzer.status().map(shell_status).map_err(at(program))?;
    if args.keep && status == 0 {
        let known: BTreeSet<&Vec<u8>> = inputs.iter().map(|(_, bytes)| bytes).collect();
        let mut kept = files(&unpacked)?;
        kept.retain(|(_, bytes)| !known.contains(bytes));
        add(&corpus_folder, kept.iter().map(|(_, bytes)| line("", bytes)))?;
    }
    Ok(status)
}

/// A target's corpus, each input with its place: the lines of `FOLDER.txt`, and the files in the
/// folder, if there is one.
///
/// # Errors
///
/// Something cannot be read: the text names the file, the line and the cause.
pub fn corpus(folder: &Path) -> Result<Vec<(String, Vec<u8>)>, String> {
    let packed = folder.with_extension("txt");
    let mut inputs = Vec::new();
    for (number, line) in (1..).zip(text(&packed)?.lines()) {
        let place = format!("{}:{number}", packed.display());
        let (name, bytes) = unpack(line).map_err(|why| format!("{place}: {why}"))?;
        inputs.push((format!("{place} {name}").trim_end().to_owned(), bytes));
    }
    let loose = files(folder)?.into_iter();
    inputs.extend(loose.map(|(name, bytes)| (folder.join(name).display().to_string(), bytes)));
    Ok(inputs)
}

/// Moves the files in a corpus' folder into its text, unless that is damaged.
fn pack(folder: &Path) -> Result<(), String> {
    corpus(folder)?;
    let loose = files(folder)?;
    if loose.is_empty() {
        return Ok(());
    }
    add(folder, loose.iter().map(|(name, bytes)| line(name, bytes)))?;
    fs::remove_dir_all(folder).map_err(at(folder))
}

/// Adds lines to a corpus. They are sorted: two branches seldom add to the same place.
fn add(folder: &Path, lines: impl Iterator<Item = String>) -> Result<(), String> {
    let packed = folder.with_extension("txt");
    let mut all: BTreeSet<String> = text(&packed)?.lines().map(str::to_owned).collect();
    all.extend(lines);
    let all: String = all.into_iter().map(|line| line + "\n").collect();
    fs::write(&packed, all).map_err(at(&packed))
}

/// What a corpus' text says; nothing if there is none.
fn text(packed: &Path) -> Result<String, String> {
    if !packed.exists() {
        return Ok(String::new());
    }
    fs::read(packed).map(|text| String::from_utf8_lossy(&text).into_owned()).map_err(at(packed))
}

/// The files in a folder, by name; none if there is no folder.
fn files(folder: &Path) -> Result<Vec<(String, Vec<u8>)>, String> {
    if !folder.exists() {
        return Ok(Vec::new());
    }
    let files = fs::read_dir(folder).map_err(at(folder))?.map(|entry| {
        let path = entry.map_err(at(folder))?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok((name, fs::read(&path).map_err(at(&path))?))
    });
    files.collect()
}

/// An input as a line. What libFuzzer calls it, a hash, tells nothing.
fn line(name: &str, bytes: &[u8]) -> String {
    let is_hash = name.len() >= 16 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    let name = if is_hash { "" } else { name };
    let name = name.replace(|char: char| !char.is_ascii_graphic() || char == '"', "_");
    let escape = |byte: &u8| match byte {
        0 => "\\0".to_owned(),
        b'\'' => "'".to_owned(),
        _ => byte.escape_ascii().to_string(),
    };
    let text: String = bytes.iter().map(escape).collect();
    format!("{name} \"{text}\"").trim_start().to_owned()
}

/// The name and the bytes of a line.
fn unpack(line: &str) -> Result<(&str, Vec<u8>), String> {
    let quoted = line.strip_suffix('"').and_then(|line| line.split_once('"'));
    let (name, text) = quoted.ok_or("this is not `NAME \"BYTES\"`")?;
    let mut bytes = Vec::new();
    let mut chars = text.chars();
    while let Some(char) = chars.next() {
        let rest = chars.as_str();
        bytes.push(match char {
            '\\' => unescape(&mut chars)
                .ok_or_else(|| format!("`\\{}` is no escape", rest.chars().take(3).collect::<String>()))?,
            ' '..='~' if char != '"' => char as u8,
            _ => return Err(format!("{char:?} has to be escaped")),
        });
    }
    Ok((name.trim_end(), bytes))
}

/// The byte that is meant by what follows a backslash.
fn unescape(chars: &mut Chars<'_>) -> Option<u8> {
    Some(match chars.next()? {
        '0' => 0,
        'n' => b'\n',
        'r' => b'\r',
        't' => b'\t',
        'x' => (chars.next()?.to_digit(16)? * 16 + chars.next()?.to_digit(16)?) as u8,
        char @ ('\\' | '"' | '\'') => char as u8,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_bytes_come_back_from_a_line() {
        for first in 0..=u8::MAX {
            for second in 0..=u8::MAX {
                let bytes = vec![first, second];
                for name in ["", "setting_with_a_nul"] {
                    let line = line(name, &bytes);
                    assert!(line.bytes().all(|byte| (b' '..=b'~').contains(&byte)), "{line}");
                    assert_eq!(unpack(&line), Ok((name, bytes.clone())), "{line}");
                }
            }
        }
        assert_eq!(unpack(&line("", b"")), Ok(("", Vec::new())));
    }

    #[test]
    fn files_become_lines_and_keep_names_that_tell_something() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path().join("corpus");
        let inputs: [(&str, &[u8]); 3] =
            [("0a64efc60100cd52", b"a\n"), ("two words", b"\0\""), ("link.reply", b"it's")];
        fs::create_dir_all(&folder).unwrap();
        inputs.iter().for_each(|(name, bytes)| fs::write(folder.join(name), bytes).unwrap());
        let bytes =
            || corpus(&folder).map(|all| all.into_iter().map(|(_, bytes)| bytes).collect::<BTreeSet<_>>());
        let before = bytes();

        pack(&folder).unwrap();
        let packed = folder.with_extension("txt");
        let text = fs::read_to_string(&packed).unwrap();
        let after = bytes();
        fs::write(&packed, format!("{text}<<<<<<< ours\n")).unwrap();
        let damaged = corpus(&folder);

        assert_eq!(text, "\"a\\n\"\nlink.reply \"it's\"\ntwo_words \"\\0\\\"\"\n");
        assert_eq!((before.as_ref().map(BTreeSet::len), &after), (Ok(3), &before));
        assert!(!folder.exists());
        assert_eq!(damaged, Err(format!("{}:4: this is not `NAME \"BYTES\"`", packed.display())));
    }

    #[test]
    fn damage_is_told_with_its_cause() {
        for (line, why) in [
            ("", "this is not `NAME \"BYTES\"`"),
            ("\"", "this is not `NAME \"BYTES\"`"),
            ("a \"b", "this is not `NAME \"BYTES\"`"),
            ("\"a\"b\"", "'\"' has to be escaped"),
            ("\"\u{fffd}\"", "'\u{fffd}' has to be escaped"),
            ("\"a\\q12\"", "`\\q12` is no escape"),
            ("\"\\x+1\"", "`\\x+1` is no escape"),
            ("\"\\x1\"", "`\\x1` is no escape"),
            ("\"\\\"", "`\\` is no escape"),
        ] {
            assert_eq!(unpack(line), Err(why.to_owned()), "{line}");
        }
    }
}
