//! Work that finishes later: files, scripts, addresses, announcements, the cluster lock.
//!
//! Each job is a task of its own; ending it ends the task, and what the task holds lets go:
//! a script's process group, the lock's helper.

pub(crate) mod addresses;
pub mod cluster_lock;
pub mod files;
pub mod scripts;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use standin_core::host::{Done, FileError, Job, LockNews};
use standin_core::machine::JobId;
use standin_ctdb::{CHECK_OUTPUT, MOVES_OF};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::{AbortHandle, spawn_local};

use self::scripts::Scripts;
use crate::net::Net;
use crate::os::blocking::on_file;

/// What jobs need.
#[derive(Clone, Debug)]
pub struct Tools {
    /// Names that are no whole paths are below this.
    pub base: PathBuf,
    /// Runs scripts.
    pub scripts: Scripts,
    /// The kernel's addresses; none in test mode, where every address job succeeds.
    pub net: Option<Net>,
    /// The stock helper that holds lock files, if that is to be used.
    pub lock_helper: Option<PathBuf>,
    /// Answers for names that are no files.
    pub host: Arc<dyn HostAnswers>,
}

/// What the machine may ask of the host as if it were a file.
pub trait HostAnswers: Debug + Send + Sync {
    /// The answer; none if a file has to have it.
    fn read(&self, name: &str) -> Option<Result<Vec<u8>, FileError>>;
}

/// The jobs under way.
#[derive(Debug)]
pub struct Jobs {
    tools: Tools,
    under_way: BTreeMap<JobId, AbortHandle>,
    tell: UnboundedSender<(JobId, Done)>,
}

impl Jobs {
    /// None yet; answers go to `tell`.
    #[must_use]
    pub const fn new(tools: Tools, tell: UnboundedSender<(JobId, Done)>) -> Self {
        Self { tools, under_way: BTreeMap::new(), tell }
    }

    /// Begins a job.
    pub fn start(&mut self, job: JobId, what: Job) {
        let (tools, tell) = (self.tools.clone(), self.tell.clone());
        let task = spawn_local(async move {
            if let Job::HoldLock { name } = what {
                return hold_lock(&tools, name, job, tell).await;
            }
            let changes = matches!(what, Job::RunScript { .. } | Job::AddAddress(_) | Job::DropAddress(_));
            let done = run(&tools, what).await;
            // What it changed in the kernel is told before its end.
            if let Some(net) = tools.net.as_ref().filter(|_| changes) {
                net.settle().await;
            }
            let _ = tell.send((job, done));
        });
        self.under_way.insert(job, task.abort_handle());
    }

    /// Answers a job without doing it.
    pub fn skip(&mut self, job: JobId, done: Done) {
        let tell = self.tell.clone();
        let task = spawn_local(async move { drop(tell.send((job, done))) });
        self.under_way.insert(job, task.abort_handle());
    }

    /// Ends a job.
    pub fn cancel(&mut self, job: JobId) {
        if let Some(task) = self.under_way.remove(&job) {
            task.abort();
        }
    }

    /// Whether an answer counts. The last one ends its job.
    pub fn counts(&mut self, job: JobId, done: &Done) -> bool {
        let more = matches!(done, Done::Lock(LockNews::Held));
        if more { self.under_way.contains_key(&job) } else { self.under_way.remove(&job).is_some() }
    }

    /// Ends all jobs.
    pub fn cancel_all(&mut self) {
        for (_, task) in std::mem::take(&mut self.under_way) {
            task.abort();
        }
    }
}

async fn hold_lock(tools: &Tools, name: String, job: JobId, tell: UnboundedSender<(JobId, Done)>) {
    let (news, mut told) = unbounded_channel();
    let pass_on = async {
        while let Some(news) = told.recv().await {
            let _ = tell.send((job, Done::Lock(news)));
        }
    };
    tokio::join!(cluster_lock::hold(&name, tools.lock_helper.as_deref(), news), pass_on);
}

async fn run(tools: &Tools, what: Job) -> Done {
    let path = |name: &str| tools.base.join(Path::new(name));
    match what {
        Job::ReadFile { name } => Done::Read(match name.strip_prefix('!') {
            Some(command) => files::read_printed(command.to_owned()).await,
            None if path(&name) == tools.base.join("ctdb.tunables") => {
                files::read_tunables(&tools.base).await
            }
            None if path(&name) == tools.base.join("script.options") => {
                files::read_all(&files::script_options_files(&tools.base)).await
            }
            None if name == CHECK_OUTPUT => {
                tools.scripts.failed_check_output().map(String::into_bytes).ok_or(FileError::Missing)
            }
            None => {
                // The answer may be on a slow disk.
                let (host, asked) = (Arc::clone(&tools.host), name.clone());
                // The moves of all addresses are in one file.
                let subject = if name.starts_with(MOVES_OF) { MOVES_OF } else { &name };
                match on_file(Path::new(subject), move |_| host.read(&asked)).await {
                    Ok(Some(answer)) => answer,
                    _ => files::read(&path(&name)).await,
                }
            }
        }),
        Job::WriteFile { name, content } => Done::Wrote(files::write(&path(&name), &content).await),
        // Only the gossip daemon's can be changed while it runs.
        Job::KeepSettings { .. } => Done::Kept(Err("not ours to write".into())),
        Job::ListScripts { directory } => Done::Scripts(tools.scripts.list(&path(&directory)).await),
        Job::RunScript { path: name, event, arguments, limit } => {
            let limit = Duration::from_micros(limit.as_micros());
            Done::Script(tools.scripts.run(&path(&name), &event, &arguments, limit).await)
        }
        Job::AddAddress(placed) => Done::Address(match &tools.net {
            Some(net) => net.add(&placed).await,
            None => Ok(()),
        }),
        Job::DropAddress(placed) => Done::Address(match &tools.net {
            Some(net) => addresses::remove(net, &placed).await.map(drop),
            None => Ok(()),
        }),
        Job::Announce { interface, address } => {
            if let Some(net) = &tools.net {
                addresses::log_announcement(&interface, address, net.announce(&interface, address).await);
            }
            Done::Announced
        }
        Job::Tickle { from, to } => {
            if let Some(net) = &tools.net {
                addresses::tickle(net, from, to).await;
            }
            Done::Announced
        }
        Job::HoldLock { .. } => Done::Lock(LockNews::Failed),
    }
}
