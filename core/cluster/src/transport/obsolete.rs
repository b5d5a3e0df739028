//! Recognises the peers that run a release before 0.8.0, which is not supported.
//!
//! If such a peer's datagrams can be read, it is a member like any other, and is only reported. Otherwise it is *unreadable*: it
//! gets no grants, and counts as down although it may serve. A node without a lease then waits while that peer holds addresses.
//! A node of a pair serves nothing at all, because either of the two is a quorum.
//!
//! A daemon in CTDB mode is unreadable too, but is not reported as obsolete.

use standin_base::time::{Duration, Instant};
use standin_leases::message::{Message, ObsoleteHeartbeat};

use super::heartbeat::NodeState;

/// The major and minor version of the oldest supported release.
const OLDEST_SUPPORTED: (u32, u32) = (0, 8);
/// For so long a sign counts. It is longer than the interval of CTDB's keepalives.
const SIGN_LASTS: Duration = Duration::from_secs(6);
/// A daemon that speaks CTDB's protocol dials a node within this time of that node's start, and only then sends a packet.
pub(crate) const CTDB_DIALS_WITHIN: Duration = Duration::from_secs(1);
/// A peer is reported after this long, by when a supported daemon has shown what it is.
pub(super) const REPORTED_AFTER: Duration = Duration::from_secs(2);

/// Whether the version in a peer's details, such as `0.7.0 (21261796a)`, is that of an obsolete release.
pub(super) fn is_obsolete_version(version: &str) -> bool {
    let mut numbers = version.split('.').map(str::parse::<u32>);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(major)), Some(Ok(minor))) => (major, minor) < OLDEST_SUPPORTED,
        _ => version.is_empty(),
    }
}

/// Something that a daemon of a supported `standin.toml` cluster never sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sign {
    /// A heartbeat of version 1, or one without a checksum.
    Heartbeat { serves: bool },
    /// A lease message that only CTDB mode sends.
    CtdbMode { serves: bool },
    /// A packet of CTDB's protocol on a stream.
    CtdbPacket,
}

impl Sign {
    /// What a datagram without a valid checksum shows; none if it is merely damaged.
    #[cold]
    pub(crate) fn of_datagram(datagram: &[u8]) -> Option<Self> {
        if let Some(ObsoleteHeartbeat { serves, .. }) = ObsoleteHeartbeat::recognise(datagram) {
            return Some(Self::Heartbeat { serves });
        }

        let envelope = Message::decode(datagram).ok()?;
        // Bytes after the message are what is left of a damaged end.
        if Message::decode(datagram.split_last()?.1).is_ok() {
            return None;
        }

        if let Message::Heartbeat { report, .. } = &envelope.message {
            let serves = report.lists.as_ref().map_or(report.leased, |lists| !lists.holds.is_empty());
            let has_cluster_file = NodeState::decode(report.flags, None).file != 0;
            return Some(if has_cluster_file {
                Self::Heartbeat { serves }
            } else {
                Self::CtdbMode { serves }
            });
        }
        let is_warning_of_pair =
            envelope.message == Message::ServedElsewhere { by_sender: true } && envelope.voters == 0;
        is_warning_of_pair.then_some(Self::CtdbMode { serves: true })
    }

    /// The same for the first bytes of a stream. CTDB's magic follows the length of its packet.
    pub(super) fn of_stream(bytes: &[u8]) -> Option<Self> {
        (bytes.get(4..8)? == b"BDTC").then_some(Self::CtdbPacket)
    }

    /// Whether it shows that its sender holds addresses.
    pub(crate) const fn serves(self) -> bool {
        matches!(self, Self::Heartbeat { serves: true } | Self::CtdbMode { serves: true })
    }
}

/// The signs that a peer has sent since its last intact datagram.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Signs {
    first: Instant,
    last: Instant,
    /// They are not due to damage, which can make one datagram look like a sign.
    are_certain: bool,
    is_ctdb_mode: bool,
}

impl Signs {
    /// Adds a sign to the `earlier` ones, unless those have expired.
    pub(super) fn add(earlier: Option<Self>, now: Instant, sign: Sign) -> Self {
        let earlier = earlier.filter(|signs| signs.are_recent(now));
        Self {
            first: earlier.map_or(now, |signs| signs.first),
            last: now,
            are_certain: earlier.is_some() || sign == Sign::CtdbPacket,
            is_ctdb_mode: earlier.is_some_and(|signs| signs.is_ctdb_mode)
                || matches!(sign, Sign::CtdbMode { .. }),
        }
    }

    /// Whether an unreadable daemon runs on the peer.
    pub(super) fn show_unreadable(self, now: Instant) -> bool {
        self.are_certain && self.are_recent(now)
    }

    /// Whether that daemon is of an obsolete release.
    pub(super) fn show_obsolete(self, now: Instant) -> bool {
        self.show_unreadable(now) && !self.is_ctdb_mode && self.last.since(self.first) >= REPORTED_AFTER
    }

    fn are_recent(self, now: Instant) -> bool {
        now.since(self.last) < SIGN_LASTS
    }
}
