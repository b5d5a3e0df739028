//! The account that a check's command runs as.

use std::ffi::CString;
use std::io;
use std::path::Path;

use nix::libc;
use nix::sys::resource::{Resource, setrlimit};
use nix::unistd::{Gid, Group, Uid, User, getgrouplist, setgid, setgroups, setuid};
use tokio::process::Command;

use crate::os::blocking::on_file;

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
    pub(super) fn apply(self, command: &mut Command) {
        let Self { user: User { name, uid, gid, dir, .. }, groups } = self;
        command.env("USER", &name).env("LOGNAME", &name).env("HOME", dir).current_dir("/");
        let switch = move || {
            // SAFETY: both calls take only numbers.
            unsafe {
                // The output pipe is the daemon's, so the user could not open `/dev/stdout`.
                libc::fchown(libc::STDOUT_FILENO, uid.as_raw(), gid.as_raw());
                // A daemon that is not root would pass its capabilities on.
                let (clear, zero) = (libc::PR_CAP_AMBIENT_CLEAR_ALL as libc::c_ulong, 0 as libc::c_ulong);
                libc::prctl(libc::PR_CAP_AMBIENT, clear, zero, zero, zero);
            }
            // With the daemon's limit the user could run at a higher priority than heartbeats.
            setrlimit(Resource::RLIMIT_RTPRIO, 0, 0)?;
            setgroups(&groups).and_then(|()| setgid(gid)).and_then(|()| setuid(uid)).map_err(io::Error::from)
        };
        // SAFETY: it makes only system calls, and allocates nothing.
        unsafe { command.pre_exec(switch) };
    }
}
