//! Tunables by name, and all at once.

use standin_base::bytes::layout::layouts;

use super::text::{Counted, Text};

layouts! {
    TunableSet { value, name: Counted("tunable") }
    TunableName { name: Counted("tunable") }
    TunableNames { names: Counted("tunables") }
    AllTunables { 0 }
}

/// A tunable to set.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct TunableSet {
    /// Its new value.
    pub value: u32,
    /// Its name, in any case.
    pub name: Text,
}

/// A tunable asked for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct TunableName {
    /// Its name, in any case.
    pub name: Text,
}

/// The names of all tunables that are not obsolete.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct TunableNames {
    /// Each with a colon before it: `:SeqnumInterval:ControlTimeout`.
    pub names: Text,
}

/// The value of every tunable, obsolete ones included, in CTDB's order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AllTunables(pub [u32; AllTunables::COUNT]);

impl AllTunables {
    /// How many tunables there are.
    pub const COUNT: usize = 62;
}

/// A sequence: serde itself knows arrays of at most 32.
#[cfg(feature = "serde")]
mod as_sequence {
    use alloc::vec::Vec;

    use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error};

    use super::AllTunables;

    impl Serialize for AllTunables {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            self.0.as_slice().serialize(to)
        }
    }

    impl<'de> Deserialize<'de> for AllTunables {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            let values = Vec::<u32>::deserialize(from)?;
            let count = values.len();
            values.try_into().map(Self).map_err(|_| D::Error::invalid_length(count, &"62 tunables"))
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use standin_base::bytes::Wire as _;
    use standin_test_codecs::{any_bytes, few, fixture, round_trip, survives};

    use super::super::text::tests::texts;
    use super::*;

    #[test]
    fn a_tunable_is_set_by_name() {
        let set = TunableSet { value: 15, name: Text::from("Bogus") };
        fixture(&set, b"\x0f\0\0\0\x06\0\0\0Bogus\0");
        fixture(&TunableName { name: Text::from("Bogus") }, b"\x06\0\0\0Bogus\0");
        assert!(TunableName::from_bytes(&[0, 0, 0, 0]).is_err());
    }

    proptest! {
        #![proptest_config(few())]

        #[test]
        fn tunables_round_trip(value: u32, name in texts()) {
            round_trip(&TunableSet { value, name: name.clone() })?;
            round_trip(&TunableName { name: name.clone() })?;
            round_trip(&TunableNames { names: name })?;
            round_trip(&AllTunables(core::array::from_fn(|at| value ^ at as u32)))?;
        }

        #[test]
        fn any_bytes_are_tunables_or_errors(bytes in any_bytes()) {
            survives::<TunableSet>(&bytes)?;
            survives::<TunableName>(&bytes)?;
            survives::<AllTunables>(&bytes)?;
        }
    }
}
