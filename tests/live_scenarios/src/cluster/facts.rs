//! Evaluates facts on real hosts: addresses by ARP and the client, daemons by their status, metrics and log.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::time::{Duration, Instant};

use standin_sim_cluster::Fact;
use standin_testbed::status::{Status, log_events};
use standin_testbed::{Client, Observer};

use super::{ClusterScenario, METRICS, host, log, parse, unsupported, words};
use crate::action::{SharedBed, shared};
use crate::runner::Sample;

/// The time between two evaluations of a fact. A status costs a process.
const POLL: Duration = Duration::from_millis(100);
const METRICS_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether a fact is true; `None` if a running daemon does not answer.
type Test = Box<dyn Fn(&View<'_>) -> Option<bool>>;

/// The test for a fact, or why there is none.
pub(super) fn translate(text: &str, scenario: &ClusterScenario) -> Result<Test, String> {
    let test = match words(text)[..] {
        ["address", address, "on", node] => {
            let address = scenario.address(address)?;
            let node = host(node)?;
            on_hosts(move |view| view.observer.hosts(address) == [node].into())
        }
        ["address", address, state] => {
            let address = scenario.address(address)?;
            match state {
                "nowhere" => on_hosts(move |view| view.observer.hosts(address).is_empty()),
                "twice" => on_hosts(move |view| view.observer.hosts(address).len() > 1),
                "answers" => on_hosts(move |view| view.answers(view.on_link, address)),
                "answers-routed" if scenario.has_gateway => {
                    on_hosts(move |view| view.answers(view.routed, address))
                }
                _ => return Err(unsupported(text)),
            }
        }
        ["all-served"] => on_hosts(|view| {
            let configured = view.scenario.state.lock().hosts.iter().map(|host| host.file.vips).max();
            view.addresses()
                .take(configured.unwrap_or(0))
                .all(|address| view.observer.hosts(address).len() == 1)
        }),
        ["clients-waiting", count] => {
            let count: usize = parse(count)?;
            on_hosts(move |view| {
                let bed = shared(view.bed);
                let state = view.scenario.state.lock();
                state.connections.iter().filter(|one| one.is_stranded(&bed, view.observer)).count() == count
            })
        }
        [name, node, ref rest @ ..] => {
            about_node(name, node, rest, scenario).ok_or_else(|| unsupported(text))?
        }
        _ => return Err(unsupported(text)),
    };
    Ok(test)
}

fn about_node(name: &str, node: &str, rest: &[&str], scenario: &ClusterScenario) -> Option<Test> {
    let node = host(node).ok()?;
    let last = rest.last().copied().unwrap_or_default().to_owned();
    let kind = last.replace('-', "_");
    Some(match (name, rest) {
        ("holds", [count]) => {
            let count: usize = count.parse().ok()?;
            on_hosts(move |view| {
                view.addresses().filter(|address| view.observer.hosts(*address).contains(&node)).count()
                    == count
            })
        }
        ("running", []) => on_hosts(move |view| view.runs(node)),
        ("response", ["done" | "refused" | "reloaded"]) => {
            on_hosts(move |view| view.scenario.state.lock().hosts[node].response == last)
        }
        ("noticed", [_]) => on_hosts(move |view| {
            let start = view.scenario.state.lock().hosts[node].log_start;
            !log_events(log(&shared(view.bed), node).get(start..).unwrap_or_default(), &last).is_empty()
        }),
        ("resets", []) => Box::new(move |view| Some(view.connections(node, &["reset_total"])? > 0)),
        ("clients-known", [count]) => {
            let count: usize = count.parse().ok()?;
            Box::new(move |view| Some(view.connections(node, &["tracked", "standby"])? == count))
        }
        ("status-ok", []) => on_status(node, |status| status.well),
        ("protected", []) => on_status(node, |status| status.protected == Some(true)),
        ("fence", [_]) => {
            on_status(node, move |status| status.fence.as_ref().is_some_and(|fence| fence.uses == last))
        }
        // That one is a detail of another warning, and has no kind of its own.
        ("warning", [_]) if last != "split-brain-possible" => {
            on_status(node, move |status| status.trouble_kinds.contains(&kind))
        }
        ("risk", [_]) => on_status(node, move |status| status.risk_kinds.contains(&kind)),
        ("no-risk", []) => on_status(node, |status| status.risk_kinds.is_empty()),
        ("problem", [other, _]) => {
            let other = host(other).ok()?;
            on_status(node, move |status| {
                status.nodes.iter().any(|one| one.number == other && one.problem_kinds.contains(&kind))
            })
        }
        ("holder", [address, holder]) => {
            let address = scenario.address(address).ok()?;
            let holder = host(holder).ok();
            on_status(node, move |status| {
                status.addresses.iter().any(|one| one.address == address && one.node == holder)
            })
        }
        _ => return None,
    })
}

fn on_hosts(test: impl Fn(&View<'_>) -> bool + 'static) -> Test {
    Box::new(move |view| Some(test(view)))
}

fn on_status(node: usize, test: impl Fn(&Status) -> bool + 'static) -> Test {
    Box::new(move |view| {
        let status = shared(view.bed).status(node);
        match status {
            Ok(status) => Some(test(&status)),
            Err(_) if view.runs(node) => None,
            Err(_) => Some(false),
        }
    })
}

/// A running cluster, as facts see it.
pub(super) struct View<'a> {
    bed: &'a SharedBed,
    on_link: &'a Client,
    routed: &'a Client,
    observer: &'a Observer,
    scenario: &'a ClusterScenario,
    latest: RefCell<BTreeMap<String, Sample>>,
}

impl<'a> View<'a> {
    pub(super) fn new(
        bed: &'a SharedBed,
        [on_link, routed]: [&'a Client; 2],
        observer: &'a Observer,
        scenario: &'a ClusterScenario,
    ) -> Self {
        Self { bed, on_link, routed, observer, scenario, latest: RefCell::default() }
    }

    /// Evaluates a fact, using no observation from before `since`.
    pub(super) fn see(&self, fact: &Fact, since: Instant) -> Option<Sample> {
        let text = fact.to_string();
        let asked = self.observer.last_asked();
        let mut latest = self.latest.borrow_mut();
        if asked >= since && latest.get(&text).is_none_or(|(_, _, known)| known.elapsed() >= POLL) {
            let test = translate(&text, self.scenario).expect("other facts were refused");
            latest.insert(text.clone(), (test(self)?, asked, Instant::now()));
        }
        latest.get(&text).copied().filter(|(_, asked, _)| *asked >= since)
    }

    fn addresses(&self) -> impl Iterator<Item = Ipv4Addr> {
        self.scenario.live.options.addresses().into_iter()
    }

    /// The last reply of a former holder does not count.
    fn answers(&self, client: &Client, address: Ipv4Addr) -> bool {
        client.answers(address).is_some_and(|node| self.observer.hosts(address).contains(&node))
    }

    fn runs(&self, node: usize) -> bool {
        shared(self.bed).runs(node) == Ok(true)
    }

    /// The sum of some of the metrics `standin_connections_…`.
    fn connections(&self, node: usize, names: &[&str]) -> Option<usize> {
        let mut stream = shared(self.bed).inside(node, || TcpStream::connect(METRICS)).ok()?.ok()?;
        let mut page = String::new();
        stream.set_read_timeout(Some(METRICS_TIMEOUT)).ok()?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").ok()?;
        stream.read_to_string(&mut page).ok()?;
        let value = |name| {
            let prefix = format!("standin_connections_{name} ");
            page.lines().find_map(|line| line.strip_prefix(&prefix)?.parse::<usize>().ok())
        };
        names.iter().map(value).sum()
    }
}
