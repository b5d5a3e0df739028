//! The page of experiments quotes what its commands print.

use std::fs;

use crate::{output, root};

const PAGE: &str = "docs/simulator/experiments.md";

#[test]
fn each_experiment_prints_its_quoted_lines_in_order() {
    let page = fs::read_to_string(root().join(PAGE)).unwrap();
    let blocks: Vec<_> = page.split("```").skip(1).step_by(2).collect();
    assert!(!blocks.is_empty(), "{PAGE} has no experiments");
    for block in blocks {
        let experiment = block.strip_prefix("console\n$ cargo xtask ").expect("a command opens each block");
        let (command, excerpt) = experiment.split_once('\n').unwrap();
        let report = output(command);
        let mut printed = report.lines();
        for line in excerpt.lines().filter(|line| *line != "…") {
            assert!(
                printed.any(|real| real == line),
                "{PAGE} shows\n{line}\nbut `cargo xtask {command}` prints\n{report}"
            );
        }
    }
}
