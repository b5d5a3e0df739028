//! Standin beside Debian's ctdbd and Samba, set up as `docs/ctdb/samba.md` says.

use std::fs;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpStream};
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::samba::{Failover, Samba, SmbClient, has_samba};
use standin_testbed::{Network, Options, Program, Testbed, has_ctdb, test_has, usable};

use crate::common::bed::{others, unique, wait};
use crate::{ALL, FILE, LIMIT, STANDIN, write};

const STANDIND: &str = env!("CARGO_BIN_EXE_standind");

#[test]
fn check_refuses_the_port_of_ctdbd_and_accepts_another() {
    if !test_has(usable()) || !test_has(has_ctdb()) {
        return;
    }
    let mut bed = Testbed::up(&unique("port"), &Options::new(1, &Program::Ctdbd)).unwrap();
    fs::remove_file(bed.folder(0).join("etc/public_addresses")).unwrap();
    bed.start(0).unwrap();
    let listens =
        |bed: &Testbed, port: u16| bed.shell(0, "ss -ltn").unwrap().out.contains(&format!(":{port} "));
    wait(LIMIT, || listens(&bed, 4379), || "ctdbd does not listen".into());
    let check = |bed: &Testbed| bed.shell(0, &format!("{STANDIN} check {FILE} 2>&1")).unwrap();

    write(&bed, &bed.cluster_file(""));
    let refused = check(&bed);
    assert!(refused.status == 78 && refused.out.contains("port 4379 (TCP)"), "{refused:?}");

    bed.go_by(&bed.cluster_file("port = 4378")).unwrap();
    let accepted = check(&bed);
    assert!(accepted.ok() && !accepted.out.contains("warning"), "{accepted:?}");
    // Without a daemon of ours, ctdbd does not answer in its place.
    let install = "mount -t tmpfs tmpfs /etc && mkdir /etc/standin && cp /run/standin.toml /etc/standin";
    let script = format!("cp {FILE} /run && unshare -m sh -c '{install} && {STANDIN} status'");
    let status = bed.shell(0, &script).unwrap();
    assert!(status.status == 69 && status.err.contains("no daemon answers"), "{status:?}");

    bed.shell(0, &format!("setsid {STANDIND} --config {FILE} </dev/null >/dev/null 2>&1 &")).unwrap();
    wait(LIMIT, || bed.reachable_on(0).unwrap() == bed.addresses(), || "no address is served".into());
    assert!(listens(&bed, 4378) && check(&bed).ok());

    // The running daemon would not get its new port after a restart.
    write(&bed, &bed.cluster_file(""));
    assert_eq!(check(&bed).status, 78);
}

fn cluster(name: &str) -> Option<Samba> {
    let can_run = test_has(usable()) && test_has(has_samba());
    can_run.then(|| Samba::up(&unique(name), &Failover::Standin(STANDIND.into())).unwrap())
}

fn floating_address(samba: &Samba, node: usize) -> Ipv4Addr {
    samba.bed.reachable_on(node).unwrap()[0]
}

/// A file that one client has opened exclusively and writes to, while a second one keeps trying to.
///
/// Let the cluster settle afterwards: in its first seconds a writer needs ctdbd, and a split would stop it for that reason.
struct Contest<'a> {
    samba: &'a Samba,
    file: String,
    clients: Vec<SmbClient>,
}

impl<'a> Contest<'a> {
    fn start(samba: &'a Samba, file: &str, [first, second]: [Ipv4Addr; 2]) -> Self {
        let mut contest = Self::with_first(samba, file, first);
        contest.add_second(second);
        assert!(!contest.clients[1].next_open().unwrap(), "{file} is locked on all hosts");
        contest
    }

    fn with_first(samba: &'a Samba, file: &str, address: Ipv4Addr) -> Self {
        let first = samba.writer(address, file, 0).unwrap();
        assert!(first.next_open().unwrap(), "{file} is free");
        Self { samba, file: file.to_owned(), clients: vec![first] }
    }

    fn add_second(&mut self, address: Ipv4Addr) {
        self.clients.push(self.samba.writer(address, &self.file, 1).unwrap());
    }

    /// How many writes of each client have reached the storage.
    fn writes(&self) -> [u64; 2] {
        let bytes = fs::read(self.samba.share().join(&self.file)).unwrap();
        [0, 1].map(|slot| bytes.as_chunks().0.get(slot).map_or(0, |count| u64::from_le_bytes(*count)))
    }

    /// Waits for the second client's first write, and returns the first client's count at that time.
    fn wait_for_second(&self) -> u64 {
        let start = Instant::now();
        loop {
            if let [first, 1..=u64::MAX] = self.writes() {
                return first;
            }
            standin_testbed::assert_in_time!(start.elapsed() < LIMIT, "{} stays locked", self.file);
            sleep(Duration::from_millis(2));
        }
    }

    fn assert_first_keeps_the_file(&self) {
        let [before, _] = self.writes();
        wait(LIMIT, || self.writes()[0] > before, || format!("the holder of {} has stopped", self.file));
        assert_eq!(self.writes()[1], 0, "two clients have written to {}", self.file);
    }
}

/// A contest between the victim and another node, and one between the two other nodes.
fn contests(samba: &Samba, victim: usize) -> [Contest<'_>; 2] {
    let [lost, second, third] = [0, 1, 2].map(|step| floating_address(samba, (victim + step) % ALL.len()));
    [Contest::start(samba, "moves", [lost, second]), Contest::start(samba, "stays", [second, third])]
}

/// Asks from another host, and from the host itself.
fn assert_own_addresses_refuse_smb(samba: &Samba, node: usize) {
    let [public, private] = [78, 77].map(|network| format!("10.{network}.0.{}", node + 1));
    let other = others(node)[0];
    for (from, address) in [(other, public.as_str()), (other, &private), (node, "127.0.0.1"), (node, "::1")] {
        for port in [139, 445] {
            let result = samba.bed.inside(from, || TcpStream::connect((address, port))).unwrap();
            assert_eq!(result.unwrap_err().kind(), ErrorKind::ConnectionRefused, "{address}, port {port}");
        }
    }
}

#[test]
#[ignore = "slow: ctdbd's start and recoveries"]
fn slow_a_split_never_lets_two_clients_write_through_floating_addresses() {
    let Some(samba) = cluster("smb-split") else { return };
    let follower = (samba.leader().unwrap() + 1) % ALL.len();
    let [moves, stays] = contests(&samba, follower);
    let own_address = Ipv4Addr::new(10, 78, 0, follower as u8 + 1);
    assert_own_addresses_refuse_smb(&samba, follower);
    assert!(samba.bed.shell(follower, "nft delete table inet samba").unwrap().ok());
    let mut unprotected = Contest::with_first(&samba, "unprotected", own_address);
    samba.settle().unwrap();

    samba.bed.partition(Network::Private, &[&others(follower), &[follower]]).unwrap();
    let last_write = moves.wait_for_second();
    // Without the guide's firewall it does happen, through a host's own address. So this test can see it.
    // This second client starts after the split. Each of its attempts moves the file's lock record to its own node, and a
    // cut-off smbd that needs the record back would block.
    unprotected.add_second(floating_address(&samba, others(follower)[0]));
    let before = unprotected.wait_for_second();
    wait(LIMIT, || unprotected.writes()[0] > before, || "the cut-off host has stopped writing".into());
    drop(unprotected);

    samba.bed.heal(Network::Private).unwrap();
    samba.wait_for_ctdbd().unwrap();
    assert_eq!(moves.writes()[0], last_write, "two clients have written to one file");
    stays.assert_first_keeps_the_file();
}

/// The cut-off leader still holds the cluster lock, so the majority cannot recover before the split heals.
#[test]
#[ignore = "slow: ctdbd's start and recoveries"]
fn slow_a_split_that_cuts_off_the_leader_of_ctdbd_lets_no_two_clients_write() {
    let Some(samba) = cluster("smb-leader") else { return };
    let leader = samba.leader().unwrap();
    let [moves, stays] = contests(&samba, leader);
    samba.settle().unwrap();

    samba.bed.partition(Network::Private, &[&others(leader), &[leader]]).unwrap();
    wait(LIMIT, || samba.bed.reachable_on(leader).unwrap().is_empty(), || "the minority serves".into());
    // Until the leader's keepalives have timed out, and it has recovered alone.
    sleep(Duration::from_secs(35));
    assert_eq!(moves.writes()[1], 0, "the majority has recovered without the cluster lock");

    samba.bed.heal(Network::Private).unwrap();
    let last_write = moves.wait_for_second();
    samba.wait_for_ctdbd().unwrap();
    assert_eq!(moves.writes()[0], last_write, "two clients have written to one file");
    stays.assert_first_keeps_the_file();
}

/// The survivors close their connections to a ctdbd that is alive. It rejoins, and exclusive opens hold throughout.
fn only_standin_dies(name: &str, steps_from_leader: usize) {
    let Some(samba) = cluster(name) else { return };
    let victim = (samba.leader().unwrap() + steps_from_leader) % ALL.len();
    let [moves, stays] = contests(&samba, victim);
    let opener = samba.opener(floating_address(&samba, victim), "report").unwrap();
    assert!(opener.next_open().unwrap());
    samba.settle().unwrap();

    let killed = Instant::now();
    samba.bed.kill(victim).unwrap();
    let last_write = moves.wait_for_second();
    samba.settle().unwrap();
    opener.longest_wait(killed, Instant::now()).unwrap();
    assert_eq!(moves.writes()[0], last_write, "two clients have written to one file");
    stays.assert_first_keeps_the_file();
    for node in ALL {
        let log = fs::read_to_string(samba.bed.folder(node).join("log/log.ctdb")).unwrap();
        assert!(node == victim || log.contains(&format!("10.77.0.{}:4379 is dead", victim + 1)), "{log}");
        assert!(!log.contains("Banning"), "{log}");
    }
}

#[test]
#[ignore = "slow: ctdbd's start and recoveries"]
fn slow_ctdbd_rejoins_when_only_standin_dies_on_a_follower() {
    only_standin_dies("smb-kill", 1);
}

#[test]
#[ignore = "slow: ctdbd's start and recoveries"]
fn slow_ctdbd_rejoins_when_only_standin_dies_on_its_leader() {
    only_standin_dies("smb-kill-l", 0);
}
