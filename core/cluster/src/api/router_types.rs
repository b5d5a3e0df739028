//! What the option `watch-router` asks of a host, and what the status shows of it.

use alloc::string::String;
use core::fmt;
use core::net::IpAddr;

/// An address whose way to other networks is to be tested.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct RouteQuery {
    /// The floating address.
    pub address: IpAddr,
    /// The interface that it is on.
    pub interface: String,
    /// Whether to send a ping that ends at the first router.
    pub pings: bool,
    /// Whether to ping from the host's own address too. If neither is answered, the finding is that of the lookup alone.
    #[cfg_attr(feature = "serde", serde(default))]
    pub compares: bool,
}

/// The answer to a [`RouteQuery`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum RouteFinding {
    /// The kernel could not be asked.
    #[default]
    Unknown,
    /// There is no route from the address to other networks.
    NoRoute,
    /// There is one, and no ping was sent, or its silence proves nothing.
    Route,
    /// The same, but the route leaves by another link than the address's.
    RouteElsewhere,
    /// The router has answered the ping. A point-to-point link has no router's address.
    Answered(Option<IpAddr>),
    /// It has not.
    Silent(Option<IpAddr>),
    /// The same, and the route leaves by another link than the address's.
    SilentElsewhere(Option<IpAddr>),
}

/// What the holder of an address knows of the way to clients in other networks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct RouterStatus {
    /// The result.
    pub state: RouterState,
    /// The router that was asked, if any.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub router: Option<IpAddr>,
    /// For how long the route or the answers have been missing, if they are.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub seconds: Option<u32>,
}

/// The result of watching an address's route and router.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
pub enum RouterState {
    /// The router has answered the last ping.
    Answers,
    /// There is a route, and its loss would be reported. The router has never answered, or is not asked.
    RouteWatched,
    /// The same, although the router should be asked: the ping could not be sent.
    NotSent,
    /// The same, because other addresses use all of the host's pings.
    TooMany,
    /// The route or the answers are missing, but not yet for long enough to be a risk.
    Missing,
    /// The risk of that name.
    NoRoute,
    /// The risk of that name.
    RouterSilent,
    /// Not watched: the option is unset, and the holder has had no lasting route.
    NeverRouted,
    /// Not watched yet: the option is unset, and the route is new.
    NewRoute,
    /// Not watched: the option is unset, and the route leaves by another link.
    OtherInterface,
    /// Not watched: the option is false.
    Off,
    /// Not watched: no router forwards it.
    LinkLocal,
    /// Not watched: the lookup has failed.
    Unknown,
}

impl fmt::Display for RouterState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Answers => "router answers",
            Self::RouteWatched => "route watched; router has not answered yet, or is not asked",
            Self::NotSent => "route watched; router not asked, because the ping cannot be sent",
            Self::TooMany => {
                "route watched; router not asked, because only 20 addresses of a host send pings"
            }
            Self::Missing => "route or answer missing; that is a risk after 30 s",
            Self::NoRoute => "no route to other networks",
            Self::RouterSilent => "router does not answer",
            Self::NeverRouted => "not watched: no route to other networks",
            Self::NewRoute => "not watched until the route has lasted 30 s",
            Self::OtherInterface => "not watched: the route leaves by another interface",
            Self::Off => "not watched: `watch-router = false`",
            Self::LinkLocal => "not watched: the address is link-local",
            Self::Unknown => "not watched: the route cannot be looked up",
        })
    }
}
