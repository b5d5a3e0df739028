//! Which bytes, modes and scripts each host gets. Pure.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::extras::{Access, Extras, TOP, for_host};
use super::files::Files;
use super::protocol::{Record, Request, Script, Scripts};
use super::survey::Survey;
use super::versions::{History, compare};

/// A difference between a host and the wanted files that their text does not show.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Difference {
    /// A file has the same text in other bytes.
    Encoding {
        name: String,
    },
    Mode {
        name: String,
        from: u32,
        to: u32,
    },
    NewScript {
        name: String,
    },
    ReplacedScript {
        name: String,
        before: Vec<u8>,
        after: Vec<u8>,
    },
    /// It may differ on purpose. The bytes are none if it is a link, or too large.
    KeptScript {
        name: String,
        theirs: Option<Vec<u8>>,
        ours: Vec<u8>,
    },
    /// This host has an earlier version of it.
    LaterScript {
        name: String,
        theirs: Option<Vec<u8>>,
        ours: Vec<u8>,
    },
    /// This host has it as a link, or it is too large.
    UncopiedScript {
        name: String,
    },
    /// A file stays less readable than the wanted one.
    KeptMode {
        name: String,
        mode: u32,
        wanted: u32,
    },
}

impl Difference {
    const fn is_corrected(&self) -> bool {
        matches!(
            self,
            Self::Encoding { .. } | Self::Mode { .. } | Self::NewScript { .. } | Self::ReplacedScript { .. }
        )
    }
}

#[derive(Default)]
pub(super) struct Copies {
    /// What goes to each host with the text.
    pub(super) extras: BTreeMap<IpAddr, Extras>,
    /// Whether a file whose mode is not in `extras` is to be hidden from other users.
    pub(super) is_private: bool,
    pub(super) differences: BTreeMap<Difference, Vec<IpAddr>>,
    /// The scripts that a host has already, and has yet to record.
    pub(super) unrecorded: Vec<(IpAddr, Request)>,
}

impl Copies {
    /// `scripts` has those of each host that takes part in them. The local ones are the wanted ones. The operator has asked that
    /// those in `forced` replace unrelated and later versions too.
    pub(super) fn new(
        (files, wanted): (&Files, &Extras),
        survey: &Survey,
        scripts: &BTreeMap<IpAddr, Scripts>,
        forced: &[String],
    ) -> Self {
        let mut copies = Self { is_private: wanted.is_private(), ..Self::default() };
        for (node, host) in &survey.hosts {
            let existing = &host.extras;
            let access = for_host(&wanted.access, &existing.access);
            copies.compare_modes(*node, &access, &existing.access);
            copies.extras.insert(*node, Extras { access, ..wanted.clone() });
            let texts: BTreeMap<_, _> = host.on_disk.named().collect();
            for (name, text) in files.named() {
                if texts.get(&name) == Some(&text) && existing.bytes(&name, text) != wanted.bytes(&name, text)
                {
                    copies.note(*node, Difference::Encoding { name });
                }
            }
        }
        if let Some(own) = scripts.get(&survey.local) {
            for (name, script) in &own.found {
                copies.add_script((name, script), wanted, survey, scripts, forced.contains(name));
            }
        }
        copies
    }

    /// The hosts on which something is to be written, whatever their text is.
    pub(super) fn outdated(&self) -> BTreeSet<IpAddr> {
        let corrected = self.differences.iter().filter(|(difference, _)| difference.is_corrected());
        corrected.flat_map(|(_, nodes)| nodes).copied().collect()
    }

    /// The scripts that will still differ afterwards, each with those hosts.
    pub(super) fn kept(&self) -> BTreeMap<&String, Vec<IpAddr>> {
        let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (difference, nodes) in &self.differences {
            if let Difference::KeptScript { name, .. }
            | Difference::LaterScript { name, .. }
            | Difference::UncopiedScript { name } = difference
            {
                all.entry(name).or_default().extend(nodes);
            }
        }
        all
    }

    /// Has a host that has the wanted bytes record their history, unless it has.
    fn record(&mut self, node: IpAddr, name: &str, script: &Script, history: &History) {
        if script.record != Record::Unchanged || script.history != *history {
            self.unrecorded.push((node, Request::RecordHistories([(name.into(), history.clone())].into())));
        }
    }

    fn note(&mut self, node: IpAddr, difference: Difference) {
        let nodes = self.differences.entry(difference).or_default();
        if !nodes.contains(&node) {
            nodes.push(node);
        }
    }

    fn compare_modes(
        &mut self,
        node: IpAddr,
        wanted: &BTreeMap<String, Access>,
        existing: &BTreeMap<String, Access>,
    ) {
        for (name, access) in wanted {
            let Some(from) = existing.get(name).map(|it| it.mode) else { continue };
            let to = access.narrowed(from);
            if to != from {
                self.note(node, Difference::Mode { name: name.clone(), from, to });
            } else if to != access.mode {
                self.note(node, Difference::KeptMode { name: name.clone(), mode: to, wanted: access.mode });
            }
        }
    }

    fn add_script(
        &mut self,
        (name, own): (&String, &Script),
        wanted: &Extras,
        survey: &Survey,
        scripts: &BTreeMap<IpAddr, Scripts>,
        is_forced: bool,
    ) {
        let local = survey.local;
        let top = |extras: &Extras| extras.access.get(TOP).map(|access| (TOP.to_owned(), access.clone()));
        // The script's own, and those of its directories.
        let mut access = scripts[&local].access.clone();
        access.retain(|path, _| std::path::Path::new(name).starts_with(path));
        access.extend(top(wanted));
        // Another host with the same bytes may know more, for example that they are a revert.
        let identical =
            scripts.values().filter_map(|host| host.found.get(name)).filter(|it| it.bytes == own.bytes);
        let history = identical
            .chain([own])
            .map(|script| script.history.clone())
            .max_by_key(Vec::len)
            .unwrap_or_default();
        let mut is_shared = false;
        for (node, host) in scripts.iter().filter(|(node, _)| **node != local) {
            let theirs = host.found.get(name);
            let order = theirs.and_then(|theirs| compare(&theirs.history, &history));
            let name = name.clone();
            let Some(ours) = own.bytes.clone() else {
                if theirs.is_none() {
                    self.note(*node, Difference::UncopiedScript { name });
                }
                continue;
            };
            let difference = match theirs {
                None => Some(Difference::NewScript { name: name.clone() }),
                Some(theirs) if theirs.bytes == own.bytes => None,
                Some(theirs) if order == Some(Ordering::Greater) && !is_forced => {
                    self.note(*node, Difference::LaterScript { name, theirs: theirs.bytes.clone(), ours });
                    continue;
                }
                Some(Script { bytes: Some(before), .. }) if order == Some(Ordering::Less) || is_forced => {
                    Some(Difference::ReplacedScript {
                        name: name.clone(),
                        before: before.clone(),
                        after: ours.clone(),
                    })
                }
                Some(theirs) => {
                    self.note(*node, Difference::KeptScript { name, theirs: theirs.bytes.clone(), ours });
                    continue;
                }
            };
            is_shared = true;
            let mut existing = host.access.clone();
            existing.extend(survey.hosts.get(node).and_then(|host| top(&host.extras)));
            let mut access = for_host(&access, &existing);
            if difference.is_none()
                && let Some((wanted, existing)) = access.get_mut(&name).zip(host.access.get(&name))
            {
                // No trial runs an unchanged script, so whoever can run it must still be able to.
                wanted.mode |= existing.mode;
            }
            self.compare_modes(*node, &access, &host.access);
            let extras = self.extras.entry(*node).or_default();
            extras.access.extend(access);
            if let Some(difference) = difference {
                extras.histories.insert(name.clone(), history.clone());
                extras.scripts.insert(name, ours);
                self.note(*node, difference);
            } else if let Some(theirs) = theirs {
                self.record(*node, &name, theirs, &history);
            }
        }
        if is_shared {
            self.record(local, name, own, &history);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::protocol::HostState;
    use super::super::versions::hash;
    use super::*;

    const NAME: &str = "/etc/standin/check";

    /// A script with a version for each letter.
    fn script(letters: &str, record: Record) -> Script {
        let history = letters.bytes().map(|letter| hash(&[letter])).collect();
        Script { bytes: letters.bytes().last().map(|letter| vec![letter]), record, history }
    }

    /// Whether the second host gets the first one's script, and whether it keeps another.
    fn decide(own: Script, theirs: Option<Script>, forced: &[String]) -> (bool, bool) {
        let nodes = [1, 2].map(|number| IpAddr::from([10, 0, 0, number]));
        let host = HostState::default();
        let survey = Survey { local: nodes[0], hosts: nodes.map(|node| (node, host.clone())).into() };
        let scripts = |script: Option<Script>| Scripts {
            found: script.into_iter().map(|script| (NAME.into(), script)).collect(),
            access: BTreeMap::new(),
        };
        let all = [(nodes[0], scripts(Some(own))), (nodes[1], scripts(theirs))].into();
        let copies = Copies::new((&Files::default(), &Extras::default()), &survey, &all, forced);
        let is_written = copies.extras[&nodes[1]].scripts.contains_key(NAME);
        assert_eq!(copies.outdated().contains(&nodes[1]), is_written);
        (is_written, !copies.kept().is_empty())
    }

    #[test]
    fn an_unchanged_script_loses_no_right() {
        let nodes = [1, 2].map(|number| IpAddr::from([10, 0, 0, number]));
        let host = HostState::default();
        let survey = Survey { local: nodes[0], hosts: nodes.map(|node| (node, host.clone())).into() };
        let scripts = |mode| Scripts {
            found: [(
                NAME.into(),
                Script { bytes: Some(Vec::new()), record: Record::Unchanged, history: Vec::new() },
            )]
            .into(),
            access: [(NAME.into(), Access::with_mode(mode))].into(),
        };
        for (own, theirs, expected) in [(0o644, 0o755, 0o755), (0o700, 0o755, 0o755), (0o755, 0o644, 0o755)] {
            let all = [(nodes[0], scripts(own)), (nodes[1], scripts(theirs))].into();
            let copies = Copies::new((&Files::default(), &Extras::default()), &survey, &all, &[]);
            assert_eq!(
                copies.extras[&nodes[1]].access[NAME].narrowed(theirs),
                expected,
                "{own:o} over {theirs:o}"
            );
        }
    }

    #[test]
    fn a_script_that_only_the_top_directory_protects_arrives_private() {
        let nodes = [1, 2].map(|number| IpAddr::from([10, 0, 0, number]));
        let extras = |mode| Extras {
            access: [(TOP.into(), Access { is_directory: true, ..Access::with_mode(mode) })].into(),
            ..Extras::default()
        };
        let host = |mode| HostState { extras: extras(mode), ..HostState::default() };
        let survey =
            Survey { local: nodes[0], hosts: [(nodes[0], host(0o700)), (nodes[1], host(0o755))].into() };
        let own = Scripts {
            found: [(
                NAME.into(),
                Script { bytes: Some(Vec::new()), record: Record::None, history: Vec::new() },
            )]
            .into(),
            access: [(NAME.into(), Access::with_mode(0o755))].into(),
        };
        let none = Scripts { found: BTreeMap::new(), access: BTreeMap::new() };
        let all = [(nodes[0], own), (nodes[1], none)].into();
        let copies = Copies::new((&Files::default(), &extras(0o700)), &survey, &all, &[]);
        assert_eq!(copies.extras[&nodes[1]].access, [(NAME.into(), Access::with_mode(0o700))].into());
    }

    #[test]
    fn only_an_earlier_version_is_replaced_unless_the_operator_asks() {
        for (theirs, is_replaced) in [
            (None, true),
            (Some(script("a", Record::Unchanged)), true),
            (Some(script("a", Record::None)), true),
            (Some(script("ac", Record::Edited)), false),
            (Some(script("c", Record::None)), false),
            (Some(script("aba", Record::Edited)), false),
        ] {
            let own = script("ab", Record::Unchanged);
            assert_eq!(decide(own.clone(), theirs.clone(), &[]), (is_replaced, !is_replaced));
            assert_eq!(decide(own, theirs, &[NAME.into()]), (true, false));
        }
        assert_eq!(
            decide(script("ab", Record::Edited), Some(script("b", Record::None)), &[]),
            (false, false)
        );
    }
}
