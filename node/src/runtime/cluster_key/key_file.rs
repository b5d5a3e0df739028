//! The file that holds the cluster's key: one key a line, the one that is used first.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::rc::Rc;

use ring::rand::{SecureRandom as _, SystemRandom};
use standin_core::text::decode;

use super::{KEYS_MAX, Key};

/// Where it is, unless a file says otherwise.
pub const PATH: &str = "/etc/standin/key";

/// A larger file is none.
const SIZE_MAX: u64 = 64 * 1024;

const EXPECTED: &str = "expected 64 digits, 0 to 9 and a to f, as `standin key` makes them";

/// Reads the keys.
///
/// # Errors
/// What is wrong with the file, and what to do. It never says what is in the file.
pub fn read(path: &Path) -> Result<Vec<Rc<Key>>, String> {
    let shown = path.display();
    let secrets = secrets(path)?;
    if secrets.is_empty() {
        return Err(format!(
            "{shown}: there is no key in it (expected the same file as on the other nodes; `standin key --replace` makes \
             the first)"
        ));
    }
    Ok(secrets.iter().map(|secret| Rc::new(Key::new(secret))).collect())
}

/// The secrets themselves.
fn secrets(path: &Path) -> Result<Vec<[u8; 32]>, String> {
    let shown = path.display();
    let told = |error: io::Error| {
        let missing = error.kind() == io::ErrorKind::NotFound;
        let remedy =
            if missing { " (`standin key` makes it on one host; copy it to the others)" } else { "" };
        format!("{shown}: {error}{remedy}")
    };
    let file = File::open(path).map_err(told)?;
    let about = file.metadata().map_err(told)?;
    if !about.is_file() {
        return Err(format!("{shown}: this is no file (expected one that `standin key` made)"));
    }
    let (mode, owner) = (about.mode() & 0o777, about.uid());
    if mode & 0o077 != 0 {
        return Err(format!(
            "{shown}: others than its owner can use the key (mode {mode:o}, expected 600): `chmod 600 {shown}`; if they may \
             have read it, change it: `standin key --next`"
        ));
    }
    if owner != 0 && owner != nix::unistd::geteuid().as_raw() {
        return Err(format!("{shown}: it belongs to user {owner}: `chown root {shown}`"));
    }
    let mut bytes = Vec::new();
    file.take(SIZE_MAX + 1).read_to_end(&mut bytes).map_err(told)?;
    if bytes.len() as u64 > SIZE_MAX {
        return Err(format!("{shown}: it is too large for a key ({EXPECTED})"));
    }
    parse(&decode(&bytes)).map_err(|what| format!("{shown}:{what}"))
}

/// The secrets in a text. Empty lines, and lines that begin with `#`, are no keys.
fn parse(text: &str) -> Result<Vec<[u8; 32]>, String> {
    let mut all: Vec<[u8; 32]> = Vec::new();
    for (at, line) in text.trim_start_matches('\u{feff}').lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let secret = from_hex(line).ok_or_else(|| {
            let length = line.chars().count();
            format!("{}: these {length} letters are no key ({EXPECTED})", at + 1)
        })?;
        if all.contains(&secret) {
            continue;
        }
        if all.len() == KEYS_MAX {
            return Err(format!("{}: one key too many (expected at most {KEYS_MAX})", at + 1));
        }
        all.push(secret);
    }
    Ok(all)
}

fn from_hex(text: &str) -> Option<[u8; 32]> {
    let digits: Vec<u8> =
        text.chars().map(|letter| letter.to_digit(16).map(|digit| digit as u8)).collect::<Option<_>>()?;
    let bytes: Vec<u8> = digits.chunks_exact(2).map(|two| two[0] << 4 | two[1]).collect();
    // A zeroed disk block is no secret.
    <[u8; 32]>::try_from(bytes).ok().filter(|secret| digits.len() == 64 && *secret != [0; 32])
}

/// What becomes of keys that a file has already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    /// There are none: the file is new.
    None,
    /// They go on counting behind the new one.
    Kept,
    /// They are gone.
    Replaced,
}

/// Makes a key, the first of its file, which only root can read.
///
/// # Errors
/// Why the file stays as it was.
pub fn make(path: &Path, existing: Existing) -> Result<(), String> {
    let shown = path.display();
    let mut kept = if existing == Existing::Kept { secrets(path)? } else { Vec::new() };
    kept.truncate(KEYS_MAX - 1);
    if existing == Existing::None && path.symlink_metadata().is_ok() {
        return Err(format!(
            "{shown} is there already, and stays as it is (`--next` puts a new key before it, `--replace` makes another \
             in its place)"
        ));
    }
    let mut secret = [0; 32];
    SystemRandom::new().fill(&mut secret).map_err(|_| "the system has no random numbers".to_owned())?;
    let line = |secret: &[u8; 32]| secret.iter().map(|byte| format!("{byte:02x}")).collect::<String>() + "\n";
    let text: String = std::iter::once(&secret).chain(&kept).map(line).collect();
    write(path, &text).map_err(|error| format!("{shown}: {error}"))
}

/// Writes it beside the old one first: a full disk costs no key.
fn write(path: &Path, text: &str) -> io::Result<()> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder)?;
    }
    let mut name = path.as_os_str().to_owned();
    name.push(".new");
    let _ = std::fs::remove_file(&name);
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&name)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    written.and_then(|()| std::fs::rename(&name, path)).inspect_err(|_| drop(std::fs::remove_file(&name)))
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, set_permissions};
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_key_is_made_once_and_changed_in_two_steps() {
        let folder = std::env::temp_dir().join(format!("standin-key-{}", std::process::id()));
        let path = folder.join("key");
        make(&path, Existing::None).unwrap();
        let labels = || read(&path).unwrap().iter().map(|key| key.label).collect::<Vec<_>>();
        let first = labels();
        assert_eq!(std::fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        assert!(make(&path, Existing::None).unwrap_err().contains("stays as it is"));
        make(&path, Existing::Kept).unwrap();
        assert_eq!(labels()[1..], first);
        (0..9).for_each(|_| make(&path, Existing::Kept).unwrap());
        assert_eq!(labels().len(), KEYS_MAX);
        make(&path, Existing::Replaced).unwrap();
        assert_eq!(labels().len(), 1);

        set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
        let why = read(&path).unwrap_err();
        assert!(why.contains("mode 640, expected 600") && why.contains("chmod 600"), "{why}");
        std::fs::remove_dir_all(&folder).unwrap();
        assert!(read(&path).unwrap_err().contains("`standin key` makes it on one host"));
    }

    #[test]
    fn keys_are_read_as_editors_save_them_and_never_repeated_in_a_message() {
        let key = "0123456789abcdef".repeat(4);
        for text in [format!("\u{feff}{key}\r\n"), format!("# first\n\n \u{a0}{}\n{key}", key.to_uppercase())]
        {
            assert_eq!(parse(&text).unwrap().len(), 1, "{text:?}");
        }
        for (text, place) in
            [(&key[1..], "1: these 63"), ("\n\npassword", "3: these 8"), (&"0".repeat(64), "1: these 64")]
        {
            let why = parse(text).unwrap_err();
            assert!(why.starts_with(place) && !why.contains(text.trim()), "{why}");
        }
        assert_eq!(parse("# none\n"), Ok(Vec::new()));
    }
}
