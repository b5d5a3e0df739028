//! `coverage`: what seeds, bursts and scenarios reach of `core/cluster` and `core/leases`. See `docs/development/testing.md`.
//!
//! `runs` builds and runs an instrumented simulator, `llvm` reads its profiles, `source` decides which code counts, and
//! `reasons` compares the functions that nothing has entered with `unentered.txt`.

mod llvm;
mod reasons;
mod runs;
mod source;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use self::llvm::{Profile, Tools};
use self::runs::Saved;
use self::source::Sources;
use crate::failure::{Failure, at};

/// The runs that the list of reasons is written for.
const SEEDS: u64 = 1_000;
const BURSTS: u64 = 2_000;
const REASONS: &str = "xtask/tools/src/coverage/unentered.txt";

/// The options of `cargo xtask coverage`.
#[derive(clap::Args)]
pub struct Args {
    /// How many seeds to run, from 1 on. With another number, functions that nothing enters are only listed.
    #[arg(long, value_name = "N", default_value_t = SEEDS, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    seeds: u64,
    /// The same for bursts.
    #[arg(long, value_name = "N", default_value_t = BURSTS, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    bursts: u64,
    /// Build and run nothing: report on the last measurement again, with the present list of reasons.
    #[arg(long, conflicts_with_all = ["seeds", "bursts"])]
    report: bool,
}

/// Returns 1 if a function that nothing enters has no reason, or if a reason is not needed.
pub fn run(root: &Path, args: &Args) -> i32 {
    measure(root, args).unwrap_or_else(Failure::print)
}

fn measure(root: &Path, args: &Args) -> Result<i32, Failure> {
    let list = root.join(REASONS);
    let reasons = reasons::parse(&fs::read_to_string(&list).map_err(at(&list))?)?;
    let tools = Tools::find(root)?;
    let saved = if args.report { Saved::open(root)? } else { Saved::measure(root, args.seeds, args.bursts)? };

    let mut sources = Sources::new(saved.sources());
    let mut profile = Profile::default();
    let mut stages = Vec::new();
    for (title, directory) in saved.stages() {
        tools.read(&saved.program(), &directory, &mut profile)?;
        stages.push((title, sources.lines(&profile)?));
    }
    print!("{}", table(&stages));
    let missed = saved.directory.join("missed.txt");
    let (_, lines) = stages.last().expect("there are three stages");
    fs::write(&missed, sources.listing(lines)).map_err(at(&missed))?;
    println!("\nThe lines that nothing has reached are in {}", missed.display());

    let unentered = sources.unentered(&profile)?;
    let (unexplained, needless) = reasons::compare(&reasons, &unentered);
    for source::Function { file, line, name } in &unexplained {
        println!("{file}:{line}: nothing enters `{name}`");
    }
    println!(
        "{} functions were not entered, {} of them without a reason",
        unentered.len(),
        unexplained.len()
    );
    if (saved.seeds, saved.bursts) != (SEEDS, BURSTS) {
        println!("That is judged only with {SEEDS} seeds and {BURSTS} bursts");
        return Ok(0);
    }
    let advice =
        format!("add a scenario that enters each such function, delete it, or give a reason in {REASONS}");
    Ok(Failure::print_all(needless.into_iter().chain((!unexplained.is_empty()).then_some(advice))))
}

/// Whether each line of each file was reached.
type Lines = BTreeMap<String, BTreeMap<usize, bool>>;

/// The share of the lines that is reached after each stage, by module and in all.
fn table(stages: &[(String, Lines)]) -> String {
    const ALL: &str = "in all";
    let mut rows: BTreeMap<&str, Vec<(usize, usize)>> = BTreeMap::new();
    for (column, (_, files)) in stages.iter().enumerate() {
        for (file, lines) in files {
            for name in [module(file), ALL] {
                let (reached, all) =
                    &mut rows.entry(name).or_insert_with(|| vec![(0, 0); stages.len()])[column];
                *reached += lines.values().filter(|is_reached| **is_reached).count();
                *all += lines.len();
            }
        }
    }
    let titles: String = stages.iter().map(|(title, _)| format!("{title:>17}")).collect();
    let mut text = format!("{:<34}{:>6}{titles}{:>8}\n", "", "lines", "missed");
    for (name, cells) in rows {
        let share =
            |&(reached, all): &(usize, usize)| format!("{:>15.1} %", 100.0 * reached as f64 / all as f64);
        let (reached, all) = cells.last().copied().unwrap_or_default();
        text += &format!(
            "{name:<34}{all:>6}{}{:>8}\n",
            cells.iter().map(share).collect::<String>(),
            all - reached
        );
    }
    text
}

/// A file's directory directly below `src`, or else `src`.
fn module(file: &str) -> &str {
    file.match_indices('/').take(4).last().map_or(file, |(end, _)| &file[..=end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_a_row_for_each_module_and_a_column_for_each_stage() {
        let stage = |title: &str, reached: usize| {
            let files = ["core/leases/src/lib.rs", "core/leases/src/a/b.rs", "core/leases/src/a/c/d.rs"];
            let lines =
                |(place, file): (usize, &str)| (file.into(), [(1, true), (2, place < reached)].into());
            (title.to_owned(), files.into_iter().enumerate().map(lines).collect())
        };
        let table = table(&[stage("seeds", 0), stage("bursts", 2)]);
        let rows: Vec<_> =
            table.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).collect();
        let expected = [
            "lines seeds bursts missed",
            "core/leases/src/ 2 50.0 % 100.0 % 0",
            "core/leases/src/a/ 4 50.0 % 75.0 % 1",
            "in all 6 50.0 % 83.3 % 1",
        ];
        assert_eq!(rows, expected);
    }
}
