//! The five rules:
//!
//! 1. An address returns within a budget whenever some host could serve it.
//! 2. A sound holder is left alone, and a planned move happens once.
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
use super::record::{Record, Session};
use super::{Finding, Harm, Socket};

/// A new cluster spreads its addresses for three seconds after its nodes have arrived.
const START_UP: Duration = Duration::from_secs(4);
/// How long a `move` may wait for its target.
const MOVE_WAIT: Duration = Duration::from_secs(1);
/// `docs/reference/leases.md`: how soon a new holder resets idle clients, at its third attempt.
const RESET: Duration = Duration::from_secs(4);

/// All breaches of the rules until `end`, the earliest first.
pub(crate) fn judge(record: &Record, client: &[(IpAddr, Vec<Sighting>)], end: Moment) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (address, history) in client {
        let servers = spans(history.iter().map(|seen| (seen.at, seen.by)), end);
        let holders = holders(history, end);
        let case =
            Case { record, ideal: Ideal(&record.layout), address: *address, history, servers, holders, end };
        findings.extend(case.splits());
        findings.extend(case.outages());
        findings.extend(case.moves());
        for session in record.sessions.iter().filter(|session| session.connection.server.ip() == *address) {
            findings.extend(case.needless_reset(session));
            findings.extend(case.missing_reset(session));
        }
    }
    for &(at, host) in &record.alarms {
        let what = format!("the status on {host} is not healthy at {at}s, long after the last repair");
        findings.push(Finding {
            harm: Harm::Alarm,
            time: at..at,
            evident: at,
            holder: None,
            socket: None,
            what,
        });
    }
    findings.sort_by_key(|finding| finding.time.start);
    findings.dedup();
    findings
}

/// One address in one run.
struct Case<'r> {
    record: &'r Record,
    ideal: Ideal<'r>,
    address: IpAddr,
    history: &'r [Sighting],
    /// Which host has answered the client on the link.
    servers: Vec<(Range<Moment>, Option<HostId>)>,
    /// Which host would have answered; of two, the earlier one.
    holders: Vec<(Range<Moment>, Option<HostId>)>,
    end: Moment,
}

impl Case<'_> {
    fn outages(&self) -> Vec<Finding> {
        let mut findings = self.outages_of("on the link", Trouble::empty());
        if self.address.is_ipv4() {
            let mut routed = self.outages_of("behind the gateway", Trouble::ROUTE);
            routed.retain(|one| findings.iter().all(|known| known.time != one.time));
            findings.extend(routed);
        }
        findings
    }

    /// For a client that gets no answer from a host with the trouble that it `minds`.
    fn outages_of(&self, client: &str, minds: Trouble) -> Vec<Finding> {
        let is_down = self.servers.iter().flat_map(|(time, server)| {
            let parts = self.record.within(time.clone()).filter(|(part, _)| !part.is_empty());
            parts.map(move |(part, faults)| (part.start, server.is_none_or(|host| faults.has(host, minds))))
        });
        let mut findings = Vec::new();
        for (outage, _) in spans(is_down, self.end).into_iter().filter(|(_, is_down)| *is_down) {
            // Each new fault or repair starts the clock again, unless it is tolerable.
            let periods =
                self.record.within(outage.clone()).map(|(time, faults)| (time.start, faults.serious()));
            for (time, faults) in spans(periods, outage.end) {
                let Some(host) = self.ideal.candidate(&faults, minds) else { continue };
                let recent = self.record.within(before(time.start, self.ideal.failover())..time.start);
                let mut budget =
                    recent.map(|(_, faults)| self.ideal.reaction(faults)).max().unwrap_or_default();
                if self.ideal.candidate(&self.record.during(outage.start..time.start), minds).is_none() {
                    budget = budget + LAST_HOLDER;
                }
                if length(&time) > budget {
                    let what = format!(
                        "gives the client {client} no answer {}, although {host} could serve it within {budget}",
                        during(&time)
                    );
                    findings.push(self.finding(Harm::Outage, time, &what));
                }
            }
        }
        findings
    }

    fn moves(&self) -> Vec<Finding> {
        let tenures: Vec<_> = self.holders.iter().filter_map(|(time, host)| Some((time, (*host)?))).collect();
        let mut findings = Vec::new();
        let mut last_planned = None;
        for (index, &(tenure, holder)) in tenures.iter().enumerate() {
            let left = tenure.end;
            if left == self.end || left < tenures[0].0.start + START_UP || !self.was_sound(holder, left) {
                continue;
            }
            let next = tenures.get(index + 1);
            let gap = left..next.map_or(self.end, |(time, _)| time.start);
            let recent = self.record.during(before(left, MOVE_WAIT + self.ideal.failover())..left);
            let is_awaited = self.record.waiting_moves.iter().any(|time| time.contains(&left));
            let is_requested = recent.any_has(Trouble::MOVE) || is_awaited;
            let complaint = if !is_requested && !self.ideal.config().return_home {
                "without a reason"
            } else if last_planned
                .replace(left)
                .is_some_and(|last| self.is_steady(before(last, AT_ONCE)..left))
            {
                "for a second planned move"
            } else if self.has_new_fault(before(left, self.ideal.failover())..gap.end)
                || self.record.during(left + Duration(1)..gap.end).any_has(Trouble::MOVE)
            {
                // No cluster can foresee that. The first rule judges what follows.
                continue;
            } else if next.is_some_and(|(_, successor)| *successor == holder) {
                "for a planned move that does not happen"
            } else if length(&gap) > AT_ONCE {
                "for a slow planned move"
            } else {
                continue;
            };
            let what = format!("leaves its sound holder {holder} {complaint}, and is down {}", during(&gap));
            findings.push(Finding { evident: gap.end, ..self.finding(Harm::Move, left..left, &what) });
        }
        findings
    }

    /// Whether no fault gives a holder a reason to stop at this moment, not even one that has just been repaired.
    fn was_sound(&self, holder: HostId, at: Moment) -> bool {
        let mut periods = self.record.within(Moment::START..at);
        periods.all(|(time, faults)| {
            self.ideal.is_sound(faults, holder) || time.end + self.ideal.reaction(faults) < at
        })
    }

    fn is_steady(&self, time: Range<Moment>) -> bool {
        self.record.within(time).count() == 1
    }

    /// Whether anything fails in this time, or a move is requested on top of another.
    fn has_new_fault(&self, time: Range<Moment>) -> bool {
        let periods: Vec<_> = self.record.within(time).map(|(_, faults)| faults).collect();
        let moves = periods.iter().filter(|faults| faults.any_has(Trouble::MOVE)).count();
        moves > 1 || periods.windows(2).any(|two| two[1].exceed(two[0]))
    }

    fn splits(&self) -> impl Iterator<Item = Finding> {
        let all = spans(self.history.iter().map(|seen| (seen.at, seen.answering.len() > 1)), self.end);
        all.into_iter().filter(|(_, is_split)| *is_split).map(|(time, _)| {
            let what = format!("is answered by two hosts {}", during(&time));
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
        if has_other_served || self.record.during(life.clone()).has(server, Trouble::SOCKETS) {
            return None;
        }
        let what = format!("loses a connection at {lost}s, although only {server} has served it");
        let socket = if session.moved.is_some_and(|moved| moved <= life.end) {
            Some(Socket::Superseded)
        } else {
            session.was_closed.then_some(Socket::Closed)
        };
        Some(Finding { evident: life.end, socket, ..self.finding(Harm::Reset, lost..lost, &what) })
    }

    fn missing_reset(&self, session: &Session) -> Option<Finding> {
        let mut later = self.holders.iter().filter(|(time, _)| time.start > session.opened);
        let moved = later.find(|(_, host)| host.is_some_and(|host| host != session.server));
        let dead = moved.map(|(time, _)| time.start).into_iter().chain(session.lost).min()?;
        let waiting = dead..session.reset.unwrap_or(self.end);
        self.holders.iter().find_map(|(tenure, host)| {
            let host = (*host)?;
            let time = tenure.start.max(waiting.start)..tenure.end.min(waiting.end);
            let mut periods = self.record.within(time.clone());
            let is_overdue =
                periods.any(|(part, faults)| length(&part) > RESET && self.ideal.is_sound(faults, host));
            let what = format!(
                "is served by {host} {}, but a client of {} is not reset",
                during(&time),
                session.server
            );
            let socket = session.lost.is_none_or(|lost| lost >= time.end).then_some(Socket::Intact);
            is_overdue.then(|| Finding {
                holder: Some(session.server),
                socket,
                ..self.finding(Harm::Hang, time, &what)
            })
        })
    }

    fn finding(&self, harm: Harm, time: Range<Moment>, what: &str) -> Finding {
        let last = self.holders.iter().rfind(|(tenure, host)| tenure.start < time.start && host.is_some());
        let holder = last.and_then(|(_, host)| *host);
        Finding {
            harm,
            evident: time.end,
            time,
            holder,
            socket: None,
            what: format!("{} {what}", self.address),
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

/// How long each value has lasted, given the moments at which it was set.
fn spans<T: PartialEq>(changes: impl Iterator<Item = (Moment, T)>, end: Moment) -> Vec<(Range<Moment>, T)> {
    let mut spans: Vec<(Range<Moment>, T)> = Vec::new();
    for (at, value) in changes {
        if let Some((time, last)) = spans.last_mut() {
            if *last == value {
                continue;
            }
            time.end = at;
        }
        spans.push((at..end, value));
    }
    spans
}

const fn before(moment: Moment, span: Duration) -> Moment {
    Moment(moment.0.saturating_sub(span.0))
}

const fn length(time: &Range<Moment>) -> Duration {
    Duration(time.end.0.saturating_sub(time.start.0))
}

fn during(time: &Range<Moment>) -> String {
    format!("for {} from {}s", length(time), time.start)
}
