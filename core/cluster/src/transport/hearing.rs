//! Which nodes a peer hears, according to its heartbeats.

use standin_base::time::{Duration, Instant};
use standin_leases::{Member, Members};

/// Nodes notice a start or a failure at slightly different times, so a report counts only after this long.
const SETTLED: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Hearing {
    nodes: Members,
    /// When the first and the last heartbeat arrived that named just these.
    span: Option<(Instant, Instant)>,
}

impl Hearing {
    /// Returns whether the report has begun or ceased to count.
    pub(super) fn report(&mut self, now: Instant, nodes: Members) -> bool {
        let was_settled = self.has_lasted(Instant::START);
        let span = self.span.filter(|(_, last)| self.nodes == nodes && now.since(*last) < SETTLED);
        *self = Self { nodes, span: Some((span.map_or(now, |(first, _)| first), now)) };
        was_settled != self.has_lasted(Instant::START)
    }

    /// Whether the peer hears a node; none unless it has said so for a while after `from`.
    pub(super) fn of(&self, node: Member, from: Instant) -> Option<bool> {
        (node.0 < Members::MAX && self.has_lasted(from)).then(|| self.nodes.contains(node))
    }

    /// Whether the peer has not heard a node for a while between these times.
    pub(super) fn has_missed(&self, node: Member, (from, until): (Instant, Instant)) -> bool {
        let span = self.span.map(|(first, last)| (first, last.min(until)));
        Self { span, ..*self }.of(node, from) == Some(false)
    }

    fn has_lasted(&self, from: Instant) -> bool {
        self.span.is_some_and(|(first, last)| last.since(first.max(from)) >= SETTLED)
    }
}
