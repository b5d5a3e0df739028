//! Numbers and times as text reports and pages write them.

use standin_base::time::Duration;

use crate::world::time::Moment;

/// A number in groups of three: `1,234,567`.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1 host`, `1,000 hosts`.
pub fn counted(number: u64, what: &str) -> String {
    format!("{} {what}{}", grouped(number), if number == 1 { "" } else { "s" })
}

/// A measured span: `150us`, `12.3ms`, `27.3s`, `312.0s`.
pub fn measured(micros: u64) -> String {
    match as_shown(micros) {
        shown @ 0..1_000 => format!("{shown}us"),
        shown @ 1_000..1_000_000 => format!("{}.{}ms", shown / 1_000, shown / 100 % 10),
        shown => format!("{}.{}s", shown / 1_000_000, shown / 100_000 % 10),
    }
}

/// The span that [`measured`] shows for this one.
pub fn as_shown(micros: u64) -> u64 {
    let step = match micros {
        0..1_000 => 1,
        1_000..999_950 => 100,
        _ => 100_000,
    };
    micros.saturating_add(step / 2) / step * step
}

/// A long span: `45s`, `31m 12s`, `24h`, `3d 4h`, two units at most.
pub fn long(span: Duration) -> String {
    const UNITS: [(u64, &str); 4] = [(86_400, "d"), (3_600, "h"), (60, "m"), (1, "s")];
    let secs = span.as_secs();
    if secs == 0 {
        return measured(span.as_micros());
    }
    let first = UNITS.iter().position(|(unit, _)| secs >= *unit).unwrap_or(UNITS.len() - 1);
    let (unit, name) = UNITS[first];
    let mut text = format!("{}{name}", secs / unit);
    if let Some((smaller, name)) = UNITS.get(first + 1)
        && secs % unit / smaller > 0
    {
        text += &format!(" {}{name}", secs % unit / smaller);
    }
    text
}

/// How long a fault has lasted: `2.4s`, `1m 17s`.
pub(crate) fn fault_length(span: Duration) -> String {
    if span < Duration::from_secs(60) { measured(span.0) } else { long(span) }
}

/// `1.4ms to 9.0ms`, or one figure if both are the same.
pub fn range(least: String, most: String) -> String {
    if least == most { most } else { format!("{least} to {most}") }
}

/// Seconds with milliseconds: `8.799`.
pub fn in_millis(at: Moment) -> String {
    format!("{}.{:03}", at.0 / 1_000_000, at.0 / 1_000 % 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped() {
        for (number, text) in [(0, "0"), (999, "999"), (1_000, "1,000"), (1_234_567, "1,234,567")] {
            assert_eq!(grouped(number), text);
        }
    }

    #[test]
    fn spans_are_as_fine_as_they_are_short() {
        for (micros, text) in [
            (0, "0us"),
            (999, "999us"),
            (12_345, "12.3ms"),
            (999_949, "999.9ms"),
            (999_950, "1.0s"),
            (27_349_999, "27.3s"),
            (27_350_000, "27.4s"),
        ] {
            assert_eq!(measured(micros), text);
        }
        let secs = |secs| long(Duration::from_secs(secs));
        assert_eq!([secs(45), secs(1872), secs(86_399)], ["45s", "31m 12s", "23h 59m"]);
        assert_eq!([secs(3600), secs(86_400), secs(273_600)], ["1h", "1d", "3d 4h"]);
        assert_eq!(long(Duration::from_millis(1)), "1.0ms");
    }

    #[test]
    fn a_span_rounded_as_shown_is_shown_alike() {
        let mut last = 0;
        let short = (0..20_000).chain((20_000..1_200_000).step_by(7));
        for micros in short.chain((2_000_000..100_000_000).step_by(49_999)).chain([u64::MAX]) {
            let rounded = as_shown(micros);
            assert_eq!(measured(rounded), measured(micros), "{micros}");
            assert!(rounded >= last, "{micros}: the order stays");
            last = rounded;
        }
    }
}
