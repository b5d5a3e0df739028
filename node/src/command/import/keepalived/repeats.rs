//! Lines that stand for several: `~SEQ(X, 1, 9) …` and `~LST(X, a, b) …`.

use super::super::notes::Kind;
use super::super::notes::Place;
use super::source::Source;

/// Reads such a line once for each value.
pub(super) fn line(source: &mut Source<'_>, text: &str, place: Place, nesting: usize) -> Result<(), String> {
    let rounds = parts(text).and_then(|(kind, values, rest)| Some((rounds(kind, values)?, rest)));
    let Some((rounds, rest)) = rounds else {
        source.notes.add(
            Kind::Missing,
            place,
            "neither `~SEQ(NAME, FIRST, LAST) …` nor `~LST(NAME, VALUE, …) …`: write the lines out",
        );
        return Ok(());
    };
    for round in rounds {
        source.definitions.extend(round);
        source.line(rest, place, nesting)?;
    }
    Ok(())
}

/// The kind, what stands in brackets, the rest.
fn parts(text: &str) -> Option<(&str, &str, &str)> {
    let (kind, behind) = text.strip_prefix('~')?.split_once('(')?;
    let (values, rest) = behind.split_once(')')?;
    Some((kind.trim(), values, rest))
}

/// What is defined in each round.
type Rounds = Box<dyn Iterator<Item = Vec<(String, String)>>>;

fn rounds(kind: &str, values: &str) -> Option<Rounds> {
    let mut values = list(values).into_iter();
    let names = list(values.next()?.trim_matches(['{', '}']));
    if kind == "LST" {
        let round = move |value: String| {
            let each = list(value.trim_matches(['{', '}']));
            names.iter().cloned().zip(each).collect()
        };
        return Some(Box::new(values.map(round)));
    }
    let numbers: Vec<i64> = values.map(|value| number(&value)).collect::<Option<_>>()?;
    let toward = |first: i64, last: i64| if last < first { -1 } else { 1 };
    let (first, step, last) = match numbers[..] {
        [last] => (toward(0, last), toward(0, last), last),
        [first, last] => (first, toward(first, last), last),
        [first, step, last] if step != 0 => (first, step, last),
        _ => return None,
    };
    let written = match kind {
        "SEQ" => |value: i64| value.to_string(),
        "SEQx" => |value: i64| format!("{value:x}"),
        _ => return None,
    };
    let all = std::iter::successors(Some(first), move |value| value.checked_add(step))
        .take_while(move |value| if step > 0 { *value <= last } else { *value >= last });
    Some(Box::new(all.map(move |value| vec![(names[0].clone(), written(value))])))
}

/// What commas separate, but those within braces.
fn list(text: &str) -> Vec<String> {
    let mut depth = 0_usize;
    let parts = text.split(|letter| {
        match letter {
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        letter == ',' && depth == 0
    });
    parts.map(|part| part.trim().to_owned()).collect()
}

fn number(text: &str) -> Option<i64> {
    text.strip_prefix("0x").map_or_else(|| text.parse().ok(), |digits| i64::from_str_radix(digits, 16).ok())
}
