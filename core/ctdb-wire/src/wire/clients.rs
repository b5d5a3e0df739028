//! What clients tell their daemon about themselves.

use alloc::vec::Vec;

use standin_base::bytes::layout::layouts;

use super::super::types::SrvId;
use super::list::BYTES;
use super::numbers::Pid;

layouts! {
    PidSrvId { pid, srvid }
    Notify { srvid, data: BYTES }
    Echo { delay_ms, data: BYTES }
}

/// A client's process and a server id it is registered for. Packed: 12 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PidSrvId {
    /// The process.
    pub pid: Pid,
    /// The server id.
    pub srvid: SrvId,
}

/// A message to send once the client is gone.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Notify {
    /// Where to.
    pub srvid: SrvId,
    /// The message.
    pub data: Vec<u8>,
}

/// Bytes to send back.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Echo {
    /// How long to wait before, in milliseconds; 4.17 does not wait.
    pub delay_ms: u32,
    /// The bytes.
    pub data: Vec<u8>,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use standin_test_codecs::{any_bytes, few, fixture, round_trip, survives};

    use super::*;

    #[test]
    fn a_process_and_its_server_id_are_packed() {
        let client = PidSrvId { pid: Pid(0x15ac), srvid: SrvId(0xce01_abcd_0000_0001) };
        fixture(&client, &[0xac, 0x15, 0, 0, 1, 0, 0, 0, 0xcd, 0xab, 0x01, 0xce]);
        fixture(&Echo { delay_ms: 0, data: b"hello".into() }, b"\0\0\0\0\x05\0\0\0hello");
    }

    proptest! {
        #![proptest_config(few())]

        #[test]
        fn what_clients_say_round_trips(number: u32, wide: u64, data in any_bytes()) {
            round_trip(&PidSrvId { pid: Pid(number as i32), srvid: SrvId(wide) })?;
            round_trip(&Notify { srvid: SrvId(wide), data: data.clone() })?;
            round_trip(&Echo { delay_ms: number, data })?;
        }

        #[test]
        fn any_bytes_are_what_clients_say_or_errors(bytes in any_bytes()) {
            survives::<PidSrvId>(&bytes)?;
            survives::<Notify>(&bytes)?;
            survives::<Echo>(&bytes)?;
        }
    }
}
