//! The file that remembers what has failed on this host: the last starts of units and holder's checks, and drills.
//!
//! Each line is one of these. A line that fits nothing in the configuration is dropped.
//!
//! ```text
//! unit NAME
//! check NAME
//! drill ADDRESS MICROSECONDS-SINCE-1970 test|takeover [ENDING]
//! ```
//!
//! `ENDING` is the [code](Failure::encode) of how the test has ended. Format 1, which release 0.8.0 writes, has no drills. That
//! release drops their lines, and reads the others.

use std::path::PathBuf;
use std::sync::Mutex;

use standin_cluster::{Done, DrillStage, FailedDrill, Failure};

use super::newest_text::NewestText;
use crate::os::instance;
use crate::os::mutex::lock;
use crate::runtime::jobs::files;

/// The machine stores starts and drills separately, and each write needs both.
static CONTENT: Mutex<Content> = Mutex::new(Content { starts: Vec::new(), drills: Vec::new() });

/// What the file says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Content {
    /// The lines of units and checks.
    pub(super) starts: Vec<String>,
    pub(super) drills: Vec<FailedDrill>,
}

/// Reads the file; it counts as empty if that fails. To be called before any write. Blocks.
pub(super) fn read() -> Content {
    let bytes = files::read_now(&path()).unwrap_or_default();
    let content = Content::parse(&String::from_utf8_lossy(&bytes));

    lock(&CONTENT).clone_from(&content);
    content
}

/// Replaces the lines of units and checks.
pub(super) fn store_starts(lines: Vec<String>) -> impl Future<Output = Done> {
    lock(&CONTENT).starts = lines;
    write()
}

/// Replaces the drills.
pub(super) fn store_drills(drills: Vec<FailedDrill>) -> impl Future<Output = Done> {
    lock(&CONTENT).drills = drills;
    write()
}

fn write() -> impl Future<Output = Done> {
    static NEWEST: NewestText = NewestText::new();

    NEWEST.set(lock(&CONTENT).print());
    NEWEST.write(|text| async move { Done::Written(files::write(&path(), text.as_bytes()).await) })
}

fn path() -> PathBuf {
    instance::state_directory().join("failed-starts")
}

impl Content {
    fn parse(text: &str) -> Self {
        let mut content = Self::default();
        for line in text.lines() {
            match line.strip_prefix("drill ") {
                Some(fields) => content.drills.extend(parse_drill(fields)),
                None => content.starts.push(line.to_owned()),
            }
        }
        content
    }

    fn print(&self) -> String {
        let lines = self.starts.iter().cloned().chain(self.drills.iter().map(print_drill));
        lines.map(|line| line + "\n").collect()
    }
}

fn parse_drill(fields: &str) -> Option<FailedDrill> {
    let mut fields = fields.splitn(4, ' ');
    let address = fields.next()?.parse().ok()?;
    let unix_micros = fields.next()?.parse().ok()?;
    // A stage of a later release counts as the one that is harder to clear.
    let stage = if fields.next()? == "takeover" { DrillStage::Takeover } else { DrillStage::Test };
    let ending = fields.next().and_then(|code| Failure::decode(code).ending);

    Some(FailedDrill { address, unix_micros, stage, problem: ending.map_or_default(Failure::from) })
}

fn print_drill(drill: &FailedDrill) -> String {
    let stage = match drill.stage {
        DrillStage::Takeover => "takeover",
        DrillStage::Test => "test",
    };
    let ending = drill.problem.ending.map_or_default(|ending| format!(" {}", Failure::from(ending).encode()));

    format!("drill {} {} {stage}{ending}", drill.address, drill.unix_micros)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use standin_cluster::{Ending, Private};

    use super::*;

    const FORMAT_1: &str = include_str!("../../../../tests/frozen/files/b17b3e73/2/state/failed-starts");
    const FORMAT_2: &str = include_str!("../../../../tests/frozen/files/failed-starts-2/failed-starts");

    #[test]
    fn a_file_of_format_1_opens_whole() {
        assert_eq!(
            Content::parse(FORMAT_1),
            Content { starts: vec!["check web".into()], drills: Vec::new() }
        );
    }

    #[test]
    fn a_file_of_format_2_opens_whole() {
        let content = Content::parse(FORMAT_2);

        let newest = FailedDrill {
            address: [10, 89, 1, 10].into(),
            unix_micros: 1_799_565_600_123_456,
            stage: DrillStage::Test,
            problem: Ending::Exited(7).into(),
        };
        assert_eq!(content.starts, ["unit web.service", "check web"]);
        assert_eq!(content.drills[0], newest);
        assert_eq!(content.print(), FORMAT_2);
    }

    #[test]
    fn private_details_are_never_written() {
        let mut content = Content::parse(FORMAT_2);
        for drill in &mut content.drills {
            drill.problem.details = Private::new("hunter2");
        }

        assert_eq!(content.print(), FORMAT_2);
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(128)
        })]

        #[test]
        fn a_damaged_line_costs_no_other(damage in "(10\\.0\\.0\\.1 )?(-?[0-9]{1,21} )?(test |takeover )?\\PC{0,30}") {
            let content = Content::parse(&format!("{FORMAT_2}drill {damage}\n"));

            prop_assert!(content.print().starts_with(FORMAT_2));
            prop_assert_eq!(Content::parse(&content.print()), content);
        }
    }
}
