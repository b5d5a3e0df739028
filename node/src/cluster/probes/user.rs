//! The account that a check's command runs as.

use std::ffi::CString;
use std::path::Path;

use nix::unistd::{Gid, Group, Uid, User, getgrouplist};

use crate::os::blocking::on_file;
use crate::os::launcher::{Program, UserIds};

/// A user with its groups.
#[derive(Debug)]
pub(super) struct Account {
    user: User,
    groups: Vec<Gid>,
}

impl Account {
    /// [`Self::look_up`] on another thread: the user database may be on the network.
    pub(super) async fn find(text: String) -> Result<Self, String> {
        let found = on_file(Path::new("/etc/passwd"), move |_| Self::look_up(&text)).await;
        found.unwrap_or_else(|error| Err(error.to_string()))
    }

    /// Looks up `user` or `user:group`, each a name or a number. Blocks.
    pub(super) fn look_up(text: &str) -> Result<Self, String> {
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
    pub(super) fn apply(self, command: &mut Program) {
        let Self { user: User { name, uid, gid, dir, .. }, groups } = self;
        let variables = [("USER", name.clone()), ("LOGNAME", name), ("HOME", dir.display().to_string())];
        command.environment.extend(variables.map(|(name, value)| (name.into(), value)));
        command.directory = Some("/".into());
        command.user = Some(UserIds {
            user: uid.as_raw(),
            group: gid.as_raw(),
            groups: groups.into_iter().map(Gid::as_raw).collect(),
        });
    }
}
