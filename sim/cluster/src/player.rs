//! A run without checkers or a trace. It can be cloned, so that many short runs share one start-up.

use std::cell::RefCell;
use std::rc::Rc;

use standin_base::machine::{Level, Noticed as _};
use standin_cluster::Cluster;
use standin_sim_engine::kit::WrongSetting;
use standin_sim_engine::plan::{Setup, Step, StepAction};
use standin_sim_engine::world::fault::Fault;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use crate::oracle::{Finding, Record, is_at_rest, judge};
use crate::settings::Layout;
use crate::{Action, act, host, reach};

/// A simulated cluster that behaves exactly as in a scenario with the same steps.
#[derive(Clone, Debug)]
pub struct Player {
    layout: Rc<Layout>,
    world: World<Cluster>,
    record: Option<Record>,
}

impl Player {
    /// Starts all daemons.
    ///
    /// # Errors
    ///
    /// A setting is invalid.
    pub fn start(setup: &Setup) -> Result<Self, WrongSetting> {
        let layout = Rc::new(Layout::new(setup)?);
        let mut world = crate::build(&layout, setup, layout.clone());
        world.keep_client_history();
        for host in world.members() {
            world.start(host);
        }
        Ok(Self { layout, world, record: None })
    }

    /// The cluster at the time `at`, after these steps. Each thread keeps the last one, and returns copies of it.
    ///
    /// # Errors
    ///
    /// A setting is invalid.
    pub fn after(setup: &Setup, steps: &[Step<Action>], at: Moment) -> Result<Self, WrongSetting> {
        type Key = (Setup, Vec<Step<Action>>, Moment);
        thread_local! {
            static LAST: RefCell<Option<(Key, Player)>> = const { RefCell::new(None) };
        }
        let key = (setup.clone(), steps.to_vec(), at);
        let player = match LAST.take() {
            Some((known, player)) if known == key => player,
            _ => {
                let mut player = Self::start(setup)?;
                player.play(steps);
                player.run_until(at);
                player
            }
        };
        LAST.set(Some((key, player.clone())));
        Ok(player)
    }

    /// Lets the oracle follow a cluster that has just started.
    pub(crate) fn with_oracle(self) -> Self {
        Self { record: Some(Record::new(&self.layout)), ..self }
    }

    /// What the oracle has found so far.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let record = self.record.as_ref().expect("the oracle has followed the run");
        judge(record, &self.world.client_history(), self.world.now())
    }

    /// Whether each address is served steadily, or has no host that could serve it.
    pub(crate) fn is_at_rest(&self) -> bool {
        let record = self.record.as_ref().expect("the oracle has followed the run");
        is_at_rest(record, &self.world.client_history(), self.world.now())
    }

    /// When the oracle will judge the status, if that is still to come.
    pub(crate) fn status_due(&self) -> Option<Moment> {
        self.record.as_ref()?.status_due()
    }

    /// Applies each step at its time.
    ///
    /// # Panics
    ///
    /// If a step says `leader` instead of naming a host.
    pub fn play(&mut self, steps: &[Step<Action>]) {
        for step in steps {
            self.run_until(step.at);
            self.apply(&step.deed);
        }
    }

    /// Lets time pass.
    pub fn run_until(&mut self, until: Moment) {
        self.run_until_events(u64::MAX, until);
    }

    /// The same, but only until there have been so many moments with log events.
    pub(crate) fn run_until_events(&mut self, mut events: u64, until: Moment) {
        while events > 0 {
            let due = self.record.as_ref().map_or(Moment::NEVER, Record::due);
            if self.world.advance(until.min(due)) {
                events -= u64::from(self.world.news.iter().any(|news| matches!(news, News::Notice(..))));
                self.read_news();
            } else if due <= until
                && let Some(record) = &mut self.record
            {
                record.tick(&self.world);
            } else {
                return;
            }
        }
    }

    fn read_news(&mut self) {
        if let Some(record) = &mut self.record {
            record.read_news(&self.world, &self.world.news);
        }
        for news in std::mem::take(&mut self.world.news) {
            let is_failure = match &news {
                News::Notice(_, notice) => notice.level() == Level::Error,
                News::Spins(..) => true,
                // It would pass for an injected crash. But no daemon can start without its node's address.
                News::Exited(host, 1..) => self.world.host(*host).kernel.holds(self.layout.address(*host)),
                News::Exited(..) | News::Started(_) | News::Changed | News::Meddled(..) => false,
            };
            assert!(!is_failure, "{news:?}");
        }
    }

    fn apply(&mut self, action: &StepAction<Action>) {
        match action {
            StepAction::Fault(Fault::Heal) => act::heal(&self.layout, &mut self.world),
            StepAction::Fault(fault) => self.world.inject(fault),
            StepAction::Protocol(action) => act::act(&self.layout, &mut self.world, action),
            StepAction::Joined(all) => all.iter().for_each(|one| self.apply(one)),
            StepAction::Look => {}
            StepAction::OnLeader(_) => panic!("`{action}` must name its host"),
        }
        if let Some(record) = &mut self.record {
            record.update(&self.world);
        }
    }

    /// Sends a request that no verb can express to a host's daemon.
    #[cfg(test)]
    pub(crate) fn ask(&mut self, host: HostId, request: standin_cluster::Request) {
        act::ask(&mut self.world, host, request);
    }

    pub(crate) fn layout(&self) -> &Layout {
        &self.layout
    }

    /// The hosts, and the client with its history.
    #[must_use]
    pub const fn world(&self) -> &World<Cluster> {
        &self.world
    }

    /// The hosts that could not answer IPv4 clients behind the gateway. There are none without a gateway.
    #[must_use]
    pub fn hosts_without_default_route(&self) -> Vec<HostId> {
        if self.layout.lacks_gateway {
            return Vec::new();
        }
        let hosts = self.world.members();
        hosts.filter(|host| !reach::can_have_default_route(&self.layout, &self.world, *host)).collect()
    }

    /// How many connections clients have opened.
    #[must_use]
    pub fn opened_connections(&self) -> usize {
        host::clients(&self.world).opened as usize
    }

    /// How many of those work.
    #[must_use]
    pub fn working_connections(&self) -> usize {
        host::clients(&self.world).connected(&self.world)
    }

    /// How many do not work, although their clients were not reset.
    #[must_use]
    pub fn hung_connections(&self) -> usize {
        host::clients(&self.world).waiting(&self.world).count()
    }

    /// How often any host has started a unit or an `address-up` hook.
    #[must_use]
    pub fn service_starts(&self) -> u32 {
        self.world.members().map(|host| host::systemd::service_starts(&self.world, host)).sum()
    }
}
