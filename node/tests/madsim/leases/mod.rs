//! Three cluster machines, wrapped as in `standind --config`. Each fault hits a node that serves an address: the others must
//! take over, the node must rejoin afterwards, and two hosts must never answer for one address.

mod host;

use std::time::Duration;

use madsim::net::NetSim;
use madsim::rand::{Rng as _, thread_rng};
use madsim::runtime::Handle;
use standin_cluster::{Maintenance, Order, Request, RequestId, Response};
use standin_memory_cluster::{address, cluster_config};
use standin_node::driver::HostEvent;
use tokio::time::{Instant, sleep};

use self::host::{Shared, World, daemon};
use crate::fault_sequence::{Figures, Fnv, Told, beyond};

const NODES: usize = 3;
const ADDRESSES: u8 = 4;
const POLL: Duration = Duration::from_millis(5);
const TIMEOUT: Duration = Duration::from_secs(30);

/// Runs all faults.
pub(crate) async fn run() -> Told {
    let mut run = Run { world: Shared::new(&cluster_config(NODES, ADDRESSES)), figures: Figures::new() };
    let failure = run.faults().await.err().or_else(|| beyond(&run.figures));
    let world = run.world.lock();
    let (trace, mut hash) = (world.trace.clone(), Fnv::default());
    trace.bytes().for_each(|byte| hash.put(byte.into()));
    let wrong = world.split_brain.clone().or(failure);
    Told { figures: run.figures, notices: trace.lines().count(), trace, hash: hash.0, wrong }
}

struct Run {
    world: Shared,
    figures: Figures,
}

impl Run {
    async fn faults(&mut self) -> Result<(), String> {
        let (handle, network, mut ids) = (Handle::current(), NetSim::current(), Vec::new());
        for node in 0..NODES {
            let world = self.world.clone();
            let builder = handle.create_node().name(format!("n{node}")).ip(address(node));
            ids.push(builder.init(move || daemon(node, world.clone())).build().id());
            pause(0).await;
        }
        self.recovery("cluster: start").await?;

        let victim = self.victim().await?;
        network.clog_node(ids[victim]);
        self.failover("cluster: partition", victim).await?;
        network.unclog_node(ids[victim]);
        self.recovery("cluster: heal").await?;

        let victim = self.victim().await?;
        handle.pause(ids[victim]);
        self.failover("cluster: freeze", victim).await?;
        handle.resume(ids[victim]);
        self.recovery("cluster: thaw").await?;

        let victim = self.victim().await?;
        handle.kill(ids[victim]);
        self.world.lock().nodes[victim].lose_power();
        self.failover("cluster: kill", victim).await?;
        handle.restart(ids[victim]);
        self.recovery("cluster: restart").await?;

        let victim = self.victim().await?;
        self.order(victim, Order::Stop);
        self.failover("cluster: stop", victim).await?;
        self.until("cluster: exit", |world| world.nodes[victim].exit_status == Some(0)).await?;
        self.world.lock().nodes[victim].lose_power();
        handle.restart(ids[victim]);
        self.recovery("cluster: restart").await?;

        // A request about another node needs the streams in both directions, which the faults have broken.
        let victim = self.victim().await?;
        let asked = (victim + 1) % NODES;
        let drain = Request::Drain {
            node: victim as u32,
            state: Maintenance::Drained,
            seconds: None,
            force: false,
            by: None,
        };
        self.order(asked, Order::Request(RequestId(1), drain));
        self.failover("cluster: drain", victim).await?;
        self.until("cluster: response", |world| {
            world.nodes[asked].host.responses == [(RequestId(1), Response::Done)]
        })
        .await
    }

    fn order(&self, node: usize, order: Order) {
        let events = self.world.lock().nodes[node].events.clone();
        events.and_then(|events| events.send(HostEvent::Order(order)).ok()).expect("the daemon runs");
    }

    /// Lets the cluster settle, and draws a node that serves an address.
    async fn victim(&self) -> Result<usize, String> {
        pause(5).await;
        let (world, first) = (self.world.lock(), thread_rng().gen_range(0..NODES));
        let victim = (first..NODES).chain(0..first).find(|node| world.served(*node).next().is_some());
        victim.filter(|_| is_healthy(&world)).ok_or_else(|| "cluster: unhealthy again without a fault".into())
    }

    async fn failover(&mut self, what: &'static str, victim: usize) -> Result<(), String> {
        self.until(what, |world| serve_all(world, (0..NODES).filter(|node| *node != victim))).await?;
        pause(0).await;
        Ok(())
    }

    async fn recovery(&mut self, what: &'static str) -> Result<(), String> {
        self.until(what, is_healthy).await
    }

    /// Waits for a condition, and records how long that took.
    async fn until(&mut self, what: &'static str, holds: impl Fn(&World) -> bool) -> Result<(), String> {
        let began = Instant::now();
        while !holds(&self.world.lock()) {
            if began.elapsed() > TIMEOUT {
                return Err(format!("{what}: not within {} s", TIMEOUT.as_secs()));
            }
            sleep(POLL).await;
        }
        self.figures.push((what, began.elapsed()));
        Ok(())
    }
}

/// Sleeps for so many seconds, and up to two more.
async fn pause(seconds: u64) {
    let extra = Duration::from_micros(thread_rng().gen_range(0..2_000_000));
    sleep(Duration::from_secs(seconds) + extra).await;
}

fn serve_all(world: &World, nodes: impl Iterator<Item = usize>) -> bool {
    nodes.flat_map(|node| world.served(node)).count() == usize::from(ADDRESSES)
}

/// There is one leader, every node has a lease, and every address is served and in no other kernel.
fn is_healthy(world: &World) -> bool {
    world.nodes.iter().filter(|node| node.is_leader).count() == 1
        && (0..NODES).all(|node| world.is_open(node))
        && serve_all(world, 0..NODES)
        && world.nodes.iter().flat_map(|node| node.host.served()).count() == usize::from(ADDRESSES)
}
