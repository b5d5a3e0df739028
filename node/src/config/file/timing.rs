//! The option `timing`: its values, and what each promises and tolerates.

use std::fmt;

use serde::Serialize;
use standin_cluster::{self as machine, TimingProfile};
use standin_core::time::Duration;
use standin_leases::timing::Timing;

use super::ClusterFile;
use super::option_values::duration;
use crate::config::toml_value::{InvalidValue, Value};
use crate::net::fence::Fence;

/// How soon a silent node counts as lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Profile {
    /// Within a second.
    #[default]
    #[value(help = None)]
    Normal,
    /// In half that time, on quiet hosts.
    #[value(help = None)]
    Fast,
    /// After this time. Only in a `standin.toml`.
    #[value(skip)]
    Failover(Duration),
}

impl Profile {
    /// Its intervals.
    #[must_use]
    pub const fn timing(self) -> Timing {
        self.to_config().timing()
    }

    pub(crate) const fn to_config(self) -> TimingProfile {
        match self {
            Self::Normal => TimingProfile::Normal,
            Self::Fast => TimingProfile::Fast,
            Self::Failover(time) => TimingProfile::Failover(time),
        }
    }

    pub(super) fn read(value: &Value<'_>) -> Result<Self, InvalidValue> {
        if value.value.as_str().is_some_and(|text| !text.contains(|letter: char| letter.is_ascii_digit())) {
            return value.one_of(&[("normal", Self::Normal), ("fast", Self::Fast)]);
        }
        if let Ok(number) = value.written.parse::<f64>() {
            let unit = if number < 10.0 { "s" } else { "ms" };
            return Err(value.wrong("has no unit").meant(format!("\"{}{unit}\"", value.written)));
        }
        let time = duration(value, Timing::FAILOVER_MIN..=Timing::FAILOVER_MAX)?;
        if !time.as_micros().is_multiple_of(1_000) {
            return Err(value.wrong("is not a whole number of milliseconds"));
        }
        Ok(Self::Failover(time))
    }
}

/// What a timing means on a host.
#[derive(Debug, Serialize)]
pub(crate) struct Tolerance {
    /// The value of the option.
    pub(crate) name: String,
    /// How long the other nodes wait for a host that has lost power.
    failover_ms: u64,
    tolerated_stall_ms: u64,
    tolerated_round_trip_ms: u64,
    tolerated_loss_percent: u32,
    #[serde(skip)]
    fence: Fence,
}

impl Tolerance {
    /// The conditions under which no lease is lost.
    pub(crate) fn limits(&self) -> String {
        format!(
            "stalls of {} ms, round trips of {} ms, or {} % packet loss",
            self.tolerated_stall_ms, self.tolerated_round_trip_ms, self.tolerated_loss_percent
        )
    }
}

impl fmt::Display for Tolerance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; fails over after {} ms; tolerates {}", self.name, self.failover_ms, self.limits())
    }
}

impl ClusterFile {
    /// For a host that serves addresses and uses this fence; by default the file's, or else the packet fence.
    pub(crate) fn tolerance(&self, fence: Option<Fence>) -> Tolerance {
        let fence = fence.or(self.fence).unwrap_or(Fence::Packets);
        let server = self.nodes.iter().find(|node| !self.witnesses.contains(node));
        let timing = match server {
            Some(node) => self.to_config().lease_timing(*node, fence_to_config(fence)),
            None => self.timing.timing(),
        };
        let stall = fence_to_config(fence).tolerated_stall(&timing);
        Tolerance {
            name: self.timing.to_config().to_string(),
            failover_ms: timing.grant().as_micros().div_ceil(1_000),
            tolerated_stall_ms: stall.as_micros() / 1_000,
            tolerated_round_trip_ms: timing.tolerated_round_trip().as_micros() / 1_000,
            tolerated_loss_percent: timing.tolerated_loss_percent(),
            fence,
        }
    }

    /// Why a duration does not give what it seems to promise on such a host.
    pub(crate) fn timing_warnings(&self, tolerance: &Tolerance) -> Vec<String> {
        let (Profile::Failover(wanted), mut warnings) = (self.timing, Vec::new()) else { return Vec::new() };
        let Tolerance { name, failover_ms, tolerated_stall_ms, fence, .. } = tolerance;
        if *fence != Fence::Packets && failover_ms * 1_000 > wanted.as_micros() / 4 * 5 {
            warnings.push(format!(
                "with the fence `{}` failover takes {failover_ms} ms instead of {name}, and a stall of more than \
                 {tolerated_stall_ms} ms resets all connections (expected the packet fence, or a longer `timing`)",
                fence.name()
            ));
        }
        let timing = self.timing.timing();
        if fence_to_config(*fence).tolerated_stall(&timing) < timing.tolerated_stall() {
            warnings.push(format!(
                "with the fence `kernel` a stall of more than {tolerated_stall_ms} ms removes the addresses, however \
                 long `timing` is (expected the packet fence)"
            ));
        }
        if self.nodes.len() == 2 && wanted < Timing::FAST.lease {
            warnings.push(format!(
                "in a two-node cluster, a network outage of {name} is enough for split brain with this `timing`, \
                 if it stops beacons too (expected a third node, or a longer `timing`)"
            ));
        }
        warnings
    }
}

pub(crate) const fn fence_to_config(fence: Fence) -> machine::Fence {
    match fence {
        Fence::Packets => machine::Fence::Packets,
        Fence::Guard => machine::Fence::Guard,
        Fence::Kernel => machine::Fence::Kernel,
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;

    fn file(options: &str) -> Result<ClusterFile, String> {
        let text = format!("nodes = ['10.0.0.1', '10.0.0.2', '10.0.0.3']\n{options}\n");
        parse(&text).map_err(|problems| problems.render("file", &text))
    }

    /// Generates the manual's table of failover times.
    #[test]
    fn the_reference_pages_are_current() {
        // Rounds down, so that the table promises no more than a timing tolerates.
        let time = |millis: u64| match (millis / 1_000, millis % 1_000 / 100) {
            (0, _) => format!("{millis} ms"),
            (seconds, 0) => format!("{seconds} s"),
            (seconds, tenths) => format!("{seconds}.{tenths} s"),
        };
        let mut text = String::from(
            "\n| `timing` | wait | tolerated stall | round trip | packet loss | use it for |\n\
             |---|--:|--:|--:|--:|---|\n",
        );
        for (name, purpose) in [
            ("30ms", "physical hosts on one switch"),
            ("100ms", "dedicated hosts on one switch"),
            ("fast", "lightly loaded hosts"),
            ("normal", "most clusters"),
            ("1s", "distant sites"),
            ("5s", "virtual machines that pause"),
        ] {
            let row = file(&format!("timing = '{name}'")).unwrap().tolerance(None);
            text += &format!(
                "| `\"{name}\"` | {} | {} | {} | {} % | {purpose} |\n",
                time(row.failover_ms),
                time(row.tolerated_stall_ms),
                time(row.tolerated_round_trip_ms),
                row.tolerated_loss_percent
            );
        }
        crate::reference_pages::compare("docs/guides/network.md", "failover times", &text);
    }

    #[test]
    fn a_timing_is_a_name_or_a_duration_within_its_limits() {
        let failover = |millis| Profile::Failover(Duration::from_millis(millis));
        for (value, timing) in [("fast", Profile::Fast), ("30ms", failover(30)), ("5 sec", failover(5_000))] {
            assert_eq!(file(&format!("timing = '{value}'")).unwrap().timing, timing);
        }
        for (value, cause) in [
            ("'29ms'", "is too short"),
            ("'6s'", "is too long"),
            ("100", "\"100ms\""),
            ("0.5", "\"0.5s\""),
            ("'30.5ms'", "is not a whole number of milliseconds"),
            ("'fsat'", "is not a valid choice"),
            ("'1 lap'", "is not a duration"),
            ("true", "not text in quotes"),
        ] {
            let error = file(&format!("timing = {value}")).unwrap_err();
            assert!(error.contains("file:2:") && error.contains(cause) && error.contains("30ms"), "{error}");
        }
    }

    #[test]
    fn a_short_timing_needs_the_packet_fence() {
        let file = file("timing = '30ms'").unwrap();
        let (packets, guard) = (file.tolerance(None), file.tolerance(Some(Fence::Guard)));
        assert_eq!((packets.failover_ms, file.timing_warnings(&packets).len()), (30, 0));
        assert!(file.timing_warnings(&guard)[0].contains("instead of 30ms"), "{guard}");
        assert_eq!(
            packets.to_string(),
            "30ms; fails over after 30 ms; tolerates stalls of 13 ms, round trips of 13 ms, or 4 % packet loss"
        );
    }

    #[test]
    fn a_long_timing_with_the_kernel_fence_and_a_short_one_in_a_pair_get_warnings() {
        let warnings = |file: ClusterFile| file.timing_warnings(&file.tolerance(None)).concat();
        assert!(warnings(file("timing = '5s'\nfence = 'kernel'").unwrap()).contains("removes the addresses"));
        let pair =
            |timing| parse(&format!("nodes = ['10.0.0.1', '10.0.0.2']\ntiming = '{timing}'\n")).unwrap();
        assert!(warnings(pair("100ms")).contains("enough for split brain"));
        assert_eq!(warnings(pair("1s")), "");
    }
}
