//! The daemon as a process of the operating system: systemd, logging, scheduling, pid and lock files, child processes.

pub(crate) mod blocking;
pub mod daemon;
pub(crate) mod descendants;
pub(crate) mod descriptors;
pub(crate) mod instance;
pub(crate) mod launcher;
pub mod lockfile;
pub mod log;
pub(crate) mod mutex;
pub(crate) mod privileges;
pub(crate) mod process;
pub mod process_one;
mod program_pages;
pub mod realtime;
pub(crate) mod run_files;
pub(crate) mod services;
pub mod startup_error;
pub(crate) mod syscalls;
pub mod syslog;
pub mod systemd;
pub(crate) mod thread_pool;
pub(crate) mod throttle;
pub(crate) mod worker;
