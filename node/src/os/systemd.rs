//! What systemd is told of the daemon: that it has joined its cluster, how it is, that it is alive, that it stops.
//! Without systemd this does nothing.

use std::{env, io};

use sd_notify::NotifyState;

/// The daemon as a service.
#[derive(Debug, Default)]
pub struct Service {
    heard: bool,
    joined: bool,
    status: String,
}

impl Service {
    /// Says regularly that this thread is alive, if a watchdog wants to know. Within a runtime.
    #[must_use]
    pub fn begin() -> Self {
        if let Some(patience) = sd_notify::watchdog_enabled() {
            tokio::task::spawn_local(async move {
                loop {
                    told(sd_notify::notify(&[NotifyState::Watchdog]));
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
    pub const fn is_heard(&self) -> bool {
        self.heard
    }

    /// The daemon takes part in its cluster from now on, or has not come so far.
    pub fn joins(&mut self, joined: bool) {
        if joined && !std::mem::replace(&mut self.joined, true) {
            told(sd_notify::notify(&[NotifyState::Ready]));
        }
    }

    /// The status line of `systemctl status` from now on.
    pub fn shows(&mut self, status: String) {
        if status != self.status {
            told(sd_notify::notify(&[NotifyState::Status(&status)]));
            self.status = status;
        }
    }

    /// The daemon ends.
    pub fn stops(&self) {
        told(sd_notify::notify(&[NotifyState::Stopping, NotifyState::Status("stopped")]));
    }
}

fn told(result: io::Result<()>) {
    if let Err(error) = result {
        tracing::debug!(%error, "systemd cannot be told");
    }
}
