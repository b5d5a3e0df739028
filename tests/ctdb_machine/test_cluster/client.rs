//! Local clients: the stock tool and other programs at a control socket.

use standin_core::machine::PortId;
use standin_ctdb::types::{ControlFlags, Generation, Opcode, Pnn, RequestId, SrvId, TunnelId};
use standin_ctdb::wire::{
    Asked, Body, ControlRequest, Header, MessageData, Pdu, ReplyData, RequestData, Tunnel, encode_message,
    encode_request,
};
pub(crate) use standin_memory_cluster::Client;

use super::{PATIENCE, SECOND, TestCluster, encoded};

/// The answer to a control.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reply {
    pub(crate) status: i32,
    pub(crate) data: Vec<u8>,
    pub(crate) error: String,
}

/// The status of the one answer that there has to be.
pub(crate) fn status(replies: &[Reply]) -> i32 {
    let [reply] = replies else { panic!("not one answer but {replies:?}") };
    reply.status
}

impl TestCluster {
    /// A client connects to a node's control socket.
    pub(crate) fn client(&mut self, pnn: u32) -> Client {
        self.cluster.client(pnn as usize, PortId(1))
    }

    fn header(&mut self, to: Pnn) -> Header {
        self.asked += 1;
        Header {
            generation: Generation(0),
            destination: to,
            source: Pnn::UNKNOWN,
            reqid: RequestId(self.asked),
        }
    }

    fn send(&mut self, client: Client, to: Pnn, body: Body<'_>) -> RequestId {
        let header = self.header(to);
        self.write(client, &encoded(|out| Pdu { header, body }.encode(out)));
        header.reqid
    }

    /// Asks; the number to look for the answer under.
    pub(crate) fn ask(
        &mut self,
        client: Client,
        to: Pnn,
        data: &RequestData,
        flags: ControlFlags,
    ) -> RequestId {
        self.ask_about(client, to, data, flags, SrvId(0))
    }

    pub(crate) fn ask_about(
        &mut self,
        client: Client,
        to: Pnn,
        data: &RequestData,
        flags: ControlFlags,
        srvid: SrvId,
    ) -> RequestId {
        let (header, asked) = (self.header(to), Asked { srvid, flags, ..Asked::default() });
        self.write(client, &encoded(|out| encode_request(&header, asked, data, out)));
        header.reqid
    }

    /// Asks with a payload that need not make sense.
    pub(crate) fn ask_raw(&mut self, client: Client, to: Pnn, opcode: Opcode, payload: &[u8]) -> RequestId {
        self.send(client, to, Body::ControlRequest(ControlRequest::new(opcode, payload)))
    }

    /// Sends a message.
    pub(crate) fn say(&mut self, client: Client, to: Pnn, data: &MessageData) {
        let header = Header { reqid: RequestId(0), ..self.header(to) };
        self.write(client, &encoded(|out| encode_message(&header, data, out)));
    }

    /// Sends into a tunnel.
    pub(crate) fn dig(&mut self, client: Client, to: Pnn, tunnel: Tunnel<'_>) {
        self.send(client, to, Body::Tunnel(tunnel));
    }

    /// What came through tunnels so far: from whom, which tunnel, what.
    pub(crate) fn dug(&self, client: Client) -> Vec<(Pnn, TunnelId, Vec<u8>)> {
        let told = self.told(client);
        told.filter_map(|bytes| {
            let Pdu { header, body } = Pdu::decode(bytes).expect("a packet");
            let Body::Tunnel(tunnel) = body else { return None };
            assert_eq!((header.destination, header.reqid), (Pnn(0), RequestId(0)));
            Some((header.source, tunnel.id, tunnel.data.to_vec()))
        })
        .collect()
    }

    /// Every answer to a question so far.
    pub(crate) fn replies(&self, client: Client, asked: RequestId) -> Vec<Reply> {
        let told = self.told(client);
        told.filter_map(|bytes| match Pdu::decode(bytes).expect("a packet") {
            Pdu { header, body: Body::ControlReply(reply) } if header.reqid == asked => Some(Reply {
                status: reply.status,
                data: reply.data.to_vec(),
                error: String::from_utf8_lossy(reply.error).into_owned(),
            }),
            _ => None,
        })
        .collect()
    }

    /// Asks the client's own node about a server id; the status of its one answer.
    pub(crate) fn register(&mut self, client: Client, data: &RequestData, srvid: SrvId) -> i32 {
        let asked = self.ask_about(client, Pnn::CURRENT_NODE, data, ControlFlags::empty(), srvid);
        self.run(SECOND / 100);
        status(&self.replies(client, asked))
    }

    /// Every message so far.
    pub(crate) fn messages(&self, client: Client) -> Vec<(SrvId, Vec<u8>)> {
        let told = self.told(client);
        told.filter_map(|bytes| {
            let Body::Message(message) = Pdu::decode(bytes).expect("a packet").body else { return None };
            Some((message.srvid, message.data.to_vec()))
        })
        .collect()
    }

    /// Asks the client's own node and waits for the answer.
    pub(crate) fn call(&mut self, client: Client, data: &RequestData) -> Reply {
        let asked = self.ask(client, Pnn::CURRENT_NODE, data, ControlFlags::empty());
        let answered = self.run_until(PATIENCE, |cluster| !cluster.replies(client, asked).is_empty());
        assert!(answered, "no answer to {data:?}");
        self.replies(client, asked).remove(0)
    }

    /// The same, and what the answer's payload means.
    pub(crate) fn read(&mut self, client: Client, data: &RequestData) -> ReplyData {
        let reply = self.call(client, data);
        ReplyData::decode(data.opcode(), reply.status, &reply.data).expect("an answer that makes sense")
    }

    /// A new client of a node has it do something, which succeeds.
    #[track_caller]
    pub(crate) fn command(&mut self, pnn: u32, data: &RequestData) {
        let client = self.client(pnn);
        assert_eq!(self.call(client, data).status, 0, "{data:?}");
    }
}
