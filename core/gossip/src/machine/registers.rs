//! The small data of a rehearsal: one register a slot. Nothing is stored without the role
//! [`Role::Register`](super::super::config::Role::Register).

use alloc::format;
use alloc::vec::Vec;

use standin_base::rng::Rng;
use standin_base::sorted::SortedMap;

use super::super::resp::Value;
use super::super::slots::SLOTS;

/// A slot's register: the number last written, and how often it was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Register {
    /// What was written last.
    pub value: u64,
    /// How many writes there were.
    pub writes: u64,
}

/// All registers, and how far their history goes.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Registers {
    registers: SortedMap<u16, Register>,
    offset: u64,
    /// Changes since the last save.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) changes: u64,
    /// The id of this history: a node that becomes a master begins a new one.
    history: u64,
    rng: Rng,
}

impl Registers {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed, 5);
        Self { registers: SortedMap::new(), offset: 0, changes: 0, history: rng.bits(), rng }
    }

    pub(in super::super) fn has_keys(&self, slot: u16) -> bool {
        self.registers.contains_key(&slot)
    }

    pub(in super::super) fn holds_any(&self) -> bool {
        !self.registers.is_empty()
    }

    pub(in super::super) fn count(&self) -> usize {
        self.registers.len()
    }

    pub(in super::super) fn get(&self, slot: u16) -> Option<Register> {
        self.registers.get(&slot).copied()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (u16, Register)> {
        self.registers.iter().map(|(&slot, &register)| (slot, register))
    }

    /// How many bytes of the stream there have been.
    pub(super) const fn offset(&self) -> u64 {
        self.offset
    }

    /// The id of this history, as Redis' replication id.
    pub(in super::super) const fn history(&self) -> u64 {
        self.history
    }

    pub(super) fn drop_slots(&mut self, slots: &[u16]) {
        slots.iter().for_each(|&slot| self.erase(slot));
    }

    /// All registers as text, a line each.
    pub(super) fn snapshot(&self) -> Vec<u8> {
        let mut text = alloc::string::String::new();
        for (slot, register) in &self.registers {
            text.push_str(&format!("{slot} {} {}\n", register.value, register.writes));
        }
        text.into_bytes()
    }

    /// What a master had when its stream stood at this offset.
    pub(super) fn load(&mut self, snapshot: &[u8], offset: u64) {
        self.offset = offset;
        self.registers.clear();
        for line in snapshot.split(|&byte| byte == b'\n') {
            let mut numbers = line.split(|&byte| byte == b' ').map(number);
            if let (Some(Some(slot)), Some(Some(value)), Some(Some(writes))) =
                (numbers.next(), numbers.next(), numbers.next())
                && let Ok(slot) = u16::try_from(slot)
                && slot < SLOTS
            {
                self.registers.insert(slot, Register { value, writes });
            }
        }
    }

    /// A command of the master: what it wrote, we write.
    pub(super) fn obey(&mut self, words: &[Value]) {
        let [Value::Bulk(name), Value::Bulk(slot), value @ ..] = words else { return };
        let slot = number(slot).and_then(|slot| u16::try_from(slot).ok());
        let Some(slot) = slot.filter(|&slot| slot < SLOTS) else { return };
        match value {
            [] if name.eq_ignore_ascii_case(b"DEL") => self.erase(slot),
            [Value::Bulk(value)] if name.eq_ignore_ascii_case(b"SET") => {
                if let Some(value) = number(value) {
                    self.write(slot, value);
                }
            }
            _ => {}
        }
    }

    pub(super) fn write(&mut self, slot: u16, value: u64) {
        let register = self.registers.entry(slot).or_default();
        register.value = value;
        register.writes += 1;
        self.changes += 1;
    }

    pub(super) fn erase(&mut self, slot: u16) {
        self.changes += u64::from(self.registers.remove(&slot).is_some());
    }

    pub(super) fn clear(&mut self) {
        self.changes += self.registers.len() as u64;
        self.registers.clear();
    }

    /// So many bytes more of the stream were written, or read.
    pub(super) const fn advance(&mut self, bytes: u64) {
        self.offset += bytes;
    }

    /// From here on the history is our own.
    pub(super) fn begin_history(&mut self) {
        self.history = self.rng.bits();
    }
}

/// A number as text has it.
pub(super) fn number(text: &[u8]) -> Option<u64> {
    core::str::from_utf8(text).ok()?.parse().ok()
}
