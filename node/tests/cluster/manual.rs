//! The guides as a reader follows them: every code block, as written, on hosts 10.0.0.1 to 10.0.0.4.
//!
//! The first line of a block says what to do with it.
//!
//! | block | first line | meaning |
//! |---|---|---|
//! | `toml` | `# /etc/standin/standin.toml` | the whole file, on all hosts |
//! | `toml` | `# In /etc/standin/standin.toml` | these options and sections replace those of the same name |
//! | `conf` | `# NAME` | a file in the working directory; with an absolute path, on all hosts |
//! | `sh` | `# On every host`, `# On any host`, `# On 10.0.0.1 and 10.0.0.2` | commands that must succeed there |
//! | `sh` | `# On your machine` | the same on the last host, which the test keeps out of the cluster |
//! | `text`, directly after `sh` | | lines that those commands must show on a terminal of 80 columns; `…` is any text |
//! | `terminal`, directly after `sh` | | the same, whatever the numbers and the nodes' roles are |
//!
//! Commands with expected output are repeated until they print it, and their exit status is ignored.
//! `--nocapture` shows all that they have printed.

mod apply;
mod apply_remote;
mod apply_undo;
mod blackbox;
mod closed_ports;
mod clouds;
mod dns;
mod haproxy;
mod hetzner;
mod init;
mod kubernetes;
mod notifications;
mod notify_delivery;
mod occupied_addresses;
mod pass_through;
mod patroni;
mod prometheus;
mod recipes;
mod routed_clients;
mod routers;

use std::cell::RefCell;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use standin_testbed::{CommandOutput, Error, Testbed, test_has};

use crate::common::bed::{has_words, wait};
use crate::{LIMIT, STANDIN, hosts, shell};

const FILE: &str = "/etc/standin/standin.toml";
const WITHOUT_SSH: &str = "guides/without-ssh.md";
/// How the guides' commands begin on the reader's own machine.
const REMOTE: &str = "standin --host admin@10.0.0.1";

/// Gives a host the manual's addresses and a private `/etc`. Its `/etc/standin` is where `scp` and `ssh` can reach it.
const PREPARE: &str = r#"set -e
ip address add "$1/24" dev eth0
ip address add "192.0.2.10${1##*.}/24" dev eth0
mkdir -p /run/home "/run/shared/$1"
cp -a /etc /run/etc
mkdir -p /run/etc/standin /run/etc/sysctl.d
mount --bind /run/etc /etc
mount --bind "/run/shared/$1" /etc/standin
"#;

/// Substitutes for what needs systemd or ssh. `nginx` is a process of that name.
const SUBSTITUTES: [(&str, &str); 4] = [
    (
        "systemctl",
        r#"for unit; do :; done
name=$unit unit=${unit%.service}
runs() { kill -0 "$(cat "/run/$unit.pid" 2>/dev/null)" 2>/dev/null; }
start() {
    case $unit in
        standin) set -- standind --config ;;
        nginx) cp -n /bin/sleep /run/nginx; set -- /run/nginx infinity ;;
        haproxy) set -- haproxy -db -f /etc/haproxy/haproxy.cfg ;;
        unbound) set -- unbound -d -p ;;
        dnsmasq) set -- dnsmasq --keep-in-foreground --pid-file --conf-dir=/etc/dnsmasq.d ;;
        conntrackd) set -- conntrackd ;;
        *) exit 5 ;;
    esac
    setsid "$@" </dev/null >>/var/log/ctdb/standind.log 2>&1 &
    echo $! >"/run/$unit.pid"
    [ "$unit" != standin ] || until standin addresses >/dev/null 2>&1; [ $? != 69 ]; do sleep 0.1; done
}
stop() {
    kill "$(cat "/run/$unit.pid")" || exit
    while runs; do sleep 0.05; done
}
case "$*" in
    "start $unit" | "enable --now $unit") start ;;
    "stop $unit" | "disable --now $unit") stop ;;
    "restart standin") stop; start; until standin status >/dev/null; do sleep 0.1; done ;;
    "restart $unit") ! runs || stop; start ;;
    "enable nftables") touch /run/nftables.enabled ;;
    "reload patroni") kill -HUP "$(cat /run/patroni.pid)" ;;
    # The daemon's calls for `units`.
    "start -- $name") runs || start ;;
    "stop "*"-- $name") ! runs || stop ;;
    "reset-failed -- $name") ;;
    "show "*"-- $name") if runs; then echo ActiveState=active; else echo ActiveState=inactive; fi ;;
    *) echo "the test has no substitute for: systemctl $*" >&2; exit 1 ;;
esac
"#,
    ),
    ("journalctl", "cat /var/log/ctdb/standind.log\n"),
    (
        "ssh",
        r#"host=${1##*@}; case $1 in root@*) shift ;; *) [ "$2" = sudo ] && shift 2 ;; esac
[ "$*" = "cat /etc/standin/key" ] && cat "/run/shared/$host/key""#,
    ),
    (
        "scp",
        r#"host=${3#root@}; [ "${host#*:}" = /etc/standin/ ] && cp "$1" "$2" "/run/shared/${host%%:*}/""#,
    ),
];

#[test]
fn getting_started_and_troubleshooting() {
    let Some(mut reader) = Reader::new("guide-start", 4) else { return };
    reader.follow("getting-started.md");
    reader.wait_until_healthy();
    reader.assert_no_warnings();
    reader.follow_text(&section("guides/monitoring.md", "Nagios and Icinga"));
    let page = page("guides/troubleshooting.md");
    let (first, rest) = page.split_once("## Two of three hosts are gone").unwrap();
    let (recovery, others) = rest.split_once("\n## ").unwrap();
    reader.follow_text(&[first, others].concat());
    for lost in [1, 2] {
        reader.bed.power_off(lost).unwrap();
    }
    reader.follow_text(recovery);
}

#[test]
fn two_nodes() {
    let Some(mut reader) = Reader::new("guide-pair", 3) else { return };
    reader.follow_text(&before("guides/two-nodes.md", "Add a witness"));
    reader.assert_no_warnings();
    // The line to which "Troubleshooting" refers.
    let beacons = "Beacons on eth0: pass both ways with node 1.";
    reader.run_on_terminal("# On 10.0.0.1\nstandin status --verbose", beacons, str::to_owned);
    reader.follow_text(&section("guides/two-nodes.md", "Add a witness"));
}

#[test]
fn second_heartbeat_path() {
    let Some(mut reader) = Reader::new("guide-paths", 2) else { return };
    for host in 0..2 {
        // The hosts' own addresses in the clients' network, as this guide has them.
        shell(&reader.bed, host, &format!("ip address add 192.0.2.{}/24 dev eth0", host + 1));
    }
    reader.follow_text(&before("guides/two-nodes.md", "Add a witness"));
    reader.wait_until_healthy();
    reader.follow_text(&section("guides/network.md", "A second heartbeat path"));
    reader.wait_until_healthy();
    reader.follow_text(&section("guides/reachability.md", "Ping the gateway"));
}

#[test]
fn the_firewall_rule_admits_heartbeats_and_commands() {
    if !has_programs(&["nft"]) {
        return;
    }
    let Some(mut reader) = Reader::new("guide-nft", 3) else { return };
    // `standin init` accepts this file only if it would write the same.
    reader.configure(&first_file());
    let chain = "nft add chain inet filter input '{ type filter hook input priority 0; policy drop; }'";
    let replies = "nft add rule inet filter input meta l4proto tcp ct state established accept";
    reader.run(&format!("# On every host\nnft add table inet filter; {chain}; {replies}"), None);
    reader.follow_text(&section("guides/network.md", "Firewalls"));
    reader.follow_text(&section(WITHOUT_SSH, "Set up a cluster"));
    // The status reports blocked UDP, and a command for another node needs TCP.
    reader.wait_until_healthy();
    reader.assert_fences_packets();
    reader.on(0, "standin drain 10.0.0.3");
}

#[test]
fn maintenance_and_health_checks() {
    let Some(mut reader) = Reader::with_cluster("guide-checks", 3) else { return };
    reader.follow_text(&section(WITHOUT_SSH, "Change the configuration"));
    reader.follow_text(&before("guides/maintenance.md", "Switch two of three hosts off"));
    reader.follow("guides/health-checks.md");
    reader.follow_text(&section("guides/placement.md", "Priorities and weights"));
}

#[test]
fn two_of_three_hosts_are_switched_off() {
    let Some(mut reader) = Reader::with_cluster("guide-off", 3) else { return };
    assert!(!reader.on(0, "standin drain 10.0.0.3").contains("Warning"));
    assert!(has_words(
        &reader.on(0, "standin drain 10.0.0.2"),
        "if you stop all drained nodes now, the majority is lost"
    ));
    reader.on(0, "standin undrain 10.0.0.2; standin undrain 10.0.0.3");

    let procedure = section("guides/maintenance.md", "Switch two of three hosts off");
    let (shorten, restore) = procedure.split_once("When the two hosts are back").unwrap();
    reader.follow_text(shorten);
    // Nothing of the other hosts arrives, for longer than any lease.
    let isolate = |plugged| {
        [1, 2].map(|host| reader.bed.cable(host, standin_testbed::Network::Private, plugged).unwrap())
    };
    isolate(false);
    reader.on(
        0,
        "for second in 1 2 3; do sleep 1; standin status; ip address show eth0 | grep -F 10.0.0.10/; done",
    );
    isolate(true);
    reader.follow_text(restore);
    reader.wait_until_healthy();

    reader.on(2, "systemctl stop standin");
    let output = reader.on(0, "standin drain 10.0.0.2");
    assert!(has_words(&output, "(10.0.0.2) now, the majority is lost"), "{output}");
    reader.on(1, "systemctl stop standin");
    let has_warned =
        |host| reader.on(host, "journalctl").contains("WARN stop-ends-quorum this stop leaves 1 of 3");
    assert_eq!([1, 2].map(has_warned), [true, false]);
}

#[test]
fn addresses() {
    let Some(mut reader) = Reader::with_cluster("guide-routes", 3) else { return };
    reader.follow_text(&before("guides/addresses.md", "Large configurations"));
    reader.follow("guides/hooks.md");
}

#[test]
fn names_ranges_and_fragments() {
    let Some(mut reader) = Reader::with_cluster("guide-names", 3) else { return };
    reader.follow_text(&section("guides/addresses.md", "Large configurations"));
    reader.wait_until_healthy();
}

#[test]
fn change_nodes() {
    let Some(mut reader) = Reader::with_cluster("guide-nodes", 4) else { return };
    reader.follow_text(&section(WITHOUT_SSH, "Add, remove or replace nodes"));
    reader.assert_fences_packets();
}

#[test]
fn cluster_key() {
    let Some(mut reader) = Reader::with_cluster("guide-key", 3) else { return };
    reader.follow_text(&section(WITHOUT_SSH, "The cluster key"));
    reader.wait_until_healthy();
    assert_eq!(shell(&reader.bed, 0, "grep -vc '^#' /etc/standin/key"), "1\n");
}

#[test]
fn migration_from_keepalived_and_pacemaker() {
    let Some(mut reader) = Reader::new("guide-import", 1) else { return };
    // As the page describes the second host's file.
    let web1 = blocks(&page("guides/migrate.md"))[0].1.to_owned();
    let web2 = web1.replace("web1", "web2").replace("priority 150", "priority 100");
    reader.create(&web2.replace("ip 10.0.0.1", "ip 10.0.0.2").replace("{ 10.0.0.2", "{ 10.0.0.1"));
    reader.follow("guides/migrate.md");
}

#[test]
fn rehearsal_of_one_fault() {
    let is_built = Path::new(STANDIN).with_file_name("standin-sim").exists();
    if !test_has(is_built.then_some(()).ok_or_else(|| Error::new("standin-sim is not built"))) {
        return;
    }
    let Some(mut reader) = Reader::new("guide-sim", 1) else { return };
    reader.follow("guides/rehearse.md");
}

#[test]
fn a_changed_option_or_section_replaces_the_old_one() {
    let old = "nodes = 1\nkey = 2\n[[address]]\na = 1\n[[address]]\na = 2\n[commands]\nb = 1\n";
    let new = merged(old, "nodes = 3\n[[address]]\na = 3\n");
    assert_eq!(new, "key = 2\nnodes = 3\n[commands]\nb = 1\n[[address]]\na = 3\n");
}

#[test]
fn expected_output_must_match_whole_lines_in_order() {
    assert!(prints("a 1 b\nother\nc\n", "a … b\n\nc\n"));
    for printed in ["c\na 1 b\n", "a 1 b\n", "a 1 b!\nc\n", "a 1 b\ncc\n"] {
        assert!(!prints(printed, "a … b\nc\n"), "{printed}");
    }
}

/// Hosts on which Standin is installed, and the `standin.toml` that they have.
struct Reader {
    bed: Testbed,
    file: String,
}

impl Reader {
    fn new(name: &str, count: usize) -> Option<Self> {
        let bed = hosts(name, count)?;
        let reader = Self { bed, file: String::new() };
        (0..count).for_each(|host| reader.prepare(host));
        SUBSTITUTES.iter().for_each(|(name, script)| reader.substitute(name, script));
        Some(reader)
    }

    fn prepare(&self, host: usize) {
        shell(&self.bed, host, &format!("set -- 10.0.0.{}; {PREPARE}", host + 1));
    }

    /// Puts a script in the place of a program, on all hosts.
    fn substitute(&self, name: &str, script: &str) {
        let path = self.bed.root(0).unwrap().join("run/shared").join(name);
        fs::write(&path, format!("#!/bin/sh\n{script}")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// A reader who has the cluster of "Getting started" on the first three hosts.
    fn with_cluster(name: &str, count: usize) -> Option<Self> {
        let mut reader = Self::new(name, count)?;
        reader.follow_text(&section(WITHOUT_SSH, "Set up a cluster"));
        reader.configure(&first_file());
        reader.wait_until_healthy();
        reader.assert_fences_packets();
        Some(reader)
    }

    /// Gives all hosts one key, if they have none.
    fn share_key(&self) {
        self.on(0, "for host in /run/shared/10.0.0.*; do [ -e $host/key ] || (umask 077; printf '%064d\\n' 1 >$host/key); done");
    }

    /// [`configure`](Self::configure) with a test's own file, which gets `key-file`. All hosts get one key.
    fn configure_with_key(&mut self, text: &str) {
        self.share_key();
        self.configure(&format!("# {FILE}\nkey-file = \"/etc/standin/key\"\n{text}"));
    }

    fn follow(&mut self, name: &str) {
        self.follow_text(&page(name));
    }

    fn follow_text(&mut self, page: &str) {
        let blocks = blocks(page);
        assert!(!blocks.is_empty(), "the page has no code blocks");
        for (at, (language, text)) in blocks.iter().enumerate() {
            match *language {
                "toml" => self.configure(text),
                "conf" => self.create(text),
                "sh" => match blocks.get(at + 1) {
                    Some(("text", expected)) => self.run_on_terminal(text, expected, str::to_owned),
                    Some(("terminal", expected)) => self.run_on_terminal(text, expected, without_what_varies),
                    _ => self.run(text, None),
                },
                _ => {}
            }
        }
    }

    fn configure(&mut self, block: &str) {
        self.file = match block.split_once('\n').unwrap() {
            (first, text) if first == format!("# {FILE}") => text.into(),
            (first, text) if first == format!("# In {FILE}") => merged(&self.file, text),
            (first, _) => panic!("expected `# {FILE}` or `# In {FILE}`, found `{first}`"),
        };
        // A host without power has no root.
        for root in (0..self.bed.len()).flat_map(|host| self.bed.root(host)) {
            fs::write(root.join(&FILE[1..]), &self.file).unwrap();
        }
        self.run(&format!("# On any host\nstandin check --no-host {FILE}"), None);
    }

    fn create(&self, block: &str) {
        let name = block.lines().next().and_then(|first| first.strip_prefix("# ")).expect("a file name");
        if name.starts_with('/') {
            (0..self.bed.len()).for_each(|host| self.install(host, block));
        } else {
            fs::write(self.bed.root(0).unwrap().join("run/home").join(name), block).unwrap();
        }
    }

    /// Writes a block to the file in a host's private `/etc` that its first line names.
    fn install(&self, host: usize, block: &str) {
        let name =
            block.lines().next().and_then(|first| first.strip_prefix("# /etc/")).expect("a file in /etc");
        let path = self.bed.root(host).unwrap().join("run/etc").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, block).unwrap();
    }

    fn run_on_terminal(&self, block: &str, expected: &str, normalised: fn(&str) -> String) {
        let (place, commands) = block.split_once('\n').unwrap();
        let commands = format!("set -e; stty cols 80; {}", commands.trim());
        let quoted = shlex::try_quote(&commands).expect("the manual has no NUL byte");
        let script = "NO_COLOR=1 PAGER=cat SHELL=/bin/sh script -qec";
        let on_terminal = format!("{script} {quoted} /dev/null </dev/null");
        self.run_with(&format!("{place}\n{on_terminal}"), Some(expected), normalised);
    }

    /// Runs a block with its output in a pipe.
    fn run(&self, block: &str, expected: Option<&str>) {
        self.run_with(block, expected, str::to_owned);
    }

    /// Both outputs are compared after `normalised`.
    fn run_with(&self, block: &str, expected: Option<&str>, normalised: fn(&str) -> String) {
        let own_machine = self.bed.len() - 1;
        if block.contains(REMOTE) {
            self.start_sshd(0..own_machine);
        } else if block.contains("standin apply") {
            self.start_sshd(1..self.bed.len());
        }

        let confirmed = block
            .replace("standin apply", "standin apply --yes")
            .replace(&format!("{REMOTE} apply"), &format!("{REMOTE} apply --yes"));
        let block = confirmed.as_str();
        let place = block.lines().next().and_then(|first| first.strip_prefix("# On "));
        let place = place.unwrap_or_else(|| panic!("expected `# On HOSTS` as the first line of:\n{block}"));
        let is_meant = |host: &usize| {
            let address = format!("10.0.0.{}", host + 1);
            match place.split(',').next() {
                Some("every host") => self.file.contains(&format!("\"{address}\"")),
                Some("any host") => *host == 0,
                Some("your machine") => *host == own_machine,
                _ => place.contains(&address),
            }
        };
        let hosts: Vec<usize> = (0..self.bed.len()).filter(is_meant).collect();
        assert!(!hosts.is_empty(), "there is no such host: {place}");
        for host in hosts {
            let output = RefCell::new(self.execute(host, block));
            let report = || {
                let CommandOutput { status, out, err } = &*output.borrow();
                format!("host {}: status {status}\n{block}---\n{out}{err}", host + 1)
            };
            let Some(expected) = expected else {
                assert!(output.borrow().ok(), "{}", report());
                continue;
            };
            let matches = || {
                let matches =
                    prints(&normalised(&without_erased(&output.borrow().out)), &normalised(expected));
                if !matches {
                    output.replace(self.execute(host, block));
                }
                matches
            };
            wait(LIMIT, matches, || format!("{}--- expected:\n{expected}", report()));
            println!("{}", report());
        }
    }

    fn execute(&self, host: usize, commands: &str) -> CommandOutput {
        let programs = Path::new(STANDIN).parent().unwrap().display();
        let others = std::env::var("PATH").unwrap_or_default();
        let script = format!("cd /run/home; PATH=/run/shared:{programs}:$PATH:'{others}'\n{commands}");
        let mut command = self.bed.command(host, "timeout").unwrap();
        command.env_remove("SUDO_USER").arg(LIMIT.as_secs().to_string()).args(["sh", "-e", "-c", &script]);
        command.output().unwrap().into()
    }

    /// Runs commands that must succeed, and returns their output.
    fn on(&self, host: usize, commands: &str) -> String {
        let output = self.execute(host, commands);
        let logs = || self.execute(host, "tail -n 30 /run/*.log /var/log/ctdb/standind.log").out;
        assert!(output.ok(), "host {}: {commands}\n{output:?}\n{}", host + 1, logs());
        output.out
    }

    /// Starts a program in the background, with `/run/NAME.log` and `/run/NAME.pid`.
    fn spawn(&self, host: usize, name: &str, command: &str) {
        self.on(
            host,
            &format!("setsid {command} </dev/null >/run/{name}.log 2>&1 & echo $! >/run/{name}.pid"),
        );
    }

    /// Starts etcd on the fourth host.
    fn start_etcd(&self) {
        let urls = "--listen-client-urls http://10.0.0.4:2379 --advertise-client-urls http://10.0.0.4:2379";
        self.spawn(3, "etcd", &format!("etcd --data-dir /run/etcd {urls}"));
        self.on(3, "until curl -fs --noproxy '*' 10.0.0.4:2379/health; do sleep 0.2; done");
    }

    fn wait_until_healthy(&self) {
        self.run("# On every host\nuntil standin status; do sleep 0.1; done", None);
    }

    fn assert_fences_packets(&self) {
        self.run("# On any host\nstandin status --verbose", Some("Fence: packets."));
    }

    fn assert_no_warnings(&self) {
        self.run("# On every host\nstandin check --strict", None);
    }
}

/// Whether these programs are in `PATH`; in CI they have to be.
fn has_programs(names: &[&str]) -> bool {
    let missing = names.iter().find(|name| which::which(name).is_err());
    test_has(missing.map_or(Ok(()), |name| Err(Error::new(format!("{name} is not installed: see .ci/run")))))
}

fn page(name: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(name)).unwrap()
}

/// The configuration that "Getting started" shows.
fn first_file() -> String {
    blocks(&page("getting-started.md")).iter().find(|(language, _)| *language == "toml").unwrap().1.into()
}

/// A page up to a second-level heading.
fn before(name: &str, heading: &str) -> String {
    page(name).split_once(&format!("\n## {heading}\n")).expect("the page has that heading").0.into()
}

/// The part of a page below a second-level heading.
fn section(name: &str, heading: &str) -> String {
    let rest = page(name).split_off(before(name, heading).len() + 1);
    rest.split("\n## ").next().unwrap().into()
}

/// The language and text of each code block.
fn blocks(page: &str) -> Vec<(&str, &str)> {
    page.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap()).collect()
}

/// A file in which the options and sections of `changes` replace those of the same name.
fn merged(file: &str, changes: &str) -> String {
    // Each top-level option and each section, with its name.
    let parts = |text: &str| {
        let mut parts: Vec<(String, String)> = Vec::new();
        for line in text.split_inclusive('\n') {
            match parts.last_mut() {
                Some((name, text)) if name.starts_with('[') && !line.starts_with('[') => *text += line,
                _ => parts.push((line.split('=').next().unwrap().trim().into(), line.into())),
            }
        }
        parts
    };
    let (mut all, changes) = (parts(file), parts(changes));
    all.retain(|(name, _)| changes.iter().all(|(changed, _)| changed != name));
    all.extend(changes);
    all.sort_by_key(|(name, _)| name.starts_with('['));
    all.into_iter().map(|(_, text)| text).collect()
}

/// What remains on a terminal: a progress indicator erases its line.
fn without_erased(output: &str) -> String {
    output.lines().map(|line| line.rsplit("\r\x1b[2K").next().unwrap().to_owned() + "\n").collect()
}

/// The words of each line, without numbers and the nodes' roles.
fn without_what_varies(output: &str) -> String {
    let words = output.replace("this host", "").replace("leads", "");
    let words = words.replace(|letter: char| letter.is_ascii_digit() || ",<".contains(letter), "");
    words.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ") + "\n").collect()
}

/// Whether the expected lines occur in the output, in order.
fn prints(output: &str, expected: &str) -> bool {
    let mut lines = output.lines();
    expected.lines().filter(|line| !line.is_empty()).all(|pattern| lines.any(|line| matches(line, pattern)))
}

fn matches(line: &str, pattern: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('…') else { return line.trim_end() == pattern };
    line.strip_prefix(first).is_some_and(|line| {
        (0..=line.len()).filter_map(|skipped| line.get(skipped..)).any(|tail| matches(tail, rest))
    })
}
