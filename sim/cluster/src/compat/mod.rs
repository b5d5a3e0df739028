//! The scenario language of earlier releases.

pub mod ctdb_names;
pub mod leases_only;
