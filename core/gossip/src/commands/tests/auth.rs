//! Passwords: what a Redis 7.0.15 with `requirepass pw` answers, asked in this order.

use alloc::format;
use alloc::string::String;

use super::super::super::config::Config;
use super::super::super::password::Password;
use super::{Duration, Endpoint, HOME, Input, LinkId, LinkInput, TestServer};

const NOAUTH: &str = "-NOAUTH Authentication required.";
const WRONG: &str = "-WRONGPASS invalid username-password pair or user is disabled.";
const FIRST: &str = "-NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO \
                     AUTH <user> <pass> option can be used to authenticate the client and select the RESP \
                     protocol version at the same time";

fn server() -> TestServer {
    TestServer::with(Config { password: Password::new(b"pw"), ..Config::new(HOME, 7000) })
}

#[test]
fn clients_without_the_password_are_refused() {
    let (mut server, link) = server().and_client();
    let rows = [
        ("PING", NOAUTH),
        ("FOO x", "-ERR unknown command 'FOO', with args beginning with: 'x' "),
        ("GET", "-ERR wrong number of arguments for 'get' command"),
        ("CLUSTER NOPE", "-ERR unknown subcommand 'NOPE'. Try CLUSTER HELP."),
        ("MULTI", NOAUTH),
        ("EXEC", "-EXECABORT Transaction discarded because of: NOAUTH Authentication required."),
        ("SUBSCRIBE x", NOAUTH),
        ("HELLO", FIRST),
        ("HELLO 3", FIRST),
        ("HELLO 3 SETNAME me", FIRST),
        ("HELLO 4", "-NOPROTO unsupported protocol version"),
        ("HELLO 3 FOO", "-ERR Syntax error in HELLO option 'FOO'"),
        ("HELLO 3 AUTH default no", WRONG),
        ("AUTH", "-ERR wrong number of arguments for 'auth' command"),
        ("AUTH a b c", "-ERR syntax error"),
        ("AUTH no", WRONG),
        ("AUTH default no", WRONG),
        ("AUTH other no", WRONG),
        ("RESET", "+RESET"),
        ("GET a", NOAUTH),
        ("ASKING", NOAUTH),
        ("COMMAND", NOAUTH),
        ("CONFIG GET requirepass", NOAUTH),
        ("CLUSTER NODES", NOAUTH),
        ("PSYNC ? -1", NOAUTH),
        ("QUIT", "+OK"),
    ];
    server.expect(link, &rows);
    assert_eq!(server.ended.len(), 1);
}

#[test]
fn authenticated_clients_are_served_until_reset() {
    let (mut server, link) = server().and_client();
    let hello = server.ask(link, "HELLO 3 AUTH default pw SETNAME me");
    assert!(hello.starts_with("%7¶$6¶server¶$5¶redis¶"), "{hello}");
    let rows = [
        ("CLIENT GETNAME", "$2¶me"),
        ("PING", "+PONG"),
        ("CONFIG GET requirepass", "%1¶$11¶requirepass¶$2¶pw"),
        ("AUTH no", WRONG),
        ("PING", "+PONG"),
        ("RESET", "+RESET"),
        ("PING", NOAUTH),
        ("AUTH pw", "+OK"),
        ("PING", "+PONG"),
        ("AUTH default pw", "+OK"),
        ("MULTI", "+OK"),
        ("AUTH no", "+QUEUED"),
        ("AUTH pw", "+QUEUED"),
    ];
    server.expect(link, &rows);
    assert_eq!(server.ask(link, "EXEC"), format!("*2¶{WRONG}¶+OK"));
    server.expect(
        link,
        &[
            ("CONFIG SET requirepass x", "+OK"),
            ("AUTH pw", WRONG),
            ("AUTH app x", "+OK"),
            ("CONFIG SET requirepass pw", "+OK"),
        ],
    );
    // Each option of HELLO counts from where it stands, whatever becomes of the next.
    let link = server.client();
    let rows = [
        ("HELLO 3 SETNAME x AUTH default no", WRONG),
        ("CLIENT GETNAME", NOAUTH),
        ("AUTH pw", "+OK"),
        ("CLIENT GETNAME", "$1¶x"),
    ];
    server.expect(link, &rows);
    let link = server.client();
    let rows =
        [("HELLO 3 AUTH default pw FOO", "-ERR Syntax error in HELLO option 'FOO'"), ("PING", "+PONG")];
    server.expect(link, &rows);
    assert!(!format!("{:?}", server.node.config()).contains("pw"));
}

#[test]
fn unauthenticated_requests_are_small() {
    let mut server = server();
    for (bytes, refused) in
        [(&b"*11\r\n"[..], "multibulk length"), (b"*2\r\n$4\r\nAUTH\r\n$16385\r\n", "bulk length")]
    {
        let link = server.client();
        server.send(link, bytes);
        assert_eq!(server.told(link), format!("-ERR Protocol error: unauthenticated {refused}\r\n"));
        assert_eq!(server.ended.pop().map(|(ended, _)| ended), Some(link));
        let link = server.client();
        server.send(link, b"AUTH pw\r\n");
        server.send(link, bytes);
        assert_eq!(server.told(link), "+OK\r\n");
    }
}

#[test]
fn without_a_password_none_is_wrong_for_the_default_user() {
    let (mut server, link) = TestServer::with(Config::new(HOME, 7000)).and_client();
    let rows = [
        (
            "AUTH pw",
            "-ERR AUTH <password> called without any password configured for the default user. Are you sure \
             your configuration is correct?",
        ),
        ("AUTH default pw", "+OK"),
        ("AUTH other pw", WRONG),
        ("CONFIG GET requirepass", "*2¶$11¶requirepass¶$0¶"),
        ("RESET", "+RESET"),
        ("PING", "+PONG"),
    ];
    server.expect(link, &rows);
}

const WELCOME: &str = "*4\r\n$6\r\nserver\r\n$6\r\nvalkey\r\n$7\r\nversion\r\n$5\r\n8.1.8\r\n";

/// The other node answers the latest question, which is returned.
fn judge(server: &mut TestServer, answer: &str) -> String {
    let link = server.questions.pop().unwrap();
    server.input(Input::Link(link, LinkInput::Opened { local: Endpoint::Tcp((HOME, 1).into()) }));
    server.send(link, answer.as_bytes());
    server.told(link)
}

/// A node beside one master, with a guest, and the connection on which its permissions are checked.
fn with_guest() -> (TestServer, LinkId, LinkId) {
    let mut server = server();
    server.other(0, 100);
    let guest = server.client();
    server.send(guest, b"AUTH app yes\r\nPING\r\n");
    judge(&mut server, WELCOME);
    let master = server.questions[0];
    let asked = judge(&mut server, &format!("{WELCOME}+OK\r\n+OK\r\n"));
    assert!(asked.ends_with("DRYRUN\r\n$3\r\napp\r\n$4\r\nping\r\n"), "{asked}");
    assert_eq!(server.told(guest), "+OK\r\n+PONG\r\n");
    (server, guest, master)
}

/// The reply to a request for which the master gives these verdicts.
fn judged((server, guest, master): &mut (TestServer, LinkId, LinkId), line: &str, verdicts: &str) -> String {
    server.send(*guest, format!("{line}\r\n").as_bytes());
    if !server.told(*master).is_empty() {
        server.send(*master, format!("{WELCOME}+OK\r\n{verdicts}\r\n").as_bytes());
    }
    server.told(*guest)
}

#[test]
fn a_user_of_the_nodes_with_data_logs_in() {
    let mut server = server();
    server.other(0, 100);
    let link = server.client();
    assert_eq!(server.ask(link, "AUTH app no\r\nAUTH app yes"), "");
    assert!(judge(&mut server, "-WRONGPASS\r\n").ends_with("app\r\n$2\r\nno\r\n"));
    assert!(judge(&mut server, WELCOME).ends_with("app\r\n$3\r\nyes\r\n"));
    assert_eq!(server.told(link), format!("{WRONG}\r\n+OK\r\n"));
    server.node.config.adopts_version = true;
    server.expect_parts(link, "HELLO", &["valkey", "8.1.8"]);
    server.send(link, b"AUTH any\r\n");
    assert!(
        judge(&mut server, &format!("-ERR no password is set\r\n{WELCOME}")).starts_with("*2\r\n$4\r\nAUTH")
    );
    assert!(server.told(link).starts_with(WRONG), "an open node vouches for no password");
}

#[test]
fn a_guest_has_the_permissions_that_the_master_confirms() {
    let mut guest = with_guest();
    for (line, verdicts, reply) in [
        ("ACL WHOAMI", "+OK", "$3\r\napp"),
        ("CLUSTER RESET", "+OK", "-NOPERM"),
        ("CLIENT PAUSE 1", "+OK", "-NOPERM"),
        ("CONFIG SET requirepass x", "+OK", "-NOPERM"),
        ("CONFIG SET maxmemory 1 masterauth x", "+OK", "+OK"),
        ("CONFIG GET require* master* maxmemory", "+OK", "*2\r\n$9\r\nmaxmemory\r\n$1\r\n1\r\n"),
        ("DBSIZE", "$2\r\nno", "-NOPERM"),
        ("SUBSCRIBE a b", "+OK\r\n$2\r\nno", "-NOPERM"),
        ("PUBLISH a x", "-NOPERM", "-NOPERM this standin node cannot check"),
        ("CLUSTER MYID", "-NOPERM", "$40"),
    ] {
        let told = judged(&mut guest, line, verdicts);
        assert!(told.starts_with(reply), "{line}: {told}");
    }
    assert!(!format!("{:?}", guest.0.node.clients).contains("121, 101, 115"), "the password is hidden");
}

#[test]
fn a_transaction_is_checked_again_when_it_runs() {
    let mut guest = with_guest();
    assert_eq!(judged(&mut guest, "MULTI", "+OK"), "+OK\r\n");
    assert_eq!(judged(&mut guest, "PUBLISH a x", "+OK"), "+QUEUED\r\n");
    guest.0.wait(Duration::from_secs(4));
    assert!(judged(&mut guest, "EXEC", "+OK\r\n$2\r\nno").starts_with("-EXECABORT"));
}

#[test]
fn a_subscriber_is_disconnected_within_ten_seconds_if_no_master_answers() {
    let mut guest = with_guest();
    assert!(judged(&mut guest, "SUBSCRIBE a", "+OK").ends_with(":1\r\n"));
    let (mut server, guest, _) = guest;
    server.wait(Duration::from_secs(10));
    assert!(server.ended.iter().any(|&(link, _)| link == guest));
}

#[test]
fn without_a_password_subscribing_waits_for_a_master() {
    let mut server = TestServer::with(Config { adopts_version: true, ..Config::new(HOME, 7000) });
    server.other(0, 100);
    let link = server.client();
    assert_eq!(server.ask(link, "SUBSCRIBE a"), "");
    server.wait(Duration::from_secs(3));
    assert!(server.told(link).starts_with("-TRYAGAIN"));
}

#[test]
fn logins_take_turns_and_a_silent_node_accepts_none() {
    let mut server = server();
    server.other(0, 100);
    let links: [LinkId; 200] = core::array::from_fn(|_| server.client());
    links.iter().for_each(|&link| server.send(link, b"AUTH app yes\r\n"));
    assert_eq!(server.questions.len(), 64);
    (0..150).for_each(|_| drop(judge(&mut server, WELCOME)));
    server.wait(Duration::from_secs(3));
    let told = links.map(|link| server.told(link));
    assert_eq!(
        ["+OK", "-TRYAGAIN"].map(|answer| told.iter().filter(|it| it.starts_with(answer)).count()),
        [150, 50]
    );
}
