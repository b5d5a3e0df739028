//! What runs any machine on a real host: the driver, its clock and timers, streams and datagrams, the cluster key,
//! jobs and the metrics server.

pub mod clock;
#[cfg(feature = "tokio")]
pub mod cluster_key;
#[cfg(any(feature = "tokio", madsim))]
mod datagrams;
#[cfg(any(feature = "tokio", madsim))]
pub mod driver;
#[cfg(feature = "tokio")]
pub mod jobs;
#[cfg(any(feature = "tokio", madsim))]
pub mod links;
#[cfg(feature = "tokio")]
pub mod metrics;
#[cfg(feature = "tokio")]
pub(crate) mod moves_file;
#[cfg(feature = "tokio")]
pub(crate) mod mutex;
#[cfg(any(feature = "tokio", madsim))]
pub(crate) mod pace;
#[cfg(any(feature = "tokio", madsim))]
pub mod streams;
#[cfg(any(feature = "tokio", madsim))]
mod timer;
