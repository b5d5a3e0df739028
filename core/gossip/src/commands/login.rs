//! Which clients may log in, and what each may do then.
//!
//! The file's password makes an operator, under any user name. Other names and passwords are tried at nodes
//! with data: a client that one of them accepts is a guest. It has the `permissions` that it has there, but
//! cannot change the cluster or this node.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::super::machine::Gossip;
use super::command_spec::{CommandSpec, Flags};
use super::key_commands;
use super::request::{Outcome, Request, SYNTAX_ERROR, refuse, refuse_with_code, shown};

/// Bytes of a name and a password that are passed on.
const CREDENTIALS_MAX: usize = 16 << 10;

/// What the nodes with data say of a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Verdict {
    Accepted,
    Refused,
    NoAnswer,
}

/// A user's name and password.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Credentials {
    pub(super) user: Vec<u8>,
    pub(super) password: Vec<u8>,
}

impl core::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Credentials").field("user", &shown(&self.user)).finish_non_exhaustive()
    }
}

/// What a client may do, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) enum Rights {
    None,
    Guest,
    Operator,
}

/// How a client has logged in.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Login {
    pub(super) rights: Rights,
    user: Option<String>,
    /// What a guest logged in with: it is checked again and again.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(super) forwarded: Option<Credentials>,
    /// Whether another node accepts what the postponed request says.
    pub(super) verdict: Option<Verdict>,
}

impl Login {
    /// A client that has not logged in.
    pub(super) const fn new(rights: Rights) -> Self {
        Self { rights, user: None, forwarded: None, verdict: None }
    }

    pub(super) fn bytes(&self) -> usize {
        self.forwarded.as_ref().map_or(0, |login| login.user.len() + login.password.len())
    }

    pub(super) fn user(&self) -> &str {
        self.user.as_deref().unwrap_or("default")
    }
}

/// `AUTH [user] password`
pub(super) fn auth(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    // A node of Redis 8 that was told to import slots from here: its operator reads the answer.
    if call.words.len() == 3 && call.word(1) == b"internal connection" {
        return key_commands::not_offered(machine, "slot migration");
    }
    let Some((user, password)) = credentials("auth", call.words) else { return refuse(SYNTAX_ERROR) };
    log_in(machine, call, user, password)?;
    call.ok()
}

/// The user and the password that a request logs in with, the first if there are several.
fn credentials<'a>(command: &str, words: &'a [Vec<u8>]) -> Option<(&'a [u8], &'a [u8])> {
    match (command, words) {
        ("auth", [_, password]) => Some((b"default", password)),
        ("auth", [_, user, password]) => Some((user, password)),
        ("hello", [_, _, options @ ..]) => {
            let mut options = options.windows(3).step_by(2);
            options.find(|it| it[0].eq_ignore_ascii_case(b"auth")).map(|it| (&it[1][..], &it[2][..]))
        }
        _ => None,
    }
}

/// A client that is refused keeps the rights that it had.
pub(super) fn log_in(machine: &mut Gossip, call: &Request<'_>, user: &[u8], password: &[u8]) -> Outcome {
    let (is_open, by_file) = (machine.config.password.is_none(), machine.file_admits(call, user, password));
    let anonymous = machine.anonymous_rights();
    let trusts_no_master = !by_file && machine.trusts_no_master();
    let Some(login) = machine.clients.all.get_mut(&call.link).map(|it| &mut it.login) else { return Ok(()) };
    let verdict = login.verdict.take();
    if verdict != Some(Verdict::Accepted) && !by_file {
        let names_no_user = call.words.len() == 2;
        return refuse_with_code(if verdict == Some(Verdict::NoAnswer) {
            "TRYAGAIN This standin node reaches no master that could check the login."
        } else if anonymous != Rights::None && names_no_user {
            "ERR AUTH <password> called without any password configured for the default user. Are you sure \
             your configuration is correct?"
        } else if verdict.is_none() && trusts_no_master {
            "WRONGPASS invalid username-password pair or user is disabled. This standin node accepts only its own \
             `requirepass`, because its `data-nodes` lists no master that could check the login."
        } else {
            "WRONGPASS invalid username-password pair or user is disabled."
        });
    }
    login.forwarded = (!by_file).then(|| Credentials { user: user.into(), password: password.into() });
    login.rights = match (by_file, is_open) {
        (false, _) => Rights::Guest,
        (true, false) => Rights::Operator,
        (true, true) => anonymous,
    };
    // The user's name stands between blanks in CLIENT LIST.
    login.user = Some(shown(user).replace(|letter: char| letter <= ' ', "_"));
    Ok(())
}

/// As in Redis, these commands are open to all.
pub(super) fn needs_no_login(row: &CommandSpec) -> bool {
    matches!(row.name, "auth" | "hello" | "quit" | "reset")
}

/// Whether a command changes what the state file holds.
pub(super) fn changes_cluster(row: &CommandSpec) -> bool {
    row.name.starts_with("cluster|") && needs_operator(row)
}

/// Whether a command changes the cluster, this node or other clients.
fn needs_operator(row: &CommandSpec) -> bool {
    match row.name.split_once('|') {
        Some(("cluster", "count-failure-reports" | "flushslot" | "replicas" | "slaves")) => false,
        Some(("cluster", _)) => row.flags.contains(Flags::ADMIN) && row.canned.is_none(),
        Some(("client", "kill" | "pause" | "unpause") | ("config", "rewrite") | ("acl", "deluser")) => true,
        _ => false,
    }
}

/// Tells a guest what it lacks.
pub(super) fn refuse_guest(command: &str) -> Outcome {
    refuse_with_code(format!("NOPERM '{command}' needs the `requirepass` of this standin node's file"))
}

impl Gossip {
    /// Without a password it is as in Redis: any will do for the user `default`, if that is named.
    fn file_admits(&self, call: &Request<'_>, user: &[u8], password: &[u8]) -> bool {
        match &self.config.password {
            Some(own) => own.is(password),
            None => user == b"default" && call.words.len() > 2 && self.anonymous_rights() != Rights::None,
        }
    }

    /// What a client may do before it logs in.
    pub(in super::super) fn anonymous_rights(&self) -> Rights {
        match self.config.password {
            Some(_) => Rights::None,
            None => self.questions.anonymous.unwrap_or(Rights::Operator),
        }
    }

    /// Whether a client may change this node. Where everyone may, a guest may too, as far as its permissions go.
    pub(super) fn is_operator(&self, call: &Request<'_>) -> bool {
        self.rights(call).max(self.anonymous_rights()) == Rights::Operator
    }

    fn rights(&self, call: &Request<'_>) -> Rights {
        self.clients.all.get(&call.link).map_or(Rights::None, |client| client.login.rights)
    }

    /// Refuses a command that this client may not ask for.
    pub(super) fn check_rights(&self, call: &Request<'_>, row: &CommandSpec) -> Outcome {
        match self.rights(call) {
            Rights::None if !needs_no_login(row) => {
                let because = if row.is_exec() { "EXECABORT Transaction discarded because of: " } else { "" };
                let hint = if self.config.password.is_some() {
                    ""
                } else {
                    " This standin node needs `requirepass`."
                };
                refuse_with_code(format!("{because}NOAUTH Authentication required.{hint}"))
            }
            Rights::Guest if needs_operator(row) && !self.is_operator(call) => refuse_guest(row.name),
            Rights::None | Rights::Guest | Rights::Operator => Ok(()),
        }
    }

    /// Whether a request has to wait until other nodes have judged its login.
    pub(super) fn awaits_verdict(&mut self, call: &mut Request<'_>, row: &CommandSpec) -> bool {
        let Some(login) = credentials(row.name, call.words) else { return false };
        let Some(client) = self.clients.all.get(&call.link) else { return false };
        // A password that came by TLS is not passed on without TLS.
        if login.0.len() + login.1.len() > CREDENTIALS_MAX || !client.plain && !self.config.is_tls_cluster() {
            return false;
        }
        if client.login.verdict.is_some() || self.file_admits(call, login.0, login.1) {
            return false;
        }
        let login = Credentials { user: login.0.into(), password: login.1.into() };
        self.try_login(call.now, call.out, call.link, &login)
    }
}
