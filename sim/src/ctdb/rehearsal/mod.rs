//! What clients of one cluster meet when something breaks there, and what would help.
//!
//! Nothing is drawn but the faults that are sampled: [`troubles`] lists what can break, [`advice`] the changes of the
//! cluster that are tried, [`report`] puts it into words.

pub mod advice;
pub mod report;
pub mod troubles;

use std::net::IpAddr;

use standin_core::text::Problems;
use standin_core::time::Duration;

use self::troubles::Trouble;
use super::CtdbKit;
use crate::outcome::Outcome;
use crate::plan::{Setup, StepAction};
use crate::run::Run;
use crate::scenario::command::prepare;
use crate::scenario::run::play_in;
use crate::world::availability::history::Sighting;
use crate::world::time::Moment;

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

impl Cluster {
    /// Reads the head of a scenario, and what it says of the first minute. If something happens later, it says when, and
    /// the scenario is to be [played](play) as it is.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn read(text: &str) -> Result<(Self, Option<Moment>), Problems> {
        // Nothing needs to happen in it.
        let calm = || prepare(&format!("{text}\nat {}s look\n", troubles::AT - 1)).ok();
        let (kit, scenario) = prepare::<CtdbKit>(text).or_else(|why| calm().ok_or(why))?;
        let begin = Moment(troubles::AT * 1_000_000);
        let asked = scenario.steps.iter().map(|step| step.at).find(|at| *at >= begin);
        let before = scenario.steps.iter().filter(|step| step.at < begin && step.deed != StepAction::Look);
        let before = before.map(|step| format!("at {} {}\n", Duration(step.at.0), step.deed)).collect();
        let setup = scenario.setup;
        let hosts = (0..setup.nodes).map(|host| kit.cluster.addresses[host as usize]).collect();
        let witnesses = kit.cluster.wish.without.clone();
        let public = kit.cluster.public().iter().map(|public| public.entry.address).collect();
        Ok((Self { setup, hosts, public, witnesses, before }, asked))
    }

    /// A setting's value.
    #[must_use]
    pub fn setting(&self, name: &str) -> Option<&str> {
        let found = self.setup.settings.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Whether `standin.toml` describes it.
    fn goes_by_one_file(&self) -> bool {
        self.setting("leases-only") == Some("1")
    }

    fn has_leases(&self) -> bool {
        self.goes_by_one_file() || self.setting("quorum").is_some_and(|quorum| quorum != "0")
    }

    /// The hosts that have power before anything breaks.
    fn running(&self) -> Vec<u32> {
        (0..self.setup.nodes).filter(|host| !self.before.contains(&format!("power-off n{host}\n"))).collect()
    }

    /// Its head in a scenario.
    #[must_use]
    pub fn head(&self) -> String {
        let settings = self.setup.settings.iter().map(|(name, value)| format!("set {name} {value}\n"));
        format!("nodes {}\n{}", self.setup.nodes, settings.collect::<String>())
    }

    /// The scenario in which something breaks.
    #[must_use]
    pub fn scenario(&self, trouble: &Trouble) -> String {
        let title = self.name_hosts(&trouble.what);
        format!("# {title}\n{}{}{}", self.head(), self.before, trouble.steps)
    }

    /// A text with each `n2` as people know that host.
    #[must_use]
    pub fn name_hosts(&self, text: &str) -> String {
        let named = text.split(' ').map(|word| {
            let (host, rest) = word.split_at(word.find([',', ':']).unwrap_or(word.len()));
            let number = host.strip_prefix('n').and_then(|number| number.parse::<usize>().ok());
            match number.and_then(|number| self.hosts.get(number)) {
                Some(address) => format!("{address}{rest}"),
                None => word.to_owned(),
            }
        });
        named.collect::<Vec<_>>().join(" ")
    }

    /// Plays what breaks.
    ///
    /// # Errors
    /// If the cluster cannot be simulated.
    pub fn rehearse(&self, trouble: &Trouble) -> Result<Rehearsed, Problems> {
        let outcome = play(&self.scenario(trouble))?;
        Ok(Rehearsed { seen: seen(&outcome, trouble.since, trouble.mended), outcome })
    }
}

/// Plays a whole scenario, with all that a page shows of it.
///
/// # Errors
/// Everything that is wrong with it.
pub fn play(text: &str) -> Result<Outcome, Problems> {
    let (kit, scenario) = prepare::<CtdbKit>(text)?;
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
    let end = Moment(outcome.simulated.0);
    let of_one = |(address, history): &(IpAddr, Vec<Sighting>)| {
        let (mut worst, mut twice, mut out_since) = (Outage::For(Duration::ZERO), Duration::ZERO, None);
        let mut twice_until_mended = false;
        for (begun, until, seen) in stretches(history, since, end) {
            if seen.answering.len() > 1 {
                twice = twice + until.since(begun);
                twice_until_mended |= mended.is_some_and(|mended| begun < mended && until >= mended);
            }
            if seen.by.is_some() {
                out_since = None;
                continue;
            }
            let begun = *out_since.get_or_insert(begun);
            let out = match mended {
                _ if until == end => Outage::ForGood,
                Some(mended) if begun < mended && until >= mended => Outage::UntilMended,
                _ => Outage::For(until.since(begun)),
            };
            worst = worst.max(out);
        }
        let before = Moment(since.0.saturating_sub(1));
        let mut hosts: Vec<_> = stretches(history, before, end).filter_map(|(.., seen)| seen.by).collect();
        hosts.dedup();
        let moves = hosts.len().saturating_sub(1);
        Seen { address: *address, out: worst, twice, twice_until_mended, moves }
    };
    outcome.recording.iter().flat_map(|recording| &recording.addresses).map(of_one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(nodes: u32, more: &str) -> Cluster {
        let head = format!("nodes {nodes}\nset leases-only 1\nset public-addresses 10.9.0.1/24\n{more}");
        Cluster::read(&head).expect("it is well formed").0
    }

    /// What the first trouble of this name does to the only address.
    fn worst(cluster: &Cluster, name: &str) -> Seen {
        let (all, _) = troubles::all(cluster, true);
        let trouble = all.iter().find(|trouble| trouble.kind.name == name).expect("there is such a trouble");
        cluster.rehearse(trouble).unwrap_or_else(|why| panic!("{}: {why:?}", trouble.steps)).seen[0]
    }

    #[test]
    fn of_two_hosts_both_serve_what_a_third_would_forbid() {
        let split = "the nodes' network splits";
        assert!(worst(&cluster(2, ""), split).twice_until_mended);
        assert_eq!(worst(&cluster(3, "set publicless 2\n"), split).twice, Duration::ZERO);
    }

    #[test]
    fn a_lost_host_costs_an_address_a_moment_where_another_can_serve_it() {
        let lost = "a host loses power";
        let home = "set prefer 10.9.0.1@0\n";
        let out = worst(&cluster(3, home), lost).out;
        assert!(out > Outage::For(Duration::ZERO) && out < Outage::For(Duration::from_secs(1)), "{out:?}");
        assert_eq!(worst(&cluster(3, &format!("{home}set publicless 1,2\n")), lost).out, Outage::UntilMended);
    }

    #[test]
    fn everything_that_can_break_can_be_played() {
        let cluster = cluster(5, "");
        let (all, sampled) = troubles::all(&cluster, true);
        assert!(sampled);
        for trouble in &all {
            let text = cluster.scenario(trouble);
            prepare::<CtdbKit>(&text).unwrap_or_else(|why| panic!("{}", why.render(&trouble.what, &text)));
        }
    }

    #[test]
    fn a_sample_of_splits_has_the_halves_that_leave_no_majority() {
        assert_eq!(worst(&cluster(6, ""), troubles::SPLIT).out, Outage::UntilMended);
    }

    #[test]
    fn a_delay_and_a_second_link_keep_an_address_from_following_a_loose_cable() {
        let cluster = cluster(3, "set prefer 10.9.0.1@0\nset scripts builtin\nset MonitorInterval 1\n");
        let moves = |cluster| worst(cluster, troubles::LOOSE_CABLE).moves;
        let changes = advice::changes(&cluster, None);
        let with = |word| &changes.iter().find(|change| change.what.contains(word)).unwrap().cluster;
        assert_eq!([&cluster, with("return-home-after"), with("second link")].map(moves), [8, 1, 0]);
    }

    #[test]
    fn a_head_that_is_wrong_says_where() {
        let why = Cluster::read("nodes 2\nset prefer 10.9.0.1\n").unwrap_err();
        assert!(why.render("head", "").contains("prefer"), "{why:?}");
    }
}
