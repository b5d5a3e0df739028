//! What a rehearsal needs to know of a cluster: all of it comes from the typed configuration.

use std::net::IpAddr;

use standin_cluster::{Config, Fence};
use standin_core::time::Duration;
use standin_leases::timing::Timing;
use standin_sim_cluster::options::{is_for_addresses, members_of_group, needs_units};
use standin_sim_cluster::player::Player;
use standin_sim_cluster::{ClusterKit, provider};

use super::rehearsed_checks;
use crate::rehearsal::advice::Suggestion;
use crate::rehearsal::troubles::{AT, CABLE, Claims, LOOSE_CABLE, SPLIT, Times, millis};
use crate::rehearsal::unserved::Needs;
use crate::rehearsal::{ClientHistory, Profile, Rehearsable};
use crate::scenario::parse::parse;
use crate::world::time::Moment;
use standin_sim_engine::panics::guarded;

/// The default of `return-home-after`.
const FAILBACK_DELAY: Duration = Duration::from_secs(40);

impl Rehearsable for ClusterKit {
    fn play_quickly(scenario: &str, calm: Moment) -> Option<(ClientHistory, Moment)> {
        let scenario = parse::<Self>(scenario).ok()?;
        let shared = scenario.steps.partition_point(|step| step.at < calm);
        let (before, faults) = scenario.steps.split_at(shared);
        let mut result = None;
        let play = || {
            result = Player::after(&scenario.setup, before, calm).ok().map(|mut player| {
                player.play(faults);
                player.run_until(scenario.end);
                (player.world().client_history(), scenario.end)
            });
        };
        guarded(play).ok()?;
        result
    }

    fn profile(&self) -> Profile {
        let (layout, config) = (&self.layout, &*self.layout.files[0]);
        let mut suggestions = Vec::new();
        let timing = config.lease_timing(layout.hosts[0], Fence::Guard);
        if timing.lease > Timing::FAST.lease {
            suggestions.push(Suggestion::fast_timing("timing"));
        }
        if layout.one_cable {
            let what = "a separate cable for heartbeats";
            suggestions.push(Suggestion::new(what, &[CABLE, LOOSE_CABLE], &[("cables", "2")]));
        } else if layout.interfaces.len() == 1 {
            suggestions.push(Suggestion::second_link(&[("interfaces", "2")]));
        }
        let has_second_path = !config.additional_addresses.is_empty();
        if config.nodes.len() == 2 && !has_second_path {
            let what = match layout.one_cable {
                true => "a second heartbeat path, over a cable of its own",
                false => "a second heartbeat path, over the clients' network",
            };
            suggestions.push(Suggestion::new(what, &[SPLIT], &[("second-path", "all"), ("cables", "2")]));
        }
        if config.return_home && config.return_home_after < FAILBACK_DELAY {
            let what = "`return-home-after = \"40s\"`";
            suggestions.push(Suggestion::new(what, &[LOOSE_CABLE], &[("return-home-after", "40s")]));
        }
        suggestions.extend(rehearsed_checks::suggestions(config));
        if !layout.one_cable {
            suggestions.extend(rehearsed_checks::missing_gateway(config));
        }
        let settles = if config.fence == Some(Fence::Kernel) { 15_000 } else { 6_000 };
        // A long timing also lengthens the silence of a node that starts, and each election.
        let settles = settles + 4 * millis(timing.lease).saturating_sub(millis(Timing::NORMAL.lease));
        let claimed: Vec<_> = provider::claimed(config).collect();
        let call = layout.provider_latency.unwrap_or(provider::CALL.1).min(config.claims.timeout);
        let claims = (!claimed.is_empty()).then(|| Claims {
            round: millis(provider::queue_time(config, call).max(call)),
            at_once: claimed.into_iter().take(config.claims.at_once as usize).collect(),
        });
        // `release`, `take` and `verify`, and once more if the first undoes the second.
        let settles = settles + claims.as_ref().map_or(0, |claims| 5 * claims.round);
        let home = if config.return_home { millis(config.return_home_after).min(AT * 1_000) } else { 0 };
        let heartbeat = millis(timing.heartbeat);
        let is_witness = |host: &u32| config.only_votes(layout.hosts[*host as usize]);
        Profile {
            header: "protocol cluster\n",
            hosts: layout.hosts.clone(),
            addresses: layout.vips(),
            witnesses: (0..layout.hosts.len() as u32).filter(is_witness).collect(),
            times: Times { at: settles, settles, heartbeat, home, monitor_every: Some(1_000) },
            restart: "restart-gracefully",
            services: rehearsed_checks::services(config),
            one_cable: layout.one_cable,
            claims,
            settings: ("node-addresses", "witnesses"),
            has_second_path,
            beacons: Some(config.beacons),
            gateway: rehearsed_checks::gateway(config),
            needs: config.addresses.iter().map(|one| needs(config, &layout.hosts, one.address)).collect(),
            suggestions,
        }
    }
}

fn needs(config: &Config, hosts: &[IpAddr], address: IpAddr) -> Needs {
    let group: Vec<_> = members_of_group(config, address).collect();
    let is_permitted = |host| group.iter().all(|one| one.nodes.is_empty() || one.nodes.contains(host));
    let required = config.checks.iter().filter(|check| {
        !check.serve_last
            && (!is_for_addresses(config, &check.name)
                || group.iter().any(|one| one.checks.contains(&check.name)))
    });
    Needs {
        address,
        hosts: (0..).zip(hosts).filter(|(_, host)| is_permitted(host)).map(|(number, _)| number).collect(),
        checks: required.map(|check| (check.name.clone(), needs_units(&check.probe))).collect(),
        has_claim: group.iter().any(|one| one.claim.is_some()),
    }
}
