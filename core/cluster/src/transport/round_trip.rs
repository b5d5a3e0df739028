//! Measures the round trip to a peer.

use standin_base::time::Duration;

/// A round trip is the shortest of this many, so that a stall does not count as one.
const SAMPLES: u8 = 20;

/// The round trip to one peer.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct RoundTrip {
    /// The shortest of the last complete series of samples, or any shorter one since.
    pub(crate) time: Duration,
    shortest: Duration,
    samples: u8,
}

impl RoundTrip {
    pub(crate) fn record(&mut self, time: Duration) {
        self.shortest = if self.samples == 0 { time } else { self.shortest.min(time) };
        self.samples = (self.samples + 1) % SAMPLES;
        self.time = if self.samples == 0 { self.shortest } else { self.time.min(time) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_delay_is_a_round_trip() {
        let (mut trip, ms) = (RoundTrip::default(), Duration::from_millis);
        (0..SAMPLES * 2).for_each(|index| trip.record(ms(if index % 10 == 0 { 1 } else { 90 })));
        assert_eq!(trip.time, ms(1));
        (0..SAMPLES).for_each(|_| trip.record(ms(90)));
        assert_eq!(trip.time, ms(90));
    }
}
