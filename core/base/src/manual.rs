//! Where the packages install the manual, for messages that refer to one of its pages.
//!
//! Code names a page by its Markdown file in the repository, so that `cargo xtask tidy` can check that it exists. An operator
//! has only the installed site, which has the same layout, with an HTML file for each Markdown file.

use alloc::format;
use alloc::string::String;

/// The directory of the installed site.
pub const DIRECTORY: &str = "/usr/share/doc/standin";

/// Replaces each Markdown file that `text` names by the path of its installed page.
#[must_use]
pub fn installed(text: &str) -> String {
    let ends_path = |character: char| !character.is_ascii_alphanumeric() && !"/-.".contains(character);
    let mut result = String::new();
    for word in text.split_inclusive(ends_path) {
        let path = word.trim_end_matches(ends_path).trim_end_matches('.');
        match path.strip_suffix(".md") {
            Some(page) => result += &format!("{DIRECTORY}/{page}.html{}", &word[path.len()..]),
            None => result += word,
        }
    }
    result
}

/// Turns `PAGE, Heading`, the form in which tidy checks the heading too, into `"Heading" in INSTALLED-PAGE`.
#[must_use]
pub fn section(place: &str) -> String {
    match place.split_once(", ") {
        Some((page, heading)) => format!("\"{heading}\" in {}", installed(page)),
        None => installed(place),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_in_a_text_gets_its_installed_path() {
        assert_eq!(
            installed("Edit standin.toml (docs/guides/dns.md). See CHANGELOG.md."),
            "Edit standin.toml (/usr/share/doc/standin/docs/guides/dns.html). See /usr/share/doc/standin/CHANGELOG.html."
        );
    }

    #[test]
    fn a_section_is_named_before_its_page() {
        assert_eq!(
            section("docs/guides/bgp.md, BFD"),
            "\"BFD\" in /usr/share/doc/standin/docs/guides/bgp.html"
        );
    }
}
