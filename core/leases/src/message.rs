//! The messages of the lease protocol.
//!
//! Each message is one datagram, which may be lost, delayed or duplicated. Three exchanges keep an address on one node:
//!
//! 1. **Leases.** Every node sends *heartbeats*, and each voter replies with a *grant*: it will not declare the sender's lease
//!    expired for the requested time. A node serves addresses only while it has grants from a majority, which are its *lease*.
//! 2. **Assignments.** The elected leader sends each node an *assignment*, the complete set of addresses that it may hold. The
//!    node's next [`Report`] shows what it holds, and what it has not released yet.
//! 3. **Revocations.** The leader reassigns the addresses of a silent node only after a majority has answered its *expiry
//!    query* with a *confirmation* that their grants have run out. It then announces the *revocation* of that node's lease.
//!
//! A delayed message must not be mistaken for a current one. So messages name the [`Term`] of their leader, the number of the
//! request that they answer, and the *incarnation* of their node, a number that increases with each start and each lost lease.
//!
//! A new message or field also needs its bytes in `message/wire.rs`, where the compiler insists on every field. `dispatch.rs`
//! routes each message to its handler, except the two about node lists, which `membership/receiving.rs` handles. Recordings store these
//! types, so a renamed field or variant needs an `alias`.

mod obsolete;
pub mod text;
mod wire;

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::net::IpAddr;

use standin_base::time::Duration;

pub use self::obsolete::ObsoleteHeartbeat;
use super::Member;
use super::lists::CheckResults;
pub use super::lists::{Addresses, Lists};
use super::members::Members;
use super::node_list::{ListVersion, NodeList};
use super::ranks::Rank;

/// A term of leadership. Terms are ordered by number, then by leader, then by incarnation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Term {
    /// Increases with each election.
    pub number: u64,
    /// The candidate or leader.
    pub leader: Member,
    /// The incarnation of the candidate or leader.
    #[cfg_attr(feature = "serde", serde(alias = "life"))]
    pub incarnation: u64,
}

/// A node's report of its own state, carried by heartbeats and votes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Report {
    /// The node's incarnation.
    #[cfg_attr(feature = "serde", serde(alias = "life"))]
    pub incarnation: u64,
    /// The number of the last assignment that the node has accepted.
    #[cfg_attr(feature = "serde", serde(alias = "order"))]
    pub assignment: u64,
    /// Whether the node holds a lease.
    pub leased: bool,
    /// The nodes from which it has recently received a message.
    pub hears: Members,
    /// The nodes to which it has an unexpired grant, which implies a link that works both ways.
    pub reaches: Members,
    /// The flags of [`Leases::set_flags`](super::Leases::set_flags), which the protocol only carries.
    #[cfg_attr(feature = "serde", serde(alias = "word"))]
    pub flags: u64,
    /// [`Lists::digest`] of `lists`.
    pub digest: u64,
    /// The node's address lists, or `None` if the receiver already knows them by their digest.
    #[cfg_attr(feature = "serde", serde(with = "super::serde_as::optional_lists"))]
    pub lists: Option<Arc<Lists>>,
}

impl Report {
    /// Lowers the selected addresses from the full rank to impaired, so that the node gets them only if no other can serve them.
    pub fn impair_offers(&mut self, is_selected: impl Fn(&Lists, IpAddr) -> bool) {
        // Each list holds the addresses of one rank (`ranks.rs`). Stored reports share the lists, so this may copy them.
        if let Some(lists) = &mut self.lists {
            Arc::make_mut(lists).lower(Rank::Impaired, |lists, address| {
                lists.rank(address) == Rank::Full && is_selected(lists, address)
            });
        }
    }

    /// The node's address lists, or empty ones if the report omits them.
    #[must_use]
    pub fn lists(&self) -> &Lists {
        static EMPTY: Lists = Lists {
            holds: Addresses::new(),
            coming: Addresses::new(),
            leaving: Addresses::new(),
            offers: Addresses::new(),
            refused: Addresses::new(),
            failed: Addresses::new(),
            wants: Addresses::new(),
            checks: CheckResults::new(),
            useless: Addresses::new(),
            cut_off: Addresses::new(),
        };
        self.lists.as_deref().unwrap_or(&EMPTY)
    }
}

/// A protocol message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Message {
    /// Requests a grant from a voter, and reports the sender's state.
    Heartbeat {
        /// Increases with each heartbeat.
        number: u64,
        /// The requested length of the grant: the sender's lease, plus the time by which its fence may be late.
        #[cfg_attr(feature = "serde", serde(alias = "asks"))]
        requested: Duration,
        /// The sender's latest term.
        term: Term,
        /// The sender's report.
        report: Report,
        /// If the sender leads that term, the nodes that it excludes: nobody may grant to them.
        #[cfg_attr(feature = "serde", serde(alias = "shuns"))]
        excluded: Members,
    },
    /// The reply to a heartbeat: a grant or a denial. The sender of a grant will not confirm the expiry of the requester's
    /// lease until the requested time has passed.
    #[cfg_attr(feature = "serde", serde(alias = "Answer"))]
    Grant {
        /// The number of the granted heartbeat; 0 (`DENIAL` in `heartbeat/answers.rs`) is a denial. Heartbeats count from 1.
        number: u64,
        /// The requester's incarnation.
        #[cfg_attr(feature = "serde", serde(alias = "life"))]
        incarnation: u64,
        /// The sender's latest term.
        term: Term,
        /// The digest of the requester's lists as known to the sender.
        #[cfg_attr(feature = "serde", serde(alias = "knows"))]
        known_digest: u64,
    },
    /// Tells the receiver that its incarnation was revoked, so that it releases all addresses.
    #[cfg_attr(feature = "serde", serde(alias = "Over"))]
    Revoked {
        /// The revoked incarnation.
        #[cfg_attr(feature = "serde", serde(alias = "life"))]
        incarnation: u64,
    },
    /// An expiry query: the leader asks whether the receiver's grant to a node has expired.
    #[cfg_attr(feature = "serde", serde(alias = "HasEnded"))]
    ExpiryQuery {
        /// The node in question.
        #[cfg_attr(feature = "serde", serde(alias = "of"))]
        node: Member,
        /// The query's number, repeated in the confirmation.
        number: u64,
        /// The leader's term.
        term: Term,
        /// How long the confirmation must stay valid. It grows when confirmations arrive too late.
        #[cfg_attr(feature = "serde", serde(alias = "lasts"))]
        validity: Duration,
    },
    /// An expiry confirmation: the sender's grant to the node has expired. The sender gives that node no new grant while the
    /// confirmation is valid, so the leader can add up confirmations that were sent at different times.
    #[cfg_attr(feature = "serde", serde(alias = "Ended"))]
    ExpiryConfirmation {
        /// The node in question.
        #[cfg_attr(feature = "serde", serde(alias = "of"))]
        node: Member,
        /// The query's number.
        number: u64,
        /// The query's term.
        term: Term,
    },
    /// Requests a vote or a pre-vote. A pre-vote binds nobody: it only shows whether the candidate could win.
    Candidate {
        /// The term that the sender campaigns for.
        term: Term,
        /// True for a vote, false for a pre-vote.
        #[cfg_attr(feature = "serde", serde(alias = "real"))]
        is_binding: bool,
        /// How many other nodes the candidate reaches.
        reaches: u32,
    },
    /// A vote or a pre-vote.
    Vote {
        /// The term of the request.
        term: Term,
        /// True for a vote, false for a pre-vote.
        #[cfg_attr(feature = "serde", serde(alias = "real"))]
        is_binding: bool,
        /// The voter's report.
        report: Report,
    },
    /// The leader steps down, so an election can start immediately.
    Resigned {
        /// The term that ends.
        term: Term,
        /// The node that should campaign first.
        successor: Option<Member>,
    },
    /// Announces a revocation: a majority has confirmed that this incarnation's lease expired. With `Term::default()` it
    /// is a [death notice](super::Leases::death_notice) instead, sent for a node whose daemon has ended.
    #[cfg_attr(feature = "serde", serde(alias = "Gone"))]
    Revocation {
        /// The revoked node.
        #[cfg_attr(feature = "serde", serde(alias = "of"))]
        node: Member,
        /// The revoked incarnation.
        #[cfg_attr(feature = "serde", serde(alias = "life"))]
        incarnation: u64,
        /// The leader's term.
        term: Term,
    },
    /// Warns that nodes with a different voter list are serving addresses, so a node without a lease must defer to them.
    ServedElsewhere {
        /// Whether the sender holds a lease under that list itself, rather than passing the warning on.
        by_sender: bool,
    },
    /// An assignment: the complete set of addresses that the receiver may hold.
    #[cfg_attr(feature = "serde", serde(alias = "Order"))]
    Assignment {
        /// The leader's term.
        term: Term,
        /// The receiver's incarnation.
        #[cfg_attr(feature = "serde", serde(alias = "life"))]
        incarnation: u64,
        /// The receiver's last heartbeat that the leader has granted. If that predates the receiver's lease, the
        /// assignment is void.
        #[cfg_attr(feature = "serde", serde(alias = "answers"))]
        granted_heartbeat: u64,
        /// Increases with each assignment.
        number: u64,
        /// The assigned addresses.
        addresses: Addresses,
    },
    /// Carries a node list. This and [`Message::ListStored`] are accepted whichever list the envelope names.
    #[cfg_attr(feature = "serde", serde(alias = "Nodes"))]
    NodeList {
        /// The list.
        list: Box<NodeList>,
        /// True if the list is committed; false if it is proposed and the sender wants an acknowledgement.
        #[cfg_attr(feature = "serde", serde(alias = "in_use"))]
        is_committed: bool,
    },
    /// Acknowledges that a proposed list is stored durably.
    #[cfg_attr(feature = "serde", serde(alias = "Kept"))]
    ListStored {
        /// The list's version.
        #[cfg_attr(feature = "serde", serde(alias = "made"))]
        version: ListVersion,
    },
}

/// A decoded datagram: a message with its header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The sender.
    pub from: Member,
    /// Identifies the sender's voter list. With a `Membership`, this is the list's name (`NodeList::name`).
    pub voters: u64,
    /// The message.
    pub message: Message,
}

impl Message {
    /// If this is a heartbeat with address lists, returns their digest and a copy of the heartbeat without them. That shorter copy
    /// suffices for a receiver that has acknowledged the digest.
    #[must_use]
    pub fn without_lists(&self) -> Option<(u64, Self)> {
        if let &Self::Heartbeat { number, requested, term, ref report, excluded } = self
            && report.lists.is_some()
        {
            let report = Report { lists: None, ..*report };
            Some((report.digest, Self::Heartbeat { number, requested, term, report, excluded }))
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests;
