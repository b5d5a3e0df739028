//! The program that runs scenarios with real daemons.

#[path = "../../../frozen/surface/mod.rs"]
mod frozen;
mod namespaces;
mod surface;
