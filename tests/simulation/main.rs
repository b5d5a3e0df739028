//! Whole seeds, many of them. They are one test program, for each program compiles half of the simulator anew.

mod bursts;
mod campaigns;
mod determinism;
mod facts;
mod invariants;
/// In `standin-tests` too, which is built without optimisation.
#[path = "../known_traces.rs"]
mod known_traces;
mod parallel;
mod plants;
mod procedures;
mod promises;
mod scenario_seeds;
mod shipped;
#[path = "../../scenarios/snapshots.rs"]
mod snapshots;
