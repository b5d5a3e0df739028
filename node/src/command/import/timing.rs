//! `advert_int` → `timing`, and `vrrp_garp_interval` → `announcement-rate`.

use standin_core::time::Duration;

use super::draft::{duration, quoted};
use super::keepalived::host::Host;
use super::notes::{Kind, Notes, Place};

/// The highest `announcement-rate`. Anything faster needs no limit.
const RATE_MAX: u64 = 10_000;

/// The value of `timing`. It keeps keepalived's wait, because hosts may pause for as long as that has tolerated.
pub(super) fn timing(hosts: &[Host], notes: &mut Notes) -> Option<String> {
    let instances = || hosts.iter().flat_map(|host| &host.instances);
    let longest = instances().map(|one| one.protocol.master_down).max()?;
    // "fast" waits for 254 ms.
    let timing = match longest.as_micros() / 1_000 {
        254..433 => quoted("fast"),
        _ => duration(longest.clamp(Duration::from_millis(30), Duration::from_secs(5))),
    };
    let ours = if longest > Duration::from_secs(5) {
        format!(
            "`timing = {timing}` is the longest that Standin has, so a pause of over 4 s causes a failover"
        )
    } else {
        format!("`timing = {timing}` applies to all addresses; `standin check` shows what it tolerates")
    };
    let is_default = |wait: Duration| wait == Duration::from_secs(3) && wait == longest;
    for (place, wait) in
        instances().filter_map(|one| Some((one.protocol.advert_place?, one.protocol.master_down)))
    {
        if !is_default(wait) {
            let seconds = wait.as_micros() as f64 / 1e6;
            let what = format!(
                "with this `advert_int`, keepalived waits about {seconds} s for a silent host. {ours}"
            );
            let is_kept = wait == longest && wait <= Duration::from_secs(5);
            notes.add(if is_kept { Kind::Needless } else { Kind::Minor }, place, what);
        }
    }
    if longest > Duration::from_millis(500) && longest <= Duration::from_secs(5) {
        let what = format!(
            "`timing = {timing}` keeps keepalived's wait for a silent host. Remove that line to fail over in half a \
             second, unless your hosts pause for over 0.25 s, as virtual machines do for a snapshot"
        );
        notes.comment("timing", Place::END, what);
    }
    Some(timing)
}

/// The value of `announcement-rate`, from the longest interval that any host has.
pub(super) fn announcement_rate(hosts: &[Host], notes: &mut Notes) -> Option<u64> {
    let intervals = || hosts.iter().flat_map(|host| &host.announcement_intervals);
    let longest = intervals().map(|(_, interval)| interval.as_micros()).max()?;
    let rate = 1_000_000_u64.checked_div(longest)?.max(1);
    if rate > RATE_MAX {
        return None;
    }
    for (place, _) in intervals().filter(|(_, interval)| *interval > Duration::ZERO) {
        let what = format!(
            "`announcement-rate = {rate}` limits the packets of all interfaces and both families together"
        );
        notes.comment("announcement-rate", *place, what);
    }
    Some(rate)
}
