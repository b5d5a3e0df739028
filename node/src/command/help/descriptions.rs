//! The full description of each command, for `--help`, the man pages and the manual.
//!
//! Each is a Markdown file in this directory, with only paragraphs, `###` headings, flat lists and links. A terminal
//! shows only the text of a link, and lists the installed pages at the end.

use std::collections::BTreeSet;

use clap::Command;
use standin_base::manual;

/// How the target of a link begins: with the way from this directory to the root of the repository.
pub(super) const ROOT: &str = "](../../../../";

macro_rules! descriptions {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!($name, ".md")))),*] };
}

const DESCRIPTIONS: &[(&str, &str)] = descriptions! {
    "addresses" "apply" "check" "demo" "drain" "drill" "force-quorum" "import" "incident" "init" "key" "move"
    "pause" "plan" "rehearse" "reload" "replay" "status" "undrain" "unpin" "watch" "why"
};

/// The description of a command, unless its summary says everything.
pub(super) fn markdown(name: &str) -> Option<&'static str> {
    DESCRIPTIONS.iter().find(|(command, _)| *command == name).map(|(_, text)| *text)
}

/// Makes the command's summary and description its long help.
pub(super) fn add(command: Command) -> Command {
    let (Some(summary), Some(description)) = (command.get_about(), markdown(command.get_name())) else {
        return command;
    };
    let mut text = format!("{summary}.\n\n{}", plain_text(description));
    let pages = linked_pages(description);
    if !pages.is_empty() {
        text += &format!("\n\nSee also {}", manual::installed(&pages.join(", ")));
    }
    command.long_about(text)
}

fn linked_pages(markdown: &str) -> Vec<&str> {
    let targets = markdown.split(ROOT).skip(1).filter_map(|rest| rest.split(['#', ')']).next());
    targets.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Puts each paragraph on one line, for clap to wrap. An item of a list becomes a paragraph, because a man page would
/// join it to the previous item.
fn plain_text(markdown: &str) -> String {
    let text = without_links(markdown).replace("\n- ", "\n\n- ");
    let paragraphs = text.split("\n\n").map(|lines| lines.split_whitespace().collect::<Vec<_>>().join(" "));
    let with_colon =
        |text: String| text.strip_prefix("### ").map(|title| format!("{title}:")).unwrap_or(text);
    paragraphs.map(with_colon).collect::<Vec<_>>().join("\n\n")
}

fn without_links(mut markdown: &str) -> String {
    let mut text = String::new();
    while let Some((before, target)) = markdown.split_once("](")
        && let Some((prose, label)) = before.rsplit_once('[')
        && let Some((_, rest)) = target.split_once(')')
    {
        text.extend([prose, label]);
        markdown = rest;
    }
    text + markdown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markdown_becomes_paragraphs_without_links() {
        let markdown = "One\n[two](a.md#b) `[c]` [three](d.md).\n\n### Title\n\nIf:\n\n- a\n  b\n- c\n";
        assert_eq!(plain_text(markdown), "One two `[c]` three.\n\nTitle:\n\nIf:\n\n- a b\n\n- c");
    }

    #[test]
    fn every_description_belongs_to_a_command() {
        let program = crate::command::main::command();
        for (name, _) in DESCRIPTIONS {
            assert!(program.find_subcommand(name).is_some(), "{name}");
        }
    }
}
