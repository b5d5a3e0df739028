//! A host in memory: its files, its kernel's addresses, and what jobs do to them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_cluster::{Beacon, Config, RequestId, Response};
use standin_core::host::{AddressError, Done, Fact, FileError, Job, LockNews, Placed, Script, ScriptEnd};

/// What a host keeps, whether a machine runs on it or not.
#[derive(Clone, Debug, Default)]
pub struct Host {
    /// Its files by name.
    pub files: BTreeMap<String, Vec<u8>>,
    /// The addresses that its kernel was given.
    pub kernel: BTreeSet<Placed>,
    /// How the one event script ends each event; None: there are no scripts.
    pub script: Option<fn(&str) -> ScriptEnd>,
    /// How much longer than other jobs it takes to put an address on, or off, in microseconds.
    pub address_delay_us: u64,
    /// The cluster machine's configuration file.
    pub config: Config,
    /// The cluster machine's responses to control requests.
    pub responses: Vec<(RequestId, Response)>,
    /// The beacons that it has sent; none if the host does not support them.
    pub beacons: Option<Vec<Beacon>>,
}

impl Host {
    /// A host with these files.
    #[must_use]
    pub fn new(files: &[(&str, &str)]) -> Self {
        let files = files.iter().map(|(name, text)| ((*name).to_owned(), text.as_bytes().to_vec()));
        Self { files: files.collect(), ..Self::default() }
    }

    /// Does a job: its answer, and what the kernel reports before it. `lock_is_free`: whether the
    /// cluster lock can be had.
    pub fn perform(&mut self, job: Job, lock_is_free: bool) -> (Option<Fact>, Done) {
        let done = match job {
            Job::ReadFile { name } => Done::Read(self.files.get(&name).cloned().ok_or(FileError::Missing)),
            Job::WriteFile { name, content } => {
                self.files.insert(name, content);
                Done::Wrote(Ok(()))
            }
            Job::KeepSettings { .. } => Done::Kept(Ok(())),
            Job::ListScripts { .. } => {
                let script = self.script.map(|_| Script { name: "50.test.script".into(), enabled: true });
                Done::Scripts(Ok(script.into_iter().collect()))
            }
            Job::RunScript { path, event, .. } => {
                let script = self.script.filter(|_| path.contains("50.test"));
                Done::Script(script.map_or(ScriptEnd::Ok, |script| script(&event)))
            }
            Job::Announce { .. } | Job::Tickle { .. } => Done::Announced,
            Job::AddAddress(placed) if self.kernel.insert(placed.clone()) => {
                return (Some(Fact::Appeared(placed)), Done::Address(Ok(())));
            }
            Job::DropAddress(placed) if self.kernel.remove(&placed) => {
                return (Some(Fact::Vanished(placed)), Done::Address(Ok(())));
            }
            Job::AddAddress(_) | Job::DropAddress(_) => Done::Address(Err(AddressError::Unchanged)),
            Job::HoldLock { .. } => Done::Lock(if lock_is_free { LockNews::Held } else { LockNews::Busy }),
        };
        (None, done)
    }

    /// The public addresses in this host's kernel.
    pub fn served(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.kernel.iter().map(|placed| placed.address)
    }
}
