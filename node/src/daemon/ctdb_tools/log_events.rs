//! The log events of a `standin.toml` cluster that it shares with CTDB mode, such as `release-failed`.
//!
//! They are derived from what the cluster machine receives and decides, and are the CTDB machine's own notices, so that
//! both modes log the same fields.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_cluster::{self as cluster, Cluster, Done, Fact, Job, NodeFlags};
use standin_core::host::{self, AddressError};
use standin_core::machine::{Effect, Input, JobId, Level};
use standin_core::time::Instant;
use standin_ctdb::notice::{BanCause, By, DropCause, Notice};
use standin_ctdb::types::Pnn;
use standin_ctdb_tools::ToolEvent;
use standin_ctdb_tools::WithCtdbTools;

/// Derives the events.
#[derive(Debug, Default)]
pub(super) struct LogEvents {
    /// The jobs that are removing an address.
    removals: BTreeMap<JobId, IpAddr>,
    /// The addresses whose last removal has failed. Retries are not logged.
    stuck: BTreeSet<IpAddr>,
    /// The address that the kernel reports in the current input.
    appeared: Option<IpAddr>,
    /// Addresses that have appeared without being assigned here, and whose holders are yet to be looked up.
    unassigned: BTreeSet<IpAddr>,
    /// The addresses that this node has begun to acquire, and has not released.
    own: BTreeSet<IpAddr>,
}

impl LogEvents {
    pub(super) fn of_input(&mut self, input: &Input<'_, WithCtdbTools>) -> Option<Notice> {
        if let Input::Fact(Fact::Host(host::Fact::Appeared(place))) = input {
            self.appeared = Some(place.address).filter(|address| !self.own.contains(address));
        }
        let Input::Job(job, Done::Address(result)) = input else { return None };
        let address = self.removals.remove(job)?;
        // The other errors mean that the address is gone.
        if *result != Err(AddressError::Other) {
            self.stuck.remove(&address);
            return None;
        }
        self.stuck.insert(address).then_some(Notice::ReleaseFailed { address })
    }

    pub(super) fn of_decisions(
        &mut self,
        machine: &WithCtdbTools,
        effects: &[Effect<WithCtdbTools>],
    ) -> Vec<Notice> {
        let cluster: &Cluster = machine.as_ref();
        self.unassigned.extend(self.appeared.take().filter(|address| cluster.is_unwanted(*address)));
        let mut events: Vec<_> = machine.tool_events().iter().filter_map(of_tool).collect();
        for effect in effects {
            if let Effect::Start {
                job,
                what: Job::RemoveAddress(place) | Job::RemoveCopy(place) | Job::DetachAddress(place),
            } = effect
            {
                self.removals.insert(*job, place.address);
            } else if let Effect::Cancel { job } = effect {
                self.removals.remove(job);
            } else if let Effect::Notice(notice) = effect {
                events.extend(self.of_notice(cluster, notice));
            }
        }
        events
    }

    /// The addresses that another program has added here since the last call, although another node holds them.
    pub(super) fn conflicts(&mut self, cluster: &Cluster, now: Instant) -> Vec<Notice> {
        if self.unassigned.is_empty() {
            return Vec::new();
        }
        let status = cluster.status(now);
        let conflict = |address| {
            let holder = status.holder(address).filter(|holder| *holder != status.this_node)?;
            Some(Notice::AddressConflict { address, holder: Pnn(holder) })
        };
        std::mem::take(&mut self.unassigned).into_iter().filter_map(conflict).collect()
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most notices are logged as they are")]
    fn of_notice(&mut self, cluster: &Cluster, notice: &cluster::Notice) -> Option<Notice> {
        match notice {
            cluster::Notice::Acquiring { address, .. } | cluster::Notice::Acquired { address, .. } => {
                self.own.insert(*address);
            }
            cluster::Notice::Released { address } | cluster::Notice::AcquireFailed { address } => {
                self.own.remove(address);
                self.stuck.remove(address);
            }
            cluster::Notice::FlagsChanged { at, from, to, .. } if *at == cluster.address() => {
                let inactive = NodeFlags::BANNED | NodeFlags::STOPPED;
                if to.intersects(inactive) && !from.intersects(inactive) {
                    let held = cluster.held_addresses().count() as u32;
                    return Some(Notice::DroppingAll { cause: DropCause::Inactive, held });
                }
                return from.difference(*to).contains(NodeFlags::BANNED).then_some(Notice::Unbanned);
            }
            // During a rolling reload a difference is expected, and no warning.
            cluster::Notice::ServedElsewhere { at } | cluster::Notice::NodesWait { at }
                if cluster.log_level(notice) == Level::Warn =>
            {
                let pnn = Pnn(cluster.node_list()?.find(*at)?.0);
                return Some(Notice::NodesDiffer { pnn, at: *at, claims: None });
            }
            _ => {}
        }
        None
    }
}

fn of_tool(event: &ToolEvent) -> Option<Notice> {
    Some(match *event {
        ToolEvent::Banned { seconds, from } => {
            Notice::Banned { seconds, cause: BanCause::Told(from.map_or(By::Client, By::Node)) }
        }
        ToolEvent::TunableSet { name, from, to } => Notice::TunableSet { name, from, to },
        ToolEvent::ClientRefused(error) => Notice::ClientRefused { error },
        ToolEvent::LogLevelSet(_) => return None,
    })
}

#[cfg(test)]
mod tests {
    use standin_cluster::{Config, Startup};

    use super::*;

    #[test]
    fn a_failed_release_is_logged_once_until_it_succeeds() {
        let (own, address) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([192, 0, 2, 10]));
        let machine = WithCtdbTools::new(Cluster::new(Startup::new(own, Config::default())), "", "", 1);
        let (mut events, job, refused) = (LogEvents::default(), JobId(1), Err(AddressError::Other));
        for (result, is_logged) in [
            (Err(AddressError::Unchanged), false),
            (refused, true),
            (refused, false),
            (Ok(()), false),
            (refused, true),
        ] {
            let what = Job::RemoveAddress(host::Placed { interface: "eth0".into(), address, prefix: 24 });
            assert_eq!(events.of_decisions(&machine, &[Effect::Start { job, what }]), []);
            let logged = events.of_input(&Input::Job(job, Done::Address(result)));
            assert_eq!(logged, is_logged.then_some(Notice::ReleaseFailed { address }));
        }
    }
}
