//! Redis Cluster's packets in words, for a trace of inputs.

use standin_gossip::wire::{Body, Bus, Packet};
use standin_sim_engine::kit_helpers::packets_in_words;
use standin_sim_engine::world::input_log::hexadecimal;

/// What the packets in a piece of a stream say; a client's words, and anything else, as they are.
pub(super) fn describe(bytes: &[u8]) -> String {
    let is_text = || bytes.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
    packets_in_words::<Bus>(bytes, packet)
        .unwrap_or_else(|| if is_text() { bytes.escape_ascii().to_string() } else { hexadecimal(bytes) })
}

fn packet(frame: &[u8]) -> String {
    let Ok(packet) = Packet::read(frame) else { return hexadecimal(frame) };
    let kind = packet.kind.map_or_else(|number| format!("kind {number}"), |kind| format!("{kind:?}"));
    let sender = packet.sender.map_or_else(|| "an unnamed node".to_owned(), |sender| format!("{sender:.8}"));
    let epochs = format!("current epoch {}, config epoch {}", packet.current_epoch.0, packet.config_epoch.0);
    let about = match packet.body {
        Body::Gossip { entries, .. } => format!(", of {} others", entries.iter().count()),
        Body::Fail(_) | Body::Update { .. } | Body::Publish { .. } | Body::Module { .. } => {
            format!(", {:?}", packet.body)
        }
        Body::AuthRequest | Body::AuthAck | Body::MfStart | Body::Unknown(_) => String::new(),
    };
    format!("{kind} from {sender}, {epochs}{about}")
}
