//! The words of a firewall's rule in a scenario.

use standin_base::text::Problem;
use standin_sim_engine::kit_helpers::optional;
use standin_sim_engine::scenario::words::{Words, word_of};
use standin_sim_engine::world::firewall::{Drops, Firewall, IpProtocol};

const KINDS: [(Option<Drops>, &str); 4] = [
    (Some(Drops::Unsolicited), "stateful"),
    (Some(Drops::Incoming), "in"),
    (Some(Drops::Outgoing), "out"),
    (None, "off"),
];
const PROTOCOLS: [(IpProtocol, &str); 2] = [(IpProtocol::Udp, "udp"), (IpProtocol::Tcp, "tcp")];
/// Where a lease message states its kind.
pub(crate) const KIND_OFFSET: u8 = 20;
pub(crate) const MESSAGES: [(u8, &str); 13] = [
    (1, "heartbeat"),
    (2, "grant"),
    (3, "revoked"),
    (4, "expiry-query"),
    (5, "confirmation"),
    (6, "vote-request"),
    (7, "vote"),
    (8, "resignation"),
    (9, "assignment"),
    (10, "revocation"),
    (11, "foreign-list"),
    (12, "node-list"),
    (13, "list-stored"),
];

pub(crate) fn read(words: &mut Words<'_, '_>) -> Result<Option<Firewall>, Problem> {
    if words.take_if("message") {
        let value = words.one_of("a kind of message", &MESSAGES)?;
        return Ok(Some(Firewall {
            drops: Drops::Matching { offset: KIND_OFFSET, value },
            only: Some(IpProtocol::Udp),
        }));
    }
    let Some(drops) = words.one_of("a kind of firewall", &KINDS)? else { return Ok(None) };
    Ok(Some(Firewall { drops, only: optional(words, |words| words.one_of("a protocol", &PROTOCOLS))? }))
}

pub(crate) fn written(rule: Option<Firewall>) -> String {
    if let Some(Firewall { drops: Drops::Matching { value, .. }, .. }) = rule {
        return format!("message {}", word_of(&MESSAGES, &value));
    }
    let kind = word_of(&KINDS, &rule.map(|it| it.drops));
    rule.and_then(|it| it.only)
        .map_or_else(|| kind.to_owned(), |only| format!("{kind} {}", word_of(&PROTOCOLS, &only)))
}
