//! Released names in this crate. Each module here is re-exported by the module of the same name there.

#![expect(missing_docs, reason = "each note names the type that has the documentation")]

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use crate::membership::Membership;
use crate::message::{Addresses, Message, Report, Term};
use crate::node_list::NodeList;
use crate::timing::Timing;
use crate::{Effect, Input, Leases, Member};

pub(crate) mod lists {
    use crate::lists::{Addresses, exceeded_limit};

    #[deprecated(note = "now `exceeded_limit`")]
    #[must_use]
    pub fn expected_instead_of(addresses: &Addresses) -> Option<&'static str> {
        exceeded_limit(addresses)
    }
}

pub(crate) mod membership {
    use core::net::IpAddr;

    #[deprecated(note = "now `nodes_digest`")]
    #[must_use]
    pub fn stands_for(nodes: &[IpAddr]) -> u32 {
        crate::membership::nodes_digest(nodes)
    }
}

pub(crate) mod message {
    #[deprecated(note = "the limit of protocol version 1; now `leases::lists::SERVED_MAX`")]
    pub const ADDRESSES_MAX: u32 = 3_000;

    #[deprecated(note = "now `Envelope`")]
    pub type Said = crate::message::Envelope;
}

pub(crate) mod node_list {
    #[deprecated(note = "now `ListVersion`")]
    pub type Made = crate::node_list::ListVersion;
}

#[doc(hidden)]
impl Leases {
    #[deprecated(note = "now `is_releasing`, and `leaving` of `lists`")]
    pub fn leaving(&self) -> impl Iterator<Item = IpAddr> {
        self.hosted_addresses().filter(|address| !self.serves(*address))
    }

    #[deprecated(note = "now `set_external`")]
    pub fn set_free(&mut self, now: Instant, free: bool, has: Addresses) {
        self.set_external(now, free, has);
    }
}

impl Leases {
    #[deprecated(note = "now `is_live`")]
    #[must_use]
    pub fn hears(&self, now: Instant, member: Member) -> bool {
        self.is_live(now, member)
    }

    #[deprecated(note = "now `majority_is_live`")]
    #[must_use]
    pub fn hears_majority(&self, now: Instant) -> bool {
        self.majority_is_live(now)
    }

    #[deprecated(note = "now `is_expired`")]
    #[must_use]
    pub fn is_gone(&self, member: Member) -> bool {
        self.is_expired(member)
    }

    #[deprecated(note = "now `is_drained`")]
    #[must_use]
    pub fn has_nothing(&self, member: Member) -> bool {
        self.is_drained(member)
    }

    #[deprecated(note = "now `has_seen`")]
    #[must_use]
    pub fn knows(&self, member: Member) -> bool {
        self.has_seen(member)
    }

    #[deprecated(note = "now `release_leftovers`")]
    pub fn take_off_first(&mut self, left: &[IpAddr]) {
        self.release_leftovers(left);
    }

    #[deprecated(note = "now `set_flags`")]
    pub const fn set_word(&mut self, now: Instant, word: u64) {
        self.set_flags(now, word);
    }

    #[deprecated(note = "now `all_report`")]
    pub fn all_say(&self, now: Instant, test: impl Fn(&Report) -> bool) -> bool {
        self.all_report(now, test)
    }

    #[deprecated(note = "now `is_releasing`")]
    #[must_use]
    pub const fn is_leaving(&self) -> bool {
        self.is_releasing()
    }

    #[deprecated(note = "now `is_relevant`")]
    #[must_use]
    pub fn wants_to_hear(&self, input: &Input) -> bool {
        self.is_relevant(input)
    }

    #[deprecated(note = "now `peer_timeout`")]
    #[must_use]
    pub fn patience(&self) -> Duration {
        self.peer_timeout()
    }

    #[deprecated(note = "now `step_voters`")]
    pub fn follow(&mut self, now: Instant, wanted: &BTreeSet<Member>) -> bool {
        self.step_voters(now, wanted)
    }

    #[deprecated(note = "now `skip_to_term`")]
    pub fn begin_after(&mut self, term: Term) {
        self.skip_to_term(term);
    }

    #[deprecated(note = "now `handle_foreign`")]
    pub fn heard_by_other_list(
        &mut self,
        now: Instant,
        received: (Option<Member>, &Message),
        first: bool,
        out: &mut Vec<Effect>,
    ) -> Option<Message> {
        self.handle_foreign(now, received, first, out)
    }

    #[deprecated(note = "now `defers_to_foreign_list`")]
    #[must_use]
    pub fn waits_for_other_list(&self, now: Instant) -> bool {
        self.defers_to_foreign_list(now)
    }

    #[deprecated(note = "now `set_external`")]
    pub fn set_other_rules(&mut self, now: Instant, external: bool, held: Addresses) {
        self.set_external(now, external, held);
    }

    #[deprecated(note = "now `all_use_leases`")]
    #[must_use]
    pub fn all_by_lease(&self, now: Instant) -> bool {
        self.all_use_leases(now)
    }

    #[deprecated(note = "now `normalized`")]
    #[must_use]
    pub fn seen_from(&self, now: Instant) -> Self {
        self.normalized(now)
    }
}

impl Report {
    /// Makes the node impaired for `these` of its offers: it gets them only if no other can serve them.
    pub fn offer_as_last_resort(&mut self, these: impl Fn(&crate::lists::Lists, &IpAddr) -> bool) {
        self.impair_offers(|lists, address| these(lists, &address));
    }
}

impl Membership {
    #[deprecated(note = "now `receive`, which also checks that the sender uses this node's list")]
    #[expect(clippy::needless_pass_by_value, reason = "the released signature")]
    pub fn handle(
        &mut self,
        now: Instant,
        from: IpAddr,
        message: Message,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        if let Message::Nodes { list, in_use: true } = &message {
            self.assume_active(now, from, list);
        }
        self.handle_lists(now, (from, true), &message, leases, out);
    }

    #[deprecated(note = "now `take_changed`")]
    pub const fn take_news(&mut self) -> bool {
        self.take_changed()
    }

    #[deprecated(note = "now `is_removed`")]
    #[must_use]
    pub const fn is_out(&self) -> bool {
        self.is_removed()
    }

    #[deprecated(note = "now `set_configured`")]
    pub fn read_file(&mut self, now: Instant, nodes: &[IpAddr]) {
        self.set_configured(now, nodes);
    }

    #[deprecated(note = "now `take_mismatch`")]
    pub fn take_obstacle(&mut self, now: Instant) -> Option<IpAddr> {
        self.take_mismatch(now)
    }

    #[deprecated(note = "now `receive`")]
    pub fn heard_from(&mut self, now: Instant, from: IpAddr, digest: u32) {
        self.record_heartbeat(now, from, digest);
    }

    #[deprecated(note = "now `receive`")]
    pub fn met_other_list(
        &mut self,
        now: Instant,
        sender: (IpAddr, u64),
        is_heartbeat: bool,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        self.handle_foreign_list(now, sender, is_heartbeat, leases, out);
    }

    #[deprecated(note = "now `stored`")]
    pub fn kept(&mut self, now: Instant, name: u64, leases: &mut Leases, out: &mut Vec<Effect>) {
        self.stored(now, name, leases, out);
    }

    #[deprecated(note = "now `poll`")]
    pub fn tend(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        self.poll(now, leases, out);
    }
}

impl NodeList {
    #[deprecated(note = "now `from_config`")]
    #[must_use]
    pub fn of_file(nodes: &[IpAddr]) -> Self {
        Self::from_config(nodes)
    }

    #[deprecated(note = "now `matches`")]
    #[must_use]
    pub fn keeps(&self, nodes: &[IpAddr]) -> bool {
        self.matches(nodes)
    }
}

impl Timing {
    #[deprecated(note = "now `requested`")]
    #[must_use]
    pub fn asked(&self) -> Duration {
        self.requested()
    }
}
