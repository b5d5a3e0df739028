//! The kernel's side, and the guard, against a real kernel in namespaces of the tests' own.

mod addresses;
#[path = "../common/mod.rs"]
mod common;
mod guard;
mod net;
