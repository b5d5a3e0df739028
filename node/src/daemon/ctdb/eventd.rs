//! The event daemon's socket: `ctdb event` and `ctdb scriptstatus` ask here.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nix::errno::Errno;
use standin_core::bytes::{DecodeError, FrameBuffer, Framing, Reader, Wire};
use standin_core::host::FileError;
use standin_ctdb::types::RequestId;
use standin_ctdb::wire::eventd::{EventPacket, EventReply, EventRequest, EventStatus, ScriptStatus};
use standin_ctdb::wire::{Text, TimeVal};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, warn};

use crate::os::blocking::on_file;
use crate::runtime::jobs::scripts::{EventEnd, Run, Scripts, stem};
use crate::runtime::streams::socket_file::SocketFile;

/// Clients at once; more wait to be accepted.
const CLIENTS_MAX: usize = 64;

/// Events one client has asked for and not been told of.
const RUNS_MAX: usize = 16;

/// The longest request, in bytes.
const REQUEST_MAX: usize = 64 * 1024;

/// How long a client may go without a whole request, unless an event runs for it.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// How long a client may take over a reply.
const REPLY_MAX: Duration = Duration::from_secs(10);

/// Serves directories of scripts, each a component by its own name: `legacy`, whose events the daemon
/// itself runs, and those beside it, whose events only clients ask for. A client that
/// sends what is no request, or is too slow, is disconnected; events that run for a client end
/// with it. Never returns; dropped, it disconnects all clients.
pub async fn serve(listener: impl Into<SocketFile>, scripts: Scripts, directory: PathBuf) {
    let (mut listener, mut clients) = (listener.into(), JoinSet::new());
    let components = Components { own: Component { scripts, directory }, others: Arc::default() };
    loop {
        tokio::select! {
            accepted = listener.accept(), if clients.len() < CLIENTS_MAX => match accepted {
                Ok(stream) => {
                    let components = components.clone();
                    clients.spawn(async move {
                        if let Err(error) = client(stream, components).await {
                            debug!("closed a client of the event socket: {error}");
                        }
                    });
                }
                Err(error) => {
                    warn!("cannot accept on the event socket: {error}");
                    sleep(Duration::from_millis(100)).await;
                }
            },
            Some(_) = clients.join_next() => {}
        }
    }
}

/// The components that requests name.
#[derive(Clone, Debug)]
struct Components {
    own: Component,
    /// The components beside the daemon's own that a client has asked for.
    others: Arc<Mutex<BTreeMap<String, Scripts>>>,
}

#[derive(Clone, Debug)]
struct Component {
    scripts: Scripts,
    directory: PathBuf,
}

async fn client(mut stream: UnixStream, components: Components) -> io::Result<()> {
    let mut frames = FrameBuffer::<RequestFraming>::new();
    let mut runs = JoinSet::new();
    let mut piece = vec![0; 4096];
    let mut heard = Instant::now();
    loop {
        tokio::select! {
            length = stream.read(&mut piece) => {
                let length = length?;
                if length == 0 {
                    return Ok(());
                }
                let mut input = &piece[..length];
                while let Some(frame) = frames.next_frame(&mut input).map_err(garbage)? {
                    heard = Instant::now();
                    let request = EventPacket::<EventRequest>::decode(&mut Reader::new(&frame));
                    let EventPacket { reqid, body, .. } = request.map_err(garbage)?;
                    if matches!(body, EventRequest::Run { .. }) {
                        if runs.len() >= RUNS_MAX {
                            return Err(io::Error::other("too many events at once"));
                        }
                        let components = components.clone();
                        runs.spawn(async move { (reqid, components.answer(body).await) });
                    } else {
                        let body = components.answer(body).await?;
                        reply(&mut stream, reqid, body).await?;
                    }
                }
            }
            Some(ran) = runs.join_next() => {
                let (reqid, body) = ran.map_err(io::Error::other)?;
                reply(&mut stream, reqid, body?).await?;
                heard = Instant::now();
            }
            () = sleep_until(heard + SILENCE_MAX), if runs.is_empty() => {
                return Err(io::ErrorKind::TimedOut.into());
            }
        }
    }
}

async fn reply(stream: &mut UnixStream, reqid: RequestId, body: EventReply) -> io::Result<()> {
    let bytes = EventPacket { version: 0, reqid, body }.to_bytes();
    timeout(REPLY_MAX, stream.write_all(&bytes)).await?
}

fn garbage(error: DecodeError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

impl Components {
    /// Fails if the request makes no sense.
    async fn answer(&self, request: EventRequest) -> io::Result<EventReply> {
        Ok(match request {
            EventRequest::Run { component, event, arguments, timeout, flags } => {
                let result = match self.component(component.as_ref()).await {
                    Some(it) => it.run(event.as_ref(), arguments.as_ref(), timeout, flags & 1 != 0).await,
                    None => Errno::ENOENT as i32,
                };
                EventReply::Run { result }
            }
            EventRequest::Status { component, event } => {
                EventReply::Status(match self.component(component.as_ref()).await {
                    Some(it) => {
                        let run = text(event.as_ref()).and_then(|event| it.scripts.last(event));
                        run.map(status).ok_or(Errno::EINVAL as i32)
                    }
                    None => Err(Errno::ENOENT as i32),
                })
            }
            EventRequest::Script { component, script, action } => {
                let on = match action {
                    0 => false,
                    1 => true,
                    _ => return Err(io::Error::new(io::ErrorKind::InvalidData, "no such action")),
                };
                let result = match (self.component(component.as_ref()).await, text(script.as_ref())) {
                    (Some(it), Some(script)) => switch(&it.directory, script, on).await,
                    _ => Err(Errno::ENOENT),
                };
                EventReply::Script { result: result.err().map_or(0, |errno| errno as i32) }
            }
        })
    }

    /// A component, if there is a folder for it.
    async fn component(&self, name: Option<&Text>) -> Option<Component> {
        let name = name?.as_str()?;
        if self.own.directory.file_name()? == name {
            return Some(self.own.clone());
        }
        let directory = self.own.directory.with_file_name(name);
        // A name, and no way elsewhere.
        if directory.file_name()? != name || !on_file(&directory, Path::is_dir).await.ok()? {
            return None;
        }
        let mut others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
        let scripts = others.entry(name.to_owned()).or_insert_with(|| self.own.scripts.of_another()).clone();
        Some(Component { scripts, directory })
    }
}

impl Component {
    async fn run(&self, event: Option<&Text>, arguments: Option<&Text>, seconds: u32, all: bool) -> i32 {
        let (Some(event), Some(arguments)) = (text(event), text(arguments)) else {
            return Errno::EINVAL as i32;
        };
        let arguments: Vec<_> =
            arguments.split(' ').filter(|word| !word.is_empty()).map(Into::into).collect();
        let limit = Duration::from_secs(seconds.into());
        match self.scripts.event(&self.directory, event, &arguments, limit, all).await {
            EventEnd::Ok => 0,
            EventEnd::Failed => Errno::ENOEXEC as i32,
            EventEnd::TimedOut => Errno::ETIMEDOUT as i32,
            EventEnd::Cancelled => Errno::ECANCELED as i32,
            EventEnd::NoScripts(FileError::Missing) => Errno::ENOENT as i32,
            EventEnd::NoScripts(FileError::Denied | FileError::ReadOnly) => Errno::EACCES as i32,
            EventEnd::NoScripts(FileError::Full | FileError::Other) => Errno::EIO as i32,
        }
    }
}

/// No text is an empty one; what is not UTF-8 is none.
fn text(text: Option<&Text>) -> Option<&str> {
    text.map_or(Some(""), Text::as_str)
}

fn status(run: Run) -> EventStatus {
    let summary = run.summary();
    let one = |ran: crate::runtime::jobs::scripts::Ran| ScriptStatus {
        name: Some(Text::from(ran.name.as_str())),
        begin: time(ran.begin),
        end: time(ran.end),
        result: ran.outcome.result(),
        output: (!ran.output.is_empty()).then(|| Text::from(ran.output.as_slice())),
    };
    EventStatus { summary, scripts: run.scripts.into_iter().map(one).collect() }
}

fn time(time: SystemTime) -> TimeVal {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    TimeVal {
        seconds: i64::try_from(since.as_secs()).unwrap_or(i64::MAX),
        micros: since.subsec_micros().into(),
    }
}

/// Makes a script executable for all users, or for none. A symbolic link belongs to another package, and
/// stays as it is.
async fn switch(directory: &Path, script: &str, on: bool) -> Result<(), Errno> {
    let name = format!("{script}.script");
    if name.contains('/') {
        return Err(Errno::ENOENT);
    }
    let path = directory.join(&name);
    let errno = |error: io::Error| error.raw_os_error().map_or(Errno::EIO, Errno::from_raw);
    let file = on_file(&path, Path::symlink_metadata).await.flatten().map_err(errno)?;
    if !file.is_file() || stem(&name).is_none() {
        return Err(Errno::EINVAL);
    }
    let mut permissions = file.permissions();
    let mode = permissions.mode() & 0o7777;
    permissions.set_mode(if on { mode | 0o111 } else { mode & !0o111 });
    on_file(&path, |path| std::fs::set_permissions(path, permissions)).await.flatten().map_err(errno)
}

/// As [`EventFraming`](standin_ctdb::wire::EventFraming), for what we are sent.
#[derive(Clone, Copy, Debug)]
struct RequestFraming;

impl Framing for RequestFraming {
    const HEAD: usize = 4;
    const CEILING: usize = REQUEST_MAX;

    fn frame_length(head: &[u8]) -> Result<usize, DecodeError> {
        let length = Reader::new(head).u32_le()?;
        let too_long = |_| DecodeError::TooLong { length: length.into(), ceiling: REQUEST_MAX as u64 };
        usize::try_from(length).map_err(too_long)
    }
}
