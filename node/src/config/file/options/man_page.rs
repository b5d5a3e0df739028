//! `man 5 standin.toml`, generated from the table of options.

use clap_mangen::roff::{Inline, Roff, bold, roman};

use standin_base::manual;

use super::{Section, Spec, listed};
use crate::config::PATH;

const DESCRIPTION: &str = "This TOML file configures a Standin cluster, and is identical on all its nodes. Omitted \
    options have their defaults. `standin check` validates the file, `standin plan` shows which addresses a change \
    would move, and `systemctl reload standin` applies it. `standind --template` prints a file with every option. \
    The files `standin.d/*.toml` beside it are read after it, in the order of their names. They may have any section and \
    option, but each option may be set in one file only.";

const EXAMPLE: &str = r#"nodes = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
key-file = "/etc/standin/key"

[[address]]
address = "192.0.2.10/24"
interface = "eth0"

[[check]]
name = "web"
command = "curl -fsS http://localhost/""#;

/// The page, as roff source.
pub(crate) fn man_page() -> String {
    let mut page = Roff::new();
    let source = format!("standin {}", crate::VERSION);
    page.control("TH", ["STANDIN.TOML", "5", " ", &source]);
    page.control("SH", ["NAME"])
        .text([roman("standin.toml - configuration of a Standin virtual IP cluster")]);
    page.control("SH", ["SYNOPSIS"]).text([bold(PATH)]);
    page.control("SH", ["DESCRIPTION"]).text(inlines(DESCRIPTION));
    page.control("SH", ["OPTIONS"])
        .text([roman("The following options must come before the first section.")]);
    for section in Section::ALL {
        if section != Section::Top {
            page.control("SS", [section.header()]).text(inlines(&section.says().join(" ")));
        }
        listed(section).for_each(|option| describe(&mut page, option));
    }
    page.control("SH", ["EXAMPLE"]).control("nf", []).text([roman(EXAMPLE)]).control("fi", []);
    page.control("SH", ["SEE ALSO"])
        .text(inlines(&format!("`standin`(1), `standind`(1), {}/index.html", manual::DIRECTORY)));
    page.render()
}

fn describe(page: &mut Roff, option: &Spec) {
    page.control("TP", []).text([bold(option.name), roman(format!(" = {}", option.example()))]);
    // An indented line describes one value: its name, and what it means.
    let (values, sentences): (Vec<&str>, Vec<&str>) =
        option.description().iter().partition(|line| line.starts_with(' '));
    page.text(inlines(&sentences.join(" ")));
    for (value, meaning) in values.iter().filter_map(|line| line.trim().split_once(' ')) {
        page.control("RS", []).control("TP", []).text([bold(value)]);
        page.text(inlines(meaning.trim())).control("RE", []);
    }
    page.control("IP", []).text(inlines(&option.type_and_default()));
}

/// A text in which what is between backticks is bold, and pages of the manual have their installed paths.
fn inlines(text: &str) -> Vec<Inline> {
    let text = manual::installed(text);
    let parts = text.split('`').enumerate().filter(|(_, part)| !part.is_empty());
    parts.map(|(place, part)| if place % 2 == 1 { bold(part) } else { roman(part) }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_has_every_option_in_its_section() {
        let page = man_page().replace(r"\-", "-");
        let parts: Vec<_> = page.split("\n.SS ").collect();
        assert_eq!(parts.len(), Section::ALL.len());
        for (section, part) in Section::ALL.into_iter().zip(parts) {
            assert!(part.starts_with(section.header()), "{part}");
            for option in listed(section) {
                assert!(part.contains(&format!(".TP\n\\fB{}\\fR = ", option.name)), "{}", option.name);
            }
        }
        assert!(page.contains("\n.RS\n.TP\n\\fBserve-last\\fR\n") && !page.contains('`'), "{page}");
    }

    #[test]
    fn the_example_is_a_valid_file() {
        let file = super::super::super::parse(EXAMPLE).unwrap_or_else(|wrong| panic!("{wrong}"));
        assert_eq!((file.nodes.len(), file.addresses.len(), file.checks.len()), (3, 1, 1));
    }
}
