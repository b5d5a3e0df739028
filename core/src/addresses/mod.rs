//! What a machine does with floating addresses that it holds by [leases](crate::leases). Shared by the cluster machine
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
//! | [`dropped`] | what follows if the host's own kernel drops those announcements |
//! | [`history`] | which address moved where, and for which [`reason`] |

pub(crate) mod announce;
pub(crate) mod dropped;
pub(crate) mod failback;
pub(crate) mod history;
pub(crate) mod kernel;
pub(crate) mod placement;
pub(crate) mod reason;
pub(crate) mod reconcile;
pub(crate) mod spread;
