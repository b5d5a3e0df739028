//! A witness takes a slot from its owner only if that harms nothing. It asks the other nodes for their settings and
//! the owner for its keys, while the operator's CLUSTER SETSLOT waits. It also asks for the settings periodically.
//!
//! Both IMPORTING and NODE are checked. A key can be written until the owner is MIGRATING, and the owner deletes it
//! when it learns of the new claim.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::SocketAddr;

use standin_base::machine::{LinkId, Outbox};
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::super::config::Role;
use super::super::machine::{Gossip, NodeSettings, SetSlot, SettingsReport, UncountedSlot};
use super::super::notice::{Notice, SlotHarm};
use super::super::plant::Plant;
use super::super::resp::{Value, command, number};
use super::super::table::Ix;
use super::super::types::{NodeFlags, NodeId};
use super::cluster_write::parse_setslot;
use super::command_spec::CommandSpec;
use super::peer_questions::{Inquiry, field};
use super::request::{Outcome, Request, refuse};

/// How often each node is asked.
const POLL_PERIOD: Duration = Duration::from_secs(10);
/// Nodes that are asked for their settings at a time.
const ASKED_MAX: usize = 16;
/// After a node has become known, how long gossip may still bring its slots and further nodes.
const DISCOVERY_TIME: Duration = Duration::from_millis(1_500);
/// How long a new replica may take to name its master.
const MASTER_NAMED_WITHIN: Duration = Duration::from_secs(10);

const FULL_COVERAGE: &str = "cluster-require-full-coverage";
const MIGRATION: &str = "cluster-allow-replica-migration";
const BARRIER: &str = "cluster-migration-barrier";
/// A setting that only a server with data has.
const DATA_FILE: &str = "dbfilename";

/// The queries under way, and the request that waits for them.
#[derive(Clone, Debug, Default)]
pub(super) struct SlotChecks {
    /// When each open query for settings began.
    asked: SortedMap<NodeId, Instant>,
    polled: Instant,
    /// One request is checked at a time.
    current: Option<Check>,
    /// Numbers the queries for keys, so that a late reply is not taken for that of a later request.
    counts: u64,
}

#[derive(Clone, Copy, Debug)]
struct Check {
    client: LinkId,
    /// Earlier answers do not count: the operator may just have changed a setting.
    began: Instant,
    keys: KeyCount,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyCount {
    NotAsked,
    Asked {
        owner: Ix,
        query: u64,
    },
    /// `None` if the owner could not be asked.
    Ended {
        owner: Ix,
        keys: Option<u64>,
    },
}

impl SlotChecks {
    /// A client's request has been answered.
    pub(super) fn finish(&mut self, client: LinkId) {
        self.current.take_if(|check| check.client == client);
    }
}

impl Gossip {
    fn checks_slots(&self) -> bool {
        self.config.role == Role::Witness && self.wants_surveys()
    }

    /// The slot of a request that would bring it here from another node, unless that is refused anyway.
    fn incoming_slot(&self, call: &Request<'_>) -> Option<u16> {
        let (slot, what) = parse_setslot(self, call).ok()?;
        let is_incoming = match what {
            SetSlot::Importing(from) => from.is_some_and(|from| self.table.get(from).is_master()),
            SetSlot::Node(to) => to == Some(Ix::ME) && self.importing.contains_key(&slot),
            SetSlot::Migrating(_) | SetSlot::Stable => false,
        };
        (is_incoming && self.checks_slots() && self.may_take(&[slot]).is_ok()).then_some(slot)
    }

    /// Whether a request has to wait for the other nodes' answers.
    pub(super) fn awaits_slot_check(&mut self, call: &mut Request<'_>, row: &CommandSpec) -> bool {
        if row.name != "cluster|setslot" {
            return false;
        }
        let Some(slot) = self.incoming_slot(call) else { return false };
        // Right after `add-node`, a slot may only seem to have no owner.
        if self.is_discovering(call.now) {
            return true;
        }
        let Some(owner) = self.table.owner(slot) else { return false };

        let current = &mut self.questions.slot_checks.current;
        current.take_if(|check| !self.clients.all.contains_key(&check.client));
        let check =
            *current.get_or_insert(Check { client: call.link, began: call.now, keys: KeyCount::NotAsked });
        if check.client != call.link {
            return true;
        }

        // The keys are counted last, so that the count is not old when a silent node has timed out.
        match check.keys {
            KeyCount::Ended { owner: asked, .. } if asked == owner => false,
            KeyCount::Asked { .. } => true,
            KeyCount::NotAsked if self.ask_for_settings(call.now, call.out, check.began) => true,
            KeyCount::NotAsked | KeyCount::Ended { .. } => {
                let keys = match self.count_keys(call.now, call.out, owner, slot) {
                    Some(query) => KeyCount::Asked { owner, query },
                    None => KeyCount::Ended { owner, keys: None },
                };
                self.questions.slot_checks.current = Some(Check { keys, ..check });
                matches!(keys, KeyCount::Asked { .. })
            }
        }
    }

    /// Refuses a request that would bring a slot here, if the answers show that this would do harm.
    pub(super) fn refuse_harmful_slot(&mut self, call: &mut Request<'_>) -> Outcome {
        let Some(slot) = self.incoming_slot(call) else { return Ok(()) };
        let Some(owner) = self.table.owner(slot) else { return Ok(()) };
        let check = self.questions.slot_checks.current.filter(|check| check.client == call.link);
        let Some(Check { keys: KeyCount::Ended { keys, .. }, .. }) = check else {
            return refuse(
                "A witness asks the masters before it takes a slot, which it cannot do inside a transaction",
            );
        };

        let owner = self.table.get(owner).id;
        let mut harms: Vec<SlotHarm> = self.settings_against_a_slot().map(SlotHarm::Setting).collect();
        if let Some(keys @ 1..) = keys {
            harms.push(SlotHarm::Keys(keys));
        }
        if !harms.is_empty() && !self.config.plants.has(Plant::HarmfulSlotTaken) {
            self.cancel_import(slot);
            for &harm in &harms {
                call.out.notice(Notice::SlotRefused { slot, harm });
            }
            let reasons: Vec<String> = harms.iter().map(ToString::to_string).collect();
            return refuse(format!("This witness refuses slot {slot}: {}", reasons.join(". Also, ")));
        }

        self.redis_settings.uncounted =
            keys.is_none().then_some(UncountedSlot { slot, owner, asked: call.now });
        let unanswered = self.unanswering_nodes().next().map(|(_, node)| node);
        call.out.notice(match unanswered {
            Some(node) => Notice::SlotUnchecked { slot, node },
            None => Notice::SlotAccepted { slot, owner },
        });
        Ok(())
    }

    /// Whether gossip may be about to bring more of the cluster.
    fn is_discovering(&self, now: Instant) -> bool {
        self.table.iter().filter(|(at, node)| *at != Ix::ME && !node.in_handshake()).any(|(_, node)| {
            let lacks_master = node.flags.contains(NodeFlags::REPLICA) && node.master.is_none();
            now.since(node.since) < if lacks_master { MASTER_NAMED_WITHIN } else { DISCOVERY_TIME }
        })
    }

    /// Repeats the queries whose answers are old.
    pub(super) fn poll_settings(&mut self, now: Instant, out: &mut Outbox<Self>) {
        if !self.checks_slots() || now.since(self.questions.slot_checks.polled) < Duration::from_secs(1) {
            return;
        }
        self.questions.slot_checks.polled = now;

        let oldest = Instant(now.0.saturating_sub(POLL_PERIOD.0));
        self.ask_for_settings(now, out, oldest);

        if let Some(uncounted) = self.redis_settings.uncounted.filter(|slot| slot.asked < oldest) {
            let owner = self.table.find(&uncounted.owner);
            let query = owner.and_then(|owner| self.count_keys(now, out, owner, uncounted.slot));
            self.redis_settings.uncounted =
                query.is_some().then_some(UncountedSlot { asked: now, ..uncounted });
        }
    }

    /// Asks the nodes that were last asked before `oldest`. Returns whether any such answer is outstanding.
    fn ask_for_settings(&mut self, now: Instant, out: &mut Outbox<Self>, oldest: Instant) -> bool {
        let last_asked = |id: &NodeId| self.redis_settings.reports.get(id).map(|report| report.asked);
        let mut due = self.watched_nodes();
        due.retain(|node| last_asked(&node.id).is_none_or(|asked| asked < oldest));
        due.sort_by_key(|node| last_asked(&node.id));

        for node in &due {
            let asked = &mut self.questions.slot_checks.asked;
            if asked.len() < ASKED_MAX && !asked.contains_key(&node.id) {
                asked.insert(node.id, now);
                // Redis 6 takes one name at a time.
                let request = [FULL_COVERAGE, MIGRATION, BARRIER, DATA_FILE]
                    .map(|name| command(&[b"CONFIG", b"GET", name.as_bytes()]));
                self.inquire(now, out, Inquiry::Settings(node.id), node.address, &request);
            }
        }
        !due.is_empty()
    }

    /// Asks a node for the number of keys in a slot. Returns the number of the query, unless the node has no address.
    fn count_keys(&mut self, now: Instant, out: &mut Outbox<Self>, owner: Ix, slot: u16) -> Option<u64> {
        let node = self.table.get(owner);
        let id = node.id;
        let address = SocketAddr::new(node.address.ip?, node.address.port);
        self.questions.slot_checks.counts += 1;
        let query = self.questions.slot_checks.counts;

        // In Valkey 9, the first command counts only the selected database. Older servers lack the second.
        let slot = slot.to_string();
        let request = [
            command(&[b"CLUSTER", b"COUNTKEYSINSLOT", slot.as_bytes()]),
            command(&[b"CLUSTER", b"SLOT-STATS", b"SLOTSRANGE", slot.as_bytes(), slot.as_bytes()]),
        ];
        self.inquire(now, out, Inquiry::Keys { owner: id, query }, address, &request);
        Some(query)
    }

    /// A query has ended, with whatever replies have arrived.
    pub(super) fn inquiry_ended(&mut self, inquiry: Inquiry, replies: &[Value]) {
        match inquiry {
            Inquiry::Settings(id) => {
                if let Some(asked) = self.questions.slot_checks.asked.remove(&id) {
                    self.learn_settings(id, SettingsReport { asked, settings: read_settings(replies) });
                }
            }
            Inquiry::Keys { owner, query } => {
                let keys = replies.iter().filter_map(read_key_count).max();
                if keys.is_some() {
                    self.redis_settings.uncounted.take_if(|slot| slot.owner == owner);
                }
                if let Some(check) = &mut self.questions.slot_checks.current
                    && let KeyCount::Asked { owner, query: awaited } = check.keys
                    && awaited == query
                {
                    check.keys = KeyCount::Ended { owner, keys };
                }
            }
        }
    }
}

fn read_settings(replies: &[Value]) -> Option<NodeSettings> {
    let setting = |name: &str| {
        replies.iter().find_map(|reply| if let Value::Array(map) = reply { field(map, name) } else { None })
    };
    let barrier = u32::try_from(number(setting(BARRIER)?)?).ok()?;
    Some(NodeSettings {
        requires_full_coverage: setting(FULL_COVERAGE)? == b"yes",
        // Before Redis 6.2, migration cannot be turned off.
        allows_migration: setting(MIGRATION).is_none_or(|value| value == b"yes"),
        migration_barrier: barrier,
        stores_data: setting(DATA_FILE).is_some(),
    })
}

/// Reads the reply to COUNTKEYSINSLOT, or that to SLOT-STATS for one slot.
fn read_key_count(reply: &Value) -> Option<u64> {
    if let Value::Integer(keys) = reply {
        return u64::try_from(*keys).ok();
    }

    let Value::Array(slots) = reply else { return None };
    let Value::Array(slot) = slots.first()? else { return None };
    let Value::Array(statistics) = slot.get(1)? else { return None };
    statistics.chunks(2).find_map(|pair| match pair {
        [Value::Bulk(name), Value::Integer(keys)] if name == b"key-count" => u64::try_from(*keys).ok(),
        _ => None,
    })
}
