//! `standind` in place of ctdbd, and beside it. These tests need root and the package `ctdb`.

mod attacks;
mod command;
#[path = "../common/mod.rs"]
mod common;
mod event_order;
mod hosts;
mod quorum;
mod stock;
