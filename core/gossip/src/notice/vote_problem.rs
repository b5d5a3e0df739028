//! What can be wrong with a witness, each with its remedy.

use core::net::{IpAddr, SocketAddr};

use standin_base::kinds::{problems, with_texts};
use standin_base::time::Duration;

problems! {
    /// A problem of a witness. Its text ends with the remedy.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum VoteProblem {
        /// The cluster has another node in this one's place.
        "state-lost" StateLost =>
            "the cluster remembers another node in its place, so its state file was probably lost. Run CLUSTER \
             FORGET with the old ID (marked noaddr in CLUSTER NODES) on every node, then CLUSTER ADDSLOTS with \
             its slot and CLUSTER MEET here";
        /// It knows no other node.
        "not-joined" NotJoined => "it is in no cluster. Add it with `redis-cli --cluster add-node`";
        /// Only masters with slots vote.
        "no-slot" NoSlot => "it owns no slot. Give it an empty one with CLUSTER SETSLOT";
        /// It and the masters that it reaches are no majority.
        "isolated" Isolated => "it reaches too few masters. Check that they run, and that their bus ports are open";
        /// A node answers, but does not connect to this one.
        "not-known" NotKnown {
            /// The client address of one such node.
            node: SocketAddr,
        } => "{node} does not connect to it. Open this node's bus port and check `announce-ip`; if that does not \
              help, run CLUSTER MEET {} {} here", node.ip(), node.port();
        /// The last write of the state file failed.
        "cannot-save" CannotSave => "its state file cannot be written. Free disk space, or repair `dir`";
        /// A write of the state file takes half as long as an election may.
        "slow-disk" SlowDisk => "writing its state file takes too long for an election. Move `dir` to a faster disk";
        /// No master that was asked has this node's timeout.
        "node-timeout" NodeTimeout {
            /// This node's.
            own: Duration,
            /// The longest of the masters'.
            masters: Duration,
        } => "its node timeout is {own}, but the masters have {masters}. Remove `node-timeout` from its file and \
              restart it, or run CONFIG SET cluster-node-timeout {} and CONFIG REWRITE here", masters.0 / 1_000;
        /// It owns more than one slot.
        "extra-slots" ExtraSlots {
            /// How many it owns.
            slots: u32,
        } => "it owns {slots} slots, in which no keys can be stored. Move {} of them to other masters with \
              `redis-cli --cluster reshard`", slots.saturating_sub(1);
        /// There are fewer than three votes, so the survivors of any loss are no majority.
        "too-few-masters" TooFewMasters =>
            "no replica can be elected, because a majority needs the vote of the failed master. Add a master with \
             slots, or another witness, on a host of its own";
        /// One host has at least half of the votes.
        "host-majority" HostMajority {
            /// Its address.
            host: IpAddr,
            /// The masters with slots on it.
            votes: u32,
            /// All masters with slots.
            all: u32,
        } => "host {host} has {votes} of {all} votes, so no replica can be elected if it is lost. Run CLUSTER FAILOVER \
              on a replica on another host, or move the witness if it runs there";
        /// One availability zone has at least half of the votes.
        "zone-majority" ZoneMajority {
            /// A host in that zone.
            host: IpAddr,
            /// The masters with slots in it.
            votes: u32,
            /// All masters with slots.
            all: u32,
        } => "the zone of {host} has {votes} of {all} votes, so no replica can be elected if it is lost. Run CLUSTER \
              FAILOVER on a replica in another zone, or move the witness if it runs there";
        /// A master has no working replica on another host that stands for election.
        "no-replica" NoReplica {
            /// The client address of one such master.
            master: SocketAddr,
        } => "master {master} has no replica on another host that could be elected. Start or add one, and check its \
              `cluster-replica-no-failover` and its link to the master";
        /// A node requires full coverage, and the witness's file does not accept that.
        "full-coverage" FullCoverage {
            /// The client address of one such node.
            node: SocketAddr,
        } => "{node} requires full coverage, so with a slot here the whole cluster stops while this witness is down. \
              Set `cluster-require-full-coverage no` on every Redis node. To accept that risk instead, set \
              `require-full-coverage` to true in this witness's file and restart it";
        /// A master has replicas to spare, and Redis moves one to any master with slots that has none.
        "replica-migration" ReplicaMigration {
            /// The client address of that master or one of its replicas.
            node: SocketAddr,
        } => "{node} allows replica migration in a shard with several replicas, so with a slot here one of them moves \
              to this witness and stops replicating. Set `cluster-allow-replica-migration no` on every Redis node";
        /// A Redis node replicates the witness.
        "stray-replica" StrayReplica {
            /// Its client address.
            replica: SocketAddr,
        } => "{replica} replicates this witness, which has no data. Set `cluster-allow-replica-migration no` on every \
              Redis node, then run CLUSTER REPLICATE there with the ID of its master";
        /// A node does not answer the witness's queries.
        "settings-unknown" SettingsUnknown {
            /// The client address of one such node.
            node: SocketAddr,
        } => "{node} does not answer CONFIG GET or CLUSTER COUNTKEYSINSLOT, so this witness cannot tell whether its \
              slot harms the cluster. Check that node's client port, `requirepass`, `data-nodes` and the permissions of \
              `data-node-user`. Every Redis node should have `cluster-require-full-coverage no` and \
              `cluster-allow-replica-migration no`";
    }
}

with_texts! {
    /// Why a witness refuses a slot. Its text ends with the remedy.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum SlotHarm {
        /// A setting of another node.
        Setting(problem: VoteProblem) => "{problem}";
        /// The slot has this many keys.
        Keys(keys: u64) => "it has keys ({keys}), which its owner would delete. Choose a slot that no key uses";
    }
}

impl VoteProblem {
    /// Whether a failover that needs this witness would fail, or be late.
    #[must_use]
    pub fn costs_the_vote(&self) -> bool {
        match self {
            Self::StateLost
            | Self::NotJoined
            | Self::NoSlot
            | Self::Isolated
            | Self::NotKnown { .. }
            | Self::CannotSave
            | Self::SlowDisk => true,
            Self::NodeTimeout { own, masters } => own > masters,
            Self::ExtraSlots { .. }
            | Self::TooFewMasters
            | Self::HostMajority { .. }
            | Self::ZoneMajority { .. }
            | Self::NoReplica { .. }
            | Self::FullCoverage { .. }
            | Self::ReplicaMigration { .. }
            | Self::StrayReplica { .. }
            | Self::SettingsUnknown { .. } => false,
        }
    }

    /// Whether it often appears for a moment when another node fails.
    pub(crate) const fn is_often_brief(&self) -> bool {
        matches!(
            self,
            Self::TooFewMasters
                | Self::HostMajority { .. }
                | Self::ZoneMajority { .. }
                | Self::NoReplica { .. }
                | Self::SettingsUnknown { .. }
        )
    }
}
