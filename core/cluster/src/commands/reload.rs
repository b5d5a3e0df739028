//! Reloads: a job loads the file, its checks are [tried](super::reload_trial), and it replaces the configuration as a whole.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::JobId;
use standin_base::private::Private;
use standin_base::reader::Reader;
use standin_base::time::Instant;

use super::Commands;
use super::reload_trial::{Refusal, Trial, servable};
use crate::api::config::Config;
use crate::api::control::{RequestId, Response};
use crate::api::host::{CommandEnd, Job};
use crate::context::{Context, Purpose};
use crate::health::checks::FirstRuns;
use crate::quorum::disk_stalls::DISK_TIMEOUT;
use crate::report::Overview;
use crate::settings::Settings;
use crate::transport::Transport;

/// The reload in flight, and the one that follows it, each with the requests that wait for it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Reloads {
    loading: Option<Loading>,
    next: Option<Vec<RequestId>>,
    #[cfg_attr(feature = "serde", serde(default))]
    is_next_forced: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    is_next_edited: bool,
    /// The waiting requests that come from `standin apply`.
    #[cfg_attr(feature = "serde", serde(default))]
    edits: Vec<RequestId>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Loading {
    job: JobId,
    /// For reading the file.
    deadline: Instant,
    requests: Vec<RequestId>,
    #[cfg_attr(feature = "serde", serde(default))]
    is_forced: bool,
    /// The file counts as edited, whatever it says.
    #[cfg_attr(feature = "serde", serde(default))]
    is_edited: bool,
    /// Once the file has been read.
    #[cfg_attr(feature = "serde", serde(default))]
    trial: Option<Trial>,
}

/// How a reload ends.
pub(crate) enum Outcome {
    Accepted(Box<Config>, FirstRuns),
    /// The file has these errors.
    Invalid(Vec<String>),
    /// It would cause an outage.
    Refused(Refusal),
}

impl Reloads {
    fn start_next(&mut self, cx: &mut Context<'_>) {
        if self.loading.is_none()
            && let Some(requests) = self.next.take()
        {
            let job = cx.start(Purpose::LoadConfig, Job::LoadConfig);
            let is_forced = core::mem::take(&mut self.is_next_forced);
            let is_edited = core::mem::take(&mut self.is_next_edited);
            let deadline = cx.now + DISK_TIMEOUT;
            self.loading = Some(Loading { job, deadline, requests, is_forced, is_edited, trial: None });
        }
    }
}

impl Commands {
    /// Has the file loaded. A load in flight does not count: the file may have changed since it began.
    pub(crate) fn request_reload(&mut self, cx: &mut Context<'_>, id: Option<RequestId>, force: bool) {
        self.reloads.next.get_or_insert_default().extend(id);
        self.reloads.is_next_forced |= force;
        self.reloads.start_next(cx);
    }

    pub(crate) fn request_reload_of_edit(&mut self, cx: &mut Context<'_>, id: RequestId, force: bool) {
        self.reloads.is_next_edited = true;
        self.reloads.edits.push(id);
        self.request_reload(cx, Some(id), force);
    }

    /// Whether `standin apply` has asked for the running reload, and not an operator.
    pub(crate) fn is_reload_of_edit(&self) -> bool {
        self.reloads.loading.as_ref().is_some_and(|loading| loading.is_edited)
    }

    /// Starts the new and changed checks of a valid file.
    pub(crate) fn try_config(&mut self, cx: &mut Context<'_>, config: Box<Config>, overview: &Overview<'_>) {
        if let Some(loading) = &mut self.reloads.loading {
            loading.trial = Some(Trial::start(cx, config, overview));
        }
    }

    pub(crate) fn first_run_finished(&mut self, name: String, end: &CommandEnd, output: &Private) {
        if let Some(Loading { trial: Some(trial), .. }) = &mut self.reloads.loading {
            trial.check_finished(name, end, output);
        }
    }

    /// The addresses that another node's reload may leave to this one.
    pub(crate) fn standby_addresses(&self, overview: &Overview<'_>) -> Vec<IpAddr> {
        let mut addresses = servable(overview);
        addresses.retain(|address| !overview.own.is_movable(*address));
        if let Some(Loading { trial: Some(trial), .. }) = &self.reloads.loading {
            let losses = trial.losses(overview);
            addresses.retain(|address| !losses.contains_key(address));
        }
        addresses.into_iter().collect()
    }

    pub(crate) fn standby_replied(&mut self, from: IpAddr, id: u64, addresses: Vec<IpAddr>) {
        if let Some(Loading { job, trial: Some(trial), .. }) = &mut self.reloads.loading
            && job.0 == id
        {
            trial.peer_replied(from, addresses);
        }
    }

    /// Cancels a reload whose files do not arrive, so that its requests are answered and the next one is tried.
    /// Returns the error.
    fn poll_load(&self, cx: &mut Context<'_>, settings: &Settings) -> Option<String> {
        let loading = self
            .reloads
            .loading
            .as_ref()
            .filter(|loading| loading.trial.is_none() && cx.now >= loading.deadline)?;
        cx.cancel(loading.job);
        Some(format!(
            "{}: it or its key file could not be read within {DISK_TIMEOUT} (does the file system hang? Reload again \
             once it answers)",
            settings.config.file
        ))
    }

    /// The outcome of the reload in flight, once it is known.
    pub(crate) fn poll_reload(
        &mut self,
        cx: &mut Context<'_>,
        overview: &Overview<'_>,
        transport: &mut Transport,
    ) -> Option<Outcome> {
        if let Some(error) = self.poll_load(cx, overview.settings) {
            return Some(Outcome::Invalid([error].into()));
        }
        let loading = self.reloads.loading.as_mut()?;
        let trial = loading.trial.as_mut().filter(|trial| !trial.is_running())?;
        if !loading.is_forced
            && let Err(refusal) = trial.judge(cx, loading.job.0, overview, transport)?
        {
            return Some(Outcome::Refused(refusal));
        }
        let Trial { mut config, first_runs, .. } = loading.trial.take()?;
        config.host.is_edited |= loading.is_edited;
        Some(Outcome::Accepted(config, first_runs))
    }

    /// Answers the requests of the reload in flight, and starts the next.
    pub(crate) fn finish_reload(&mut self, cx: &mut Context<'_>, response: &Response) {
        for id in self.reloads.loading.take().into_iter().flat_map(|loading| loading.requests) {
            self.reloads.edits.retain(|edit| *edit != id);
            cx.run(Job::Respond(id, response.clone()));
        }
        self.reloads.start_next(cx);
    }

    /// The same for a refusal, which suggests to each client the command that it has run.
    pub(crate) fn refuse_reload(&mut self, cx: &mut Context<'_>, refusal: &Refusal, reader: Reader<'_>) {
        for id in self.reloads.loading.take().into_iter().flat_map(|loading| loading.requests) {
            let subcommand = if self.reloads.edits.contains(&id) { "apply" } else { "reload" };
            self.reloads.edits.retain(|edit| *edit != id);
            cx.run(Job::Respond(id, Response::Refused { reason: refusal.describe(subcommand, reader) }));
        }
        self.reloads.start_next(cx);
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
            commands.request_reload(&mut harness.at(0), Some(RequestId(id)), false);
        }
        for answered in [&[1][..], &[2, 3]] {
            commands.finish_reload(&mut harness.at(1), &Response::Done);
            assert_eq!(harness.responses().iter().map(|(id, _)| id.0).collect::<Vec<_>>(), answered);
        }
    }

    #[test]
    fn a_shared_refusal_suggests_each_clients_own_command() {
        let mut harness = Harness::default();
        let mut commands = Commands::default();
        commands.request_reload(&mut harness.at(0), None, false);
        commands.request_reload(&mut harness.at(0), Some(RequestId(1)), false);
        commands.request_reload_of_edit(&mut harness.at(0), RequestId(2), false);
        commands.finish_reload(&mut harness.at(1), &Response::Done);

        let refusal = Refusal::FailsOnHolder {
            check: "web".into(),
            failure: standin_base::failure::Ending::TimedOut.into(),
        };
        commands.refuse_reload(&mut harness.at(2), &refusal, Reader::OPERATOR);

        let refused =
            |subcommand| Response::Refused { reason: refusal.describe(subcommand, Reader::OPERATOR) };
        assert_eq!(
            harness.responses(),
            [(RequestId(1), refused("reload")), (RequestId(2), refused("apply"))]
        );
    }

    #[test]
    fn a_load_fails_after_ten_seconds() {
        let (mut harness, mut commands) = (Harness::default(), Commands::default());
        let settings = Settings::new(&startup());
        commands.request_reload(&mut harness.at(0), None, false);
        assert_eq!(commands.poll_load(&mut harness.at(9), &settings), None);
        assert!(commands.poll_load(&mut harness.at(10), &settings).unwrap().contains("could not be read"));
    }
}
