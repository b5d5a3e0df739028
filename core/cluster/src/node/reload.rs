//! Reloads: the file is loaded by a job, and a valid one replaces the configuration as a whole.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::machine::JobId;
use standin_base::time::Instant;

use super::Node;
use super::stalls::DISK_TIMEOUT;
use crate::config::Config;
use crate::context::{Context, Purpose};
use crate::control::{RequestId, Response};
use crate::criteria::Criteria;
use crate::host::Job;
use crate::notice::Notice;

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

impl Node {
    /// Fails a reload whose files do not arrive, so that its requests are answered and the next one is tried.
    pub(super) fn poll_reload(&mut self, cx: &mut Context<'_>) {
        if let Some(loading) = self.reloads.loading.as_ref().filter(|loading| cx.now >= loading.deadline) {
            cx.cancel(loading.job);
            let error = format!(
                "{}: it or its key file could not be read within {DISK_TIMEOUT} (does the file system hang? Reload again \
                 once it answers)",
                self.config.file
            );
            self.config_loaded(cx, Err([error].into()));
        }
    }

    pub(super) fn config_loaded(&mut self, cx: &mut Context<'_>, result: Result<Box<Config>, Vec<String>>) {
        let (mut errors, mut needs_restart) = (Vec::new(), Vec::new());
        match result {
            Ok(config) => {
                cx.run(Job::ActivateConfig);
                cx.notice(Notice::Reloaded { file: config.file.clone() });
                needs_restart = config.needs_restart_since(self.fence.1, self.configured_port);
                needs_restart
                    .iter()
                    .for_each(|change| cx.notice(Notice::RestartNeeded { change: change.clone() }));
                self.reconfigure(cx, *config);
            }
            Err(lines) => {
                errors = lines;
                cx.notice(Notice::ReloadFailed { errors: errors.clone() });
            }
        }
        for id in self.reloads.loading.take().into_iter().flat_map(|loading| loading.requests) {
            cx.run(Job::Respond(
                id,
                Response::Reloaded { errors: errors.clone(), needs_restart: needs_restart.clone() },
            ));
        }
        self.reloads.start_next(cx);
    }

    /// Uses this configuration from now on. Its `nodes` take effect when the cluster commits them.
    pub(super) fn reconfigure(&mut self, cx: &mut Context<'_>, config: Config) {
        let before = core::mem::replace(&mut self.config, config);
        let (added, removed) = self.apply_config(cx);
        if !before.additional_addresses.is_empty() || !self.config.additional_addresses.is_empty() {
            self.update_paths(cx);
        }
        if added + removed > 0 {
            cx.notice(Notice::AddressesReloaded { added, removed });
        }
        if (&before.addresses, before.return_home) != (&self.config.addresses, self.config.return_home) {
            self.moves.reloaded(cx.now, &self.config);
        }
        self.compare_files(cx);
        self.follow_timing(cx);
        self.reconfigure_resets(cx);
        if before.hooks.address_up != self.config.hooks.address_up {
            for place in self.local.held().filter(|place| self.local.configured(place.address).is_some()) {
                let serial = self.serials.current(place.address);
                self.hooks.address_event(cx, &self.config.hooks, (place, true, serial), || {
                    "the configuration was reloaded".into()
                });
            }
        }
    }

    /// Passes each part its share of the configuration. Returns how many addresses were added and removed.
    pub(super) fn apply_config(&mut self, cx: &mut Context<'_>) -> (u32, u32) {
        let own = self.endpoint.ip();
        self.criteria = Criteria::of(&self.config);
        if !self.shutdown.is_releasing() {
            self.checks.configure(cx, self.config.checks_of(own), |name| self.criteria.names(name));
        }
        self.assignment.configure(&self.config, &self.criteria);
        self.routes.reloaded();
        self.claims.configure(cx.now, &self.config.addresses, self.config.claims);
        self.own.mark_offers();
        self.local.configure(cx, self.config.addresses_of(own))
    }
}
