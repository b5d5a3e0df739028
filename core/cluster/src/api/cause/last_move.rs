//! The last move of an address in the status, and its form on the control socket.

use core::net::IpAddr;

use standin_leases::addresses::reason::CauseLabel;

use super::Cause;

/// The last time that an address left a node, or was served again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(from = "socket::LastMove", into = "socket::LastMove")
)]
pub struct LastMove {
    /// When it began, in microseconds since 1970.
    pub unix_micros: i64,
    /// This node has not seen the move, and only knows that it was before that time.
    pub before: bool,
    /// How long ago that is.
    pub seconds_ago: u32,
    /// The node that had the address.
    pub from: Option<IpAddr>,
    /// The node that got it; the same after an outage without a move.
    pub to: Option<IpAddr>,
    /// The reason. It is serialised twice: as `why` in an operator's words, and as `reason`.
    pub why: Cause,
    /// The reason as the label `cause` of the metric that counts moves.
    pub cause: CauseLabel,
    /// A failure has caused it, and not an operator, a failback or the switchover of a role.
    pub unplanned: bool,
}

#[cfg(feature = "serde")]
mod socket {
    use alloc::string::String;
    use core::net::IpAddr;

    use standin_base::reader::Reader;

    use super::{Cause, CauseLabel};

    /// 0.8.0 neither sends nor reads `reason` and `before`.
    #[derive(Default, serde::Serialize, serde::Deserialize)]
    #[serde(default)]
    pub(super) struct LastMove {
        unix_micros: i64,
        #[serde(skip_serializing_if = "core::ops::Not::not")]
        before: bool,
        seconds_ago: u32,
        from: Option<IpAddr>,
        to: Option<IpAddr>,
        why: String,
        cause: CauseLabel,
        unplanned: bool,
        #[serde(deserialize_with = "Cause::deserialize_if_known")]
        reason: Option<Cause>,
    }

    impl From<super::LastMove> for LastMove {
        fn from(last: super::LastMove) -> Self {
            let super::LastMove { unix_micros, before, seconds_ago, from, to, why: reason, cause, unplanned } =
                last;
            let why = reason.describe(Reader::OPERATOR);
            Self { unix_micros, before, seconds_ago, from, to, why, cause, unplanned, reason: Some(reason) }
        }
    }

    impl From<LastMove> for super::LastMove {
        fn from(last: LastMove) -> Self {
            let LastMove { unix_micros, before, seconds_ago, from, to, why, cause, unplanned, reason } = last;
            let why = reason.unwrap_or_else(|| Cause::of_reported(&why));
            Self { unix_micros, before, seconds_ago, from, to, why, cause, unplanned }
        }
    }
}
