//! The cluster machine on a host in memory, where every job succeeds.

use std::net::IpAddr;

use standin_cluster::{
    AddressConfig, Cluster, CommandEnd, Config, Done, Fact, GatewayProbe, Job, LinkRoutes, Private,
    RouteFinding, Startup, UnitState,
};
use standin_core::host::{self, FileError};
use standin_ctdb_tools::WithCtdbTools;

use crate::{Host, address};

const NODE_LIST: &str = "nodes";
const SERIAL: &str = "serial";
const GATEWAY: [u8; 4] = [198, 18, 0, 254];

/// A cluster of the first `nodes` hosts, with floating addresses from 198.18.0.1 on `eth0`.
#[must_use]
pub fn cluster_config(nodes: usize, addresses: u8) -> Config {
    let floating = |last| AddressConfig::new([198, 18, 0, last].into(), 24, vec!["eth0".into()]);
    Config {
        nodes: (0..nodes).map(address).collect(),
        addresses: (1..=addresses).map(floating).collect(),
        ..Config::default()
    }
}

/// The routes of every link: a default route through a gateway.
fn link_routes() -> LinkRoutes {
    LinkRoutes {
        next_hops: [GATEWAY.into()].into(),
        default_gateways: [GATEWAY.into()].into(),
        has_ipv4_default_route: true,
        ..LinkRoutes::default()
    }
}

impl Host {
    /// The machine that `standind --config` starts on this host.
    #[must_use]
    pub fn cluster_machine(&self, node: IpAddr) -> WithCtdbTools {
        let mut startup = Startup::new(node, self.config.clone());
        startup.cluster_started = Some(false);
        startup.stored_serial = self.read(SERIAL);
        WithCtdbTools::new(
            Cluster::new(startup),
            "/run/standin/ctdbd.socket",
            "/run/standin/status.socket",
            1,
        )
    }

    /// Does a job of that machine. Returns what the kernel reports first, and the result.
    pub fn perform_cluster_job(&mut self, job: Job) -> (Option<Fact>, Done) {
        let done = match job {
            Job::AddAddress(placed) => return self.change_address(host::Job::AddAddress(placed)),
            Job::RemoveAddress(placed) | Job::DetachAddress(placed) | Job::RemoveCopy(placed) => {
                return self.change_address(host::Job::DropAddress(placed));
            }
            Job::ReadNodeList => Done::Read(self.read(NODE_LIST)),
            Job::WriteNodeList(text) => self.write(NODE_LIST, text),
            Job::WriteSerial(text) => self.write(SERIAL, text),
            Job::StoreDrain(_)
            | Job::StoreFailedDrills(_)
            | Job::StorePauseVersion(_)
            | Job::StoreGrantLimit { .. } => Done::Written(Ok(())),
            Job::AttachPacketFence { .. } => Done::PacketFence(Ok(())),
            Job::LoadConfig => Done::Config(Ok(self.config.clone().into())),
            Job::SyncRoutes(_) => Done::Routes(Vec::new()),
            Job::FindHolders(_) => Done::Holders(Ok(Vec::new())),
            Job::Check { .. }
            | Job::Hook { .. }
            | Job::Verdict(_)
            | Job::Claim { .. }
            | Job::StartUnit(_)
            | Job::StopUnit { .. } => Done::Command(CommandEnd::Exited(0), Private::default()),
            Job::QueryUnits(units) => {
                Done::Units(units.into_iter().map(|unit| (unit, UnitState::Active(0))).collect())
            }
            Job::OpenBeacons { interfaces } if self.beacons.is_some() => {
                let opened = interfaces.into_iter().map(|name| (name, Ok(())));
                return (Some(Fact::BeaconInterfaces(opened.collect())), Done::Finished);
            }
            Job::SendBeacon(beacon) => {
                if let Some(sent) = &mut self.beacons {
                    sent.push(beacon);
                }
                Done::Finished
            }
            Job::ListRoutes(_) => Done::LinkRoutes(Some(Box::new(link_routes()))),
            Job::AskGateway { .. } => Done::GatewayProbed(GatewayProbe::Reached),
            Job::AwaitNeighbour(networks) => {
                Done::NeighbourHeard(networks.first().map(|place| place.interface.clone()))
            }
            Job::WatchRouters(queries) => Done::Routers(vec![RouteFinding::Route; queries.len()]),
            Job::Respond(id, response) => {
                self.responses.push((id, response));
                Done::Finished
            }
            Job::ActivateConfig
            | Job::Announce { .. }
            | Job::AnnouncePart { .. }
            | Job::Tickle { .. }
            | Job::WatchConnections(_)
            | Job::UnwatchConnections(_)
            | Job::CloseConnections(_)
            | Job::DestroyConnections { .. }
            | Job::RecordMoves(_)
            | Job::Relayed { .. }
            | Job::PeerHistory { .. }
            | Job::OpenBeacons { .. }
            | Job::FlushBeacons
            | Job::GuardUnits(_)
            | Job::SetCleanup { .. }
            | Job::StoreKeptConnections(_)
            | Job::StoreServedUntil(_)
            | Job::StoreFailedStarts(_)
            | Job::StoreBeaconRecord(_)
            | Job::StoreLastHeld(_)
            | Job::StoreClusterStarted => Done::Finished,
        };
        (None, done)
    }

    fn change_address(&mut self, job: host::Job) -> (Option<Fact>, Done) {
        let (fact, host::Done::Address(result)) = self.perform(job, false) else {
            unreachable!("the job concerns an address")
        };
        (fact.map(Fact::Host), Done::Address(result))
    }

    fn read(&self, name: &str) -> Result<Vec<u8>, FileError> {
        self.files.get(name).cloned().ok_or(FileError::Missing)
    }

    fn write(&mut self, name: &str, text: String) -> Done {
        self.files.insert(name.into(), text.into());
        Done::Written(Ok(()))
    }
}
