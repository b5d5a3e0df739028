//! Three stock daemons in a bed: the bed works, and this is what we are measured against.
//!
//! Needs root and the package `ctdb`.

use std::time::{Duration, Instant};

use standin_testbed::{
    Client, Observer, Options, Program, Testbed, assert_in_time, comes_true, has_ctdb, test_has, usable,
};

const LIMIT: Duration = Duration::from_secs(90);

#[test]
fn a_stopped_ctdbd_hands_its_addresses_over() {
    if !test_has(usable().and_then(|()| has_ctdb())) {
        return;
    }
    let began = Instant::now();
    let options = Options::new(3, &Program::Ctdbd);
    let bed = Testbed::up(&format!("ctdbd-{}", std::process::id()), &options).unwrap();
    let (client, observer) = (Client::start(&bed).unwrap(), Observer::allowing_split_brain(&bed).unwrap());
    eprintln!("bed made in {:.2} s", began.elapsed().as_secs_f64());

    let started = Instant::now();
    bed.start_all().unwrap();
    let served = client.wait(started, LIMIT, |all| all.iter().all(|(_, who)| who.is_some())).unwrap();
    bed.wait_healthy(3, LIMIT).unwrap();
    eprintln!(
        "all answer after {:.2} s, healthy after {:.2} s",
        served.as_secs_f64(),
        started.elapsed().as_secs_f64()
    );

    // The last node to become healthy gets its share in the leader's next round.
    let share = |all: &[(_, Option<usize>)], node| all.iter().filter(|(_, who)| *who == Some(node)).count();
    let spread = |all: &[_]| (0..3).all(|node| share(all, node) == 2);
    client.wait(started, LIMIT, spread).unwrap();
    let held = || bed.addresses_on(2).unwrap();
    assert_in_time!(comes_true(LIMIT, || held() == client.of(2)));
    let touched = held();
    assert!(comes_true(LIMIT, || observer.twice().is_empty()));

    let stopped = Instant::now();
    bed.stop(2).unwrap();
    client.wait(stopped, LIMIT, |all| all.iter().all(|(_, who)| who.is_some_and(|node| node != 2))).unwrap();
    let (address, gap) = client.worst_gap(&touched, stopped, Instant::now()).unwrap();
    eprintln!("clean stop: {address} was silent for {:.3} s", gap.length().as_secs_f64());
    assert!(comes_true(LIMIT, || observer.twice().is_empty()));
    // Eight seconds if the leader was stopped, and the machine may be busy.
    assert_in_time!(gap.length() < Duration::from_secs(20), "{gap:?}");
}
