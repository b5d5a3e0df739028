//! What one node has seen of a lost quorum.

use alloc::string::String;
use alloc::vec::Vec;

use super::CauseNode;

/// The nodes that one node did not hear while it had no quorum. It cannot tell whether they have failed, or the network.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Silence {
    /// The node that has recorded this.
    pub observer: CauseNode,
    /// The nodes that it did not hear, for all or a part of that time.
    pub unheard: Vec<CauseNode>,
    /// The observer's own interfaces, if none of them had a link.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub without_link: Vec<String>,
}
