//! CLUSTER's commands that change something.

use alloc::format;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::super::config::{BUS_ABOVE, Role};
use super::super::machine::{Denied, Gossip, SetSlot};
use super::super::notice::{EpochCause, FailoverMode, Notice};
use super::super::resp::{is, number};
use super::super::table::{Address, Ix};
use super::super::types::{Epoch, NodeId};
use super::cluster::slot_of;
use super::cluster_read::{known_node, node_named};
use super::request::{Outcome, Request, SYNTAX_ERROR, refuse};

pub(super) fn meet(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if call.words.len() > 5 {
        return call.misused();
    }
    let said = |at, which| {
        number(call.word(at)).ok_or_else(|| format!("Invalid TCP {which} port specified: {}", call.text(at)))
    };
    let (ip, port) = (call.text(2), said(3, "base")?);
    let bus_port =
        if call.words.len() == 5 { said(4, "bus")? } else { port.saturating_add(BUS_ABOVE.into()) };
    let port_of = |number| u16::try_from(number).ok().filter(|&port| port != 0);
    match (ip.parse::<IpAddr>(), port_of(port), port_of(bus_port)) {
        (Ok(ip), Some(port), Some(bus_port)) => {
            machine.meet(call.now, call.out, Address { ip: Some(ip), port, bus_port, plain_port: 0 });
            call.ok()
        }
        _ => refuse(format_args!("Invalid node address specified: {ip}:{port}")),
    }
}

pub(super) fn slot_named(word: &[u8]) -> Outcome<u16> {
    Ok(number(word).and_then(slot_of).ok_or("Invalid or out of range slot")?)
}

/// The slots that a request names from its third word on, as first and last of each range. A range takes
/// two words, a single slot one.
fn ranges_named(call: &Request<'_>, words_each: usize) -> Outcome<Vec<(u16, u16)>> {
    if !call.words.len().is_multiple_of(words_each) {
        let name = call.text(1).to_ascii_lowercase();
        return refuse(format_args!("wrong number of arguments for 'cluster|{name}' command"));
    }
    let ranges = call.words[2..].chunks(words_each);
    ranges.map(|range| Ok((slot_named(&range[0])?, slot_named(&range[words_each - 1])?))).collect()
}

/// Does what may give slots to this node, and warns if a witness gets the first one.
fn with_slots(
    machine: &mut Gossip,
    call: &mut Request<'_>,
    change: impl FnOnce(&mut Gossip, &mut Request<'_>) -> Result<(), Denied>,
) -> Outcome {
    let has_first = |machine: &Gossip| machine.table.owner(0) == Some(Ix::ME);
    let had_first = has_first(machine);
    match change(machine, call) {
        Err(denied @ (Denied::DontKnow | Denied::UnknownNode)) => {
            return refuse(format_args!("{denied} {}", call.text(4)));
        }
        did => did?,
    }
    if machine.config.role == Role::Witness && !had_first && has_first(machine) {
        call.out.notice(Notice::FirstSlotGiven);
    }
    call.ok()
}

pub(super) fn addslots(machine: &mut Gossip, call: &mut Request<'_>, words_each: usize) -> Outcome {
    let ranges = ranges_named(call, words_each)?;
    with_slots(machine, call, |machine, call| machine.add_slots(call.out, &ranges))
}

pub(super) fn delslots(machine: &mut Gossip, call: &mut Request<'_>, words_each: usize) -> Outcome {
    machine.del_slots(call.out, &ranges_named(call, words_each)?)?;
    call.ok()
}

pub(super) fn flushslots(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if machine.data.holds_any() {
        return refuse("DB must be empty to perform CLUSTER FLUSHSLOTS.");
    }
    machine.flush_slots(call.out);
    call.ok()
}

pub(super) fn setslot(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let (slot, what) = parse_setslot(machine, call)?;
    machine.refuse_harmful_slot(call)?;
    with_slots(machine, call, |machine, call| machine.set_slot(call.now, call.out, slot, what))
}

pub(super) fn parse_setslot(machine: &Gossip, call: &Request<'_>) -> Outcome<(u16, SetSlot)> {
    if !machine.table.me().is_master() {
        return refuse(Denied::SetSlotAtReplica);
    }
    let slot = slot_named(call.word(2))?;
    let with_node = call.words.len() > 4 && !is(call.word(3), "stable");
    let options = if with_node { 5 } else { 4 };
    // Valkey's `TIMEOUT ms`: how long replicas may take to agree. Ours have nothing to agree to, so the
    // option is checked and has no effect.
    match &call.words[options..] {
        [] => {}
        [option] if is(option, "timeout") => return refuse("Missing timeout value"),
        [option, _] if is(option, "timeout") => _ = call.timeout(options + 1)?,
        _ => return refuse(NO_ACTION),
    }
    let node = || node_named(machine, call, 4);
    let what = match call.word(3) {
        word if with_node && is(word, "migrating") => SetSlot::Migrating(node()),
        word if with_node && is(word, "importing") => SetSlot::Importing(node()),
        word if with_node && is(word, "node") => SetSlot::Node(node()),
        word if is(word, "stable") => SetSlot::Stable,
        _ => return refuse(NO_ACTION),
    };
    Ok((slot, what))
}

const NO_ACTION: &str = "Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP";

pub(super) fn set_config_epoch(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let epoch = call.number(2)?;
    let Ok(said) = u64::try_from(epoch) else {
        return refuse(format_args!("Invalid config epoch specified: {epoch}"));
    };
    machine.set_config_epoch(call.out, Epoch(said))?;
    call.ok()
}

pub(super) fn bumpepoch(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let word = if machine.bump_epoch(call.out, EpochCause::Bump).is_some() { "BUMPED" } else { "STILL" };
    call.simple(&format!("{word} {}", machine.table.me().epoch))
}

pub(super) fn replicate(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let at = known_node(machine, call)?;
    machine.replicate(call.out, at)?;
    call.ok()
}

pub(super) fn failover(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let how = match call.word(2) {
        _ if call.words.len() > 3 => return call.misused(),
        _ if call.words.len() == 2 => FailoverMode::Default,
        word if is(word, "force") => FailoverMode::Force,
        word if is(word, "takeover") => FailoverMode::Takeover,
        _ => return refuse(SYNTAX_ERROR),
    };
    machine.start_manual_failover(call.now, call.out, how)?;
    call.ok()
}

pub(super) fn forget(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    // `redis-cli --cluster del-node` tells one node after the other, and gossip may be faster.
    let forgotten = NodeId::new(call.word(2)).is_some_and(|id| machine.is_forgotten(call.now, &id));
    if forgotten {
        return call.ok();
    }
    let at = known_node(machine, call)?;
    machine.forget(call.now, call.out, at)?;
    call.ok()
}

pub(super) fn reset(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let hard = match call.word(2) {
        _ if call.words.len() > 3 => return call.misused(),
        _ if call.words.len() == 2 => false,
        word if is(word, "hard") => true,
        word if is(word, "soft") => false,
        _ => return refuse(SYNTAX_ERROR),
    };
    machine.reset(call.now, call.out, hard)?;
    call.ok()
}

/// Answered once the state would survive.
pub(super) fn saveconfig(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    machine.save_now();
    call.ok()
}
