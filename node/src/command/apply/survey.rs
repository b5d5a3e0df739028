//! What the hosts' states say about their cluster: who belongs to it, who joins and who leaves. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_cluster::{NodeStatus, Reader, Status};
use standin_leases::node_list::NodeList;
use standin_leases::node_list_file;

use super::protocol::HostState;
use crate::checks::next_start::Hindrance;
use crate::os::instance;
use crate::runtime::cluster_key::Label;

/// The hosts that have answered.
pub(super) struct Survey {
    /// The node on which the command runs, or that `--host` names. It is among `hosts`, and defines which cluster is meant.
    pub(super) local: IpAddr,
    pub(super) hosts: BTreeMap<IpAddr, HostState>,
}

impl HostState {
    pub(super) const fn runs(&self) -> bool {
        self.status.is_some()
    }

    /// Whether its release is later than 0.8.0.
    pub(super) const fn is_upgraded(&self) -> bool {
        self.host_name.is_some()
    }

    /// An operator on that host, whose instance need not be this command's.
    pub(super) fn operator(&self) -> Reader<'_> {
        let instance = self.is_instance.then(|| instance::name_in(&self.config_file).unwrap_or("NAME"));
        Reader { instance, ..Reader::OPERATOR }
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.status.as_ref().is_some_and(|status| status.majority == Some(true))
    }

    /// Whether its daemon runs, and uses no key from its key file.
    pub(super) fn has_lost_key(&self) -> bool {
        let Some(status) = &self.status else { return false };
        let obstacle = status.node(status.this_node).and_then(|own| own.cannot_restart.as_ref());
        self.keys.is_empty()
            || self.runs_without_key()
            || matches!(obstacle.and_then(Hindrance::decode), Some(Hindrance::KeyReplaced { .. }))
    }

    /// Only a daemon of 0.8.0 can.
    pub(super) fn runs_without_key(&self) -> bool {
        self.status.as_ref().and_then(|status| status.key.as_ref()).is_some_and(|key| key.file.is_none())
    }

    pub(super) fn names_key_file(&self) -> bool {
        self.on_disk.parse(&self.config_file).is_ok_and(|file| file.key_file.is_some())
    }

    /// The node address that its daemon runs with.
    pub(super) fn running_as(&self) -> Option<IpAddr> {
        self.status.as_ref().and_then(|status| Some(status.node(status.this_node)?.address))
    }

    fn list(&self) -> Option<NodeList> {
        node_list_file::parse(self.node_list.as_ref()?).ok()
    }

    /// Why its daemon would refuse the stored list. A host with 0.8.0 sends even one that is cut short.
    fn list_damage(&self) -> Option<String> {
        let configured = self.on_disk.parse(&self.config_file).map(|file| file.nodes).unwrap_or_default();
        node_list_file::open(self.node_list.as_ref()?.as_bytes(), &configured)
            .err()
            .map(|damage| damage.describe(self.operator()))
    }

    /// When its cluster was founded, which identifies that.
    pub(super) fn founded(&self) -> Option<u64> {
        self.list()?.founded()
    }

    /// Its list, unless it has been removed from that cluster and stopped.
    fn list_in_use(&self, node: IpAddr) -> Option<NodeList> {
        self.list().filter(|list| self.runs() || list.find(node).is_some())
    }

    /// A node as this host's daemon sees it.
    pub(super) fn sees(&self, node: IpAddr) -> Option<&NodeStatus> {
        self.status.as_ref()?.nodes.iter().find(|one| one.address == node)
    }
}

impl Survey {
    pub(super) fn own(&self) -> &HostState {
        &self.hosts[&self.local]
    }

    /// What a message calls the local node.
    pub(super) fn own_name(&self) -> &str {
        self.own().remote_name.as_deref().unwrap_or("this host")
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = &Status> {
        self.hosts.values().filter_map(|host| host.status.as_ref())
    }

    pub(super) fn nodes_with(&self, condition: fn(&HostState) -> bool) -> impl Iterator<Item = IpAddr> {
        self.hosts.iter().filter(move |(_, host)| condition(host)).map(|(node, _)| *node)
    }

    /// The key that an interrupted run was introducing.
    pub(super) fn begun_key(&self) -> Option<Label> {
        self.own().unfinished.as_ref()?.new_key
    }

    /// The host to read a key from: if possible one that can encrypt it, and the local one.
    pub(super) fn owner_of(&self, key: Label) -> Option<IpAddr> {
        let owners = self.hosts.iter().filter(|(_, host)| host.keys.contains(&key));
        owners
            .min_by_key(|(node, host)| (host.public_key.is_none(), **node != self.local))
            .map(|(node, _)| *node)
    }

    /// Whether a host runs, or would run, in another cluster than the local one.
    pub(super) fn is_foreign(&self, node: IpAddr) -> bool {
        let (own, host) = (self.own(), &self.hosts[&node]);
        let list = host.list_in_use(node);
        if node == self.local || list.is_none() && !host.runs() {
            return false;
        }
        let shares_key = host.keys.iter().any(|key| own.keys.contains(key));
        let has_other_key = !shares_key && !host.keys.is_empty() && !own.keys.is_empty();
        let Some(list) = list else {
            return has_other_key || !shares_key && host.sees(self.local).is_none();
        };
        if own.list().is_some_and(|own| own.is_of_same_cluster(&list)) {
            return false;
        }
        let has_other_identity = list.founded().is_some()
            && own.list_in_use(self.local).is_some_and(|own| own.founded().is_some());
        // The list of a node that is heard may be from before this host has joined.
        let is_heard = own.sees(node).is_some_and(|it| it.up);
        has_other_identity || has_other_key || list.find(self.local).is_none() && !is_heard
    }

    /// Whether a host has been in a cluster that nothing ties to this host. A new host cannot tell by the node addresses.
    pub(super) fn is_unrelated(&self, host: &HostState) -> bool {
        let own = self.own();
        host.founded().is_some()
            && host.founded() != own.founded()
            && !host.keys.iter().any(|key| own.keys.contains(key))
    }

    /// Whether the cluster hears a node, but no daemon runs on the host that has answered for it.
    pub(super) fn is_heard_elsewhere(&self, node: IpAddr) -> bool {
        let mut own = self.hosts.iter().filter(|(other, _)| !self.is_foreign(**other));
        !self.hosts[&node].runs() && own.any(|(_, host)| host.sees(node).is_some_and(|it| it.up))
    }

    /// Fails unless the host that has answered for a node is that node, or may become it.
    pub(super) fn check_identity(&self, node: IpAddr, name: &str, stays: bool) -> Result<(), String> {
        if let Some(damage) = self.hosts[&node].list_damage() {
            return Err(format!("{name}: {damage}"));
        }

        let is_heard = self.own().sees(node).is_some_and(|it| it.up);
        let own = self.own_name();
        let other_login = format!("If ssh has led to the wrong host, add `--ssh {node}=DESTINATION`");
        Err(match self.is_foreign(node) {
            true if is_heard => format!("{name} is a node of another cluster than {own}. {other_login}"),
            true if stays => format!(
                "{name} is a node of another cluster than {own}. Remove it from that one first, or run this \
                 command there. To make it a witness of both, use `--witness-instance {node}=NAME`. If it has \
                 only been started with a key of its own, stop its daemon, delete {}/nodes there, and run \
                 this again. {other_login}",
                self.hosts[&node].operator().state_directory()
            ),
            true => {
                format!("{name} belongs to another cluster by now: leave it alone with `--remove {node}`")
            }
            false if self.is_heard_elsewhere(node) && node == self.local => {
                format!(
                    "the other hosts hear another machine as {name}. If ssh has led to the wrong ones, add `--ssh`"
                )
            }
            false if self.is_heard_elsewhere(node) => {
                format!("{name} runs no daemon, but the cluster hears that node. {other_login}")
            }
            false => return Ok(()),
        })
    }

    /// The cluster's latest node list; none if it has yet to be founded.
    pub(super) fn current_list(&self) -> Option<NodeList> {
        let own = self.hosts.iter().filter(|(node, _)| !self.is_foreign(**node));
        own.filter_map(|(node, host)| host.list_in_use(*node)).max_by_key(|list| list.version)
    }

    /// The nodes that `wanted` omits, also those whose removal an earlier run has not finished.
    pub(super) fn leaving(&self, wanted: &[IpAddr]) -> BTreeSet<IpAddr> {
        let mut all: BTreeSet<_> =
            self.own().unfinished.iter().flat_map(|it| it.leaving.keys().copied()).collect();
        all.extend(self.current_list().iter().flat_map(|list| list.iter().map(|(_, entry)| entry.address)));
        all.retain(|node| !wanted.contains(node));
        all
    }

    /// Whether a host has no list that makes it a member.
    pub(super) fn joins(&self, node: IpAddr, current: Option<&NodeList>) -> bool {
        let host = &self.hosts[&node];
        let votes = current.is_some_and(|list| list.voter_addresses().any(|voter| voter == node));
        host.list_in_use(node).is_none() || !host.runs() && !votes
    }

    /// Whether any daemon receives a node's heartbeats.
    pub(super) fn is_heard(&self, node: IpAddr) -> bool {
        self.hosts.iter().any(|(other, host)| *other != node && host.sees(node).is_some_and(|it| it.up))
    }

    /// Whether a node's beacons arrive, and its heartbeats do not.
    pub(super) fn sends_only_beacons(&self, node: IpAddr) -> bool {
        let hears_beacons = |host: &HostState| {
            host.status.as_ref().zip(host.sees(node)).is_some_and(|(status, it)| {
                let is_reached = status.beacons.iter().any(|link| link.reaches.contains(&it.number));
                !it.up && (is_reached || crate::report::beacons::serves_unheard(status, it))
            })
        };
        !self.is_heard(node) && self.hosts.values().any(hears_beacons)
    }
}
