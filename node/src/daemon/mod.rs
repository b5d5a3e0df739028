//! The daemon `standind`. [`main`] parses the command line, and starts one of three modes.
//!
//! | module | job |
//! |---|---|
//! | [`cluster`] | a node of a `standin.toml` cluster |
//! | `ctdb_tools` | the sockets and files by which the `ctdb` tool reaches such a node |
//! | [`ctdb`] | a replacement for `ctdbd` |
//! | [`redis`] | a Redis Cluster witness |

pub mod cluster;
pub mod ctdb;
mod ctdb_tools;
pub mod main;
pub mod redis;
