//! The rehearsal where earlier releases had it, without a type parameter: a cluster with `leases-only` runs on the kit
//! `cluster`, and any other on CTDB's.

use serde_json::Value;
use standin_core::text::Problems;

use self::report::Report;
use self::troubles::Trouble;
use crate::cluster::ClusterKit;
use crate::ctdb::CtdbKit;
use crate::outcome::Outcome;
pub use crate::rehearsal::{Cluster, Outage, Rehearsed, Seen, advice, report, seen, troubles};
use crate::rehearsal::{Rehearsal, is_for};
use crate::world::time::Moment;

/// Evaluates an expression in which `$kit` is the kit that a scenario's text is for.
macro_rules! by_kit {
    ($text:expr, $kit:ident => $body:expr) => {
        if is_for::<ClusterKit>($text) {
            type $kit = ClusterKit;
            $body
        } else {
            type $kit = CtdbKit;
            $body
        }
    };
}

/// Plays a whole scenario, with all that a page shows of it.
///
/// # Errors
/// Everything that is wrong with it.
pub fn play(text: &str) -> Result<Outcome, Problems> {
    by_kit!(text, K => crate::rehearsal::play::<K>(text))
}

impl Cluster {
    /// [`Rehearsal::read`] of a scenario that names no protocol but `ctdb`.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn read(text: &str) -> Result<(Self, Option<Moment>), Problems> {
        by_kit!(text, K => Rehearsal::<K>::read(text).map(|(read, asked)| (read.cluster().clone(), asked)))
    }

    /// [`Rehearsal::scenario`] of such a cluster.
    #[must_use]
    pub fn scenario(&self, trouble: &Trouble) -> String {
        self.scenario_with("", trouble)
    }

    /// [`Rehearsal::rehearse`] of such a cluster.
    ///
    /// # Errors
    /// If the cluster cannot be simulated.
    pub fn rehearse(&self, trouble: &Trouble) -> Result<Rehearsed, Problems> {
        by_kit!(&self.head(), K => Rehearsal::<K>::of(self.clone())?.rehearse(trouble))
    }
}

impl Report {
    /// [`Rehearsal::json`] of a cluster that [`Cluster::read`] has read.
    #[must_use]
    pub fn json(&self, cluster: &Cluster) -> Value {
        self.json_with(cluster, "")
    }
}

pub(crate) mod former {
    use standin_core::time::Duration;

    use super::advice::Change;
    use super::{Cluster, ClusterKit, CtdbKit, Rehearsal, Trouble, is_for};

    /// [`Rehearsal::troubles`] of a cluster that [`Cluster::read`] has read; none if it cannot be simulated.
    #[must_use]
    pub fn all(cluster: &Cluster, service: bool) -> (Vec<Trouble>, bool) {
        by_kit!(&cluster.head(), K => Rehearsal::<K>::of(cluster.clone()).map(|it| it.troubles(service)).unwrap_or_default())
    }

    /// [`Rehearsal::changes`] of a cluster that [`Cluster::read`] has read; none if it cannot be simulated.
    #[must_use]
    pub fn changes(cluster: &Cluster, noticed_after: Option<Duration>) -> Vec<Change> {
        by_kit!(&cluster.head(), K => {
            let all = Rehearsal::<K>::of(cluster.clone()).map(|it| it.changes(noticed_after));
            all.unwrap_or_default().into_iter().map(|(_, change)| change).collect()
        })
    }
}

#[cfg(test)]
mod tests {
    use standin_core::time::Duration;

    use super::*;
    use crate::scenario::command::prepare;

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
        let split = "heartbeats and beacons both fail";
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
            prepare::<ClusterKit>(&text).unwrap_or_else(|why| panic!("{}", why.render(&trouble.what, &text)));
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
        let why = Cluster::read("nodes 2\nset leases-only 1\nset prefer 10.9.0.1\n").unwrap_err();
        assert!(why.render("head", "").contains("prefer"), "{why:?}");
    }
}
