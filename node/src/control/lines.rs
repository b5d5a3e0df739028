//! The control protocol's messages as lines of JSON.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use standin_cluster::{Attribution, Request};

/// The version of the protocol. It changes only if a field is removed or changes its meaning.
const VERSION: u64 = 1;

/// What a client's line asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// One response from the machine.
    Request(Request),
    /// The status now, and after each change.
    Watch,
}

impl Command {
    /// The line that asks for it.
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Request(request) => encode(request),
            Self::Watch => encode(&json!({ "command": "watch" })),
        }
    }

    /// Reads a line.
    ///
    /// # Errors
    /// Where the line is wrong, why, and what was expected.
    pub(super) fn decode(line: &[u8]) -> Result<Self, String> {
        let mut fields: Map<String, Value> =
            serde_json::from_slice(line.trim_ascii_end()).map_err(|error| {
                let text = error.to_string();
                let cause = text.rsplit_once(" at line ").map_or(&*text, |(cause, _)| cause);
                format!("column {}: {cause} (expected one JSON object on a line)", error.column().max(1))
            })?;
        match fields.remove("version") {
            Some(version) if version == VERSION => {}
            Some(other) => {
                return Err(format!("field `version`: {other} is not supported (expected {VERSION})"));
            }
            None => return Err(format!("missing field `version` (expected {VERSION})")),
        }
        let command = match fields.get("command") {
            Some(Value::String(name)) if name == "watch" => Self::Watch,
            Some(Value::String(_)) => Self::Request(request(&fields)?),
            Some(other) => {
                return Err(format!("field `command`: {other} is not a string (expected a command's name)"));
            }
            None => {
                return Err("missing field `command` (expected a command's name, such as \"status\")".into());
            }
        };
        if let Some(by) = fields.get("by") {
            check_by(by).map_err(|cause| format!("field `by`: {cause}"))?;
        }

        // A misspelt `seconds` must not drain a node for ever.
        let known: Map<String, Value> = serde_json::from_slice(&command.encode()).unwrap_or_default();
        match fields.keys().find(|name| !known.contains_key(*name)) {
            Some(name) => {
                let known: Vec<_> = known.keys().map(|name| format!("`{name}`")).collect();
                Err(format!("unknown field `{}` (expected only {})", name.escape_debug(), known.join(", ")))
            }
            None => Ok(command),
        }
    }
}

/// Reads a request. Serde does not say which field of a tagged enum is wrong, so each is then tried alone.
fn request(fields: &Map<String, Value>) -> Result<Request, String> {
    let read = |fields: &Map<String, Value>| Request::deserialize(fields).map_err(|error| error.to_string());
    read(fields).map_err(|cause| {
        let fails_with_only = |name: &str| {
            let kept = fields.iter().filter(|(other, _)| *other == name || *other == "command");
            read(&kept.map(|(name, value)| (name.clone(), value.clone())).collect()).as_ref() == Err(&cause)
        };
        if cause.starts_with("missing field") {
            cause
        } else if fails_with_only("command") {
            format!("field `command`: {cause}, `watch`")
        } else {
            let name = fields.keys().find(|name| fails_with_only(name));
            format!("field `{}`: {cause}", name.map_or("command", String::as_str))
        }
    })
}

/// Refuses an attribution that would not be recorded as it is. Reading one only cuts and cleans it.
fn check_by(by: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, expecting = "an object with `user`")]
    struct By {
        user: String,
        #[serde(default)]
        reason: String,
        #[serde(default, rename = "drill")]
        _is_drill: bool,
    }

    let By { user, reason, .. } = By::deserialize(by).map_err(|error| error.to_string())?;
    if user.is_empty() {
        return Err("`user` is empty (expected a name)".into());
    }
    Attribution::check_user(&user).map_err(|unfit| format!("`user`: {unfit}"))?;
    Attribution::check_reason(&reason).map_err(|unfit| format!("`reason`: {unfit}"))
}

/// A message as one line, with the protocol's version as its first field.
pub(super) fn encode(message: &impl Serialize) -> Vec<u8> {
    #[derive(Serialize)]
    struct Versioned<T> {
        version: u64,
        #[serde(flatten)]
        message: T,
    }
    let versioned = Versioned { version: VERSION, message };
    let mut line = serde_json::to_vec(&versioned).expect("every message is an object with string keys");
    line.push(b'\n');
    line
}
