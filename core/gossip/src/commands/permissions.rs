//! Applies the ACLs of the nodes with data to guests. Those nodes judge each command and channel with `ACL DRYRUN`,
//! and their verdicts are cached briefly.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use standin_base::machine::{LinkId, Outbox};
use standin_base::time::{Duration, Instant};

use super::super::machine::Gossip;
use super::super::notice::Notice;
use super::super::resp::{ARGUMENT_COST, Value, command};
use super::Client;
use super::command_spec::{self, CommandSpec, Flags};
use super::login::{Credentials, Rights, Verdict, needs_no_login};
use super::pubsub::Topic;
use super::request::{Outcome, Request, refuse_with_code};
use super::transactions::Transaction;

/// How long a verdict is used. With the sweep, and the timeout of the query that brought it and of the next one, a
/// change at the nodes with data applies here within 10 s.
const VALID_FOR: Duration = Duration::from_secs(3);
/// How often expired verdicts are dropped, and those of subscribers are requested again.
const SWEEP_PERIOD: Duration = Duration::from_millis(500);
/// Bytes of all cached verdicts.
const CACHED_MAX: usize = 16 << 20;

/// The commands that subscribe.
const SUBSCRIBE: [(&str, Topic); 3] =
    [("subscribe", Topic::Channel), ("ssubscribe", Topic::Shard), ("psubscribe", Topic::Pattern)];

/// What is known of the guests' permissions.
#[derive(Clone, Debug, Default)]
pub(super) struct Permissions {
    accounts: BTreeMap<Credentials, Account>,
    /// Clients that wait for a verdict. They cost nothing until it comes.
    pub(super) waiting: BTreeSet<LinkId>,
    cached_bytes: usize,
    swept: Instant,
}

/// Shared by all clients with the same user name and password.
#[derive(Clone, Debug, Default)]
struct Account {
    /// Each with the time at which it expires.
    verdicts: BTreeMap<Check, (Permission, Instant)>,
    /// For the next query.
    wanted: BTreeSet<Check>,
    is_asked: bool,
}

/// A command, with one of its channels if it has any. Keys do not matter: none is stored here.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Check {
    command: &'static str,
    channel: Option<Vec<u8>>,
    /// The least number of words that the command takes.
    words: usize,
    /// The command is refused unless it is known to be allowed.
    is_sensitive: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Permission {
    Allowed,
    Denied,
    /// The node does not have the command, or does not let us ask.
    Unknown,
    NoAnswer,
}

impl Check {
    fn all_of(row: &CommandSpec, words: &[Vec<u8>]) -> Vec<Self> {
        let check = |channel: Option<&Vec<u8>>| Self {
            command: row.name,
            channel: channel.cloned(),
            words: row.arity.unsigned_abs() as usize,
            is_sensitive: row.flags.intersects(Flags::PUBSUB | Flags::ADMIN),
        };
        match row.name {
            _ if needs_no_login(row) => Vec::new(),
            "subscribe" | "ssubscribe" | "psubscribe" => words.iter().skip(1).map(Some).map(check).collect(),
            "publish" | "spublish" => Vec::from([check(words.get(1))]),
            _ => Vec::from([check(None)]),
        }
    }

    /// The request that asks whether `user` passes this check. Other arguments are placeholders.
    pub(super) fn dry_run(&self, user: &[u8]) -> Vec<u8> {
        let mut words = Vec::from([&b"ACL"[..], b"DRYRUN", user]);
        words.extend(self.command.split('|').map(str::as_bytes).chain(self.channel.as_deref()));
        words.resize(words.len().max(3 + self.words), b"0");
        command(&words)
    }

    fn bytes(&self) -> usize {
        self.channel.as_ref().map_or(0, Vec::len) + 2 * ARGUMENT_COST
    }

    fn enforce(&self, permission: Permission) -> Outcome {
        let Self { command, channel, is_sensitive, .. } = self;
        refuse_with_code(match permission {
            Permission::Allowed => return Ok(()),
            Permission::Unknown if !is_sensitive => return Ok(()),
            Permission::Unknown => {
                format!("NOPERM this standin node cannot check the user's permissions for '{command}'")
            }
            Permission::Denied => {
                let what = if channel.is_some() { " on this channel" } else { "" };
                format!("NOPERM this user has no permissions to run the '{command}' command{what}")
            }
            Permission::NoAnswer => {
                "TRYAGAIN This standin node reaches no master that could check the user's permissions.".into()
            }
        })
    }
}

impl Account {
    /// The verdict, unless it has expired. A missing one is noted for the next query.
    fn look_up(&mut self, now: Instant, check: &Check) -> Option<Permission> {
        let known = self.verdicts.get(check).filter(|(_, expires)| now < *expires);
        if known.is_none() {
            self.wanted.insert(check.clone());
        }
        known.map(|&(permission, _)| permission)
    }
}

impl Gossip {
    /// Refuses what the nodes with data would refuse this client. Returns whether the request has to wait for them.
    pub(super) fn awaits_permission(&mut self, call: &mut Request<'_>, row: &CommandSpec) -> Outcome<bool> {
        let is_anonymous = self.clients.all.get(&call.link).is_some_and(|it| it.login.forwarded.is_none());
        if is_anonymous && row.flags.contains(Flags::PUBSUB) && self.awaits_survey()? {
            return Ok(true);
        }
        let Some(client) = self.clients.all.get(&call.link).filter(|it| it.login.rights == Rights::Guest)
        else {
            return Ok(false);
        };
        let mut checks = Check::all_of(row, call.words);
        // Permissions may have changed since a command was queued.
        for words in client.transaction.iter().filter(|_| row.is_exec()).flat_map(Transaction::requests) {
            checks.extend(command_spec::find(words).into_iter().flat_map(|row| Check::all_of(row, words)));
        }
        let Some(login) = client.login.forwarded.clone() else {
            return checks.iter().try_for_each(|check| check.enforce(Permission::Unknown)).map(|()| false);
        };
        let account = self.clients.permissions.accounts.entry(login.clone()).or_default();
        let mut waits = false;
        for check in &checks {
            match account.look_up(call.now, check) {
                Some(permission) => check.enforce(permission)?,
                None => waits = true,
            }
        }
        if waits {
            self.clients.permissions.waiting.insert(call.link);
            self.ask_wanted(call.now, call.out, login);
        }
        Ok(waits)
    }

    /// Each account has one query at a time.
    fn ask_wanted(&mut self, now: Instant, out: &mut Outbox<Self>, login: Credentials) {
        let Some(account) = self.clients.permissions.accounts.get_mut(&login) else { return };
        if !account.is_asked && !account.wanted.is_empty() {
            account.is_asked = true;
            let checks = core::mem::take(&mut account.wanted).into_iter().collect();
            self.ask_permissions(now, out, login, checks);
        }
    }

    /// A query has ended, with a reply for each check or without a login.
    pub(super) fn permissions_checked(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        login: &Credentials,
        checks: Vec<Check>,
        replies: Result<&[Value], Verdict>,
    ) {
        let is_user = |client: &Client| client.login.forwarded.as_ref() == Some(login);
        let (all, permissions) = (&self.clients.all, &mut self.clients.permissions);
        let resumed = permissions.waiting.extract_if(.., |link| all.get(link).is_none_or(is_user));
        self.clients.waiting.extend(resumed);
        if matches!(replies, Err(Verdict::Refused)) {
            permissions.accounts.remove(login);
            return self.revoke(out, is_user);
        }
        if permissions.cached_bytes > CACHED_MAX {
            permissions.accounts.values_mut().for_each(|account| account.verdicts.clear());
            permissions.cached_bytes = 0;
        }
        let account = permissions.accounts.entry(login.clone()).or_default();
        account.is_asked = false;
        let mut lost = Vec::new();
        for (place, check) in checks.into_iter().enumerate() {
            let permission = match replies.ok().and_then(|replies| replies.get(place)) {
                None => Permission::NoAnswer,
                Some(Value::Simple(text)) if text == b"OK" => Permission::Allowed,
                Some(Value::Error(_)) => Permission::Unknown,
                Some(_) => Permission::Denied,
            };
            if permission != Permission::Allowed {
                let topic = SUBSCRIBE.iter().find(|(command, _)| *command == check.command);
                lost.extend(topic.map(|&(_, topic)| topic).zip(check.channel.clone()));
            }
            let valid_for = if permission == Permission::NoAnswer { SWEEP_PERIOD } else { VALID_FOR };
            permissions.cached_bytes += check.bytes();
            account.wanted.remove(&check);
            account.verdicts.insert(check, (permission, now + valid_for));
        }
        if !lost.is_empty() {
            self.revoke(out, |client| {
                is_user(client)
                    && lost.iter().any(|(topic, name)| client.subscriptions.of(*topic).contains(name))
            });
        }
        self.ask_wanted(now, out, login.clone());
    }

    /// Subscribers send no commands, so their permissions are checked periodically.
    pub(super) fn recheck_subscribers(&mut self, now: Instant, out: &mut Outbox<Self>) {
        let permissions = &mut self.clients.permissions;
        if now.since(permissions.swept) < SWEEP_PERIOD {
            return;
        }
        permissions.swept = now;
        permissions.accounts.retain(|_, account| {
            account.verdicts.retain(|_, (_, expires)| now < *expires);
            account.is_asked || !account.verdicts.is_empty()
        });
        let cached = permissions.accounts.values().flat_map(|account| account.verdicts.keys());
        permissions.cached_bytes = cached.map(Check::bytes).sum();
        for client in self.clients.all.values().filter(|client| !client.subscriptions.is_empty()) {
            let Some(login) = &client.login.forwarded else { continue };
            let account = permissions.accounts.entry(login.clone()).or_default();
            for (command, topic) in SUBSCRIBE {
                for name in client.subscriptions.of(topic) {
                    let check = Check { command, channel: Some(name.clone()), words: 2, is_sensitive: true };
                    account.look_up(now, &check);
                }
            }
        }
        let due = permissions.accounts.iter().filter(|(_, account)| !account.wanted.is_empty());
        for login in due.map(|(login, _)| login.clone()).collect::<Vec<_>>() {
            self.ask_wanted(now, out, login);
        }
        // A subscriber that has become the `default` user, whose permissions cannot be checked.
        self.revoke(out, |client| {
            let is_unchecked = client.login.rights == Rights::Guest && client.login.forwarded.is_none();
            is_unchecked && !client.subscriptions.is_empty()
        });
    }

    /// The masters restrict clients without a login, so this node, which has no password, does so too.
    pub(super) fn restrict_anonymous(&mut self, out: &mut Outbox<Self>, rights: Rights) {
        if rights < self.anonymous_rights() {
            self.questions.anonymous = Some(rights);
            out.notice(Notice::PasswordMissing);
            self.revoke(out, |client| client.login.forwarded.is_none());
        }
    }

    /// Disconnects these clients.
    pub(super) fn revoke(&mut self, out: &mut Outbox<Self>, is_revoked: impl Fn(&Client) -> bool) {
        let revoked = self.clients.all.iter().filter(|(_, client)| is_revoked(client));
        let links: Vec<LinkId> = revoked.map(|(&link, _)| link).collect();
        if !links.is_empty() {
            out.notice(Notice::AccessRevoked { clients: links.len() as u32 });
        }
        links.into_iter().for_each(|link| self.end_client(link));
    }
}
