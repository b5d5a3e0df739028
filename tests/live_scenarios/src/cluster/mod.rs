//! Scenarios of `protocol cluster`. Settings, verbs and facts are translated from the words that they print as.

mod facts;
mod file;
mod verbs;

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use standin_core::time::Duration;
use standin_sim_cluster::ClusterKit;
use standin_testbed::verdict::{LATE, SAFETY_VIOLATION};
use standin_testbed::{CLUSTER_FILE, Client, Cluster, Connection, Error, Observer, Options, Testbed};

use self::facts::View;
use self::file::File;
use crate::action::{SharedBed, shared};
use crate::runner::{self, Pace};
use crate::scenario::{LiveScenario, statements};

/// Where each daemon serves its metrics, in its own namespace.
const METRICS: &str = "127.0.0.1:4380";

pub(crate) struct ClusterScenario {
    pub(crate) live: LiveScenario<ClusterKit>,
    has_gateway: bool,
    /// Heartbeats use the clients' interface.
    one_network: bool,
    /// That interface is a bridge, because the scenario takes its uplink away.
    has_bridges: bool,
    state: SharedState,
}

/// What verbs change, and facts or later verbs read.
#[derive(Default)]
struct State {
    hosts: Vec<Host>,
    connections: Vec<Connection>,
}

#[derive(Clone, Default)]
struct Host {
    file: File,
    /// The result of the last request, as the fact `response` calls it.
    response: &'static str,
    /// The length of the log when the last step began.
    log_start: usize,
}

#[derive(Clone, Default)]
struct SharedState(Arc<Mutex<State>>);

impl SharedState {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no thread panics with the state")
    }
}

impl ClusterScenario {
    /// The error names each statement that cannot run on real daemons, with its line.
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let live = LiveScenario::<ClusterKit>::load(path)?;
        let one_network = live.written.setup.settings.contains(&("networks".into(), "1".into()));
        let has_bridges = live.written.steps.iter().any(|step| step.deed.to_string().contains("uplink-"));
        let mut file = File::new(live.nodes(), one_network);
        let mut this =
            Self { live, has_gateway: true, one_network, has_bridges, state: SharedState::default() };
        let mut refused = Vec::new();
        for (line, statement) in statements(path) {
            let result = match words(&statement)[..] {
                ["set", "gateway", value] => {
                    this.has_gateway = is_true(value);
                    Ok(())
                }
                ["set", "networks", _] => Ok(()),
                ["set", name, ref value @ ..] => file.set(name, &value.join(" ")),
                ["exits", "none"] => Err(unsupported(&statement)),
                _ => Ok(()),
            };
            refused.extend(result.err().map(|why| (Some(line), why)));
        }
        this.state.lock().hosts = vec![Host { file, ..Host::default() }; this.live.nodes()];
        for (step, line) in this.live.written.steps.iter().zip(&this.live.written.lines) {
            match verbs::step(&step.deed, &this) {
                Ok(work) => this.live.steps.push(vec![work]),
                Err(why) => refused.push((Some(*line), why)),
            }
        }
        for one in &this.live.written.expectations {
            refused.extend(
                facts::translate(&one.fact.to_string(), &this).err().map(|why| (Some(one.line), why)),
            );
        }
        this.live.refuse(refused).map(|()| this)
    }

    /// Runs the scenario, prints its report, and returns the exit status.
    pub(crate) fn play(&self, name: &str, options: &Options, slack: Duration) -> Result<i32, Error> {
        runner::announce(name, &self.live, options, slack)?;
        let Cluster { bed, client, observer } = self.create(name, options)?;
        let on_router = self.has_gateway.then(|| Client::on_router(&bed)).transpose()?;
        let bed = SharedBed::new(bed);
        let view = View::new(&bed, [on_router.as_ref().unwrap_or(&client), &client], &observer, self);
        let start = Instant::now();
        let result = runner::follow(
            &bed,
            &|fact, since| view.see(fact, since),
            &self.live,
            start,
            slack,
            Pace::Waiting,
        );
        let status = self.verdict(result, &shared(&bed), &observer);
        if status != Ok(0) {
            shared(&bed).print_logs();
        }
        let status = status?;
        runner::print_figures(&self.live, options, status, &client, &observer, start);
        Ok(status)
    }

    fn create(&self, name: &str, options: &Options) -> Result<Cluster, Error> {
        let mut bed = Testbed::without_ctdb(name, options)?;
        bed.set_arguments(&["--config", CLUSTER_FILE, "--log", "json"])?;
        bed.write_files(&self.state.lock().hosts[0].file.text())?;
        if self.has_bridges {
            (0..bed.len()).try_for_each(|node| bed.add_bridge(node))?;
        }
        if self.has_gateway {
            bed.add_router()?;
        }
        Ok(Cluster { observer: Observer::allowing_split_brain(&bed)?, client: Client::start(&bed)?, bed })
    }

    /// Tells lateness from other failures. A split brain that the scenario does not expect is never lateness.
    fn verdict(&self, result: Result<i32, Error>, bed: &Testbed, observer: &Observer) -> Result<i32, Error> {
        let duplicates = observer.ever_twice();
        for (address, simulated) in bed.addresses().iter().zip(self.live.addresses()) {
            let fact = format!("address {simulated} twice");
            let is_expected =
                self.live.written.expectations.iter().any(|one| one.holds && one.fact.to_string() == fact);
            if !is_expected && duplicates.iter().any(|seen| seen.address == *address) {
                eprintln!("{SAFETY_VIOLATION}split brain: several nodes answered for {simulated}");
                return Ok(1);
            }
        }
        // A stall that the scenario causes excuses nothing.
        let pauses =
            self.live.written.steps.iter().any(|step| words(&step.deed.to_string()).contains(&"pause"));
        let has_stalled = |node| bed.status(node).is_ok_and(|status| status.has_stalled());
        match result {
            Ok(1) if !pauses && (0..bed.len()).any(has_stalled) => {
                println!("{LATE}a daemon has stalled for longer than its timing tolerates");
                Ok(2)
            }
            Err(why) if why.to_string().starts_with(LATE) => {
                println!("{why}");
                Ok(2)
            }
            other => other,
        }
    }

    /// The testbed's address that stands for a simulated one.
    fn address(&self, word: &str) -> Result<Ipv4Addr, String> {
        let place = self.live.place(parse(word)?)?;
        Ok(self.live.options.addresses()[place])
    }
}

fn log(bed: &Testbed, node: usize) -> String {
    std::fs::read_to_string(bed.folder(node).join("log/standind.log")).unwrap_or_default()
}

fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().collect()
}

fn host(word: &str) -> Result<usize, String> {
    parse(word.strip_prefix('n').unwrap_or(word))
}

fn parse<T: std::str::FromStr>(word: &str) -> Result<T, String> {
    word.parse().map_err(|_| unsupported(word))
}

fn is_true(word: &str) -> bool {
    matches!(word, "true" | "on" | "1")
}

fn unsupported(text: &str) -> String {
    format!("`{text}` is not supported on namespaces")
}
