//! A node that needs a majority acquires an address only after other voters have reserved it, judged by what all send.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use standin_base::bytes::Reader;
use standin_leases::lists::{Lists, take_addresses};
use standin_leases::message::Message;
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::ids::HostId;

use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::Observer;
use crate::check::observe::wire::Sent;
use crate::check::{Rule, Verdict};

/// Where the refused addresses follow a grant, and what precedes them.
const REFUSED: (usize, &[u8]) = (68, b"RFSD");

#[derive(Default)]
pub(super) struct Permits {
    nodes: BTreeMap<HostId, Node>,
    /// A grant may have gone to either of two daemons with one address.
    has_seen_clone: bool,
    looked: u64,
}

/// What one incarnation has sent under one node list.
#[derive(Default)]
struct Node {
    identity: (u64, u64),
    /// The digest of its last heartbeat's lists, and those if it had them.
    lists: (u64, Option<Arc<Lists>>),
    /// For each new address that it does not serve yet: the first heartbeat that has named it, and who has reserved it since.
    coming: BTreeMap<IpAddr, (u64, HostSet)>,
}

impl Rule for Permits {
    const NAME: &'static str = "permits";
    const PROMISE: &'static str = "An address is acquired only when a majority has reserved it.";
    const READS_WIRE: bool = true;

    fn sent(&mut self, seen: &Observer, sent: &Sent<'_>) -> Verdict {
        if let Message::Answer { number, life, .. } = sent.envelope.message
            && let Some(node) =
                self.nodes.get_mut(&sent.to).filter(|it| it.identity.0 == life && !it.coming.is_empty())
        {
            let list = sent.bytes.get(REFUSED.0..).and_then(|rest| rest.strip_prefix(REFUSED.1));
            let refused =
                list.and_then(|list| take_addresses(&mut Reader::new(list)).ok()).unwrap_or_default();
            for (_, (_, by)) in
                node.coming.iter_mut().filter(|(one, it)| number >= it.0 && !refused.contains(*one))
            {
                *by = by.with(sent.host);
            }
        }
        let Message::Heartbeat { number, ref report, .. } = sent.envelope.message else { return Ok(()) };
        self.has_seen_clone |= sent.daemon.address() != seen.layout.address(sent.host);
        let (node, identity) =
            (self.nodes.entry(sent.host).or_default(), (report.life, sent.envelope.voters));
        if node.identity != identity {
            *node = Node { identity, ..Node::default() };
        }
        if node.lists.0 == report.digest && node.lists.1.is_some() || self.has_seen_clone {
            return Ok(());
        }
        let (_, before) = std::mem::replace(&mut node.lists, (report.digest, report.lists.clone()));
        let Some((before, lists)) = before.zip(report.lists.as_ref()) else {
            node.coming.clear();
            return Ok(());
        };
        let new =
            lists.holds.iter().filter(|one| !before.holds.contains(*one) && !before.leaving.contains(*one));
        node.coming.extend(new.map(|one| (*one, (number, HostSet::default()))));
        let list =
            sent.daemon.node_list().filter(|list| !list.is_pair() && list.name() == sent.envelope.voters);
        let needed = list.map_or(0, |list| list.voters().count() / 2);
        for (address, (_, by)) in node.coming.extract_if(.., |one, _| !lists.coming.contains(one)) {
            self.looked += 1;
            if lists.holds.contains(&address) && (by.len() as usize) < needed {
                let what = format!(
                    "{} serves {address}, which only {} other voters have reserved",
                    sent.host,
                    by.len()
                );
                return Err(Violation::safety("address-has-permit", what));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
