//! Tables of how host 1 classifies the senders of beacons.
//!
//! `voter`, `paired` and `sole_voter` build a node. Functions such as `earlier` and `foreign` then change one thing about it.
//!
//! `senders.rs` defines the relations, and `frame.rs` the fields of a `Sender`. The numbers are arbitrary: equal `list_name`s
//! mean the same node list, equal `founded`s the same cluster, and `version` orders the lists.

use standin_base::time::Instant;
use standin_leases::Plants;
use standin_leases::membership::nodes_digest;
use standin_leases::node_list::{GENERATION_SHIFT, NodeList};

use super::Relation::{self, Itself, Member, Rival};
use super::{FormerPartners, Partner, Peers, Sender, Senders};
use crate::testing::host;

/// What the receiver knows of the sender apart from its beacon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Known {
    /// Its heartbeats arrive.
    Up,
    /// Its heartbeats do not arrive.
    Silent,
    /// Its heartbeats arrive, but none has shown that it knows of the end of its pair.
    FormerPartner,
}

/// A node of a cluster that needs a majority.
fn voter(number: u8) -> Sender {
    Sender {
        address: host(number),
        list_name: 50,
        founded: 1_000,
        version: (5, 0),
        is_paired: false,
        needs_majority: true,
        has_partner: false,
        daemon: number.into(),
        pair: 0,
    }
}

/// A node of the pair of hosts 1 and 2.
fn paired(number: u8) -> Sender {
    let pair = nodes_digest(&[host(1), host(2)]);
    Sender { is_paired: true, needs_majority: false, has_partner: true, pair, ..voter(number) }
}

/// The only voter of its cluster.
fn sole_voter(number: u8) -> Sender {
    Sender { needs_majority: false, ..voter(number) }
}

/// The node with the previous node list.
fn earlier(sender: Sender) -> Sender {
    Sender { list_name: 40, version: (4, 0), ..sender }
}

/// The node with the next node list.
fn later(sender: Sender) -> Sender {
    Sender { list_name: 60, version: (5, 1), ..sender }
}

/// The node after its quorum was forced.
fn forced(sender: Sender) -> Sender {
    Sender { list_name: 70, version: (1 << GENERATION_SHIFT, 0), ..sender }
}

/// The node in a cluster that was founded separately.
fn foreign(sender: Sender) -> Sender {
    Sender { list_name: 80, founded: 2_000, ..sender }
}

/// The node before it has committed its first list.
fn blank(sender: Sender) -> Sender {
    Sender { list_name: 10, founded: 0, version: (0, 0), ..sender }
}

/// Another daemon with the same node address.
fn cloned(sender: Sender) -> Sender {
    Sender { daemon: 99, ..sender }
}

/// The node as it is decoded from a frame without a trailer, which names no daemon.
fn unnamed(sender: Sender) -> Sender {
    Sender { needs_majority: false, has_partner: false, daemon: 0, pair: 0, ..sender }
}

/// How host 1 classifies a sender.
struct Verdict {
    relation: Relation,
    /// Whether the sender's beacons would bind host 1 if it were a rival.
    is_binding: bool,
}

/// Classifies `sender` on host 1, which `own` describes and whose node list has the hosts 1 to 3.
fn judge(own: Sender, sender: Sender, known: Known) -> Verdict {
    let mut peers = Peers::default();
    peers.follow(Instant::START, host(1), Some(&NodeList::from_config(&[1, 2, 3].map(host))));
    if let Some(peer) = peers.get_mut(sender.address) {
        peer.up = known != Known::Silent;
    }

    let mut former = FormerPartners::default();
    if known == Known::FormerPartner {
        former.add(Instant::START, sender.address);
    }

    let partner = own.is_paired.then(|| Partner::new(host(1), host(2), Plants::default()));
    let senders = Senders { own: &own, partner: partner.as_ref(), former: &former, peers: &peers };
    Verdict { relation: senders.relation(&sender), is_binding: senders.is_binding(&sender) }
}

#[test]
fn each_sender_gets_the_rule_that_keeps_it_from_this_node() {
    use Known::{FormerPartner, Silent, Up};

    for (case, own, sender, known, expected) in [
        ("this host's other interface", paired(1), paired(1), Silent, Itself),
        ("this daemon under an earlier list", paired(1), foreign(paired(1)), Silent, Itself),
        ("a clone in a majority", voter(1), cloned(voter(1)), Silent, Itself),
        ("a clone with an earlier list", voter(1), cloned(earlier(voter(1))), Silent, Itself),
        ("a clone in a pair", paired(1), cloned(paired(1)), Silent, Rival),
        ("a clone of a sole voter", sole_voter(1), cloned(sole_voter(1)), Silent, Rival),
        ("an unnamed daemon with this node address", paired(1), unnamed(paired(1)), Silent, Rival),
        ("another cluster with this node address", voter(1), cloned(foreign(voter(1))), Silent, Rival),
        ("the partner", paired(1), paired(2), Silent, Relation::Partner),
        ("the partner with a later list", paired(1), later(paired(2)), Silent, Relation::Partner),
        ("an unnamed partner", paired(1), unnamed(paired(2)), Silent, Relation::Partner),
        ("another pair with the same node addresses", paired(1), foreign(paired(2)), Silent, Rival),
        ("a partner in a new pair", paired(1), Sender { pair: 7, ..later(paired(2)) }, Up, Rival),
        ("a partner that has ended the pair", paired(1), later(voter(2)), Up, Rival),
        ("a partner that has yet to begin the pair", paired(1), earlier(voter(2)), Up, Member),
        ("a node that joins this pair", paired(1), voter(3), Silent, Member),
        ("a voter", voter(1), voter(2), Silent, Member),
        ("a voter with the previous list", voter(1), earlier(voter(2)), Up, Member),
        ("a voter with the next list", voter(1), later(voter(2)), Up, Member),
        ("a silent voter with another list", voter(1), later(voter(2)), Silent, Rival),
        ("a voter before the first commit", voter(1), blank(voter(2)), Up, Member),
        ("a sole voter before the first commit", voter(1), blank(sole_voter(2)), Up, Rival),
        ("a voter whose quorum was forced", voter(1), forced(voter(2)), Up, Rival),
        ("a listed host in another cluster", voter(1), foreign(voter(2)), Up, Rival),
        ("an unlisted host with an earlier list", voter(1), earlier(voter(9)), Up, Rival),
        ("a former partner that is still a pair's node", voter(1), earlier(paired(2)), FormerPartner, Rival),
        ("a former partner that needs a majority", voter(1), later(voter(2)), FormerPartner, Member),
    ] {
        assert_eq!(judge(own, sender, known).relation, expected, "{case}");
    }
}

/// If any rival could bind a majority, forged beacons could delay any failover.
#[test]
fn only_a_former_partner_binds_a_majority() {
    for (case, own, sender, known, binds) in [
        ("another cluster", voter(1), foreign(voter(2)), Known::Silent, false),
        ("another pair", voter(1), foreign(paired(2)), Known::Silent, false),
        ("a former partner", voter(1), earlier(paired(2)), Known::FormerPartner, true),
        ("an unnamed former partner", voter(1), unnamed(earlier(paired(2))), Known::FormerPartner, true),
        ("a former partner in another majority", voter(1), forced(voter(2)), Known::FormerPartner, false),
        ("any rival of a pair", paired(1), foreign(voter(3)), Known::Silent, true),
        ("any rival of a sole voter", sole_voter(1), foreign(voter(3)), Known::Silent, true),
    ] {
        let verdict = judge(own, sender, known);
        assert_eq!(verdict.relation, Rival, "{case}");
        assert_eq!(verdict.is_binding, binds, "{case}");
    }
}
