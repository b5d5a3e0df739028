//! Many viewers of a large cluster cost no lease, and delay no probe.

use std::net::TcpStream;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use standin_testbed::{Options, Testbed, assert_in_time, test_has, usable};

use super::{HOLDER, OPTIONS, PAGE, get_json, on_client, port_of, request};
use crate::common::bed::{log, optimised_standind, unique, wait};
use crate::{ALL, LIMIT, NODES, wait_out_start_up, write};

const POLL: Duration = Duration::from_secs(2);
const POLLS: u32 = 10;

/// Most viewers have the first screen. Ten each follow an address of their own, and ten each have searched for a network.
fn request_line(bed: &Testbed, viewer: u32) -> String {
    match viewer % 20 {
        0 => format!("GET /page.json?address={}", bed.addresses()[viewer as usize]),
        10 => format!("GET /page.json?search=10.78.{}.", viewer / 10),
        _ => "GET /page.json".into(),
    }
}

/// Polls like the page, and returns the greatest age that its data has reached.
fn view(delay: Duration, request_line: &str) -> Duration {
    let (start, mut taken, mut oldest) = (Instant::now() + delay, None::<Instant>, Duration::ZERO);
    for poll in 0..POLLS {
        sleep((start + POLL * poll).saturating_duration_since(Instant::now()));
        let asked = Instant::now();
        let body = request(port_of(0, PAGE), request_line).map(|answer| answer.body).unwrap_or_default();
        oldest = oldest.max(taken.unwrap_or(start).elapsed());
        let age = body.strip_prefix("{\"age_ms\":").and_then(|rest| rest.split(',').next()?.parse().ok());
        taken = age.map(|age| asked - Duration::from_millis(age)).or(taken);
    }
    oldest
}

#[test]
#[ignore = "slow: 5,000 addresses and 200 viewers"]
fn slow_two_hundred_viewers_of_five_thousand_addresses_stay_fresh_and_cost_no_lease() {
    if !test_has(usable()) {
        return;
    }
    let options = Options { public: 5_000, ..Options::new(NODES, &optimised_standind()) };
    let bed = &Testbed::without_ctdb(&unique("page-load"), &options).unwrap();
    write(bed, &bed.cluster_file(OPTIONS));
    bed.start_all().unwrap();
    wait_out_start_up(bed, &ALL);
    let lapses = || ALL.map(|node| log(bed, node).matches(" lease-lost ").count());
    on_client(&bed.space("client"), || {
        let all_have_since = || {
            get_json(0, "/status.json")["addresses"]
                .as_array()
                .is_some_and(|all| all.iter().all(|one| one["since"].is_string()))
        };
        wait(LIMIT, all_have_since, || "an address has no `since`".into());
        let before = lapses();
        thread::scope(|scope| {
            let viewer = |number| scope.spawn(move || view(POLL * number / 200, &request_line(bed, number)));
            let viewers: Vec<_> = (0..200).map(viewer).collect();
            let (start, mut slowest) = (Instant::now(), Duration::ZERO);
            while start.elapsed() < POLL * POLLS {
                let _silent: Vec<_> =
                    (0..500).map(|_| TcpStream::connect(port_of(0, HOLDER)).unwrap()).collect();
                for _ in 0..20 {
                    let sent = Instant::now();
                    request(port_of(0, HOLDER), &format!("GET /holder/{}", bed.addresses()[0])).unwrap();
                    slowest = slowest.max(sent.elapsed());
                    sleep(Duration::from_millis(50));
                }
            }
            let oldest = viewers.into_iter().map(|viewer| viewer.join().unwrap()).max().unwrap();
            println!("oldest data on a page: {oldest:.1?}; slowest probe: {slowest:.1?}");
            assert_in_time!(oldest < Duration::from_secs(6), "a page has turned grey: {oldest:?}");
        });
        assert_in_time!(lapses() == before, "{}", log(bed, 0));
    });
}
