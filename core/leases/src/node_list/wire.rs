//! The bytes of a [`NodeList`] in a message.
//!
//! A list is its version and its nodes, followed by optional sections, each after its tag. A decoder stops at the first tag that
//! it does not expect, so a new section must come last. The fields `promised` and `lacks_checksum` are local, and are not sent.
//!
//! The bytes of the version and the nodes must never change: their digest is the list's *name*, and a voter grants only to
//! nodes whose list has the same name as its own.
//!
//! # Layout
//!
//! Numbers are little-endian.
//!
//! | part | fields |
//! |---|---|
//! | version | the term of the leader that proposed the list (`message/wire.rs`), u32 how many it had proposed before; compared in this order |
//! | nodes | u32 count; for each node: u32 number, u8 flags (1 voter, 2 not leaving, 4 IPv6), its address |
//! | `CLID`, the identity | u64 incarnation of the first leader, u64 name of the first list |
//! | `FRCD`, a forced quorum | u32 size of a majority before it was forced, u32 count, u32 number of each lost node |
//! | `QRUM`, with two voters | u8 their quorum |

use alloc::collections::BTreeSet;
use core::net::IpAddr;

use standin_base::bytes::{DecodeError, Reader, Wire, Writer};

use super::{Entry, Forced, Identity, ListVersion, NODES_MAX, NodeList};
use crate::Member;
use crate::message::Term;

// The tags of the optional sections, in their order.
const IDENTITY_TAG: [u8; 4] = *b"CLID";
const FORCED_TAG: [u8; 4] = *b"FRCD";
const QUORUM_TAG: [u8; 4] = *b"QRUM";

// The flags of an entry on the wire.
const VOTES: u8 = 1;
const STAYS: u8 = 2;
const IS_IPV6: u8 = 4;

impl Wire for NodeList {
    fn encode(&self, out: &mut Writer<'_>) {
        self.encode_version_and_nodes(out);

        if let Some(Identity { founded, first_list }) = self.identity {
            out.bytes(&IDENTITY_TAG);
            out.u64_le(founded);
            out.u64_le(first_list);
        }
        if let Some(forced) = &self.forced {
            out.bytes(&FORCED_TAG);
            forced.encode(out);
        }
        if let Some(applies) = self.two_node_rule {
            // The byte is the size of the quorum of the two voters.
            let quorum = if applies { 1 } else { 2 };
            out.bytes(&QUORUM_TAG);
            out.u8(quorum);
        }
    }

    fn decode(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut list = Self::decode_version_and_nodes(from)?;

        if take_tag(from, IDENTITY_TAG) {
            list.identity = Some(Identity { founded: from.u64_le()?, first_list: from.u64_le()? });
        }
        if take_tag(from, FORCED_TAG) {
            list.forced = Some(Forced::decode(from)?);
        }
        if take_tag(from, QUORUM_TAG) {
            let quorum = from.u8()?;
            list.set_two_node_rule(quorum == 1);
        }
        Ok(list)
    }
}

impl NodeList {
    /// Writes the part that the list's name is a digest of.
    pub(super) fn encode_version_and_nodes(&self, out: &mut Writer<'_>) {
        self.version.term.encode(out);
        out.all_u32_le([self.version.number, self.nodes.len() as u32]);

        for (member, entry) in &self.nodes {
            out.u32_le(member.0);
            entry.encode(out);
        }
    }

    fn decode_version_and_nodes(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let version = ListVersion { term: Term::decode(from)?, number: from.u32_le()? };
        let count = decode_node_count(from, "nodes")?;

        let mut list = Self { version, ..Self::default() };
        for _ in 0..count {
            let member = Member(from.u32_le()?);
            let entry = Entry::decode(from)?;
            list.add(member, entry).ok_or(DecodeError::BadValue { field: "node", value: member.0.into() })?;
        }

        if list.voters().next().is_none() {
            return Err(DecodeError::BadValue { field: "voters", value: 0 });
        }
        Ok(list)
    }
}

impl Entry {
    fn encode(&self, out: &mut Writer<'_>) {
        let votes = if self.votes { VOTES } else { 0 };
        let stays = if self.stays { STAYS } else { 0 };
        let family = if self.address.is_ipv6() { IS_IPV6 } else { 0 };
        out.u8(votes | stays | family);

        match self.address {
            IpAddr::V4(ipv4) => out.bytes(&ipv4.octets()),
            IpAddr::V6(ipv6) => out.bytes(&ipv6.octets()),
        }
    }

    fn decode(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let flags = from.u8()?;
        let address = if flags & IS_IPV6 == 0 {
            IpAddr::from(*from.array::<4>()?)
        } else {
            IpAddr::from(*from.array::<16>()?)
        };
        Ok(Self { address, votes: flags & VOTES != 0, stays: flags & STAYS != 0 })
    }
}

impl Forced {
    fn encode(&self, out: &mut Writer<'_>) {
        out.all_u32_le([self.majority, self.lost.len() as u32]);
        for member in &self.lost {
            out.u32_le(member.0);
        }
    }

    fn decode(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let majority = from.u32_le()?;
        let count = decode_node_count(from, "lost nodes")?;

        let mut lost = BTreeSet::new();
        for _ in 0..count {
            lost.insert(Member(from.u32_le()?));
        }
        Ok(Self { lost, majority })
    }
}

/// Reads a number of nodes, which must not exceed [`NODES_MAX`]. `field` names it in the error.
fn decode_node_count(from: &mut Reader<'_>, field: &'static str) -> Result<u32, DecodeError> {
    let count = from.u32_le()?;
    if count as usize > NODES_MAX {
        return Err(DecodeError::BadValue { field, value: count.into() });
    }
    Ok(count)
}

/// Consumes `tag` if it comes next, and returns whether it did.
fn take_tag(from: &mut Reader<'_>, tag: [u8; 4]) -> bool {
    let mut ahead = *from;
    let is_next = ahead.array() == Ok(&tag);
    if is_next {
        *from = ahead;
    }
    is_next
}
