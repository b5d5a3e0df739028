//! The tick, ten a second: dial, ping, suspect.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::super::notice::Notice;
use super::super::plant::Plant;
use super::super::table::Ix;
use super::super::types::NodeFlags;
use super::super::wire::Kind;
use super::{Gossip, Out, TICK, Todo, Wake};

/// Nodes drawn each second; the one heard of longest ago is pinged.
const SAMPLE: usize = 5;

/// Node timeouts after which no answer is expected to a ping any more.
const FORGOTTEN: u64 = 2;

impl Gossip {
    /// The nodes for which there may be something to do, in the order of their places.
    fn nodes_due(&self, now: Instant) -> Vec<Ix> {
        let half = Duration(self.config.node_timeout.0 / 2);
        let mut due = self.table.neglected(now, half, self.turn());
        if let Some(replica) = self.manual.replica() {
            due.insert(replica.number());
        }
        due.ones().map(Ix::at_number).collect()
    }

    pub(super) fn tick(&mut self, now: Instant, out: Out<'_>) {
        self.timers.set(Wake::Cron, now + TICK);
        self.ticks += 1;
        let due = self.nodes_due(now);
        self.count_suspects();
        let due = self.dial_missing_links(now, out, due);
        if self.ticks.is_multiple_of(10) {
            self.ping_longest_silent(now);
            self.prune_links(now, out);
            if !self.keeps_data() {
                self.prune_bus_addresses();
                self.check_reachability(now, out);
                self.check_vote(now, out);
            }
        }
        let suspected = self.mark_silent_nodes(now, out, &due);
        if self.is_sparing() && self.reports_failures() {
            self.report_suspects(now);
        }
        self.data_tick(now, out);
        self.manual_deadline(now, out);
        if !self.table.me().is_master() {
            self.leave_chain(out);
            self.manual_step();
            self.election_step(now, out);
            if self.ticks.is_multiple_of(10) {
                self.migrate_if_orphaned(now, out);
            }
        }
        if suspected || !self.health.state.is_ok() {
            self.todo |= Todo::STATE;
        }
    }

    fn count_suspects(&mut self) {
        let table = &self.table;
        self.suspects.retain(|&at| table.get(at).flags.contains(NodeFlags::PFAIL));
        self.suspects_seen = self.suspects.len();
    }

    /// Dials nodes without a link and ends handshakes that take too long. Returns the nodes that remain.
    fn dial_missing_links(&mut self, now: Instant, out: Out<'_>, due: Vec<Ix>) -> Vec<Ix> {
        let limit = self.config.handshake_timeout();
        let for_ever = self.config.plants.has(Plant::HandshakeUnending);
        let mut left = Vec::with_capacity(due.len());
        for at in due {
            let node = self.table.get(at);
            if node.in_handshake() && now.since(node.since) > limit && !for_ever {
                if let Some(address) = Self::dial_address(node) {
                    out.notice(Notice::HandshakeExpired { address });
                }
                self.remove(now, out, at);
                continue;
            }
            left.push(at);
            if !node.has_link() && !node.flags.contains(NodeFlags::NOADDR) {
                self.dial(now, out, at);
            }
        }
        left
    }

    /// Of a few nodes drawn at random, pings the one heard of longest ago.
    fn ping_longest_silent(&mut self, now: Instant) {
        let mut oldest: Option<(Instant, Ix)> = None;
        for _ in 0..SAMPLE {
            let at = self.table.draw(&mut self.rng.pings);
            let node = self.table.get(at);
            if at == Ix::ME || !node.has_link() || !node.ping_sent.is_never() || node.in_handshake() {
                continue;
            }
            let heard = self.table.pong_received(at).get().unwrap_or(Instant::START);
            if oldest.is_none_or(|(known, _)| heard < known) {
                oldest = Some((heard, at));
            }
        }
        if let Some((_, at)) = oldest {
            self.ping(now, at, Kind::Ping);
        }
    }

    /// Pings nodes without an answer for half the node timeout, and marks those that are silent for a
    /// whole one as PFAIL. Returns whether there is a new suspect.
    fn mark_silent_nodes(&mut self, now: Instant, out: Out<'_>, due: &[Ix]) -> bool {
        let timeout = self.config.node_timeout;
        let half = Duration(timeout.0 / 2);
        let mut suspected = false;
        for &at in due {
            let node = self.table.get(at);
            if node.flags.intersects(NodeFlags::NOADDR | NodeFlags::HANDSHAKE) {
                continue;
            }
            let data = node.data_received.get().map_or(u64::MAX, |heard| now.since(heard).0);
            if let Some(link) = node.outbound
                && let Some(sent) = node.ping_sent.get()
                && let Some(known) = self.links.get(link)
                && now.since(known.since) > timeout
                && now.since(sent) > half
                // Redis never gives up one that the other end has forgotten, as long as it hears from
                // there: no ping goes out on it any more, and a FAIL is never undone.
                && (data > half.0 || known.open && now.since(sent.max(known.since)) > timeout.times(FORGOTTEN))
            {
                self.drop_link(now, out, link);
            }
            let node = self.table.get(at);
            let heard = self.table.pong_received(at).get().map_or(u64::MAX, |heard| now.since(heard).0);
            if node.has_link() && node.ping_sent.is_never() && heard > half.0 {
                self.ping(now, at, Kind::Ping);
                continue;
            }
            if self.manual.is_replica(at) && node.has_link() && self.table.me().is_master() {
                self.ping(now, at, Kind::Ping);
                continue;
            }
            let Some(sent) = node.ping_sent.get() else { continue };
            let silent = now.since(sent).0.min(data);
            if silent > timeout.0 && !node.is_failing() {
                let id = node.id;
                self.table.get_mut(at).flags.insert(NodeFlags::PFAIL);
                self.suspects.push(at);
                out.notice(Notice::Pfail { id, silent: Duration(silent) });
                suspected = true;
                // Redis waits for the next report, but reports are rare in a sparing cluster.
                if self.is_sparing() || self.config.plants.has(Plant::PfailCountedAsFail) {
                    self.fail_if_majority(now, out, at);
                }
            }
        }
        suspected
    }
}
