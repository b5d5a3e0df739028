//! The work that one `rehearse --deep` may do, and which single faults it leaves out to keep to that.
//!
//! The budget is a number of simulated events, which two parts share:
//!
//! | part | share | if it does not fit |
//! |---|---|---|
//! | the table of single faults, and its advice | up to two fifths | the advice is dropped. Then each kind of fault is tried on fewer hosts, and the invariants are not checked |
//! | pairs of faults | what is left | pairs with a hidden first fault go first, and the report names the omitted ones |
//!
//! The remedies have a budget of their own. If that does not suffice, a row says that not all changes were tried.
//!
//! Each kind of single fault is tried at least once, which can exceed the budget with very slow checks or hundreds of claims.
//! The budget does not cover the timelines of `--html`. With `--at-most`, the table is never shortened.

use std::collections::{BTreeMap, BTreeSet};

use standin_sim_cluster::ClusterKit;
use standin_sim_cluster::player::Player;

use super::Subject;
use crate::kit::Kit as _;
use crate::rehearsal::Rehearsal;
use crate::rehearsal::troubles::{SPLIT, TWO_HOSTS, Trouble};
use crate::scenario::command::prepare;

/// The simulated events of the single faults and their pairs. Unlike a time, it gives the same report on every machine.
pub(super) const EVENTS: u64 = 20_000_000;
/// The part of those that the table of single faults and its advice may take.
const TABLE_EVENTS: u64 = 8_000_000;
/// The events of the search for remedies. For two hosts, confirming them costs about as much as trying all pairs. Only
/// changes that have helped once are confirmed, so most clusters need a small part of this.
pub const REMEDY_EVENTS: u64 = EVENTS;

/// What is left to spend. The table's runs are priced beforehand, by the events of a calm cluster.
#[derive(Debug, Default)]
pub struct Budget {
    events_per_second: u64,
    spent: u64,
    /// The hosts on which a fault is most likely to matter, in that order.
    hosts: Vec<u32>,
    /// The hosts that run each unit, or each check of a holder.
    services: BTreeMap<String, BTreeSet<u32>>,
}

impl Budget {
    /// The full budget. A cluster that crashes at its start costs nothing, and its first run reports that.
    #[must_use]
    pub fn new(rehearsal: &Rehearsal<ClusterKit>) -> Self {
        Self::measured(&Subject::new(rehearsal)).unwrap_or_default()
    }

    fn measured(subject: &Subject<'_>) -> Option<Self> {
        let (calm, start) = (subject.calm().ok()?, subject.times.start);
        let (kit, scenario) = prepare::<ClusterKit>(&subject.calm_scenario()).ok()?;
        let player = Player::after(&scenario.setup, scenario.steps.split_last()?.1, start).ok()?;
        let mut services: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        let mut holders = BTreeSet::new();
        for one in &kit.layout.files[0].addresses {
            let holder = player.world().client_served_by(one.address).map(|host| host.0);
            holders.extend(holder);
            for service in one.units.iter().chain(&one.holder_checks) {
                services.entry(service.clone()).or_default().extend(holder);
            }
        }
        // The loss of the leader adds an election. The stage has one host of each class.
        let leaders = kit.duties(player.world()).into_iter().flat_map(|duty| duty.hosts);
        let distinct = leaders.chain(calm.faults().into_iter().map(|fault| fault.host)).map(|host| host.0);
        let mut hosts: Vec<_> = distinct.chain(0..scenario.setup.nodes).collect();
        let mut listed = BTreeSet::new();
        hosts.retain(|host| listed.insert(*host));
        // Even the smallest sample has to strike a holder.
        let holder = hosts.iter().position(|host| holders.contains(host)).unwrap_or(0);
        hosts[..=holder].rotate_right(1);
        Some(Self { events_per_second: calm.events() * 1_000_000 / start.0, spent: 0, hosts, services })
    }

    /// Pays for these runs of the table or its advice, if they fit.
    pub fn pay(&mut self, troubles: &[Trouble]) -> bool {
        let spent = self.spent + self.price(troubles.iter()) + self.price_of_invariants(troubles);
        if spent <= TABLE_EVENTS {
            self.spent = spent;
        }
        spent <= TABLE_EVENTS
    }

    /// Pays for the troubles that matter most, and removes the others. One of each kind always stays. The
    /// price of a sample has no check of invariants, which judge Standin and not this cluster.
    pub fn sample(&mut self, troubles: &mut Vec<Trouble>) {
        if self.pay(troubles) {
            return;
        }
        let ranks = self.ranks(troubles);
        let up_to =
            |last| troubles.iter().zip(&ranks).filter(move |(_, rank)| **rank <= last).map(|(one, _)| one);
        let fitting = (1..ranks.iter().copied().max().unwrap_or(0))
            .take_while(|last| self.price(up_to(*last)) <= TABLE_EVENTS);
        *troubles = up_to(fitting.last().unwrap_or(0)).cloned().collect();
        self.spent = self.price(troubles.iter());
    }

    /// Leaves nothing for further runs of the table or its advice.
    pub const fn use_up_table(&mut self) {
        self.spent = TABLE_EVENTS;
    }

    /// What is left for the pairs.
    pub(super) const fn left(&self) -> u64 {
        EVENTS.saturating_sub(self.spent)
    }

    /// The runs share their start.
    fn price<'t>(&self, troubles: impl Iterator<Item = &'t Trouble>) -> u64 {
        let millis = troubles.map(|trouble| end_ms(trouble).saturating_sub(trouble.since.0 / 1_000));
        millis.sum::<u64>() * self.events_per_second / 1_000
    }

    /// One run of each kind is repeated from its beginning.
    fn price_of_invariants(&self, troubles: &[Trouble]) -> u64 {
        let by_kind: BTreeMap<_, _> =
            troubles.iter().map(|trouble| (trouble.kind, end_ms(trouble))).collect();
        by_kind.values().sum::<u64>() * self.events_per_second / 1_000
    }

    /// The place of each trouble among those of its kind and service; 0 for the one that matters most.
    fn ranks(&self, troubles: &[Trouble]) -> Vec<usize> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (index, trouble) in troubles.iter().enumerate() {
            // `at 6000ms service-stop n3 app.service`
            let step: Vec<_> = trouble.steps.lines().next().unwrap_or_default().split(' ').collect();
            let (host, service) = match step[..] {
                [_, _, "service-stop" | "service-hang", host, service] if trouble.kind.name != TWO_HOSTS => {
                    (host, service)
                }
                // Their own order begins with the halves that leave no majority.
                _ if trouble.kind.name == SPLIT => ("", ""),
                [_, _, _, host, ..] => (host, ""),
                _ => ("", ""),
            };
            let host = host.strip_prefix('n').and_then(|number| number.parse().ok());
            let runs_it =
                self.services.get(service).zip(host).is_none_or(|(hosts, host)| hosts.contains(&host));
            let place = self.hosts.iter().position(|other| Some(*other) == host);
            groups.entry((trouble.kind, service)).or_default().push((!runs_it, place, index));
        }
        let mut ranks = vec![0; troubles.len()];
        for mut group in groups.into_values() {
            group.sort_unstable();
            group.iter().enumerate().for_each(|(rank, (.., index))| ranks[*index] = rank);
        }
        ranks
    }
}

fn end_ms(trouble: &Trouble) -> u64 {
    let end = trouble.steps.lines().last().and_then(|line| line.strip_prefix("end ")?.strip_suffix("ms"));
    end.and_then(|end| end.parse().ok()).expect("every trouble ends with such a line")
}
