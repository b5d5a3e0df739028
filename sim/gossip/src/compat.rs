//! The names of the first release. The module that had a name exports it again.

/// A former name.
#[deprecated = "now `PeerState`"]
pub type Sight = crate::facts::PeerState;

/// A former name.
#[deprecated = "now `FailoverMode`"]
pub type How = crate::verbs::FailoverMode;
