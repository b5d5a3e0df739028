//! What holds for every machine: known trace hashes, state that can be restored, and parsers that take any bytes.

mod fuzz_corpora;
mod host_changes;
#[path = "../known_traces.rs"]
mod known_traces;
mod state_round_trip;
