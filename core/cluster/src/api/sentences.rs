//! Serialises values as sentences, in the fields of JSON that were released as such. They are worded for an operator.

use serde::{Serialize as _, Serializer};

use standin_base::reader::Reader;

use super::cause::{Cause, MoveLine};

pub(super) fn cause<S: Serializer>(cause: &Cause, to: S) -> Result<S::Ok, S::Error> {
    cause.describe(Reader::OPERATOR).serialize(to)
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
pub(super) fn optional_cause<S: Serializer>(cause: &Option<Cause>, to: S) -> Result<S::Ok, S::Error> {
    cause.as_ref().map(|cause| cause.describe(Reader::OPERATOR)).serialize(to)
}

pub(super) fn move_line<S: Serializer>(line: &MoveLine, to: S) -> Result<S::Ok, S::Error> {
    line.describe(Reader::OPERATOR).serialize(to)
}
