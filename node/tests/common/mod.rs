//! What several of the test programs need.
#![allow(dead_code, reason = "each test program uses a part")]

pub(crate) mod bed;
pub(crate) mod folder;
pub(crate) mod process;
pub(crate) mod tcx;
