//! The fixture for tests of `standin.toml` clusters.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use crate::{Client, Observer, Options, Result, Testbed};

/// The longest wait for an address. A busy machine is no failure.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Hosts with a client and an observer, which stop before the hosts are torn down.
#[derive(Debug)]
pub struct Cluster {
    /// Knows which hosts answer ARP requests for each address.
    pub observer: Observer,
    /// Sends requests to every address.
    pub client: Client,
    /// The hosts, with their [file](Testbed::write_file), [status](Testbed::status) and faults.
    pub bed: Testbed,
}

impl Cluster {
    /// Creates hosts that have no file yet, and run no daemon. A split brain fails the test.
    ///
    /// # Errors
    ///
    /// The namespaces or their sockets cannot be created.
    pub fn up(name: &str, options: &Options) -> Result<Self> {
        let bed = Testbed::without_ctdb(name, options)?;
        Ok(Self { observer: Observer::start(&bed)?, client: Client::start(&bed)?, bed })
    }

    /// Gives all hosts this `standin.toml`, and starts their daemons.
    ///
    /// # Errors
    ///
    /// The file cannot be written, or a daemon refuses it.
    pub fn start(&self, file: &str) -> Result<()> {
        self.bed.write_files(file)?;
        self.bed.start_all()
    }

    /// Waits until one of these nodes answers the client at each address.
    ///
    /// # Panics
    ///
    /// After a timeout, which counts as lateness.
    #[track_caller]
    pub fn served_by(&self, nodes: &[usize]) {
        let is_served =
            |(_, node): &(Ipv4Addr, Option<usize>)| node.is_some_and(|node| nodes.contains(&node));
        if let Err(why) = self.client.wait(Instant::now(), TIMEOUT, |all| all.iter().all(is_served)) {
            panic!("{why}; expected to be served by {nodes:?}");
        }
    }

    /// Asserts that no two hosts have answered for one address so far.
    ///
    /// # Panics
    ///
    /// If they have.
    #[track_caller]
    pub fn assert_no_split_brain(&self) {
        assert_eq!(self.observer.ever_twice(), [], "two hosts answered for one address");
    }
}
