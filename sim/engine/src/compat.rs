//! The names of the first release, each beside its present name. A module here stands for the place that had
//! these names; that place exports them again.

use std::net::IpAddr;

use standin_base::machine::{Endpoint, Machine};

use crate::trace::Trace;
use crate::world::World;
use crate::world::fault::Fault;
use crate::world::ids::{HostId, ScriptedConnectionId as Id};
use crate::world::scripted_connection::ScriptedConnection;
use crate::world::time::Moment;

/// A module of deprecated types: `name for place: Former = Present, …`.
macro_rules! types {
    ($name:ident for $($place:ident)::+: $($former:ident $(<$T:ident>)? = $present:ident),+) => {
        pub(crate) mod $name {
            use crate::$($place)::+ as place;
            $(
                /// A former name.
                #[deprecated = concat!("now `", stringify!($present), "`")]
                pub type $former $(<$T>)? = place::$present $(<$T>)?;
            )+
        }
    };
}

types!(campaign for campaign: Spread = Percentiles, InOrder<T> = ReorderBuffer);
types!(check for check: Manners = BoundedWork);
types!(fault for world::fault: Who = Target, Ways = CutScope, Which = AddressRef);
types!(kernel for world::kernel: Held = InterfaceAddress);
#[cfg(feature = "cli")]
types!(output_file for cli::output_file: Aside = AtomicFile);
types!(plan for plan: Deed<A> = StepAction, Wishes = Overrides, Drawn<A> = Generator);
types!(scripts for world::scripts: Trouble = ScriptFault, Act = ScriptAction);
types!(connection_types for world::scripted_connection: Puppet = ScriptedConnection, Standing = ConnectionState);

pub(crate) mod scripted_connection {
    pub use super::{connection_types::*, ids::*};
}

pub(crate) mod ids {
    #[doc(hidden)]
    pub use crate::world::ids::ScriptedConnectionId as PuppetId;
}

#[cfg(feature = "cli")]
pub(crate) mod cli {
    #[doc(hidden)]
    pub use crate::cli::{
        campaign as many, option_values as values, output_file as file, report as show, wall_clock as wall,
    };
}

pub(crate) mod run {
    #[doc(hidden)]
    pub use crate::panics::{guarded, note_panic};
}

pub(crate) mod scenario {
    #[doc(hidden)]
    pub use crate::scenario::{json as told, line_diff as difference, parse_fault as faults};
}

pub(crate) mod world {
    #[doc(hidden)]
    pub use crate::world::{
        availability as client, availability as onlooker, neighbour_table as lan,
        scripted_connection as puppet,
    };

    #[doc(hidden)]
    pub mod moment {
        pub use crate::world::{ids::*, time::*};
    }
}

/// Checks that were renamed: protocol, former name, present name. Programs that read a campaign's JSON find both.
pub(crate) const CHECKS: &[(&str, &str, &str)] = &[
    ("ctdb", "repaired", "address-repair"),
    ("ctdb", "served", "addresses-served"),
    ("ctdb", "announced", "announcements"),
    ("ctdb", "links", "connections"),
    ("ctdb", "twice", "duplicate-addresses"),
    ("ctdb", "detection", "failure-detection"),
    ("ctdb", "numbers", "node-numbers"),
    ("ctdb", "asks", "operator-questions"),
    ("ctdb", "order", "takeover-order"),
    ("ctdb", "moves", "takeover-plans"),
    ("ctdb", "unfit", "unfit-nodes"),
    ("ctdb", "maps", "vnn-maps"),
    ("gossip", "kept", "acknowledged-writes"),
    ("gossip", "epochs", "config-epochs"),
    ("gossip", "whole", "convergence"),
    ("gossip", "failure", "failure-detection"),
    ("gossip", "strangers", "membership"),
    ("gossip", "minority", "minority-stops"),
    ("gossip", "copies", "replica-data"),
    ("gossip", "service", "slot-availability"),
    ("gossip", "claims", "slot-ownership"),
    ("gossip", "told", "slot-updates"),
];

#[doc(hidden)]
impl Trace {
    #[deprecated(note = "now `world_event`")]
    pub fn befell(&mut self, at: Moment, verb: &str, text: &str, columns: impl FnOnce() -> String) {
        self.world_event(at, verb, text, columns);
    }
}

#[doc(hidden)]
impl<M: Machine> World<M> {
    #[deprecated(note = "now `inject`")]
    pub fn befall(&mut self, fault: &Fault) {
        self.inject(fault);
    }

    #[deprecated(note = "now `scripted_dial`")]
    pub fn puppet_dial(&mut self, host: HostId, from: Option<IpAddr>, to: &Endpoint, says: Vec<u8>) -> Id {
        self.scripted_dial(host, from, to, says)
    }

    #[deprecated(note = "now `scripted_send_once`")]
    pub fn puppet_tell(&mut self, host: HostId, to: &Endpoint, says: Vec<u8>) -> Id {
        self.scripted_send_once(host, to, says)
    }

    #[deprecated(note = "now `scripted_send`")]
    pub fn puppet_say(&mut self, id: Id, bytes: &[u8]) {
        self.scripted_send(id, bytes);
    }

    #[deprecated(note = "now `scripted_close`")]
    pub fn puppet_close(&mut self, id: Id) {
        self.scripted_close(id);
    }

    #[deprecated(note = "now `scripted_connection`")]
    #[must_use]
    pub fn puppet(&self, id: Id) -> &ScriptedConnection {
        self.scripted_connection(id)
    }

    #[deprecated(note = "now `scripted_connection_count`")]
    #[must_use]
    pub fn puppet_count(&self) -> u32 {
        self.scripted_connection_count()
    }

    #[deprecated(note = "now `scripted_connections_open`")]
    #[must_use]
    pub fn puppets_connected(&self) -> usize {
        self.scripted_connections_open()
    }
}
