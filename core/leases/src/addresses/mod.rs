//! What a machine does with floating addresses that it holds by [leases](crate). Shared by the cluster machine
//! and by CTDB's `--quorum`; nothing here knows either.
//!
//! | module | job |
//! |---|---|
//! | [`kernel`] | the host's interfaces and addresses, as last reported |
//! | [`placement`] | the leader's decision: which node should hold each address |
//! | [`failback`] | when a node that has returned may take addresses from others |
//! | [`spread`] | the algorithms that balance addresses over nodes |
//! | [`reconcile`] | the steps from what the kernel has to what the leases assign |
//! | [`announce`] | when an address is announced to its neighbours |
//! | `dropped` | what follows if the host's own kernel drops those announcements |
//! | [`history`] | which address moved where, and for which [`reason`] |

pub mod announce;
pub(crate) mod dropped;
pub mod failback;
pub mod history;
pub mod kernel;
pub mod placement;
pub mod reason;
pub mod reconcile;
pub mod spread;
