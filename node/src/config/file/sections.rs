//! What a file says, section by section, so that two hosts can compare theirs.

use std::collections::BTreeMap;

use standin_leases::lists::digest;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::ClusterFile;
use super::address_ranges::AddressRange;

/// A digest of each part of a valid configuration: each option above all sections, each check, all addresses together.
///
/// The order of options, comments, blanks, names of nodes, ranges and the division into files do not matter: the result
/// is that of one file without names and ranges.
pub(crate) fn sections(texts: &[impl AsRef<str>], file: &ClusterFile) -> BTreeMap<String, String> {
    let mut parts = BTreeMap::<String, Vec<String>>::new();
    let mut tables = BTreeMap::<String, Options>::new();
    for text in texts {
        let (table, _) = DeTable::parse_recoverable(text.as_ref());
        for (name, value) in options(table.get_ref(), |value| value) {
            match (name.as_str(), value.as_table()) {
                ("check", _) if value.is_array() => {
                    for check in items(value) {
                        let called = check.get("name").map(|name| plain(name.get_ref())).unwrap_or_default();
                        parts.insert(format!("check {called}"), vec![plain(check)]);
                    }
                }
                ("address", _) => {
                    let all =
                        items(value).filter_map(DeValue::as_table).flat_map(|one| each_address(one, file));
                    parts.entry(name).or_default().extend(all);
                }
                // Hosts may differ in it.
                ("new-cluster", _) => {}
                ("nodes", _) => drop(parts.insert(name, items(value).map(without_names).collect())),
                ("witnesses", _) => drop(parts.insert(name, vec![node_references(value, file)])),
                (_, Some(table)) => tables.entry(name).or_default().extend(options(table, plain)),
                (_, None) => drop(parts.insert(name, vec![plain(value)])),
            }
        }
    }
    let tables = tables.into_iter().map(|(name, options)| (name, number(&lines(&options))));
    parts.into_iter().map(|(name, texts)| (name, number(&texts.join("\n")))).chain(tables).collect()
}

/// Options with their values as text.
type Options = BTreeMap<String, String>;

fn options<'a, T>(table: &'a DeTable<'a>, value: impl Fn(&'a DeValue<'a>) -> T) -> BTreeMap<String, T> {
    table.iter().map(|(name, one)| (name.get_ref().to_string(), value(one.get_ref()))).collect()
}

fn lines(options: &Options) -> String {
    options.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("\n")
}

/// The items of a list; any other value is a list of one.
fn items<'a>(value: &'a DeValue<'a>) -> impl Iterator<Item = &'a DeValue<'a>> {
    let list = value.as_array();
    list.into_iter().flat_map(|list| list.iter().map(Spanned::get_ref)).chain(list.is_none().then_some(value))
}

/// The text of a section `[[address]]`, once for each of its addresses.
fn each_address(section: &DeTable<'_>, file: &ClusterFile) -> Vec<String> {
    let mut options = options(section, plain);
    let by_node = section.get("interface").filter(|value| value.get_ref().is_table()).map(|_| "interface");
    for name in ["prefer", "priority", "nodes"].into_iter().chain(by_node) {
        options
            .extend(section.get(name).map(|value| (name.to_owned(), node_references(value.get_ref(), file))));
    }
    let written = section.get("address").into_iter().flat_map(|value| items(value.get_ref())).map(plain);
    let addresses = written.flat_map(|text| match AddressRange::parse(&text) {
        Ok(range) if text.contains('-') => {
            range.addresses().map(|one| format!("{one}/{}", range.bits)).collect()
        }
        _ => vec![text],
    });
    let with = |address| {
        options.insert("address".into(), address);
        lines(&options)
    };
    addresses.map(with).collect()
}

/// The addresses of an entry of `nodes`.
fn without_names(entry: &DeValue<'_>) -> String {
    let Some(table) = entry.as_table() else { return plain(entry) };
    let mut addresses: Vec<_> = table.iter().filter(|(key, _)| key.get_ref() != "name").collect();
    addresses.sort_by_key(|(key, _)| key.span().start);
    addresses.iter().map(|(_, value)| plain(value.get_ref())).collect::<Vec<_>>().join("\n")
}

/// A list of nodes, or a table with nodes as its keys, with each name replaced by its address.
fn node_references(value: &DeValue<'_>, file: &ClusterFile) -> String {
    let address = |text: String| file.node_named(text.trim()).map_or(text, |node| node.to_string());
    match value.as_table() {
        Some(table) => {
            lines(&options(table, plain).into_iter().map(|(node, it)| (address(node), it)).collect())
        }
        None => items(value).map(plain).map(address).collect::<Vec<_>>().join("\n"),
    }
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
        DeValue::Table(table) => lines(&options(table, plain)),
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;

    fn sections(text: &str) -> BTreeMap<String, String> {
        super::sections(&[text], &parse(text).unwrap())
    }

    #[test]
    fn names_ranges_and_fragments_have_the_digests_of_a_plain_file() {
        let section = |address: &str, first: &str, second: &str| {
            format!(
                "[[address]]\naddress = {address}\ninterface = 'eth0'\nprefer = ['{second}']\n\
                 priority = {{ '{first}' = 1, '{second}' = 2 }}\n"
            )
        };
        let plain = |last: u8| section(&format!("'192.0.2.{last}/24'"), "10.0.0.1", "10.0.0.2");
        let plain = sections(&format!(
            "nodes = ['10.0.0.1', '10.0.0.2', '10.0.0.3']\nwitnesses = ['10.0.0.3']\n{}\
             [commands]\nfit = 'a'\nunfit = 'b'",
            [1, 2, 3, 4].map(plain).concat()
        ));
        // Peers compare these digests, so they must never change.
        assert_eq!(plain["nodes"], number("10.0.0.1\n10.0.0.2\n10.0.0.3"));
        assert_eq!(plain["commands"], number("fit=a\nunfit=b"));
        let text = |last| {
            format!(
                "address=192.0.2.{last}/24\ninterface=eth0\nprefer=10.0.0.2\npriority=10.0.0.1=1\n10.0.0.2=2"
            )
        };
        assert_eq!(plain["address"], number(&[1, 2, 3, 4].map(text).join("\n")));
        for nodes in [
            "{ z = '10.0.0.1', b = '10.0.0.2', c = '10.0.0.3' }",
            "[{ name = 'z', address = '10.0.0.1' }, { name = 'b', address = '10.0.0.2' }, { c = '10.0.0.3' }]",
        ] {
            let main =
                format!("nodes = {nodes}\ncommands.unfit = 'b'\n{}", section("'192.0.2.1/24'", "z", "b"));
            let range = section("['192.0.2.2-192.0.2.3/24', '192.0.2.4/24']", "Z", "b");
            let fragment = format!("witnesses = 'c'\ncommands.fit = 'a'\n{range}");
            assert_eq!(super::sections(&[&main, &fragment], &parse(&main).unwrap()), plain);
        }
    }

    #[test]
    fn files_differ_by_what_they_say_and_not_by_how_it_is_written() {
        let file = "nodes = ['10.0.0.1', '10.0.0.2']\n[[check]]\nname = 'web'\ncommand = 'true'\n";
        let same = "\u{feff}# ours\r\nnodes=[ \"10.0.0.1\",\n \"10.0.0.2\" ]\r\n[[check]]\ncommand = \"true\"\nname = 'web'\n";
        assert_eq!(sections(file), sections(same));
        assert_eq!(sections(file), sections(&format!("new-cluster = false\n{file}")));
        let other = sections(&file.replace("true", "false"));
        let differ: Vec<_> =
            sections(file).into_iter().filter(|(name, says)| other.get(name) != Some(says)).collect();
        assert!(matches!(&differ[..], [(name, _)] if name == "check web"), "{differ:?}");
    }
}
