//! How the commands show claims, and wait for them.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use standin_cluster::{AddressStatus, ClaimState, Response, Status};

use super::client::Client;
use super::failure::Outcome;
use super::nodes;
use crate::os::instance;

/// A move that fails later than this may only have outlasted the control server's timeout.
const LATE_ANSWER: Duration = Duration::from_secs(25);
/// Twice the longest `timeout` of `[claims]`.
const CLAIM_MAX: Duration = Duration::from_secs(600);

/// The state of an address's claim, if it has one and some node has the address.
pub(super) fn note(status: &Status, address: &AddressStatus) -> Option<String> {
    let claim = address.claim.as_ref()?;
    let node = nodes::name(status, claim.node?);
    let problem = claim.problem.as_ref().map(|problem| problem.show(instance::operator()));
    Some(match (claim.state == ClaimState::Verified, problem) {
        (true, None) => "claim verified".to_owned(),
        (true, Some(problem)) => format!("claim cannot be verified now: {problem}"),
        (false, None) => format!("claiming on node {node}"),
        (false, Some(problem)) => format!("claim fails on node {node}: {problem}"),
    })
}

/// The node that waits for the provider to confirm an address, if no call has failed there.
pub(super) fn pending_on(status: &Status, address: IpAddr) -> Option<u32> {
    status.address(address)?.claim.as_ref().filter(|claim| claim.state == ClaimState::Claiming)?.node
}

/// Passes on the answer to a move that was requested at `start`, unless the provider was only slow.
pub(super) fn outwait(
    client: &mut Client,
    answer: Outcome<Response>,
    start: Instant,
    address: IpAddr,
    to: u32,
) -> Outcome<()> {
    let Err(failure) = answer else { return Ok(()) };
    let is_over = |now: &Status| pending_on(now, address) != Some(to);
    let has_arrived = start.elapsed() > LATE_ANSWER
        && client.status().and_then(|now| super::services::outwait(client, now, &[address])).is_ok()
        && client.wait_until(CLAIM_MAX, is_over).is_ok_and(|now| now.holder(address) == Some(to));
    if has_arrived { Ok(()) } else { Err(failure) }
}
