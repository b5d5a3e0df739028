//! Drains, and the mark by which they outlast the daemon.

use alloc::vec::Vec;

use standin_base::machine::Effect;

use super::*;
use crate::api::control::{RequestId, Response};
use crate::api::host::Job;
use crate::api::startup::{DrainEnd, DrainRecord};
use crate::quorum::Quorum;
use crate::testing::{Harness, second, startup};

const HOUR: i64 = 3_600_000_000;
const FOR_A_MINUTE: Command =
    Command::Drain { state: Maintenance::Drained, seconds: Some(60), persists: true };
/// What that command stores at the time of day `HOUR`.
const RECORD: DrainRecord =
    DrainRecord { since: Some(HOUR), end: Some(DrainEnd::after(HOUR, Duration::from_secs(60))), by: None };

/// A daemon's maintenance, on a host whose clock can be set.
struct Daemon {
    state: MaintenanceState,
    host: HostFacts,
    harness: Harness,
}

impl Daemon {
    fn start(startup: &Startup, time_of_day: i64) -> Self {
        let host = HostFacts { time_of_day, ..HostFacts::default() };
        let mut daemon = Self { state: MaintenanceState::new(startup), host, harness: Harness::default() };
        daemon.state.start_drained(&mut daemon.harness.at(0), startup, &daemon.host);
        daemon
    }

    fn after(command: Command) -> Self {
        let mut daemon = Self::start(&startup(), HOUR);
        daemon.command(command);
        daemon
    }

    fn resuming(drain_record: DrainRecord, time_of_day: i64) -> Self {
        Self::start(&Startup { drain_persists: true, drain_record, ..startup() }, time_of_day)
    }

    fn command(&mut self, command: Command) {
        let changed = self.state.change_drain(
            &mut self.harness.at(0),
            (Requester::Client(RequestId(1)), command, None),
            Reader::OPERATOR,
            &Peers::for_test(),
            &self.host,
            &mut Transport::for_test(),
        );
        assert_eq!(changed, Changed::STATE);
    }

    fn finish_write(&mut self) {
        let cx = &mut self.harness.at(1);
        _ = self.state.drain_stored(
            cx,
            Ok(()),
            Reader::OPERATOR,
            &mut Transport::for_test(),
            &mut Quorum::for_test(),
        );
    }

    fn poll(&mut self, seconds: u64) {
        self.state.poll_stored_drain(
            &mut self.harness.at(seconds),
            &self.host,
            Reader::OPERATOR,
            &mut Transport::for_test(),
        );
    }

    /// The writes that have begun since the last call.
    fn writes(&mut self) -> Vec<Option<DrainRecord>> {
        let write = |effect| {
            if let Effect::Start { what: Job::StoreDrain(record), .. } = effect { Some(record) } else { None }
        };
        self.harness.effects().into_iter().filter_map(write).collect()
    }

    fn is_drained(&self) -> bool {
        self.state.drains().flags().is_in(Maintenance::Drained)
    }

    fn left(&self) -> Option<Duration> {
        self.state.drains().drain_left(second(0))
    }
}

#[test]
fn a_timed_drain_ends_by_itself() {
    let mut daemon = Daemon::after(FOR_A_MINUTE);
    assert_eq!(daemon.state.poll_drains(second(59)), Changed::NOTHING);
    assert_eq!(daemon.state.poll_drains(second(60)), Changed::STATE);
    assert!(!daemon.is_drained());
}

#[test]
fn a_persistent_drain_is_answered_once_it_is_stored() {
    for command in [Command::DrainPersistently, FOR_A_MINUTE] {
        let mut daemon = Daemon::after(command);
        assert_eq!(daemon.harness.responses(), []);
        assert_eq!(daemon.state.drained_since(), None);

        daemon.finish_write();
        assert_eq!(daemon.harness.responses(), [(RequestId(1), Response::Done)]);
        assert_eq!(daemon.state.drained_since(), Some(HOUR));
    }
}

#[test]
fn a_silent_disk_fails_the_request_but_the_node_stays_drained() {
    for command in [Command::DrainPersistently, FOR_A_MINUTE] {
        let mut daemon = Daemon::after(command);
        daemon.poll(3);
        assert!(matches!(daemon.harness.responses()[..], [(_, Response::Refused { .. })]));
        assert!(daemon.is_drained());
    }
}

#[test]
fn the_mark_is_removed_when_its_time_is_over() {
    let mut daemon = Daemon::after(FOR_A_MINUTE);
    daemon.finish_write();
    daemon.poll(59);
    assert_eq!(daemon.writes(), [Some(RECORD)]);

    daemon.poll(60);
    assert_eq!(daemon.writes(), [None]);
}

#[test]
fn a_drain_that_replaces_another_during_its_write_is_stored_too() {
    let mut daemon = Daemon::after(FOR_A_MINUTE);
    daemon.command(Command::DrainPersistently);
    daemon.finish_write();
    daemon.finish_write();
    daemon.poll(60);
    assert_eq!(daemon.writes(), [Some(RECORD), Some(DrainRecord { end: None, ..RECORD })]);
}

#[test]
fn the_mark_follows_a_clock_that_is_set() {
    for time_of_day in [0, 2 * HOUR] {
        let mut daemon = Daemon::after(FOR_A_MINUTE);
        daemon.finish_write();
        daemon.host.time_of_day = time_of_day;
        daemon.poll(20);

        let end = DrainEnd { unix_micros: time_of_day + 60_000_000, left: Duration::from_secs(40) };
        assert_eq!(daemon.writes(), [Some(RECORD), Some(DrainRecord { end: Some(end), ..RECORD })]);
    }
}

#[test]
fn a_daemon_resumes_what_is_left_of_a_timed_drain() {
    assert_eq!(Daemon::resuming(RECORD, HOUR + 45_000_000).left(), Some(Duration::from_secs(15)));
}

#[test]
fn a_clock_that_is_behind_prolongs_a_drain_by_its_length_at_most() {
    for time_of_day in [0, i64::MIN] {
        assert_eq!(Daemon::resuming(RECORD, time_of_day).left(), Some(Duration::from_secs(60)));
    }
}

#[test]
fn a_drain_that_has_ended_while_no_daemon_ran_is_removed() {
    let mut daemon = Daemon::resuming(RECORD, 2 * HOUR);
    assert!(!daemon.is_drained());
    assert_eq!(daemon.writes(), [None]);
}

#[test]
fn a_timed_drain_that_an_upgrade_hands_over_is_stored() {
    let startup = Startup { drained: true, drained_for: Some(Duration::from_secs(60)), ..startup() };
    assert_eq!(Daemon::start(&startup, HOUR).writes(), [Some(RECORD)]);
}
