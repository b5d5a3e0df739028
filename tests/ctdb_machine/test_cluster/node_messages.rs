//! What crosses the links between nodes: written down, and answered in a node's stead where a
//! rule says so.

use std::rc::Rc;

use standin_core::machine::Depth;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::{ControlFlags, Generation, Opcode, Pnn, RequestId};
use standin_ctdb::wire::{
    Body, ControlRequest, Header, MessageData, Pdu, ReplyData, RequestData, encode_reply,
};
use standin_memory_cluster::Wire;

/// Something one node said to another.
#[derive(Clone, Debug)]
pub(crate) struct NodeMessage {
    /// Grows with everything that happens, of one instant too.
    pub(crate) order: u64,
    pub(crate) at: u64,
    pub(crate) from: Pnn,
    pub(crate) to: Pnn,
    pub(crate) what: What,
    /// When the answer arrived, as an order, and its status.
    pub(crate) answered: Option<(u64, i32)>,
    reqid: RequestId,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum What {
    Control(RequestData, ControlFlags),
    Message(MessageData),
}

impl NodeMessage {
    /// The control, if this is one.
    pub(crate) fn control(&self) -> Option<&RequestData> {
        if let What::Control(data, _) = &self.what { Some(data) } else { None }
    }

    pub(crate) fn message(&self) -> Option<&MessageData> {
        if let What::Message(data) = &self.what { Some(data) } else { None }
    }
}

/// What a leader does just now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum During {
    Recovery,
    Takeover,
}

/// What happens to a control instead of its delivery.
#[derive(Clone, Debug)]
pub(crate) enum Instead {
    /// This answer comes.
    Status(i32),
    /// This one.
    Data(ReplyData),
    /// None comes.
    Silence,
}

/// Answers controls in a node's stead.
#[derive(Clone)]
pub(crate) struct Rule {
    pub(crate) to: Pnn,
    /// Only while the leader does this; None: always.
    pub(crate) during: Option<During>,
    pub(crate) which: Rc<dyn Fn(&ControlRequest<'_>) -> bool>,
    /// So many of them pass, anew in each recovery or run.
    pub(crate) pass: u32,
    /// And then so many are answered.
    pub(crate) most: u32,
    pub(crate) instead: Instead,
    /// How many there were in this recovery or run.
    pub(crate) seen: u32,
}

/// Which controls a rule is about.
pub(crate) type Which = fn(&ControlRequest<'_>) -> bool;

impl Rule {
    /// A node refuses some controls.
    pub(crate) fn refuse(to: u32, during: Option<During>, which: Which) -> Self {
        let which = Rc::new(which);
        Self { to: Pnn(to), during, which, pass: 0, most: u32::MAX, instead: Instead::Status(-1), seen: 0 }
    }

    /// Something else comes of a node's controls of one kind.
    pub(crate) fn answer(to: u32, during: Option<During>, opcode: Opcode, instead: Instead) -> Self {
        Self {
            instead,
            which: Rc::new(move |asked| asked.opcode == opcode),
            ..Self::refuse(to, during, |_| true)
        }
    }
}

/// What nodes say to each other, and the rules in force.
#[derive(Clone, Default)]
pub(crate) struct NodeMessages {
    /// What the machines noticed: when, who, what.
    pub(crate) notices: Vec<(u64, Pnn, Notice)>,
    /// Every control and message between nodes.
    pub(crate) said: Vec<NodeMessage>,
    /// Every answer between nodes as it arrived: the node that got it, and its bytes.
    pub(crate) answers: Vec<(u32, Vec<u8>)>,
    /// Clients talk nonsense, which nodes pass on.
    pub(crate) nonsense: bool,
    /// Answers controls in nodes' stead.
    pub(crate) rules: Vec<Rule>,
    during: Option<During>,
    /// Numbers what is said and answered.
    order: u64,
}

impl Wire<Ctdb> for NodeMessages {
    const CHECK: Depth = Depth::Whole;

    /// Writes a packet between nodes down, and answers it if a rule says so.
    fn sent(&mut self, now: u64, from: usize, to: usize, bytes: &mut Vec<u8>) -> Option<Vec<u8>> {
        let (from, to) = (Pnn(from as u32), Pnn(to as u32));
        let pdu = Pdu::decode(bytes).expect("what a node sends is a packet");
        #[expect(clippy::wildcard_enum_match_arm, reason = "the rest is noise or an answer")]
        let what = match &pdu.body {
            Body::ControlRequest(asked) => asked.decode_data().map(|data| What::Control(data, asked.flags)),
            Body::Message(message) => message.decode_data().map(What::Message),
            _ => return None,
        };
        if self.nonsense && what.is_err() {
            return None;
        }
        let what = what.expect("what a node says makes sense");
        self.order += 1;
        let (order, reqid) = (self.order, pdu.header.reqid);
        self.said.push(NodeMessage { order, at: now, from, to, what, answered: None, reqid });
        let Body::ControlRequest(asked) = &pdu.body else { return None };
        let applies = |rule: &&mut Rule| {
            rule.to == to && rule.during.is_none_or(|only| Some(only) == self.during) && (rule.which)(asked)
        };
        let rule = self.rules.iter_mut().find(applies)?;
        rule.seen += 1;
        if rule.seen <= rule.pass || rule.seen - rule.pass > rule.most {
            return None;
        }
        bytes.clear();
        let (status, data) = match &rule.instead {
            Instead::Status(status) => (*status, &ReplyData::Empty),
            Instead::Data(data) => (0, data),
            Instead::Silence => return None,
        };
        let header = Header { generation: Generation(0), destination: from, source: to, reqid };
        Some(super::encoded(|out| encode_reply(&header, status, data, "", out)))
    }

    /// Writes down when an answer arrived.
    fn arrived(&mut self, to: usize, bytes: &[u8]) {
        let Ok(Pdu { header, body: Body::ControlReply(reply) }) = Pdu::decode(bytes) else { return };
        self.order += 1;
        self.answers.push((to as u32, bytes.to_vec()));
        let asked = |said: &&mut NodeMessage| {
            said.from == Pnn(to as u32)
                && said.to == header.source
                && said.reqid == header.reqid
                && said.control().is_some()
        };
        if let Some(said) = self.said.iter_mut().rev().find(asked) {
            said.answered = Some((self.order, reply.status));
        }
    }

    fn noticed(&mut self, now: u64, host: usize, notice: Notice) {
        #[expect(clippy::wildcard_enum_match_arm, reason = "nothing else begins or ends one")]
        let stage = match notice {
            Notice::RecoveryStarted(_) => Some(Some(During::Recovery)),
            Notice::TakeoverStarted => Some(Some(During::Takeover)),
            Notice::RecoveryFinished { .. }
            | Notice::RecoveryFailed { .. }
            | Notice::TakeoverFinished { .. }
            | Notice::TakeoverFailed { .. } => Some(None),
            _ => None,
        };
        if let Some(during) = stage {
            self.during = during;
            self.rules.iter_mut().for_each(|rule| rule.seen = 0);
        }
        self.notices.push((now, Pnn(host as u32), notice));
    }
}
