//! Calls into the libraries as they were written against `23d65c6`. They are never changed.

use std::collections::BTreeSet;

use standin_core::gossip::notice::NoVote;
use standin_core::gossip::rules::{Ballot, vote};
use standin_core::gossip::table::Node;
use standin_core::gossip::types::Epoch;
use standin_core::host::Placed;
use standin_core::time::{Duration, Instant};
use standin_node::ctdb::place::Place;
use standin_node::ctdb::settings::{self, Settings};
use standin_node::guard::{self, Guard};

// These have to compile.
const _: fn(&mut Guard, &[Placed]) -> std::io::Result<()> = Guard::hold;
const _: fn(&Guard) -> &BTreeSet<Placed> = Guard::known;
const _: fn(&Node) -> Option<Instant> = |node| node.voted;
const _: fn(&Place, bool) -> Result<Settings, String> = settings::read;
const _: fn(tokio::net::UnixListener, standin_node::jobs::scripts::Scripts) =
    |listener, scripts| drop(standin_node::ctdb::eventd::serve(listener, scripts, "events".into()));

#[test]
fn what_is_encoded_for_a_guard_is_applied() {
    let placed = [Placed { interface: "eth0".into(), address: [10, 0, 0, 1].into(), prefix: 24 }];
    assert_eq!(guard::encode('+', &placed), "+eth0 10.0.0.1/24\n");
    let mut held = BTreeSet::new();
    guard::apply(&mut held, &guard::encode('+', &placed));
    assert!(held.iter().eq(&placed));
    guard::apply(&mut held, &guard::encode('-', &placed));
    assert!(held.is_empty());
}

#[test]
fn a_voter_that_pauses_does_so_for_two_node_timeouts() {
    let after = |seconds| Ballot {
        asked_in: Epoch(7),
        current: Epoch(7),
        last_vote: Epoch(6),
        is_replica: true,
        master_failed: true,
        forced: false,
        since_last: Some(Duration::from_secs(seconds)),
        node_timeout: Duration::from_secs(2),
        slots_fresh: true,
    };
    assert_eq!((vote(&after(3)), vote(&after(4))), (Err(NoVote::TooSoon), Ok(())));
}
