//! A number on one server's disk, which two clients read and write.

use std::time::Duration;

use standin_sim::history::Register;
use standin_sim::peer::{DenseKit, DiskJob, FileError, Host, HostId, Operation, Peer};

#[derive(Default)]
pub(crate) struct Node {
    /// Server: the value, once it has been read from disk.
    value: Option<u64>,
    /// Server: the answers that wait for a sync, in order.
    waiting: Vec<(HostId, Vec<u8>)>,
    /// Client: the last request's ID and operation.
    request: Option<(u64, Operation<Register<u64>>)>,
}

fn encode(id: u64, value: u64) -> Vec<u8> {
    [id.to_le_bytes(), value.to_le_bytes()].concat()
}

impl Peer for Node {
    type Timer = ();
    type Event = ();
    const NAME: &str = "register";
    const SERVERS: &[u32] = &[1];
    const CLIENTS: u32 = 2;
    const ORDERED: bool = true;
    const SETTLES_WITHIN: Duration = Duration::from_secs(5);
    const PLANTS: &[(&str, u64)] = &[("ack-before-fsync", 50)];

    fn start(host: &mut Host<Self>) -> Self {
        if host.is_client() {
            host.after(Duration::ZERO, ());
        } else {
            host.disk(DiskJob::Read("value".into()));
        }
        Self::default()
    }

    fn timer(&mut self, (): (), host: &mut Host<Self>) {
        let id = host.rng().bits();
        let write = host.rng().chance(300_000).then(|| host.rng().between(1, 999));
        // If the previous operation has no answer yet, it simply stays open.
        self.request = Some((id, host.invoke("x", write)));
        host.send(HostId(0), encode(id, write.unwrap_or(0)));
        let pause = Duration::from_millis(host.rng().between(100, 400));
        host.after(pause, ());
    }

    fn datagram(&mut self, from: Option<HostId>, bytes: &[u8], host: &mut Host<Self>) {
        let (Some(from), (&[id, value], _)) = (from, bytes.as_chunks()) else { return };
        let (id, value) = (u64::from_le_bytes(id), u64::from_le_bytes(value));
        if let Some((_, operation)) = self.request.take_if(|(open, _)| *open == id) {
            host.complete(&operation, value);
        } else if let Some(stored) = &mut self.value {
            *stored = if value == 0 { *stored } else { value };
            if host.planted("ack-before-fsync") {
                host.send(from, encode(id, *stored));
            }
            self.waiting.push((from, encode(id, *stored)));
            host.disk(DiskJob::Replace("value".into(), stored.to_le_bytes().into()));
        }
    }

    fn disk(&mut self, job: DiskJob, result: Result<Vec<u8>, FileError>, host: &mut Host<Self>) {
        match (job, result) {
            (DiskJob::Read(_), Ok(bytes)) => self.value = bytes.try_into().ok().map(u64::from_le_bytes),
            (DiskJob::Read(_), Err(FileError::Missing)) => self.value = Some(0),
            (_, Err(_)) => host.exit(1),
            (_, Ok(_)) => {
                let (client, answer) = self.waiting.remove(0);
                host.send(client, answer);
            }
        }
    }

    fn in_the_end(peers: &[(HostId, &Self)]) -> Result<(), String> {
        if peers.iter().any(|(_, node)| node.value.is_some()) {
            Ok(())
        } else {
            Err("no server is up".into())
        }
    }
}

#[test]
fn the_register_is_linearizable() {
    standin_sim::test::seeds::<DenseKit<Node>>(1..=20);
}

#[test]
fn the_planted_bug_is_found() {
    standin_sim::test::plants::<DenseKit<Node>>();
}
