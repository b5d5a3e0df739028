//! Gives the demo its own network, processes and files. The kernel removes them all when `standin demo` ends, even by
//! SIGKILL.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::{env, process};

use nix::libc;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::stat::{Mode, umask};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork, getegid, geteuid, getpgrp};

use super::programs::Programs;
use crate::command::failure::{Failure, OUT, Outcome};
use crate::config::words::shell_word;
use crate::os::process_one;

/// The demo's files, in memory.
pub(super) const DIRECTORY: &str = "/run/demo";
const NONE: Option<&str> = None;

/// Returns in a new process inside the sandbox. The calling process, which must have one thread, exits with its status.
pub(super) fn enter(programs: &Programs) -> Outcome<()> {
    create_namespaces()?;
    fork_process_one().map_err(|error| Failure::refused(format!("cannot start the demo: {error}")))?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), flags, NONE).map_err(forbidden("mount /proc"))?;
    hide_host_files(programs).map_err(|error| {
        Failure::config(format!("cannot mount the demo's /run, /etc and /var/lib: {error}"))
    })?;
    process_one::stand_aside().map_err(|error| Failure::refused(format!("cannot start the demo: {error}")))
}

fn create_namespaces() -> Outcome<()> {
    let namespaces = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWPID;
    let (user, group) = (geteuid(), getegid());
    // Root needs no user namespace, and would lose the packet fence in one.
    if !user.is_root() || unshare(namespaces).is_err() {
        unshare(CloneFlags::CLONE_NEWUSER).map_err(forbidden("create one"))?;
        // Ubuntu's AppArmor allows the call above, and then denies the capabilities that the rest needs.
        fs::write("/proc/self/setgroups", "deny")
            .and_then(|()| fs::write("/proc/self/uid_map", format!("0 {user} 1")))
            .and_then(|()| fs::write("/proc/self/gid_map", format!("0 {group} 1")))
            .map_err(forbidden("become root in one"))?;
        unshare(namespaces).map_err(forbidden("create a network in one"))?;
    }
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE).map_err(forbidden("change mounts"))
}

fn forbidden<E: Into<io::Error>>(action: &str) -> impl FnOnce(E) -> Failure {
    move |error| {
        let is_set = |(name, value): &(&str, &str)| {
            fs::read_to_string(format!("/proc/sys/{}", name.replace('.', "/")))
                .is_ok_and(|is| is.trim() == *value)
        };
        let restrictions = [
            ("user.max_user_namespaces", "0"),
            ("kernel.unprivileged_userns_clone", "0"),
            ("kernel.apparmor_restrict_unprivileged_userns", "1"),
        ];
        let setting = restrictions.into_iter().find(is_set);
        let setting =
            setting.map(|(name, value)| format!("\n  the sysctl {name} is {value}")).unwrap_or_default();
        // The full path, because sudo has its own PATH.
        let program = env::current_exe().unwrap_or_else(|_| "standin".into());
        let arguments: Vec<_> = env::args_os().skip(1).map(|word| shell_word(word.display())).collect();
        Failure::config(format!(
            "the demo needs user namespaces, which this system forbids or restricts\n  \
             cannot {action}: {}{setting}\n\
             Run it as root instead (a container must also be privileged):\n  sudo {} {}",
            error.into(),
            shell_word(program.display()),
            arguments.join(" ")
        ))
    }
}

/// Returns in process 1 of the new PID namespace, which dies with its parent and takes all others with it.
fn fork_process_one() -> io::Result<()> {
    let (parent_alive, mut to_parent) = io::pipe()?;
    // SAFETY: it takes only a number.
    let has_terminal = unsafe { libc::tcgetpgrp(libc::STDIN_FILENO) } == getpgrp().as_raw();
    // SAFETY: `standin` starts no thread before it runs a command.
    let ForkResult::Parent { child } = unsafe { fork() }? else {
        drop(parent_alive);
        set_pdeathsig(Signal::SIGKILL)?;
        // Fails if the parent has died before that call.
        return to_parent.write_all(&[0]);
    };
    let ended = waitpid(child, None)?;
    // The demo's shell cannot return the terminal to a process group outside its namespace.
    // SAFETY: these take only numbers, and signal 0 only tests whether the group exists.
    unsafe {
        if has_terminal && libc::killpg(libc::tcgetpgrp(libc::STDIN_FILENO), 0) != 0 {
            SigSet::from(Signal::SIGTTOU).thread_block()?;
            libc::tcsetpgrp(libc::STDIN_FILENO, getpgrp().as_raw());
        }
    }
    process::exit(if let WaitStatus::Exited(_, status) = ended { status } else { OUT.into() })
}

/// Hides the sockets, locks, state and configuration of a real daemon on this machine.
fn hide_host_files(programs: &Programs) -> io::Result<()> {
    // First, because they may be in a directory that is about to be hidden.
    let opened = programs.own.iter().map(|(_, path)| File::open(path)).collect::<io::Result<Vec<_>>>()?;
    let cover = |path: &str| mount(Some("tmpfs"), path, Some("tmpfs"), MsFlags::empty(), Some("mode=755"));
    let bind = |from: &str, to: &Path| mount(Some(from), to, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE);
    umask(Mode::S_IWGRP | Mode::S_IWOTH);
    cover("/run")?;
    cover("/var/lib")?;
    let own = Path::new(DIRECTORY).join("programs");
    fs::create_dir_all(&own)?;
    for ((name, _), file) in programs.own.iter().zip(opened) {
        File::create(own.join(name))?;
        bind(&format!("/proc/self/fd/{}", file.as_raw_fd()), &own.join(name))?;
    }
    // There may be no /etc/standin to mount on, so /etc becomes a directory of links to everything else.
    let real_etc = Path::new("/run/.host-etc");
    fs::create_dir(real_etc)?;
    bind("/etc", real_etc)?;
    cover("/etc")?;
    for entry in fs::read_dir(real_etc)?.flatten().filter(|entry| entry.file_name() != "standin") {
        let target = fs::read_link(entry.path()).unwrap_or_else(|_| entry.path());
        symlink(target, Path::new("/etc").join(entry.file_name()))?;
    }
    ["/etc/standin", "/run/standin", "/var/lib/standin"].into_iter().try_for_each(fs::create_dir)?;
    env::set_current_dir(DIRECTORY)
}
