//! The account that a check's command runs as.

use std::ffi::CString;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::unistd::{Gid, Group, Uid, User, getgrouplist};
use standin_cluster::{CommandEnd, Private};

use super::program::{Program, UserIds};

/// With so many abandoned lookups still hanging, new ones fail.
const STUCK_MAX: usize = 100;

/// A user with its groups.
#[derive(Debug)]
pub(crate) struct Account {
    user: User,
    groups: Vec<Gid>,
}

impl Account {
    /// Looks up `user` or `user:group`, each a name or a number. Blocks.
    pub(crate) fn look_up(text: &str) -> Result<Self, String> {
        let (name, group) = text.split_once(':').map_or((text, None), |(name, group)| (name, Some(group)));
        let unreadable = |error| format!("cannot look up `{text}`: {error}");
        let user =
            name.parse().map_or_else(|_| User::from_name(name), |id| User::from_uid(Uid::from_raw(id)));
        let mut user = user.map_err(unreadable)?.ok_or_else(|| format!("there is no user `{name}` here"))?;
        if let Some(group) = group {
            user.gid = match group.parse() {
                Ok(id) => Gid::from_raw(id),
                Err(_) => {
                    let found = Group::from_name(group).map_err(unreadable)?;
                    found.ok_or_else(|| format!("there is no group `{group}` here"))?.gid
                }
            };
        }
        let name = CString::new(user.name.as_str()).map_err(|error| error.to_string())?;
        Ok(Self { groups: getgrouplist(&name, user.gid).map_err(unreadable)?, user })
    }

    /// Makes a command run as this account.
    fn apply(self, command: &mut Program) {
        let Self { user: User { name, uid, gid, dir, .. }, groups } = self;
        let variables = [("USER", name.clone()), ("LOGNAME", name), ("HOME", dir.display().to_string())];
        command.environment.extend(variables.map(|(name, value)| (name.into(), value)));
        command.directory = Some("/".into());
        command.ids = Some(UserIds {
            user: uid.as_raw(),
            group: gid.as_raw(),
            groups: groups.into_iter().map(Gid::as_raw).collect(),
        });
    }
}

/// The programs whose users are being looked up, each on a thread: the user database may be on the network.
#[derive(Default)]
pub(super) struct Lookups {
    waiting: Vec<Lookup>,
    abandoned: Vec<Lookup>,
}

struct Lookup {
    id: u64,
    program: Program,
    started: Instant,
    thread: JoinHandle<Result<Account, String>>,
}

impl Lookups {
    pub(super) fn start(&mut self, id: u64, user: String, program: Program) -> Result<(), String> {
        self.abandoned.retain(|one| !one.thread.is_finished());
        if self.abandoned.len() >= STUCK_MAX {
            return Err(format!("cannot look up `{user}`: the user database does not answer"));
        }
        let thread = thread::Builder::new()
            .spawn(move || Account::look_up(&user))
            .map_err(|error| error.to_string())?;
        self.waiting.push(Lookup { id, program, started: Instant::now(), thread });
        Ok(())
    }

    pub(super) fn cancel(&mut self, id: u64) {
        self.abandoned.extend(self.waiting.extract_if(.., |one| one.id == id));
    }

    /// The time until the next poll, which grows with the age of the newest lookup.
    pub(super) fn patience(&self) -> Option<Duration> {
        self.waiting.last().map(|one| one.started.elapsed().min(super::running::TICK))
    }

    /// The programs that can start now, or never will.
    pub(super) fn poll(&mut self) -> Vec<(u64, Result<Program, CommandEnd>)> {
        let is_over =
            |one: &mut Lookup| one.thread.is_finished() || one.started.elapsed() >= one.program.timeout;
        let result = |mut one: Lookup| {
            let id = one.id;
            if !one.thread.is_finished() {
                self.abandoned.push(one);
                return (id, Err(CommandEnd::TimedOut));
            }
            let account = one.thread.join().unwrap_or_else(|_| Err("cannot look up its user".into()));
            (
                id,
                account
                    .map(|it| it.apply(&mut one.program))
                    .map(|()| one.program)
                    .map_err(|why| CommandEnd::NotStarted(Private::new(why))),
            )
        };
        self.waiting.extract_if(.., is_over).map(result).collect()
    }
}
