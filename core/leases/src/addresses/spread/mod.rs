//! Algorithms that spread addresses over nodes. Each rearranges a [`Board`], which says who holds each address and who could.
//!
//! [`deterministic`], [`nondeterministic`] and [`lcp2`] must give the same result as CTDB's, address for address, so even the way in
//! which they break ties is fixed. [`even_numbers`] is ours, for leases and thousands of addresses.
//!
//! There are two callers: `placement.rs` in the parent directory for leases, and `ipalloc` in `core/ctdb` for CTDB's takeover
//! runs. Each fills a board, calls one module's `run`, and reads the holders back. With leases, `NonDeterministic` runs
//! `even_numbers`, and so does every algorithm if there are very many addresses.

mod board;
pub mod deterministic;
pub mod even_numbers;
pub mod lcp2;
pub mod nondeterministic;

pub use self::board::Board;

/// How addresses are spread: CTDB's tunable `IPAllocAlgorithm`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Algorithm {
    /// Each address goes to a fixed home node, wherever it is now.
    Deterministic,
    /// All nodes get equal numbers of addresses.
    NonDeterministic,
    /// The addresses of one network go to different nodes. Served addresses normally move only to nodes that had none.
    #[default]
    Lcp2,
}

impl Algorithm {
    /// The algorithm that a value of the tunable stands for. Unknown values stand for LCP2.
    #[must_use]
    pub const fn from_tunable(value: u32) -> Self {
        match value {
            0 => Self::Deterministic,
            1 => Self::NonDeterministic,
            _ => Self::Lcp2,
        }
    }
}
