//! From the first input until the node takes part: read the stored node list, choose the fence, open the port.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use standin_base::host::FileError;
use standin_base::machine::{Deadline, Effect, Endpoint, Input, Why};
use standin_base::private::Private;
use standin_base::reader::Reader;
use standin_base::time::{Duration, Instant};
use standin_leases::node_list::NodeList;
use standin_leases::{Plant, node_list_file};

use crate::api::config::Fence;
use crate::api::control::{Request, Response};
use crate::api::host::{Done, Fact, Job, Order};
use crate::api::notice::Notice;
use crate::api::startup::Startup;
use crate::context::{Context, Purpose};
use crate::node::Node;
use crate::transport::listeners::Listeners;
use crate::{Cluster, PEER_PORT};

/// The exit status of a refused start (`EX_CONFIG`).
const EXIT_CONFIG: u8 = 78;
/// That of a start which may succeed later (`EX_OSERR`), so that the service manager tries again.
const EXIT_SYSTEM: u8 = 71;
/// How often listening is retried, and how soon. The address may be tentative or briefly missing, or the port in use.
const LISTEN_RETRIES: u32 = 20;
const LISTEN_RETRY: Duration = Duration::from_millis(250);
/// A request for the status waits this long for the start to end: less than `standin` takes a daemon for hung.
const STATUS_WAIT: Duration = Duration::from_secs(1);

/// A node that is starting.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Boot {
    startup: Startup,
    begun: bool,
    exited: bool,
    list_read: bool,
    stored: Option<NodeList>,
    fence: Option<Fence>,
    listen_retries: u32,
    listen_at: Option<Instant>,
    /// What has arrived meanwhile, for the running node.
    facts: Vec<Fact>,
    orders: Vec<Order>,
    /// When the requests for the status among those are refused.
    status_due: Option<Instant>,
}

impl Boot {
    pub(super) const fn new(startup: Startup) -> Self {
        Self {
            startup,
            begun: false,
            exited: false,
            list_read: false,
            stored: None,
            fence: None,
            listen_retries: 0,
            listen_at: None,
            facts: Vec::new(),
            orders: Vec::new(),
            status_due: None,
        }
    }

    pub(super) const fn startup(&self) -> &Startup {
        &self.startup
    }

    pub(super) fn next_deadline(&self) -> Option<Deadline> {
        self.listen_at
            .into_iter()
            .chain(self.status_due)
            .min()
            .filter(|_| !self.exited)
            .map(|at| Deadline { at, why: "listen" })
    }

    /// Takes one input, and returns the node once it takes part.
    pub(super) fn handle(&mut self, cx: &mut Context<'_>, input: Input<'_, Cluster>) -> Option<Node> {
        if !self.exited && self.status_due.take_if(|due| cx.now >= *due).is_some() {
            self.refuse_status(cx);
        }
        match input {
            _ if self.exited => {}
            Input::Wake if !self.begun => self.begin(cx),
            Input::Wake if self.listen_at.is_some_and(|at| cx.now >= at) => self.listen(cx),
            Input::Wake | Input::Link(..) => {}
            Input::Fact(fact) => self.facts.push(fact),
            Input::Order(Order::Stop) => {
                cx.notice(Notice::Stopping);
                self.exit(cx, 0);
            }
            Input::Order(order) => {
                if matches!(order, Order::Request(_, Request::Status)) {
                    self.status_due.get_or_insert(cx.now + STATUS_WAIT);
                }
                self.orders.push(order);
            }
            Input::Job(job, done) => {
                match (cx.jobs.finish(job)?, done) {
                    (Purpose::ReadNodeList, Done::Read(read)) => self.list_read(cx, read),
                    (Purpose::PacketFence, Done::PacketFence(Ok(()))) => {
                        self.use_fence(cx, Fence::Packets, None);
                    }
                    (Purpose::PacketFence, Done::PacketFence(Err(why))) if self.needs_packet_fence() => {
                        self.refuse(cx, EXIT_CONFIG, Fence::describe_refusal(&why));
                    }
                    (Purpose::PacketFence, Done::PacketFence(Err(why))) => {
                        // Before any later report about the fence.
                        self.facts.insert(0, Fact::PacketFence(Err(why.clone())));
                        self.use_fence(cx, Fence::Guard, Some(Private::new(why)));
                    }
                    _ => return None,
                }
                if self.list_read && self.fence.is_some() {
                    self.listen(cx);
                }
            }
            // The first address may be missing while its link is down; the other paths do not wait for it.
            Input::Port(_, Err(Why::NoAddress)) if self.has_several_addresses() => {
                return self.join(cx, false);
            }
            Input::Port(_, Err(_))
                if self.listen_retries < LISTEN_RETRIES
                    && !self.startup.plants.has(Plant::TentativeAddressIsFatal) =>
            {
                self.listen_retries += 1;
                self.listen_at = Some(cx.now + LISTEN_RETRY);
            }
            Input::Port(_, Err(why)) => {
                let reason = format!("cannot listen on {}: {why}", self.endpoint());
                cx.notice(Notice::StartRefused { reason, cannot_listen: true });
                self.exit(cx, EXIT_SYSTEM);
            }
            Input::Port(_, Ok(_)) => return self.join(cx, true),
        }
        None
    }

    fn begin(&mut self, cx: &mut Context<'_>) {
        self.begun = true;
        cx.start(Purpose::ReadNodeList, Job::ReadNodeList);
        match self.startup.config.fence {
            Some(fence @ (Fence::Guard | Fence::Kernel)) => self.use_fence(cx, fence, None),
            Some(Fence::Packets) | None => {
                let addresses = self.startup.config.addresses_for(self.startup.address);
                let interfaces: BTreeSet<&String> = addresses.flat_map(|one| &one.interfaces).collect();
                cx.start(
                    Purpose::PacketFence,
                    Job::AttachPacketFence { interfaces: interfaces.into_iter().cloned().collect() },
                );
            }
        }
    }

    /// Tells those who wait for the status what the start is waiting for.
    fn refuse_status(&mut self, cx: &mut Context<'_>) {
        let waits_for = match () {
            () if !self.list_read => format!("the disk with {}/nodes", self.reader().state_directory()),
            () if self.fence.is_none() => "the packet fence".into(),
            () => format!("its address {} to be usable", self.startup.address),
        };
        self.orders.retain(|order| {
            let Order::Request(id, Request::Status) = order else { return true };
            let reason = format!("the daemon is still starting: it is waiting for {waits_for}");
            cx.run(Job::Respond(*id, Response::Refused { reason }));
            false
        });
    }

    fn listen(&mut self, cx: &mut Context<'_>) {
        self.listen_at = None;
        cx.out.push(Effect::Listen { port: PEER_PORT, on: Endpoint::Tcp(self.endpoint()) });
    }

    fn needs_packet_fence(&self) -> bool {
        let Startup { refuses_fence_fallback, config, address, .. } = &self.startup;
        *refuses_fence_fallback && config.addresses_for(*address).next().is_some()
    }

    fn use_fence(&mut self, cx: &mut Context<'_>, fence: Fence, packets_failed: Option<Private>) {
        self.fence = Some(fence);
        cx.notice(Notice::FenceChosen {
            fence,
            packets_failed,
            required: self.startup.config.fence.is_some(),
        });
    }

    /// A list that cannot be read is no reason to fall back on the file: a minority could be a majority of that.
    fn list_read(&mut self, cx: &mut Context<'_>, read: Result<Vec<u8>, FileError>) {
        match read.map(|file| node_list_file::open(&file, &self.startup.config.nodes)) {
            Ok(Ok(list)) => {
                self.stored = Some(list);
                self.list_read = true;
            }
            Err(FileError::Missing) => self.list_read = true,
            Ok(Err(damage)) => self.refuse(cx, EXIT_CONFIG, damage.describe(self.reader())),
            Err(error) => {
                let reason = format!(
                    "the stored node list ({}/nodes) cannot be read: {error}. Repair its disk or its permissions",
                    self.reader().state_directory()
                );
                self.refuse(cx, EXIT_SYSTEM, reason);
            }
        }
    }

    fn join(&mut self, cx: &mut Context<'_>, is_listening: bool) -> Option<Node> {
        let (facts, listeners) =
            (core::mem::take(&mut self.facts), Listeners::new(cx.now, self.endpoint(), is_listening));
        let Some(mut node) =
            Node::start(cx, &self.startup, self.fence?, self.stored.take(), facts, listeners)
        else {
            self.refuse(cx, EXIT_CONFIG, format!("{} is not one of the nodes", self.startup.address));
            return None;
        };
        for order in self.orders.drain(..) {
            node.turn(cx, |node, cx| node.input(cx, Input::Order(order)));
        }
        Some(node)
    }

    fn reader(&self) -> Reader<'_> {
        self.startup.config.host.reader()
    }

    fn has_several_addresses(&self) -> bool {
        self.startup.config.additional_addresses.contains_key(&self.startup.address)
    }

    const fn endpoint(&self) -> SocketAddr {
        SocketAddr::new(self.startup.address, self.startup.port)
    }

    fn refuse(&mut self, cx: &mut Context<'_>, status: u8, reason: String) {
        cx.notice(Notice::StartRefused { reason, cannot_listen: false });
        self.exit(cx, status);
    }

    fn exit(&mut self, cx: &mut Context<'_>, status: u8) {
        self.exited = true;
        // The host has removed the file that lists the sockets of the previous daemon.
        let left = core::mem::take(&mut self.startup.kept_connections);
        if !left.is_empty() {
            cx.run(Job::StoreKeptConnections(left));
        }
        cx.out.push(Effect::Exit { status });
    }
}
