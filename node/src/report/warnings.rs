//! The warnings of a status in words, with what the rest of the status and the run directory add to them.

use standin_cluster::{Audience, NodeName, Reader, Status, Warning};

use super::{OnDisk, node_lists, nodes, services};
use crate::os::instance;

/// A sentence for each warning.
pub(crate) fn sentences(status: &Status, on_disk: &OnDisk, reader: Reader<'_>) -> Vec<String> {
    let sentence = |warning| describe(status, on_disk, warning, warning.shared_nodes(), reader);
    status.warnings.iter().map(sentence).collect()
}

/// `nodes` are those that [share](Warning::shared_nodes) the warning.
pub(super) fn describe(
    status: &Status,
    on_disk: &OnDisk,
    warning: &Warning,
    nodes: &[NodeName],
    reader: Reader<'_>,
) -> String {
    if *warning == Warning::NodesPending && on_disk.renumbering.is_some() {
        "the `nodes` of standin.toml are not active yet: this host needs a restart".into()
    } else if let Some(text) = node_lists::wait_for_new_nodes(status, warning) {
        text
    } else if let Warning::NotReloaded { file, valid: true } = warning
        && let Some(error) = &on_disk.reload_error
        && reader.audience == Audience::Operator
    {
        format!(
            "{} has changed on this host and was not reloaded: the last reload was refused ({error}). \
             Correct that before the next reload or restart, or undo the edit",
            file.show(reader)
        )
    } else if let Warning::UnitFailed { unit, problem, .. } = warning
        && runs_again(status, warning)
    {
        format!(
            "unit {unit} runs again on {} after a failure ({}); this clears once it has kept running",
            nodes::listed(nodes),
            problem.show(reader)
        )
    } else if let Warning::NodeListNotStored { node } = warning {
        // It names that node's state directory, and this host does not know the instances of another.
        let instance = if node.number == status.this_node { instance::name() } else { None };
        warning.describe(Reader { instance, ..reader })
    } else {
        warning.describe_for(nodes, reader)
    }
}

/// Whether two warnings differ only in their node, as far as the reader can see.
pub(super) fn are_alike(status: &Status, first: &Warning, second: &Warning, reader: Reader<'_>) -> bool {
    first.is_alike(second, reader) && runs_again(status, first) == runs_again(status, second)
}

fn runs_again(status: &Status, warning: &Warning) -> bool {
    matches!(warning, Warning::UnitFailed { node, unit, .. } if services::is_up(status, node.number, unit))
}
