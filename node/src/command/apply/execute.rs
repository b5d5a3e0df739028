//! Carries out the steps of a plan, and restores the hosts after an early refusal.

use std::net::IpAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_cluster::{PeerKey, Status, Suggested};

use super::copies::Copies;
use super::extras::Extras;
use super::forecast::Forecast;
use super::hosts::Hosts;
use super::plan::{Content, Goal, Plan, Step};
use super::preview::describe;
use super::protocol::{Reload, Request};
use crate::command::failure::{Failure, Outcome};
use crate::command::interruption::catch_interruptions;
use crate::command::{nodes, table};

/// How long the cluster may take to change its nodes or its key.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Execution<'a> {
    pub(super) goal: &'a Goal,
    pub(super) plan: &'a Plan,
    pub(super) forecast: &'a Forecast,
    pub(super) hosts: &'a mut Hosts,
    pub(super) copies: &'a Copies,
    pub(super) is_forced: bool,
}

enum Stop {
    /// A daemon has kept its previous configuration.
    Refused(String),
    /// The step may or may not have happened.
    Failed(String),
}

/// Records the scripts that hosts have already. That comes before any copy, so that an edit after an interruption continues the
/// history that has travelled.
pub(super) fn record_scripts(copies: &Copies, hosts: &mut Hosts) -> Result<(), String> {
    copies.unrecorded.iter().try_for_each(|(node, request)| hosts.ask(*node, request))
}

/// All hosts have all files: removes what was needed only until now, and marks the founders of a new cluster.
pub(super) fn finish(hosts: &mut Hosts, plan: &Plan, has_changed_key: bool) -> Result<(), String> {
    let request = Request::Finish { has_changed_key, founders: plan.founders.clone() };
    for node in Vec::from_iter(hosts.survey.hosts.keys().copied()) {
        hosts.ask::<()>(node, &request)?;
    }
    hosts.ask(hosts.survey.local, &Request::Store(None))
}

impl Execution<'_> {
    pub(super) fn run(&mut self) -> Outcome<()> {
        let steps = &self.plan.steps;
        let local = self.hosts.survey.local;
        let store =
            |hosts: &mut Hosts, unfinished| hosts.session(local).ask::<()>(&Request::Store(unfinished));
        let earlier = self.hosts.survey.own().unfinished.clone();
        record_scripts(self.copies, self.hosts)
            .and_then(|()| store(self.hosts, Some(self.plan.unfinished.clone())))
            .map_err(|why| Failure::refused(format!("{why}\nNothing was changed.")))?;
        catch_interruptions();
        for (done, step) in steps.iter().enumerate() {
            let line = format!("[{}/{}] {}", done + 1, steps.len(), describe(step, self.hosts));
            table::sentence(&line);
            let why = match self.take(step) {
                Ok(()) => continue,
                Err(Stop::Refused(why)) if self.can_restore(&steps[..done]) => {
                    match self.restore(&steps[..=done]) {
                        Ok(()) => {
                            let _ = store(self.hosts, earlier);
                            return Err(Failure::config(format!(
                                "{why}\nAll daemons have their previous configuration again. Your own file is unchanged."
                            )));
                        }
                        Err(failure) => format!("{why}\nThe hosts could not be restored: {failure}"),
                    }
                }
                Err(Stop::Refused(why) | Stop::Failed(why)) => why,
            };
            return Err(Failure::refused(format!(
                "{why}\nStopped at {line}.\nThe steps before it are done. Run the same command again to continue."
            )));
        }
        let has_changed_key = self.plan.changes_key
            || self.plan.unfinished.new_key.is_some()
            || !self.plan.losing_key.is_empty();
        finish(self.hosts, self.plan, has_changed_key).map_err(|why| {
            Failure::refused(format!("{why}\nAll steps are done. Run the same command again to finish."))
        })
    }

    /// Returns why the daemon has refused its reload, if it has.
    fn install(
        &mut self,
        node: IpAddr,
        content: &Content,
        (extras, is_private): (Extras, bool),
        reload: Reload,
    ) -> Result<Option<String>, String> {
        let sealed_keys = self.hosts.sealed_keys_for(node, &content.keys)?;
        let labels = content.keys.clone();
        self.hosts.ask(
            node,
            &Request::Install {
                files: content.files.clone(),
                is_private,
                sealed_keys,
                secrets: [],
                labels,
                extras,
                reload,
            },
        )
    }

    fn take(&mut self, step: &Step) -> Result<(), Stop> {
        match step {
            Step::Install { node, content, reloads, .. } => {
                let reload = match (reloads, self.is_forced) {
                    (false, _) => Reload::No,
                    (true, false) => Reload::Yes,
                    (true, true) => Reload::Forced,
                };
                let extras = self.copies.extras.get(node).cloned().unwrap_or_default();
                let refusal = self
                    .install(*node, content, (extras, self.copies.is_private), reload)
                    .map_err(Stop::Failed)?;
                return refusal
                    .map_or(Ok(()), |why| Err(Stop::Refused(format!("{}: {why}", self.hosts.name(*node)))));
            }
            Step::Start { node, forgets_list } => {
                self.hosts.ask(*node, &Request::Start { forget_list: *forgets_list })
            }
            Step::Stop(node) => self.hosts.ask(*node, &Request::Stop),
            Step::AwaitNodes(running) => {
                let wanted = &self.goal.file.nodes;
                self.await_all(running, |status| {
                    let all_vote =
                        status.nodes.iter().all(|node| node.votes || !running.contains(&node.address));
                    status.majority == Some(true) && nodes::are_exactly(status, wanted) && all_vote
                })
            }
            Step::AwaitKey(running) => self.await_all(running, |status| {
                let mut peers = status
                    .nodes
                    .iter()
                    .filter(|node| node.number != status.this_node && running.contains(&node.address));
                peers.all(|node| {
                    status
                        .key
                        .as_ref()
                        .is_some_and(|key| key.peers.get(&node.address) == Some(&PeerKey::This))
                })
            }),
        }
        .map_err(Stop::Failed)
    }

    fn await_all(&mut self, nodes: &[IpAddr], condition: impl Fn(&Status) -> bool) -> Result<(), String> {
        let start = Instant::now();
        for node in nodes {
            while !self
                .hosts
                .ask::<Option<Status>>(*node, &Request::Status)?
                .is_some_and(|status| condition(&status))
            {
                if start.elapsed() >= CHANGE_TIMEOUT {
                    let name = self.hosts.name(*node);
                    let seconds = CHANGE_TIMEOUT.as_secs();
                    return Err(format!(
                        "{name} is not that far after {seconds} s: {} there shows why",
                        Suggested::elsewhere("status")
                    ));
                }
                sleep(POLL_INTERVAL);
            }
        }
        Ok(())
    }

    /// New `nodes` or a new key may take effect with the first host that loads them. From then on the only way is forward.
    fn can_restore(&self, done: &[Step]) -> bool {
        let has_loaded =
            done.iter().any(|step| matches!(step, Step::Install { reloads: true, .. } | Step::Start { .. }));
        let earlier = self.hosts.survey.own().unfinished.as_ref();
        earlier.is_none_or(|it| it.is_reversible) && (self.plan.unfinished.is_reversible || !has_loaded)
    }

    /// Undoes steps, of which the last was refused.
    fn restore(&mut self, steps: &[Step]) -> Result<(), String> {
        let mut reloaded = Vec::new();
        for (at, step) in steps.iter().enumerate().rev() {
            if let Step::Stop(node) = step {
                table::sentence(format_args!("Starting {} again", self.hosts.name(*node)));
                self.hosts.ask::<()>(*node, &Request::Start { forget_list: false })?;
            } else if let Step::Install { node, content, reloads, .. } = step {
                table::sentence(format_args!("Restoring {}", self.hosts.name(*node)));
                let host = self.hosts.survey.hosts[node].clone();
                let has_reloaded = *reloads && at + 1 < steps.len();
                let active =
                    if has_reloaded { host.active.map(|files| (files, Reload::Forced)) } else { None };
                // Unless the cluster's key was to change, a host's earlier key may be a retired one.
                let keys = if self.plan.changes_key { &host.keys } else { &content.keys };
                // The disk may have had an edit that was not loaded.
                for (files, reload) in active.into_iter().chain([(host.on_disk, Reload::No)]) {
                    let content = Content { files, keys: keys.clone() };
                    let extras = (host.extras.clone(), host.is_private);
                    self.install(*node, &content, extras, reload)?.map_or(Ok(()), Err)?;
                }
                self.hosts.ask::<()>(*node, &Request::RestoreScripts)?;
                reloaded.extend(has_reloaded.then_some(*node));
            }
        }
        let mut failures = Vec::new();
        for (node, units) in self.forecast.running_units.iter().filter(|(node, _)| reloaded.contains(node)) {
            table::sentence(format_args!(
                "Starting {} on {} again",
                units.join(", "),
                self.hosts.name(*node)
            ));
            failures.extend(self.hosts.ask::<()>(*node, &Request::RestartUnits(units.clone())).err());
        }
        // An edit that no other host has kept must not count as a later version than theirs.
        for (node, _) in &self.copies.unrecorded {
            failures.extend(self.hosts.ask::<()>(*node, &Request::RestoreScripts).err());
        }
        if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
    }
}
