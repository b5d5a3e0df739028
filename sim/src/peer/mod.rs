//! The short way in, for a protocol of datagrams, timers and a log: implement [`Peer`], and [`PeerKit`] is its kit.

mod daemon;
mod kit;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::time::Duration;

pub use standin_core::host::FileError;
use standin_core::machine::Plain;

pub use self::daemon::{Daemon, Host, Reported};
pub use self::kit::PeerKit;
use crate::check::Checker;
pub use crate::plan::Family;
use crate::replayed::Replayed;
pub use crate::world::disk::DiskJob;
pub use crate::world::ids::HostId;
use crate::world::input_log::hexadecimal;

/// The machine that runs a [`Peer`].
pub type PeerMachine<P> = Replayed<Daemon<P>>;

/// One member of a cluster, from a start to a crash. It need not be `Clone` or `Debug`.
#[expect(unused_variables, reason = "defaults name what they are given")]
pub trait Peer: Sized + 'static {
    /// What [`Host::after`] gives back.
    type Timer: Plain;
    /// What it reports: a line of the trace each.
    type Event: Plain;

    /// The protocol's name.
    const NAME: &'static str;
    /// How long after the heal [`in_the_end`](Self::in_the_end) has to hold.
    const SETTLES_WITHIN: Duration = Duration::from_secs(120);
    /// What can be set, and the values of each, the default first.
    const SETTINGS: &'static [(&'static str, &'static [&'static str])] = &[];
    /// Faults that seeds draw beside those that every protocol meets.
    const FAULTS: &'static [Family<Infallible>] =
        &[Family::DATAGRAMS_TWICE, Family::DATAGRAMS_DAMAGED, Family::DATAGRAMS_LIMIT];
    /// Faults that seeds do not draw.
    const SPARED: &'static [&'static str] = &[
        "public-restart",
        "public-interface",
        "public-cable",
        "address-del",
        "address-add",
        "scripts",
        "lock-lost",
        "lock-stall",
        "lock-reach",
    ];

    /// The daemon starts.
    fn start(host: &mut Host<'_, Self>) -> Self;

    /// A datagram has come, from a member or a stranger.
    fn datagram(&mut self, from: Option<HostId>, bytes: &[u8], host: &mut Host<'_, Self>);

    /// A timer is due.
    fn timer(&mut self, timer: Self::Timer, host: &mut Host<'_, Self>);

    /// A job on the disk has ended: with the file's content if it read, else with no bytes.
    fn disk(&mut self, job: DiskJob, result: Result<Vec<u8>, FileError>, host: &mut Host<'_, Self>) {}

    /// What must hold of the running peers, after every event that one reports and every fault.
    ///
    /// # Errors
    /// What does not.
    fn always(peers: &[(HostId, &Self)]) -> Result<(), String> {
        Ok(())
    }

    /// What must hold once all faults are healed. Scenarios expect it as `well`.
    ///
    /// # Errors
    /// What does not.
    fn in_the_end(peers: &[(HostId, &Self)]) -> Result<(), String>;

    /// Checks that remember what happened, such as those of a [`History`](crate::history::History).
    #[must_use]
    fn checkers() -> Vec<Box<dyn Checker<PeerMachine<Self>>>> {
        Vec::new()
    }

    /// Whether nothing is wrong in its own eyes, for the trace and the page.
    fn is_well(&self) -> bool {
        true
    }

    /// Its state, for a person.
    fn state(&self) -> String {
        "implement `Peer::state` to see it".to_owned()
    }

    /// What a datagram says, for a person.
    #[must_use]
    fn describe(bytes: &[u8]) -> String {
        hexadecimal(bytes)
    }
}
