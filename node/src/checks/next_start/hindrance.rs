//! The reasons against a restart that `standin apply` and `standin check` act on.
//!
//! The status has only a text for them, in which every release looks for a phrase. So [`Hindrance::encode`] and
//! [`Hindrance::decode`] are a frozen codec: never reword their strings.

use standin_cluster::Private;

const KEY_REPLACED: &str = " has none of the keys that its daemon uses";
const NOT_ENABLED: &str = ".service is not enabled";

/// Why a node would not come back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Hindrance {
    /// The key file has none of the active keys.
    KeyReplaced { file: String },
    /// The daemon's service, named without `.service`, does not start at boot.
    NotEnabled { service: String },
}

impl Hindrance {
    /// The value of `cannot_restart`.
    pub(crate) fn encode(&self) -> String {
        match self {
            Self::KeyReplaced { file } => format!(
                "{file}{KEY_REPLACED}; copy the cluster's key there, or run `standin apply` on another host"
            ),
            Self::NotEnabled { service } => {
                format!("{service}{NOT_ENABLED}; run `systemctl enable {service}` there")
            }
        }
    }

    /// Reads the `cannot_restart` of any release; none for the other reasons.
    pub(crate) fn decode(cannot_restart: &Private) -> Option<Self> {
        let text = cannot_restart.for_operator();
        if let Some((service, _)) = text.split_once(NOT_ENABLED) {
            return Some(Self::NotEnabled { service: service.into() });
        }

        let (file, _) = text.split_once(KEY_REPLACED)?;
        Some(Self::KeyReplaced { file: file.into() })
    }

    /// For an operator on the host itself.
    pub(crate) fn describe_here(&self) -> String {
        match self {
            Self::KeyReplaced { file } => format!(
                "{file} has none of the keys that its daemon uses; copy the cluster's key there, or run {} on another host",
                standin_cluster::Suggested::elsewhere("apply")
            ),
            Self::NotEnabled { service } => {
                format!("{service}.service is not enabled; run `systemctl enable {service}`")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_texts_are_read_and_written() {
        for (text, hindrance) in [
            (
                "standin@web.service is not enabled; run `systemctl enable standin@web` there",
                Hindrance::NotEnabled { service: "standin@web".into() },
            ),
            (
                "/etc/standin/key has none of the keys that its daemon uses; copy the cluster's key there, or run \
                 `standin apply` on another host",
                Hindrance::KeyReplaced { file: "/etc/standin/key".into() },
            ),
        ] {
            assert_eq!(hindrance.encode(), text);
            assert_eq!(Hindrance::decode(&Private::new(text)), Some(hindrance));
        }
        assert_eq!(Hindrance::decode(&Private::new("the `nodes` on its disk omit it")), None);
    }
}
