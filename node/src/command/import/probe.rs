//! What an imported check tests, as options of `[[check]]` or as a line for the shell.

use std::net::{IpAddr, SocketAddr};

use standin_core::time::Duration;

use super::draft::{Section, list, quoted};
use crate::config::words::{joined, shell_word};

/// A `[[check]]` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Check {
    pub(super) name: String,
    pub(super) probe: Probe,
    /// `NAME` or `NAME:GROUP`; none for root.
    pub(super) user: Option<String>,
    pub(super) every: Duration,
    pub(super) timeout: Option<Duration>,
    pub(super) down_after: i64,
    pub(super) up_after: i64,
    pub(super) invert: bool,
    /// It is normal for this check to be down on all hosts.
    pub(super) is_flag: bool,
    pub(super) effects: Effects,
}

/// What a check does beside giving a result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effects {
    #[default]
    None,
    /// It runs a script of the operator's.
    Possible,
    /// It starts, stops or signals a process.
    Known,
}

impl Check {
    /// A check on which each result takes effect at once.
    pub(super) fn new(name: &str, probe: Probe, every: Duration) -> Self {
        let (name, user, timeout) = (name.to_owned(), None, None);
        Self {
            name,
            probe,
            user,
            every,
            timeout,
            down_after: 1,
            up_after: 1,
            invert: false,
            is_flag: false,
            effects: Effects::None,
        }
    }

    /// The check that is up exactly while this one is down.
    pub(super) fn inverted(&self) -> Self {
        Self {
            name: format!("not-{}", self.name),
            down_after: self.up_after,
            up_after: self.down_after,
            invert: !self.invert,
            ..self.clone()
        }
    }
}

/// What a check runs or reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    /// A program and its arguments.
    Program(Vec<String>),
    Shell(String),
    /// A process of this name, in any network namespace.
    Process(String),
    Tcp(SocketAddr),
    /// Certificates are not verified. Without `statuses`, 200 to 299 pass.
    Http {
        url: String,
        host: Option<String>,
        statuses: Vec<u16>,
    },
    /// The number in a file is within these bounds.
    File {
        path: String,
        least: Option<i64>,
        most: Option<i64>,
    },
}

impl Probe {
    /// Adds its options to a section.
    pub(super) fn write(&self, section: Section) -> Section {
        match self {
            Self::Program(words) => section.required("command", list(words)),
            Self::Shell(line) => section.required("command", quoted(line)),
            // keepalived searches all of /proc, so it finds a container's process too.
            Self::Process(name) => {
                section.required("process", quoted(name)).required("any-namespace", "true")
            }
            Self::Tcp(server) => section.required("tcp", quoted(&server.to_string())),
            Self::Http { url, host, statuses } => section
                .required("http", quoted(url))
                .optional("host", host.as_deref().map(quoted))
                .optional("status", (!statuses.is_empty()).then(|| format!("{statuses:?}")))
                .optional("verify", url.starts_with("https").then(|| "false".to_owned())),
            Self::File { path, least, most } => section
                .required("file", quoted(path))
                .optional("at-least", least.map(|least| least.to_string()))
                .optional("at-most", most.map(|most| most.to_string())),
        }
    }

    /// Whether it only tests that a process runs or a link is up, and so cannot tell a primary from a replica.
    pub(super) fn tests_presence(&self) -> bool {
        match self {
            Self::Process(_) | Self::Tcp(_) => true,
            Self::Program(words) => ["pidof", "pgrep", "killall", "pkill", "systemctl", "service"]
                .contains(&words[0].rsplit('/').next().unwrap_or_default()),
            Self::File { path, .. } => path.starts_with("/sys/class/net/"),
            Self::Shell(_) | Self::Http { .. } => false,
        }
    }

    /// The same test as a line for the shell.
    pub(super) fn shell_line(&self) -> String {
        match self {
            Self::Program(words) => joined(words.iter().map(shell_word), " "),
            Self::Shell(line) => line.clone(),
            Self::Process(name) => format!("pgrep -x {}", shell_word(literal_pattern(name))),
            Self::Tcp(server) => format!("bash -c '</dev/tcp/{}/{}'", server.ip(), server.port()),
            Self::Http { url, host, statuses } => {
                let host =
                    host.as_ref().map_or(String::new(), |host| format!(" -H Host:{}", shell_word(host)));
                let codes = if statuses.is_empty() {
                    "2..".to_owned()
                } else {
                    joined(statuses.iter().map(u16::to_string), "|")
                };
                format!(
                    "curl -gks -o /dev/null -w '%{{http_code}}'{host} {} | grep -qE '{codes}'",
                    shell_word(url)
                )
            }
            Self::File { path, least, most } => {
                let least = least.map(|least| format!("int(n) < {least}"));
                let outside =
                    joined(least.into_iter().chain(most.map(|most| format!("int(n) > {most}"))), " || ");
                format!("awk 'BEGIN {{ getline n < ARGV[1]; exit ({outside}) }}' {}", shell_word(path))
            }
        }
    }
}

/// A shell command that succeeds on these nodes only. All nodes share one file, so a line that only some of them had
/// must find out where it runs.
pub(super) fn is_one_of(nodes: &[IpAddr]) -> String {
    format!("ip -o address | grep -qF {}", joined(nodes.iter().map(|node| format!("-e \" {node}/\"")), " "))
}

/// A regular expression that matches exactly this text.
pub(super) fn literal_pattern(text: &str) -> String {
    let escape =
        |letter: char| r"\.[]()*+?{}|^$".contains(letter).then_some('\\').into_iter().chain([letter]);
    text.chars().flat_map(escape).collect()
}
