//! Records in `history.json` and in replies. **The names are a stored format**, to which later releases may add fields.
//!
//! A record that cannot be read is skipped. Each cause is there as a value and as a sentence, for the releases that do not know
//! its kind.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use standin_base::reader::{Audience, Reader};
use standin_leases::addresses::history::MoveStage;

use super::account::EventDowntime;
use super::address_set::AddressSet;
use super::record::{Holder, Record, RecordId};
use super::record_set::Batch;
use crate::api::cause::{Cause, CauseLabel};

const PUBLIC: Reader<'static> = Reader { audience: Audience::PublicFile, instance: None };

#[derive(Serialize, Deserialize)]
pub(super) struct Document {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    forgotten: Option<RecordId>,
    /// Each set of addresses once.
    sets: Vec<String>,
    records: Vec<MaybeLine>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
#[expect(clippy::large_enum_variant, reason = "nearly all records are readable")]
enum MaybeLine {
    Readable(Line),
    #[serde(skip_serializing)]
    Unreadable(IgnoredAny),
}

#[derive(Serialize, Deserialize)]
struct Line {
    author: IpAddr,
    sequence: i64,
    /// An index into the document's `sets`.
    set: usize,
    from: Option<Holder>,
    to: Option<Holder>,
    began: i64,
    ended: i64,
    downtime: EventDowntime,
    #[serde(default, skip_serializing_if = "is_default")]
    may_be_later: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    stage: MoveStage,
    had_quorum: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    found: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    observed_until: Option<i64>,
    label: CauseLabel,
    #[serde(default, deserialize_with = "Cause::deserialize_if_known")]
    reason: Option<Cause>,
    /// The words that everybody may see.
    why: String,
    /// An operator's words, if they differ.
    #[serde(default, skip_serializing_if = "is_default")]
    why_private: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    withheld: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Line {
    fn new(record: &Record, set: usize) -> Self {
        let why = record.cause.withheld().describe(PUBLIC);
        let why_private = Some(record.cause.describe(Reader::OPERATOR)).filter(|private| *private != why);
        Self {
            author: record.author,
            sequence: record.sequence,
            set,
            from: record.from,
            to: record.to,
            began: record.began,
            ended: record.ended,
            downtime: record.downtime,
            may_be_later: record.may_be_later,
            stage: record.stage,
            had_quorum: record.had_quorum,
            found: record.is_found,
            observed_until: record.observed_until,
            label: record.label,
            reason: Some(record.cause.clone()),
            why,
            why_private,
            withheld: record.is_withheld,
        }
    }

    fn into_record(self, addresses: AddressSet) -> Record {
        Record {
            author: self.author,
            sequence: self.sequence,
            addresses,
            from: self.from,
            to: self.to,
            began: self.began,
            ended: self.ended,
            downtime: self.downtime,
            may_be_later: self.may_be_later,
            stage: self.stage,
            had_quorum: self.had_quorum,
            is_found: self.found,
            observed_until: self.observed_until,
            cause: self.reason.unwrap_or_else(|| Cause::of_stored(&self.why, self.why_private.as_deref())),
            label: self.label,
            is_withheld: self.withheld,
        }
    }
}

impl From<Batch> for Document {
    fn from(batch: Batch) -> Self {
        let mut indices = BTreeMap::new();
        let mut sets = Vec::new();
        let mut records = Vec::new();
        for record in &batch.records {
            let set = *indices.entry(record.addresses.fingerprint()).or_insert(sets.len());
            if set == sets.len() {
                sets.push(record.addresses.to_string());
            }
            records.push(MaybeLine::Readable(Line::new(record, set)));
        }
        Self { forgotten: batch.forgotten, sets, records }
    }
}

impl From<Document> for Batch {
    fn from(document: Document) -> Self {
        let sets: Vec<Option<AddressSet>> =
            document.sets.iter().map(|text| AddressSet::parse(text)).collect();

        let mut records = Vec::new();
        for line in document.records {
            if let MaybeLine::Readable(line) = line
                && let Some(Some(addresses)) = sets.get(line.set)
            {
                records.push(Arc::new(line.into_record(addresses.clone())));
            }
        }
        Self { forgotten: document.forgotten, records }
    }
}
