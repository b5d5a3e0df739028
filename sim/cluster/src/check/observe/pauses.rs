//! What a cluster must know of `pause` and `resume`, judged by the requests and their answers.
//!
//! Nothing is certain any more once a command has timed out, has overlapped with another, or was given on a node that may
//! have missed the one before.

use standin_base::time::Duration;
use standin_cluster::Request;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::host_set::HostSet;
use crate::daemon::Simulated;
use crate::host;

/// How late the end of a pause may be seen, beyond the drift of clocks.
const SLACK: Duration = Duration::from_millis(500);

/// A `pause` or a `resume`.
#[derive(Clone, Copy, Debug)]
struct Command {
    pauses: bool,
    seconds: Option<u32>,
    /// The host that was asked, the life of its daemon, and the index of the request there.
    request: (HostId, u32, usize),
    asked: Moment,
}

#[derive(Debug, Default)]
pub(crate) struct Pauses {
    /// For each host the life of its daemon, and how many of its requests have been seen.
    seen: Vec<(u32, usize)>,
    open: Option<Command>,
    /// The last command that was carried out, and when it was answered.
    last: Option<(Command, Moment)>,
    is_uncertain: bool,
    /// The hosts whose daemon surely knows the last command.
    pub(crate) informed: HostSet,
    /// The jumps of all clocks so far, and when a clock or a daemon last was unreliable.
    clocks: (u32, Moment),
}

impl Pauses {
    /// Follows requests, answers and restarts. Returns the time at which a command was given that has just succeeded.
    pub(crate) fn refresh(&mut self, world: &World<impl Simulated>, are_reliable: bool) -> Option<Moment> {
        self.seen.resize(world.members().count(), (0, 0));
        let mut jumps = 0;
        for host in world.members() {
            let (there, (life, seen)) = (world.host(host), self.seen[host.index()]);
            jumps += there.clock.jumps();
            if !there.runs() || there.lives != life {
                self.informed = self.informed.without(host);
            }
            let requests = host::activity(world, host).map_or(&[][..], |it| &it.requests);
            self.seen[host.index()] = (there.lives, requests.len());
            for (index, (request, _)) in
                requests.iter().enumerate().skip(if there.lives == life { seen } else { 0 })
            {
                let seconds =
                    if let Request::Pause { seconds, .. } = request { Some(*seconds) } else { None };
                if seconds.is_some() || *request == Request::Resume {
                    let (request, asked) = ((host, there.lives, index), world.now());
                    let command =
                        Command { pauses: seconds.is_some(), seconds: seconds.flatten(), request, asked };
                    self.is_uncertain |= self.open.replace(command).is_some();
                }
            }
        }
        if jumps != self.clocks.0 || !are_reliable {
            self.clocks = (jumps, if are_reliable { world.now() } else { Moment::NEVER });
        } else if self.clocks.1 == Moment::NEVER {
            self.clocks.1 = world.now();
        }
        self.follow_answer(world)
    }

    fn follow_answer(&mut self, world: &World<impl Simulated>) -> Option<Moment> {
        let command @ Command { request: (on, life, index), asked, .. } = self.open?;
        let activity = host::activity(world, on).filter(|_| world.host(on).lives == life)?;
        let is_done = activity.requests[index].1?;
        self.open = None;
        if !is_done {
            self.is_uncertain |= world.now() != asked;
            return None;
        }
        self.is_uncertain |= self.last.is_some() && !self.informed.contains(on);
        (self.last, self.informed) = (Some((command, world.now())), HostSet::default().with(on));
        Some(asked)
    }

    /// These hosts have been in contact for a while.
    pub(crate) fn spread(&mut self, nodes: HostSet) {
        if !(nodes & self.informed).is_empty() {
            self.informed = self.informed | nodes;
        }
    }

    /// When the last command was answered.
    pub(crate) fn answered(&self) -> Option<Moment> {
        self.last.map(|(_, at)| at)
    }

    /// Whether the informed hosts have surely been paused from `from` until `now`, or surely not.
    pub(crate) fn state(&self, from: Moment, now: Moment) -> Option<bool> {
        if self.is_uncertain || self.open.is_some() {
            return None;
        }
        let Some((command, answered)) = self.last else { return Some(false) };
        let Some(seconds) = command.seconds else { return (answered <= from).then_some(command.pauses) };
        let lasts = |per_second| Duration::from_millis(per_second).times(seconds.into());
        match () {
            () if self.clocks.1 > command.asked || answered > from => None,
            () if now < command.asked + lasts(950) => Some(true),
            () => (answered + lasts(1_050) + SLACK <= from).then_some(false),
        }
    }

    /// Whether a pause may have been in effect since `from` among these nodes, which have been in contact since.
    pub(crate) fn may_apply(&self, nodes: HostSet, from: Moment, now: Moment) -> bool {
        self.state(from, now) != Some(false) || self.last.is_some() && !(nodes - self.informed).is_empty()
    }
}
