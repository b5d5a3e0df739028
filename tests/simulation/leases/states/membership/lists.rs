//! What the search sees of a cluster: its lists and who uses them, without timers and addresses.

use std::fmt::Debug;
use std::hash::{DefaultHasher, Hasher};

use standin_core::time::{Duration, Instant};
use standin_leases::node_list::{Entry, ListVersion, NodeList};
use standin_leases::node_list_file::write;

use super::hosts::{Event, Hosts, Set, Stored, host_at, list_message, members};

/// A leader whose list is this old is not waiting for the leases of the previous one.
const SETTLED: Duration = Duration::from_secs(1);

pub(super) fn nodes(list: &NodeList, test: impl Fn(&Entry) -> bool) -> Set {
    list.iter().filter(|(_, entry)| test(entry)).map(|(_, entry)| 1 << host_at(entry.address)).sum()
}

/// The part of a state that tells it from others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct View {
    bytes: Vec<u8>,
    versions: Vec<ListVersion>,
}

impl View {
    pub(super) fn of(cluster: &Hosts, operator: [u8; 2]) -> Self {
        let mut view = Self { bytes: Vec::with_capacity(160), versions: Vec::with_capacity(48) };
        view.bytes.extend([operator[0], operator[1], cluster.apart, cluster.deaf, cluster.full]);
        for host in &cluster.hosts {
            view.bytes.extend([host.file, host.daemon.is_some().into()]);
            view.stored(host.disk.as_ref());
            let Some(daemon) = &host.daemon else { continue };
            let (leases, membership) = (&daemon.leases, &daemon.membership);
            view.list(membership.list());
            view.stored(daemon.writing.as_ref());
            view.versions.extend(daemon.received.values());
            view.bytes.extend([
                daemon.received.keys().map(|from| 1 << from).sum::<Set>(),
                leases.leads().into(),
                (leases.leads() && leases.term() == membership.list().version.term).into(),
                (leases.leads() && cluster.now.since(daemon.activated_at) >= SETTLED).into(),
                leases.lease_end().is_some().into(),
                host.alone_under.is_some().into(),
                membership.is_pair().into(),
                membership.is_removed().into(),
                membership.advertisement().storage_failed.into(),
            ]);
        }
        for (_, to, event) in &cluster.coming {
            if let Event::Arrives { from, envelope, .. } = event
                && let Some((kind, version)) = list_message(&envelope.message)
            {
                view.bytes.extend([*from as u8, *to as u8, kind as u8]);
                view.versions.push(version);
            }
        }
        view
    }

    fn list(&mut self, list: &NodeList) {
        let sets = [nodes(list, |_| true), nodes(list, |it| it.votes), nodes(list, |it| it.stays)];
        self.bytes.extend(sets);
        self.bytes.push(list.is_pair().into());
        self.versions.push(list.version);
    }

    fn stored(&mut self, stored: Option<&Stored>) {
        self.bytes.push(stored.is_some().into());
        if let Some(Stored { list, promised }) = stored {
            self.list(list);
            self.versions.push(*promised);
        }
    }

    /// Equal for views whose versions differ in their numbers, but not in their order.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut sorted = self.versions.clone();
        sorted.push(ListVersion::default());
        sorted.sort_unstable();
        sorted.dedup();
        let mut bytes = self.bytes.clone();
        for version in &self.versions {
            bytes.push(sorted.partition_point(|other| other < version) as u8);
        }
        let mut hasher = DefaultHasher::new();
        hasher.write(&bytes);
        hasher.finish()
    }
}

impl Hosts {
    /// The actions that have led here, and each host's lists.
    pub(super) fn describe(&self, path: &[(Instant, impl Debug)]) -> String {
        let mut text = String::new();
        for (at, action) in path {
            text += &format!("\n{} ms: {action:?}", at.0 / 1_000);
        }
        text += &format!("\n{} ms: node {:?} leads", self.now.0 / 1_000, self.leader());
        let show = |list: Option<&NodeList>| list.map(|list| write(list).trim_end().replace('\n', ", "));
        for (at, host) in self.hosts.iter().enumerate() {
            let active = show(host.daemon.as_ref().map(|daemon| daemon.membership.list()));
            let stored = show(host.disk.as_ref().map(|disk| &disk.list));
            text += &format!("\nnode {at} uses {active:?}\n   has {stored:?}\n   and holds {:?}", host.holds);
        }
        text
    }

    /// Whether two lists can have disjoint majorities, now or after restarts.
    ///
    /// A list is usable while some host has it in memory or on disk. A voter can come to use it unless its disk has a later
    /// one. A pair's quorum is one against every earlier majority. Later voters know of the pair, and heed its beacons.
    pub(super) fn has_disjoint_majorities(&self) -> bool {
        let active = self.daemons().map(|(_, daemon)| daemon.membership.list());
        let writing = self.daemons().filter_map(|(_, daemon)| daemon.writing.as_ref());
        let stored = self.hosts.iter().filter_map(|host| host.disk.as_ref()).chain(writing);
        let (mut usable, mut majorities, mut pairs) = (Vec::new(), Vec::new(), Vec::new());
        for list in active.chain(stored.map(|stored| &stored.list)) {
            let can_use = |at: &usize| {
                let disk = self.hosts.get(*at).map(|host| host.disk.as_ref());
                disk.is_some_and(|disk| disk.is_none_or(|disk| disk.list.version <= list.version))
            };
            let voters = nodes(list, |entry| entry.votes);
            let able: Set = members(voters).filter(can_use).map(|at| 1 << at).sum();
            let majority = voters.count_ones() / 2 + 1;
            if able.count_ones() >= majority {
                usable.push((able, majority));
                majorities.extend((!list.is_pair() && majority > 1).then_some((
                    able,
                    majority,
                    list.version,
                )));
            }
            // A node that is cut off makes later lists of a pair that has begun before.
            let earlier = members(able).filter_map(|at| self.hosts[at].alone_under);
            pairs.extend((list.is_pair() && able != 0).then(|| (able, earlier.fold(list.version, Ord::min))));
        }
        let escapes = |&(pair, began): &(Set, ListVersion)| {
            majorities
                .iter()
                .any(|&(able, majority, made)| made < began && (able | pair).count_ones() > majority)
        };
        pairs.iter().any(escapes)
            || usable
                .iter()
                .any(|one| usable.iter().any(|other| (one.0 | other.0).count_ones() >= one.1 + other.1))
    }

    /// Whether those of `wanted` that run use and have stored a list of exactly these voters.
    pub(super) fn has_arrived_at(&self, wanted: Set) -> bool {
        members(wanted).map(|at| &self.hosts[at]).all(|host| {
            host.daemon.as_ref().is_none_or(|daemon| {
                let list = daemon.membership.list();
                [nodes(list, |_| true), nodes(list, |it| it.votes && it.stays)] == [wanted; 2]
                    && host.disk.as_ref().is_some_and(|disk| disk.list.version == list.version)
                    && daemon.membership.is_pair() == (wanted.count_ones() == 2)
                    && !daemon.membership.is_removed()
            })
        })
    }
}
