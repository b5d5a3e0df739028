//! The order in which hooks run. Addresses never wait for them.
//!
//! The hooks of one address run one after the other, and so do those of the whole node. An address's hook also waits
//! for the node's hooks that were queued before it. `node-lost` is queued under the lost node's address. It neither
//! delays other hooks nor waits for them.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;

use crate::addresses::serials::Serial;
use crate::api::config::{Config, HookConfig};
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::context::{Context, Purpose};

/// The most hooks in one queue. Beyond that the two oldest that wait are dropped: an event and its opposite.
const QUEUED_MAX: usize = 64;

const NODE_LOST: &str = "node-lost";

/// An event of the whole node.
#[derive(Clone, Copy, Debug)]
pub(super) enum NodeEvent {
    Start,
    Fit,
    Unfit,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Hook {
    /// Counts up over all queues.
    serial: u64,
    name: String,
    /// None once it is running.
    job: Option<Job>,
}

/// The hooks that run or wait. The first of each queue runs, or is next.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Hooks {
    serial: u64,
    node: VecDeque<Hook>,
    /// No queue here is empty.
    addresses: BTreeMap<IpAddr, VecDeque<Hook>>,
    /// The reason of each `address-up` that waits for the serial of its address.
    deferred: BTreeMap<IpAddr, String>,
}

impl Hooks {
    /// Queues the hook for an event of the whole node, if one is configured.
    pub(super) fn node_event(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        event: NodeEvent,
        reason: String,
    ) {
        let (name, command) = match event {
            NodeEvent::Start => ("start", &config.start),
            NodeEvent::Fit => ("fit", &config.fit),
            NodeEvent::Unfit => ("unfit", &config.unfit),
        };
        if let Some(command) = command {
            self.queue(cx, None, name, job(config, name, command, [("REASON", reason)]));
        }
    }

    /// Queues `address-up` or `address-down`, if it is configured. Without a serial the first waits for it, and the second is
    /// dropped with the first.
    pub(super) fn address_event(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        (place, up, serial): (&Placed, bool, Option<Serial>),
        reason: impl FnOnce() -> String,
    ) {
        let (name, command) =
            if up { ("address-up", &config.address_up) } else { ("address-down", &config.address_down) };
        self.deferred.remove(&place.address);
        if let Some(command) = command {
            let Some(serial) = serial else {
                return self.deferred.extend(up.then(|| (place.address, reason())));
            };
            let [serial, metric] = serial.variables();
            let variables = [
                serial,
                metric,
                ("ADDRESS", place.address.to_string()),
                ("PREFIX", place.prefix.to_string()),
                ("INTERFACE", place.interface.clone()),
                ("REASON", reason()),
            ];
            self.queue(cx, Some(place.address), name, job(config, name, command, variables));
        }
    }

    /// An address that this node holds has got its serial.
    pub(super) fn serial_issued(
        &mut self,
        cx: &mut Context<'_>,
        config: &HookConfig,
        place: &Placed,
        serial: Serial,
    ) {
        let reason = self.deferred.remove(&place.address);
        self.address_event(cx, config, (place, true, Some(serial)), || {
            reason.unwrap_or_else(|| "it was assigned again before its release had ended".into())
        });
    }

    /// Queues `node-lost`, if it is configured.
    pub(super) fn node_lost(&mut self, cx: &mut Context<'_>, config: &Config, node: IpAddr) {
        if let Some(command) = &config.hooks.node_lost {
            let additional = config.additional_addresses.get(&node).into_iter().flatten();
            let addresses: Vec<String> =
                [&node].into_iter().chain(additional).map(IpAddr::to_string).collect();
            let variables = [
                ("LOST_NODE", node.to_string()),
                ("LOST_NODE_ADDRESSES", addresses.join(" ")),
                ("REASON", alloc::format!("the lease of node {node} has ended")),
            ];
            self.queue(cx, Some(node), NODE_LOST, job(&config.hooks, NODE_LOST, command, variables));
        }
    }

    fn queue(&mut self, cx: &mut Context<'_>, address: Option<IpAddr>, name: &str, job: Job) {
        self.serial += 1;
        let queue = address.map_or(&mut self.node, |address| self.addresses.entry(address).or_default());
        if queue.len() >= QUEUED_MAX {
            for Hook { name: hook, .. } in queue.drain(1..3) {
                cx.notice(Notice::HookFailed {
                    hook,
                    address,
                    failure: "dropped: too many are waiting".into(),
                });
            }
        }
        queue.push_back(Hook { serial: self.serial, name: name.into(), job: Some(job) });
        self.start_next(cx, address);
    }

    /// The running hook of an address, or of the node, has ended.
    pub(super) fn finished(
        &mut self,
        cx: &mut Context<'_>,
        address: Option<IpAddr>,
        failure: Option<String>,
    ) {
        let ended = self.queue_of(address).and_then(VecDeque::pop_front);
        if let Some((Hook { name: hook, .. }, failure)) = ended.zip(failure) {
            cx.notice(Notice::HookFailed { hook, address, failure });
        }
        self.start_next(cx, address);
        match address {
            Some(address) if self.addresses.get(&address).is_some_and(VecDeque::is_empty) => {
                self.addresses.remove(&address);
            }
            Some(_) => {}
            None => {
                let waiting: Vec<IpAddr> = self.addresses.keys().copied().collect();
                waiting.into_iter().for_each(|address| self.start_next(cx, Some(address)));
            }
        }
    }

    /// Logs the hooks that have not ended when the daemon exits.
    pub(super) fn abandon(&self, cx: &mut Context<'_>) {
        let queues = self.addresses.iter().map(|(address, queue)| (Some(*address), queue));
        for (address, queue) in queues.chain([(None, &self.node)]) {
            for Hook { name, .. } in queue {
                let failure = "abandoned: the shutdown has taken too long".into();
                cx.notice(Notice::HookFailed { hook: name.clone(), address, failure });
            }
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.node.is_empty() && self.addresses.is_empty()
    }

    fn queue_of(&mut self, address: Option<IpAddr>) -> Option<&mut VecDeque<Hook>> {
        address.map_or(Some(&mut self.node), |address| self.addresses.get_mut(&address))
    }

    fn start_next(&mut self, cx: &mut Context<'_>, address: Option<IpAddr>) {
        let oldest_of_node = self.node.front().map_or(u64::MAX, |hook| hook.serial);
        let first = self.queue_of(address).and_then(VecDeque::front_mut);
        let may_start = |hook: &&mut Hook| hook.serial <= oldest_of_node || hook.name == NODE_LOST;
        if let Some(job) = first.filter(may_start).and_then(|hook| hook.job.take()) {
            cx.start(Purpose::Hook(address), job);
        }
    }
}

fn job<const N: usize>(
    config: &HookConfig,
    name: &str,
    command: &str,
    variables: [(&str, String); N],
) -> Job {
    let environment =
        variables.into_iter().map(|(name, value)| (["STANDIN_", name].concat(), value)).collect();
    Job::Hook { name: name.into(), command: command.into(), environment, timeout: config.timeout }
}
