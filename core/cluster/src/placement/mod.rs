//! Which node gets which address: each node makes its `offers`, and the leader computes the `assignment` from them.

pub(crate) mod assignment;
mod balance;
mod failed_drills;
mod handovers;
mod holdings;
mod new_addresses;
pub(crate) mod offers;
mod outages;
mod paused_placement;
pub(crate) mod plan;
mod recent_offers;
mod rollout;
mod rules;
mod shared_failures;
mod stranded;
mod waits;
