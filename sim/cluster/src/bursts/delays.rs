//! Tells a short delay, which campaigns only count, from an outage, which fails its run or needs an exception.

use standin_base::time::Duration;

use super::burst::Burst;
use crate::oracle::{Finding, Harm};

/// A delay misses its budget by less than this.
const DELAY_MAX: Duration = Duration::from_secs(1);
/// How long an outage is watched after its repairs have been taken away.
const OBSERVATION: Duration = Duration::from_secs(5);

/// Whether a burst's only harm is that addresses have returned slightly late, and by themselves.
pub(super) fn is_delay(burst: &Burst, findings: &[Finding]) -> bool {
    !findings.is_empty()
        && findings.iter().all(is_slightly_late)
        && findings.iter().all(|finding| ends_by_itself(burst, finding))
}

pub(super) fn is_slightly_late(finding: &Finding) -> bool {
    finding.harm == Harm::Outage && !finding.is_lasting() && finding.missed_by < DELAY_MAX
}

/// A repair, a further fault or the run's end can make a lasting outage look short, so this runs the burst without those.
fn ends_by_itself(burst: &Burst, outage: &Finding) -> bool {
    let start = outage.time.start;
    let mut longer = burst.clone();
    longer.end = outage.over + OBSERVATION;
    longer.faults.retain(|fault| fault.begin < outage.time.end);
    for fault in &mut longer.faults {
        fault.end = fault.end.filter(|repair| *repair <= start);
    }

    let Ok(findings) = longer.run() else { return false };
    findings
        .iter()
        .filter(|finding| finding.harm == Harm::Outage && finding.over > start)
        .all(|finding| is_slightly_late(finding) && finding.over < longer.end)
}
