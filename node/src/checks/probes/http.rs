//! HTTP checks: one GET request on a new connection. Redirects are not followed, and no proxy is used.

use std::error::Error;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http1;
use hyper::header::{ACCEPT, CONNECTION, CONTENT_LENGTH, HOST, TRANSFER_ENCODING, USER_AGENT};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper::{Request, Response};
use standin_cluster::{CommandEnd, HttpProbe};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsConnector;

use super::{Verdict, failed, not_started, tls};
use crate::config::file::servers::{Server, Url};
use crate::config::words::joined;

/// The most bytes of a response, with its headers.
const RESPONSE_MAX: usize = 1024 * 1024;
/// The most bytes of a response that are in memory, and so the limit for its headers.
const BUFFER_MAX: usize = 64 * 1024;

pub(super) async fn get(probe: HttpProbe, limit: Duration) -> Verdict {
    let url = Url::parse(&probe.url).map_err(not_started)?;
    let host = probe.host.as_ref().unwrap_or(&url.authority);
    let request = Request::get(&url.target)
        .header(HOST, host)
        .header(USER_AGENT, "standin")
        .header(ACCEPT, "*/*")
        .header(CONNECTION, "close")
        .body(String::new())
        .map_err(not_started)?;
    if !url.is_https {
        return exchange(Box::new(url.server.connect(limit).await?), request, &probe).await;
    }
    let name = Server::parse(host, Some(443)).map_err(not_started)?.host;
    let (server, name) = (&url.server, &name);
    let handshake = |connector: TlsConnector| async move {
        let stream = server.connect(limit).await?;
        // The request follows the handshake's last message without a reply in between.
        let _ = stream.set_nodelay(true);
        Ok::<_, CommandEnd>(connector.connect(name.clone().try_into().map_err(not_started)?, stream).await)
    };
    let mut stream = handshake(tls::connector(&probe).await.map_err(not_started)?).await?;
    if probe.insecure && stream.as_ref().is_err_and(tls::is_offer_rejected) {
        stream = handshake(tls::p521_connector().map_err(not_started)?).await?.or(stream);
    }
    let stream = stream.map_err(|error| {
        let why = tls::explain(&error, probe.insecure).map_or_else(|| error.to_string(), str::to_owned);
        failed(format!("TLS handshake failed: {why}"))
    })?;
    exchange(Box::new(stream), request, &probe).await
}

async fn exchange(stream: Box<dyn Stream>, request: Request<String>, probe: &HttpProbe) -> Verdict {
    let transport = Transport { stream, sent: false, reader: None, received: 0 };
    let mut builder = http1::Builder::new();
    builder.max_buf_size(BUFFER_MAX).title_case_headers(true).ignore_invalid_headers_in_responses(true);
    let (mut sender, connection) = builder.handshake(transport).await.map_err(invalid)?;
    let mut verdict =
        pin!(async { judge(sender.send_request(request).await.map_err(invalid)?, probe).await });
    tokio::select! {
        biased;
        verdict = &mut verdict => verdict,
        // The response or its body reports the connection's errors too.
        _ = connection => verdict.await,
    }
}

/// Reads the whole response: one that never ends is no sign of health.
async fn judge(response: Response<Incoming>, probe: &HttpProbe) -> Verdict {
    let status = response.status();
    if probe.statuses.is_empty() && !status.is_success() {
        return Err(failed(format!("HTTP status {} (expected 200 to 299)", status.as_u16())));
    }
    if !probe.statuses.is_empty() && !probe.statuses.contains(&status.as_u16()) {
        let expected = joined(&probe.statuses, " or ");
        return Err(failed(format!("HTTP status {} (expected {expected})", status.as_u16())));
    }
    let has_length =
        [CONTENT_LENGTH, TRANSFER_ENCODING].iter().any(|name| response.headers().contains_key(name));
    let (mut body, mut window) = (response.into_body(), Vec::new());
    let mut missing = probe.body.as_deref().filter(|text| !text.is_empty());
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        let frame = match frame {
            Ok(frame) => frame,
            // Many servers, such as Python's, close a TLS connection without announcing it.
            Err(error) if !has_length && is_eof(&error) => break,
            Err(error) => return Err(invalid(error)),
        };
        if let Some((text, data)) = missing.zip(frame.data_ref()) {
            window.extend_from_slice(data);
            missing = missing.filter(|_| !window.windows(text.len()).any(|part| part == text.as_bytes()));
            window.drain(..window.len().saturating_sub(text.len()));
        }
    }
    missing.map_or(Ok(()), |text| Err(failed(format!("the response does not contain {text:?}"))))
}

fn is_eof(error: &hyper::Error) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::UnexpectedEof)
}

fn invalid(error: hyper::Error) -> CommandEnd {
    let why = match error.source().unwrap_or(&error).to_string() {
        _ if error.is_parse_too_large() => {
            "its headers are too large (expected at most 100, in 64 KiB); use a `command` with curl".into()
        }
        _ if error.is_incomplete_message() => {
            "the server closed the connection early (expected a status line, any headers, and an empty line)"
                .into()
        }
        text => text,
    };
    failed(format!("no valid response: {why}"))
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A stream for hyper that limits the response's size.
struct Transport {
    stream: Box<dyn Stream>,
    /// Nothing is read before the request is sent. Scripts behind inetd answer at once, which hyper would refuse.
    sent: bool,
    reader: Option<Waker>,
    received: usize,
}

impl Read for Transport {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut to: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.sent {
            self.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let mut bytes = [0; 4096];
        let room = to.remaining().min(bytes.len());
        let mut piece = ReadBuf::new(&mut bytes[..room]);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut piece))?;
        self.received += piece.filled().len();
        if self.received > RESPONSE_MAX {
            return Poll::Ready(Err(io::Error::other("it is larger than 1 MiB")));
        }
        to.put_slice(piece.filled());
        Poll::Ready(Ok(()))
    }
}

impl Write for Transport {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.sent = true;
        self.reader.take().into_iter().for_each(Waker::wake);
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
