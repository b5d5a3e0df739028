//! Finds the cause of a triple's lasting outage in the state of its hosts, whichever faults have led there.
//!
//! Only what no host can observe is an excuse: there is another cluster in which every host sees the same, and in which this
//! behaviour is right. The entries of `exceptions.txt` need not meet that test, so they excuse no triple.

use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{ClaimAction, ClaimResult, Cluster};
use standin_sim_engine::bursts::Exception;
use standin_sim_engine::world::World;
use standin_sim_engine::world::firewall::IpProtocol;
use standin_sim_engine::world::ids::{HostId, Net};

use crate::beacons::Dropped;
use crate::bursts::burst::Burst;
use crate::host::systemd::UnitEvent;
use crate::oracle::{Finding, candidates};
use crate::provider::ProviderFault;
use crate::settings::Layout;
use crate::{host, provider, reach};

/// A call that is this old can have caused the downtime at the end of a run.
const RECENT: Duration = Duration::from_secs(60);

struct Cause {
    exception: Exception,
    applies: fn(&Outage<'_>) -> bool,
}

/// `docs/development/bursts.md` has the whole argument for each. Those that `exceptions.txt` lists as defects stay defects here.
const CAUSES: [Cause; 10] = [
    Cause {
        exception: Exception {
            is_defect: false,
            name: "dead-port-without-evidence",
            sentence: "The holder's port is dead, but no other host gets an answer on that link either, so each might be the one \
                       that is cut off.",
        },
        applies: |outage| outage.is_dead_port_without_evidence(),
    },
    Cause {
        exception: Exception {
            is_defect: false,
            name: "partner-seems-dead",
            sentence: "Nothing passes between the hosts of a pair, so one that serves badly cannot tell that it is not the last.",
        },
        applies: |outage| outage.is_bad_host_of_a_divided_pair(),
    },
    Cause {
        exception: Exception {
            is_defect: false,
            name: "claim-is-lost-unseen",
            sentence: "The provider has dropped a claim that it had confirmed, and has answered no call of the holder since.",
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
            is_defect: false,
            name: "no-better-host",
            sentence: "The holder has lost its default route, but the gateway answers no other host, so those might serve \
                       nobody.",
        },
        applies: |outage| outage.is_lost_route_without_a_voucher(),
    },
    Cause {
        exception: Exception {
            is_defect: false,
            name: "loss-without-udp",
            sentence: "While UDP is blocked and packets are lost, leases end before TCP has repeated a heartbeat.",
        },
        applies: |outage| outage.is_quorum_lost_to_retransmissions(),
    },
    Cause {
        exception: Exception {
            is_defect: false,
            name: "unanswered-take-may-have-worked",
            sentence: "No host gets an answer from the provider, so the holder's `take` is as likely to have worked as \
                       another's.",
        },
        applies: |outage| outage.is_unclaimed_without_answers(),
    },
    Cause {
        exception: Exception {
            is_defect: false,
            name: "unit-dies-after-the-claim",
            sentence: "A unit starts, and dies once its host has claimed the address. Moving the claim back takes a slow \
                       provider's time.",
        },
        applies: |outage| outage.is_slow_claim_by_a_dying_unit(),
    },
    Cause {
        exception: Exception {
            is_defect: true,
            name: "deaf-holder",
            sentence: "A pair's holder behind a dead port does not receive the heartbeats of the host that could serve.",
        },
        applies: |outage| outage.is_deaf_holder(),
    },
    Cause {
        exception: Exception {
            is_defect: true,
            name: "failed-weighted-check-keeps-the-address",
            sentence: "A holder whose weighted check is down keeps the address if the standby is impaired.",
        },
        applies: |outage| outage.is_dead_service_behind_a_weight(),
    },
];

/// The cause of a shrunk triple's lasting outage, if no host can observe it.
pub(in crate::bursts) fn explain(burst: &Burst, finding: &Finding) -> Option<Exception> {
    let player = burst.replay();
    let outage = Outage {
        layout: player.layout(),
        world: player.world(),
        address: finding.address?,
        candidates: candidates(player.layout(), player.world()),
    };
    if outage.candidates.is_empty() {
        return None;
    }
    CAUSES.iter().find(|cause| (cause.applies)(&outage)).map(|cause| cause.exception)
}

/// A cluster at the end of a lasting outage.
struct Outage<'a> {
    layout: &'a Layout,
    world: &'a World<Cluster>,
    address: IpAddr,
    /// The hosts that could serve the client on the link.
    candidates: Vec<HostId>,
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

    fn has_address_and_route(&self, host: HostId) -> bool {
        reach::has_own_address(self.world, host, &self.layout.interfaces[0])
            && !host::faults(self.world, host).lacks_default_route
    }

    fn hears_the_gateway(&self, host: HostId) -> bool {
        self.is_on_the_link(host)
            && reach::reaches_gateway(self.layout, self.world, host)
            && self.has_address_and_route(host)
    }

    fn could_serve_all_clients(&self, host: HostId) -> bool {
        self.candidates.contains(&host) && self.has_address_and_route(host)
    }

    fn has_unimpaired_candidate(&self) -> bool {
        self.candidates.iter().any(|host| self.has_address_and_route(*host))
    }

    fn is_pair(&self) -> bool {
        self.world.members().count() == 2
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

    fn is_bad_host_of_a_divided_pair(&self) -> bool {
        let [one, other] = self.holders()[..] else { return false };
        let has_node_address = |host| self.world.host(host).kernel.usable(self.layout.address(host));
        let network = self.world.network();
        let has_heartbeats = has_node_address(one)
            && has_node_address(other)
            && (network.open(Net::Private, one, other) || network.open(Net::Private, other, one));
        let has_beacons = self.exchanges_beacons(one) && self.exchanges_beacons(other);
        // A claim can only be fought over, and that must cost no client an answer if both hosts are sound.
        let are_both_sound = self.could_serve_all_clients(one) && self.could_serve_all_clients(other);
        self.is_pair() && !has_heartbeats && !has_beacons && !(self.is_claimed() && are_both_sound)
    }

    fn is_claim_lost_unseen(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        let provider = host::provider(self.world);
        let calls = Vec::from_iter(provider.calls.iter().filter(|call| call.host == holder));
        let Some(last_answered) = calls.iter().rposition(|call| call.result != ClaimResult::Unknown) else {
            return false;
        };
        let answer = calls[last_answered];
        let is_confirmed = answer.action == ClaimAction::Verify && answer.result == ClaimResult::Yes;
        let has_asked_since = last_answered + 1 < calls.len();
        // If it were routed to another host, that one could find out.
        is_confirmed && has_asked_since && provider.routes_to(self.address).is_none()
    }

    fn is_dead_service_behind_serve_last(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        let stopped = &host::faults(self.world, holder).stopped;
        let mut checks = self.layout.files[0].checks.iter();
        checks.any(|check| check.serve_last && stopped.contains(&check.name))
            && !self.has_unimpaired_candidate()
    }

    fn is_dead_service_behind_a_weight(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        let faults = host::faults(self.world, holder);
        let mut weighted = self.layout.files[0].addresses.iter().flat_map(|address| address.weights.keys());
        weighted.any(|check| faults.stopped.contains(check) || faults.checks.contains_key(check))
            && !self.has_unimpaired_candidate()
    }

    fn is_lost_route_without_a_voucher(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        self.world.client_served_by(self.address) == Some(holder)
            && host::faults(self.world, holder).lacks_default_route
            && !self.candidates.iter().any(|host| self.hears_the_gateway(*host))
    }

    fn is_quorum_lost_to_retransmissions(&self) -> bool {
        !self.is_pair() && self.candidates.iter().all(|host| self.has_only_lossy_streams(*host))
    }

    /// Whether all heartbeats of a host need a TCP connection that loses packets.
    fn has_only_lossy_streams(&self, host: HostId) -> bool {
        let network = self.world.network();
        let blocks_udp =
            |host| self.world.firewall(host).is_some_and(|rule| rule.only == Some(IpProtocol::Udp));
        let loses_packets = |host| network.weather(Net::Private, host, host).loss_ppm > 0;
        let is_peer = |peer: &HostId| {
            *peer != host
                && self.world.host(*peer).brisk()
                && self.world.host(*peer).kernel.usable(self.layout.address(*peer))
                && network.open(Net::Private, host, *peer)
                && network.open(Net::Private, *peer, host)
        };

        let mut peers = self.world.members().filter(is_peer);
        peers.all(|peer| {
            (blocks_udp(host) || blocks_udp(peer)) && (loses_packets(host) || loses_packets(peer))
        })
    }

    fn is_unclaimed_without_answers(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        let lacks_answers = |host: HostId| {
            let fault = host::faults(self.world, host).provider;
            matches!(fault, Some(ProviderFault::Throttles | ProviderFault::Hangs))
        };

        lacks_answers(holder)
            && host::provider(self.world).routes_to(self.address) != Some(holder)
            && self.candidates.iter().copied().all(lacks_answers)
    }

    fn is_slow_claim_by_a_dying_unit(&self) -> bool {
        let is_slow = |host: HostId| {
            let fault = host::faults(self.world, host).provider;
            matches!(fault, Some(ProviderFault::Slow(_) | ProviderFault::Late(_) | ProviderFault::Busy(_)))
        };
        let has_dying_unit = |host: HostId| {
            host::faults(self.world, host)
                .units
                .values()
                .any(|fault| matches!(fault, UnitEvent::DiesAfter(_)))
        };
        let has_broken_host_claimed = host::provider(self.world).calls.iter().any(|call| {
            call.action == ClaimAction::Take
                && self.world.now().since(call.started) < RECENT
                && has_dying_unit(call.host)
        });
        has_broken_host_claimed && self.world.members().any(is_slow)
    }

    fn is_deaf_holder(&self) -> bool {
        let [holder] = self.holders()[..] else { return false };
        let network = self.world.network();
        let is_unheard = |host: HostId| {
            network.open(Net::Private, holder, host) && !network.open(Net::Private, host, holder)
        };
        self.is_pair() && !reach::reaches_client(self.world, holder) && self.world.members().any(is_unheard)
    }
}
