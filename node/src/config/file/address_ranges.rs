//! A value of the option `address`: `192.0.2.10/24`, or a range such as `192.0.2.10-192.0.2.50/24`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use standin_base::address_syntax::address_and_bits;

use super::option_values::{one_line, word};
use crate::config::toml_value::{InvalidValue, Value};
use crate::config::words::quoted;

/// The most addresses in a cluster, and so in a range.
pub(super) const ADDRESSES_MAX: usize = 5_000;

/// Consecutive host addresses with one prefix length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AddressRange {
    first: IpAddr,
    /// From 1 to [`ADDRESSES_MAX`].
    pub(super) count: usize,
    pub(super) bits: u8,
}

impl AddressRange {
    pub(super) fn of(value: &Value<'_>) -> Result<Self, InvalidValue> {
        let text = value.text()?;
        one_line(value, &without_blanks(text))?;
        Self::parse(text)
    }

    /// Blanks are ignored, and the prefix length may be written as a netmask.
    pub(super) fn parse(text: &str) -> Result<Self, InvalidValue> {
        let text = &without_blanks(text);
        let wrong = |what: &str| InvalidValue::says(format!("{} {what}", quoted(text)));
        // A host name may have hyphens too.
        let is_numeric =
            |first: &str| first.contains(':') || !first.contains(|letter: char| letter.is_alphabetic());
        let Some((first, rest)) = text.split_once('-').filter(|(first, _)| is_numeric(first)) else {
            let (first, bits) = host_address(text)?;
            return Ok(Self { first, count: 1, bits });
        };
        let Some((last, prefix)) = rest.split_once('/').filter(|_| !first.contains('/')) else {
            let Some((first, prefix)) = first.split_once('/') else {
                return Err(wrong("has no prefix length"));
            };
            let last = rest.split('/').next().unwrap_or_default();
            return Err(wrong("must have its prefix length at the end only")
                .meant(format!("\"{first}-{last}/{prefix}\"")));
        };
        if let Some(end) = first.rfind(['.', ':']).filter(|_| !last.contains(['.', ':']))
            && let Ok(whole) = format!("{}{last}", &first[..=end]).parse::<IpAddr>()
            && !last.is_empty()
        {
            return Err(
                wrong("does not end with a whole address").meant(format!("\"{first}-{whole}/{prefix}\""))
            );
        }
        if let (Ok(first), Ok(last)) = (first.parse::<IpAddr>(), last.parse::<IpAddr>())
            && first.is_ipv4() != last.is_ipv4()
        {
            return Err(wrong("mixes IPv4 and IPv6"));
        }
        let (first, bits) = host_address(&format!("{first}/{prefix}"))?;
        let (last, _) = host_address(&format!("{last}/{prefix}"))?;
        let Some(steps) = number(last).checked_sub(number(first)) else {
            return Err(wrong("is reversed: its first address is higher than its last")
                .meant(format!("\"{last}-{first}/{prefix}\"")));
        };
        // With /32 and /128 each address is a network of its own.
        let host_bits = if first.is_ipv4() { 32 } else { 128 } - bits;
        if host_bits > 0 && (number(first) ^ number(last)) >> host_bits != 0 {
            let network = address(first, number(first) >> host_bits << host_bits);
            return Err(wrong(&format!("leaves its network: {last} is not in {network}/{bits}")));
        }
        if steps >= ADDRESSES_MAX as u128 {
            let what = format!(
                "is too large: it has {} addresses, and a cluster at most {ADDRESSES_MAX}",
                steps + 1
            );
            return Err(wrong(&what));
        }
        Ok(Self { first, count: steps as usize + 1, bits })
    }

    /// In ascending order.
    pub(super) fn addresses(self) -> impl Iterator<Item = IpAddr> {
        (0..self.count as u128).map(move |step| address(self.first, number(self.first) + step))
    }
}

fn without_blanks(text: &str) -> String {
    text.split_whitespace().collect()
}

/// One address that a host may have, with its prefix length.
fn host_address(text: &str) -> Result<(IpAddr, u8), InvalidValue> {
    let wrong = |what: &str| Err(InvalidValue::says(format!("{} {what}", quoted(text))));
    let (address, bits) = text.split_once('/').unwrap_or((text, ""));
    let bits = match bits.parse::<Ipv4Addr>() {
        Ok(mask) if mask.to_bits().leading_ones() == mask.to_bits().count_ones() => {
            mask.to_bits().count_ones().to_string()
        }
        Ok(mask) => return Err(InvalidValue::says(format!("{mask} is not a valid netmask"))),
        Err(_) => bits.to_owned(),
    };
    if !text.contains('/') && address.parse::<IpAddr>().is_ok() {
        return wrong("has no prefix length");
    }
    let (address, bits) = word(&format!("{address}/{bits}"), address_and_bits)?;
    if address.is_loopback() {
        return wrong("is a loopback address");
    }
    if bits == 0 {
        return wrong("has a prefix length of 0");
    }
    if let IpAddr::V4(address) = address
        && bits < 31
    {
        match address.to_bits() & (u32::MAX >> bits) {
            0 => return wrong("is the network address, not a host address"),
            host if host == u32::MAX >> bits => return wrong("is the broadcast address, not a host address"),
            _ => {}
        }
    }
    Ok((address, bits))
}

fn number(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// The address with this number in the family of another.
fn address(family: IpAddr, number: u128) -> IpAddr {
    match family {
        IpAddr::V4(_) => Ipv4Addr::from_bits(number as u32).into(),
        IpAddr::V6(_) => Ipv6Addr::from_bits(number).into(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::super::parse;
    use super::*;

    fn section(address: &str, options: &str) -> String {
        format!("[[address]]\naddress = {address}\ninterface = 'eth0'\n{options}\n")
    }

    #[test]
    fn a_range_or_a_list_is_a_section_for_each_address() {
        let options = "group = 'web'\nlabel = 'eth0:web'\nprefer = '10.0.0.1'\npriority = { '10.0.0.1' = 9 }\n\
                       routes = 'default via 192.0.2.1 table 100'\nrules = 'from 192.0.2.0/24 table 100'";
        let read = |sections: String| {
            let mut file = parse(&format!("nodes = '10.0.0.1'\n{sections}")).unwrap();
            file.addresses.iter_mut().for_each(|one| one.line = 0);
            file
        };
        let each = [9, 10, 11, 20].map(|last| section(&format!("'192.0.2.{last}/24'"), options));
        let list = "['192.0.2.9 - 192.0.2.11/255.255.255.0', '192.0.2.20-192.0.2.20/24']";
        assert_eq!(read(section(list, options)), read(each.concat()));
        let each = ["'fd00::ffff/64'", "'fd00::1:0/64'", "'192.0.2.255/32'", "'192.0.3.0/32'"];
        let list = "['fd00::ffff-fd00::1:0/64', '192.0.2.255-192.0.3.0/32']";
        assert_eq!(read(section(list, "")), read(each.map(|one| section(one, "")).concat()));
        assert_eq!(read(section("'10.1.0.1-10.1.19.136/16'", "")).addresses.len(), ADDRESSES_MAX);
    }

    #[test]
    fn a_bad_range_is_refused_once_with_its_line_and_cause() {
        let long = format!("routes = '{}default via 10.1.255.1'", " ".repeat(5_000));
        for (address, options, line, cause) in [
            ("'192.0.2.50-192.0.2.40/24'", "", 7, "did you mean `\"192.0.2.40-192.0.2.50/24\"`"),
            ("'10.1.0.1-10.255.0.1/8'", "", 7, "it has 16646145 addresses, and a cluster at most 5000"),
            ("'fd00::1-fd00::ffff:ffff:ffff:ffff/64'", "", 7, "is too large"),
            ("'::2-feff::1/128'", "", 7, "is too large"),
            ("'10.1.0.1-10.1.19.136/16'", "", 7, "makes 5003 addresses in all"),
            ("'192.0.2.40-fd00::1/24'", "", 7, "mixes IPv4 and IPv6"),
            ("'fd00::1-192.0.2.40/64'", "", 7, "mixes IPv4 and IPv6"),
            ("'192.0.2.250-192.0.3.5/24'", "", 7, "192.0.3.5 is not in 192.0.2.0/24"),
            ("'192.0.2.0-192.0.2.5/24'", "", 7, "is the network address"),
            ("'192.0.2.250-192.0.2.255/24'", "", 7, "is the broadcast address"),
            ("'192.0.2.40-192.0.2.50'", "", 7, "has no prefix length"),
            ("'192.0.2.40-50/24'", "", 7, "did you mean `\"192.0.2.40-192.0.2.50/24\"`"),
            ("'192.0.2.40/24-192.0.2.50/24'", "", 7, "did you mean `\"192.0.2.40-192.0.2.50/24\"`"),
            ("'192.0.2.40-/24'", "", 7, "the address is missing"),
            ("'my-host/24'", "", 7, "is a name, not an address"),
            (
                "'192.0.2.5-192.0.2.30/24'",
                "",
                7,
                "192.0.2.10 of this range already has a section; see line 3",
            ),
            ("['192.0.2.20-192.0.2.30/24',\n'192.0.2.25/24']", "", 8, "already has a section; see line 7"),
            ("'10.0.0.1-10.0.0.9/24'", "", 7, "10.0.0.5 is a node's own address; see line 1"),
            ("[]", "", 7, "the list `address` is empty"),
            ("'192.0.2.40-192.0.2.50/24'", "group = ''", 9, "is not a valid name"),
            ("['192.0.2.40/24', 'fd00::1-fd00::9/64']", "label = 'eth0:a'", 9, "cannot have a label"),
            ("'10.1.0.1-10.1.19.0/16'", &long, 6, "too long for 4864 addresses"),
        ] {
            let first = section("'192.0.2.10-192.0.2.12/24'", "");
            let problems =
                parse(&format!("nodes = '10.0.0.5'\n{first}{}", section(address, options))).unwrap_err();
            let message = problems.to_string();
            assert!(
                problems.len() == 1 && message.starts_with(&format!("{line}:")) && message.contains(cause),
                "{address}: {message}"
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(66), ..ProptestConfig::default() })]

        #[test]
        fn a_range_is_accepted_if_it_is_ordered_small_and_within_its_network(
            is_ipv4 in any::<bool>(),
            offset in 100_u128..70_000,
            steps in prop_oneof![-3_i128..300, 4_995_i128..5_005],
            host_bits in 0_u8..20,
        ) {
            let (base, width): (IpAddr, u8) = if is_ipv4 { ([10, 0, 0, 0].into(), 32) } else { ("fd00::".parse().unwrap(), 128) };
            let (low, size) = (number(base) + offset, 1_u128 << host_bits);
            let high = low.wrapping_add_signed(steps);
            let (first, last) = (address(base, low), address(base, high));
            let is_reserved = |one: u128| is_ipv4 && size > 2 && [0, size - 1].contains(&(one % size));
            let is_valid = (0..5_000).contains(&steps)
                && (size == 1 || low / size == high / size)
                && !(low..=high).any(is_reserved);
            let range = AddressRange::parse(&format!("{first}-{last}/{}", width - host_bits));
            prop_assert_eq!(range.is_ok(), is_valid, "{}-{}: {:?}", first, last, range);
            if let Ok(range) = range {
                prop_assert!(range.addresses().map(number).eq(low..=high));
                prop_assert_eq!(range.addresses().last(), Some(last));
            }
        }

        #[test]
        fn any_text_is_a_range_of_host_addresses_or_refused(
            pieces in prop::collection::vec(prop::sample::select(&[
                "192.0.2.1", "192.0.2.9", "255.255.255.255", "::", "::2", "::ffff:1.2.3.4", "fd00::1", "ffff::",
                "-", "-", "/", "/0", "/24", "/32", "/128", ".", ":", "9", " ", "é", "\0",
            ][..]), 0..6),
        ) {
            if let Ok(range) = AddressRange::parse(&pieces.concat()) {
                prop_assert!((1..=ADDRESSES_MAX).contains(&range.count));
                for one in range.addresses() {
                    prop_assert_eq!(host_address(&format!("{one}/{}", range.bits)), Ok((one, range.bits)));
                }
            }
        }
    }
}
