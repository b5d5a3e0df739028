//! The calls of the hook `verdict` on all hosts, as the person on call gets them.

use standin_base::time::Duration;
use standin_cluster::{CommandEnd, Done, HookConfig, Level, Occasion, OutageLength, VerdictCall};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::State;
use super::commands::run_hook;
use crate::daemon::Simulated;

/// The levels that a message can have, as scenarios name them.
pub(crate) const LEVELS: [(Level, &str); 5] = [
    (Level::Healthy, "healthy"),
    (Level::Maintenance, "maintenance"),
    (Level::Risk, "risk"),
    (Level::Unknown, "unknown"),
    (Level::Outage, "outage"),
];

/// One call of the hook.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) host: HostId,
    pub(crate) at: Moment,
    pub(crate) takes: Duration,
    pub(crate) level: Level,
    pub(crate) occasion: Occasion,
    pub(crate) is_delivered: bool,
    /// The node addresses that the sender heard, and its own.
    pub(crate) heard: Vec<std::net::IpAddr>,
}

/// All calls, the latest last.
pub(crate) fn messages(world: &World<impl Simulated>) -> &[Message] {
    &world.host(HostId(0)).attachment.get::<State>().messages
}

pub(crate) fn messages_mut(world: &mut World<impl Simulated>) -> &mut Vec<Message> {
    &mut world.attachment(HostId(0)).get_mut::<State>().messages
}

/// The calls that have succeeded.
pub(crate) fn delivered(world: &World<impl Simulated>) -> impl DoubleEndedIterator<Item = &Message> {
    messages(world).iter().filter(|message| message.is_delivered)
}

/// For how long the last delivered message says that an outage has lasted: 0 if it takes one back.
pub(crate) fn last_outage_seconds(world: &World<impl Simulated>) -> Option<u64> {
    let Occasion::AfterOutage(length) = delivered(world).next_back()?.occasion else { return None };
    match length {
        OutageLength::About(length) | OutageLength::AtLeast(length) => Some(length.as_secs()),
        OutageLength::Refuted => Some(0),
        OutageLength::Unknown => None,
    }
}

pub(crate) fn word_of(level: Level) -> &'static str {
    LEVELS.iter().find(|(known, _)| *known == level).map_or("starting", |(_, word)| word)
}

pub(super) fn run(world: &mut World<impl Simulated>, host: HostId, call: &VerdictCall) -> (Duration, Done) {
    let (takes, done) = run_hook(world, host, HookConfig::VERDICT.into(), call.timeout);
    let message = Message {
        host,
        at: world.now(),
        takes,
        level: call.status.level(),
        occasion: call.occasion,
        is_delivered: matches!(done, Done::Command(CommandEnd::Exited(0), _)),
        heard: call.status.nodes.iter().filter(|node| node.up).map(|node| node.address).collect(),
    };
    messages_mut(world).push(message);
    (takes, done)
}
