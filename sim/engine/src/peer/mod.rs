//! Simulate a protocol of messages, timers and files. The crate's front page has a complete example.
//!
//! Implement [`Peer`] for one process of your system. It acts only through its [`Host`]. Then pass [`DenseKit<YourPeer>`](DenseKit)
//! to [`test::seeds`](crate::test::seeds).
//!
//! | to check | use |
//! |---|---|
//! | an invariant across peers | [`Peer::always`] |
//! | that the system recovers after the faults | [`Peer::in_the_end`], and [`Peer::RECOVERS_WITHIN`] for a broken minority |
//! | that clients see one consistent object | [`Host::invoke`] and [`Host::complete`], with a [model](crate::history) |
//! | that a rare situation is tested | [`Host::sometimes`] |
//! | that a bug would be found | [`Host::planted`] and [`test::plants`](crate::test::plants) |
//!
//! A peer must survive crashes, power losses, pauses, partitions, clock errors, a full disk and garbage from strangers. List the
//! faults that yours does not tolerate in [`Peer::SPARED`].

mod checkers;
mod daemon;
mod dense_kit;
mod host;
mod kit;
pub(crate) mod operations;
mod ordered;
mod settings;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::time::Duration;

pub use standin_base::host::FileError;
use standin_base::machine::Plain;

pub use self::daemon::{Daemon, Reported};
pub use self::dense_kit::DenseKit;
pub use self::host::Host;
pub use self::kit::PeerKit;
pub use self::operations::Operation;
use crate::check::Checker;
pub use crate::plan::Family;
use crate::replayed::Replayed;
pub use crate::world::disk::DiskJob;
pub use crate::world::ids::HostId;
use crate::world::input_log::hexadecimal;

/// The machine that runs a [`Peer`].
pub type PeerMachine<P> = Replayed<Daemon<P>>;

/// A span of time in the simulator's own type.
const fn simulated(span: Duration) -> standin_base::time::Duration {
    let micros = span.as_micros();
    standin_base::time::Duration(if micros > u64::MAX as u128 { u64::MAX } else { micros as u64 })
}

/// One process of a distributed system, from its start to its crash. The simulator calls it for each message, timer and
/// finished disk job, and it acts through its [`Host`]. After a crash only its files remain. It need not be `Clone` or `Debug`.
///
/// It must be deterministic: take time and random numbers from the host, and iterate over no `HashMap`. The front page of
/// `standin-sim` has a complete implementation.
#[expect(unused_variables, reason = "defaults name what they are given")]
pub trait Peer: Sized + 'static {
    /// What [`Host::after`] gives back: any type that is `Clone` and `Debug`.
    type Timer: Plain;
    /// What it [reports](Host::report), a line of the trace each: any type that is `Clone` and `Debug`.
    type Event: Plain;

    /// The protocol's name.
    const NAME: &'static str;
    /// How long after the heal [`in_the_end`](Self::in_the_end) has to hold: by default 120 s.
    const SETTLES_WITHIN: Duration = Duration::from_secs(120);
    /// How soon a majority of the servers must work once it is healthy, while the others stay down, paused or cut off. By
    /// then [`with_majority`](Self::with_majority) must have held, and clients that keep invoking operations must have got
    /// an answer. `None` if the protocol does not promise that.
    const RECOVERS_WITHIN: Option<Duration> = None;
    /// For how long a seed of [`DenseKit`] has faults, at least and at most: by default 10 and 40 s.
    const FAULTS_LAST: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(40));
    /// The numbers of servers that a seed may draw: one to eight entries, by default between 2 and 8.
    const SERVERS: &'static [u32] = &[2, 3, 3, 3, 4, 5, 6, 8];
    /// How many more hosts run only a client; see [`Host::is_client`].
    const CLIENTS: u32 = 0;
    /// Whether messages travel over TCP instead of as datagrams. Those from one host to another then arrive in order, intact
    /// and at most once. Some are lost only if a connection fails, and then [`connected`](Self::connected) precedes the rest.
    const ORDERED: bool = false;
    /// How long after [`Host::exit`] with a status other than 0 the process starts again. With `None`, or after status 0, it
    /// stays down until a step starts it or the faults are healed.
    const RESTARTS_AFTER: Option<Duration> = Some(Duration::from_secs(1));
    /// The longest time that a sync takes, the default first; the shortest is a twelfth. [`DenseKit`] draws one for each seed.
    const SYNC_TIMES: &'static [Duration] =
        &[Duration::from_millis(12), Duration::from_millis(1), Duration::from_millis(60)];
    /// Deliberate bugs for [`Host::planted`], each with the number of seeds within which it must be found.
    const PLANTS: &'static [(&'static str, u64)] = &[];
    /// The names for [`Host::sometimes`].
    const SOMETIMES: &'static [&'static str] = &[];
    /// What can be set, and the values of each, the default first. [`DenseKit`] draws them for each seed.
    const SETTINGS: &'static [(&'static str, &'static [&'static str])] = &[];
    /// Faults that seeds draw beside those that every protocol meets: by default duplicated, damaged and oversized datagrams.
    const FAULTS: &'static [Family<Infallible>] =
        &[Family::DATAGRAMS_TWICE, Family::DATAGRAMS_DAMAGED, Family::DATAGRAMS_LIMIT];
    /// Faults that seeds do not draw, such as `"one-way"`, `"pause"`, `"suspend"`, `"clock-jump"`, `"clock-rate"`, `"garbage"` or
    /// `"disk"` (a full disk). The default spares only faults of floating addresses, scripts and cluster locks, which peers do not use.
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

    /// A message has arrived. `from` is `None` for a stranger's datagram. Datagrams may be lost, duplicated, damaged or forged,
    /// so they need a checksum; [ordered messages](Self::ORDERED) do not.
    fn datagram(&mut self, from: Option<HostId>, bytes: &[u8], host: &mut Host<'_, Self>);

    /// With [ordered messages](Self::ORDERED): a connection to or from that host has opened. Earlier messages may have been
    /// lost.
    fn connected(&mut self, other: HostId, host: &mut Host<'_, Self>) {}

    /// A timer is due.
    fn timer(&mut self, timer: Self::Timer, host: &mut Host<'_, Self>);

    /// A job on the disk has ended: with the file's content if it read, else with no bytes.
    fn disk(&mut self, job: DiskJob, result: Result<Vec<u8>, FileError>, host: &mut Host<'_, Self>) {}

    /// What must hold of the running peers, after every input that one of them handles, and after every fault. Paused peers
    /// are among them, and crashed ones are not. For example, count those that believe they hold a lock, and fail if there are two.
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

    /// What must come true of the healthy peers within [`RECOVERS_WITHIN`](Self::RECOVERS_WITHIN).
    ///
    /// # Errors
    /// What does not hold.
    fn with_majority(peers: &[(HostId, &Self)]) -> Result<(), String> {
        Ok(())
    }

    /// Checks that remember what happened.
    #[must_use]
    fn checkers() -> Vec<Box<dyn Checker<PeerMachine<Self>>>> {
        Vec::new()
    }

    /// Whether nothing is wrong in its own eyes, for the trace and the page.
    fn is_well(&self) -> bool {
        true
    }

    /// Whether it considers itself the leader, for the trace and the page.
    fn leads(&self) -> bool {
        false
    }

    /// The kind of an event, by which the trace is filtered and faults are aimed. Without one, [`DenseKit`] uses the name of
    /// the event's enum variant.
    fn event_kind(event: &Self::Event) -> Option<&'static str> {
        None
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
