//! Three keepalived in a bed, which failover is measured beside.
//!
//! Needs root and the package `keepalived`.

use std::time::{Duration, Instant};

use standin_testbed::{Client, Options, Program, Testbed, has_keepalived, test_has, usable};

const SOON: Duration = Duration::from_secs(30);

#[test]
fn keepalived_serves_all_addresses_whichever_node_stops_or_hangs() {
    if !test_has(usable().and_then(|()| has_keepalived())) {
        return;
    }
    let options = Options::new(3, &Program::Keepalived { advert_ms: 100 });
    let bed = Testbed::up(&format!("vrrp-{}", std::process::id()), &options).unwrap();
    let client = Client::start(&bed).unwrap();
    bed.start_all().unwrap();
    bed.wait_healthy(3, SOON).unwrap();
    let served_by_others = |node| {
        let elsewhere =
            |all: &[(_, Option<usize>)]| all.iter().all(|(_, who)| who.is_some_and(|who| who != node));
        client.wait(Instant::now(), SOON, elsewhere).unwrap();
    };
    bed.stop(1).unwrap();
    served_by_others(1);
    bed.start(1).unwrap();
    bed.wait_healthy(3, SOON).unwrap();
    bed.pause(2, true).unwrap();
    served_by_others(2);
    bed.pause(2, false).unwrap();
    bed.wait_healthy(3, SOON).unwrap();
}
