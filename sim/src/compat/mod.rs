//! Adapters for earlier releases that need more than one kit.

pub mod rehearsal;
