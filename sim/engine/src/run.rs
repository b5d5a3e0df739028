//! One run: a world with its checkers and its trace.

mod aiming;
mod kinds;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use standin_base::machine::{Level, Noticed};
use standin_base::time::Duration;

use self::aiming::Aims;
use self::kinds::Kinds;
use crate::check::{BoundedWork, Checker, ENDLESS_WORK, Violation};
use crate::explanation::{Evidence, Explanation};
use crate::kit::Kit;
use crate::outcome::{AddressOutcome, Exit, Outcome, Verdict};
use crate::panics::guarded;
use crate::plan::aim::Aim;
use crate::plan::{Plan, Setup, StepAction};
use crate::recording::Recorder;
use crate::scenario::parse_action::resolve;
use crate::trace::Trace;
use crate::world::availability::Summary;
use crate::world::fault::Fault;
use crate::world::host::Pace;
use crate::world::ids::HostId;
use crate::world::input_log::LoggedStep;
use crate::world::time::Moment;
use crate::world::{News, World};

type NoticeOf<K> = <<K as Kit>::Machine as standin_base::machine::Machine>::Notice;

/// A run fails whose daemons take so many inputs for each host within so short a time.
const WORK_MAX: (u64, Duration) = (200_000, Duration::from_secs(10));

/// A run under way: a world, moved on and checked.
///
/// Call [`start`](Self::start), then [`until`](Self::until) and [`apply`](Self::apply) for each step in
/// the order of their times, then [`finish`](Self::finish) and [`outcome`](Self::outcome). Time passes in
/// `until` alone. [`play`] does this for a plan.
pub struct Run<K: Kit> {
    /// The protocol's side.
    pub kit: K,
    /// The world.
    pub world: World<K::Machine>,
    /// What has been noticed.
    pub trace: Trace,
    /// Whether a daemon may end by itself with a status other than 0; else that is a broken promise.
    pub may_exit: bool,
    exits: Vec<Exit>,
    /// Since when work is counted, and the inputs before that.
    work: (Moment, u64),
    /// When the world begins to draw from which other seed.
    pub(crate) branch: Option<(Moment, u64)>,
    pub(crate) checkers: Vec<Box<dyn Checker<K::Machine>>>,
    /// The first promise that broke; nothing moves any more.
    broken: Option<Broken>,
    /// How often each kind was noticed.
    kinds: Kinds,
    /// Which host noticed what since the last step of a scenario.
    recent: BTreeSet<(HostId, usize)>,
    /// Which host noticed what, in order, while a fault waits for an event.
    pub(crate) events: Option<Vec<(HostId, usize)>>,
    faults: BTreeMap<String, u64>,
    setup: Setup,
    /// Writes down what a page about the run shows.
    recorder: Option<Recorder>,
    explanation: Option<Rc<RefCell<Explanation>>>,
}

/// A promise that broke.
struct Broken {
    at: Moment,
    violation: Violation,
    /// What its checker promises, if one found it.
    promise: &'static str,
}

impl<K: Kit> Run<K> {
    /// Builds the cluster; no daemon runs yet.
    pub fn new(kit: K, setup: &Setup, keep_trace: bool) -> Self {
        let mut world = kit.build(setup);
        world.captures_tracing = keep_trace;
        let mut checkers = kit.checkers(setup);
        checkers.push(Box::new(BoundedWork::default()));
        Self {
            kit,
            world,
            trace: Trace::new(keep_trace),
            may_exit: true,
            exits: Vec::new(),
            work: (Moment::START, 0),
            branch: None,
            checkers,
            broken: None,
            kinds: Kinds::new(if K::NAMES_KINDS { &[] } else { NoticeOf::<K>::KINDS }),
            recent: BTreeSet::new(),
            events: None,
            faults: BTreeMap::new(),
            setup: setup.clone(),
            recorder: None,
            explanation: None,
        }
    }

    /// A run whose outcome has its trace and its [`Recording`](crate::recording::Recording).
    pub fn recorded(kit: K, setup: &Setup) -> Self {
        Self::new(kit, setup, true).with_recording()
    }

    /// Gives the outcome a recording, whether the trace is kept or not.
    pub(crate) fn with_recording(mut self) -> Self {
        self.world.keep_client_history();
        self.recorder = Some(Recorder::new::<K>(&self.setup));
        self
    }

    /// Has the run explain itself. The explanation is complete once [`outcome`](Self::outcome) has been called.
    pub(crate) fn explain(&mut self) -> Rc<RefCell<Explanation>> {
        self.world.keep_client_history();
        self.explanation.get_or_insert_default().clone()
    }

    /// Starts every daemon.
    pub fn start(&mut self) {
        for host in self.world.members() {
            self.world.start(host);
        }
        self.digest();
    }

    /// Whether a promise broke.
    #[must_use]
    pub const fn broken(&self) -> Option<&Violation> {
        if let Some(broken) = &self.broken { Some(&broken.violation) } else { None }
    }

    /// Records a broken promise, if it is the first.
    pub fn fail(&mut self, violation: Violation) {
        let at = self.world.now();
        self.broken.get_or_insert(Broken { at, violation, promise: "" });
    }

    /// Whether `host` noticed `kind` since [`forget_recent`](Self::forget_recent).
    #[must_use]
    pub fn noticed(&self, host: HostId, kind: &str) -> bool {
        self.kinds.place(kind).is_some_and(|place| self.recent.contains(&(host, place)))
    }

    /// Forgets which host noticed what.
    pub fn forget_recent(&mut self) {
        self.recent.clear();
    }

    /// Lets time pass until `until`. `each` is called whenever something has happened and may
    /// stop the run there by answering false.
    pub fn until(&mut self, until: Moment, mut each: impl FnMut(&mut Self) -> bool) {
        while self.broken.is_none() {
            let due = self.checkers.iter().filter_map(|checker| checker.due());
            let due = due.chain(self.branch.map(|(at, _)| at)).min();
            let next = due.map_or(until, |due| due.min(until)).max(self.world.now());
            let limit = self.work.1 + WORK_MAX.0 * self.world.host_count().max(1) as u64;
            let news = self.world.advance_within(next, limit);
            self.trace_inputs();
            if !news {
                self.look();
                if next == until {
                    return;
                }
            } else if self.world.news.is_empty() && self.world.write_begun.is_none() {
                self.check_work();
            } else {
                self.digest();
                if !each(self) {
                    return;
                }
            }
        }
    }

    fn check_work(&mut self) {
        let (since, before) = std::mem::replace(&mut self.work, (self.world.now(), self.world.counts.events));
        let (took, inputs) = (self.work.0.since(since), self.work.1 - before);
        if took < WORK_MAX.1 {
            let what =
                format!("{inputs} inputs within {took}: messages multiply, or a timer is far too short");
            self.fail(Violation::safety(ENDLESS_WORK, what));
        }
    }

    fn look(&mut self) {
        let now = self.world.now();
        if let Some((_, seed)) = self.branch.take_if(|(at, _)| *at <= now) {
            self.world.reseed(seed);
        }
        for checker in &mut self.checkers {
            if checker.due().is_some_and(|due| due <= now)
                && let Err(violation) = checker.look(&self.world)
            {
                self.broken.get_or_insert(Broken { at: now, violation, promise: checker.promise() });
            }
        }
    }

    /// Puts what the world wrote down of inputs and effects into the trace.
    fn trace_inputs(&mut self) {
        for LoggedStep { at, host, kind, text } in self.world.take_log() {
            self.trace.detail(at, host, kind, text, self.world.members().count());
        }
    }

    /// Traces and checks what happened.
    #[inline(never)]
    fn digest(&mut self) {
        let now = self.world.now();
        while !self.world.news.is_empty() && self.broken.is_none() {
            let news = std::mem::take(&mut self.world.news);
            self.record_notes();
            for one in news {
                self.record(&one);
                for checker in &mut self.checkers {
                    if let Err(violation) = checker.news(&self.world, &one) {
                        self.broken.get_or_insert(Broken { at: now, violation, promise: checker.promise() });
                    }
                }
            }
            self.world.notes.clear();
        }
        if let Some(explanation) = &self.explanation {
            explanation.borrow_mut().observe(&self.kit, &self.world);
        }
        if let Some(recorder) = &mut self.recorder {
            let (world, kit) = (&self.world, &self.kit);
            recorder.look(world.now(), columns(kit, world), kit.duties(world));
        }
    }

    fn record_notes(&mut self) {
        let (world, kit) = (&self.world, &self.kit);
        for note in &world.notes.fresh {
            let kind = self.kinds.count_named(note.kind);
            if let Some(events) = &mut self.events {
                events.push((note.target, kind));
            }
            self.trace.noted(world.now(), note, || columns(kit, world));
        }
    }

    fn record(&mut self, news: &News<K::Machine>) {
        let at = self.world.now();
        let (world, kit) = (&self.world, &self.kit);
        let columns = || columns(kit, world);
        if let Some(mut explanation) = self.explanation.as_deref().map(RefCell::borrow_mut) {
            match news {
                News::Notice(host, notice) => explanation.noticed::<K>(world, *host, notice),
                News::Started(host) => explanation.started(*host),
                News::Exited(host, 1..) => explanation.exited(*host),
                News::Exited(..) | News::Changed | News::Meddled(..) | News::Spins(..) => {}
            }
        }
        match news {
            News::Notice(host, notice) => {
                let kind = if K::NAMES_KINDS {
                    let name = K::event_kind(notice).unwrap_or(NoticeOf::<K>::KINDS[notice.kind()].into());
                    self.trace.noticed_as(at, *host, (&name, notice), columns);
                    self.kinds.count_named(&name)
                } else {
                    self.trace.noticed(at, *host, notice, columns);
                    self.kinds.count(notice.kind())
                };
                self.recent.insert((*host, kind));
                if let Some(events) = &mut self.events {
                    events.push((*host, kind));
                }
                if notice.level() == Level::Error {
                    let violation = Violation::safety("error-notice", format!("{host}: {notice}"));
                    self.broken.get_or_insert(Broken { at, violation, promise: "" });
                }
            }
            News::Exited(host, status) => {
                self.trace.world_event(at, "exited", &format!("{host} {status}"), columns);
                if *status != 0 {
                    let exit = Exit { at, host: *host, status: *status };
                    if !self.may_exit {
                        let violation = Violation::safety("exits", exit.to_string());
                        let promise = "No daemon exits with an error.";
                        self.broken.get_or_insert(Broken { at, violation, promise });
                    }
                    self.exits.push(exit);
                }
            }
            News::Started(_) | News::Changed | News::Meddled(..) | News::Spins(..) => {}
        }
    }

    /// Does something to the cluster now.
    #[inline(never)]
    pub fn apply(&mut self, action: &StepAction<K::Action>) {
        if let StepAction::Joined(all) = action {
            return all.iter().for_each(|one| self.apply(one));
        }
        if let StepAction::OnLeader(words) = action {
            return self.apply(&resolve(&self.kit, &self.world, words).unwrap_or(StepAction::Look));
        }
        let text = action.to_string();
        let (verb, rest) = text.split_once(' ').unwrap_or((&text, ""));
        *self.faults.entry(verb.to_owned()).or_default() += 1;
        if let Some(recorder) = &mut self.recorder {
            recorder.apply(&self.kit, self.world.now(), action);
        }
        match action {
            StepAction::Fault(Fault::Heal) => self.kit.heal(&mut self.world),
            StepAction::Fault(fault) => self.world.inject(fault),
            StepAction::Protocol(action) => self.kit.act(&mut self.world, action),
            StepAction::Look | StepAction::Joined(_) | StepAction::OnLeader(_) => return,
        }
        self.checkers.iter_mut().for_each(|checker| checker.stepped(&self.world));
        let (world, kit) = (&self.world, &self.kit);
        self.trace.world_event(world.now(), verb, rest, || columns(kit, world));
        self.trace_inputs();
        self.digest();
    }

    /// Asks every checker for the last time. `settled`: all faults were healed long enough ago. In that case the kit's
    /// [remedies](Kit::remedy) are applied first, which takes time.
    pub fn finish(&mut self, settled: bool) {
        while settled
            && self.broken.is_none()
            && let Some(action) = self.kit.remedy(&mut self.world)
        {
            self.apply(&StepAction::Protocol(action));
            self.until(self.world.now() + self.kit.settles_within(), |_| true);
        }
        for checker in &mut self.checkers {
            if self.broken.is_none()
                && let Err(violation) = checker.end(&self.world, settled)
            {
                self.broken = Some(Broken { at: self.world.now(), violation, promise: checker.promise() });
            }
        }
        let counts = self.world.counts;
        for word in [counts.events, counts.wakes, counts.segments, counts.bytes, self.world.now().0] {
            self.trace.word(word);
        }
        for (_, Summary { out, twice, .. }) in self.world.client_view() {
            self.trace.word(out.total.0);
            self.trace.word(twice.total.0);
        }
    }

    /// The run's outcome.
    #[must_use]
    pub fn outcome(mut self, verdict: Option<Verdict>) -> Outcome {
        self.trace_inputs();
        let mut figures: BTreeMap<&'static str, Vec<u64>> = BTreeMap::new();
        for (what, samples) in self.checkers.iter().flat_map(|checker| checker.figures()) {
            figures.entry(what).or_default().extend(samples);
        }
        if let Some(explanation) = &self.explanation {
            explanation.borrow_mut().finish(&self.kit, &self.world, &self.checkers);
        }
        let crashed = verdict.as_ref().map(|_| self.world.now());
        let happened =
            |broken: &Broken| broken.violation.time().map_or(broken.at, |time| time.min(broken.at));
        let failed_at = crashed.or(self.broken.as_ref().map(happened));
        let promise = self.broken.as_ref().map_or("", |broken| broken.promise);
        let broken = self.broken.map(|broken| broken.violation);
        let view = self.world.client_view();
        Outcome {
            protocol: K::NAME,
            seed: self.setup.seed,
            nodes: self.setup.nodes,
            verdict: verdict.unwrap_or_else(|| broken.map_or(Verdict::Passed, Verdict::Broken)),
            failed_at,
            promise,
            exits: self.exits,
            hash: self.trace.hash(),
            notices: self.trace.count(),
            simulated: Duration(self.world.now().0),
            counts: self.world.counts,
            kinds: self.kinds.finish(self.checkers.iter().flat_map(|checker| checker.sometimes())),
            faults: self.faults,
            checks: self.checkers.iter().map(|checker| (checker.name(), checker.looked())).collect(),
            figures,
            addresses: view.iter().map(|(address, seen)| AddressOutcome::new(*address, seen)).collect(),
            recording: self.recorder.map(|recorder| recorder.finish(self.world.client_history())),
            lines: self.trace.into_lines(),
        }
    }
}

/// One character a member: `#` no power, `-` no daemon, `z` stopped or asleep, `~` slow, else
/// what the protocol says of it.
fn columns<K: Kit>(kit: &K, world: &World<K::Machine>) -> String {
    let one = |host: HostId| {
        let there = world.host(host);
        match &there.process {
            _ if !there.powered => '#',
            None => '-',
            Some(_) if !there.awake() => 'z',
            Some(process) => match process.pace {
                Pace::Stopped => 'z',
                Pace::Slow(_) => '~',
                Pace::Running => kit.column(world, host),
            },
        }
    };
    world.members().map(one).collect()
}

/// Runs a plan: its faults, then healing, then the liveness checks.
#[must_use]
pub fn play<K: Kit>(kit: K, plan: &Plan<K::Action>, keep_trace: bool) -> Outcome {
    play_logged(kit, plan, keep_trace, Moment::NEVER)
}

/// [`play`], with each input and effect in the trace from `log_from` on.
#[must_use]
pub fn play_logged<K: Kit>(kit: K, plan: &Plan<K::Action>, keep_trace: bool, log_from: Moment) -> Outcome {
    play_in(Run::new(kit, &plan.setup, keep_trace), plan, log_from)
}

/// [`play_logged`] in a run that has not begun, with all that it was made to keep.
#[must_use]
pub fn play_in<K: Kit>(mut run: Run<K>, plan: &Plan<K::Action>, log_from: Moment) -> Outcome {
    if log_from != Moment::NEVER {
        run.world.log_inputs_from(log_from);
    }
    play_aimed(run, &mut plan.clone(), Vec::new())
}

/// Runs a plan and faults that wait for their moment. Those become steps of the plan, which then repeats the run.
pub(crate) fn play_aimed<K: Kit>(run: Run<K>, plan: &mut Plan<K::Action>, aims: Vec<Aim>) -> Outcome {
    play_with_evidence(run, plan, aims).0
}

/// [`play_aimed`], with what a campaign counts besides the outcome.
#[inline(never)]
pub(crate) fn play_with_evidence<K: Kit>(
    mut run: Run<K>,
    plan: &mut Plan<K::Action>,
    aims: Vec<Aim>,
) -> (Outcome, Evidence) {
    let mut aims = Aims::new(aims);
    let mut faults = BTreeMap::new();
    let moved = guarded(|| {
        run.start();
        for next in 0.. {
            aims.run_to_step(&mut run, plan, next);
            let Some(step) = plan.steps.get(next).filter(|_| run.broken().is_none()) else { break };
            let is_idle = matches!(&step.deed, StepAction::Fault(fault) if run.world.is_idle(fault));
            if let Some(family) = step.family.filter(|_| !is_idle) {
                *faults.entry(family.to_owned()).or_default() += 1;
            }
            run.apply(&step.deed);
        }
        if run.broken().is_none() {
            run.apply(&StepAction::Fault(Fault::Heal));
        }
        let settled = plan.heal_at + run.kit.settles_within();
        run.until(settled, |_| true);
        run.finish(true);
    });
    let evidence = Evidence::of::<K>(&run.checkers);
    let outcome = run.outcome(moved.err().map(Verdict::Crash));
    (Outcome { faults, ..outcome }, evidence)
}
