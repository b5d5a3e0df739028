//! What judges a run. A rule learns of injected faults, and of calm periods, from `observe`.

mod address_checks;
mod adoption;
mod announced;
mod backoff;
mod beacons;
mod claims;
mod clients;
mod clocks;
mod deaths;
mod downtime;
mod failed_drills;
mod forced;
mod founding;
mod green_light;
mod guesses;
mod history;
mod hooks;
mod lapses;
mod last_holder;
mod lease_log;
mod life_cycle;
mod list_changes;
mod list_progress;
mod list_reports;
mod losses;
mod maintenance;
mod masters;
mod one_holder;
mod overload;
mod permits;
mod pins;
mod placement;
mod protocol;
mod reachable;
mod recovery;
mod reloads;
mod routed_clients;
mod router_watch;
mod serials;
mod served;
pub(super) mod service_status;
mod shared_history;
mod sockets;
mod stability;
mod status;
mod tolerances;
mod units;
mod verdicts;

use std::cell::RefCell;
use std::rc::Rc;

use standin_leases::Plant;
use standin_sim_engine::check::Checker;

pub(crate) use self::clocks::COMPARISON;
pub(crate) use self::overload::tolerated_message_cost;
use super::RuleChecker;
use super::observe::observer::Observer;
use crate::daemon::Simulated;
use crate::oracle::Oracle;
use crate::settings::Layout;

pub(crate) fn all<M: Simulated>(layout: &Rc<Layout>) -> Vec<Box<dyn Checker<M>>> {
    let mut checkers = if layout.skips_invariants { Vec::new() } else { invariants(layout) };
    if !layout.oracle.is_empty() {
        checkers.push(Box::new(Oracle::new(layout)));
    }
    checkers
}

fn invariants<M: Simulated>(layout: &Rc<Layout>) -> Vec<Box<dyn Checker<M>>> {
    let observer = Rc::new(RefCell::new(Observer::new(layout.clone())));
    let one_holder = RuleChecker::<one_holder::OneHolder>::boxed(&observer, true);
    // A leader that assigns at random breaks all promises of placement and availability.
    let reckless = [Plant::RecklessLeader, Plant::RecklessLeaderIsObeyed, Plant::LeaseOutlastsPermit];
    if reckless.into_iter().any(|plant| layout.plants.has(plant)) {
        return vec![one_holder];
    }
    vec![
        one_holder,
        RuleChecker::<served::Served>::boxed(&observer, false),
        RuleChecker::<recovery::Recovery>::boxed(&observer, false),
        RuleChecker::<stability::Stability>::boxed(&observer, false),
        RuleChecker::<placement::Placement>::boxed(&observer, false),
        RuleChecker::<maintenance::Maintenance>::boxed(&observer, false),
        RuleChecker::<status::TrueStatus>::boxed(&observer, false),
        RuleChecker::<history::History>::boxed(&observer, false),
        RuleChecker::<shared_history::SharedHistory>::boxed(&observer, false),
        RuleChecker::<downtime::Downtime>::boxed(&observer, false),
        RuleChecker::<losses::Losses>::boxed(&observer, false),
        RuleChecker::<serials::Serials>::boxed(&observer, false),
        RuleChecker::<clocks::Clocks>::boxed(&observer, false),
        RuleChecker::<announced::Announced>::boxed(&observer, false),
        RuleChecker::<hooks::Hooks>::boxed(&observer, false),
        RuleChecker::<reachable::Reachable>::boxed(&observer, false),
        RuleChecker::<clients::ClientsAreReset>::boxed(&observer, false),
        RuleChecker::<claims::Claims>::boxed(&observer, false),
        RuleChecker::<forced::Refusals>::boxed(&observer, false),
        RuleChecker::<lapses::Lapses>::boxed(&observer, false),
        RuleChecker::<deaths::Deaths>::boxed(&observer, false),
        RuleChecker::<adoption::Adoptions>::boxed(&observer, false),
        RuleChecker::<founding::Founding>::boxed(&observer, false),
        RuleChecker::<beacons::Beacons>::boxed(&observer, false),
        RuleChecker::<guesses::Guesses>::boxed(&observer, false),
        RuleChecker::<reloads::Reloads>::boxed(&observer, false),
        RuleChecker::<green_light::GreenLight>::boxed(&observer, false),
        RuleChecker::<units::Units>::boxed(&observer, false),
        RuleChecker::<service_status::ServiceStatus>::boxed(&observer, false),
        RuleChecker::<overload::Overload>::boxed(&observer, false),
        RuleChecker::<list_changes::ListChanges>::boxed(&observer, false),
        RuleChecker::<list_progress::ListProgress>::boxed(&observer, false),
        RuleChecker::<list_reports::ListReports>::boxed(&observer, false),
        RuleChecker::<backoff::Backoff>::boxed(&observer, false),
        RuleChecker::<protocol::Protocol>::boxed(&observer, false),
        RuleChecker::<tolerances::Tolerances>::boxed(&observer, false),
        RuleChecker::<lease_log::LeaseLog>::boxed(&observer, false),
        RuleChecker::<permits::Permits>::boxed(&observer, false),
        RuleChecker::<routed_clients::RoutedClients>::boxed(&observer, false),
        RuleChecker::<sockets::Sockets>::boxed(&observer, false),
        RuleChecker::<last_holder::LastHolder>::boxed(&observer, false),
        RuleChecker::<life_cycle::LifeCycle>::boxed(&observer, false),
        RuleChecker::<router_watch::RouterWatch>::boxed(&observer, false),
        RuleChecker::<verdicts::Verdicts>::boxed(&observer, false),
        RuleChecker::<failed_drills::FailedDrills>::boxed(&observer, false),
    ]
}
