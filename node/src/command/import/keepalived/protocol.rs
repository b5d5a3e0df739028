//! How an instance speaks VRRP, once keepalived has applied its defaults and its strict mode.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use standin_core::time::Duration;

use super::super::notes::{Notes, Place, quoted};
use super::blocks::Statement;
use super::host::Instance;
use super::values::{leading_number, number, seconds};

/// These have no counterpart in Standin, but decide what keepalived makes of other lines.
pub(super) const KEYWORDS: [&str; 7] = [
    "accept",
    "authentication",
    "mcast_dst_ip",
    "version",
    "vrrp_mcast_group4",
    "vrrp_mcast_group6",
    "vrrp_version",
];

const SECOND: Duration = Duration::from_secs(1);
/// How many adverts a backup misses before it takes over, by the RFC.
const ADVERTS: i64 = 3;
/// keepalived cuts a password after so many bytes.
const PASSWORD_MAX: usize = 8;
const GROUP_V4: IpAddr = IpAddr::V4(Ipv4Addr::new(224, 0, 0, 18));
const GROUP_V6: IpAddr = IpAddr::V6(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0x12));

/// The settings that keepalived really uses for an instance.
#[derive(Debug, Default)]
pub(in super::super) struct Protocol {
    /// The line that turns strict mode on.
    pub(super) strict: Option<Place>,
    pub(super) version: Version,
    pub(super) router_id: Option<u8>,
    /// Where adverts are sent; none for unicast.
    multicast_group: Option<IpAddr>,
    authentication: Option<Authentication>,
    interval: Duration,
    /// How long a backup waits before it replaces a master that is silent or has a lower priority.
    pub(in super::super) master_down: Duration,
    /// The line that sets that time, if any.
    pub(in super::super) advert_place: Option<Place>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Version {
    #[default]
    Two,
    Three,
}

#[derive(Debug, PartialEq, Eq)]
struct Authentication {
    /// `auth_type AH`, not `PASS`.
    is_ah: bool,
    password: Vec<u8>,
}

impl Protocol {
    /// Reads the settings of an instance whose addresses and peers are known. `globals` has the lines of all `global_defs`.
    pub(super) fn read(
        block: &Statement,
        globals: &Statement,
        instance: &Instance,
        notes: &mut Notes,
    ) -> Self {
        let strict = strict_mode(block, globals, notes);
        let own_version = block.all("version").find_map(version);
        let version = if instance.is_ipv4() {
            own_version.or(globals.all("vrrp_version").filter_map(version).last()).unwrap_or_default()
        } else if strict.is_some() {
            Version::Three
        } else {
            own_version.unwrap_or(Version::Three)
        };
        let can_authenticate = strict.is_none() && version == Version::Two && instance.is_ipv4();

        let interval = interval(block, version, notes);
        let adverts_line = block.last("down_timer_adverts").or(globals.last("vrrp_down_timer_adverts"));
        let mut adverts = adverts_line.map_or(ADVERTS, |line| number(line, 1..=100, ADVERTS, notes));
        if let Some(line) = adverts_line
            && strict.is_some()
            && adverts != ADVERTS
        {
            notes.mistake(line.place, format!("keepalived ignores `{}` in strict mode", line.keyword()));
            adverts = ADVERTS;
        }

        let router_ids = block.all("virtual_router_id").filter_map(|line| line.first().parse::<u8>().ok());
        Self {
            strict,
            version,
            router_id: router_ids.filter(|id| *id > 0).last(),
            multicast_group: instance.peers.is_empty().then(|| multicast_group(block, globals, instance)),
            authentication: if can_authenticate { authentication(block) } else { None },
            interval,
            master_down: Duration::from_micros(interval.as_micros() * adverts as u64),
            advert_place: block.last("advert_int").or(adverts_line).map(|line| line.place),
        }
    }

    /// Whether `auth_type AH` is in effect.
    pub(super) fn uses_ah(&self) -> bool {
        self.authentication.as_ref().is_some_and(|authentication| authentication.is_ah)
    }

    /// A setting for which two hosts discard each other's adverts, or never get them.
    pub(in super::super) fn disagreement(&self, other: &Self) -> Option<&'static str> {
        if self.router_id != other.router_id {
            Some("the `virtual_router_id`")
        } else if self.multicast_group.is_some() != other.multicast_group.is_some() {
            Some("the use of `unicast_peer`")
        } else if self.multicast_group != other.multicast_group {
            Some("the multicast group")
        } else if self.version != other.version {
            Some("the VRRP version")
        } else if self.authentication != other.authentication {
            Some("the `authentication`, which strict mode turns off,")
        } else if self.version == Version::Two && self.interval != other.interval {
            Some("`advert_int`")
        } else {
            None
        }
    }
}

/// An instance's `strict_mode` overrides `vrrp_strict`, which takes no value and may come later in the file.
fn strict_mode(block: &Statement, globals: &Statement, notes: &mut Notes) -> Option<Place> {
    let mut strict = globals.last("vrrp_strict").map(|line| line.place);
    for line in block.all("strict_mode") {
        match line.first() {
            "" | "on" | "true" | "yes" => strict = Some(line.place),
            "off" | "false" | "no" => strict = None,
            other => {
                let what = format!(
                    "`strict_mode` takes `on` or `off`, not {}: keepalived ignores it",
                    quoted(other)
                );
                notes.mistake(line.place, what);
            }
        }
    }
    strict
}

fn version(line: &Statement) -> Option<Version> {
    match leading_number(line.first()) {
        2 => Some(Version::Two),
        3 => Some(Version::Three),
        _ => None,
    }
}

/// `advert_int`, as far as the version's adverts can carry it.
fn interval(block: &Statement, version: Version, notes: &mut Notes) -> Duration {
    let accepted = Duration::from_millis(10)..=Duration::from_secs(255);
    let mut interval = SECOND;

    for line in block.all("advert_int") {
        let Some(time) = seconds(line.first()).filter(|time| accepted.contains(time)) else {
            let what = format!(
                "`advert_int` takes seconds from 0.01 to 255, not {}: keepalived ignores it",
                quoted(line.first())
            );
            notes.mistake(line.place, what);
            continue;
        };

        interval = match version {
            Version::Two => Duration::from_secs(((time.as_micros() + 500_000) / 1_000_000).max(1)),
            Version::Three => time.min(Duration::from_millis(40_950)),
        };
        if interval != time {
            let limit = match version {
                Version::Two => "whole seconds in VRRP version 2",
                Version::Three => "at most 40.95 s in VRRP version 3",
            };
            let used = interval.as_micros() as f64 / 1e6;
            notes.mistake(line.place, format!("`advert_int` takes {limit}: keepalived uses {used}"));
        }
    }
    interval
}

fn multicast_group(block: &Statement, globals: &Statement, instance: &Instance) -> IpAddr {
    let (keyword, default) =
        if instance.is_ipv4() { ("vrrp_mcast_group4", GROUP_V4) } else { ("vrrp_mcast_group6", GROUP_V6) };
    let line = block.last("mcast_dst_ip").or(globals.last(keyword));

    line.and_then(|line| line.first().parse().ok()).unwrap_or(default)
}

/// None without a valid type or without a password.
fn authentication(block: &Statement) -> Option<Authentication> {
    let values =
        |keyword| block.all("authentication").flat_map(move |it| it.all(keyword)).map(Statement::first);
    let kind = values("auth_type").filter(|kind| ["AH", "PASS"].contains(kind)).last()?;
    let password = values("auth_pass").last().filter(|password| !password.is_empty())?;

    Some(Authentication { is_ah: kind == "AH", password: password.bytes().take(PASSWORD_MAX).collect() })
}
