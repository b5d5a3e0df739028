//! The invariants of a cluster. They follow the manual, and judge by files, faults, requests, kernels and disks. A
//! daemon's node list counts only as evidence: of which majority it belongs to, and of a second cluster.
//!
//! One [`Observer`] in `observe/` follows the run for all of them. Each file in `rules/` has one family of promises, as a [`Rule`].

mod observe;
mod rules;
#[cfg(test)]
mod tests;

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;

use standin_base::time::Duration;
use standin_cluster::Notice;
use standin_sim_engine::check::{Checker, Promise, Violation};
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

pub(super) use self::observe::assumptions::ASSUMPTIONS;
use self::observe::assumptions::Assumption;
use self::observe::observer::Observer;
use self::observe::wire;
pub(super) use self::rules::{COMPARISON, all, tolerated_message_cost};
use crate::daemon::Simulated;

/// Every invariant: its name, its checker, and where the manual promises it.
pub(super) const PROMISES: &[Promise] = &[
    ("no-split-brain", "one-holder", "docs/reference/guarantees.md, Failures and their results"),
    ("served-by-majority", "availability", "docs/reference/guarantees.md, Failures and their results"),
    ("force-is-refused", "forced-quorum", "docs/reference/standin-command.md, `force-quorum`"),
    ("survivors-vote", "forced-quorum", "docs/reference/standin-command.md, `force-quorum`"),
    ("list-change-follows-rules", "list-changes", "docs/development/lease-protocol.md, Membership changes"),
    ("list-change-proceeds", "list-progress", "docs/guides/change-nodes.md, What happens during a change"),
    ("list-is-stored", "list-progress", "docs/guides/change-nodes.md, Avoid a second cluster"),
    ("grant-limit-is-stored", "list-progress", "docs/development/lease-protocol.md, Special cases"),
    ("list-warnings-are-true", "list-reports", "docs/reference/log-events.md, Warnings"),
    ("quorum-status-is-true", "list-reports", "docs/reference/standin-command.md, `status`"),
    ("retries-back-off", "backoff", "docs/development/lease-protocol.md, Times"),
    ("adoption-follows-rules", "adoption", "docs/development/lease-protocol.md, Adopting a committed list"),
    ("joining-node-waits", "adoption", "docs/guides/change-nodes.md, Avoid a second cluster"),
    ("no-second-cluster", "founding", "docs/guides/change-nodes.md, Avoid a second cluster"),
    ("remedy-is-needed", "recovery", "docs/development/lease-protocol.md, Adopting a committed list"),
    ("served-after-heal", "recovery", "docs/reference/guarantees.md, Failures and their results"),
    ("nodes-follow-files", "recovery", "docs/guides/change-nodes.md, What happens during a change"),
    ("routes-follow-address", "recovery", "docs/guides/addresses.md, Routes, rules and labels"),
    ("request-is-answered", "recovery", "docs/guides/change-configuration.md, Apply a change"),
    ("start-waits-for-address", "recovery", "docs/reference/configuration.md, Errors"),
    ("lease-is-kept", "stability", "docs/guides/change-nodes.md, What happens during a change"),
    ("served-until-exit", "stability", "docs/reference/guarantees.md, Failures and their results"),
    ("address-stays", "stability", "docs/reference/configuration.md, All options"),
    ("stall-removes-nothing", "lapses", "docs/reference/guarantees.md, Failures and their results"),
    ("fenced-address-goes", "lapses", "docs/reference/guarantees.md, Failures and their results"),
    ("overload-ends", "overload", "docs/reference/guarantees.md, Failures and their results"),
    ("death-ends-lease", "deaths", "docs/reference/guarantees.md, Failures and their results"),
    ("address-on-its-nodes", "placement", "docs/guides/addresses.md, Limit an address to some nodes"),
    ("group-on-one-node", "placement", "docs/reference/configuration.md, All options"),
    ("preferred-node-serves", "placement", "docs/reference/configuration.md, All options"),
    ("ineligible-node-is-idle", "placement", "docs/guides/health-checks.md, Watch a process"),
    ("required-check-is-up", "placement", "docs/guides/health-checks.md, Checks for one address"),
    ("highest-score-serves", "placement", "docs/guides/health-checks.md, Priorities and weights"),
    ("alarm-follows-checks", "placement", "docs/guides/health-checks.md, Checks for one address"),
    ("move-arrives", "placement", "docs/reference/configuration.md, All options"),
    ("pinned-address-stays", "placement", "docs/reference/standin-command.md, `unpin`"),
    ("failed-drill-is-avoided", "failed-drills", "docs/guides/placement.md, Ranks"),
    ("failed-drill-is-a-risk", "failed-drills", "docs/guides/placement.md, Ranks"),
    ("reload-leaves-a-server", "reloads", "docs/guides/change-configuration.md, New and changed checks"),
    ("refusal-is-needed", "reloads", "docs/guides/change-configuration.md, New and changed checks"),
    ("untested-check-is-not-up", "reloads", "docs/guides/change-configuration.md, New and changed checks"),
    ("reload-follows-plan", "reloads", "docs/guides/change-configuration.md, New addresses"),
    ("paused-address-stays", "maintenance", "docs/guides/maintenance.md, Pause automatic moves"),
    ("pause-lasts-as-ordered", "maintenance", "docs/guides/maintenance.md, Pause automatic moves"),
    ("drain-survives-restart", "maintenance", "docs/guides/maintenance.md, Work on a host"),
    ("no-false-alarm", "status", "docs/reference/standin-command.md, `status`"),
    ("broken-file-is-a-risk", "status", "docs/reference/standin-command.md, `status`"),
    ("status-matches-kernels", "status", "docs/reference/standin-command.md, `status`"),
    ("healthy-means-served", "green-light", "docs/reference/guarantees.md, A healthy status"),
    ("no-risk-means-redundant", "green-light", "docs/reference/guarantees.md, A healthy status"),
    ("recorded-reason-is-true", "history", "docs/reference/standin-command.md, `why`"),
    ("recorded-move-happened", "history", "docs/reference/configuration.md, Files"),
    ("histories-are-equal", "shared-history", "docs/development/cluster-protocol.md, The shared history"),
    ("reported-downtime-is-true", "downtime", "docs/reference/standin-command.md, `why`"),
    ("lost-node-is-silent", "losses", "docs/guides/hooks.md, When another node is lost"),
    ("survivors-run-node-lost", "losses", "docs/guides/hooks.md, When another node is lost"),
    ("serial-rises", "serials", "docs/reference/serials.md, What is promised"),
    ("holder-has-serial", "serials", "docs/reference/serials.md, Where it appears"),
    ("times-follow-file", "protocol", "docs/development/lease-protocol.md, Times"),
    ("start-is-silent", "protocol", "docs/development/lease-protocol.md, Start-up silence"),
    ("address-has-permit", "permits", "docs/development/no-split-brain.md, The rule"),
    (
        "lease-rests-on-grants",
        "protocol",
        "docs/development/lease-protocol.md, Granting and renewing a lease",
    ),
    ("expiry-is-confirmed", "protocol", "docs/development/lease-protocol.md, Lease expiry"),
    ("leader-is-elected", "protocol", "docs/development/lease-protocol.md, Election"),
    ("calm-cluster-is-quiet", "tolerances", "docs/development/lease-protocol.md, Messages"),
    ("tolerated-fault-is-harmless", "tolerances", "docs/guides/network.md, Failover time"),
    ("failover-is-timely", "tolerances", "docs/guides/network.md, Failover time"),
    ("status-shows-timing", "tolerances", "docs/guides/network.md, Failover time"),
    ("lease-changes-are-logged", "lease-log", "docs/reference/log-events.md, Warnings"),
    ("logged-drift-is-true", "clocks", "docs/reference/guarantees.md, Clocks keep running"),
    ("clock-drift-is-logged", "clocks", "docs/reference/guarantees.md, Clocks keep running"),
    ("hooks-run-in-order", "hooks", "docs/guides/hooks.md, Hooks"),
    ("hooks-keep-their-limit", "hooks", "docs/guides/hooks.md, Hooks"),
    ("reported-state-is-true", "hooks", "docs/guides/hooks.md, Hooks"),
    ("one-master", "hooks", "docs/guides/hooks.md, A hook for the state"),
    ("isolated-standby-waits", "hooks", "docs/guides/two-nodes.md, An isolated standby"),
    ("own-hook-has-cleanup", "hooks", "docs/guides/hooks.md, Hooks"),
    ("failed-hook-is-shown", "hooks", "docs/guides/hooks.md, Hooks"),
    ("failing-check-is-reported", "hooks", "docs/guides/hooks.md, Hooks"),
    ("outage-is-reported", "verdicts", "docs/guides/hooks.md, When the verdict changes"),
    ("outage-end-is-reported", "verdicts", "docs/guides/hooks.md, When the verdict changes"),
    ("reported-outage-was-seen", "verdicts", "docs/guides/hooks.md, When the verdict changes"),
    ("routed-outage-is-reported", "router-watch", "docs/guides/reachability.md, Watch the router"),
    ("router-risk-is-true", "router-watch", "docs/guides/reachability.md, Watch the router"),
    ("holder-can-announce", "announcements", "docs/development/fencing.md, Dropped announcements"),
    ("holder-is-reachable", "reachability", "docs/guides/reachability.md, When clients cannot reach a host"),
    ("holder-stays-while-apart", "beacons", "docs/development/beacons.md, A pair"),
    ("heard-holder-is-respected", "beacons", "docs/development/beacons.md, A pair"),
    ("protected-is-true", "beacons", "docs/development/beacons.md, A pair"),
    ("second-cluster-waits", "beacons", "docs/development/beacons.md, Other clusters"),
    ("dead-port-fails-over", "beacons", "docs/development/beacons.md, Dead ports"),
    ("working-port-is-kept", "beacons", "docs/development/beacons.md, Dead ports"),
    ("impaired-holder-yields", "routed-clients", "docs/development/beacons.md, A pair"),
    ("isolated-host-takes-no-clients", "routed-clients", "docs/development/beacons.md, The gateway"),
    ("gateway-probes-are-bounded", "routed-clients", "docs/development/beacons.md, The gateway"),
    ("beacon-is-true", "beacons", "docs/development/beacons.md, The frame"),
    ("beacon-is-answered", "beacons", "docs/development/beacons.md, The frame"),
    ("beacons-are-regular", "beacons", "docs/development/beacons.md, The frame"),
    ("beacons-are-bounded", "beacons", "docs/development/beacons.md, The frame"),
    ("status-follows-beacons", "beacons", "docs/reference/standin-command.md, `status`"),
    ("pair-waits", "beacons", "docs/development/beacons.md, A pair"),
    ("pair-does-not-guess", "guesses", "docs/development/beacons.md, A pair"),
    ("pair-takes-over", "beacons", "docs/development/beacons.md, A pair"),
    ("served-is-verified", "claims", "docs/guides/clouds.md, What is promised"),
    ("claim-converges", "claims", "docs/guides/clouds.md, What is promised"),
    ("refused-claim-moves", "claims", "docs/guides/clouds.md, When calls fail"),
    ("slow-move-is-awaited", "claims", "docs/guides/clouds.md, When calls fail"),
    ("unknown-moves-nothing", "claims", "docs/guides/clouds.md, When calls fail"),
    ("working-address-stays", "claims", "docs/guides/clouds.md, When calls fail"),
    ("unanswered-claim-moves", "claims", "docs/guides/clouds.md, When calls fail"),
    ("take-needs-lease", "claims", "docs/guides/clouds.md, What is promised"),
    ("claim-is-released", "claims", "docs/guides/clouds.md, Write a script for another cloud"),
    ("calls-are-bounded", "claims", "docs/reference/configuration.md, `claims.at-once`"),
    ("unit-needs-address", "units", "docs/guides/services.md, What happens when"),
    ("holder-runs-units", "units", "docs/guides/services.md, What happens when"),
    ("unit-stops-first", "units", "docs/guides/services.md, What happens when"),
    (
        "failed-service-is-an-outage",
        "service-status",
        "docs/guides/services.md, When an address is available",
    ),
    ("available-needs-units", "service-status", "docs/guides/services.md, When an address is available"),
    ("long-start-is-a-problem", "service-status", "docs/guides/services.md, When an address is available"),
    ("failed-start-is-reported", "service-status", "docs/guides/services.md, After a failure"),
    ("start-is-limited", "service-status", "docs/guides/services.md, What happens when"),
    ("client-is-reset", "clients", "docs/how-it-works.md, Client connections"),
    ("connections-survive", "sockets", "docs/how-it-works.md, Client connections"),
    ("old-connections-stay-dead", "sockets", "docs/reference/fences.md, Kept connections"),
    ("kept-sockets-are-silent", "sockets", "docs/reference/fences.md, Kept connections"),
    ("kept-sockets-go", "sockets", "docs/reference/fences.md, Kept connections"),
    ("last-holder-is-preferred", "last-holder", "docs/reference/fences.md, Kept connections"),
    ("resets-can-be-disabled", "clients", "docs/reference/configuration.md, All options"),
    ("life-cycle-holds", "life-cycle", "docs/development/fencing.md, The life cycle of an address"),
    ("address-returns", "oracle", "docs/development/bursts.md, The oracle"),
    ("holder-is-left-alone", "oracle", "docs/development/bursts.md, The oracle"),
    ("failback-waits", "oracle", "docs/development/bursts.md, The oracle"),
    ("shared-failure-moves-nothing", "oracle", "docs/development/bursts.md, The oracle"),
    ("one-host-answers", "oracle", "docs/development/bursts.md, The oracle"),
    ("connection-is-kept", "oracle", "docs/development/bursts.md, The oracle"),
    ("connection-is-reset", "oracle", "docs/development/bursts.md, The oracle"),
    ("status-recovers", "oracle", "docs/development/bursts.md, The oracle"),
];

/// How often rules look at what has lasted for a while.
const TICK: Duration = Duration::from_millis(250);

type Verdict = Result<(), Violation>;

/// For how long an invariant was checked, of the time for which it applied.
#[derive(Clone, Copy, Debug, Default)]
struct Coverage {
    checked: Duration,
    applied: Duration,
}

impl Coverage {
    /// Counts a tick at which the invariant applied.
    fn count(&mut self, is_checked: bool) {
        self.applied = self.applied + TICK;
        self.checked = self.checked + TICK.times(is_checked.into());
    }
}

/// One family of promises.
#[expect(unused_variables, reason = "defaults name what they are given")]
trait Rule: Default {
    const NAME: &'static str;
    const PROMISE: &'static str;
    const READS_WIRE: bool = false;

    /// A daemon sends a lease message. Called only with `READS_WIRE`; a violation is reported at the next tick.
    fn sent(&mut self, seen: &Observer, sent: &wire::Sent<'_>) -> Verdict {
        Ok(())
    }

    /// A host, a kernel or a network has changed.
    fn changed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        Ok(())
    }

    /// A daemon has logged something.
    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        Ok(())
    }

    /// Called every [`TICK`].
    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        Ok(())
    }

    /// The run is over, and every fault was healed long ago.
    fn healed(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        Ok(())
    }

    /// How often the preconditions of a promise were met.
    fn looked(&self) -> u64;

    /// As [`Checker::exceptions`].
    fn exceptions(&self) -> Vec<Assumption> {
        Vec::new()
    }

    /// The injected faults behind those, where an assumption can be broken in several ways.
    fn excusing_faults(&self) -> Vec<&'static str> {
        Vec::new()
    }

    /// As [`Checker::coverage`].
    fn coverage(&self) -> Option<(&'static str, Coverage)> {
        None
    }
}

struct RuleChecker<R> {
    rule: Rc<RefCell<R>>,
    /// The first violation in a message.
    on_wire: Rc<OnceCell<Violation>>,
    observer: Rc<RefCell<Observer>>,
    /// Checkers are called in order, and the first one updates the observer.
    is_first: bool,
    due: Moment,
}

impl<R: Rule + 'static> RuleChecker<R> {
    fn boxed<M: Simulated>(observer: &Rc<RefCell<Observer>>, is_first: bool) -> Box<dyn Checker<M>> {
        let (rule, on_wire) = (Rc::new(RefCell::new(R::default())), Rc::new(OnceCell::new()));
        if R::READS_WIRE {
            let (rule, on_wire) = (Rc::clone(&rule), Rc::clone(&on_wire));
            observer.borrow_mut().readers.push(Box::new(move |seen, sent| {
                if let Err(violation) = counted(seen, rule.borrow_mut().sent(seen, sent)) {
                    on_wire.get_or_init(|| violation);
                }
            }));
        }
        Box::new(Self { rule, on_wire, observer: observer.clone(), is_first, due: Moment::START + TICK })
    }

    fn judge(&self, judge: impl FnOnce(&mut R, &Observer) -> Verdict) -> Verdict {
        let seen = self.observer.borrow();
        counted(&seen, judge(&mut self.rule.borrow_mut(), &seen))
    }

    fn update(&self, update: impl FnOnce(&mut Observer)) {
        if self.is_first {
            update(&mut self.observer.borrow_mut());
        }
    }
}

/// Drops a violation if the run is judged by another invariant alone. A rule calls this where one violation would hide the next.
fn counted(seen: &Observer, verdict: Verdict) -> Verdict {
    verdict.or_else(|it| {
        if seen.layout.only_invariant.is_none_or(|only| only == it.checker) { Err(it) } else { Ok(()) }
    })
}

impl<M: Simulated, R: Rule + 'static> Checker<M> for RuleChecker<R> {
    fn name(&self) -> &'static str {
        R::NAME
    }

    fn promise(&self) -> &'static str {
        R::PROMISE
    }

    fn news(&mut self, world: &World<M>, news: &News<M>) -> Verdict {
        match news {
            News::Changed => {
                self.update(|observer| observer.refresh(world));
                self.judge(|rule, seen| rule.changed(seen, world))
            }
            News::Notice(host, notice) => {
                self.update(|observer| observer.notice(world, *host, notice));
                self.judge(|rule, seen| rule.notice(seen, world, *host, notice))
            }
            News::Started(_) => {
                wire::connect(&self.observer, world);
                Ok(())
            }
            News::Exited(..) | News::Spins(..) | News::Meddled(..) => Ok(()),
        }
    }

    fn stepped(&mut self, world: &World<M>) {
        self.update(|observer| observer.stepped(world));
    }

    fn due(&self) -> Option<Moment> {
        Some(self.due)
    }

    fn look(&mut self, world: &World<M>) -> Verdict {
        self.due = world.now() + TICK;
        self.update(|observer| observer.tick(world));
        self.on_wire.get().cloned().map_or(Ok(()), Err)?;
        self.judge(|rule, seen| rule.tick(seen, world))
    }

    fn end(&mut self, world: &World<M>, settled: bool) -> Verdict {
        self.update(|observer| observer.refresh(world));
        self.on_wire.get().cloned().map_or(Ok(()), Err)?;
        if settled { self.judge(|rule, seen| rule.healed(seen, world)) } else { Ok(()) }
    }

    fn looked(&self) -> u64 {
        // A report must not say that invariants have held whose violations were dropped.
        let is_dropped = self.observer.borrow().layout.only_invariant.is_some();
        if is_dropped { 0 } else { self.rule.borrow().looked() }
    }

    fn exceptions(&self) -> Vec<&'static str> {
        let rule = self.rule.borrow();
        rule.exceptions().into_iter().map(Assumption::clause).chain(rule.excusing_faults()).collect()
    }

    fn broken_assumptions(&self) -> Vec<&'static str> {
        let mut broken = self.observer.borrow().assumptions.broken.clone();
        broken.extend(self.rule.borrow().exceptions());
        broken.iter().filter(|_| self.is_first).map(|one| one.clause()).collect()
    }

    fn coverage(&self) -> Vec<(&'static str, Duration, Duration)> {
        self.rule.borrow().coverage().into_iter().map(|(name, it)| (name, it.checked, it.applied)).collect()
    }
}
