//! The metrics, the status page, the holder endpoint and systemd's status line: views of the machine's [`Status`].

use std::collections::BTreeSet;

use standin_cluster::{Cluster, Fact, MoveRecord, Problem, ServiceState, Status, Warning};
use standin_core::time::{Duration, Instant};
use tokio::sync::mpsc::UnboundedSender;

use super::active::Active;
use super::checks::ChecksFile;
use super::history_store::HistoryView;
use super::holder_endpoint::HolderEndpoint;
use super::status_page::StatusPage;
use crate::clock::Clock;
use crate::config::ClusterFile;
use crate::config::words::joined;
use crate::os::systemd::{Service, serving, waiting};
use crate::runtime::metrics::node::{AddressChecks, NodeMetrics, Snapshot};
use crate::runtime::moves_file::Record;

/// While only heartbeats and beacons are exchanged, views are updated at the first input after this time.
const IDLE_INTERVAL: Duration = Duration::from_millis(250);

/// Decides which turns update the views, and poll what other threads have found.
#[derive(Default)]
pub(super) struct Schedule {
    /// The time of the last input.
    pub(super) now: Option<Instant>,
    /// None if something has happened since the last update.
    due: Option<Instant>,
    seen: ([u64; 3], bool),
}

impl Schedule {
    pub(super) const fn mark_changed(&mut self) {
        self.due = None;
    }

    pub(super) fn is_due(&mut self, cluster: &Cluster) -> bool {
        let state = (
            [cluster.status_revision(), cluster.held_revision(), cluster.blocked_revision()],
            cluster.is_ready(),
        );
        if std::mem::replace(&mut self.seen, state) != state {
            self.mark_changed();
        }
        self.due <= self.now || !cluster.provisional_addresses().is_empty()
    }

    pub(super) fn updated(&mut self, cluster: &Cluster) {
        // Another host's claim to a provisional address is urgent, and so is the end of that state.
        self.due =
            self.now.filter(|_| cluster.provisional_addresses().is_empty()).map(|now| now + IDLE_INTERVAL);
    }
}

/// What shows the machine's state to other programs.
#[derive(Debug)]
pub(super) struct Views {
    pub(super) metrics: NodeMetrics,
    pub(super) service: Service,
    checks: ChecksFile,
    page: StatusPage,
    endpoint: HolderEndpoint,
    /// The [`Cluster::status_revision`] that systemd's status line shows.
    shown: Option<u64>,
}

impl Views {
    pub(super) fn new(
        metrics: NodeMetrics,
        file: &ClusterFile,
        history: HistoryView,
        clock: Clock,
        facts: UnboundedSender<Fact>,
    ) -> Self {
        let mut views = Self {
            metrics,
            service: Service::begin(),
            checks: ChecksFile::default(),
            page: StatusPage::new(history, clock),
            endpoint: HolderEndpoint::new(facts),
            shown: None,
        };
        views.configure(file);
        views
    }

    /// Follows a file that has become active.
    pub(super) fn configure(&mut self, file: &ClusterFile) {
        let addresses = file.addresses.iter().map(|one| one.public.address);
        self.page.configure(file.status_page);
        self.endpoint.configure(file.holder_endpoint_binding(), addresses);
    }

    /// The daemon exits, and may wait for its disk first.
    pub(super) fn end(&mut self) {
        self.endpoint.configure(None, std::iter::empty());
    }

    /// Notes a move, and returns it as it is stored.
    pub(super) fn record(&mut self, one: MoveRecord) -> Record {
        self.metrics.recorded(&one);
        Record::from(one)
    }

    /// What cannot wait for [`follow`](Self::follow). To be called after each turn, with the time of its last input. Returns whether
    /// a viewer of the page waits.
    pub(super) fn follow_lease(&mut self, cluster: &Cluster, clock: Clock, now: Instant) -> bool {
        self.endpoint.follow_lease(cluster, clock);
        self.page.sight.follow_lease(now, cluster.lease_end());
        self.page.is_wanted()
    }

    /// Brings all of them up to date. Takes time in proportion to nodes and addresses.
    pub(super) fn follow(&mut self, cluster: &Cluster, active: &Active, now: Instant) {
        let edits = &active.edits;
        self.endpoint.update(cluster);
        self.page.answer(cluster, edits, active.last_reload.renumbering, now);
        if cluster.node_list().is_none() {
            // Still booting: the status is empty.
            return;
        }
        edits.follow_drill(|| cluster.status(now));
        self.checks.follow(cluster);
        self.metrics.connections = Some(cluster.connection_counts());
        self.metrics.publish(|now| {
            let lease_left = cluster.lease_end().map_or(Duration::ZERO, |end| end.since(now));
            snapshot(&cluster.status(now), lease_left)
        });
        if self.service.is_heard() {
            let revision = cluster.status_revision();
            if self.shown.replace(revision) != Some(revision) {
                self.service.shows(status_line(&cluster.status(now)));
            }
            self.service.joins(cluster.is_ready());
        }
    }
}

fn status_line(status: &Status) -> String {
    if !status.missing_founders.is_empty() {
        return format!("has no node list, and is waiting for {}", joined(&status.missing_founders, ", "));
    }
    match status.majority {
        Some(true) => serving(status.served_by(status.this_node).count(), status.addresses.len()),
        _ => waiting(status.nodes.iter().filter(|node| node.up).count(), status.nodes.len()),
    }
}

fn snapshot(status: &Status, lease_left: Duration) -> Snapshot {
    let (number, this) = (status.this_node, status.node(status.this_node));
    let addresses = status.addresses.iter().map(|one| {
        (one.address, one.node, one.eligible.contains(&number) || one.last_resort.contains(&number))
    });
    let states = this.map(|node| {
        let has = |problem| node.problems.contains(&problem);
        [node.healthy != Some(true), node.drained().is_some(), has(Problem::Stopped), has(Problem::Banned)]
    });
    let services = |is_check: bool| {
        let own = status
            .addresses
            .iter()
            .flat_map(|one| &one.services)
            .filter(|it| it.node == number && it.is_check == is_check);
        own.map(|it| (it.name.clone(), it.state == ServiceState::Up))
            .collect::<std::collections::BTreeMap<_, _>>()
    };
    let checks = this.iter().flat_map(|node| &node.checks);
    let paths = status
        .nodes
        .iter()
        .flat_map(|node| node.paths.iter().map(|path| (node.address, path.remote, path.up)));
    Snapshot {
        addresses: addresses.collect(),
        nodes: status.nodes.iter().map(|node| (node.number, node.address, node.up)).collect(),
        paths: paths.collect(),
        states: states.unwrap_or_default(),
        checks: checks
            .filter_map(|check| Some((check.name.clone(), check.up?)))
            .chain(services(true))
            .collect(),
        units: services(false),
        available: status.addresses.iter().map(|one| (one.address, one.is_available())).collect(),
        address_checks: address_checks(status),
        claims: status
            .addresses
            .iter()
            .filter_map(|one| Some((one.address, one.claim.as_ref()?.state)))
            .collect(),
        lease_left: Some(lease_left),
        fence: status.fence.map(|fence| {
            // A public label: the packet fence's errors name interfaces and the kernel's answers, but no command or path.
            let fallback = this.and_then(|node| node.fence_fallback.as_ref());
            (fence.name(), fallback.map(|why| why.for_operator().to_owned()))
        }),
        timing: status.timing,
        protected: status.protected,
        problems: status.problem_counts(),
    }
}

fn address_checks(status: &Status) -> AddressChecks {
    let checks = status.nodes.iter().flat_map(|node| &node.checks).filter(|check| check.for_addresses);
    let names: BTreeSet<&String> = checks.map(|check| &check.name).collect();
    let has_alarm = |name: &String| {
        status.warnings.iter().any(|warning| {
            matches!(warning, Warning::CheckDownEverywhere { check, .. } | Warning::CheckDown { check, .. } if check == name)
        })
    };
    let with_checks = status.addresses.iter().filter(|one| !one.checks.is_empty());
    let scores = status.addresses.iter().filter_map(|one| {
        Some((one.address, one.scores.iter().find(|score| score.node == status.this_node)?.score))
    });
    AddressChecks {
        alarms: names.into_iter().map(|name| (name.clone(), has_alarm(name))).collect(),
        standby: with_checks.map(|one| (one.address, one.standby.contains(&status.this_node))).collect(),
        scores: scores.collect(),
    }
}
