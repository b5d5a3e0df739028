//! The cluster machine's messages, inputs and effects in a few words, for the traces and pages of runs and incidents.
#![expect(clippy::wildcard_enum_match_arm, reason = "the names of the other variants describe them")]

use standin_base::machine::{Effect, Input, LinkId};
use standin_cluster::{Done, Ending, Fact, Job, Order, Reader, Request, Response, wire_text};
use standin_leases::message::text::{Names, addresses};
use standin_sim_engine::world::input_text::{self, Payload, placed, result, text_or_size, variant};

use crate::daemon::Simulated;
use crate::hooks::state_of;

/// A datagram, a beacon, or a piece of a stream.
pub fn message(bytes: &[u8]) -> String {
    wire_text::describe(bytes).unwrap_or_else(|| text_or_size(bytes))
}

/// The same with the names of nodes instead of their numbers.
pub fn message_with_names(bytes: &[u8], names: Names<'_>) -> String {
    wire_text::describe_named(bytes, names).unwrap_or_else(|| text_or_size(bytes))
}

/// What a daemon is given.
pub fn input<M: Simulated>(input: &Input<'_, M>) -> String {
    input_text::input(input, &payload::<M>, &link)
}

/// What a daemon does.
pub fn effect<M: Simulated>(effect: &Effect<M>) -> String {
    input_text::effect(effect, &payload::<M>, &link)
}

fn link(link: LinkId) -> String {
    format!("link {}", link.0)
}

pub(crate) fn payload<M: Simulated>(payload: Payload<'_, M>) -> String {
    match payload {
        Payload::Bytes(bytes) => message(bytes),
        Payload::Job(it) => job(it),
        Payload::Done(it) => done(it),
        Payload::Fact(it) => fact(it),
        Payload::Order(Order::Request(_, it)) => request(it),
        Payload::Order(it) => variant(it),
    }
}

fn job(job: &Job) -> String {
    let detail = match job {
        Job::SendBeacon(beacon) => {
            return format!("send on {}: {}", beacon.interface, message(&beacon.payload));
        }
        Job::StoreGrantLimit { limit, .. } => {
            return format!("store grant limit {limit}");
        }
        Job::Hook { environment, .. } if state_of(environment).is_some() => state_of(environment)
            .map(|(address, state)| format!("on-state {state} of {address}"))
            .unwrap_or_default(),
        Job::StoreDrain(None) => return "clear the stored drain".to_owned(),
        Job::SetCleanup { address, command: None, .. } => return format!("cancel cleanup of {address}"),
        Job::AddAddress(place)
        | Job::RemoveAddress(place)
        | Job::RemoveCopy(place)
        | Job::DetachAddress(place) => placed(place),
        Job::DestroyConnections { place, all: true } => format!("of {}", place.address),
        Job::DestroyConnections { place, .. } => format!("that can send without {}", place.address),
        Job::StoreKeptConnections(all) => format!("of {}", addresses(all.keys().copied())),
        Job::StoreFailedDrills(all) => format!("of {}", addresses(all.iter().map(|failure| failure.address))),
        Job::WatchConnections(place) | Job::CloseConnections(place) => format!("of {}", place.address),
        Job::UnwatchConnections(address) | Job::SetCleanup { address, .. } => format!("of {address}"),
        Job::Announce { interface, address } => format!("{address} on {interface}"),
        Job::AnnouncePart { interface, address, part } => format!("{part:?} for {address} on {interface}"),
        Job::Tickle { connections, .. } => addresses(connections.iter().map(|it| it.client.ip())),
        Job::SyncRoutes(sets) => format!("of {}", addresses(sets.iter().map(|it| it.address))),
        Job::FindHolders(places) => format!("of {}", addresses(places.iter().map(|it| it.address))),
        Job::RecordMoves(moves) => format!("of {}", addresses(moves.iter().map(|it| it.address))),
        Job::Check { name, .. }
        | Job::Hook { name, .. }
        | Job::StartUnit(name)
        | Job::StopUnit { unit: name, .. } => name.clone(),
        Job::Claim { address, action, .. } => format!("{address}: {}", variant(action)),
        Job::Verdict(call) => crate::host::verdicts::word_of(call.status.level()).to_owned(),
        Job::Respond(_, Response::Refused { reason }) => format!("refused: {reason}"),
        Job::Respond(_, response) => variant(response),
        _ => return variant(job),
    };
    format!("{} {detail}", variant(job))
}

fn done(done: &Done) -> String {
    match done {
        Done::Read(Ok(content)) => format!("read {}", text_or_size(content)),
        Done::Read(Err(why)) => why.to_string(),
        Done::Written(end) => result(end),
        Done::PacketFence(end) => result(end),
        Done::Config(end) => result(&end.as_ref().map_err(|errors| errors.join("; "))),
        Done::Address(end) => result(&end.as_ref().map_err(|why| variant(why))),
        Done::Routes(failures) => result(&failures.first().map_or(Ok(()), |it| Err(&it.problem))),
        Done::Command(end, output) => match end.failure(output) {
            Some(failure) => failure.show(Reader::OPERATOR),
            None => format!("{}{}", Ending::Exited(0), output.after_colon(Reader::OPERATOR)),
        },
        Done::Holders(Ok(all)) => {
            format!("other hosts answer for {}", addresses(all.iter().map(|it| it.address)))
        }
        Done::Holders(end) => result(end),
        Done::NeighbourHeard(None) => "no neighbour was heard".to_owned(),
        Done::NeighbourHeard(Some(interface)) => format!("a neighbour was heard on {interface}"),
        Done::GatewayProbed(result) => format!("gateway: {}", variant(result)),
        Done::Units(units) => list(
            "no unit is known",
            units.iter().map(|(name, state)| format!("{name} is {}", variant(state))),
        ),
        _ => variant(done),
    }
}

fn fact(fact: &Fact) -> String {
    match fact {
        Fact::Host(fact) => input_text::host_fact(fact),
        Fact::Beacons(all) => {
            list("no beacons", all.iter().map(|it| format!("{} ({})", message(&it.payload), it.interface)))
        }
        Fact::BeaconInterfaces(all) => list(
            "no interface for beacons",
            all.iter().map(|(name, end)| format!("open beacons on {name}: {}", result(end))),
        ),
        Fact::ProcessExited(check) => format!("the process of check {check} has exited"),
        Fact::Connections { address, opened, closed } => {
            format!("connections to {address}: {} opened, {} closed", opened.len(), closed.len())
        }
        Fact::InterfaceProblems(all) => {
            list("no interface problems", all.iter().map(|(name, why)| format!("{name} {why}")))
        }
        Fact::OtherHolders(all) => {
            format!("other hosts answer for {}", addresses(all.iter().map(|it| it.address)))
        }
        Fact::PacketFence(Ok(())) => "the packet fence works".to_owned(),
        Fact::PacketFence(Err(why)) => format!("the packet fence has failed: {why}"),
        Fact::GuardMissing(false) => "the guard runs".to_owned(),
        Fact::EndpointFailure(None) => "the endpoint listens".to_owned(),
        Fact::EndpointFailure(Some(why)) => format!("the endpoint does not listen: {why}"),
        Fact::CannotRestart(None) => "the daemon could start again".to_owned(),
        Fact::CannotRestart(Some(why)) => format!("the daemon could not start again: {why}"),
        Fact::Key(_) => "status of the cluster key".to_owned(),
        Fact::LogLinesDropped(count) => format!("log lines dropped: {count}"),
        _ => variant(fact),
    }
}

fn request(request: &Request) -> String {
    match request {
        Request::Drain { node, .. }
        | Request::DrainPersistently { node, .. }
        | Request::Pin { node, .. }
        | Request::Unpin { node, .. }
        | Request::DrillFailed { node, .. }
        | Request::DrillPassed { node, .. }
        | Request::ForgetDrills { node, .. }
        | Request::Undrain { node, .. } => {
            format!("{} node {node}", variant(request))
        }
        Request::Move { address, node, .. } => format!("move {address} to node {node}"),
        _ => variant(request),
    }
}

fn list(empty: &str, items: impl Iterator<Item = String>) -> String {
    items.reduce(|text, item| text + "; " + &item).unwrap_or_else(|| empty.to_owned())
}
