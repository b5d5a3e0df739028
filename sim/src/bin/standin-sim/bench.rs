//! How fast the simulator is: a day of an idle cluster, a host of it losing power now and then;
//! and whether the idle cluster says as much as a real one.
//!
//! Each row runs in a process of its own, so that its peak memory is its own, and runs its plan
//! twice: once for the time, once with every allocation counted. Both take the same way as a
//! seed of `sim` does, and must come to the same trace hash.

use std::fs;
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use standin_core::time::Duration;
use standin_sim::campaign::run_plan;
use standin_sim::kit::{IdleRate, Kit};
use standin_sim::plan::{NODES_MAX, Plan, Setup, Step, StepAction};
use standin_sim::run::Run;
use standin_sim::world::fault::{Fault, Target};
use standin_sim::world::ids::HostId;
use standin_sim::world::time::Moment;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::cli::option_values::{Span, hours, small, within};
use standin_sim_engine::cli::output_file::AtomicFile;
use standin_sim_engine::cli::report::{Paint, columns, grouped, long, rate, section, spinner};
use standin_sim_engine::cli::{CRASH, Refusal, print, wall_clock};
use standin_sim_gossip::GossipKit;

mod allocation;
mod baseline;
mod figures;
mod gossip;
mod membership;

/// Measure the simulator: an idle cluster in which a host loses power every 10 minutes.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = LONG)]
pub(crate) struct Bench {
    /// The protocol to simulate.
    #[arg(long, value_name = "NAME", default_value = CtdbKit::NAME,
          value_parser = [CtdbKit::NAME, GossipKit::NAME])]
    protocol: String,
    /// Cluster sizes, 1 to 250 each, separated by commas; by default 3,16,64, and for --gossip rest those measured
    /// of Redis.
    #[arg(long, value_name = "LIST", value_delimiter = ',',
          value_parser = small(1, NODES_MAX))]
    nodes: Vec<u32>,
    /// Simulated hours, up to 10000, fractions allowed; by default 24, or 1 with more than 16 nodes.
    #[arg(long, value_name = "H", value_parser = hours, conflicts_with = "quick")]
    hours: Option<Span>,
    /// One simulated hour.
    #[arg(long)]
    quick: bool,
    /// Measure the allocation of public addresses instead.
    #[arg(long, conflicts_with_all = ["protocol", "nodes", "hours", "quick"])]
    allocation: bool,
    /// Compare simulated downtime and delays with measurements of real ctdbd instead.
    #[arg(long, conflicts_with_all = ["protocol", "nodes", "hours", "quick", "allocation"])]
    figures: bool,
    /// Measure the cost of node discovery in five topologies, at these sizes, 2 to
    /// 2000 each.
    #[arg(long, value_name = "LIST", num_args = 0..=1, default_missing_value = "10,100,1000",
          value_delimiter = ',', value_parser = small(2, 2_000),
          conflicts_with_all = ["protocol", "nodes", "hours", "quick", "allocation", "figures"])]
    membership: Option<Vec<u32>>,
    /// Measure Redis Cluster's gossip instead: these parts, or all but `large` and `thousand`, which
    /// take minutes.
    #[arg(long, value_name = "PARTS", num_args = 0..=1, value_delimiter = ',',
          default_missing_value = "rest,deaths,packets",
          conflicts_with_all = ["protocol", "hours", "quick", "allocation", "figures", "membership"])]
    gossip: Option<Vec<gossip::Part>>,
    /// The node timeout of --gossip rest --nodes, 1s to 600s.
    #[arg(long, value_name = "SECONDS", requires_all = ["gossip", "nodes"], default_value = "15s",
          value_parser = |text: &str| within(1, 600)(text.strip_suffix('s').unwrap_or(text)))]
    node_timeout: u64,
    /// Number of seeds for each situation of --figures and each failure of --gossip, 1 to 10000.
    #[arg(long, value_name = "N", value_parser = within(1, 10_000), default_value = "40")]
    seeds: u64,
    /// Write the rows as one JSON object.
    #[arg(long, value_name = "FILE")]
    json: Option<std::path::PathBuf>,
    /// Measure one size in this process and print it as JSON.
    #[arg(long, value_name = "NODES", hide = true, value_parser = small(1, NODES_MAX))]
    one: Option<u32>,
}

const LONG: &str = "\
An event is one input handled by one machine. CPU time is that of the one
thread that runs; checks and the trace hash are on. Peak memory is a process's
of its own for each row. Allocations are counted in a second run, whose hash
must be the first one's. The bare loop is the upper bound: the same traffic
through a binary heap, without protocol, codec, TCP, faults, checks and hash,
measured in the same process. The packets are counted between nodes in which
nothing happens, over 5 minutes, after 2.
`sim bench` measures how soon planted bugs are found.

Exit status: 0 if every run passed and repeated; otherwise as for `sim`, and 1
if a run did not repeat. With --figures: 0 whatever the results, or 2 if a
situation could not be arranged.";

/// Everything about a row.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Row {
    nodes: u32,
    events: u64,
    simulated_us: u64,
    cpu_ns: u64,
    events_per_second: u64,
    simulated_per_cpu_second: u64,
    peak_kib: Option<u64>,
    allocations: u64,
    /// The bare loop's events a second on the same traffic.
    bare_per_second: u64,
    /// Packets a second between nodes while nothing happens, in tenths: here, as reckoned, and
    /// as captured from a real cluster.
    idle_tenths: u64,
    reckoned_tenths: Option<u64>,
    captured_tenths: Option<u64>,
    hash: String,
    /// The second run's.
    hash_again: String,
    status: u8,
    what: String,
}

/// What a bench ends with: its exit status, and its figures for `--json`.
type Measured = (u8, Value);

/// Does what `bench` was asked for.
pub(crate) fn run(args: &Bench) -> Result<u8, Refusal> {
    if let Some(nodes) = args.one {
        let measure =
            if args.protocol == GossipKit::NAME { measure::<GossipKit> } else { measure::<CtdbKit> };
        print(&format!("{}\n", json!(measure(nodes, span(args, nodes))?)));
        return Ok(0);
    }
    let file = args.json.as_deref().map(AtomicFile::begin).transpose()?;
    let (cpu, cores) = (processor(), crate::cores());
    let machine = format!("{cpu}, {cores} cores");
    let (status, all) = if args.allocation {
        allocation::run(&machine)
    } else if args.figures {
        figures::run(args.seeds)
    } else if let Some(parts) = &args.gossip {
        gossip::run(&machine, parts, args)
    } else if let Some(sizes) = &args.membership {
        membership::run(sizes)?
    } else {
        speed(args, &cpu, cores)?
    };
    if let Some(file) = file {
        file.finish(|out| writeln!(out, "{all:#}"))?;
    }
    Ok(status)
}

/// Does some work, with a sign of life on a terminal meanwhile.
fn with_spinner<T>(message: &str, work: impl FnOnce() -> T) -> T {
    let spinner = spinner(message.to_owned());
    let done = work();
    spinner.finish_and_clear();
    done
}

/// A cell of a table: its column's heading, and its text.
type Cell = (&'static str, String);

/// Rows in columns under their headings.
fn table<const N: usize>(rows: impl IntoIterator<Item = [Cell; N]>) -> String {
    let mut rows = rows.into_iter().peekable();
    let headings = rows.peek().map(|row| row.iter().map(|(heading, _)| (*heading).to_owned()).collect());
    let texts = rows.map(|row| row.map(|(_, text)| text).to_vec());
    columns(&headings.into_iter().chain(texts).collect::<Vec<_>>())
}

/// Measures the simulator's speed at each size and prints the tables.
fn speed(args: &Bench, cpu: &str, cores: usize) -> Result<Measured, Refusal> {
    let paint = Paint::stdout();
    print(&format!(
        "{}\n{cpu}, {cores} cores\na host without power for 60s every 10m\n\n",
        paint.bold(&format!("{} bench", args.protocol)),
    ));
    let sizes = if args.nodes.is_empty() { &[3, 16, 64] } else { &args.nodes[..] };
    let rows = sizes.iter().map(|&nodes| with_spinner(&format!("{nodes} nodes run"), || child(args, nodes)));
    let rows: Vec<Row> = rows.collect::<Result<_, _>>()?;
    print(&table(rows.iter().map(cells)));
    let idle = table(rows.iter().map(idle_cells));
    print(&section(paint, "packets a second between idle nodes", &idle));
    let mut status = 0;
    for row in &rows {
        let what = if row.status != 0 {
            format!("the run failed: {}", row.what)
        } else if row.hash != row.hash_again {
            format!("the second run's trace hash is {}", row.hash_again)
        } else {
            continue;
        };
        print(&format!("\n{}  {} nodes: {what}\n", paint.bad("FAILED"), row.nodes));
        status = status.max(row.status.max(1));
    }
    // No build leaves assertions out.
    let all = json!({
        "protocol": args.protocol, "cpu": cpu, "cores": cores, "rows": rows, "assertions": true,
    });
    Ok((status, all))
}

/// How much is simulated.
fn span(args: &Bench, nodes: u32) -> Duration {
    match &args.hours {
        Some(hours) => hours.span,
        None if args.quick || nodes > 16 => Duration::from_secs(3_600),
        None => DAY,
    }
}

const DAY: Duration = Duration::from_secs(86_400);

fn tenths(tenths: u64) -> String {
    format!("{}.{}", grouped(tenths / 10), tenths % 10)
}

fn idle_cells(row: &Row) -> [Cell; 4] {
    let or_dash = |rate: Option<u64>| rate.map_or_else(|| "-".to_owned(), tenths);
    [
        ("nodes", row.nodes.to_string()),
        ("simulated", tenths(row.idle_tenths)),
        ("reckoned", or_dash(row.reckoned_tenths)),
        ("captured", or_dash(row.captured_tenths)),
    ]
}

fn cells(row: &Row) -> [Cell; 11] {
    let day_tenths = u128::from(row.cpu_ns) * u128::from(DAY.as_micros())
        / u128::from(row.simulated_us.max(1))
        / 100_000_000;
    let ten_thousandths = u128::from(row.allocations) * 10_000 / u128::from(row.events.max(1));
    [
        ("nodes", row.nodes.to_string()),
        ("simulated", long(Duration(row.simulated_us))),
        ("events", grouped(row.events)),
        ("events/s", grouped(row.events_per_second)),
        ("sim s/CPU s", grouped(row.simulated_per_cpu_second)),
        ("CPU s", format!("{}.{:02}", row.cpu_ns / 1_000_000_000, row.cpu_ns / 10_000_000 % 100)),
        ("24h take", tenths(u64::try_from(day_tenths).unwrap_or(u64::MAX)) + "s"),
        ("peak MiB", row.peak_kib.map_or_else(|| "?".to_owned(), |kib| tenths((kib * 10 + 512) / 1_024))),
        ("alloc/event", format!("{}.{:04}", ten_thousandths / 10_000, ten_thousandths % 10_000)),
        ("bare loop/s", grouped(row.bare_per_second)),
        ("trace hash", row.hash.clone()),
    ]
}

/// Measures one size in a process of its own.
fn child(args: &Bench, nodes: u32) -> Result<Row, Refusal> {
    let refuse = |why: String| Refusal { status: CRASH, said: format!("the run of {nodes} nodes: {why}") };
    let program = std::env::current_exe().map_err(|why| refuse(why.to_string()))?;
    let mut command = Command::new(program);
    command.args(["bench", "--protocol", &args.protocol, "--one", &nodes.to_string()]);
    if args.quick {
        command.arg("--quick");
    } else if let Some(hours) = &args.hours {
        command.args(["--hours", &hours.text]);
    }
    command.stdin(Stdio::null()).stderr(Stdio::inherit());
    let done = command.output().map_err(|why| refuse(why.to_string()))?;
    serde_json::from_slice(&done.stdout).map_err(|_| refuse(format!("ended with {}", done.status)))
}

fn measure<K: Kit>(nodes: u32, span: Duration) -> Result<Row, Refusal> {
    let plan = plan::<K>(nodes, span);
    let (timed, cpu) = wall_clock::cpu_of(|| run_plan::<K>(&plan, false));
    let peak_kib = peak_kib();
    let timed = timed?;
    let mut counted = None;
    let allocated = allocation_counter::measure(|| counted = Some(run_plan::<K>(&plan, false)));
    let hash_again = counted.expect("it was measured")?.hash;
    let nanos = cpu.as_nanos();
    let ((bare, _), bare_cpu) = wall_clock::cpu_of(|| std::hint::black_box(baseline::bare_loop(nodes, span)));
    let reckoned = K::idle_rate(nodes);
    Ok(Row {
        idle_tenths: idle::<K>(nodes)?,
        reckoned_tenths: reckoned.map(|IdleRate { tenths, .. }| tenths),
        captured_tenths: reckoned.and_then(|rate| rate.captured_tenths),
        bare_per_second: rate(bare, bare_cpu.as_nanos()),
        nodes,
        events: timed.counts.events,
        simulated_us: timed.simulated.as_micros(),
        cpu_ns: u64::try_from(nanos).unwrap_or(u64::MAX),
        events_per_second: rate(timed.counts.events, nanos),
        simulated_per_cpu_second: rate(timed.simulated.as_micros(), nanos) / 1_000_000,
        peak_kib,
        allocations: allocated.count_total,
        hash: format!("{:016x}", timed.hash),
        hash_again: format!("{hash_again:016x}"),
        status: timed.verdict.exit_status(),
        what: timed.verdict.what().to_owned(),
    })
}

const SEED: u64 = 1;
const BETWEEN_CUTS: Duration = Duration::from_secs(600);
const WITHOUT_POWER: Duration = Duration::from_secs(60);

/// From when on and for how long idle nodes are listened to. What is said every second, every
/// five and every fifteen comes up equally often in it.
const QUIET_AT: Moment = Moment(120_000_000);
const LISTENED: Duration = Duration::from_secs(300);

/// Packets a second between the nodes of a healthy cluster, in tenths.
fn idle<K: Kit>(nodes: u32) -> Result<u64, Refusal> {
    let setup = Setup { seed: SEED, nodes, settings: Vec::new(), plant: None };
    let mut run = Run::new(K::new(&setup)?, &setup, false);
    run.start();
    run.until(QUIET_AT, |_| true);
    let before = run.world.counts.segments;
    run.until(QUIET_AT + LISTENED, |_| true);
    let packets = run.world.counts.segments - before;
    Ok((packets * 10 + LISTENED.as_secs() / 2) / LISTENED.as_secs())
}

/// Every 10 minutes the next host is without power for a minute.
fn plan<K: Kit>(nodes: u32, span: Duration) -> Plan<K::Action> {
    let heal_at = Moment::START + span;
    let setup = Setup { seed: SEED, nodes, settings: Vec::new(), plant: None };
    let mut steps = Vec::new();
    for turn in 1.. {
        let at = Moment::START + BETWEEN_CUTS.times(turn);
        if at + WITHOUT_POWER >= heal_at {
            break;
        }
        let host = Target::One(HostId(((turn - 1) % u64::from(nodes)) as u32));
        let step = |at, fault, family| Step { at, deed: StepAction::Fault(fault), family };
        steps.push(step(at, Fault::PowerOff(host), Some("power")));
        steps.push(step(at + WITHOUT_POWER, Fault::PowerOn(host), None));
    }
    Plan { setup, steps, families: vec!["power"], heal_at }
}

/// The most memory this process has held, where the system tells.
fn peak_kib() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().strip_suffix("kB")?.trim().parse().ok()
}

/// The processor's name.
fn processor() -> String {
    let told = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = told.lines().find_map(|line| line.strip_prefix("model name")?.split_once(':'));
    model.map_or("an unknown processor", |(_, name)| name.trim()).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_protocol::TickerKit;

    #[test]
    fn the_hosts_lose_power_in_turn() {
        let plan = plan::<TickerKit>(3, Duration::from_secs(3_600));
        let text = plan.to_string();
        assert_eq!(plan.steps.len(), 10, "{text}");
        assert!(text.contains("at 600s power-off n0\nat 660s power-on n0\nat 1200s power-off n1"), "{text}");
        assert!(text.ends_with("at 3060s power-on n1\nat 3600s heal\n"), "{text}");
    }

    #[test]
    fn a_measured_plan_repeats() {
        let row = measure::<TickerKit>(2, Duration::from_secs(3_600)).unwrap();
        assert_eq!((row.status, row.hash.clone()), (0, row.hash_again.clone()));
        assert!(row.events > 7_000 && row.allocations > 0);
        assert_eq!(cells(&row).last(), Some(&("trace hash", row.hash.clone())));
        assert_eq!(idle_cells(&row).map(|(_, text)| text), ["2", "0.0", "-", "-"]);
        assert_eq!(row.hash, measure::<TickerKit>(2, Duration::from_secs(3_600)).unwrap().hash);
    }
}
