//! Messages: said once, answered by another message if at all.

use alloc::vec::Vec;

use standin_base::bytes::{DecodeError, Reader, Wire, Writer};

use super::super::types::{DbId, Pnn, SrvId};
use super::database::RecordBuffer;
use super::nodemap::NodeFlagChange;
use super::numbers::Seconds;
use super::payloads::payloads;
use super::public_ips::PublicIp;
use super::recovery::{Disable, Election, SrvIdMessage};
use super::text::Text;

/// A message to the clients registered for a server id. The payload is lent, not looked into.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Message<'a> {
    /// Where it goes within the node.
    pub srvid: SrvId,
    /// The payload.
    pub data: &'a [u8],
}

impl<'a> Message<'a> {
    /// The payload's meaning.
    ///
    /// # Errors
    /// If the payload is not what belongs to this server id.
    pub fn decode_data(&self) -> Result<MessageData, DecodeError> {
        MessageData::decode(self.srvid, self.data)
    }

    #[inline]
    pub(super) fn encode(&self, out: &mut Writer<'_>) {
        let Self { srvid, data } = self;
        srvid.encode(out);
        out.counted_le(data);
    }

    #[inline]
    pub(super) fn decode(from: &mut Reader<'a>) -> Result<Self, DecodeError> {
        Ok(Self { srvid: Wire::decode(from)?, data: from.counted_le()? })
    }
}

payloads! {
    /// What a message says. Each variant is the server id of that name; `Raw` is between clients, an answer, or unknown.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub enum MessageData by srvid: SrvId;
    without {
        /// Read the nodes again: a daemon to its own recovery daemon.
        ReloadNodes = RELOAD_NODES,
        /// A recovery has ended.
        Reconfigure = RECONFIGURE,
    }
    with {
        /// A vote.
        Election(Election) = ELECTION,
        /// The leader; [`Pnn::UNKNOWN`]: an election has begun.
        Leader(Pnn) = LEADER,
        /// Please run a takeover.
        TakeoverRun(SrvIdMessage) = TAKEOVER_RUN,
        /// Please move addresses to this node.
        RebalanceNode(Pnn) = REBALANCE_NODE,
        /// No takeover runs for a while.
        DisableTakeoverRuns(Disable) = DISABLE_TAKEOVER_RUNS,
        /// No recoveries for a while.
        DisableRecoveries(Disable) = DISABLE_RECOVERIES,
        /// No takeover runs for a while; it has no answer.
        DisableIpCheck(Seconds) = DISABLE_IP_CHECK,
        /// A node's flags changed: a daemon to its own recovery daemon.
        PushNodeFlags(NodeFlagChange) = PUSH_NODE_FLAGS,
        /// This node deserves banning credits.
        Banning(Pnn) = BANNING,
        /// An address was released here.
        ReleaseIp(Text) = RELEASE_IP,
        /// An address was taken here.
        TakeIp(Text) = TAKE_IP,
        /// Unused in 4.17.
        RecdUpdateIp(PublicIp) = RECD_UPDATE_IP,
        /// Records for the vacuum.
        VacuumFetch(RecordBuffer) = VACUUM_FETCH,
        /// A database is being detached.
        DetachDatabase(DbId) = DETACH_DATABASE,
        /// Please send a picture of the memory, as text.
        MemDump(SrvIdMessage) = MEM_DUMP,
    }
    streams {
        /// Records of a database, during recovery.
        Records if is_recovery_stream
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use standin_test_codecs::{any_bytes, few};

    use super::super::super::types::NodeFlags;
    use super::*;

    fn bytes_of(message: &MessageData) -> Vec<u8> {
        let mut bytes = Vec::new();
        message.encode(&mut Writer::new(&mut bytes));
        bytes
    }

    #[test]
    fn the_server_id_tells_what_a_payload_is() {
        let stream = SrvId(SrvId::RECOVERY_PREFIX.0 + 3);
        let change = NodeFlagChange { pnn: Pnn(1), new: NodeFlags::BANNED, old: NodeFlags::empty() };
        for message in [
            MessageData::Reconfigure,
            MessageData::Leader(Pnn::UNKNOWN),
            MessageData::PushNodeFlags(change),
            MessageData::TakeIp(Text::from("10.0.0.1")),
            MessageData::Records {
                srvid: stream,
                records: RecordBuffer { id: DbId(7), records: Vec::new() },
            },
            MessageData::Raw { srvid: SrvId(0xae00_0000_0000_0001), data: b"hello".into() },
        ] {
            let bytes = bytes_of(&message);
            assert_eq!(MessageData::decode(message.srvid(), &bytes), Ok(message));
        }
        assert!(MessageData::decode(SrvId::RECONFIGURE, &[0; 4]).is_err());
        assert!(MessageData::decode(SrvId::LEADER, &[0; 3]).is_err());
    }

    proptest! {
        #![proptest_config(few())]

        #[test]
        fn any_payload_to_any_server_id_is_read_or_refused(bytes in any_bytes()) {
            for &srvid in KNOWN.iter().chain([&SrvId::RECOVERY_PREFIX, &SrvId(5)]) {
                for length in [bytes.len(), 0, 4, 8, 12, 16, 24, 32] {
                    let Some(bytes) = bytes.get(..length) else { continue };
                    let Ok(message) = MessageData::decode(srvid, bytes) else { continue };
                    prop_assert_eq!(message.srvid(), srvid);
                    let once = bytes_of(&message);
                    let again = MessageData::decode(srvid, &once).map(|message| bytes_of(&message));
                    prop_assert_eq!(again, Ok(once));
                }
            }
        }
    }
}
