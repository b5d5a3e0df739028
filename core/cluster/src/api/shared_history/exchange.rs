//! The request for a peer's records, and the reply. **Their serialised forms are a wire format.**
//!
//! The requester sorts its records into buckets by their fingerprints, and sends a digest of each bucket. The peer replies
//! with its records of the buckets that differ, a page at a time. So a new event costs a few records, not the whole history.

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::record::{ADDRESSES_MAX, RecordId};
use super::record_set::{Batch, RecordSet, digest_term};

/// No request or reply is longer as JSON. A longer one must not be parsed.
pub const HISTORY_MESSAGE_BYTES_MAX: usize = 2 << 20;

const BUCKETS_MAX: usize = 256;
const RECORDS_PER_BUCKET: usize = 4;
/// The most records of one reply. Heartbeats may share its stream, and must not wait long.
const PAGE_RECORDS: usize = 48;
/// The most blocks of addresses in one reply. Every record fits.
const PAGE_BLOCKS: usize = ADDRESSES_MAX;

/// A request, and the node to send it to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryFetch {
    /// The node.
    pub peer: IpAddr,
    /// The request.
    pub request: HistoryRequest,
}

/// Asks a peer for the records that the sender lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HistoryRequest {
    /// Only later records are wanted.
    after: Option<RecordId>,
    /// The digests of those that the sender has.
    buckets: Vec<u64>,
}

/// One page of the answer to a [`HistoryRequest`]. It has private text.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HistoryReply {
    /// As in the request.
    pub(super) after: Option<RecordId>,
    pub(super) batch: Batch,
    /// What to ask for next; none on the last page.
    pub(super) continues_after: Option<RecordId>,
}

impl HistoryRequest {
    pub(super) fn new(own: &RecordSet, after: Option<RecordId>) -> Self {
        let count = (own.after(after).count() / RECORDS_PER_BUCKET).clamp(1, BUCKETS_MAX);
        Self { after, buckets: bucket_digests(own, after, count) }
    }

    pub(super) fn answer(&self, own: &RecordSet) -> HistoryReply {
        // Without a usable summary, all buckets differ.
        let count = self.buckets.len().clamp(1, BUCKETS_MAX);
        let digests = bucket_digests(own, self.after, count);

        let batch = Batch { forgotten: own.forgotten(), records: Vec::new() };
        let mut reply = HistoryReply { after: self.after, batch, continues_after: None };
        let mut last = None;
        let mut blocks = 0;
        for (id, record) in own.after(self.after) {
            let bucket = bucket_of(*id, count);
            if self.buckets.get(bucket) == Some(&digests[bucket]) {
                continue;
            }

            blocks += record.addresses.block_count();
            if reply.batch.records.len() == PAGE_RECORDS || blocks > PAGE_BLOCKS {
                reply.continues_after = last;
                break;
            }
            reply.batch.records.push(Arc::clone(record));
            last = Some(*id);
        }
        reply
    }
}

fn bucket_of(id: RecordId, count: usize) -> usize {
    (id.fingerprint % count as u64) as usize
}

fn bucket_digests(set: &RecordSet, after: Option<RecordId>, count: usize) -> Vec<u64> {
    let mut digests = vec![0_u64; count];
    for (id, record) in set.after(after) {
        let digest = &mut digests[bucket_of(*id, count)];
        *digest = digest.wrapping_add(digest_term(*id, record));
    }
    digests
}
