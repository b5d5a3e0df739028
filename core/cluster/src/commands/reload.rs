//! Reloads: the file is loaded by a job, and a valid one replaces the configuration as a whole.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::machine::JobId;
use standin_base::time::Instant;

use super::Commands;
use crate::api::control::{RequestId, Response};
use crate::api::host::Job;
use crate::context::{Context, Purpose};
use crate::quorum::disk_stalls::DISK_TIMEOUT;
use crate::settings::Settings;

/// The reload in flight, and the one that follows it, each with the requests that wait for it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Reloads {
    loading: Option<Loading>,
    next: Option<Vec<RequestId>>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Loading {
    job: JobId,
    deadline: Instant,
    requests: Vec<RequestId>,
}

impl Reloads {
    /// Has the file loaded. A load in flight does not count: the file may have changed since it began.
    pub(super) fn request(&mut self, cx: &mut Context<'_>, id: Option<RequestId>) {
        self.next.get_or_insert_default().extend(id);
        self.start_next(cx);
    }

    fn start_next(&mut self, cx: &mut Context<'_>) {
        if self.loading.is_none()
            && let Some(requests) = self.next.take()
        {
            let job = cx.start(Purpose::LoadConfig, Job::LoadConfig);
            self.loading = Some(Loading { job, deadline: cx.now + DISK_TIMEOUT, requests });
        }
    }
}

impl Commands {
    /// Cancels a reload whose files do not arrive, so that its requests are answered and the next one is tried.
    /// Returns the error.
    pub(crate) fn poll_reload(&mut self, cx: &mut Context<'_>, settings: &Settings) -> Option<String> {
        let loading = self.reloads.loading.as_ref().filter(|loading| cx.now >= loading.deadline)?;
        cx.cancel(loading.job);
        Some(format!(
            "{}: it or its key file could not be read within {DISK_TIMEOUT} (does the file system hang? Reload again \
             once it answers)",
            settings.config.file
        ))
    }

    /// Answers the requests of the reload in flight, and starts the next.
    pub(crate) fn finish_reload(
        &mut self,
        cx: &mut Context<'_>,
        errors: &[String],
        needs_restart: &[String],
    ) {
        for id in self.reloads.loading.take().into_iter().flat_map(|loading| loading.requests) {
            cx.run(Job::Respond(
                id,
                Response::Reloaded { errors: errors.to_vec(), needs_restart: needs_restart.to_vec() },
            ));
        }
        self.reloads.start_next(cx);
    }

    /// Has the file loaded. A load in flight does not count: the file may have changed since it began.
    #[inline]
    pub(crate) fn request_reload(&mut self, cx: &mut Context<'_>, id: Option<RequestId>) {
        self.reloads.request(cx, id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Harness, startup};

    #[test]
    fn requests_during_a_load_share_the_next_one() {
        let (mut harness, mut commands) = (Harness::default(), Commands::default());
        for id in 1..=3 {
            commands.request_reload(&mut harness.at(0), Some(RequestId(id)));
        }
        for answered in [&[1][..], &[2, 3]] {
            commands.finish_reload(&mut harness.at(1), &[], &[]);
            assert_eq!(harness.responses().iter().map(|(id, _)| id.0).collect::<Vec<_>>(), answered);
        }
    }

    #[test]
    fn a_load_fails_after_ten_seconds() {
        let (mut harness, mut commands) = (Harness::default(), Commands::default());
        let settings = Settings::new(&startup());
        commands.request_reload(&mut harness.at(0), None);
        assert_eq!(commands.poll_reload(&mut harness.at(9), &settings), None);
        assert!(commands.poll_reload(&mut harness.at(10), &settings).unwrap().contains("could not be read"));
    }
}
