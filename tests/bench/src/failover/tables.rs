//! What was measured, as text.

use standin_testbed::{Options, Program};

use super::situations::{Figure, Row, Situation, name};

/// Median, least and most, a column a program.
pub(super) fn beside_table(options: &Options, columns: &[(&str, &Vec<Row>)]) -> String {
    let mut text = format!(
        "\n{} nodes, {} public addresses; seconds unless said, median (least to most)\n\n{:<12}  {:<42}",
        options.programs.len(),
        options.public,
        "situation",
        "figure"
    );
    for (label, _) in columns {
        text += &format!("  {label:>20}");
    }
    text.push('\n');
    let mut kinds: Vec<(Situation, Figure)> = Vec::new();
    for (situation, figure, _) in columns.iter().flat_map(|(_, rows)| rows.iter()) {
        if !kinds.contains(&(*situation, *figure)) {
            kinds.push((*situation, *figure));
        }
    }
    for (situation, figure) in kinds {
        text += &format!("{:<12}  {:<42}", name(situation), figure.words());
        for (_, rows) in columns {
            let found = rows.iter().find(|row| row.0 == situation && row.1 == figure);
            let told = found.map_or("-".into(), |(_, _, values)| with_range(values));
            text += &format!("  {told:>20}");
        }
        text.push('\n');
    }
    text
}

/// `0.85 (0.80 to 0.93)`: median, least and most.
pub(super) fn with_range(values: &[f64]) -> String {
    let [least, median, most] = spread(values).map(seconds);
    format!("{median} ({least} to {most})")
}

/// `3 to 4`, or `3` if all counts are equal.
pub(super) fn counts(values: &[f64]) -> String {
    let [least, _, most] = spread(values);
    if least < most { format!("{least} to {most}") } else { most.to_string() }
}

/// Least, median and most.
pub(crate) fn spread(values: &[f64]) -> [f64; 3] {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let median = f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2]);
    [sorted[0], median, sorted[sorted.len() - 1]]
}

/// The same form for either program.
pub(super) fn table(options: &Options, arguments: &[&str], rows: &[Row]) -> String {
    let mut programs: Vec<&str> = options
        .programs
        .iter()
        .map(|program| match program {
            Program::Standind { strict: true, .. } => "standind --strict",
            Program::Standind { .. } | Program::Ctdbd | Program::Keepalived { .. } => program.name(),
        })
        .collect();
    programs.sort_unstable();
    programs.dedup();
    let lock = if options.lock { "a lock" } else { "no lock" };
    let tunables: String = options.tunables.iter().map(|(name, value)| format!(", {name}={value}")).collect();
    let mut text = format!(
        "\n{}: {} nodes, {} public addresses, {lock}{tunables}; seconds\n\n",
        [&[programs.join(" and ").as_str()], arguments].concat().join(" "),
        options.programs.len(),
        options.public
    );
    let line = |situation: &str, figure: &str, runs: &str, [min, median, max]: [String; 3]| {
        format!("{situation:<12}  {figure:<42}  {runs:>2}  {min:>7}  {median:>7}  {max:>7}\n")
    };
    text += &line("situation", "figure", "n", ["min", "median", "max"].map(String::from));
    for (situation, figure, values) in rows {
        text +=
            &line(&name(*situation), figure.words(), &values.len().to_string(), spread(values).map(seconds));
    }
    text
}

pub(super) fn seconds(value: f64) -> String {
    match value {
        _ if !value.is_finite() => "never".into(),
        0.0005..0.1 => format!("{value:.3}"),
        _ => format!("{value:.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_the_middle_and_the_ends() {
        let rows = [
            (Situation::CleanStop, Figure::Outage, vec![1.2, 0.8, 1.0]),
            (Situation::Kill9, Figure::Served, vec![8.0, f64::INFINITY]),
        ];
        let text = table(&Options::new(3, &Program::Ctdbd), &[], &rows);
        let lines: Vec<&str> = text.lines().skip(1).collect();
        assert_eq!(lines[0], "ctdbd: 3 nodes, 6 public addresses, no lock; seconds");
        assert!(lines[3].ends_with(" 3     0.80     1.00     1.20"), "{text}");
        assert!(lines[4].ends_with(" 2     8.00    never    never"), "{text}");
    }
}
