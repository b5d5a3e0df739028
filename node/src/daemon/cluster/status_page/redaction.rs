//! Removes the output of programs, commands and paths from a status, before anything is worded from it.

use standin_cluster::{PrivateText, Status};

use crate::runtime::private_files::{WITHHELD, public_failure, public_reason};

/// Stands for an error of which nothing may be shown.
const ELSEWHERE: &str = "see `standin status`";

pub(super) fn redact(status: &mut Status) {
    status.visit_private_texts(&mut |kind, text| {
        *text = match kind {
            PrivateText::Failure => without_mark(&public_failure(text)),
            PrivateText::Health => match text.split_once(": ") {
                Some((check, failure)) => without_mark(&format!("{check}: {}", public_failure(failure))),
                None => return,
            },
            PrivateText::Reason => reason(text),
            PrivateText::ConfigFile => "the configuration".into(),
            PrivateText::KeyFile => "the key file".into(),
            PrivateText::StateDirectory => "its state directory".into(),
        }
    });
}

/// The reason for a move.
pub(super) fn reason(why: &str) -> String {
    without_mark(&public_reason(why))
}

/// The page's footer says where the details are, so a sentence need not.
fn without_mark(text: &str) -> String {
    text.replace(&format!(": {WITHHELD}"), "").replace(WITHHELD, ELSEWHERE)
}
