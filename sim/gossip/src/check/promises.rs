//! The names that failures have in a Redis Cluster, and where each promise is explained.

use standin_sim_engine::check::Promise;

/// Every promise: its name, its check, its page.
pub(crate) const PROMISES: &[Promise] = &[
    ("unknown-sender-is-ignored", "membership", "docs/development/redis-cluster-protocol.md, Messages"),
    ("clusters-stay-apart", "membership", "docs/development/redis-cluster-protocol.md, Joining"),
    ("handshakes-end", "membership", "docs/development/redis-cluster-protocol.md, Joining"),
    (
        "forgotten-node-stays-away",
        "membership",
        "docs/development/redis-cluster-protocol.md, Forgetting a node",
    ),
    ("one-vote-per-epoch", "votes", "docs/development/redis-cluster-protocol.md, Election"),
    ("vote-is-durable", "votes", "docs/development/redis-cluster-protocol.md, Election"),
    ("election-delay-follows-rank", "elections", "docs/development/redis-cluster-protocol.md, Election"),
    ("winner-has-majority", "elections", "docs/development/redis-cluster-protocol.md, Election"),
    ("winner-has-later-epoch", "elections", "docs/development/redis-cluster-protocol.md, Election"),
    ("one-winner-per-epoch", "elections", "docs/development/redis-cluster-protocol.md, Election"),
    ("config-epoch-grows", "config-epochs", "docs/development/redis-cluster-protocol.md, Slots"),
    ("epoch-is-durable", "config-epochs", "docs/development/redis-cluster-protocol.md, State file"),
    (
        "fail-needs-a-majority",
        "failure-detection",
        "docs/development/redis-cluster-protocol.md, Failure detection",
    ),
    (
        "fail-is-cleared-by-rule",
        "failure-detection",
        "docs/development/redis-cluster-protocol.md, Failure detection",
    ),
    ("later-epoch-owns-slot", "slot-ownership", "docs/development/redis-cluster-protocol.md, Slots"),
    ("stale-owner-gets-update", "slot-updates", "docs/development/redis-cluster-protocol.md, Slots"),
    ("minority-stops", "minority-stops", "docs/development/redis-cluster-protocol.md, Cluster state"),
    ("converged-after-heal", "convergence", "docs/simulator/reference.md, What is checked"),
    ("epochs-unique", "convergence", "docs/development/redis-cluster-protocol.md, Slots"),
    ("replica-equals-master", "replica-data", "docs/simulator/reference.md, What is checked"),
    (
        "manual-failover-loses-nothing",
        "replica-data",
        "docs/development/redis-cluster-protocol.md, Manual failover",
    ),
    ("acknowledged-write-is-kept", "acknowledged-writes", "docs/simulator/reference.md, What is checked"),
    ("slot-loss-needs-a-failover", "acknowledged-writes", "docs/simulator/reference.md, What is checked"),
    ("witness-answers-pings", "witnesses", "docs/development/redis-cluster-protocol.md, State file"),
    ("vote-status-is-true", "witnesses", "docs/redis/reference.md, Whether the vote counts"),
    ("witness-serves-its-network", "witness-harm", "docs/redis/reference.md, Clients without a password"),
    ("witness-slot-is-harmless", "witness-harm", "docs/redis/reference.md, Whether the slot does harm"),
];
