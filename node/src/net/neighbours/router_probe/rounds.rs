//! Which pings are sent when, and what follows from the answers.
//!
//! Routers limit their error messages, for each receiver and in total, so silence alone proves nothing. Each address
//! gets two pings. If it stays silent, there is a pause in which the limits recover. Then a few silent addresses
//! send once more, and the host's own address directly after them. If the router answers that last ping, it had not
//! reached its limit for those before it.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use super::pings::{Fate, Ping, Pinger};
use super::{ADDRESSES_MAX, Delivery, Doubt, Finding, Path, Verdict};

/// The time for each ping: at most 100 are sent in a second.
const SPACING: Duration = Duration::from_millis(10);
/// How long a round waits for its answers. The router may have to resolve the address first.
const TIMEOUT: Duration = Duration::from_millis(500);
/// Linux sends one error in a second to each receiver, and one in two seconds if it has no route to the destination.
const PAUSE: Duration = Duration::from_secs(2);
/// So many silent addresses of a path are in the last round. With the control they fit into a burst of ten errors,
/// which RFC 4443 suggests as a limit.
const SUSPECTS_MAX: usize = 8;

/// The addresses that share a path.
#[derive(Debug)]
struct Group<'a> {
    path: &'a Path,
    /// Each with its position among the findings. Never empty.
    members: Vec<(usize, Source<'a>)>,
    /// The host's own address.
    control: Option<Source<'a>>,
    /// The number of its ping in the last round.
    last_control: Option<usize>,
}

/// An address that sends pings.
#[derive(Debug)]
struct Source<'a> {
    ping: Ping<'a>,
    /// The numbers of its pings, except for the control's last.
    sent: Vec<usize>,
    is_in_last_round: bool,
}

/// Sends pings from the addresses that have a path, and sets their verdicts.
pub(super) fn run(pinger: &mut Pinger, findings: &mut [Finding]) -> io::Result<()> {
    let mut groups = groups(findings);
    for _ in 0..2 {
        for group in &mut groups {
            group.send_spaced(pinger)?;
        }
        pinger.listen(TIMEOUT, |pinger| groups.iter().all(|group| group.is_settled(pinger)))?;
    }
    pinger.listen(PAUSE, |pinger| !groups.iter().any(|group| group.needs_last_round(pinger)))?;
    for group in &mut groups {
        group.send_last_round(pinger)?;
    }
    pinger.listen(TIMEOUT, |pinger| !groups.iter().any(|group| group.needs_last_round(pinger)))?;
    let verdicts = groups.iter().flat_map(|group| {
        group.members.iter().map(|(position, member)| (*position, group.verdict(member, pinger)))
    });
    for (position, verdict) in Vec::from_iter(verdicts) {
        findings[position].verdict = verdict;
    }
    Ok(())
}

/// Chooses the addresses. The paths take turns, so that one with thousands of addresses does not displace the others.
fn groups(findings: &[Finding]) -> Vec<Group<'_>> {
    let mut counts = BTreeMap::<_, usize>::new();
    let mut turns = Vec::new();
    for (position, finding) in findings.iter().enumerate() {
        let Some(path) = &finding.path else { continue };
        // The destination keeps the families apart, which may share a path without a gateway.
        let count = counts.entry((path, finding.destination)).or_default();
        turns.push((*count, position, path));
        *count += 1;
    }
    turns.sort_unstable();
    let mut groups = BTreeMap::new();
    for (_, position, path) in turns.into_iter().take(ADDRESSES_MAX) {
        let Finding { address, destination, .. } = findings[position];
        let from = |source: IpAddr| Source {
            ping: Ping { source, destination, routed_as: address, vrf: path.vrf.as_deref() },
            sent: Vec::new(),
            is_in_last_round: false,
        };
        let new =
            || Group { path, members: Vec::new(), control: path.own_address.map(from), last_control: None };
        groups.entry((path, destination)).or_insert_with(new).members.push((position, from(address)));
    }
    groups.into_values().collect()
}

impl Group<'_> {
    /// Sends a ping from each address that has had no answer. The control is first, before others use up a limit.
    fn send_spaced(&mut self, pinger: &mut Pinger) -> io::Result<()> {
        if self.is_settled(pinger) {
            return Ok(());
        }
        for source in self.control.iter_mut().chain(self.members.iter_mut().map(|(_, member)| member)) {
            if source.is_silent(pinger) {
                source.sent.push(pinger.send(source.ping)?);
                pinger.listen(SPACING, |_| false)?;
            }
        }
        Ok(())
    }

    /// Sends without gaps, in which a limit could recover just in time for the control.
    fn send_last_round(&mut self, pinger: &mut Pinger) -> io::Result<()> {
        if !self.needs_last_round(pinger) {
            return Ok(());
        }
        let mut count = 1;
        let silent = self.members.iter_mut().filter(|(_, member)| member.is_silent(pinger));
        for (_, suspect) in Vec::from_iter(silent.take(SUSPECTS_MAX)) {
            suspect.sent.push(pinger.send(suspect.ping)?);
            suspect.is_in_last_round = true;
            count += 1;
        }
        self.last_control = self.control.as_ref().map(|control| pinger.send(control.ping)).transpose()?;
        pinger.listen(SPACING * count, |_| false)
    }

    fn is_settled(&self, pinger: &Pinger) -> bool {
        !self.members.iter().any(|(_, member)| member.is_silent(pinger))
    }

    /// Without an answer to the control, another round would prove nothing.
    fn needs_last_round(&self, pinger: &Pinger) -> bool {
        !self.is_settled(pinger) && self.control.as_ref().is_some_and(|it| it.fate(pinger) == Fate::Answered)
    }

    fn verdict(&self, member: &Source<'_>, pinger: &Pinger) -> Verdict {
        let doubt = match member.fate(pinger) {
            Fate::Answered if matches!(self.path.delivery, Delivery::OtherInterface(_)) => {
                Doubt::OtherInterface
            }
            Fate::Answered => return Verdict::Answered,
            Fate::Translated => Doubt::Translated,
            Fate::NotSent => Doubt::NotSent,
            Fate::Unanswered => {
                let has_last_answer = self.last_control.is_some_and(|it| pinger.fate(it) == Fate::Answered);
                let mut all = self.control.iter().chain(self.members.iter().map(|(_, member)| member));
                if member.is_in_last_round && has_last_answer {
                    return Verdict::Unanswered;
                } else if self.control.is_none() {
                    Doubt::NoOwnAddress
                } else if all.all(|source| source.is_silent(pinger)) {
                    Doubt::SilentRouter
                } else {
                    Doubt::RateLimit
                }
            }
        };
        Verdict::CannotTell(doubt)
    }
}

impl Source<'_> {
    fn fate(&self, pinger: &Pinger) -> Fate {
        self.sent.iter().map(|number| pinger.fate(*number)).max().unwrap_or(Fate::NotSent)
    }

    fn is_silent(&self, pinger: &Pinger) -> bool {
        self.fate(pinger) <= Fate::Unanswered
    }
}
