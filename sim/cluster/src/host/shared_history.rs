//! The shared history that a simulated daemon keeps beside its machine.
//!
//! The digests travel through the machines. A request and its reply are not put on the wire: both arrive at once if the
//! hosts can reach each other, and are lost otherwise.

#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::Arc;

use standin_base::time::{Duration, Instant};
use standin_cluster::{Fact, HistoryDigest, MoveRecord, SharedHistory, UnixMicros};
use standin_sim_engine::world::World;
use standin_sim_engine::world::firewall::IpProtocol;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::time::Moment;

use super::{State, files, files_mut};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::settings::Layout;

/// How often a daemon with a lease notes on its disk that it runs.
const SIGN_OF_LIFE_EVERY: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub(crate) struct Keeper {
    /// That of the daemon which was started last.
    pub(crate) history: Option<SharedHistory>,
    /// When it last changed, or was read from the disk.
    pub(crate) changed: Moment,
    saved_revision: u64,
    reported: Option<HistoryDigest>,
    next_sign_of_life: Instant,
    /// Before this time there is nothing to do.
    due: Instant,
}

pub(crate) fn keeper(world: &World<impl Simulated>, host: HostId) -> &Keeper {
    &world.host(host).attachment.get::<State>().history
}

fn keeper_mut(world: &mut World<impl Simulated>, host: HostId) -> &mut Keeper {
    &mut world.attachment(host).get_mut::<State>().history
}

/// Changes a host's history, and has that followed up after the present input.
fn change(world: &mut World<impl Simulated>, host: HostId, work: impl FnOnce(&mut SharedHistory)) {
    let keeper = keeper_mut(world, host);
    keeper.due = Instant::START;
    if let Some(history) = &mut keeper.history {
        work(history);
    }
}

fn time_of_day(world: &World<impl Simulated>, host: HostId) -> UnixMicros {
    UnixMicros(world.host(host).time_of_day(world.now()))
}

/// A daemon starts.
pub(super) fn start(layout: &Layout, world: &mut World<impl Simulated>, host: HostId) {
    let files = files(world, host);
    let own = layout.address(files.copied_from.unwrap_or(host));
    let history = SharedHistory::resume(own, (*files.history).clone(), files.observed_until);
    *keeper_mut(world, host) = Keeper { history: Some(history), changed: world.now(), ..Keeper::default() };
}

pub(super) fn record(world: &mut World<impl Simulated>, host: HostId, moves: &[MoveRecord]) {
    let now = time_of_day(world, host);
    change(world, host, |history| history.record(now, moves));

    // The daemon may be about to exit.
    save(world, host);
}

pub(super) fn peer_reported(
    world: &mut World<impl Simulated>,
    host: HostId,
    peer: IpAddr,
    digest: Option<HistoryDigest>,
) {
    change(world, host, |history| history.peer_reported(peer, digest));
}

/// The machine has handled an input. It has one at least with each heartbeat, so the history needs no timer.
pub(super) fn turned(world: &mut World<impl Simulated>, host: HostId, now: Instant) {
    if now < keeper(world, host).due {
        return;
    }

    fetch(world, host, now);
    save(world, host);
    note_sign_of_life(world, host, now);

    let keeper = keeper_mut(world, host);
    let Some(history) = &keeper.history else { return };
    let digest = history.digest();
    keeper.due = history.next_poll().unwrap_or(Instant::NEVER).min(keeper.next_sign_of_life);
    if keeper.reported.replace(digest) != Some(digest) {
        world.report_soon(host, Fact::HistoryDigest(digest));
    }
}

fn fetch(world: &mut World<impl Simulated>, host: HostId, now: Instant) {
    while let Some(fetch) = keeper_mut(world, host).history.as_mut().and_then(|history| history.poll(now)) {
        let has_address =
            |other: &HostId| world.host(*other).cluster().is_some_and(|it| it.address() == fetch.peer);
        let peer = world.members().filter(has_address).find(|other| can_exchange(world, host, *other));
        if let Some(history) = peer.and_then(|peer| keeper(world, peer).history.as_ref()) {
            let reply = history.answer(&fetch.request);
            change(world, host, |history| history.receive(now, fetch.peer, reply));
        }
    }
}

fn can_exchange(world: &World<impl Simulated>, host: HostId, peer: HostId) -> bool {
    let blocks_tcp = |host| world.firewall(host).is_some_and(|rule| rule.only != Some(IpProtocol::Udp));
    let network = world.network();

    // With a second path the stream may use either network.
    let is_open = [Net::Private, Net::Public]
        .into_iter()
        .any(|net| network.open(net, host, peer) && network.open(net, peer, host));
    is_open && world.host(peer).is_scheduled() && !blocks_tcp(host) && !blocks_tcp(peer)
}

fn save(world: &mut World<impl Simulated>, host: HostId) {
    let now = world.now();
    let keeper = keeper_mut(world, host);
    let Some(history) = &keeper.history else { return };
    if history.revision() == keeper.saved_revision {
        return;
    }

    let stored = Arc::new(history.stored());
    keeper.saved_revision = history.revision();
    keeper.changed = now;
    files_mut(world, host).history = stored;
}

fn note_sign_of_life(world: &mut World<impl Simulated>, host: HostId, now: Instant) {
    if now < keeper(world, host).next_sign_of_life {
        return;
    }

    keeper_mut(world, host).next_sign_of_life = now + SIGN_OF_LIFE_EVERY;
    if world.host(host).cluster().is_some_and(|daemon| daemon.lease_end() > Some(now)) {
        files_mut(world, host).observed_until = Some(time_of_day(world, host));
    }
}
