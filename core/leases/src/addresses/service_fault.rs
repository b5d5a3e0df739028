//! Which check, unit or event script keeps a node from serving.

mod codec;

use alloc::string::String;
use alloc::vec::Vec;

use standin_base::failure::Failure;
use standin_base::private::Private;

/// What is down on a node. It is serialised as one frozen string, which includes the private details.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(from = "codec::Encoded", into = "codec::Encoded")
)]
pub enum ServiceFault {
    /// A check that runs only on the holder has failed.
    HolderCheckFailed {
        /// Its name.
        check: String,
        /// How.
        failure: Failure,
    },
    /// A check is down.
    CheckDown {
        /// Its name.
        check: String,
        /// The node still serves what no other can.
        serves_last: bool,
        /// How its last run has failed, if that is known.
        failure: Option<Failure>,
    },
    /// A check is down, although its last runs have passed.
    CheckRecovering {
        /// Its name.
        check: String,
        /// The node still serves what no other can.
        serves_last: bool,
        /// How many runs in a row have passed.
        successes: u32,
    },
    /// A unit has failed.
    UnitFailed {
        /// Its name.
        unit: String,
        /// How.
        failure: Failure,
    },
    /// A unit is still stopping after its `stop-timeout`.
    UnitStopping {
        /// Its name.
        unit: String,
    },
    /// An event script of CTDB has failed the `monitor` event.
    ScriptFailed {
        /// Its name.
        script: String,
    },
    /// The node is unhealthy because none of its interfaces has a link.
    NoLink {
        /// Their names.
        interfaces: Vec<String>,
    },
    /// What another release has reported, and this one cannot read.
    Unknown(Private),
}

impl ServiceFault {
    /// The name of the health check that is down. Checks that run only on the holder do not count.
    #[must_use]
    pub fn down_check(&self) -> Option<&str> {
        if let Self::CheckDown { check, .. } | Self::CheckRecovering { check, .. } = self {
            Some(check)
        } else {
            None
        }
    }

    /// The value for a public file.
    #[must_use]
    pub fn withheld(&self) -> Self {
        let mut public = self.clone();
        match &mut public {
            Self::CheckDown { failure: Some(failure), .. }
            | Self::HolderCheckFailed { failure, .. }
            | Self::UnitFailed { failure, .. } => *failure = failure.withheld(),
            Self::Unknown(text) => *text = text.withheld(),
            Self::CheckDown { failure: None, .. }
            | Self::CheckRecovering { .. }
            | Self::UnitStopping { .. }
            | Self::ScriptFailed { .. }
            | Self::NoLink { .. } => {}
        }
        public
    }
}
