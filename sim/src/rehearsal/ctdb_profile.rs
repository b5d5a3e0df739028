//! What a rehearsal needs to know of a CTDB cluster.

use standin_leases::timing::Timing;

use crate::rehearsal::advice::Suggestion;
use crate::rehearsal::troubles::{AT, POWER, SPLIT, Times};
use crate::rehearsal::{Profile, Rehearsable};
use standin_sim_ctdb::CtdbKit;

impl Rehearsable for CtdbKit {
    fn profile(&self) -> Profile {
        let (cluster, tunables) = (&self.cluster, self.cluster.tunables());
        let mut suggestions = Vec::new();
        match cluster.config.quorum {
            None => {
                let adds_host = cluster.members == 2;
                let what = if adds_host {
                    "a third node, for majority leases"
                } else {
                    "majority leases (standind on all nodes, without `--no-quorum`)"
                };
                suggestions.push(Suggestion {
                    adds_host,
                    ..Suggestion::new(what, &[POWER, SPLIT], &[("quorum", "1")])
                });
            }
            Some(timing) if timing.lease != Timing::FAST.lease => {
                suggestions.push(Suggestion::fast_timing("quorum"));
            }
            Some(_) => {}
        }
        if !cluster.wish.two {
            suggestions.push(Suggestion::second_link(&[("public-interfaces", "2"), ("partial", "1")]));
        }
        let heartbeat =
            cluster.config.quorum.map_or(tunables.keepalive_interval(), |_| Timing::NORMAL.heartbeat);
        let notices = cluster.silence_max().max(tunables.monitor_interval());
        let (settles, heartbeat) = (notices.0 / 1_000 + 30_000, heartbeat.0 / 1_000);
        Profile {
            header: "",
            hosts: cluster.addresses.clone(),
            addresses: cluster.public().iter().map(|public| public.entry.address).collect(),
            witnesses: cluster.wish.without.clone(),
            times: Times { at: AT * 1_000, settles, heartbeat, home: 0, monitor_every: None },
            restart: "restart-cleanly",
            services: Vec::new(),
            one_cable: false,
            claims: None,
            settings: ("addresses", "publicless"),
            has_second_path: false,
            beacons: None,
            gateway: None,
            needs: Vec::new(),
            suggestions,
        }
    }
}
