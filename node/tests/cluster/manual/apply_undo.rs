//! `standin apply --undo`, with a substitute for ssh.

use super::{FILE, Reader};
use crate::common::bed::has_words;

const UNDO: &str = "standin apply --undo --yes";
const SCRIPT: &str = "/etc/standin/checks/web";
const PREVIOUS: &str = "/var/lib/standin/previous";

/// A running cluster of the hosts `a` and `b`. All hosts can log in to each other.
fn pair(name: &str, hosts: usize) -> Option<Reader> {
    let reader = Reader::new(name, hosts)?;
    reader.start_sshd(0..hosts);
    reader.on(0, "standin init --nodes a=10.0.0.1,b=10.0.0.2 --address 192.0.2.10/24; standin apply --yes");
    Some(reader)
}

/// The text of a host's configuration and scripts.
fn files(reader: &Reader, host: usize) -> String {
    reader.on(host, "cd /etc/standin; find . -type f ! -name key | sort | xargs tail -v -n +1")
}

/// Both hosts have these files, and have loaded them.
fn assert_files(reader: &Reader, expected: &str) {
    for host in 0..2 {
        assert_eq!(files(reader, host), expected, "host {host}");
        reader.on(
            host,
            &format!("cmp {FILE} /run/standin/in-force.toml; test ! -e /var/lib/standin/apply.json"),
        );
    }
}

/// The command fails on the first host with these words, and changes no file.
fn assert_refused(reader: &Reader, command: &str, words: &str) {
    let before = [0, 1].map(|host| files(reader, host));
    let output = reader.execute(0, command);

    assert!(output.status != 0 && has_words(&output.err, words), "{output:?}");
    assert_eq!([0, 1].map(|host| files(reader, host)), before, "{command}");
}

/// Adds a comment on the first host and applies it. Returns the files from before.
fn change(reader: &Reader, comment: &str) -> String {
    let before = files(reader, 0);
    reader.on(0, &format!("echo '# {comment}' >>{FILE}; standin apply --yes"));
    before
}

/// Applies a check that runs [`SCRIPT`], in a file of `standin.d`.
fn add_check(reader: &Reader) {
    reader.on(
        0,
        &format!(
            "cd /etc/standin; mkdir -p checks standin.d; echo '#!/bin/sh' >{SCRIPT}; chmod 755 {SCRIPT}
             printf '[[check]]\\nname = \"web\"\\ncommand = \"{SCRIPT}\"\\n' >standin.d/web.toml
             standin apply --yes"
        ),
    );
}

#[test]
#[ignore = "slow: makes many runs"]
fn slow_the_editing_host_undoes_a_change_and_another_redoes_it() {
    let Some(reader) = pair("undo", 2) else { return };
    assert_refused(&reader, UNDO, "there is no run to undo");
    add_check(&reader);
    let before = files(&reader, 0);
    reader.on(
        0,
        &format!(
            "echo '# a mistake' | tee -a {FILE} {SCRIPT}; cd /etc/standin/standin.d; mv web.toml new.toml"
        ),
    );
    assert_refused(&reader, UNDO, "a (10.0.0.1) has an edit that its daemon has not loaded");
    reader.on(0, "standin apply --yes");
    let after = files(&reader, 0);

    assert_refused(&reader, "standin apply --undo </dev/null", "confirm with `--yes`");
    let preview = reader.on(0, "standin apply --undo --dry-run");
    assert!(has_words(&preview, "the files that b (10.0.0.2) has kept"), "{preview}");
    assert_eq!(preview.matches("\n-# a mistake\n").count(), 2, "{preview}");
    assert_files(&reader, &after);

    reader.on(0, UNDO);
    assert_files(&reader, &before);
    assert_eq!(reader.on(1, "stat -c %a /etc/standin/standin.d/web.toml").trim(), "600");

    reader.on(1, UNDO);
    assert_files(&reader, &after);
    assert!(reader.on(0, "standin apply").starts_with("Nothing to do"));
}

#[test]
#[ignore = "slow: makes many runs"]
fn slow_a_host_that_was_reloaded_by_hand_misleads_no_undo() {
    let Some(reader) = pair("undo-by-hand", 2) else { return };
    change(&reader, "first");
    let before = files(&reader, 0);

    // Only the other host saves anything.
    reader.on(0, &format!("echo '# second' >>{FILE}; standin reload"));
    assert_refused(&reader, UNDO, "the files on b (10.0.0.2) differ from those on a");
    reader.on(0, &format!("standin apply --yes; {UNDO}"));
    assert_files(&reader, &before);

    // Only the editing host does.
    reader.on(1, &format!("echo '# third' >>{FILE}; standin reload"));
    change(&reader, "third");
    let output = reader.on(1, UNDO);
    assert!(has_words(&output, "the files that a (10.0.0.1) has kept"), "{output}");
    assert_files(&reader, &before);

    // The other host's clock has been set back.
    change(&reader, "fourth");
    reader.on(1, &format!("cd {PREVIOUS}; for run in 2*; do mv $run 21${{run#20}}; done"));
    let before = change(&reader, "fifth");
    reader.on(1, UNDO);
    assert_files(&reader, &before);
}

#[test]
#[ignore = "slow: rotates the key twice"]
fn slow_an_undo_never_brings_a_key_back() {
    let Some(reader) = pair("undo-key", 2) else { return };
    let key = |host, name: &str| reader.on(host, &format!("cat /etc/standin/{name}"));
    let before = change(&reader, "a mistake");
    reader.on(0, "standin apply --yes --rotate-key");
    let current = key(0, "key");

    let output = reader.on(0, UNDO);
    assert!(has_words(&output, "A key rotation is never undone"), "{output}");
    assert_files(&reader, &before);
    assert_eq!([key(0, "key"), key(1, "key")], [current.clone(), current]);

    // The first file keeps the key that is then retired.
    reader.on(
        0,
        &format!(
            "sed -i 's|/etc/standin/key|&2|' {FILE}; standin apply --yes; standin apply --yes --rotate-key"
        ),
    );
    let current = key(0, "key2");
    assert_ne!(key(1, "key"), current);
    reader.on(1, UNDO);
    assert_eq!([key(0, "key"), key(1, "key")], [current.clone(), current]);
    reader.on(0, &format!("! grep key2 {FILE}"));
    reader.on(0, "until standin status; do sleep 0.1; done");
}

#[test]
#[ignore = "slow: changes the nodes four times"]
fn slow_an_added_node_leaves_and_joins_again() {
    let Some(reader) = pair("undo-nodes", 3) else { return };
    let await_nodes = |count: usize| {
        reader.on(
            0,
            &format!("until standin status | grep '{count} of {count} nodes are up'; do sleep 0.1; done"),
        );
    };
    let before = files(&reader, 0);
    reader.on(0, &format!("sed -i '1s/]$/, \"10.0.0.3\"]/' {FILE}"));
    // The new host has a draft of its own.
    let draft = reader.on(0, &format!("cat {FILE}"));
    reader.on(2, &format!("cat >{FILE} <<'END'\n{draft}# a draft\nEND"));
    reader.on(0, "standin apply --yes");

    reader.on(2, UNDO);
    assert_files(&reader, &before);
    await_nodes(2);

    reader.on(1, &format!("{UNDO} --ssh 10.0.0.3=10.0.0.3"));
    await_nodes(3);

    reader.on(2, "systemctl stop standin; kill $(cat /run/sshd.pid)");
    assert_refused(&reader, UNDO, "ssh cannot log in");
    // Its last beacons count for a moment longer.
    reader.on(0, "until standin apply --undo --dry-run --remove 10.0.0.3; do sleep 0.2; done");
    reader.on(0, &format!("{UNDO} --remove 10.0.0.3"));
    assert_files(&reader, &before);
    await_nodes(2);
}

#[test]
#[ignore = "slow: makes many runs"]
fn slow_an_interrupted_undo_is_continued_and_a_refused_one_changes_nothing() {
    let Some(reader) = pair("undo-resume", 2) else { return };
    // The first host is the last that a run changes, and cannot save its files then.
    let obstruct = format!("mv {PREVIOUS} /run/previous; touch {PREVIOUS}");
    let repair = format!("rm {PREVIOUS}; mv /run/previous {PREVIOUS}");
    add_check(&reader);
    let before = files(&reader, 0);

    reader.on(0, &format!("echo '# a mistake' | tee -a {FILE} {SCRIPT}; {obstruct}"));
    assert_eq!(reader.execute(0, "standin apply --yes").status, 1);
    assert_refused(&reader, UNDO, "a run on a (10.0.0.1) has not finished");
    reader.on(0, &format!("{repair}; standin apply --yes; {obstruct}"));

    assert_eq!(reader.execute(0, UNDO).status, 1);
    assert_eq!(files(&reader, 1), before);
    reader.on(0, "until standin status --json | grep apply_unfinished; do sleep 0.1; done");
    let elsewhere = reader.execute(1, UNDO);
    assert!(has_words(&elsewhere.err, "with `standin apply --undo` there"), "{elsewhere:?}");
    reader.on(0, &format!("{repair}; {UNDO}"));
    assert_files(&reader, &before);

    // The check of the earlier files would now fail everywhere.
    for host in 0..2 {
        reader.on(host, "touch /run/ready");
    }
    reader.on(
        0,
        &format!("printf '[[check]]\\nname = \"ready\"\\ncommand = \"test -e /run/ready\"\\n' >>{FILE}"),
    );
    reader.on(0, &format!("standin apply --yes; {UNDO}"));
    for host in 0..2 {
        reader.on(host, "rm /run/ready");
    }
    assert_refused(&reader, UNDO, "because of the check ready");
    assert_files(&reader, &before);
}

#[test]
#[ignore = "slow: makes many runs"]
fn slow_each_host_gets_its_own_script_back() {
    let Some(reader) = pair("undo-scripts", 2) else { return };
    add_check(&reader);
    let shared = files(&reader, 0);

    reader.on(0, &format!("echo '# a mistake' >>{SCRIPT}; standin apply --yes; {UNDO}"));
    assert_files(&reader, &shared);

    // The script is deleted together with its check.
    reader.on(0, &format!("rm {SCRIPT} /etc/standin/standin.d/web.toml; standin apply --yes; {UNDO}"));
    assert_files(&reader, &shared);

    reader.on(1, &format!("echo '# its own' >>{SCRIPT}"));
    let own = files(&reader, 1);
    reader.on(0, &format!("standin apply --yes --replace-script {SCRIPT}; {UNDO}"));
    assert_eq!([files(&reader, 0), files(&reader, 1)], [shared, own]);
}

#[test]
#[ignore = "slow: makes many runs"]
fn slow_a_workstation_undoes_its_deployment() {
    let Some(reader) = pair("undo-remote", 3) else { return };
    let before = files(&reader, 0);
    let text = reader.on(0, &format!("cat {FILE}"));
    reader.on(2, &format!("cat >standin.toml <<'END'\n{text}# a mistake\nEND"));
    reader.on(2, "standin --host 10.0.0.1 apply --yes standin.toml");
    let after = files(&reader, 0);

    reader.on(2, "standin --host 10.0.0.2 apply --undo --yes");
    assert_files(&reader, &before);

    reader.on(2, "standin --host 10.0.0.1 apply --undo --yes");
    assert_files(&reader, &after);

    // 0.8.0 does not send its host's name.
    reader.on(0, "cp /run/shared/ssh /run/shared/plain-ssh");
    reader.substitute("ssh", r#"plain-ssh "$@" | sed -u 's/"host_name":"[^"]*"/"unknown":0/g'"#);
    assert_refused(&reader, UNDO, "the release on b (10.0.0.2) is too old for `--undo`");
}
