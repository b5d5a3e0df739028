//! For `standin check --router` and `watch-router`: finds out whether the first router reaches this host's floating addresses.
//!
//! A ping with a hop limit of 1 is routed like a reply to a distant client, and ends at the first router. That router's
//! error message returns like a client's request. `paths` finds the routes, `pings` sends and receives, and `rounds`
//! decides what to send and what follows from the answers. `watch` does the same once for the daemon.

mod paths;
mod pings;
mod rounds;
mod routes;
mod watch;

use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;

use self::paths::Host;
pub(crate) use self::paths::{Delivery, Path};
use self::pings::Pinger;
pub(crate) use self::watch::watch;

/// At most so many addresses send pings. Each takes an entry in the router's neighbour cache, of which Linux has 1,024.
pub(crate) const ADDRESSES_MAX: usize = 200;

/// The result for one floating address.
#[derive(Debug)]
pub(crate) struct Finding {
    pub(crate) address: IpAddr,
    /// The documentation address that stands for a distant client.
    pub(crate) destination: IpAddr,
    /// None if there is no route, or none was looked up.
    pub(crate) path: Option<Path>,
    pub(crate) verdict: Verdict,
}

/// What follows for an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verdict {
    /// The router's answer has arrived.
    Answered,
    /// It is beyond [`ADDRESSES_MAX`].
    TooMany,
    /// No router forwards a link-local address.
    LinkLocal,
    CannotTell(Doubt),
    /// This host has no route from the address to other networks.
    NoRoute,
    /// The router answers the host's own address, but not this one.
    Unanswered,
}

/// Why the pings prove nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Doubt {
    /// The router answers no address.
    SilentRouter,
    /// It does not answer this one, and the host has no address of its own to compare with.
    NoOwnAddress,
    /// A rate limit would explain the silence.
    RateLimit,
    /// This host did not let the ping out.
    NotSent,
    /// The answer was addressed to another address, so this host has changed the ping's source.
    Translated,
    /// The router that answers is on another interface than the address, and may not be that of the clients.
    OtherInterface,
    /// The address has left this host.
    Moved,
    /// There is a route to other networks, but none to the documentation ranges, which alone may be pinged.
    NullRouted,
}

/// Tests the `held` addresses, and returns a finding for each. All `floating` ones are unfit as the host's own.
/// Blocks for less than 20 seconds.
///
/// # Errors
/// If the kernel refuses a socket or a listing, as it does without `CAP_NET_RAW`.
pub(crate) fn run(held: &[IpAddr], floating: &BTreeSet<IpAddr>) -> io::Result<Vec<Finding>> {
    let mut host = Host::read(floating)?;
    let mut pinger = Pinger::open(held, host.addresses())?;
    let mut findings = held.iter().map(|address| host.look_up(*address)).collect::<io::Result<Vec<_>>>()?;
    rounds::run(&mut pinger, &mut findings)?;
    Ok(findings)
}
