//! The problems, risks and notes of a status in the order of their urgency, each with its next steps.

use serde::Serialize;
use standin_cluster::{NodeName, NodeStatus, Reader, Risk, Status, Warning};

use super::nodes::NodeState;
use super::step::Step;
use super::{
    OnDisk, Tone, beacons, key, next_steps, nodes, notes, orders, protection, risks, routers, services,
    versions, warnings,
};

/// Something that needs attention.
#[derive(Debug)]
struct Finding<'a> {
    kind: Kind<'a>,
    /// The nodes that share it; none for a kind that nodes cannot share.
    nodes: Vec<NodeName>,
    steps: Vec<Step>,
}

#[derive(Debug)]
enum Kind<'a> {
    NoMajority,
    /// A paragraph of [`advice`](super::advice).
    Advice(super::Advice),
    Nodes {
        state: NodeState,
        is_planned: bool,
    },
    Warning(&'a Warning),
    Risk(Risk),
    /// A step that belongs to no other finding.
    Suggestion(Step),
    /// See [`notes::without_leases`].
    NoLeases(String),
    /// A sentence on what is no problem by itself, but not as it should be either.
    Note(String),
}

/// A finding, or one of its next steps, in words.
#[derive(Debug, Serialize)]
pub(crate) struct Line {
    pub(crate) label: &'static str,
    pub(crate) tone: Tone,
    pub(crate) text: String,
    /// Whether it belongs to the finding above it.
    #[serde(skip)]
    pub(crate) is_nested: bool,
}

/// What needs attention, the most urgent first.
pub(crate) fn lines(status: &Status, on_disk: &OnDisk, reader: Reader<'_>) -> Vec<Line> {
    in_words(&all(status, on_disk, reader), status, on_disk, reader)
}

/// Only what explains the verdict. Advice comes last, so that a host without a link names that before it suggests a forced
/// quorum. But the warning of another program must precede the step that ends a drain.
pub(super) fn lines_without_notes(status: &Status, reader: Reader<'_>) -> Vec<Line> {
    let on_disk = OnDisk::default();
    let mut findings = all(status, &on_disk, reader);

    findings.retain(|finding| !finding.kind.is_note(status));
    if !super::may_be_served_by_another(status) {
        findings.sort_by_key(|finding| matches!(finding.kind, Kind::Advice(_)));
    }
    in_words(&findings, status, &on_disk, reader)
}

fn in_words(findings: &[Finding<'_>], status: &Status, on_disk: &OnDisk, reader: Reader<'_>) -> Vec<Line> {
    let mut lines = Vec::new();
    for finding in findings {
        let (label, tone) = finding.kind.label(status);
        lines.push(Line { label, tone, text: finding.describe(status, on_disk, reader), is_nested: false });

        for text in finding.ordered_by(status, reader) {
            lines.push(Line {
                label: "Ordered by",
                tone: Tone::Planned,
                text: format!("{text}."),
                is_nested: true,
            });
        }
        for step in &finding.steps {
            let text = format!("{}.", step.describe(reader));
            lines.push(Line { label: "Next step", tone: Tone::Good, text, is_nested: true });
        }
    }
    lines
}

impl<'a> Finding<'a> {
    const fn new(kind: Kind<'a>) -> Self {
        Self { kind, nodes: Vec::new(), steps: Vec::new() }
    }

    /// Who has ordered its drains or its pause, as far as the reader may know.
    fn ordered_by(&self, status: &Status, reader: Reader<'_>) -> Vec<String> {
        if matches!(self.kind, Kind::Nodes { .. }) {
            orders::drainers(status, &self.nodes, reader)
        } else if matches!(self.kind, Kind::Warning(Warning::Paused { .. })) {
            Vec::from_iter(orders::pauser(status, reader))
        } else {
            Vec::new()
        }
    }

    fn describe(&self, status: &Status, on_disk: &OnDisk, reader: Reader<'_>) -> String {
        match &self.kind {
            Kind::NoMajority => notes::majority(status),
            Kind::Advice(advice) => advice.text.clone(),
            Kind::Note(text) => text.clone(),
            Kind::Nodes { state, .. } => format!("{}: {}.", nodes::listed(&self.nodes), state.short(reader)),
            Kind::Warning(warning) => {
                format!("{}.", warnings::describe(status, on_disk, warning, &self.nodes, reader))
            }
            Kind::Risk(risk) => format!("{}.", risks::describe(status, risk, &self.nodes, reader)),
            Kind::Suggestion(step) => format!("{}.", step.describe(reader)),
            Kind::NoLeases(warning) => format!("{warning}."),
        }
    }
}

impl Kind<'_> {
    /// Whether it only informs, and has no part in the verdict.
    const fn is_note(&self, status: &Status) -> bool {
        match self {
            Self::Note(_) => true,
            Self::Advice(advice) => advice.is_note,
            Self::Warning(warning) => {
                status.reload_expected && matches!(warning, Warning::NotReloaded { .. })
            }
            Self::NoMajority
            | Self::Nodes { .. }
            | Self::Risk(_)
            | Self::Suggestion(_)
            | Self::NoLeases(_) => false,
        }
    }

    const fn label(&self, status: &Status) -> (&'static str, Tone) {
        match self {
            Self::Nodes { is_planned: true, .. } | Self::Warning(Warning::Paused { .. }) => {
                ("Maintenance", Tone::Planned)
            }
            Self::Warning(Warning::NotReloaded { .. }) if status.reload_expected => ("Note", Tone::Planned),
            Self::NoMajority | Self::Nodes { .. } | Self::Warning(_) => ("Problem", Tone::Bad),
            Self::Advice(_) => ("Advice", Tone::Warning),
            Self::Risk(_) => ("At risk", Tone::Warning),
            Self::Suggestion(_) => ("Next step", Tone::Good),
            Self::NoLeases(_) => ("Warning", Tone::Warning),
            Self::Note(_) => ("Note", Tone::Planned),
        }
    }
}

/// Nodes share a finding if they differ only in what the reader may not see.
fn all<'a>(status: &'a Status, on_disk: &OnDisk, reader: Reader<'_>) -> Vec<Finding<'a>> {
    let mut all = Vec::new();
    if status.majority == Some(false) {
        let steps = Vec::from_iter(next_steps::for_missing_majority(status));
        all.push(Finding { steps, ..Finding::new(Kind::NoMajority) });
    }
    for advice in super::advice(status, on_disk, reader) {
        all.push(Finding::new(Kind::Advice(advice)));
    }

    all.extend(of_nodes(status, reader));
    all.extend(of_warnings(status, reader));
    all.extend(of_risks(status, reader));

    all.extend(services::holder_check_steps(status).map(Kind::Suggestion).map(Finding::new));
    all.extend(notes::without_leases(status).map(Kind::NoLeases).map(Finding::new));
    all.extend(remarks(status, reader).into_iter().map(Kind::Note).map(Finding::new));
    all
}

/// The nodes that have problems, those in maintenance last.
fn of_nodes(status: &Status, reader: Reader<'_>) -> Vec<Finding<'static>> {
    let mut troubled: Vec<&NodeStatus> =
        status.nodes.iter().filter(|node| !node.problems.is_empty()).collect();
    troubled.sort_by_key(|node| node.is_in_maintenance());

    let mut all: Vec<Finding<'_>> = Vec::new();
    for node in troubled {
        let state = NodeState::of(status, node);
        let is_planned = node.is_in_maintenance();
        let steps = next_steps::for_node(status, node);

        let alike = all.iter_mut().find(|finding| {
            finding.steps == steps
                && matches!(&finding.kind, Kind::Nodes { state: known, is_planned: is_known_planned }
                    if *is_known_planned == is_planned && known.is_alike(&state, reader))
        });
        match alike {
            Some(finding) => finding.nodes.push(node.name()),
            None => {
                all.push(Finding {
                    kind: Kind::Nodes { state, is_planned },
                    nodes: vec![node.name()],
                    steps,
                });
            }
        }
    }
    all
}

fn of_warnings<'a>(status: &'a Status, reader: Reader<'_>) -> Vec<Finding<'a>> {
    let mut all: Vec<Finding<'_>> = Vec::new();
    for warning in &status.warnings {
        let alike = all.iter_mut().find(|finding| {
            matches!(finding.kind, Kind::Warning(known) if warnings::are_alike(status, known, warning, reader))
        });

        match alike {
            Some(finding) => finding.nodes.extend(warning.shared_nodes()),
            None => all.push(Finding {
                kind: Kind::Warning(warning),
                nodes: warning.shared_nodes().to_vec(),
                steps: Vec::from_iter(next_steps::for_warning(status, warning)),
            }),
        }
    }
    all
}

fn of_risks(status: &Status, reader: Reader<'_>) -> Vec<Finding<'static>> {
    let mut all: Vec<Finding<'_>> = Vec::new();
    for risk in risks::all(status, reader) {
        let nodes = risk.shared_nodes().to_vec();
        let alike = all
            .iter_mut()
            .find(|finding| matches!(&finding.kind, Kind::Risk(known) if known.is_alike(&risk, reader)));

        if let Some(finding) = alike {
            finding.nodes.extend(nodes);
        } else {
            let steps = Vec::from_iter(next_steps::for_risk(status, &risk));
            all.push(Finding { kind: Kind::Risk(risk), nodes, steps });
        }
    }
    all
}

fn remarks(status: &Status, reader: Reader<'_>) -> Vec<String> {
    let mut all = Vec::new();
    let has_partner_left = status.nodes.iter().any(|node| node.shut_down_unix_micros.is_some());
    if status.protected == Some(false)
        && status.majority == Some(true)
        && !has_partner_left
        && !status.addresses.is_empty()
    {
        all.push(notes::majority(status));
    }
    if protection::lacks_beacons(status) {
        all.extend(beacons::lines(status, reader));
    }

    all.extend(routers::notes(status));
    all.extend(notes::unusual_fences(status, reader));
    all.extend(notes::timing_advice(status));
    all.extend(key::advice(status, reader));
    all.extend(notes::dropped_lines(status));
    all.extend(versions::difference(status));
    all
}

#[cfg(test)]
mod tests {
    use standin_cluster::{Audience, Failure, Problem};

    use super::*;

    const PAGE: Reader<'_> = Reader { audience: Audience::Page, instance: None };

    fn three_nodes() -> Status {
        let mut status = Status { config_file: Some("standin.toml".into()), ..Status::default() };
        status.nodes.extend((0..3).map(|at| NodeStatus::new(at.into(), [10, 0, 0, at + 1].into())));
        status
    }

    /// The numbers of the nodes of each finding.
    fn sharing(findings: &[Finding<'_>]) -> Vec<Vec<u32>> {
        findings.iter().map(|finding| finding.nodes.iter().map(|node| node.number).collect()).collect()
    }

    #[test]
    fn nodes_with_the_same_state_share_a_finding_and_its_step() {
        let mut status = three_nodes();
        status.nodes[0].problems.push(Problem::Lost);
        status.nodes[2].problems.push(Problem::Lost);

        let findings = of_nodes(&status, Reader::OPERATOR);

        assert_eq!(sharing(&findings), [[0, 2]]);
        assert_eq!(findings[0].steps, [Step::CheckHost { port: standin_cluster::PORT }]);
    }

    #[test]
    fn warnings_are_merged_unless_the_reader_can_tell_them_apart() {
        let mut status = three_nodes();
        for (node, output) in status.nodes.iter().zip(["refused", "no route", "refused"]) {
            let failure = Some(Failure::private(output));
            status.warnings.push(Warning::CheckDown { check: "db".into(), node: node.name(), failure });
        }

        assert_eq!(sharing(&of_warnings(&status, Reader::OPERATOR)), [vec![0, 2], vec![1]]);
        assert_eq!(sharing(&of_warnings(&status, PAGE)), [[0, 1, 2]]);
    }
}
