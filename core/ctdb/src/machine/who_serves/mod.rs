//! Which node serves a public address: one place decides, and one pair of calls acts.
//!
//! [`which_rules`] holds the value that says whether CTDB's takeover runs or the leases of a majority place addresses.
//! By takeover runs an address comes to this node by [`serve`] and leaves it by [`give_up`]; by leases [`on_this_host`]
//! does both, and nothing else puts an address on or takes it off. [`majority`] drives [`standin_leases`].

pub(super) mod early_startup;
pub(super) mod give_up;
pub(super) mod last_vote;
pub(super) mod lease_notices;
pub(super) mod lease_paths;
pub(super) mod limits;
pub(super) mod majority;
pub(super) mod no_leases;
pub(super) mod on_this_host;
pub(super) mod placement;
pub(super) mod reallocation;
pub(super) mod releases;
pub(super) mod reports;
pub(super) mod serve;
pub(super) mod waiting_takes;
pub(super) mod which_rules;
