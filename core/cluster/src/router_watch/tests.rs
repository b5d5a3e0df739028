use proptest::prelude::*;
use standin_base::machine::Effect;

use super::*;
use crate::api::config::AddressConfig;
use crate::testing::{Harness, second, startup};

/// A holder whose rounds are three seconds apart.
struct Holder {
    watch: RouterWatch,
    settings: Settings,
    harness: Harness,
    seconds: u64,
}

fn address(number: usize) -> IpAddr {
    IpAddr::from([10, 1, (number >> 8) as u8, number as u8])
}

impl Holder {
    fn new(count: usize, option: Option<bool>) -> Self {
        let mut startup = startup();
        let config =
            |at| AddressConfig { watch_router: option, ..AddressConfig::new(address(at), 16, Vec::new()) };
        startup.config.addresses = (0..count).map(config).collect();
        let (settings, watch, harness) =
            (Settings::new(&startup), RouterWatch::default(), Harness::default());
        let mut holder = Self { watch, settings, harness, seconds: 0 };
        holder.hold(count);
        holder
    }

    fn hold(&mut self, count: usize) {
        let _ = self.watch.follow(second(self.seconds), &self.settings, (0..count).map(address));
    }

    /// Returns the queries of the last round.
    fn rounds(&mut self, count: u32, finding: RouteFinding) -> Vec<RouteQuery> {
        let mut last = Vec::new();
        for _ in 0..count {
            self.seconds += 3;
            self.watch.begin_round(&mut self.harness.at(self.seconds), |_| Some("eth0".into()));
            if let Some(Effect::Start { what: Job::WatchRouters(queries), .. }) = self.harness.effects().pop()
            {
                let findings = alloc::vec![finding; queries.len()];
                let _ = self.watch.finished(&mut self.harness.at(self.seconds), &findings);
                last = queries;
            }
        }
        last
    }

    /// As another node reads it.
    fn state(&self, number: usize) -> Option<RouterState> {
        let all = reports::decode(self.watch.encoded()).unwrap();
        Some((*all.get(&Some(address(number))).or_else(|| all.get(&None))?)?.state)
    }

    fn after(&mut self, count: u32, finding: RouteFinding) -> RouterState {
        self.rounds(count, finding);
        self.state(0).unwrap()
    }
}

#[test]
fn unset_only_a_lasting_route_on_the_own_link_is_missed() {
    let mut holder = Holder::new(1, None);
    assert_eq!(holder.state(0), None);
    assert_eq!(holder.after(10, RouteFinding::Route), RouterState::NewRoute);
    assert_eq!(holder.after(20, RouteFinding::RouteElsewhere), RouterState::OtherInterface);
    assert_eq!(holder.after(20, RouteFinding::NoRoute), RouterState::NeverRouted);
    assert_eq!(holder.after(11, RouteFinding::Route), RouterState::RouteWatched);
    assert_eq!(holder.after(11, RouteFinding::NoRoute), RouterState::Missing);
    assert_eq!(holder.after(1, RouteFinding::NoRoute), RouterState::NoRoute);
    assert_eq!(holder.after(1, RouteFinding::RouteElsewhere), RouterState::RouteWatched);
    assert!(!holder.rounds(1, RouteFinding::Route)[0].pings);
}

#[test]
fn an_expected_route_survives_a_release_but_no_reload() {
    let mut holder = Holder::new(1, None);
    holder.rounds(11, RouteFinding::Route);
    holder.rounds(12, RouteFinding::NoRoute);
    holder.hold(0);
    assert_eq!((holder.state(0), holder.watch.due), (None, None));
    holder.hold(1);
    assert_eq!(holder.after(11, RouteFinding::NoRoute), RouterState::Missing);
    assert_eq!(holder.after(1, RouteFinding::NoRoute), RouterState::NoRoute);
    holder.watch.forget_routes();
    assert_eq!(holder.after(20, RouteFinding::NoRoute), RouterState::NeverRouted);
}

#[test]
fn with_true_twelve_misses_in_a_row_are_a_risk() {
    let mut holder = Holder::new(1, Some(true));
    for (end, state) in
        [(RouteFinding::Answered(None), RouterState::Answers), (RouteFinding::Route, RouterState::NotSent)]
    {
        assert_eq!(holder.after(11, RouteFinding::NoRoute), RouterState::Missing);
        assert_eq!(holder.after(1, RouteFinding::Silent(None)), RouterState::RouterSilent);
        holder.watch.forget_routes();
        assert_eq!(holder.after(1, RouteFinding::NoRoute), RouterState::NoRoute);
        assert_eq!(holder.after(1, end), state);
    }
}

#[test]
fn with_false_the_host_is_asked_nothing() {
    let mut holder = Holder::new(1, Some(false));
    assert_eq!((holder.watch.due, holder.state(0)), (None, Some(RouterState::Off)));
    assert_eq!(holder.rounds(1, RouteFinding::NoRoute), []);
}

#[test]
fn thousands_of_addresses_cost_little_and_their_lost_route_is_found_one_round_later() {
    for option in [None, Some(true)] {
        let mut holder = Holder::new(5_000, option);
        let queries = holder.rounds(11, RouteFinding::Route);
        let pings = queries.iter().filter(|query| query.pings).count();
        assert_eq!(pings, if option.is_some() { PINGS_MAX } else { 0 });
        assert!(queries.len() <= pings + LOOKUPS_MAX && holder.watch.encoded().len() < 200);
        holder.rounds(13, RouteFinding::NoRoute);
        assert!([0, 77, 4_999].iter().all(|at| holder.state(*at) == Some(RouterState::NoRoute)));
        holder.rounds(2, RouteFinding::Route);
        assert!(!holder.watch.served.values().any(Watched::is_risk));
    }
}

proptest! {
    #[test]
    fn a_peers_bytes_cost_no_more_than_their_length(bytes: Vec<u8>) {
        prop_assert!(reports::decode(&bytes).unwrap_or_default().len() <= bytes.len());
    }
}
