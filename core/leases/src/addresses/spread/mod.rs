//! Algorithms that spread addresses over nodes. Each rearranges a [`Board`].
//!
//! Three give the same result as CTDB's, address for address; `even_numbers` is ours, for leases and thousands of addresses.

mod board;
pub mod deterministic;
pub mod even_numbers;
pub mod lcp2;
pub mod nondeterministic;

pub use self::board::Board;

/// How addresses are spread: the tunable `IPAllocAlgorithm`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Algorithm {
    /// Each address has a home node, wherever it is now.
    Deterministic,
    /// Equal numbers of addresses.
    NonDeterministic,
    /// Addresses of a network far from each other; what is served stays where it is.
    #[default]
    Lcp2,
}

impl Algorithm {
    /// The algorithm a value of the tunable stands for; unknown values stand for LCP2.
    #[must_use]
    pub const fn from_tunable(value: u32) -> Self {
        match value {
            0 => Self::Deterministic,
            1 => Self::NonDeterministic,
            _ => Self::Lcp2,
        }
    }
}
