//! What a server must not forget, and the replies that wait until it is on disk.

use standin_sim::peer::{DiskJob, FileError, Host, HostId};

use crate::message::{Message, State};
use crate::{Event, Store};

const FILE: &str = "log";

/// A file of records, of which the last whole one counts.
#[derive(Debug, Default)]
pub(crate) struct Log {
    pub(crate) is_recovered: bool,
    /// The server accepts nothing of an earlier epoch.
    pub(crate) promised: u64,
    pub(crate) state: State,
    /// The replies that wait for the sync under way, if there is one, and those that wait for the next.
    syncing: Option<Vec<(HostId, Message)>>,
    waiting: Vec<(HostId, Message)>,
}

impl Log {
    pub(crate) fn open(host: &mut Host<Store>) -> Self {
        host.disk(DiskJob::Read(FILE.into()));
        Self::default()
    }

    fn record(&self) -> Vec<u8> {
        Message::Promise { epoch: self.promised, state: self.state }.encode()
    }

    /// Sends a reply once the present promise and state are durable.
    pub(crate) fn reply(&mut self, to: HostId, reply: Message, host: &mut Host<Store>) {
        if host.planted("ack-before-fsync") && matches!(reply, Message::Accepted { .. }) {
            host.send(to, reply.encode());
        }
        self.waiting.push((to, reply));
        self.sync(host);
    }

    fn sync(&mut self, host: &mut Host<Store>) {
        if self.syncing.is_none() && !self.waiting.is_empty() {
            host.disk(DiskJob::Append(FILE.into(), self.record()));
            host.disk(DiskJob::Sync(FILE.into()));
            self.syncing = Some(std::mem::take(&mut self.waiting));
        }
    }

    pub(crate) fn done(&mut self, job: &DiskJob, result: Result<Vec<u8>, FileError>, host: &mut Host<Store>) {
        match (job, result) {
            (DiskJob::Read(_), Ok(bytes)) => self.recover(&bytes, host),
            (DiskJob::Read(_), Err(FileError::Missing)) => self.recover(&[], host),
            // After a failed write, nothing is known about the file.
            (_, Err(_)) => host.exit(1),
            (DiskJob::Replace(..), Ok(_)) => {
                self.is_recovered = true;
                host.report(Event::Recovered { epoch: self.state.epoch, sequence: self.state.sequence });
            }
            (DiskJob::Sync(_), Ok(_)) => {
                for (to, reply) in self.syncing.take().unwrap_or_default() {
                    host.send(to, reply.encode());
                }
                self.sync(host);
            }
            _ => {}
        }
    }

    /// Takes the last whole record, and rewrites the file: what a crashed process has appended may not be durable yet.
    fn recover(&mut self, bytes: &[u8], host: &mut Host<Store>) {
        let mut records = bytes.chunks_exact(self.record().len());
        host.sometimes("a torn record is cut off", !records.remainder().is_empty());
        if let Some(Message::Promise { epoch, state }) = records.next_back().and_then(Message::decode) {
            (self.promised, self.state) = (epoch, state);
        }
        host.disk(DiskJob::Replace(FILE.into(), self.record()));
    }
}
