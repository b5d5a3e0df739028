//! A takeover run, as the leader runs it: collect, prepare, release, take, tell all.
//!
//! Releases come first: no address is taken while a node may still hold it.

mod after_a_split;

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedSet;
use standin_base::time::{Duration, Instant};

use super::super::super::ban_credits::Blame;
use super::super::super::context::Wake;
use super::super::super::control_answers::Answer;
use super::super::super::ipalloc::{self, Algorithm, NodeView, Problem};
use super::super::super::jobs::Purpose;
use super::super::super::notice::{Credit, Notice, TakeoverStep};
use super::super::super::pending_requests::{Gather, Task, Ticket};
use super::super::super::plant::Plant;
use super::super::super::self_messages::Heard;
use super::super::super::types::{ControlFlags, Pnn, RecoveryMode, SrvId};
use super::super::super::version_rules::START_IPREALLOCATE_SINCE;
use super::super::super::wire::{
    self, Disable, MessageData, PublicIp, PublicIpList, ReplyData, RequestData, SrvIdMessage, WireAddr,
};
use super::super::requests::Asking;
use super::rounds::Stage;
use super::{Access, RecoveryDaemon};

/// How long the other nodes are kept from runs of their own; ended early when this one is over.
const OTHERS_OFF_SECONDS: u32 = 60;

/// A takeover run under way.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Takeover {
    pub(super) gather: Gather,
    step: TakeoverStep,
    then: Then,
    /// By PNN: the addresses each node knows, and those it could host now.
    known: Vec<PublicIpList>,
    available: Vec<Vec<IpAddr>>,
    /// What is to be: each address and its holder.
    plan: Vec<(IpAddr, Option<Pnn>)>,
    /// How many nodes have yet to release each address of the plan; `None` once it is being taken.
    unreleased: Vec<Option<u32>>,
    /// Changes of holder in the plan.
    moved: u32,
    /// When releases, takes and the end have to be over.
    until: Instant,
    blame: Blame,
    /// What failed first.
    failed_at: Option<TakeoverStep>,
    /// Nodes that addresses were to move to when it began.
    forced: SortedSet<Pnn>,
}

/// What a takeover run is for.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Then {
    /// The run ends a recovery.
    EndRecovery,
    /// These nodes and tools have asked for the run.
    Answer(Vec<SrvIdMessage>),
}

/// A takeover run is over.
pub(super) struct Over {
    pub(super) then: Then,
    /// All addresses are where they are to be.
    pub(super) well: bool,
}

impl RecoveryDaemon {
    /// Begins a takeover run; it is over at once while runs are off.
    pub(super) fn begin_takeover(&mut self, via: &mut Access<'_>, then: Then) -> Option<Over> {
        via.daemon.changed = false;
        // Moves that are not due yet outlast a run that fails before it has a plan.
        self.rounds.balance_at.take_if(|at| *at <= via.now);
        if via.daemon.timers.at(Wake::TakeoverRunsOn).is_some() {
            via.out.notice(Notice::TakeoverFailed { step: TakeoverStep::Begin, pnn: None });
            self.rounds.run_failed = true;
            return Some(Over { then, well: false });
        }
        via.out.notice(Notice::TakeoverStarted);
        let pause = via.daemon.config.tunables.recover_interval().max(Duration::from_secs(1)).times(2);
        self.rounds.in_vain = via.now.since(self.rounds.worked) >= pause && !via.daemon.rules.are_leases();
        self.rounds.fit = via.daemon.state.active().filter(|pnn| !via.daemon.state.is_unfit(*pnn)).collect();
        self.rounds.worked = via.now;
        self.others_off(via, OTHERS_OFF_SECONDS);
        let count = via.daemon.state.nodes.len();
        let run = Takeover {
            gather: Gather::default(),
            step: TakeoverStep::Known,
            then,
            known: vec![PublicIpList::default(); count],
            available: vec![Vec::new(); count],
            plan: Vec::new(),
            unreleased: Vec::new(),
            moved: 0,
            until: via.now + self.takeover_patience(via).times(3),
            blame: Blame::default(),
            failed_at: None,
            forced: self.rounds.forced.clone(),
        };
        if via.daemon.config.failover_disabled || via.daemon.rules.are_leases() {
            self.tell_reallocated(via, run);
            return None;
        }
        let nodes: Vec<_> = via.daemon.state.connected().collect();
        let how = via.asking_for(self.takeover_patience(via));
        self.wait_in(run, TakeoverStep::Known, via.ask_each(&nodes, &RequestData::GetPublicIps, how));
        None
    }

    /// A step has begun: the run goes on once its answers are in.
    fn wait_in(&mut self, run: Takeover, step: TakeoverStep, gather: Gather) {
        self.rounds.stage = Stage::Takeover(Box::new(Takeover { gather, step, ..run }));
    }

    fn takeover_patience(&self, via: &Access<'_>) -> Duration {
        via.daemon.config.tunables.takeover_timeout().max(Duration::from_secs(1))
    }

    /// The other nodes run no takeover for so long, or may again.
    fn others_off(&mut self, via: &mut Access<'_>, seconds: u32) {
        let answer_to = SrvIdMessage { pnn: Pnn::UNKNOWN, srvid: SrvId(0) };
        let disable = MessageData::DisableTakeoverRuns(Disable { answer_to, seconds });
        for pnn in via.daemon.state.others() {
            via.daemon.tell(via.out, pnn, &disable);
        }
    }

    /// An answer within a run; the gathering has counted it.
    pub(super) fn takeover_heard(
        &mut self,
        via: &mut Access<'_>,
        from: Pnn,
        ticket: Ticket,
        heard: Heard,
        failed: bool,
    ) {
        let Stage::Takeover(run) = &mut self.rounds.stage else { return };
        if failed {
            let apart = matches!(run.step, TakeoverStep::Release | TakeoverStep::Take);
            let address = run.plan.get(ticket.part as usize).map(|(address, _)| *address);
            if heard.status != Answer::OVERRIDDEN.status {
                run.blame.failed(from, address.filter(|_| apart));
            }
            let taking =
                run.step == TakeoverStep::Release && run.unreleased.get(ticket.part as usize) == Some(&None);
            run.failed_at.get_or_insert(if taking { TakeoverStep::Take } else { run.step });
        } else if run.step == TakeoverStep::Release {
            return self.released_by_one(via, ticket);
        }
        let ReplyData::PublicIps(list) = heard.data else { return };
        let place = from.0 as usize;
        let (Some(known), Some(available)) = (run.known.get_mut(place), run.available.get_mut(place)) else {
            return;
        };
        if run.step == TakeoverStep::Known {
            *known = list;
        } else if run.step == TakeoverStep::Available {
            *available = list.ips.iter().map(|ip| ip.address.0.ip()).collect();
            // What the node is releasing for another leader it holds no more.
            if via.daemon.config.fixes.offer_when_ready {
                let unheld = list.ips.iter().filter(|ip| ip.pnn == Pnn::UNKNOWN);
                let unheld: SortedSet<IpAddr> = unheld.map(|ip| ip.address.0.ip()).collect();
                let held = known.ips.iter_mut().filter(|ip| ip.pnn == from);
                held.filter(|ip| unheld.contains(&ip.address.0.ip())).for_each(|ip| ip.pnn = Pnn::UNKNOWN);
            }
        }
    }

    /// A node has released an address. Once all have, its new holder need not wait for other addresses,
    /// if that fix is on.
    fn released_by_one(&mut self, via: &mut Access<'_>, ticket: Ticket) {
        let Stage::Takeover(run) = &mut self.rounds.stage else { return };
        let part = ticket.part as usize;
        let Some(left) = run.unreleased.get_mut(part).filter(|_| via.daemon.config.fixes.prompt_rounds)
        else {
            return;
        };
        *left = left.and_then(|left| left.checked_sub(1));
        if let (Some(0), Some(&(address, Some(holder)))) = (*left, run.plan.get(part)) {
            *left = None;
            run.gather.widen();
            let how = Asking { ticket, flags: ControlFlags::empty(), patience: run.until.since(via.now) };
            self.have_taken(via, address, holder, how);
        }
    }

    /// TAKEOVER_IP to the holder that is to be.
    fn have_taken(&mut self, via: &mut Access<'_>, address: IpAddr, holder: Pnn, how: Asking) {
        let ip = PublicIp { pnn: holder, address: WireAddr::public(address) };
        via.daemon.ask_one(via.now, via.out, holder, &RequestData::TakeoverIp(ip), how);
        self.have_announced(via, address, Some(holder));
    }

    /// Every answer of a step is in: the next one, if it was not the last.
    pub(super) fn takeover_step(&mut self, via: &mut Access<'_>, mut run: Takeover) -> Option<Over> {
        if run.gather.has_failed() {
            return Some(self.takeover_failed(via, run));
        }
        run.blame.step();
        match run.step {
            TakeoverStep::Begin => {}
            TakeoverStep::Known => {
                let knows_any =
                    |pnn: &Pnn| run.known.get(pnn.0 as usize).is_some_and(|known| !known.ips.is_empty());
                let asked: Vec<_> = via.daemon.state.active().filter(knows_any).collect();
                let mut how = via.asking_for(self.takeover_patience(via));
                how.flags = ControlFlags::AVAILABLE_ONLY;
                let mut gather = via.ask_each(&asked, &RequestData::GetPublicIps, how);
                if via.daemon.read_home_nodes(via.out, Purpose::HomeNodes(how.ticket)) {
                    gather.widen();
                }
                self.wait_in(run, TakeoverStep::Available, gather);
            }
            // Another leader has begun a recovery, in which nodes offer nothing: all addresses would be released.
            TakeoverStep::Available
                if via.daemon.config.fixes.offer_when_ready
                    && via.daemon.state.recovery_mode == RecoveryMode::Active =>
            {
                return Some(self.takeover_put_off(via, run));
            }
            TakeoverStep::Available => {
                run.until = via.now + self.takeover_patience(via).times(3);
                let holds = |(known, pnn): (&PublicIpList, Pnn)| known.ips.iter().any(|ip| ip.pnn == pnn);
                let held = run.known.iter().zip(via.daemon.state.all()).any(holds);
                // Nodes that are back offer nothing before their recovery: they keep what they have until then.
                let waits = via.daemon.config.fixes.offer_when_ready && via.daemon.has_just_rejoined(via.now);
                if (!held || waits) && run.available.iter().all(Vec::is_empty) {
                    if held {
                        return Some(self.takeover_put_off(via, run));
                    }
                    self.tell_reallocated(via, run);
                } else {
                    self.plan(via, &mut run);
                    self.prepare(via, run);
                }
            }
            TakeoverStep::Prepare => self.release(via, run),
            TakeoverStep::Release => self.take(via, run),
            TakeoverStep::Take => self.tell_reallocated(via, run),
            TakeoverStep::Reallocated => {
                let unassigned = run.plan.iter().filter(|(_, holder)| holder.is_none()).count() as u32;
                via.out.notice(Notice::TakeoverFinished { moved: run.moved, unassigned });
                self.rounds.in_vain &= run.moved == 0 && !run.plan.is_empty();
                if self.rounds.forced == run.forced && self.rounds.balance_at.is_none() {
                    self.rounds.forced.clear();
                }
                self.rounds.run_failed = false;
                self.others_off(via, 0);
                return Some(Over { then: run.then, well: true });
            }
        }
        None
    }

    /// Plans which node holds which address.
    fn plan(&mut self, via: &mut Access<'_>, run: &mut Takeover) {
        let tunables = &via.daemon.config.tunables;
        let view = |(known, available): (&PublicIpList, &Vec<IpAddr>)| NodeView {
            known: known.ips.iter().map(|ip| (ip.address.0.ip(), ip.pnn.known())).collect(),
            available: available.clone(),
        };
        let problem = Problem {
            algorithm: Algorithm::from_tunable(tunables.ip_alloc_algorithm()),
            no_ip_takeover: tunables.no_ip_takeover(),
            no_ip_failback: tunables.no_ip_failback(),
            forced: run.forced.iter().copied().collect(),
            nodes: run.known.iter().zip(&run.available).map(view).collect(),
        };
        run.plan = ipalloc::allocate_with_homes(&problem, &via.daemon.homes().0).assignments;
        self.mind_a_split(via, run);
        for &(address, to) in &run.plan {
            let claims = |(known, pnn): (&PublicIpList, Pnn)| {
                known.ips.iter().any(|ip| ip.address.0.ip() == address && ip.pnn == pnn).then_some(pnn)
            };
            let from = run.known.iter().zip(via.daemon.state.all()).filter_map(claims).last();
            if from != to {
                run.moved += 1;
                via.out.notice(Notice::AddressPlanned { address, from, to });
            }
        }
    }

    /// START_IPREALLOCATE to every connected node that knows it: lock managers begin their grace period
    /// before the first address moves. Older versions refuse it, which would end the run.
    fn prepare(&mut self, via: &mut Access<'_>, run: Takeover) {
        let ours = via.daemon.config.version;
        let prepares =
            |pnn: &Pnn| via.daemon.keepalive.version(*pnn).unwrap_or(ours) >= START_IPREALLOCATE_SINCE;
        let nodes: Vec<_> = via.daemon.state.connected().filter(prepares).collect();
        if nodes.is_empty() {
            return self.release(via, run);
        }
        let how = via.asking_for(run.until.since(via.now));
        self.wait_in(run, TakeoverStep::Prepare, via.ask_each(&nodes, &RequestData::StartIpReallocate, how));
    }

    /// RELEASE_IP of every address to every connected node that knows it and shall not hold it.
    fn release(&mut self, via: &mut Access<'_>, mut run: Takeover) {
        let mut how = via.asking_for(run.until.since(via.now));
        let nodes: Vec<_> = via.daemon.state.connected().collect();
        run.unreleased.clear();
        for (part, &(address, holder)) in (0..).zip(&run.plan) {
            // Before the others release it, too: an election may end the run early.
            self.have_announced(via, address, holder);
            how.ticket.part = part;
            let ip = PublicIp { pnn: holder.unwrap_or(Pnn::UNKNOWN), address: WireAddr::public(address) };
            let mut asked = 0;
            for &pnn in nodes.iter().filter(|&&pnn| Some(pnn) != holder) {
                if run.known.get(pnn.0 as usize).is_some_and(|known| knows(known, address)) {
                    via.daemon.ask_one(via.now, via.out, pnn, &RequestData::ReleaseIp(ip), how);
                    asked += 1;
                }
            }
            run.unreleased.push(Some(asked));
        }
        if via.daemon.config.plants.has(Plant::TakeBeforeReleased) {
            return self.take(via, run);
        }
        let gather = Gather::new(how.ticket.serial, run.unreleased.iter().flatten().sum());
        self.wait_in(run, TakeoverStep::Release, gather);
    }

    /// TAKEOVER_IP of every other address to its holder, also where nothing changes.
    fn take(&mut self, via: &mut Access<'_>, run: Takeover) {
        let mut how = via.asking_for(run.until.since(via.now));
        let mut gather = Gather::new(how.ticket.serial, 0);
        for (part, &(address, holder)) in run.plan.iter().enumerate() {
            let Some(holder) = holder.filter(|_| run.unreleased[part].is_some()) else { continue };
            how.ticket.part = part as u32;
            self.have_taken(via, address, holder, how);
            gather.widen();
        }
        self.wait_in(run, TakeoverStep::Take, gather);
    }

    fn tell_reallocated(&mut self, via: &mut Access<'_>, run: Takeover) {
        let nodes: Vec<_> = via.daemon.state.connected().collect();
        let how = via.asking_for(run.until.since(via.now));
        self.wait_in(run, TakeoverStep::Reallocated, via.ask_each(&nodes, &RequestData::IpReallocated, how));
    }

    fn takeover_failed(&mut self, via: &mut Access<'_>, run: Takeover) -> Over {
        let pnn = run.blame.worst();
        via.out.notice(Notice::TakeoverFailed {
            step: run.failed_at.unwrap_or(run.step),
            pnn: pnn.or(run.gather.failed.first().copied()),
        });
        if let Some(pnn) = pnn.filter(|_| via.daemon.config.tunables.enable_bans()) {
            let pnn =
                if via.daemon.config.plants.has(Plant::WrongCulprit) { via.daemon.state.own() } else { pnn };
            let count = via.daemon.state.nodes.len() as u32;
            self.credit(via, pnn, count, Credit::Takeover);
        }
        self.rounds.run_failed = true;
        self.others_off(via, 0);
        Over { then: run.then, well: false }
    }

    /// The run ends because we lead no more.
    pub(super) fn takeover_aborted(&mut self, via: &mut Access<'_>, run: Takeover) {
        via.out.notice(Notice::TakeoverFailed { step: run.step, pnn: None });
        self.rounds.run_failed = true;
        self.others_off(via, 0);
        if via.daemon.config.fixes.run_after_change && run.moved > 0 {
            // What was released has no holder yet, and the next leader does not know that.
            via.daemon.ask_for_takeover(via.out);
        }
        if let Then::Answer(asked) = run.then {
            self.answer_all(via, asked, false);
        }
        self.end_round(via);
    }

    /// The run is repeated after the recovery. A tool that waits for it has done nothing wrong, and is not failed.
    fn takeover_put_off(&mut self, via: &mut Access<'_>, run: Takeover) -> Over {
        Over { well: true, ..self.takeover_failed(via, run) }
    }

    /// Tells the nodes and tools that have asked for a run how it went.
    pub(super) fn answer_all(&mut self, via: &mut Access<'_>, asked: Vec<SrvIdMessage>, well: bool) {
        let answer = wire::Answer(if well { via.daemon.state.own().0 as i32 } else { -1 });
        for asked in asked {
            via.daemon.answer_to(via.out, asked, answer);
        }
    }
}

fn knows(list: &PublicIpList, address: IpAddr) -> bool {
    list.ips.iter().any(|ip| ip.address.0.ip() == address)
}
