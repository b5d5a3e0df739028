//! The daemon's HTTP server. Each [`Site`] has its own port, thread and [`Limits`], so that neither the daemon nor another site
//! waits for its clients. A connection carries one request.

mod connections;
pub(crate) mod host_header;
pub(crate) mod listen_address;
mod listener;

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Buf, Bytes, Incoming};
use hyper::header::{
    ALLOW, CACHE_CONTROL, CONTENT_TYPE, HOST, HeaderValue, REFERRER_POLICY, SERVER, X_CONTENT_TYPE_OPTIONS,
    X_FRAME_OPTIONS,
};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};

use self::connections::Connections;
pub(crate) use self::listener::Binding;
use self::listener::Listener;
use crate::os::realtime;

/// The value of the header `Server`, by which `standin check` recognises a port as the daemon's own.
pub(crate) const SERVER_NAME: &str = "standind";

/// How often a connection is checked for the acknowledgement of its last bytes.
const DELIVERY_POLL: Duration = Duration::from_millis(20);

/// A body may consist of shared parts, so that a slow client holds no copy of it.
pub(crate) type Response = hyper::Response<Full<Box<dyn Buf>>>;

/// What clients may cost.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// Open connections. One more replaces the oldest of the client that has the most.
    pub(crate) connections: usize,
    /// The size of a request's line and headers; at least 8 KiB.
    pub(crate) request_bytes: usize,
    /// The time until those have arrived.
    pub(crate) request_within: Duration,
    /// The life of a connection. One that is still open then is reset.
    pub(crate) connection_time: Duration,
    /// Connections that are accepted in a second. Others wait in the kernel's queue.
    pub(crate) per_second: u32,
    /// So many may exceed that rate after a quiet time.
    pub(crate) burst: u32,
}

/// What is served on one port.
pub(crate) trait Site: Send + Sync + 'static {
    /// Its option, which also names its thread.
    const NAME: &'static str;
    /// Its main path, for the log and for clients that ask for another.
    const PATH: &'static str;
    const LIMITS: Limits;
    /// The methods that it accepts. None of them changes anything.
    const METHODS: &'static str = "GET, HEAD";
    /// Whether its thread has a lower priority than ordinary programs.
    const IS_BACKGROUND: bool = false;
    /// Whether `[::]` includes IPv4 even if the host's `bindv6only` says otherwise.
    const IS_DUAL_STACK: bool = true;
    /// Whether it refuses requests for [other host names](host_header) while it listens on loopback.
    const CHECKS_HOST: bool = false;

    /// The answer to a request; none if there is no such page.
    fn respond(&self, uri: &Uri) -> impl Future<Output = Option<Response>>;

    /// Learns after each attempt why it cannot listen, or that nothing is wrong.
    fn listen_attempted(&self, _failure: Option<String>) {}
}

/// A site and its port. The thread starts when it is first needed.
#[derive(Debug, Default)]
pub(crate) struct Server<S> {
    pub(crate) site: Arc<S>,
    bindings: watch::Sender<Vec<Binding>>,
    has_thread: AtomicBool,
}

impl<S: Site> Server<S> {
    pub(crate) fn new(site: S) -> Self {
        Self { site: Arc::new(site), bindings: watch::Sender::default(), has_thread: AtomicBool::new(false) }
    }

    /// The first address that it is to listen at.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.bindings.borrow().first().map(|binding| binding.address)
    }

    pub(crate) fn has_thread(&self) -> bool {
        self.has_thread.load(Ordering::Relaxed)
    }

    /// Serves at this address from now on, and no longer at the former one. A port that cannot be had is logged, and tried again.
    pub(crate) fn listen(&self, address: Option<SocketAddr>) {
        self.listen_at_all(address.map(Binding::required).as_slice());
    }

    /// As [`listen`](Self::listen), at several addresses, which share the limits.
    pub(crate) fn listen_at_all(&self, bindings: &[Binding]) {
        self.bindings.send_if_modified(|known| std::mem::replace(known, bindings.to_vec()) != bindings);
        if bindings.is_empty() {
            // There may be no thread to report this.
            self.site.listen_attempted(None);
        }
        if !bindings.is_empty() && !self.has_thread.swap(true, Ordering::Relaxed) {
            let (site, wanted) = (Arc::clone(&self.site), self.bindings.subscribe());
            if let Err(error) = thread::Builder::new().name(S::NAME.into()).spawn(move || run(&site, wanted))
            {
                self.has_thread.store(false, Ordering::Relaxed);
                tracing::warn!("no {}: cannot start a thread: {error}", S::NAME);
                self.site.listen_attempted(Some(format!("cannot start a thread: {error}")));
            }
        }
    }
}

/// Serves until the [`Server`] is dropped.
fn run<S: Site>(site: &Arc<S>, mut wanted: watch::Receiver<Vec<Binding>>) {
    if S::IS_BACKGROUND {
        realtime::run_in_background();
    }
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            site.listen_attempted(Some(error.to_string()));
            return tracing::warn!("no {}: {error}", S::NAME);
        }
    };
    LocalSet::new().block_on(&runtime, async {
        loop {
            let bindings = wanted.borrow_and_update().clone();
            tokio::select! {
                () = serve(site, &bindings) => {}
                changed = wanted.changed() => if changed.is_err() { return },
            }
        }
    });
}

async fn serve<S: Site>(site: &Arc<S>, bindings: &[Binding]) {
    let checks_host =
        S::CHECKS_HOST && bindings.iter().all(|binding| binding.address.ip().to_canonical().is_loopback());
    let mut listener = Listener::new(&**site, bindings);
    let mut connections = Connections::new(S::LIMITS.connections);
    loop {
        let (stream, client) = listener.accept().await;
        let conversation =
            timeout(S::LIMITS.connection_time, converse(stream, Arc::clone(site), checks_host));
        connections.spawn(client.ip(), async { drop(conversation.await) });
        // A request that has arrived with its connection is answered before later connections can replace it.
        tokio::task::yield_now().await;
    }
}

/// Answers one request. To return or to be cancelled before the kernel has finished the connection resets it.
async fn converse<S: Site>(mut stream: TcpStream, site: Arc<S>, checks_host: bool) -> io::Result<()> {
    {
        let has_request = AtomicBool::new(false);
        let service = service_fn(|request| {
            has_request.store(true, Ordering::Relaxed);
            answer(&*site, request, checks_host)
        });
        let mut http = http1::Builder::new();
        http.keep_alive(false)
            .half_close(true)
            .title_case_headers(true)
            .max_buf_size(S::LIMITS.request_bytes);
        let mut exchange = pin!(http.serve_connection(TokioIo::new(&mut stream), service));
        // hyper itself answers a request that is malformed or too large.
        if timeout(S::LIMITS.request_within, &mut exchange).await.is_err() {
            if !has_request.load(Ordering::Relaxed) {
                return Ok(());
            }
            let _ = exchange.await;
        }
    }
    finish(stream, 2 * S::LIMITS.request_bytes as u64).await
}

/// Waits until the client has closed its side and has acknowledged the whole answer, unless it sends too much.
async fn finish(mut stream: TcpStream, unread_max: u64) -> io::Result<()> {
    let _ = stream.shutdown().await;
    let unread = tokio::io::copy(&mut (&mut stream).take(unread_max), &mut tokio::io::sink()).await?;
    // A client may close its side before it reads. The socket has a peer until our last byte is acknowledged.
    while unread < unread_max && stream.peer_addr().is_ok() {
        sleep(DELIVERY_POLL).await;
    }
    Ok(())
}

/// A request without a host passes: no browser sends one, but health checks do.
fn names_other_host(request: &Request<Incoming>) -> bool {
    let headers = request.headers().get_all(HOST).into_iter().map(|value| value.to_str().unwrap_or_default());
    !headers.chain(request.uri().host()).all(host_header::is_local_or_numeric)
}

async fn answer<S: Site>(
    site: &S,
    request: Request<Incoming>,
    checks_host: bool,
) -> Result<Response, Infallible> {
    let refusal = |status: StatusCode| text(status, format!("{status}: expected GET {}\n", S::PATH));
    let is_allowed = S::METHODS.split(", ").any(|method| method == request.method());
    let mut response = if checks_host && names_other_host(&request) {
        text(StatusCode::FORBIDDEN, host_header::REFUSAL)
    } else {
        match site.respond(request.uri()).await {
            None => refusal(StatusCode::NOT_FOUND),
            Some(response) if is_allowed => response,
            Some(_) => refusal(StatusCode::METHOD_NOT_ALLOWED),
        }
    };

    let headers = response.headers_mut();
    if !is_allowed || request.method() == Method::OPTIONS {
        headers.insert(ALLOW, HeaderValue::from_static(S::METHODS));
    }
    for (name, value) in [
        (SERVER, SERVER_NAME),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (X_FRAME_OPTIONS, "SAMEORIGIN"),
        (REFERRER_POLICY, "no-referrer"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    Ok(response)
}

pub(crate) fn response(status: StatusCode, content_type: &'static str, body: impl Buf + 'static) -> Response {
    let mut response = Response::new(Full::new(Box::new(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

pub(crate) fn text(status: StatusCode, body: impl Into<Bytes>) -> Response {
    response(status, "text/plain; charset=utf-8", body.into())
}

#[cfg(test)]
mod tests;
