//! What several of our kits need: hosts to act on and their addresses, values of settings, words of scenarios.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::{ControlFlow, RangeInclusive};

use standin_base::bytes::{FrameBuffer, Framing};
use standin_base::machine::Machine;
use standin_base::manual;
use standin_base::text::{Piece, Problem, parse_duration};
use standin_base::time::{Duration, Instant};

use crate::kit::WrongSetting;
use crate::plan::Setup;
use crate::scenario::words::Words;
use crate::world::World;
use crate::world::fault::Target;
use crate::world::ids::{HostId, Net};

/// Refuses the setting `leases-only`, which no kit has, and tells the user how to rewrite the scenario.
///
/// # Errors
/// If the run has that setting.
pub fn refuse_leases_only(setup: &Setup) -> Result<(), WrongSetting> {
    let Some((name, _)) = setup.settings.iter().find(|(name, _)| name.eq_ignore_ascii_case("leases-only"))
    else {
        return Ok(());
    };
    Err(WrongSetting {
        name: name.clone(),
        what: "`leases-only` was removed: write `protocol cluster`, and replace the aliases".to_owned(),
        expected: manual::installed(
            "the settings, verbs and facts of that protocol; CHANGELOG.md has the replacement of each alias",
        ),
        nearest: None,
    })
}

/// Inside an `impl Checker`: its `name`, its `promise`, and `looked`, which answers the field of that name.
#[doc(hidden)]
#[macro_export]
macro_rules! __name_and_promise {
    ($name:literal, $promise:literal) => {
        fn name(&self) -> &'static str {
            $name
        }

        fn promise(&self) -> &'static str {
            $promise
        }

        fn looked(&self) -> u64 {
            self.looked
        }
    };
}
pub use __name_and_promise as name_and_promise;

/// The most floating addresses of a run.
pub const VIPS_MAX: u32 = 1_000;
/// The second interface on the public network, where there is one.
pub const SECOND_INTERFACE: &str = "eth2";

/// The stranger's number among addresses, beyond every member's.
pub const STRANGER: u32 = 50_000;

/// A host's address where the cluster's own are not given: IPv4, or IPv6 on the private network.
pub fn usual_address(net: Net, ipv6: bool, host: u32) -> IpAddr {
    let (high, low) = ((host / 200) as u8, (host % 200) as u8 + 1);
    if ipv6 {
        return Ipv6Addr::new(0xfd00, 0, 0, net as u16, 0, 0, u16::from(high), u16::from(low)).into();
    }
    // Benchmarking networks for what no nodes file should name.
    match (net, host) {
        (Net::Private, 0..STRANGER) => Ipv4Addr::new(10, 0, high, low).into(),
        (Net::Private, _) => Ipv4Addr::new(198, 19, high, low).into(),
        (Net::Public, _) => Ipv4Addr::new(198, 18, high, low).into(),
    }
}

/// A host's own address on the second public interface.
pub fn second_address(host: u32) -> IpAddr {
    Ipv4Addr::new(198, 18, 100 + (host / 200) as u8, (host % 200) as u8 + 1).into()
}

/// `10.1.0.10` and those after it, 200 for each third number.
pub fn usual_vip4(place: u16) -> IpAddr {
    Ipv4Addr::new(10, 1, (place / 200) as u8, (place % 200) as u8 + 10).into()
}

/// `fd01::10` and those after it.
pub fn usual_vip6(place: u16) -> IpAddr {
    Ipv6Addr::new(0xfd01, 0, 0, 0, 0, 0, 0, place + 0x10).into()
}

/// A cluster with these settings and no planted bug.
pub fn setup(seed: u64, nodes: u32, settings: &[(&str, &str)]) -> Setup {
    let settings = settings.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    Setup { seed, nodes, settings, plant: None }
}

/// Lets time pass; the news are dropped.
pub fn pass<M: Machine>(world: &mut World<M>, span: Duration) {
    let until = world.now() + span;
    while world.advance(until) {
        world.news.clear();
    }
}

/// The hosts that a target means.
pub fn hosts<M: Machine>(world: &World<M>, who: Target) -> Vec<HostId> {
    match who {
        Target::One(host) => vec![host],
        Target::All => world.members().collect(),
    }
}

/// Whether a program can be run on the host, and finds its daemon.
pub fn able<M: Machine>(world: &World<M>, host: HostId) -> bool {
    world.host(host).runs() && world.host(host).awake()
}

/// A host's daemon, and what its clock shows.
pub fn daemon<M: Machine>(world: &World<M>, host: HostId) -> Option<(&M, Instant)> {
    world.host(host).machine().zip(world.host(host).machine_time(world.now()))
}

/// The packets in a piece of a stream, each in the words of `packet`; nothing if the bytes are no packets.
pub fn packets_in_words<F: Framing>(bytes: &[u8], packet: fn(&[u8]) -> String) -> Option<String> {
    let mut packets = Vec::new();
    let read = FrameBuffer::<F>::new().feed(bytes, |frame| {
        packets.push(packet(frame));
        ControlFlow::<()>::Continue(())
    });
    (read.is_ok() && !packets.is_empty()).then(|| packets.join("; "))
}

/// `n0 and n2`, or `no host`.
pub fn hosts_in_sentence(hosts: &[HostId]) -> String {
    match hosts {
        [] => "no host".to_owned(),
        _ => hosts.iter().map(HostId::to_string).collect::<Vec<_>>().join(" and "),
    }
}

/// Takes `10.1.0.10` or `fd01::10`.
pub fn ip_address(words: &mut Words<'_, '_>) -> Result<IpAddr, Problem> {
    const EXPECTED: &str = "a public address: `10.1.0.10`";
    let word = words.take(EXPECTED)?;
    let wrong = || word.problem(format!("{} is not an IP address", word.quoted()), EXPECTED);
    word.text.parse().map_err(|_| wrong())
}

/// Takes all words that are left.
pub fn take_rest<'t>(words: &mut Words<'_, 't>) -> Vec<Piece<'t>> {
    std::iter::from_fn(|| words.take("a word").ok()).collect()
}

/// What `read` takes, unless the line ends here.
pub fn optional<'s, 't, T>(
    words: &mut Words<'s, 't>,
    read: impl FnOnce(&mut Words<'s, 't>) -> Result<T, Problem>,
) -> Result<Option<T>, Problem> {
    words.peek().map(|_| read(words)).transpose()
}

/// A setting's value that is one of two words: whether it is `yes`.
pub fn choice(value: &str, no: &str, yes: &str) -> Option<bool> {
    (value == yes || value == no).then_some(value == yes)
}

/// The spellings of a Boolean.
pub const SWITCH: [(bool, &str); 6] =
    [(true, "true"), (false, "false"), (true, "on"), (false, "off"), (true, "1"), (false, "0")];

/// A Boolean in any of its spellings.
pub fn switch(value: &str) -> Option<bool> {
    SWITCH.into_iter().find(|(_, word)| *word == value).map(|(is_on, _)| is_on)
}

/// A time of this range, such as `1500ms`. A bare number counts in `unit`.
pub fn time(value: &str, unit: Duration, range: RangeInclusive<Duration>) -> Option<Duration> {
    let counted = value.parse::<u32>().ok().map(|count| unit.times(count.into()));
    counted.or_else(|| parse_duration(value).ok()).filter(|time| range.contains(time))
}

/// The same for a time that must be a whole number of `unit`s. Returns that number.
pub fn whole_time(value: &str, unit: Duration, range: RangeInclusive<u32>) -> Option<u32> {
    let time = time(value, unit, unit.times((*range.start()).into())..=unit.times((*range.end()).into()))?;
    time.0.is_multiple_of(unit.0).then_some((time.0 / unit.0) as u32)
}

/// A setting's value that is a number of this range.
pub fn number(value: &str, range: RangeInclusive<u32>) -> Option<u32> {
    value.parse().ok().filter(|number| range.contains(number))
}

/// The number of a host: `n1` or `1`.
pub fn host_number(word: &str, most: u32) -> Option<u32> {
    number(word.strip_prefix('n').unwrap_or(word), 0..=most)
}

/// Hosts with commas, spaces or `+` between them, or `none`.
pub fn host_numbers(value: &str, most: u32) -> Option<Vec<u32>> {
    if value == "none" {
        return Some(Vec::new());
    }
    let items = value.split([',', '+']);
    if items.clone().any(|item| item.trim().is_empty()) {
        return None;
    }
    items.flat_map(str::split_whitespace).map(|word| host_number(word, most)).collect()
}

/// For [`Kit::actual`](crate::kit::Kit::actual): items with commas between them, or `none`.
pub fn comma_list(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    if items.is_empty() { "none".to_owned() } else { items.join(", ") }
}

/// The actual value of the fact `noticed`.
pub fn logged_since_step(host: HostId, kinds: &[&str], seen: &dyn Fn(HostId, &str) -> bool) -> String {
    format!(
        "since the last step {host} has logged {}",
        comma_list(kinds.iter().filter(|kind| seen(host, kind)))
    )
}
