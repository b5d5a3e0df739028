//! `--compare`: the README's table. Standin, keepalived and ctdbd, each with its defaults and tuned, and Pacemaker.

use std::thread::sleep;
use std::time::Duration;

use standin_testbed::{Options, Program, has_keepalived};

use super::situations::{Figure, Row, Setup, Situation, measure};
use super::tables::with_range;
use super::{Args, pacemaker, side_by_side};
use crate::failure::Failure;

/// The rows of the table.
const ROWS: [(&str, Situation, Figure); 6] = [
    ("downtime: a host loses power", Situation::Power, Figure::Outage),
    ("downtime: a cable to the clients is pulled", Situation::Cable, Figure::Outage),
    ("downtime: a daemon is stopped", Situation::CleanStop, Figure::Outage),
    ("split brain: heartbeats are cut for 60 s", Situation::Part, Figure::Twice),
    ("downtime: during that partition", Situation::Part, Figure::Outage),
    ("downtime: after that partition heals", Situation::Part, Figure::Back),
];

/// Addresses fail back, as they do with the other programs, so that each run hits a host that serves some.
const FAIL_BACK: &str = "[placement]\nreturn-home = true\nreturn-home-after = \"2s\"";

/// Starting Pacemaker keeps two cores busy, which would lengthen the others' outages of under a second. So it waits this
/// long per run: a power loss, a pulled cable and a stop take half a minute each.
const HEAD_START: Duration = Duration::from_secs(90);

/// Measures all clusters at once and prints the table; 1 if one could not be measured to the end.
pub(super) fn run(args: &Args, options: &Options) -> Result<i32, Failure> {
    has_keepalived()?;
    let running = |program| Options { programs: vec![program; options.programs.len()], ..options.clone() };
    let fast = format!("timing = \"fast\"\n{FAIL_BACK}");
    let tunables = vec![("KeepaliveInterval".into(), 1), ("KeepaliveLimit".into(), 2)];
    let columns = [
        ("standind", options.clone(), Setup::File(FAIL_BACK)),
        ("standind, fast", options.clone(), Setup::File(&fast)),
        ("keepalived", running(Program::Keepalived { advert_ms: 1_000 }), Setup::Arguments(&[])),
        ("keepalived, tuned", running(Program::Keepalived { advert_ms: 100 }), Setup::Arguments(&[])),
        ("ctdbd", running(Program::Ctdbd), Setup::Arguments(&[])),
        (
            "ctdbd, tuned",
            Options { tunables, ..running(Program::Ctdbd) },
            Setup::CtdbConf("[cluster]\n\tleader timeout = 2\n"),
        ),
    ];
    let mut situations = ROWS.map(|(_, situation, _)| situation).to_vec();
    situations.dedup();
    let pacemakers = pacemaker::configurations();
    let measured = side_by_side(columns.len() + pacemakers.len(), Duration::from_secs(1), |place| {
        let (name, mut rows) = (format!("{}-{place}", args.name), Vec::new());
        if let Some((label, options, setup)) = columns.get(place) {
            return (measure(&situations, args.runs, &name, options, *setup, &mut rows), *label, rows);
        }
        sleep(HEAD_START * args.runs as u32);
        let ((label, fencing), runs) = (pacemakers[place - columns.len()], situations.repeat(args.runs));
        (pacemaker::measure(runs, &name, options.programs.len(), fencing, &mut rows), label, rows)
    });
    let columns: Vec<_> = measured.iter().map(|(_, label, rows)| (*label, rows.as_slice())).collect();
    print!("\nseconds, median (least to most) of {} runs\n\n{}", args.runs, table(&columns));
    Ok(Failure::print_all(measured.iter().filter_map(|(done, ..)| done.as_ref().err())))
}

/// A Markdown table with a column for each cluster.
fn table(columns: &[(&str, &[Row])]) -> String {
    let labels: String = columns.iter().map(|(label, _)| format!(" {label} |")).collect();
    let mut text = format!("| |{labels}\n|---|{}\n", "---|".repeat(columns.len()));
    for (title, situation, figure) in ROWS {
        text += &format!("| {title} |");
        for (_, rows) in columns {
            let row = rows.iter().find(|row| row.0 == situation && row.1 == figure);
            text += &format!(" {} |", row.map_or("not measured".into(), |row| with_range(&row.2)));
        }
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_has_the_figure_of_its_row_or_says_that_there_is_none() {
        let rows = [
            (Situation::Part, Figure::TwiceAtEnd, vec![9.0]),
            (Situation::Part, Figure::Twice, vec![58.0, 60.0, 59.0]),
        ];
        let text = table(&[("one", &rows), ("other", &[])]);
        assert!(text.starts_with("| | one | other |\n|---|---|---|\n"), "{text}");
        assert!(text.contains("cut for 60 s | 59.00 (58.00 to 60.00) | not measured |\n"), "{text}");
        assert!(!text.contains(" 9.00"), "{text}");
    }
}
