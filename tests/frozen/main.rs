//! Files from earlier releases still open.

mod files;
