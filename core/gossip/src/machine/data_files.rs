//! What a Redis would have on its disk, of the registers of a rehearsal.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::super::config::Persistence;
use super::Gossip;

/// The registers as they were last synced to the disk.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct DataFile {
    content: Vec<u8>,
    synced: Instant,
}

impl Gossip {
    /// Saves once enough seconds have passed with enough changes.
    pub(super) fn save_data_if_due(&mut self, now: Instant) {
        let save_points: &[(u64, u64)] = match self.config.persistence {
            Persistence::None => &[],
            Persistence::Rdb => &[(3_600, 1), (300, 100), (60, 10_000)],
            Persistence::Aof => &[(1, 0)],
        };
        let passed = now.since(self.data_file.synced).as_secs();
        if save_points.iter().any(|&(seconds, changes)| passed >= seconds && self.data.changes >= changes) {
            self.save_data(now);
        }
    }

    pub(super) fn save_data(&mut self, now: Instant) {
        if self.config.persistence != Persistence::None {
            self.data_file = DataFile { content: self.data.snapshot(), synced: now };
            self.data.changes = 0;
        }
    }

    /// What the disk holds if the process ends now. A log is written before a client is answered, so only a
    /// loss of power costs its end.
    #[must_use]
    pub fn data_on_disk(&self, lost_power: bool) -> Vec<u8> {
        let is_whole = self.config.persistence == Persistence::Aof && !lost_power;
        if is_whole { self.data.snapshot() } else { self.data_file.content.clone() }
    }

    /// Starts with what [`data_on_disk`](Self::data_on_disk) gave; before the first input.
    pub fn load_data(&mut self, content: &[u8]) {
        self.data.load(content, 0);
        self.save_data(Instant::START);
    }
}
