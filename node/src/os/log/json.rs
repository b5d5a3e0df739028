//! A line of JSON each, for what collects logs: `{"timestamp":"2026-12-18T21:35:33.239721Z",
//! "level":"INFO","fields":{"message":"promoted is master by epoch 5 with 3 votes","kind":"promoted",
//! "facts":{"epoch":5,"votes":3}}}`.
//!
//! What a notice tells is in its facts by name. Spans of time are in microseconds.

use std::fmt::{self, Debug, Display, Formatter};

use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::FmtContext;
use tracing_subscriber::fmt::format::{FormatEvent, FormatFields, Writer};
use tracing_subscriber::registry::LookupSpan;

/// What a notice tells, as a JSON object.
pub(super) struct Facts<'n, N>(pub(super) &'n N);

impl<N: Serialize> Display for Facts<'_, N> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let told = serde_json::to_value(self.0).map_err(|_| fmt::Error)?;
        write!(f, "{}", facts(told))
    }
}

/// A notice without its name, which its kind says already.
pub(super) fn facts(notice: Value) -> Value {
    // A notice that tells nothing more is its name alone.
    let Value::Object(named) = notice else { return json!({}) };
    let told = named.into_iter().next().map(|(_, told)| told).unwrap_or_default();
    if told.is_object() { told } else { json!({ "what": told }) }
}

/// Writes events as lines.
pub(super) struct Lines;

impl<S, F> FormatEvent<S, F> for Lines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    F: for<'w> FormatFields<'w> + 'static,
{
    fn format_event(&self, _: &FmtContext<'_, S, F>, mut to: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let timestamp = super::timestamp();
        let mut fields = Fields(Vec::new());
        event.record(&mut fields);
        let line = Line { timestamp, level: event.metadata().level().as_str(), fields };
        writeln!(to, "{}", serde_json::to_string(&line).map_err(|_| fmt::Error)?)
    }
}

#[derive(Serialize)]
struct Line {
    timestamp: String,
    level: &'static str,
    fields: Fields,
}

/// In the order in which they were said.
struct Fields(Vec<(&'static str, Value)>);

impl Serialize for Fields {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

impl Fields {
    fn put(&mut self, field: &Field, value: Value) {
        self.0.push((field.name(), value));
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let text = format!("{value:?}");
        let value = match field.name() {
            "facts" => serde_json::from_str(&text).unwrap_or(Value::String(text)),
            _ => Value::String(text),
        };
        self.put(field, value);
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, value.into());
    }
}

#[cfg(test)]
mod tests {
    use standin_gossip::Notice;
    use standin_gossip::types::Epoch;

    use super::*;

    #[test]
    fn json_log_lines_name_the_facts_of_a_notice() {
        let said = |notice| Facts(&notice).to_string();
        assert_eq!(said(Notice::Promoted { epoch: Epoch(5), votes: 3 }), r#"{"epoch":5,"votes":3}"#);
        assert_eq!(said(Notice::Stopping), "{}");
    }
}
