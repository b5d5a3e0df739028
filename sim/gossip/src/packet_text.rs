//! Redis Cluster's packets in words, for a trace of inputs and for a page.

use standin_gossip::wire::{Body, Bus, Packet};
use standin_sim_engine::kit_helpers::packets_in_words;
use standin_sim_engine::world::input_text::{Envelope, Exchange, text_or_size, variant};

/// What the packets in a piece of a stream say; a client's text, or the size of anything else.
pub(super) fn describe(bytes: &[u8]) -> String {
    packets_in_words::<Bus>(bytes, packet).unwrap_or_else(|| text_or_size(bytes))
}

/// A vote waits for the disk, so only its epoch tells which request it answers.
pub(super) fn envelope(bytes: &[u8]) -> Envelope {
    let Ok(packet) = Packet::read(bytes) else { return Envelope::default() };
    let epoch = packet.current_epoch.0;
    let exchange = if matches!(packet.body, Body::AuthRequest) {
        Some(Exchange::Request(epoch))
    } else {
        matches!(packet.body, Body::AuthAck).then_some(Exchange::Reply(epoch))
    };
    Envelope { sender_id: packet.sender.map(|id| format!("{id:.8}")), exchange }
}

fn packet(frame: &[u8]) -> String {
    let Ok(packet) = Packet::read(frame) else { return text_or_size(frame) };
    let kind = packet.kind.map_or_else(|number| format!("kind {number}"), |kind| variant(&kind));
    let node = |id: Option<_>| id.map_or_else(|| "an unnamed node".to_owned(), |id| format!("node {id:.8}"));
    let sender = node(packet.sender);
    let epochs = format!("current epoch {}, config epoch {}", packet.current_epoch.0, packet.config_epoch.0);
    let about = match packet.body {
        Body::Gossip { entries, .. } => format!(", of {} others", entries.iter().count()),
        Body::Fail(id) => format!(": {} has failed", node(id)),
        Body::Update { config_epoch, id, .. } => {
            format!(": the slots of {} in epoch {}", node(id), config_epoch.0)
        }
        Body::Publish { channel, .. } => format!(": channel {}", text_or_size(channel)),
        Body::AuthRequest => ": asks for a vote".to_owned(),
        Body::AuthAck => ": gives its vote".to_owned(),
        Body::Module { .. } | Body::MfStart | Body::Unknown(_) => String::new(),
    };
    format!("{kind} from {sender}, {epochs}{about}")
}
