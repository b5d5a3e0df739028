//! The requests of `standin drill`. Only the address that is moved may leave its host, and failbacks resume afterwards.

use standin_base::rng::Rng;

use super::script::{Script, sample};

pub(super) const NAME: &str = "drill";
const STREAM: u64 = 1_582;

/// Perhaps begins a run with a [`drill`]; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&NAME) && (wanted.len() == 1 || it.steps.is_empty() && rng.chance(100_000)) {
        it.begin(NAME, rng);
        drill(it);
        it.end();
    }
}

pub(super) fn drill(it: &mut Script<'_>) {
    it.wait(9_000, 12_000);
    let (on, servers) = (it.node(), it.servers());
    servers.iter().for_each(|host| it.say(&format!("pin all {host} on {on}")));
    let moved = sample(&mut it.rng, &it.layout.vips(), 1);
    for address in &moved {
        for host in sample(&mut it.rng, &servers, 3) {
            it.wait(1_000, 3_000);
            it.say(&format!("move {address} {host} on {on}"));
        }
    }
    // The operator may unpin while the last move is under way.
    if it.chance(80) {
        it.wait(2_000, 4_000);
    } else {
        it.wait(1, 50);
    }
    let which = moved.first().filter(|_| it.chance(50)).map_or_else(|| "all".to_owned(), ToString::to_string);
    servers.iter().for_each(|host| it.say(&format!("unpin {which} {host} on {on}")));
    it.rest();
    it.wait(5_000, 8_000);
}
