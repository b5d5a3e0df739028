//! The risks of a status as a reader sees them.

use standin_cluster::{Audience, Cause, NodeName, Reader, Risk, Status};

/// The risks. Nodes that cannot restart share one, unless the reader may see that their causes differ.
pub(crate) fn all(status: &Status, reader: Reader<'_>) -> Vec<Risk> {
    let mut risks = status.risks();
    if reader.audience != Audience::Operator {
        risks.dedup_by(|later, earlier| {
            let (Risk::CannotRestart { nodes: more, .. }, Risk::CannotRestart { nodes, .. }) =
                (later, earlier)
            else {
                return false;
            };
            nodes.append(more);
            nodes.sort_by_key(|node| node.number);
            true
        });
    }
    risks
}

/// A sentence for each risk.
pub(crate) fn sentences(status: &Status, reader: Reader<'_>) -> Vec<String> {
    all(status, reader).iter().map(|risk| risk.describe(reader)).collect()
}

/// A risk as a finding of the nodes that [share](Risk::shared_nodes) it. It omits the cause of the last failover if a last
/// move, below the tables, has that.
pub(super) fn describe(status: &Status, risk: &Risk, nodes: &[NodeName], reader: Reader<'_>) -> String {
    if let Risk::Flapping { why: Some(why), .. } = risk
        && is_cause_of_last_move(status, why, reader)
    {
        risk.describe_without_cause(reader)
    } else {
        risk.describe_for(nodes, reader)
    }
}

fn is_cause_of_last_move(status: &Status, cause: &Cause, reader: Reader<'_>) -> bool {
    let mut moves = status.addresses.iter().filter_map(|address| address.last_move.as_ref());
    match reader.audience {
        Audience::Operator => moves.any(|last| last.why == *cause),
        Audience::PublicFile | Audience::Page => moves.any(|last| last.why.withheld() == cause.withheld()),
    }
}
