//! The rules for changing the node list, checked on the wire: each proposal, acknowledgement and commit.

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::message::Message;
use standin_leases::node_list::{ListVersion, NodeList};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::disk::Disk;
use standin_sim_engine::world::ids::HostId;

use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Daemon, Observer};
use crate::check::observe::wire::Sent;
use crate::check::{Rule, Verdict};
use crate::daemon::Simulated;
use crate::host;

/// The start-up silence, and the time between two lists, are never shorter.
const SILENCE: Duration = Duration::from_millis(700);

#[derive(Default)]
pub(super) struct ListChanges {
    senders: SortedMap<HostId, Sender>,
    /// Who has acknowledged each version. That can precede the proposal in `senders`, which needs its predecessor to be observed.
    acknowledged: SortedMap<ListVersion, HostSet>,
    /// A clone acknowledges in another host's name.
    had_clone: bool,
    looked: u64,
}

/// What a daemon has sent under its present list.
struct Sender {
    life: u32,
    list: u64,
    since: Instant,
    /// Its last proposal.
    proposal: Option<NodeList>,
}

/// Whether two voters that need each other stay, and no other node is listed to stay.
fn begins_pair(old: &NodeList, new: &NodeList) -> bool {
    let voters: Vec<_> = old.voter_addresses().collect();
    !old.is_pair() && voters.len() == 2 && old.has_staying_nodes(&voters) && new.iter().eq(old.iter())
}

/// Why `new` may not follow `old`.
fn wrong_step(old: &NodeList, new: &NodeList) -> Option<&'static str> {
    let votes = |list: &NodeList, member| list.get(member).is_some_and(|entry| entry.votes);
    let promoted = || new.voters().filter(|member| !votes(old, *member));
    let demoted = old.voters().filter(|member| !votes(new, *member)).count();
    let changes = promoted().count() + demoted;
    let is_joining = old.iter().any(|(_, entry)| entry.stays && !entry.votes);
    let still_lost = old.lost().filter(|member| new.get(*member).is_some_and(|entry| !entry.votes));
    Some(match () {
        () if new.version <= old.version => "has no later version",
        () if new.founded().is_none() || old.founded().is_some() && !new.is_of_same_cluster(old) => {
            "lacks the cluster's identity"
        }
        () if changes > 1 => "changes more than one vote",
        () if changes > 0 && new.version.term != old.version.term => {
            "changes a vote, although it is this leader's first"
        }
        () if promoted().any(|member| old.get(member).is_none_or(|entry| !entry.stays)) => {
            "promotes a node that was not joining"
        }
        () if old.iter().any(|(member, entry)| entry.stays && new.find(entry.address) != Some(member)) => {
            "removes or renumbers a node that was not leaving"
        }
        () if demoted > 0 && is_joining && new.voters().count() < 3 => {
            "leaves fewer than three voters while a new node lacks its vote"
        }
        () if !new.lost().eq(still_lost) => "misstates which nodes a forced quorum has lost",
        () if new.is_pair() && old.voters().count() > 2 => "begins a pair while a third node may still vote",
        () if old.is_pair() && changes == 0 && !new.is_pair() => "ends a pair without changing its voters",
        () if new.version.term == old.version.term && new.iter().eq(old.iter()) && !begins_pair(old, new) => {
            "changes nothing"
        }
        () => return None,
    })
}

/// Why the files do not permit a leader to go from `old` to `new`.
fn lacking_consent(seen: &Observer, sent: &Sent<'_>, old: &NodeList, new: &NodeList) -> Option<&'static str> {
    let (leader, configured) = (sent.host, &sent.daemon.config().nodes);
    let (it, from) = (seen.hosts.get(leader), seen.horizon(seen.hosts.now)?);
    (old.founded().is_some() && it.daemon.was(Daemon::Running, from) && it.nodes.since < seen.hosts.now)
        .then_some(())?;
    let objects = |node| {
        seen.layout.host_at(node).is_some_and(|host| {
            let nodes = seen.hosts.get(host).nodes;
            nodes.value != it.nodes.value
                && nodes.since <= from
                && seen.lists.sends_to(&seen.hosts, host, leader, from)
        })
    };
    let objectors = old.voter_addresses().filter(|node| objects(*node)).count();
    Some(match () {
        // The same input has completed a reload, which the observer has yet to see.
        () if *configured != it.file.nodes && new.has_staying_nodes(configured) => return None,
        () if !new.has_staying_nodes(&it.file.nodes) => "does not lead to the nodes of its file",
        () if it.file.nodes.iter().any(|node| old.find(*node).is_some() && objects(*node))
            && seen.lists.get(leader).since <= from =>
        {
            "names a running node with another file"
        }
        () if !old.has_staying_nodes(&it.file.nodes) && objectors * 2 >= old.voters().count() => {
            "no majority has in its file"
        }
        () => return None,
    })
}

/// Whether these hosts' acknowledgements let a leader commit `new`.
fn may_commit(seen: &Observer, leader: HostId, [old, new]: [&NodeList; 2], acknowledged: HostSet) -> bool {
    let has = |node: &_| {
        seen.layout.host_at(*node).is_some_and(|host| host == leader || acknowledged.contains(host))
    };
    let has_majority = |list: &NodeList| {
        let is_pair = old.is_pair() && list.voters().eq(old.voters());
        is_pair || list.voter_addresses().filter(has).count() * 2 > list.voters().count()
    };
    has_majority(old)
        && has_majority(new)
        && new.voter_addresses().all(|node| has(&node) || old.voter_addresses().any(|it| it == node))
}

/// Whether this version, or a later one, is on a disk as committed or promised.
fn has_stored(disk: &Disk, version: ListVersion) -> bool {
    let bytes = disk.read(host::NODE_LIST).unwrap_or_default();
    let wanted =
        [version.term.number, version.term.leader.0.into(), version.term.incarnation, version.number.into()];
    ["made ", "promised "].iter().any(|word| {
        String::from_utf8_lossy(bytes).split_once(word).is_some_and(|(_, rest)| {
            rest.split_whitespace().take(4).filter_map(|number| number.parse::<u64>().ok()).ge(wanted)
        })
    })
}

fn violation(what: String) -> Verdict {
    Err(Violation::safety("list-change-follows-rules", what))
}

impl Rule for ListChanges {
    const NAME: &'static str = "list-changes";
    const PROMISE: &'static str =
        "The node list changes by one vote at a time, which both majorities have stored.";
    const READS_WIRE: bool = true;

    fn sent(&mut self, seen: &Observer, sent: &Sent<'_>) -> Verdict {
        let (host, list) = (sent.host, sent.envelope.voters);
        if self.had_clone {
            return Ok(());
        }
        if self.senders.get(&host).is_none_or(|it| (it.life, it.list) != (sent.life, list)) {
            let next = Sender { life: sent.life, list, since: sent.clock, proposal: None };
            if let Some(Sender { life, list: old, proposal: Some(new), .. }) = self.senders.insert(host, next)
                && (life, new.name()) == (sent.life, list)
                && let acknowledged = self.acknowledged.get(&new.version).copied().unwrap_or_default()
                && seen.lists.named(old).is_some_and(|old| !may_commit(seen, host, [old, &new], acknowledged))
            {
                return violation(format!(
                    "{host} has committed a list with only {} acknowledgements",
                    acknowledged.len()
                ));
            }
        }
        if let Message::NodeList { list: new, is_committed: false } = &sent.envelope.message
            && let Some(it) = self.senders.get_mut(&host)
            && it.proposal.as_ref().is_none_or(|last| last != &**new)
            && let Some(old) = seen.lists.named(list)
        {
            self.looked += 1;
            let last = it.proposal.replace(NodeList::clone(new));
            let why = match () {
                () if old.is_committed()
                    && sent.clock.since(it.since) < SILENCE
                    && !begins_pair(old, new) =>
                {
                    Some("follows the last too soon")
                }
                () if last.is_some_and(|last| last.version == new.version) => Some("reuses a version"),
                () => wrong_step(old, new).or_else(|| lacking_consent(seen, sent, old, new)),
            };
            return why.map_or(Ok(()), |why| violation(format!("{host} has proposed a list that {why}")));
        }
        if let Message::ListStored { version: made } = sent.envelope.message {
            if sent.clock.since(Instant::START) < SILENCE {
                return violation(format!("{host} has acknowledged a list during its start-up silence"));
            }
            if seen.lists.owns_stored_list(host, sent.disk) && !has_stored(sent.disk, made) {
                return violation(format!("{host} has acknowledged a version that is not on its disk"));
            }
            let hosts = self.acknowledged.entry(made).or_default();
            *hosts = hosts.with(host);
        }
        Ok(())
    }

    fn changed(&mut self, _: &Observer, world: &World<impl Simulated>) -> Verdict {
        self.had_clone |= world.members().any(|host| world.original_of(host).is_some());
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
