//! The daemon as a process of the operating system: systemd, logging, scheduling, pid and lock files, child processes.

pub(crate) mod atomic_file;
pub(crate) mod blocking;
pub(crate) mod daemon;
pub(crate) mod descendants;
pub(crate) mod descriptors;
pub(crate) mod instance;
pub(crate) mod launcher;
pub(crate) mod located_error;
pub(crate) mod lockfile;
pub(crate) mod log;
pub(crate) mod manual;
pub(crate) mod mutex;
pub(crate) mod ownership;
pub(crate) mod privileges;
pub(crate) mod process;
pub(crate) mod process_one;
mod program_pages;
pub(crate) mod realtime;
pub(crate) mod run_files;
pub(crate) mod services;
pub(crate) mod startup_error;
pub(crate) mod syscalls;
pub(crate) mod syslog;
pub(crate) mod systemd;
pub(crate) mod thread_pool;
pub(crate) mod throttle;
pub(crate) mod worker;
