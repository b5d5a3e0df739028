//! An instance's priority, and whether it takes its addresses back. keepalived derives both from several lines.

use standin_core::time::Duration;

use super::super::notes::{Kind, Notes, quoted};
use super::blocks::Statement;
use super::host::{Instance, OWNER};
use super::protocol::{Protocol, Version};
use super::values::seconds;

const DEFAULT_PRIORITY: i64 = 100;
const DELAY_MAX: Duration = Duration::from_secs(1_000);

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Master,
    Backup,
}

/// Sets the priority and the preemption of an instance whose protocol is known.
pub(super) fn read(instance: &mut Instance, block: &Statement, notes: &mut Notes) {
    let written = written_state(block, notes);
    instance.is_master = written == Some(State::Master);
    instance.priority = priority(block, written, notes);

    let initial = initial_state(written, instance.priority, &instance.protocol);
    instance.preempts = preempts(block, instance, initial, notes);
    instance.preempt_delay = preempt_delay(block, instance, initial, notes);
    instance.preempt_place = block.last("nopreempt").or(block.last("preempt_delay")).unwrap_or(block).place;

    report_dropped_packets(block, instance, notes);
}

fn written_state(block: &Statement, notes: &mut Notes) -> Option<State> {
    let mut state = None;
    for line in block.all("state") {
        match line.first() {
            "MASTER" => state = Some(State::Master),
            "BACKUP" if state == Some(State::Master) => {
                notes.mistake(
                    line.place,
                    "the instance already has `state MASTER`: keepalived ignores this line",
                );
            }
            "BACKUP" => state = Some(State::Backup),
            other => {
                let what = format!("{} is neither MASTER nor BACKUP: keepalived uses BACKUP", quoted(other));
                notes.mistake(line.place, what);
                state = Some(State::Backup);
            }
        }
    }
    state
}

fn priority(block: &Statement, written: Option<State>, notes: &mut Notes) -> i64 {
    let Some(line) = block.last("priority") else {
        if written != Some(State::Master) {
            return DEFAULT_PRIORITY;
        }
        let what = "`state MASTER` without `priority` means priority 255 in keepalived";
        notes.comment("priority", block.place, what);
        return OWNER;
    };

    // Unlike most numbers, this one counts only if nothing follows its digits.
    let valid = line.first().parse().ok().filter(|priority| (1..=OWNER).contains(priority));
    valid.unwrap_or_else(|| {
        let what = format!(
            "`priority` takes a whole number from 1 to {OWNER}, not {}: keepalived uses {DEFAULT_PRIORITY}",
            quoted(line.first())
        );
        notes.mistake(line.place, what);
        DEFAULT_PRIORITY
    })
}

/// The state in which keepalived really starts the instance.
fn initial_state(written: Option<State>, priority: i64, protocol: &Protocol) -> State {
    let by_priority = if priority == OWNER { State::Master } else { State::Backup };
    let is_overridden = protocol.strict.is_some() || (protocol.uses_ah() && priority != OWNER);

    if is_overridden { by_priority } else { written.unwrap_or(by_priority) }
}

fn preempts(block: &Statement, instance: &Instance, initial: State, notes: &mut Notes) -> bool {
    let last = block.block.iter().rfind(|line| ["preempt", "nopreempt"].contains(&line.keyword()));
    let Some(line) = last.filter(|line| line.keyword() == "nopreempt") else { return true };

    let needs = if instance.priority == OWNER {
        "a `priority` below 255"
    } else if initial == State::Master {
        "`state BACKUP`"
    } else {
        if instance.is_master {
            let what = "`nopreempt` applies despite `state MASTER`, which strict mode and `auth_type AH` turn into BACKUP";
            notes.comment("preempt", line.place, what);
        }
        return false;
    };
    notes.mistake(line.place, format!("`nopreempt` applies only with {needs}: keepalived ignores it"));
    true
}

fn preempt_delay(block: &Statement, instance: &Instance, initial: State, notes: &mut Notes) -> Duration {
    if !instance.preempts {
        return Duration::ZERO;
    }
    let Some(line) = block.last("preempt_delay") else { return Duration::ZERO };

    let problem = match seconds(line.first()).filter(|delay| *delay <= DELAY_MAX) {
        None => format!("takes seconds from 0 to 1000, not {}", quoted(line.first())),
        Some(delay) if delay == Duration::ZERO => return delay,
        Some(_) if instance.protocol.strict.is_some() => "does not apply in strict mode".to_owned(),
        Some(_) if initial == State::Master => "applies only with `state BACKUP`".to_owned(),
        Some(delay) => return delay,
    };
    notes.mistake(line.place, format!("`preempt_delay` {problem}: keepalived ignores it"));
    Duration::ZERO
}

fn report_dropped_packets(block: &Statement, instance: &Instance, notes: &mut Notes) {
    let may_accept = instance.protocol.version == Version::Three && block.last("accept").is_some();

    if let Some(place) = instance.protocol.strict
        && instance.priority != OWNER
        && !may_accept
    {
        let what = "in strict mode keepalived drops packets to the virtual addresses, except with priority 255, or with \
                    `accept` in VRRP version 3; Standin accepts them";
        notes.add(Kind::Minor, place, what);
    }
}
