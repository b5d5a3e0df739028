//! Lets the links send their beacons at the end of each input.
//!
//! This file decides what calls for beacons, as an `Occasion`. Each `Link` then decides whether its own are due, and sends
//! the frames that `marks.rs` has packed. This file owns `Beacons::due` and `followed.heartbeat`, and clears
//! `frames_outdated`.
//!
//! The rule to keep: in a *pair*, a cluster of two voters, beacons go with each heartbeat, and the
//! [pair rule](super::pair_rule) learns that they have been handed to the host. Only then can the lease's renewal count. A
//! *notice* is the time for which beacons must want an address before this node acquires it.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::link::Occasion;
use super::pair_rule::PairRule;
use super::{Beacons, Parts, header, update};
use crate::context::Context;
use crate::quorum::Quorum;

impl Beacons {
    /// Sends the beacons that are due. To be called last with each input.
    pub(crate) fn send(&mut self, cx: &mut Context<'_>, parts: &Parts<'_>, quorum: &Quorum) {
        let now = cx.now;
        let leases = quorum.leases();
        let times = self.times(parts);

        // The last heartbeat of this input may have reported other lists than those that were followed.
        let is_outdated = self.frames_outdated || self.followed.are_lists_outdated(leases);
        let has_new_frames = is_outdated && !self.links.is_empty();
        self.frames_outdated = false;
        if is_outdated {
            self.pack_frames(now, parts, quorum);
        }

        // The partner keeps off an address for a while after each beacon that lists it. That time must outlast the lease
        // that a heartbeat renews, and must begin when a notice does.
        let rule = self.partner.as_ref().map(|partner| &partner.rule);
        let is_paired = rule.is_some();
        let has_sent_heartbeat = update(&mut self.followed.heartbeat, leases.heartbeat_number());
        let gives_notice = rule.is_some_and(PairRule::gives_notice);
        let is_required = is_paired && (has_sent_heartbeat || (has_new_frames && gives_notice));

        // While a pair's heartbeats do not pass, its beacons carry the reports on gateways.
        let do_heartbeats_pass = rule.is_some_and(|rule| rule.has_recent_echo(now, &times));
        let gateways = if is_paired && !do_heartbeats_pass { self.gateway_reports(now) } else { Vec::new() };

        // While this node waits for objections, of its partner or of another cluster, its beacons are repeated.
        let repeat_every = if gives_notice { Some(times.repeat) } else { self.rivals.urgent_interval(now) };

        let occasion = Occasion {
            gateways: &gateways,
            is_required,
            repeat_every,
            min_spacing: times.repeat,
            partner: self.partner_address(),
            is_together: do_heartbeats_pass,
            plants: parts.settings.plants,
        };
        self.poll_links(cx, occasion, parts, quorum);

        if let Some(partner) = &mut self.partner {
            if is_required && !self.links.is_empty() {
                // `Beacons::confirm` checks at the next input that these beacons have left in time.
                partner.rule.sending(now, leases.lease_end());
            }
            self.due = self.due.min(partner.next_deadline(times.repeat));
        }
    }

    /// Lets each link send what is due, and notes when the first one is due again.
    fn poll_links(
        &mut self,
        cx: &mut Context<'_>,
        occasion: Occasion<'_>,
        parts: &Parts<'_>,
        quorum: &Quorum,
    ) {
        let now = cx.now;
        let partner = self.partner.as_ref();

        self.due = Instant::NEVER;
        for link in self.links.values_mut() {
            if link.is_up {
                let due = link.poll(cx, || header(now, self.daemon, partner, parts, quorum), occasion);
                self.due = self.due.min(due);
            } else {
                link.renew_reply_allowance(now);
            }
        }
    }
}
