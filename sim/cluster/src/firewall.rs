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

pub(crate) fn read(words: &mut Words<'_, '_>) -> Result<Option<Firewall>, Problem> {
    let Some(drops) = words.one_of("a kind of firewall", &KINDS)? else { return Ok(None) };
    Ok(Some(Firewall { drops, only: optional(words, |words| words.one_of("a protocol", &PROTOCOLS))? }))
}

pub(crate) fn written(rule: Option<Firewall>) -> String {
    let kind = word_of(&KINDS, &rule.map(|it| it.drops));
    rule.and_then(|it| it.only)
        .map_or_else(|| kind.to_owned(), |only| format!("{kind} {}", word_of(&PROTOCOLS, &only)))
}
