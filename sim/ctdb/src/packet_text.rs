//! CTDB's packets in words, for a trace of inputs.

use standin_ctdb::types::{Pnn, SrvId};
use standin_ctdb::wire::{
    Body, ClientFraming, ControlReply, ControlRequest, Header, Message, MessageData, NodeFlagChange, Pdu,
    RequestData,
};
use standin_leases::message as leases;
use standin_sim_engine::kit_helpers::packets_in_words;
use standin_sim_engine::world::input_text::{text_or_size, variant};

/// A lease datagram, or the packets in a piece of a stream.
pub(super) fn describe(bytes: &[u8]) -> String {
    lease(bytes)
        .or_else(|| packets_in_words::<ClientFraming>(bytes, packet))
        .unwrap_or_else(|| text_or_size(bytes))
}

fn lease(bytes: &[u8]) -> Option<String> {
    leases::Message::decode(bytes).ok().map(|envelope| leases::text::describe(&envelope.message))
}

fn packet(frame: &[u8]) -> String {
    let Ok(Pdu { header: Header { reqid, .. }, body }) = Pdu::decode(frame) else {
        return text_or_size(frame);
    };
    match body {
        Body::Keepalive(_) => "keepalive".to_owned(),
        Body::Message(it) => message(&it),
        Body::ControlRequest(it) => format!("request {}: {}", reqid.0, request(&it)),
        Body::ControlReply(ControlReply { status, data, error }) => {
            let error =
                if error.is_empty() { "".into() } else { format!(", {}", String::from_utf8_lossy(error)) };
            format!("reply {}: status {status}{error}{}", reqid.0, payload(data))
        }
        Body::Tunnel(_) | Body::Other { .. } => format!("{} packet{}", variant(&body), payload(frame)),
    }
}

fn message(message: &Message<'_>) -> String {
    let Message { srvid, data } = *message;
    if srvid == SrvId::LEASES
        && let Some(text) = data.get(1..).and_then(lease)
    {
        return text + " (by TCP)";
    }
    match message.decode_data() {
        Ok(MessageData::Leader(Pnn::UNKNOWN)) => "an election has begun".to_owned(),
        Ok(MessageData::Leader(pnn)) => format!("node {} is the leader", pnn.0),
        Ok(MessageData::Election(it)) => {
            format!("node {} is a candidate, connected to {}", it.pnn.0, it.connected)
        }
        Ok(MessageData::PushNodeFlags(change)) => format!("{srvid} {}", flags(&change)),
        Ok(MessageData::Banning(pnn) | MessageData::RebalanceNode(pnn)) => format!("{srvid} node {}", pnn.0),
        Ok(MessageData::Records { records, .. }) => format!("database records: {}", records.records.len()),
        _ => format!("message {}{}", srvid.name().unwrap_or("for a client"), payload(data)),
    }
}

fn request(&ControlRequest { opcode, data, .. }: &ControlRequest<'_>) -> String {
    let detail = match RequestData::decode(opcode, data) {
        Ok(RequestData::TakeoverIp(ip) | RequestData::ReleaseIp(ip)) => match ip.pnn {
            Pnn::UNKNOWN => format!("{} for no node", ip.address.ip()),
            Pnn(node) => format!("{} for node {node}", ip.address.ip()),
        },
        Ok(RequestData::ModifyFlags(change)) => flags(&change),
        Ok(RequestData::SetBanState(ban)) => format!("node {} for {} s", ban.pnn.0, ban.seconds),
        Ok(RequestData::SetRecMode(mode)) => variant(&mode),
        Ok(RequestData::SetVnnMap(map)) => format!("generation {}, size {}", map.generation.0, map.map.len()),
        _ => return format!("{opcode}{}", payload(data)),
    };
    format!("{opcode} {detail}")
}

fn flags(change: &NodeFlagChange) -> String {
    let names: Vec<_> = change.new.iter_names().map(|(name, _)| name).collect();
    format!("node {}: {}", change.pnn.0, if names.is_empty() { "OK".to_owned() } else { names.join(", ") })
}

fn payload(data: &[u8]) -> String {
    if data.is_empty() { String::new() } else { format!(", {} bytes", data.len()) }
}

#[cfg(test)]
mod tests {
    use standin_ctdb::types::{Generation, Opcode, RequestId};

    use super::*;

    #[test]
    fn packets_are_told_in_words_and_other_bytes_as_they_are() {
        let header =
            Header { generation: Generation(1), destination: Pnn(1), source: Pnn(0), reqid: RequestId(7) };
        let mut bytes = Vec::new();
        Pdu { header, body: Body::ControlRequest(ControlRequest::new(Opcode::PING, &[])) }.encode(&mut bytes);
        Pdu { header, body: Body::ControlReply(ControlReply::status(-1)) }.encode(&mut bytes);
        assert_eq!(describe(&bytes), "request 7: PING; reply 7: status -1");
        assert_eq!(describe(b"GET /"), "GET /");
        assert_eq!(describe(&[0, 1, 2]), "3 bytes");
    }
}
