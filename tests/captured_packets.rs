//! The packets of real peers in `captures/`, for the test programs that read them.
#![allow(dead_code, reason = "each test program uses a part")]

use serde_json::Value;

/// The entries of one part of what was recorded of ctdbd.
pub(crate) fn of_ctdb(part: &str) -> Vec<Value> {
    entries(include_str!("captures/ctdb-golden.json"), part)
}

/// The packets that were recorded of Redis.
pub(crate) fn of_redis() -> Vec<Value> {
    entries(include_str!("captures/redis-golden.json"), "packets")
}

fn entries(file: &str, part: &str) -> Vec<Value> {
    let mut file: Value = serde_json::from_str(file).unwrap();
    serde_json::from_value(file[part].take()).unwrap()
}

/// An entry's packet.
pub(crate) fn bytes(entry: &Value) -> Vec<u8> {
    hex::decode(entry["hex"].as_str().unwrap()).unwrap()
}
