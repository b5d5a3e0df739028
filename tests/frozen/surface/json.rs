//! The fields of JSON output as entries: `status nodes[].number: number`.

use serde_json::Value;

use super::Entries;

/// Adds the path of every field, with its type unless it is null. The keys of the objects named in `maps` are data,
/// and are listed as `*`.
pub(crate) fn add_fields(entries: &mut Entries, output: &str, value: &Value, maps: &[&str]) {
    walk(entries, format!("{output} "), value, maps);
}

fn walk(entries: &mut Entries, path: String, value: &Value, maps: &[&str]) {
    let entry = match value {
        Value::Object(fields) if !fields.is_empty() => {
            let is_map = path.rsplit(['.', ' ']).next().is_some_and(|name| maps.contains(&name));
            for (name, value) in fields {
                walk(entries, format!("{path}.{}", if is_map { "*" } else { name }), value, maps);
            }
            return;
        }
        Value::Array(items) if items.iter().any(Value::is_object) => {
            return items.iter().for_each(|item| walk(entries, format!("{path}[]"), item, maps));
        }
        // Whether a list of messages is empty depends on the moment, so the type of its items is not listed.
        Value::Array(_) => format!("{path}[]"),
        Value::Object(_) | Value::Null => path,
        Value::Bool(_) => format!("{path}: boolean"),
        Value::Number(_) => format!("{path}: number"),
        Value::String(_) => format!("{path}: string"),
    };
    entries.insert(entry);
}

/// The values in a text: one, or one a line.
#[track_caller]
pub(crate) fn values(text: &str) -> Vec<Value> {
    let values: Result<Vec<Value>, _> = serde_json::Deserializer::from_str(text).into_iter().collect();
    values.unwrap_or_else(|error| panic!("{error} in:\n{text}"))
}
