//! A child process with a group of its own. It ends with its owner.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::{Child, Command};
use tokio::runtime::Handle;

use super::{blocking, descendants};

/// What a process gets to tidy up in, between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(2);

/// A script that is being written cannot be run (`ETXTBSY`); that is over in a moment.
const BUSY_TRIES: u32 = 20;
const BUSY_PAUSE: Duration = Duration::from_millis(10);

/// A running process. Dropped before its end was seen, its whole group gets SIGTERM and, 2 s
/// later or with the daemon, SIGKILL.
#[derive(Debug)]
pub(crate) struct Process {
    id: Pid,
    child: Option<Child>,

    /// Where it is ended: it may be dropped on the thread that has started it.
    runtime: Handle,
}

impl Process {
    /// Starts it in a process group of its own. That takes for ever if the program's file system hangs.
    pub(crate) async fn start(mut command: Command) -> io::Result<Self> {
        command.process_group(0);
        for name in super::systemd::VARIABLES {
            command.env_remove(name);
        }
        // A child that hangs in `exec` would keep the daemon's sockets and locks open. Errors show when it is started.
        let _ = blocking::on_file(command.as_std().get_program().as_ref(), probe).await?;
        let runtime = Handle::current();
        blocking::spawning(move || Self::spawn(&mut command, runtime)).await
    }

    fn spawn(command: &mut Command, runtime: Handle) -> io::Result<Self> {
        let _entered = runtime.enter();
        let mut tries = 0;
        let child = loop {
            match command.spawn() {
                Err(error) if error.raw_os_error() == Some(Errno::ETXTBSY as i32) && tries < BUSY_TRIES => {
                    tries += 1;
                    std::thread::sleep(BUSY_PAUSE);
                }
                result => break result?,
            }
        };
        let id = child.id().and_then(|id| id.try_into().ok()).expect("a process just started has an id");
        Ok(Self { id: Pid::from_raw(id), child: Some(child), runtime: runtime.clone() })
    }

    /// Its id, which is its group's too.
    pub(crate) const fn id(&self) -> Pid {
        self.id
    }

    /// The pipe it was given as standard output, once.
    pub(crate) fn take_stdout(&mut self) -> Option<tokio::process::ChildStdout> {
        self.child.as_mut()?.stdout.take()
    }

    /// Ends it with all that it has started, also what has left its group.
    pub(crate) async fn end_all(self) {
        let (id, (found, search)) = (self.id, tokio::sync::oneshot::channel());
        let _ = std::thread::Builder::new().spawn(move || {
            let all = descendants::of(id);
            all.iter().for_each(|one| one.signal(Signal::SIGTERM));
            let _ = found.send(());
            std::thread::sleep(GRACE);
            all.iter().for_each(|one| one.signal(Signal::SIGKILL));
        });
        // `/proc` blocks on a process that loads its program from a hung disk.
        let _ = tokio::time::timeout(GRACE, search).await;
    }

    /// Waits for its end. What it has started lives on. May be given up and called again.
    pub(crate) async fn wait(&mut self) -> io::Result<ExitStatus> {
        let child = self.child.as_mut().ok_or_else(|| io::Error::other("its end was seen before"))?;
        let status = child.wait().await?;
        // Its id may be another's from now on: no more signals.
        self.child = None;
        Ok(status)
    }
}

/// Returns once the file systems of a program and of its interpreter have answered.
fn probe(program: &Path) -> io::Result<()> {
    let read_start = |path: &Path| {
        let mut start = Vec::new();
        if fs::metadata(path)?.is_file() {
            File::open(path)?.take(256).read_to_end(&mut start)?;
        }
        io::Result::Ok(String::from_utf8_lossy(&start).into_owned())
    };
    match read_start(program)?.strip_prefix("#!").and_then(|line| line.split_whitespace().next()) {
        Some(interpreter) => read_start(interpreter.as_ref()).map(drop),
        None => Ok(()),
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let Some(child) = self.child.take() else { return };
        let _ = killpg(self.id, Signal::SIGTERM);
        let ending = Ending { id: self.id, child };
        // The process is not waited for before its group has got the last signal, so the id stays
        // its own; members of the group may outlive their leader.
        self.runtime.spawn(async move {
            tokio::time::sleep(GRACE).await;
            drop(ending);
        });
    }
}

/// A process that has been asked to end. Dropped, it is made to.
struct Ending {
    id: Pid,
    child: Child,
}

impl Drop for Ending {
    fn drop(&mut self) {
        let _ = killpg(self.id, Signal::SIGKILL);

        // The rest is the runtime's: it collects what was dropped alive.
        let _ = self.child.start_kill();
    }
}
