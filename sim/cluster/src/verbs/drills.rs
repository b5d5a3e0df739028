//! What `standin drill` tells a node: that a drill has failed or passed there, or that a failure is to be forgotten.

use std::net::IpAddr;

use standin_base::failure::{Ending, Failure};
use standin_cluster::{DrillStage, Request};

/// The exit status of a simulated test that fails: that of `curl` when it cannot connect.
const TEST_STATUS: u8 = 7;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum DrillReport {
    Failed {
        address: IpAddr,
        stage: DrillStage,
    },
    Passed {
        address: IpAddr,
        tested: bool,
    },
    /// Without an address, all failures of the node.
    Forgotten {
        address: Option<IpAddr>,
    },
}

impl DrillReport {
    pub(crate) const fn address(self) -> Option<IpAddr> {
        match self {
            Self::Failed { address, .. } | Self::Passed { address, .. } => Some(address),
            Self::Forgotten { address } => address,
        }
    }

    /// The request for the node with this number.
    pub(crate) fn request(self, node: u32) -> Request {
        match self {
            Self::Failed { address, stage } => {
                let problem = match stage {
                    DrillStage::Test => Ending::Exited(TEST_STATUS).into(),
                    DrillStage::Takeover => Failure::private("it did not keep the address"),
                };
                Request::DrillFailed { node, address, stage, problem }
            }
            Self::Passed { address, tested } => {
                Request::DrillPassed { node, addresses: vec![address], tested }
            }
            Self::Forgotten { address } => Request::ForgetDrills { node, address },
        }
    }
}
