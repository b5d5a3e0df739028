//! The fence of a node that supports leases, and the lease timing that follows from it.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use standin_core::machine::Machine as _;
use standin_ctdb::{Ctdb, Order};
use standin_leases::timing::Timing;
use tokio::sync::mpsc::UnboundedSender;
use tokio::task::spawn_local;

use crate::clock::Clock;
use crate::net::Net;
use crate::net::fence::packet_fence::{Owner, Started, Verdict};
use crate::net::fence::{self, Deadline, Fence, LeaseOptions};
use crate::runtime::driver::HostEvent;

/// The fence as it is chosen before the runtime starts.
#[derive(Debug)]
pub(super) struct Chosen {
    options: LeaseOptions,
    /// On the packet fence; none if another is asked for.
    verdict: Option<Verdict>,
    packets: Option<Started>,
}

/// The fence of a daemon that runs.
#[derive(Debug)]
pub(super) struct Fencing {
    options: LeaseOptions,
    verdict: Rc<RefCell<Option<Verdict>>>,
    pub(super) packets: Option<Deadline>,
}

impl Chosen {
    /// Attaches the packet fence if that is wanted, and logs which fence is used.
    pub(super) fn new(options: LeaseOptions, owner: Option<&Owner>, interfaces: &BTreeSet<String>) -> Self {
        let wanted = matches!(options.fence, None | Some(Fence::Packets));
        let (verdict, packets) = match wanted.then(|| fence::attach(owner, interfaces)) {
            Some(Ok(started)) => (Some(started.verdict.clone()), Some(started)),
            Some(Err(error)) => (Some(Err(error.to_string())), None),
            None => (None, None),
        };
        log(options, verdict.as_ref(), options.fence.is_some());
        Self { options, verdict, packets }
    }

    pub(super) fn timing(&self) -> Timing {
        timing(self.options, self.verdict.as_ref())
    }

    /// From now on each new verdict on the packet fence changes the machine's timing.
    pub(super) fn run(
        self,
        net: Option<&Net>,
        clock: Clock,
        orders: UnboundedSender<HostEvent<Ctdb>>,
    ) -> Fencing {
        let (options, verdict) = (self.options, Rc::new(RefCell::new(self.verdict)));
        let packets = self.packets.map(|Started { fence, mut verdicts, .. }| {
            net.inspect(|net| net.put_behind(fence.interfaces()));
            let known = Rc::clone(&verdict);
            spawn_local(async move {
                while let Some(verdict) = verdicts.recv().await {
                    log(options, Some(&verdict), true);
                    let _ =
                        orders.send(HostEvent::Order(Order::SetLeaseTiming(timing(options, Some(&verdict)))));
                    known.replace(Some(verdict));
                }
            });
            Deadline::new(fence, clock)
        });
        Fencing { options, verdict, packets }
    }
}

impl Fencing {
    /// To be called after each input, before its jobs run.
    pub(super) fn follow(&mut self, machine: &Ctdb) {
        let Some(packets) = &mut self.packets else { return };
        let unwanted = || machine.unwanted_addresses().collect();
        packets.follow(machine.lease_end(), unwanted, |address| machine.is_unwanted(address));
        let requested = machine.address_lease().map(|lease| lease.fence);
        packets.fence.rely(requested != Some(self.options.timing.fence));
    }

    /// The name of the fence in use, and why it is not the packet fence.
    pub(super) fn state(&self) -> (&'static str, Option<String>) {
        let verdict = self.verdict.borrow();
        (used(self.options, verdict.as_ref()).name(), verdict.clone().and_then(Result::err))
    }

    /// How often the packet fence was repaired.
    pub(super) fn repairs(&self) -> u64 {
        self.packets.as_ref().map_or(0, |packets| packets.fence.repairs())
    }
}

fn used(options: LeaseOptions, verdict: Option<&Verdict>) -> Fence {
    match verdict {
        Some(Ok(())) => Fence::Packets,
        Some(Err(_)) => Fence::Guard,
        None => options.fence.unwrap_or(Fence::Guard),
    }
}

fn timing(options: LeaseOptions, verdict: Option<&Verdict>) -> Timing {
    match used(options, verdict) {
        Fence::Packets => options.timing.with_packet_fence(),
        Fence::Guard => options.timing,
        Fence::Kernel => options.timing.with_kernel_fence(),
    }
}

/// A fallback is a warning if the packet fence was `expected`.
fn log(options: LeaseOptions, verdict: Option<&Verdict>, expected: bool) {
    let what = match used(options, verdict) {
        Fence::Packets => "the kernel drops packets of addresses without a lease (packets)",
        Fence::Guard => "the guard process removes addresses (guard)",
        Fence::Kernel => "addresses have a lifetime in the kernel (kernel)",
    };
    match verdict {
        Some(Err(why)) if expected => tracing::warn!("fence: {what}; packets cannot be dropped: {why}"),
        Some(Err(why)) => tracing::info!("fence: {what}; packets cannot be dropped: {why}"),
        Some(Ok(())) | None => tracing::info!("fence: {what}"),
    }
}
