//! Each kind of check, from its options to its result, against real servers, files and processes.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::sync::Arc;
use std::thread;
use std::time::Instant;

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};
use proptest::prelude::*;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};
use standin_testbed::{test_has, usable};
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::requirements::check_requirements;
use super::*;
use crate::config::file::check_commands::self_match_warning;
use crate::config::file::servers::{Server, Url};
use crate::config::parse;

/// A busy machine is no failure.
const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(200);
const PASSES: &str = "exited with status 0";

/// A file whose only check has these options, from line 4 on.
fn file(options: &str) -> String {
    format!("nodes = '10.0.0.1'\n[[check]]\nname = 'it'\n{options}\n")
}

fn probe(options: &str) -> Probe {
    parse(&file(options)).unwrap_or_else(|wrong| panic!("{options}: {wrong}")).checks[0].test.to_probe()
}

fn probes() -> Probes {
    Probes::new(tokio::sync::mpsc::unbounded_channel().0)
}

async fn result(probes: &Probes, options: &str, limit: Duration) -> String {
    let (end, line) = probes.run("it".into(), probe(options), limit).await;
    let failure = end.failure(&Private::default());
    format!(
        "{} {line}",
        failure.map_or(PASSES.into(), |failure| failure.show(standin_cluster::Reader::OPERATOR))
    )
}

async fn expect(options: &str, wanted: &str) {
    let found = result(&probes(), options, if wanted == "timed out" { SHORT } else { LONG }).await;
    assert!(found.contains(wanted), "{options}\nexpected: {wanted}\nfound: {found}");
}

async fn expect_soon(probes: &Probes, options: &str, wanted: &str) {
    let until = Instant::now() + LONG;
    while let Some(found) = Some(result(probes, options, LONG).await).filter(|found| !found.contains(wanted))
    {
        assert!(Instant::now() < until, "{options}\nexpected: {wanted}\nfound: {found}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Starts a server on loopback, and returns its port.
fn serve(answer: impl Fn(TcpStream) + Send + 'static) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || listener.incoming().flatten().for_each(answer));
    port
}

fn read_request(stream: &mut impl Read) -> String {
    let (mut request, mut byte) = (Vec::new(), [0]);
    while !request.ends_with(b"\r\n\r\n") && stream.read_exact(&mut byte).is_ok() {
        request.push(byte[0]);
    }
    String::from_utf8(request).unwrap()
}

#[tokio::test]
async fn http_checks_judge_status_and_body_and_survive_any_server() {
    let port = serve(|mut stream| {
        let request = read_request(&mut stream);
        let (start, repeated) = match request.split(' ').nth(1).unwrap_or_default() {
            "/503" => ("HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r\n".into(), String::new()),
            "/moved" => ("HTTP/1.1 302 Found\r\nLocation: /\r\n\r\n".into(), String::new()),
            "/chunks" => (
                "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nrea\r\n2\r\ndy\r\n0\r\n\r\n"
                    .into(),
                "".into(),
            ),
            "/cut" => ("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok".into(), String::new()),
            "/line" => ("HTTP/1.1 200 OK\r\n".into(), String::new()),
            "/many" => (format!("HTTP/1.1 200 OK\r\n{}\r\n", "X: y\r\n".repeat(120)), String::new()),
            "/ssh" => ("SSH-2.0-x\r\n".into(), String::new()),
            "/endless" => ("HTTP/1.1 200 OK\r\n\r\n".into(), "ok".repeat(4096)),
            "/headers" => ("HTTP/1.1 200 OK\r\nX: ".into(), "x".repeat(4096)),
            "/continue" => (String::new(), "HTTP/1.1 100 Continue\r\n\r\n".repeat(200)),
            "/slow" => ("HTTP/1.1 200 OK\r\n\r\n".into(), ".".into()),
            _ => (format!("HTTP/1.0 200 OK\r\n\r\n{request}"), String::new()),
        };
        let _ = stream.write_all(start.as_bytes());
        // The next case is served only if the check has closed this connection.
        while !repeated.is_empty() && stream.write_all(repeated.as_bytes()).is_ok() {
            thread::sleep(Duration::from_millis(if repeated == "." { 20 } else { 0 }));
        }
    });
    for (path, options, wanted) in [
        ("", "body = 'GET / HTTP/1.1'", PASSES),
        ("?a=1#b", "body = 'GET /?a=1 HTTP'", PASSES),
        ("/", "host = 'shop.test'\nbody = 'Host: shop.test'", PASSES),
        ("/", "body = 'ready'", "the response does not contain \"ready\""),
        ("/", "status = [204, 429]", "HTTP status 200 (expected 204 or 429)"),
        ("/503", "", "HTTP status 503 (expected 200 to 299)"),
        ("/503", "status = 503", PASSES),
        ("/moved", "", "HTTP status 302"),
        ("/cut", "", "no valid response"),
        ("/line", "", "and an empty line"),
        ("/many", "", "at most 100"),
        ("/ssh", "", "no valid response"),
        ("/endless", "body = 'ok'", "larger than 1 MiB"),
        ("/headers", "", "too large"),
        ("/continue", "", "larger than 1 MiB"),
        ("/slow", "", "timed out"),
        ("/chunks", "body = 'ready'", PASSES),
    ] {
        expect(&format!("http = 'http://localhost:{port}{path}'\n{options}"), wanted).await;
    }
    let early = serve(|mut stream| {
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").unwrap();
        read_request(&mut stream);
    });
    for _ in 0..50 {
        expect(&format!("http = 'http://127.0.0.1:{early}/'"), PASSES).await;
    }
}

#[tokio::test]
async fn https_checks_verify_the_issuer_the_name_and_the_dates() {
    let directory = tempfile::tempdir().unwrap();
    let params = || CertificateParams::new(["shop.test".to_owned()]).unwrap();
    let authority = |name: &str, last_year| {
        let mut params = params();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        (params.is_ca, params.not_after) =
            (IsCa::Ca(BasicConstraints::Unconstrained), date_time_ymd(last_year, 1, 1));
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        fs::write(directory.path().join(name), issuer.pem()).unwrap();
        issuer
    };
    let start = |certificate: &rcgen::Certificate, key: &KeyPair| {
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let config = ServerConfig::builder_with_provider(tls::default_provider().into());
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = Arc::new(config.with_single_cert(vec![certificate.der().clone()], key).unwrap());
        serve(move |stream| {
            let mut stream = StreamOwned::new(ServerConnection::new(Arc::clone(&config)).unwrap(), stream);
            read_request(&mut stream);
            // No length, and no `close_notify`.
            let _ = stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nok");
        })
    };
    let (ca, own, old) = (authority("ca", 4000), authority("own", 4000), authority("old", 2001));
    let key = KeyPair::generate().unwrap();
    let signed = start(&params().signed_by(&key, &ca).unwrap(), &key);
    let (self_signed, expired) = (start(own.as_ref(), own.key()), start(old.as_ref(), old.key()));
    for (port, ca_file, host, wanted) in [
        (signed, "ca", "shop.test", PASSES),
        (signed, "ca", "127.0.0.1", "not valid for name"),
        (signed, "own", "shop.test", "issuer is unknown"),
        (signed, "gone", "shop.test", "cannot be run: cannot read"),
        (self_signed, "own", "shop.test:443", PASSES),
        (self_signed, "own", "other.test", "not valid for name"),
        (self_signed, "ca", "shop.test", "is self-signed"),
        (expired, "old", "shop.test", "expired"),
    ] {
        let ca_file = directory.path().join(ca_file);
        let options = format!(
            "http = 'https://127.0.0.1:{port}/'\nca-file = {ca_file:?}\nhost = '{host}'\nbody = 'ok'"
        );
        expect(&options, wanted).await;
    }
    expect(&format!("http = 'https://127.0.0.1:{expired}/'\nverify = false"), PASSES).await;
    let by_system =
        result(&probes(), &format!("http = 'https://127.0.0.1:{signed}/'\nhost = 'shop.test'"), LONG).await;
    assert!(by_system.contains("issuer is unknown") || by_system.contains("no bundle"), "{by_system}");
}

#[tokio::test]
async fn https_checks_accept_p521_and_explain_what_they_refuse() {
    if !test_has(usable()) {
        return;
    }
    let (v3, v1) = ("-x509", "| openssl x509 -req -signkey key");
    for (curve, signing, server, unverified, verified) in [
        ("P-521", v3, "-tls1_3", PASSES, "P-521 key"),
        ("P-521", v3, "-tls1_2", PASSES, "P-521 key"),
        ("P-256", v3, "-tls1_2 -cipher ECDHE-ECDSA-AES128-SHA", "such as CBC", "such as CBC"),
        ("P-256", v3, "", PASSES, "its CN does not count"),
        ("P-256", v1, "", PASSES, "; reissue it"),
    ] {
        // A CA file is cached by its path.
        let directory = tempfile::tempdir().unwrap();
        let script = format!(
"openssl ecparam -genkey -name {curve} >key; openssl req -new -key key -subj /CN=web {signing} >cert
             exec openssl s_server -accept 127.0.0.1:0 -key key -cert cert -www {server}"
);
        let mut command = Command::new("sh");
        command.args(["-c", &script]).current_dir(&directory).stdout(std::process::Stdio::piped());
        let mut server = Service(command.spawn().unwrap());
        let mut lines = std::io::BufRead::lines(std::io::BufReader::new(server.0.stdout.as_mut().unwrap()));
        let address = lines.find_map(|line| Some(line.ok()?.strip_prefix("ACCEPT ")?.to_owned())).unwrap();
        let check = format!("http = 'https://{address}/'\nhost = 'web'");
        expect(&format!("{check}\nverify = false"), unverified).await;
        expect(&format!("{check}\nca-file = {:?}", directory.path().join("cert")), verified).await;
    }
}

#[tokio::test]
async fn tcp_and_file_checks() {
    expect(&format!("tcp = '127.0.0.1:{}'", serve(drop)), PASSES).await;
    // Bound, so that nobody else has the port, but not listening.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    expect(&format!("tcp = '{}'", closed.local_addr().unwrap()), "Connection refused").await;

    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("state");
    let with = |bounds: &str| format!("file = {path:?}\n{bounds}");
    expect(&with(""), "state does not exist").await;
    expect(&with("at-most = 0"), PASSES).await;
    expect(&with("at-least = 1"), "has 0 (expected at least 1)").await;
    fs::write(&path, " -3\n").unwrap();
    expect(&with(""), PASSES).await;
    expect(&with("at-least = -3\nat-most = -3"), PASSES).await;
    expect(&with("at-most = -4"), "has -3 (expected at most -4)").await;
    fs::remove_file(&path).unwrap();
    nix::unistd::mkfifo(&path, nix::sys::stat::Mode::S_IRWXU).unwrap();
    expect(&with("at-most = 0"), PASSES).await;
    for (text, number) in
        [("0x1f", 31), ("010", 8), ("+7 up", 7), ("up", 0), ("-99999999999999999999", i64::MIN)]
    {
        assert_eq!(file::leading_number(text), number, "{text}");
    }
}

/// A copy of `sleep` with a name of its own.
struct Service(Child);

impl Service {
    fn start(directory: &Path, name: &str, wrapper: &[&str]) -> Self {
        let program = directory.join(name);
        std::os::unix::fs::symlink("/bin/sleep", &program).unwrap();
        Self(Command::new("env").args(wrapper).arg(program).arg("600").spawn().unwrap())
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

#[tokio::test]
async fn pgrep_finds_neither_its_shell_nor_another_check() {
    let (directory, name) = (tempfile::tempdir().unwrap(), format!("shop-{}.jar", std::process::id()));
    let all = [
        format!("command = 'pgrep -f {name}'"),
        format!("command = 'true && (pgrep -af {name} | cat) | grep -q .'"),
        format!("command = ['pgrep', '--full', '{name}']"),
        format!("command = ['sh', '-c', 'sleep 0.02; exit 1', '{name}']"),
    ];
    let probes = probes();
    let run_all = async || {
        let run = |at: usize| result(&probes, &all[at], LONG);
        <[_; 4]>::from(tokio::join!(run(0), run(1), run(2), run(3)))
    };
    let found = run_all().await;
    standin_testbed::assert_in_time!(
        found.iter().all(|it| it.starts_with("exited with status 1 ")),
        "{found:?}"
    );
    let _service = Service::start(directory.path(), &name, &[]);
    let found = run_all().await;
    assert!(found[..3].iter().all(|it| it.starts_with(PASSES)), "{found:?}");
    expect("command = ['echo', '$HOME; a  *', '', \"'\"]", "0 $HOME; a * '").await;
}

#[test]
fn a_command_that_still_matches_itself_gets_a_warning() {
    for (command, warns) in [
        ("/usr/bin/timeout 2 pgrep -f shop", true),
        ("runuser -u shop -- pgrep -f shop", true),
        ("ps aux | grep shop", true),
        ("ps aux | grep shop | grep -v grep", false),
        ("timeout 2 pgrep -f [s]hop", false),
        ("timeout 2 pgrep shop", false),
        ("ps -C shop | grep shop", false),
        ("pgrep -f shop", false),
    ] {
        assert_eq!(self_match_warning(&Probe::Command(command.into())).is_some(), warns, "{command}");
    }
}

/// Until SIGKILL, a run that ignores SIGTERM looks like one that hangs in the kernel.
#[tokio::test]
async fn runs_that_do_not_exit_are_limited_and_the_check_resumes_when_they_do() {
    let probes = probes();
    let hangs = "command = \"trap '' TERM; (sleep 600 &); trap - TERM; sleep 600\"";
    let mut found = Vec::new();
    for _ in 0..4 {
        found.push(result(&probes, hangs, SHORT).await);
    }
    assert!(found[..3].iter().all(|it| it.starts_with("timed out")), "{found:?}");
    standin_testbed::assert_in_time!(
        found[3].contains("3 earlier runs timed out and have not exited"),
        "{found:?}"
    );
    expect_soon(&probes, "command = 'true'", PASSES).await;
}

#[tokio::test]
async fn a_stopped_process_and_one_in_another_namespace_do_not_count() {
    let (directory, name, probes) =
        (tempfile::tempdir().unwrap(), format!("web{}", std::process::id()), probes());
    let options = format!("process = '{name}'");
    let service = Service::start(directory.path(), &name, &[]);
    expect_soon(&probes, &options, PASSES).await;
    for (signal, wanted) in [(Signal::SIGSTOP, "it is stopped"), (Signal::SIGCONT, PASSES)] {
        kill(Pid::from_raw(service.0.id() as i32), signal).unwrap();
        expect_soon(&probes, &options, wanted).await;
    }
    drop(service);
    if test_has(usable()) {
        let directory = tempfile::tempdir().unwrap();
        let _contained = Service::start(directory.path(), &name, &["unshare", "--net"]);
        expect_soon(&probes, &options, "counts only with `any-namespace = true`").await;
        // These begin afresh, so they have never seen the process on the host.
        for (more, wanted) in [
            ("", "another network namespace"),
            ("any-namespace = false", "another network namespace"),
            ("any-namespace = true", PASSES),
        ] {
            expect(&format!("{options}\n{more}"), wanted).await;
        }
    }
}

#[tokio::test]
async fn a_command_runs_as_its_user() {
    expect("command = 'true'\nuser = 'no-such-user'", "cannot be run: there is no user `no-such-user` here")
        .await;
    if test_has(usable()) && geteuid().is_root() {
        let command = "command = 'echo $(id -un) $(id -G) $USER $STANDIN_CHECK >/dev/stderr'";
        expect(&format!("{command}\nuser = 'nobody:4711'"), "0 nobody 4711 nobody it").await;
        expect("command = ['id', '-un']\nuser = 'nobody'", "0 nobody").await;
    }
}

#[test]
fn bad_options_are_refused_once_with_line_and_cause() {
    for (options, wanted) in [
        ("http = 'localhost/x'\nstatus = 200", "4:8: `localhost/x` does not start with http:// or https://"),
        ("http = 'http://a b/'", "4:8: `http://a b/` is not a valid URL"),
        ("http = 'http://a:99999/'", "4:8: `http://a:99999/` has an invalid port"),
        ("http = 'http://:80/'", "4:8: `http://:80/` has no host"),
        ("http = 'http://10.0.0.300/'", "4:8: `http://10.0.0.300/` has an invalid IPv4 address"),
        ("http = 'http://me:x@a/'", "4:8: `http://me:x@a/` has a user name"),
        ("http = 'http://a/'\nstatus = [200, 99]", "5:16: `99` is not between 200 and 599"),
        ("http = 'http://a/'\nverify = false", "5:10: this option applies only to an https URL"),
        ("http = 'https://a/'\nca-file = '/a'\nverify = false", "6:10: `verify = false` would ignore"),
        ("http = 'https://a/'\nca-file = 'a'", "5:11: `a` is not an absolute path"),
        ("http = 'http://a/'\ntcp = 'a:1'", "5:7: this check already has `http`"),
        ("tcp = 5432", "4:7: `5432` has no port"),
        ("tcp = '::1:80'", "4:7: `::1:80` has an IPv6 address without brackets"),
        ("tcp = '[::1]:80'\nbody = 'x'", "5:8: this option applies only to a check with `http`"),
        ("tcp = 'a:1'\nuser = 'a'", "4:7: this check has a `user`"),
        ("command = []", "4:11: the list `command` is empty"),
        ("command = ['sleep', 1]", "4:21: `1` is a number"),
        ("command = 'true'\nuser = 'a:'", "5:8: `a:` is not a user"),
        ("file = '/a'\nat-least = 2\nat-most = 1", "6:11: `1` is less than `at-least`"),
    ] {
        let found: Vec<_> = parse(&file(options)).unwrap_err().iter().map(ToString::to_string).collect();
        assert!(matches!(&found[..], [one] if one.starts_with(wanted)), "{options}: {found:?}");
    }
    let https = "http = 'https://a/'\nca-file";
    for (options, wanted) in [
        (format!("{https} = '/no/such'"), "f:5:11: cannot read /no/such: No such file"),
        (format!("{https} = '/etc'"), "f:5:11: /etc is not a regular file"),
        (format!("{https} = '/etc/passwd'"), "f:5:11: /etc/passwd contains no certificate"),
        ("command = 'true'\nuser = 'root:no-such'".into(), "f:5:8: there is no group `no-such` here"),
    ] {
        let found =
            check_requirements(Path::new("f"), file(&options).as_bytes(), |_| true).unwrap_err().to_string();
        assert!(found.starts_with(wanted), "{found}");
    }
}

proptest! {
    #[test]
    fn a_server_is_refused_or_reads_back(text in "[\\[\\]a1:./é+ ]{0,8}(:80)?") {
        let _ = (Url::parse(&format!("http://{text}")), file::leading_number(&text));
        if let Ok(server) = Server::parse(&text, Some(80)) {
            prop_assert_eq!(Server::parse(&server.to_string(), None), Ok(server));
        }
    }
}
