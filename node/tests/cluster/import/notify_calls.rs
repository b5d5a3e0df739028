//! The same events under real keepalived and under `standind` with the imported file: each host's notify scripts must get
//! the same calls in the same order, except for [`DIFFERENCES`].

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::thread::sleep;
use std::time::Duration;

use standin_testbed::{Network, Options, Program, Testbed, has_keepalived, test_has, usable};

use super::differential::holders;
use crate::common::bed::{standind, unique, wait};

/// The event, the calls under keepalived and under Standin, and the reason. A `/` separates the hosts, and `*` is a race.
const DIFFERENCES: [[&str; 4]; 9] = [
    ["the first of three hosts starts", "BACKUP MASTER", "BACKUP", "it has no majority"],
    ["the second of three starts", "/BACKUP", "MASTER/BACKUP", "the first now has a majority"],
    [DELETED, "BACKUP MASTER/*/*", "MASTER", "the holder restores it at once"],
    [
        "the switch of three hosts goes silent",
        "/MASTER/MASTER",
        "BACKUP",
        "no host has a majority; keepalived makes all MASTER",
    ],
    ["the switch of three hosts returns", "/BACKUP/BACKUP", "MASTER/*/*", "the majority is back"],
    [
        "the holder is drained",
        "STOP/MASTER",
        "BACKUP/MASTER",
        "its daemon keeps running; keepalived has to be stopped",
    ],
    ["the drain ends", "BACKUP MASTER/BACKUP", "MASTER/BACKUP", "it is BACKUP already"],
    ["the second of three stops", "/STOP", "BACKUP/STOP", "the last host has no majority"],
    [
        STARTS_FAILING,
        "",
        "FAULT",
        "the other instances have the fault too, but keepalived does not tell them",
    ],
];
const DELETED: &str = "the address is deleted by hand";
/// Its row has the calls of the group's other instances on that host.
const STARTS_FAILING: &str = "a sync group starts with one instance's check down";
/// Far apart, so that keepalived's backups do not take over together.
const PRIORITIES: [u32; 3] = [250, 140, 20];
const LIMIT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    Lone,
    Group,
    /// Two instances, of which only the first tracks the check.
    Two,
}

#[test]
fn a_sync_group_on_a_pair_gets_the_same_calls() {
    compare(Shape::Group, 2);
}

#[test]
#[ignore = "slow: two minutes of waiting for keepalived"]
fn slow_all_shapes_get_the_same_calls() {
    std::thread::scope(|scope| {
        for (shape, hosts) in
            [(Shape::Lone, 2), (Shape::Two, 2), (Shape::Lone, 3), (Shape::Group, 3), (Shape::Two, 3)]
        {
            scope.spawn(move || compare(shape, hosts));
        }
    });
}

#[test]
fn the_manual_lists_the_same_differences() {
    let guide =
        fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/import.md")).unwrap();
    let rows = guide
        .lines()
        .skip_while(|line| !line.starts_with("| event |"))
        .skip(2)
        .take_while(|line| !line.is_empty());
    let first =
        |calls: &'static str| calls.split('/').next().filter(|own| !own.is_empty()).unwrap_or("nothing");
    let row = |[event, theirs, ours, why]: [&'static str; 4]| {
        format!("| {event} | {} | {} | {why} |", first(theirs), first(ours))
    };
    assert_eq!(Vec::from_iter(rows), DIFFERENCES.map(row));
}

fn compare(shape: Shape, hosts: usize) {
    if !test_has(usable()) || !test_has(has_keepalived()) {
        return;
    }
    let mut both = Both::new(shape, hosts);
    let start = |host| move |bed: &mut Testbed| bed.start(host).unwrap();
    let stop = |host| move |bed: &mut Testbed| bed.stop(host).unwrap();
    let link = |host, is_up| move |bed: &mut Testbed| bed.cable(host, Network::Public, is_up).unwrap();
    if hosts == 2 {
        both.same("the first host starts", "BACKUP MASTER", start(0));
        both.same("its peer starts", "/BACKUP", start(1));
    } else {
        both.differs("the first of three hosts starts", start(0));
        both.differs("the second of three starts", start(1));
        both.same("the third starts", "//BACKUP", start(2));
    }
    both.check(0, false, "FAULT/MASTER");
    both.check(0, true, "BACKUP MASTER/BACKUP");
    both.same("the holder loses its link", "FAULT/MASTER", link(0, false));
    both.same("its link returns", "BACKUP MASTER/BACKUP", link(0, true));
    both.same("a standby loses its link", "/FAULT", link(1, false));
    both.same("that link returns", "/BACKUP", link(1, true));
    both.check(1, false, "/FAULT");
    both.same("a standby stops", "/STOP", stop(1));
    let in_group = difference(STARTS_FAILING).map(|calls| format!("/{calls}"));
    let second = if shape == Shape::Group { in_group.each_ref().map(String::as_str) } else { ["/BACKUP"; 2] };
    both.expect("it starts with a failing check", ["/FAULT"; 2], Some(second), start(1));
    both.check(1, true, "/BACKUP");
    both.same("a reload", "", |bed| {
        (0..hosts)
            .for_each(|host| drop(bed.shell(host, "kill -s HUP -- $(tr -d - </run/standind.pid)").unwrap()));
        // Standin prefers a standby that has been healthy for `return-home-after`.
        sleep(Duration::from_secs(2));
    });
    // The testbed cuts the links a moment before it ends the processes.
    both.same("the holder loses its power", "*/MASTER", |bed| bed.power_off(0).unwrap());
    both.same("it boots", "BACKUP MASTER/BACKUP", |bed| bed.power_on(0).and_then(|()| bed.start(0)).unwrap());
    both.same("the holder stops", "STOP/MASTER", stop(0));
    both.same("it starts again", "BACKUP MASTER/BACKUP", start(0));
    both.differs("the holder is drained", |bed| ours_or(bed, "drain", stop(0)));
    both.differs("the drain ends", |bed| ours_or(bed, "undrain", start(0)));
    // In a group, keepalived's calls depend on which instance notices first.
    let [theirs, ours] = difference(DELETED);
    both.expect(DELETED, [if shape == Shape::Group { "*/*/*" } else { theirs }, ours], None, |bed| {
        let lines =
            Vec::from_iter(bed.addresses().iter().map(|one| format!("address del {one}/16 dev eth1")));
        bed.shell(0, &format!("echo '{}' | ip -force -batch -", lines.join("\n"))).unwrap();
        wait(
            LIMIT,
            || holders(bed).iter().all(|hosts| *hosts == [0]),
            || "an address does not return".into(),
        );
    });
    let networks = [Network::Public, Network::Private];
    let alone: [&[usize]; 3] = [&[0], &[1], &[2]];
    let silence =
        |bed: &mut Testbed| networks.iter().for_each(|one| bed.partition(*one, &alone[..hosts]).unwrap());
    let heal = |bed: &mut Testbed| networks.iter().rev().for_each(|one| bed.heal(*one).unwrap());
    if hosts == 2 {
        both.same("the switch goes silent", "/MASTER", silence);
        both.same("it returns", "/BACKUP", heal);
        both.same("the standby stops", "/STOP", stop(1));
    } else {
        both.differs("the switch of three hosts goes silent", silence);
        both.differs("the switch of three hosts returns", heal);
        both.same("the first of three stops", "//STOP", stop(2));
        both.differs("the second of three stops", stop(1));
    }
    both.same("the last host stops", "STOP", stop(0));
    assert!(both.beds.iter().all(|bed| holders(bed).concat().is_empty()));
}

fn difference(event: &str) -> [&'static str; 2] {
    let [_, theirs, ours, _] = DIFFERENCES.into_iter().find(|row| row[0] == event).unwrap();
    [theirs, ours]
}

/// Runs a command of Standin's on the first host, or does the nearest thing under keepalived.
fn ours_or(bed: &mut Testbed, command: &str, nearest: impl Fn(&mut Testbed)) {
    if matches!(bed.program(0), Program::Keepalived { .. }) {
        return nearest(bed);
    }
    let output = bed.command(0, env!("CARGO_BIN_EXE_standin")).unwrap().arg(command).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// Hosts under keepalived, and under Standin.
struct Both {
    shape: Shape,
    beds: [Testbed; 2],
    /// How many lines of each host's log earlier events account for.
    seen: [Vec<usize>; 2],
}

impl Both {
    fn new(shape: Shape, hosts: usize) -> Self {
        let public = if shape == Shape::Lone { 1 } else { 2 };
        let mut beds =
            [("k", Program::Keepalived { advert_ms: 1_000 }), ("s", standind())].map(|(name, program)| {
                let name = unique(&format!("told{name}{}{hosts}", shape as u8));
                Testbed::up(&name, &Options { public, ..Options::new(hosts, &program) }).unwrap()
            });
        let files: Vec<_> =
            (0..hosts).map(|host| beds[0].folder(host).join("etc/keepalived.given")).collect();
        for (host, file) in files.iter().enumerate() {
            fs::write(file, configuration(shape, host, beds[0].addresses())).unwrap();
            for bed in &beds {
                fs::write(bed.folder(host).join("etc/told"), "echo \"$$ $1 $2 $4=$3\" >>/etc/ctdb/calls\n")
                    .unwrap();
            }
        }
        let nodes: Vec<IpAddr> = (1..=hosts as u8).map(|host| [10, 77, 0, host].into()).collect();
        beds[1].import(&files, &nodes).unwrap();

        // `standin apply --no-start` leaves this mark in the switch-over.
        let lines: Vec<String> = nodes.iter().map(IpAddr::to_string).collect();
        let mark = format!("echo 'standin founders 1\n{}' >/var/lib/standin/founders", lines.join("\n"));
        for host in 0..hosts {
            crate::shell(&beds[1], host, &mark);
        }
        Self { shape, beds, seen: [vec![0; hosts], vec![0; hosts]] }
    }

    fn same(&mut self, event: &str, calls: &str, act: impl Fn(&mut Testbed)) {
        self.expect(event, [calls; 2], None, act);
    }

    fn differs(&mut self, event: &str, act: impl Fn(&mut Testbed)) {
        self.expect(event, difference(event), None, act);
    }

    fn check(&mut self, host: usize, passes: bool, calls: &str) {
        self.expect(
            &format!("the check of host {host} passes: {passes}"),
            [calls; 2],
            (self.shape == Shape::Two).then_some([""; 2]),
            |bed| {
                let file = bed.folder(host).join("etc/bad");
                if passes { fs::remove_file(file) } else { fs::write(file, "") }.unwrap();
            },
        );
    }

    /// Causes an event, and waits for exactly these calls. `untracked` has those of an instance without the check, if they
    /// differ. A call that comes later fails the next event.
    fn expect(
        &mut self,
        event: &str,
        calls: [&str; 2],
        untracked: Option<[&str; 2]>,
        act: impl Fn(&mut Testbed),
    ) {
        self.beds.iter_mut().for_each(act);
        let hosts = self.beds[0].len();
        for (side, host) in (0..2).flat_map(|side| (0..hosts).map(move |host| (side, host))) {
            let log =
                || fs::read_to_string(self.beds[side].folder(host).join("etc/calls")).unwrap_or_default();
            let of_host = |calls: &str| calls.split('/').nth(host).unwrap_or_default().to_owned();
            if of_host(calls[side]) == "*" {
                sleep(Duration::from_millis(500));
                self.seen[side][host] = log().lines().count();
                continue;
            }
            let mut wanted = BTreeMap::new();
            for name in &["I0", "I1", "G"][..[1, 3, 2][self.shape as usize]] {
                let states = of_host(untracked.filter(|_| *name == "I1").unwrap_or(calls)[side]);
                let general = if *name == "G" {
                    "GROUP G 0".into()
                } else {
                    format!("INSTANCE {name} {}", PRIORITIES[host])
                };
                for script in
                    [general, format!("specific {name} ")].into_iter().filter(|_| !states.is_empty())
                {
                    wanted.insert(script, Vec::from_iter(states.split(' ').map(String::from)));
                }
            }
            let told = || {
                let mut all: BTreeMap<String, Vec<String>> = BTreeMap::new();
                // keepalived runs scripts side by side. Their process IDs have the order of their starts.
                let log = log();
                let lines = log.lines().skip(self.seen[side][host]).filter_map(|line| line.split_once(' '));
                let in_order =
                    BTreeMap::from_iter(lines.map(|(pid, call)| (pid.parse::<u32>().unwrap(), call)));
                for (script, state) in in_order.values().filter_map(|call| call.split_once('=')) {
                    all.entry(script.into()).or_default().push(state.into());
                }
                all
            };
            let (shape, program) = (self.shape, ["keepalived", "Standin"][side]);
            wait(
                LIMIT,
                || told() == wanted,
                || {
                    format!(
                        "{shape:?} on {hosts} hosts, {event}: {program} told host {host}\n{:?}, instead of\n{wanted:?}",
                        told()
                    )
                },
            );
            self.seen[side][host] += wanted.values().map(Vec::len).sum::<usize>();
        }
    }
}

fn configuration(shape: Shape, host: usize, addresses: &[Ipv4Addr]) -> String {
    let scripts = |name: &str| {
        let specific = ["master", "backup", "fault", "stop"].map(|state| {
            format!(" notify_{state} \"/bin/sh /etc/ctdb/told specific {name} {}\"\n", state.to_uppercase())
        });
        specific.concat() + " notify \"/bin/sh /etc/ctdb/told\"\n"
    };
    let mut text = "global_defs {\n script_user root\n}\nvrrp_script web {\n script \"/usr/bin/test ! -e /etc/ctdb/bad\"\n timeout 30\n}\n".to_owned();
    for (at, address) in addresses.iter().enumerate() {
        let (priority, tracked) =
            (PRIORITIES[host], if at == 0 { " track_script {\n web\n }\n" } else { "" });
        let _ = writeln!(
            text,
            "vrrp_instance I{at} {{\n interface eth0\n virtual_router_id 1{at}\n priority {priority}\n \
             virtual_ipaddress {{\n  {address}/16 dev eth1\n }}\n{tracked}{}}}",
            scripts(&format!("I{at}"))
        );
    }
    if shape == Shape::Group {
        let _ = writeln!(text, "vrrp_sync_group G {{\n group {{\n  I0\n  I1\n }}\n{}}}", scripts("G"));
    }
    text
}
