//! Adapters for earlier releases. `ctdb_cluster` runs the cluster machine inside a `Ctdb` that is built with `Config::cluster`.

pub(crate) mod ctdb_cluster;
#[doc(hidden)]
pub mod placement;
