use std::assert_matches;

use proptest::prelude::*;

use super::options::template;
use super::*;
use crate::net::fence::Fence;

const SMALL: &str = "nodes = [\"10.0.0.1\", \"10.0.0.2\", \"10.0.0.3\"]\n\
                     [[address]]\naddress = \"192.0.2.10/24\"\ninterface = \"eth0\"\n";

/// The file, or each problem as one line.
fn reads(text: &str) -> Result<ClusterFile, Vec<String>> {
    parse(text).map_err(|problems| problems.iter().map(ToString::to_string).collect())
}

/// The template with its examples as lines that count, and a check of this kind.
fn examples_with(kind: &str) -> String {
    let mut skips = false;
    let line = |line: &str| match line.strip_prefix('#') {
        Some(example) if !example.starts_with(' ') => {
            let name = example.split(' ').next().unwrap_or_default();
            if options::KINDS.contains(&name) || name == "if-down" {
                skips = ![kind, "if-down"].contains(&name);
            }
            if skips { String::new() } else { format!("{example}\n") }
        }
        _ => format!("{line}\n"),
    };
    template().lines().map(line).collect()
}

fn examples() -> String {
    examples_with("http")
}

#[test]
fn five_lines_are_a_cluster() {
    let file = reads(SMALL).unwrap();
    assert_eq!(file.nodes.len(), 3);
    assert_eq!(file.addresses[0].public.to_string(), "192.0.2.10/24 eth0");
    assert_eq!((file.timing, file.return_home), (Profile::Normal, false));
    assert!(file.warnings().is_empty());
    assert_eq!(file.fence, None);
    for (name, fence) in [("packets", Fence::Packets), ("guard", Fence::Guard), ("kernel", Fence::Kernel)] {
        let file = reads(&format!("fence = \"{name}\"\n{SMALL}")).unwrap();
        assert_eq!((file.fence, fence.name()), (Some(fence), name));
    }
}

#[test]
fn a_link_local_address_has_a_section_for_each_link() {
    let read = |second: &str| {
        let section = "[[address]]\naddress = 'fe80::1/64'\n";
        reads(&format!("nodes = '10.0.0.1'\n{section}interface = 'eth1'\ngroup = 'a'\n{section}{second}"))
    };
    let addresses = read("interface = 'eth2'\nroutes = 'fd00::/8'").unwrap().to_config().addresses;
    let [one] = &addresses[..] else { panic!("{addresses:?}") };
    assert_eq!(one.interfaces, ["eth1", "eth2"]);
    assert_eq!(one.links.iter().map(|link| link.routes.len()).collect::<Vec<_>>(), [0, 1]);
    assert!(read("interface = 'eth2'\ngroup = 'a'").is_ok());
    assert_eq!(
        read("interface = ['eth2', 'eth1']").unwrap_err(),
        ["6:1: fe80::1 already has a section for eth1; see line 2 (expected another interface)"]
    );
    assert!(read("interface = 'eth2'\ngroup = 'b'").unwrap_err()[0].contains("serves both; see line 2"));
}

/// Two sections of one link-local address, each with further options.
fn two_links(first: &str, second: &str) -> Result<ClusterFile, Vec<String>> {
    let section = "[[address]]\naddress = 'fe80::1/64'\n";
    reads(&format!(
        "nodes = ['10.0.0.1', '10.0.0.2']\n{section}interface = 'eth1'\n{first}\n{section}interface = 'eth2'\n{second}\n\
         [[check]]\nname = 'a'\ncommand = 'true'\n[[check]]\nname = 'b'\ncommand = 'true'"
    ))
}

#[test]
fn an_option_in_any_section_of_a_link_local_address_applies_to_all() {
    let first = "group = 'g'\nchecks = 'a'\nunits = 'a.service'\naddress-up = 'up'\nwatch-router = true";
    let second = "checks = 'b'\nunits = 'b.service'\nclaim = 'true'\nnodes = '10.0.0.2'\ndeprecated = false";

    let file = two_links(first, second).unwrap();

    for section in &file.addresses {
        assert_eq!(section.checks, ["a", "b"]);
        assert_eq!(section.address_up.as_deref(), Some("up"));
        assert_eq!(section.watch_router, Some(true));
        assert_eq!(section.nodes, [file.nodes[1]]);
        assert!(section.claim.is_some());
        assert!(section.is_preferred);
    }
    assert_eq!(file.to_config().addresses[0].units, ["a.service", "b.service"]);
}

#[test]
fn the_sections_of_a_link_local_address_must_not_contradict_each_other() {
    for (first, second, problem) in [
        ("claim = 'a'", "claim = 'b'", "has another claim in an earlier section"),
        ("on-state = 'a'", "on-state = 'b'", "has another such hook in an earlier section"),
        ("preempt = true", "preempt = false", "has true here, and one node serves both"),
        ("priority = { '10.0.0.1' = 9 }", "nodes = '10.0.0.2'", "which `priority` names"),
    ] {
        let problems = two_links(first, second).unwrap_err();
        assert_matches!(&problems[..], [only] if only.contains(problem));
    }
}

#[test]
fn the_template_with_its_examples_is_valid_and_says_every_option() {
    let text = template();
    let set: Vec<_> = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
    assert_eq!(set, ["key-file = \"/etc/standin/key\""]);
    assert!(!text.contains("accept-without-key"));
    let uncommented = examples();
    let file =
        parse(&uncommented).unwrap_or_else(|wrong| panic!("{}", wrong.render("template", &uncommented)));
    assert_eq!((file.nodes.len(), file.addresses.len(), file.checks.len()), (3, 1, 1));
    // What the template says is the default is it.
    let plain = reads(&format!("{SMALL}[[check]]\nname = \"web\"\ncommand = \"true\"\n")).unwrap();
    assert_eq!((file.timing, file.return_home), (plain.timing, plain.return_home));
    assert_eq!(file.commands.timeout, plain.commands.timeout);
    let test = plain.checks[0].test.clone();
    let unset = Check { test, alarm: None, role: false, start_within: None, ..file.checks[0].clone() };
    assert_eq!(unset, plain.checks[0]);
    let process = reads(&format!("{SMALL}[[check]]\nname = \"web\"\nprocess = \"nginx\"\n")).unwrap();
    assert_eq!(process.checks[0].test, Test::Process("nginx".into()));
    for kind in options::KINDS {
        assert_eq!(reads(&examples_with(kind)).err(), None, "{kind}");
    }
}

#[test]
fn checks_and_scores_of_an_address_reach_the_machine() {
    let options =
        "checks = 'db'\npriority = { '10.0.0.2' = 150 }\npreempt = false\n[address.weights]\ndb = -30\n";
    let check = "[[check]]\nname = 'db'\ncommand = 'true'\ninvert = true\nalarm = 'never'\n";
    let file = reads(&format!("{SMALL}{options}{check}")).unwrap();
    let Config { addresses, checks, .. } = file.to_config();
    assert_eq!((&addresses[0].checks[..], addresses[0].preempt), (&["db".to_owned()][..], false));
    assert_eq!((addresses[0].priority[&file.nodes[1]], addresses[0].weights["db"]), (150, -30));
    assert_eq!((checks[0].invert, checks[0].alarm, file.warnings()), (true, Alarm::Never, vec![]));
    assert_eq!(reads(&format!("{SMALL}preempt = false\n{check}")).unwrap().warnings().len(), 2);
}

#[test]
fn wrong_checks_and_scores_of_an_address_are_refused_with_place_and_cause() {
    let second = "group = 'a'\nweights = { primary = 5 }\n[[address]]\naddress = '192.0.2.11/24'\ninterface = 'eth0'\n\
                  group = 'a'\nweights = { primary = 6 }";
    for (options, problem) in [
        ("checks = ['primry']", "5:11: no [[check]] has the name `primry`"),
        ("weights = { replica = 5 }", "5:13: no [[check]] has the name `replica`"),
        ("weights = { primary = 0 }", "5:23: a weight of 0 has no effect"),
        ("weights = { primary = -254 }", "5:23: `-254` is not between -253 and 253"),
        ("weights = ['primary']", "5:11: `['primary']` is a list, not a table"),
        ("priority = 150", "5:12: `150` is a number, not a table"),
        ("priority = { '10.0.0.1' = 255 }", "5:27: `255` is not between 1 and 254"),
        ("priority = { '10.0.0.9' = 5 }", "5:14: 10.0.0.9 is not one of the nodes"),
        ("priority = { 10.0.0.1 = 5 }", "5:14: a key that contains a dot must be in quotes"),
        (second, "11:23: 192.0.2.10 has 5 here, and one node serves both"),
    ] {
        let file = format!("{SMALL}{options}\n[[check]]\nname = 'primary'\ncommand = 'true'\n");
        let problems = reads(&file).unwrap_err();
        assert!(matches!(&problems[..], [only] if only.starts_with(problem)), "{options}: {problems:?}");
    }
}

#[test]
fn more_addresses_than_nodes_can_tell_each_other_of_are_refused() {
    let file = |count: u32, address: fn(u32) -> String| {
        let addresses = (0..count).map(|at| format!("[[address]]\naddress = \"{}\"\n", address(at)));
        let addresses: String = addresses.map(|section| section + "interface = \"eth0\"\n").collect();
        reads(&format!("nodes = [\"192.0.2.1\"]\n{addresses}")).map(|file| file.addresses.len())
    };
    let four = |at| format!("10.{}.{}.7/8", at / 256, at % 256);
    assert_eq!(file(5_000, four), Ok(5_000));
    assert_eq!(
        file(5_001, four),
        Err(vec!["15002:1: 5001 addresses are too many (expected at most 5000)".into()])
    );
    let six = |at| format!("fd00::{at:x}:0/64");
    assert_eq!(
        file(2_000, six).unwrap_err(),
        [
            "5999:1: 2000 addresses are too many (expected at most 1700 IPv6 addresses, unless they differ only in \
             the last byte)"
        ]
    );
}

#[test]
fn readme_and_getting_started_show_the_smallest_cluster_with_a_key() {
    let with_key = SMALL.replacen('\n', "\nkey-file = \"/etc/standin/key\"\n", 1);
    let with_key = with_key.replace("192.0.2.10", "10.0.0.10");
    for page in [include_str!("../../../../README.md"), include_str!("../../../../docs/getting-started.md")] {
        let first = page.split("```toml\n").nth(1).and_then(|text| text.split("```").next()).unwrap();
        // A comment would shift the line numbers, which are part of the result.
        let first: String = first.split_inclusive('\n').filter(|line| !line.starts_with('#')).collect();
        assert_eq!(reads(&first), reads(&with_key));
    }
}

#[test]
fn files_are_read_as_people_save_them() {
    let windows = format!("\u{feff}{}", SMALL.replace('\n', "\r\n").replace(" = ", "\t=\t"));
    assert_eq!(reads(&windows), reads(SMALL));
    let commented = SMALL.replace("\"eth0\"", "\"eth0\"   # the switch on the left");
    assert_eq!(reads(&commented), reads(SMALL));
    assert_eq!(reads(&SMALL.replace("/24", "/255.255.255.0")), reads(SMALL));
    assert_eq!(reads(&SMALL.replace("10.0.0.3", "10.0.0.3/255.255.255.0")), reads(SMALL));
    assert_eq!(reads(&SMALL.replace("/24", " / 24")), reads(SMALL));
    assert_eq!(reads(&SMALL.replace("[[address]]", "[address]")), reads(SMALL));
    let two = reads(&SMALL.replace("eth0", "eth0, eth1")).unwrap();
    assert_eq!(two, reads(&SMALL.replace("\"eth0\"", "[\"eth0\", \"eth1\"]")).unwrap());
    for (written, seconds) in
        [("5 s", 5), ("5sec", 5), ("1m30s", 90), ("1 min 30 seconds", 90), ("2 Minutes", 120), ("1.0s", 1)]
    {
        let check = format!("{SMALL}[[check]]\nname = \"web\"\ncommand = \"true\"\nevery = \"{written}\"\n");
        assert_eq!(reads(&check).unwrap().checks[0].every, Duration::from_secs(seconds), "{written}");
    }
}

#[test]
fn a_file_is_read_as_it_was_saved_and_a_missing_one_is_told() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("standin.toml");
    assert!(read(&path).unwrap_err().contains("`standind --template` prints a template"));
    let plain = format!("key-file = '/key'\n{SMALL}");
    let text = format!("\u{feff}{plain}[commands]\naddress-up = \"echo '\u{a0}\u{fffd}'\"\n");
    std::fs::write(&path, text).unwrap();
    let file = read(&path).unwrap();
    assert_eq!(file.commands.address_up.as_deref(), Some("echo '\u{a0}\u{fffd}'"));
    assert_eq!(file.addresses, reads(&plain).unwrap().addresses);
}

#[test]
fn a_file_that_cannot_be_read_gets_the_cause() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("standin.toml");
    let plain = format!("key-file = '/key'\n{SMALL}");
    let utf_16 = format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let no_break = plain.replace(" = ", "\u{a0}=\u{a0}").into_bytes();
    for (bytes, cause) in [(utf_16, ":1:1: these bytes are not UTF-8"), (no_break, "a no-break space")] {
        std::fs::write(&path, bytes).unwrap();
        let error = read(&path).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn two_nodes_and_a_file_without_addresses_are_told() {
    let two = reads(&SMALL.replace(", \"10.0.0.3\"", "")).unwrap();
    assert_eq!(two.warnings(), [""; 0]);
    let two = ClusterFile { no_beacons: true, ..two };
    assert!(
        matches!(&two.warnings()[..], [one] if one.starts_with("a two-node cluster permits split brain"))
    );
    let none = reads(SMALL.lines().next().unwrap()).unwrap();
    assert!(matches!(&none.warnings()[..], [one] if one.starts_with("there is no address to serve")));
}

#[test]
fn mistakes_are_told_with_their_place_and_the_nearest_word() {
    let check = "[[check]]\nname = \"web\"\ncommand = \"true\"\n";
    let mut differ = Vec::new();
    for (text, wanted) in [
        (
            SMALL.replace("10.0.0.3", "10.0.0.300"),
            &["1:34: `300` in `10.0.0.300` is not part of an address"][..],
        ),
        (SMALL.replace("10.0.0.3", "10.0.0.1"), &["1:34: 10.0.0.1 is listed twice"]),
        (SMALL.replace("nodes", "node"), &["1:1: `node` is not an option"]),
        (SMALL.replace("nodes", "node") + "prefer = \"10.0.0.1\"\n", &["1:1: `node` is not an option"]),
        (SMALL.replace("/24", ""), &["3:11: `192.0.2.10` has no prefix length"]),
        (SMALL.replace("/24", "/0"), &["3:11: `192.0.2.10/0` has a prefix length of 0"]),
        (SMALL.replace("192.0.2.10/24", "127.0.0.1/8"), &["3:11: `127.0.0.1/8` is a loopback address"]),
        (SMALL.replace("192.0.2.10/24", "::1/128"), &["3:11: `::1/128` is a loopback address"]),
        (SMALL.replace("10.0.0.3", "fd00::3"), &["1:34: fd00::3 cannot reach 10.0.0.1"]),
        (SMALL.replace("/24", "/33"), &["3:11: prefix length `33` is invalid"]),
        (SMALL.replace("2.10/24", "2.0/24"), &["3:11: `192.0.2.0/24` is the network address"]),
        (SMALL.replace("192.0.2.10/", "10.0.0.1/"), &["3:11: 10.0.0.1 is a node's own address"]),
        (SMALL.replace("\"eth0\"", "eth0"), &["4:13: "]),
        (SMALL.replace("interface", "iface"), &["4:1: `iface` is not an option"]),
        (SMALL.replace("[[address]]", "[[adress]]"), &["2:3: `adress` is not a section"]),
        (SMALL.replace("\"eth0\"", "“eth0”"), &["4:13: these are typographic quotes"]),
        (format!("{SMALL}timing = \"fast\"\n"), &["5:1: `timing` is not an option of [[address]]"]),
        (format!("{SMALL}prefer = \"10.0.0.9\"\n"), &["5:10: 10.0.0.9 is not one of the nodes"]),
        (format!("{SMALL}{check}every = 5\n"), &["8:9: `5` has no unit"]),
        (format!("{SMALL}{check}every = \"20ms\"\n"), &["8:9: `20ms` is too short"]),
        (
            format!("{SMALL}[placement]\nreturn-home = yes\n"),
            &["6:15: this is not a valid value of `return-home`"],
        ),
        (format!("{SMALL}{check}{check}"), &["9:8: another check is called `web`"]),
        (format!("{SMALL}{check}timeout = \"5 parsecs\"\n"), &["8:"]),
        (format!("{SMALL}[[check]]\nname = \"web\"\n"), &["5:1: this check tests nothing"]),
        (format!("{SMALL}{check}process = \"nginx\"\n"), &["8:11: this check already has a `command`"]),
        (format!("{SMALL}{check}if-down = \"serve\"\n"), &["8:11: "]),
        (
            format!("{SMALL}[[check]]\nname = \"web\"\nprocess = \"/usr/sbin/nginx\"\n"),
            &["7:11: `/usr/sbin/nginx` is not a process name"],
        ),
        (format!("metrics = 'web:4380'\n{SMALL}"), &["1:11: `web:4380` is not an address with a port"]),
        (String::new(), &["1:1: there is no `nodes`"]),
    ] {
        let told = reads(&text).unwrap_err();
        let fits = told.len() == wanted.len()
            && told.iter().zip(wanted).all(|(told, wanted)| told.starts_with(wanted));
        if !fits {
            differ.push((text, told, wanted));
        }
    }
    assert!(differ.is_empty(), "{differ:#?}");
    let near = |text: &str| reads(text).unwrap_err().join("\n");
    assert!(near(&SMALL.replace("[[address]]", "[[adress]]")).contains("did you mean `[[address]]`"));
    assert!(near(&format!("{SMALL}{check}every = 5\n")).contains("did you mean `\"5s\"`"));
    let twice = SMALL.replace("[[address]]", "[address]");
    let twice = format!("{twice}{}", &twice[twice.find("[a").unwrap()..]);
    assert!(near(&twice).contains("[[address]], with double brackets"), "{}", near(&twice));
}

const PIECES: [&str; 18] = [
    "\"",
    "[",
    "]",
    "[[",
    "=",
    "\n",
    "\r",
    "#",
    "'''",
    "é",
    "“",
    "\\u0000",
    "{",
    "}",
    ",",
    "0x",
    "1979-05-27",
    "\t",
];

proptest! {
    /// Whatever is done to a part of a file.
    #[test]
    fn any_text_is_read_or_refused(
        lines in prop::sample::subsequence(examples().lines().map(String::from).collect::<Vec<_>>(), 0..60),
        edits in prop::collection::vec((any::<prop::sample::Index>(), 0_usize..6, prop::sample::select(&PIECES[..])), 0..8),
        tail in "\\PC{0,20}",
    ) {
        let mut text: Vec<char> = lines.join("\n").chars().chain(tail.chars()).collect();
        for (at, cut, piece) in edits {
            let at = at.index(text.len() + 1);
            text.splice(at..(at + cut).min(text.len()), piece.chars());
        }
        let text: String = text.into_iter().collect();
        if let Err(problems) = parse(&text) {
            prop_assert!(!problems.render("standin.toml", &text).is_empty());
        }
    }
}

/// The simulator's own tests check that seeds draw what this table says.
#[test]
fn every_option_is_drawn_by_seeds_or_listed_with_a_reason() {
    let (_, manual) = include_str!("../../../../sim/cluster/src/seeds/options.md")
        .split_once("| options of `standin.toml` |")
        .expect("the file has the table");
    let rows = manual.lines().skip(2).take_while(|line| line.starts_with('|'));
    let mut listed: Vec<_> = rows
        .filter_map(|row| row.split('|').nth(1))
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect();
    let names = |section: options::Section| {
        options::of(section).map(move |option| format!("{}.{}", section.name(), option.name))
    };
    let all: Vec<_> = options::Section::ALL.into_iter().flat_map(names).collect();
    let mut all: Vec<_> = all.iter().map(|name| name.trim_start_matches('.')).collect();
    all.sort_unstable();
    listed.sort_unstable();
    assert_eq!(listed, all, "draw a new option in sim/cluster/src/seeds, and list it in options.md there");
}
