//! Every option of the file: its section, its name, what it takes, its default, and what a person is told
//! of it. The template and the man page are generated from this table, and files are read by it.

mod address;
mod address_checks;
mod check;
mod claims;
mod cluster;
mod commands;
mod man_page;
mod nodes;
mod placement;
mod probe;

use std::net::{IpAddr, Ipv4Addr};

use standin_core::address_syntax::PublicAddress;
use standin_core::time::Duration;

pub(crate) use self::man_page::man_page;
pub(super) use self::probe::KINDS;
use super::option_values::node;
use super::{Address, AddressChecks, Check, CheckOptions, ClusterFile, Commands, IfDown, Test};
use crate::config::toml_options::OptionSpec;
use crate::config::toml_value::{InvalidValue, Value};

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
}

impl Section {
    pub(super) const ALL: [Self; 6] =
        [Self::Top, Self::Address, Self::Placement, Self::Check, Self::Commands, Self::Claims];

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
            Self::Address => {
                &["A floating address (virtual IP). Repeat the section for each address, up to 5000."]
            }
            Self::Placement => &["Whether and when addresses fail back."],
            Self::Claims => &["Limits for the `claim` commands of all addresses."],
            Self::Check => &[
                "A health check decides whether this node may serve addresses. It has exactly one of `command`, \
                 `process`, `http`,",
                "`tcp` and `file`. Repeat the section for each check. Checks run in parallel.",
            ],
            Self::Commands => &[
                "Hooks that this node runs with `/bin/sh -c`. The environment has the cause in STANDIN_REASON and, \
                 for an",
                "address, STANDIN_ADDRESS, STANDIN_PREFIX (the prefix length) and STANDIN_INTERFACE. Failover does not",
                "wait for hooks. The hooks of one address run in order, and so do those of the node. A failed hook is",
                "logged and has no other effect.",
            ],
        }
    }
}

/// What has been read so far. Options of a section that repeats are those of its last one.
#[derive(Debug)]
pub(super) struct Parsed {
    pub(super) file: ClusterFile,
    /// No node was misspelt, so an address that is not in the list is no node.
    pub(super) nodes_are_known: bool,
    /// The names of all checks, known before their sections are read.
    pub(super) check_names: Vec<String>,
}

impl Default for Parsed {
    fn default() -> Self {
        let commands = Commands { timeout: Duration::from_secs(10), ..Commands::default() };
        let return_home_after = Duration::from_secs(40);
        let file = ClusterFile { return_home_after, reset_clients: true, commands, ..ClusterFile::default() };
        Self { file, nodes_are_known: false, check_names: Vec::new() }
    }
}

impl Parsed {
    /// Begins a section, with its defaults.
    pub(super) fn begin(&mut self, section: Section, line: usize) {
        match section {
            Section::Address => {
                let address = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
                let public = PublicAddress { address, bits: 0, interfaces: Vec::new() };
                self.file.addresses.push(Address {
                    public,
                    prefer: Vec::new(),
                    group: None,
                    label: None,
                    routes: Vec::new(),
                    rules: Vec::new(),
                    line,
                });
            }
            Section::Check => self.file.checks.push(Check {
                name: String::new(),
                test: Test::Command(String::new()),
                if_down: IfDown::ServeNothing,
                every: Duration::from_secs(1),
                timeout: Duration::from_secs(3),
                down_after: 2,
                up_after: 2,
            }),
            Section::Top | Section::Placement | Section::Commands | Section::Claims => {}
        }
    }

    fn address(&mut self) -> &mut Address {
        self.file.addresses.last_mut().expect("its section has begun")
    }

    fn address_checks(&mut self) -> &mut AddressChecks {
        let address = self.address().public.address;
        self.file.address_checks.entry(address).or_default()
    }

    fn check_options(&mut self) -> &mut CheckOptions {
        let name = self.check().name.clone();
        self.file.check_options.entry(name).or_default()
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
    };
    let first = if section == Section::Check { probe::PROBE } else { &[] };
    first.iter().chain(options)
}

fn one_of_the_nodes(value: &Value<'_>, parsed: &Parsed) -> Result<IpAddr, InvalidValue> {
    known_node(node(value)?, parsed)
}

fn known_node(node: IpAddr, parsed: &Parsed) -> Result<IpAddr, InvalidValue> {
    if let Some(first) = parsed.file.node_at(node).filter(|first| *first != node) {
        let what = format!("{node} is not the first address of its node");
        return Err(InvalidValue::says(what).meant(format!("\"{first}\"")));
    }
    if parsed.nodes_are_known && !parsed.file.nodes.contains(&node) {
        return Err(InvalidValue::says(format!("{node} is not one of the nodes")));
    }
    Ok(node)
}

/// A file with every option, its unit and its default. Without its comments' marks it is a valid file, except that
/// a check has only one kind.
#[must_use]
pub fn template() -> String {
    let mut out = String::from(
        "# The cluster's configuration, identical on all nodes. Omitted options have their defaults. Lines that start\n\
         # with `#` and no space are examples. Apply changes with `systemctl reload standin`. See `man 5 \
         standin.toml`.\n",
    );
    for section in Section::ALL {
        if section != Section::Top {
            out.push('\n');
            section.says().iter().for_each(|line| out.push_str(&format!("# {line}\n")));
            // An example of what repeats would be one of it.
            let mark = if section.repeats() { "#" } else { "" };
            out.push_str(&format!("{mark}{}\n", section.header()));
        }
        of(section).for_each(|option| option.describe(&mut out, section.repeats()));
    }
    out
}
