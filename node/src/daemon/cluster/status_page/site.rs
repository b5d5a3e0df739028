//! The routes of `status-page`, and how old their data may be.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use hyper::body::{Buf as _, Bytes};
use hyper::{StatusCode, Uri};
use serde_json::json;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use super::answers::{self, Answers};
use super::page_json::Page;
use super::past::{Past, PastCache};
use super::sight::Seen;
use super::view::{QUERY_BYTES_MAX, View};
use super::{Snapshot, document, stable_json};
use crate::clock::steady_now;
use crate::daemon::cluster::history_store::HistoryView;
use crate::os::mutex::lock;
use crate::runtime::http::{self, Limits, Response, Site};

/// An older copy is replaced when a client asks.
const COPIED_EVERY: Duration = Duration::from_secs(1);
/// How long a client waits for that.
const COPY_WITHIN: Duration = Duration::from_secs(2);
/// An older copy is not served: the driver hangs.
const AGE_MAX: Duration = Duration::from_secs(3);

const JSON: &str = "application/json";

/// The server's side. Only its thread takes the locks.
#[derive(Debug)]
pub(super) struct Pages {
    driver: mpsc::Sender<oneshot::Sender<Snapshot>>,
    history: HistoryView,
    /// Held by the one client that asks the driver on behalf of all.
    asking: tokio::sync::Mutex<PastCache>,
    latest: Mutex<Option<Arc<Content>>>,
    /// What is left of [`answers::BYTES_MAX`].
    memory: Arc<Semaphore>,
}

/// A copy of the status, and its bodies once a client has asked for them.
#[derive(Debug)]
struct Content {
    snapshot: Snapshot,
    past: Arc<Past>,
    page: OnceLock<Page>,
    default_view: OnceLock<Bytes>,
    other_views: Mutex<Answers>,
    stable: OnceLock<Bytes>,
}

impl Content {
    fn new(snapshot: Snapshot, past: Arc<Past>) -> Self {
        Self {
            snapshot,
            past,
            page: OnceLock::new(),
            default_view: OnceLock::new(),
            other_views: Mutex::default(),
            stable: OnceLock::new(),
        }
    }

    fn age(&self) -> Duration {
        Duration::from_micros(steady_now().saturating_sub(self.snapshot.taken))
    }

    fn stable_body(&self) -> Bytes {
        self.stable
            .get_or_init(|| format!("{}\n", stable_json::build(&self.snapshot, &self.past)).into())
            .clone()
    }

    /// None if other views have used up what they may cost. That never affects the default view.
    fn page_body(&self, view: &View, memory: &Arc<Semaphore>) -> Option<Bytes> {
        let page = self.page.get_or_init(|| Page::new(&self.snapshot, &self.past));
        let build = || format!("{}\n", page.answer(&self.snapshot, &self.past, view));

        if *view == View::default() {
            Some(self.default_view.get_or_init(|| build().into()).clone())
        } else {
            lock(&self.other_views).get(view, memory, build)
        }
    }
}

impl Pages {
    pub(super) fn new(driver: mpsc::Sender<oneshot::Sender<Snapshot>>, history: HistoryView) -> Self {
        let memory = Arc::new(Semaphore::new(answers::BYTES_MAX));
        Self { driver, history, asking: tokio::sync::Mutex::default(), latest: Mutex::default(), memory }
    }

    fn younger_than(&self, limit: Duration) -> Option<Arc<Content>> {
        lock(&self.latest).clone().filter(|content| content.age() <= limit)
    }

    async fn refresh(&self) -> Option<()> {
        let mut cache = self.asking.lock().await;
        if self.younger_than(COPIED_EVERY).is_none() {
            // This may take a while, so the status is copied afterwards.
            let history = self.history.current();
            let past = cache.get(&history).await;

            let (reply, copy) = oneshot::channel();
            self.driver.send(reply).await.ok()?;
            let mut snapshot = copy.await.ok()?;
            if !past.is_of(&history) {
                snapshot.is_past_outdated = true;
                snapshot.seen = Seen::Never;
            }

            *lock(&self.latest) = Some(Arc::new(Content::new(snapshot, past)));
        }
        Some(())
    }

    async fn page_json(&self, query: &str) -> Response {
        if query.len() > QUERY_BYTES_MAX {
            return error(StatusCode::URI_TOO_LONG, &format!("the query exceeds {QUERY_BYTES_MAX} bytes"));
        }

        let view = View::parse(query);
        self.json(|content| content.page_body(&view, &self.memory)).await
    }

    async fn json(&self, body: impl FnOnce(&Content) -> Option<Bytes>) -> Response {
        let _ = timeout(COPY_WITHIN, self.refresh()).await;
        let Some(content) = self.younger_than(AGE_MAX) else {
            let reason = "the daemon has no current status: it is starting, or it hangs";
            return error(StatusCode::SERVICE_UNAVAILABLE, reason);
        };
        let Some(object) = body(&content) else {
            return error(StatusCode::TOO_MANY_REQUESTS, "the daemon is busy with other searches");
        };

        // Only the age differs between clients, so it takes the place of the shared object's opening brace.
        let age = Bytes::from(format!("{{\"age_ms\":{},", content.age().as_millis()));
        http::response(StatusCode::OK, JSON, age.chain(object.slice(1..)))
    }
}

fn error(status: StatusCode, reason: &str) -> Response {
    http::response(status, JSON, Bytes::from(json!({ "error": reason }).to_string()))
}

impl Site for Pages {
    const NAME: &'static str = "status-page";
    const PATH: &'static str = "/";
    /// 200 viewers open 100 connections a second. A proxy's login may add large cookies.
    const LIMITS: Limits = Limits {
        connections: 512,
        request_bytes: 32 * 1024,
        request_within: Duration::from_secs(5),
        connection_time: Duration::from_secs(15),
        per_second: 1_000,
        burst: 1_000,
    };
    const IS_BACKGROUND: bool = true;
    const CHECKS_HOST: bool = true;

    async fn respond(&self, uri: &Uri) -> Option<Response> {
        match uri.path() {
            "/" => Some(document::response()),
            "/page.json" => Some(self.page_json(uri.query().unwrap_or_default()).await),
            "/status.json" => Some(self.json(|content| Some(content.stable_body())).await),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, Write as _};
    use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
    use std::thread;

    use standin_cluster::SharedHistory;
    use standin_testbed::comes_true;

    use super::super::tests::{snapshot, three_nodes};
    use super::*;
    use crate::runtime::http::Server;

    /// Each test has its own loopback address, so that no other can take its port.
    fn start(host: u8) -> Server<Pages> {
        let (driver, mut requests) = mpsc::channel::<oneshot::Sender<Snapshot>>(1);
        thread::spawn(move || {
            while let Some(reply) = requests.blocking_recv() {
                let _ = reply.send(Snapshot { taken: steady_now(), ..snapshot(three_nodes()) });
            }
        });

        let loopback = Ipv4Addr::new(127, 0, 81, host);
        let address: SocketAddr = TcpListener::bind((loopback, 0)).unwrap().local_addr().unwrap();
        let server = Server::new(Pages::new(driver, HistoryView::of(SharedHistory::new(loopback.into()))));
        server.listen(Some(address));
        assert!(comes_true(Duration::from_mins(1), || TcpStream::connect(address).is_ok()));
        server
    }

    /// Asks again after a 503, which a starved thread can cause.
    #[track_caller]
    fn assert_answers(server: &Server<Pages>, path: &str, status: u16, text: &str) {
        let mut answer = String::new();
        let has_status = comes_true(Duration::from_mins(1), || {
            let mut stream = TcpStream::connect(server.address().unwrap()).unwrap();
            stream.write_all(format!("GET {path} HTTP/1.1\r\n\r\n").as_bytes()).unwrap();
            answer = io::read_to_string(stream).unwrap();
            !answer.starts_with("HTTP/1.1 503 ")
        });

        assert!(has_status, "{answer}");
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{answer}");
        assert!(answer.contains(text), "{answer}");
    }

    #[test]
    fn a_query_beyond_the_limit_gets_414() {
        let server = start(1);
        let longest = format!("/page.json?{:x<QUERY_BYTES_MAX$}", "search=");

        assert_answers(&server, &longest, 200, "\"found\"");
        assert_answers(&server, &format!("{longest}x"), 414, "the query exceeds 4096 bytes");
    }

    #[test]
    fn only_searches_and_histories_get_429_while_their_memory_is_in_use() {
        let server = start(2);
        let in_use = server.site.memory.try_acquire_many(answers::BYTES_MAX.try_into().unwrap()).unwrap();

        for path in ["/page.json?search=web1", "/page.json?address=192.0.2.10"] {
            assert_answers(&server, path, 429, "busy with other searches");
        }
        for path in ["/page.json", "/status.json"] {
            assert_answers(&server, path, 200, "\"verdict\"");
        }

        drop(in_use);
        assert_answers(&server, "/page.json?search=web1", 200, "\"found\"");
    }
}
