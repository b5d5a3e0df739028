//! The bodies of `/page.json` for the views that not all viewers share, and what they may cost.
//!
//! A client chooses its view freely, and may read slowly. Without these limits, it could keep the server's thread from the
//! other routes, and hold a large body with each of its connections.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::view::View;
use crate::clock::steady_now;

/// The size of all such bodies that are cached or being sent.
pub(super) const BYTES_MAX: usize = 16 << 20;
/// The time for building those of one copy of the status, which lasts a second.
const TIME_MAX: Duration = Duration::from_millis(500);

/// The bodies of one copy of the status.
#[derive(Debug, Default)]
pub(super) struct Answers {
    bodies: BTreeMap<View, Bytes>,
    time_spent: Duration,
}

/// A body that counts towards [`BYTES_MAX`] until its last client has got it.
struct Counted {
    bytes: Box<[u8]>,
    _permit: OwnedSemaphorePermit,
}

impl Answers {
    /// Builds the body of a view once; none if a limit is reached. `memory` has a permit for each byte that is left.
    pub(super) fn get(
        &mut self,
        view: &View,
        memory: &Arc<Semaphore>,
        build: impl FnOnce() -> String,
    ) -> Option<Bytes> {
        if let Some(body) = self.bodies.get(view) {
            return Some(body.clone());
        }
        if self.time_spent >= TIME_MAX {
            return None;
        }

        let start = steady_now();
        let bytes = build().into_bytes().into_boxed_slice();
        self.time_spent += Duration::from_micros(steady_now().saturating_sub(start));

        let permit = Arc::clone(memory).try_acquire_many_owned(bytes.len().try_into().ok()?).ok()?;
        let body = Bytes::from_owner(Counted { bytes, _permit: permit });
        self.bodies.insert(view.clone(), body.clone());
        Some(body)
    }
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(answers: &mut Answers, query: &str, memory: &Arc<Semaphore>) -> Option<Bytes> {
        answers.get(&View::parse(query), memory, || "six...".into())
    }

    #[test]
    fn the_viewers_of_one_link_share_a_body() {
        let memory = Arc::new(Semaphore::new(10));
        let mut answers = Answers::default();

        let first = get(&mut answers, "search=a", &memory).unwrap();
        let second = get(&mut answers, "search=a", &memory).unwrap();

        assert_eq!(first.as_ptr(), second.as_ptr());
    }

    #[test]
    fn a_body_counts_until_its_last_client_has_it() {
        let memory = Arc::new(Semaphore::new(10));
        let being_sent = get(&mut Answers::default(), "search=a", &memory).unwrap();
        let mut next_copy = Answers::default();

        assert_eq!(get(&mut next_copy, "search=b", &memory), None);
        drop(being_sent);
        assert!(get(&mut next_copy, "search=b", &memory).is_some());
    }

    #[test]
    fn once_the_time_is_spent_only_known_views_are_answered() {
        let memory = Arc::new(Semaphore::new(100));
        let mut answers = Answers::default();
        get(&mut answers, "search=a", &memory).unwrap();

        answers.time_spent = TIME_MAX;

        assert!(get(&mut answers, "search=a", &memory).is_some());
        assert_eq!(get(&mut answers, "search=b", &memory), None);
    }
}
