//! Finds the cause of a triple's lasting outage in the state of its hosts, whichever faults have led there.
//!
//! A limit must be something that no host can observe: there is another cluster in which every host sees the same, and in which
//! this behaviour is right. The limits of `exceptions.txt` need not meet that test, so they excuse no triple.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{ClaimAction, ClaimResult, Cluster};
use standin_sim_engine::bursts::Exception;
use standin_sim_engine::world::World;
use standin_sim_engine::world::firewall::IpProtocol;
use standin_sim_engine::world::ids::{HostId, Net};

use crate::beacons::Dropped;
use crate::bursts::burst::Burst;
use crate::bursts::exceptions;
use crate::oracle::{Finding, has_unimpaired_candidate};
use crate::provider::ProviderFault;
use crate::settings::Layout;
use crate::{host, provider, reach};

/// A call that is this old can have caused the downtime at the end of a run.
const RECENT: Duration = Duration::from_secs(60);

struct Cause {
    exception: Exception,
    applies: fn(&Outage<'_>) -> bool,
}

/// `docs/simulator/bursts.md` has the whole argument for each limit.
const CAUSES: [Cause; 10] = [
    Cause {
        exception: Exception {
            is_defect: false,
            name: "dead-port-without-evidence",
            sentence: "The holder's port is dead, but no other host gets an answer on that link either, so each might be the \
                       one that is cut off.",
        },
        applies: |outage| outage.is_dead_port_without_evidence(),
    },
    Cause {
        exception: Exception {
            is_defect: false,
            name: "partner-seems-dead",
            sentence: "Nothing passes between the hosts of a pair, so one that serves badly cannot tell that it is not the last.",
        },
        applies: |outage| outage.is_divided_pair() && !outage.is_claimed(),
    },
    Cause {
        exception: Exception {
            is_defect: false,
            name: "claim-is-lost-unseen",
            sentence: "The provider has dropped a claim that it had accepted, and has answered no call of the holder since.",
        },
        applies: |outage| outage.is_claim_lost_unseen(),
    },
    Cause {
        exception: Exception {
            is_defect: false,
            name: "serve-last-hides-a-dead-service",
            sentence: "A holder whose `serve-last` check is down cannot tell that it serves nobody, and the others are impaired.",
        },
        applies: |outage| outage.is_dead_service_behind_serve_last(),
    },
    Cause {
        exception: Exception {
            is_defect: true,
            name: "lost-route-is-ignored",
            sentence: "A holder that has lost its default route keeps the address unless another host hears the gateway.",
        },
        applies: |outage| outage.is_lost_route_without_a_voucher(),
    },
    Cause {
        exception: Exception {
            is_defect: true,
            name: "quorum-needs-udp",
            sentence: "While UDP is blocked and packets are lost, leases end before TCP has repeated a heartbeat.",
        },
        applies: |outage| outage.is_quorum_lost_to_retransmissions(),
    },
    Cause {
        exception: Exception {
            is_defect: true,
            name: "divided-pair-fights-over-a-claim",
            sentence: "Both hosts of a divided pair take a claim from each other for ever, even one that clients cannot reach.",
        },
        applies: |outage| outage.is_fight_over_a_claim(),
    },
    Cause {
        exception: Exception {
            is_defect: true,
            name: "unclaimed-address-stays",
            sentence: "A holder that cannot claim its address keeps it if every other host is impaired.",
        },
        applies: |outage| outage.is_unclaimed_beside_impaired_hosts(),
    },
    Cause {
        exception: Exception {
            is_defect: true,
            name: "failback-repeats-a-slow-claim",
            sentence: "Each failback to a host whose unit is broken costs a slow provider's time for a move.",
        },
        applies: |outage| outage.is_failback_with_a_slow_claim(),
    },
    Cause {
        exception: Exception {
            is_defect: true,
            name: "deaf-holder",
            sentence: "A holder behind a dead port does not receive the heartbeats of the host that could serve.",
        },
        applies: |outage| outage.is_deaf_holder(),
    },
];

/// The limit or known defect that has caused the lasting outage of a shrunk triple.
pub(in crate::bursts) fn explain(burst: &Burst, finding: &Finding) -> Option<Exception> {
    let player = burst.replay();
    let outage = Outage {
        layout: player.layout(),
        world: player.world(),
        address: finding.address?,
        last_server: finding.holder,
    };
    if let Some(cause) = CAUSES.iter().find(|cause| (cause.applies)(&outage)) {
        return Some(cause.exception);
    }

    let mut defects = exceptions::all().iter().filter(|entry| entry.exception.is_defect);
    let defect = defects.find(|entry| entry.cases.iter().any(|case| case.matches(burst, finding)))?;
    Some(defect.exception)
}

/// A cluster at the end of a lasting outage.
struct Outage<'a> {
    layout: &'a Layout,
    world: &'a World<Cluster>,
    address: IpAddr,
    last_server: Option<HostId>,
}

impl Outage<'_> {
    fn holders(&self) -> Vec<HostId> {
        let running = self.world.members().filter(|host| self.world.host(*host).brisk());
        running.filter(|host| self.world.host(*host).kernel.holds(self.address)).collect()
    }

    fn is_claimed(&self) -> bool {
        provider::has_claim(&self.layout.files[0], self.address)
    }

    fn is_on_the_link(&self, host: HostId) -> bool {
        self.world.host(host).brisk() && reach::reaches_client(self.world, host)
    }

    fn exchanges_beacons(&self, host: HostId) -> bool {
        self.is_on_the_link(host) && host::faults(self.world, host).dropped_beacons != Dropped::All
    }

    fn hears_the_gateway(&self, host: HostId) -> bool {
        self.is_on_the_link(host)
            && reach::reaches_gateway(self.layout, self.world, host)
            && reach::has_own_address(self.world, host, &self.layout.interfaces[0])
    }

    fn is_dead_port_without_evidence(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        // A host sees a lost uplink, and its heartbeats would show a dead port that they share.
        let is_hidden = !reach::reaches_client(self.world, holder)
            && !host::faults(self.world, holder).lacks_uplink
            && crate::beacons::mac_of(self.world, holder, &self.layout.interfaces[0]).is_some()
            && !self.layout.one_cable;
        is_hidden
            && !self.world.members().any(|host| self.hears_the_gateway(host))
            && self.world.members().filter(|host| self.exchanges_beacons(*host)).count() < 2
    }

    fn is_divided_pair(&self) -> bool {
        let [one, other] = self.holders()[..] else { return false };
        let has_node_address = |host| self.world.host(host).kernel.usable(self.layout.address(host));
        let network = self.world.network();
        let has_heartbeats = has_node_address(one)
            && has_node_address(other)
            && (network.open(Net::Private, one, other) || network.open(Net::Private, other, one));
        let has_beacons = self.exchanges_beacons(one) && self.exchanges_beacons(other);
        self.world.members().count() == 2 && !has_heartbeats && !has_beacons
    }

    fn is_claim_lost_unseen(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        let provider = host::provider(self.world);
        let calls = Vec::from_iter(provider.calls.iter().filter(|call| call.host == holder));
        let Some(last_answered) = calls.iter().rposition(|call| call.result != ClaimResult::Unknown) else {
            return false;
        };
        let answer = calls[last_answered];
        let is_confirmed = answer.action != ClaimAction::Release && answer.result == ClaimResult::Yes;
        let has_asked_since = last_answered + 1 < calls.len();
        // If it were routed to another host, that one could find out.
        is_confirmed && has_asked_since && provider.routes_to(self.address).is_none()
    }

    fn is_dead_service_behind_serve_last(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        let stopped = &host::faults(self.world, holder).stopped;
        let mut checks = self.layout.files[0].checks.iter();
        checks.any(|check| check.serve_last && stopped.contains(&check.name))
            && !has_unimpaired_candidate(self.layout, self.world)
    }

    fn is_lost_route_without_a_voucher(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        self.world.client_served_by(self.address) == Some(holder)
            && host::faults(self.world, holder).lacks_default_route
            && self.world.members().all(|host| host == holder || !self.hears_the_gateway(host))
    }

    fn is_quorum_lost_to_retransmissions(&self) -> bool {
        let blocks_udp =
            |host| self.world.firewall(host).is_some_and(|rule| rule.only == Some(IpProtocol::Udp));
        let loses_packets = |host| self.world.network().weather(Net::Private, host, host).loss_ppm > 0;
        let Some(holder) = self.last_server else { return false };
        let is_peer = |host: &HostId| {
            *host != holder
                && self.world.host(*host).brisk()
                && self.world.host(*host).kernel.usable(self.layout.address(*host))
                && self.world.network().open(Net::Private, holder, *host)
                && self.world.network().open(Net::Private, *host, holder)
        };
        let is_lossy_stream = |peer: &HostId| {
            (blocks_udp(holder) || blocks_udp(*peer)) && (loses_packets(holder) || loses_packets(*peer))
        };

        let peers = Vec::from_iter(self.world.members().filter(is_peer));
        self.world.members().count() > 2 && !peers.is_empty() && peers.iter().all(is_lossy_stream)
    }

    fn is_unclaimed_beside_impaired_hosts(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        let seems_sound = |host: HostId| {
            let faults = host::faults(self.world, host);
            !self.layout.files[0].only_votes(self.layout.address(host))
                && faults.provider.is_none()
                && faults.checks.is_empty()
                && faults.stopped.is_empty()
                && !faults.lacks_default_route
                && self.hears_the_gateway(host)
        };

        let fault = host::faults(self.world, holder).provider;
        matches!(fault, Some(ProviderFault::Refuses | ProviderFault::Throttles))
            && host::provider(self.world).routes_to(self.address) != Some(holder)
            && !self.world.members().any(seems_sound)
    }

    fn is_failback_with_a_slow_claim(&self) -> bool {
        let is_slow = |host: HostId| {
            let fault = host::faults(self.world, host).provider;
            matches!(fault, Some(ProviderFault::Slow(_) | ProviderFault::Late(_) | ProviderFault::Busy(_)))
        };
        let has_broken_host_claimed = host::provider(self.world).calls.iter().any(|call| {
            call.action == ClaimAction::Take
                && self.world.now().since(call.started) < RECENT
                && !host::faults(self.world, call.host).units.is_empty()
        });
        has_broken_host_claimed && self.world.members().any(is_slow)
    }

    fn is_deaf_holder(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        let network = self.world.network();
        let is_unheard = |host: HostId| {
            network.open(Net::Private, holder, host) && !network.open(Net::Private, host, holder)
        };
        !reach::reaches_client(self.world, holder) && self.world.members().any(is_unheard)
    }

    fn is_fight_over_a_claim(&self) -> bool {
        self.is_claimed() && self.world.members().count() == 2 && self.holders().len() == 2
    }
}
