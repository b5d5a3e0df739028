//! `sim`: decides whether one seed or a campaign is run, and of which protocols.

use std::io::{self, IsTerminal as _};
use std::slice;

use super::campaign::Participant;
use super::options::{Sim, Verb, families};
use super::protocol_options::{ProtocolOption, Selection, knows_all, warn_if_not_tunable};
use super::{
    Program, Protocol, Refusal, campaign, checks, merge, plant_bench, print, single_run, wall_clock,
};
use crate::kit::Kit;

/// Does what `sim` was asked for.
pub(super) fn run(program: Program<'_>, args: &Sim) -> Result<u8, Refusal> {
    match &args.verb {
        Some(Verb::Merge(args)) => return merge::run(program, args),
        Some(Verb::Bench(args)) => return plant_bench::run(program, args),
        None => {}
    }
    let asked = args.protocol.as_deref();
    let several = asked.map_or(Some(program.protocols), |word| program.several(word));
    if args.checks.is_some() || args.plant.as_deref() == Some("list") {
        let protocols = match several {
            Some(several) => several,
            None => &[program.protocol(asked.unwrap_or_default())?][..],
        };
        print(&match &args.checks {
            Some(names) => checks::told(protocols, names).map_err(|refusal| {
                let options: Vec<_> = names.split(',').map(ProtocolOption::Check).collect();
                Selection::Named(protocols).explain(program, &options, refusal)
            })?,
            None => plants(protocols, args),
        });
        return Ok(0);
    }
    if args.bursts || args.pairs || args.triples {
        return short_runs(program, args);
    }
    let Some(default) = program.default_protocol() else {
        return Err(Refusal::usage("there is no protocol to simulate".to_owned()));
    };
    match (args.seeds.zip(several), asked) {
        (Some((seeds, _)), None) if !args.lists_families() => {
            campaign::run(program, args, seeds, &fitting_participants(program, default, args)?)
        }
        (Some((seeds, protocols)), Some(_)) if !args.lists_families() => {
            campaign::run(program, args, seeds, &named_participants(program, protocols, args)?)
        }
        (_, Some(all)) if several.is_some() && args.lists_families() => {
            Err(Refusal::usage(format!("--faults list: name one protocol, not `{all}`")))
        }
        (_, Some(all)) if several.is_some() => {
            Err(Refusal::usage(format!("--protocol: `{all}` requires --seeds")))
        }
        (_, Some(asked)) => run_named(program, &program.protocol(asked)?, args),
        (_, None) => run_default(program, default, args),
    }
}

fn run_named(program: Program<'_>, protocol: &Protocol, args: &Sim) -> Result<u8, Refusal> {
    let selection = Selection::Named(slice::from_ref(protocol));
    (protocol.alone)(program, args)
        .map_err(|refusal| selection.explain(program, &ProtocolOption::all_of(args), refusal))
}

fn run_default(program: Program<'_>, default: &Protocol, args: &Sim) -> Result<u8, Refusal> {
    let selection = Selection::Default(default);
    if args.tuned && default.is_default_for_seeds {
        selection.require(program, ProtocolOption::Tuned)?;
    }

    (default.alone)(program, args)
        .map_err(|refusal| selection.explain(program, &ProtocolOption::all_of(args), refusal))
}

/// `--bursts`, `--pairs` and `--triples`, by default with the first protocol that has them.
fn short_runs(program: Program<'_>, args: &Sim) -> Result<u8, Refusal> {
    let capable = program.protocols.iter().find(|protocol| protocol.bursts.is_some()).copied();
    let asked = args.protocol.as_deref().map(|name| program.protocol(name)).transpose()?;
    let Some((bursts, run)) = asked.or(capable).and_then(|protocol| protocol.bursts) else {
        let hint = capable.map(|protocol| format!("; expected --protocol {}", protocol.name));
        return Err(Refusal::usage(format!(
            "this protocol has no --bursts, --pairs or --triples{}",
            hint.unwrap_or_default()
        )));
    };
    run(program, args, bursts)
}

/// The names of the planted bugs; of several protocols' under the name of each.
fn plants(protocols: &[Protocol], args: &Sim) -> String {
    let names = |protocol: &Protocol, indent: &str| {
        let describe = |name, seeds| {
            (protocol.describe_plant)(name)
                .map_or_else(|| format!("Found within {seeds} seeds."), String::from)
        };
        listing(
            protocol.plants.iter().map(|&(name, seeds)| (name, describe(name, seeds))).collect(),
            indent,
            args,
        )
    };
    match protocols {
        [one] => names(one, ""),
        _ => protocols.iter().map(|one| format!("{}\n{}", one.name, names(one, "  "))).collect(),
    }
}

/// A line for each name. On a terminal, or with `--verbose`, its description follows.
fn listing(rows: Vec<(&str, String)>, indent: &str, args: &Sim) -> String {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    let line = |(name, description): (&str, String)| match args.verbose || io::stdout().is_terminal() {
        true => format!("{indent}{name:width$}  {description}").trim_end().to_owned() + "\n",
        false => format!("{indent}{name}\n"),
    };
    rows.into_iter().map(line).collect()
}

fn describe_family<K: Kit>(name: &str) -> String {
    let mut lines = K::FAULT_DESCRIPTIONS.lines().chain(include_str!("../plan/faults.txt").lines());
    lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).unwrap_or_default().into()
}

/// The participants of a campaign with `--protocol`: each must accept the options.
fn named_participants(
    program: Program<'_>,
    protocols: &[Protocol],
    args: &Sim,
) -> Result<Vec<Participant>, Refusal> {
    let options = ProtocolOption::all_of(args);
    let mut participants = Vec::new();
    for protocol in protocols {
        let selection = Selection::Named(slice::from_ref(protocol));
        let participant = (protocol.participant)(args);
        participants.push(participant.map_err(|refusal| selection.explain(program, &options, refusal))?);
    }
    Ok(participants)
}

/// The participants of a campaign without `--protocol`: those that accept the options.
fn fitting_participants(
    program: Program<'_>,
    default: &Protocol,
    args: &Sim,
) -> Result<Vec<Participant>, Refusal> {
    let fitting: Vec<_> =
        program.protocols.iter().filter_map(|protocol| (protocol.participant)(args).ok()).collect();
    if !fitting.is_empty() {
        return Ok(fitting);
    }

    // All refuse. The most useful error is that of a protocol which has all the options.
    let options = ProtocolOption::all_of(args);
    let meant = [default].into_iter().chain(program.protocols).find(|protocol| knows_all(protocol, &options));
    let participant = match meant {
        Some(protocol) => (protocol.participant)(args),
        None => (default.participant)(args)
            .map_err(|refusal| Selection::Default(default).explain(program, &options, refusal)),
    };
    Ok(vec![participant?])
}

/// Does what `sim` was asked for, with one protocol.
pub(super) fn alone<K: Kit>(program: Program<'_>, args: &Sim) -> Result<u8, Refusal> {
    if args.lists_families() {
        let rows = families::<K>(args).into_iter().map(|name| (name, describe_family::<K>(name)));
        print(&listing(rows.collect(), "", args));
        return Ok(0);
    }
    let campaign_only = [("--jobs", args.jobs.is_some()), ("--minutes", args.minutes.is_some())];
    if let Some((option, _)) = campaign_only.into_iter().find(|(_, given)| *given && args.seeds.is_none()) {
        return Err(Refusal::usage(format!("{option} requires --seeds")));
    }
    let overrides = args.overrides::<K>()?;
    match args.seeds {
        Some(seeds) => campaign::run(program, args, seeds, &[Participant::of::<K>(args)?]),
        None => {
            warn_if_not_tunable::<K>(args);
            single_run::run::<K>(program, args, args.seed.unwrap_or_else(wall_clock::seed), &overrides)
        }
    }
}
