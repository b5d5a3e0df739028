//! Scenarios with `set leases-only 1` ran on CTDB's kit in earlier releases. Here are their settings, verbs, facts and script
//! faults in the terms of the kit `cluster`.

use standin_base::machine::Noticed as _;
use standin_base::text::{Piece, Problem};
use standin_base::time::Duration;
use standin_cluster::{CheckConfig, Maintenance, Notice, Problem as NodeProblem};
use standin_sim_engine::kit::WrongSetting;
use standin_sim_engine::kit_helpers::{VIPS_MAX, ip_address, number, switch, take_rest};
use standin_sim_engine::plan::{NODES_MAX, Setup};
use standin_sim_engine::scenario::parse::SEED_DEFAULT;
use standin_sim_engine::scenario::words::{Words, host, one_of};
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::scripts::{ScriptFault, Scripts};

use super::ctdb_names::{NOTICES, TUNABLES};
use crate::facts::{Claim, count};
use crate::options::cidr;
use crate::settings::{Setting, VIPS_PER_NODE};
use crate::verbs::{Edit, Verb, is_valid, not_a_verb, on, whole_seconds, whom};

/// The setting that selected such a cluster.
pub(crate) const SETTING: (&str, &str) = ("leases-only", "1");

/// The events that `script-fail` and its like can name.
pub(crate) const EVENTS: &[&str] = &["monitor", "takeip", "releaseip", "startup"];

/// The verbs of CTDB's kit that the kit `cluster` does not have. From `gratarp` on they have no equivalent.
pub(crate) const VERBS: &[&str] = &[
    "write-nodes",
    "renodes",
    "restart-nodes",
    "reloadnodes",
    "write-addresses",
    "renew-addresses",
    "reloadips",
    "addip",
    "delip",
    "moveip",
    "disable",
    "enable",
    "stop-node",
    "continue",
    "ban",
    "unban",
    "shutdown",
    "restart-cleanly",
    "gratarp",
    "setifacelink",
    "write-tunables",
    "ipreallocate",
    "recover",
    "set-tunable",
    "ping",
    "version",
    "quorum",
    "upgrade",
    "forge",
    "babble",
    "record",
    "transaction",
];

/// The same for facts.
pub(crate) const FACTS: &[&str] = &["pnn", "flags", "banned", "runstate", "mode", "generation-agreed"];

/// The settings of CTDB's kit that have no equivalent, beside most tunables.
const CTDB_SETTINGS: &[&str] = &[
    "strict",
    "leases-version-1",
    "no-quorum",
    "deleted",
    "lock",
    "no-leader",
    "no-lmaster",
    "databases",
    "stub",
    "failover",
    "leader-timeout",
    "adopt-version",
    "home-nodes",
];

/// The checks that stand for the event `monitor`. The second fails on exit status 2, and the first on any other.
const MONITOR: &str = "monitor";
const MONITOR_SERVE_LAST: &str = "monitor-serve-last";

const CTDB_ONLY: &str = "belongs to CTDB, and a standin.toml cluster has nothing like it";
const SEE_MANUAL: &str = "the words of the protocol `cluster` in scenarios/README.md";

/// The settings of a run under their present names, after the defaults that `leases-only` implies.
pub(crate) fn settings(setup: &Setup) -> Result<Vec<Setting>, WrongSetting> {
    let mut all = Vec::new();
    let (mut public, mut per_node, mut public6, mut every) = (None, None, None, None);
    let mut is_former = false;
    for given in &setup.settings {
        let (name, value) = (given.0.to_ascii_lowercase(), given.1.as_str());
        let wrong = |expected: &str| WrongSetting::value(&given.0, value, expected);
        let value = match (name.as_str(), switch(value)) {
            ("leases-only" | "quorum" | "partial" | "noipfailback", Some(is_on)) => {
                if is_on {
                    "1"
                } else {
                    "0"
                }
            }
            _ => value,
        };
        let within = |least: u32, most: u32| {
            number(value, least..=most)
                .map(Some)
                .ok_or_else(|| wrong(&format!("a number from {least} to {most}")))
        };
        let mut set = |name: &str, value: &str| {
            all.push(Setting { name: name.to_owned(), value: value.to_owned(), given: given.clone() });
        };
        match (name.as_str(), value) {
            ("leases-only", "1") => is_former = true,
            ("leases-only", _) => return Err(wrong("1, or the protocol `ctdb`")),
            ("public", _) => public = within(0, VIPS_MAX)?,
            ("public-per-node", _) => per_node = within(0, VIPS_MAX / NODES_MAX)?,
            ("public6", _) => public6 = within(0, VIPS_MAX)?,
            ("monitorinterval", _) => every = within(1, 3_600)?,
            ("addresses", _) => set("node-addresses", value),
            ("public-addresses", _) => set("vips", value),
            ("public-interfaces", _) => set("interfaces", value),
            ("publicless", _) => set("witnesses", value),
            ("quorum", "1" | "fast") => set("timing", if value == "1" { "normal" } else { value }),
            ("quorum", _) => return Err(wrong("1 or fast: such a cluster always has leases")),
            ("noipfailback", _) => {
                set("return-home", if within(0, 1)? == Some(0) { "true" } else { "false" });
            }
            // The daemon changes addresses itself, knows its own, and needs only one interface with a link.
            ("scripts", "stock" | "builtin") | ("listen", "auto" | "configured") | ("partial", "0" | "1") => {
            }
            ("scripts", _) => return Err(wrong("stock or builtin")),
            ("listen", _) => return Err(wrong("auto or configured")),
            ("partial", _) => return Err(wrong("0 or 1")),
            _ if CTDB_SETTINGS.iter().chain(TUNABLES).any(|known| known.eq_ignore_ascii_case(&name)) => {
                let what = format!("`{}` {CTDB_ONLY}", given.0);
                return Err(WrongSetting {
                    name: given.0.clone(),
                    what,
                    expected: SEE_MANUAL.to_owned(),
                    nearest: None,
                });
            }
            _ => set(&name, value),
        }
    }
    let mut implied = Vec::new();
    if is_former {
        implied.extend(first_leader(setup).map(|host| ("first-leader", host.to_owned())));
        implied.extend([("return-home", "true".to_owned()), ("return-home-after", "0s".to_owned())]);
    }
    if is_former || every.is_some() {
        let times = format!("every={}s timeout=30s down-after=1 up-after=1", every.unwrap_or(15));
        implied
            .push(("checks", format!("{MONITOR} {times}, {MONITOR_SERVE_LAST} if-down=serve-last {times}")));
    }
    if public.or(per_node).or(public6).is_some() {
        let count = public.unwrap_or(setup.nodes * per_node.unwrap_or(VIPS_PER_NODE));
        let six = public6.unwrap_or(0).min(count);
        implied.push(("vips", format!("{}+{six}", count - six)));
    }
    let implied = implied.into_iter().map(|(name, value)| Setting {
        name: name.to_owned(),
        given: (name.to_owned(), value.clone()),
        value,
    });
    Ok(implied.chain(all).collect())
}

/// The node that led first on CTDB's kit with the default seed. Scenarios name it without having chosen it.
fn first_leader(setup: &Setup) -> Option<&'static str> {
    let has_kernel_fence = setup.settings.iter().any(|(name, value)| name == "fence" && value == "kernel");
    match (setup.seed, setup.nodes, has_kernel_fence) {
        (SEED_DEFAULT, 3, false) => Some("n0"),
        (SEED_DEFAULT, 2 | 3, _) | (SEED_DEFAULT, 4, false) => Some("n1"),
        (SEED_DEFAULT, 5, false) => Some("n4"),
        _ => None,
    }
}

/// Reads a verb of CTDB's kit.
pub(crate) fn action(verb: Piece<'_>, words: &mut Words<'_, '_>) -> Result<Vec<Verb>, Problem> {
    let drain = |whom, state, seconds| Verb::Drain { whom, state, seconds, force: true, on: None };
    let undrain = |whom, state| Verb::Undrain { whom, state, on: None };
    Ok(vec![match verb.text {
        "write-nodes" => Verb::Edit(words.who()?, nodes(words)?),
        "renodes" => Verb::Reconfigure(words.who()?, nodes(words)?),
        "restart-nodes" => {
            let who = words.who()?;
            return Ok(vec![Verb::Edit(who, nodes(words)?), Verb::Restart(who)]);
        }
        "restart" => Verb::Restart(words.who()?),
        "reloadnodes" => on(words).map(|_| Verb::Reload(Target::All))?,
        "write-addresses" => Verb::Edit(words.who()?, addresses(words)?),
        "renew-addresses" => Verb::Reconfigure(words.who()?, addresses(words)?),
        "reloadips" => Verb::Reload(words.who()?),
        "addip" => {
            const EXPECTED: &str = "an address with its prefix length: `10.1.0.77/16`";
            let (who, word) = (words.who()?, words.take(EXPECTED)?);
            cidr(word.text)
                .ok_or_else(|| word.problem(format!("{} is no such address", word.quoted()), EXPECTED))?;
            words.take("an interface: `eth1`")?;
            Verb::Reconfigure(who, Edit::Set("add-vip", word.text.to_owned()))
        }
        "delip" => Verb::Reconfigure(words.who()?, Edit::Set("remove-vip", ip_address(words)?.to_string())),
        "moveip" => Verb::Move { address: ip_address(words)?, to: words.host()?, on: on(words)? },
        "disable" => drain(whom(words)?, Maintenance::Drained, None),
        "stop-node" => drain(whom(words)?, Maintenance::Stopped, None),
        "ban" => drain(whom(words)?, Maintenance::Banned, Some(whole_seconds(words)?)),
        "enable" => undrain(whom(words)?, Maintenance::Drained),
        "continue" => undrain(whom(words)?, Maintenance::Stopped),
        "unban" => undrain(whom(words)?, Maintenance::Banned),
        "shutdown" => Verb::Stop(whom(words)?),
        "restart-cleanly" => Verb::RestartGracefully(whom(words)?),
        other if VERBS.contains(&other) => return Err(ctdb_only(verb)),
        _ => return Err(not_a_verb(verb)),
    }])
}

fn ctdb_only(word: Piece<'_>) -> Problem {
    word.problem(format!("{} {CTDB_ONLY}", word.quoted()), SEE_MANUAL)
}

/// The lines of CTDB's nodes file. Deleted and blank ones name no node.
fn nodes(words: &mut Words<'_, '_>) -> Result<Edit, Problem> {
    let mut live = Vec::new();
    for word in
        take_rest(words).into_iter().filter(|word| word.text != "blank" && !word.text.starts_with('-'))
    {
        if word.text.strip_prefix('n').is_some_and(|digits| digits.parse::<u32>().is_ok()) {
            host(word, words.hosts())?;
        }
        live.push(word.text);
    }
    Ok(set_or_break("nodes", live.join(" "), words.hosts()))
}

/// The lines of CTDB's public addresses file.
fn addresses(words: &mut Words<'_, '_>) -> Result<Edit, Problem> {
    let lines: Vec<_> = take_rest(words).iter().filter_map(|word| word.text.split('@').next()).collect();
    match lines[..] {
        [] => Err(words.missing("`original`, `none`, or lines: `10.1.0.10/16@eth1`")),
        ["none"] => Ok(Edit::Set("vips", "0".to_owned())),
        _ => Ok(set_or_break("vips", lines.join(","), words.hosts())),
    }
}

/// Wrong lines made a file that the daemon could not read.
fn set_or_break(option: &'static str, value: String, hosts: u32) -> Edit {
    if is_valid(option, &value, hosts) { Edit::Set(option, value) } else { Edit::Broken }
}

/// Reads a fact of CTDB's kit; none if it is not one.
pub(crate) fn fact(first: Piece<'_>, words: &mut Words<'_, '_>) -> Result<Option<Claim>, Problem> {
    let banned: fn(&NodeProblem) -> bool = |it| matches!(it, NodeProblem::Banned);
    Ok(Some(match first.text {
        "pnn" => Claim::Number(words.host()?, count(words)?),
        "banned" => words.host().map(|host| Claim::Problem(host, host, banned))?,
        "flags" => {
            type Test = fn(&NodeProblem) -> bool;
            let flags: [(Test, &str); 3] = [
                (|it| matches!(it, NodeProblem::Drained { .. }), "disabled"),
                (|it| matches!(it, NodeProblem::Stopped), "stopped"),
                (banned, "banned"),
            ];
            let (at, of, word) =
                (words.host()?, words.host()?, words.take("flags: `ok`, or `stopped|disabled`")?);
            for part in word.split('|').filter(|part| part.text != "ok") {
                one_of(part, "a flag", &flags)?;
            }
            let is_set = |flag| word.split('|').any(|part| part.text == flag);
            let each = flags.map(|(is, flag)| (Claim::Problem(at, of, is), is_set(flag)));
            Claim::All(each.into_iter().chain([(Claim::Running(at), true)]).collect())
        }
        "runstate" => {
            let host = words.host()?;
            let states =
                [((false, false), "RUNNING"), ((true, false), "STARTUP"), ((false, true), "SHUTDOWN")];
            let (starting, stopping) = words.one_of("a runstate of a standin.toml cluster", &states)?;
            Claim::All(vec![
                (Claim::Connected(host, host), true),
                (Claim::Problem(host, host, |it| matches!(it, NodeProblem::Starting)), starting),
                (Claim::Problem(host, host, |it| matches!(it, NodeProblem::ShuttingDown)), stopping),
            ])
        }
        "mode" | "generation-agreed" => return Err(ctdb_only(first)),
        // What only CTDB's machine reports can still be named, and never happens.
        "noticed" => match words.rest() {
            [_, kind] if NOTICES.contains(&kind.text) && !Notice::KINDS.contains(&kind.text) => {
                Claim::Noticed(words.host()?, words.notice_kind(NOTICES)?)
            }
            _ => return Ok(None),
        },
        _ => return Ok(None),
    }))
}

/// Whether a check only stands for the event `monitor`.
pub fn is_monitor(checks: &[CheckConfig], check: &str) -> bool {
    matches!(checks, [one, other] if one.name == MONITOR && other.name == MONITOR_SERVE_LAST)
        && (check == MONITOR || check == MONITOR_SERVE_LAST)
}

/// What the world's script faults do to a health check.
pub(crate) fn check_fault(scripts: &Scripts, checks: &[CheckConfig], check: &str) -> Option<ScriptFault> {
    let fault = scripts.fault_of(Some("monitor")).or_else(|| scripts.fault_of(None))?;
    let serves_last = matches!(fault, ScriptFault::Fails(2) | ScriptFault::FailsLate(2));
    (!is_monitor(checks, check) || serves_last == (check == MONITOR_SERVE_LAST)).then_some(fault)
}

/// What they do to a hook.
pub(crate) fn hook_fault(scripts: &Scripts, hook: &str) -> Option<ScriptFault> {
    let events = [("address-up", "takeip"), ("address-down", "releaseip"), ("start", "startup")];
    let event = events.into_iter().find(|(name, _)| *name == hook).map(|(_, event)| event);
    scripts.fault_of(event).or_else(|| scripts.fault_of(None))
}

/// After how long they make the kernel refuse an address, if they do.
pub(crate) fn refuses_addresses(scripts: &Scripts) -> Option<Duration> {
    match scripts.fault_of(Some("takeip"))? {
        ScriptFault::Fails(_) => Some(Duration::ZERO),
        ScriptFault::Hangs => Some(Duration::from_secs(30)),
        ScriptFault::Slow(_) | ScriptFault::FailsLate(_) => None,
    }
}
