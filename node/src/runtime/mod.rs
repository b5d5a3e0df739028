//! Runs any machine on a real host, and makes no decisions of its own.
//!
//! | module | job |
//! |---|---|
//! | `driver` | the main loop: passes inputs in and executes effects |
//! | `timer` | waits for a machine's next deadline |
//! | `links`, `datagrams` | numbered streams with bounded queues; UDP, with a send socket for each peer |
//! | `streams` | the kernel's sockets, optionally with TLS or the cluster key, or madsim's |
//! | `cluster_key` | authenticates traffic between nodes |
//! | `jobs` | files, scripts and the cluster lock |
//! | `file_checks` | the threads that restore the daemon's files and sockets |
//! | `private_files` | text that only root and `status-group` may read |
//! | `http` | the HTTP server of `metrics`, `status-page` and `holder-endpoint` |
//! | `metrics` | the page for Prometheus |

#[cfg(feature = "tokio")]
pub mod cluster_key;
#[cfg(any(feature = "tokio", madsim))]
mod datagrams;
#[cfg(any(feature = "tokio", madsim))]
pub mod driver;
#[cfg(feature = "tokio")]
pub(crate) mod file_checks;
#[cfg(feature = "tokio")]
pub(crate) mod http;
#[cfg(feature = "tokio")]
pub mod jobs;
#[cfg(any(feature = "tokio", madsim))]
pub mod links;
#[cfg(feature = "tokio")]
pub mod metrics;
#[cfg(feature = "tokio")]
pub(crate) mod moves_file;
#[cfg(any(feature = "tokio", madsim))]
pub(crate) mod pace;
#[cfg(feature = "tokio")]
pub(crate) mod private_files;
#[cfg(any(feature = "tokio", madsim))]
pub mod streams;
#[cfg(any(feature = "tokio", madsim))]
mod timer;
#[cfg(feature = "tokio")]
pub(crate) mod turn_batch;
