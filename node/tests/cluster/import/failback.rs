//! Drawn states, priorities, preemption and strict mode, with the mistakes that people make in them, under real keepalived
//! and under `standind` with the imported file. After each host's restart, the same host must serve.
//!
//! Which host serves first when both start together is a race in keepalived, so it is not compared.

use std::fmt::Write as _;
use std::fs;
use std::net::IpAddr;
use std::thread::{self, sleep};
use std::time::Duration;

use standin_core::rng::Rng;
use standin_node::command::import::{import, report};
use standin_testbed::{Options, Program, Testbed, has_keepalived, test_has, usable};

use super::differential::{Draw, holders};
use crate::common::bed::{standind, unique, wait};

/// The lines of `global_defs`, for one seed each.
const GLOBALS: [&str; 4] = ["", "vrrp_strict", "vrrp_version 3", "vrrp_strict"];
const UNITS: usize = 100;
/// Longer than any failback without `preempt_delay` takes.
const SETTLE: Duration = Duration::from_secs(12);
const LIMIT: Duration = Duration::from_secs(60);

/// An instance gets one entry of each list. The delay of 900 s outlasts the test.
const ELECTION: [&[&str]; 4] = [
    &["", "state MASTER", "state MASTER", "state BACKUP", "state master", "state MASTER\nstate BACKUP"],
    &["", "priority 50", "priority 100", "priority 150", "priority 200", "priority 255", "priority '150'"],
    &["", "", "nopreempt", "nopreempt", "nopreempt\npreempt"],
    &["", "", "preempt_delay 900", "preempt_delay 900", "preempt_delay 900s", "preempt_delay 9000"],
];
/// The same for what the hosts have to agree on.
const PROTOCOL: [&[&str]; 4] = [
    &["", "", "", "strict_mode", "strict_mode off", "strict_mode OFF"],
    &["", "", "", "version 2", "version 3"],
    &["", "", "", "advert_int 0.7", "advert_int 2", "advert_int 2s"],
    &[
        "",
        "authentication {\nauth_type PASS\nauth_pass password1\n}",
        "authentication {\nauth_type PASS\nauth_pass password2\n}",
        "authentication {\nauth_type AH\nauth_pass secret\n}",
        "authentication {\nauth_type AH\nauth_pass secret\n}",
        "authentication {\nauth_type AH\n}",
    ],
];

/// An instance, or a sync group of two.
struct Unit {
    /// Each instance's lines on each host.
    instances: Vec<[String; 2]>,
    /// What the import makes of this unit alone.
    toml: String,
    notes: String,
}

#[test]
#[ignore = "slow: a minute of waiting for keepalived"]
fn slow_imported_files_fail_back_like_keepalived() {
    if !test_has(usable()) || !test_has(has_keepalived()) {
        return;
    }

    for seeds in [[0, 1], [2, 3]] {
        thread::scope(|scope| {
            for seed in seeds {
                let mut draw = Draw(Rng::new(seed as u64, 0));
                let globals = GLOBALS[seed];
                let drawn = std::iter::repeat_with(|| Unit::draw(&mut draw, globals));
                // Two address owners take the address from each other, which the import reports.
                let units = drawn.filter(|unit| !unit.notes.contains("several hosts have priority 255"));

                // `return-home-after` applies to a whole file.
                let (delayed, prompt): (Vec<_>, Vec<_>) =
                    units.take(UNITS).partition(|unit| unit.toml.contains("return-home-after = \"90"));
                scope.spawn(move || compare(&format!("d{seed}"), globals, &delayed));
                scope.spawn(move || {
                    let failbacks = compare(&format!("p{seed}"), globals, &prompt);
                    assert!(
                        (10..prompt.len() - 10).contains(&failbacks),
                        "seed {seed} is one-sided: {failbacks}"
                    );
                });
            }
        });
    }
}

/// Restarts each host in turn, and returns how many units have failed back.
fn compare(name: &str, globals: &str, units: &[Unit]) -> usize {
    let by_address: Vec<&Unit> =
        units.iter().flat_map(|unit| unit.instances.iter().map(move |_| unit)).collect();
    if by_address.is_empty() {
        return 0;
    }

    let up = |prefix: &str, program: &Program| {
        let options = Options { public: by_address.len(), ..Options::new(2, program) };
        Testbed::up(&unique(&format!("{prefix}-{name}")), &options).unwrap()
    };
    let theirs = up("vrrp", &Program::Keepalived { advert_ms: 1_000 });
    let mut ours = up("ours", &standind());
    let files = [0, 1].map(|host| theirs.folder(host).join("etc/keepalived.given"));
    for (host, file) in files.iter().enumerate() {
        fs::write(file, configuration(globals, units, host)).unwrap();
    }
    ours.import(&files, &nodes()).unwrap();

    let beds = [&theirs, &ours];
    let all_are = |is_right: &dyn Fn(&[usize]) -> bool| {
        beds.iter().all(|bed| holders(bed).iter().all(|it| is_right(it)))
    };
    let shown = || format!("{name}: keepalived {:?}\nstandind {:?}", holders(&theirs), holders(&ours));
    beds.iter().for_each(|bed| bed.start_all().unwrap());
    wait(LIMIT, || all_are(&|hosts| !hosts.is_empty()), shown);
    // During Standin's start-up, `return-home-after` does not apply.
    sleep(SETTLE / 2);

    let mut failbacks = 0;
    for host in [0, 1] {
        beds.iter().for_each(|bed| bed.stop(host).unwrap());
        wait(LIMIT, || all_are(&|hosts| hosts == [1 - host]), shown);
        beds.iter().for_each(|bed| bed.start(host).unwrap());
        sleep(SETTLE);

        let differences = || differences(&by_address, &holders(&theirs), &holders(&ours));
        wait(
            LIMIT,
            || differences().is_empty(),
            || format!("{name} with {globals:?}, after the restart of host {host}:\n{}", differences()),
        );

        let now = holders(&ours);
        let first_addresses = units.iter().scan(0, |next, unit| {
            *next += unit.instances.len();
            Some(*next - unit.instances.len())
        });
        failbacks += first_addresses.filter(|address| now[*address] == [host]).count();
    }
    eprintln!("{name}: {} units agree, and {failbacks} of them fail back", units.len());
    failbacks
}

/// Describes each address that another host serves than under keepalived. Both serve exactly where a note says so.
fn differences(units: &[&Unit], theirs: &[Vec<usize>], ours: &[Vec<usize>]) -> String {
    let mut text = String::new();
    for ((unit, theirs), ours) in units.iter().zip(theirs).zip(ours) {
        let expected = if unit.notes.contains("they all serve") { &[0, 1][..] } else { ours };
        if theirs != expected || ours.len() != 1 {
            let _ = writeln!(
                text,
                "keepalived {theirs:?}, standind {ours:?}: {:?}\n{}",
                unit.instances, unit.notes
            );
        }
    }
    text
}

impl Unit {
    fn draw(draw: &mut Draw, globals: &str) -> Self {
        let size = if draw.one_in(5) { 2 } else { 1 };
        let instances = (0..size).map(|_| {
            let first = protocol(draw);
            // In a sync group, the other instance would hide that the hosts do not hear each other.
            let second = if size == 1 && draw.one_in(5) { protocol(draw) } else { first.clone() };
            [first, second].map(|protocol| election(draw) + &protocol)
        });
        let unit = Self { instances: instances.collect(), toml: String::new(), notes: String::new() };

        let directory = tempfile::tempdir().unwrap();
        let files = [0, 1].map(|host| {
            let file = directory.path().join(format!("{host}.conf"));
            fs::write(&file, configuration(globals, std::slice::from_ref(&unit), host)).unwrap();
            file
        });
        let imported = import(&files, &nodes()).unwrap();
        Self { toml: imported.toml, notes: report(&imported.notes), ..unit }
    }
}

/// Now and then a line has a no-break space.
fn election(draw: &mut Draw) -> String {
    let lines = ELECTION.map(|choices| {
        let line = draw.pick(choices);
        match draw.below(24) {
            0 => format!("\u{a0}{line}\n"),
            1 => format!("{line}\u{a0}\n"),
            2 => format!("{line} \u{a0}\n"),
            _ => format!("{line}\n"),
        }
    });
    lines.concat()
}

fn protocol(draw: &mut Draw) -> String {
    PROTOCOL.map(|choices| draw.pick(choices)).join("\n")
}

/// A host's `keepalived.conf`. The instances have the testbed's addresses, in order.
fn configuration(globals: &str, units: &[Unit], host: usize) -> String {
    let mut text = format!("global_defs {{\n{globals}\n}}\n");
    let mut number = 0;

    for unit in units {
        let mut members = String::new();
        for lines in &unit.instances {
            number += 1;
            let _ = writeln!(members, "I{number}");
            let _ = writeln!(
                text,
                "vrrp_instance I{number} {{\ninterface eth0\nvirtual_router_id {number}\n{}\n\
                 virtual_ipaddress {{\n10.78.1.{number}/16 dev eth1\n}}\n}}",
                lines[host]
            );
        }
        if unit.instances.len() > 1 {
            let _ = writeln!(text, "vrrp_sync_group G{number} {{\ngroup {{\n{members}}}\n}}");
        }
    }
    text
}

fn nodes() -> [IpAddr; 2] {
    [1, 2].map(|host| [10, 77, 0, host].into())
}
