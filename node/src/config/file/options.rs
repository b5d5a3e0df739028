//! Every option of the file: its section, its name, what it takes, its default, and what a person is told
//! of it. The template and the man page are generated from this table, and files are read by it.

mod address;
mod address_checks;
mod address_places;
mod check;
mod claims;
mod cluster;
mod commands;
mod man_page;
mod nodes;
mod placement;
mod probe;
mod recorder;
#[cfg(test)]
mod reference_pages;
mod services;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use standin_base::address_syntax::PublicAddress;
use standin_base::manual;
use standin_core::address_options::is_link_local;
use standin_core::time::Duration;

pub(crate) use self::man_page::man_page;
pub(super) use self::probe::KINDS;
use super::key_line;
use super::{Address, Check, ClusterFile, Commands};
use crate::config::toml_options::OptionSpec;

/// Where in the file an option stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Section {
    /// Above all sections.
    Top,
    /// `[[address]]`, any number of them.
    Address,
    Placement,
    /// `[[check]]`, any number of them.
    Check,
    Commands,
    Claims,
    Recorder,
}

impl Section {
    pub(super) const ALL: [Self; 7] = [
        Self::Top,
        Self::Address,
        Self::Placement,
        Self::Check,
        Self::Commands,
        Self::Claims,
        Self::Recorder,
    ];

    pub(super) fn name(self) -> &'static str {
        self.header().trim_matches(['[', ']'])
    }

    /// As files have it.
    pub(super) const fn header(self) -> &'static str {
        match self {
            Self::Top => "",
            Self::Address => "[[address]]",
            Self::Placement => "[placement]",
            Self::Check => "[[check]]",
            Self::Commands => "[commands]",
            Self::Claims => "[claims]",
            Self::Recorder => "[recorder]",
        }
    }

    /// Whether there may be several.
    pub(super) const fn repeats(self) -> bool {
        matches!(self, Self::Address | Self::Check)
    }

    /// What the template says of it.
    const fn says(self) -> &'static [&'static str] {
        match self {
            Self::Top => &[],
            Self::Address => &[
                "A floating address (virtual IP), or several with the same options. Repeat the section for up to 5000 addresses.",
            ],
            Self::Placement => &["Whether and when addresses fail back."],
            Self::Claims => &["Limits for the `claim` commands of all addresses."],
            Self::Recorder => &["The flight recorder, whose incidents `standin replay` runs again."],
            Self::Check => &[
                "A health check decides whether this node may serve addresses. It has exactly one of `command`, \
                 `process`, `http`,",
                "`tcp` and `file`. Repeat the section for each check. Checks run in parallel. A command gets the daemon's",
                "environment, and always HOME.",
            ],
            Self::Commands => &[
                "Hooks that this node runs with `/bin/sh -c`. The environment has the cause in STANDIN_REASON and, \
                 for an",
                "address, STANDIN_ADDRESS, STANDIN_PREFIX (the prefix length) and STANDIN_INTERFACE. Failover does not",
                "wait for hooks. The hooks of one address run in order, and so do those of the node. A failed hook is",
                "shown by `standin status`, and moves nothing. STANDIN_NODE is this node's address, and STANDIN_NODE_NAME its name, or",
                "its address if it has none. For an address, STANDIN_SERIAL rises with each of its moves,",
                "and STANDIN_METRIC falls.",
            ],
        }
    }
}

/// What has been read so far. Options of a section that repeats are those of its last one.
#[derive(Debug, Default)]
pub(super) struct Parsed {
    pub(super) file: ClusterFile,
    /// No node was misspelt, so an address that is not in the list is no node.
    pub(super) nodes_are_known: bool,
    /// The names of all checks, known before their sections are read.
    pub(super) check_names: Vec<String>,
    unit_names: std::collections::BTreeSet<String>,
    origin: Origin,
    /// The main file.
    pub(super) path: PathBuf,
    /// The line of the value that is being read, counted through all files.
    pub(super) line: usize,
    /// The line in which each node's address and each floating address first occurs.
    address_lines: BTreeMap<IpAddr, usize>,
    /// The line of each check's name.
    check_lines: BTreeMap<String, usize>,
    common_nodes: address_places::CommonNodes,
    /// The addresses of the current section after its first.
    pub(super) further_addresses: Vec<PublicAddress>,
    /// The current section is being read again, for one of those.
    pub(super) is_repeating: bool,
}

/// What the user has written, which decides how a conflict is worded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Origin {
    #[default]
    Files,
    /// It has neither lines nor sections.
    CommandLine,
}

impl Parsed {
    /// The defaults, for the main file at this path.
    pub(super) fn new(path: PathBuf, origin: Origin) -> Self {
        let commands = Commands { timeout: Duration::from_secs(10), ..Commands::default() };
        let return_home_after = Duration::from_secs(40);
        let file = ClusterFile { return_home_after, reset_clients: true, commands, ..ClusterFile::default() };
        Self { file, origin, path, ..Self::default() }
    }

    /// Begins a section, with its defaults.
    pub(super) fn begin(&mut self, section: Section, line: usize) {
        self.is_repeating = false;
        match section {
            Section::Address => self.file.addresses.push(Address::new(line)),
            Section::Check => self.file.checks.push(Check::default()),
            Section::Top | Section::Placement | Section::Commands | Section::Claims | Section::Recorder => {}
        }
    }

    /// Ends a message about a conflict with what is in this line.
    pub(super) fn see(&self, line: usize) -> String {
        match self.origin {
            Origin::CommandLine => String::new(),
            Origin::Files if self.file.fragments.is_empty() => format!("; see line {line}"),
            Origin::Files => format!("; see {}", self.file.place(&self.path, line)),
        }
    }

    /// What a message says of an address that occurs again.
    pub(super) const fn repetition(&self) -> &'static str {
        match self.origin {
            Origin::Files => "already has a section",
            Origin::CommandLine => "is listed twice",
        }
    }

    /// Ends a message about a conflict with the line that has this address.
    fn see_address(&self, address: IpAddr) -> String {
        self.address_lines.get(&address).map(|line| self.see(*line)).unwrap_or_default()
    }

    pub(super) fn address(&mut self) -> &mut Address {
        self.file.addresses.last_mut().expect("its section has begun")
    }

    /// Sets the address of the current section. A further section of a link-local address adds to the options of the
    /// earlier ones.
    pub(super) fn set_address(&mut self, public: PublicAddress) {
        let (section, earlier) = self.file.addresses.split_last_mut().expect("its section has begun");
        if is_link_local(public.address)
            && let Some(previous) = earlier.iter().rfind(|other| other.public.address == public.address)
        {
            section.take_shared_options(previous);
        }
        section.public = public;
    }

    fn check(&mut self) -> &mut Check {
        self.file.checks.last_mut().expect("its section has begun")
    }
}

pub(super) type Spec = OptionSpec<Parsed>;

/// All options, in the template's order. They are read in this order too: nodes before the options that
/// name them.
pub(super) fn all() -> impl Iterator<Item = &'static Spec> + Clone {
    Section::ALL.into_iter().flat_map(of)
}

/// The options of a section.
pub(super) fn of(section: Section) -> impl Iterator<Item = &'static Spec> + Clone {
    let options = match section {
        Section::Top => cluster::CLUSTER,
        Section::Address => address::ADDRESS,
        Section::Placement => placement::PLACEMENT,
        Section::Check => check::CHECK,
        Section::Commands => commands::COMMANDS,
        Section::Claims => claims::CLAIMS,
        Section::Recorder => recorder::RECORDER,
    };
    let first = if section == Section::Check { probe::PROBE } else { &[] };
    first.iter().chain(options)
}

/// The options of a section that the template and the manual show.
pub(super) fn listed(section: Section) -> impl Iterator<Item = &'static Spec> + Clone {
    of(section).filter(|option| !option.description().is_empty())
}

/// A file with every option, its unit and its default. It sets only `key-file`.
/// Without its comments' marks it is a valid file, except that a check has only one kind.
#[must_use]
pub fn template() -> String {
    let mut out = String::from(
        "# The cluster's configuration, identical on all nodes. Omitted options have their defaults. Lines that start\n\
         # with `#` and no space are examples. To use one, remove the `#` from it and from its section's [header].\n\
         # Apply changes with `systemctl reload standin`. See `man 5 standin.toml`.\n\
         # The files standin.d/*.toml beside this one are read after it. Each option may be set in one file only.\n",
    );
    for section in Section::ALL {
        if section != Section::Top {
            out.push('\n');
            section.says().iter().for_each(|line| out.push_str(&format!("# {line}\n")));
            out.push_str(&format!("#{}\n", section.header()));
        }
        listed(section).for_each(|option| option.describe(&mut out, true));
    }
    manual::installed(&out).replace(&format!("#{}", key_line::KEY_LINE), key_line::KEY_LINE)
}
