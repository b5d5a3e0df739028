//! A node without a lease repeats its heartbeats more slowly: from the start in a large cluster, and in any once it is alone.

use standin_base::time::{Duration, Instant};
use standin_leases::message::Message;
use standin_sim_engine::check::Violation;

use crate::check::observe::observer::{Daemon, Link, Observer};
use crate::check::observe::timeline::before;
use crate::check::observe::wire::Sent;
use crate::check::{Rule, Verdict};

/// So many early heartbeats in a row are retries; fewer may report changes.
const IN_A_ROW: u32 = 6;
/// The same for a node that is alone. Each change of its fence begins the quick retries again, for half a lease.
const IN_A_ROW_ALONE: u32 = 40;
/// Beyond the usual reaction: the time until a node has given up its fenced addresses.
const GIVEN_UP: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Backoff {
    /// For each host, the number, time and digest of its last heartbeat without a lease, and how many in a row have been early.
    last: Vec<(u64, Instant, u64, u32)>,
    looked: u64,
}

/// The least interval between retries, if they must back off, and how many in a row break that rule.
fn least_interval(seen: &Observer, sent: &Sent<'_>) -> Option<(Duration, u32)> {
    let it = seen.hosts.get(sent.host);
    (seen.hosts.long_timing == Duration::ZERO).then_some(())?;
    let is_alone = seen.horizon(sent.at).and_then(|from| before(from, GIVEN_UP)).is_some_and(|from| {
        let is_gone = |other| {
            // A clone may answer in its place.
            (seen.hosts.link(sent.host, other).was(Link::Severed, from)
                || seen.hosts.get(other).daemon.was(Daemon::Down, from))
                && !seen.assumptions.on(other).votes_twice.applies(from)
        };
        it.daemon.was(Daemon::Running, from)
            && it.loaded.max(seen.lists.get(sent.host).since) <= from
            && seen.hosts.everyone().without(sent.host).iter().all(is_gone)
    });
    let timing = (is_alone || is_large(seen, sent)).then(|| it.file.timing.timing())?;
    Some(if is_alone {
        (timing.heartbeat, IN_A_ROW_ALONE)
    } else {
        (timing.retry.times(2).min(timing.heartbeat), IN_A_ROW)
    })
}

fn is_large(seen: &Observer, sent: &Sent<'_>) -> bool {
    seen.lists.of(sent.host).is_some_and(|list| list.voters.len() > 10)
}

impl Rule for Backoff {
    const NAME: &'static str = "backoff";
    const PROMISE: &'static str = "The retries of a node without a lease back off.";
    const READS_WIRE: bool = true;

    fn sent(&mut self, seen: &Observer, sent: &Sent<'_>) -> Verdict {
        let Message::Heartbeat { number, report, .. } = &sent.envelope.message else { return Ok(()) };
        self.last.resize(seen.layout.hosts.len(), (0, Instant::START, 0, 0));
        let (last, at, digest, early) = self.last[sent.host.index()];
        if report.leased || last == *number {
            return Ok(());
        }
        let (least, interval) = (least_interval(seen, sent), sent.clock.since(at));
        self.looked += u64::from(least.is_some());
        let is_early = last + 1 == *number && least.is_some_and(|(least, _)| interval < least);
        // Only a large cluster delays changes. A small one may report each address in a heartbeat of its own.
        let is_change = digest != report.digest && !is_large(seen, sent);
        let early = if is_early { early + u32::from(!is_change) } else { 0 };
        self.last[sent.host.index()] = (*number, sent.clock, report.digest, early);
        if least.is_some_and(|(_, count)| early >= count) {
            let what = format!("{} has no lease, and keeps sending heartbeats {interval} apart", sent.host);
            return Err(Violation::safety("retries-back-off", what));
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
