//! Which earlier version of a script each host gets back. Pure.
//!
//! A host may have had a version of its own, so each gets the one that it has saved. The host on which a script was edited has
//! saved none. It gets another host's copy, if its history shows that it had the same version.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::net::IpAddr;

use super::saved::{SavedScript, SavedScripts};
use crate::command::apply::copies::{Copies, Difference};
use crate::command::apply::extras::{Access, Extras};
use crate::command::apply::files::Files;
use crate::command::apply::protocol::{Script, Scripts};
use crate::command::apply::survey::Survey;
use crate::command::apply::versions::{History, compare, continued, hash};

/// The scripts that the restored configuration names.
pub(super) struct Versions {
    /// What each host has now.
    pub(super) present: BTreeMap<IpAddr, Scripts>,
    /// What the run has replaced on each host.
    pub(super) saved: BTreeMap<IpAddr, SavedScripts>,
    /// The host whose scripts go to the hosts that lack them.
    pub(super) source: IpAddr,
}

/// One script on one host.
struct Restoration {
    node: IpAddr,
    name: String,
    replaced: Vec<u8>,
    restored: Vec<u8>,
    history: History,
    access: Access,
}

impl Versions {
    /// What each host gets. The source's version of the scripts in `forced` replaces all others.
    pub(super) fn into_copies(
        mut self,
        wanted: (&Files, &Extras),
        survey: &Survey,
        forced: &[String],
    ) -> Copies {
        let restorations = self.restorations();

        // The rest is decided as in any run, as if the hosts had those versions back already.
        for restoration in &restorations {
            self.assume(restoration);
        }
        self.forget_order();
        let survey = Survey { local: self.source, hosts: survey.hosts.clone() };
        let mut copies = Copies::new(wanted, &survey, &self.present, forced);
        // These records would describe the assumed scripts. A host records a script when it writes it.
        copies.unrecorded.clear();

        for restoration in restorations {
            restoration.add_to(&mut copies);
        }
        copies
    }

    fn restorations(&self) -> Vec<Restoration> {
        let mut all = Vec::new();
        for (node, host) in &self.present {
            for (name, script) in &host.found {
                let Some(replaced) = &script.bytes else { continue };
                let Some(saved) = self.earlier_version(*node, name, script) else { continue };
                if saved.bytes == *replaced {
                    continue;
                }

                // A revert is the latest version. A host's own variant must not count as that, or a later run would spread it.
                let version = hash(&saved.bytes);
                let was_shared = script.history.contains(&version);
                let earlier = if was_shared { script.history.clone() } else { History::new() };

                all.push(Restoration {
                    node: *node,
                    name: name.clone(),
                    replaced: replaced.clone(),
                    restored: saved.bytes.clone(),
                    history: continued(earlier, version),
                    access: Access { mode: saved.mode, ..host.access.get(name).cloned().unwrap_or_default() },
                });
            }
        }
        all
    }

    fn earlier_version(&self, node: IpAddr, name: &str, script: &Script) -> Option<&SavedScript> {
        if let Some(own) = self.saved.get(&node).and_then(|saved| saved.get(name)) {
            return Some(own);
        }

        let [.., before_edit, _] = &script.history[..] else { return None };
        self.saved.iter().find_map(|(other, saved)| {
            let copy = saved.get(name)?;
            let theirs = self.present.get(other)?.found.get(name)?;
            // The other host is ahead if an interrupted undo has reached it.
            let has_received_edit = compare(&script.history, &theirs.history).is_some_and(Ordering::is_le);
            (has_received_edit && hash(&copy.bytes) == *before_edit).then_some(copy)
        })
    }

    fn assume(&mut self, restoration: &Restoration) {
        let Some(host) = self.present.get_mut(&restoration.node) else { return };
        if let Some(script) = host.found.get_mut(&restoration.name) {
            script.bytes = Some(restoration.restored.clone());
            script.history.clone_from(&restoration.history);
        }
        if let Some(access) = host.access.get_mut(&restoration.name) {
            access.mode = restoration.access.narrowed(access.mode);
        }
    }

    /// Without histories, no version counts as earlier than the source's. So an undo spreads no edit that has yet to be applied.
    fn forget_order(&mut self) {
        for (_, host) in self.present.iter_mut().filter(|(node, _)| **node != self.source) {
            for script in host.found.values_mut() {
                script.history.clear();
            }
        }
    }
}

impl Restoration {
    fn add_to(self, copies: &mut Copies) {
        let extras = copies.extras.entry(self.node).or_default();
        // The operator has asked for the source's version.
        if extras.scripts.contains_key(&self.name) {
            return;
        }

        extras.scripts.insert(self.name.clone(), self.restored.clone());
        extras.histories.insert(self.name.clone(), self.history);
        extras.access.insert(self.name.clone(), self.access);

        let difference =
            Difference::ReplacedScript { name: self.name, before: self.replaced, after: self.restored };
        copies.differences.entry(difference).or_default().push(self.node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::apply::protocol::{HostState, Record};

    const NAME: &str = "/etc/standin/check";

    fn node(index: usize) -> IpAddr {
        IpAddr::from([10, 0, 0, u8::try_from(index).unwrap() + 1])
    }

    fn history(letters: &str) -> History {
        letters.bytes().map(|letter| hash(&[letter])).collect()
    }

    /// A host is its script's versions, a letter each, then a slash and the version that it has saved. The last is the source.
    fn copies_for(hosts: &[&str], forced: &[String]) -> Copies {
        let source = node(hosts.len() - 1);
        let mut versions = Versions { present: BTreeMap::new(), saved: BTreeMap::new(), source };
        let mut survey = Survey { local: node(0), hosts: BTreeMap::new() };

        for (index, host) in hosts.iter().enumerate() {
            let (letters, saved) = host.split_once('/').unwrap();
            let mut scripts = Scripts::default();
            if let Some(last) = letters.bytes().last() {
                let script =
                    Script { bytes: Some(vec![last]), record: Record::Unchanged, history: history(letters) };
                scripts.found.insert(NAME.into(), script);
                scripts.access.insert(NAME.into(), Access::with_mode(0o755));
            }
            if !saved.is_empty() {
                let copy = SavedScript { bytes: saved.into(), mode: 0o700 };
                versions.saved.insert(node(index), [(NAME.into(), copy)].into());
            }
            versions.present.insert(node(index), scripts);
            survey.hosts.insert(node(index), HostState::default());
        }

        versions.into_copies((&Files::default(), &Extras::default()), &survey, forced)
    }

    /// The version that is written on each host, or `-`.
    fn written(copies: &Copies) -> String {
        let letter = |extras: &Extras| extras.scripts.get(NAME).map_or('-', |bytes| bytes[0].into());
        copies.extras.values().map(letter).collect()
    }

    fn undo(hosts: &[&str]) -> String {
        written(&copies_for(hosts, &[]))
    }

    #[test]
    fn the_editing_host_gets_the_copy_of_another() {
        assert_eq!(undo(&["ab/", "ab/a"]), "aa");
    }

    #[test]
    fn every_host_that_is_written_to_gets_a_step() {
        assert_eq!(copies_for(&["ab/", "ab/a"], &[]).outdated(), [node(0), node(1)].into());
    }

    #[test]
    fn a_restored_version_is_the_latest() {
        assert_eq!(copies_for(&["ab/", "ab/a"], &[]).extras[&node(0)].histories[NAME], history("aba"));
    }

    #[test]
    fn a_version_that_was_private_becomes_private_again() {
        assert_eq!(copies_for(&["ab/", "ab/a"], &[]).extras[&node(0)].access[NAME].mode, 0o700);
    }

    #[test]
    fn a_second_undo_redoes() {
        assert_eq!(undo(&["aba/b", "aba/b"]), "bb");
    }

    #[test]
    fn an_interrupted_undo_continues() {
        assert_eq!(undo(&["ab/", "aba/a"]), "a-");
    }

    #[test]
    fn a_variant_returns_only_to_its_host() {
        assert_eq!(undo(&["ab/", "ab/a", "ab/x"]), "aax");
    }

    #[test]
    fn a_restored_variant_is_unrelated_to_the_shared_script() {
        assert_eq!(copies_for(&["ab/", "ab/x"], &[]).extras[&node(1)].histories[NAME], history("x"));
    }

    #[test]
    fn a_variant_that_the_run_has_kept_stays() {
        assert_eq!(undo(&["ax/", "ab/a"]), "-a");
    }

    #[test]
    fn a_later_edit_on_another_host_stays_and_is_reported() {
        let copies = copies_for(&["abc/", "ab/a"], &[]);
        assert_eq!(written(&copies), "-a");
        assert_eq!(Vec::from_iter(copies.kept().into_values()), [[node(0)]]);
    }

    #[test]
    fn the_operator_can_have_a_later_edit_replaced() {
        assert_eq!(written(&copies_for(&["abc/", "ab/a"], &[NAME.into()])), "aa");
    }

    #[test]
    fn the_version_of_a_lagging_host_does_not_spread() {
        assert_eq!(undo(&["abc/", "abc/a"]), "-a");
    }

    #[test]
    fn an_edit_that_has_not_been_applied_does_not_spread() {
        assert_eq!(undo(&["a/", "ab/"]), "--");
    }

    #[test]
    fn a_host_that_lacks_the_script_gets_the_restored_version() {
        assert_eq!(undo(&["/", "ab/a"]), "aa");
    }
}
