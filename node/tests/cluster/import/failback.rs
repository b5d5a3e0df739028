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
    election: Election,
    /// What the import makes of this unit alone.
    toml: String,
    notes: String,
}

/// What keepalived's election comes to. It follows from the drawn lines, never from the import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Election {
    OneHolder,
    /// The hosts discard each other's adverts.
    SplitBrain,
    /// Both hosts have priority 255, and take the address from each other.
    TwoOwners,
}

/// A host discards adverts that differ from its own in any of these.
#[derive(PartialEq, Eq)]
enum Adverts<'a> {
    Version2 { seconds: u8, password: Option<&'a str> },
    Version3,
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
                let units = drawn.filter(|unit| unit.election != Election::TwoOwners);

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

/// Describes each address that another host serves than under keepalived. In a split brain, both of keepalived's must serve.
fn differences(units: &[&Unit], theirs: &[Vec<usize>], ours: &[Vec<usize>]) -> String {
    let mut text = String::new();
    for ((unit, theirs), ours) in units.iter().zip(theirs).zip(ours) {
        let expected = if unit.election == Election::SplitBrain { &[0, 1][..] } else { ours };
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
        let instances: Vec<_> = instances.collect();
        let election = Election::of(globals, &instances);
        let unit = Self { instances, election, toml: String::new(), notes: String::new() };

        let directory = tempfile::tempdir().unwrap();
        let files = [0, 1].map(|host| {
            let file = directory.path().join(format!("{host}.conf"));
            fs::write(&file, configuration(globals, std::slice::from_ref(&unit), host)).unwrap();
            file
        });
        let imported = import(&files, &nodes()).unwrap();
        let unit = Self { toml: imported.toml, notes: report(&imported.notes), ..unit };

        unit.assert_election_is_reported();
        unit
    }

    /// Standin differs on purpose where the election fails, so the import must report that, and only that.
    fn assert_election_is_reported(&self) {
        for (election, note) in [
            (Election::SplitBrain, "they all serve"),
            (Election::TwoOwners, "several hosts have priority 255"),
        ] {
            assert_eq!(
                self.notes.contains(note),
                self.election == election,
                "{:?}: {:?}\n{}",
                self.election,
                self.instances,
                self.notes
            );
        }
    }
}

impl Election {
    fn of(globals: &str, instances: &[[String; 2]]) -> Self {
        if instances.iter().any(|[first, second]| Adverts::of(globals, first) != Adverts::of(globals, second))
        {
            Self::SplitBrain
        } else if instances.iter().any(|hosts| hosts.iter().all(|lines| is_owner(lines))) {
            Self::TwoOwners
        } else {
            Self::OneHolder
        }
    }
}

impl<'a> Adverts<'a> {
    /// Knows only the lines of [`GLOBALS`] and [`PROTOCOL`].
    fn of(globals: &str, lines: &'a str) -> Self {
        let has = |wanted: &str| lines.lines().any(|line| line == wanted);
        if has("version 3") || (globals == "vrrp_version 3" && !has("version 2")) {
            return Self::Version3;
        }

        // Eight characters of a password count. Each `auth_type` has its own password, which therefore stands for both.
        let is_strict = has("strict_mode") || (globals == "vrrp_strict" && !has("strict_mode off"));
        let password = values(lines, "auth_pass").first().map(|&whole| whole.get(..8).unwrap_or(whole));
        Self::Version2 {
            seconds: if has("advert_int 2") { 2 } else { 1 },
            password: if is_strict { None } else { password },
        }
    }
}

/// Whether these lines of [`ELECTION`] give an instance priority 255.
fn is_owner(lines: &str) -> bool {
    match values(lines, "priority")[..] {
        [] => matches!(values(lines, "state")[..], ["MASTER"] | ["MASTER", "BACKUP"]),
        [.., priority] => priority == "255",
    }
}

/// The word after each use of a keyword. As in keepalived, a no-break space is a letter.
fn values<'a>(lines: &'a str, keyword: &str) -> Vec<&'a str> {
    let uses = lines.lines().filter_map(|line| line.strip_prefix(keyword)?.strip_prefix(' '));
    uses.filter_map(|rest| rest.split(' ').next()).collect()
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
