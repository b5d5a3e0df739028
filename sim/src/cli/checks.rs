//! `sim --checks`: what each check promises.

use std::collections::BTreeSet;

use standin_core::text::nearest;

use super::report::facts;
use super::{Protocol, Refusal};
use crate::check::{BoundedWork, OF_EVERY_RUN, Promise};
use crate::compat;
use crate::kit::Kit;
use crate::plan::Setup;

/// A check, as people and programs find it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Check {
    pub(super) name: &'static str,
    pub(super) former_name: Option<&'static str>,
    promise: &'static str,
}

impl Check {
    fn is_called(self, name: &str) -> bool {
        self.name == name || self.former_name == Some(name)
    }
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
        let renamed = compat::CHECKS.iter().find(|(of, _, now)| (*of, *now) == (K::NAME, name));
        let former_name = renamed.map(|(_, former, _)| *former).or(checker.former_name());
        if !checks.iter().any(|check| check.name == name) {
            checks.push(Check { name, former_name, promise: checker.promise() });
        }
    }
    checks.extend(WITHOUT_CHECKER.map(|(name, promise)| Check { name, former_name: None, promise }));
    Ok(checks)
}

/// The checks of these names, their own or those of their promises, or with `list` all, protocol by protocol.
pub(super) fn told(protocols: &[Protocol], asked: &str) -> Result<String, Refusal> {
    let mut all = Vec::new();
    for protocol in protocols {
        let promises: Vec<Promise> = protocol.promises.iter().chain(OF_EVERY_RUN).copied().collect();
        all.push((protocol.name, (protocol.checks)()?, promises));
    }
    let names: Vec<&str> = if asked == "list" { Vec::new() } else { asked.split(',').collect() };
    let checks = || all.iter().flat_map(|(_, checks, _)| checks);
    let promises: BTreeSet<_> = all.iter().flat_map(|(.., promises)| promises).map(|it| it.0).collect();
    let known = |name: &str| promises.contains(name) || checks().any(|check| check.is_called(name));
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
            if asked == "list" || !named.is_empty() || names.iter().any(|name| check.is_called(name)) {
                rows.push((check.name, check.promise.to_owned()));
            }
            rows.extend(named.iter().map(|(promise, _, place)| (*promise, format!("explained in {place}"))));
        }
        if !rows.is_empty() {
            text += &format!("{protocol}\n{}", facts(&rows));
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

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use crate::cluster::ClusterKit;
    use crate::ctdb::CtdbKit;
    use crate::gossip::GossipKit;

    const BOTH: [Protocol; 2] = [Protocol::of::<CtdbKit>(), Protocol::of::<GossipKit>()];
    const ALL: [Protocol; 3] = [BOTH[0], BOTH[1], Protocol::of::<ClusterKit>()];

    #[test]
    fn every_check_of_every_protocol_has_a_name_of_its_own_and_a_sentence() {
        for protocol in ALL {
            let checks = (protocol.checks)().expect("a cluster without settings can be built");
            for (place, check) in checks.iter().enumerate() {
                let sentence = check.promise.ends_with('.') && check.promise.len() < 100;
                assert!(sentence, "{}: {}", check.name, check.promise);
                let others = checks.iter().skip(place + 1);
                let mut names = check.former_name.into_iter().chain([check.name]);
                let is_own = names.all(|name| !others.clone().any(|it| it.is_called(name)));
                assert!(is_own, "{}", check.name);
            }
        }
    }

    #[test]
    fn a_check_is_found_by_its_present_and_its_former_name() {
        let line =
            "  duplicate-addresses  Two hosts serve one address only while a rule of CTDB allows it.\n";
        for name in ["duplicate-addresses", "twice"] {
            assert_eq!(told(&BOTH, name), Ok(format!("ctdb\n{line}")));
        }
        let why = told(&BOTH, "vote").unwrap_err();
        assert!(why.said.contains("did you mean `votes`?"), "{why}");
        assert!(why.said.contains("\n  invariants: acknowledged-write-is-kept, "), "{why}");
        assert_eq!(
            told(&BOTH, "vote-is-durable,one-host-by-lease"),
            Ok("ctdb\n  leases             By leases (`--set quorum=1`) no address is ever on two hosts.\n  \
                one-host-by-lease  explained in docs/reference/leases.md, Guarantees\n\
                gossip\n  votes            A master votes once in an epoch, also across a loss of power.\n  \
                vote-is-durable  explained in docs/internals/redis-cluster-protocol.md, Election\n"
                .to_owned())
        );
        let list = told(&BOTH, "list").expect("all are known");
        assert!(list.starts_with("ctdb\n") && list.contains("\ngossip\n"), "{list}");
    }
    #[test]
    fn every_promise_of_the_source_has_a_check_and_a_page_that_explains_it() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        for protocol in ALL {
            let mut source = String::new();
            for file in fs::read_dir(root.join("sim/src").join(protocol.name).join("check")).unwrap() {
                source += &fs::read_to_string(file.unwrap().path()).unwrap();
            }
            source.retain(|c| !c.is_whitespace());
            let raised = source.split("Violation::").skip(1).filter_map(|call| {
                let call = call.strip_prefix("safety(\"").or_else(|| call.strip_prefix("liveness(\""))?;
                call.split('"').next()
            });
            let listed: BTreeSet<&str> = protocol.promises.iter().map(|(promise, ..)| *promise).collect();
            assert_eq!(raised.collect::<BTreeSet<_>>(), listed, "{}", protocol.name);
            let checks = (protocol.checks)().unwrap();
            for (promise, of, place) in protocol.promises.iter().chain(OF_EVERY_RUN) {
                assert!(checks.iter().any(|check| check.name == *of), "{promise}: {of}");
                let (page, title) = place.split_once(", ").unwrap();
                let text = fs::read_to_string(root.join(page)).unwrap();
                let found = text.lines().any(|line| {
                    line.strip_prefix("**").is_some_and(|line| line.starts_with(title))
                        || line.starts_with('#') && line.trim_start_matches('#').trim().starts_with(title)
                });
                assert!(found, "{promise}: {place}");
            }
        }
    }
}
