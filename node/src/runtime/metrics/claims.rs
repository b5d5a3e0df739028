//! The metrics of claims.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use standin_cluster::{ClaimAction, ClaimResult, ClaimState};

use super::page::Page;

const ACTIONS: [ClaimAction; 3] = [ClaimAction::Take, ClaimAction::Verify, ClaimAction::Release];
/// A call without a result was cancelled.
const RESULTS: [Option<ClaimResult>; 4] =
    [Some(ClaimResult::Yes), Some(ClaimResult::No), Some(ClaimResult::Unknown), None];

/// Counts the calls of this node.
#[derive(Debug, Default)]
pub(crate) struct ClaimCalls(Rc<RefCell<CallCounts>>);

#[derive(Clone, Debug, Default)]
pub(super) struct CallCounts {
    running: usize,
    /// By action and result.
    ended: BTreeMap<(&'static str, &'static str), u64>,
    /// By action.
    time: BTreeMap<&'static str, Duration>,
}

/// A running call, which is counted when it is dropped.
#[derive(Debug)]
pub(crate) struct Call {
    result: Option<ClaimResult>,
    action: ClaimAction,
    started: Instant,
    counts: Rc<RefCell<CallCounts>>,
}

impl ClaimCalls {
    pub(crate) fn begin(&self, action: ClaimAction) -> Call {
        self.0.borrow_mut().running += 1;
        Call { result: None, action, started: Instant::now(), counts: Rc::clone(&self.0) }
    }

    pub(super) fn counts(&self) -> CallCounts {
        self.0.borrow().clone()
    }
}

impl Call {
    pub(crate) fn end(mut self, result: ClaimResult) {
        self.result = Some(result);
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut counts = self.counts.borrow_mut();
        counts.running -= 1;
        *counts.ended.entry((self.action.name(), label(self.result))).or_default() += 1;
        *counts.time.entry(self.action.name()).or_default() += self.started.elapsed();
    }
}

fn label(result: Option<ClaimResult>) -> &'static str {
    result.map_or("cancelled", ClaimResult::name)
}

/// Writes nothing if no address has a claim.
pub(super) fn write(page: &mut Page, claims: &[(IpAddr, ClaimState)], counts: &CallCounts) {
    if claims.is_empty() {
        return;
    }
    let help = "Always 1; the address's claim is `unassigned`, `claiming`, `failing` or `verified`.";
    let mut family = page.family("standin_claim_state", "gauge", help);
    for (address, state) in claims {
        family.sample(&[("address", &address.to_string()), ("state", state.name())], 1);
    }
    page.gauge("standin_claim_calls_running", "Calls of claims that this node is running.", counts.running);
    let help = "Calls of claims that have ended on this node: `yes`, `no`, `unknown` or `cancelled`.";
    let mut family = page.family("standin_claim_calls_total", "counter", help);
    for action in ACTIONS.map(ClaimAction::name) {
        for result in RESULTS.map(label) {
            let count = counts.ended.get(&(action, result)).unwrap_or(&0);
            family.sample(&[("action", action), ("result", result)], count);
        }
    }
    let help = "The time that calls of claims have taken.";
    let mut family = page.family("standin_claim_call_seconds_total", "counter", help);
    for action in ACTIONS.map(ClaimAction::name) {
        family.sample(&[("action", action)], counts.time.get(action).map_or(0.0, Duration::as_secs_f64));
    }
}
