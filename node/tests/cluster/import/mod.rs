//! `standin import`, compared with real keepalived and run by real daemons.

mod differential;
mod failback;
mod live;
mod mistakes;
mod notify_calls;
