//! CLIENT TRACKING: clients that cache what they read want to be told when it changes. Nothing is
//! read from a node that stores no keys, so there is nothing to tell; it agrees to all of it, so
//! that such clients can ask it where to go. One that holds registers refuses.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use super::super::machine::Gossip;
use super::super::resp::{ARGUMENT_COST, is, number};
use super::request::{NOT_AN_INTEGER, Outcome, Request, SYNTAX_ERROR, refuse, shown};

/// Bytes of prefixes that a client may have followed. (Ours: Redis has no limit.)
const PREFIX_BYTES_MAX: usize = 64 << 10;

/// Of which keys a client wants to be told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Choice {
    /// Keys that it read;
    Read,
    /// those it read and said so before (`CACHING YES`),
    OptIn,
    /// or did not say no to (`CACHING NO`);
    OptOut,
    /// those that begin so, read or not.
    Broadcast,
}

/// What prefixes take in memory, roughly.
fn weight<'a>(prefixes: impl Iterator<Item = &'a Vec<u8>>) -> usize {
    prefixes.map(|prefix| prefix.len() + ARGUMENT_COST).sum()
}

/// How a client is told what changed.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Tracking {
    choice: Choice,
    /// Not of what it changes itself.
    no_loop: bool,
    /// CACHING was said, and holds for the next request.
    caching: bool,
    /// The client that is told instead; 0: none.
    redirect: u64,
    prefixes: BTreeSet<Vec<u8>>,
}

impl Tracking {
    pub(super) fn bytes(&self) -> usize {
        weight(self.prefixes.iter())
    }

    /// The letters of it in CLIENT LIST.
    pub(super) fn letters(&self) -> &'static str {
        if self.choice == Choice::Broadcast { "tB" } else { "t" }
    }

    pub(super) const fn redirect(&self) -> u64 {
        self.redirect
    }

    /// A request was run that is not CLIENT's own.
    pub(super) const fn passed(&mut self) {
        self.caching = false;
    }
}

/// What a client asks for.
#[derive(Default)]
struct TrackingOptions {
    redirect: Option<u64>,
    broadcast: bool,
    opt_in: bool,
    opt_out: bool,
    no_loop: bool,
    prefixes: Vec<Vec<u8>>,
}

impl TrackingOptions {
    fn read(machine: &Gossip, call: &Request<'_>) -> Outcome<Self> {
        let mut wish = Self::default();
        let mut options = call.words[3..].iter();
        while let Some(option) = options.next() {
            if is(option, "bcast") {
                wish.broadcast = true;
            } else if is(option, "optin") {
                wish.opt_in = true;
            } else if is(option, "optout") {
                wish.opt_out = true;
            } else if is(option, "noloop") {
                wish.no_loop = true;
            } else if is(option, "prefix")
                && let Some(prefix) = options.next()
            {
                wish.prefixes.push(prefix.clone());
            } else if is(option, "redirect")
                && let Some(to) = options.next()
            {
                if wish.redirect.is_some() {
                    return refuse("A client can only redirect to a single other client");
                }
                let to = u64::try_from(number(to).ok_or(NOT_AN_INTEGER)?).unwrap_or_default();
                if !machine.clients.all.values().any(|client| client.id == to) {
                    return refuse("The client ID you want redirect to does not exist");
                }
                wish.redirect = Some(to);
            } else {
                return refuse(SYNTAX_ERROR);
            }
        }
        Ok(wish)
    }

    const fn choice(&self) -> Choice {
        match (self.broadcast, self.opt_in, self.opt_out) {
            (true, ..) => Choice::Broadcast,
            (_, true, _) => Choice::OptIn,
            (.., true) => Choice::OptOut,
            _ => Choice::Read,
        }
    }

    /// Refuses options that do not go together, in Redis' order of questions.
    fn check(&self, known: Option<&Tracking>) -> Outcome {
        if !self.broadcast && !self.prefixes.is_empty() {
            return refuse("PREFIX option requires BCAST mode to be enabled");
        }
        let known = known.map(|known| known.choice);
        if known.is_some_and(|known| (known == Choice::Broadcast) != self.broadcast) {
            return refuse(
                "You can't switch BCAST mode on/off before disabling tracking for this client, and then \
                 re-enabling it with a different mode.",
            );
        }
        if self.broadcast && (self.opt_in || self.opt_out) {
            return refuse("OPTIN and OPTOUT are not compatible with BCAST");
        }
        if self.opt_in && self.opt_out {
            return refuse("You can't specify both OPTIN mode and OPTOUT mode");
        }
        if self.opt_in && known == Some(Choice::OptOut) || self.opt_out && known == Some(Choice::OptIn) {
            return refuse(
                "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then \
                 re-enabling it with a different mode.",
            );
        }
        Ok(())
    }

    /// Refuses a prefix that begins like another: a client is not to be told of a key twice.
    fn check_prefixes(&self, known: &BTreeSet<Vec<u8>>) -> Outcome {
        if weight(self.prefixes.iter().chain(known)) > PREFIX_BYTES_MAX {
            return refuse("too many prefixes for one client");
        }
        for (at, prefix) in self.prefixes.iter().enumerate() {
            let existing = known.iter().map(|other| (other, "an existing prefix"));
            let provided = self.prefixes[at + 1..].iter().map(|other| (other, "another provided prefix"));
            let mut others = existing.chain(provided);
            if let Some((other, what)) =
                others.find(|(it, _)| prefix.starts_with(it) || it.starts_with(prefix))
            {
                let (prefix, other) = (shown(prefix), shown(other));
                return refuse(format_args!(
                    "Prefix '{prefix}' overlaps with {what} '{other}'. Prefixes for a single client must not \
                     overlap."
                ));
            }
        }
        Ok(())
    }
}

/// `CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix …] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`
pub(super) fn tracking(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let wish = TrackingOptions::read(machine, call)?;
    let on = is(call.word(2), "on");
    if !on && !is(call.word(2), "off") {
        return refuse(SYNTAX_ERROR);
    }
    let keeps_data = machine.keeps_data();
    let Some(client) = machine.clients.all.get_mut(&call.link) else { return Ok(()) };
    if !on {
        client.tracking = None;
        return call.ok();
    }
    if keeps_data {
        return refuse("CLIENT TRACKING is not offered by a standin node that keeps registers");
    }
    wish.check(client.tracking.as_ref())?;
    wish.check_prefixes(client.tracking.as_ref().map_or(&BTreeSet::new(), |known| &known.prefixes))?;
    let (choice, no_loop, redirect) = (wish.choice(), wish.no_loop, wish.redirect.unwrap_or_default());
    let mut prefixes = client.tracking.take().map(|known| known.prefixes).unwrap_or_default();
    if wish.broadcast && wish.prefixes.is_empty() {
        prefixes.insert(Vec::new());
    }
    prefixes.extend(wish.prefixes);
    client.tracking = Some(Tracking { choice, no_loop, caching: false, redirect, prefixes });
    call.ok()
}

/// `CLIENT CACHING YES|NO`: whether the next request's keys are to be followed.
pub(super) fn caching(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let Some(client) = machine.clients.all.get_mut(&call.link) else { return Ok(()) };
    let Some(tracking) = &mut client.tracking else {
        return refuse(
            "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode \
             enabled",
        );
    };
    let (word, choice, mode) = match call.word(2) {
        word if is(word, "yes") => ("YES", Choice::OptIn, "OPTIN"),
        word if is(word, "no") => ("NO", Choice::OptOut, "OPTOUT"),
        _ => return refuse(SYNTAX_ERROR),
    };
    if tracking.choice != choice {
        return refuse(format!(
            "CLIENT CACHING {word} is only valid when tracking is enabled in {mode} mode."
        ));
    }
    tracking.caching = true;
    call.ok()
}

/// The client that is told instead; 0: none, -1: tracking is off.
pub(super) fn getredir(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let tracking = machine.clients.all.get(&call.link).and_then(|client| client.tracking.as_ref());
    call.integer(tracking.map_or(-1, |tracking| tracking.redirect as i64))
}

pub(super) fn trackinginfo(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let tracking = machine.clients.all.get(&call.link).and_then(|client| client.tracking.as_ref());
    let mut flags = Vec::from([if tracking.is_some() { "on" } else { "off" }]);
    if let Some(tracking) = tracking {
        let (mode, said) = match tracking.choice {
            Choice::Read => (None, ""),
            Choice::OptIn => (Some("optin"), "caching-yes"),
            Choice::OptOut => (Some("optout"), "caching-no"),
            Choice::Broadcast => (Some("bcast"), ""),
        };
        flags.extend(mode);
        flags.extend(tracking.caching.then_some(said));
        flags.extend(tracking.no_loop.then_some("noloop"));
    }
    let mut reply = call.reply();
    reply.map(3);
    reply.key("flags").set(flags.len());
    flags.iter().for_each(|flag| reply.bulk(flag));
    reply.key("redirect").integer(tracking.map_or(-1, |tracking| tracking.redirect as i64));
    let prefixes: Vec<_> = tracking.iter().flat_map(|tracking| &tracking.prefixes).collect();
    reply.key("prefixes").bulks(&prefixes);
    Ok(())
}
