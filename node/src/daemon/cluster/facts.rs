//! What the host observes, on its way to the machine as facts.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use standin_cluster::{Cluster, Fact, KeyStatus, OtherHolder, PeerKey, Responders};
use standin_core::host;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::task::spawn_local;

use crate::net::addresses::uplinks::Uplinks;
use crate::net::addresses::vrfs::Vrfs;
use crate::net::{self, Net};
use crate::runtime::cluster_key::peers::{Has, Peers};

/// The connection to the kernel, whose reports become [`Fact::Host`]. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Kernel {
    pub(super) net: Net,
    reports: Rc<RefCell<UnboundedReceiver<host::Fact>>>,
    pub(super) facts: UnboundedSender<Fact>,
}

impl Kernel {
    /// Opens it. The interfaces and addresses that exist now are in `facts` when this returns.
    pub(super) async fn open(facts: UnboundedSender<Fact>) -> io::Result<Self> {
        let (report, reports) = unbounded_channel();
        let kernel = Self { net: Net::open(report).await?, reports: Rc::new(reports.into()), facts };
        kernel.forward();
        let Self { reports, facts, .. } = kernel.clone();
        spawn_local(async move {
            while let Some(fact) = poll_fn(|cx| reports.borrow_mut().poll_recv(cx)).await {
                let _ = facts.send(Fact::Host(fact));
            }
        });
        Ok(kernel)
    }

    /// Returns once all earlier changes are queued as facts, which the driver delivers before any later job result.
    pub(super) async fn settle(&self) {
        self.net.settle().await;
        self.forward();
    }

    /// Queues the first [`Fact::OtherVrfs`], which has to precede the removal of leftover addresses.
    pub(super) async fn report_other_vrfs(&self, names: &BTreeSet<String>) {
        let others = self.net.in_other_vrfs(&mut Vrfs::default(), names).await.unwrap_or_default();
        if !others.is_empty() {
            let _ = self.facts.send(Fact::OtherVrfs(others));
        }
    }

    /// Reports [`Fact::InterfaceProblems`], [`Fact::OtherVrfs`] and [`Fact::MacChanged`] for the interfaces that are sent to the result, until that is dropped.
    pub(super) fn watch_uplinks(&self) -> watch::Sender<BTreeSet<String>> {
        let (Self { net, facts, .. }, (sender, mut names)) = (self.clone(), watch::channel(BTreeSet::new()));
        spawn_local(async move {
            let (mut uplinks, mut reported) = (Uplinks::default(), BTreeMap::new());
            let mut macs = BTreeMap::new();
            let (mut vrfs, mut in_other_vrfs) = (Vrfs::default(), BTreeMap::new());
            loop {
                tokio::select! {
                    () = net.links_changed() => {}
                    changed = names.changed() => if changed.is_err() { return },
                }
                let names = names.borrow_and_update().clone();
                if let Ok(others) = net.in_other_vrfs(&mut vrfs, &names).await
                    && others != in_other_vrfs
                {
                    in_other_vrfs.clone_from(&others);
                    let _ = facts.send(Fact::OtherVrfs(others));
                }
                if let Ok(now) = net.macs(&names).await {
                    for (name, before) in std::mem::replace(&mut macs, now) {
                        if macs.get(&name).is_some_and(|mac| *mac != before) {
                            let _ = facts.send(Fact::MacChanged(name));
                        }
                    }
                }
                // After an error the kernel's state is listed anew, which counts as a change.
                if let Ok(problems) = net.interface_problems(&mut uplinks, &names).await
                    && problems != reported
                {
                    reported.clone_from(&problems);
                    let _ = facts.send(Fact::InterfaceProblems(problems));
                }
            }
        });
        sender
    }

    fn forward(&self) {
        while let Ok(fact) = self.reports.borrow_mut().try_recv() {
            let _ = self.facts.send(Fact::Host(fact));
        }
    }
}

/// Watches for other devices that answer for this node's addresses.
#[derive(Debug)]
pub(super) struct DuplicateWatch {
    /// None once listening has failed.
    net: Option<Net>,
    revision: Option<[u64; 3]>,
    reported: Vec<net::OtherHolder>,
    responders: Option<Arc<Responders>>,
}

impl DuplicateWatch {
    pub(super) const fn new(net: Net) -> Self {
        Self { net: Some(net), revision: None, reported: Vec::new(), responders: None }
    }

    /// A fact at the first call, and whenever the second holders or the proxies have changed.
    pub(super) fn new_responders(&mut self) -> Option<Fact> {
        let responders = self.net.as_ref()?.responders();
        let before = self.responders.replace(Arc::clone(&responders));
        (before != self.responders).then(|| Fact::Responders(Responders::clone(&responders)))
    }

    /// A fact if another host has answered for a provisional address since the last call.
    pub(super) fn new_claim(&self) -> Option<Fact> {
        self.net.as_ref()?.take_provisional_claim().then_some(Fact::ProvisionalClaimed)
    }

    /// Watches the addresses that the node holds now. Returns a fact if other devices have appeared or gone.
    pub(super) fn follow(&mut self, cluster: &Cluster) -> Option<Fact> {
        let (net, revision) = (self.net.as_ref()?, cluster.defended_revision());
        net.set_provisional(cluster.provisional_addresses());
        if self.revision.replace(revision) != Some(revision)
            && let Err(error) = net.hold_announced(&cluster.defended_places())
        {
            tracing::warn!(%error, "cannot receive ARP or neighbour advertisements: duplicate addresses are not detected");
            self.net = None;
            return None;
        }
        self.reported = Some(net.other_holders()).filter(|others| *others != self.reported)?;
        let others = self.reported.iter().map(|other| OtherHolder::new(other.address, other.mac.clone()));
        Some(Fact::OtherHolders(others.collect()))
    }
}

/// What is known of the nodes' keys.
pub(super) fn of_keys(peers: &Peers) -> Fact {
    let key = |has: Has| match has {
        Has::This => PeerKey::This,
        Has::Older => PeerKey::Older,
        Has::Other => PeerKey::Other,
        Has::None => PeerKey::None,
    };
    Fact::Key(KeyStatus {
        file: Some(peers.key_file.display().to_string()),
        accept_without_key: false,
        peers: peers.peers.iter().map(|(node, has)| (*node, key(*has))).collect(),
    })
}
