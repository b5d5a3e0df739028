//! What is known of a testbed: each question that a fact has needed lately is asked again and again.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use standin_ctdb::types::{Generation, NodeFlags, RecoveryMode, RunState};
use standin_sim::world::ids::HostId;
use standin_sim_ctdb::facts::{ClusterView, Fact, RUNSTATES};
use standin_testbed::Client;

use crate::action::{SharedBed, shared};
use crate::scenario::LiveScenario;

/// Between two questions of a kind; the kernel is asked more often, that costs no program.
const PAUSE: Duration = Duration::from_millis(20);
const KERNEL_PAUSE: Duration = Duration::from_millis(5);

/// How long a question is asked after a fact has last needed it.
const NEEDED_FOR: Duration = Duration::from_millis(500);

/// What is asked of one node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Question {
    /// Its kernel: the public addresses that others can reach, a line each.
    Held,
    /// Whether its daemon runs.
    Runs,
    /// The stock tool, with these arguments.
    Tool(&'static [&'static str]),
}

const FLAGS: Question = Question::Tool(&["-X", "status"]);
/// Leader, recovery mode and generation. Takes up to a second.
const STATUS: Question = Question::Tool(&["status"]);
const RUNSTATE: Question = Question::Tool(&["runstate"]);
const HOLDERS: Question = Question::Tool(&["-X", "ip"]);

#[derive(Clone)]
struct Answer {
    asked: Instant,
    known: Instant,
    /// None where no daemon runs.
    text: Option<String>,
}

/// When each question was last needed, and its newest answer: none from a daemon that runs and is silent.
type Questions = BTreeMap<(Question, usize), (Instant, Option<Answer>)>;

pub(crate) struct StatePoller<'b> {
    bed: &'b SharedBed,
    client: &'b Client,
    scenario: &'b LiveScenario,
    addresses: Vec<Ipv4Addr>,
    questions: Mutex<Questions>,
    closed: AtomicBool,
}

impl<'b> StatePoller<'b> {
    pub(crate) fn new(bed: &'b SharedBed, client: &'b Client, scenario: &'b LiveScenario) -> Self {
        let addresses = shared(bed).addresses().to_vec();
        Self { bed, client, scenario, addresses, questions: Mutex::default(), closed: AtomicBool::new(false) }
    }

    /// Keeps asking while `work` runs.
    pub(crate) fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        thread::scope(|scope| {
            for question in [Question::Held, Question::Runs, FLAGS, STATUS, RUNSTATE, HOLDERS] {
                for node in 0..self.scenario.nodes() {
                    scope.spawn(move || self.keep_asking(question, node));
                }
            }
            let result = work();
            self.closed.store(true, Ordering::Relaxed);
            result
        })
    }

    /// Whether a fact holds, as of when at least, and when that was known. Nothing while an answer is missing
    /// or was asked for before `settled`.
    pub(crate) fn see(&self, fact: &Fact, settled: Instant) -> Option<(bool, Instant, Instant)> {
        let look = Look { poller: self, settled, missing: Cell::new(false), span: Cell::new(None) };
        let holds = fact.holds_in(&look)?;
        let (asked, known) = look.span.get().unwrap_or_else(|| (Instant::now(), Instant::now()));
        (!look.missing.get() && asked >= settled).then_some((holds, asked, known))
    }

    fn questions(&self) -> MutexGuard<'_, Questions> {
        self.questions.lock().expect("no thread panics while polling")
    }

    fn keep_asking(&self, question: Question, node: usize) {
        while !self.closed.load(Ordering::Relaxed) {
            let needed = self.questions().get(&(question, node)).map(|(at, _)| at.elapsed() < NEEDED_FOR);
            let answer = if needed == Some(true) { self.ask(question, node) } else { None };
            self.questions().entry((question, node)).and_modify(|(_, newest)| *newest = answer);
            thread::sleep(if needed == Some(true) && question != Question::Held {
                PAUSE
            } else {
                KERNEL_PAUSE
            });
        }
    }

    fn ask(&self, question: Question, node: usize) -> Option<Answer> {
        let asked = Instant::now();
        let runs = || shared(self.bed).runs(node) == Ok(true);
        let text = match question {
            Question::Held => {
                let held = shared(self.bed).reachable_on(node).unwrap_or_default();
                Some(held.iter().map(|address| format!("{address}\n")).collect())
            }
            Question::Runs => runs().then(String::new),
            Question::Tool(args) => match self.tool(node, args) {
                None if runs() => return None,
                text => text,
            },
        };
        Some(Answer { asked, known: Instant::now(), text })
    }

    /// What the tool prints if it ends well. Others can use the testbed while it runs.
    fn tool(&self, node: usize, args: &[&str]) -> Option<String> {
        let command = shared(self.bed).command(node, "timeout");
        let output =
            command.ok()?.args(["-k", "1", "5", "ctdb"]).args(args).stdin(Stdio::null()).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// One look at the newest answers; it notes which of them a fact has used.
struct Look<'p> {
    poller: &'p StatePoller<'p>,
    settled: Instant,
    missing: Cell<bool>,
    /// From the oldest question to the newest answer.
    span: Cell<Option<(Instant, Instant)>>,
}

impl Look<'_> {
    fn text(&self, question: Question, host: HostId) -> Option<String> {
        let mut questions = self.poller.questions();
        // A fact asks one node after the other, and each of these would cost it a second.
        let nodes = if question == STATUS { 0..self.poller.scenario.nodes() } else { 0..0 };
        for node in nodes.chain([host.index()]) {
            questions.entry((question, node)).or_insert((self.settled, None)).0 = Instant::now();
        }
        let answer = questions[&(question, host.index())].1.clone().filter(|one| one.asked >= self.settled);
        self.missing.set(self.missing.get() || answer.is_none());
        let Answer { asked, known, text } = answer?;
        let (oldest, newest) = self.span.get().unwrap_or((asked, known));
        self.span.set(Some((oldest.min(asked), newest.max(known))));
        text
    }

    /// The value of a line of `ctdb status`.
    fn status(&self, host: HostId, name: &str) -> Option<String> {
        Some(self.text(STATUS, host)?.lines().find_map(|line| line.strip_prefix(name))?.trim().into())
    }

    fn real(&self, address: IpAddr) -> Ipv4Addr {
        self.poller.addresses[self.poller.scenario.place(address).expect("other addresses were refused")]
    }
}

impl ClusterView for Look<'_> {
    fn members(&self) -> impl Iterator<Item = HostId> {
        (0..self.poller.scenario.written.setup.nodes).map(HostId)
    }

    fn runs(&self, host: HostId) -> bool {
        self.text(Question::Runs, host).is_some()
    }

    fn counts_connected(&self, at: HostId, of: HostId) -> bool {
        self.flags(at, of).is_some_and(|flags| !flags.contains(NodeFlags::DISCONNECTED))
    }

    fn flags(&self, at: HostId, of: HostId) -> Option<NodeFlags> {
        flags(&self.text(FLAGS, at)?, of)
    }

    fn runstate(&self, host: HostId) -> Option<RunState> {
        let text = self.text(RUNSTATE, host)?;
        RUNSTATES.into_iter().find_map(|(state, word)| (word == text.trim()).then_some(state))
    }

    fn mode(&self, host: HostId) -> Option<RecoveryMode> {
        let normal = self.status(host, "Recovery mode:")?.starts_with("NORMAL");
        Some(if normal { RecoveryMode::Normal } else { RecoveryMode::Active })
    }

    fn generation(&self, host: HostId) -> Option<Generation> {
        Some(self.status(host, "Generation:")?.parse().map_or(Generation::INVALID, Generation))
    }

    fn follows(&self, at: HostId, leader: HostId) -> bool {
        self.status(at, "Leader:") == Some(leader.0.to_string())
    }

    fn names_holder(&self, at: HostId, address: IpAddr, holder: Option<HostId>) -> bool {
        let row = format!("|{}|{}|", self.real(address), holder.map_or(-1, |holder| i64::from(holder.0)));
        self.text(HOLDERS, at).is_some_and(|text| text.lines().any(|line| line.starts_with(&row)))
    }

    fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.poller.scenario.addresses()
    }

    fn holders(&self, address: IpAddr) -> Vec<HostId> {
        let real = self.real(address).to_string();
        let holds = |text: String| text.lines().any(|line| line == real);
        self.members().filter(|host| self.text(Question::Held, *host).is_some_and(holds)).collect()
    }

    fn held(&self, host: HostId) -> usize {
        self.text(Question::Held, host).map_or(0, |text| text.lines().count())
    }

    fn answers(&self, address: IpAddr) -> bool {
        self.poller.client.answers(self.real(address)).is_some()
    }
}

/// A node's flags in the table of `ctdb -X status`: `|0|10.77.0.1|0|…|Y|` below a line of names.
fn flags(table: &str, of: HostId) -> Option<NodeFlags> {
    let row = table.lines().find(|line| line.starts_with(&format!("|{}|", of.0)))?;
    let set = table.lines().next()?.split('|').zip(row.split('|')).filter(|(_, cell)| *cell == "1");
    // A node whose flags are not known yet is `Unknown` to the tool, and connected.
    let flags = set.map(|(name, _)| match name {
        "Disconnected" => NodeFlags::DISCONNECTED,
        "Unhealthy" => NodeFlags::UNHEALTHY,
        "Banned" => NodeFlags::BANNED,
        "Disabled" => NodeFlags::PERMANENTLY_DISABLED,
        "Stopped" => NodeFlags::STOPPED,
        _ => NodeFlags::empty(),
    });
    Some(flags.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_read_by_their_names() {
        let text = "|Node|IP|Disconnected|Unknown|Banned|Disabled|Unhealthy|Stopped|Inactive|PartiallyOnline|ThisNode|\n\
                    |0|10.77.0.1|0|0|0|0|0|0|0|0|Y|\n|1|10.77.0.2|1|0|0|1|1|1|1|0|N|\n";
        let second = NodeFlags::DISCONNECTED | NodeFlags::DISABLED | NodeFlags::STOPPED;
        assert_eq!(
            [0, 1, 2].map(|of| flags(text, HostId(of))),
            [Some(NodeFlags::empty()), Some(second), None]
        );
    }
}
