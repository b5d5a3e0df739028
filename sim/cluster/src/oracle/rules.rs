//! The five rules:
//!
//! 1. An address returns within a budget whenever some host could serve it. See also `stays_down`.
//! 2. A sound holder is left alone, a failback waits, and a planned move happens once. See `moves`.
//!    Nor does an address move to a host that has the same failure as its holder. See `shared`.
//! 3. Two hosts never answer.
//! 4. Connections survive unless another host has served; otherwise they are reset.
//! 5. After the faults the status is healthy, and a failover is as quick as in a fresh cluster. The first rule sees to that,
//!    since repaired faults add nothing to its budget.

use std::net::IpAddr;
use std::ops::Range;

use standin_base::time::Duration;
use standin_sim_engine::world::availability::history::Sighting;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::faults::Trouble;
use super::ideal::{AT_ONCE, Ideal, LAST_HOLDER};
use super::needs::Needs;
use super::policy::{self, REPAIR};
use super::record::{Record, Session};
use super::timeline::{Timeline, before, describe, length, spans};
use super::{Evidence, Finding, Harm};

/// `docs/reference/fences.md`: how soon a new holder resets idle clients, at its third attempt.
const RESET: Duration = Duration::from_secs(4);

/// All breaches of the rules until `end`, the earliest first.
pub(crate) fn judge(record: &Record, client: &[(IpAddr, Vec<Sighting>)], end: Moment) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (address, history) in client {
        let case = Case::new(record, *address, history, end);
        findings.extend(case.splits());
        findings.extend(case.outages());
        findings.extend(case.lasting_outage(history));
        findings.extend(case.moves());
        findings.extend(case.moves_to_the_same_failure());
        for session in record.sessions.iter().filter(|session| session.connection.server.ip() == *address) {
            findings.extend(case.needless_reset(session));
            findings.extend(case.missing_reset(session));
        }
    }
    for &(at, host) in &record.alarms {
        let what = format!("the status on {host} is not healthy at {at}s, long after the last repair");
        findings.push(Finding {
            harm: Harm::Alarm,
            address: None,
            time: at..at,
            evident: at,
            over: at,
            missed_by: Duration::ZERO,
            holder: None,
            evidence: Evidence::empty(),
            what,
        });
    }
    findings.sort_by_key(|finding| finding.time.start);
    findings.dedup();
    findings
}

/// One address in one run.
pub(super) struct Case<'r> {
    pub(super) record: &'r Record,
    pub(super) ideal: Ideal<'r>,
    pub(super) needs: Needs<'r>,
    /// The faults as they concern this address.
    pub(super) actual: Timeline,
    /// The same as the ideal cluster reckons with them.
    pub(super) assumed: Timeline,
    history: &'r [Sighting],
    /// Which host has answered the client on the link.
    servers: Vec<(Range<Moment>, Option<HostId>)>,
    /// Which host would have answered; of two, the earlier one.
    pub(super) holders: Vec<(Range<Moment>, Option<HostId>)>,
    pub(super) end: Moment,
}

impl<'r> Case<'r> {
    fn new(record: &'r Record, address: IpAddr, history: &'r [Sighting], end: Moment) -> Self {
        let needs = Needs { layout: &record.layout, address };
        let actual =
            Timeline(record.periods.0.iter().map(|(at, faults)| (*at, needs.faults(faults))).collect());
        let holders = holders(history, end);
        let unit_failures = if needs.has_units() { &record.unit_failures[..] } else { &[] };
        Self {
            record,
            ideal: Ideal(&record.layout),
            needs,
            assumed: policy::assumed(&actual, unit_failures, &holders),
            actual,
            history,
            servers: spans(history.iter().map(|seen| (seen.at, seen.by)), end),
            holders,
            end,
        }
    }

    fn outages(&self) -> Vec<Finding> {
        let mut findings = self.outages_of("on the link", Trouble::empty());
        if self.needs.has_routed_client() {
            let mut routed = self.outages_of("behind the gateway", Trouble::ROUTE);
            routed.retain(|one| findings.iter().all(|known| known.time != one.time));
            findings.extend(routed);
        }
        findings
    }

    /// For a client that gets no answer from a host with the trouble that it `minds`.
    fn outages_of(&self, client: &str, minds: Trouble) -> Vec<Finding> {
        let is_down = self.servers.iter().flat_map(|(time, server)| {
            let parts = self.actual.within(time.clone()).filter(|(part, _)| !part.is_empty());
            parts.map(move |(part, faults)| (part.start, server.is_none_or(|host| faults.has(host, minds))))
        });
        let mut findings = Vec::new();
        // When the address was last served for long enough to end an outage of all hosts.
        let mut served_until = Moment::START;
        for (outage, is_down) in spans(is_down, self.end) {
            if !is_down {
                served_until = if length(&outage) >= REPAIR { outage.end } else { served_until };
                continue;
            }
            // Each new fault or repair starts the clock again, unless it is tolerable.
            // One that follows its own repair at once is new too, although the assumed faults stay the same.
            let actual = |at: Moment| self.actual.during(at..at).serious();
            let mut new_faults = 0;
            let periods = self.assumed.within(outage.clone()).map(|(time, faults)| {
                new_faults += u32::from(actual(time.start).exceed(&actual(before(time.start, Duration(1)))));
                (time.start, (faults.serious(), new_faults))
            });
            for (time, (faults, _)) in spans(periods, outage.end) {
                let Some(host) = self.ideal.candidate(&faults, minds) else { continue };
                // The file leaves the address with a holder whose service has stopped.
                let earlier = self.holders.iter().filter(|(tenure, _)| tenure.start <= time.start);
                let holder = earlier.rev().find_map(|(_, host)| *host);
                // One whose service had stopped before it got the address has never answered.
                let places = self.record.places.get(&self.needs.address).into_iter().flatten();
                let place = places.take_while(|(at, _)| *at <= time.start).last().and_then(|(_, host)| *host);
                if place.or(holder).is_some_and(|host| faults.has(host, Trouble::WEIGHT))
                    && !self.needs.preempts()
                {
                    continue;
                }
                let mut budget = self.budget(&time);
                if self.ideal.candidate(&self.assumed.during(served_until..time.start), minds).is_none() {
                    budget = budget + LAST_HOLDER;
                }
                if length(&time) > budget {
                    let what = format!(
                        "gives the client {client} no answer {}, although {host} could serve it within {budget}",
                        describe(&time)
                    );
                    let missed_by = length(&time) - budget;
                    findings.push(Finding {
                        over: outage.end,
                        missed_by,
                        ..self.finding(Harm::Outage, time, &what)
                    });
                }
            }
        }
        findings
    }

    /// How long an outage may last in which the serious faults stay the same.
    fn budget(&self, time: &Range<Moment>) -> Duration {
        let from = before(time.start, self.ideal.failover());
        // A slow check may still be down although its service has returned before that.
        let checked = self.actual.within(before(time.start, self.ideal.check_time())..time.start);
        let checked = checked.filter(|(_, faults)| faults.any_has(Trouble::SERVICE | Trouble::WEIGHT));
        let recent = self.assumed.within(from..time.start).chain(checked);
        let reactions = recent.map(|(_, faults)| self.ideal.reaction(faults));
        let earlier = before(time.start, Duration(1));
        let last = before(time.end, Duration(1)).max(time.start);
        let due = last.min(time.start + self.ideal.failover());
        self.ideal.budget(
            reactions.max().unwrap_or_default(),
            [
                &self.assumed.during(earlier..earlier),
                &self.assumed.during(from..last),
                &self.actual.during(due..due),
            ],
        )
    }

    fn splits(&self) -> impl Iterator<Item = Finding> {
        let all = spans(self.history.iter().map(|seen| (seen.at, seen.answering.len() > 1)), self.end);
        all.into_iter().filter(|(_, is_split)| *is_split).map(|(time, _)| {
            let what = format!("is answered by two hosts {}", describe(&time));
            self.finding(Harm::Split, time, &what)
        })
    }

    fn needless_reset(&self, session: &Session) -> Option<Finding> {
        let lost = session.lost?;
        let server = session.server;
        // A holder may close its connections just before it hands the address over.
        let (next, _) =
            self.servers.iter().find(|(time, host)| time.end > lost + AT_ONCE && host.is_some())?;
        let life = session.opened..next.start.max(lost);
        let answers = spans(self.history.iter().map(|seen| (seen.at, &seen.answering)), self.end);
        let mut meanwhile =
            answers.iter().filter(|(time, _)| time.end > life.start && time.start <= life.end);
        let has_other_served = meanwhile.any(|(_, hosts)| hosts.iter().any(|host| *host != server));
        if has_other_served || self.actual.during(life.clone()).has(server, Trouble::SOCKETS) {
            return None;
        }
        let what = format!("loses a connection at {lost}s, although only {server} has served it");
        let mut finding = Finding { evident: life.end, ..self.finding(Harm::Reset, lost..lost, &what) };
        let is_superseded = session.moved.is_some_and(|at| at <= life.end);
        finding.evidence.set(Evidence::SUPERSEDED, is_superseded);
        finding.evidence.set(Evidence::CLOSED, session.was_closed && !is_superseded);
        // A leader that is the target itself can fall silent before anybody has seen its assignment.
        let faults = self.actual.during(life.clone());
        let is_moved = self.ideal.nodes().any(|host| host != server && faults.has(host, Trouble::MOVE));
        let is_assigned = session.assigned_elsewhere.is_some_and(|at| at <= life.end);
        finding
            .evidence
            .set(Evidence::ASSIGNED, is_assigned || is_moved || self.has_lost_its_successor(session));
        Some(finding)
    }

    /// Whether another server's daemon has ended between a session's loss and the release just before it.
    fn has_lost_its_successor(&self, session: &Session) -> bool {
        let places = self.record.places.get(&self.needs.address).into_iter().flatten();
        let releases = places.filter(|(_, host)| host.is_none()).map(|(at, _)| *at);
        let Some(lost) = session.lost else { return false };
        releases.filter(|at| (before(lost, AT_ONCE)..=lost).contains(at)).any(|released| {
            self.ideal.servers().filter(|host| *host != session.server).any(|host| {
                !self.actual.during(released..released).has(host, Trouble::DAEMON)
                    && self.actual.during(lost..lost).has(host, Trouble::DAEMON)
            })
        })
    }

    fn missing_reset(&self, session: &Session) -> Option<Finding> {
        let mut later = self.holders.iter().filter(|(time, _)| time.start > session.opened);
        let moved = later.find(|(_, host)| host.is_some_and(|host| host != session.server));
        let dead = moved.map(|(time, _)| time.start).into_iter().chain(session.lost).min()?;
        let waiting = dead..session.reset.unwrap_or(self.end);
        self.holders.iter().find_map(|(tenure, host)| {
            let host = (*host)?;
            let time = tenure.start.max(waiting.start)..tenure.end.min(waiting.end);
            // Its connection works.
            if host == session.server && session.lost.is_none_or(|lost| lost >= time.end) {
                return None;
            }
            let mut periods = self.actual.within(time.clone());
            let is_overdue =
                periods.any(|(part, faults)| length(&part) > RESET && self.ideal.is_sound(faults, host));
            let what = format!(
                "is served by {host} {}, but a client of {} is not reset",
                describe(&time),
                session.server
            );
            is_overdue
                .then(|| Finding { holder: Some(session.server), ..self.finding(Harm::Hang, time, &what) })
        })
    }

    pub(super) fn finding(&self, harm: Harm, time: Range<Moment>, what: &str) -> Finding {
        let last = self.holders.iter().rfind(|(tenure, host)| tenure.start < time.start && host.is_some());
        let address = self.needs.address;
        Finding {
            harm,
            address: Some(address),
            evident: time.end,
            over: time.end,
            missed_by: Duration::ZERO,
            time,
            holder: last.and_then(|(_, host)| *host),
            evidence: Evidence::empty(),
            what: format!("{address} {what}"),
        }
    }
}

fn holders(history: &[Sighting], end: Moment) -> Vec<(Range<Moment>, Option<HostId>)> {
    let mut holder = None;
    let changes = history.iter().map(|seen| {
        holder = holder.filter(|host| seen.answering.contains(host)).or(seen.answering.first().copied());
        (seen.at, holder)
    });
    spans(changes, end)
}
