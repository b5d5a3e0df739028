use std::os::unix::fs::FileExt as _;

use standin_base::rng::Rng;

use crate::file::{Section, begin, parse, parts};
use crate::record::{Header, Record, records};
use crate::ring::{self, Content, Field, SnapshotWriter};

fn header(run: u64) -> Header {
    Header { node: [10, 0, 0, 1].into(), version: "1".into(), sources: "2".into(), run, installation: 3 }
}

const fn snapshot(at: u64, state: &[u8]) -> Record<'_> {
    Record::Snapshot { at, unix_offset: 1_000, state }
}

/// Wakes at the times 1 to 20, and snapshots at 0 and 10.
fn section(run: u64) -> Vec<u8> {
    let mut bytes = begin(&Record::Header(header(run).into()));
    for at in 0..20_u64 {
        if at.is_multiple_of(10) {
            snapshot(at, b"state").write(&mut bytes);
        }
        Record::Wake { at: at + 1 }.write(&mut bytes);
    }
    Record::End { crashed: true }.write(&mut bytes);
    bytes
}

#[test]
fn version_1_keeps_its_bytes() {
    let mut bytes = Vec::new();
    Record::Datagram { at: 300, from: ([10, 0, 0, 2], 4379).into(), bytes: b"hi" }.write(&mut bytes);
    assert_eq!(bytes[..4], [13, 0, 0, 0]);
    assert_eq!(bytes[8..], [4, 172, 2, 0, 10, 0, 0, 2, 155, 34, 2, b'h', b'i']);
}

#[test]
fn any_flipped_bit_is_reported_and_spares_the_other_node() {
    let (first, second) = (section(1), section(2));
    assert_eq!(parse(&[&first[..], &second].concat()).1, []);
    for bit in 0..first.len() * 8 {
        let mut bytes = [&first[..], &second].concat();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let (sections, problems) = parse(&bytes);
        assert!(problems.len() == 1 && problems[0].byte <= bit / 8, "bit {bit}: {problems:?}");
        assert!(
            matches!(sections.last(), Some(Section::Part(part)) if (part.header.run, part.last) == (2, 20))
        );
    }
}

#[test]
fn a_file_that_is_cut_anywhere_is_reported_and_valid_up_to_there() {
    let (bytes, mut reached) = (section(1), 0);
    for length in 0..bytes.len() {
        assert_eq!(parse(&bytes[..length]).1.len(), 1, "{length} bytes");
        let last = parts(&bytes[..length]).next().map_or(0, |part| part.last);
        assert!((reached..=reached + 1).contains(&last));
        reached = last;
    }
    assert_eq!(reached, 20);
}

#[test]
fn a_cut_begins_with_a_snapshot_and_has_the_crash_only_at_the_end() {
    let bytes = section(1);
    let part = parts(&bytes).next().unwrap();
    for (from, to, expected) in [(3, 5, (0, 5, false)), (12, 15, (10, 15, false)), (12, 99, (10, 20, true))] {
        let cut = part.cut(from, to);
        assert_eq!(parse(&cut).1, []);
        assert_eq!(parts(&cut).map(|it| (it.first, it.last, it.crashed)).collect::<Vec<_>>(), [expected]);
    }
}

#[test]
fn overlapping_recordings_of_one_run_are_joined() {
    let bytes = section(1);
    let whole = parts(&bytes).next().unwrap();
    let (early, late) = (whole.cut(0, 14), whole.cut(12, 99));
    let joined = parts(&early).next().unwrap().join(&parts(&late).next().unwrap());
    let part = parts(&joined).next().unwrap();
    assert!(part.crashed && records(part.frames).filter_map(|(_, record)| record.input_time()).eq(1..=20));
}

#[test]
fn a_ring_has_a_snapshot_and_all_later_records_however_often_it_wraps() {
    let file = tempfile::tempfile().unwrap();
    let size = *ring::SIZES.start();
    file.set_len(size).unwrap();
    ring::initialise(&file, size, &header(1)).unwrap();
    let set = |field: Field, value: u64| file.write_all_at(&value.to_le_bytes(), field.at() as u64).unwrap();
    let (mut writer, capacity, mut rng, mut written) =
        (SnapshotWriter::new(size), ring::records_capacity(size), Rng::new(1, 0), 0);
    for at in 0..120_u64 {
        if at.is_multiple_of(8) {
            // The later ones outgrow their area several times.
            let length = rng.below(20_000) + at.saturating_sub(60) * 5_000;
            writer.add(&file, written, &snapshot(at, &vec![1; length as usize]), &[]).unwrap();
        }
        let mut frame = Vec::new();
        Record::Bytes { at: at + 1, link: 1, bytes: &vec![2; rng.below(10_000) as usize] }.write(&mut frame);
        set(Field::RecordsReserved, written + frame.len() as u64);
        let (first, wrapped) = frame.split_at(frame.len().min((capacity - written % capacity) as usize));
        file.write_all_at(first, ring::HEAD as u64 + written % capacity).unwrap();
        file.write_all_at(wrapped, ring::HEAD as u64).unwrap();
        // As if the daemon had died before it completed this record.
        let bytes = Content::read(&file).unwrap().to_file(true).unwrap();
        let part = parts(&bytes).next().unwrap();
        assert!(
            records(part.frames).filter_map(|(_, record)| record.input_time()).eq(part.first + 1..=at),
            "{at}"
        );
        written += frame.len() as u64;
        set(Field::RecordsWritten, written);
    }
    assert!(written > 2 * capacity && Content::read(&file).unwrap().since(0).is_none());
    assert!(file.metadata().unwrap().len() > 4 * size);
    let too_large = writer.add(&file, written, &snapshot(0, &vec![1; 17 << 20]), &[]).unwrap_err();
    assert!(too_large.to_string().contains("expected at most 16777216"), "{too_large}");
}
