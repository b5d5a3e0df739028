//! What daemons tell each other about elections, takeover runs and recoveries.

use standin_base::bytes::layout::layouts;

use super::super::types::{NodeFlags, Pnn, SrvId};
use super::status::TimeVal;

layouts! {
    Election { connected => pad 4, priority, pnn, flags }
    SrvIdMessage { pnn => pad 4, srvid }
    Disable { answer_to, seconds => pad 4 }
    Answer { 0 }
}

/// A vote. An inactive sender loses; else the earlier priority wins, the lower number among equals.
/// The number of connections is told, not compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Election {
    /// How many nodes the sender is connected to.
    pub connected: u32,
    /// When the sender started, or was last seen inactive.
    pub priority: TimeVal,
    /// The sender.
    pub pnn: Pnn,
    /// The sender's own flags.
    pub flags: NodeFlags,
}

/// A question and where its answer goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SrvIdMessage {
    /// The node to answer to.
    pub pnn: Pnn,
    /// The server id to answer to; 0 for no answer.
    pub srvid: SrvId,
}

/// Switches something off for a while, or on again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Disable {
    /// Where the answer goes: an i32, the answering node or a negative errno.
    pub answer_to: SrvIdMessage,
    /// For how many seconds; 0: on again.
    pub seconds: u32,
}

/// The answer to [`SrvIdMessage`] or [`Disable`]: a node's number, or a negative errno.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Answer(pub i32);

impl Answer {
    /// Busy with that very thing (EAGAIN).
    pub const IN_PROGRESS: Self = Self(-11);

    /// The node that answered, or the leader that ran a takeover.
    #[must_use]
    pub fn pnn(self) -> Option<Pnn> {
        u32::try_from(self.0).ok().map(Pnn)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use standin_base::bytes::Wire as _;
    use standin_test_codecs::{any_bytes, few, fixture, round_trip, survives};

    use super::*;

    #[test]
    fn padding_is_written_as_zeros_and_not_read() {
        let disable = Disable {
            answer_to: SrvIdMessage { pnn: Pnn(2), srvid: SrvId(0xce01_abcd_0000_0001) },
            seconds: 60,
        };
        let mut bytes = [2, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0xcd, 0xab, 0x01, 0xce, 60, 0, 0, 0, 0, 0, 0, 0];
        fixture(&disable, &bytes);
        bytes[4] = 0x55;
        bytes[23] = 0x55;
        assert_eq!(Disable::from_bytes(&bytes), Ok(disable));
        assert_eq!(Answer(-1).pnn(), None);
        assert_eq!(Answer(2).pnn(), Some(Pnn(2)));
    }

    proptest! {
        #![proptest_config(few())]

        #[test]
        fn recovery_messages_round_trip(number: u32, wide: u64, seconds: i64, micros: i64) {
            let answer_to = SrvIdMessage { pnn: Pnn(number), srvid: SrvId(wide) };
            round_trip(&answer_to)?;
            round_trip(&Disable { answer_to, seconds: number })?;
            let flags = NodeFlags::from_bits_retain(number);
            let priority = TimeVal { seconds, micros };
            round_trip(&Election { connected: number, priority, pnn: Pnn(number), flags })?;
            round_trip(&Answer(number as i32))?;
        }

        #[test]
        fn any_bytes_are_recovery_messages_or_errors(bytes in any_bytes()) {
            survives::<Election>(&bytes)?;
            survives::<SrvIdMessage>(&bytes)?;
            survives::<Disable>(&bytes)?;
        }
    }
}
