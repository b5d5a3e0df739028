use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use standin_cluster::{Account, CauseLabel, EventDowntime, Reader};
use standin_core::time::Duration;
use tempfile::TempDir;

use super::*;

const NODE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 89, 0, 1));
/// What a check has printed in the samples.
const OUTPUT: &str = "pool is exhausted";

/// A state directory.
struct State(TempDir);

impl State {
    /// With the files of a directory in `tests/frozen/files`.
    fn of_sample(sample: &str) -> Self {
        let state = Self(tempfile::tempdir().unwrap());
        let frozen = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/frozen/files").join(sample);
        for entry in fs::read_dir(frozen).unwrap().flatten().filter(|entry| entry.path().is_file()) {
            fs::copy(entry.path(), state.0.path().join(entry.file_name())).unwrap();
        }
        state
    }

    fn file(&self) -> PathBuf {
        self.0.path().join(NAME)
    }

    fn moves_file(&self) -> PathBuf {
        self.0.path().join("moves.json")
    }

    /// What a starting daemon does.
    fn start(&self) {
        let mut copy = NodeHistory::resume(NODE, Content::read(&self.file()).unwrap(), None);
        copy.catch_up(&read_records(&self.moves_file()).unwrap());
        copy.write(&self.file()).unwrap();
    }

    fn account(&self) -> Account {
        read(&self.file()).unwrap().shared.account()
    }

    fn causes(&self) -> Vec<String> {
        self.account().events().iter().map(|event| event.cause.describe(Reader::OPERATOR)).collect()
    }
}

/// A line of 0.8.0 about a move from one of two nodes to the other, in this minute of a day after all samples.
fn line(minute: u32, from: u32, why: &str) -> String {
    let to = 1 - from;
    let line = serde_json::json!({
        "time": format!("2027-02-01T00:{minute:02}:00.000000Z"), "address": "192.0.2.1", "from": from, "to": to, "why": why,
        "from_address": format!("10.89.0.{}", from + 1), "to_address": format!("10.89.0.{}", to + 1), "down_seconds": 0.5,
    });
    format!("{line}\n")
}

/// Written by the third of three nodes: a failed check, a drain with a reason, and a lost host.
#[test]
fn the_files_of_version_1_open_whole() {
    let state = State::of_sample("history-1");
    let host = |last: u8| Some(IpAddr::from([10, 77, 0, last]));
    let moves = |account: Account| {
        let events = account.events().iter().filter(|event| !event.is_local && event.from.is_some());
        Vec::from_iter(events.map(|event| (event.from, event.to, event.label, event.addresses.len())))
    };
    let expected = [
        (host(1), host(2), CauseLabel::Unhealthy, 2),
        (host(2), host(1), CauseLabel::Drained, 2),
        (host(1), host(2), CauseLabel::Lost, 2),
    ];

    assert_eq!(moves(state.account()), expected);
    assert!(state.causes().concat().contains(OUTPUT));
    assert!(state.causes().concat().contains("by admin (new kernel)"));

    fs::remove_file(private_path(&state.file())).unwrap();
    assert_eq!(moves(state.account()), expected);
}

#[test]
fn the_moves_of_every_release_become_local_entries() {
    for sample in [
        "231268b9-state",
        "55affbe2/pair/state",
        "6d48baaa/pair/state",
        "b17b3e73/1/state",
        "21261796/1/state",
        "aa9f721d/1/state",
    ] {
        let state = State::of_sample(sample);
        let lines = read_records(&state.moves_file()).unwrap();
        let before_start = state.causes();

        state.start();
        fs::remove_file(state.moves_file()).unwrap();

        let account = state.account();
        assert_eq!(state.causes(), before_start, "{sample}");
        assert!(account.events().iter().all(|event| event.is_local), "{sample}");
        for line in lines.iter().filter(|line| line.from_address.is_some() && line.to_address.is_some()) {
            let mut events = account.events_of(line.moved.address);
            let is_kept = events.any(|event| event.cause == line.moved.why && event.to == line.to_address);
            assert!(is_kept, "{sample}: {line:?} is not in {account:#?}");
        }
    }
}

#[test]
fn lines_with_only_the_numbers_of_nodes_are_no_outages() {
    let state = State::of_sample(".");

    state.start();

    assert_eq!(state.account().events(), []);
}

#[test]
fn only_the_private_file_has_the_output_of_checks() {
    let state = State::of_sample("aa9f721d/1/state");
    state.start();
    fs::remove_file(state.moves_file()).unwrap();
    let private = private_path(&state.file());

    assert!(state.causes().concat().contains(OUTPUT));
    assert!(!fs::read_to_string(state.file()).unwrap().contains(OUTPUT));
    assert_eq!(fs::metadata(&private).unwrap().permissions().mode() & 0o777, 0o600);

    let count = state.causes().len();
    fs::remove_file(private).unwrap();
    assert_eq!(state.causes().len(), count);
    assert!(!state.causes().concat().contains(OUTPUT));
}

#[test]
fn moves_during_a_downgrade_are_added_once() {
    let state = State(tempfile::tempdir().unwrap());
    let mut lines = line(10, 0, "first");
    fs::write(state.moves_file(), &lines).unwrap();
    state.start();

    lines += &line(20, 1, "second");
    fs::write(state.moves_file(), &lines).unwrap();
    assert_eq!(state.causes(), ["first", "second"], "while 0.8.0 runs");

    for _ in 0..2 {
        state.start();
        assert_eq!(state.causes(), ["first", "second"]);
    }

    // 0.8.0 has run for so long that it has dropped those lines.
    fs::write(state.moves_file(), line(10, 0, "first") + &line(30, 0, "third")).unwrap();
    state.start();
    assert_eq!(state.causes(), ["first", "second", "third"]);
    assert_eq!(state.account().events()[2].downtime, EventDowntime::Exact(Duration::from_millis(500)));
}

#[test]
fn a_line_that_follows_is_added_even_if_the_clock_has_gone_back() {
    let state = State(tempfile::tempdir().unwrap());
    fs::write(state.moves_file(), line(20, 0, "first")).unwrap();
    state.start();

    fs::write(state.moves_file(), line(20, 0, "first") + &line(10, 1, "second")).unwrap();

    assert!(state.causes().contains(&"second".to_owned()));
}

#[test]
fn a_damaged_private_file_costs_only_its_text() {
    let state = State::of_sample("aa9f721d/1/state");
    state.start();
    fs::remove_file(state.moves_file()).unwrap();
    let count = state.causes().len();

    fs::write(private_path(&state.file()), "").unwrap();

    assert_eq!(state.causes().len(), count);
}

#[test]
fn a_file_of_another_version_counts_as_damaged() {
    let state = State::of_sample("aa9f721d/1/state");
    state.start();
    fs::remove_file(private_path(&state.file())).unwrap();
    let text = fs::read_to_string(state.file()).unwrap();

    fs::write(state.file(), text.replacen("\"version\":1", "\"version\":2", 1)).unwrap();

    assert_eq!(Content::read(&state.file()).unwrap_err().kind(), ErrorKind::InvalidData);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(64) })]

    #[test]
    fn a_damaged_file_still_gives_a_history(place: prop::sample::Index, byte in 0x20_u8..0x7f, is_cut: bool) {
        let state = State::of_sample("aa9f721d/1/state");
        let mut copy = NodeHistory::resume(NODE, None, None);
        copy.catch_up(&read_records(&state.moves_file()).unwrap());
        let content = Content { version: VERSION, node: NODE, covers_moves: None, history: copy.shared.stored() };
        let mut bytes = serde_json::to_vec(&content).unwrap();

        let place = place.index(bytes.len());
        bytes[place] = byte;
        if is_cut {
            bytes.truncate(place);
        }
        fs::write(state.file(), bytes).unwrap();

        prop_assert!(!state.account().events().is_empty());
    }
}
