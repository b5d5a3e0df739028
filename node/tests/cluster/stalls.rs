//! Nothing on the heartbeat path can block. In each test something stops answering on two of three hosts, and the third
//! host is lost: its addresses fail over only if both of the others still send heartbeats.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::net::{UnixDatagram, UnixStream};

use nix::sys::stat::Mode;
use standin_testbed::{Client, Error, Observer, Options, Testbed, comes_true, has_ctdb, test_has, usable};
use standin_testbed::{assert_in_time, test_network::http_get};

use super::common::bed::{served_by_any, standind, unique, wait};
use super::{ALL, FILE, LIMIT, NODES, STANDIN, hosts, nodes_line, served_by, shell, write};

const STANDIND: &str = env!("CARGO_BIN_EXE_standind");
const METRICS: &str = "127.0.0.1:4380";
const STALLED: [usize; 2] = [1, 2];
/// The log of a daemon in the foreground, as its host sees it.
const LOG: &str = "/var/log/ctdb/standind.log";

fn has_fuse() -> bool {
    test_has(File::open("/dev/fuse").map(drop).map_err(|error| Error::new(format!("/dev/fuse: {error}"))))
}

/// Mounts a file system that never answers. It ends with its host.
fn hang(bed: &Testbed, node: usize, directory: &str) {
    let mount = "mount --internal-only --no-canonicalize --no-mtab -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0";
    let script = format!("mkdir -p {directory} && exec 3<>/dev/fuse && {mount} hang {directory}");
    shell(bed, node, &format!("{script} && {{ setsid sleep infinity >/dev/null 2>&1 & }}"));
}

/// Makes a host's log a pipe that is full, and returns the end to read it from.
fn stall_log(bed: &Testbed, node: usize) -> File {
    let path = bed.folder(node).join("log/standind.log");
    nix::unistd::mkfifo(&path, Mode::S_IRWXU).unwrap();
    let mut pipe =
        File::options().read(true).write(true).custom_flags(nix::libc::O_NONBLOCK).open(path).unwrap();
    while pipe.write(&[b'\n'; 4096]).is_ok() {}
    pipe
}

/// A datagram socket on a host, whose queue is full.
fn stalled_socket(bed: &Testbed, node: usize, path: &str) -> UnixDatagram {
    let path = bed.root(node).unwrap().join(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_nonblocking(true).unwrap();
    // One sender's buffer may be full before the queue is.
    let send = || {
        let sender = UnixDatagram::unbound().unwrap();
        sender.set_nonblocking(true).unwrap();
        sender.send_to(b"", &path)
    };
    while send().is_ok() {}
    socket
}

/// Waits until what `read` returns, piece by piece, contains all of these texts.
fn expect_output(mut read: impl FnMut(&mut [u8]) -> std::io::Result<usize>, texts: &[&str]) {
    let (mut output, mut piece) = (String::new(), vec![0; 1 << 20]);
    let has_all = || {
        while let Ok(length) = read(&mut piece) {
            output += &String::from_utf8_lossy(&piece[..length]);
        }
        texts.iter().all(|text| output.contains(text))
    };
    assert_in_time!(comes_true(LIMIT, has_all), "not all of {texts:?} in {} bytes", output.len());
}

fn sighup(bed: &Testbed, node: usize) {
    shell(bed, node, "kill -HUP $(cat /run/standind.pid)");
}

fn lose_first_host(bed: &mut Testbed, client: &Client) {
    bed.power_off(0).unwrap();
    served_by_any(client, &STALLED, LIMIT);
}

#[test]
fn addresses_fail_over_while_log_journal_systemd_and_clients_do_not_read() {
    let Some(mut bed) = hosts("stall-log", NODES) else { return };
    let text = bed.cluster_file(&format!("metrics = '{METRICS}'"));
    write(&bed, &text);
    let (client, observer) = (Client::start(&bed).unwrap(), Observer::start(&bed).unwrap());
    let mut log = stall_log(&bed, 1);
    let journal = stalled_socket(&bed, 2, "run/systemd/journal/socket");
    let systemd = stalled_socket(&bed, 2, "run/systemd/notify");
    bed.start(0).unwrap();
    bed.start(1).unwrap();
    let service =
        format!("NOTIFY_SOCKET=/run/systemd/notify JOURNAL_STREAM=$(touch {LOG}; stat -c %d:%i {LOG})");
    shell(
        &bed,
        2,
        &format!("{service} setsid {STANDIND} --config {FILE} >{LOG} 2>&1 & echo $! >/run/standind.pid"),
    );
    served_by(&client, &ALL);

    // Clients that ask for more than their sockets hold, and read nothing.
    let mut control = UnixStream::connect(bed.root(1).unwrap().join("run/standin/control.socket")).unwrap();
    control.write_all("{\"command\":\"status\"}\n".repeat(1_000).as_bytes()).unwrap();
    let mut scraper = bed.inside(1, || TcpStream::connect(METRICS)).unwrap().unwrap();
    scraper.write_all(b"GET /metrics HTTP/1.1\r\n\r\n").unwrap();

    // Each reload logs an error for each of these addresses, until the queue overflows.
    let wrong = |n| {
        format!(
            "[[address]]\naddress = '10.78.{}.{}/16'\ninterface = 'absent{n}'\n",
            9 + n / 250,
            1 + n % 250
        )
    };
    write(&bed, &(text + &(0..1_000).map(wrong).collect::<String>()));
    for node in STALLED {
        let dropped = || {
            let status =
                shell(&bed, node, &format!("{STANDIN} reload >/dev/null; {STANDIN} status --json; true"));
            serde_json::from_str::<serde_json::Value>(&status).unwrap()["log_lines_dropped"]
                .as_u64()
                .unwrap_or(0)
        };
        assert!((0..100).any(|_| dropped() > 0), "node {node} drops no line");
        let page = bed.inside(node, || http_get(METRICS, "/metrics")).unwrap();
        let count = page.lines().find_map(|line| line.strip_prefix("standin_log_lines_dropped_total "));
        assert!(count.is_some_and(|count| count != "0"), "{page}");
    }
    lose_first_host(&mut bed, &client);

    // What was queued arrives once it is read, and so does the number of the rest.
    expect_output(|piece| log.read(piece), &["lease-taken", "log-dropped"]);
    expect_output(|piece| journal.recv(piece), &["F_KIND\n\x0b\0\0\0\0\0\0\0log-dropped\n", "MESSAGE\n"]);
    expect_output(|piece| systemd.recv(piece), &["READY=1", "STATUS=serves"]);

    // A daemon exits although its last lines cannot be written.
    while log.write(&[b'\n'; 4096]).is_ok() || log.write(b"\n").is_ok() {}
    bed.stop(1).unwrap();
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}

#[test]
fn addresses_fail_over_while_file_systems_and_name_lookups_hang() {
    let Some(mut bed) = hosts("stall-disk", NODES).filter(|_| has_fuse()) else { return };
    let text = bed.cluster_file("status-group = 'root'")
        + "[[check]]\nname = 'web'\ncommand = 'ls /run/programs/.'\nevery = '100ms'\ntimeout = '200ms'\n\
           if-down = 'serve-last'\n[commands]\naddress-up = '/run/programs/up'\ntimeout = '1s'\n";
    write(&bed, &text);
    ALL.into_iter().for_each(|node| drop(shell(&bed, node, "mkdir /run/programs")));
    let (client, observer) = (Client::start(&bed).unwrap(), Observer::start(&bed).unwrap());
    bed.start_all().unwrap();
    served_by(&client, &ALL);

    // A reload looks up the group, and a fourth node makes all store a new node list.
    write(&bed, &text.replace(&nodes_line(&ALL), &nodes_line(&[0, 1, 2, 3])));
    for node in STALLED {
        shell(&bed, node, "mkfifo /run/group && mount --bind /run/group /etc/group");
        hang(&bed, node, "/var/lib/standin");
    }
    ALL.into_iter().for_each(|node| drop(shell(&bed, node, &format!("{STANDIN} reload"))));

    // The next reloads wait for the file, and a check and a hook for their programs. The check's state goes to a file.
    hang(&bed, 2, "/run/standin");
    for node in STALLED {
        hang(&bed, node, "/etc/ctdb");
        hang(&bed, node, "/run/programs");
        sighup(&bed, node);
    }
    let status = || bed.shell(1, &format!("{STANDIN} status")).unwrap().out;
    wait(LIMIT, || status().matches("  unhealthy: check web is down").count() == 2, status);
    lose_first_host(&mut bed, &client);

    let commands = format!("{STANDIN} reload 2>&1 & {STANDIN} why {} 2>&1; wait", bed.addresses()[0]);
    let output = shell(&bed, 1, &commands);
    assert_eq!(output.matches("no answer from the file system within 3s").count(), 2, "{output}");
    served_by_any(&client, &STALLED, LIMIT);
    bed.stop(2).unwrap();
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}

#[test]
fn addresses_fail_over_in_ctdb_mode_while_logs_scripts_and_files_hang() {
    if !test_has(usable().and_then(|()| has_ctdb())) || !has_fuse() {
        return;
    }
    let mut bed = Testbed::up(&unique("stall-ctdb"), &Options::new(NODES, &standind())).unwrap();
    let (client, observer) = (Client::start(&bed).unwrap(), Observer::start(&bed).unwrap());
    let _log = stall_log(&bed, 1);
    bed.start(0).unwrap();
    bed.start(1).unwrap();
    // In the background it has a log file, which SIGHUP reopens.
    shell(&bed, 2, &format!("{STANDIND} --base /etc/ctdb --background"));
    served_by(&client, &ALL);
    shell(&bed, 2, "cp /run/ctdb/ctdbd.pid /run/standind.pid");

    // A script that cannot be loaded runs into its time limit.
    hang(&bed, 1, "/run/programs");
    let (directory, script) = ("/etc/ctdb/events/other", "/etc/ctdb/events/other/50.hung.script");
    shell(&bed, 1, &format!("mkdir {directory} && echo '#!/run/programs/sh' >{script} && chmod +x {script}"));
    let ran = bed.tool(1, &["event", "run", "1", "other", "startup"]).unwrap();
    assert!(format!("{ran:?}").contains("timed out"), "{ran:?}");

    hang(&bed, 2, "/var/log/ctdb");
    hang(&bed, 2, "/run/ctdb");
    for node in STALLED {
        hang(&bed, node, "/var/lib/standin");
        hang(&bed, node, "/etc/ctdb");
        // More reads than there are threads, if each took one. Releasing an address needs a thread.
        shell(&bed, node, "for n in $(seq 300); do kill -HUP $(cat /run/standind.pid); sleep 0.001; done");
        let threads = shell(&bed, node, "ls /proc/$(cat /run/standind.pid)/task").lines().count();
        assert!(threads < 64, "node {node} has {threads} threads");
    }
    lose_first_host(&mut bed, &client);
    let status = || bed.shell(1, &format!("{STANDIN} status")).unwrap().out;
    wait(LIMIT, || status().contains("2 of 3 nodes are up: a majority"), status);
    assert_eq!(observer.ever_twice(), [], "two hosts answered for one address");
}
