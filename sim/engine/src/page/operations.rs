//! Chooses the client operations that a page draws.

use standin_base::time::Duration;

use crate::history::ClientOperation;
use crate::world::time::Moment;

/// Operations in a page, at most.
const OPERATIONS_MAX: usize = 10_000;
/// The least time that the first view shows before and after conflicting operations.
const MARGIN_MIN: Duration = Duration::from_millis(5);

/// The conflicting operations and those nearest to a moment, in the order of their requests.
pub(super) fn nearest(mut all: Vec<ClientOperation>, moment: Moment) -> Vec<ClientOperation> {
    all.sort_by_key(|operation| (!operation.conflicts, operation.from.0.abs_diff(moment.0)));
    all.truncate(OPERATIONS_MAX);
    all.sort_by_key(|operation| operation.from);
    all
}

/// The time around the conflicting operations, if there are any.
pub(super) fn focus(all: &[ClientOperation], end: Moment) -> Option<(Moment, Moment)> {
    let from = all.iter().find(|operation| operation.conflicts)?.from;
    let to = all.iter().find(|operation| operation.is_wrong)?.to?;
    let margin = Duration(to.since(from).0 / 4).max(MARGIN_MIN);
    Some((Moment(from.0.saturating_sub(margin.0)), end.min(to + margin)))
}
