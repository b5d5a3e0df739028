//! `sim --checks`: what each check promises.

use std::collections::BTreeSet;

use standin_base::text::nearest;

use super::report::facts;
use super::{Protocol, Refusal};
use crate::check::{BoundedWork, OF_EVERY_RUN, Promise};
use crate::kit::Kit;
use crate::plan::Setup;

/// A check, and what it promises.
#[derive(Clone, Copy, Debug)]
pub(super) struct Check {
    name: &'static str,
    promise: &'static str,
}

/// What no checker looks after.
const WITHOUT_CHECKER: [(&str, &str); 4] = [
    ("determinism", "With `--check-determinism`: two runs of a seed leave the same trace."),
    ("error-notice", "No daemon reports an error."),
    ("exits", "In a scenario with `exits none`: no daemon exits with an error."),
    ("expect", "A scenario's expectations are met in time."),
];

/// The checks of a protocol's runs, in the order of its reports.
pub(super) fn of<K: Kit>() -> Result<Vec<Check>, Refusal> {
    let nodes = K::SIZES.into_iter().max().unwrap_or(1);
    let settings = K::CHECKED_SETTINGS.iter().map(|&(name, value)| vec![(name.to_owned(), value.to_owned())]);
    let mut checkers = Vec::new();
    for settings in [Vec::new()].into_iter().chain(settings) {
        let setup = Setup { seed: 1, nodes, settings, plant: None };
        checkers.extend(K::new(&setup)?.checkers(&setup));
    }
    checkers.push(Box::new(BoundedWork::default()));
    let mut checks: Vec<Check> = Vec::new();
    for checker in checkers {
        let name = checker.name();
        if !checks.iter().any(|check| check.name == name) {
            checks.push(Check { name, promise: checker.promise() });
        }
    }
    checks.extend(WITHOUT_CHECKER.map(|(name, promise)| Check { name, promise }));
    Ok(checks)
}

/// Whether a protocol has a check or an invariant of this name.
pub(super) fn exists<K: Kit>(name: &str) -> bool {
    K::PROMISES.iter().chain(OF_EVERY_RUN).any(|(promise, ..)| *promise == name)
        || of::<K>().is_ok_and(|checks| checks.iter().any(|check| check.name == name))
}

/// The checks of these names, their own or those of their promises, or with `list` all, protocol by protocol.
pub(super) fn told(protocols: &[Protocol], asked: &str) -> Result<String, Refusal> {
    let mut all = Vec::new();
    for protocol in protocols {
        let promises: Vec<Promise> = protocol.promises.iter().chain(OF_EVERY_RUN).copied().collect();
        all.push((protocol, (protocol.checks)()?, promises));
    }
    let names: Vec<&str> = if asked == "list" { Vec::new() } else { asked.split(',').collect() };
    let checks = || all.iter().flat_map(|(_, checks, _)| checks);
    let promises: BTreeSet<_> = all.iter().flat_map(|(.., promises)| promises).map(|it| it.0).collect();
    let known = |name: &str| promises.contains(name) || checks().any(|check| check.name == name);
    if let Some(name) = names.iter().find(|name| !known(name)) {
        return Err(unknown(name, &checks().map(|check| check.name).collect(), &promises));
    }
    let mut text = String::new();
    for (protocol, checks, promises) in &all {
        let mut rows = Vec::new();
        for check in checks {
            // By the name that a failure has.
            let named: Vec<_> = promises
                .iter()
                .filter(|(promise, of, _)| *of == check.name && *promise != *of && names.contains(promise))
                .collect();
            if asked == "list" || !named.is_empty() || names.contains(&check.name) {
                rows.push((check.name, check.promise.to_owned()));
            }
            for (promise, _, place) in named {
                rows.push((*promise, format!("explained in {}", (protocol.locate_pages)(place))));
            }
        }
        if !rows.is_empty() {
            text += &format!("{}\n{}", protocol.name, facts(&rows));
        }
    }
    Ok(text)
}

fn unknown(name: &str, checks: &BTreeSet<&str>, promises: &BTreeSet<&str>) -> Refusal {
    let mut said = format!("--checks: there is no check or invariant `{name}`");
    if let Some(near) = nearest(name, checks.union(promises).copied()) {
        said += &format!("\n  did you mean `{near}`?");
    }
    for (kind, names) in [("checks", checks), ("invariants", promises)] {
        let names: Vec<_> = names.iter().copied().collect();
        said += &format!("\n  {kind}: {}", names.join(", "));
    }
    Refusal::usage(said)
}
