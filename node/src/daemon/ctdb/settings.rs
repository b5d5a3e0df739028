//! `ctdb.conf` and `ctdb.tunables` as a start finds them, with everything wrong named by file, line
//! and column. (The machine reads the tunables again when it is told to.)

use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use standin_core::text::{Problems, decode};
use standin_ctdb::config::{Config, Fixes, VERSION};
use standin_ctdb::files::ctdb_conf::{self, CtdbConf, LogLevel, LogLocation, Syslog};
use standin_ctdb::files::{script_options, tunables};
use standin_ctdb::wire::DebugLevel;

use super::start::StartOptions;
use super::startup_checks::{self, each_line};
use super::{log_level, records};
use crate::config::ctdb_paths::Paths;
use crate::runtime::jobs::files;
use crate::runtime::jobs::scripts::Setting;

pub use crate::os::services::service_port;

/// What a daemon goes by.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The machine's part.
    pub config: Config,
    /// This node's address in the nodes file.
    pub own_address: IpAddr,
    /// Where `ctdb.conf` wants the log.
    pub log: Option<LogLocation>,
    /// How scripts are run.
    pub scripts: Setting,
    /// Whether the daemon comes before what is not real-time.
    pub realtime: bool,
    /// What is odd in the files, a line each.
    pub warnings: Vec<String>,
}

/// Looks whether the base is a folder at all.
///
/// # Errors
/// If not, a line that says so.
pub fn look(paths: &Paths) -> Result<(), String> {
    startup_checks::base(&paths.base)
}

/// Reads the files, those of the machine included, to know before it does what is wrong. Only the
/// nodes file has to be there.
///
/// # Errors
/// Everything that keeps a daemon from starting, a line each: `file:line:column: what (expected …)`. With it,
/// whether that is only this host's address, which may come later.
pub(super) fn read_at_start(paths: &Paths, options: &StartOptions) -> Result<Settings, (String, bool)> {
    let &StartOptions { strict, version, without_records, .. } = options;
    let refused = |what| (what, false);
    let mut config = below_base(paths);
    let below = |name: &str| text_of(&paths.base.join(name));
    config.fixes = if strict { Fixes::NONE } else { Fixes::ALL };
    let mut wrong = Vec::new();
    match samba_version() {
        Ok(for_tests) => {
            let version = version.or(for_tests);
            config.adopts_version = version.is_none() && !strict;
            config.version = version.unwrap_or(config.version);
        }
        Err(what) => wrong.push(what),
    }
    let mut warnings = Vec::new();

    let path = paths.base.join("ctdb.conf");
    let text = content(&path).map_err(refused)?;
    let reading = ctdb_conf::read(&text);
    warnings.extend(each_line(&path, &reading.warnings));
    let text = decode(&text);
    let conf = match reading.into_conf() {
        Ok(conf) => {
            config.adopt(&conf);
            if let Some(list) = &conf.nodes_list {
                config.nodes_file = if list.starts_with('!') { list.as_str().into() } else { below(list) };
            }
            wrong.extend(missing_folders(&path, &text, &conf));
            wrong.extend(missing_scripts(paths, &path, &text, &conf));
            conf
        }
        Err(problems) => {
            wrong.push(startup_checks::lines(&path, &problems));
            CtdbConf::default()
        }
    };

    let mut all = Vec::new();
    for path in files::tunables_files(&paths.base) {
        all.extend(decode(&content(&path).map_err(refused)?).as_bytes());
        all.push(b'\n');
    }
    for path in files::script_options_files(&paths.base) {
        let problems = script_options::problems(&content(&path).map_err(refused)?);
        warnings.extend(each_line(&path, &problems));
    }
    (config.tunables, _) = tunables::parse_lenient(&all);
    for (path, problems) in tunables_problems(&paths.base) {
        warnings.extend(each_line(&path, &problems));
    }

    let nodes = startup_checks::nodes(paths, &config, &text).map_err(|what| wrong.push(what));
    warnings.extend(startup_checks::comments(&config));
    warnings.extend(nodes.as_ref().map(|nodes| startup_checks::home_nodes(paths, nodes)).unwrap_or_default());
    match startup_checks::public_addresses(paths, nodes.as_ref().ok()) {
        Ok(passed_over) => warnings.extend(passed_over),
        Err(what) => wrong.push(what),
    }
    if !without_records {
        wrong.extend(records::check(Path::new(&*config.events)).err());
    }
    wrong.extend(startup_checks::sockets(paths).err());
    // Whether an address is taken matters where everything else is right.
    let nodes = match nodes {
        Ok(nodes) if wrong.is_empty() => nodes,
        _ => return Err((wrong.join("\n"), false)),
    };
    let own_address = startup_checks::own_address(paths, &config, &nodes, &text)?;

    warnings.extend(paths.hidden_from_tool());
    let level = conf.script_log_level.map_or(DebugLevel::ERROR, |LogLevel(level)| DebugLevel(level.into()));
    let scripts = Setting {
        environment: environment(paths, conf.log_location.as_ref(), config.debug_level),
        debug_script: conf.event_debug_script.map(|name| paths.base.join(name)),
        level: log_level(level),
    };
    // As ctdbd: a test has none.
    let realtime = !paths.test_mode && conf.realtime_scheduling.unwrap_or(true);
    Ok(Settings { config, own_address, log: conf.log_location, scripts, realtime, warnings })
}

pub(crate) fn below_base(paths: &Paths) -> Config {
    let mut config = Config::default();
    let below = |name: &str| text_of(&paths.base.join(name));
    config.nodes_file = below("nodes");
    config.public_addresses_file = below("public_addresses");
    config.home_nodes_file = Some(below("home_nodes"));
    config.tunables_file = below("ctdb.tunables");
    config.events = below("events/legacy");
    config.notify = below("notify.sh");
    config.script_options_file = below("script.options");
    config.socket = text_of(&paths.socket);
    config.test_mode = paths.test_mode;
    config.port = service_port().unwrap_or(config.port);
    config
}

pub(crate) fn text_of(path: &Path) -> Box<str> {
    path.to_string_lossy().into_owned().into_boxed_str()
}

/// What scripts find besides the daemon's own variables.
pub(crate) fn environment(
    paths: &Paths,
    log: Option<&LogLocation>,
    level: DebugLevel,
) -> Vec<(String, String)> {
    let text = |path: &Path| path.to_string_lossy().into_owned();
    let level = match level {
        DebugLevel(..1) => "ERROR",
        DebugLevel(..3) => "WARNING",
        DebugLevel(..5) => "NOTICE",
        DebugLevel(..10) => "INFO",
        DebugLevel(_) => "DEBUG",
    };
    // As `location` in ctdb.conf has it: the scripts' own lines go there.
    let log = match log {
        None => format!("file:{}", text(&paths.log_file)),
        Some(LogLocation::File(path)) => format!("file:{path}"),
        Some(LogLocation::Syslog(Syslog::Plain)) => "syslog".into(),
        Some(LogLocation::Syslog(Syslog::Nonblocking)) => "syslog:nonblocking".into(),
        Some(LogLocation::Syslog(Syslog::Udp)) => "syslog:udp".into(),
        Some(LogLocation::Syslog(Syslog::UdpRfc5424)) => "syslog:udp-rfc5424".into(),
    };
    vec![
        ("CTDB_BASE".into(), text(&paths.base)),
        ("CTDB_SOCKET".into(), text(&paths.socket)),
        ("CTDB_LOGGING".into(), log),
        ("CTDB_DEBUGLEVEL".into(), level.into()),
    ]
}

/// What is wrong with each file that sets tunables, in its own lines. The machine reads them as one text.
pub(super) fn tunables_problems(base: &Path) -> impl Iterator<Item = (PathBuf, Problems)> {
    files::tunables_files(base).into_iter().filter_map(|path| {
        let (_, problems) = tunables::parse_lenient(&fs::read(&path).ok()?);
        (!problems.is_empty()).then_some((path, problems))
    })
}

/// Reads a version as `ctdb version` prints it, 4.21 or 4.21.3-Debian: major << 16 | minor.
///
/// # Errors
/// If it is none, or older than what we speak.
pub fn ctdb_version(text: &str) -> Result<u32, String> {
    let mut parts = text.splitn(3, '.').map(str::parse::<u16>);
    match (parts.next(), parts.next()) {
        (Some(Ok(major)), Some(Ok(minor))) => {
            let version = u32::from(major) << 16 | u32::from(minor);
            if version < VERSION { Err("this daemon speaks 4.17 and later".into()) } else { Ok(version) }
        }
        _ => Err("expected a CTDB version, such as 4.21".into()),
    }
}

/// `CTDB_TEST_SAMBA_VERSION`: major << 16 | minor, for keepalives.
fn samba_version() -> Result<Option<u32>, String> {
    let Some(text) = std::env::var_os("CTDB_TEST_SAMBA_VERSION") else { return Ok(None) };
    let number = text.to_str().and_then(|text| text.parse().ok());
    let wrong = || {
        let text = text.display();
        format!(
            "CTDB_TEST_SAMBA_VERSION: `{text}` is not a version (expected a whole number, such as 262161 for 4.17)"
        )
    };
    number.map(Some).ok_or_else(wrong)
}

/// Scripts that are named have to be there and to be executable, as with ctdbd: else the first hang
/// would leave no trace.
fn missing_scripts(paths: &Paths, file: &Path, text: &str, conf: &CtdbConf) -> Vec<String> {
    let named = [("lock debug script", &conf.lock_debug_script), ("debug script", &conf.event_debug_script)];
    let missing = named.into_iter().filter_map(|(option, script)| {
        let script = paths.base.join(script.as_deref()?);
        let found = fs::metadata(&script)
            .is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0);
        let at = startup_checks::located(file, startup_checks::place_of(text, option));
        let script = script.display();
        (!found)
            .then(|| format!("{at}: {option}: {script} is not a program (expected an existing executable)"))
    });
    missing.collect()
}

/// Directories that are named have to be there, as with ctdbd.
fn missing_folders(file: &Path, text: &str, conf: &CtdbConf) -> Vec<String> {
    let named = [
        ("volatile database directory", &conf.volatile_database_directory),
        ("persistent database directory", &conf.persistent_database_directory),
        ("state database directory", &conf.state_database_directory),
    ];
    let missing = named.into_iter().filter_map(|(option, folder)| {
        let folder = folder.as_deref().filter(|folder| !Path::new(folder).is_dir())?;
        let at = startup_checks::located(file, startup_checks::place_of(text, option));
        Some(format!("{at}: {option}: {folder} is not a directory (expected an existing one)"))
    });
    missing.collect()
}

fn content(path: &Path) -> Result<Vec<u8>, String> {
    let read = files::read_if_there(path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(read.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_of_ctdb_are_read_as_its_tool_prints_them() {
        for (text, wanted) in [
            ("4.17", Some(0x0004_0011)),
            ("4.17.12-Debian", Some(0x0004_0011)),
            ("4.25.0pre1", Some(0x0004_0019)),
            ("5.0", Some(0x0005_0000)),
            ("4.16", None),
            ("4", None),
            ("4.x", None),
            ("", None),
        ] {
            assert_eq!(ctdb_version(text).ok(), wanted, "{text}");
        }
    }
}
