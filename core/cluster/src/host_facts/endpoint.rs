//! A load balancer finds the holder by its `holder-endpoint`, so it sends no client to a host where that does not listen.
//!
//! Such a host attracts no address from the first moment. It gives up its own only after [`GRACE`]: the port may be free again by
//! then, or the same reload may have reached the other hosts. If all are impaired, nothing moves.

use standin_base::private::Private;
use standin_base::time::{Duration, Instant};

use crate::changes::Changed;

/// For how long the endpoint may fail before that is a problem.
const GRACE: Duration = Duration::from_secs(5);

/// Whether this host's `holder-endpoint` listens.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Endpoint {
    /// None while it listens, or is not configured.
    failure: Option<Failure>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Failure {
    why: Private,
    since: Instant,
    has_lasted: bool,
    /// The revision of the held addresses at the last poll.
    held_revision: u64,
}

impl Endpoint {
    /// Takes in the host's report. Another cause does not restart the time.
    pub(crate) fn reported(&mut self, now: Instant, why: Option<Private>) {
        self.failure = why.map(|why| match self.failure.take() {
            Some(earlier) => Failure { why, ..earlier },
            None => Failure { why, since: now, has_lasted: false, held_revision: 0 },
        });
    }

    /// Follows the time and the held addresses, on which the offers depend during a failure.
    pub(crate) fn poll(&mut self, now: Instant, held_revision: u64) -> Changed {
        let Some(failure) = &mut self.failure else { return Changed::NOTHING };
        let has_lasted = now.since(failure.since) >= GRACE;
        let has_changed = failure.has_lasted != has_lasted || failure.held_revision != held_revision;

        failure.has_lasted = has_lasted;
        failure.held_revision = held_revision;
        Changed::OFFERS.when(has_changed)
    }

    pub(crate) const fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Why it does not listen, once that has lasted.
    pub(crate) fn problem(&self) -> Option<&Private> {
        self.failure.as_ref().filter(|failure| failure.has_lasted).map(|failure| &failure.why)
    }
}
