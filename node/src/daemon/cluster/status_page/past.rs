//! The cluster's [`Account`], which the server derives again only when the history has changed.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use standin_cluster::{Account, SharedHistory};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;

/// Deriving an account takes milliseconds, but up to seconds if thousands of addresses have long and different histories.
/// A client waits only so long, since the verdict matters more than the past.
const DERIVED_WITHIN: Duration = Duration::from_millis(500);

/// Keeps the latest [`Past`], and derives the next one on another thread.
#[derive(Debug, Default)]
pub(super) struct PastCache {
    latest: Arc<Past>,
    next: Option<JoinHandle<Past>>,
}

impl PastCache {
    /// The past of this history, or an earlier one if deriving it takes too long. It is safe to cancel.
    pub(super) async fn get(&mut self, history: &Arc<SharedHistory>) -> Arc<Past> {
        let _ = timeout(DERIVED_WITHIN, self.catch_up(history)).await;
        Arc::clone(&self.latest)
    }

    async fn catch_up(&mut self, history: &Arc<SharedHistory>) {
        // The first round may only finish what an earlier client has begun.
        while !self.latest.is_of(history) {
            // Not in the daemon's shared pool: a thread that is started from here inherits the server's low priority.
            let history = Arc::clone(history);
            let derived = self.next.get_or_insert_with(|| spawn_blocking(|| Past::new(history))).await;
            self.next = None;

            let Ok(past) = derived else { return };
            self.latest = Arc::new(past);
        }
    }
}

/// The default is that of no history.
#[derive(Debug, Default)]
pub(super) struct Past {
    history: Option<Arc<SharedHistory>>,
    pub(super) account: Account,
    /// For each [class](Account::class_of) of addresses, a number that is equal for those with the same events.
    stories: BTreeMap<usize, usize>,
}

impl Past {
    pub(super) fn new(history: Arc<SharedHistory>) -> Self {
        let account = history.account();

        let mut examples = BTreeMap::new();
        for address in account.addresses() {
            if let Some(class) = account.class_of(address) {
                examples.entry(class).or_insert(address);
            }
        }

        let mut first_classes = BTreeMap::new();
        let mut stories = BTreeMap::new();
        for (class, address) in examples {
            let events = account.events().iter();
            let takes_part: Vec<bool> = events.map(|event| event.addresses.contains(address)).collect();
            stories.insert(class, *first_classes.entry(takes_part).or_insert(class));
        }

        Self { history: Some(history), account, stories }
    }

    pub(super) fn is_of(&self, history: &Arc<SharedHistory>) -> bool {
        self.history.as_ref().is_some_and(|own| Arc::ptr_eq(own, history))
    }

    /// Equal for addresses that have always moved together, although some may have taken a little longer.
    pub(super) fn story_of(&self, address: IpAddr) -> Option<usize> {
        self.stories.get(&self.account.class_of(address)?).copied()
    }
}
