//! What a daemon tells its packet fence and its guard. Real and simulated hosts act on nothing else.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use crate::time::{Duration, Instant};

/// The instructions after one input. A host applies the fields in order, before it starts the input's jobs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instructions {
    /// What the fence and the guard are responsible for, if that has changed.
    pub cover: Option<Cover>,
    /// A change to the addresses that the fence drops even while it is open.
    pub blocking: Option<Blocking>,
    /// When the fence closes. None closes it now.
    pub open_until: Option<Instant>,
    /// Whether other nodes count on the fence.
    pub relies_on_fence: bool,
    /// The end of the lease, if the guard has to be told. A guard that keeps addresses reads renewals from the fence.
    pub guard_until: Option<Instant>,
    /// How long after that end the guard leaves addresses behind the fence, if that or the reliance has changed.
    pub keep_for: Option<Duration>,
    /// The addresses' lifetimes in the kernel, if those are to be renewed.
    pub renew_lifetimes: Option<Renewal>,
}

/// A renewal of lifetimes. It adds no address that the kernel lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Renewal {
    /// The end of the lease. Nothing is renewed after it.
    pub end: Instant,
    /// The addresses. All others expire.
    pub addresses: Vec<IpAddr>,
}

/// The addresses that must be silent without a lease. All others are left alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cover {
    /// The addresses.
    pub addresses: Vec<IpAddr>,
    /// The link-local ones, each with the indices of the interfaces on which it is covered.
    pub link_scopes: BTreeMap<IpAddr, Vec<u32>>,
    /// The interfaces that need the fence.
    pub interfaces: BTreeSet<String>,
}

/// A change to the blocked addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Blocking {
    /// Exactly these are blocked.
    Block(Vec<IpAddr>),
    /// These are no longer blocked.
    Unblock(Vec<IpAddr>),
    /// These are blocked too.
    BlockMore(Vec<IpAddr>),
}

impl Blocking {
    /// Applies the change to a set, and returns whether that differs now.
    pub fn apply(self, blocked: &mut BTreeSet<IpAddr>) -> bool {
        match self {
            Self::Block(all) => core::mem::replace(blocked, all.into_iter().collect()) != *blocked,
            Self::Unblock(some) => some.iter().filter(|address| blocked.remove(address)).count() > 0,
            Self::BlockMore(some) => some.iter().filter(|address| blocked.insert(**address)).count() > 0,
        }
    }
}
