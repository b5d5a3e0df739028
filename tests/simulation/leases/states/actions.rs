//! What can happen to a cluster: time passes, or one of a few faults strikes just before something else happens.

use stateright::{Model, Property};

use super::cluster::{Cluster, Event, Setting};

/// How much may go wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Budget {
    /// Nodes and ways that fail.
    pub(crate) faults: u8,
    /// Messages that are lost or held back.
    pub(crate) astray: u8,
}

/// Spans in milliseconds.
#[derive(Clone, Debug)]
pub(crate) struct Search {
    pub(crate) setting: Setting,
    pub(crate) budget: Budget,
    /// For how long messages are held back.
    pub(crate) held: &'static [u32],
    /// For how long nodes and ways fail.
    pub(crate) failing: &'static [u32],
    /// By then all is served again.
    pub(crate) soon: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// Time passes until something happens.
    Pass,
    /// What was to arrive next does not. Of several at the same time, by their place.
    Lose(usize),
    /// That message arrives later.
    Hold(usize, u32),
    /// Nothing passes from one node to another for a while.
    Break {
        from: usize,
        to: usize,
        span: u32,
    },
    Pause(usize, u32),
    Restart(usize, u32),
    /// The same, and the guard sends a death notice.
    Die(usize, u32),
    /// Nothing passes between any nodes for a while.
    Blackout(u32),
    PowerOff(usize),
    /// The leader stops leading.
    Resign,
    /// An operator moves the first address.
    Move(usize),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct State {
    pub(crate) cluster: Cluster,
    pub(crate) left: Budget,
}

impl Search {
    /// What comes of an action, as it is: two such states may be the same for all that follows.
    pub(crate) fn act(&self, state: &State, action: Action) -> State {
        let State { mut cluster, mut left } = state.clone();
        let setting = &self.setting;
        match action {
            Action::Pass => {
                cluster.pass(setting);
                return State { cluster, left };
            }
            Action::Lose(_) | Action::Hold(..) => left.astray -= 1,
            Action::Break { .. }
            | Action::Pause(..)
            | Action::Restart(..)
            | Action::Die(..)
            | Action::Blackout(_)
            | Action::PowerOff(_)
            | Action::Resign
            | Action::Move(_) => {
                left.faults -= 1;
            }
        }
        cluster.out = 0;
        match action {
            Action::Pass => {}
            Action::Lose(place) => drop(cluster.coming.remove(place)),
            Action::Hold(place, span) => {
                let (after, to, event) = cluster.coming.remove(place);
                cluster.after(after + span, to, event);
            }
            Action::Break { from, to, span } => {
                cluster.nodes[to].deaf_to.insert(from);
                cluster.after(span, to, Event::Mended(from));
            }
            Action::Pause(node, span) => {
                cluster.nodes[node].paused = true;
                cluster.after(span, node, Event::GoesOn);
            }
            Action::Restart(node, span) => {
                cluster.kill(setting, node);
                cluster.after(span, node, Event::Starts);
            }
            Action::Die(node, span) => {
                cluster.kill_with_notice(setting, node);
                cluster.after(span, node, Event::Starts);
            }
            Action::Blackout(span) => {
                for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)] {
                    cluster.nodes[to].deaf_to.insert(from);
                    cluster.after(span, to, Event::Mended(from));
                }
            }
            Action::PowerOff(node) => cluster.power_off(setting, node),
            Action::Resign => cluster.resign(setting),
            Action::Move(to) => cluster.wish = Some(to),
        }
        State { cluster, left }
    }

    /// The faults after which a lapse may be undone, or a death is proved.
    fn fenced_faults(&self, cluster: &Cluster, actions: &mut Vec<Action>) {
        for &span in self.failing {
            actions.push(Action::Blackout(span));
            for (at, node) in cluster.nodes.iter().enumerate().filter(|(_, node)| node.part.is_some()) {
                actions.push(Action::Die(at, span));
                actions.extend((!node.paused).then_some(Action::Pause(at, span)));
            }
        }
    }

    fn faults(&self, cluster: &Cluster, actions: &mut Vec<Action>) {
        if self.setting.keeps.is_some() {
            return self.fenced_faults(cluster, actions);
        }
        if cluster.leader().is_some() {
            actions.push(Action::Resign);
        }
        for (to, node) in cluster.nodes.iter().enumerate() {
            if node.part.is_none() {
                continue;
            }
            actions.push(Action::PowerOff(to));
            actions.push(Action::Move(to));
            for &span in self.failing {
                actions.push(Action::Restart(to, span));
                if !node.paused {
                    actions.push(Action::Pause(to, span));
                }
                let heard = (0..3).filter(|from| *from != to && !node.deaf_to.contains(from));
                actions.extend(heard.map(|from| Action::Break { from, to, span }));
            }
        }
    }
}

impl Model for Search {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State { cluster: Cluster::served(&self.setting).normal(), left: self.budget }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let State { cluster, left } = state;
        actions.push(Action::Pass);
        if left.astray > 0 {
            let idle = cluster.idle(&self.setting);
            let next = cluster.coming.iter().enumerate().take_while(|(_, (after, ..))| *after == idle);
            let next = next.filter(|(_, (.., event))| matches!(event, Event::Arrives { .. }));
            for (place, _) in next {
                actions.push(Action::Lose(place));
                actions.extend(self.held.iter().map(|span| Action::Hold(place, *span)));
            }
        }
        if left.faults > 0 {
            self.faults(cluster, actions);
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let State { cluster, left } = self.act(state, action);
        Some(State { cluster: cluster.normal(), left })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no address is on two hosts", |_, state: &State| !state.cluster.twice),
            Property::always("all is served soon", |search: &Self, state: &State| {
                state.cluster.out <= search.soon
            }),
        ]
    }
}
