//! Reads the options `checks`, `priority`, `weights` and `preempt` of `[[address]]`.

use std::fmt::Display;

use standin_cluster::SCORES;
use standin_core::address_options::is_link_local;
use standin_core::text::nearest;

use super::super::Address;
use super::{Parsed, nodes};
use crate::config::toml_value::{InvalidValue, Value};
use crate::config::words::quoted;

const WEIGHT_MAX: i16 = 253;

pub(super) fn required(value: &Value<'_>, parsed: &mut Parsed) -> Result<(), InvalidValue> {
    let name = check(value.text()?, parsed)?;
    let required = &mut parsed.address().checks;
    if !required.contains(&name) {
        required.push(name);
    }
    Ok(())
}

pub(super) fn priority(value: &Value<'_>, parsed: &mut Parsed) -> Result<(), InvalidValue> {
    let mut listed = Vec::new();
    for (text, key, number) in entries(value)? {
        let Some(node) = nodes::find_serving(text, parsed).map_err(|wrong| wrong.at(&key))? else { continue };
        if listed.contains(&node) {
            return Err(
                InvalidValue::says(format!("{} is listed twice", parsed.file.describe_node(node))).at(&key)
            );
        }
        listed.push(node);
        let range = (*SCORES.start()).into()..=(*SCORES.end()).into();
        let priority = number.number(range).map_err(|wrong| wrong.at(&number))? as u8;
        agrees(parsed, priority, |other| other.priority.get(&node).copied())
            .map_err(|wrong| wrong.at(&number))?;
        parsed.address().priority.insert(node, priority);
    }
    Ok(())
}

pub(super) fn weights(value: &Value<'_>, parsed: &mut Parsed) -> Result<(), InvalidValue> {
    for (text, key, number) in entries(value)? {
        let name = check(text, parsed).map_err(|wrong| wrong.at(&key))?;
        let weight = weight(&number).map_err(|wrong| wrong.at(&number))?;
        agrees(parsed, weight, |other| other.weights.get(&name).copied())
            .map_err(|wrong| wrong.at(&number))?;
        parsed.address().weights.insert(name, weight);
    }
    Ok(())
}

pub(super) fn preempt(value: &Value<'_>, parsed: &mut Parsed) -> Result<(), InvalidValue> {
    let preempt = value.yes_no()?;
    agrees(parsed, preempt, |other| other.preempt)?;
    parsed.address().preempt = Some(preempt);
    Ok(())
}

/// TOML reads a key with dots, such as an IPv4 address, as nested tables unless it is in quotes.
pub(super) fn entries<'a>(value: &Value<'a>) -> Result<Vec<(&'a str, Value<'a>, Value<'a>)>, InvalidValue> {
    let entries = value.entries()?;
    match entries.iter().find(|(.., value)| value.value.is_table()) {
        Some((_, key, _)) => Err(InvalidValue::says("a key that contains a dot must be in quotes").at(key)),
        None => Ok(entries),
    }
}

fn check(name: &str, parsed: &Parsed) -> Result<String, InvalidValue> {
    if parsed.check_names.iter().any(|known| known == name) {
        return Ok(name.to_owned());
    }
    let meant = nearest(name, parsed.check_names.iter().map(String::as_str));
    let what = format!("no [[check]] has the name {}", quoted(name));
    Err(InvalidValue::says(what).or_meant(meant.map(|name| format!("\"{name}\""))))
}

fn weight(value: &Value<'_>) -> Result<i16, InvalidValue> {
    let number = value.value.as_integer().ok_or_else(|| value.is_no("a whole number"))?;
    match i16::from_str_radix(number.as_str(), number.radix()) {
        Ok(0) => Err(InvalidValue::says(
            "a weight of 0 has no effect; a check that must be up belongs in `checks`",
        )),
        Ok(weight) if (-WEIGHT_MAX..=WEIGHT_MAX).contains(&weight) => Ok(weight),
        _ => Err(value.wrong(format!("is not between -{WEIGHT_MAX} and {WEIGHT_MAX}"))),
    }
}

/// The sections of a group, or of one link-local address, may each repeat a value, but must not contradict each other.
fn agrees<T: PartialEq + Display + Copy>(
    parsed: &Parsed,
    value: T,
    of: impl Fn(&Address) -> Option<T>,
) -> Result<(), InvalidValue> {
    // The first address of a range has been compared with the group.
    let may_differ =
        |own: &&Address| own.group.is_some() && !parsed.is_repeating || is_link_local(own.public.address);
    let own = parsed.file.addresses.last().filter(may_differ);
    let group = own.into_iter().flat_map(|own| parsed.file.group_of(own));
    let mut others = group.filter_map(|member| Some((member.public.address, of(member)?)));
    others.find(|(_, other)| *other != value).map_or(Ok(()), |(address, other)| {
        Err(InvalidValue::says(format!(
            "{address} has {other} here, and one node serves both{}",
            parsed.see_address(address)
        )))
    })
}
