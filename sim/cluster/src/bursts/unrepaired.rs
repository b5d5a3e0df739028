//! Runs a burst again without its repairs, because a repair makes a lasting outage look like a short one.

use std::rc::Rc;

use super::burst::{Burst, settled_at};
use crate::oracle::{Finding, Harm};

/// A finding, and the run that shows it.
#[derive(Clone, Debug)]
pub(super) struct Harmed {
    pub(super) burst: Burst,
    pub(super) finding: Finding,
}

/// A burst whose last faults have stayed until its clients were served again, or until it was clear that they would not be.
struct Rerun {
    burst: Burst,
    findings: Vec<Finding>,
}

/// The harm that counts for a burst with these findings.
///
/// An outage that a step or the run's end has cut short has its whole length. What lasts without the steps that follow a
/// finding, or without any repair, is added.
///
/// # Errors
/// A rerun that crashes, with its message.
pub(super) fn whole_harm(burst: &Burst, findings: &[Finding]) -> Result<Vec<Harmed>, Box<Crash>> {
    let mut reruns = Reruns::default();
    let mut all = Vec::new();
    for finding in findings {
        let rerun = reruns.of(burst.until(finding.time.start))?;
        let whole = if is_cut_short(burst, finding) { rerun.whole_outage(finding) } else { None };
        let harmed = whole.unwrap_or_else(|| Harmed { burst: burst.clone(), finding: finding.clone() });
        add(&mut all, harmed);
    }

    if !findings.is_empty() {
        reruns.of(without_repairs(burst))?;
    }
    for rerun in &reruns.0 {
        for finding in rerun.findings.iter().filter(|finding| rerun.lasts(finding)) {
            add(&mut all, rerun.harmed(finding));
        }
    }
    Ok(all)
}

/// A run that has crashed.
#[derive(Debug)]
pub(super) struct Crash {
    pub(super) burst: Burst,
    pub(super) message: String,
}

/// Adds a harm, unless an earlier run has shown the same.
fn add(all: &mut Vec<Harmed>, new: Harmed) {
    if all.iter().all(|known| known.finding != new.finding) {
        all.push(new);
    }
}

/// Whether a step or the run's end may have ended a finding's harm.
fn is_cut_short(burst: &Burst, finding: &Finding) -> bool {
    burst.steps().chain([burst.end]).any(|at| finding.time.start < at && at <= finding.over)
}

/// The same faults, none of which ends.
fn without_repairs(burst: &Burst) -> Burst {
    let mut faults = burst.faults.clone();
    // This power loss only looks for damage that the repairs have left.
    if burst.ends_with_failover() {
        faults.pop();
    }
    for fault in &mut faults {
        fault.end = None;
    }
    Burst { faults, ..burst.clone() }
}

/// Findings that lie between the same two steps share their rerun.
#[derive(Default)]
struct Reruns(Vec<Rc<Rerun>>);

impl Reruns {
    fn of(&mut self, mut burst: Burst) -> Result<Rc<Rerun>, Box<Crash>> {
        if let Some(known) = self.0.iter().find(|known| known.burst.faults == burst.faults) {
            return Ok(known.clone());
        }

        burst.end = burst.steps().max().unwrap_or_else(|| settled_at(&burst.setup));
        let findings = match burst.run_to_rest() {
            Ok(findings) => findings,
            Err(message) => return Err(Box::new(Crash { burst, message })),
        };
        let rerun = Rc::new(Rerun { burst, findings });
        self.0.push(rerun.clone());
        Ok(rerun)
    }
}

impl Rerun {
    /// What has become of an outage of the original run, if that is worse.
    fn whole_outage(&self, original: &Finding) -> Option<Harmed> {
        if original.harm != Harm::Outage {
            return None;
        }
        let outages = self.findings.iter().filter(|finding| {
            finding.harm == Harm::Outage
                && finding.address == original.address
                && finding.time.end > original.time.start
        });
        let worst = outages.max_by_key(|finding| (finding.is_lasting(), finding.length()))?;
        (worst.length() > original.length()).then(|| self.harmed(worst))
    }

    fn lasts(&self, finding: &Finding) -> bool {
        finding.is_lasting() || (finding.harm == Harm::Split && finding.time.end == self.burst.end)
    }

    fn harmed(&self, finding: &Finding) -> Harmed {
        Harmed { burst: self.burst.clone(), finding: finding.clone() }
    }
}
