//! Metrics for Prometheus: a page of text on a port of its own, and nothing else.
//!
//! A daemon leaves a copy of its state here once a second, and waits for nothing. A thread that is scheduled as any
//! program's makes the page of it when Prometheus asks.

pub(crate) mod claims;
pub(crate) mod node;
pub(crate) mod page;
pub(crate) mod recorder;

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use hyper::body::Bytes;
use hyper::{StatusCode, Uri};
use standin_cluster::HostName;
use tokio::sync::watch;

use self::page::Page;
pub use super::http::listen_address::{ListenAddress, parse as parse_address};
use super::http::{self, Limits, Server, Site};
use crate::os::log;

/// How old the copy of the state is when the daemon makes another.
const COPIED_EVERY: Duration = Duration::from_secs(1);

/// What a page tells besides the version and its own age.
pub(crate) trait State: Send + Sync {
    /// Writes it.
    fn write(&self, page: &mut Page);
}

/// A daemon's metrics. Clones share the port and the state.
#[derive(Clone, Default)]
pub struct Metrics(Arc<Server<Shared>>);

#[derive(Default)]
struct Shared {
    names: watch::Sender<Arc<BTreeMap<IpAddr, HostName>>>,
    copy: Mutex<Option<(Instant, Arc<dyn State>)>>,
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").field("address", &self.0.address()).finish_non_exhaustive()
    }
}

impl Metrics {
    /// Serves the page there from now on, and no longer at its former address. `own` are the node's addresses. A port that
    /// cannot be had is logged, and tried again.
    pub fn listen(&self, address: Option<ListenAddress>, own: impl IntoIterator<Item = IpAddr>) {
        self.0.listen_at_all(&address.map(|address| address.bindings(own)).unwrap_or_default());
    }

    /// From now on, each sample whose label `node` is one of these addresses has the label `node_name` too.
    pub(crate) fn name_nodes(&self, names: BTreeMap<IpAddr, HostName>) {
        self.0.site.names.send_replace(Arc::new(names));
    }

    /// Takes another copy of the state, if it is time for one.
    pub(crate) fn copy<S: State + 'static>(&self, state: impl FnOnce() -> S) {
        if !self.0.has_thread() {
            return;
        }
        let now = Instant::now();
        // The other thread may be interrupted while it holds this: then the next copy has to do.
        if let Ok(mut copy) = self.0.site.copy.try_lock()
            && copy.as_ref().is_none_or(|(last, _)| now >= *last + COPIED_EVERY)
        {
            *copy = Some((now, Arc::new(state())));
        }
    }
}

impl Site for Shared {
    const NAME: &'static str = "metrics";
    const PATH: &'static str = "/metrics";
    /// Prometheus waits for longer than a connection lives, and a flood gets at most a tenth of a processor.
    const LIMITS: Limits = Limits {
        connections: 32,
        request_bytes: 16 * 1024,
        request_within: Duration::from_secs(1),
        connection_time: Duration::from_secs(5),
        per_second: 50,
        burst: 0,
    };
    const IS_DUAL_STACK: bool = false;

    async fn respond(&self, uri: &Uri) -> Option<http::Response> {
        const TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
        (uri.path() == Self::PATH).then(|| http::response(StatusCode::OK, TYPE, Bytes::from(self.page())))
    }
}

impl Shared {
    /// The page as it is now.
    fn page(&self) -> String {
        let names = Arc::clone(&self.names.borrow());
        let mut page = Page::with_names(names);
        page.family("standin_build_info", "gauge", "Always 1; the label names the version.")
            .sample(&[("version", crate::VERSION)], 1);
        let help = "Log lines that were dropped because the log was not read, or could not be written.";
        page.family("standin_log_lines_dropped_total", "counter", help).sample(&[], log::dropped_lines());
        let copy = self.copy.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some((at, state)) = copy {
            let help =
                "Age of the daemon's data on this page; more than 2 s means that the daemon is stalled.";
            page.gauge("standin_state_age_seconds", help, at.elapsed().as_secs_f64());
            state.write(&mut page);
        }
        page.into_text()
    }
}
