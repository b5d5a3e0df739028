//! The hosts of one program, Standin or keepalived. Faults and load concern the first address.

use std::net::Ipv4Addr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::Value;
use standin_testbed::{Error, Options, Program, Testbed};

use super::Args;

const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(500);

/// One row of the tables.
pub(super) struct Cluster {
    pub(super) title: String,
    pub(super) bed: Testbed,
}

impl Cluster {
    pub(super) fn standin(name: &str, args: &Args, program: &Program, timing: &str) -> Result<Self, Error> {
        let bed = up(name, args, program)?;
        let options = format!("timing = {timing:?}");
        bed.write_files(&bed.cluster_file_on(args.heartbeats(), &options))?;
        Ok(Self { title: format!("Standin, `{timing}`"), bed })
    }

    pub(super) fn keepalived(name: &str, args: &Args, advert_ms: u32) -> Result<Self, Error> {
        let bed = up(name, args, &Program::Keepalived { advert_ms })?;
        bed.prioritise_keepalived(args.heartbeats(), advert_ms)?;
        Ok(Self { title: format!("keepalived, {advert_ms} ms"), bed })
    }

    pub(super) fn address(&self) -> Ipv4Addr {
        self.bed.addresses()[0]
    }

    fn is_keepalived(&self) -> bool {
        matches!(self.bed.program(0), Program::Keepalived { .. })
    }

    /// Waits until one host has the address; with keepalived, the host with the highest priority.
    pub(super) fn wait_until_served(&self) -> Result<(), Error> {
        retry(|| {
            let mut holders = Vec::new();
            for host in 0..self.bed.len() {
                holders.extend(self.bed.reachable_on(host)?.contains(&self.address()).then_some(host));
            }
            match holders[..] {
                [host] if host == 0 || !self.is_keepalived() => Ok(()),
                _ => Err(Error::new(format!("{}: the address is on the hosts {holders:?}", self.title))),
            }
        })
    }

    /// Waits until all hosts are ready, and has the leader or a follower hold the address. keepalived's holder is always
    /// its leader.
    pub(super) fn place(&self, on_leader: bool) -> Result<(), Error> {
        if self.is_keepalived() {
            return self.wait_until_served();
        }
        retry(|| {
            // Not its exit status: a warning about stalls lasts for a minute.
            let status = self.bed.status(0)?;
            let is_ready = status.nodes.iter().all(|node| node.problem_kinds.is_empty());
            let Some(leader) = status.leader().filter(|_| is_ready) else {
                return Err(Error::new(format!("not ready: {status:?}")));
            };
            let host = if on_leader { leader } else { (leader + 1) % self.bed.len() };
            let moved: Value = self.bed.json(0, &format!("move {} {host}", self.address()))?;
            if moved["to"] == host { Ok(()) } else { Err(Error::new(format!("not moved: {moved}"))) }
        })
    }
}

fn up(name: &str, args: &Args, program: &Program) -> Result<Testbed, Error> {
    if Testbed::exists(name) {
        return Err(Error::new(format!("a cluster {name} is up already: choose another --name")));
    }
    let options = Options { public: args.addresses.into(), ..Options::new(args.nodes.into(), program) };
    if matches!(program, Program::Standind { .. }) {
        Testbed::without_ctdb(name, &options)
    } else {
        Testbed::up(name, &options)
    }
}

fn retry<T>(attempt: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
    let start = Instant::now();
    loop {
        match attempt() {
            Err(_) if start.elapsed() < START_TIMEOUT => sleep(POLL),
            result => return result,
        }
    }
}
