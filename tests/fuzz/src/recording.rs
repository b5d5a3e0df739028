//! The flight recorder's files, and the messages that collect them.
//!
//! A fuzzer cannot guess checksums or compressed snapshots, so an input is a recipe for a file. Every problem has a position
//! within the file, the valid part has its inputs in order, and any excerpt of it is a valid file.

use std::sync::LazyLock;

use miniz_oxide::deflate::compress_to_vec;
use standin_leases::lists::digest;
use standin_memory_cluster::address;
use standin_recording::collection::{Catalogue, Message};
use standin_recording::events::{self, Observer, Reader};
use standin_recording::file::{Part, begin, parse, parts};
use standin_recording::player::{Given, Player};
use standin_recording::record::{Header, Record, frames};
use standin_recording::{decisions, utc};

use crate::cluster::serving_node;
use crate::unstructured::Unstructured;

/// Nothing is added to a file of this size: a snapshot takes only a few bytes of input.
const FILE_MAX: usize = 64 << 10;

/// The state of a node that serves, as JSON, and the events that describe it.
static STATE: LazyLock<(Vec<u8>, Vec<u8>)> = LazyLock::new(|| {
    let node = serving_node();
    let (_, first) = Observer::begin(0, node.as_ref());
    (serde_json::to_vec(&node).expect("every state has a snapshot"), events::encode(&first))
});

/// Reads the input as a message, and as the recipe for a file.
pub(crate) fn read(bytes: &[u8]) {
    if let Some(encoded) = Message::decode(bytes).map(|message| message.encode()) {
        assert_eq!(Message::decode(&encoded).expect("a message can be read back").encode(), encoded);
    }
    if let Some(encoded) = Catalogue::decode(bytes).map(|catalogue| catalogue.encode()) {
        assert_eq!(Catalogue::decode(&encoded).expect("a catalogue can be read back").encode(), encoded);
    }
    let (mut input, mut file) = (Unstructured(bytes), Vec::new());
    while file.len() < FILE_MAX && append(&mut input, &mut file).is_some() {}
    assert!(parse(&file).1.iter().all(|problem| problem.byte <= file.len() && !problem.what.is_empty()));
    for part in parts(&file) {
        decode(&part);
        check_excerpt(&part);
    }
}

/// Appends raw bytes, a header, a frame with any content, or a real snapshot in which some bytes are replaced.
fn append(input: &mut Unstructured<'_>, file: &mut Vec<u8>) -> Option<()> {
    match input.byte()? % 4 {
        0 => file.extend(input.many()?),
        1 => {
            let (version, sources) = Default::default();
            let header = Header { node: address(0), version, sources, run: 1, installation: 1 };
            file.extend(begin(&Record::Header(header.into())));
        }
        2 => {
            let body = input.many()?;
            let sum = digest(body);
            file.extend([body.len() as u32, (sum ^ sum >> 32) as u32].into_iter().flat_map(u32::to_le_bytes));
            file.extend(body);
        }
        _ => {
            let (at, unix_offset) = (input.wide()?, input.wide()?.cast_signed());
            let events = input.one_of(&[&STATE.1[..], &[]])?;
            let mut json = STATE.0.clone();
            let start = usize::from(input.short()?) % json.len();
            let end = json.len().min(start + usize::from(input.byte()?));
            json.splice(start..end, input.some()?.iter().copied());
            Record::Snapshot { at, unix_offset, state: &compress_to_vec(&json, 0) }.write_with(events, file);
        }
    }
    Some(())
}

/// Decodes all that the records contain.
fn decode(part: &Part<'_>) {
    let (mut last, mut length) = (part.first, 0);
    for frame in frames(part.frames) {
        length += frame.length;
        if let Some(at) = frame.record.input_time() {
            assert!((last..=part.last).contains(&at), "an input is out of order");
            last = at;
            let _ = Given::of(&frame.record);
        } else if let Record::Snapshot { state, .. } = frame.record {
            let _ = Player::restore(state);
        } else if let Record::Decisions(encoded) = frame.record {
            assert!(decisions::sent(encoded).count() <= decisions::count(encoded));
            assert!((0..=decisions::count(encoded)).all(|at| !decisions::describe(encoded, at).is_empty()));
        }
    }
    assert_eq!(length, part.frames.len(), "a part has an invalid frame");
    assert_eq!(utc(part.unix(part.last)).len(), "2026-12-18 21:35:33.123".len());
    if let Some(reader) = Reader::new(part) {
        reader.read(part, &mut |at, _| assert!((part.first..=part.last).contains(&at)));
    }
}

fn check_excerpt(part: &Part<'_>) {
    let middle = part.first.midpoint(part.last);
    for (from, to) in [(0, middle), (middle, part.last)] {
        let excerpt = part.cut(from, to);
        assert_eq!(parse(&excerpt).1, []);
        assert_eq!(parts(&excerpt).count(), 1);
    }
}
