//! Encodes the optional field of a heartbeat in which a node advertises its limit for long grants.
//!
//! A *limit* is a failover time. [`Advertised`] has two: peers may use timings up to `offered`, and must allow for running
//! grants up to `granted`. Zero means that only the usual timings are involved, and is what a missing field stands for.
//!
//! The field is part of the wire format: two little-endian `u32` of microseconds, `offered` first. `datagram::put_field`
//! frames it with its tag and length, and `datagram::field` finds it again.

use alloc::vec::Vec;

use standin_base::time::Duration;

use super::limit_for;
use crate::transport::datagram;
use crate::transport::heartbeat::Advertised;

/// Tells this field from the others that may follow a heartbeat.
const TAG: u8 = 8;

impl Advertised {
    /// Appends the field to a heartbeat, unless both limits are zero.
    pub(crate) fn put(self, fields: &mut Vec<u8>) {
        if self != Self::default() {
            let both = self.offered.as_micros() | (self.granted.as_micros() << u32::BITS);
            datagram::put_field(fields, TAG, &both.to_le_bytes());
        }
    }

    /// Finds the field among a heartbeat's tagged fields. Without it, both limits are zero.
    pub(crate) fn from_fields(fields: &[u8]) -> Self {
        let bytes = datagram::field(fields, TAG).and_then(<[u8]>::first_chunk);
        let both = bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes));
        let offered = Duration::from_micros(both & u64::from(u32::MAX));
        let granted = Duration::from_micros(both >> u32::BITS);

        // `limit_for` caps them at the longest valid failover time, so that no peer can make this node wait for longer.
        Self { offered: limit_for(offered), granted: limit_for(granted) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use standin_leases::timing::Timing;

    use super::*;

    proptest! {
        #[test]
        fn a_limit_survives_the_heartbeat(offered in 0_u64..6_000_000, granted in 0_u64..6_000_000) {
            let advertised =
                Advertised { offered: limit_for(Duration(offered)), granted: limit_for(Duration(granted)) };
            let mut fields = Vec::new();
            advertised.put(&mut fields);
            prop_assert_eq!(Advertised::from_fields(&fields), advertised);
        }

        #[test]
        fn no_field_advertises_more_than_the_longest_failover_time(noise: Vec<u8>) {
            let fields = [&[TAG, 8], &noise[..]].concat();
            prop_assert!(Advertised::from_fields(&fields).granted <= Timing::FAILOVER_MAX);
        }
    }
}
