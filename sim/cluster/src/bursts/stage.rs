//! The table's lasting faults on a user's cluster, for `rehearse --deep`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{AddressConfig, Config};
use standin_sim_engine::panics::guarded;
use standin_sim_engine::plan::{Setup, Step};
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::burst::{Fault, steps};
use super::table::{CHECK, CLIENTS, ELIGIBILITY, KINDS, Kind, PEERS, UNIT};
use crate::oracle::lasting_harm;
pub use crate::oracle::{Damage, LastingHarm};
use crate::player::Player;
use crate::{Action, host};

/// So many checks are tried, and so many units.
const SERVICES_MAX: usize = 8;

/// What a host is when a fault strikes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Holder,
    Standby,
    Witness,
}

impl Role {
    const fn words(self) -> &'static str {
        match self {
            Self::Holder => "a holder",
            Self::Standby => "a standby",
            Self::Witness => "a witness",
        }
    }
}

/// One lasting fault on one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Injection {
    /// Its kind in an operator's words, the same on every host.
    pub name: String,
    /// The same with the role of the peer that it concerns.
    pub words: String,
    /// Its host.
    pub host: HostId,
    /// That host's role: `a standby`.
    pub role: &'static str,
    /// Another host has that role too.
    pub shares_role: bool,
    /// Its step in a scenario.
    pub begin: String,
    /// The step that repairs it.
    pub end: String,
    /// Its kind in an operator's words, with a placeholder for the peer.
    template: String,
}

impl Injection {
    /// Its kind in an operator's words, which call the peer that it concerns `peer`.
    #[must_use]
    pub fn words_with_peer(&self, peer: &str) -> String {
        self.template.replace("PEER", peer)
    }

    /// The same fault, but random loss is so heavy that a streak which it rarely causes comes in most runs.
    #[must_use]
    pub fn aggravated(&self) -> Self {
        Self { begin: self.begin.replace(" loss 10%", " loss 50%"), ..self.clone() }
    }
}

/// Where `standin status` shows that something has changed for the worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shown {
    /// On no host.
    Nowhere,
    /// Not on every host.
    OnSomeHosts,
    /// On every host whose daemon answers.
    Everywhere,
}

/// A cluster that has settled after its faults so far.
#[derive(Clone, Debug)]
pub struct Stage {
    player: Player,
    /// Those that were served before any fault.
    addresses: Vec<IpAddr>,
    /// All hosts. The first of each class stands for the others.
    order: Vec<HostId>,
    /// The hosts that the faults so far concern, which are like no other.
    struck: Vec<HostId>,
    last_fault: Moment,
}

impl Stage {
    /// The cluster after the steps `before`, at the time `at`. A failover takes less than `settles`.
    ///
    /// # Errors
    /// The message of a crash.
    pub fn new(
        setup: &Setup,
        before: &[Step<Action>],
        at: Moment,
        settles: Duration,
    ) -> Result<Self, String> {
        unless_it_crashes(|| {
            let player = Player::after(setup, before, at).expect("the settings have been checked");
            let world = player.world();
            let mut addresses = world.watched().to_vec();
            addresses.retain(|address| world.client_served_by(*address).is_some());
            let order = world.members().collect();
            let mut stage = Self { player, addresses, order, struck: Vec::new(), last_fault: at };
            // A fault matters most on the standby that would take over.
            let successor = stage.successor(settles);
            stage.order.sort_by_key(|host| Some(*host) != successor);
            stage
        })
    }

    fn successor(&self, settles: Duration) -> Option<HostId> {
        let address = *self.addresses.first()?;
        let holder = self.player.world().client_served_by(address)?;
        let mut trial = self.clone();
        trial.apply(&format!("power-off {holder}"), settles);
        trial.player.world().client_served_by(address)
    }

    /// A copy that has had one more fault for `span`.
    ///
    /// # Errors
    /// The message of a crash.
    pub fn with(&self, fault: &Injection, span: Duration) -> Result<Self, String> {
        unless_it_crashes(|| {
            let mut next = self.clone();
            next.struck.push(fault.host);
            next.apply(&fault.begin, span);
            next
        })
    }

    fn apply(&mut self, action: &str, span: Duration) {
        let now = self.player.world().now();
        self.last_fault = now;
        self.player.play(&steps(self.order.len() as u32, &format!("at {} {action}\n", Duration(now.0))));
        self.player.run_until(now + span);
    }

    /// The harm since the last fault. An outage that could be avoided counts only if it lasts for `patience`.
    ///
    /// # Errors
    /// The message of a crash.
    pub fn harm(&self, patience: Duration) -> Result<Option<LastingHarm>, String> {
        let harm_in =
            |player: &Player| lasting_harm(player.layout(), player.world(), &self.addresses, self.last_fault);
        let harm = harm_in(&self.player);
        if !harm.is_some_and(|harm| harm.is_avoidable && harm.damage != Damage::BriefSplitBrain) {
            return Ok(harm);
        }
        unless_it_crashes(|| {
            let mut later = self.player.clone();
            later.run_until(self.last_fault + patience);
            harm_in(&later)
        })
    }

    /// Whether `standin status` has more to complain about than `before`.
    #[must_use]
    pub fn shown(&self, before: &Self) -> Shown {
        let complaints = |stage: &Self, host| {
            let status = host::status(stage.player.world(), host)?;
            let problems: usize = status.nodes.iter().map(|node| node.problems.len()).sum();
            Some(usize::from(!status.is_healthy()) + problems + status.warnings.len() + status.risks().len())
        };
        let answering = self.order.iter().filter(|host| self.player.world().host(**host).brisk());
        let shows: Vec<_> =
            answering.map(|host| complaints(self, *host) > complaints(before, *host)).collect();
        if !shows.contains(&false) {
            Shown::Everywhere
        } else if shows.contains(&true) {
            Shown::OnSomeHosts
        } else {
            Shown::Nowhere
        }
    }

    /// The addresses that are judged.
    #[must_use]
    pub fn addresses(&self) -> &[IpAddr] {
        &self.addresses
    }

    /// The addresses that were not served before any fault, and the checks and units that are too many.
    #[must_use]
    pub fn ignored(&self) -> BTreeSet<String> {
        let unserved =
            self.player.world().watched().iter().filter(|address| !self.addresses.contains(address));
        let surplus =
            KINDS.iter().flat_map(|kind| services(self.config(), kind).into_iter().skip(SERVICES_MAX));
        unserved.map(IpAddr::to_string).chain(surplus.map(str::to_owned)).collect()
    }

    /// How many events have been simulated.
    #[must_use]
    pub const fn events(&self) -> u64 {
        self.player.world().counts.events
    }

    /// Every fault that can come next, on one host of each class.
    #[must_use]
    pub fn faults(&self) -> Vec<Injection> {
        let hosts = self.representatives(&self.struck);
        let mut all = Vec::new();
        let is_possible = |kind: &&Kind| self.order.len() > 1 || !kind.takes.contains(&PEERS);
        for kind in KINDS.iter().filter(|kind| kind.end.is_some()).filter(is_possible) {
            for service in services(self.config(), kind).into_iter().take(SERVICES_MAX) {
                for &host in &hosts {
                    if self.role(host) == Role::Witness && kind.takes.contains(&ELIGIBILITY) {
                        continue;
                    }
                    let peers = self.peers(kind, host, &hosts).into_iter();
                    all.extend(peers.map(|peer| self.injection(kind, service, host, peer)));
                }
            }
        }
        all
    }

    fn peers(&self, kind: &Kind, host: HostId, hosts: &[HostId]) -> Vec<HostId> {
        if !kind.begin.contains("PEER") {
            return vec![host];
        }
        let mut peers = self.representatives(&[&self.struck[..], &[host]].concat());
        let is_mirrored = |peer: &HostId| kind.begin.contains("<->") && *peer < host && hosts.contains(peer);
        peers.retain(|peer| *peer != host && !is_mirrored(peer));
        peers
    }

    fn injection(&self, kind: &'static Kind, service: &str, host: HostId, peer: HostId) -> Injection {
        let fault = Fault { kind, host: Target::One(host), peer, begin: Moment::START, end: None };
        let stand_in = kind.service_name();
        let action = |template, check_verb| {
            let mut action = fault.action(template, self.order.len() as u32);
            if let Some(stand_in) = stand_in {
                action = action.replace(stand_in, service);
            }
            let stops_pings =
                kind.takes.contains(&CLIENTS) || ["gateway", "own-address"].contains(&kind.name);
            match gateway_check(self.config()) {
                Some(check) if stops_pings => format!("{action} and {check_verb} {host} {check}"),
                _ => action,
            }
        };
        let template = kind.words.replace("SERVICE", service);
        Injection {
            name: template.replace("PEER", "a peer"),
            words: template.replace("PEER", self.role(peer).words()),
            host,
            role: self.role(host).words(),
            shares_role: self
                .order
                .iter()
                .any(|other| *other != host && self.role(*other) == self.role(host)),
            begin: action(kind.begin, "check-fail"),
            end: action(kind.end.unwrap_or_default(), "check-fine"),
            template,
        }
    }

    /// The running hosts that are `special`, and one of each class of the others.
    fn representatives(&self, special: &[HostId]) -> Vec<HostId> {
        let mut classes = BTreeSet::new();
        let mut hosts = self.order.clone();
        hosts.retain(|host| {
            self.player.world().host(*host).powered
                && (special.contains(host) || classes.insert(self.class(*host)))
        });
        hosts.sort_by_key(|host| (self.role(*host), *host));
        hosts
    }

    /// Hosts are alike if they have the same role, run the same services, and may serve the same addresses.
    fn class(&self, host: HostId) -> (Role, BTreeSet<&String>, Vec<bool>) {
        let own = self.player.layout().address(host);
        let services =
            self.held_by(host).flat_map(|one| one.units.iter().chain(&one.checks).chain(&one.holder_checks));
        let addresses = self.config().addresses.iter();
        let permitted = addresses.map(|one| one.nodes.is_empty() || one.nodes.contains(&own));
        (self.role(host), services.collect(), permitted.collect())
    }

    fn role(&self, host: HostId) -> Role {
        if self.config().only_votes(self.player.layout().address(host)) {
            Role::Witness
        } else if self.held_by(host).next().is_some() {
            Role::Holder
        } else {
            Role::Standby
        }
    }

    fn held_by(&self, host: HostId) -> impl Iterator<Item = &AddressConfig> {
        let addresses = self.config().addresses.iter();
        addresses.filter(move |one| self.player.world().client_served_by(one.address) == Some(host))
    }

    fn config(&self) -> &Config {
        &self.player.layout().files[0]
    }
}

/// The check that pings the gateway. Only its name can tell.
#[must_use]
pub fn gateway_check(config: &Config) -> Option<&str> {
    config.checks.iter().map(|check| check.name.as_str()).find(|name| name.contains("gateway"))
}

/// The checks or units that a kind of fault can strike; one empty name if it needs neither.
fn services<'c>(config: &'c Config, kind: &Kind) -> BTreeSet<&'c str> {
    match kind.needs {
        Some(CHECK) => {
            let names = config.all_checks().map(|check| check.name.as_str());
            names.filter(|name| Some(*name) != gateway_check(config)).collect()
        }
        // An address needs all its units alike, so one stands for the others.
        Some(UNIT) => {
            config.addresses.iter().filter_map(|one| one.units.last()).map(String::as_str).collect()
        }
        _ => [""].into(),
    }
}

fn unless_it_crashes<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    let mut result = None;
    guarded(|| result = Some(work()))?;
    Ok(result.expect("the work has returned"))
}
