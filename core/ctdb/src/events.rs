//! The node's events, one at a time: the scripts of the events directory, and public addresses
//! where no script sees to them.
//!
//! What follows an event is the asker's: it comes with the [`Wanted`] event and goes back with
//! how that ended. Whether an event may run in a recovery is asked before it is wanted.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::{AddressError, Done, FileError, Job, Placed, Script, ScriptEnd};
use standin_base::machine::JobId;
use standin_base::time::{Duration, Instant};

use super::config::Fixes;
use super::context::Cx;
use super::jobs::Purpose;
use super::notice::Notice;

/// Enabled, it sees to addresses, and we do not.
const ADDRESS_SCRIPT: &str = "10.interface";

/// The file by whose name the host hands out what the script printed that the last monitor event failed at:
/// its first line, shortened.
pub const CHECK_OUTPUT: &str = "monitor.output";
/// What the host knows beside the machine, where [`HOST_STATE`](super::types::Opcode::HOST_STATE) asks for it.
pub const HOST_STATE: &str = "host.state";
/// Before an address: its moves, where [`ADDRESS_MOVES`](super::types::Opcode::ADDRESS_MOVES) asks for them.
pub const MOVES_OF: &str = "moves-of:";

/// What scripts are told for an interface that is not known.
const NO_INTERFACE: &str = "__none__";

/// Events that may wait. (Our limit: addresses have one each at most, and nothing else has cause
/// for so many.)
const WAITING_MAX: usize = 4096;

/// As long as the longest `EventScriptTimeout`.
const FOR_EVER: Duration = Duration::from_secs(u32::MAX as u64);

/// What a script is told to do, in the order of [`EVENTS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Event {
    /// The daemon begins.
    Init,
    /// The daemon is about to serve its clients.
    Setup,
    /// The first recovery is over.
    Startup,
    /// A recovery has begun.
    StartRecovery,
    /// The recovery is over.
    Recovered,
    /// An address is ours from now on.
    TakeIp,
    /// An address is no longer ours.
    ReleaseIp,
    /// An address moves between interfaces.
    UpdateIp,
    /// Addresses are about to be moved somewhere in the cluster.
    StartIpReallocate,
    /// Addresses have been moved somewhere in the cluster.
    IpReallocated,
    /// Is all well?
    Monitor,
    /// The daemon ends.
    Shutdown,
}

/// What scripts can get as their first argument.
pub const EVENTS: &[&str] = &[
    "init",
    "setup",
    "startup",
    "startrecovery",
    "recovered",
    "takeip",
    "releaseip",
    "updateip",
    "startipreallocate",
    "ipreallocated",
    "monitor",
    "shutdown",
];

impl Event {
    /// Its name: what scripts get as their first argument.
    pub(super) const fn name(self) -> &'static str {
        EVENTS[self as usize]
    }

    /// Whether it may run while the recovery mode is active; a control that needs another one
    /// is refused.
    pub(super) const fn allowed_in_recovery(self) -> bool {
        match self {
            Self::Init | Self::Setup | Self::StartRecovery | Self::ReleaseIp | Self::IpReallocated => true,
            Self::StartIpReallocate | Self::Shutdown => true,
            Self::Startup | Self::Recovered | Self::TakeIp | Self::UpdateIp | Self::Monitor => false,
        }
    }

    /// Whether ctdbd takes a hang for success.
    const fn forgives_a_hang(self) -> bool {
        match self {
            Self::StartRecovery | Self::Recovered | Self::TakeIp | Self::ReleaseIp | Self::Shutdown => true,
            Self::Init | Self::Setup | Self::Startup | Self::UpdateIp | Self::IpReallocated => false,
            Self::StartIpReallocate | Self::Monitor => false,
        }
    }
}

/// How an event ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Ended {
    /// Every script succeeded.
    Ok,
    /// A script did not, and those after it did not run.
    Failed,
    /// `EventScriptTimeout` passed.
    TimedOut,
    /// The event had to make way, or was not begun at all.
    Cancelled,
}

impl Ended {
    /// The status of the control that ran the event: 0, or a positive errno (8 ENOEXEC,
    /// 110 ETIMEDOUT, 125 ECANCELED). A hang of some events is forgiven.
    pub(super) const fn status(self, event: Event) -> i32 {
        match self {
            Self::Ok => 0,
            Self::TimedOut if event.forgives_a_hang() => 0,
            Self::Failed => 8,
            Self::TimedOut => 110,
            Self::Cancelled => 125,
        }
    }
}

/// An event that is wanted, and what is to follow it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Wanted<T> {
    event: Event,
    /// What the scripts are told besides.
    arguments: Vec<String>,
    /// What we do ourselves after the scripts, if none of them does.
    placing: VecDeque<Job>,
    /// Like the monitor event, it is ended by any other.
    #[cfg_attr(feature = "serde", serde(default))]
    gives_way: bool,
    then: T,
}

impl<T> Wanted<T> {
    /// An event that is not to be.
    pub(super) fn cancelled(self) -> (Event, T, Ended) {
        (self.event, self.then, Ended::Cancelled)
    }

    /// An event at whose end addresses are given up that are left over.
    pub(super) fn dropping(event: Event, left: Vec<Placed>, then: T) -> Self {
        Self { placing: left.into_iter().map(Job::DropAddress).collect(), ..Self::plain(event, then) }
    }

    /// An event that is about no address.
    pub(super) fn plain(event: Event, then: T) -> Self {
        let moves = matches!(event, Event::TakeIp | Event::ReleaseIp | Event::UpdateIp);
        assert!(!moves, "{} is about an address", event.name());
        Self { event, arguments: Vec::new(), placing: VecDeque::new(), gives_way: false, then }
    }

    /// An event about no address that must not keep others waiting.
    pub(super) fn giving_way(event: Event, then: T) -> Self {
        Self { gives_way: true, ..Self::plain(event, then) }
    }

    /// Scripts hear of an address that has come, gone or moved; nothing is left to be done about it.
    pub(super) fn telling(event: Event, interfaces: &[&str], address: IpAddr, prefix: u8, then: T) -> Self {
        let mut arguments: Vec<_> = interfaces.iter().map(ToString::to_string).collect();
        arguments.extend([address.to_string(), prefix.to_string()]);
        Self { event, arguments, placing: VecDeque::new(), gives_way: false, then }
    }

    /// An address comes to this interface.
    pub(super) fn take(to: Placed, then: T) -> Self {
        let told = Self::telling(Event::TakeIp, &[&to.interface], to.address, to.prefix, then);
        Self { placing: [Job::AddAddress(to)].into(), ..told }
    }

    /// An address leaves the interface we put it on, if we know of one. `found` is where the
    /// kernel has it: it may be elsewhere too, put there by hand.
    pub(super) fn release(
        address: IpAddr,
        prefix: u8,
        from: Option<String>,
        found: Vec<Placed>,
        then: T,
    ) -> Self {
        let interface = from.as_deref().unwrap_or(NO_INTERFACE);
        let told = Self::telling(Event::ReleaseIp, &[interface], address, prefix, then);
        let ours = from.map(|interface| Placed { interface, address, prefix });
        Self { placing: leaving(ours, found).map(Job::DropAddress).collect(), ..told }
    }

    /// An address moves to this interface from the one we put it on, if we know of one. `found`
    /// is as in [`release`](Self::release).
    pub(super) fn update(to: Placed, from: Option<String>, found: Vec<Placed>, then: T) -> Self {
        let interfaces = [from.as_deref().unwrap_or(NO_INTERFACE), &to.interface];
        let told = Self::telling(Event::UpdateIp, &interfaces, to.address, to.prefix, then);
        let ours = from.map(|interface| Placed { interface, ..to.clone() });
        let elsewhere = leaving(ours, found).filter(|placed| placed.interface != to.interface);
        let mut placing: VecDeque<_> = elsewhere.map(Job::DropAddress).collect();
        placing.push_back(Job::AddAddress(to));
        Self { placing, ..told }
    }
}

/// Where an address has to be taken off: wherever the kernel has it, or where we put it if the kernel
/// has not told of it yet.
fn leaving(ours: Option<Placed>, found: Vec<Placed>) -> impl Iterator<Item = Placed> {
    ours.filter(|_| found.is_empty()).into_iter().chain(found)
}

/// The event under way and those that wait.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Events<T> {
    /// A script sees to addresses, as far as the last list of scripts says.
    stock: bool,
    running: Option<Running<T>>,
    waiting: VecDeque<Wanted<T>>,
    /// The script that the last monitor event failed at.
    #[cfg_attr(feature = "serde", serde(default))]
    failed_check: Option<String>,
}

/// The event under way.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Running<T> {
    /// What went wrong, where leftovers are still to go.
    bad: Option<Ended>,
    /// A script sees to addresses.
    stock: bool,
    wanted: Wanted<T>,
    /// When its time is over, all scripts together; never if `EventScriptTimeout` is 0.
    until: Option<Instant>,
    limit: Duration,
    /// What is being done: the only job whose answer counts.
    job: JobId,
    step: Step,
    /// The scripts to come, without `.script`.
    scripts: VecDeque<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Step {
    /// The list of scripts.
    List,
    /// A script, without `.script`.
    Script(String),
    /// An address.
    Place,
}

impl<T> Default for Events<T> {
    fn default() -> Self {
        Self { stock: true, running: None, waiting: VecDeque::new(), failed_check: None }
    }
}

impl<T> Events<T> {
    /// Begins an event, or lets it wait for those before it. What is returned has ended: the
    /// monitor event under way, which any other event ends, or this very event (a monitor event
    /// never waits).
    pub(super) fn request(&mut self, cx: &mut Cx<'_>, wanted: Wanted<T>) -> Option<(Event, T, Ended)> {
        let is_monitor = wanted.event == Event::Monitor;
        let ended = if is_monitor { None } else { self.interrupt(cx) };
        if self.running.is_none() {
            self.running = Some(Running::begin(cx, wanted));
        } else if is_monitor || self.waiting.len() >= WAITING_MAX {
            return Some(wanted.cancelled());
        } else {
            self.waiting.push_back(wanted);
        }
        ended
    }

    /// Ends the event under way if any other would end it. No event waits behind such a one.
    pub(super) fn interrupt(&mut self, cx: &mut Cx<'_>) -> Option<(Event, T, Ended)> {
        self.cancel_running(cx, |running| running.event == Event::Monitor || running.gives_way)
            .map(Wanted::cancelled)
    }

    /// Ends the event under way, if it is such a one.
    fn cancel_running(&mut self, cx: &mut Cx<'_>, such: impl Fn(&Wanted<T>) -> bool) -> Option<Wanted<T>> {
        let running = self.running.take_if(|running| such(&running.wanted))?;
        cx.cancel(running.job);
        Some(running.wanted)
    }

    /// A job of the purpose [`Purpose::Event`] was answered. What is returned has ended, and the
    /// next event has begun.
    pub(super) fn done(&mut self, cx: &mut Cx<'_>, job: JobId, done: Done) -> Option<(Event, T, Ended)> {
        let running = self.running.as_mut().filter(|running| running.job == job)?;
        let ended = running.go_on(cx, done);
        self.stock = running.stock;
        let ended = ended?;
        let Running { wanted: Wanted { event, then, .. }, step, .. } = self.running.take()?;
        if event == Event::Monitor {
            self.failed_check = match step {
                Step::Script(script) if ended != Ended::Ok => Some(script),
                Step::List | Step::Script(_) | Step::Place => None,
            };
        }
        self.running = self.waiting.pop_front().map(|wanted| Running::begin(cx, wanted));
        Some((event, then, ended))
    }

    /// Ends the first event that puts an address on, or waits to.
    pub(super) fn cancel_take(&mut self, cx: &mut Cx<'_>, address: IpAddr) -> Option<(Event, T, Ended)> {
        let name = address.to_string();
        let takes = |wanted: &Wanted<T>| {
            matches!(wanted.event, Event::TakeIp | Event::UpdateIp) && wanted.arguments.contains(&name)
        };
        if let Some(take) = self.cancel_running(cx, takes) {
            self.running = self.waiting.pop_front().map(|wanted| Running::begin(cx, wanted));
            return Some(take.cancelled());
        }
        let at = self.waiting.iter().position(takes)?;
        self.waiting.remove(at).map(Wanted::cancelled)
    }

    /// The event under way and those that wait, each with what is to follow it.
    pub(super) fn pending(&self) -> impl Iterator<Item = (Event, &T)> {
        let running = self.running.iter().map(|running| &running.wanted);
        running.chain(&self.waiting).map(|wanted| (wanted.event, &wanted.then))
    }

    /// Whether no event is under way.
    pub(super) const fn is_idle(&self) -> bool {
        self.running.is_none()
    }

    /// Whether no event but the monitor event is under way.
    pub(super) fn only_monitors(&self) -> bool {
        self.running.as_ref().is_none_or(|running| running.wanted.event == Event::Monitor)
    }

    /// The script that the last monitor event failed at.
    pub(super) fn failed_check(&self) -> Option<&str> {
        self.failed_check.as_deref()
    }

    #[cfg(test)]
    fn running(&self) -> Option<Event> {
        self.running.as_ref().map(|running| running.wanted.event)
    }

    /// Whether the last event found a script that sees to addresses.
    pub(super) const fn has_address_script(&self) -> bool {
        self.stock
    }

    /// Forgets what waits, and a monitor event under way, without an answer. By leases scripts are still to hear which
    /// addresses have gone.
    pub(super) fn forget_waiting(&mut self, cx: &mut Cx<'_>) {
        self.waiting.retain(|wanted| cx.by_lease && wanted.event == Event::ReleaseIp);
        self.interrupt(cx);
    }
}

impl<T> Running<T> {
    fn begin(cx: &mut Cx<'_>, wanted: Wanted<T>) -> Self {
        let limit = cx.config.tunables.event_script_timeout();
        let until = (limit > Duration::ZERO).then(|| cx.now + limit);
        let job = cx.start(Purpose::Event, Job::ListScripts { directory: cx.config.events.as_ref().into() });
        let scripts = VecDeque::new();
        Self { bad: None, stock: false, wanted, until, limit, job, step: Step::List, scripts }
    }

    /// The job under way was answered: how the event has ended, or none if it goes on.
    fn go_on(&mut self, cx: &mut Cx<'_>, done: Done) -> Option<Ended> {
        let name = self.wanted.event.name();
        match (&self.step, done) {
            (Step::List, Done::Scripts(Ok(found))) => self.plan(found),
            // No directory, no scripts.
            (Step::List, Done::Scripts(Err(FileError::Missing))) => {}
            (Step::List, Done::Scripts(Err(_))) => {
                let script = cx.config.events.clone();
                cx.notice(Notice::ScriptFailed { event: name, script, end: ScriptEnd::NotStarted });
                return self.fail(cx, Ended::Failed);
            }
            (Step::Script(_), Done::Script(ScriptEnd::Ok)) => {}
            // By leases the address goes before any script runs, so this one finds none to take off. Those after it
            // are still to hear that it has gone.
            (Step::Script(script), Done::Script(ScriptEnd::Failed(_)))
                if cx.by_lease && self.wanted.event == Event::ReleaseIp && script == ADDRESS_SCRIPT => {}
            (Step::Script(script), Done::Script(ScriptEnd::TimedOut)) => {
                let script: Box<str> = script.as_str().into();
                return self.hung(cx, script);
            }
            (Step::Script(script), Done::Script(end)) => {
                cx.notice(Notice::ScriptFailed { event: name, script: script.as_str().into(), end });
                return self.fail(cx, Ended::Failed);
            }
            (Step::Place, Done::Address(Ok(()) | Err(AddressError::Unchanged))) => {}
            (Step::Place, _) => return self.fail(cx, Ended::Failed),
            (Step::List | Step::Script(_), _) => return Some(Ended::Failed),
        }
        self.next(cx)
    }

    /// Takes the scripts that are to run.
    fn plan(&mut self, mut found: Vec<Script>) {
        found.sort_unstable();
        let enabled = found.iter().filter(|script| script.enabled);
        self.scripts = enabled.filter_map(|script| stem(&script.name)).map(Into::into).collect();
        self.stock = self.scripts.iter().any(|script| script == ADDRESS_SCRIPT);
    }

    /// Whether a script has seen to addresses, so that we do not.
    fn is_seen_to(&self, fixes: Fixes) -> bool {
        let left = fixes.leave_nothing && self.wanted.event == Event::Shutdown && self.bad.is_some();
        self.stock && !left
    }

    /// Something went wrong, and with it the event; but leftovers go in any case, and an address is
    /// taken or given up whatever a script says of it: with ctdbd `10.interface` has done that before
    /// any script of an operator's runs.
    fn fail(&mut self, cx: &mut Cx<'_>, how: Ended) -> Option<Ended> {
        let places = match self.wanted.event {
            Event::Setup | Event::Shutdown | Event::TakeIp | Event::ReleaseIp => true,
            Event::Init | Event::Startup | Event::StartRecovery | Event::Recovered => false,
            Event::UpdateIp | Event::StartIpReallocate | Event::IpReallocated | Event::Monitor => false,
        };
        if !places {
            return Some(how);
        }
        self.bad.get_or_insert(how);
        self.scripts.clear();
        self.next(cx)
    }

    fn hung(&mut self, cx: &mut Cx<'_>, script: Box<str>) -> Option<Ended> {
        cx.notice(Notice::ScriptHung { event: self.wanted.event.name(), script, limit: self.limit });
        self.fail(cx, Ended::TimedOut)
    }

    fn next(&mut self, cx: &mut Cx<'_>) -> Option<Ended> {
        let Some(script) = self.scripts.pop_front() else {
            if self.is_seen_to(cx.config.fixes) {
                self.wanted.placing.clear();
            }
            let Some(placing) = self.wanted.placing.pop_front() else { return self.bad.or(Some(Ended::Ok)) };
            (self.job, self.step) = (cx.start(Purpose::Event, placing), Step::Place);
            return None;
        };
        let limit = self.until.map_or(FOR_EVER, |until| until.since(cx.now));
        let event = self.wanted.event.name();
        if limit == Duration::ZERO {
            return self.hung(cx, script.into());
        }
        let run = Job::RunScript {
            path: [&cx.config.events, "/", &script, ".script"].concat(),
            event: event.into(),
            arguments: self.wanted.arguments.clone(),
            limit,
        };
        (self.job, self.step) = (cx.start(Purpose::Event, run), Step::Script(script));
        None
    }
}

/// Whether a job has CTDB's own script put a public address on, move it or take it off. By leases that has been done
/// before, and the script fails over it.
#[must_use]
pub fn has_script_place_address(job: &Job) -> bool {
    let Job::RunScript { path, event, .. } = job else { return false };
    let places = [Event::TakeIp, Event::ReleaseIp, Event::UpdateIp].iter().any(|one| one.name() == event);
    places && path.rsplit('/').next().and_then(stem) == Some(ADDRESS_SCRIPT)
}

/// `10.interface.script` is `10.interface`; what is named otherwise is no event script.
fn stem(name: &str) -> Option<&str> {
    let stem = name.strip_suffix(".script")?;
    match stem.as_bytes() {
        [tens, ones, b'.', ..] if tens.is_ascii_digit() && ones.is_ascii_digit() => Some(stem),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
