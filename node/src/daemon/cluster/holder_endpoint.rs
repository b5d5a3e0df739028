//! `holder-endpoint`: tells a load balancer whether this host serves an address.
//!
//! The driver shares an answer for each address, and the end of its lease, as atomics. The server compares that end with the
//! clock for each request, so the 200 of a driver that hangs expires by itself. The driver withdraws a 200 before it publishes
//! a later end, and before it sends any datagram that lets another node take over. Neither thread waits for the other.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hyper::{StatusCode, Uri};
use standin_cluster::{Cluster, Fact, HolderAnswer};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;

use crate::clock::{Clock, steady_now};
use crate::os::mutex::lock;
use crate::runtime::http::{self, Binding, Limits, Server, Site};

/// The body of each answer. Monitors may match these words.
const WORDS: [(HolderAnswer, &str); 5] = [
    (HolderAnswer::Serving, "serving\n"),
    (HolderAnswer::Standby, "standby\n"),
    (HolderAnswer::Blocked, "blocked\n"),
    (HolderAnswer::Claiming, "claiming\n"),
    (HolderAnswer::Unavailable, "unavailable\n"),
];
const SERVING: u8 = HolderAnswer::Serving as u8;

/// The driver's side.
#[derive(Debug)]
pub(super) struct HolderEndpoint {
    server: Server<Shared>,
    /// The same as the server has; none while the option is not set.
    table: Option<Arc<Table>>,
    /// The [`Cluster::holder_revision`] at which the 200s were last confirmed, and at which all answers were.
    confirmed: Option<u64>,
    updated: Option<u64>,
}

/// The answers for the addresses of one configuration.
#[derive(Debug, Default)]
struct Table {
    /// In ascending order.
    answers: Vec<(IpAddr, AtomicU8)>,
    /// By [`steady_now`]; 0 without a lease.
    lease_end: AtomicU64,
}

#[derive(Debug)]
struct Shared {
    table: watch::Sender<Arc<Table>>,
    facts: UnboundedSender<Fact>,
    /// The last [`Fact::EndpointFailure`].
    reported: Mutex<Option<String>>,
}

impl HolderEndpoint {
    /// It reports to the machine whether it listens.
    pub(super) fn new(facts: UnboundedSender<Fact>) -> Self {
        let shared = Shared { table: watch::Sender::default(), facts, reported: Mutex::default() };
        Self { server: Server::new(shared), table: None, confirmed: None, updated: None }
    }

    /// Follows a file that has become active. An address that stays keeps its answer, so that a reload fails no probe.
    pub(super) fn configure(&mut self, listen: Option<Binding>, addresses: impl Iterator<Item = IpAddr>) {
        let old = self.table.take().unwrap_or_default();
        if listen.is_some() {
            let answer = |address| old.answer(address).unwrap_or(HolderAnswer::Standby as u8);
            let mut answers: Vec<_> = addresses.map(|address| (address, answer(address).into())).collect();
            answers.sort_by_key(|(address, _)| *address);
            answers.dedup_by_key(|(address, _)| *address);
            let lease_end = old.lease_end.load(Ordering::SeqCst).into();
            self.table = Some(Arc::new(Table { answers, lease_end }));
        }
        (self.confirmed, self.updated) = (None, None);
        self.server.site.table.send_replace(self.table.clone().unwrap_or_default());
        self.server.listen_at_all(listen.as_slice());
    }

    /// Withdraws each 200 that no longer holds, and then publishes the lease. To be called at the end of each turn.
    pub(super) fn follow_lease(&mut self, cluster: &Cluster, clock: Clock) {
        let Some(table) = &self.table else { return };
        let has_lapsed = table.lease_end.load(Ordering::SeqCst) <= steady_now();
        let revision = Some(cluster.holder_revision());
        if std::mem::replace(&mut self.confirmed, revision) != revision || has_lapsed {
            for (address, answer) in
                table.answers.iter().filter(|(_, it)| it.load(Ordering::SeqCst) == SERVING)
            {
                answer.store(cluster.holder_answer(*address) as u8, Ordering::SeqCst);
            }
        }
        if has_lapsed {
            self.updated = None;
        }
        table.lease_end.store(cluster.lease_end().map_or(0, |end| clock.boot_time(end)), Ordering::SeqCst);
    }

    /// Brings all answers up to date. A new 200 may wait for this, which takes time in proportion to the addresses.
    pub(super) fn update(&mut self, cluster: &Cluster) {
        let revision = Some(cluster.holder_revision());
        if let Some(table) = &self.table
            && std::mem::replace(&mut self.updated, revision) != revision
        {
            for (address, answer) in &table.answers {
                answer.store(cluster.holder_answer(*address) as u8, Ordering::SeqCst);
            }
        }
    }
}

impl Table {
    fn answer(&self, address: IpAddr) -> Option<u8> {
        let at = self.answers.binary_search_by_key(&address, |(address, _)| *address).ok()?;
        Some(self.answers[at].1.load(Ordering::SeqCst))
    }

    /// None if the address is not configured.
    fn verdict(&self, address: IpAddr) -> Option<(StatusCode, &'static str)> {
        // In this order: an answer that was read before the lease might belong to the lease before.
        let lease_end = self.lease_end.load(Ordering::SeqCst);
        let answer = self.answer(address)?;
        let (_, word) = WORDS.into_iter().find(|(known, _)| *known as u8 == answer)?;
        Some(if steady_now() >= lease_end {
            (StatusCode::SERVICE_UNAVAILABLE, "expired\n")
        } else if answer == SERVING {
            (StatusCode::OK, word)
        } else {
            (StatusCode::SERVICE_UNAVAILABLE, word)
        })
    }
}

impl Site for Shared {
    const NAME: &'static str = "holder-endpoint";
    const PATH: &'static str = "/holder/ADDRESS";
    /// The rate is enough for two balancers that probe 5,000 addresses every two seconds.
    const LIMITS: Limits = Limits {
        connections: 256,
        request_bytes: 16 * 1024,
        request_within: Duration::from_secs(2),
        connection_time: Duration::from_secs(5),
        per_second: 5_000,
        burst: 5_000,
    };
    /// HAProxy's checks use OPTIONS by default.
    const METHODS: &'static str = "GET, HEAD, OPTIONS";

    async fn respond(&self, uri: &Uri) -> Option<http::Response> {
        let address = parse_address(uri.path().strip_prefix("/holder/")?)?;
        let table = Arc::clone(&self.table.borrow());
        let (status, word) = table.verdict(address).unwrap_or((StatusCode::NOT_FOUND, "unknown\n"));
        Some(http::text(status, word))
    }

    fn listen_attempted(&self, failure: Option<String>) {
        let mut reported = lock(&self.reported);
        if *reported != failure {
            reported.clone_from(&failure);
            let _ = self.facts.send(Fact::EndpointFailure(failure));
        }
    }
}

/// Clients may put an IPv6 address in brackets, and escape those and its colons.
fn parse_address(text: &str) -> Option<IpAddr> {
    let text = text.to_ascii_lowercase().replace("%3a", ":").replace("%5b", "").replace("%5d", "");
    text.trim_matches(['[', ']', '/']).parse().ok().map(|address: IpAddr| address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_200_ends_with_the_lease_and_survives_a_reload() {
        let [served, other, added] = [1, 2, 3].map(|host| IpAddr::from([192, 0, 2, host]));
        let mut endpoint = HolderEndpoint::new(tokio::sync::mpsc::unbounded_channel().0);
        let listen = Some(Binding::required(([127, 0, 0, 1], 0).into()));
        endpoint.configure(listen, [other, served].into_iter());
        let table = endpoint.table.clone().unwrap();
        table.answers[0].1.store(SERVING, Ordering::SeqCst);
        table.lease_end.store(u64::MAX, Ordering::SeqCst);
        endpoint.configure(listen, [added, served].into_iter());
        let table = endpoint.table.clone().unwrap();
        let word = |address| table.verdict(address).map(|(status, word)| (status.as_u16(), word.trim()));
        assert_eq!([served, other, added].map(word), [Some((200, "serving")), None, Some((503, "standby"))]);
        table.lease_end.store(steady_now() - 1_000, Ordering::SeqCst);
        assert_eq!(word(served), Some((503, "expired")));
    }

    #[test]
    fn an_address_is_read_as_clients_write_it() {
        for text in ["2001:db8::a", "[2001:DB8:0::A]", "2001%3Adb8%3a%3Aa", "%5B2001:db8::a%5D/"] {
            assert_eq!(parse_address(text), "2001:db8::a".parse().ok(), "{text}");
        }
        assert_eq!(["", "web", "192.0.2.1/24", "%"].map(parse_address), [None; 4]);
    }
}
