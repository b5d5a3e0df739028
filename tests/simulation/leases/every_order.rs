//! Three nodes and one fault at every stage of a heartbeat; then each message that follows is lost, late or very
//! late, one at a time and two at a time.

use std::collections::BTreeMap;
use std::sync::Mutex;

use standin_leases::timing::Timing;
use standin_leases::{Plant, Plants};

use super::parallel;
use super::world::{Delivery, Event, Fault, MS, World};

/// All is served by then, and nothing is under way.
const CALM: u64 = 2_000 * MS;
/// So long after the fault messages go astray, and so much later all has settled.
const WINDOW: u64 = 900 * MS;
const SETTLED: u64 = 1_100 * MS;

/// What happens to a message instead of arriving after a millisecond.
const ASTRAY: [Delivery; 3] = [Delivery::Lost, Delivery::After(30 * MS), Delivery::After(330 * MS)];

/// Each fault that one node, one way or the leader can have.
fn faults(leader: usize) -> Vec<Fault> {
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let span = 500 * MS;
    let mut all = Vec::new();
    for node in [leader, one] {
        // These two come first, for at the leader they find the planted bugs.
        all.extend([Fault::Pause(node, 600 * MS), Fault::Alone(node, 800 * MS)]);
        all.extend([Fault::Pause(node, 150 * MS), Fault::PowerOff(node)]);
        all.extend([5, 300].map(|gone| Fault::Restart(node, gone * MS)));
    }
    all.extend([Fault::Resign, Fault::Move(0, one), Fault::Move(1, other)]);
    for (from, to) in [(leader, one), (one, leader), (one, other)] {
        all.push(Fault::Cut { from, to, both: false, span });
    }
    all.push(Fault::Cut { from: leader, to: one, both: true, span });
    all
}

/// Plays it from there; the messages sent in the window after the fault, or what was hosted twice.
fn play(
    calm: &World,
    fault: Fault,
    at: u64,
    script: BTreeMap<u64, Delivery>,
) -> Result<std::ops::Range<u64>, String> {
    let mut world = calm.clone();
    let first = world.sent + 1;
    world.script = Some(script);
    world.at(CALM + at, Event::Fault(fault));
    world.run(CALM + at + WINDOW);
    let last = world.sent;
    world.run(CALM + at + WINDOW + SETTLED);
    world.twice.map_or(Ok(first..last + 1), Err)
}

fn calm(plants: Plants) -> World {
    let mut world = World::new(1, 3, Timing::NORMAL, plants);
    world.script = Some(BTreeMap::new());
    world.run(CALM);
    assert_eq!(world.served(), 3, "all is served before the fault");
    world
}

/// The first order of messages that gives an address two hosts.
fn search(plants: Plants) -> Option<String> {
    let calm = calm(plants);
    let leader = calm.leader().expect("one leads");
    // Stages of the heartbeat of 100 ms.
    let stages: Vec<(Fault, u64)> =
        faults(leader).into_iter().flat_map(|fault| [0, 55].map(|at| (fault, at * MS))).collect();
    let found = Mutex::new(None);
    parallel::for_each(&stages, |&(fault, at)| {
        let tried = |script: &[(u64, Delivery)]| {
            let played = play(&calm, fault, at, script.iter().copied().collect());
            played.map_err(|twice| format!("{fault:?} after {at} us, {script:?}: {twice}"))
        };
        let all = || -> Result<(), String> {
            let mut before: Option<(u64, Delivery)> = None;
            for message in tried(&[])? {
                for astray in ASTRAY {
                    if found.lock().expect("no search panics").is_some() {
                        return Ok(());
                    }
                    // Alone, and with the one that went astray before it.
                    tried(&[(message, astray)])?;
                    let both: Vec<_> = before.into_iter().chain([(message, astray)]).collect();
                    tried(&both)?;
                }
                before = Some((message, ASTRAY[message as usize % 3]));
            }
            Ok(())
        };
        if let Err(twice) = all() {
            found.lock().expect("no search panics").get_or_insert(twice);
        }
    });
    found.into_inner().expect("no search panics")
}

#[test]
fn no_order_of_messages_gives_an_address_two_hosts() {
    assert_eq!(search(Plants::default()), None);
}

/// The other bugs need more nodes or more faults: the search at random finds them.
#[test]
fn planted_bugs_are_found_by_order_alone() {
    for plant in [Plant::CountsFromAnswer, Plant::NoMargin] {
        assert!(search(Plants::with(plant)).is_some(), "{} is not found", plant.name());
    }
}
