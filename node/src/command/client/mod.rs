//! How `standin` reaches the daemon on this host. Every command works on a [`Status`] and on [`Request`]s, whichever
//! protocol the daemon speaks: the control protocol ([`json`]), or CTDB's ([`ctdb`]).

mod ctdb;
mod json;
mod liveness;

use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{env, fmt};

use socket2::{Domain, SockAddr, Socket, Type};
use standin_cluster::{Request, Response, Status};

use super::failure::{Failure, Outcome};
use crate::config;
use crate::config::ctdb_paths::installed_socket;
use crate::control::{READ_ONLY_SOCKET, SOCKET};
use crate::os::instance;
use crate::state_files::ctdb_moves::Move;

/// The names of the sockets for CTDB's protocol: for root, and read-only.
const CTDB_SOCKET: &str = "ctdbd.socket";
const CTDB_READ_ONLY_SOCKET: &str = "status.socket";
/// How long a daemon that is busy may take to answer.
const TIMEOUT: Duration = Duration::from_secs(15);
/// How often the status is polled while a command waits for its effect.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A protocol in which a daemon can be asked.
trait Backend {
    /// Carries out a request.
    fn request(&mut self, request: &Request) -> Outcome<Response>;

    /// Waits for the next status, which may equal the last. Nothing else can be asked afterwards.
    fn next_status(&mut self) -> Outcome<Response>;

    /// The moves of an address away from a node that only that node knows the reason of.
    fn moves_known_to(&mut self, _node: u32, _address: IpAddr) -> Vec<Move> {
        Vec::new()
    }
}

/// A connection to the daemon.
pub(crate) struct Client {
    backend: Box<dyn Backend>,
    /// Where the daemon listens.
    pub(crate) socket: PathBuf,
}

/// Whether this user lacks the right to command the daemon.
pub(crate) fn is_forbidden(given: Option<&Path>) -> bool {
    let mut errors = sockets(given).into_iter().map_while(|socket| Client::connect(&socket).err());
    errors.any(|error| error.kind() == ErrorKind::PermissionDenied)
}

impl Client {
    /// Connects to the first of the [`sockets`] that answers. A user who may not use it gets its read-only twin.
    pub(crate) fn open(given: Option<&Path>) -> Outcome<Self> {
        let mut details = String::new();
        Self::open_briefly(given, &mut details)
            .map_err(|failure| Failure { what: failure.what + &details, ..failure })
    }

    /// The same with a failure of one line, for a message that quotes it. If no daemon answers, `details` gets the
    /// further lines: the sockets that were tried, and the next step.
    pub(crate) fn open_briefly(given: Option<&Path>, details: &mut String) -> Outcome<Self> {
        let is_default = given.is_none() && env::var_os("CTDB_SOCKET").is_none();
        let mut tried = String::new();
        for socket in sockets(given) {
            let error = match Self::connect(&socket) {
                Ok(client) => return Ok(client),
                Err(error) => error,
            };
            if is_timeout(&error) {
                return Err(unreachable(
                    &socket,
                    "the daemon is hung: it is running, but accepts no connections",
                ));
            }
            if error.kind() == ErrorKind::PermissionDenied {
                match Self::connect(&read_only_twin(&socket)) {
                    Ok(client) => return Ok(client),
                    // A daemon that was killed has left both behind.
                    Err(twin) if twin.kind() == ErrorKind::ConnectionRefused => {}
                    Err(_) => {
                        let who = "permission denied: run this command with `sudo`. Only root and the members of \
                            `status-group` in standin.toml may query the daemon";
                        return Err(unreachable(&socket, who));
                    }
                }
            }
            let is_absent = matches!(error.kind(), ErrorKind::NotFound | ErrorKind::ConnectionRefused);
            if !is_absent || !is_default {
                tried += &format!("\n  {}: {error}", socket.display());
            }
        }
        let why = sockets(given).iter().find_map(|socket| liveness::without_socket(socket));
        if why.is_none() && is_default {
            tried += &how_to_start();
        }
        let why = why.unwrap_or_else(not_running);
        *details = tried;
        Err(Failure::no_daemon(format!("no daemon answers on this host: {why}")))
    }

    fn connect(socket: &Path) -> io::Result<Self> {
        // Connecting blocks once a hung daemon's backlog is full.
        let stream = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        stream.set_write_timeout(Some(liveness::HUNG_AFTER))?;
        stream.connect(&SockAddr::unix(socket)?)?;
        let (stream, socket) = (UnixStream::from(OwnedFd::from(stream)), socket.to_owned());
        stream.set_write_timeout(Some(TIMEOUT))?;
        let backend: Box<dyn Backend> = match speaks_json(&socket) {
            true => Box::new(json::Json::new(stream, socket.clone())),
            false => Box::new(ctdb::Ctdb::new(stream, socket.clone())),
        };
        Ok(Self { backend, socket })
    }

    /// Whether the daemon refuses every request that would change something.
    pub(crate) fn is_read_only(&self) -> bool {
        read_only_twin(&self.socket) == self.socket
    }

    /// Carries out a request. A refusal is a failure whose message begins with `context`.
    pub(crate) fn request(&mut self, request: &Request, context: impl fmt::Display) -> Outcome<Response> {
        let response = self.backend.request(request)?;
        let Response::Refused { reason } = &response else { return Ok(response) };
        Err(Failure::refused(format!("{context}: {reason}")))
    }

    /// The cluster as it is now.
    pub(crate) fn status(&mut self) -> Outcome<Status> {
        let response = self.backend.request(&Request::Status)?;
        self.expect_status(response)
    }

    /// Waits for the next status, which may equal the last. Nothing else can be asked afterwards.
    pub(crate) fn next_status(&mut self) -> Outcome<Status> {
        let response = self.backend.next_status()?;
        self.expect_status(response)
    }

    /// The first status that meets the condition, or the last one before the timeout.
    pub(crate) fn wait_until(
        &mut self,
        timeout: Duration,
        condition: impl Fn(&Status) -> bool,
    ) -> Outcome<Status> {
        let start = Instant::now();
        loop {
            let status = self.status()?;
            if condition(&status) || start.elapsed() >= timeout {
                return Ok(status);
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// The moves of an address that other nodes know more about than this one.
    pub(crate) fn moves_known_elsewhere(&mut self, status: &Status, address: IpAddr) -> Vec<Move> {
        let others = status.nodes.iter().filter(|node| node.answers() && node.number != status.this_node);
        others.flat_map(|node| self.backend.moves_known_to(node.number, address)).collect()
    }

    fn expect_status(&self, response: Response) -> Outcome<Status> {
        if let Response::Refused { reason } = &response {
            return Err(unreachable(&self.socket, reason));
        }
        let Response::Status { status } = response else {
            return Err(unreachable(&self.socket, "the daemon's response is not a status"));
        };
        Ok(*status)
    }
}

/// Names the instances that may have been meant.
fn not_running() -> String {
    let which = instance::name().map(|name| format!(" --instance {name}")).unwrap_or_default();
    match instance::configured().join(", ") {
        names if names.is_empty() => format!("standind{which} is not running"),
        names => format!("standind{which} is not running (configured for `--instance`: {names})"),
    }
}

/// The next step when no daemon runs, on lines of its own.
fn how_to_start() -> String {
    if instance::name().is_none() && config::sources::is_unconfigured(instance::config_file()) {
        let file = instance::config_file().display();
        return format!(
            "\nNext step: run {} to set up {file}.\n  To reach a node from another machine, add `--host DESTINATION`.",
            instance::command("init")
        );
    }
    let unit = instance::unit();
    format!(
        "\nNext step: run `systemctl start {unit}`.\n  If it has failed, `journalctl -u {unit}` shows why."
    )
}

/// The sockets to try, in order. Where a socket for CTDB's protocol is named, a control socket beside it comes first.
pub(crate) fn sockets(given: Option<&Path>) -> Vec<PathBuf> {
    if given.is_none() && instance::name().is_some() {
        return vec![instance::run_directory().join(SOCKET)];
    }
    let from_environment = env::var_os("CTDB_SOCKET").filter(|path| !path.is_empty());
    let Some(named) = given.map(PathBuf::from).or(from_environment.map(PathBuf::from)) else {
        let own = [SOCKET, CTDB_SOCKET].map(|name| instance::run_directory().join(name));
        let installed = Some(installed_socket()).filter(|socket| !is_beside_ctdbd(socket));
        return own.into_iter().chain(installed).collect();
    };
    let pairs = [(CTDB_SOCKET, SOCKET), (CTDB_READ_ONLY_SOCKET, READ_ONLY_SOCKET)];
    let beside =
        pairs.iter().find(|(ctdb, _)| named.ends_with(ctdb)).map(|(_, json)| named.with_file_name(json));
    beside.filter(|socket| socket.exists()).into_iter().chain([named]).collect()
}

/// Whether this host runs a `standin.toml` cluster on a port of its own, beside the ctdbd that has this socket. While
/// standind is down, that ctdbd must not answer in its place.
fn is_beside_ctdbd(socket: &Path) -> bool {
    socket.exists() && config::read(instance::config_file()).is_ok_and(|file| file.port.is_some())
}

fn speaks_json(socket: &Path) -> bool {
    socket.ends_with(SOCKET) || socket.ends_with(READ_ONLY_SOCKET)
}

fn read_only_twin(socket: &Path) -> PathBuf {
    socket.with_file_name(if speaks_json(socket) { READ_ONLY_SOCKET } else { CTDB_READ_ONLY_SOCKET })
}

fn unreachable(socket: &Path, why: impl fmt::Display) -> Failure {
    Failure::no_daemon(format!("{}: {why}", socket.display()))
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}
