//! A peer that pings and keeps a log meets each fault of datagrams and disks.

use super::*;
use crate::campaign::{prepare, run_seed};
use crate::outcome::Outcome;
use crate::plan::Overrides;
use crate::run::Run;
use crate::scenario::{command, run::play_in};
use crate::snapshots::Snapshots;
use crate::world::time::Moment;

/// Counts what it has heard; for its first ten seconds it pings n0 and appends a byte each second.
struct Pinger(u64);
type Pingers = PeerKit<Pinger>;

impl Peer for Pinger {
    type Timer = ();
    type Event = (DiskJob, Result<String, FileError>);
    const NAME: &'static str = "pinger";
    const SETTINGS: &'static [(&'static str, &'static [&'static str])] = &[("echo", &["no", "yes"])];
    const SPARED: &'static [&'static str] = &[];

    fn start(host: &mut Host<'_, Self>) -> Self {
        host.disk(DiskJob::Read("log".into()));
        (1..=10).map(Duration::from_secs).chain([Duration::MAX]).for_each(|span| host.after(span, ()));
        Self(0)
    }
    fn datagram(&mut self, _: Option<HostId>, _: &[u8], host: &mut Host<'_, Self>) {
        self.0 += 1;
        if host.setting("echo") == "yes" {
            host.send(host.me(), []);
        }
    }
    fn timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        host.send(HostId(0), "ping");
        host.disk(DiskJob::Append("log".into(), b"x".into()));
        host.disk(DiskJob::Sync("log".into()));
    }
    fn disk(&mut self, job: DiskJob, result: Result<Vec<u8>, FileError>, host: &mut Host<'_, Self>) {
        host.report((job, result.map(|read| String::from_utf8_lossy(&read).into())));
    }
    fn in_the_end(_: &[(HostId, &Self)]) -> Result<(), String> {
        Ok(())
    }
}

fn play(text: &str, log_from: Moment) -> Outcome {
    let (kit, scenario) = command::prepare::<Pingers>(text).unwrap();
    let mut run = Run::new(kit, &scenario.setup, true);
    run.world.log_inputs_from(log_from);
    play_in(run, &scenario).outcome
}

#[test]
fn each_fault_shows_in_the_trace() {
    let (ping, log) = ("input datagram of n1: 4 bytes: 70696e67", r#"Read("log"), Ok("xxxxxxxxxx")"#);
    for (fault, line, times) in [
        ("look", ping, 10..=10),
        ("datagrams-twice n1", ping, 20..=20),
        ("datagrams-damaged n1", ping, 1..=9),
        ("datagrams-limit n1 3", "lost datagram to n0: too large", 10..=10),
        ("cut n1 -> n0", "lost datagram to n0: the way is cut", 10..=10),
        ("crash n0", "lost datagram of n1: no daemon listens", 10..=10),
        ("knock n0", "input datagram of 192.0.2.1:9", 1..=1),
        ("garbage n1 -> n0", "input datagram of n1", 11..=11),
        ("look", log, 1..=1),
        ("disk-skip-syncs n1", log, 0..=0),
        ("look\nat 11s disk-damage n1", log, 0..=0),
        ("disk-fail-reads n1", r#"Read("log"), Err(Other)"#, 1..=1),
        ("disk-fail-writes n1", r#"Sync("log"), Err(Other)"#, 10..=10),
    ] {
        let text = format!("nodes 2\nat 0.5s {fault}\nat 12s power-off n1\nat 13s power-on n1\nend 13.5s\n");
        let found =
            play(&text, Moment::START).lines.iter().filter(|it| it.to_string().contains(line)).count();
        assert!(times.contains(&found), "{fault}: {found} of `{line}`");
    }
}

#[test]
fn a_deadline_that_never_comes_is_none_in_any_life() {
    crate::test::seeds::<Pingers>(1..=5);
}

#[test]
fn work_without_end_fails_the_run() {
    assert_eq!(
        play("nodes 1\nset echo yes\nat 1h look\n", Moment::NEVER).verdict.signature(),
        "safety: endless-work"
    );
}

#[test]
fn faults_that_find_nothing_are_not_counted() {
    let families = ["restart", "scripts", "lock-lost", "public-cable", "address-del"].map(String::from);
    let outcome =
        run_seed::<Pingers>(1, &Overrides { families: Some(families.into()), ..Overrides::default() }, false);
    assert_eq!(outcome.unwrap().faults.into_keys().collect::<Vec<_>>(), ["restart"]);
}

#[test]
fn a_copy_is_rebuilt_and_goes_its_own_way() {
    let (kit, plan) = prepare::<Pingers>(1, &Overrides { nodes: Some(2), ..Overrides::default() }).unwrap();
    let early = Snapshots::of(kit, &plan).at(Moment(3_500_000));
    let [mut one, mut other] = [early.clone(), early.clone()];
    other.order(HostId(1), ());
    for world in [&mut one, &mut other] {
        while world.advance(Moment(5_500_000)) {
            world.news.clear();
        }
    }
    assert_eq!([&early, &one, &other].map(|world| Pingers::peers(&world.clone())[0].1.0), [6, 10, 11]);
}
