//! What operators' tools ask about the daemon itself: times, counters, memory.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::bytes::Wire as _;
use standin_base::time::{Duration, Instant};

use super::super::context::Wake;
use super::super::control_answers::Answer;
use super::super::types::Pnn;
use super::super::wire::{
    MessageData, NodeReport, ReplyData, SrvIdMessage, Statistics, Text, TimeVal, Uptime,
};
use super::{Daemon, Out};

impl Daemon {
    pub(super) fn uptime(&self, now: Instant) -> Uptime {
        let at = |at: Option<Instant>| at.map_or_else(TimeVal::default, |at| self.state.time_of_day(at));
        Uptime {
            now: self.state.time_of_day(now),
            started: self.state.time_of_day(self.state.born),
            recovery_started: at(self.state.recovery_started),
            recovery_finished: at(self.state.recovery_finished),
        }
    }

    /// The counters, and how things are.
    pub(super) fn statistics(&self, now: Instant) -> Statistics {
        Statistics {
            num_clients: self.clients.count() as u32,
            recovering: self.state.recovery_mode as u32,
            memory_used: u32::try_from(self.memory_used()).unwrap_or(u32::MAX),
            started: self.state.time_of_day(self.counters.since().unwrap_or(self.state.born)),
            current: self.state.time_of_day(now),
            ..self.counters.counts(self.state.recoveries)
        }
    }

    /// What CTDB's own controls do not tell of this node; `check_output` is what a failed check printed, `unheard` are
    /// the nodes whose heartbeats do not arrive.
    pub(super) fn node_report(
        &self,
        now: Instant,
        check_output: Option<Vec<u8>>,
        unheard: Vec<Pnn>,
    ) -> Answer {
        let links = self.addresses.link_states().filter(|(_, up)| !up);
        let report = NodeReport {
            leader: self.rules.lease().map_or(self.state.leader, |lease| lease.leader),
            majority: self.rules.lease().map(|lease| lease.is_held),
            drained_for: self.timers.at(Wake::Enable).map(|end| end.since(now).as_secs() as u32),
            failed_check: self.events.failed_check().map(Text::from),
            links_down: links.map(|(interface, _)| Text::from(interface)).collect(),
            check_output: check_output.map(|output| Text::from(output.as_slice())),
            moved: self.placement.moved(self.state.own()),
            other_nodes: self.told.other_nodes(now).collect(),
            unheard,
        };
        Answer::data(ReplyData::Raw(report.to_bytes()))
    }

    /// Keeps what was counted, if it is time. Every round asks, so an interval is no shorter than
    /// the rounds are apart.
    pub(super) fn remember_counts(&mut self, now: Instant) {
        let interval = self.config.tunables.stat_history_interval();
        let until = self.counters.past_until().unwrap_or(self.state.born);
        if interval > Duration::ZERO && now.since(until) >= interval {
            let (started, current) = (self.state.time_of_day(until), self.state.time_of_day(now));
            self.counters.remember(now, self.state.recoveries, started, current);
        }
    }

    /// What takes room here: how many there are of it, and about how many bytes they take.
    fn memory(&self) -> [(&str, usize, usize); 12] {
        let room = |what, count: usize, each| (what, count, count.saturating_mul(each));
        let (srvids, words) = self.subscribers.counts();
        [
            room("the machine itself", 1, size_of::<Self>()),
            room("nodes", self.state.nodes.len(), 512),
            room("location masters", self.state.vnn_map.len(), size_of::<Pnn>()),
            room("questions under way", self.requests.count(), 64),
            room("clients", self.clients.count(), 256),
            room("connections of clients", self.clients.connections(), 96),
            room("registered server ids", srvids, 64),
            room("words left for later", words, 128),
            room("tunnels", self.tunnels.count(), 32),
            room("public addresses", self.addresses.iter().count(), 512),
            room("connections to public addresses", self.addresses.tickle_count(), 64),
            room("releases and takes that wait", self.releases.len() + self.takes.len(), 64),
        ]
    }

    fn memory_used(&self) -> usize {
        self.memory().iter().map(|(_, _, bytes)| bytes).sum()
    }

    /// DUMP_MEMORY: what takes room, a line each, and all together.
    pub(super) fn memory_report(&self) -> String {
        let mut report = format!("{:>10}  {:>12}  what\n", "count", "bytes, about");
        for (what, count, bytes) in self.memory() {
            report.push_str(&format!("{count:>10}  {bytes:>12}  {what}\n"));
        }
        report + &format!("{:>10}  {:>12}  all of it\n", "", self.memory_used())
    }

    /// MEM_DUMP: the report, to the node and server id that asked.
    pub(super) fn memory_wanted(&mut self, out: Out<'_>, asked: SrvIdMessage) {
        let data = self.memory_report().into_bytes();
        self.tell(out, asked.pnn, &MessageData::Raw { srvid: asked.srvid, data });
    }
}
