//! What the bus does not tell is asked at the client port of nodes with data: whether a user may log in,
//! their version, and what they tell clients to connect to.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::super::config::{Preferred, Server};
use super::super::machine::Gossip;
use super::super::notice::Notice;
use super::super::resp::{Replies, Value, command};
use super::super::table::Ix;
use super::login::Verdict;
use crate::machine::{Effect, How, LinkId, Outbox};
use crate::time::{Duration, Instant};

/// Nodes that are asked about a login: one may have died unnoticed, or not know a new password yet.
const JUDGES: usize = 2;
/// Connections at a time; further logins wait.
const OPEN_MAX: usize = 64;
/// Bytes of answers on one connection.
const HEARD_MAX: usize = 4 << 20;
const PATIENCE: Duration = Duration::from_secs(2);
/// How long version and endpoint type are good for.
const FRESH: Duration = Duration::from_secs(60);

/// A user's name and password.
type Credentials<'a> = (&'a [u8], &'a [u8]);

/// Open questions, and what was learnt.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct PeerQuestions {
    open: BTreeMap<LinkId, Question>,
    /// Clients whose login waits for room. They cost nothing until then.
    pub(super) queued: BTreeSet<LinkId>,
    /// When we last asked of our own accord: without a login, and with a client's.
    asked: [Option<Instant>; 2],
    /// Nodes asked so far: they take turns.
    turns: usize,
    /// The others want a login, so that there is no use in asking without.
    need_login: bool,
    server: Option<Server>,
    endpoint: Option<Preferred>,
}

#[derive(Clone)]
struct Question {
    /// The client that waits for the verdict.
    client: Option<LinkId>,
    unsent: Vec<u8>,
    replies: Replies,
    heard: usize,
    greeted: bool,
    since: Instant,
}

/// Without the request, which has a password.
impl core::fmt::Debug for Question {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Question").field("client", &self.client).finish_non_exhaustive()
    }
}

impl PeerQuestions {
    pub(in super::super) fn is_link(&self, link: LinkId) -> bool {
        self.open.contains_key(&link)
    }

    fn are_about(&self, client: LinkId) -> bool {
        self.open.values().any(|question| question.client == Some(client))
    }
}

/// The text behind a key of a map.
fn field<'a>(map: &'a [Value], key: &str) -> Option<&'a [u8]> {
    map.chunks(2).find_map(|pair| match pair {
        [Value::Bulk(name), Value::Bulk(value)] if name == key.as_bytes() => Some(&value[..]),
        _ => None,
    })
}

/// By the first owner in CLUSTER SLOTS: its address stands in the map unless that is its endpoint.
fn endpoint_type(ranges: &[Value]) -> Option<Preferred> {
    let Value::Array(range) = ranges.first()? else { return None };
    let Value::Array(owner) = range.get(2)? else { return None };
    Some(match &owner[..] {
        [Value::Null, ..] => Preferred::Unknown,
        [_, _, _, Value::Array(map)] if field(map, "ip").is_some() => Preferred::Hostname,
        _ => Preferred::Ip,
    })
}

impl Gossip {
    /// What clients are told that this node is.
    pub(super) fn server(&self) -> &Server {
        self.questions.server.as_ref().filter(|_| self.config.adopts_version).unwrap_or(&self.config.server)
    }

    /// What clients are told to connect to.
    pub(super) fn preferred_endpoint(&self) -> Preferred {
        self.questions
            .endpoint
            .filter(|_| self.config.adopts_endpoint)
            .unwrap_or(self.config.preferred_endpoint)
    }

    /// Asks for version and endpoint type, if they are wanted and were not asked for lately.
    pub(super) fn ask_if_due(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        login: Option<Credentials<'_>>,
    ) {
        let kind = usize::from(login.is_some());
        let wanted = (self.config.adopts_version || self.config.adopts_endpoint) && !self.keeps_data();
        if wanted
            && login.is_some() == self.questions.need_login
            && self.questions.asked[kind].is_none_or(|at| now.since(at) >= FRESH)
            && self.ask(now, out, None, login)
        {
            self.questions.asked[kind] = Some(now);
        }
    }

    /// Has other nodes judge a login. Returns whether a verdict is to come.
    pub(super) fn try_login(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        client: LinkId,
        login: Credentials<'_>,
    ) -> bool {
        if self.questions.are_about(client) {
            return true;
        }
        if self.questions.open.len() >= OPEN_MAX {
            self.questions.queued.insert(client);
            return true;
        }
        self.ask(now, out, Some(client), Some(login))
    }

    /// Returns whether there is a node to ask. One with a single slot may be a witness.
    fn ask(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        client: Option<LinkId>,
        login: Option<Credentials<'_>>,
    ) -> bool {
        let with_data = || self.table.iter().filter(|(at, node)| *at != Ix::ME && node.slots().len() > 1);
        let all_fail = with_data().all(|(_, node)| node.is_failing());
        let places: Vec<SocketAddr> = with_data()
            .filter(|(_, node)| !node.is_failing() || all_fail && client.is_some())
            .filter_map(|(_, node)| Some(SocketAddr::new(node.address.ip?, node.address.port)))
            .collect();
        for _ in 0..places.len().min(if client.is_some() { JUDGES } else { 1 }) {
            let mut unsent = match login {
                Some((user, password)) => command(&[b"HELLO", b"2", b"AUTH", user, password]),
                None => command(&[b"HELLO", b"2"]),
            };
            if let (Some(_), Some((b"default", password))) = (client, login) {
                // A node without a password refuses this form, and would accept any in HELLO.
                unsent.splice(..0, command(&[b"AUTH", password]));
            }
            if client.is_none() {
                unsent.extend(command(&[b"CLUSTER", b"SLOTS"]));
            }
            let (link, to) = (self.links.number(), places[self.questions.turns % places.len()]);
            self.questions.turns += 1;
            let question =
                Question { client, unsent, replies: Replies::new(), heard: 0, greeted: false, since: now };
            self.questions.open.insert(link, question);
            out.push(Effect::Dial { link, from: self.dials_from(to.ip()), to });
        }
        !places.is_empty()
    }

    pub(in super::super) fn question_opened(&mut self, link: LinkId) {
        if let Some(question) = self.questions.open.get_mut(&link) {
            let request = core::mem::take(&mut question.unsent);
            self.send_bytes(link, request);
        }
    }

    pub(in super::super) fn question_bytes(&mut self, out: &mut Outbox<Self>, link: LinkId, bytes: &[u8]) {
        let Some(question) = self.questions.open.get_mut(&link) else { return };
        question.heard += bytes.len();
        question.replies.feed(bytes);
        while question.heard <= HEARD_MAX && !(question.greeted && question.client.is_some()) {
            match question.replies.next() {
                Ok(None) => return,
                Ok(Some(Value::Simple(_))) => continue,
                Ok(Some(Value::Array(hello))) if !question.greeted => {
                    question.greeted = true;
                    let [name, version] = ["server", "version"]
                        .map(|key| String::from_utf8_lossy(field(&hello, key).unwrap_or_default()));
                    self.questions.server = Server::read(&format!("{name} {version}"));
                    continue;
                }
                Ok(Some(Value::Array(ranges))) => self.questions.endpoint = endpoint_type(&ranges),
                Ok(Some(Value::Error(why))) if why.starts_with(b"NOAUTH") => {
                    self.questions.need_login = true;
                    if self.config.password.is_none() {
                        out.notice(Notice::PasswordMissing);
                    }
                }
                _ => {}
            }
            break;
        }
        out.push(Effect::Close { link, how: How::Orderly });
        self.question_ended(link);
    }

    /// One node that accepts a login is enough; it is refused once all have ended otherwise.
    pub(in super::super) fn question_ended(&mut self, link: LinkId) {
        self.drop_unsent(link);
        let next = core::iter::from_fn(|| self.questions.queued.pop_first())
            .find(|it| self.clients.all.contains_key(it));
        self.clients.waiting.extend(next);
        let Some(Question { client: Some(client), greeted, heard, .. }) = self.questions.open.remove(&link)
        else {
            return;
        };
        if !greeted && let Some(other) = self.questions.open.values_mut().find(|it| it.client == Some(client))
        {
            other.heard += heard;
            return;
        }
        // A late answer must not count for the client's next login.
        self.questions
            .open
            .values_mut()
            .filter(|it| it.client == Some(client))
            .for_each(|it| it.client = Some(link));
        if let Some(client) = self.clients.all.get_mut(&client) {
            client.login.verdict = Some(match heard {
                _ if greeted => Verdict::Accepted,
                0 => Verdict::NoAnswer,
                _ => Verdict::Refused,
            });
        }
    }

    /// Gives up on nodes that do not answer, and asks again when it is time.
    pub(in super::super) fn questions_tick(&mut self, now: Instant, out: &mut Outbox<Self>) {
        while let Some((&link, _)) = self.questions.open.iter().find(|(_, it)| now.since(it.since) > PATIENCE)
        {
            out.push(Effect::Close { link, how: How::Abort });
            self.question_ended(link);
        }
        self.questions.queued.retain(|it| self.clients.all.contains_key(it));
        if self.questions.open.is_empty() {
            self.clients.waiting.append(&mut self.questions.queued);
        }
        self.ask_if_due(now, out, None);
    }
}
