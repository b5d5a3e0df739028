//! How the fields of notices go into the hash of a trace: as fixed-width numbers.

use core::net::{IpAddr, SocketAddr};

use standin_base::host::FileError;
use standin_base::kinds::words;
use standin_base::machine::Why;
use standin_base::time::Duration;

use super::super::config::Role;
use super::super::types::{Epoch, NodeId};
use super::{
    ClusterState, EpochCause, FailoverMode, FollowCause, ForgetCause, NoElectionCause, NoVote, PacketProblem,
    PreviousRole, SlotHarm, StartRefusal, UnknownFeature, VoteProblem,
};

words! {
    number: bool | u16 | u32 => [(*number).into()];
    number: u64 => [*number];
    number: Epoch | Duration => [number.0];
    id: NodeId => [id.word()];
    id: Option<NodeId> => [id.map_or(0, |id| id.word())];
    ip: IpAddr => [ip_word(*ip)];
    ip: Option<IpAddr> => [ip.map_or(0, ip_word)];
    address: SocketAddr => [address_word(*address)];
    address: Option<SocketAddr> => [address.map_or(0, address_word)];
    state: ClusterState | FailoverMode => [*state as u64];
    why: FileError | ForgetCause | EpochCause | FollowCause | NoElectionCause | NoVote => [*why as u64];
    why: Option<Why> => [why.map_or(u64::MAX, |why| why as u64)];
    refusal: StartRefusal => match *refusal {
        StartRefusal::BadState { line, .. } => [0, line.into()],
        StartRefusal::NoState(error) => [1, error as u64],
        StartRefusal::CannotListen { port, why } => [2, u64::from(port) << 8 | why as u64],
        StartRefusal::OtherRole { role, was } => {
            let slots = match was {
                PreviousRole::Replica => 0,
                PreviousRole::Master { slots } => 1 + u64::from(slots),
            };
            [3, slots << 1 | u64::from(role == Role::Observer)]
        }
    };
    problem: PacketProblem => match *problem {
        PacketProblem::Version => [0],
        PacketProblem::Length => [1],
        PacketProblem::Extension => [2],
        PacketProblem::FromMyself => [3],
        PacketProblem::OwnMaster => [4],
        PacketProblem::Type(number) => [0x100 | u64::from(number)],
    };
    problem: VoteProblem => [problem_word(problem)];
    harm: SlotHarm => match harm {
        SlotHarm::Setting(problem) => [0, problem_word(problem)],
        SlotHarm::Keys(keys) => [1, *keys],
    };
    feature: UnknownFeature => match *feature {
        UnknownFeature::Packet(kind) => [kind.into()],
        UnknownFeature::Extension(kind) => [1 << 16 | u64::from(kind)],
        UnknownFeature::NodeFlag(bit) => [2 << 16 | u64::from(bit)],
        UnknownFeature::PacketFlag(bit) => [3 << 16 | u64::from(bit)],
    };
}

fn problem_word(problem: &VoteProblem) -> u64 {
    VoteProblem::KINDS.iter().take_while(|kind| **kind != problem.kind()).count() as u64
}

fn ip_word(ip: IpAddr) -> u64 {
    match ip {
        IpAddr::V4(ip) => u32::from(ip).into(),
        IpAddr::V6(ip) => {
            let bits = u128::from(ip);
            (bits >> 64) as u64 ^ (bits as u64).rotate_left(1)
        }
    }
}

fn address_word(address: SocketAddr) -> u64 {
    ip_word(address.ip()) << 16 ^ u64::from(address.port())
}
