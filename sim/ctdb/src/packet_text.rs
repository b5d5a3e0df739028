//! CTDB's packets in words, for a trace of inputs.

use standin_ctdb::wire::{Body, ClientFraming, ControlReply, ControlRequest, Header, Pdu, RequestData};
use standin_sim_engine::kit_helpers::packets_in_words;
use standin_sim_engine::world::input_log::hexadecimal;

/// What the packets in a piece of a stream say; bytes that are none, as they are.
pub(super) fn describe(bytes: &[u8]) -> String {
    packets_in_words::<ClientFraming>(bytes, packet).unwrap_or_else(|| hexadecimal(bytes))
}

fn packet(frame: &[u8]) -> String {
    let Ok(Pdu { header: Header { reqid, .. }, body }) = Pdu::decode(frame) else {
        return hexadecimal(frame);
    };
    match body {
        Body::Keepalive(_) => "keepalive".to_owned(),
        Body::Message(message) => match message.decode_data() {
            Ok(content) => format!("message {}: {content:?}", message.srvid),
            Err(_) => format!("message {}: {}", message.srvid, hexadecimal(message.data)),
        },
        Body::ControlRequest(ControlRequest { opcode, data, .. }) => {
            match RequestData::decode(opcode, data) {
                Ok(asked) => format!("request {}: {opcode} {asked:?}", reqid.0),
                Err(_) => format!("request {}: {opcode} with {}", reqid.0, hexadecimal(data)),
            }
        }
        Body::ControlReply(ControlReply { status, data, error }) => {
            let error =
                if error.is_empty() { "".into() } else { format!(", {}", String::from_utf8_lossy(error)) };
            let data = if data.is_empty() { String::new() } else { format!(", {}", hexadecimal(data)) };
            format!("reply {}: status {status}{error}{data}", reqid.0)
        }
        Body::Tunnel(_) | Body::Other { .. } => format!("{body:?}"),
    }
}

#[cfg(test)]
mod tests {
    use standin_ctdb::types::{Generation, Opcode, Pnn, RequestId};

    use super::*;

    #[test]
    fn packets_are_told_in_words_and_other_bytes_as_they_are() {
        let header =
            Header { generation: Generation(1), destination: Pnn(1), source: Pnn(0), reqid: RequestId(7) };
        let mut bytes = Vec::new();
        Pdu { header, body: Body::ControlRequest(ControlRequest::new(Opcode::PING, &[])) }.encode(&mut bytes);
        Pdu { header, body: Body::ControlReply(ControlReply::status(-1)) }.encode(&mut bytes);
        assert_eq!(describe(&bytes), "request 7: PING Ping; reply 7: status -1");
        assert_eq!(describe(b"GET /"), "5 bytes: 47455420 2f");
    }
}
