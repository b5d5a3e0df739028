//! The program that runs scenarios with real daemons.

mod cluster;
#[path = "../../../frozen/surface/mod.rs"]
mod frozen;
mod namespaces;
mod surface;
