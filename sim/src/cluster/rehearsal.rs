//! What a rehearsal needs to know of a cluster: all of it comes from the typed configuration.

use standin_core::cluster::{CheckConfig, Config, Fence, TimingProfile};
use standin_core::time::Duration;

use super::ClusterKit;
use super::options::check_in_words;
use crate::compat::leases_only;
use crate::rehearsal::advice::{FASTER_CHECKS, SOON, Suggestion};
use crate::rehearsal::troubles::{AT, LOOSE_CABLE, SERVICE, SPLIT, Service, Times};
use crate::rehearsal::{Profile, Rehearsable};

/// The default of `return-home-after`.
const FAILBACK_DELAY: Duration = Duration::from_secs(40);

impl Rehearsable for ClusterKit {
    fn profile(&self) -> Profile {
        let (layout, config) = (&self.layout, &*self.layout.files[0]);
        let (monitors, checks): (Vec<_>, Vec<_>) =
            config.checks.iter().partition(|check| leases_only::is_monitor(&config.checks, &check.name));
        let slowest = checks.into_iter().max_by_key(|check| time_to_notice(check));
        let mut suggestions = Vec::new();
        if config.timing != TimingProfile::Fast {
            suggestions.push(Suggestion::fast_timing("timing"));
        }
        if layout.interfaces.len() == 1 {
            suggestions.push(Suggestion::second_link(&[("interfaces", "2")]));
        }
        let has_second_path = !config.additional_addresses.is_empty();
        if config.nodes.len() == 2 && !has_second_path {
            let what = "a second heartbeat path, over the clients' network";
            suggestions.push(Suggestion::new(what, &[SPLIT], &[("second-path", "all")]));
        }
        if config.return_home && config.return_home_after < FAILBACK_DELAY {
            let what = "`return-home-after = \"40s\"`";
            suggestions.push(Suggestion::new(what, &[LOOSE_CABLE], &[("return-home-after", "40s")]));
        }
        if slowest.is_some_and(|check| time_to_notice(check) > SOON) {
            suggestions.push(Suggestion::new(
                FASTER_CHECKS,
                &[SERVICE],
                &[("checks", &faster_checks(config))],
            ));
        }
        let settles = if config.fence == Some(Fence::Kernel) { 15_000 } else { 6_000 };
        let home = if config.return_home { millis(config.return_home_after).min(AT * 1_000) } else { 0 };
        let heartbeat = millis(config.lease_timing(layout.hosts[0], Fence::Guard).heartbeat);
        let monitor_every = Some(monitors.first().map_or(1_000, |check| millis(check.every)));
        let is_witness = |host: &u32| config.witnesses.contains(&layout.hosts[*host as usize]);
        Profile {
            header: "protocol cluster\n",
            hosts: layout.hosts.clone(),
            addresses: layout.vips(),
            witnesses: (0..layout.hosts.len() as u32).filter(is_witness).collect(),
            times: Times { at: settles, settles, heartbeat, home, monitor_every },
            restart: "restart-gracefully",
            service: slowest.map(|check| Service {
                check: check.name.clone(),
                every: millis(check.every),
                takes: millis(check.every.times(check.down_after.max(check.up_after).into())),
            }),
            settings: ("node-addresses", "witnesses"),
            has_second_path,
            suggestions,
        }
    }
}

/// The longest time from the end of a service until its check is down. The exit of a process is its first failure.
fn time_to_notice(check: &CheckConfig) -> Duration {
    let at_once = u32::from(check.probe.watches_process());
    check.every.times((check.down_after - at_once).into())
}

/// The option `checks`, with the default `every` and `down-after` for those that are slower.
fn faster_checks(config: &Config) -> String {
    let faster = |check: &CheckConfig| {
        let mut check = check.clone();
        if time_to_notice(&check) > SOON {
            (check.every, check.down_after) = (Duration::from_secs(1), 2);
        }
        check_in_words(&check)
    };
    config.checks.iter().map(faster).collect::<Vec<_>>().join(", ")
}

const fn millis(time: Duration) -> u64 {
    time.0 / 1_000
}
