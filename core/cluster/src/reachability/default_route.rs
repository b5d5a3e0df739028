//! Notices that a host has lost the default route that it had on a link.
//!
//! The kernel deletes routes together with their link or address, and does not restore them. So each such change is followed by a
//! probe of the gateway, and so is a start or a reload, which shows whether to expect that route.

use standin_base::time::Instant;

use crate::api::beacon_types::{GatewayProbe, LinkRoutes};

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub(crate) struct DefaultRoute {
    /// When the configuration was loaded.
    loaded: Instant,
    /// A probe has found the route since then, or it was already lost then.
    is_expected: bool,
    /// The host has had its own address and no default gateway, before it held anything.
    was_absent: bool,
    /// When the last probe was sent that found nothing missing, unless the link has changed since.
    checked: Option<Instant>,
    /// Whether the host has a default route of IPv6; none until it has had one.
    has_ipv6_route: Option<bool>,
}

/// What the host had when it was probed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Found {
    pub(crate) has_default_gateway: bool,
    pub(crate) has_own_address: bool,
    /// The hooks or units of a floating address may have added a route.
    pub(crate) may_be_by_commands: bool,
}

impl DefaultRoute {
    /// Follows when the configuration was `loaded`, and when an own address of the link last `changed`.
    /// A reload does not forget a loss: failback would then bring addresses to a host that cannot serve them.
    pub(crate) fn follow(&mut self, loaded: Instant, changed: Option<Instant>) {
        if self.loaded != loaded {
            self.loaded = loaded;
            self.is_expected = self.may_be_lost();
            self.doubt();
        } else if changed > self.checked {
            self.doubt();
        }
    }

    pub(crate) const fn doubt(&mut self) {
        self.checked = None;
    }

    pub(crate) const fn listed(&mut self, routes: &LinkRoutes) {
        if routes.has_ipv6_default_route || self.has_ipv6_route.is_some() {
            self.has_ipv6_route = Some(routes.has_ipv6_default_route);
        }
    }

    /// Whether a listing has a default gateway that the last probe has not found.
    pub(crate) fn is_news(&self, routes: &LinkRoutes) -> bool {
        !self.is_expected && !self.needs_probe() && !routes.default_gateways.is_empty()
    }

    pub(crate) fn has_lost_ipv6_route(&self) -> bool {
        self.has_ipv6_route == Some(false)
    }

    pub(crate) const fn probed(&mut self, asked: Instant, result: GatewayProbe, found: Found) {
        if found.has_default_gateway {
            // A route that has come with a floating address goes with it.
            let is_holders = self.was_absent && found.may_be_by_commands;
            self.is_expected |= !is_holders;
            self.was_absent = is_holders;
        } else if found.has_own_address && !found.may_be_by_commands {
            self.note_absence();
        }
        if !self.is_expected || !matches!(result, GatewayProbe::NoDefaultRoute) {
            self.checked = Some(asked);
        }
    }

    /// The host has its own address and no default gateway, and no hook or unit has run.
    pub(crate) const fn note_absence(&mut self) {
        self.was_absent = !self.is_expected;
    }

    pub(crate) const fn is_expected(&self) -> bool {
        self.is_expected
    }

    pub(crate) const fn needs_probe(&self) -> bool {
        self.checked.is_none()
    }

    pub(crate) const fn may_be_lost(&self) -> bool {
        self.is_expected && self.needs_probe()
    }
}
