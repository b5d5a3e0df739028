//! `advert_int` → `timing`.

use standin_core::time::Duration;

use super::draft::{duration, quoted};
use super::keepalived::host::Host;
use super::notes::{Kind, Notes};

/// The value of `timing`. A wait above keepalived's default was chosen to ride out pauses, and one below it for speed.
pub(super) fn timing(hosts: &[Host], notes: &mut Notes) -> Option<String> {
    let instances = || hosts.iter().flat_map(|host| &host.instances);
    let longest = instances().map(|one| one.master_down).max()?;
    let limited = duration(longest.clamp(Duration::from_millis(30), Duration::from_secs(5)));
    // "fast" waits for 254 ms, and "normal" for 433 ms.
    let timing = match longest.as_micros() / 1_000 {
        254..433 => Some(quoted("fast")),
        433..=3_000 => None,
        _ => Some(limited.clone()),
    };
    let ours = match &timing {
        None => {
            format!("Standin waits half a second: if your hosts pause for longer, set `timing = {limited}`")
        }
        Some(timing) if longest > Duration::from_secs(5) => {
            format!(
                "`timing = {timing}` is the longest that Standin has, so a pause of over 4 s causes a failover"
            )
        }
        Some(timing) => {
            format!("`timing = {timing}` applies to all addresses; `standin check` shows what it tolerates")
        }
    };
    for (place, wait) in instances().filter_map(|one| Some((one.advert_place?, one.master_down))) {
        // The closing note covers keepalived's default.
        if timing.is_none() && wait == Duration::from_secs(3) {
            continue;
        }
        let seconds = wait.as_micros() as f64 / 1e6;
        let what =
            format!("with this `advert_int`, keepalived waits about {seconds} s for a silent host. {ours}");
        notes.add(Kind::Different, place, what);
    }
    timing
}
