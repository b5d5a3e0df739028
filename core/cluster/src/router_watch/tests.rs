use proptest::prelude::*;
use standin_base::machine::Effect;

use super::*;
use crate::testing::{Harness, second, startup};

/// A holder whose rounds are three seconds apart.
struct Holder {
    watch: RouterWatch,
    settings: Settings,
    harness: Harness,
    seconds: u64,
}

const ROUTER: Option<IpAddr> = Some(IpAddr::V4(core::net::Ipv4Addr::new(10, 1, 255, 1)));
const OTHER_ROUTER: Option<IpAddr> = Some(IpAddr::V4(core::net::Ipv4Addr::new(10, 1, 255, 2)));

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

    /// A reload by `standin apply`.
    fn apply(&mut self, edit: impl FnOnce(&mut Vec<AddressConfig>)) {
        let mut config = self.settings.config.clone();
        edit(&mut config.addresses);
        let before = self.settings.replace(config);
        self.watch.forget_outdated(&before, &self.settings);
        self.hold(self.settings.config.addresses.len());
    }

    /// The time from the start of the last round to the next.
    fn period(&self) -> Duration {
        self.watch.due.unwrap().since(second(self.seconds))
    }

    /// Returns the queries of the last round.
    fn rounds(&mut self, count: u32, finding: RouteFinding) -> Vec<RouteQuery> {
        self.rounds_of(count, |_, _| finding)
    }

    /// `find` gets each query and its place in the round.
    fn rounds_of(
        &mut self,
        count: u32,
        find: impl Fn(usize, &RouteQuery) -> RouteFinding,
    ) -> Vec<RouteQuery> {
        let mut last = Vec::new();
        for _ in 0..count {
            self.seconds += 3;
            let node = self.settings.endpoint.ip();
            self.watch.begin_round(&mut self.harness.at(self.seconds), node, |_| Some("eth0".into()));
            if let Some(Effect::Start { what: Job::WatchRouters(queries), .. }) = self.harness.effects().pop()
            {
                let findings = Vec::from_iter(queries.iter().enumerate().map(|(at, query)| find(at, query)));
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
}

#[test]
fn unset_a_router_that_never_answers_is_no_risk_but_its_route_is_watched() {
    let mut holder = Holder::new(1, None);
    assert_eq!(holder.after(20, RouteFinding::SilentElsewhere(ROUTER)), RouterState::OtherInterface);
    assert_eq!(holder.after(20, RouteFinding::NoRoute), RouterState::NeverRouted);
    assert_eq!(holder.after(20, RouteFinding::Silent(ROUTER)), RouterState::RouteWatched);
    assert_eq!(holder.after(12, RouteFinding::NoRoute), RouterState::NoRoute);
}

#[test]
fn unset_a_router_that_has_answered_is_missed_until_a_reload() {
    let mut holder = Holder::new(1, None);
    assert_eq!(holder.after(1, RouteFinding::Answered(ROUTER)), RouterState::Answers);
    assert_eq!(holder.after(11, RouteFinding::Silent(ROUTER)), RouterState::Missing);
    assert_eq!(holder.after(1, RouteFinding::Silent(ROUTER)), RouterState::RouterSilent);
    assert_eq!(holder.after(1, RouteFinding::Route), RouterState::RouteWatched, "a ping that is not sent");
    holder.watch.forget();
    assert_eq!(holder.after(20, RouteFinding::Silent(ROUTER)), RouterState::RouteWatched);
}

#[test]
fn unset_another_route_must_be_answered_only_after_lasting_answers() {
    for (finding, early, late) in [
        (RouteFinding::SilentElsewhere(None), RouterState::OtherInterface, RouterState::RouterSilent),
        (RouteFinding::NoRoute, RouterState::NeverRouted, RouterState::NoRoute),
    ] {
        for (answers, state) in [(2, early), (11, late)] {
            let mut holder = Holder::new(1, None);
            holder.rounds(answers, RouteFinding::Answered(ROUTER));
            assert_eq!(holder.after(12, finding), state);
        }
    }
}

#[test]
fn unset_answers_with_a_silence_between_them_have_not_lasted() {
    let mut holder = Holder::new(1, None);
    holder.rounds(1, RouteFinding::Answered(ROUTER));
    holder.rounds(10, RouteFinding::Silent(ROUTER));
    holder.rounds(1, RouteFinding::Answered(ROUTER));

    assert_eq!(holder.after(12, RouteFinding::Silent(OTHER_ROUTER)), RouterState::RouteWatched);
}

#[test]
fn unset_an_apply_forgets_only_the_answers_for_rerouted_addresses() {
    let mut holder = Holder::new(3, None);
    holder.rounds(11, RouteFinding::Answered(ROUTER));
    holder.apply(|addresses| {
        addresses[0].routes.push("default via 10.1.255.2".into());
        addresses[1].interfaces.push("eth1".into());
    });
    holder.rounds(1, RouteFinding::Answered(ROUTER));
    holder.rounds(12, RouteFinding::Silent(OTHER_ROUTER));

    assert_eq!(
        [0, 1, 2].map(|at| holder.state(at)),
        [RouterState::RouteWatched, RouterState::RouteWatched, RouterState::RouterSilent].map(Some)
    );
}

#[test]
fn unset_nothing_is_expected_of_an_address_that_was_removed_and_added() {
    for (finding, state) in [
        (RouteFinding::NoRoute, RouterState::NeverRouted),
        (RouteFinding::Silent(ROUTER), RouterState::RouteWatched),
    ] {
        let mut holder = Holder::new(1, None);
        holder.rounds(11, RouteFinding::Answered(ROUTER));
        holder.apply(Vec::clear);
        holder.apply(|addresses| addresses.push(AddressConfig::new(address(0), 16, Vec::new())));

        assert_eq!(holder.after(12, finding), state);
    }
}

#[test]
fn only_a_missing_answer_shifts_the_rounds() {
    let mut holder = Holder::new(1, None);
    let mut periods = |finding| {
        let mut all = BTreeSet::new();
        for _ in 0..=DELAY_STEPS {
            holder.rounds(1, finding);
            all.insert(holder.period());
        }
        all
    };

    assert_eq!(periods(RouteFinding::Answered(ROUTER)), BTreeSet::from([EVERY]));
    assert_eq!(periods(RouteFinding::Silent(ROUTER)).len(), DELAY_STEPS);
}

#[test]
fn shifted_rounds_still_report_within_forty_seconds() {
    // One more round than the misses, since a rate limit may explain the first silence.
    let rounds = usize::try_from(MISSES).unwrap() + 1;
    let longest_round = Duration::from_secs(2);
    for node in (0..DELAY_STEPS).map(address) {
        let total = (0..rounds).fold(longest_round, |sum, round| sum + EVERY + delay(node, round));
        assert!(total < Duration::from_secs(40), "{total}");
    }
}

#[test]
fn unset_a_new_holder_misses_only_the_previous_holders_router() {
    for (before, finding, state) in [
        (ROUTER, RouteFinding::Silent(ROUTER), RouterState::RouterSilent),
        (ROUTER, RouteFinding::Silent(OTHER_ROUTER), RouterState::RouteWatched),
        (None, RouteFinding::Silent(None), RouterState::RouteWatched),
        // The router ignores the host's own address too.
        (ROUTER, RouteFinding::Route, RouterState::RouteWatched),
        (ROUTER, RouteFinding::NoRoute, RouterState::NeverRouted),
    ] {
        let (mut previous, mut holder) = (Holder::new(1, None), Holder::new(1, None));
        previous.rounds(11, RouteFinding::Answered(before));
        holder.watch.answers.learn(previous.watch.encoded(), |_| true);
        previous.hold(0);
        holder.watch.answers.learn(previous.watch.encoded(), |_| true);
        assert_eq!(holder.rounds(1, finding)[0].compares, before.is_some());
        assert_eq!(holder.after(11, finding), state, "{finding:?}");
    }
}

#[test]
fn a_silence_that_the_previous_holder_has_accepted_is_no_risk() {
    let (mut previous, mut holder) = (Holder::new(1, None), Holder::new(1, None));
    for finding in [RouteFinding::Answered(ROUTER), RouteFinding::Silent(ROUTER)] {
        previous.watch.forget();
        previous.rounds(1, finding);
        holder.watch.answers.learn(previous.watch.encoded(), |_| true);
    }
    assert_eq!(holder.after(20, RouteFinding::Silent(ROUTER)), RouterState::RouteWatched);
}

#[test]
fn a_rate_limit_is_no_risk_but_one_unanswered_address_is() {
    let finding =
        |is_answered| if is_answered { RouteFinding::Answered(ROUTER) } else { RouteFinding::Silent(ROUTER) };
    for option in [None, Some(true)] {
        let mut holder = Holder::new(PINGS_MAX, option);
        holder.rounds(1, finding(true));
        for round in 0..100 {
            holder.rounds_of(1, |at, _| finding(at == 0 && round % 4 == 0));
            assert!(!holder.watch.served.values().any(Watched::is_risk));
        }
        holder.rounds(1, finding(true));
        holder.rounds_of(13, |_, query| finding(query.address != address(7)));
        assert_eq!(
            [6, 7].map(|at| holder.state(at)),
            [RouterState::Answers, RouterState::RouterSilent].map(Some)
        );
    }
}

#[test]
fn addresses_with_true_get_the_pings_first() {
    let mut holder = Holder::new(30, None);
    let mut startup = startup();
    let config = |at| AddressConfig {
        watch_router: (at == 29).then_some(true),
        ..AddressConfig::new(address(at), 16, Vec::new())
    };
    startup.config.addresses = (0..30).map(config).collect();
    holder.settings = Settings::new(&startup);
    holder.hold(30);
    let queries = holder.rounds(1, RouteFinding::Route);
    let pinging = BTreeSet::from_iter(queries.iter().filter(|query| query.pings).map(|query| query.address));
    assert_eq!(pinging, (0..19).chain([29]).map(address).collect());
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
    holder.watch.forget();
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
        holder.watch.forget();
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
        assert_eq!(pings, PINGS_MAX);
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
