//! Reduces a burst to the faults that a finding needs.

use standin_base::time::Duration;

use super::burst::Burst;
use crate::oracle::{Finding, Harm};

/// Without a fault all later delays are drawn differently, so the same harm may come a little earlier or later.
const SHIFT_MAX: Duration = Duration::from_millis(600);

/// Shrinks the findings of one burst, which often need the same smaller runs.
#[derive(Default)]
pub(super) struct Shrinker {
    runs: Vec<(Burst, Vec<Finding>)>,
}

impl Shrinker {
    /// A burst from which no fault can be removed without losing the finding, and the finding in that.
    pub(super) fn shrink(&mut self, burst: &Burst, original: &Finding) -> (Burst, Finding) {
        let mut burst = until_after(burst, original);
        let mut finding = original.clone();
        while let Some(smaller) =
            (0..burst.faults.len()).find_map(|index| self.without(&burst, index, original))
        {
            (burst, finding) = smaller;
        }
        (burst, finding)
    }

    fn without(&mut self, burst: &Burst, index: usize, original: &Finding) -> Option<(Burst, Finding)> {
        let mut smaller = burst.clone();
        smaller.faults.remove(index);
        let place = self.runs.iter().position(|(known, _)| *known == smaller).unwrap_or_else(|| {
            self.runs.push((smaller.clone(), smaller.run().unwrap_or_default()));
            self.runs.len() - 1
        });
        let finding = self.runs[place].1.iter().find(|finding| is_same(finding, original))?;
        Some((smaller, finding.clone()))
    }
}

/// Drops the steps that come too late to matter.
fn until_after(burst: &Burst, finding: &Finding) -> Burst {
    burst.until(burst.end.min(finding.evident + SHIFT_MAX))
}

/// A fault that makes the harm much longer is needed too.
fn is_same(finding: &Finding, original: &Finding) -> bool {
    if original.is_lasting() {
        return finding.is_lasting() && finding.address == original.address;
    }

    let is_near = finding.time.start <= original.time.end + SHIFT_MAX
        && original.time.start <= finding.time.end + SHIFT_MAX;
    // The status is asked after the last repair, whichever that is.
    finding.harm == original.harm
        && (is_near || finding.harm == Harm::Alarm)
        && (finding.length() + Duration::from_millis(50)).times(4) >= original.length().times(3)
}

/// The same for a crash.
pub(super) fn shrink_crash(mut burst: Burst, message: &str) -> Burst {
    for index in (0..burst.faults.len()).rev() {
        let mut smaller = burst.clone();
        smaller.faults.remove(index);
        if smaller.run().is_err_and(|other| other.lines().next() == message.lines().next()) {
            burst = smaller;
        }
    }
    burst
}
