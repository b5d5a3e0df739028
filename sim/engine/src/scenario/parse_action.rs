//! An action from its words: a fault or a verb of the protocol, several of them with `and`, and `leader` as a host.

use standin_base::text::{Piece, Problem, lines};

use super::parse_fault;
use super::words::{Words, alternatives, complaint, not_a};
use crate::kit::Kit;
use crate::plan::StepAction;
use crate::world::World;
use crate::world::fault::{ANY_EVENT, Fault};
use crate::world::ids::HostId;

/// The host that has the duty of this name.
pub(super) const LEADER: &str = "leader";
/// All hosts but that one.
const OTHERS: &str = "others";

type Parsed<K> = Result<StepAction<<K as Kit>::Action>, Problem>;

/// Reads an action, which has at least one word. A kit's own meaning of `leader` and `and` comes first.
pub(super) fn read<K: Kit>(words: &[Piece<'_>], hosts: u32) -> Parsed<K> {
    let plain = joined::<K>(words, hosts);
    let is_complete = plain.as_ref().is_ok_and(|action| !matches!(action, StepAction::Joined(_)));
    if is_complete || words[1..].iter().all(|word| word.text != LEADER) {
        return plain;
    }
    for part in words.split(|word| word.text == "and") {
        if let Some(others) = part.iter().find(|word| word.text == OTHERS)
            && part.iter().all(|word| word.text != "|")
        {
            return Err(complaint(*others, "can only be one side of a `|`", "a host"));
        }
    }
    // `cut leader -> n0` is valid although n0 may lead.
    if (1..hosts).all(|leader| with_leader::<K>(words, hosts, HostId(leader)).is_err()) {
        with_leader::<K>(words, hosts, HostId(0))?;
    }
    Ok(StepAction::OnLeader(words.iter().map(|word| word.text).collect::<Vec<_>>().join(" ")))
}

/// What the words of [`StepAction::OnLeader`] mean now, or why they mean nothing.
pub(crate) fn resolve<K: Kit>(
    kit: &K,
    world: &World<K::Machine>,
    text: &str,
) -> Result<StepAction<K::Action>, String> {
    let leader = leader(kit, world).ok_or("no host leads")?;
    let words: Vec<_> = lines(text).flat_map(Piece::words).collect();
    let hosts = world.members().count() as u32;
    with_leader::<K>(&words, hosts, leader).map_err(|problem| format!("{leader} leads, so {}", problem.what))
}

/// The first host that considers itself the leader.
pub(super) fn leader<K: Kit>(kit: &K, world: &World<K::Machine>) -> Option<HostId> {
    kit.duties(world).into_iter().find(|duty| duty.name == LEADER)?.hosts.first().copied()
}

fn with_leader<K: Kit>(words: &[Piece<'_>], hosts: u32, leader: HostId) -> Parsed<K> {
    let name = leader.to_string();
    let others: Vec<_> =
        (0..hosts).map(HostId).filter(|host| *host != leader).map(|it| it.to_string()).collect();
    let mut replaced = words[..1].to_vec();
    for word in &words[1..] {
        match word.text {
            LEADER => replaced.push(Piece { text: &name, ..*word }),
            OTHERS => replaced.extend(others.iter().map(|text| Piece { text, ..*word })),
            _ => replaced.push(*word),
        }
    }
    joined::<K>(&replaced, hosts)
}

fn joined<K: Kit>(words: &[Piece<'_>], hosts: u32) -> Parsed<K> {
    let whole = single::<K>(words, hosts);
    if whole.is_ok() || words.iter().all(|word| word.text != "and") {
        return whole;
    }
    let mut all = Vec::new();
    let mut start = 0;
    for part in words.split(|word| word.text == "and") {
        let first = words[start.min(words.len() - 1)];
        if part.is_empty() {
            return Err(first.problem("a verb is missing beside `and`", "a verb"));
        }
        if matches!(first.text, "heal" | "look") {
            return Err(complaint(first, "cannot be joined with `and`", "an `at` of its own"));
        }
        all.push(single::<K>(part, hosts)?);
        start += part.len() + 1;
    }
    Ok(StepAction::Joined(all))
}

fn single<K: Kit>(words: &[Piece<'_>], hosts: u32) -> Parsed<K> {
    let mut rest = Words::new(words, hosts);
    let verb = rest.take("a verb")?;
    if verb.text == "look" {
        return rest.end().map(|()| StepAction::Look);
    }
    if parse_fault::VERBS.contains(&verb.text) {
        let fault = parse_fault::read(words, hosts)?;
        if let Fault::Script(_, Some(_), ..) | Fault::ScriptFine(_, Some(_)) = fault {
            // The verb, whom, the event.
            known_event::<K>(words[2])?;
        }
        return Ok(StepAction::Fault(fault));
    }
    if K::VERBS.contains(&verb.text) {
        return K::parse_action(words, hosts).map(StepAction::Protocol);
    }
    let known = parse_fault::VERBS.iter().chain(K::VERBS).copied().chain(["look"]);
    let expected = match K::VERBS {
        [] => "a fault, such as `crash`, `power-off` or `cut`".to_owned(),
        own => format!("a fault, or {}'s {}", K::NAME, alternatives(own)),
    };
    Err(not_a(verb, "a verb", expected, known))
}

/// Refuses an event that the protocol runs no scripts for: a fault of it would do nothing.
fn known_event<K: Kit>(word: Piece<'_>) -> Result<(), Problem> {
    if K::EVENTS.contains(&word.text) {
        return Ok(());
    }
    if K::EVENTS.is_empty() {
        return Err(word.problem(format!("{} runs no scripts", K::NAME), "`any`, which then is none"));
    }
    let known = K::EVENTS.iter().copied().chain([ANY_EVENT]);
    Err(not_a(word, "an event", format!("`{ANY_EVENT}`, or an event: {}", alternatives(K::EVENTS)), known))
}
