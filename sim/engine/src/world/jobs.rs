//! What a host does for its daemon: files, scripts, addresses, announcements, the lock.

use standin_base::address_options::AddressOptions;
use standin_base::host::{Done, Fact, Job, LockNews, ScriptEnd};
use standin_base::machine::{JobId, Machine};
use standin_base::time::Duration;

use super::disk::DiskJob;
use super::fault::Target;
use super::host::{QueuedInput, Running};
use super::ids::HostId;
use super::lock::{self, Taken};
use super::scripts::{ScriptAction, ScriptRun, ScriptView};
use super::{Event, World};

/// How long a small file takes to read, and to write durably.
const READ: (Duration, Duration) = (Duration(50), Duration(400));
pub(super) const WRITE: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(12));
/// How long one netlink request takes.
const NETLINK: (Duration, Duration) = (Duration(100), Duration(900));
/// How often a job of a suspended host checks whether it has woken.
const ASLEEP: Duration = Duration::from_millis(500);
/// How often a job checks whether its disk is still stalled.
const STALLED: Duration = Duration::from_millis(50);
/// How long the lock's helper takes to start and try.
const LOCK: (Duration, Duration) = (Duration::from_millis(3), Duration::from_millis(15));

impl<M: Machine> World<M> {
    pub(super) fn start_job(&mut self, host: HostId, job: JobId, what: Job) {
        let there = &mut self.hosts[host.index()];
        there.uses_disk |= matches!(what, Job::ReadFile { .. } | Job::WriteFile { .. });
        there.uses_locks |= matches!(what, Job::HoldLock { .. });
        let (low, high) = match &what {
            Job::ReadFile { .. } | Job::ListScripts { .. } => READ,
            Job::WriteFile { .. } | Job::KeepSettings { .. } => WRITE,
            Job::HoldLock { .. } => LOCK,
            Job::AddAddress(_) | Job::DropAddress(_) | Job::Announce { .. } | Job::Tickle { .. } => NETLINK,
            Job::RunScript { path, event, arguments, limit } => {
                return self.start_script(host, job, &ScriptRun { path, event, arguments }, *limit);
            }
        };
        let stream = match (&what, &mut self.announcements) {
            (Job::Announce { .. }, Some(own)) => own,
            _ => &mut self.effort,
        };
        let takes = stream.span(low, high);
        if self.stops_at_writes && matches!(what, Job::WriteFile { .. }) {
            self.write_begun = Some((host, takes));
        }
        self.schedule_job(host, job, takes, Work::Do(what));
    }

    pub(super) fn start_disk_job(&mut self, host: HostId, job: JobId, what: DiskJob) {
        let (low, high) =
            if matches!(what, DiskJob::Read(_) | DiskJob::Append(..)) { READ } else { self.sync_time };
        let there = &mut self.hosts[host.index()];
        let takes = there.disk.busy_until.since(self.now) + self.effort.span(low, high);
        (there.uses_disk, there.disk.busy_until) = (true, self.now + takes);
        if self.stops_at_writes && !matches!(what, DiskJob::Read(_)) {
            self.write_begun = Some((host, takes));
        }
        let Some(process) = &mut there.process else { return };
        process.disk_jobs.push_back((job, what));
        self.schedule_job(host, job, takes, Work::Disk);
    }

    pub(super) fn schedule_job(&mut self, host: HostId, job: JobId, takes: Duration, work: Work) {
        let Some(process) = &mut self.hosts[host.index()].process else { return };
        let running = match &work {
            Work::Do(Job::HoldLock { name }) => Running::WaitsForLock(name.clone()),
            Work::Do(_) | Work::Script(..) | Work::Disk | Work::Modelled | Work::ModelledRead => {
                Running::Plain
            }
        };
        let former = process.jobs.insert(job, running);
        assert!(former.is_none(), "{host} started {job:?} while a job of that number was under way");
        let life = process.life;
        self.schedule.push(self.now + takes, Event::Job { host, life, job, work: Box::new(work) });
    }

    /// The time a job takes has passed: its effect and its answer happen together.
    pub(super) fn finish_job(&mut self, host: HostId, life: u32, job: JobId, work: Work) {
        let is_awaited = |world: &Self| {
            let process = world.host(host).process.as_ref();
            process.is_some_and(|process| process.life == life && process.jobs.contains_key(&job))
        };
        if !is_awaited(self) {
            return;
        }
        let again = |work| Event::Job { host, life, job, work: Box::new(work) };
        let there = &mut self.hosts[host.index()];
        if there.suspended.is_some() {
            // The job sleeps with its host, and ends when that wakes.
            if self.model.is_some() {
                return there.sleeping_jobs.push(again(work));
            }
            // Polling makes it late, which the recorded traces of the other protocols depend on.
            return self.schedule.push(self.now + ASLEEP, again(work));
        }
        let uses_disk = matches!(
            work,
            Work::Disk | Work::ModelledRead | Work::Do(Job::ReadFile { .. } | Job::WriteFile { .. })
        );
        if uses_disk && there.disk.is_stalled() {
            return self.schedule.push(self.now + STALLED, again(work));
        }
        let done = match work {
            Work::Script(acts, end) => Some(Done::Script(self.script_ends(host, acts, end))),
            Work::Do(what) => self.perform(host, what),
            Work::Modelled | Work::ModelledRead => {
                let Some(process) = &mut there.process else { return };
                process.jobs.remove(&job);
                let Some(done) = process.results.remove(&job) else { return };
                return self.deliver(host, QueuedInput::OwnJob(job, done));
            }
            Work::Disk => {
                let Some(process) = &mut there.process else { return };
                // After a suspend, jobs wake in any order.
                let Some((_, what)) = process.disk_jobs.pop_front_if(|(first, _)| *first == job) else {
                    return self.schedule.push(self.now + WRITE.1, again(work));
                };
                Some(there.disk.perform(what))
            }
        };
        // The daemon may have heard of the effect before the answer, and cancelled the job or ended.
        if let Some(done) = done.filter(|_| is_awaited(self)) {
            self.answer_job(host, job, done);
        }
    }

    /// Tells the daemon how a job went. That ends the job, unless it holds a lock from now on.
    fn answer_job(&mut self, host: HostId, job: JobId, done: Done) {
        let Some(process) = &mut self.hosts[host.index()].process else { return };
        if done != Done::Lock(LockNews::Held) {
            process.jobs.remove(&job);
        } else if let Some(running) = process.jobs.get_mut(&job)
            && let Running::WaitsForLock(name) = running
        {
            *running = Running::HoldsLock(std::mem::take(name));
        }
        self.deliver(host, QueuedInput::Job(job, Box::new(done)));
    }

    /// Asks the protocol what a script does, and the host what becomes of that.
    fn start_script(&mut self, host: HostId, job: JobId, run: &ScriptRun<'_>, limit: Duration) {
        let there = &self.hosts[host.index()];
        let view = ScriptView { host, now: self.now, kernel: &there.kernel, disk: &there.disk };
        let outcome = self.translator.script(&view, run);
        let planned = there.scripts.plan(run, &outcome, limit, &mut self.scripts);
        let acts = if planned.acts { outcome.acts } else { Vec::new() };
        self.schedule_job(host, job, planned.takes, Work::Script(acts, planned.end));
    }

    /// Carries out a script's acts, and ends it.
    fn script_ends(&mut self, host: HostId, acts: Vec<ScriptAction>, end: ScriptEnd) -> ScriptEnd {
        for act in acts {
            let kernel = &mut self.hosts[host.index()].kernel;
            let done = match act {
                // The time it takes covers the check for duplicates.
                ScriptAction::Add(placed) => {
                    let options = AddressOptions { duplicate_detection: false, ..AddressOptions::OWN };
                    kernel.put(&placed, options)
                }
                ScriptAction::Drop(placed) => kernel.drop_address(&placed),
                ScriptAction::InterfaceUp(name) => kernel.set_admin(&name, true),
                ScriptAction::Say(to, bytes) => {
                    self.scripted_send_once(host, &to, bytes);
                    Ok(Vec::new())
                }
            };
            match done {
                Ok(facts) if facts.is_empty() => {}
                Ok(facts) => self.kernel_changed(host, facts),
                Err(_) if end == ScriptEnd::Ok => return ScriptEnd::Failed(1),
                Err(_) => return end,
            }
        }
        end
    }

    fn perform(&mut self, host: HostId, what: Job) -> Option<Done> {
        let now = self.now;
        let there = &mut self.hosts[host.index()];
        Some(match what {
            Job::ReadFile { name } => there.disk.perform(DiskJob::Read(name)),
            Job::WriteFile { name, content } => Done::Wrote(there.disk.write_durably(&name, &content)),
            // No daemon of the world was started from one.
            Job::KeepSettings { .. } => Done::Kept(Err("no such file".into())),
            Job::AddAddress(placed) => {
                let facts = self.put_public(host, &placed);
                Done::Address(facts.map(|facts| self.kernel_changed(host, facts)))
            }
            Job::DropAddress(placed) => {
                let facts = there.kernel.take_off(&placed.interface, placed.address);
                Done::Address(facts.map(|facts| self.kernel_changed(host, facts)))
            }
            Job::Announce { interface, address } => {
                self.announce(host, &interface, address);
                Done::Announced
            }
            Job::HoldLock { name } => match self.locks.take(&name, host, now) {
                Taken::Held => Done::Lock(LockNews::Held),
                Taken::Busy => Done::Lock(LockNews::Busy),
                Taken::Failed => Done::Lock(LockNews::Failed),
                Taken::Stalled(until) => {
                    self.schedule.push(until, Event::LockTimeout);
                    return None;
                }
            },
            Job::ListScripts { .. } => Done::Scripts(Ok(there.scripts.installed().to_vec())),
            // No simulated client waits for it.
            Job::Tickle { .. } => Done::Announced,
            Job::RunScript { .. } => unreachable!("a script is planned when it starts"),
        })
    }

    /// Tells the daemon, the clients and the streams what changed in a kernel.
    pub(super) fn kernel_changed(&mut self, host: HostId, facts: Vec<Fact>) {
        self.forget_vanished(host, &facts);
        self.changed();
        if facts.iter().any(|fact| matches!(fact, Fact::Appeared(_))) {
            self.guard_sees(host);
        }
        for fact in facts {
            self.deliver(host, QueuedInput::Fact(Box::new(fact)));
        }
        self.schedule_kernel(host);
    }

    /// Tells the jobs that wait for a lock or hold it.
    pub(super) fn tell_locks(&mut self, news: Vec<lock::News>) {
        for lock::News { host, name, news } in news {
            let Some(process) = self.hosts[host.index()].process.as_mut() else { continue };
            // A process may hold a lock and try it at the same time, or try it twice.
            let concerned =
                if news == LockNews::Lost { Running::HoldsLock(name) } else { Running::WaitsForLock(name) };
            let jobs = process.jobs.iter().filter(|(_, running)| **running == concerned);
            let jobs: Vec<_> = jobs.map(|(&job, _)| job).collect();
            for (place, job) in jobs.into_iter().enumerate() {
                let news = if news == LockNews::Held && place > 0 { LockNews::Busy } else { news };
                self.answer_job(host, job, Done::Lock(news));
            }
        }
    }

    pub(super) fn lock_timeout(&mut self) {
        let over = self.locks.give_up(self.now);
        self.tell_locks(over);
    }

    pub(super) fn storage(&mut self, who: Target, storage: lock::Storage) {
        self.each(who, |world, host| {
            let news = world.locks.set_storage(host, storage);
            world.tell_locks(news);
        });
    }

    pub(super) fn heal_locks(&mut self) {
        let mut news = self.locks.set_stalled(false);
        for host in self.members() {
            news.extend(self.locks.set_storage(host, lock::Storage::Fine));
        }
        self.tell_locks(news);
    }

    pub(super) fn cancel_job(&mut self, host: HostId, job: JobId) {
        let Some(process) = self.hosts[host.index()].process.as_mut() else { return };
        process.disk_jobs.retain(|(waiting, _)| *waiting != job);
        process.results.remove(&job);
        match process.jobs.remove(&job) {
            Some(Running::HoldsLock(name)) => self.locks.release(&name, host),
            Some(waited @ Running::WaitsForLock(_)) if process.jobs.values().any(|it| *it == waited) => {}
            Some(Running::WaitsForLock(name)) => self.locks.withdraw(&name, host),
            Some(Running::Plain) | None => {}
        }
    }
}

/// What is left to do when a job's time has passed.
#[derive(Clone, Debug)]
pub(super) enum Work {
    /// What a script does at its end, and how it ends.
    Script(Vec<ScriptAction>, ScriptEnd),
    /// The whole job, then its answer.
    Do(Job),
    /// The first of the process's jobs on the disk.
    Disk,
    /// The result that the kit has prepared.
    Modelled,
    /// The same, once the disk answers.
    ModelledRead,
}
