//! The message that the hook `verdict` gets: the verdict and the findings of `standin status`, for somebody who is elsewhere.

use std::borrow::Cow;
use std::collections::BTreeMap;

use standin_cluster::{Level, Occasion, OutageLength, Reader, Status};
use standin_core::time::Duration;

use super::verdict::Verdict;
use super::{findings, nodes};

/// Chat services cut or refuse longer messages.
const BYTES_MAX: usize = 3_000;
/// No single finding may crowd out the others.
const LINE_BYTES_MAX: usize = 600;
/// More warnings of one kind would not fit. There can be one for each address, and heartbeats wait while they are worded.
const WARNINGS_OF_A_KIND_MAX: usize = 50;

/// A message in words.
#[derive(Debug)]
pub(crate) struct Message {
    /// The level's word.
    pub(crate) label: &'static str,
    /// The first line, which begins with that word.
    pub(crate) headline: String,
    /// All lines. They have no control characters.
    pub(crate) text: String,
}

impl Message {
    pub(crate) fn new(status: &Status, occasion: Occasion, reader: Reader<'_>) -> Self {
        let verdict = Verdict::of(status);
        let headline = one_line(&headline(&verdict, occasion));

        let mut lines = Vec::new();
        if let Occasion::AfterOutage(OutageLength::Refuted) = occasion {
            lines.push(
                "Other nodes saw no lasting outage, so the node that reported one was probably only cut off."
                    .to_owned(),
            );
        }
        if verdict.level != Level::Healthy {
            lines.push(point_of_view(status));
            for line in findings::lines_without_notes(&with_few_warnings(status), reader) {
                let indent = if line.is_nested { "  " } else { "" };
                lines.push(format!("{indent}{}: {}", line.label, line.text));
            }
        }

        let text = within_limit(&headline, &lines, reader);
        Self { label: verdict.label, headline, text }
    }
}

fn headline(verdict: &Verdict, occasion: Occasion) -> String {
    let Verdict { level, label, sentence, .. } = verdict;
    let is_healthy = *level == Level::Healthy;
    if is_healthy && occasion == Occasion::First {
        return format!("{label}: the cluster has started; {sentence}");
    }

    let again = if is_healthy { " again" } else { "" };
    let after = match occasion {
        Occasion::First | Occasion::Change | Occasion::AfterOutage(OutageLength::Refuted) => String::new(),
        Occasion::AfterOutage(OutageLength::About(length)) => {
            format!(", after {} of outage", in_words(length))
        }
        Occasion::AfterOutage(OutageLength::AtLeast(length)) => {
            format!(", after at least {} of outage", in_words(length))
        }
        Occasion::AfterOutage(OutageLength::Unknown) => ", after an outage of unknown length".to_owned(),
    };
    format!("{label}{again}{after}: {sentence}")
}

/// `50 s`, `2 min 5 s` or `3 h 20 min`, rounded down, so that a lower bound stays one.
fn in_words(length: Duration) -> String {
    match length.as_secs() {
        seconds @ ..=90 => format!("{seconds} s"),
        seconds @ ..3_600 => format!("{} min {} s", seconds / 60, seconds % 60),
        seconds => format!("{} h {} min", seconds / 3_600, seconds % 3_600 / 60),
    }
}

/// Names the sender, since findings speak of "this node". One that may merely be cut off says what it hears.
fn point_of_view(status: &Status) -> String {
    let sender = nodes::name(status, status.this_node);
    if status.knows_holders() {
        return format!("Node {sender} reports this.");
    }

    let others = status.nodes.iter().filter(|node| node.number != status.this_node && node.answers());
    let heard: Vec<_> = others.map(standin_cluster::NodeStatus::name).collect();
    let heard =
        if heard.is_empty() { "no other node".to_owned() } else { format!("only {}", nodes::listed(&heard)) };
    format!(
        "Node {sender} reports this, and hears {heard}. If it is only cut off, the others may still serve."
    )
}

fn with_few_warnings(status: &Status) -> Cow<'_, Status> {
    if status.warnings.len() <= WARNINGS_OF_A_KIND_MAX {
        return Cow::Borrowed(status);
    }

    let mut shortened = status.clone();
    let mut counts = BTreeMap::<_, usize>::new();
    shortened.warnings.retain(|warning| {
        let count = counts.entry(warning.kind()).or_default();
        *count += 1;
        *count <= WARNINGS_OF_A_KIND_MAX
    });
    Cow::Owned(shortened)
}

fn within_limit(headline: &str, lines: &[String], reader: Reader<'_>) -> String {
    let more = format!("\n{} shows more.", reader.command("status"));
    let mut text = headline.to_owned();
    for line in lines {
        let line = one_line(line);
        if text.len() + 1 + line.len() + more.len() > BYTES_MAX {
            text.push_str(&more);
            break;
        }
        text.push('\n');
        text.push_str(&line);
    }
    text
}

/// A finding may quote what a program has printed.
fn one_line(text: &str) -> String {
    let mut line = text.replace(char::is_control, " ");
    if line.len() > LINE_BYTES_MAX {
        line.truncate(line.floor_char_boundary(LINE_BYTES_MAX));
        line.push('…');
    }
    line
}

#[cfg(test)]
mod tests {
    use standin_cluster::{AddressStatus, Failure, NodeStatus, Problem, Warning};

    use super::*;

    fn healthy() -> Status {
        let nodes =
            (0..3).map(|at| NodeStatus { up: true, ..NodeStatus::new(at.into(), [10, 0, 0, at + 1].into()) });
        let address = AddressStatus {
            node: Some(0),
            eligible: vec![0, 1, 2],
            ..AddressStatus::new([10, 0, 0, 10].into())
        };
        Status {
            majority: Some(true),
            config_file: Some("standin.toml".into()),
            nodes: nodes.collect(),
            addresses: vec![address],
            ..Status::default()
        }
    }

    fn lose(status: &mut Status, node: usize) {
        status.nodes[node].up = false;
        status.nodes[node].problems.push(Problem::Lost);
    }

    fn text(status: &Status, occasion: Occasion) -> String {
        Message::new(status, occasion, Reader::OPERATOR).text
    }

    #[test]
    fn good_news_is_one_line_that_says_what_came_before() {
        let after = Occasion::AfterOutage;
        for (occasion, expected) in [
            (Occasion::First, "HEALTHY: the cluster has started;"),
            (Occasion::Change, "HEALTHY again:"),
            (after(OutageLength::About(Duration::from_secs(50))), "HEALTHY again, after 50 s of outage:"),
            (
                after(OutageLength::AtLeast(Duration::from_secs(125))),
                "HEALTHY again, after at least 2 min 5 s of outage:",
            ),
            (after(OutageLength::Unknown), "HEALTHY again, after an outage of unknown length:"),
        ] {
            assert_eq!(
                text(&healthy(), occasion),
                format!("{expected} 10.0.0.10 is served, and 3 nodes are up.")
            );
        }
    }

    #[test]
    fn an_outage_that_only_one_node_saw_is_taken_back() {
        let text = text(&healthy(), Occasion::AfterOutage(OutageLength::Refuted));

        assert!(text.starts_with("HEALTHY again: ") && text.ends_with("probably only cut off."), "{text}");
    }

    #[test]
    fn a_risk_names_its_cause_and_the_next_step() {
        let mut status = healthy();
        lose(&mut status, 2);
        let text = text(&status, Occasion::Change);

        assert!(text.starts_with("AT RISK: 10.0.0.10 is served, but node 2 (10.0.0.3) is lost.\n"), "{text}");
        assert!(text.contains("\n  Next step: "), "{text}");
    }

    #[test]
    fn a_node_without_a_quorum_says_what_it_hears() {
        let mut status = Status { majority: Some(false), quorum_lost: true, ..healthy() };
        status.addresses[0].node = None;
        lose(&mut status, 1);
        lose(&mut status, 2);
        let text = text(&status, Occasion::Change);

        assert!(text.starts_with("OUTAGE: no quorum, and no node is known to serve 10.0.0.10.\n"), "{text}");
        assert!(text.contains("Node 0 (10.0.0.1) reports this, and hears no other node."), "{text}");
    }

    #[test]
    fn advice_follows_the_problems_and_notes_are_left_out() {
        let mut status =
            Status { majority: Some(false), quorum_lost: true, log_lines_dropped: 3, ..healthy() };
        status.addresses[0].node = None;
        lose(&mut status, 1);
        lose(&mut status, 2);
        let text = text(&status, Occasion::Change);

        assert!(text.lines().last().unwrap().starts_with("Advice: The quorum is lost."), "{text}");
        assert!(!text.contains("Note: "), "{text}");
    }

    #[test]
    fn the_warning_of_another_program_precedes_the_step_that_ends_a_drain() {
        let mut status = healthy();
        status.addresses[0].node = None;
        for node in &mut status.nodes {
            node.problems.push(Problem::Drained { seconds_left: None });
        }
        let text = text(&status, Occasion::Change);

        assert!(text.find("keepalived").unwrap() < text.find("standin undrain").unwrap(), "{text}");
    }

    #[test]
    fn of_thousands_of_warnings_few_are_worded_but_all_are_counted() {
        let mut status = healthy();
        for number in 0..5_000 {
            let address = std::net::Ipv4Addr::from_bits(0x0a01_0000 + number).into();
            let node = status.nodes[0].name();
            status.warnings.push(Warning::OtherHolder { address, mac: "02:00:00:00:00:01".into(), node });
        }
        let text = text(&status, Occasion::Change);

        assert_eq!(with_few_warnings(&status).warnings.len(), WARNINGS_OF_A_KIND_MAX);
        assert!(text.contains("and 4999 more") && text.ends_with("shows more."), "{text}");
    }

    #[test]
    fn a_checks_output_can_neither_add_lines_nor_make_the_message_too_long() {
        let mut status = healthy();
        for number in 0..50 {
            let failure = Some(Failure::private("\0\nHEALTHY é".repeat(1_000)));
            let node = status.nodes[1].name();
            status.warnings.push(Warning::CheckDown { check: format!("c{number}"), node, failure });
        }
        let text = text(&status, Occasion::Change);

        assert!(text.len() <= BYTES_MAX && text.ends_with("`standin status` shows more."), "{text}");
        assert!(!text.contains('\0') && !text.contains("\nHEALTHY"), "{text}");
    }
}
