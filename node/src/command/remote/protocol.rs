//! What `standin --host` and the node's `standin --remote` exchange, as lines of JSON.
//!
//! The command itself is in the command line, where sudo can restrict and log it. The two ends may be of different
//! releases, so a new field needs a default.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::Draft;
use crate::command::terminal::Screen;

/// The flag with which the node's `standin` speaks this protocol.
pub(super) const FLAG: &str = "--remote";
/// The first line that the node prints. It changes if this protocol does so incompatibly.
pub(super) const GREETING: &str = "standin --remote 1";
/// The caller's answer to [`Event::Confirm`]. If the user declines, it closes the connection instead.
pub(super) const CONFIRMED: &str = "confirmed";

/// The caller's first line. Empty lines follow, which show that it is still there; the node returns them.
#[derive(Serialize, Deserialize)]
pub(super) struct Opening {
    /// The value of `--host`.
    pub(super) destination: String,
    /// The node's address at which ssh has arrived.
    pub(super) arrived_at: Option<IpAddr>,
    pub(super) screen: Screen,
    /// The file that the command line names.
    pub(super) draft: Option<Draft>,
}

/// What the node sends.
#[derive(Serialize, Deserialize)]
pub(super) enum Event {
    /// The next bytes of a channel, in Base64.
    Bytes(Channel, String),
    /// The bytes of [`Channel::Delivery`] are complete. Another delivery may follow.
    Delivered,
    /// A question for the user, and how the failure begins if the answer is no.
    Confirm {
        question: String,
        refused: String,
    },
    /// The command has done its work, and exits with this status.
    Ended(u8),
    Failed {
        status: u8,
        what: String,
    },
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Channel {
    Stdout,
    Stderr,
    /// Data for the caller's own part of the command, such as a recording. The node never names a file for it.
    Delivery,
}
