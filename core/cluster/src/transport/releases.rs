//! Heartbeats count their daemon's releases, so that a peer can tell whether it has missed one.
//!
//! An assignment can end without its address having been on the host, or with a lost heartbeat that said so. Only the second
//! is a reason to destroy the sockets that an earlier holder has kept.

use alloc::vec::Vec;

use standin_base::sorted::difference;
use standin_leases::lists::Lists;

use super::datagram;

/// The tag of the heartbeat's field.
const TAG: u8 = 15;

/// How often a daemon has given up an address that its host had, or was adding. An address that arrives with an unverified
/// claim counts too, since heartbeats go on reporting it as coming. The count wraps around.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Releases(u32);

impl Releases {
    pub(crate) const fn count(&mut self) {
        self.0 = self.0.wrapping_add(1);
    }

    pub(crate) fn put_field(self, fields: &mut Vec<u8>) {
        datagram::put_field(fields, TAG, &self.0.to_le_bytes());
    }

    /// The count in a heartbeat's tagged fields.
    pub(crate) fn of(fields: &[u8]) -> Option<Self> {
        let bytes = datagram::field(fields, TAG)?.first_chunk()?;
        Some(Self(u32::from_le_bytes(*bytes)))
    }

    /// Whether a daemon's lists show every release between an `earlier` heartbeat and this one.
    pub(crate) fn are_shown_since(self, earlier: Self, before: &Lists, after: &Lists) -> bool {
        let shown = difference(before.served(), &after.holds).count();
        self.0.wrapping_sub(earlier.0) as usize == shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::host;

    #[test]
    fn the_format_is_frozen() {
        let mut fields = Vec::new();
        Releases(258).put_field(&mut fields);
        assert_eq!(fields, [15, 4, 2, 1, 0, 0]);
        assert_eq!(Releases::of(&fields), Some(Releases(258)));
        assert_eq!(Releases::of(&[15, 3, 2, 1, 0]), None);
    }

    #[test]
    fn only_the_release_of_a_served_address_is_shown() {
        let holds = [host(10), host(11)].into_iter().collect();
        let coming = [host(11)].into_iter().collect();
        let before = Lists { holds, coming, ..Lists::default() };
        let earlier = Releases(u32::MAX);
        assert!(Releases(0).are_shown_since(earlier, &before, &Lists::default()));
        assert!(!Releases(1).are_shown_since(earlier, &before, &Lists::default()));
        assert!(!Releases(0).are_shown_since(earlier, &before, &before));
    }
}
