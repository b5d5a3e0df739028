//! Which routers have answered for which addresses. With the option unset, only that gives their silence a meaning.

use alloc::collections::BTreeMap;
use core::net::IpAddr;

use super::reports::{self, Report};
use crate::api::router_types::RouterState;

/// The answers since the configuration was loaded, also for addresses that this node does not hold.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Answers {
    here: BTreeMap<IpAddr, Expected>,
    /// The router that has last answered another holder.
    elsewhere: BTreeMap<IpAddr, IpAddr>,
}

/// Who should answer an address on this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Expected {
    /// Only this router, since a hook may still be changing the routes.
    From(Option<IpAddr>),
    /// Answers have lasted. A change of route that ends them is a fault too.
    FromAny,
}

impl Answers {
    /// A router has answered this host.
    pub(super) fn record(&mut self, address: IpAddr, router: Option<IpAddr>, has_lasted: bool) {
        let has_lasted = has_lasted || self.have_lasted(address);
        self.here.insert(address, if has_lasted { Expected::FromAny } else { Expected::From(router) });
    }

    /// Takes in the findings of another node, for the addresses that are `known` here.
    pub(super) fn learn(&mut self, encoded: &[u8], known: impl Fn(IpAddr) -> bool) {
        for (address, report) in reports::decode(encoded).unwrap_or_default() {
            // The ends of two point-to-point links are not the same router.
            let (Some(address), Some(Report { state, router: Some(router), .. })) = (address, report) else {
                continue;
            };
            if state == RouterState::Answers && known(address) {
                self.elsewhere.insert(address, router);
            } else if matches!(
                state,
                RouterState::RouteWatched | RouterState::NewRoute | RouterState::OtherInterface
            ) {
                // That holder expects no answer, perhaps because an operator has accepted the silence.
                self.elsewhere.remove(&address);
            }
        }
    }

    /// Forgets the answers for all addresses but those to `keep`.
    pub(super) fn retain(&mut self, keep: impl Fn(IpAddr) -> bool) {
        self.here.retain(|address, _| keep(*address));
        self.elsewhere.retain(|address, _| keep(*address));
    }

    /// Whether a router has answered only another holder. It may ignore this host altogether, and still forward.
    pub(super) fn are_hearsay(&self, address: IpAddr) -> bool {
        self.elsewhere.get(&address).is_some_and(|router| !self.are_expected(address, Some(*router)))
    }

    /// A router answers this host's own address. If it has answered another holder, it should answer here too.
    pub(super) fn confirm(&mut self, address: IpAddr, router: Option<IpAddr>) {
        if self.elsewhere.get(&address).is_some_and(|other| Some(*other) == router) {
            self.record(address, router, false);
        }
    }

    pub(super) fn are_expected(&self, address: IpAddr, router: Option<IpAddr>) -> bool {
        self.have_lasted(address) || self.here.get(&address) == Some(&Expected::From(router))
    }

    pub(super) fn have_lasted(&self, address: IpAddr) -> bool {
        self.here.get(&address) == Some(&Expected::FromAny)
    }
}
