//! What the codecs' tests share.

use std::fmt::Debug;

use proptest::prelude::*;
use standin_base::bytes::Wire;

/// Few cases: codecs are many and small.
pub fn few() -> ProptestConfig {
    ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(64) }
}

/// Short byte strings of any content.
pub fn any_bytes() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(any::<u8>(), 0..600)
}

/// Bytes that mean `value`, both ways.
#[track_caller]
pub fn fixture<T: Wire + PartialEq + Debug>(value: &T, bytes: &[u8]) {
    assert_eq!(value.to_bytes(), bytes);
    assert_eq!(T::from_bytes(bytes).as_ref(), Ok(value));
}

/// What was encoded decodes to an equal value; no shorter form of it does.
pub fn round_trip<T: Wire + PartialEq + Debug>(value: &T) -> Result<(), TestCaseError> {
    let bytes = value.to_bytes();
    let back = T::from_bytes(&bytes);
    prop_assert_eq!(back.as_ref(), Ok(value));
    if let Some((_, shorter)) = bytes.split_last() {
        prop_assert!(T::from_bytes(shorter).as_ref() != Ok(value), "reads without its last byte");
    }
    Ok(())
}

/// Any bytes are an error or a value that encodes to a fixed point.
pub fn survives<T: Wire>(bytes: &[u8]) -> Result<(), TestCaseError> {
    if let Ok(value) = T::from_bytes(bytes) {
        let once = value.to_bytes();
        let twice = T::from_bytes(&once).map(|value| value.to_bytes());
        prop_assert_eq!(twice, Ok(once));
    }
    Ok(())
}
