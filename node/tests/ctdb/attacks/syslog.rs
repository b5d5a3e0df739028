//! The system's log by every way `location` knows, in the forms ctdbd 4.17.12 has.

use std::io;
use std::net::UdpSocket;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::thread;

use nix::mount::{MsFlags, mount};
use nix::sys::stat::{Mode, SFlag, makedev, mknod};
use standin_testbed::test_network::wait_until;

use super::test_daemon::{TestDir, on_loopback};
use crate::common::process::{NOTHING, own_mounts};

/// Whatever was heard so far.
#[derive(Clone, Default)]
struct SyslogReader(Arc<Mutex<Vec<String>>>);

impl SyslogReader {
    /// Hears whatever comes from now on, to the test's end: a queue that is full loses lines.
    fn listen(mut hear: impl FnMut(&mut [u8]) -> io::Result<usize> + Send + 'static) -> Self {
        let heard = Self::default();
        let to = heard.clone();
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(length) = hear(&mut bytes) {
                to.0.lock().unwrap().push(String::from_utf8_lossy(&bytes[..length]).into_owned());
            }
        });
        heard
    }

    fn has(&self, so: impl Fn(&str) -> bool) -> bool {
        self.0.lock().unwrap().iter().any(|line| so(line))
    }
}

/// This thread's own `/dev`, with the few devices that programs need.
fn own_devices() {
    own_mounts();
    mount(Some("none"), "/dev", Some("tmpfs"), MsFlags::empty(), NOTHING).unwrap();
    for (name, minor) in [("null", 3), ("zero", 5), ("random", 8), ("urandom", 9)] {
        let all = Mode::from_bits_truncate(0o666);
        mknod(&Path::new("/dev").join(name), SFlag::S_IFCHR, all, makedev(1, minor)).unwrap();
    }
}

/// A daemon in the background logs there; a line of it is as it should be, given its process's number.
fn logs(dir: &TestDir, location: &str, heard: &SyslogReader, so: impl Fn(&str, &str) -> bool) {
    dir.configure(&format!("[logging]\nlocation = {location}\n"));
    dir.start_in_background();
    let pid = std::fs::read_to_string(dir.base().join("run/ctdbd.pid")).unwrap();
    dir.shut_down();
    wait_until(location, || heard.has(|line| so(line, pid.trim())));
}

/// `<29>ctdbd[PID]: text`.
fn is_short(line: &str, pid: &str) -> bool {
    line.strip_prefix(&format!("<29>ctdbd[{pid}]: ")).is_some_and(|text| !text.is_empty())
}

/// `<29>1 TIME HOST ctdbd PID - - text`.
fn is_long(line: &str, pid: &str) -> bool {
    let words: Vec<&str> = line.splitn(8, ' ').collect();
    let [version, time, _, name, process, "-", "-", text] = words[..] else { return false };
    let dated = time.len() > 20 && time.starts_with("20") && time.contains('T') && time.ends_with('Z');
    (version, name, process) == ("<29>1", "ctdbd", pid) && dated && !text.is_empty()
}

#[test]
fn syslog_socket_gets_one_line_per_datagram() {
    on_loopback(TestDir::new, |dir| {
        own_devices();
        let log = UnixDatagram::bind("/dev/log").unwrap();
        let heard = SyslogReader::listen(move |bytes| log.recv(bytes));
        for location in ["syslog", "syslog:nonblocking"] {
            logs(&dir, location, &heard, is_short);
        }
    });
}

#[test]
fn syslog_over_udp_has_both_formats() {
    on_loopback(TestDir::new, |dir| {
        let log = UdpSocket::bind(("127.0.0.1", 514)).unwrap();
        let heard = SyslogReader::listen(move |bytes| log.recv(bytes));
        logs(&dir, "syslog:udp", &heard, is_short);
        logs(&dir, "syslog:udp-rfc5424", &heard, is_long);
    });
}

#[test]
fn a_refused_start_is_in_the_configured_log_once_and_in_the_same_words() {
    on_loopback(TestDir::new, |dir| {
        own_devices();
        let syslog = UnixDatagram::bind("/dev/log").unwrap();
        syslog.set_nonblocking(true).unwrap();
        let file = dir.base().join("own.log");
        for location in ["syslog", &format!("file:{}", file.display())] {
            let mistake = "[cluster]\nleader timeout = soon\n";
            dir.write("ctdb.conf", &format!("[logging]\nlocation = {location}\n{mistake}"));
            let refused = dir.as_ctdbd();
            let text = refused.err.strip_prefix("standind: ").unwrap_or_default().trim_end();
            assert!(refused.status == 78 && text.contains("`soon` is not a number"), "{refused:?}");
            let mut logged = std::fs::read_to_string(&file).unwrap_or_default();
            let mut datagram = [0; 1024];
            while let Ok(length) = syslog.recv(&mut datagram) {
                logged += &format!("{}\n", String::from_utf8_lossy(&datagram[..length]));
            }
            assert!(logged.lines().count() == 1 && logged.trim_end().ends_with(text), "{location}: {logged}");
        }
    });
}

#[test]
fn daemon_serves_without_a_syslog_server() {
    on_loopback(TestDir::new, |dir| {
        dir.configure("[logging]\nlocation = syslog:udp\n");
        dir.start_in_background();
        dir.shut_down();
    });
}
