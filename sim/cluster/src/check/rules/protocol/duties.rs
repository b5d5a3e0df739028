//! The messages that a daemon must send, and when. Without them a failover is still safe, but slow.

use standin_base::time::Instant;
use standin_leases::Members;
use standin_leases::message::{Message, Term};

use super::{ELECTION, EXPIRY, Node, QUICK_RETRIES_MAX, TIMER, TIMES, require};
use crate::check::Verdict;
use crate::check::observe::times::{Times, USUAL_LIMIT};
use crate::check::observe::wire::Sent;

/// With more addresses, heartbeats are spaced.
const UNSPACED_MAX: usize = 500;

/// What a daemon owes under its present list. Its next heartbeat shows that it has missed the time.
#[derive(Clone, Default)]
pub(super) struct Duties {
    /// When it answered a returning peer while it had no lease.
    peer_returned: Option<Instant>,
    /// The term of its last query or revocation, unless it has resigned.
    leads: Option<Term>,
    /// The peers whose expiry it is querying, and since when.
    querying: Vec<(usize, Instant)>,
    excluded: Members,
    must_hand_over: bool,
    /// When it last revoked a new incarnation, and when it last sent any revocation.
    revoked: Option<Instant>,
    announced: Instant,
}

impl Node {
    /// Called before the message is recorded.
    pub(super) fn check_duties(&mut self, sent: &Sent<'_>) -> Verdict {
        match sent.envelope.message {
            Message::Heartbeat { number, term, excluded: shuns, ref report, .. } => {
                let Some(last) = self.heartbeats.back().filter(|last| last.id.1 != number) else {
                    return Ok(());
                };
                let it = &mut self.duties;
                let is_prompt = it.peer_returned.take().is_none_or(|at| sent.clock <= at + TIMER);
                if it.leads != Some(term) || term.incarnation != report.incarnation {
                    *it = Duties { excluded: it.excluded, ..Duties::default() };
                }
                if [std::mem::replace(&mut it.excluded, shuns), shuns] != [Members::default(); 2] {
                    (it.querying, it.must_hand_over) = (Vec::new(), false);
                }
                let is_recent = it.revoked.is_some_and(|at| last.clock + TIMER < at + USUAL_LIMIT);
                require(is_prompt, TIMES, sent, "has delayed its heartbeat for a returning peer")?;
                require(
                    !is_recent || it.announced >= last.clock,
                    EXPIRY,
                    sent,
                    "does not repeat a revocation",
                )?;
                require(!it.must_hand_over, ELECTION, sent, "still leads beside a better connected node")?;
            }
            Message::Grant { number, .. } => {
                self.duties.querying.retain(|(peer, _)| number == 0 || *peer != sent.to.index());
                if let Some(last) = self.heartbeats.back().filter(|last| !last.is_leased)
                    && self.voters.iter().any(|&(it, host)| host == Some(sent.to) && !last.hears.contains(it))
                    && self.voters.len() <= QUICK_RETRIES_MAX
                    && sent.daemon.config().addresses.len() <= UNSPACED_MAX
                    && self.list.is_some_and(|(_, since)| since < last.clock)
                {
                    self.duties.peer_returned.get_or_insert(sent.clock);
                }
            }
            Message::ExpiryQuery { node: of, number, term, validity: lasts } => {
                let Some(host) = self.host_of(of) else { return Ok(()) };
                let querying = &mut self.duties.in_term(term).querying;
                let Some(&(_, since)) = querying.iter().find(|(peer, _)| *peer == host.index()) else {
                    querying.push((host.index(), sent.clock));
                    return Ok(());
                };
                let wait = self.times.vote_validity().max(Times::of(sent.daemon).vote_validity()).times(3);
                let own = self.grants().filter(|(_, ends)| sent.clock < ends.1).count();
                let is_better = |(at, reaches): (Instant, Members)| {
                    at > since && reaches.contains(of) && reaches.len() as usize > own
                };
                self.duties.must_hand_over |= sent.clock > since + wait + TIMER
                    && self
                        .peers
                        .iter()
                        .any(|it| sent.clock < it.grant_ends.0 && it.reaches.is_some_and(is_better));
                if let Some(last) = self.peers[host.index()].query.filter(|it| it.id != (term, number)) {
                    let doubles = lasts == last.validity.times(2).min(USUAL_LIMIT);
                    require(doubles, EXPIRY, sent, "does not double the validity of confirmations")?;
                    let gap = Times::at_least(sent.daemon).heartbeat.min(self.times.heartbeat);
                    let is_spaced = sent.clock.since(last.began) >= last.validity + gap;
                    require(is_spaced, EXPIRY, sent, "leaves no time for a grant between two queries")?;
                }
            }
            Message::Revocation { node: of, incarnation: life, term } if term != Term::default() => {
                let (host, it) = (self.host_of(of), self.duties.in_term(term));
                it.announced = sent.clock;
                if let Some(host) = host {
                    it.querying.retain(|(peer, _)| *peer != host.index());
                    it.revoked =
                        (Some(life) > self.peers[host.index()].revoked).then_some(sent.clock).or(it.revoked);
                }
            }
            Message::Resigned { .. } => self.duties = Duties::default(),
            Message::Revocation { .. }
            | Message::Revoked { .. }
            | Message::ExpiryConfirmation { .. }
            | Message::Candidate { .. }
            | Message::Vote { .. }
            | Message::Assignment { .. }
            | Message::ServedElsewhere { .. }
            | Message::NodeList { .. }
            | Message::ListStored { .. } => {}
        }
        Ok(())
    }
}

impl Duties {
    fn in_term(&mut self, term: Term) -> &mut Self {
        if self.leads != Some(term) {
            *self = Self { leads: Some(term), excluded: self.excluded, ..Self::default() };
        }
        self
    }
}
