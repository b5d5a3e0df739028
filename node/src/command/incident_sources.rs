//! How `standin incident` reaches the nodes' recordings: through the daemon on this host, or without one in its files.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::IpAddr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, thread};

use standin_recording::collection::{CHUNK, Message, Query};
use standin_recording::file::SIZE_MAX;
use standin_recording::printable;

use super::client::Client;
use super::failure::{Failure, Outcome};
use super::table;
use crate::recorder::archive::Archive;
use crate::recorder::relay::{SOCKET, unix_now};

/// How long a node may take to confirm a request, and to read its recordings or send a chunk.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Clocks that differ by less count as equal, so that all hosts give an incident the same ID.
const CLOCKS_EQUAL: u64 = 1_000_000;
/// So many nodes are asked at a time.
const AT_ONCE: usize = 8;

const DENIED: &str = "permission denied: only root may read recordings, so use `sudo`";

/// A node that may have recordings.
#[derive(Debug)]
pub(super) struct Source {
    /// None for this host, if no daemon runs.
    pub(super) node: Option<IpAddr>,
    pub(super) name: String,
    way: Way,
}

#[derive(Debug)]
enum Way {
    Daemon(PathBuf, IpAddr),
    Files,
    Unreachable,
}

/// How far the node's clock is ahead in microseconds, and its answer; or why there is none.
type Answer = Result<(i64, Vec<u8>), String>;

/// All nodes of the cluster. If no daemon answers, only this host.
pub(super) fn sources(socket: Option<&Path>) -> Outcome<Vec<Source>> {
    let asked = Client::open(socket).and_then(|mut client| Ok((client.status()?, client)));
    let (status, client) = match asked {
        Ok(asked) => asked,
        Err(failure) => {
            let archive = Archive::of_this_host(None);
            if socket.is_some()
                || !nix::unistd::geteuid().is_root() && fs::read_dir(archive.directory).is_err()
            {
                return Err(failure);
            }
            table::error("no daemon answers on this host, so other nodes cannot be asked");
            return Ok(vec![Source { node: None, name: "this host".into(), way: Way::Files }]);
        }
    };
    if client.is_read_only() {
        return Err(Failure::no_daemon(DENIED));
    }
    let relay = client.socket.with_file_name(SOCKET);
    if status.config_file.is_none() || !relay.exists() {
        return Err(Failure::refused("this daemon has no flight recorder (expected a standin.toml cluster)"));
    }
    let source = |node: &standin_cluster::NodeStatus| Source {
        node: Some(node.address),
        name: node.host_name.map_or_else(|| node.address.to_string(), |name| name.to_string()),
        way: if node.up || node.number == status.this_node {
            Way::Daemon(relay.clone(), node.address)
        } else {
            Way::Unreachable
        },
    };
    Ok(status.nodes.iter().map(source).collect())
}

/// Asks each source what `query` returns for its place.
pub(super) fn ask_all(sources: &[Source], query: impl Fn(usize) -> Result<Query, String>) -> Vec<Answer> {
    let asked: Vec<_> = sources.iter().enumerate().map(|(place, source)| (source, query(place))).collect();
    let ask_some = |some: &[(&Source, Result<Query, String>)]| {
        thread::scope(|scope| {
            let threads: Vec<_> =
                some.iter().map(|(source, query)| scope.spawn(move || source.ask(query.clone()?))).collect();
            threads
                .into_iter()
                .map(|thread| thread.join().expect("asking does not panic"))
                .collect::<Vec<_>>()
        })
    };
    asked.chunks(AT_ONCE).flat_map(ask_some).collect()
}

impl Source {
    fn ask(&self, query: Query) -> Answer {
        match &self.way {
            Way::Daemon(socket, node) => fetch(socket, *node, query).map_err(|error| error.to_string()),
            Way::Files => Ok((0, Archive::of_this_host(None).answer(query))),
            Way::Unreachable => Err("it is not reachable".into()),
        }
    }
}

fn fetch(socket: &Path, node: IpAddr, query: Query) -> io::Result<(i64, Vec<u8>)> {
    let (mut stream, sent) = (UnixStream::connect(socket)?, unix_now());
    let own_id = sent.unsigned_abs() ^ u64::from(std::process::id()) << 40;
    let (mut ahead, mut all) = (None, Vec::new());
    stream.set_write_timeout(Some(CONFIRM_TIMEOUT))?;
    send(&mut stream, node.to_string().as_bytes())?;
    send(&mut stream, &Message::Ask { id: own_id, query, offset: 0 }.encode())?;
    loop {
        stream.set_read_timeout(Some(if ahead.is_some() { ANSWER_TIMEOUT } else { CONFIRM_TIMEOUT }))?;
        let reply = receive(&mut stream).map_err(|error| match (error.kind(), ahead) {
            (ErrorKind::WouldBlock, None) => io::Error::other("it does not answer"),
            (ErrorKind::WouldBlock, Some(_)) => io::Error::other("it has stopped answering"),
            _ => error,
        })?;
        match Message::decode(&reply) {
            Some(Message::Working { id, now }) if id == own_id => {
                let (received, difference) = (unix_now(), now.saturating_sub(sent));
                let is_equal = difference.unsigned_abs() < CLOCKS_EQUAL + received.abs_diff(sent);
                ahead = Some(if is_equal { 0 } else { now.saturating_sub(sent.midpoint(received)) });
            }
            Some(Message::Refused { id, why }) if id == own_id => {
                return Err(io::Error::other(printable(why)));
            }
            Some(Message::Chunk { id, total, bytes }) if id == own_id => {
                if total > SIZE_MAX as u64 {
                    return Err(io::Error::other(format!("its answer has more than {} MiB", SIZE_MAX >> 20)));
                }
                all.extend_from_slice(bytes);
                if bytes.is_empty() || all.len() as u64 >= total {
                    return Ok((ahead.unwrap_or(0), all));
                }
                send(&mut stream, &Message::Ask { id, query, offset: all.len() as u64 }.encode())?;
            }
            // For another command that is asking the same node.
            Some(_) | None => {}
        }
    }
}

fn send(stream: &mut UnixStream, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(&[&(bytes.len() as u32).to_le_bytes()[..], bytes].concat())
}

fn receive(stream: &mut UnixStream) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut bytes = vec![0; (u32::from_le_bytes(length) as usize).min(2 * CHUNK)];
    stream.read_exact(&mut bytes).map(|()| bytes)
}
