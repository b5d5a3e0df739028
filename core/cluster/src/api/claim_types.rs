//! The public types of claims. A *claim* is a command that makes a provider, such as a cloud, route an address to this host.

use standin_base::failure::Failure;
use standin_base::time::Duration;

use super::host::CommandEnd;

/// The options that all claims share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ClaimOptions {
    /// After this a call is killed, and its result is unknown. A provider that needs longer to apply a call is reported
    /// as slow, and has at least twice as long before another node tries.
    pub timeout: Duration,
    /// How soon a lost claim is repaired, once the first minute after a move is over.
    pub verify_every: Duration,
    /// The longest pause between verifications in that minute. More than the default also spaces those that await a move.
    #[cfg_attr(feature = "serde", serde(default = "default_verify_after_move"))]
    pub verify_after_move: Duration,
    /// The most calls that a node runs at a time.
    pub at_once: u32,
}

/// With a `verify` and a `take` of 1.5 s each, a late call is repaired within 5 s.
const fn default_verify_after_move() -> Duration {
    Duration::from_millis(1_500)
}

impl Default for ClaimOptions {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(30),
            verify_every: Duration::from_secs(30),
            verify_after_move: default_verify_after_move(),
            at_once: 8,
        }
    }
}

impl ClaimOptions {
    /// How much longer than other moves that of a claimed address may take.
    #[must_use]
    pub const fn move_timeout(&self) -> Duration {
        self.timeout.times(2)
    }

    /// `verify_after_move`, if it has been raised to save calls.
    pub(crate) fn spacing(&self) -> Option<Duration> {
        Some(self.verify_after_move).filter(|time| *time > default_verify_after_move())
    }
}

/// What a claim's command is asked to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum ClaimAction {
    /// Make the provider route the address to this host.
    Take,
    /// Find out whether it does.
    Verify,
    /// Undo this host's `take`, unless another host has the address by now.
    Release,
}

impl ClaimAction {
    /// The command's last argument.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Take => "take",
            Self::Verify => "verify",
            Self::Release => "release",
        }
    }
}

/// What a call has answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimResult {
    /// Exit status 0: the provider has accepted the call, or routes the address to this host.
    Yes,
    /// Exit status 1: it has refused the call, or routes the address elsewhere.
    No,
    /// Anything else, such as throttling or a timeout.
    Unknown,
}

impl ClaimResult {
    /// The result of a call that has ended in this way.
    #[must_use]
    pub const fn of(end: &CommandEnd) -> Self {
        if let CommandEnd::Exited(0) = end {
            Self::Yes
        } else if let CommandEnd::Exited(1) = end {
            Self::No
        } else {
            Self::Unknown
        }
    }

    /// Its name in lower case.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Yes => "yes",
            Self::No => "no",
            Self::Unknown => "unknown",
        }
    }
}

/// The claim of one address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub struct ClaimStatus {
    /// How far it has come.
    pub state: ClaimState,
    /// The node that the address is assigned to, verified or not.
    pub node: Option<u32>,
    /// How that node's last call has failed. A verified claim has one while its verifications give no answer.
    pub problem: Option<Failure>,
}

/// How far a claim has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "kebab-case"))]
pub enum ClaimState {
    /// No node has the address.
    #[default]
    Unassigned,
    /// A node has it, and the provider has not confirmed that yet.
    Claiming,
    /// The same, and a call has failed.
    Failing,
    /// The provider's last answer was that it routes the address to its node.
    Verified,
}

impl ClaimState {
    /// Its name in lower case.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unassigned => "unassigned",
            Self::Claiming => "claiming",
            Self::Failing => "failing",
            Self::Verified => "verified",
        }
    }
}
