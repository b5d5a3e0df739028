//! `standin apply`, with a substitute for ssh. `xtask/package/apply-trial` uses the real one, and interrupts it.

use super::{FILE, Reader};
use crate::LIMIT;
use crate::common::bed::{has_words, wait};

/// Runs each connection's command on this host, with the connection as its input and output.
const SERVER: &str = r#"import socket, subprocess, sys
server = socket.create_server((sys.argv[1], 22))
while True:
    with server.accept()[0] as client:
        command = b"".join(iter(lambda: client.recv(1), b"\0"))
        subprocess.Popen(["sh", "-c", command], stdin=client, stdout=client)
"#;

const CLIENT: &str = r#"[ "$1" != -G ] || exit 0
exec python3 -c 'import os, select, socket, sys
try:
    server = socket.create_connection((sys.argv[-2].rpartition("@")[2], 22))
except OSError:
    sys.exit(255)
server.sendall(sys.argv[-1].encode() + b"\0")
ends = {0: server.sendall, server.fileno(): lambda data: os.write(1, data)}
while data := os.read(source := select.select(ends, [], [])[0][0], 4096):
    ends[source](data)' "$@""#;

impl Reader {
    /// Lets `ssh` reach these hosts.
    pub(super) fn start_sshd(&self, hosts: impl IntoIterator<Item = usize>) {
        self.substitute("ssh", CLIENT);
        self.substitute("sshd", &format!("exec python3 -c '{SERVER}' \"$1\""));
        for host in hosts {
            self.spawn(host, "sshd", &format!("sshd 10.0.0.{}", host + 1));
            self.on(host, "until ss -ltn | grep -q :22; do sleep 0.1; done");
        }
    }
}

#[test]
fn files_that_another_user_can_change_are_refused_but_a_draft_may_be_a_users() {
    let Some(reader) = Reader::new("apply-unsafe", 2) else { return };
    let refuses = |command: &str, remedy: &str| {
        let output = reader.execute(0, command);
        assert!(output.status == 78 && output.err.contains(remedy), "{output:?}");
    };
    reader.start_sshd([1]);
    reader.on(0, "standin init --nodes a=10.0.0.1,b=10.0.0.2 --address 192.0.2.10/24; standin apply --yes");

    reader.on(1, &format!("chmod 666 {FILE}"));
    refuses("standin apply --yes", "run `chmod go-w /etc/standin/standin.toml`");
    reader.on(1, &format!("chmod 600 {FILE}"));

    for host in 0..2 {
        reader.on(host, "echo 'touch /run/ran' >/run/check");
    }
    reader.on(1, "chown daemon /run/check");
    reader.on(0, &format!(
        "cp {FILE} /run/home; cd /run/home; printf '[[check]]\\nname = \"app\"\\ncommand = \"sh /run/check\"\\n' >>standin.toml
         chmod 664 standin.toml; chown -R daemon ."
    ));
    refuses("standin apply --yes /run/home/standin.toml", "run `chown root /run/check`");
    reader.on(1, "test ! -e /run/ran; chown root /run/check");
    reader.on(0, "standin apply --yes /run/home/standin.toml");
}

#[test]
fn a_pair_without_beacons_fails_at_its_set_up_until_its_file_accepts_that() {
    let Some(reader) = Reader::new("apply-beacons", 2) else { return };
    let rules = "table netdev cloud { chain in { type filter hook ingress device eth0 priority 0; ether type 0x88b5 drop; }; }";
    // Only the other host can know of this.
    reader.on(1, &format!("nft '{rules}'"));
    reader.start_sshd([1]);
    reader.on(0, "standin init --nodes a=10.0.0.1,b=10.0.0.2 --address 192.0.2.10/24 --interface eth0");
    for _ in 0..2 {
        let output = reader.execute(0, "standin apply --yes");
        assert_eq!(output.status, 1, "{output:?}");
        assert!(output.err.contains("witness") && output.err.contains("false`"), "{output:?}");
    }
    assert_eq!(reader.execute(1, "standin check --strict").status, 78);

    reader.on(0, &format!("sed -i '1i beacons = false' {FILE}; standin apply --yes"));
    reader.on(1, "standin status");
}

#[test]
fn one_command_founds_and_changes_a_cluster() {
    let Some(reader) = Reader::new("apply", 3) else { return };
    let files = |host| reader.on(host, "cd /etc/standin; find . -type f | sort | xargs -r sha256sum");
    let fails = |command: &str, status: i32, words: &str| {
        let before = [0, 1, 2].map(files);
        let output = reader.execute(0, command);
        assert!(output.status == status && output.err.contains(words), "{output:?}");
        assert_eq!([0, 1, 2].map(files), before, "{command}");
    };
    reader.start_sshd([1]);
    reader.on(0, "standin init --nodes a=10.0.0.1,b=10.0.0.2 --address 192.0.2.10/24");
    fails("standin apply </dev/null", 1, "confirm with `--yes`");
    fails("standin apply --yes --skip c", 64, "unknown node c");
    fails("standin apply --yes --ssh 10.0.0.22=b", 64, "unknown node 10.0.0.22");
    let output = reader.on(0, "standin apply --yes");
    assert!(output.contains("This founds a new cluster") && output.contains("\nDone.\n"), "{output}");
    assert!(!output.contains(reader.on(0, "cat /etc/standin/key").trim()), "it prints the key");
    assert_eq!(files(0), files(1));
    reader.on(0, "until standin status --nagios; do sleep 0.1; done");

    reader.on(
        0,
        &format!(
            "cp {FILE} new.toml; printf '[[check]]\\nname = \"web\"\\ncommand = \"false\"\\n' >>new.toml"
        ),
    );
    assert!(reader.on(0, "standin apply --dry-run new.toml").contains("Not tried: check web"));
    fails("standin apply --yes new.toml", 78, "because of the check web");
    // This check passes only its trial.
    reader.on(0, "sed -i 's|\"false\"|\"mkdir /run/once\"|' new.toml");
    fails("standin apply --yes new.toml", 78, "previous configuration again");
    reader.on(0, &format!("standin drain b; sed '1a witnesses = [\"10.0.0.1\"]' {FILE} >new.toml"));
    fails("standin apply --yes new.toml", 1, "no node could serve 192.0.2.10");
    reader.on(0, "standin undrain b");
    reader.on(0, &format!("sed -i '1s/]$/, \"10.0.0.3\"]/' {FILE}"));
    fails("standin apply --yes", 1, "10.0.0.3: ssh cannot log in");
    reader.start_sshd([2]);
    let before = files(1);
    reader.on(0, "standin apply --yes --rotate-key");
    assert!(
        files(0) == files(1) && files(0) == files(2) && before.lines().all(|line| !files(0).contains(line))
    );
    reader.on(2, "until standin status --nagios; do sleep 0.1; done; standin status | grep '3 of 3 nodes'");
    assert!(reader.on(0, "standin apply").starts_with("Nothing to do"));

    // Every node learns that a daemon would not start again.
    reader.on(1, "chmod 644 /etc/standin/key");
    reader.on(
        2,
        "until standin status --nagios | grep 'WARNING: node b .* would not come back'; do sleep 0.1; done",
    );
    assert!(reader.on(0, "standin status --verbose").starts_with("AT RISK: 192.0.2.10 is served"));
    reader.on(1, "standin key --replace; until ! standin check --strict; do sleep 0.1; done");

    let holder = reader.on(0, "standin addresses | awk 'NR == 2 { print $2 }'");
    let moves = reader.on(0, &format!("standin drain {}; standin why", holder.trim()));
    assert!(moves.trim_end().lines().next_back().unwrap().contains("was drained"), "{moves}");
}

#[test]
fn the_two_commands_of_the_error_give_a_cluster_its_key() {
    let Some(reader) = Reader::new("apply-key", 2) else { return };
    let file =
        r"nodes = ['10.0.0.1', '10.0.0.2']\n[[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n";
    for host in 0..2 {
        reader.on(host, &format!("printf \"{file}\" >{FILE}"));
    }
    reader.start_sshd([1]);

    assert_eq!(reader.execute(0, "standind --config").status, 78);
    let refused = reader.execute(0, "standin check");
    let commands: Vec<_> = refused.out.lines().skip_while(|line| !line.contains("These commands")).collect();
    assert!(refused.status == 78 && commands.len() > 2, "{refused:?}");
    reader.on(0, &format!("{}\n{} --yes", commands[1], commands[2]));
    reader.on(1, "until standin status --nagios; do sleep 0.1; done");
}

#[test]
fn a_restored_host_brings_no_retired_key_back_and_no_message_has_a_key() {
    let Some(reader) = Reader::new("apply-restored", 3) else { return };
    let key = |host| reader.on(host, "cat /etc/standin/key");
    reader.start_sshd([0, 1, 2]);
    // It records what sudo would.
    reader.substitute("plain-ssh", CLIENT);
    reader.substitute(
        "ssh",
        r#"[ "$1" != -G ] || exit 0; tee -a /run/messages | plain-ssh "$@" | tee -a /run/messages"#,
    );
    reader.on(0, "standin init --nodes a=10.0.0.1,b=10.0.0.2,c=10.0.0.3 --address 192.0.2.10/24");
    reader.on(0, &format!("chmod 644 {FILE}; standin apply --yes"));
    assert_eq!(reader.on(1, &format!("stat -c %a {FILE}")).trim(), "600");
    // Until a new cluster has its identity, only the key shows that a host belongs to it.
    for host in 0..3 {
        reader.on(host, "until grep '^made .* cluster ' /var/lib/standin/nodes; do sleep 0.1; done");
    }
    let retired = key(0);
    reader.on(0, "cp -p /etc/standin/key /run/backup; standin apply --yes --rotate-key");
    let current = key(0);

    // Only the file is restored, so this host reads the key from another.
    let output = reader.on(0, "install -m 644 /run/backup /etc/standin/key; standin apply --yes");
    assert!(output.contains("replaced by the cluster's on a") && output.contains("[1/1] a"), "{output}");
    assert_eq!(key(0), current);

    reader.on(0, "systemctl stop standin; cp /run/backup /etc/standin/key; systemctl start standin");
    let refusal = reader.execute(0, "standin apply --yes");
    assert!(refusal.status == 1 && refusal.err.contains("has another key than b"), "{refusal:?}");
    let output = reader.on(1, "standin apply --yes");
    assert!(output.contains("[1/1] a"), "{output}");
    assert_eq!([0, 1, 2].map(key), [0, 1, 2].map(|_| current.clone()));
    reader.on(0, &format!("! grep -r {} /etc/standin /var/lib/standin", retired.trim()));

    let messages = [0, 1].map(|host| reader.on(host, "cat /run/messages")).concat();
    assert!(messages.contains("ReadSealedKey"));
    for hex in [retired.trim(), current.trim()] {
        let bytes = hex::decode(&hex[..64]).unwrap();
        let numbers = Vec::from_iter(bytes.iter().map(u8::to_string)).join(",");
        assert!(!messages.contains(hex) && !messages.contains(&numbers), "a message has a key");
    }
}

#[test]
fn scripts_and_modes_are_copied_and_no_run_ends_silently() {
    const SCRIPT: &str = "/etc/standin/checks/web";
    let Some(reader) = Reader::new("apply-files", 2) else { return };
    let files = |host| {
        reader.on(
            host,
            "cd /etc/standin; find . -printf '%m %p\\n' | sort; find . -type f | sort | xargs sha256sum",
        )
    };
    let apply = || reader.on(0, "standin apply --yes").split_whitespace().collect::<Vec<_>>().join(" ");
    reader.start_sshd([1]);
    reader.on(0, "standin init --nodes a=10.0.0.1,b=10.0.0.2 --address 192.0.2.10/24; standin apply --yes");
    reader.on(0, "until standin move 192.0.2.10 b; do sleep 0.1; done");

    // The new script fails on the holder. The file that it tests belongs to one host.
    reader.on(0, &format!(
        "cd /etc/standin; mkdir -p checks standin.d; chmod 700 standin.d; echo yes >ready
         printf '#!/bin/sh\\ntest -e $1 # \\366\\n' >{SCRIPT}; chmod 750 {SCRIPT}
         printf '\\357\\273\\277[[check]]\\nname = \"web\"\\ncommand = \"{SCRIPT} /etc/standin/ready\"\\n' >standin.d/web.toml"
    ));
    let output = apply();
    assert!(output.contains("192.0.2.10 moves from b (10.0.0.2) to a (10.0.0.1)."), "{output}");
    reader.on(1, "test ! -e /etc/standin/ready; echo yes >/etc/standin/ready");
    assert_eq!(files(0), files(1));

    reader.on(0, &format!("echo '# edited' >>{SCRIPT}; chmod 600 {FILE}"));
    apply();
    assert_eq!(files(0), files(1));
    reader.on(1, &format!("echo '# its own' >>{SCRIPT}"));
    reader.on(0, &format!("echo '# edited again' >>{SCRIPT}; chmod 644 {FILE}"));
    let before = files(1);
    let output = apply();
    assert!(output.contains("-# its own") && output.contains("keeps the mode 600"), "{output}");
    assert_eq!(files(1), before);

    let old_key = reader.on(0, "cat /etc/standin/key");
    reader.on(0, "standin apply --yes --rotate-key >/dev/full");
    for host in 0..2 {
        reader.on(host, &format!("! grep -r {} /etc/standin /var/lib/standin", old_key.trim()));
    }
    assert_eq!(reader.execute(0, "standin addresses >/dev/full").status, 1);

    // Its step on the other host fails.
    reader.on(1, "cd /var/lib/standin; rm -r previous; touch previous");
    assert_eq!(reader.execute(0, &format!("echo '# an edit' >>{FILE}; standin apply --yes")).status, 1);
    reader.on(0, "until standin status --json | grep apply_unfinished; do sleep 0.1; done");
    reader.on(1, "rm /var/lib/standin/previous");
    apply();
    reader.on(0, "until standin status; do sleep 0.1; done");
}

/// The command was killed after web3 had left the node list, while both keys were valid.
#[test]
fn a_run_that_6d48baaa_left_unfinished_is_completed() {
    let Some(reader) = Reader::new("apply-0-5", 3) else { return };
    for host in 0..3 {
        reader.on(host, &format!("ip address add 10.89.0.{}/24 dev eth0", host + 1));
    }
    for host in 0..2 {
        let sample =
            format!("{}/../tests/frozen/files/6d48baaa/apply/{}", env!("CARGO_MANIFEST_DIR"), host + 1);
        reader.on(host, &format!("cd '{sample}'; cp -r etc/. /etc/standin; cp -r state/. /var/lib/standin"));
        reader.on(host, "chmod 600 /etc/standin/key; systemctl start standin");
    }
    reader.on(0, "until standin status --json | grep apply_unfinished; do sleep 0.1; done");
    reader.on(0, "until standin status | grep '2 of 2 nodes are up'; do sleep 0.1; done");
    let new_key = reader.on(0, "head -n 1 /etc/standin/key");
    let backups = reader.on(0, "find /var/lib/standin/previous -name '*.toml' | xargs sha256sum");
    reader.start_sshd([1, 2]);

    reader.on(0, "standin apply --yes --rotate-key --remove web3 --ssh web2=10.0.0.2 --ssh web3=10.0.0.3");
    for host in 0..2 {
        assert_eq!(reader.on(host, "cat /etc/standin/key"), new_key);
    }
    reader.on(0, &format!("test ! -e /var/lib/standin/apply.json; printf '{backups}' | sha256sum --check"));
    reader.on(1, "until standin status; do sleep 0.1; done");
}

/// That release had copied the script.
#[test]
fn the_scripts_and_destinations_of_b17b3e73_are_known() {
    let Some(reader) = restored_pair("apply-0-6", "b17b3e73", "destinations.json") else { return };
    reader.on(0, "echo '# edited' >>/etc/standin/web.sh; XDG_STATE_HOME=/run/state standin apply --yes");
    assert!(reader.on(1, "cat /etc/standin/web.sh").contains("# edited"));
}

/// That release had copied the script and then an edit of it. Only the first host's history knows the earlier version.
#[test]
fn the_script_history_and_logins_of_21261796_are_known() {
    let Some(reader) = restored_pair("apply-0-7", "21261796", "logins.json") else { return };
    let earlier = format!("{}/earlier-web.sh", sample_of("21261796"));
    reader.on(1, &format!("cp '{earlier}' /etc/standin/web.sh; rm /var/lib/standin/scripts.json"));
    reader.on(0, "XDG_STATE_HOME=/run/state standin apply --yes");
    assert!(reader.on(1, "cat /etc/standin/web.sh").contains("# second"));
}

fn sample_of(commit: &str) -> String {
    format!("{}/../tests/frozen/files/{commit}", env!("CARGO_MANIFEST_DIR"))
}

/// Starts a pair from the files of a release, which has stored in `logins` that the second host is `admin@10.89.0.2`.
fn restored_pair(name: &str, commit: &str, logins: &str) -> Option<Reader> {
    let (reader, sample) = (Reader::new(name, 2)?, sample_of(commit));
    for host in 0..2 {
        reader.on(host, &format!("ip address add 10.89.0.{}/24 dev eth0", host + 1));
        reader.on(
            host,
            &format!("cd '{sample}/{}'; cp -r etc/. /etc/standin; cp -r state/. /var/lib/standin", host + 1),
        );
        // The sample of 0.6.0 has no key.
        reader.share_key();
        reader.on(
            host,
            &format!("grep -q key-file {FILE} || sed -i '1i key-file = \"/etc/standin/key\"' {FILE}"),
        );
        reader.on(host, "find /etc/standin -name key -exec chmod 600 {} +; systemctl start standin");
    }
    reader.on(0, "until standin status | grep '2 of 2 nodes are up'; do sleep 0.1; done");
    let is_served = || (0..2).any(|host| reader.on(host, "ip address").contains("10.89.1.10"));
    wait(LIMIT, is_served, || reader.execute(0, "standin status").out);
    reader.on(0, &format!("install -D -m 644 -t /run/state/standin '{sample}/{logins}'"));
    reader.start_sshd([1]);
    // Only that login leads to the host.
    reader.substitute(
        "ssh",
        &CLIENT.replace("sys.argv[-2]", r#"{"admin@10.89.0.2": "10.0.0.2"}[sys.argv[-2]]"#),
    );
    Some(reader)
}

#[test]
fn a_new_host_gets_the_settings_of_notify_and_keeps_its_failed_hook() {
    let Some(reader) = Reader::new("apply-hooks", 2) else { return };
    reader.start_sshd([1]);
    reader.on(0, "standin init --nodes 10.0.0.1,10.0.0.2 --address 192.0.2.10/24 --interface eth0");
    let hooks = r#"[commands]\nstart = "false"\nnode-lost = "/usr/lib/standin/notify; /etc/standin/a@b"\n"#;
    reader.on(0, &format!("printf '{hooks}' >>{FILE}; umask 077; echo URL=one >/etc/standin/notify.conf"));
    let output = reader.on(0, "standin apply --yes");
    assert!(output.contains("/etc/standin/a@b is not copied") && !output.contains("URL=one"), "{output}");
    assert_eq!(reader.on(1, "stat -c %a /etc/standin/notify.conf").trim(), "600");

    let output = reader.on(0, "echo URL=two >/etc/standin/notify.conf; standin apply --yes");
    assert!(output.contains("notify.conf is replaced") && !output.contains("URL="), "{output}");
    reader.on(1, "echo '# its own' >>/etc/standin/notify.conf");
    let output = reader.on(0, &format!("echo '# an edit' >>{FILE}; standin apply --yes"));
    assert!(output.contains("notify.conf still differs") && !output.contains("its own"), "{output}");
    reader.on(0, "standin apply --yes --replace-script /etc/standin/notify.conf");
    assert_eq!(
        reader.on(1, "cat /etc/standin/notify.conf; stat -c %a /etc/standin/notify.conf").trim(),
        "URL=two\n600"
    );
    reader.on(1, "grep two /etc/standin/notify.conf && standin status --json | grep hook_failed");
    (0..2).for_each(|host| drop(reader.on(host, "standin reload")));
    reader.on(1, "while standin status --json | grep hook_failed; do sleep 0.1; done");
}

#[test]
fn the_settings_for_hetzner_are_neither_copied_nor_shown() {
    let Some(reader) = Reader::new("apply-hetzner", 3) else { return };
    reader.start_sshd([1, 2]);
    reader.on(0, "standin init --nodes 10.0.0.1,10.0.0.2,10.0.0.3 --address 192.0.2.10/24");
    reader.on(0, &format!("printf '[commands]\\naddress-up = \". /etc/standin/hetzner; true\"\\n' >>{FILE}"));
    for host in [0, 1] {
        reader.on(host, &format!("umask 077; echo HCLOUD_TOKEN=secret{host} >/etc/standin/hetzner"));
    }
    let output = reader.on(0, "standin apply --yes --no-start 2>&1");
    assert!(!output.contains("secret"), "{output}");
    reader.on(1, "grep secret1 /etc/standin/hetzner");
    reader.on(2, &format!("test -e {FILE} && test ! -e /etc/standin/hetzner"));
}

/// Three hosts that have their files from `standin apply --no-start`.
fn prepared(name: &str) -> Option<Reader> {
    let reader = Reader::new(name, 3)?;
    reader.start_sshd([1, 2]);
    reader.on(0, "standin init --nodes 10.0.0.1,10.0.0.2,10.0.0.3 --address 192.0.2.10/24");
    reader.on(0, "standin apply --yes --no-start");
    Some(reader)
}

#[test]
fn a_majority_founds_the_cluster_after_a_repeated_apply_without_a_start() {
    let Some(reader) = prepared("apply-twice") else { return };
    assert!(reader.on(0, "standin apply --yes --no-start").starts_with("Nothing to do"));

    for host in [1, 2] {
        reader.on(host, "systemctl start standin");
    }
    reader.on(1, "until standin status | grep '2 of 3 nodes are up: a majority'; do sleep 0.1; done");
}

#[test]
fn the_mark_of_a_founder_lasts_until_its_first_node_list() {
    const MARK: &str = "/var/lib/standin/founders";
    let Some(reader) = prepared("apply-mark") else { return };
    // As if the first run had been interrupted just before its end.
    reader.on(2, &format!("rm {MARK}"));
    reader.on(0, "standin apply --dry-run --no-start");
    reader.on(2, &format!("test ! -e {MARK}"));
    reader.on(0, "standin apply --yes --no-start");
    reader.on(2, &format!("cp {MARK} /run/mark"));

    for host in [1, 2] {
        reader.on(host, "systemctl start standin");
    }
    reader.on(2, &format!("while test -e {MARK}; do sleep 0.1; done; test -e /var/lib/standin/nodes"));

    // A release without the mark has left it beside the list.
    reader.on(2, &format!("systemctl stop standin; cp /run/mark {MARK}; systemctl start standin"));
    reader.on(2, &format!("while test -e {MARK}; do sleep 0.1; done"));
}

#[test]
fn a_host_without_the_packet_fence_is_refused_until_the_file_names_another() {
    let Some(reader) = Reader::new("apply-fence", 2) else { return };
    reader.start_sshd([]);
    reader.spawn(1, "sshd", "setpriv --bounding-set -sys_admin --inh-caps -sys_admin sshd 10.0.0.2");
    reader.on(1, "until ss -ltn | grep -q :22; do sleep 0.1; done");
    reader.on(0, "standin init --nodes 10.0.0.1,10.0.0.2 --address 192.0.2.10/24");

    let refusal = reader.execute(0, "standin apply --yes");
    assert!(refusal.status == 78 && has_words(&refusal.err, "cannot use the packet fence"), "{refusal:?}");
    reader.on(0, &format!("sed -i '1a fence = \"kernel\"' {FILE}; standin apply --yes"));
}
