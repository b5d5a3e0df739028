//! Tests of what this node makes of peers of other releases.

mod captures;
mod obsolete_peers;
