//! What `leases` had in earlier releases.

use core::net::IpAddr;

use crate::leases::Leases;
use crate::leases::message::Addresses;
use crate::time::Instant;

#[deprecated(note = "the limit of protocol version 1; now `leases::lists::SERVED_MAX`")]
pub const ADDRESSES_MAX: u32 = 3_000;

#[doc(hidden)]
impl Leases {
    #[deprecated(note = "now `is_leaving`, and `leaving` of `lists`")]
    pub fn leaving(&self) -> impl Iterator<Item = IpAddr> {
        self.hosted_addresses().filter(|address| !self.serves(*address))
    }

    #[deprecated(note = "now `set_other_rules`")]
    pub fn set_free(&mut self, now: Instant, free: bool, has: Addresses) {
        self.set_other_rules(now, free, has);
    }
}
