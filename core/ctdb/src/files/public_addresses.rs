//! The public addresses file: what the cluster serves from this node.
//!
//! A line is `ADDR/BITS IFACE[,IFACE…]`; lines that begin with `#` are comments. A missing file
//! means that this node serves none, which is for the caller to say. Whether the interfaces
//! exist is not known here.
//!
//! Entries stay in the order of the file. **ctdbd puts each new one before the others**, so that
//! GET_PUBLIC_IPS tells them last first: the machine has to reverse them.
//!
//! What ctdbd passes over is passed over here too, and a start warns of it: whatever is behind the
//! interfaces, and commas with no name between. A comment there is no mistake.
//!
//! Stricter than what is known of ctdbd: an interface twice in a line, a name Linux would not
//! give to an interface, an address that is no host's, an IPv4 address written as IPv6.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;

pub use standin_base::address_syntax::{INTERFACE_NAME_MAX, PublicAddress};
use standin_base::address_syntax::{address_and_bits, interface};
use standin_base::sorted::SortedMap;
use standin_base::text::{Piece, Problem, Problems, lines};
use standin_leases::lists::exceeded_limit;

use super::{from_here, text_of};

/// Addresses in a file. (Our limit: CTDB has none.)
pub const ADDRESSES_MAX: usize = 16_384;

const EXPECTED_INTERFACES: &str = "the interfaces it may be served from: `eth0`, `eth0,eth1`";

/// The addresses of a file, in its order; each once.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PublicAddresses(Vec<PublicAddress>);

/// Of a file that was read already.
impl FromIterator<PublicAddress> for PublicAddresses {
    fn from_iter<I: IntoIterator<Item = PublicAddress>>(entries: I) -> Self {
        Self(entries.into_iter().collect())
    }
}

impl PublicAddresses {
    /// Reads a public addresses file.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn parse(file: &[u8]) -> Result<Self, Problems> {
        Self::parse_warned(file).map(|(all, _)| all)
    }

    /// The same, with what is passed over.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn parse_warned(file: &[u8]) -> Result<(Self, Problems), Problems> {
        let text = text_of(file)?;
        let mut warnings = Problems::new();
        let mut problems = Problems::new();
        let mut entries = Vec::new();
        let mut seen = SortedMap::new();
        let said = |line: &Piece<'_>| !line.text.is_empty() && !line.text.starts_with('#');
        for line in lines(&text).map(Piece::trim).filter(said) {
            if entries.len() == ADDRESSES_MAX {
                problems.push(line.problem("too many addresses", format!("at most {ADDRESSES_MAX}")));
                break;
            }
            match entry(line, &mut seen, &mut warnings) {
                Ok(entry) => entries.push(entry),
                Err(problem) => problems.push(problem),
            }
        }
        problems.into_result((Self(entries), warnings))
    }

    /// The same for a cluster that serves them by leases, which takes fewer.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn parse_for_leases(file: &[u8]) -> Result<Self, Problems> {
        let all = Self::parse(file)?;
        let count = all.0.len();
        let Some(expected) = exceeded_limit(&all.0.iter().map(|public| public.address).collect()) else {
            return Ok(all);
        };
        let text = text_of(file)?;
        let last = lines(&text).filter(|line| !line.trim().text.is_empty()).last().unwrap_or(Piece::START);
        Err(last.problem(format!("{count} addresses are too many to be served by leases"), expected).into())
    }

    /// Has an address as it was in an earlier file, if it was there.
    pub(crate) fn forget(&mut self, address: IpAddr, was: &Self) {
        self.0.retain(|entry| entry.address != address);
        self.0.extend(was.0.iter().find(|entry| entry.address == address).cloned());
    }

    /// The entries in the order of the file.
    #[must_use]
    pub fn entries(&self) -> &[PublicAddress] {
        &self.0
    }
}

fn entry(
    line: Piece<'_>,
    seen: &mut SortedMap<IpAddr, usize>,
    warnings: &mut Problems,
) -> Result<PublicAddress, Problem> {
    let mut words = line.words();
    let word = words.next().unwrap_or(line);
    let (address, bits) = address_and_bits(word)?;
    // An entry that is wrong further on still holds its address.
    if let Some(&first) = seen.get(&address) {
        let what = format!("`{address}` stands in line {first} already");
        return Err(word.problem(what, "each address once, with all its interfaces"));
    }
    seen.insert(address, line.line);
    let Some(list) = words.next().filter(|list| !list.text.starts_with('#')) else {
        return Err(word.end().problem("the interface is missing", EXPECTED_INTERFACES));
    };
    if let Some(behind) = words.next().filter(|word| !word.text.starts_with('#')) {
        let expected = "several interfaces with a comma between and no blanks";
        warnings
            .push(from_here(line, behind).quoted_problem("behind the interfaces is passed over", expected));
    }
    let mut interfaces: Vec<String> = Vec::new();
    for name in list.split(',') {
        if name.text.is_empty() {
            warnings.push(name.problem("a comma with no name beside it is passed over", EXPECTED_INTERFACES));
            continue;
        }
        let name_text = interface(name)?;
        if interfaces.iter().any(|held| held == name_text) {
            return Err(name.quoted_problem("is listed twice", "each interface once"));
        }
        interfaces.push(name_text.to_string());
    }
    if interfaces.is_empty() {
        return Err(list.problem("the interface is missing", EXPECTED_INTERFACES));
    }
    Ok(PublicAddress { address, bits, interfaces })
}

/// As a public addresses file.
impl fmt::Display for PublicAddresses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|entry| writeln!(f, "{entry}"))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn leases_take_fewer_addresses() {
        let file = |count| -> String {
            (0..count).map(|at| format!("10.{}.{}.7/8 eth0\n", at / 256, at % 256)).collect()
        };
        let by_leases = |count| PublicAddresses::parse_for_leases(file(count).as_bytes());
        assert_eq!(by_leases(5_000).map(|all| all.entries().len()), Ok(5_000));
        let told = by_leases(5_001).unwrap_err().iter().next().unwrap().to_string();
        assert_eq!(
            told,
            "5001:1: 5001 addresses are too many to be served by leases (expected at most 5000)"
        );
        assert_eq!(PublicAddresses::parse(file(5_001).as_bytes()).unwrap().entries().len(), 5_001);
    }

    fn complaints(file: &str) -> String {
        PublicAddresses::parse(file.as_bytes()).unwrap_err().render("public_addresses", file)
    }

    #[test]
    fn entries_keep_the_order_of_the_file() {
        let file = "# ours\n\n 10.0.0.11/24\teth1,eth0 \r\nfd00::10/64 br0.5\n10.0.0.10/32 eth0@if7\n";
        let found = PublicAddresses::parse(file.as_bytes()).unwrap();
        assert_eq!(found.to_string(), "10.0.0.11/24 eth1,eth0\nfd00::10/64 br0.5\n10.0.0.10/32 eth0@if7\n");
        assert_eq!(found.entries()[0].interfaces, ["eth1", "eth0"]);
        assert_eq!(found.entries()[1].bits, 64);
        assert_eq!(PublicAddresses::parse(b""), Ok(PublicAddresses::default()));
        assert_eq!(PublicAddresses::parse(b"#10.0.0.1/24"), Ok(PublicAddresses::default()));
    }

    #[test]
    fn all_that_is_wrong_is_told_in_one_go() {
        assert_eq!(
            complaints(
                "\
10.0.0.10/24 eth0
10.0.0.11/33 eth0
10.0.0.12/24
10.0.0.10/16 eth1
10.0.0.13/24 eth0,,eth1
10.0.0.14/24 a_very_long_interface
10.0.0.15/255.255.255.0 eth0
10.0.0.16/24 eth0, eth1
"
            ),
            "\
public_addresses:2:11: prefix length `33` is invalid for an IPv4 address
  2 | 10.0.0.11/33 eth0
    |           ^^
    = expected 0 to 32

public_addresses:3:13: the interface is missing
  3 | 10.0.0.12/24
    |             ^
    = expected the interfaces it may be served from: `eth0`, `eth0,eth1`

public_addresses:4:1: `10.0.0.10` stands in line 1 already
  4 | 10.0.0.10/16 eth1
    | ^^^^^^^^^^^^
    = expected each address once, with all its interfaces

public_addresses:6:14: `a_very_long_interface` is too long for an interface name
  6 | 10.0.0.14/24 a_very_long_interface
    |              ^^^^^^^^^^^^^^^^^^^^^
    = expected at most 15 characters

public_addresses:7:11: `255.255.255.0` is a netmask, not a prefix length
  7 | 10.0.0.15/255.255.255.0 eth0
    |           ^^^^^^^^^^^^^
    = expected 0 to 32
    = did you mean `24`?
"
        );
    }

    #[test]
    fn what_ctdbd_passes_over_is_a_warning() {
        for (file, warned) in [
            ("10.0.0.1/24 eth0 # one", None),
            ("10.0.0.1/24 eth0 eth1 # two", Some("1:18: `eth1 # two` behind the interfaces is passed over")),
            ("10.0.0.1/24 eth0,,", Some("1:18: a comma with no name beside it is passed over")),
        ] {
            let (read, warnings) = PublicAddresses::parse_warned(file.as_bytes()).unwrap();
            assert_eq!(read.entries()[0].interfaces, ["eth0"], "{file}");
            let first = warnings.iter().next().map(|problem| format!("{problem}"));
            assert_eq!(first.is_some(), warned.is_some(), "{warnings}");
            assert!(warned.is_none_or(|warned| first.unwrap().starts_with(warned)), "{warnings}");
        }
    }

    #[test]
    fn each_mistake_has_its_own_words() {
        for (file, first) in [
            ("10.0.0.1 eth0", "1:9: `10.0.0.1` has no prefix length"),
            ("10.0.0.1/ eth0", "1:10: the prefix length is missing"),
            ("10.0.0.1/+8 eth0", "1:10: prefix length `+8` is invalid for an IPv4 address"),
            ("fd00::1/129 eth0", "1:9: prefix length `129` is invalid for an IPv6 address"),
            ("fd00::1/999 eth0", "1:9: prefix length `999` is invalid for an IPv6 address"),
            ("10.0.0.1/24/8 eth0", "1:10: prefix length `24/8` is invalid for an IPv4 address"),
            ("10.0.0.1/255.0.255.0 eth0", "1:10: `255.0.255.0` is a netmask, not a prefix length"),
            ("host/24 eth0", "1:1: `host` is a name, not an address"),
            ("10.0.0.256/24 eth0", "1:8: `256` in `10.0.0.256` is not part of an address"),
            ("/24 eth0", "1:1: the address is missing"),
            ("0.0.0.0/24 eth0", "1:1: `0.0.0.0` is not a unicast address"),
            ("::ffff:10.0.0.1/120 eth0", "1:1: `::ffff:10.0.0.1` is an IPv4 address written as IPv6"),
            ("10.0.0.1/24 ,,", "1:13: the interface is missing"),
            ("10.0.0.1/24 # one", "1:12: the interface is missing"),
            ("10.0.0.1/24 eth0,eth0", "1:18: `eth0` is listed twice"),
            ("10.0.0.1/24 eth0:1", "1:13: `eth0:1` is not a valid interface name"),
            ("10.0.0.1/24 ..", "1:13: `..` is not a valid interface name"),
            ("10.0.0.1/24 b\u{fc}ro", "1:13: `b\u{fc}ro` is not a valid interface name"),
            ("fd00::1/64 a\n#\nfd00:0::1/64 b", "3:1: `fd00::1` stands in line 1 already"),
            ("eth0 10.0.0.1/24", "1:1: `eth0` is a name, not an address"),
        ] {
            let problems = PublicAddresses::parse(file.as_bytes()).unwrap_err();
            assert_eq!(problems.len(), 1, "{problems}");
            assert!(problems.to_string().starts_with(&format!("{first} (")), "{problems}");
        }
    }

    fn any_entry() -> impl Strategy<Value = PublicAddress> {
        let interfaces = proptest::collection::btree_set("[a-z][a-z0-9.@_-]{0,14}", 1..4);
        (any::<IpAddr>(), 0_u8..=128, interfaces).prop_map(|(address, bits, interfaces)| PublicAddress {
            address,
            bits: bits.min(if address.is_ipv4() { 32 } else { 128 }),
            interfaces: interfaces.into_iter().collect(),
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        #[test]
        fn entries_read_back_as_printed(entries in proptest::collection::vec(any_entry(), 0..6)) {
            let sent = PublicAddresses(entries);
            match PublicAddresses::parse(sent.to_string().as_bytes()) {
                Ok(read) => prop_assert_eq!(read, sent),
                Err(problems) => {
                    let ours = ["already", "unicast address", "written as IPv6"];
                    let known = |what: &str| ours.iter().any(|end| what.ends_with(end));
                    prop_assert!(problems.iter().all(|problem| known(&problem.what)), "{}", problems);
                }
            }
        }

        #[test]
        fn no_file_breaks_the_reading(file in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = PublicAddresses::parse(&file).map_err(|problems| problems.render("public_addresses", &file));
        }

        #[test]
        fn no_likely_file_breaks_the_reading(file in "((10.0.0.1|fd00::1)?/?[0-9.]{0,4}[ #]?[a-z,:. ]{0,20}\n){0,6}") {
            let _ = PublicAddresses::parse(file.as_bytes())
                .map_err(|problems| problems.render("public_addresses", &file));
        }
    }
}
