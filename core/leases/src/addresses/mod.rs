//! What a machine does with the virtual IP addresses that it holds by [leases](crate). The cluster machine and CTDB's `--quorum`
//! share this code, and it depends on neither.
//!
//! Nothing here decides whether a node *may* hold an address; the lease protocol does. These modules choose where the leader
//! should move an address, carry out an assignment on the host, and record what has happened.
//!
//! | module | job |
//! |---|---|
//! | [`kernel`] | the host's interfaces and addresses, as last reported |
//! | [`placement`] | the leader's decision: which node should hold each address |
//! | [`failback`] | whether the cluster is still starting, so that a node that arrives gets its share at once |
//! | [`spread`] | the algorithms that balance addresses over nodes |
//! | [`reconcile`] | the steps from what the kernel has to what the leases assign |
//! | [`announce`] | when an address is announced to its neighbours |
//! | `dropped` | what follows if the host's own kernel drops those announcements |
//! | [`history`] | which address moved where, and for which [`reason`] |
//! | [`service_fault`], [`link_problem`] | what a reason says about a check or unit, and about an interface |
//! | `words` | all three as text for people |
//!
//! A *machine* is the state machine of one daemon: that of `core/cluster` or of `core/ctdb`. It owns the values defined here
//! and calls them; they do no I/O. The *leader* is the elected node that gives each node its *assignment*, the addresses that
//! it may hold.

pub mod announce;
pub(crate) mod dropped;
pub mod failback;
pub mod family;
pub mod history;
pub mod kernel;
pub mod link_problem;
pub mod placement;
pub mod reason;
pub mod reconcile;
pub mod service_fault;
pub mod spread;
mod words;

use standin_base::time::Instant;

/// The earlier of two deadlines, where `None` means that there is none.
#[inline]
fn earliest(first: Option<Instant>, second: Option<Instant>) -> Option<Instant> {
    match (first, second) {
        (Some(first), Some(second)) => Some(first.min(second)),
        _ => first.or(second),
    }
}
