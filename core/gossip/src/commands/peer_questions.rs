//! Queries to the client ports of the masters with data, for what the bus does not carry: logins, permissions, their
//! version, endpoint type, settings and keys. Passwords go only to nodes that the configuration vouches for.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use standin_base::machine::{Effect, How, LinkId, Outbox};
use standin_base::time::{Duration, Instant};

use super::super::config::{Preferred, Server};
use super::super::machine::Gossip;
use super::super::notice::Notice;
use super::super::password::Password;
use super::super::resp::{Replies, Value, command, number};
use super::super::table::Ix;
use super::super::types::NodeId;
use super::login::{Credentials, Rights, Verdict};
use super::permissions::Check;
use super::request::{Outcome, refuse_with_code};
use super::slot_check::SlotChecks;

/// Nodes that are asked about a user: one may have died unnoticed, or not know a new password yet.
const JUDGES: usize = 2;
/// Connections at a time; further logins wait.
const OPEN_MAX: usize = 64;
/// Bytes of replies to one query.
const RECEIVED_MAX: usize = 16 << 20;
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a connection is kept for the next permission check.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// How often one of the masters is asked for its settings.
const SURVEY_PERIOD: Duration = Duration::from_secs(10);

/// Open queries, and what was learnt.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct PeerQuestions {
    queries: BTreeMap<u64, Query>,
    started: u64,
    open: BTreeMap<LinkId, Connection>,
    idle: Vec<(LinkId, SocketAddr, Instant)>,
    /// Clients whose login waits for room. They cost nothing until then.
    pub(super) queued: BTreeSet<LinkId>,
    /// When a master was last asked for its settings, and whether one has ever replied.
    surveyed: Option<Instant>,
    has_survey: bool,
    /// Nodes asked so far, for their settings and about users: they take turns.
    turns: [usize; 2],
    server: Option<Server>,
    endpoint: Option<Preferred>,
    /// What remains to clients without a login, if the masters restrict theirs.
    pub(super) anonymous: Option<Rights>,
    pub(super) slot_checks: SlotChecks,
    logged_untrusted: bool,
    logged_refusal: bool,
}

/// A request to one node, or the same to several.
#[derive(Clone, Debug)]
struct Query {
    purpose: Purpose,
    /// A node has replied with an error.
    refused: bool,
}

#[derive(Clone, Debug)]
enum Purpose {
    /// Whether this client may log in.
    Login(LinkId),
    /// Whether a user may still log in, and run these commands.
    Permissions(Credentials, Vec<Check>),
    /// This master's settings.
    Survey(NodeId),
    /// Whether a witness's slot does harm.
    Inquiry(Inquiry),
}

/// What a witness asks one node about its slot.
#[derive(Clone, Copy, Debug)]
pub(super) enum Inquiry {
    Settings(NodeId),
    Keys { owner: NodeId, query: u64 },
}

#[derive(Clone)]
struct Connection {
    query: u64,
    to: SocketAddr,
    unsent: Vec<u8>,
    parser: Replies,
    received: usize,
    replies: Vec<Value>,
    expected: usize,
    /// The request starts with a login, and ends if that fails.
    logs_in: bool,
    is_reusable: bool,
    since: Instant,
}

/// Without the request, which has a password.
impl core::fmt::Debug for Connection {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Connection").field("to", &self.to).finish_non_exhaustive()
    }
}

impl Connection {
    fn is_refused(&self) -> bool {
        let mut login = self.replies.iter().take_while(|reply| !matches!(reply, Value::Array(_)));
        self.logs_in && login.any(|reply| !matches!(reply, Value::Simple(_)))
    }

    fn is_complete(&self) -> bool {
        self.replies.len() >= self.expected
    }

    /// The reply to HELLO, and those that follow it.
    fn after_hello(&self) -> Option<(&[Value], &[Value])> {
        match self.replies.as_slice() {
            [Value::Array(hello), rest @ ..] | [_, Value::Array(hello), rest @ ..] => Some((hello, rest)),
            _ => None,
        }
    }
}

impl PeerQuestions {
    pub(in super::super) fn is_link(&self, link: LinkId) -> bool {
        self.open.contains_key(&link) || self.idle.iter().any(|&(idle, ..)| idle == link)
    }
}

/// The text behind a key of a map.
pub(super) fn field<'a>(map: &'a [Value], key: &str) -> Option<&'a [u8]> {
    map.chunks(2).find_map(|pair| match pair {
        [Value::Bulk(name), Value::Bulk(value)] if name == key.as_bytes() => Some(&value[..]),
        _ => None,
    })
}

fn is_error(reply: &Value, code: &str) -> bool {
    matches!(reply, Value::Error(text) if text.starts_with(code.as_bytes()))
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

fn hello_as(login: &Credentials) -> Vec<u8> {
    command(&[b"HELLO", b"2", b"AUTH", &login.user, &login.password])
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

    /// Has other nodes judge a login. Returns whether a verdict is to come.
    pub(super) fn try_login(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        client: LinkId,
        login: &Credentials,
    ) -> bool {
        let is_asked = |query: &Query| matches!(query.purpose, Purpose::Login(link) if link == client);
        if self.questions.queries.values().any(is_asked) {
            return true;
        }
        if self.questions.open.len() >= OPEN_MAX {
            self.questions.queued.insert(client);
            return true;
        }
        // A node without a password refuses this form, and would accept any in HELLO.
        let plain = (login.user == b"default").then(|| command(&[b"AUTH", &login.password]));
        let request: Vec<_> = plain.into_iter().chain([hello_as(login)]).collect();
        let judges = self.judges(out);
        self.start_query(now, out, Purpose::Login(client), &judges, &request)
    }

    /// Has other nodes judge a user's commands. The result goes to [`Self::permissions_checked`].
    pub(super) fn ask_permissions(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        login: Credentials,
        checks: Vec<Check>,
    ) {
        // If our own login fails, the connection stays the user's, who may be allowed ACL DRYRUN.
        let mut request = Vec::from([hello_as(&login), self.own_login()]);
        request.extend(checks.iter().map(|check| check.dry_run(&login.user)));
        let judges = self.judges(out);
        if judges.is_empty() {
            return self.permissions_checked(now, out, &login, checks, Err(Verdict::NoAnswer));
        }
        self.start_query(now, out, Purpose::Permissions(login, checks), &judges, &request);
    }

    /// Sends commands to one node, after a login if it is trusted. The replies go to [`Self::inquiry_ended`].
    pub(super) fn inquire(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        inquiry: Inquiry,
        node: SocketAddr,
        commands: &[Vec<u8>],
    ) {
        let mut request = Vec::new();
        if self.config.password.is_some() && self.is_trusted(node) {
            request.push(self.own_login());
        }
        request.extend_from_slice(commands);
        self.start_query(now, out, Purpose::Inquiry(inquiry), &[node], &request);
    }

    /// Only for trusted nodes. A user without a password is let in with any.
    fn own_login(&self) -> Vec<u8> {
        let password = self.config.password.as_ref().map_or(&b"none"[..], Password::reveal);
        command(&[b"AUTH", self.data_nodes.user.as_bytes(), password])
    }

    /// The masters with data, their client addresses, and whether they are failing. One with a single slot may be a
    /// witness.
    fn data_masters(&self) -> Vec<(NodeId, SocketAddr, bool)> {
        let masters = self.table.iter().filter(|(at, node)| *at != Ix::ME && node.slots().len() > 1);
        let found = masters.filter_map(|(_, node)| {
            Some((node.id, SocketAddr::new(node.address.ip?, node.address.port), node.is_failing()))
        });
        found.collect()
    }

    fn is_trusted(&self, address: SocketAddr) -> bool {
        self.data_nodes.trusts(&self.config, address)
    }

    /// Whether there are masters with data, but none may be sent a password.
    pub(super) fn trusts_no_master(&self) -> bool {
        let masters = self.data_masters();
        !masters.is_empty() && !masters.iter().any(|&(_, address, _)| self.is_trusted(address))
    }

    /// The trusted masters whose turn it is to be asked about a user.
    fn judges(&mut self, out: &mut Outbox<Self>) -> Vec<SocketAddr> {
        let (mut trusted, others): (Vec<_>, Vec<_>) =
            self.data_masters().into_iter().partition(|&(_, address, _)| self.is_trusted(address));
        if let Some(&(_, master, _)) = others.first().filter(|_| trusted.is_empty()) {
            self.log_untrusted(out, master);
        }
        if trusted.iter().any(|&(.., failing)| !failing) {
            trusted.retain(|&(.., failing)| !failing);
        }
        let first = self.questions.turns[1];
        self.questions.turns[1] += JUDGES;
        (first..first + trusted.len().min(JUDGES)).map(|turn| trusted[turn % trusted.len()].1).collect()
    }

    fn log_untrusted(&mut self, out: &mut Outbox<Self>, master: SocketAddr) {
        if !core::mem::replace(&mut self.questions.logged_untrusted, true) {
            out.notice(Notice::DataNodesMissing { master });
        }
    }

    fn log_refusal(&mut self, out: &mut Outbox<Self>, master: SocketAddr) {
        if !core::mem::replace(&mut self.questions.logged_refusal, true) {
            out.notice(Notice::QueryRefused { master });
        }
    }

    pub(super) fn wants_surveys(&self) -> bool {
        (self.surveys || self.config.adopts_version || self.config.adopts_endpoint) && !self.keeps_data()
    }

    /// Without a password, pub/sub is open only once a master has shown that it is open there. Returns whether a
    /// request has to wait for that.
    pub(super) fn awaits_survey(&self) -> Outcome<bool> {
        if self.config.password.is_some() || self.questions.has_survey || !self.wants_surveys() {
            return Ok(false);
        }
        let masters = self.data_masters();
        if masters.is_empty() {
            return Ok(false);
        }
        let is_asked = self.questions.queries.values().any(|it| matches!(it.purpose, Purpose::Survey(_)));
        if is_asked || self.questions.surveyed.is_none() && !self.masters_to_survey().is_empty() {
            return Ok(true);
        }
        refuse_with_code("TRYAGAIN This standin node reaches no master that could check the permissions.")
    }

    /// The masters that are not failing; only trusted ones, if there are any.
    fn masters_to_survey(&self) -> Vec<(NodeId, SocketAddr, bool)> {
        let mut masters = self.data_masters();
        if masters.iter().any(|&(_, address, _)| self.is_trusted(address)) {
            masters.retain(|&(_, address, _)| self.is_trusted(address));
        }
        masters.retain(|&(.., failing)| !failing);
        masters
    }

    /// Asks one master for its settings, if that is due.
    fn survey(&mut self, now: Instant, out: &mut Outbox<Self>) {
        let is_due = self.questions.surveyed.is_none_or(|at| now.since(at) >= SURVEY_PERIOD);
        if !is_due || !self.wants_surveys() {
            return;
        }
        let masters = self.masters_to_survey();
        let Some(turn) = self.questions.turns[0].checked_rem(masters.len()) else { return };
        let (id, address, _) = masters[turn];
        self.questions.turns[0] += 1;
        self.questions.surveyed = Some(now);
        let is_open = self.config.password.is_none();
        // HELLO, which every user may run, fills the places of what is not needed.
        let hello = || command(&[b"HELLO", b"2"]);
        let request = [
            if !is_open && self.is_trusted(address) { self.own_login() } else { hello() },
            hello(),
            if self.config.adopts_endpoint { command(&[b"CLUSTER", b"SLOTS"]) } else { hello() },
            command(&[b"CONFIG", b"GET", b"cluster-node-timeout"]),
            // Only a user with all channels may subscribe to this pattern.
            command(&[b"ACL", b"DRYRUN", b"default", b"PSUBSCRIBE", b"*"]),
        ];
        self.start_query(now, out, Purpose::Survey(id), &[address], &request);
    }

    fn surveyed(&mut self, out: &mut Outbox<Self>, master: NodeId, connection: &Connection) {
        let [_, hello, slots, timeout, channels] = connection.replies.as_slice() else {
            if self.config.password.is_none() && !self.questions.has_survey {
                self.revoke(out, |client| {
                    client.login.forwarded.is_none() && !client.subscriptions.is_empty()
                });
            }
            return;
        };
        self.questions.has_survey = true;
        if let Value::Array(ranges) = slots {
            self.questions.endpoint = endpoint_type(ranges);
        }
        if let Value::Array(setting) = timeout
            && let Some(millis) = field(setting, "cluster-node-timeout").and_then(number)
            && let Ok(millis) = u64::try_from(millis)
        {
            self.learn_timeout(out, master, Duration(millis.saturating_mul(1_000)));
        }
        let needs_login = is_error(hello, "NOAUTH");
        let is_refused = needs_login || is_error(timeout, "NOPERM") || is_error(channels, "NOPERM");
        if self.config.password.is_none() {
            if !is_refused && !matches!(channels, Value::Bulk(_)) {
                return;
            }
            self.restrict_anonymous(out, if needs_login { Rights::None } else { Rights::Guest });
        } else if is_refused && self.is_trusted(connection.to) {
            self.log_refusal(out, connection.to);
        }
        // Passwords are in use, so warn before the first login fails.
        if !self.is_trusted(connection.to) {
            self.log_untrusted(out, connection.to);
        }
    }

    /// Sends the commands of `request` to each of these nodes. Returns whether there is one.
    fn start_query(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        purpose: Purpose,
        nodes: &[SocketAddr],
        request: &[Vec<u8>],
    ) -> bool {
        if nodes.is_empty() {
            return false;
        }
        self.questions.started += 1;
        let is_reusable = matches!(purpose, Purpose::Permissions(..));
        for &to in nodes {
            let connection = Connection {
                query: self.questions.started,
                to,
                unsent: request.concat(),
                parser: Replies::new(),
                received: 0,
                replies: Vec::new(),
                expected: request.len(),
                logs_in: matches!(purpose, Purpose::Login(_) | Purpose::Permissions(..)),
                is_reusable,
                since: now,
            };
            let idle = self.questions.idle.iter().position(|&(_, address, _)| address == to && is_reusable);
            if let Some(place) = idle {
                let (link, ..) = self.questions.idle.swap_remove(place);
                self.questions.open.insert(link, connection);
                self.question_opened(link);
            } else {
                let link = self.links.number();
                self.questions.open.insert(link, connection);
                out.push(Effect::Dial { link, from: self.dials_from(to.ip()), to });
            }
        }
        self.questions.queries.insert(self.questions.started, Query { purpose, refused: false });
        true
    }

    pub(in super::super) fn question_opened(&mut self, link: LinkId) {
        if let Some(connection) = self.questions.open.get_mut(&link) {
            let request = core::mem::take(&mut connection.unsent);
            self.send_bytes(link, request);
        }
    }

    pub(in super::super) fn question_bytes(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        link: LinkId,
        bytes: &[u8],
    ) {
        let Some(connection) = self.questions.open.get_mut(&link) else { return };
        connection.received += bytes.len();
        connection.parser.feed(bytes);
        while connection.received <= RECEIVED_MAX && !connection.is_complete() && !connection.is_refused() {
            match connection.parser.next() {
                Ok(None) => return,
                Ok(Some(reply)) => connection.replies.push(reply),
                Err(_) => break,
            }
        }
        let (to, is_kept) = (connection.to, connection.is_reusable && connection.is_complete());
        self.question_ended(now, out, link);
        if is_kept && self.questions.idle.len() < OPEN_MAX {
            self.questions.idle.push((link, to, now));
        } else {
            out.push(Effect::Close { link, how: How::Orderly });
        }
    }

    /// One node that accepts a login is enough; it is refused once all have ended otherwise.
    pub(in super::super) fn question_ended(&mut self, now: Instant, out: &mut Outbox<Self>, link: LinkId) {
        self.drop_unsent(link);
        self.questions.idle.retain(|&(idle, ..)| idle != link);
        let Some(connection) = self.questions.open.remove(&link) else { return };
        let next = core::iter::from_fn(|| self.questions.queued.pop_first())
            .find(|it| self.clients.all.contains_key(it));
        self.clients.waiting.extend(next);
        let Some(mut query) = self.questions.queries.remove(&connection.query) else { return };
        query.refused |= connection.is_refused();
        let has_hello = connection.is_complete() && !matches!(query.purpose, Purpose::Inquiry(_));
        let accepted = if has_hello { connection.after_hello() } else { None };
        if let Some((hello, _)) = accepted {
            let [name, version] = ["server", "version"]
                .map(|key| String::from_utf8_lossy(field(hello, key).unwrap_or_default()));
            self.questions.server = Server::read(&format!("{name} {version}"));
        } else if self.questions.open.values().any(|other| other.query == connection.query) {
            self.questions.queries.insert(connection.query, query);
            return;
        }
        let failure = if query.refused { Verdict::Refused } else { Verdict::NoAnswer };
        match query.purpose {
            Purpose::Login(client) => {
                if let Some(client) = self.clients.all.get_mut(&client) {
                    client.login.verdict = Some(if accepted.is_some() { Verdict::Accepted } else { failure });
                }
            }
            Purpose::Permissions(login, checks) => {
                // The first reply is to our own login.
                let replies = accepted.and_then(|(_, replies)| replies.get(1..)).ok_or(failure);
                if replies.is_ok_and(|replies| replies.iter().any(|reply| is_error(reply, "NOPERM"))) {
                    self.log_refusal(out, connection.to);
                }
                self.permissions_checked(now, out, &login, checks, replies);
            }
            Purpose::Survey(master) => self.surveyed(out, master, &connection),
            Purpose::Inquiry(inquiry) => self.inquiry_ended(inquiry, &connection.replies),
        }
    }

    /// Gives up on nodes that do not answer, and asks again when it is time.
    pub(in super::super) fn questions_tick(&mut self, now: Instant, out: &mut Outbox<Self>) {
        while let Some((&link, _)) = self.questions.open.iter().find(|(_, it)| now.since(it.since) > TIMEOUT)
        {
            out.push(Effect::Close { link, how: How::Abort });
            self.question_ended(now, out, link);
        }
        for (link, ..) in self.questions.idle.extract_if(.., |(.., since)| now.since(*since) > IDLE_MAX) {
            out.push(Effect::Close { link, how: How::Orderly });
        }
        self.questions.queued.retain(|it| self.clients.all.contains_key(it));
        if self.questions.open.is_empty() {
            self.clients.waiting.append(&mut self.questions.queued);
        }
        self.recheck_subscribers(now, out);
        self.survey(now, out);
        self.poll_settings(now, out);
    }
}
