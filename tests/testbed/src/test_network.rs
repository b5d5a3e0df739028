//! A network namespace for a test of one host: each test has one of its own, gone with its thread.

use std::io::{ErrorKind, Read, Write as _};
use std::net::TcpStream;
use std::thread;
use std::time::Duration;

use crate::netns::enter_new;
use crate::{assert_in_time, comes_true, shell, test_has, usable};

/// Longer than anything here takes on a busy machine.
pub const LONG: Duration = Duration::from_secs(20);

/// Runs a test in a namespace of its own, or says that it cannot: [`test_has`].
pub fn in_namespace(test: impl FnOnce() + Send + 'static) {
    if !test_has(usable()) {
        return;
    }
    let thread = thread::spawn(|| {
        enter_new();
        test();
    });
    if let Err(panic) = thread.join() {
        std::panic::resume_unwind(panic);
    }
}

/// Runs `ip` and returns what it prints.
pub fn ip(arguments: &str) -> String {
    shell::ip(arguments).unwrap_or_else(|why| panic!("{why}"))
}

/// Interfaces `left` and `right`, a cable between them, both up.
pub fn cable() {
    ip("link add name left address 02:00:00:00:02:02 type veth peer name right");
    ip("link set left up");
    ip("link set right up");
}

/// The addresses of an interface as `ip` shows them, in the kernel's order, without the
/// link-local one.
pub fn shown(interface: &str) -> Vec<String> {
    let text = ip(&format!("-o addr show dev {interface} scope global"));
    text.lines().filter_map(|line| line.split_whitespace().nth(3)).map(str::to_owned).collect()
}

/// What a web server has at a path, whatever the status of its answer.
pub fn http_get(server: &str, path: &str) -> String {
    let mut answer = String::new();
    let mut stream = TcpStream::connect(server).expect("it listens");
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("it reads");
    stream.read_to_string(&mut answer).expect("it answers");
    answer.split_once("\r\n\r\n").map(|(_, body)| body.to_owned()).unwrap_or_default()
}

/// Waits until something is so. A timeout counts as lateness; [`wait_until_safe`] is for safety properties.
#[track_caller]
pub fn wait_until(what: &str, so: impl FnMut() -> bool) {
    assert_in_time!(comes_true(LONG, so), "{what} did not come true");
}

/// Waits for something that safety depends on, such as the release of an address. A timeout is never retried.
#[track_caller]
pub fn wait_until_safe(what: &str, so: impl FnMut() -> bool) {
    assert!(comes_true(LONG, so), "{what} did not come true");
}

/// Reads until the other side hangs up, which it has to.
pub fn is_hung_up(stream: &mut dyn Read, what: &str) {
    let mut piece = [0; 4096];
    loop {
        match stream.read(&mut piece) {
            Ok(0) => return,
            Ok(_) => {}
            Err(error) if matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) => {
                return;
            }
            Err(error) => panic!("{what}: not hung up: {error}"),
        }
    }
}
