//! One task for the jobs of a kind that begin in the same turn.
//!
//! A task for each of thousands of addresses would take the lock of the kernel's state as often, in turns with the thread
//! that adds them.

use std::cell::RefCell;
use std::rc::Rc;

use tokio::task::spawn_local;

/// The items that no task has taken yet.
pub(crate) struct TurnBatch<T>(Rc<RefCell<Vec<T>>>);

impl<T> Default for TurnBatch<T> {
    fn default() -> Self {
        Self(Rc::default())
    }
}

impl<T: 'static> TurnBatch<T> {
    /// Adds an item. For the first one, `prepare` gives the work that gets all items after this turn.
    pub(crate) fn push<W: AsyncFnOnce(Vec<T>) + 'static>(&self, item: T, prepare: impl FnOnce() -> W) {
        let mut items = self.0.borrow_mut();
        items.push(item);
        if items.len() == 1 {
            let (items, work) = (Rc::clone(&self.0), prepare());
            spawn_local(async move { work(items.take()).await });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn items_of_one_turn_share_a_task() {
        let (batch, seen) = (TurnBatch::default(), Rc::new(RefCell::new(Vec::new())));
        let turns = async {
            for turn in [&[1, 2, 3][..], &[4]] {
                for item in turn {
                    let seen = Rc::clone(&seen);
                    batch.push(*item, || async move |all| seen.borrow_mut().push(all));
                }
                spawn_local(async {}).await.unwrap();
            }
        };
        tokio::task::LocalSet::new().run_until(turns).await;
        assert_eq!(seen.take(), [vec![1, 2, 3], vec![4]]);
    }
}
