//! Drawn configurations and check results, under real keepalived and under `standind` with the imported file: the same
//! hosts must hold the same addresses. `notify_calls` compares the sequences of notify calls.
//!
//! Each instance or sync group has its own addresses, so one testbed tries many configurations at once. The draws avoid
//! what is a race in keepalived: equal priorities, a choice among several successors with `nopreempt`, and changes on two
//! hosts at once.

use std::fmt::Write as _;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::thread::sleep;
use std::time::Duration;

use standin_core::rng::Rng;
use standin_testbed::{Options, Program, Testbed, has_keepalived, test_has, usable};

use crate::common::bed::{standind, unique, wait};

const SCRIPTS: usize = 4;
/// Each file with the numbers that it may hold and the weights that it may be tracked with. Other numbers are not
/// imported exactly, and a note says so.
const FILES: [(&str, &[i64], &[i64]); 2] =
    [("offset", &[-1, 0, 0, 1], &[-20, 0, 10, 30]), ("fault", &[-1, 0, 0, 0], &[0, 254])];
/// Multiples of 10, while the hosts' priorities end in different digits: there is never a tie.
const WEIGHTS: [i64; 8] = [-30, -20, -10, 0, 0, 10, 20, 30];
/// A script's interval and three adverts, with a margin.
const SETTLE: Duration = Duration::from_millis(2_300);
const LIMIT: Duration = Duration::from_secs(30);

#[test]
fn imported_files_choose_the_same_holders_as_keepalived() {
    compare(1, 2, 16, 4);
}

#[test]
#[ignore = "slow: five minutes of waiting for keepalived"]
fn slow_imported_files_choose_the_same_holders_as_keepalived() {
    for seed in 2..8 {
        compare(seed, 2 + seed as usize % 2, 30, 14);
    }
}

fn compare(seed: u64, hosts: usize, addresses: usize, steps: usize) {
    if !test_has(usable()) || !test_has(has_keepalived()) {
        return;
    }
    let mut draw = Draw(Rng::new(seed, 0));
    let up = |name: &str, program: &Program| {
        Testbed::up(&unique(name), &Options { public: addresses, ..Options::new(hosts, program) }).unwrap()
    };
    let theirs = up(&format!("vrrp{seed}"), &Program::Keepalived { advert_ms: 300 });
    let mut ours = up(&format!("ours{seed}"), &standind());
    let texts = draw.configurations(hosts, theirs.addresses());
    let files: Vec<_> = (0..hosts).map(|host| theirs.folder(host).join("etc/keepalived.given")).collect();
    files.iter().zip(&texts).for_each(|(file, text)| fs::write(file, text).unwrap());
    let nodes: Vec<IpAddr> = (1..=hosts as u8).map(|host| [10, 77, 0, host].into()).collect();
    ours.import(&files, &nodes).unwrap();
    let beds = [&theirs, &ours];

    let mut inputs: Vec<_> = (0..hosts).map(|_| draw.inputs(false)).collect();
    for bed in beds {
        for (host, inputs) in inputs.iter().enumerate() {
            set(bed, host, inputs);
            fs::write(bed.root(host).unwrap().join("run/notify"), "echo $3 >/run/state\n").unwrap();
        }
        bed.start_all().unwrap();
    }
    // While a cluster starts, `nopreempt` does not apply in Standin, and is a race in keepalived. Once that is over, all
    // hosts give their addresses up.
    wait(LIMIT, || beds.iter().all(|bed| !holders(bed)[0].is_empty()), || "nothing is served".into());
    sleep(2 * SETTLE);
    for bed in beds {
        (0..hosts).for_each(|host| set(bed, host, &vec![("closed".to_owned(), 1)]));
    }
    wait(LIMIT, || beds.iter().all(|bed| holders(bed).concat().is_empty()), || "addresses stay".into());
    let (mut moves, mut before) = (0, vec![Vec::new(); addresses]);
    for step in 0..steps {
        // The hosts join one by one.
        let (host, is_closed) =
            if step < hosts { (step, false) } else { (draw.below(hosts), draw.one_in(6)) };
        inputs[host] = draw.inputs(is_closed);
        beds.iter().for_each(|bed| set(bed, host, &inputs[host]));
        sleep(SETTLE);
        let observe = |bed: &Testbed| {
            let state =
                |host| fs::read_to_string(bed.root(host).unwrap().join("run/state")).unwrap_or_default();
            (holders(bed), (0..hosts.min(step + 1)).map(state).collect::<Vec<_>>())
        };
        let agree = || {
            let seen = observe(&theirs);
            seen == observe(&ours) && seen.0.iter().all(|holders| holders.len() <= 1)
        };
        wait(LIMIT, agree, || {
            let toml = fs::read_to_string(ours.folder(0).join("etc/standin.toml")).unwrap();
            let (texts, theirs, ours) = (texts.join("\n# Next host\n"), observe(&theirs), observe(&ours));
            format!(
                "{texts}\n{toml}\nseed {seed}, step {step}: {inputs:?}\nkeepalived {theirs:?}\nstandind   {ours:?}"
            )
        });
        let now = holders(&theirs);
        moves += now.iter().zip(&before).filter(|(now, before)| now != before && !before.is_empty()).count();
        before = now;
    }
    eprintln!(
        "seed {seed}: {hosts} hosts agree on {addresses} addresses in {steps} steps, with {moves} moves"
    );
    assert!(moves >= steps, "seed {seed} hardly moves an address");
}

/// The hosts that have each address.
pub(super) fn holders(bed: &Testbed) -> Vec<Vec<usize>> {
    let held: Vec<_> = (0..bed.len()).map(|host| bed.reachable_on(host).unwrap()).collect();
    let of = |address| (0..bed.len()).filter(|host| held[*host].contains(address)).collect();
    bed.addresses().iter().map(of).collect()
}

/// Files in `/run` and their numbers. With 0 the file is removed: a script fails, and a tracked file counts as 0.
type Inputs = Vec<(String, i64)>;

fn set(bed: &Testbed, host: usize, inputs: &Inputs) {
    let run = bed.root(host).unwrap().join("run");
    for (name, value) in inputs {
        if *value != 0 {
            fs::write(run.join("next"), format!("{value}\n")).unwrap();
            fs::rename(run.join("next"), run.join(name)).unwrap();
        } else if run.join(name).exists() {
            fs::remove_file(run.join(name)).unwrap();
        }
    }
}

pub(super) struct Draw(pub(super) Rng);

impl Draw {
    pub(super) fn below(&mut self, limit: usize) -> usize {
        self.0.below(limit as u64) as usize
    }

    pub(super) fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// Every instance requires the file `closed` to be 0.
    fn inputs(&mut self, is_closed: bool) -> Inputs {
        let mut inputs: Inputs =
            (0..SCRIPTS).map(|at| (format!("script{at}"), self.pick(&[0, 1, 1]))).collect();
        inputs.extend(FILES.map(|(name, values, _)| (name.to_owned(), self.pick(values))));
        inputs.push(("closed".to_owned(), is_closed.into()));
        inputs
    }

    /// The `keepalived.conf` of each host.
    fn configurations(&mut self, hosts: usize, addresses: &[Ipv4Addr]) -> Vec<String> {
        let mut common = "global_defs {\n script_user root\n vrrp_version 3\n}\n".to_owned();
        // The long timeout keeps a busy machine from changing a script's result.
        for at in 0..SCRIPTS {
            let weight = format!("weight {}{}", self.pick(&WEIGHTS), self.pick(&["", "", " reverse"]));
            let _ = writeln!(
                common,
                "vrrp_script script{at} {{\n script \"/usr/bin/test -e /run/script{at}\"\n timeout 30\n {weight}\n}}"
            );
        }
        for name in ["closed", FILES[0].0, FILES[1].0] {
            let _ = writeln!(common, "track_file {name} {{\n file /run/{name}\n weight 0\n}}");
        }
        let mut texts = vec![common; hosts];
        let mut next = 0;
        while next < addresses.len() {
            let size = if next > 0 && next + 1 < addresses.len() && self.one_in(4) { 2 } else { 1 };
            self.unit(&mut texts, next, &addresses[next..next + size]);
            next += size;
        }
        texts
    }

    /// Adds an instance, or a sync group of two. The very first has a notify script, and no checks of its own.
    fn unit(&mut self, texts: &mut [String], first: usize, addresses: &[Ipv4Addr]) {
        let (hosts, is_group) = (texts.len(), addresses.len() > 1);
        let mut priorities: Vec<usize> = (0..hosts).map(|host| 100 + 10 * self.below(3) + 3 * host).collect();
        let preempt = if hosts == 2 && self.one_in(3) { "nopreempt" } else { "" };
        if !is_group && preempt.is_empty() && self.one_in(10) {
            priorities[self.below(hosts)] = 255;
        }
        let mut members = String::new();
        for (number, address) in (first + 1..).zip(addresses) {
            let _ = writeln!(members, "  I{number}");
            let notify = vec![" notify \"/bin/sh /run/notify\"\n".to_owned(); hosts];
            let own = if first == 0 { notify } else { self.tracking(hosts) };
            for ((text, priority), own) in texts.iter_mut().zip(&priorities).zip(own) {
                let _ = writeln!(
                    text,
                    "vrrp_instance I{number} {{\n interface eth0\n virtual_router_id {number}\n advert_int 0.3\n \
                     priority {priority}\n {preempt}\n virtual_ipaddress {{\n  {address}/16 dev eth1\n }}\n \
                     track_file {{\n  closed\n }}\n{own}}}"
                );
            }
        }
        if is_group {
            for (text, tracking) in texts.iter_mut().zip(self.tracking(hosts)) {
                let _ = writeln!(text, "vrrp_sync_group G{first} {{\n group {{\n{members} }}\n{tracking}}}");
            }
        }
    }

    /// The `track_script` and `track_file` blocks of each host. Now and then a host lacks a line.
    fn tracking(&mut self, hosts: usize) -> Vec<String> {
        let mut lines = Vec::new();
        for at in 0..SCRIPTS {
            let weight =
                format!(" weight {}{}", self.pick(&WEIGHTS), self.pick(&["", " reverse", " noreverse"]));
            let line = format!("script{at}{}", self.pick(&["", &weight]));
            lines.extend(self.one_in(3).then_some(("track_script", line)));
        }
        for (name, _, weights) in FILES {
            let weight = self.pick(weights);
            let reverse = if weight != 254 && self.one_in(4) { " reverse" } else { "" };
            lines.extend(self.one_in(5).then(|| ("track_file", format!("{name} weight {weight}{reverse}"))));
        }
        let mut texts = vec![String::new(); hosts];
        for (list, line) in lines {
            let lacking = self.one_in(8).then(|| self.below(hosts));
            for (_, text) in texts.iter_mut().enumerate().filter(|(host, _)| Some(*host) != lacking) {
                let _ = writeln!(text, " {list} {{\n  {line}\n }}");
            }
        }
        texts
    }
}
