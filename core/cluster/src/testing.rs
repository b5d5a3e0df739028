//! What the parts' unit tests share.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::{Effect, Outbox};
use standin_base::time::{Duration, Instant};

use crate::Cluster;
use crate::api::config::{AddressConfig, Config};
use crate::api::control::{RequestId, Response};
use crate::api::host::Job;
use crate::api::startup::Startup;
use crate::context::{Context, Jobs};

pub(crate) const ADDRESS: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(192, 0, 2, 1));

pub(crate) fn host(number: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, number])
}

pub(crate) fn second(number: u64) -> Instant {
    Instant::START + Duration::from_secs(number)
}

/// The first of three nodes, with one address.
pub(crate) fn startup() -> Startup {
    let addresses = [AddressConfig::new(ADDRESS, 24, ["eth0".into()].into())].into();
    Startup::new(host(1), Config { nodes: [1, 2, 3].map(host).into(), addresses, ..Config::default() })
}

/// Collects the effects of a part.
#[derive(Default)]
pub(crate) struct Harness {
    out: Outbox<Cluster>,
    jobs: Jobs,
}

impl Harness {
    pub(crate) fn at(&mut self, seconds: u64) -> Context<'_> {
        Context { now: second(seconds), out: &mut self.out, jobs: &mut self.jobs }
    }

    /// The effects since the last call.
    pub(crate) fn effects(&mut self) -> Vec<Effect<Cluster>> {
        self.out.take()
    }

    /// The responses among them.
    pub(crate) fn responses(&mut self) -> Vec<(RequestId, Response)> {
        let response = |effect| {
            if let Effect::Start { what: Job::Respond(id, response), .. } = effect {
                Some((id, response))
            } else {
                None
            }
        };
        self.effects().into_iter().filter_map(response).collect()
    }
}
