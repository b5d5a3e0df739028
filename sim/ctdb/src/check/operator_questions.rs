//! Questions: every operator gets an answer, in time, and at once if the asked node dies.

use std::rc::Rc;

use standin_base::sorted::SortedMap;
use standin_base::time::Duration;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::Pnn;
use standin_ctdb::wire::{Body, Pdu, RequestData};
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::scripted_connection::{ConnectionState, ScriptedConnectionId};
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::super::tool::packets;
use super::SLACK;
use super::view::stretched;

/// How long a leader may delay its stop or ban.
const HANDOVER_MAX: Duration = Duration::from_secs(5);

/// The checker.
#[derive(Debug)]
pub(super) struct Asks {
    cluster: Rc<Cluster>,
    seen: u32,
    open: SortedMap<ScriptedConnectionId, Ask>,
    looked: u64,
    waited: Vec<u64>,
}

/// A question without an answer yet.
#[derive(Clone, Copy, Debug)]
struct Ask {
    host: HostId,
    to: Pnn,
    /// By when it must be answered; pushed on while its daemon stands still.
    until: Moment,
    /// Whether its daemon stood still when it was last looked at: until now, then.
    still: bool,
}

impl Asks {
    pub(super) const fn new(cluster: Rc<Cluster>) -> Self {
        Self { cluster, seen: 0, open: SortedMap::new(), looked: 0, waited: Vec::new() }
    }

    fn patience(&self) -> Duration {
        // A clock that runs slow stretches it.
        stretched(self.cluster.tunables().control_timeout()) + SLACK
    }

    /// How long event scripts may keep an answer back that is not given before addresses are gone,
    /// or here.
    fn scripts(&self, asked: &Body<'_>) -> Duration {
        let Body::ControlRequest(request) = asked else { return Duration::ZERO };
        let limit = self.cluster.tunables().event_script_timeout();
        match request.decode_data() {
            Ok(RequestData::StopNode | RequestData::SetBanState(_) | RequestData::Shutdown) => {
                limit.times(self.cluster.public().len() as u64 + 2) + stretched(HANDOVER_MAX)
            }
            _ => Duration::ZERO,
        }
    }

    fn watch(&mut self, world: &World<Ctdb>) {
        while self.seen < world.scripted_connection_count() {
            let id = ScriptedConnectionId(self.seen);
            self.seen += 1;
            let connection = world.scripted_connection(id);
            let operator = world.members().any(|member| member == connection.host);
            // Messages have no answer; of several packets the first is waited for.
            let asked = packets(&connection.says).next().filter(|first| is_question(&first.body));
            if let (true, Some(asked)) = (operator, asked) {
                let until = world.now() + self.patience() + self.scripts(&asked.body);
                let (host, to) = (connection.host, asked.header.destination);
                self.open.insert(id, Ask { host, to, until, still: false });
            }
        }
    }
}

const fn is_question(body: &Body<'_>) -> bool {
    matches!(body, Body::ControlRequest(_))
}

/// Whether bytes are replies, each under the number of one of the questions.
fn answers(asked: &[u8], heard: &[u8]) -> bool {
    let questions = |number| packets(asked).any(|one| is_question(&one.body) && one.header.reqid == number);
    let is_answer = |one: Pdu<'_>| matches!(one.body, Body::ControlReply(_)) && questions(one.header.reqid);
    packets(heard).next().is_some() && packets(heard).all(is_answer)
}

impl Checker<Ctdb> for Asks {
    name_and_promise!("operator-questions", "Every command of an operator is answered in time.");

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        self.watch(world);
        if let News::Notice(host, Notice::NodeDead { pnn, .. }) = news {
            let soon = world.now() + SLACK;
            let concerned = self.open.values_mut().filter(|ask| ask.host == *host && ask.to == *pnn);
            concerned.for_each(|ask| ask.until = ask.until.min(soon));
        }
        self.look(world)
    }

    fn due(&self) -> Option<Moment> {
        self.open.values().map(|ask| ask.until).min()
    }

    fn look(&mut self, world: &World<Ctdb>) -> Result<(), Violation> {
        let now = world.now();
        let patience = self.patience();
        let open = self.open.keys().map(|id| world.scripted_connection(*id));
        for connection in open.filter(|connection| !connection.heard.is_empty()) {
            if !answers(&connection.says, &connection.heard) {
                let (host, born) = (connection.host, connection.born);
                let what = format!("what {host}'s operator asked at {born} got no answer to it");
                return Err(Violation::safety("answer-fits-its-question", what));
            }
        }
        let waited = &mut self.waited;
        self.open.retain(|id, _| {
            let connection = world.scripted_connection(*id);
            let answered = !connection.heard.is_empty();
            if answered {
                waited.push(now.since(connection.born).0);
            }
            !answered && !matches!(connection.standing, ConnectionState::Closed(_))
        });
        for (id, ask) in &mut self.open {
            self.looked += 1;
            let stood_still = std::mem::replace(&mut ask.still, !world.host(ask.host).brisk());
            if ask.still || stood_still {
                ask.until = ask.until.max(now + patience);
            }
            if ask.until <= now {
                let connection = world.scripted_connection(*id);
                let what = format!(
                    "{}'s operator asked {} at {} and still waits ({:?})",
                    ask.host, ask.to, connection.born, connection.standing
                );
                return Err(Violation::liveness("operator-is-answered", what));
            }
        }
        Ok(())
    }

    fn figures(&self) -> Vec<(&'static str, Vec<u64>)> {
        vec![("operator's question to answer", self.waited.clone())]
    }
}
