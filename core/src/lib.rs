//! The interface of state machines that do no I/O, on which Standin, a virtual IP failover daemon, is built.
//!
//! A [`Machine`](machine::Machine) gets inputs, such as a message or the passing of time, and returns effects, such as "send this" or
//! "add that address". It reads no clock, socket or file itself. So the same code runs on real hosts, with the `Driver` of
//! `standin-node`, and under faults in `standin-sim`, whose front page has a complete example.
//!
//! | module | content |
//! |---|---|
//! | [`machine`], [`host`] | the sans-IO interface, and what a machine may ask of its host |
//! | [`time`], [`timers`], [`rng`], [`sorted`] | deterministic time, timers, random numbers and collections |
//! | [`bytes`], [`text`] | parsing messages and files |
//! | [`address_options`], [`plants`] | how the kernel keeps an address; bugs that tests can switch on |
//!
//! The crate is `no_std`, and all of it is stable.
#![no_std]
#![forbid(unsafe_code)]

#[doc(inline)]
pub use standin_base::{address_options, bytes, host, machine, plants, rng, sorted, text, time, timers};
