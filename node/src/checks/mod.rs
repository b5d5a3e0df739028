//! What both programs find out about this host: the daemon while it runs, and `standin check` beforehand.
//!
//! | module | job |
//! |---|---|
//! | `probes` | runs a health check once, also as a trial |
//! | `units` | starts, stops and queries systemd units |
//! | `programs`, `claims` | whether the commands of checks, hooks and claims could run |
//! | `unsafe_files` | what root would run although another user can change it |
//! | `late_network` | waiting for the network at boot |
//! | `next_start` | what would fail the next start |
//! | `status_group` | whether the group that may read the status exists |

pub(crate) mod claims;
pub(crate) mod late_network;
pub(crate) mod next_start;
pub(crate) mod probes;
pub(crate) mod programs;
mod status_group;
pub(crate) mod units;
pub(crate) mod unsafe_files;

pub(crate) use self::probes::trial::{Trial, TrialEnd};
