//! The breaks that cannot be repaired: each must be real, and be named in the changelog.

use super::release::Break;

/// The releases that were broken before there was a gate. No other can have an exception.
const BEFORE_THE_GATE: &[&str] = &["23d65c6", "46ad6a15"];

/// The part of the changelog that covers those releases.
pub(super) const UPGRADE_STEPS: &str = "docs/reference/older-releases.md";

/// The breaks without an exception, and what is wrong with the `exceptions`: lines of `RELEASE ITEM`.
pub(super) fn findings(breaks: &[Break], exceptions: &str, changelog: &str) -> Vec<String> {
    let (mut findings, mut accepted) = (Vec::new(), Vec::new());
    for (index, line) in exceptions.lines().enumerate() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (release, item) = line.split_once(' ').unwrap_or((line, ""));
        let problem = if !BEFORE_THE_GATE.contains(&release) {
            format!("only {} can have exceptions: repair the break", BEFORE_THE_GATE.join(" and "))
        } else if !breaks.iter().any(|it| it.release == release && it.item == item) {
            "there is no such break: remove the line".into()
        } else {
            accepted.push((release, item));
            let names = names(item);
            if changelog.split("\n- ").any(|entry| names.iter().all(|name| is_named(entry, name))) {
                continue;
            }
            format!(
                "no entry of {UPGRADE_STEPS} names `{}`: add one with the upgrade step",
                names.join("` and `")
            )
        };
        findings.push(format!("{}/{}:{}: `{line}`: {problem}", super::LISTS, super::EXCEPTIONS, index + 1));
    }
    let open = breaks.iter().filter(|it| !accepted.contains(&(&it.release, &it.item)));
    open.map(Break::to_string).chain(findings).collect()
}

/// What a reader looks for: a type with its member or trait, or the last name alone.
fn names(item: &str) -> Vec<&str> {
    let (path, of_trait) = item.split_once(" impl ").unwrap_or((item, ""));
    let mut segments = path.split(' ').next().unwrap_or(path).rsplit("::");
    let (last, owner) =
        (segments.next(), segments.next().filter(|name| name.starts_with(char::is_uppercase)));
    owner
        .into_iter()
        .chain(last)
        .chain(of_trait.rsplit("::").next().filter(|name| !name.is_empty()))
        .collect()
}

/// Whether the name stands between backticks in the entry.
fn is_named(entry: &str, name: &str) -> bool {
    let code = entry.split("\n\n").next().unwrap_or(entry).split('`').skip(1).step_by(2);
    code.flat_map(|code| code.split(|char: char| !char.is_alphanumeric() && char != '_'))
        .any(|word| word == name)
}
