//! What systemd is told of the daemon: that it has joined its cluster, how it is, that it is alive, that it stops.
//! Without systemd this does nothing.

use std::env;
use std::time::Duration;

use sd_notify::NotifyState;

use super::worker::Worker;

/// How long a service waits at boot for its network, and how often it checks.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(200);

/// The variables that are meant for the daemon, and not for the programs that it runs.
pub(crate) const VARIABLES: [&str; 3] = ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"];

/// Sends the messages: that blocks while systemd does not read its socket.
static NOTIFIER: Worker = Worker::new("sd-notify");

/// The daemon as a service.
#[derive(Debug, Default)]
pub(crate) struct Service {
    heard: bool,
    joined: bool,
    status: String,
}

impl Service {
    /// Says regularly that this thread is alive, if a watchdog wants to know. Within a runtime.
    #[must_use]
    pub(crate) fn begin() -> Self {
        if let Some(patience) = sd_notify::watchdog_enabled() {
            tokio::task::spawn_local(async move {
                loop {
                    NOTIFIER.submit("watchdog", || notify(&[NotifyState::Watchdog]));
                    tokio::time::sleep(patience / 3).await;
                }
            });
        }
        Self::heard()
    }

    /// Without a watchdog.
    pub(crate) fn heard() -> Self {
        Self { heard: env::var_os("NOTIFY_SOCKET").is_some(), ..Self::default() }
    }

    /// Whether systemd listens.
    #[must_use]
    pub(crate) const fn is_heard(&self) -> bool {
        self.heard
    }

    /// The daemon takes part in its cluster from now on, or has not come so far.
    pub(crate) fn joins(&mut self, joined: bool) {
        if joined && !std::mem::replace(&mut self.joined, true) {
            NOTIFIER.submit("ready", || notify(&[NotifyState::Ready]));
        }
    }

    /// The status line of `systemctl status` from now on.
    pub(crate) fn shows(&mut self, status: String) {
        if status != self.status {
            self.status.clone_from(&status);
            NOTIFIER.submit("status", move || notify(&[NotifyState::Status(&status)]));
        }
    }

    /// The daemon ends. Waits a moment for the message to be sent.
    pub(crate) fn stops(&self) {
        NOTIFIER.submit("stopping", || notify(&[NotifyState::Stopping, NotifyState::Status("stopped")]));
        NOTIFIER.flush();
    }
}

/// Keeps systemd waiting for a shutdown, which has its own limits, for as long as this thread is alive. Within a runtime.
pub(crate) fn extend_stop_timeout() {
    tokio::task::spawn_local(async {
        loop {
            tokio::time::sleep(Duration::from_secs(5)).await;
            NOTIFIER.submit("extend", || notify(&[NotifyState::ExtendTimeoutUsec(15_000_000)]));
        }
    });
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::debug!(%error, "cannot notify systemd");
    }
}

/// The status line of a node without a lease.
pub(crate) fn waiting(up: usize, nodes: usize) -> String {
    // Connections outlive a host without power, and a firewall may let nothing else through.
    if up > nodes / 2 {
        return "waiting for a majority to answer".into();
    }
    format!("waiting for a majority: {up} of {nodes} nodes")
}

/// The status line of a node that serves `own` of `all` addresses.
pub(crate) fn serving(own: usize, all: usize) -> String {
    match all {
        0 => "has no addresses to serve".into(),
        _ => format!("serves {own} of {all} addresses"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_line_counts_nodes_only_while_too_few_are_connected() {
        assert_eq!(waiting(1, 3), "waiting for a majority: 1 of 3 nodes");
        assert_eq!(waiting(2, 4), "waiting for a majority: 2 of 4 nodes");
        assert_eq!(waiting(2, 3), "waiting for a majority to answer");
        assert_eq!(
            (serving(2, 6).as_str(), serving(0, 0).as_str()),
            ("serves 2 of 6 addresses", "has no addresses to serve")
        );
    }
}
