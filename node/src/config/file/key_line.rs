//! The line that names the cluster key, and what to do about a configuration that lacks it.

use super::sources::Source;
use crate::config::words::shell_word;
use crate::os::instance;

/// The option's name.
pub(super) const OPTION: &str = "key-file";

/// The line with the usual path.
pub(super) const KEY_LINE: &str = "key-file = \"/etc/standin/key\"";

/// The end of the error for a configuration with this main file that lacks the line.
pub(super) fn how_to_add(main: &Source) -> String {
    if instance::name().is_some() {
        return "\nan instance needs a copy of its cluster's configuration and key".into();
    }

    let path = shell_word(main.path.display());
    // `sed` needs a first line, and would replace a link. A byte order mark is valid only at the very start.
    let sed = if main.path.is_symlink() { "sed -i --follow-symlinks" } else { "sed -i" };
    let add = match main.bytes[..] {
        [] => format!("echo '{KEY_LINE}' >>{path}"),
        [0xef, 0xbb, 0xbf, ..] => format!(r"{sed} -e '1s/^\xef\xbb\xbf//' -e '1i {KEY_LINE}' {path}"),
        _ => format!("{sed} '1i {KEY_LINE}' {path}"),
    };
    let argument = if main.path == instance::config_file() { String::new() } else { format!(" {path}") };

    format!(
        "\nevery cluster needs a key. These commands add the option, create the key, and copy both to all nodes:\n  \
         {add}\n  \
         standin apply{argument}\n\
         without ssh or systemd, run `standin key` as the second command, and copy both files yourself\n\
         if nodes of 0.8.0 are running without a key, add it with that release before you upgrade"
    )
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::super::reader::{parse, read, read_for_rehearsal};

    const KEYLESS: &str = "nodes = ['10.0.0.1']\n";

    #[test]
    fn the_first_command_of_the_error_adds_the_line() {
        let with_mark = format!("\u{feff}{KEYLESS}");
        for (main, fragment) in [(KEYLESS.as_bytes(), ""), (with_mark.as_bytes(), ""), (&[], KEYLESS)] {
            let directory = tempfile::Builder::new().prefix("it's here").tempdir().unwrap();
            let path = directory.path().join("standin.toml");
            fs::write(&path, main).unwrap();
            fs::create_dir(directory.path().join("standin.d")).unwrap();
            fs::write(directory.path().join("standin.d/a.toml"), fragment).unwrap();
            assert!(read_for_rehearsal(&path).is_ok());

            let error = read(&path).unwrap_err();
            assert!(error.contains("standin.toml:1:1: there is no `key-file`"), "{error}");
            let mut commands = error.lines().skip_while(|line| !line.contains("These commands")).skip(1);
            assert!(Command::new("sh").arg("-c").arg(commands.next().unwrap()).status().unwrap().success());
            assert_eq!(commands.next().unwrap(), format!("  standin apply \"{}\"", path.display()));

            assert_eq!(read(&path).unwrap().key_file.unwrap(), *"/etc/standin/key");
        }
    }

    #[test]
    fn accept_without_key_may_only_be_false() {
        assert_eq!(parse(&format!("{KEYLESS}accept-without-key = false")).unwrap(), parse(KEYLESS).unwrap());
        let problems = parse(&format!("{KEYLESS}accept-without-key = true")).unwrap_err();
        assert!(problems.to_string().contains("remove it and run `standin apply`"), "{problems}");
    }
}
