//! Single words of a scenario.

use std::time::Duration;

/// What a scenario can name. Its addresses stand for the bed's, in their order.
pub(super) struct Cluster {
    pub(super) nodes: usize,
    pub(super) addresses: Vec<String>,
}

impl Cluster {
    /// `n2`
    pub(super) fn host(&self, word: &str) -> Result<usize, String> {
        (0..self.nodes)
            .find(|node| word == format!("n{node}"))
            .ok_or_else(|| format!("`{word}` is no node of the cluster"))
    }

    /// `n2` or `all`
    pub(super) fn hosts(&self, word: &str) -> Result<Vec<usize>, String> {
        Ok(if word == "all" { (0..self.nodes).collect() } else { vec![self.host(word)?] })
    }

    /// A public address as its place among the bed's.
    pub(super) fn place(&self, word: &str) -> Result<usize, String> {
        let found = self.addresses.iter().position(|address| address == word);
        found.ok_or_else(|| format!("`{word}` is none of the public addresses the scenario began with"))
    }
}

/// `1m40s`, `250ms`.
pub(super) fn span(word: &str) -> Result<Duration, String> {
    let wrong = || format!("`{word}` is no time: `10s`, `250ms`");
    let (mut total, mut rest) = (Duration::ZERO, word);
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.').ok_or_else(wrong)?;
        let number: f64 = rest[..digits].parse().map_err(|_| wrong())?;
        let unit = &rest[digits..];
        let letters = unit.find(|c: char| c.is_ascii_digit()).unwrap_or(unit.len());
        let seconds = match &unit[..letters] {
            "h" => 3600.0,
            "m" => 60.0,
            "s" => 1.0,
            "ms" => 1e-3,
            "us" => 1e-6,
            _ => return Err(wrong()),
        };
        total += Duration::try_from_secs_f64(number * seconds).map_err(|_| wrong())?;
        rest = &unit[letters..];
    }
    if word.is_empty() { Err(wrong()) } else { Ok(total) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_they_print() {
        for (word, millis) in [("1m40s", 100_000), ("250ms", 250), ("1.5s", 1500), ("1h", 3_600_000)] {
            assert_eq!(span(word), Ok(Duration::from_millis(millis)), "{word}");
        }
        assert!(span("10").is_err() && span("x").is_err() && span("").is_err());
    }
}
