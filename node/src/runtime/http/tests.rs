//! The server on loopback, with a site of one page.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};

use socket2::{Domain, Socket, Type};
use standin_testbed::comes_true;

use super::*;

const LONG: Duration = Duration::from_secs(60);
/// More than a slow reader accepts, and less than the send buffer takes at once.
const LONG_ANSWER: usize = 12_000;

#[derive(Default)]
struct Hello<const WITHIN_MS: u64>;

impl<const WITHIN_MS: u64> Site for Hello<WITHIN_MS> {
    const NAME: &'static str = "hello";
    const PATH: &'static str = "/hello";
    const LIMITS: Limits = Limits {
        connections: 4,
        request_bytes: 16 * 1024,
        request_within: Duration::from_millis(WITHIN_MS),
        connection_time: Duration::from_secs(600),
        per_second: 1_000,
        burst: 0,
    };
    const CHECKS_HOST: bool = true;

    async fn respond(&self, uri: &Uri) -> Option<Response> {
        match uri.path() {
            "/hello" => Some(text(StatusCode::OK, "hello")),
            "/long" => Some(text(StatusCode::OK, "a".repeat(LONG_ANSWER))),
            _ => None,
        }
    }
}

/// Each test has its own loopback address, so that no other can take its port.
fn start<const WITHIN_MS: u64>(host: u8) -> (Server<Hello<WITHIN_MS>>, SocketAddr) {
    let address =
        TcpListener::bind((std::net::Ipv4Addr::new(127, 0, 80, host), 0)).unwrap().local_addr().unwrap();
    let server = Server::default();
    server.listen(Some(address));
    assert!(comes_true(LONG, || TcpStream::connect(address).is_ok()));
    (server, address)
}

fn exchange(mut stream: TcpStream, request: &str) -> String {
    let mut answer = String::new();
    stream.set_read_timeout(Some(LONG)).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

fn is_reset(stream: &mut TcpStream) -> bool {
    stream.set_read_timeout(Some(LONG)).unwrap();
    stream.read(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::ConnectionReset)
}

/// A client with a small window that has sent its request, has closed its side, and has seen the answer begin.
fn slow_reader(address: SocketAddr) -> TcpStream {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.set_recv_buffer_size(2_048).unwrap();
    socket.connect(&address.into()).unwrap();
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(LONG)).unwrap();
    stream.write_all(b"GET /long HTTP/1.0\r\n\r\n").unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    stream.peek(&mut [0]).unwrap();
    stream
}

#[test]
fn only_the_page_is_served_and_only_for_reading() {
    let (server, address) = start::<600_000>(1);
    let too_large = format!("GET /hello HTTP/1.1\r\nCookie: {}", "a".repeat(20_000));
    for (head, status, end) in [
        ("GET /hello HTTP/1.1", "200", "hello"),
        ("GET /hello?cluster=a HTTP/1.0", "200", "hello"),
        ("HEAD /hello HTTP/1.1", "200", "\r\n\r\n"),
        ("POST /hello HTTP/1.1", "405", "expected GET /hello\n"),
        ("OPTIONS /hello HTTP/1.1", "405", ""),
        ("GET / HTTP/1.1", "404", "expected GET /hello\n"),
        ("GET /hello/../etc HTTP/1.1", "404", ""),
        ("GET /hello HTTP/1.1\r\nHost: localhost:8000", "200", "hello"),
        ("GET /hello HTTP/1.1\r\nHost: other.example", "403", host_header::REFUSAL),
        ("GET /hello HTTP/1.1\r\nHost: localhost\r\nHost: other.example", "403", ""),
        ("GET http://other.example/hello HTTP/1.1\r\nHost: localhost", "403", ""),
        ("GET /hello", "400", ""),
        ("\u{16}\u{3}\u{1}", "400", ""),
        (&too_large, "431", ""),
    ] {
        let answer = exchange(TcpStream::connect(address).unwrap(), &format!("{head}\r\n\r\n"));
        assert!(answer.split(' ').nth(1) == Some(status) && answer.ends_with(end), "{head:.40}: {answer}");
    }
    server.listen(None);
    assert!(comes_true(LONG, || TcpStream::connect(address).is_err()));
}

#[test]
fn a_client_with_many_silent_connections_loses_only_its_own() {
    let (_server, address) = start::<600_000>(2);
    let other = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    other.bind(&SocketAddr::from(([127, 0, 80, 99], 0)).into()).unwrap();
    other.connect(&address.into()).unwrap();
    let mut silent: Vec<_> = (0..20).map(|_| TcpStream::connect(address).unwrap()).collect();
    for stream in [TcpStream::connect(address).unwrap(), other.into()] {
        assert!(exchange(stream, "GET /hello HTTP/1.0\r\n\r\n").ends_with("hello"));
    }
    assert!(silent[..17].iter_mut().all(is_reset));
}

#[test]
fn a_request_that_does_not_arrive_in_time_ends_its_connection() {
    let (_server, address) = start::<50>(3);
    assert!(is_reset(&mut TcpStream::connect(address).unwrap()));
}

#[test]
fn a_slow_reader_gets_its_whole_answer() {
    let (_server, address) = start::<600_000>(4);
    let mut slow = slow_reader(address);
    // By the time it answers another client, the server has written all of the first answer.
    exchange(TcpStream::connect(address).unwrap(), "GET /hello HTTP/1.0\r\n\r\n");

    let answer = io::read_to_string(&mut slow).unwrap();
    assert_eq!(answer.split_once("\r\n\r\n").unwrap().1.len(), LONG_ANSWER);
}

#[test]
fn an_evicted_slow_reader_is_reset_although_the_kernel_has_its_whole_answer() {
    let (_server, address) = start::<600_000>(5);
    let slow: Vec<_> = (0..5).map(|_| slow_reader(address)).collect();
    assert!(comes_true(LONG, || slow[0].take_error().unwrap().is_some()));
}

#[test]
fn neither_an_absent_address_nor_a_taken_port_keeps_the_others_closed() {
    let taken = TcpListener::bind("127.0.80.6:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let addresses = [[192, 0, 2, 1], [127, 0, 80, 6], [127, 0, 80, 7], [127, 0, 80, 8]];
    let bindings = addresses.map(|address| Binding::optional((address, port).into()));
    let server = Server::<Hello<600_000>>::default();
    server.listen_at_all(&bindings);

    for Binding { address, .. } in &bindings[2..] {
        assert!(comes_true(LONG, || TcpStream::connect(address).is_ok()));
        assert!(
            exchange(TcpStream::connect(address).unwrap(), "GET /hello HTTP/1.0\r\n\r\n").ends_with("hello")
        );
    }
}
