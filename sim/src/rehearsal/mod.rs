//! What clients of one cluster meet when something breaks there, and what would help.
//!
//! Nothing is drawn but the faults that are sampled: [`troubles`] lists what can break, [`advice`] the changes of the
//! cluster that are tried, [`report`] puts it into words and [`pages`] into HTML, for which `timeline` prepares a run.
//! `unserved` finds what is wrong without a fault, `text` and `columns` lay the tables out, and `progress` runs the threads.
//! `deep` tries pairs of faults. A kit takes part as [`Rehearsable`].

pub mod advice;
mod cluster_profile;
pub mod columns;
mod ctdb_profile;
#[cfg(feature = "cli")]
pub mod deep;
pub mod pages;
#[cfg(feature = "cli")]
pub mod progress;
mod rehearsed_checks;
pub mod report;
#[cfg(test)]
mod tests;
pub mod text;
pub(crate) mod timeline;
pub mod troubles;
pub mod unserved;

use std::marker::PhantomData;
use std::net::IpAddr;

use serde_json::Value;
use standin_core::text::Problems;
use standin_core::time::Duration;
use standin_sim_engine::episodes::{self, Episode};

use self::advice::{Change, Suggestion};
use self::report::Report;
use self::troubles::{Claims, Service, Times, Trouble, Watcher};
use self::unserved::Needs;
use crate::kit::Kit;
use crate::outcome::Outcome;
use crate::plan::{Setup, StepAction};
use crate::run::Run;
use crate::scenario::command::prepare;
use crate::scenario::parse::SEED_DEFAULT;
use crate::scenario::run::play_in;
use crate::world::availability::history::Sighting;
use crate::world::time::Moment;

/// Begins a comment of a scenario that states an assumption, which every report repeats.
pub const ASSUMED: &str = "# Assumed: ";

/// A cluster, as the head of a scenario describes it.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// Its hosts and settings.
    pub setup: Setup,
    /// The hosts' own addresses, which people know them by.
    pub hosts: Vec<IpAddr>,
    /// The addresses that the cluster serves.
    pub public: Vec<IpAddr>,
    /// Hosts that serve nothing.
    pub witnesses: Vec<u32>,
    /// What was out of order before anything else breaks, as lines of a scenario.
    pub before: String,
}

/// How long clients of an address got no answer, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outage {
    /// So long, until another host served the address.
    For(Duration),
    /// Until the fault was mended.
    UntilMended,
    /// Still, long after everything was mended.
    ForGood,
}

impl Outage {
    /// How long an outage or a split brain counts. A split brain that outlasts the run counts with its length.
    fn of(episode: &Episode, mended: Option<Moment>, end: Moment) -> Self {
        if episode.change == episodes::Change::Outage && episode.to == end {
            Self::ForGood
        } else if mended.is_some_and(|mended| episode.from < mended && episode.to >= mended) {
            Self::UntilMended
        } else {
            Self::For(episode.length())
        }
    }

    /// The outage if it began so much earlier; no outage stays none.
    fn delayed_by(self, time: Duration) -> Self {
        match self {
            Self::For(span) if span > Duration::ZERO => Self::For(span + time),
            Self::For(_) | Self::UntilMended | Self::ForGood => self,
        }
    }
}

/// What clients saw of an address after something had broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The address.
    pub address: IpAddr,
    /// The worst time without an answer.
    pub out: Outage,
    /// How long two hosts answered.
    pub twice: Duration,
    /// Two hosts answered until the fault was mended.
    pub twice_until_mended: bool,
    /// How often the address went to another host.
    pub moves: usize,
}

/// What came of something that broke.
#[derive(Clone, Debug)]
pub struct Rehearsed {
    /// What each address did.
    pub seen: Vec<Seen>,
    /// The run, with its recording.
    pub outcome: Outcome,
}

type ClientHistory = Vec<(IpAddr, Vec<Sighting>)>;

/// A kit whose clusters can be rehearsed.
pub trait Rehearsable: Kit {
    /// What a rehearsal needs to know of the cluster.
    fn profile(&self) -> Profile;

    /// Plays a scenario without invariants or a trace, and returns what clients saw and when it ended. Runs share all that
    /// happens before `calm`. None if the kit cannot do that, or the run needs a verdict.
    #[must_use]
    fn play_quickly(_scenario: &str, _calm: Moment) -> Option<(ClientHistory, Moment)> {
        None
    }
}

/// What a rehearsal needs to know of a cluster, in its kit's words.
#[derive(Clone, Debug)]
pub struct Profile {
    /// Lines that select the kit in a scenario.
    pub(crate) header: &'static str,
    pub(crate) hosts: Vec<IpAddr>,
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) witnesses: Vec<u32>,
    pub(crate) times: Times,
    /// The verb that restarts a daemon gracefully.
    pub(crate) restart: &'static str,
    /// The services that fail.
    pub(crate) services: Vec<Service>,
    /// Whether heartbeats and clients share a host's cable.
    pub(crate) one_cable: bool,
    /// The addresses that a provider has to route to their holder.
    pub(crate) claims: Option<Claims>,
    /// The settings for the hosts' own addresses, and for the witnesses.
    pub(crate) settings: (&'static str, &'static str),
    /// Whether heartbeats use the clients' network too.
    pub(crate) has_second_path: bool,
    /// Whether nodes send beacons; none if the kit knows neither those nor dead switch ports.
    pub(crate) beacons: Option<bool>,
    /// The check that fails when a host is cut off from the clients' network.
    pub(crate) gateway: Option<Service>,
    /// Of each address; empty if the kit cannot tell.
    pub(crate) needs: Vec<Needs>,
    /// Changes that may help, beside more hosts.
    pub(crate) suggestions: Vec<Suggestion>,
}

/// A cluster, and the kit that it runs on.
#[derive(Debug)]
pub struct Rehearsal<K> {
    cluster: Cluster,
    profile: Profile,
    assumed: Vec<String>,
    kit: PhantomData<fn() -> K>,
}

impl<K: Rehearsable> Rehearsal<K> {
    /// Reads the head of a scenario, and what it says of the first minute. If something happens later, it says when, and
    /// the scenario is to be [played](play) as it is.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn read(text: &str) -> Result<(Self, Option<Moment>), Problems> {
        // Nothing needs to happen in it.
        let calm = || prepare(&format!("{text}\nat {}s look\n", troubles::AT - 1)).ok();
        let (kit, scenario) = prepare::<K>(text).or_else(|why| calm().ok_or(why))?;
        let begin = Moment(troubles::AT * 1_000_000);
        let asked = scenario.steps.iter().map(|step| step.at).find(|at| *at >= begin);
        let before = scenario.steps.iter().filter(|step| step.at < begin && step.deed != StepAction::Look);
        let before = before.map(|step| format!("at {} {}\n", Duration(step.at.0), step.deed)).collect();
        let profile = kit.profile();
        let Profile { hosts, addresses: public, witnesses, .. } = profile.clone();
        let cluster = Cluster { setup: scenario.setup, hosts, public, witnesses, before };
        let assumed = text.lines().filter_map(|line| line.strip_prefix(ASSUMED)).map(str::to_owned).collect();
        Ok((Self { cluster, profile, assumed, kit: PhantomData }, asked))
    }

    /// The rehearsal of a cluster that was changed.
    ///
    /// # Errors
    /// If the kit cannot simulate it.
    pub fn of(cluster: Cluster) -> Result<Self, Problems> {
        let (read, _) = Self::read(&cluster.head())?;
        Ok(Self { cluster, ..read })
    }

    /// The cluster.
    #[must_use]
    pub const fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// What the scenario's author did not know about the cluster, and [assumed](ASSUMED).
    #[must_use]
    pub fn assumed(&self) -> &[String] {
        &self.assumed
    }

    /// Whether the cluster has health checks or units, by which it notices a stopped service.
    #[must_use]
    pub fn has_checks(&self) -> bool {
        self.profile.services.iter().any(|service| service.check.is_some())
    }

    /// Whether a check notices a stopped service, and not only systemd.
    #[must_use]
    pub fn has_probes(&self) -> bool {
        self.profile
            .services
            .iter()
            .any(|service| service.check.is_some() && service.watcher != Watcher::Systemd)
    }

    /// Everything that is tried, and whether some of it is only sampled. With `monitor` the event of that name fails in
    /// place of a service.
    #[must_use]
    pub fn troubles(&self, monitor: bool) -> (Vec<Trouble>, bool) {
        troubles::list::<K>(&self.cluster, &self.profile, monitor)
    }

    /// The changes that this cluster can have, each after its description. `noticed_after` is the time that is added to
    /// a failure of `monitor`.
    #[must_use]
    pub fn changes(&self, noticed_after: Option<Duration>) -> Vec<(String, Change)> {
        let mut all = advice::list(&self.cluster, &self.profile, noticed_after);
        // There is a limit to nodes.
        all.retain(|(_, change)| Self::read(&change.cluster.head()).is_ok());
        all
    }

    /// The scenario in which something breaks.
    #[must_use]
    pub fn scenario(&self, trouble: &Trouble) -> String {
        self.cluster.scenario_with(self.profile.header, trouble)
    }

    /// Plays what breaks.
    ///
    /// # Errors
    /// If the cluster cannot be simulated.
    pub fn rehearse(&self, trouble: &Trouble) -> Result<Rehearsed, Problems> {
        let outcome = play::<K>(&self.scenario(trouble))?;
        Ok(Rehearsed { seen: seen(&outcome, trouble.since, trouble.mended), outcome })
    }

    /// What [`rehearse`](Self::rehearse) would see, if that can be had without checking invariants.
    #[must_use]
    pub fn rehearse_quickly(&self, trouble: &Trouble) -> Option<Vec<Seen>> {
        // A fault may be aimed at the moment just before a check runs.
        let calm = Moment(self.fault_time().0.saturating_sub(100_000));
        let (history, end) = K::play_quickly(&self.scenario(trouble), calm)?;
        Some(seen_in(&history, trouble.since, trouble.mended, end))
    }

    /// When the cluster has started, and has reacted to what was out of order before.
    fn fault_time(&self) -> Moment {
        Moment(troubles::first_fault(&self.cluster, &self.profile) * 1_000)
    }

    /// A report for other programs.
    #[must_use]
    pub fn json(&self, report: &Report) -> Value {
        report.json_with(&self.cluster, self.profile.header)
    }
}

impl Cluster {
    /// A setting's value.
    #[must_use]
    pub fn setting(&self, name: &str) -> Option<&str> {
        let found = self.setup.settings.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str())
    }

    /// The hosts that have power before anything breaks.
    fn running(&self) -> Vec<u32> {
        (0..self.setup.nodes).filter(|host| !self.before.contains(&format!("power-off n{host}\n"))).collect()
    }

    /// Its head in a scenario.
    #[must_use]
    pub fn head(&self) -> String {
        let settings = self.setup.settings.iter().map(|(name, value)| format!("set {name} {value}\n"));
        let seed = match self.setup.seed {
            SEED_DEFAULT => String::new(),
            seed => format!("seed {seed}\n"),
        };
        format!("nodes {}\n{seed}{}", self.setup.nodes, settings.collect::<String>())
    }

    pub(crate) fn scenario_with(&self, header: &str, trouble: &Trouble) -> String {
        let title = self.name_hosts(&trouble.what);
        format!("# {title}\n{header}{}{}{}", self.head(), self.before, trouble.steps)
    }

    /// Each host's name, or else its address.
    fn host_names(&self) -> Vec<String> {
        let mut names = self.setting("node-names").into_iter().flat_map(|names| names.split(','));
        self.hosts
            .iter()
            .map(|address| names.next().map_or_else(|| address.to_string(), str::to_owned))
            .collect()
    }

    /// A text with each `n2` as people know that host.
    #[must_use]
    pub fn name_hosts(&self, text: &str) -> String {
        name_hosts(&self.host_names(), text)
    }
}

fn name_hosts(names: &[String], text: &str) -> String {
    let named = text.split(' ').map(|word| {
        let (host, rest) = word.split_at(word.find([',', ':']).unwrap_or(word.len()));
        let number = host.strip_prefix('n').and_then(|number| number.parse::<usize>().ok());
        match number.and_then(|number| names.get(number)) {
            Some(name) => format!("{name}{rest}"),
            None => word.to_owned(),
        }
    });
    named.collect::<Vec<_>>().join(" ")
}

/// Plays a whole scenario, with all that a page shows of it.
///
/// # Errors
/// Everything that is wrong with it.
pub fn play<K: Kit>(text: &str) -> Result<Outcome, Problems> {
    let (kit, scenario) = prepare::<K>(text)?;
    Ok(play_in(Run::recorded(kit, &scenario.setup), &scenario).outcome)
}

/// The stretches of a history from `from` on, each with its end.
fn stretches(
    history: &[Sighting],
    from: Moment,
    end: Moment,
) -> impl Iterator<Item = (Moment, Moment, &Sighting)> {
    let ends = history.iter().skip(1).map(|next| next.at).chain([end]);
    let all = history.iter().zip(ends).map(move |(one, until)| (one.at.max(from), until, one));
    all.filter(|(since, until, _)| since < until)
}

/// What clients saw of each address from `since` on, if what broke was mended then.
#[must_use]
pub fn seen(outcome: &Outcome, since: Moment, mended: Option<Moment>) -> Vec<Seen> {
    let histories = outcome.recording.as_ref().map_or(&[][..], |recording| &recording.addresses);
    seen_in(histories, since, mended, Moment(outcome.simulated.0))
}

fn seen_in(
    histories: &[(IpAddr, Vec<Sighting>)],
    since: Moment,
    mended: Option<Moment>,
    end: Moment,
) -> Vec<Seen> {
    let of_one = |(address, history): &(IpAddr, Vec<Sighting>)| {
        let mut worst = Outage::For(Duration::ZERO);
        let mut twice = Duration::ZERO;
        let mut twice_until_mended = false;
        for episode in episodes::harm_since(history, since, end) {
            let lasted = Outage::of(&episode, mended, end);
            if episode.change == episodes::Change::SplitBrain {
                twice = twice + episode.length();
                twice_until_mended |= lasted == Outage::UntilMended;
            } else {
                worst = worst.max(lasted);
            }
        }

        let before = Moment(since.0.saturating_sub(1));
        let mut hosts: Vec<_> = stretches(history, before, end).filter_map(|(.., seen)| seen.by).collect();
        hosts.dedup();
        let moves = hosts.len().saturating_sub(1);
        Seen { address: *address, out: worst, twice, twice_until_mended, moves }
    };
    histories.iter().map(of_one).collect()
}
