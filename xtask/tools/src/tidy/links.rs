//! Links in Markdown, and the pages of the manual that code names, lead to files and headings that exist.

use super::{Finding, Repo};

/// Where the paths that code names begin. Split, so that this file names no page itself.
const MANUAL: &str = concat!("docs", "/");

pub(super) fn check(repo: &Repo, found: &mut Vec<Finding>) {
    let mut report = |file: &str, at: usize, what: String| {
        found.push(Finding { file: file.into(), line: at + 1, check: "link", what });
    };
    for (file, text) in repo.below("", ".md") {
        for (at, line) in prose(text) {
            let links = line.split("](").skip(1).filter_map(|rest| rest.split(')').next());
            for link in links.filter(|link| !link.contains("://")) {
                let (path, heading) = link.split_once('#').unwrap_or((link, ""));
                if let Some(what) = missing(repo, &resolve(file, path), heading) {
                    report(file, at, what);
                }
            }
        }
    }
    for (file, text) in repo.below("", ".rs") {
        for (at, line) in text.lines().enumerate() {
            for (page, heading) in named_pages(line) {
                if let Some(what) = missing(repo, page, &anchor(heading)) {
                    report(file, at, what);
                }
            }
        }
    }
}

/// The numbered lines outside of code blocks.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut is_code = false;
    text.lines().enumerate().filter(move |(_, line)| {
        is_code ^= line.trim_start().starts_with("```");
        !is_code
    })
}

/// The pages that a line of code names, each with its heading if a whole string is `"PAGE, Heading"`.
fn named_pages(line: &str) -> impl Iterator<Item = (&str, &str)> {
    line.match_indices(MANUAL).filter_map(|(start, _)| {
        let rest = &line[start..];
        let length =
            rest.find(|c: char| !c.is_ascii_alphanumeric() && !"/-.".contains(c)).unwrap_or(rest.len());
        let page = rest[..length].trim_end_matches('.');
        let heading = rest[length..].strip_prefix(", ").filter(|_| line[..start].ends_with('"'));
        let heading = heading.and_then(|rest| rest.split_once('"')).map_or("", |(heading, _)| heading);
        page.strip_suffix(".md").map(|_| (page, heading))
    })
}

/// The path from the root that a relative link in `file` leads to.
fn resolve(file: &str, link: &str) -> String {
    if link.is_empty() {
        return file.into();
    }
    let mut path: Vec<&str> = file.split('/').collect();
    path.pop();
    for part in link.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part != ".." || path.pop().is_none() {
            path.push(part);
        }
    }
    path.join("/")
}

fn missing(repo: &Repo, path: &str, heading: &str) -> Option<String> {
    let Some(text) = repo.get(path) else {
        let is_directory = repo.below(&format!("{path}/"), "").next().is_some();
        return (!is_directory).then(|| format!("there is no file {path}"));
    };
    let mut headings = prose(text).filter(|(_, line)| line.starts_with('#'));
    let exists = heading.is_empty() || headings.any(|(_, line)| anchor(line) == heading);
    (!exists).then(|| format!("{path} has no heading #{heading}"))
}

/// A heading's name in links, as GitHub derives it.
fn anchor(heading: &str) -> String {
    let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    words.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
}

#[cfg(test)]
mod tests {
    use super::super::said;
    use super::*;

    #[test]
    fn a_link_needs_its_file_and_its_heading() {
        let page = "# The `A` page\n[x](#the-a-page) [y](../b) [z](https://example.org/#c)\n\
                    ```\n# Comment\n[in code](none.md)\n```\n[x](#comment)\n[x](../b/none.md) [x](../../b)\n";
        assert_eq!(
            said(check, &[("a/a.md", page), ("b/b.md", "[x](../a/a.md#the-a-page)")]),
            [
                "a/a.md:7: link: a/a.md has no heading #comment",
                "a/a.md:8: link: there is no file ../b",
                "a/a.md:8: link: there is no file b/none.md",
            ]
        );
    }

    #[test]
    fn code_names_only_pages_and_headings_that_exist() {
        let page = format!("{MANUAL}a.md");
        let code =
            format!("// See {page}, too.\n(\"{page}, Limits\", \"{page}, Other\")\n// See {MANUAL}b.md.\n");
        assert_eq!(
            said(check, &[("a.rs", &code), (&page, "## Limits\n")]),
            [
                format!("a.rs:2: link: {page} has no heading #other"),
                format!("a.rs:3: link: there is no file {MANUAL}b.md"),
            ]
        );
    }
}
