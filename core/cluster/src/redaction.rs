//! Removes the text and the output of commands, and operators' names and reasons, from the machine's inputs, so that they can be recorded.
//!
//! The machine only compares such texts and passes them on. Each is replaced by a keyed digest, so equal texts stay equal,
//! and a machine that gets the redacted inputs makes the same decisions.

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use standin_base::bytes::Framing as _;
use standin_base::failure::Failure;
use standin_base::machine::LinkId;
use standin_base::private::Private;

use crate::api::attribution::Attribution;
use crate::api::config::{Config, HookConfig, Probe};
use crate::api::control::Request;
use crate::api::host::{CommandEnd, Done, Order};
use crate::api::probe::ProgramProbe;
use crate::api::startup::Startup;
use crate::transport::wire::{Command, Frames, MAGIC, Message};

/// The kinds of frames that may hold such text: `Details`, `CommandResult`, `Tunnel` and `Relay`.
const WITH_TEXT: [u8; 4] = [1, 4, 7, 100];
/// The kind of `Command`, which has such text only if it says who has given it, or how a drill has failed.
const COMMAND: u8 = 3;
/// The kind of `Copy`, and where the copied frame begins in it.
const COPY: u8 = 8;
const COPIED_AT: usize = Frames::HEAD + 1 + 8 + 8 + 4;

/// Redacts the inputs of one machine, from its start.
#[derive(Clone)]
pub struct Redactor {
    key: [u8; 16],
    /// The incomplete frame of each stream from another node.
    streams: BTreeMap<LinkId, Vec<u8>>,
    /// The streams that have turned out to carry something else: CTDB's protocol, or garbage.
    other_streams: BTreeMap<LinkId, CtdbPackets>,
}

impl core::fmt::Debug for Redactor {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Redactor").finish_non_exhaustive()
    }
}

impl Redactor {
    /// The key must be random and never stored, so that nobody can test guesses against the digests.
    #[must_use]
    pub const fn new(key: [u8; 16]) -> Self {
        Self { key, streams: BTreeMap::new(), other_streams: BTreeMap::new() }
    }

    /// Redacts what a machine starts with.
    pub fn startup(&self, startup: &mut Startup) {
        self.config(&mut startup.config);
        if let Some(by) = &mut startup.drain_record.by {
            self.attribution(by);
        }
    }

    /// Redacts checks, hooks, claims, and the digests of the file's sections.
    pub fn config(&self, config: &mut Config) {
        config.holder_checks.iter_mut().for_each(|one| self.probe(&mut one.check.probe));
        config.checks.iter_mut().for_each(|check| self.probe(&mut check.probe));
        config.addresses.iter_mut().flat_map(|one| &mut one.claim).for_each(|claim| self.program(claim));
        let HookConfig {
            address_up,
            address_down,
            start,
            fit,
            unfit,
            node_lost,
            own_up,
            own_down,
            on_state,
            check_down,
            check_up,
            verdict,
            timeout: _,
            at_once: _,
        } = &mut config.hooks;
        own_up
            .values_mut()
            .chain(own_down.values_mut())
            .chain(on_state.values_mut())
            .for_each(|text| self.text(text));
        let hooks = [address_up, address_down, start, fit, unfit, node_lost, check_down, check_up, verdict];
        hooks.into_iter().flatten().chain(config.sections.values_mut()).for_each(|text| self.text(text));
    }

    /// Redacts a job's result. Output and error messages may quote a command.
    pub fn done(&self, done: &mut Done) {
        if let Done::Command(end, output) = done {
            self.private(output);
            if let CommandEnd::NotStarted(why) | CommandEnd::Failed(why) = end {
                self.private(why);
            }
        } else if let Done::Config(Ok(config)) = done {
            self.config(config);
        } else if let Done::Config(Err(errors)) = done {
            errors.iter_mut().for_each(|error| self.text(error));
        }
    }

    /// Redacts an order. Relayed bytes are dropped: they are recordings themselves.
    pub fn order(&self, order: &mut Order) {
        if let Order::Configure(config) = order {
            self.config(config);
        } else if let Order::Request(_, Request::DrillFailed { problem, .. }) = order {
            // The ending is stored, and so is part of a decision.
            self.private(&mut problem.details);
        } else if let Order::Request(_, request) = order
            && let Some(by) = request.by_mut()
        {
            self.attribution(by);
        } else if let Order::Relay { bytes, .. } = order {
            bytes.clear();
        }
    }

    /// A link has been accepted on one of the [peer ports](super::is_peer_port).
    pub fn stream_accepted(&mut self, link: LinkId) {
        self.streams.insert(link, Vec::new());
    }

    /// A link has been closed, by either end.
    pub fn stream_closed(&mut self, link: LinkId) {
        self.streams.remove(&link);
        self.other_streams.remove(&link);
    }

    /// What stands for the next bytes of a link. Of another node's stream that is the frames which they complete.
    pub fn bytes<'a>(&mut self, link: LinkId, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        if let Some(packets) = self.other_streams.get_mut(&link) {
            return packets.blanked(bytes).into();
        }
        let Some(mut held) = self.streams.remove(&link) else { return bytes.into() };
        held.extend_from_slice(bytes);
        let (mut rest, mut redacted) = (&held[..], Vec::new());
        loop {
            let length = rest.get(..Frames::HEAD).map(|head| Frames::frame_length(head).unwrap_or(0));
            let is_frame = rest.iter().zip(MAGIC).all(|(byte, magic)| *byte == magic)
                && length.is_none_or(|length| (Frames::HEAD..=Frames::CEILING).contains(&length));
            if !is_frame {
                redacted.extend(self.other_streams.entry(link).or_default().blanked(rest));
                return redacted.into();
            }
            let Some((frame, after)) = length.and_then(|length| rest.split_at_checked(length)) else { break };
            self.frame(frame, true, &mut redacted);
            rest = after;
        }
        let taken = held.len() - rest.len();
        self.streams.insert(link, if taken == 0 { held } else { held.split_off(taken) });
        redacted.into()
    }

    /// The part of an [`Effect::Send`](standin_base::machine::Effect::Send) that redaction of the inputs cannot change.
    #[must_use]
    pub fn unaffected(sent: &[u8]) -> &[u8] {
        let is_copy = sent.starts_with(&MAGIC) && sent.get(Frames::HEAD) == Some(&COPY);
        let frame = if is_copy { sent.get(COPIED_AT..).unwrap_or_default() } else { sent };
        match frame.get(Frames::HEAD) {
            _ if !frame.starts_with(&MAGIC) => &[],
            Some(kind) if WITH_TEXT.contains(kind) || is_command_with_text(frame) => {
                core::slice::from_ref(kind)
            }
            _ => frame,
        }
    }

    fn frame(&self, frame: &[u8], is_outermost: bool, out: &mut Vec<u8>) {
        let Some(kind) = frame
            .get(Frames::HEAD)
            .filter(|kind| WITH_TEXT.contains(kind) || **kind == COPY || is_command_with_text(frame))
        else {
            return out.extend_from_slice(frame);
        };
        let mut message = match Message::decode(frame) {
            Ok(Some(message)) => message,
            // Without its fields it is refused too, and as kind 0 it is ignored too.
            other => {
                out.extend(MAGIC.into_iter().chain((Frames::HEAD as u32 + 1).to_le_bytes()));
                return out.push(if other.is_err() { *kind } else { 0 });
            }
        };
        if let Message::Details { details } = &mut message {
            details.checks.iter_mut().for_each(|check| self.failure(&mut check.failure));
            details
                .services
                .iter_mut()
                .flat_map(|one| &mut one.problem)
                .for_each(|problem| self.failure(problem));
            details.remarks.iter_mut().for_each(|remark| self.failure(&mut remark.detail));
            details.claims.iter_mut().for_each(|claim| self.failure(&mut claim.problem));
            details.failed_hook.iter_mut().for_each(|hook| self.failure(&mut hook.problem));
            details.sections.values_mut().for_each(|digest| self.text(digest));
            for by in details.orders.attributions_mut() {
                self.attribution(by);
            }
            for drill in &mut details.failed_drills.0 {
                self.private(&mut drill.problem.details);
            }
        } else if let Message::Command { command, by, .. } = &mut message {
            if let Some(by) = by {
                self.attribution(by);
            }
            if let Command::DrillFailed { problem, .. } = command {
                self.private(&mut problem.details);
            }
        } else if let Message::CommandResult { error: Some(error), .. } = &mut message {
            self.text(error);
        } else if let Message::Tunnel { bytes } = &mut message {
            *bytes = CtdbPackets::default().blanked(bytes);
        } else if let Message::Relay { bytes } = &mut message {
            bytes.clear();
        } else if let Message::Copy { frame, .. } = &mut message {
            let copied = core::mem::take(frame);
            if is_outermost {
                self.frame(&copied, false, frame);
            }
        }
        let mut encoded = Vec::new();
        message.encode(&mut encoded);
        out.append(&mut encoded);
    }

    fn probe(&self, probe: &mut Probe) {
        match probe {
            Probe::Command(text) | Probe::Process(text) | Probe::ProcessAnywhere(text) | Probe::Tcp(text) => {
                self.text(text);
            }
            Probe::Program(program) => self.program(program),
            Probe::Http(http) => {
                self.text(&mut http.url);
                let options = [&mut http.host, &mut http.body, &mut http.ca_file];
                options.into_iter().flatten().for_each(|text| self.text(text));
            }
            Probe::File(file) => self.text(&mut file.path),
        }
    }

    fn program(&self, program: &mut ProgramProbe) {
        let mut all = format!("{:?}", program.words);
        self.text(&mut all);
        program.words = alloc::vec![all];
    }

    /// The digest covers the ending too.
    fn failure(&self, failure: &mut Failure) {
        let mut encoded = failure.encode();
        self.text(&mut encoded);
        *failure = Failure::private(encoded);
    }

    fn attribution(&self, by: &mut Attribution) {
        self.private(&mut by.user);
        self.private(&mut by.reason);
    }

    fn private(&self, private: &mut Private) {
        let mut text = private.for_operator().into();
        self.text(&mut text);
        *private = Private::new(text);
    }

    /// An empty text stays empty.
    fn text(&self, text: &mut String) {
        if !text.is_empty() {
            let mut hash = sha1_smol::Sha1::from(self.key);
            hash.update(text.as_bytes());
            let [a, b, c, d, e, f, ..] = hash.digest().bytes();
            *text = format!("[redacted {:012x}]", u64::from_be_bytes([0, 0, a, b, c, d, e, f]));
        }
    }
}

/// Whether a frame is a command that says who has given it, or how a drill has failed.
fn is_command_with_text(frame: &[u8]) -> bool {
    frame.get(Frames::HEAD) == Some(&COMMAND)
        && matches!(
            Message::decode(frame),
            Ok(Some(
                Message::Command { by: Some(_), .. }
                    | Message::Command { command: Command::DrillFailed { .. }, .. }
            ))
        )
}

/// Follows a stream of CTDB's packets. A reply to a control may have a check's output, and is only passed on to a client.
#[derive(Clone, Default)]
struct CtdbPackets {
    /// The beginning of the current packet, up to its operation.
    head: [u8; 20],
    /// The position in that packet.
    at: usize,
}

impl CtdbPackets {
    const REPLY_CONTROL: [u8; 4] = 8_u32.to_le_bytes();
    /// After the header, the status and two lengths.
    const PAYLOAD_AT: usize = 44;

    /// The next bytes, with zeros for the payload of each reply.
    fn blanked(&mut self, bytes: &[u8]) -> Vec<u8> {
        let next = |byte: &u8| {
            self.head.get_mut(self.at).into_iter().for_each(|known| *known = *byte);
            let is_payload = self.at >= Self::PAYLOAD_AT && self.head.ends_with(&Self::REPLY_CONTROL);
            let [a, b, c, d, ..] = self.head;
            self.at += 1;
            if self.at >= self.head.len().max(u32::from_le_bytes([a, b, c, d]) as usize) {
                self.at = 0;
            }
            if is_payload { 0 } else { *byte }
        };
        bytes.iter().map(next).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::control::RequestId;
    use crate::api::failed_drills::{DrillStage, FailedDrill};
    use crate::api::status::CheckStatus;
    use crate::transport::orders::Orders;
    use crate::transport::wire::{Details, LastList};

    fn encoded(message: &Message) -> Vec<u8> {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        bytes
    }

    fn ctdb_packet(operation: u32, payload: &[u8]) -> Vec<u8> {
        let words = [44 + payload.len() as u32, 0, 1, 0, operation, 0, 0, 0, 0, payload.len() as u32, 0];
        words.into_iter().flat_map(u32::to_le_bytes).chain(payload.iter().copied()).collect()
    }

    fn with_secret(secret: &str) -> Vec<Vec<u8>> {
        let check =
            CheckStatus { name: "web".into(), failure: Failure::private(secret), ..CheckStatus::default() };
        let by = Some(Attribution::new(secret, secret));
        let orders = Orders { drain: by.clone(), ..Orders::default() };
        let address = [192, 0, 2, 10].into();
        let stage = DrillStage::Test;
        let problem = Failure::private(secret);
        let drill = FailedDrill { address, unix_micros: 1, stage, problem: problem.clone() };
        let failed_drills = LastList(alloc::vec![drill]);
        let details = Details { checks: alloc::vec![check], orders, failed_drills, ..Details::default() };
        let messages = [
            Message::Command {
                id: 2,
                command: Command::DrillFailed { address, stage, problem },
                expires: 5,
                by: None,
            },
            Message::Command { id: 1, command: Command::DrainPersistently, expires: 5, by },
            Message::Details { details: details.into() },
            Message::CommandResult { id: 1, error: Some(secret.into()) },
            Message::Relay { bytes: secret.into() },
            Message::Tunnel { bytes: ctdb_packet(8, secret.as_bytes()) },
        ];
        let frames = messages.iter().map(encoded);
        frames
            .flat_map(|frame| [frame.clone(), encoded(&Message::Copy { run: 1, number: 2, frame })])
            .collect()
    }

    #[test]
    fn a_stream_loses_its_secrets_wherever_it_is_cut() {
        let plain = encoded(&Message::Lease { misses_udp: false, datagram: b"heartbeat".into() });
        let stream = [with_secret("hunter2").concat(), plain.clone()].concat();
        let redacted = [1, 3, 11, stream.len()].map(|size| {
            let mut redactor = Redactor::new([7; 16]);
            redactor.stream_accepted(LinkId(1));
            stream
                .chunks(size)
                .flat_map(|piece| redactor.bytes(LinkId(1), piece).into_owned())
                .collect::<Vec<_>>()
        });
        assert!(redacted.iter().all(|one| *one == redacted[0]));
        let text = String::from_utf8_lossy(&redacted[0]);
        assert!(!text.contains("hunter2") && text.contains("web") && redacted[0].ends_with(&plain), "{text}");
    }

    #[test]
    fn what_is_compared_of_a_frame_does_not_depend_on_its_text() {
        for (one, other) in with_secret("a").iter().zip(with_secret("longer")) {
            assert_eq!(Redactor::unaffected(one), Redactor::unaffected(&other));
            assert_eq!(Redactor::unaffected(one).len(), 1);
        }
    }

    #[test]
    fn a_peers_failure_is_hidden_whole_and_equal_ones_stay_equal() {
        let redacted = |encoded: &str| {
            let mut failure = Failure::decode(encoded);
            Redactor::new([7; 16]).failure(&mut failure);
            failure
        };
        let failure = redacted("exited with status 1: hunter2");

        assert_eq!(failure.ending, None);
        assert!(!failure.encode().contains("hunter2"));
        assert_eq!(failure, redacted("exited with status 1: hunter2"));
        assert_ne!(failure, redacted("exited with status 2: hunter2"));
        assert!(redacted("").is_empty());
    }

    #[test]
    fn a_failed_drill_keeps_its_ending_and_loses_its_output() {
        let sent = Failure::decode("exited with status 7: hunter2");
        let address = [192, 0, 2, 10].into();
        let request =
            Request::DrillFailed { node: 1, address, stage: DrillStage::Test, problem: sent.clone() };
        let mut order = Order::Request(RequestId(1), request);

        Redactor::new([7; 16]).order(&mut order);

        let Order::Request(_, Request::DrillFailed { problem, .. }) = order else { panic!("{order:?}") };
        assert_eq!(problem.ending, sent.ending);
        assert!(!problem.encode().contains("hunter2"));
    }

    #[test]
    fn of_ctdb_packets_only_replies_are_blanked() {
        let stream = |reply: &[u8]| {
            [ctdb_packet(5, b"lease"), ctdb_packet(8, reply), ctdb_packet(7, b"drain")].concat()
        };
        let mut redactor = Redactor::new([7; 16]);
        redactor.stream_accepted(LinkId(1));
        let sent = stream(b"hunter2");
        let redacted: Vec<_> =
            sent.chunks(7).flat_map(|piece| redactor.bytes(LinkId(1), piece).into_owned()).collect();
        assert_eq!(redacted, stream(&[0; 7]));
    }

    #[test]
    fn another_protocol_passes_unchanged() {
        let mut redactor = Redactor::new([7; 16]);
        redactor.stream_accepted(LinkId(1));
        assert_eq!(*redactor.bytes(LinkId(1), b"ST"), *b"");
        assert_eq!(*redactor.bytes(LinkId(1), b"OP"), *b"STOP");
        assert_eq!(*redactor.bytes(LinkId(1), b"ST"), *b"ST");
    }
}
