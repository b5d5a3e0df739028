//! Builds the account class by class, and joins what several classes did together into one event.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::judging::{Judgement, judge};
use super::reports::{Report, join_outages, name_tenures};
use super::steps::{SharingSince, steps};
use super::{Account, AccountEvent, Detail, EventDowntime};
use crate::api::cause::UnixMicros;
use crate::api::shared_history::address_set::AddressSet;
use crate::api::shared_history::record::Record;
use crate::api::shared_history::record_set::RecordSet;

/// Equal steps of different classes are one event, unless so many microseconds lie between them.
const TOGETHER: u64 = 2_000_000;
/// A step may join one of so many latest events: one for each node that takes a share of a lost node's addresses.
const JOINABLE: usize = 64;

/// A judgement, and the classes that have reached it.
struct Part {
    judgement: Judgement,
    classes: Vec<u32>,
    /// When it began, but after the previous step of each class, whatever the clocks say.
    order: i64,
}

/// An event while its parts are being gathered.
struct Gathering {
    event: AccountEvent,
    last_began: UnixMicros,
    parts: Vec<usize>,
}

impl Account {
    pub(in crate::api::shared_history) fn of(shared: &RecordSet, local: &RecordSet) -> Self {
        let mut records: Vec<&Record> = shared.after(None).map(|(_, record)| &**record).collect();
        let mut sharing = SharingSince::new();
        for record in &records {
            sharing.entry(record.author).or_insert(record.sequence);
        }
        let shared_count = records.len();

        // The shared events that followed an older local one have been dropped.
        records.extend(local.after(shared.forgotten()).map(|(_, record)| &**record));

        let members = partition(&records);
        let mut parts: Vec<Part> = Vec::new();
        let mut known: BTreeMap<Judgement, usize> = BTreeMap::new();
        let mut classes = Vec::new();
        for (class, addresses) in (0..).zip(&members) {
            let mut indices = Vec::new();
            let mut order = i64::MIN;
            for judgement in judge_address(addresses[0], &records, shared_count, &sharing) {
                order = judgement.times.began.max(order + 1);
                let index = *known.entry(judgement).or_insert(parts.len());
                if index == parts.len() {
                    parts.push(Part { judgement, classes: Vec::new(), order });
                }
                parts[index].classes.push(class);
                parts[index].order = parts[index].order.max(order);
                indices.push(index as u32);
            }
            classes.push(indices);
        }

        let mut class_of = BTreeMap::new();
        for (class, addresses) in members.iter().enumerate() {
            class_of.extend(addresses.iter().map(|address| (*address, class)));
        }

        let no_addresses = AddressSet::default();
        let mut details: Vec<Detail> = parts
            .iter()
            .map(|part| detail(&part.judgement, records[part.judgement.cause], &no_addresses))
            .collect();
        let events = gather(&parts, &mut details, &members);
        let complete_since = shared.complete_since().max(local.complete_since()).map(UnixMicros);
        Self { events, details, classes, class_of, complete_since }
    }
}

/// The addresses of each class. Classes are in the order of their lowest address, and none is empty.
fn partition(records: &[&Record]) -> Vec<Vec<IpAddr>> {
    let sets: BTreeMap<u64, &AddressSet> =
        records.iter().map(|record| (record.addresses.fingerprint(), &record.addresses)).collect();

    // Two addresses are in the same sets if the fingerprints of their sets have the same sum.
    let mut sums: BTreeMap<IpAddr, u64> = BTreeMap::new();
    for (fingerprint, set) in sets {
        for address in set.iter() {
            let sum = sums.entry(address).or_default();
            *sum = sum.wrapping_add(fingerprint);
        }
    }

    let mut classes: BTreeMap<u64, Vec<IpAddr>> = BTreeMap::new();
    for (address, sum) in sums {
        classes.entry(sum).or_default().push(address);
    }
    let mut classes: Vec<Vec<IpAddr>> = classes.into_values().collect();
    classes.sort();
    classes
}

/// The first `shared_count` records are the shared ones.
fn judge_address(
    address: IpAddr,
    records: &[&Record],
    shared_count: usize,
    sharing: &SharingSince,
) -> Vec<Judgement> {
    let reports = |indices: core::ops::Range<usize>| {
        let relevant = indices.filter(|index| records[*index].addresses.contains(address));
        join_outages(relevant.map(|index| Report::new(index, records[index])))
    };
    let mut shared = reports(0..shared_count);
    let local = reports(shared_count..records.len());

    name_tenures(&mut shared);
    judge(&steps(&shared, &local, sharing))
}

fn detail(judgement: &Judgement, cause: &Record, addresses: &AddressSet) -> Detail {
    let Judgement { times, from, to, unobserved, is_planned, is_local, .. } = *judgement;
    let event = AccountEvent {
        addresses: addresses.clone(),
        from: from.map(|from| from.host),
        to: to.map(|to| to.host),
        from_number: from.and_then(|from| from.number),
        to_number: to.and_then(|to| to.number),
        began: UnixMicros(times.began),
        ended: to.is_some().then_some(UnixMicros(times.ended)),
        downtime: times.downtime,
        unobserved: unobserved.map(|time| UnixMicros(time.since)..UnixMicros(time.until)),
        is_found: times.is_found,
        cause: cause.cause.clone(),
        label: cause.label,
        author: cause.author,
        is_planned,
        is_local,
    };
    Detail { event, certain_since: UnixMicros(times.ended) }
}

/// Joins the parts into events, and gives the detail of each part the addresses of its event.
fn gather(parts: &[Part], details: &mut [Detail], members: &[Vec<IpAddr>]) -> Vec<AccountEvent> {
    let mut in_order: Vec<usize> = (0..parts.len()).collect();
    in_order.sort_by_key(|index| (parts[*index].order, parts[*index].judgement));

    // The events of a class keep their order, so no class is in one event twice.
    let mut first_allowed = vec![0; members.len()];
    let mut gatherings: Vec<Gathering> = Vec::new();
    for index in in_order {
        let event = &details[index].event;
        let classes = || parts[index].classes.iter().map(|class| *class as usize);
        let first = classes().map(|class| first_allowed[class]).max().unwrap_or(0);
        let mut joinable = (first..gatherings.len()).rev().take(JOINABLE);
        let place = joinable.find(|place| gatherings[*place].accepts(event)).unwrap_or(gatherings.len());

        match gatherings.get_mut(place) {
            Some(gathering) => gathering.add(index, event),
            None => gatherings.push(Gathering {
                event: event.clone(),
                last_began: event.began,
                parts: vec![index],
            }),
        }
        for class in classes() {
            first_allowed[class] = place + 1;
        }
    }

    let sets: Vec<AddressSet> = members.iter().map(|addresses| addresses.iter().copied().collect()).collect();
    let mut events = Vec::new();
    for gathering in gatherings {
        let classes = gathering.parts.iter().flat_map(|index| &parts[*index].classes);
        let addresses = AddressSet::union(classes.map(|class| &sets[*class as usize]));
        for index in gathering.parts {
            details[index].event.addresses = addresses.clone();
        }
        events.push(AccountEvent { addresses, ..gathering.event });
    }
    events
}

impl Gathering {
    fn accepts(&self, other: &AccountEvent) -> bool {
        let event = &self.event;
        event.from == other.from
            && event.to == other.to
            && self.last_began.0.abs_diff(other.began.0) <= TOGETHER
            && event.label == other.label
            && event.is_found == other.is_found
            && event.is_local == other.is_local
            && longer(event.downtime, other.downtime).is_some()
            && (event.cause == other.cause
                || event.cause.without_last_heard() == other.cause.without_last_heard())
    }

    fn add(&mut self, part: usize, other: &AccountEvent) {
        self.parts.push(part);
        self.last_began = other.began;

        let event = &mut self.event;
        event.began = event.began.min(other.began);
        event.ended = event.ended.max(other.ended);
        event.downtime = longer(event.downtime, other.downtime).unwrap_or(event.downtime);
        event.is_planned &= other.is_planned;
        if let Some(time) = &other.unobserved {
            let known = event.unobserved.get_or_insert_with(|| time.clone());
            *known = known.start.min(time.start)..known.end.max(time.end);
        }
    }
}

/// The longer of two downtimes; none if they are of kinds that cannot be compared.
fn longer(one: EventDowntime, other: EventDowntime) -> Option<EventDowntime> {
    if let Some((one_bound, other_bound)) = one.upper_bound().zip(other.upper_bound()) {
        return Some(if one_bound >= other_bound { one } else { other });
    }
    (core::mem::discriminant(&one) == core::mem::discriminant(&other)).then(|| one.max(other))
}
