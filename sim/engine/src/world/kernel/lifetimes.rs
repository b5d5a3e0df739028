//! What time does to addresses: new ones are looked for on other hosts, and those with a lifetime end.

use std::net::IpAddr;

use standin_base::address_options::AddressOptions;
use standin_base::host::{AddressError, Fact, Placed};
use standin_base::time::Duration;

use super::{InterfaceAddress, Kernel, same_subnet};
use crate::world::time::Moment;

/// How long a new IPv6 address is tentative.
const DUPLICATE_DETECTION: Duration = Duration::from_millis(1_500);

impl Kernel {
    /// The kernel as it is at this time: lifetimes count from here.
    pub const fn at(&mut self, now: Moment) -> &mut Self {
        self.now = now;
        self
    }

    /// Puts an address on an interface in this way. A tentative one is told of later, by [`passed`](Self::passed).
    ///
    /// # Errors
    /// `NoInterface`; `Unchanged` if it is there; `Other` if the prefix is longer than the address, or it takes none.
    pub fn put(&mut self, placed: &Placed, options: AddressOptions) -> Result<Vec<Fact>, AddressError> {
        let &Placed { ref interface, address, prefix } = placed;
        let (refuses, now) = (self.refuses_addresses, self.now);
        let checked = self.duplicate_detection && options.duplicate_detection && address.is_ipv6();
        self.promote_secondaries |= options.keeps_secondaries;
        let interface = self.find_mut(interface)?;
        if prefix > if address.is_ipv4() { 32 } else { 128 } {
            return Err(AddressError::Other);
        }
        let there =
            |held: &InterfaceAddress| held.address == address && (address.is_ipv6() || held.prefix == prefix);
        if interface.addresses.iter().any(there) {
            return Err(AddressError::Unchanged);
        }
        if refuses {
            return Err(AddressError::Other);
        }
        let mut held = InterfaceAddress {
            address,
            prefix,
            secondary: false,
            deprecated: options.deprecated,
            tentative_until: checked.then(|| now + DUPLICATE_DETECTION),
            ends: end(now, options),
            prefix_route: options.prefix_route,
        };
        held.secondary = interface.addresses.iter().any(|other| same_subnet(other, &held));
        interface.insert(held);
        interface.take_route(&held);
        Ok(if checked { Vec::new() } else { vec![Fact::Appeared(placed.clone())] })
    }

    /// Keeps an address that is there in another way from now on.
    ///
    /// # Errors
    /// `NoInterface`; `Unchanged` if it is not there with this prefix.
    pub fn change(&mut self, placed: &Placed, options: AddressOptions) -> Result<(), AddressError> {
        let now = self.now;
        self.promote_secondaries |= options.keeps_secondaries;
        let interface = self.find_mut(&placed.interface)?;
        let is_it =
            |held: &&mut InterfaceAddress| (held.address, held.prefix) == (placed.address, placed.prefix);
        let held = interface.addresses.iter_mut().find(is_it).ok_or(AddressError::Unchanged)?;
        let former = *held;
        (held.deprecated, held.ends) = (options.deprecated, end(now, options));
        held.prefix_route = options.prefix_route;
        let held = *held;
        interface.change_route(&former, &held);
        Ok(())
    }

    /// The `public` addresses that are here stay, or get another lifetime, as their daemon has it.
    pub fn renew(&mut self, public: &[IpAddr], expire: bool) {
        self.renew_some(public, expire, |_| true);
    }

    /// The same for those that pass a test.
    pub(in crate::world) fn renew_some(
        &mut self,
        public: &[IpAddr],
        expire: bool,
        test: impl Fn(IpAddr) -> bool,
    ) {
        let (here, own): (Vec<_>, Vec<_>) =
            self.addresses().partition(|placed| public.contains(&placed.address));
        for placed in here.into_iter().filter(|placed| test(placed.address)) {
            let beside = own.iter().filter(|other| other.interface == placed.interface);
            let beside = beside.map(|other| (other.address, other.prefix));
            let options = AddressOptions::public(placed.address, placed.prefix, expire, beside);
            let changed = self.change(&placed, options);
            assert_eq!(changed, Ok(()), "it is there");
        }
    }

    /// How a daemon has the kernel keep one of the `public` addresses beside the host's own ones.
    #[must_use]
    pub fn public_options(&self, placed: &Placed, expires: bool, public: &[IpAddr]) -> AddressOptions {
        let own =
            self.held().filter(|(on, other)| on.name == placed.interface && !public.contains(&other.address));
        let own = own.map(|(_, other)| (other.address, other.prefix));
        AddressOptions::public(placed.address, placed.prefix, expires, own)
    }

    /// When an address expires, if it has a lifetime.
    #[doc(hidden, alias = "internal")]
    #[must_use]
    pub fn expiry_of(&self, address: IpAddr) -> Option<Moment> {
        self.held().filter(|(_, held)| held.address == address).filter_map(|(_, held)| held.ends).max()
    }

    /// When [`passed`](Self::passed) has something to do next.
    #[must_use]
    pub fn next_change(&self) -> Option<Moment> {
        let of_addresses = self.held().flat_map(|(_, held)| [held.tentative_until, held.ends]);
        let routes = self.interfaces.iter().flat_map(|interface| &interface.routes);
        of_addresses.chain(routes.map(|route| route.ends)).flatten().min()
    }

    /// Time has passed: tentative addresses are usable, and those whose lifetime has ended are taken off.
    pub fn passed(&mut self, now: Moment) -> Vec<Fact> {
        self.now = now;
        let is_over = |end: Option<Moment>| end.is_some_and(|end| end <= now);
        let (mut facts, mut over) = (Vec::new(), Vec::new());
        for interface in &mut self.interfaces {
            let mut usable = Vec::new();
            for held in &mut interface.addresses {
                if is_over(held.tentative_until) {
                    held.tentative_until = None;
                    usable.push(*held);
                }
            }
            facts.extend(usable.iter().map(|held| Fact::Appeared(interface.placed(held))));
            interface.routes.retain(|route| !is_over(route.ends));
            let ended = interface.addresses.iter().filter(|held| is_over(held.ends));
            over.extend(ended.map(|held| interface.placed(held)));
        }
        // A secondary may have gone with its primary.
        facts.extend(over.iter().flat_map(|placed| self.drop_address(placed).unwrap_or_default()));
        facts
    }
}

fn end(now: Moment, options: AddressOptions) -> Option<Moment> {
    options.lifetime.map(|seconds| now + Duration::from_secs(seconds.into()))
}
