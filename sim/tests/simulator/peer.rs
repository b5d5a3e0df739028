//! What a `Peer` can do beyond datagrams and timers, and how reports show it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use standin_sim::campaign::{Totals, prepare, run_seed};
use standin_sim::kit::Kit;
use standin_sim::outcome::{Outcome, Verdict};
use standin_sim::peer::{DenseKit, DiskJob, FileError, Host, HostId, Peer, PeerKit};
use standin_sim::plan::Overrides;
use standin_sim::run::{Run, play_in};
use standin_sim::scenario::{self, parse::parse};
use standin_sim::trace::Line;
use standin_sim::world::time::Moment;
use standin_sim_engine::page::{self, Heading};

use crate::guide_example::Node;

/// Every 250 ms it sends the others its next number, and appends to its log.
#[derive(Default)]
struct Counter {
    sent: u64,
    /// The last number on each present connection, and when it came.
    received: BTreeMap<HostId, (u64, Duration)>,
    now: Duration,
    servers: usize,
    needs_all: bool,
}

#[derive(Clone, Debug)]
enum Event {
    Synced,
    Connected,
}

impl Peer for Counter {
    type Timer = ();
    type Event = Event;
    const NAME: &str = "counter";
    const SERVERS: &[u32] = &[3];
    const CLIENTS: u32 = 1;
    const ORDERED: bool = true;
    const FAULTS_LAST: (Duration, Duration) = (Duration::from_secs(4), Duration::from_secs(8));
    const SETTLES_WITHIN: Duration = Duration::from_secs(1);
    const RECOVERS_WITHIN: Option<Duration> = Some(Duration::from_secs(6));
    const SETTINGS: &[(&str, &[&str])] = &[("colour", &["red", "green"])];
    const PLANTS: &[(&str, u64)] = &[("needs-all", 10)];
    const SOMETIMES: &[&str] = &["green", "blue"];

    fn start(host: &mut Host<Self>) -> Self {
        host.after(Duration::from_millis(250), ());
        host.sometimes("green", host.setting("colour") == "green");
        Self { servers: host.servers().len(), needs_all: host.planted("needs-all"), ..Self::default() }
    }

    fn timer(&mut self, (): (), host: &mut Host<Self>) {
        (self.sent, self.now) = (self.sent + 1, host.now());
        host.after(Duration::from_millis(250), ());
        host.buggify("tick");
        if !host.is_client() {
            host.all().for_each(|to| host.send(to, self.sent.to_le_bytes()));
            host.disk(DiskJob::Append("log".into(), vec![0; 100]));
            host.disk(DiskJob::Sync("log".into()));
        }
    }

    fn datagram(&mut self, from: Option<HostId>, bytes: &[u8], host: &mut Host<Self>) {
        let number = u64::from_le_bytes(bytes.try_into().expect("messages are intact"));
        let last = self.received.insert(from.expect("no stranger"), (number, host.now()));
        assert!(last.is_none_or(|(last, _)| number == last + 1), "{number} after {last:?}");
    }

    fn connected(&mut self, other: HostId, host: &mut Host<Self>) {
        self.received.remove(&other);
        host.report(Event::Connected);
    }

    fn disk(&mut self, job: DiskJob, result: Result<Vec<u8>, FileError>, host: &mut Host<Self>) {
        if result.is_err() {
            host.exit(3);
        }
        if result.is_err() || matches!(job, DiskJob::Sync(_)) {
            host.report(Event::Synced);
        }
    }

    fn in_the_end(_: &[(HostId, &Self)]) -> Result<(), String> {
        Ok(())
    }

    fn with_majority(peers: &[(HostId, &Self)]) -> Result<(), String> {
        let is_deaf = |peer: &Self| {
            let heard =
                peer.received.values().filter(|(_, at)| *at + Duration::from_secs(1) > peer.now).count();
            heard < if peer.needs_all { peer.servers } else { peer.servers / 2 + 1 }
        };
        peers.iter().find(|(_, peer)| is_deaf(peer)).map_or(Ok(()), |(host, _)| Err(format!("{host} waits")))
    }

    fn leads(&self) -> bool {
        self.sent == 2
    }
}

type Counters = DenseKit<Counter>;

fn scenario(steps: &str) -> Outcome {
    let parsed = parse::<Counters>(&format!("nodes 4\n{steps}\n")).unwrap();
    let run = Run::recorded(Counters::new(&parsed.setup).unwrap(), &parsed.setup);
    scenario::run::play_in(run, &parsed).outcome
}

fn lines<'o>(outcome: &'o Outcome, kind: &str, host: u32) -> Vec<&'o Line> {
    outcome.lines.iter().filter(|line| line.kind == kind && line.host == Some(HostId(host))).collect()
}

#[test]
fn dense_seeds_keep_messages_in_order_draw_settings_and_count_sometimes() {
    let (mut totals, mut settings) = (Totals::new(), BTreeSet::new());
    for seed in 1..=16 {
        let outcome = run_seed::<Counters>(seed, &Overrides::default(), true).unwrap();
        assert_eq!(outcome.verdict, Verdict::Passed, "seed {seed}");
        let mut faults = outcome.lines.iter().filter(|line| line.host.is_none());
        assert!(faults.all(|line| !line.text.contains("n3")), "seed {seed} strikes the client");
        totals.add(outcome);
        let calm = Overrides { families: Some(Vec::new()), ..Overrides::default() };
        settings
            .extend(prepare::<Counters>(seed, &calm).unwrap().1.setup.settings.into_iter().map(|it| it.0));
        assert_eq!(prepare::<PeerKit<Counter>>(seed, &calm).unwrap().1.setup.settings, []);
    }
    assert_eq!(Vec::from_iter(settings), ["buggify", "colour", "sync-time"]);
    assert_eq!(totals.never_reached(), ["blue"]);
    for family in ["after-event", "during-write", "minority"] {
        assert!(totals.faults.contains_key(family), "{family}: {:?}", totals.faults);
    }
}

#[test]
fn garbage_resets_a_connection_and_reaches_no_peer() {
    let outcome = scenario("at 1.1s garbage n0 -> n3\nend 3s");
    assert_eq!(outcome.verdict, Verdict::Passed);
    assert_eq!(lines(&outcome, "Connected", 3).len(), 4, "three servers, and one of them again");
}

#[test]
fn a_majority_must_work_while_a_minority_is_broken() {
    let run = |steps: &str| scenario(&format!("plant needs-all\nat 1s {steps}\nend 8s")).verdict;
    assert_eq!(run("pause n1").what(), "n0 waits, although n0, n2, n3 have been healthy since 1.000000");
    assert_eq!(run("pause n1\nat 2s pause n2"), Verdict::Passed, "there is no majority");
    assert_eq!(run("pause n1\nat 2s slow n2 1s"), Verdict::Passed, "a host is degraded");
    standin_sim::test::plants::<Counters>();
}

#[test]
fn a_process_that_exits_does_nothing_more_and_is_restarted() {
    let outcome = scenario("at 1.1s disk-fail-writes n1\nat 1.5s disk-fine n1\nend 2.6s");
    let exits: Vec<_> =
        outcome.exits.iter().map(|exit| (exit.at.0 / 10_000, exit.host, exit.status)).collect();
    assert_eq!(exits, [(125, HostId(1), 3)]);
    let synced: Vec<_> = lines(&outcome, "Synced", 1).iter().map(|line| line.at.0 / 50_000 * 50).collect();
    assert_eq!(synced, [250, 500, 750, 1_000, 2_500]);
}

#[test]
fn the_trace_says_what_a_power_loss_took_during_a_slow_sync() {
    let outcome = scenario("set sync-time 2400ms\nat 0.4s power-off n2\nend 1s");
    let [lost] = lines(&outcome, "disk-lost", 2)[..] else { panic!("{:?}", outcome.lines) };
    assert!(lost.text.starts_with("log: ") && lost.text.contains(" of 100 unsynced bytes"), "{lost}");
    assert!(lines(&scenario("at 0.4s power-off n2\nend 1s"), "disk-lost", 2).is_empty());
}

#[test]
fn buggify_points_fire_only_if_enabled_and_until_the_heal() {
    let fired = |setting: &str| {
        let outcome = scenario(&format!("set buggify {setting}\nat 3s crash n1\nat 4s heal\nend 8s"));
        Vec::from_iter(outcome.lines.iter().filter(|line| line.kind == "buggify").map(|line| line.at))
    };
    let times = fired("other,tick");
    assert!(times.len() > 4 && times.iter().all(|at| at.0 <= 4_000_000), "{times:?}");
    assert_eq!((fired("off"), fired("other")), (vec![], vec![]));
}

#[test]
fn leaders_have_a_lane() {
    let duties = scenario("at 0.1s crash n1\nat 0.1s crash n2\nend 1s").recording.unwrap().duties;
    let both = vec![HostId(0), HostId(3)];
    assert_eq!(duties[0].hosts, [(Moment(500_000), both), (Moment(750_000), Vec::new())]);
}

#[test]
fn a_lost_write_is_dated_and_its_page_has_the_conflicting_operations() {
    let overrides = Overrides { plant: Some("ack-before-fsync".into()), ..Overrides::default() };
    let fails =
        |seed: &u64| run_seed::<DenseKit<Node>>(*seed, &overrides, false).unwrap().verdict != Verdict::Passed;
    let (kit, plan) = prepare::<DenseKit<Node>>((1..=50).find(fails).unwrap(), &overrides).unwrap();
    let outcome = play_in(Run::recorded(kit, &plan.setup), &plan, Moment::NEVER);
    let failed_at = outcome.failed_at.unwrap();
    assert!(outcome.lines.iter().any(|line| line.at == failed_at && line.kind == "answer"), "{failed_at}");

    let (mut html, heading) = (Vec::new(), Heading { title: "", again: "", traced: "" });
    page::write_plan::<DenseKit<Node>>(heading, &outcome, &plan, &mut html).unwrap();
    let html = String::from_utf8(html).unwrap();
    let data = html.split_once("id=\"data\">").unwrap().1.split_once("</script>").unwrap().0;
    let data: serde_json::Value = serde_json::from_str(data).unwrap();
    let conflicting: Vec<_> =
        data["operations"].as_array().unwrap().iter().filter(|it| it["conflicts"] == true).collect();
    let wrong = conflicting.iter().find(|it| it["is_wrong"] == true).unwrap();
    assert_eq!(
        (&wrong["to"], &wrong["key"], &wrong["server"]),
        (&failed_at.0.into(), &"x".into(), &0.into())
    );
    let shown = data["focus"][0].as_u64()..=data["focus"][1].as_u64();
    assert!(conflicting.len() > 1 && conflicting.iter().all(|it| shown.contains(&it["from"].as_u64())));
}

#[test]
fn the_guide_shows_only_code_that_is_compiled() {
    let guide = std::fs::read_to_string(crate::root().join("docs/simulator/library.md")).unwrap();
    let sources = [include_str!("guide_example.rs"), include_str!("../../examples/store/main.rs")];
    let blocks: Vec<_> =
        guide.split("```rust\n").skip(1).map(|rest| rest.split_once("```").unwrap().0).collect();
    assert!(!blocks.is_empty());
    for block in blocks {
        assert!(sources.iter().any(|source| source.contains(block)), "no source file has:\n{block}");
    }
}
