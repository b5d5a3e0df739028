//! A [`Cause`] in JSON: an object with a `kind`, or the bare sentence that 0.8.0 has in its place.

use alloc::string::String;

use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Cause;

/// `remote = "Self"` has made the derived code inherent functions of `Cause`, which these implementations call.
impl Serialize for Cause {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Cause {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Form {
            Sentence(String),
            Tagged(#[serde(deserialize_with = "Cause::deserialize")] Cause),
        }

        Ok(match Form::deserialize(deserializer)? {
            Form::Sentence(sentence) => Self::of_reported(&sentence),
            Form::Tagged(cause) => cause,
        })
    }
}

impl Cause {
    /// For `deserialize_with` on a field that has a sentence beside it: none if the cause is one of a later release.
    ///
    /// # Errors
    /// If the input is malformed.
    pub fn deserialize_if_known<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Self>, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Form {
            Known(Cause),
            Unknown(IgnoredAny),
        }

        Ok(match Form::deserialize(deserializer)? {
            Form::Known(cause) => Some(cause),
            Form::Unknown(IgnoredAny) => None,
        })
    }
}

/// The flattened field `recent_failure` on the control socket: the sentence that 0.8.0 reads, and the cause beside it.
pub(crate) mod recent_failure {
    use standin_base::reader::Reader;

    use super::{Cause, Deserialize, Deserializer, Serialize, Serializer, String};

    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Fields {
        #[serde(skip_serializing_if = "Option::is_none")]
        recent_failure: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "Cause::deserialize_if_known")]
        recent_failure_reason: Option<Cause>,
    }

    #[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
    pub(crate) fn serialize<S: Serializer>(cause: &Option<Cause>, serializer: S) -> Result<S::Ok, S::Error> {
        let recent_failure = cause.as_ref().map(|cause| cause.describe(Reader::OPERATOR));
        Fields { recent_failure, recent_failure_reason: cause.clone() }.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Cause>, D::Error> {
        let Fields { recent_failure, recent_failure_reason } = Fields::deserialize(deserializer)?;
        Ok(recent_failure_reason.or_else(|| recent_failure.as_deref().map(Cause::of_reported)))
    }
}
