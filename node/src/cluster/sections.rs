//! What a file says, section by section, so that two hosts can compare theirs.

use std::collections::BTreeMap;

use standin_core::leases::lists::digest;
use toml::de::{DeTable, DeValue};

/// A number for what each part of a file says: options above all sections, each check, all addresses together. Order,
/// comments and blanks do not matter.
pub(super) fn sections(text: &str) -> BTreeMap<String, String> {
    let (table, _) = DeTable::parse_recoverable(text.trim_start_matches('\u{feff}'));
    let mut sections = BTreeMap::new();
    for (name, value) in table.get_ref() {
        let (name, value) = (name.get_ref(), value.get_ref());
        match value.as_array().filter(|_| name == "check") {
            Some(checks) => {
                for check in checks.iter().map(toml::Spanned::get_ref) {
                    let called = check.get("name").map(|name| plain(name.get_ref())).unwrap_or_default();
                    sections.insert(format!("check {called}"), number(&plain(check)));
                }
            }
            None => drop(sections.insert(name.to_string(), number(&plain(value)))),
        }
    }
    sections
}

/// A digest that is the same in every version of the daemon.
fn number(text: &str) -> String {
    format!("{:016x}", digest(text.as_bytes()))
}

/// A value as one text, whatever it looked like in its file.
fn plain(value: &DeValue<'_>) -> String {
    let all = |all: Vec<String>| all.join("\n");
    match value {
        DeValue::String(text) => text.to_string(),
        DeValue::Integer(number) => number.to_string(),
        DeValue::Float(number) => number.to_string(),
        DeValue::Boolean(yes) => yes.to_string(),
        DeValue::Datetime(time) => time.to_string(),
        DeValue::Array(list) => all(list.iter().map(|one| plain(one.get_ref())).collect()),
        DeValue::Table(table) => all(table
            .iter()
            .map(|(name, one)| format!("{}={}", name.get_ref(), plain(one.get_ref())))
            .collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_differ_by_what_they_say_and_not_by_how_it_is_written() {
        let file = "nodes = ['10.0.0.1', '10.0.0.2']\n[[check]]\nname = 'web'\ncommand = 'true'\n";
        let same = "\u{feff}# ours\r\nnodes=[ \"10.0.0.1\",\n \"10.0.0.2\" ]\r\n[[check]]\ncommand = \"true\"\nname = 'web'\n";
        assert_eq!(sections(file), sections(same));
        let other = sections(&file.replace("true", "false"));
        let differ: Vec<_> =
            sections(file).into_iter().filter(|(name, says)| other.get(name) != Some(says)).collect();
        assert!(matches!(&differ[..], [(name, _)] if name == "check web"), "{differ:?}");
    }
}
