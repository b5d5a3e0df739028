//! What this node and its peers know of one link's gateway, and what follows from that.
//!
//! A node is impaired if its gateway is silent, while a peer that it misses on the link vouches for the gateway. If it has
//! lost its default route, any peer can vouch. If it has lost all nodes on the link, so can a peer that only reaches one of them.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::gateway_reports::{Finding, LinkId, Report};
use crate::api::beacon_types::GatewayProbe;

/// So many probes in a row must fail before a peer's answer counts against this node.
const FAILURES: u8 = 5;
/// So many suffice if a majority has lost this node too.
const FAILURES_IF_OUTNUMBERED: u8 = 3;
/// For so long after a finding has changed, here or on a peer, probes follow each other closely.
const URGENT_FOR: Duration = Duration::from_secs(2);
const URGENT_EVERY: Duration = Duration::from_millis(200);
/// The interval between probes after that, and while the gateway is silent.
const EVERY: Duration = Duration::from_secs(1);
const SILENT_EVERY: Duration = Duration::from_millis(500);
/// The interval between probes that only look for a default route.
const ROUTES_EVERY: Duration = Duration::from_secs(10);
const REPORT_VALIDITY: Duration = Duration::from_secs(1);
/// A host whose port works again hears its partner within this time of its gateway.
pub(crate) const MEETS_WITHIN: Duration = Duration::from_millis(450);
/// Within this time of meeting, the nodes of a pair know whether both hold an address.
const COMPARES_WITHIN: Duration = Duration::from_millis(300);
/// After this time a silent node announces again: the gateway may be dead, and clients on the link waiting.
const MUTED_MAX: Duration = Duration::from_secs(60);

/// Why a gateway is probed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Need {
    #[default]
    None,
    /// It matters only whether the host has a default route.
    Routes,
    Answer,
}

/// What the probes of a default gateway have shown since some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// If it was silent before, the port may only just have begun to work. The partner is then heard by `settled`.
    Given {
        settled: Instant,
    },
    /// The last probe was answered, but is older.
    Outdated,
    /// The first probe has not ended.
    Pending,
    Silent,
    /// The link has no default gateway, or is not probed.
    NotAsked,
}

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct PeerFinding {
    latest: Finding,
    asked: Instant,
    while_apart: Finding,
    until: Instant,
    #[cfg_attr(feature = "serde", serde(default))]
    has_company: bool,
}

/// Whether other nodes on the link reply to this one, in a cluster of three or more.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Company {
    #[default]
    Unknown,
    Present,
    /// None replies, and some used to. These peers send no heartbeats here, so their pings cannot outnumber this node.
    Lost {
        unheard: Vec<IpAddr>,
    },
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub(crate) struct Gateway {
    need: Need,
    /// The peers that this node misses on the link.
    missed: Vec<IpAddr>,
    /// The host lacks a default route that it has had, or has neither one nor an own address on the link.
    has_lost_route: bool,
    peers: SortedMap<IpAddr, PeerFinding>,
    /// The last result, and when its probe was sent.
    last: Option<GatewayProbe>,
    asked: Instant,
    /// When something on the host last changed that outdates earlier results.
    changed: Instant,
    /// When that was a repair. A probe that was running then does not count.
    repaired: Instant,
    /// The running probe: when it was sent, and who had vouched by then.
    running: Option<(Instant, Option<IpAddr>)>,
    /// How many probes in a row have failed, and when the first of them had.
    failures: u8,
    failing_since: Instant,
    urgent_until: Instant,
    /// The peer whose answer has made this node impaired, and when.
    demotion: Option<(IpAddr, Instant)>,
    /// Until when a silence still counts for `while_apart`.
    silent_until: Instant,
    while_apart: Finding,
    /// When the partner was last out of reach.
    apart_at: Instant,
    is_muted: bool,
    /// Only an address's `routes` name it. Its silence alone does not make this node count as isolated.
    pub(crate) is_configured: bool,
    pub(crate) company: Company,
    /// Some probe has been answered since the link came up.
    pub(crate) has_answered: bool,
    /// The last probe has left out the gateway in `routes`.
    pub(crate) was_spared: bool,
}

impl Gateway {
    /// Sets whom this node misses, whether it has lost its route, and why it would probe of its own accord.
    pub(crate) fn follow(&mut self, now: Instant, missed: Vec<IpAddr>, has_lost_route: bool, need: Need) {
        self.peers.retain(|_, peer| now < peer.until);
        self.need = if self.is_asked() || self.demotion.is_some() { Need::Answer } else { need };
        self.missed = missed;
        self.has_lost_route = has_lost_route;
        if self.need == Need::None {
            (self.last, self.failures, self.running) = (None, 0, None);
            self.silent_until = self.silent_until.min(now + MEETS_WITHIN);
        }
    }

    /// Whether a peer waits for this node's finding.
    pub(crate) fn is_asked(&self) -> bool {
        self.peers.values().any(|peer| peer.latest == Finding::Silent)
    }

    pub(crate) fn hear(&mut self, now: Instant, from: IpAddr, report: &Report) {
        let Report { latest, age, while_apart, has_company, .. } = *report;
        let asked = Instant(now.0.saturating_sub(age.0));
        let finding = PeerFinding { latest, asked, while_apart, has_company, until: now + REPORT_VALIDITY };
        if self.peers.insert(from, finding).is_none_or(|known| known.latest != latest)
            && latest != self.finding()
        {
            self.urgent_until = now + URGENT_FOR;
        }
    }

    /// When the next probe is due, unless the host's limit delays it. With `awaits_route` the default route may return soon.
    pub(crate) fn probe_at(&self, awaits_route: bool) -> Instant {
        let interval = match (self.need, self.last) {
            (Need::None, _) => return Instant::NEVER,
            (_, None) => return Instant::START,
            _ if self.asked < self.changed => return Instant::START,
            _ if self.demotion.is_none() && self.voucher().is_some() => URGENT_EVERY,
            _ if self.demotion.is_some() || awaits_route => SILENT_EVERY,
            (Need::Routes, _) | (_, Some(GatewayProbe::Absent | GatewayProbe::NoDefaultRoute)) => {
                ROUTES_EVERY
            }
            _ if self.asked < self.urgent_until => URGENT_EVERY,
            _ if self.failures > 0 => SILENT_EVERY,
            _ => EVERY,
        };
        self.asked + interval
    }

    /// The host has changed at that time, so the next probe is due at once.
    pub(crate) fn outdate(&mut self, changed: Instant) {
        self.changed = self.changed.max(changed);
    }

    pub(crate) fn follow_repair(&mut self, repaired: Instant) {
        self.repaired = self.repaired.max(repaired);
        self.outdate(repaired);
    }

    /// The link has got its first address of a family at that time, and earlier failures may only have been for lack of it.
    pub(crate) fn forget_failures_before(&mut self, numbered: Instant) {
        if self.failing_since <= numbered && self.demotion.is_none() {
            self.failures = 0;
        }
    }

    pub(crate) fn probing(&mut self, now: Instant) {
        self.running = Some((now, self.voucher()));
    }

    /// Returns when the probe was sent, unless it is no longer awaited.
    pub(crate) fn probed(&mut self, now: Instant, result: GatewayProbe) -> Option<Instant> {
        let (asked, voucher) = self.running.take()?;
        if asked < self.repaired {
            return None;
        }
        self.asked = asked;
        self.last = Some(result);
        self.has_answered |= matches!(result, GatewayProbe::Reached | GatewayProbe::OtherReached);
        if matches!(result, GatewayProbe::Reached | GatewayProbe::OtherReached | GatewayProbe::Absent) {
            self.failures = 0;
        } else {
            if self.failures == 0 {
                (self.failing_since, self.urgent_until) = (now, now + URGENT_FOR);
            }
            self.failures = self.failures.saturating_add(1);
        }
        self.silent_until = match result == GatewayProbe::Silent {
            true => Instant::NEVER,
            false => self.silent_until.min(now + MEETS_WITHIN),
        };
        if self.finding() != Finding::Silent {
            self.demotion = None;
        } else if self.demotion.is_none() && self.failures >= FAILURES && self.voucher().is_some() {
            // Its answer has come between two failed probes, so the gateway has neither just died nor just returned.
            self.demotion = voucher.map(|peer| (peer, now));
        }
        Some(asked)
    }

    /// Whether a peer's answer from the gateway would count against this node.
    fn heeds(&self, peer: IpAddr) -> bool {
        self.has_lost_route || self.missed.contains(&peer)
    }

    /// Such a peer, if its probe was answered after this node's had begun to fail.
    fn voucher(&self) -> Option<IpAddr> {
        if self.finding() != Finding::Silent {
            return None;
        }
        let vouches = |peer: &PeerFinding| peer.latest == Finding::Vouches && peer.asked > self.failing_since;
        let found = self
            .peers
            .iter()
            .find(|(at, peer)| (vouches(peer) || self.is_outnumbered_by(**at, peer)) && self.heeds(**at));
        found.map(|(at, _)| *at)
    }

    /// Whether a peer is one of two nodes that reach each other on the link, while this node reaches none.
    fn is_outnumbered_by(&self, at: IpAddr, peer: &PeerFinding) -> bool {
        peer.has_company && matches!(&self.company, Company::Lost { unheard } if unheard.contains(&at))
    }

    /// Ends the demotion if the peer that caused it no longer counts, and `has_replied` since that time.
    pub(crate) fn end_demotion_if(&mut self, has_replied: impl FnOnce(IpAddr, Instant) -> bool) {
        if self.demotion.is_some_and(|(peer, since)| !self.heeds(peer) && has_replied(peer, since)) {
            self.demotion = None;
        }
    }

    /// Follows whether a pair's nodes hear each other. After they have met, the finding stays until one has released.
    pub(crate) fn follow_partner(&mut self, now: Instant, is_apart: bool, both_hold: impl FnOnce() -> bool) {
        if is_apart {
            let is_silent = now < self.silent_until;
            self.apart_at = now;
            self.while_apart = if is_silent { Finding::Silent } else { self.finding() };
            self.is_muted = is_silent && !self.is_configured && now.since(self.failing_since) < MUTED_MAX;
        } else if self.while_apart != Finding::Unknown
            && now.since(self.apart_at) >= COMPARES_WITHIN
            && !both_hold()
        {
            (self.while_apart, self.is_muted) = (Finding::Unknown, false);
        }
    }

    /// Whether the partner keeps what both hold, if only one of them has reached the gateway.
    pub(crate) fn partner_keeps(&self, partner: IpAddr) -> Option<bool> {
        match (self.while_apart, self.peers.get(&partner)?.while_apart) {
            (Finding::Silent, Finding::Vouches) => Some(true),
            (Finding::Vouches, Finding::Silent) => Some(false),
            _ => None,
        }
    }

    pub(crate) fn report(&self, now: Instant, link: impl FnOnce() -> Option<LinkId>) -> Option<Report> {
        let (latest, while_apart) = (self.finding(), self.while_apart);
        (latest != Finding::Unknown || while_apart != Finding::Unknown).then_some(())?;
        let has_company = latest == Finding::Silent && self.company == Company::Present;
        Some(Report { link: link()?, latest, age: now.since(self.asked), while_apart, has_company })
    }

    const fn finding(&self) -> Finding {
        match self.last {
            Some(GatewayProbe::Reached) => Finding::Vouches,
            Some(GatewayProbe::Silent | GatewayProbe::NoDefaultRoute) => Finding::Silent,
            _ => Finding::Unknown,
        }
    }

    /// Whether no next hop on the link answers, or there is none.
    pub(crate) const fn is_missing(&self) -> bool {
        matches!(self.last, Some(GatewayProbe::Absent | GatewayProbe::NoDefaultRoute))
            || self.failures >= FAILURES_IF_OUTNUMBERED
    }

    /// Whether the host has been repaired since the last result.
    pub(crate) fn awaits_first_result(&self) -> bool {
        self.asked < self.repaired
    }

    /// Whether more than a single probe of the default gateway was lost.
    pub(crate) fn is_silent(&self) -> bool {
        self.last == Some(GatewayProbe::Silent) && self.failures > 1
    }

    /// Whether a node that also misses its partner may be the one that is cut off.
    pub(crate) fn suggests_isolation(&self) -> bool {
        self.is_silent() && !self.is_configured
    }

    pub(crate) fn answer_since(&self, since: Instant) -> Answer {
        match self.last {
            _ if self.need == Need::None => Answer::NotAsked,
            Some(GatewayProbe::Reached | GatewayProbe::OtherReached) if self.asked >= since => {
                Answer::Given { settled: self.silent_until }
            }
            Some(GatewayProbe::Reached | GatewayProbe::OtherReached) => Answer::Outdated,
            // A gateway that only `routes` names may answer nobody but the holder of an address.
            Some(GatewayProbe::Silent) if !self.is_configured || self.has_answered => Answer::Silent,
            Some(
                GatewayProbe::Silent
                | GatewayProbe::OtherSilent
                | GatewayProbe::Absent
                | GatewayProbe::NoDefaultRoute,
            ) => Answer::NotAsked,
            None => Answer::Pending,
        }
    }

    /// Whether the default gateway has not been probed, or has not answered.
    pub(crate) const fn may_be_silent(&self) -> bool {
        matches!(self.last, None | Some(GatewayProbe::Silent))
    }

    /// Whether the default gateway is silent, but has not had all its probes. Links take turns.
    pub(crate) fn is_undecided(&self) -> bool {
        self.last == Some(GatewayProbe::Silent) && self.failures <= FAILURES
    }

    pub(crate) fn lacks_default_route(&self) -> bool {
        self.last == Some(GatewayProbe::NoDefaultRoute)
    }

    pub(crate) const fn demotes(&self) -> bool {
        self.demotion.is_some()
    }

    pub(crate) const fn misses_any(&self) -> bool {
        !self.missed.is_empty()
    }

    /// Whether the peer that has caused the demotion is missed on the link, so that the port may be dead.
    pub(crate) fn misses_its_voucher(&self) -> bool {
        self.demotion.is_some_and(|(peer, _)| self.missed.contains(&peer))
    }

    /// The peer that has caused the demotion, and when this node's probes began to fail.
    pub(crate) fn demoted_by(&self) -> Option<(IpAddr, Instant)> {
        self.demotion.map(|(peer, _)| (peer, self.failing_since))
    }

    pub(crate) const fn while_apart(&self) -> Finding {
        self.while_apart
    }

    /// Whether announcements could draw clients away from the partner, should the port begin to work.
    pub(crate) const fn is_muted(&self) -> bool {
        self.is_muted
    }
}
