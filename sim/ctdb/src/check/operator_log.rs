//! What operators have told daemons: what follows from it is no fault of theirs.

use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::wire::{Body, MessageData, RequestData};
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::scripted_connection::ScriptedConnectionId;
use standin_sim_engine::world::time::Moment;

use super::super::tool::packets;

/// How long what an operator said may be on its way to a daemon that is slow, and have effects
/// there: the tool puts takeover runs off for 20 s.
const AFTERMATH: Duration = Duration::from_secs(150);

/// What operators have said.
#[derive(Debug, Default)]
pub(super) struct Hands {
    seen: u32,
    /// Bans and their ends: on which host, for how many seconds.
    pub(super) bans: Vec<(HostId, u32)>,
    /// When an operator last moved addresses by hand, changed a list of them, or the runs that
    /// move them.
    addresses: Option<Moment>,
    /// An operator took an address off a list. An address that is held then is offered no more, which only
    /// its node knows.
    pub(super) lists: bool,
}

impl Hands {
    /// Looks at what was said since the last time.
    pub(super) fn watch(&mut self, world: &World<Ctdb>) {
        while self.seen < world.scripted_connection_count() {
            let connection = world.scripted_connection(ScriptedConnectionId(self.seen));
            self.seen += 1;
            for packet in packets(&connection.says) {
                match &packet.body {
                    Body::ControlRequest(request) => match request.decode_data() {
                        Ok(RequestData::SetBanState(ban)) => {
                            self.bans.push((connection.host, ban.seconds));
                        }
                        Ok(RequestData::DelPublicIp(_) | RequestData::ReloadPublicIps) => {
                            self.lists = true;
                            self.addresses = Some(connection.born);
                        }
                        Ok(
                            RequestData::TakeoverIp(_)
                            | RequestData::ReleaseIp(_)
                            | RequestData::AddPublicIp(_)
                            | RequestData::SetIfaceLinkState(_)
                            | RequestData::SetTunable(_),
                        ) => self.addresses = Some(connection.born),
                        _ => {}
                    },
                    Body::Message(message) => {
                        if let Ok(
                            MessageData::DisableIpCheck(_)
                            | MessageData::DisableTakeoverRuns(_)
                            | MessageData::RebalanceNode(_),
                        ) = message.decode_data()
                        {
                            self.addresses = Some(connection.born);
                        }
                    }
                    _ => {}
                }
            }
        }
    }

    /// Whether operators have left addresses alone for long enough.
    pub(super) fn off_addresses(&self, now: Moment) -> bool {
        self.addresses.is_none_or(|at| now.since(at) > AFTERMATH)
    }
}
