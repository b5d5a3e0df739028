//! Reasons why a pass may mean nothing: seeds that do not repeat, and operations of which none succeeds.

use super::{Totals, check_determinism, run_seed};
use crate::kit::{Kit, WrongSetting};
use crate::outcome::Outcome;
use crate::peer::operations::{ANSWER, CHECKER};
use crate::plan::Overrides;

/// The usual causes of runs that differ.
pub(crate) const NONDETERMINISM: &str = "Look for the iteration of a HashMap or HashSet, `thread_rng`, real clocks and threads, \
    also in the crates that you use.";

/// Whether two runs went the same way.
pub(crate) fn agree(one: &Outcome, other: &Outcome) -> bool {
    (one.hash, one.counts, one.verdict.signature()) == (other.hash, other.counts, other.verdict.signature())
}

/// Runs a seed again, and says how that differs from its `first` run, if it does.
pub(crate) fn difference<K: Kit>(
    first: &Outcome,
    overrides: &Overrides,
) -> Result<Option<String>, WrongSetting> {
    let second = run_seed::<K>(first.seed, overrides, false)?;
    if agree(first, &second) {
        return Ok(None);
    }
    // Neither run has kept its trace, and two more may happen to agree.
    let what = match check_determinism::<K>(first.seed, overrides)? {
        Err(difference) => difference.what,
        Ok(_) => {
            let [one, other] = [first, &second]
                .map(|run| format!("{} after {} inputs", run.verdict.signature(), run.counts.events));
            format!("one run {one}, and another {other}")
        }
    };
    Ok(Some(format!("seed {} does not repeat: {}\n{NONDETERMINISM}", first.seed, what.trim_end())))
}

/// A warning if clients have tried operations, and none has succeeded.
pub(crate) fn no_success(totals: &Totals) -> Option<String> {
    let count = |all: &[(&str, u64)], name| all.iter().find(|one| one.0 == name).map_or(0, |one| one.1);
    let tried = count(&totals.checks, CHECKER);
    (tried > 0 && count(&totals.kinds, ANSWER) == 0).then(|| {
        format!("none of {tried} client operations was answered, so the linearizability check had nothing to judge")
    })
}
