use proptest::prelude::*;

use super::super::parse;

/// A file whose address has this option, with one value.
fn file(address: &str, option: &str, value: &str) -> String {
    format!(
        "nodes = '10.0.0.1'\n[[address]]\naddress = '{address}'\ninterface = 'eth0'\n{option} = \"{value}\"\n"
    )
}

/// What is wrong with it, on one line.
fn wrong(address: &str, option: &str, value: &str) -> String {
    let problems = parse(&file(address, option, value)).expect_err(value);
    problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

const V4: &str = "192.0.2.10/24";
const V6: &str = "2001:db8::10/64";

#[test]
fn routes_are_read_as_ip_route_takes_them() {
    for value in [
        "default via 192.0.2.1 table 100",
        "default via 192.0.2.1 dev eth0 src 192.0.2.10 metric 50 onlink",
        "to 10.1/16 dev eth1 scope link table 0x64",
        "10.1.2.3 via 192.0.2.1 mtu lock 1400 advmss 1360",
        "blackhole 10.0.0.0/8",
        "blackhole $STANDIN_ADDRESS table 100 metric $STANDIN_METRIC",
        "default via 192.0.2.1 metric ${STANDIN_METRIC}",
        "unreachable default table main metric 4278198272",
        "2001:db8:1::/48 via fe80::1 dev eth0 pref high",
        "default proto 4 nexthop via 192.0.2.1 weight 2 nexthop via 192.0.2.2 dev eth1 onlink",
    ] {
        let value = value.replace(" proto 4", "");
        parse(&file(V4, "routes", &value)).unwrap_or_else(|wrong| panic!("{value}: {wrong:?}"));
    }
    let family =
        |address| parse(&file(address, "routes", "default dev eth0")).unwrap().addresses[0].routes.clone();
    assert_ne!(family(V4), family(V6), "a default route is of the address's family");
}

#[test]
fn rules_are_read_as_ip_rule_takes_them() {
    for value in [
        "from 192.0.2.10 table 100",
        "not from all to 10.1.0.0/16 lookup main priority 100",
        "fwmark 0x1/0xff iif eth0 prohibit",
        "from 2001:db8::10 ipproto tcp dport 80-443 table 7 pref 5",
        "uidrange 0-999 oif eth1 tos 0x10 blackhole",
    ] {
        parse(&file(V4, "rules", value)).unwrap_or_else(|wrong| panic!("{value}: {wrong:?}"));
    }
}

#[test]
fn what_is_wrong_with_a_route_or_rule_is_told_with_its_place() {
    for (option, value, wanted) in [
        ("routes", "default via 192.0.2.300", "5:23: `192.0.2.300` is not a valid gateway address"),
        (
            "routes",
            "default metric $METRIC",
            "5:26: `$METRIC` is not a valid number (expected a number or $S",
        ),
        ("routes", "$ADDRESS dev eth0", "5:11: `$ADDRESS` is not a destination"),
        ("routes", "default via", "5:19: `via` has no value"),
        ("routes", "default vai 192.0.2.1", "5:19: `vai` is not supported here"),
        ("routes", "10.1.2.3/16 dev eth1", "5:11: `10.1.2.3/16` has bits set beyond its prefix length"),
        ("routes", "10.1.0.0/33 dev eth1", "5:11: `10.1.0.0/33` is not a network"),
        ("routes", "via 192.0.2.1", "5:10: `via 192.0.2.1` has no destination"),
        ("routes", "default 10.0.0.0/8 dev eth0", "5:19: a route can have only one destination"),
        (
            "routes",
            "default via fe80::1 src 192.0.2.10",
            "5:10: `default via fe80::1 src 192.0.2.10` mixes IPv4 and IPv6",
        ),
        ("routes", "blackhole 10.0.0.0/8 dev eth0", "5:10: `blackhole 10.0.0.0/8 dev eth0` drops packets"),
        ("routes", "default dev eth0 table no-such-table", "5:34: `no-such-table` is not a routing table"),
        ("routes", "default dev eth0 proto static", "5:28: Standin sets the protocol of its routes itself"),
        ("rules", "from 192.0.2.10", "5:9: `from 192.0.2.10` names no table"),
        ("rules", "from 192.0.2.10 tabel 100", "5:26: `tabel` is not supported here"),
        ("rules", "from 192.0.2.10 to ::1 table 1", "5:29: a rule cannot mix IPv4 and IPv6"),
        ("rules", "from all dport 90-80 table 1", "5:25: `90-80` is not a valid range"),
    ] {
        let told = wrong(V4, option, value);
        assert!(told.starts_with(wanted), "{told}");
    }
    assert!(wrong(V4, "routes", "default vai 192.0.2.1").contains("did you mean `via`"));
    assert!(wrong(V4, "routes", "10.1.2.3/16 dev eth1").contains("did you mean `10.1.0.0/16`"));
}

#[test]
fn tos_is_hexadecimal_unless_it_is_valid_in_decimal() {
    let tos = |word: &str| super::Words::of(word).tos().ok();
    assert_eq!(["0x10", "10", "16", "1c", "20", "255"].map(tos), [0x10, 0x10, 16, 0x1c, 20, 255].map(Some));
    assert_eq!(["256", "low", ""].map(tos), [None; 3]);
}

#[test]
fn a_label_is_one_that_the_kernel_takes() {
    let label = |label| parse(&file(V4, "label", label)).unwrap().addresses[0].label.clone();
    assert_eq!(label("eth0:web").as_deref(), Some("eth0:web"));
    assert!(wrong(V4, "label", "web").starts_with("5:9: `web` is not a valid label"));
    assert!(wrong(V4, "label", "eth0:0123456789a").starts_with("5:9: `eth0:0123456789a` is too long"));
    assert!(wrong(V6, "label", "eth0:web").starts_with("5:9: 2001:db8::10 is an IPv6 address"));
}

const WORDS: &[&str] = &[
    "default",
    "via",
    "dev",
    "nexthop",
    "weight",
    "mtu",
    "lock",
    "table",
    "from",
    "to",
    "all",
    "not",
    "fwmark",
    "1",
    "0",
    "0x",
    "999999999999",
    "10.1",
    "10.0.0.0/8",
    "::/0",
    "fe80::1",
    "1/2/3",
    "/",
    "-",
    "eth0",
    "é",
    "blackhole",
    "dport",
];

proptest! {
    #[test]
    fn any_words_are_read_or_refused(words in prop::collection::vec(prop::sample::select(WORDS), 0..9)) {
        for option in ["routes", "rules"] {
            let text = file(V4, option, &words.join(" "));
            if let Err(problems) = parse(&text) {
                prop_assert!(!problems.render("standin.toml", &text).is_empty());
            }
        }
    }
}
