//! `status-page` and `holder-endpoint` on real daemons, as clients on the public network see them.

mod address_history;
mod holder;
mod in_browser;
mod large_cluster;
mod load;
mod many_nodes;
mod routes;

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::Duration;

use nix::libc;
use nix::sched::{CloneFlags, setns};
use serde_json::Value;
use standin_testbed::Testbed;

use super::LIMIT;

const PAGE: u16 = 4381;
const HOLDER: u16 = 4382;
const OPTIONS: &str = "status-page = '0.0.0.0:4381'\nholder-endpoint = 4382\n";

fn port_of(node: usize, port: u16) -> SocketAddr {
    ([10, 78, 0, node as u8 + 1], port).into()
}

/// Runs a test on the client's host. The threads and processes that it starts are there too.
fn on_client<T: Send>(space: &str, work: impl FnOnce() -> T + Send) -> T {
    thread::scope(|scope| {
        let inside = scope.spawn(|| {
            setns(File::open(format!("/run/netns/{space}")).unwrap(), CloneFlags::CLONE_NEWNET).unwrap();
            work()
        });
        inside.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

#[derive(Debug)]
struct Answer {
    status: u16,
    head: String,
    body: String,
}

/// Sends a request such as `GET /`.
fn request(server: SocketAddr, line: &str) -> io::Result<Answer> {
    let (mut stream, mut text) =
        (TcpStream::connect_timeout(&server, Duration::from_secs(3))?, String::new());
    stream.set_read_timeout(Some(LIMIT))?;
    stream.write_all(format!("{line} HTTP/1.1\r\nHost: {server}\r\n\r\n").as_bytes())?;
    stream.read_to_string(&mut text)?;
    let (head, body) = text.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(Answer { status: head[9..12].parse().unwrap(), head: head.into(), body: body.into() })
}

/// A JSON route of a node's page; null if it does not answer.
fn get_json(node: usize, path: &str) -> Value {
    let answer = request(port_of(node, PAGE), &format!("GET {path}"));
    answer.map(|answer| serde_json::from_str(&answer.body).unwrap()).unwrap_or_default()
}

/// Stops only the thread of a daemon that decides, until this is dropped on the same thread. Its servers keep running.
struct StalledDriver(libc::pid_t);

impl StalledDriver {
    fn new(bed: &Testbed, node: usize) -> Self {
        let has_server = |pid: &u32| {
            let mut threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
            threads.any(|one| {
                fs::read_to_string(one.path().join("comm")).is_ok_and(|name| name == "holder-endpoint\n")
            })
        };
        let pid = bed.processes(node).unwrap().into_iter().find(has_server).unwrap().cast_signed();
        // SAFETY: these calls take only numbers and null pointers.
        unsafe {
            assert_eq!(
                libc::ptrace(libc::PTRACE_SEIZE, pid, 0_usize, 0_usize),
                0,
                "{}",
                io::Error::last_os_error()
            );
            libc::ptrace(libc::PTRACE_INTERRUPT, pid, 0_usize, 0_usize);
            libc::waitpid(pid, std::ptr::null_mut(), libc::__WALL);
        }
        Self(pid)
    }
}

impl Drop for StalledDriver {
    fn drop(&mut self) {
        // SAFETY: it takes only numbers.
        unsafe { libc::ptrace(libc::PTRACE_DETACH, self.0, 0_usize, 0_usize) };
    }
}
