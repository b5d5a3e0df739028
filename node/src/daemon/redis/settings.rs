//! The gossip daemon's file: read once at the start, with everything wrong told in one go, each
//! in its line.

use std::fs;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use standin_core::text::{Problem, Problems, decode, decode_strictly};
use standin_gossip::Config;
use standin_gossip::config::{BUS_ABOVE, PORT, Role, TlsPort};
use standin_gossip::data_nodes::DataNodes;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::options::{self, ParsedOptions, ParsedTlsOptions};
use super::tls::{self, AUTHORITY, Auth, CERTIFICATE, Files, KEY};
use crate::config::toml_value::{self, PROBLEMS_MAX, Value, as_written, in_order, problem, stop_note};
use crate::config::words::{joined, quoted};
use crate::runtime::metrics::ListenAddress;

/// What a daemon goes by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The machine's part.
    pub config: Config,
    /// The folder that the state file's name is below.
    pub dir: PathBuf,
    /// Where a port speaks TLS: with what.
    pub tls: Option<Files>,
    /// Where its metrics are.
    pub metrics: Option<ListenAddress>,
}

impl Settings {
    /// The state file.
    #[must_use]
    pub fn state_file(&self) -> PathBuf {
        self.dir.join(self.config.state_file.as_ref())
    }
}

/// Reads the file.
///
/// # Errors
/// Everything that keeps a daemon from starting, for a person to read.
pub fn read(file: &Path) -> Result<Settings, String> {
    read_all(file).map(|(settings, _)| settings)
}

/// As [`read`], with the options that [`Settings`] has no fields for.
pub(crate) fn read_all(file: &Path) -> Result<(Settings, DataNodes), String> {
    let shown = file.display().to_string();
    let bytes = fs::read(file).map_err(|error| {
        let hint = if error.kind() == ErrorKind::PermissionDenied {
            "the service needs the group _standin-witness and mode 640 on this file, and on its TLS files"
        } else {
            "`standind --gossip-template` prints a template"
        };
        format!("{shown}: {error}\n{hint}")
    })?;
    let folder = match file.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder,
        _ => Path::new("."),
    };
    let text = match decode_strictly(&bytes) {
        Ok(text) => text,
        Err(problem) => return Err(Problems::from(problem).render(&shown, masked(&decode(&bytes)))),
    };
    // As a service it may not write beside its file. systemd's folders are absolute.
    let dir = std::env::var("STATE_DIRECTORY").unwrap_or_default();
    let dir = dir.split(':').next().unwrap_or_default();
    parse_with(text, folder, dir.into())
        .map_err(|problems| problems.render(&shown, masked(text)) + stop_note(problems.len()))
}

/// Reads a file's text; its folder is what relative names are below.
///
/// # Errors
/// All that is wrong with it, in the order of its lines.
pub fn parse(text: &str, folder: &Path) -> Result<Settings, Problems> {
    parse_with(text, folder, PathBuf::new()).map(|(settings, _)| settings)
}

/// As [`parse`], with another default of `dir`.
fn parse_with(text: &str, folder: &Path, dir: PathBuf) -> Result<(Settings, DataNodes), Problems> {
    let (table, errors) = DeTable::parse_recoverable(text);
    let mut found: Vec<Problem> =
        errors.iter().take(PROBLEMS_MAX).map(|error| misspelt(text, error)).collect();
    let torn: Vec<usize> = found.iter().map(|problem| problem.line).collect();
    let config = Config {
        adopts_version: true,
        adopts_endpoint: true,
        adopts_coverage: true,
        ..Config::new(IpAddr::from([0, 0, 0, 0]), PORT)
    };
    let data_nodes = DataNodes { adopts_timeout: true, ..DataNodes::default() };
    let mut parsed = ParsedOptions {
        config,
        data_nodes,
        bus_port: None,
        stands: false,
        dir,
        tls: ParsedTlsOptions::default(),
        metrics: None,
    };
    let mut odd: Vec<Problem> = as_written(table.get_ref())
        .into_iter()
        .filter_map(|(name, value)| take(text, name, value, &mut parsed).err())
        .take(PROBLEMS_MAX)
        .collect();
    agree(text, table.get_ref(), &parsed, folder, &mut odd);
    // What could not be read there has been told.
    odd.retain(|problem| !torn.contains(&problem.line));
    found.append(&mut odd);
    in_order(found).into_result(finish(parsed, folder))
}

/// The text with `*` for each letter of what may be a password, its names misspelt too: what is wrong
/// is told with its line.
fn masked(text: &str) -> String {
    let (table, _) = DeTable::parse_recoverable(text);
    let value = table.get_ref().get("requirepass").map_or(0..0, Spanned::span);
    let mut masked = String::with_capacity(text.len());
    let mut start = 0;
    for line in text.split_inclusive('\n') {
        let (name, rest) = line.split_once('=').unwrap_or((line, ""));
        let name = name.trim().trim_matches(['"', '\'']).to_ascii_lowercase();
        let secret = ["pass", "auth"].iter().any(|part| name.contains(part));
        let secret = secret || options::meant(&name) == Some("requirepass");
        let from = if secret { start + line.len() - rest.len() } else { usize::MAX };
        masked.extend(line.char_indices().map(|(at, letter)| {
            let at = start + at;
            if (at >= from || value.contains(&at)) && !letter.is_whitespace() { '*' } else { letter }
        }));
        start += line.len();
    }
    masked
}

fn finish(parsed: ParsedOptions, folder: &Path) -> (Settings, DataNodes) {
    let files = files(&parsed.tls, folder);
    let ParsedOptions { mut config, data_nodes, bus_port, stands, dir, tls, metrics } = parsed;
    config.tls =
        tls.port.map(|port| TlsPort { port, announce_port: tls.announce_port, cluster: tls.cluster });
    let (_, below) = below_bus(&config, &tls);
    config.bus_port = bus_port.unwrap_or_else(|| below.saturating_add(BUS_ABOVE));
    if let Role::Replica { stands: it } = &mut config.role {
        *it = stands;
    }
    (Settings { config, dir: folder.join(dir), tls: files, metrics }, data_nodes)
}

/// The files of TLS, if they are named.
fn files(parsed: &ParsedTlsOptions, folder: &Path) -> Option<Files> {
    let (certificate, key) = parsed.certificate.as_ref().zip(parsed.key.as_ref())?;
    Some(Files {
        certificate: folder.join(certificate),
        key: folder.join(key),
        authority: parsed.authority.as_ref().map(|path| folder.join(path)),
        clients: parsed.clients,
    })
}

/// The client port that the bus port is above unless it is said, and its option.
fn below_bus(config: &Config, tls: &ParsedTlsOptions) -> (&'static str, u16) {
    tls.port.filter(|_| tls.cluster).map_or(("port", config.port), |port| ("tls-port", port))
}

fn take(
    text: &str,
    name: &Spanned<std::borrow::Cow<'_, str>>,
    value: &Spanned<DeValue<'_>>,
    parsed: &mut ParsedOptions,
) -> Result<(), Problem> {
    let Some(choice) = options::find(name.get_ref()) else {
        let what = match value.get_ref().is_table() {
            true => format!("there are no sections, and no {}", quoted(name.get_ref())),
            false => format!("{} is not an option", quoted(name.get_ref())),
        };
        let problem = problem(text, name.span(), what, "one that `standind --gossip-template` lists");
        return Err(problem.or_nearest(options::meant(name.get_ref())));
    };
    choice.read_into(parsed, text, &Value::of(text, value))
}

/// What is right by itself and wrong together.
fn agree(text: &str, table: &DeTable<'_>, parsed: &ParsedOptions, folder: &Path, found: &mut Vec<Problem>) {
    let span = |name: &str| table.get(name).map_or(0..0, Spanned::span);
    let ParsedOptions { config, bus_port, stands, dir, tls, .. } = parsed;
    let line = |problem: &Problem| text.lines().nth(problem.line - 1).unwrap_or_default();
    let tls_is_torn = found.iter().any(|problem| line(problem).trim_start().starts_with("tls"));
    let mut wrong = |name: &str, what: String, expected: &str| {
        found.push(problem(text, span(name), what, expected));
    };
    let (name, port) = below_bus(config, tls);
    let others = [Some(config.port), tls.port];
    match bus_port {
        None if port > u16::MAX - BUS_ABOVE => {
            let what = format!("the bus port of {port} would be {}", u32::from(port) + 10_000);
            wrong(name, what, "a port up to 55535, or a bus-port as well");
        }
        None if others.contains(&Some(port + BUS_ABOVE)) => {
            wrong(name, format!("the bus has {}", port + BUS_ABOVE), "a bus-port as well");
        }
        Some(bus) if others.contains(&Some(*bus)) => {
            wrong("bus-port", format!("{bus} is the client port"), "a port other than the client port");
        }
        _ => {}
    }
    if !tls_is_torn {
        agree_on_tls(tls, config.port, folder, &mut wrong);
    }
    if *stands && !matches!(config.role, Role::Replica { .. }) {
        let what = format!("a {} does not stand for election", config.role.word());
        found.push(problem(text, span("stands"), what, "role = \"replica\" as well, or false"));
    }
    let whole = folder.join(dir);
    if !whole.is_dir() {
        let what = format!("{} is not a directory", whole.display());
        found.push(problem(text, span("dir"), what, "an existing directory"));
    } else if whole.join(config.state_file.as_ref()).is_dir() {
        let what = format!("{} is a directory", whole.join(config.state_file.as_ref()).display());
        found.push(problem(text, span("state-file"), what, "a file, or a path that does not exist yet"));
    }
}

/// As [`agree`], of what has to do with TLS.
fn agree_on_tls(
    parsed: &ParsedTlsOptions,
    port: u16,
    folder: &Path,
    wrong: &mut impl FnMut(&'static str, String, &'static str),
) {
    let ParsedTlsOptions { port: tls_port, cluster, clients, .. } = parsed;
    match tls_port {
        None if *cluster => {
            wrong("tls-cluster", "the TLS port is announced, but there is none".into(), "tls-port as well");
        }
        None if port == 0 => wrong("port", "no client could connect".into(), "a port, or tls-port as well"),
        Some(tls_port) if *tls_port == port => {
            wrong("tls-port", format!("{port} is the port without TLS"), "another port, or port = 0");
        }
        _ => {}
    }
    let named = [(CERTIFICATE, &parsed.certificate), (KEY, &parsed.key)];
    let asked = if *cluster { "tls-cluster" } else { "tls-port" };
    match (tls_port, files(parsed, folder)) {
        (None, _) => {
            let unused = named.iter().find(|(_, path)| path.is_some() && !cluster);
            if let Some((name, _)) = unused {
                wrong(name, "no port uses TLS".into(), "tls-port as well, or no certificate");
            }
        }
        (Some(_), None) => {
            let missing = named.iter().filter(|(_, path)| path.is_none()).map(|(name, _)| name);
            let what = format!("there is no {}", joined(missing, " and no "));
            wrong(asked, what, "a certificate and its key as well");
        }
        (Some(_), Some(files)) if files.authority.is_none() && (*cluster || *clients != Auth::No) => {
            let what = format!("there is no {AUTHORITY}: no certificate could be accepted");
            wrong(asked, what, "tls-ca-cert-file as well");
        }
        (Some(_), Some(files)) => {
            if let Err(unfit) = tls::load(&files) {
                wrong(unfit.option, unfit.what, unfit.expected);
            }
        }
    }
}

/// A place that is no TOML. What should stand there is known if its line names an option.
fn misspelt(text: &str, error: &toml::de::Error) -> Problem {
    let mut problem = toml_value::misspelt(text, error);
    let line = text.lines().nth(problem.line - 1).unwrap_or_default();
    if let Some((name, _)) = line.split_once('=')
        && let Some(choice) = options::find(name.trim())
        && error.message() != "duplicate key"
    {
        problem.expected = choice.takes.into();
    }
    problem
}

#[cfg(test)]
mod tests;
