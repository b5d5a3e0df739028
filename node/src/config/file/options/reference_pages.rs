//! Generates the manual's list of options.

use super::{Section, Spec, listed};
use crate::reference_pages::{compare, link_pages};

#[test]
fn the_options_are_current() {
    let mut text = String::new();
    for section in Section::ALL {
        if section != Section::Top {
            text += &format!("\n## `{}`\n\n{}\n", section.header(), section.says().join("\n"));
        }
        text.extend(listed(section).map(|option| describe(section, option)));
    }
    compare("docs/reference/configuration.md", "options", &link_pages(&text));
}

fn describe(section: Section, option: &Spec) -> String {
    // Several sections have a `timeout`, and each needs its own anchor.
    let name = format!("{}.{}", section.name(), option.name);
    let mut text = format!("\n### `{}`\n\n", name.trim_start_matches('.'));
    for line in option.description() {
        // An indented line describes one value: its name, and what it means.
        text += &match line.strip_prefix("  ").and_then(|line| line.split_once("  ")) {
            Some((value, meaning)) => format!("- **{value}**: {}\n", meaning.trim()),
            None => format!("{line}\n"),
        };
    }
    format!("{text}\n{}\n\n    {} = {}\n", option.type_and_default(), option.name, option.example())
}
