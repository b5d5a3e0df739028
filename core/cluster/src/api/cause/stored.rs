//! Reads the causes of which another release has left only a sentence: in `moves.jsonl`, on its control socket and in recordings.
//!
//! **These strings are frozen**, because they are what the releases up to 0.8.0 have written. They are not the words that people
//! see, which may change. Whatever follows one of them and is not exactly a known ending is private.

use alloc::string::String;

use standin_base::failure::Failure;
use standin_base::private::Private;

use super::Cause;

/// What precedes the name of a check, unit or claimed address. After that name comes how it has failed.
const BEFORE_NAME: [&str; 3] = [" was unhealthy: ", " could not serve it: ", " could not claim "];
const BEFORE_FAILURE: &str = ": ";
/// With a number, this stands in the place of a failure.
const RECOVERING: &str = "it is recovering, successes in a row: ";
/// Parts of the sentences with which a node records a holder that it has found, without having seen the move.
const UNOBSERVED: [&str; 2] = ["the daemon on this node", "when this node reached it"];

/// A sentence of another release, divided by who may see it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub struct StoredCause {
    /// The beginning, which everybody may see.
    pub(super) public: String,
    /// What follows that after a colon.
    pub(super) failure: Failure,
    /// The whole sentence as a private file has it.
    pub(super) private: Option<Private>,
}

impl Cause {
    /// The cause of a stored move that has only sentences: that of the public file, and perhaps that of the private one.
    /// Early releases have written the output of checks to the public file, so its sentence is not trusted either.
    #[must_use]
    pub fn of_stored(public_sentence: &str, private_sentence: Option<&str>) -> Self {
        let private = private_sentence.map(Private::new);
        Self::Stored(StoredCause {
            private,
            ..StoredCause::split(public_sentence, after_marker(public_sentence))
        })
    }

    /// The cause that a daemon has worded for an operator. It may be of a later release, with words that this one does not
    /// know, so without a known marker everything after the first colon is private.
    #[must_use]
    pub fn of_reported(sentence: &str) -> Self {
        Self::Stored(StoredCause::split(sentence, after_marker(sentence).or(Some(0))))
    }
}

impl StoredCause {
    /// Divides a sentence at the first colon from the offset `name`, if there is one.
    fn split(sentence: &str, name: Option<usize>) -> Self {
        let colon = name.and_then(|name| Some(name + sentence[name..].find(BEFORE_FAILURE)?));
        if let Some(colon) = colon
            && let failure = &sentence[colon + BEFORE_FAILURE.len()..]
            && !is_harmless(failure)
        {
            return Self {
                public: sentence[..colon].into(),
                failure: Failure::decode(failure),
                private: None,
            };
        }
        Self { public: sentence.into(), ..Self::default() }
    }

    pub(super) fn withheld(&self) -> Self {
        Self { public: self.public.clone(), failure: self.failure.withheld(), private: None }
    }

    pub(super) fn is_failure_of(&self, name: &str, failure: &Failure) -> bool {
        self.public.contains(name) && self.failure == *failure
    }

    pub(super) fn is_unobserved(&self) -> bool {
        UNOBSERVED.iter().any(|words| self.public.contains(words))
    }
}

/// The offset of the name that follows the first marker.
fn after_marker(sentence: &str) -> Option<usize> {
    BEFORE_NAME.iter().filter_map(|marker| Some(sentence.find(marker)? + marker.len())).min()
}

fn is_harmless(failure: &str) -> bool {
    failure.is_empty() || failure.strip_prefix(RECOVERING).is_some_and(|count| count.parse::<u32>().is_ok())
}
