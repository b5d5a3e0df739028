//! `CLUSTER SLOT-STATS`, which Redis 8.2 and Valkey 8 have: how many keys each slot of this node has.

use alloc::vec::Vec;

use super::super::machine::Gossip;
use super::super::resp::{is, number};
use super::super::slots::SLOTS;
use super::cluster_write::slot_named;
use super::request::{Outcome, Request, SYNTAX_ERROR, refuse};

/// `SLOTSRANGE first last`, or `ORDERBY key-count [LIMIT count] [ASC|DESC]`
pub(super) fn slot_stats(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let mine = machine.table.me().slots();
    let of = |slot: u16| (slot, i64::from(machine.data.has_keys(slot)));
    let rows: Vec<(u16, i64)> = match call.words {
        [_, _, how, first, last] if is(how, "slotsrange") => {
            let (first, last) = (slot_named(first)?, slot_named(last)?);
            if first > last {
                return refuse(format_args!(
                    "Start slot number {first} is greater than end slot number {last}"
                ));
            }
            (first..=last).filter(|&slot| mine.contains(slot)).map(of).collect()
        }
        [_, _, how, metric, options @ ..] if is(how, "orderby") => {
            if !is(metric, "key-count") {
                return refuse("Unrecognized sort metric for ORDERBY.");
            }
            let (limit, ascending) = order(options)?;
            let mut rows: Vec<_> = mine.iter().map(of).collect();
            rows.sort_by_key(|&(slot, keys)| (if ascending { keys } else { -keys }, slot));
            rows.truncate(limit);
            rows
        }
        _ => return call.misused(),
    };
    let mut reply = call.reply();
    reply.array(rows.len());
    for (slot, keys) in rows {
        reply.array(2);
        reply.integer(slot.into());
        reply.map(1);
        reply.key("key-count").integer(keys);
    }
    Ok(())
}

/// How many rows are wanted, and whether the smallest come first.
fn order(options: &[Vec<u8>]) -> Result<(usize, bool), &'static str> {
    const TWICE: &str = "Multiple filters of the same type are disallowed.";
    let (mut limit, mut ascending) = (None, None);
    let mut options = options.iter();
    while let Some(option) = options.next() {
        if is(option, "limit") {
            let Some(count) = options.next() else { return Err(SYNTAX_ERROR) };
            let count = number(count).and_then(|count| usize::try_from(count).ok());
            let Some(count @ 1..=16_384) = count else {
                return Err("Limit has to lie in between 1 and 16384 (maximum number of slots).");
            };
            if limit.replace(count).is_some() {
                return Err(TWICE);
            }
        } else if is(option, "asc") || is(option, "desc") {
            if ascending.replace(is(option, "asc")).is_some() {
                return Err(TWICE);
            }
        } else {
            return Err(SYNTAX_ERROR);
        }
    }
    Ok((limit.unwrap_or(SLOTS.into()), ascending.unwrap_or(false)))
}
