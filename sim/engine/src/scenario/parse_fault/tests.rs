//! Every fault both ways, and what is said about wrong ones.

use std::net::IpAddr;

use proptest::prelude::*;
use standin_base::text::lines;

use super::super::words::SPAN_MAX;
use super::*;

const HOSTS: u32 = 6;

macro_rules! texts {
    ($($text:literal $words:tt $fault:tt $(undone by $undoing:tt)? in $place:literal;)*) => {
        const TEXTS: &[&str] = &[$($text),*];
    };
}
fault::fault_table!(texts);

fn said(text: &str) -> Result<Fault, String> {
    let words: Vec<_> = lines(text).flat_map(Piece::words).collect();
    read(&words, HOSTS).map_err(|problem| problem.to_string())
}

fn spans() -> impl Strategy<Value = Duration> {
    prop_oneof![(0..10_000_u64), (0..SPAN_MAX.0)].prop_map(Duration)
}

fn skies() -> impl Strategy<Value = Weather> {
    let drawn = (spans(), spans(), 0..=1_000_000_u32);
    drawn.prop_map(|(latency, jitter, loss_ppm)| Weather { latency, jitter, loss_ppm })
}

/// A word of the table by its name, as it prints.
fn word(name: &str) -> BoxedStrategy<String> {
    match name {
        "who" => "n[0-5]|all".boxed(),
        "from" => "n[024]".boxed(),
        "to" => "n[135]".boxed(),
        "net" => "private|public".boxed(),
        "ways" => "n[024] <?-> n[135]|n4( n0)? \\| n3( n1)?( \\| n5 n2)?".boxed(),
        "span" => spans().prop_map(|span| span.to_string()).boxed(),
        "down" | "up" => spans().prop_map(|span| span.max(FLAP_MIN).to_string()).boxed(),
        "rate:+" => (-CLOCK_RATE_MAX..=CLOCK_RATE_MAX).prop_map(|rate| format!("{rate:+}")).boxed(),
        "weather" => {
            prop_oneof![1 => Just(Weather::CALM), 4 => skies()].prop_map(|sky| sky.to_string()).boxed()
        }
        "address" | "base" => prop_oneof![
            any::<IpAddr>().prop_map(|address| address.to_string()),
            any::<u32>().prop_map(|number| format!("{WATCHED}{number}")),
        ]
        .boxed(),
        "bits" => "(/([12]?[0-9]|3[0-2]))?".boxed(),
        "switch" => "on|off".boxed(),
        "event" => "any|takeip|monitor".boxed(),
        "status" | "size" => (1..=u8::MAX).prop_map(|status| status.to_string()).boxed(),
        "script" => "( [0-9]{2}\\.[a-z]{1,9})?".boxed(),
        _ => panic!("no word `{name}` is drawn yet"),
    }
}

/// Rows of the table with words in them.
fn faults() -> impl Strategy<Value = String> {
    proptest::sample::select(TEXTS).prop_flat_map(|text| {
        let part = |part: &'static str| match part.split_once('}') {
            Some((name, rest)) => word(name).prop_map(move |word| word + rest).boxed(),
            None => Just(part.to_owned()).boxed(),
        };
        text.split('{').map(part).collect::<Vec<_>>().prop_map(|parts| parts.concat())
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn every_fault_reads_back_as_printed(text in faults()) {
        let fault = said(&text).map_err(TestCaseError::fail)?;
        let printed = text.replace("partition", "cut").replace("rejoin", "mend");
        prop_assert_eq!(fault.to_string(), printed.as_str());
        prop_assert_eq!(said(&printed), Ok(fault.clone()));
        if let Some(undone) = fault.undo() {
            prop_assert_eq!(said(&undone.to_string()), Ok(undone));
        }
        prop_assert_eq!(said(&text.replace(" private", "")), Ok(fault));
    }

    #[test]
    fn no_words_make_the_fault_parser_panic(
        verb in proptest::sample::select(VERBS),
        rest in "((n[0-9]{1,2}|all|private|public|->|<->|\\||down|up|loss|calm|1%|-5ppm|5s|any|10\\.0\\.1\\.5(/[0-9]{1,3})?|watched-[0-9]{1,12}|on|\\PC{0,5}) ?){0,8}",
    ) {
        let _ = said(&format!("{verb} {rest}"));
    }
}

#[test]
fn friendlier_forms_mean_the_same() {
    for (friendly, printed) in [
        ("partition private n0 | n1 n2", "cut private n0 | n1 n2"),
        ("partition n0|n1 n2", "cut private n0 | n1 n2"),
        ("rejoin public n0 | n1", "mend public n0 | n1"),
        ("cut n0->n1", "cut private n0 -> n1"),
        ("cut n0<->n1", "cut private n0 <-> n1"),
        ("flap n0 | n1 down 1s up 2s", "flap private n0 | n1 down 1s up 2s"),
        ("weather n0 loss 1%", "weather private n0 latency 0s jitter 0s loss 10000ppm"),
        ("weather all loss 0.5% latency 20ms", "weather private all latency 20ms jitter 0s loss 5000ppm"),
        ("weather public all jitter 5ms", "weather public all latency 0s jitter 5ms loss 0ppm"),
        ("weather all loss 0%", "weather private all calm"),
        ("clock-rate n0 200ppm", "clock-rate n0 +200ppm"),
        ("clock-rate n0 -1%", "clock-rate n0 -10000ppm"),
        ("network-restart n0 5s", "network-restart n0 private 5s"),
        ("cable-pull n0", "cable-pull n0 private"),
        ("garbage n0 n1", "garbage n0 -> n1"),
        ("slow n0 15s", "slow n0 15s"),
        ("address-add n1 public watched-3", "address-add n1 public watched-3"),
        ("address-add n1 fd00:0::5/64", "address-add n1 private fd00::5/64"),
    ] {
        assert_eq!(said(friendly).map(|fault| fault.to_string()), Ok(printed.to_owned()), "{friendly}");
    }
}

#[test]
fn an_unreadable_fault_is_reported_at_the_wrong_word() {
    for (text, problem) in [
        ("crash n6", "1:7: there is no host `n6` (expected a host: `n0` to `n5`, or `all`)"),
        (
            "crash al",
            "1:7: `al` is not a host (expected a host: `n0` to `n5`, or `all`; did you mean `all`?)",
        ),
        ("cut 2 | n3", "1:5: `2` is not a host (expected a host: `n0` to `n5`; did you mean `n2`?)"),
        ("crash n00", "1:7: `n00` is not a host (expected a host: `n0` to `n5`, or `all`)"),
        ("crash", "1:6: a word is missing here (expected a host: `n0` to `n5`, or `all`)"),
        ("crash n0 n1", "1:10: `n1` is one word too many (expected the end of the line)"),
        ("powerof n0", "1:1: `powerof` is not a verb (expected a fault; did you mean `power-off`?)"),
        (
            "cable-pull n0 privat",
            "1:15: `privat` is not a network (expected `private` or `public`; did you mean `private`?)",
        ),
        (
            "slow n0 15",
            "1:9: `15` is not a duration: the unit is missing (expected a number with a unit of h, m, s, ms or us: `30s`, `1.5s`, `250ms`, `2m30s`)",
        ),
        ("slow n0 9000h", "1:9: `9000h` is too long (expected at most `8784h`, a year)"),
        ("cut n0 -> n0", "1:11: `n0` has no way to itself (expected two different hosts)"),
        ("cut n0 | n1 n0", "1:13: `n0` is listed twice (expected each host on one side at most)"),
        (
            "partition n0 n1",
            "1:16: the other side is missing here (expected who is cut off from whom: `n0 | n1 n2`, `n0 -> n1` or `n0 <-> n1`)",
        ),
        ("flap n0 | n1 down 0s up 1s", "1:19: `0s` is too short (expected at least `1ms`)"),
        (
            "weather n0 loss 101%",
            "1:17: `101%` is out of range (expected a share: `0.5%`, `200ppm`, at most `100%`)",
        ),
        (
            "weather n0 loss 0.00001%",
            "1:17: `0.00001%` is finer than a part of a million (expected a share: `0.5%`, `200ppm`, at most `100%`)",
        ),
        (
            "weather n0 latncy 5ms",
            "1:12: `latncy` is not a network condition (expected `calm`, or any of `latency 20ms`, `jitter 5ms`, `loss 1%`; did you mean `latency`?)",
        ),
        ("weather n0 loss 1% loss 2%", "1:20: `loss` is said twice (expected each only once)"),
        (
            "address-del n0 10.0.1",
            "1:16: `10.0.1` is not an address (expected an address: `10.0.1.5`, `10.0.1.5/24`, `fd00::5`, or `watched-0`)",
        ),
        (
            "address-del n0 10.0.1.5/24",
            "1:24: one address is meant, whatever its network (expected no `/` after it)",
        ),
        (
            "address-add n0 public 10.0.1.5/33",
            "1:32: `33` is not a prefix length (expected a whole number from 0 to 32)",
        ),
        (
            "promote n0 of",
            "1:12: `of` is not a switch (expected a switch: true, false, on, off, 1, 0; did you mean `on`?)",
        ),
        ("script-fail n0 takeip 0", "1:23: `0` is out of range (expected a whole number from 1 to 255)"),
        ("script-hang n0", "1:15: a word is missing here (expected an event, or `any`)"),
        (
            "clock-rate n0 600000ppm",
            "1:15: `600000ppm` is out of range (expected parts of a million: `-500000ppm` to `+500000ppm`)",
        ),
    ] {
        assert_eq!(said(text), Err(problem.to_owned()));
    }
}

/// The manual's table has every verb, and says of each what the table of faults does.
#[test]
fn the_manual_says_what_the_table_of_faults_does() {
    const BLANKS: &[(&str, &str)] =
        &[("WHO", "n0"), ("NET", "public"), ("TIME", "5s"), ("WAYS", "n0 -> n1"), ("EVENT", "any")];
    let manual = include_str!("../../../../../scenarios/README.md").replace("n0 \\| n1 n2", "WAYS");
    let (_, table) = manual.split_once("| action | what it does | undone by | applies to |\n").unwrap();
    let mut verbs = Vec::new();
    let mut fault = |cell: &str| {
        let words = cell.split('`').nth(1)?.to_owned();
        verbs.extend(words.split(' ').next().map(str::to_owned));
        let filled = BLANKS.iter().fold(words, |text, (blank, word)| text.replace(blank, word));
        Some(said(&filled).unwrap())
    };
    for row in table.lines().skip(1).take_while(|line| !line.is_empty()) {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let [_, deed, _, undoing, place, _] = cells[..] else { panic!("{row}") };
        let (deed, undoing) = (fault(deed).unwrap(), fault(undoing));
        assert_eq!(deed.applies_to(), place, "{row}");
        assert!(undoing.as_ref().is_none_or(|undoing| undoing.applies_to() == place), "{row}");
        assert_eq!(deed.undo(), undoing, "{row}");
    }
    let told = |verb: &&&str| verbs.iter().any(|told| told == **verb);
    assert_eq!(VERBS.iter().find(|verb| !told(verb)), None, "not in the table of scenarios/README.md");
}
