//! `--planned`: the gap that a planned move causes, and the connections that it breaks, beside keepalived.

use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{
    Client, Damage, Error, FAULT_FILE, IdleConnections, Options, Program, Testbed, comes_true, has_keepalived,
};

use super::situations::phase;
use super::tables::{counts, spread};
use super::{Args, EQUAL_ADVERT_MS};

const ASK_EVERY: Duration = Duration::from_micros(200);
const TIMEOUT: Duration = Duration::from_secs(30);
/// Time for a cluster to become calm, and for the holder to tell the others of new connections.
const SETTLE: Duration = Duration::from_secs(1);
const TRACK: Duration = Duration::from_secs(2);
/// How long the client goes on once the address is back. The old holder may still be closing sockets.
const AFTER: Duration = Duration::from_millis(500);
/// An idle client that is not reset within this time is left waiting.
const RESET_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the check fails, and how many connections are open then.
const FAILURE: Duration = Duration::from_millis(1_500);
const FAILURE_CONNECTIONS: usize = 1_000;

/// What happens to the holder.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Event {
    Drain,
    Stop,
    /// Its check fails for a moment, while that of all others is down.
    Check,
}

/// An event in one cluster, with the gap in milliseconds and the damage of each run.
struct Row<'a> {
    bed: &'a Testbed,
    event: Event,
    connections: usize,
    runs: Vec<(f64, Damage)>,
}

/// Measures one row at a time, all of them in each run.
pub(super) fn table(args: &Args, options: &Options) -> Result<String, Error> {
    has_keepalived()?;
    if options.programs.len() < 2 {
        return Err(Error::new("a move needs two hosts"));
    }
    let ours = Testbed::without_ctdb(&args.name, &Options { public: 1, ..options.clone() })?;
    let check =
        format!("[[check]]\nname = \"fault\"\nfile = {FAULT_FILE:?}\nat-most = 0\nevery = \"100ms\"\n");
    ours.write_files(&(ours.cluster_file("") + &check))?;
    let programs = vec![Program::Keepalived { advert_ms: EQUAL_ADVERT_MS }; ours.len()];
    let theirs =
        Testbed::up(&format!("{}-vrrp", args.name), &Options { programs, public: 1, ..options.clone() })?;
    theirs.one_virtual_router(EQUAL_ADVERT_MS)?;
    ours.start_all()?;
    theirs.start_all()?;

    let row = |(bed, event), connections| Row { bed, event, connections, runs: Vec::new() };
    let moves = [(&ours, Event::Drain), (&ours, Event::Stop), (&theirs, Event::Stop)];
    let mut rows: Vec<_> =
        args.connections.iter().flat_map(|&count| moves.map(|one| row(one, count))).collect();
    rows.extend([&ours, &theirs].map(|bed| row((bed, Event::Check), FAILURE_CONNECTIONS)));
    for _ in 0..args.runs {
        for row in &mut rows {
            let (gap, damage) = row.measure().inspect_err(|_| row.bed.print_logs())?;
            eprintln!(
                "{}: {gap:.1} ms, {} broken, {} not reset",
                row.title(", "),
                damage.broken,
                damage.stranded
            );
            row.runs.push((gap, damage));
        }
    }
    Ok(format!(
        "\n{} hosts; median (least to most) of {} runs; keepalived sends an advert every {EQUAL_ADVERT_MS} ms\n\n\
         | program | event | connections | gap, ms | times keepalived's | broken | of those, not reset |\n\
         |---|---|--:|--:|--:|--:|--:|\n{}",
        ours.len(),
        args.runs,
        rows.iter().filter(|row| !row.runs.is_empty()).map(|row| row.line(&rows)).collect::<String>()
    ))
}

impl Row<'_> {
    /// One run, from a healthy cluster until the event is undone.
    fn measure(&self) -> Result<(f64, Damage), Error> {
        let (bed, address) = (self.bed, self.bed.addresses()[0]);
        let holder = settled_holder(bed)?;
        let set_other_checks = |fails| {
            (0..bed.len()).filter(|node| *node != holder).try_for_each(|node| set_check(bed, node, fails))
        };
        set_other_checks(self.event == Event::Check)?;
        let measured =
            IdleConnections::during(bed, holder, address.into(), self.connections, RESET_TIMEOUT, || {
                if self.connections > 0 {
                    sleep(TRACK);
                }
                self.gap_ms(holder)
            })?;
        match self.event {
            Event::Drain => standin(bed, holder, "undrain")?,
            Event::Stop => bed.start(holder)?,
            Event::Check => set_other_checks(false)?,
        }
        Ok(measured)
    }

    fn gap_ms(&self, holder: usize) -> Result<f64, Error> {
        let bed = self.bed;
        let client = Client::precise(bed, bed.addresses(), ASK_EVERY)?;
        client.wait(Instant::now(), TIMEOUT, |all| all[0].1 == Some(holder))?;
        // At any moment between two heartbeats.
        sleep(phase() / 25);
        let start = Instant::now();
        match self.event {
            Event::Drain => standin(bed, holder, "drain")?,
            Event::Stop => bed.stop(holder)?,
            Event::Check => {
                set_check(bed, holder, true)?;
                sleep(FAILURE);
                set_check(bed, holder, false)?;
            }
        }
        let returns = self.event == Event::Check;
        client.wait(start, TIMEOUT, |all| all[0].1.is_some_and(|node| (node == holder) == returns))?;
        sleep(AFTER);
        let end = Instant::now();
        Ok(client.downtime(bed.addresses(), start, end).as_secs_f64() * 1e3)
    }

    fn title(&self, separator: &str) -> String {
        let event = match self.event {
            Event::Drain => "drain",
            Event::Stop => "stop",
            Event::Check => "a check fails for 1.5 s",
        };
        let program = if is_keepalived(self.bed) { "keepalived" } else { "Standin" };
        [program, event, &self.connections.to_string()].join(separator)
    }

    fn gaps(&self) -> [f64; 3] {
        spread(&self.runs.iter().map(|(gap, _)| *gap).collect::<Vec<_>>())
    }

    fn line(&self, rows: &[Self]) -> String {
        let [least, median, most] = self.gaps();
        let is_baseline = |row: &&Self| {
            is_keepalived(row.bed) && (row.event, row.connections) == (Event::Stop, self.connections)
        };
        let baseline = rows.iter().find(is_baseline).filter(|_| self.event != Event::Check);
        let ratio = baseline.map_or("-".into(), |row| format!("{:.2}", median / row.gaps()[1]));
        let count = |of: fn(&Damage) -> usize| {
            counts(&self.runs.iter().map(|(_, damage)| of(damage) as f64).collect::<Vec<_>>())
        };
        format!(
            "| {} | {median:.1} ({least:.1} to {most:.1}) | {ratio} | {} | {} |\n",
            self.title(" | "),
            count(|damage| damage.broken),
            count(|damage| damage.stranded)
        )
    }
}

/// Waits until all hosts are ready, and returns the holder. With keepalived that is the first host.
fn settled_holder(bed: &Testbed) -> Result<usize, Error> {
    let holder = || {
        let has_address = |node: &usize| bed.reachable_on(*node).is_ok_and(|all| !all.is_empty());
        let [holder] = (0..bed.len()).filter(has_address).collect::<Vec<_>>()[..] else { return None };
        // Not `well`: a warning about stalls lasts for a minute.
        let is_ready = |node| {
            bed.status(node).is_ok_and(|status| status.nodes.iter().all(|node| node.problem_kinds.is_empty()))
        };
        (if is_keepalived(bed) { holder == 0 } else { (0..bed.len()).all(is_ready) }).then_some(holder)
    };
    let settled = comes_true(TIMEOUT, || holder().is_some()).then(|| sleep(SETTLE)).and_then(|()| holder());
    settled.ok_or_else(|| Error::new(format!("the cluster {} does not become healthy", bed.name())))
}

fn set_check(bed: &Testbed, node: usize, fails: bool) -> Result<(), Error> {
    let path = bed.folder(node).join("etc").join(Path::new(FAULT_FILE).file_name().unwrap_or_default());
    fs::write(&path, if fails { "1\n" } else { "0\n" })
        .map_err(|why| Error::new(format!("{}: {why}", path.display())))
}

fn standin(bed: &Testbed, node: usize, command: &str) -> Result<(), Error> {
    let output = bed.run_standin(node, &format!("{command} {node}"))?;
    if output.ok() {
        Ok(())
    } else {
        Err(Error::new(format!("standin {command}: {}{}", output.out, output.err)))
    }
}

fn is_keepalived(bed: &Testbed) -> bool {
    matches!(bed.program(0), Program::Keepalived { .. })
}
