//! What the controls that ask are told of addresses and interfaces.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_leases::addresses::kernel::Kernel;

use super::super::types::Pnn;
use super::super::wire::{
    Interface, InterfaceList, InterfaceName, PublicIp, PublicIpInfo, PublicIpList, WireAddr,
};
use super::{Addresses, Entry, Link};

impl Addresses {
    /// GET_PUBLIC_IPS: every address with its holder.
    pub(in super::super) fn known(&self) -> PublicIpList {
        PublicIpList { ips: self.list.iter().map(Entry::on_the_wire).collect() }
    }

    /// GET_PUBLIC_IPS for available ones: those this node could host now. `offers`: it may host
    /// any, because it is running, active and not disabled.
    pub(in super::super) fn available(&self, offers: bool) -> PublicIpList {
        let ips = self.list.iter().filter(|entry| offers && self.is_available(entry));
        PublicIpList { ips: ips.map(Entry::on_the_wire).collect() }
    }

    /// The addresses of [`Addresses::available`].
    pub(in super::super) fn could_serve(&self, offers: bool) -> impl Iterator<Item = IpAddr> + Clone {
        self.list.iter().filter(move |entry| offers && self.is_available(entry)).map(Entry::address)
    }

    /// Whether an address could be served here.
    pub(in super::super) fn is_available(&self, entry: &Entry) -> bool {
        !entry.delete_pending && entry.interfaces.iter().any(|name| self.is_up(name))
    }

    /// GET_PUBLIC_IP_INFO; `None` (status -1) if it is not one of our addresses.
    pub(in super::super) fn info(&self, address: IpAddr) -> Option<PublicIpInfo> {
        let entry = self.get(address)?;
        let links = entry.interfaces.iter().filter_map(|name| self.link(name));
        Some(PublicIpInfo {
            ip: entry.on_the_wire(),
            active: entry.on.map_or(u32::MAX, |place| place as u32),
            interfaces: links.map(|link| self.interface(link)).collect(),
        })
    }

    /// GET_IFACES.
    pub(in super::super) fn interfaces(&self) -> InterfaceList {
        InterfaceList { interfaces: self.links.iter().map(|link| self.interface(link)).collect() }
    }

    fn interface(&self, link: &Link) -> Interface {
        let name = InterfaceName::new(&link.name).expect("names are short");
        let references = self.references(&link.name) as u32;
        Interface { name, link_state: link.up.into(), references }
    }

    /// The link of an interface is up or down: whether that is news. `None` if no address of ours
    /// may be on it.
    pub(in super::super) fn set_link(&mut self, name: &str, up: bool) -> Option<bool> {
        let at = self.links.iter().position(|link| link.name == name)?;
        let news = self.links[at].up != up;
        if news || self.links[at].declared_down == up {
            (self.links[at].up, self.links[at].declared_down) = (up, !up);
        }
        Some(news)
    }

    /// SET_IFACE_LINK_STATE, as [`set_link`](Self::set_link); also `None` (status -1) if it says
    /// what it may not.
    pub(in super::super) fn set_link_asked(&mut self, asked: &Interface) -> Option<bool> {
        let Interface { name, link_state: 0 | 1, references: 0 } = asked else { return None };
        self.set_link(name.as_str()?, asked.link_state == 1)
    }

    /// The interfaces that the kernel has with or without a link, other than was last told: each with
    /// whether it is up.
    pub(in super::super) fn take_link_news(&mut self, kernel: &Kernel) -> Vec<(Box<str>, bool)> {
        let is_news = |link: &Link| link.told_down == kernel.is_up(&link.name);
        if !self.links.iter().any(is_news) {
            return Vec::new();
        }
        let news = self.links.iter_mut().filter(|link| is_news(link));
        let told = news.map(|link| {
            link.told_down = !link.told_down;
            (link.name.as_str().into(), !link.told_down)
        });
        told.collect()
    }

    /// The stock script speaks of every link at each monitor event: what it said does not outlast it.
    pub(in super::super) fn forget_declared_links(&mut self) {
        if self.links.iter().any(|link| link.declared_down) {
            self.links.iter_mut().for_each(|link| link.declared_down = false);
        }
    }

    /// Every link is up or down as the kernel has it, unless it was declared dead. How many the kernel has up, and down.
    pub(in super::super) fn adopt_links(&mut self, kernel: &Kernel) -> (usize, usize) {
        let is_up = |link: &Link| kernel.is_up(&link.name) && !link.declared_down;
        if self.links.iter().any(|link| link.up != is_up(link)) {
            self.links.iter_mut().for_each(|link| link.up = is_up(link));
        }
        let up = self.links.iter().filter(|link| kernel.is_up(&link.name)).count();
        (up, self.links.len() - up)
    }

    /// How many interfaces have a link, and how many none.
    pub(in super::super) fn links_up_and_down(&self) -> (u32, u32) {
        let up = self.links.iter().filter(|link| link.up).count();
        (up as u32, (self.links.len() - up) as u32)
    }

    /// The name and link of each interface.
    pub(in super::super) fn link_states(&self) -> impl Iterator<Item = (&str, bool)> {
        self.links.iter().map(|link| (link.name.as_str(), link.up))
    }
}

impl Entry {
    fn on_the_wire(&self) -> PublicIp {
        PublicIp { pnn: self.holder.unwrap_or(Pnn::UNKNOWN), address: WireAddr::public(self.address) }
    }
}
