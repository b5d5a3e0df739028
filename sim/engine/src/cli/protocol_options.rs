//! Options that only some protocols have. If the simulated protocol lacks one, the error names the `--protocol` that has it.

use std::fmt;

use super::option_values::Choice;
use super::options::{Sim, all_families, plants, quoted};
use super::trace_view::has_line_kind;
use super::{Program, Protocol, Refusal, checks};
use crate::kit::{ConfigFile, Kit};
use crate::plan::Setup;

/// An option of `sim`, with one of its values.
#[derive(Clone, Copy, Debug)]
pub(super) enum ProtocolOption<'a> {
    File { kind: ConfigFile, flag: &'static str },
    Setting { name: &'a str, value: &'a str },
    Tuned,
    Plant(&'a str),
    Family(&'a str),
    Hide(&'a str),
    Check(&'a str),
}

/// How far a protocol understands an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Support {
    None,
    /// It has a setting of this name, but refuses the value.
    NameOnly,
    Full,
}

/// The protocols that a command line has selected.
#[derive(Clone, Copy)]
pub(super) enum Selection<'p> {
    /// There is no `--protocol`.
    Default(&'p Protocol),
    Named(&'p [Protocol]),
}

impl<'a> ProtocolOption<'a> {
    /// Those that a run refuses if its protocol lacks them.
    pub(super) fn all_of(args: &'a Sim) -> Vec<Self> {
        let mut options: Vec<_> = args.files().map(|(kind, flag, _)| Self::File { kind, flag }).collect();
        options.extend(args.settings.iter().map(|(name, value)| Self::Setting { name, value }));
        options.extend(args.plant.as_deref().map(Self::Plant));
        if let Some(Choice::Families(names)) = args.faults.as_ref().map(|faults| &faults.choice) {
            options.extend(names.iter().map(|name| Self::Family(name)));
        }
        options.extend(args.view.hide.iter().map(|kind| Self::Hide(kind)));
        options
    }
}

impl fmt::Display for ProtocolOption<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File { flag, .. } => f.write_str(flag),
            Self::Setting { name, value } => write!(f, "--set {}={}", quoted(name), quoted(value)),
            Self::Tuned => f.write_str("--tuned"),
            Self::Plant(name) => write!(f, "--plant {name}"),
            Self::Family(name) => write!(f, "--faults {name}"),
            Self::Hide(kind) => write!(f, "--hide {kind}"),
            Self::Check(name) => write!(f, "--checks {name}"),
        }
    }
}

impl Selection<'_> {
    /// Improves a refusal if one of the `options` belongs to a protocol that is not selected.
    pub(super) fn explain(
        self,
        program: Program<'_>,
        options: &[ProtocolOption<'_>],
        refusal: Refusal,
    ) -> Refusal {
        for &option in options {
            let Some(advice) = self.advice(program, option, options) else { continue };
            if self.support(option) == Support::None {
                return self.refusal(option, &advice);
            }
            // The user may well have meant the selected protocol's setting, so its values stay in the message.
            return Refusal { said: format!("{}\n  for `{option}`, {advice}", refusal.said), ..refusal };
        }
        refusal
    }

    /// Refuses an option that the selected protocols would ignore, if another protocol has it.
    pub(super) fn require(self, program: Program<'_>, option: ProtocolOption<'_>) -> Result<(), Refusal> {
        match self.advice(program, option, &[]) {
            Some(advice) => Err(self.refusal(option, &advice)),
            None => Ok(()),
        }
    }

    fn refusal(self, option: ProtocolOption<'_>, advice: &str) -> Refusal {
        Refusal::usage(format!("`{option}` does not apply to {self}\n  {advice}"))
    }

    /// Names the protocols that understand `option` better than the selected ones. Prefers those that know `all` options.
    fn advice(
        self,
        program: Program<'_>,
        option: ProtocolOption<'_>,
        all: &[ProtocolOption<'_>],
    ) -> Option<String> {
        let selected = self.support(option);
        let mut owners: Vec<_> =
            program.protocols.iter().filter(|protocol| (protocol.support)(option) > selected).collect();
        if owners.is_empty() {
            return None;
        }
        if owners.iter().any(|owner| knows_all(owner, all)) {
            owners.retain(|owner| knows_all(owner, all));
        }

        let verb = match self {
            Self::Default(_) => "add",
            Self::Named(_) => "use",
        };
        let choices: Vec<_> = owners
            .iter()
            .map(|owner| format!("`--protocol {}` to simulate {}", owner.name, owner.description()))
            .collect();
        Some(format!("{verb} {}", choices.join(", or ")))
    }

    fn support(self, option: ProtocolOption<'_>) -> Support {
        match self {
            Self::Default(protocol) => (protocol.support)(option),
            Self::Named(protocols) => {
                protocols.iter().map(|protocol| (protocol.support)(option)).max().unwrap_or(Support::None)
            }
        }
    }
}

impl fmt::Display for Selection<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default(protocol) => write!(f, "{}, which is simulated by default", protocol.description()),
            Self::Named(protocols) => {
                let descriptions: Vec<_> = protocols.iter().map(Protocol::description).collect();
                f.write_str(&descriptions.join(" or "))
            }
        }
    }
}

/// Whether a protocol has each of these options, whatever their values.
pub(super) fn knows_all(protocol: &Protocol, options: &[ProtocolOption<'_>]) -> bool {
    options.iter().all(|&option| (protocol.support)(option) > Support::None)
}

/// Warns if `--tuned` has no effect. That is no error, because campaigns of all protocols and their failures' commands have it.
pub(super) fn warn_if_not_tunable<K: Kit>(args: &Sim) {
    if args.tuned && K::TUNING.is_empty() {
        eprintln!("warning: `--tuned` has no effect on the protocol `{}`, which has no tunables", K::NAME);
    }
}

/// How far a kit understands an option.
pub(super) fn support<K: Kit>(option: ProtocolOption<'_>) -> Support {
    let is_known = match option {
        ProtocolOption::Setting { name, value } => return support_of_setting::<K>(name, value),
        ProtocolOption::File { kind, .. } => K::read_config(kind, b"").is_some(),
        ProtocolOption::Tuned => !K::TUNING.is_empty(),
        ProtocolOption::Plant(name) => plants::<K>().contains(&name),
        ProtocolOption::Family(name) => all_families::<K>().contains(&name),
        ProtocolOption::Hide(kind) => has_line_kind::<K>(kind),
        ProtocolOption::Check(name) => checks::exists::<K>(name),
    };
    if is_known { Support::Full } else { Support::None }
}

fn support_of_setting<K: Kit>(name: &str, value: &str) -> Support {
    let nodes = K::SIZES.into_iter().max().unwrap_or(1);
    let expected_instead = |name: &str| {
        let settings = vec![(name.to_owned(), value.to_owned())];
        K::new(&Setup { seed: 1, nodes, settings, plant: None }).err().map(|wrong| wrong.expected)
    };

    // A kit has no list of its settings, but it expects the same instead of every name that it does not know.
    match expected_instead(name) {
        None => Support::Full,
        expected if expected == expected_instead("no-such-setting") => Support::None,
        Some(_) => Support::NameOnly,
    }
}
