//! Addresses that go by leases: what the kernel has is noted here, and changes nothing.

use alloc::string::String;
use core::net::IpAddr;

use standin_base::host::Placed;

use super::super::context::Cx;
use super::super::types::Pnn;
use super::Addresses;

/// What is new about an address that is here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in super::super) enum Arrived {
    /// Nothing.
    Known,
    /// The address was not here before.
    New,
    /// The address was on this interface.
    From(String),
}

impl Addresses {
    /// Where an address is to be on this host: where it is while that has a link, else on the best interface.
    pub(in super::super) fn place_wanted(&self, address: IpAddr) -> Option<Placed> {
        let entry = self.get(address)?;
        let stays = entry.on.filter(|&on| self.is_up(entry.name(on)));
        let interface = entry.name(stays.or_else(|| self.best(entry))?).into();
        Some(Placed { interface, address, prefix: entry.bits })
    }

    /// The kernel has an address of ours on this interface. What is new is announced.
    pub(in super::super) fn arrived(
        &mut self,
        cx: &mut Cx<'_>,
        me: Pnn,
        address: IpAddr,
        interface: &str,
    ) -> Arrived {
        let Some(at) = self.place(address) else { return Arrived::Known };
        let entry = &self.list[at];
        let before = entry.interface().map(String::from);
        if before.as_deref() == Some(interface) {
            return Arrived::Known;
        }
        let Some(place) = entry.interfaces.iter().position(|name| name == interface) else {
            return Arrived::Known;
        };
        self.list[at].assign(me, place);
        match before {
            Some(from) => {
                self.announce_again(cx, address);
                Arrived::From(from)
            }
            None => {
                self.list[at].announce_taken(cx);
                Arrived::New
            }
        }
    }

    /// An address is about to go: it is announced no more. True if that is news.
    pub(in super::super) fn hush(&mut self, cx: &mut Cx<'_>, address: IpAddr) -> bool {
        let Some(at) = self.place(address).filter(|at| self.list[*at].is_held()) else { return false };
        self.list[at].be_silent(cx);
        true
    }

    /// The kernel no longer has an address; the interface that it was on, if it was ours.
    pub(in super::super) fn left(&mut self, cx: &mut Cx<'_>, address: IpAddr) -> Option<String> {
        let at = self.place(address).filter(|at| self.list[*at].is_held())?;
        let entry = &mut self.list[at];
        entry.be_silent(cx);
        let from = entry.interface().map(String::from);
        entry.forget();
        if entry.delete_pending {
            self.remove(at);
        }
        from
    }
}
