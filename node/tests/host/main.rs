//! What the daemon does on its host: addresses in a real kernel, the guard, scripts, the cluster lock, the event socket,
//! and its share of the processors. These tests need root and the package `ctdb`.

mod addresses;
#[path = "../common/mod.rs"]
mod common;
mod eventd;
mod guard;
mod lock;
mod net;
mod processes;
mod scripts;
// Last in the alphabet, so that plain `cargo test` starts its load after all other tests.
mod under_load;
