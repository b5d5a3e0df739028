//! Who has ordered a drain, a pause or a move, and why.

use alloc::format;
use alloc::string::String;
use core::fmt;

use standin_base::private::Private;
use standin_base::reader::{Audience, Reader};

/// The user and the reason of a command. It only explains, and decides nothing.
///
/// Both texts are private, and each is one line of limited length, wherever it has come from.
/// **The serialised names are a stored format**, and part of the control protocol.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(from = "Unchecked"))]
pub struct Attribution {
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Private::is_empty"))]
    pub(crate) user: Private,
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Private::is_empty"))]
    pub(crate) reason: Private,
    #[cfg_attr(feature = "serde", serde(rename = "drill", skip_serializing_if = "core::ops::Not::not"))]
    pub(crate) is_drill: bool,
}

/// Why a user or a reason would not be recorded as it was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnfitText {
    /// It has more characters than the limit.
    TooLong {
        /// How many it has.
        length: usize,
        /// How many it may have.
        limit: usize,
    },
    /// It has this character, which would break its line or command a terminal.
    Unprintable(char),
}

impl Attribution {
    /// The most characters of a user's name.
    pub const USER_MAX: usize = 64;
    /// The most characters of a reason.
    pub const REASON_MAX: usize = 200;

    /// A command of this user. The reason may be empty. What is too long is cut, and what is unprintable is replaced.
    #[must_use]
    pub fn new(user: &str, reason: &str) -> Self {
        Self {
            user: one_line(user, Self::USER_MAX),
            reason: one_line(reason, Self::REASON_MAX),
            is_drill: false,
        }
    }

    /// A move that this user's drill makes.
    #[must_use]
    pub fn of_drill(user: &str) -> Self {
        Self { is_drill: true, ..Self::new(user, "") }
    }

    /// Tests whether [`new`](Self::new) would keep a user's name as it is.
    ///
    /// # Errors
    /// If it would not.
    pub fn check_user(user: &str) -> Result<(), UnfitText> {
        check(user, Self::USER_MAX)
    }

    /// Tests whether [`new`](Self::new) would keep a reason as it is.
    ///
    /// # Errors
    /// If it would not.
    pub fn check_reason(reason: &str) -> Result<(), UnfitText> {
        check(reason, Self::REASON_MAX)
    }

    /// The user's name.
    #[must_use]
    pub const fn user(&self) -> &Private {
        &self.user
    }

    /// The reason, which may be empty.
    #[must_use]
    pub const fn reason(&self) -> &Private {
        &self.reason
    }

    /// Whether a drill has given the command. Everybody may know that.
    #[must_use]
    pub const fn is_drill(&self) -> bool {
        self.is_drill
    }

    /// Whether the user has given a reason.
    #[must_use]
    pub const fn has_reason(&self) -> bool {
        !self.reason.is_empty()
    }

    /// The words that follow "by": `admin (new kernel)`, or `a drill of admin`. None if the reader may know nothing of it.
    #[must_use]
    pub fn describe(&self, reader: Reader<'_>) -> Option<String> {
        if reader.audience != Audience::Operator {
            return self.is_drill.then(|| "a drill".into());
        }

        let who = match (self.is_drill, self.user.for_operator()) {
            (true, "") => "a drill".into(),
            (true, user) => format!("a drill of {user}"),
            (false, "") => "an operator".into(),
            (false, user) => String::from(user),
        };
        Some(if self.has_reason() { format!("{who} ({})", self.reason.for_operator()) } else { who })
    }

    /// What a public file may have of it.
    pub(crate) fn withheld(&self) -> Option<Self> {
        self.is_drill.then(|| Self::of_drill(""))
    }
}

impl fmt::Display for UnfitText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::TooLong { length, limit } => {
                write!(f, "it has {length} characters (expected at most {limit})")
            }
            Self::Unprintable(character) => {
                write!(
                    f,
                    "it has the control character U+{:04X} (expected one line of text)",
                    u32::from(character)
                )
            }
        }
    }
}

impl core::error::Error for UnfitText {}

/// An attribution as a file or another node has it.
#[cfg(feature = "serde")]
#[derive(Default, serde::Deserialize)]
#[serde(default)]
struct Unchecked {
    user: String,
    reason: String,
    drill: bool,
}

#[cfg(feature = "serde")]
impl From<Unchecked> for Attribution {
    fn from(unchecked: Unchecked) -> Self {
        Self { is_drill: unchecked.drill, ..Self::new(&unchecked.user, &unchecked.reason) }
    }
}

fn check(text: &str, limit: usize) -> Result<(), UnfitText> {
    let length = text.chars().count();
    if length > limit {
        return Err(UnfitText::TooLong { length, limit });
    }

    match text.chars().find(|character| is_unprintable(*character)) {
        Some(character) => Err(UnfitText::Unprintable(character)),
        None => Ok(()),
    }
}

/// A text as one printable line of at most `limit` characters.
pub(crate) fn one_line(text: &str, limit: usize) -> Private {
    let kept: String = text.chars().take(limit).collect();
    Private::new(kept.replace(is_unprintable, "\u{fffd}"))
}

/// Control characters, Unicode's line and paragraph separators, and the marks that reverse the text after them.
const fn is_unprintable(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn an_operator_reads_the_user_and_the_reason() {
        let words = |by: Attribution| by.describe(Reader::OPERATOR).unwrap();

        assert_eq!(words(Attribution::new("admin", "")), "admin");
        assert_eq!(words(Attribution::new("admin", "\"new\" <kernel>")), "admin (\"new\" <kernel>)");
        assert_eq!(words(Attribution::of_drill("admin")), "a drill of admin");
    }

    #[test]
    fn others_learn_only_that_it_was_a_drill() {
        for audience in [Audience::PublicFile, Audience::Page] {
            let reader = Reader { audience, instance: None };

            assert_eq!(Attribution::new("admin", "new kernel").describe(reader), None);
            assert_eq!(Attribution::of_drill("admin").describe(reader).as_deref(), Some("a drill"));
        }
    }

    #[test]
    fn the_limit_counts_characters() {
        assert_eq!(Attribution::check_reason(&"é".repeat(200)), Ok(()));
        assert_eq!(
            Attribution::check_reason(&"é".repeat(201)),
            Err(UnfitText::TooLong { length: 201, limit: 200 })
        );
    }

    #[test]
    fn a_reason_cannot_leave_its_line() {
        for character in ['\n', '\r', '\x1b', '\u{9b}', '\u{2028}', '\u{202e}'] {
            let reason = format!("a{character}b");

            assert_eq!(Attribution::check_reason(&reason), Err(UnfitText::Unprintable(character)));
            assert_eq!(Attribution::new("admin", &reason), Attribution::new("admin", "a\u{fffd}b"));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(128)
        })]

        #[test]
        fn any_stored_text_is_read_as_one_short_line(user in "(?s).{0,80}", reason in "(?s).{0,250}") {
            let stored = serde_json::json!({ "user": user, "reason": reason, "later": 1 });
            let by: Attribution = serde_json::from_value(stored).unwrap();

            prop_assert_eq!(Attribution::check_user(by.user.for_operator()), Ok(()));
            prop_assert_eq!(Attribution::check_reason(by.reason.for_operator()), Ok(()));
            prop_assert_eq!(by.reason.for_operator() == reason, Attribution::check_reason(&reason).is_ok());
        }
    }
}
