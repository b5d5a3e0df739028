//! The lease protocol's datagrams, and the node list that a node stores on disk.

use std::collections::BTreeSet;

use standin_ctdb::files::node_list;
use standin_leases::Member;
use standin_leases::message::{Envelope, Message, ObsoleteHeartbeat, Report};
use standin_leases::node_list::{NODES_MAX, NodeList};

/// A datagram that decodes means the same after it is encoded again, and is rejected when it is cut short.
pub(crate) fn datagram(bytes: &[u8]) {
    let is_obsolete = ObsoleteHeartbeat::recognise(bytes).is_some();
    let received = match Message::decode(bytes) {
        Ok(received) => received,
        Err(error) => return assert!(!error.to_string().is_empty()),
    };
    let extended = Message::decode(&[bytes, b"more"].concat());
    assert!(!is_obsolete, "an obsolete heartbeat is decoded");
    assert_eq!(extended.as_ref(), Ok(&received), "what a later release appends is ignored");

    let encoded = encode(&received);
    assert!(encoded.len() <= bytes.len(), "a datagram grows when it is passed on");
    let again = Message::decode(&encoded).expect("what a node encodes, a node decodes");
    assert_eq!(without_digest(&again), without_digest(&received));
    assert!(Message::decode(&encoded[..encoded.len() - 1]).is_err(), "a truncated datagram is accepted");
    if let Message::Heartbeat { report, .. } | Message::Vote { report, .. } = &again.message
        && let Some(lists) = &report.lists
    {
        assert_eq!(report.digest, lists.digest(), "the encoding is not canonical");
        assert!(lists.coming.iter().all(|address| lists.holds.contains(address)));
    }

    if let Message::NodeList { list, .. } = &received.message {
        is_consistent(list);
        assert_eq!(node_list::parse(&node_list::write(list)).as_ref(), Ok(&**list), "it cannot be stored");
    }
}

/// A node list file that parses is consistent, and is the same list after it is written or sent to a peer.
pub(crate) fn node_list_file(file: &[u8]) {
    let text = String::from_utf8_lossy(file);
    match node_list::parse(&text) {
        Ok(list) => {
            is_consistent(&list);
            survives_disk_and_network(&list);
            let numbered = node_list::numbered(&list);
            let addresses = numbered.iter().filter_map(|(number, address)| Some((number, address?)));
            assert!(addresses.eq(list.iter().map(|(member, entry)| (member.0, entry.address))));
        }
        Err(problem) => assert!((1..=text.lines().count().max(1)).contains(&problem.line), "{problem:?}"),
    }
}

/// The list is the same after it is stored and after it is sent.
pub(crate) fn survives_disk_and_network(list: &NodeList) {
    assert_eq!(node_list::parse(&node_list::write(list)).as_ref(), Ok(list));
    let message = Message::NodeList { list: Box::new(list.clone()), is_committed: true };
    let sent = Envelope { from: Member(0), voters: list.name(), message };
    // A file has to open whatever its length; a datagram has a limit.
    let fits = list.iter().count() <= NODES_MAX;
    // What a node has promised is stored with its list, but not sent.
    let received = Message::decode(&encode(&sent)).ok();
    assert_eq!(received.as_ref().map(encode), fits.then(|| encode(&sent)));
    if let Some(Envelope { message: Message::NodeList { list: received, .. }, .. }) = received {
        assert!(received.version == list.version && received.iter().eq(list.iter()));
    }
}

fn is_consistent(list: &NodeList) {
    assert!(list.voters().next().is_some(), "no node votes");
    let mut seen = BTreeSet::new();
    for (member, entry) in list.iter() {
        assert!(seen.insert(entry.address.to_canonical()), "{} is listed twice", entry.address);
        assert!(!entry.address.is_unspecified() && !entry.address.is_multicast());
        assert_eq!(list.find(entry.address), Some(member));
    }
}

fn encode(datagram: &Envelope) -> Vec<u8> {
    let mut bytes = Vec::new();
    datagram.message.encode(datagram.from, datagram.voters, &mut bytes);
    bytes
}

/// The digest of address lists is that of their bytes, which a sender need not have sorted.
fn without_digest(datagram: &Envelope) -> Envelope {
    let mut datagram = datagram.clone();
    if let Message::Heartbeat { report, .. } | Message::Vote { report, .. } = &mut datagram.message
        && let Report { digest, lists: Some(_), .. } = report
    {
        *digest = 0;
    }
    datagram
}
