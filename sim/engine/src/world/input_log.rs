//! What each daemon is given and what it asks for, written down from a moment on.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;

use standin_base::machine::{Datagram, Effect, Input, LinkId, Machine};

use super::World;
use super::ids::HostId;
use super::input_text::{self, Envelope, Payload};
use super::kept_messages::KeptMessages;
use super::messages::{Messages, Outgoing, Route};
use super::time::Moment;

/// One input of a daemon, or one effect that it asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedStep {
    /// When.
    pub at: Moment,
    /// Whose daemon.
    pub host: HostId,
    /// `input`, `effect`, `lost` for a datagram, or `disk-lost` for unsynced data; that one is always written down. In a run
    /// that keeps its trace, so is `tracing` for an event of that crate.
    pub kind: &'static str,
    /// What, in the protocol's words.
    pub text: String,
}

/// As much of one input or effect as is written down, in characters: its beginning and its end.
const TEXT_MAX: usize = 500;

/// `120 bytes: 43544442 01000000 ...`
#[must_use]
pub fn hexadecimal(bytes: &[u8]) -> String {
    let words: Vec<String> = bytes.chunks(4).take(8).map(hex::encode).collect();
    let more = if bytes.len() > 32 { " ..." } else { "" };
    format!("{} bytes: {}{more}", bytes.len(), words.join(" "))
}

/// Rust prints bytes as `[104, 105, 10]`: those that are text are shown as text, `\"hi\\n\"`.
#[must_use]
pub fn with_texts(debug: &str) -> String {
    let mut told = String::with_capacity(debug.len());
    let mut rest = debug;
    while let Some(open) = rest.find('[') {
        let (before, list) = rest.split_at(open + 1);
        let items = list.split_once(']').map(|(items, after)| (items.trim().trim_end_matches(','), after));
        let bytes = items.and_then(|(items, after)| {
            let bytes: Option<Vec<u8>> = items.split(',').map(|item| item.trim().parse().ok()).collect();
            let text = String::from_utf8(bytes?).ok()?;
            let printable = |c: char| !c.is_control() || c.is_ascii_whitespace();
            (text.len() >= 4 && text.chars().all(printable)).then_some((text, after))
        });
        match bytes {
            Some((text, after)) => {
                told += &before[..open];
                told += &format!("{text:?}");
                rest = after;
            }
            None => {
                told += before;
                rest = list;
            }
        }
    }
    told + rest
}

impl<M: Machine> World<M> {
    /// Writes down every input and effect from `at` on, for [`take_log`](Self::take_log). It costs
    /// time and memory, and changes nothing.
    pub const fn log_inputs_from(&mut self, at: Moment) {
        self.log_from = at;
    }

    /// Writes down the messages of the whole run, and no inputs or effects.
    pub(crate) fn log_messages(&mut self, kept: KeptMessages) -> Rc<RefCell<Messages>> {
        self.log_from = Moment::START;
        self.messages.insert(Rc::new(RefCell::new(Messages::new(kept)))).clone()
    }

    /// What was written down since the last call, in order.
    pub fn take_log(&mut self) -> Vec<LoggedStep> {
        std::mem::take(&mut self.log)
    }

    #[cold]
    pub(super) fn log_bytes(&mut self, host: HostId, link: LinkId, bytes: &[u8]) {
        if let Some(messages) = &self.messages {
            let mut messages = messages.borrow_mut();
            messages.begin_turn();
            if let Some(outward) = self.link_route(host, link) {
                messages.read(self.now, Route { from: outward.to, to: host, ..outward }, bytes);
            }
            return;
        }
        let text = format!("{}: {}", self.far_end(host, link), self.translator.describe_bytes(bytes));
        self.write_down(host, "input", text);
    }

    #[cold]
    pub(super) fn log_input(&mut self, host: HostId, input: &Input<'_, M>) {
        if let Some(messages) = &self.messages {
            let mut messages = messages.borrow_mut();
            messages.begin_turn();
            if let Input::Job(job, _) = input {
                messages.job_ended(self.now, host, *job);
            } else if let Input::Fact(fact) = input {
                // It may be a frame, which does not name its sender.
                let key = format!("{fact:?}");
                for from in self.members() {
                    if messages.read(self.now, Route { from, to: host, stream: None }, key.as_bytes()) {
                        break;
                    }
                }
            }
            return;
        }
        let mut text = input_text::input(input, &|it| self.translator.describe_payload(it), &|link| {
            self.far_end(host, link)
        });
        if matches!(input, Input::Wake)
            && let Some(due) = self.host(host).machine().and_then(M::next_deadline)
        {
            text += &format!(" for `{}`", due.why);
        }
        self.write_down(host, "input", text);
    }

    #[cold]
    pub(super) fn log_datagram(&mut self, host: HostId, datagram: &Datagram, lost: Option<&'static str>) {
        let (far, name) = self.host_at(datagram.peer);
        if let Some(messages) = &self.messages {
            let mut messages = messages.borrow_mut();
            messages.begin_turn();
            let Some(from) = far else { return };
            let route = Route { from, to: host, stream: None };
            if let Some(why) = lost {
                messages.lost(route, &datagram.bytes, why);
            } else {
                messages.read(self.now, route, &datagram.bytes);
            }
            return;
        }
        let text = lost.map_or_else(|| self.translator.describe_bytes(&datagram.bytes), str::to_owned);
        self.write_down(host, lost.map_or("input", |_| "lost"), format!("datagram of {name}: {text}"));
    }

    #[cold]
    pub(super) fn log_sent(
        &mut self,
        host: HostId,
        to: SocketAddr,
        bytes: &[u8],
        remark: &str,
        lost: Option<&'static str>,
    ) {
        let (far, name) = self.host_at(to);
        let text = self.translator.describe_bytes(bytes) + remark;
        if let Some(messages) = &self.messages {
            let Some(far) = far else { return };
            let route = Route { from: host, to: far, stream: None };
            let envelope = self.translator.envelope(bytes);
            return messages.borrow_mut().sent(self.now, Outgoing { route, bytes, text, envelope, lost });
        }
        self.write_down(host, "effect", format!("send datagram to {name}: {text}"));
        if let Some(why) = lost {
            self.write_down(host, "lost", format!("datagram to {name}: {why}"));
        }
    }

    #[cold]
    pub(super) fn log_frame(&self, from: HostId, to: HostId, fact: &M::Fact, lost: Option<&'static str>) {
        if let Some(messages) = &self.messages {
            let key = format!("{fact:?}");
            let outgoing = Outgoing {
                route: Route { from, to, stream: None },
                bytes: key.as_bytes(),
                text: self.translator.describe_payload(Payload::Fact(fact)),
                envelope: Envelope::default(),
                lost,
            };
            messages.borrow_mut().sent(self.now, outgoing);
        }
    }

    /// The member that has an address, or should have it, and a name for it.
    fn host_at(&self, socket: SocketAddr) -> (Option<HostId>, String) {
        let has =
            |there: &super::host::Host<M>| there.wiring.holds(socket.ip()) || there.kernel.holds(socket.ip());
        let host = self.members().find(|host| has(self.host(*host)));
        (host, host.map_or_else(|| socket.to_string(), |host| host.to_string()))
    }

    #[cold]
    pub(super) fn log_effect(&mut self, host: HostId, effect: &Effect<M>) {
        // A notice has a line of its own.
        if matches!(effect, Effect::Notice(_)) {
            return;
        }
        if let Some(messages) = &self.messages {
            let mut messages = messages.borrow_mut();
            if let Effect::Start { job, .. } = effect {
                messages.job_started(self.now, host, *job);
            } else if let Effect::Send { link, bytes } = effect
                && let Some(route) = self.link_route(host, *link)
            {
                let text = self.translator.describe_bytes(bytes);
                let envelope = self.translator.envelope(bytes);
                messages.sent(self.now, Outgoing { route, bytes, text, envelope, lost: None });
            }
            return;
        }
        let text = input_text::effect(effect, &|it| self.translator.describe_payload(it), &|link| {
            self.far_end(host, link)
        });
        self.write_down(host, "effect", text);
    }

    fn write_down(&mut self, host: HostId, kind: &'static str, mut text: String) {
        text = with_texts(&text);
        let length = text.chars().count();
        if length > TEXT_MAX {
            let half = |from| text.chars().skip(from).take(TEXT_MAX / 2).collect::<String>();
            text = format!("{} ... {}", half(0), half(length - TEXT_MAX / 2));
        }
        self.log.push(LoggedStep { at: self.now, host, kind, text });
    }

    /// `n2, link 7`: the host at the other end of a daemon's link.
    fn far_end(&self, host: HostId, link: LinkId) -> String {
        self.link_route(host, link)
            .map_or_else(|| format!("link {}", link.0), |route| format!("{}, link {}", route.to, link.0))
    }

    fn link_route(&self, host: HostId, link: LinkId) -> Option<Route> {
        let end = self.host(host).process.as_ref()?.links.get(&link)?;
        let to = self.conns.find(end.conn)?.host(end.side.other());
        Some(Route { from: host, to, stream: Some(end.conn) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_text_are_shown_as_text() {
        let debug = format!("{:?}", (b"vars 1\n".to_vec(), [1_u8, 2, 3, 4], [70_000, 80_000], "[x]"));
        assert_eq!(with_texts(&debug), r#"("vars 1\n", [1, 2, 3, 4], [70000, 80000], "[x]")"#);
        assert_eq!(with_texts("[[104, 105, 106, 107,"), "[[104, 105, 106, 107,");
    }
}
