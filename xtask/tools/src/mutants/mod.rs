//! `mutants`: measures the simulator on bugs that nobody chose. See `docs/development/testing.md`.
//!
//! cargo-mutants generates the mutations. Its own runner would count any failing test, and measures no CPU time.

mod outcome;
mod sample;
mod tree;
mod trial;

use std::fs::File;
use std::path::Path;

use self::outcome::{Outcome, Verdict};
use self::sample::Mutant;
use self::tree::Tree;
use crate::USAGE;
use crate::failure::{Failure, at};

/// The options of `cargo xtask mutants`.
#[derive(clap::Args)]
#[command(after_help = "Examples:
  # Try 40 mutants. The same command resumes an interrupted run.
  cargo xtask mutants --seed 3
  # Try half of them, and none of the first sample
  cargo xtask mutants --seed 2 --except 1 --shard 1/2")]
pub struct Args {
    /// The seed of the sample.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The size of the sample. A mutant that does not compile is replaced.
    #[arg(long, default_value_t = sample::DEFAULT_COUNT, value_parser = clap::value_parser!(u16).range(1..))]
    count: u16,
    /// Leave out the sample of this seed. May be repeated.
    #[arg(long, value_name = "SEED")]
    except: Vec<u64>,
    /// Try part I of N of the sample. Shards on one machine share their builds and results.
    #[arg(long, value_name = "I/N", default_value = "1/1", value_parser = parse_shard)]
    shard: (usize, usize),
    /// Instead of a sample, try the mutants whose names contain this text. May be repeated.
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["seed", "count", "except"])]
    only: Vec<String>,
    /// Print the mutants without trying them, including those that would not compile.
    #[arg(long)]
    list: bool,
}

/// Tries a sample, and prints the results. Survivors are a result, not a failure.
pub fn run(root: &Path, args: &Args) -> i32 {
    measure(root, args).map_or_else(Failure::print, |()| 0)
}

fn measure(root: &Path, args: &Args) -> Result<(), Failure> {
    let tree = Tree::of(root)?;
    let all = sample::all_mutants(root)?;
    if let Some(text) = args.only.iter().find(|text| !all.iter().any(|one| one.name.contains(*text))) {
        return Err(Failure(USAGE, format!("--only {text}: no such mutant; `--list --only .rs` prints all")));
    }
    let slots = if args.only.is_empty() {
        sample::draw(&all, args.seed, args.count.into(), &args.except)
    } else {
        let named = all.iter().filter(|one| args.only.iter().any(|text| one.name.contains(text)));
        named.map(|one| vec![one]).collect()
    };
    let slots = slots.iter().skip(args.shard.0 - 1).step_by(args.shard.1);
    if slots.len() == 0 {
        return Err(Failure(USAGE, "no mutant is left: check --count, --except and --shard".into()));
    }
    if args.list {
        slots.for_each(|slot| println!("{}", slot[0].name));
        return Ok(());
    }
    println!("{} of {} mutants; results and logs are in {}", slots.len(), all.len(), tree.results.display());
    let baseline = outcome_of(&tree, None)?;
    if baseline.verdict != Verdict::Survived || !baseline.detail.is_empty() {
        return Err(format!("the code fails without a mutation: {}", baseline.detail).into());
    }
    println!("the unchanged code passes in {:.1} CPU seconds", baseline.seconds);
    let mut outcomes = Vec::new();
    for slot in slots {
        for mutant in slot {
            let outcome = outcome_of(&tree, Some(mutant))?;
            println!("{}\n  {outcome}", mutant.name);
            if outcome.verdict != Verdict::Unviable {
                outcomes.push(outcome);
                break;
            }
        }
    }
    println!("\n{}", outcome::summary(&outcomes));
    Ok(())
}

/// The saved outcome, or else that of a new trial.
fn outcome_of(tree: &Tree, mutant: Option<&Mutant>) -> Result<Outcome, Failure> {
    let directory =
        tree.results.join(mutant.map_or_else(|| "unchanged".into(), |one| format!("{:016x}", one.id)));
    std::fs::create_dir_all(&directory).map_err(at(&directory))?;
    let lock = File::open(&directory)?;
    lock.lock()?;
    let file = directory.join("outcome.json");
    if let Some(saved) = Outcome::load(&file) {
        return Ok(saved);
    }
    let outcome = trial::run(tree, mutant, &directory)?;
    outcome.save(&file, mutant.map(|one| one.name.as_str())).map_err(at(&file))?;
    Ok(outcome)
}

fn parse_shard(text: &str) -> Result<(usize, usize), &'static str> {
    text.split_once('/')
        .and_then(|(index, count)| index.parse().ok().zip(count.parse().ok()))
        .filter(|(index, count)| (1..=*count).contains(index))
        .ok_or("expected I/N with I from 1 to N, such as 1/2")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_count_from_one() {
        assert_eq!(parse_shard("2/2"), Ok((2, 2)));
        for text in ["0/2", "3/2", "1/0", "1", "a/b", ""] {
            assert!(parse_shard(text).is_err(), "{text}");
        }
    }
}
