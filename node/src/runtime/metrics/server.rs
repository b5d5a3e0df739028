//! The port: a request a connection, `GET` or `HEAD` of `/metrics` and nothing else. A client that hangs, or comes too often,
//! costs this thread a little memory and time, and the daemon nothing.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Take};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Metrics;

/// Connections at once; more wait to be accepted.
const CONNECTIONS_MAX: usize = 32;
/// What a connection may take in all, and until its request has come: less than Prometheus waits.
const CONNECTION_MAX: Duration = Duration::from_secs(5);
const REQUEST_WITHIN: Duration = Duration::from_secs(1);
/// Between two connections: a flood has no more than a tenth of a processor.
const PAUSE: Duration = Duration::from_millis(20);
/// The longest request, in bytes.
const REQUEST_MAX: u64 = 16 * 1024;
/// A port that another program has, or an address that this host lacks, is tried again after so long.
const RETRY_EVERY: Duration = Duration::from_secs(5);

/// Serves the page until the process ends.
pub(super) fn run(metrics: &Metrics) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return tracing::warn!("no metrics: {error}"),
    };
    let mut wanted = metrics.0.address.subscribe();
    runtime.block_on(async {
        loop {
            let address = *wanted.borrow_and_update();
            tokio::select! {
                () = serve(metrics, address) => {}
                // `metrics` has the other end.
                _ = wanted.changed() => {}
            }
        }
    });
}

async fn serve(metrics: &Metrics, address: Option<SocketAddr>) {
    let Some(address) = address else { return std::future::pending().await };
    let listener = open(address).await;
    tracing::info!("metrics are at http://{address}/metrics");
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                if let Ok((stream, _)) = accepted {
                    connections.spawn(timeout(CONNECTION_MAX, answer(stream, metrics.clone())));
                }
                sleep(PAUSE).await;
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn open(address: SocketAddr) -> TcpListener {
    let mut told = None;
    loop {
        match TcpListener::bind(address).await {
            Ok(listener) => return listener,
            Err(error) if told == Some(error.kind()) => {}
            Err(error) => {
                tracing::warn!(
                    "no metrics at {address} yet: {error} (expected an address of this host, and a port that is free)"
                );
                told = Some(error.kind());
            }
        }
        sleep(RETRY_EVERY).await;
    }
}

async fn answer(mut stream: TcpStream, metrics: Metrics) -> io::Result<()> {
    let (reader, mut writer) = stream.split();
    let mut reader = BufReader::new(reader.take(REQUEST_MAX));
    let line = timeout(REQUEST_WITHIN, first_line(&mut reader)).await??;
    let wants_body = !line.as_ref().is_some_and(|line| line.starts_with(b"HEAD "));
    let status = line.map_or(TOO_LARGE, |line| status_for(&line));
    let body = if status == OK { metrics.page() } else { format!("{status}: expected GET /metrics\n") };
    let allow = if status == NOT_ALLOWED { "Allow: GET, HEAD\r\n" } else { "" };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n{allow}Content-Length: {}\r\n\
         Connection: close\r\n\r\n",
        body.len()
    );
    writer.write_all(head.as_bytes()).await?;
    if wants_body {
        writer.write_all(body.as_bytes()).await?;
    }
    writer.shutdown().await?;
    // What is left unread when a connection is closed would take the answer along.
    reader.get_mut().set_limit(REQUEST_MAX);
    tokio::io::copy(&mut reader, &mut tokio::io::sink()).await.map(drop)
}

const OK: &str = "200 OK";
const BAD: &str = "400 Bad Request";
const NOT_FOUND: &str = "404 Not Found";
const NOT_ALLOWED: &str = "405 Method Not Allowed";
const TOO_LARGE: &str = "431 Request Header Fields Too Large";

/// The first line of a request, once all of its head has come; none if that is too long.
async fn first_line(reader: &mut BufReader<Take<impl AsyncRead + Unpin>>) -> io::Result<Option<Vec<u8>>> {
    let (mut first, mut line) = (Vec::new(), Vec::new());
    loop {
        line.clear();
        reader.read_until(b'\n', &mut line).await?;
        match line.strip_suffix(b"\n") {
            None if reader.get_ref().limit() == 0 => return Ok(None),
            None => return Err(io::ErrorKind::UnexpectedEof.into()),
            Some(b"" | b"\r") => return Ok(Some(first)),
            Some(line) if first.is_empty() => first = line.trim_ascii_end().to_vec(),
            Some(_) => {}
        }
    }
}

/// The answer to a request with this first line.
fn status_for(line: &[u8]) -> &'static str {
    let words: Vec<_> = line.split(|byte| *byte == b' ').collect();
    let [method, target, version] = words[..] else { return BAD };
    if !version.starts_with(b"HTTP/1.") {
        return BAD;
    }
    match target.split(|byte| *byte == b'?').next() {
        Some(b"/metrics") if matches!(method, b"GET" | b"HEAD") => OK,
        Some(b"/metrics") => NOT_ALLOWED,
        _ => NOT_FOUND,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_page_is_there_and_only_to_be_read() {
        for (line, status) in [
            ("GET /metrics HTTP/1.1", OK),
            ("GET /metrics?cluster=a HTTP/1.0", OK),
            ("HEAD /metrics HTTP/1.1", OK),
            ("POST /metrics HTTP/1.1", NOT_ALLOWED),
            ("get /metrics HTTP/1.1", NOT_ALLOWED),
            ("GET / HTTP/1.1", NOT_FOUND),
            ("GET /metrics/../etc HTTP/1.1", NOT_FOUND),
            ("PRI * HTTP/2.0", BAD),
            ("GET /metrics", BAD),
            ("\u{16}\u{3}\u{1}", BAD),
            ("", BAD),
        ] {
            assert_eq!(status_for(line.as_bytes()), status, "{line}");
        }
    }
}
