//! Lists: a count (u32), then the entries back to back.

use alloc::vec::Vec;

use standin_base::bytes::layout::{By, Form};
use standin_base::bytes::{DecodeError, Reader, Wire, Writer};

/// A list whose entries take at least so many bytes each.
pub(super) struct List(pub(super) usize);

impl<T: Wire> Form<Vec<T>> for List {
    fn put(&self, out: &mut Writer<'_>, entries: &Vec<T>) {
        out.count_le(entries.len());
        for entry in entries {
            entry.encode(out);
        }
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<Vec<T>, DecodeError> {
        let count = from.u32_le()?;
        let count = from.room_for(count, self.0)?;
        decode_entries(from, count)
    }
}

/// A list of bytes.
pub(super) const BYTES: By<Vec<u8>> =
    By(|out, bytes| out.counted_le(bytes), |from| Ok(from.counted_le()?.to_vec()));

/// As many entries as there is room for.
pub(super) fn decode_entries<T: Wire>(from: &mut Reader<'_>, count: usize) -> Result<Vec<T>, DecodeError> {
    let mut entries = Vec::with_capacity(count);
    for _ in 0..count {
        entries.push(T::decode(from)?);
    }
    Ok(entries)
}
