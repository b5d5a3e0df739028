//! The options of `[recorder]`.

use std::ops::RangeInclusive;

use standin_recording::ring;

use super::Spec;
use crate::config::toml_value::{InvalidValue, Value};

pub(super) const RECORDER: &[Spec] = &[
    Spec::new("enabled")
        .takes_unquoted("true or false")
        .default("true")
        .says(&[
            "Whether each node records its inputs, and saves the minutes around a failover, a lapsed lease or a crash.",
            "Turning it on requires a restart.",
        ])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.file.recorder.enabled = yes)),
    Spec::new("ring-size")
        .takes("a size from \"256KiB\" to \"128MiB\"")
        .unset("3 MiB, and 1 MiB more for every 1,000 addresses", "\"8MiB\"")
        .says(&["The memory for the most recent inputs, in /run/standin/recording. Changing it requires a restart.",
 "Tens of thousands of connections make the file larger, by up to 16 MiB for 100,000 of them.",
])
        .read(|value, parsed| {
            parsed.file.recorder.ring_size = size(value, ring::SIZES)?;
            parsed.file.recorder.has_fixed_size = true;
            Ok(())
        }),
    Spec::new("disk-size")
        .takes("a size from \"256KiB\" to \"1GiB\"")
        .default("\"64MiB\"")
        .says(&["The space for all incidents in /var/lib/standin/incidents. The oldest are removed to make room."])
        .read(|value, parsed| size(value, 256 << 10..=1 << 30).map(|bytes| parsed.file.recorder.disk_size = bytes)),
];

/// A whole number with a binary unit.
fn size(value: &Value<'_>, within: RangeInclusive<u64>) -> Result<u64, InvalidValue> {
    let text = value.text()?;
    let with_unit = |(unit, shift): (&str, u32)| {
        Some(u64::from(text.strip_suffix(unit)?.trim_end().parse::<u32>().ok()?) << shift)
    };
    let bytes = [("KiB", 10), ("MiB", 20), ("GiB", 30)].into_iter().find_map(with_unit);
    match bytes.ok_or_else(|| value.wrong("is not a whole number of KiB, MiB or GiB"))? {
        bytes if bytes < *within.start() => Err(value.wrong("is too small")),
        bytes if bytes > *within.end() => Err(value.wrong("is too large")),
        bytes => Ok(bytes),
    }
}
