//! Every input's way in, and what it leaves to be done before it ends.
//!
//! Here alone clients' requests are handed to `commands`.

use standin_base::host::{Done, Fact, Job};
use standin_base::machine::{Deadline, Depth, Input, JobId, LinkId, LinkInput, Machine, Outbox, Why};
use standin_base::time::Instant;

use super::super::bus_links::{BUS, CLIENTS, TLS_CLIENTS};
use super::super::notice::Notice;
use super::super::types::NodeFlags;
use super::super::wire::Kind;
use super::receive::Publication;
use super::startup::Boot;
use super::wall_clock::WallClock;
use super::{Gossip, Order, Out, Todo, Wake};

impl Machine for Gossip {
    type Job = Job;
    type Done = Done;
    type Fact = Fact;
    type Order = Order;
    type Notice = Notice;

    fn handle(&mut self, now: Instant, input: Input<'_, Self>, out: &mut Outbox<Self>) {
        if self.over {
            return;
        }
        self.clients.begin();
        self.input(now, out, input);
        if !self.over {
            self.settle(now, out);
        }
    }

    fn next_deadline(&self) -> Option<Deadline> {
        if self.over { None } else { self.timers.next() }
    }

    fn check(&self, depth: Depth) {
        let me = self.table.me();
        assert!(me.flags.contains(NodeFlags::MYSELF), "this node lost itself");
        // Of a large table only now and then: it is walked as a whole.
        let pongs = self.traffic.received[usize::from(Kind::Pong.to_wire())];
        let now_and_then = self.table.len() <= 64 || pongs % 1_024 == 1_023;
        if depth == Depth::Whole && now_and_then && !self.over {
            self.table.check();
            self.check_links();
            assert!(self.last_vote <= self.current_epoch, "a vote in an epoch to come");
            assert!(me.is_master() != me.flags.contains(NodeFlags::REPLICA), "master and replica at once");
        }
    }
}

impl Gossip {
    fn input(&mut self, now: Instant, out: Out<'_>, input: Input<'_, Self>) {
        match input {
            Input::Link(link, LinkInput::Bytes(bytes)) => self.bytes(now, out, link, bytes),
            Input::Link(link, input) => self.link(now, out, link, input),
            Input::Wake => self.woken(now, out),
            Input::Port(port, answer) => self.port(now, out, port, answer.err()),
            Input::Job(job, done) => self.job_done(now, out, job, done),
            Input::Fact(Fact::TimeOfDay { offset }) => self.wall = WallClock(offset),
            Input::Fact(Fact::Woke { slept }) => out.notice(Notice::Woke { slept }),
            Input::Fact(Fact::Spent(spent)) => self.spent = Some(spent),
            Input::Fact(_) => {}
            Input::Order(Order::Stop) => self.stop(out),
        }
    }

    /// Bytes of our master's data, of the bus or of a client.
    fn bytes(&mut self, now: Instant, out: Out<'_>, link: LinkId, mut bytes: &[u8]) {
        if self.replication.is_link(link) {
            return self.data_bytes(now, out, link, bytes);
        }
        if self.links.get(link).is_none() {
            self.question_bytes(now, out, link, bytes);
            return self.client_bytes(now, out, link, bytes);
        }
        self.traffic.bytes_received += bytes.len() as u64;
        while let Some(frame) = self.next_packet(now, out, link, &mut bytes) {
            if let Some(Publication { sharded, channel, message }) =
                self.receive_packet(now, out, link, &frame)
            {
                self.publish(sharded, channel, message);
            }
        }
    }

    fn link(&mut self, now: Instant, out: Out<'_>, link: LinkId, input: LinkInput<'_>) {
        match input {
            LinkInput::Opened { .. } if self.replication.is_link(link) => self.data_opened(now, link),
            LinkInput::Opened { .. } if self.questions.is_link(link) => self.question_opened(link),
            LinkInput::Opened { local } => {
                if let Some(at) = self.opened(link, &local) {
                    self.greet(now, out, link, at);
                }
            }
            LinkInput::Accepted { port: BUS, from, local, .. } => {
                self.accept(now, out, link, (&from, &local));
            }
            LinkInput::Accepted { port: port @ (CLIENTS | TLS_CLIENTS), from, local, .. } => {
                let rights = self.anonymous_rights();
                let plain = port == CLIENTS;
                if self.clients.accepted(now, link, (&from, &local), rights, plain) {
                    self.screen_client(now, out, link);
                } else {
                    self.refuse_client(out, link);
                }
            }
            LinkInput::Closed(why) => self.closed(now, out, link, why),
            LinkInput::Accepted { .. } | LinkInput::Bytes(_) | LinkInput::Drained => {}
        }
    }

    fn closed(&mut self, now: Instant, out: Out<'_>, link: LinkId, why: Why) {
        if self.replication.is_link(link) {
            return self.lose_master(out);
        }
        if self.questions.is_link(link) {
            return self.question_ended(now, out, link);
        }
        self.drop_unsent(link);
        if self.clients.closed(link) {
            return self.replica_gone(link);
        }
        if why == Why::Overflow {
            self.traffic.overflowed += 1;
        }
        self.forget_link(now, out, link, Some(why));
    }

    fn job_done(&mut self, now: Instant, out: Out<'_>, job: JobId, done: Done) {
        match done {
            Done::Read(read) => self.state_read(now, out, job, read.as_deref()),
            Done::Wrote(wrote) => {
                if self.saved(now, out, job, wrote) {
                    self.broadcast_pong(now);
                }
                self.send_saved_votes(now, out);
            }
            Done::Kept(kept) => self.settings_kept(now, out, job, kept),
            // No other job was begun.
            Done::Scripts(_) | Done::Script(_) | Done::Address(_) | Done::Announced | Done::Lock(_) => {}
        }
    }

    fn woken(&mut self, now: Instant, out: Out<'_>) {
        if self.boot == Boot::Unborn {
            return self.read_state(out);
        }
        while let Some(wake) = self.timers.pop_due(now) {
            match wake {
                Wake::Cron => {
                    self.tick(now, out);
                    self.questions_tick(now, out);
                    self.end_shard_channels();
                }
                Wake::Save => self.state_writer.due = true,
            }
        }
    }

    /// What Redis does before it sleeps: everything an input left, then the saving, then the
    /// sending.
    fn settle(&mut self, now: Instant, out: Out<'_>) {
        if self.boot != Boot::Done {
            return self.flush(now, out);
        }
        self.resume_clients(now, out);
        if self.todo.contains(Todo::CLIENTS) {
            self.screen_clients(now, out);
        }
        if self.todo.contains(Todo::MANUAL) {
            self.manual_step();
        }
        if self.todo.contains(Todo::ELECTION) {
            self.election_step(now, out);
        }
        if self.todo.contains(Todo::STATE) {
            self.update_state(now, out);
        }
        self.flush(now, out);
    }

    fn stop(&mut self, out: Out<'_>) {
        out.notice(Notice::Stopping);
        self.save_data(Instant::NEVER);
        self.state_writer.stopping = true;
        if self.boot == Boot::Done { self.todo |= Todo::SYNC } else { self.exit(out, 0) }
    }
}
