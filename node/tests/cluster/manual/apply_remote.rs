//! `standin --host NODE apply`, as a user who is not root, with a substitute for ssh. The last host is the workstation.

use standin_testbed::{CommandOutput, Program};

use super::{FILE, Reader};
use crate::STANDIN;
use crate::common::bed::has_words;

/// The workstation's ssh. It lists its destinations in `logins`, and needs one of two users.
///
/// With `FILTER`, that script of sed edits the requests for 10.0.0.2.
const SSH: &str = r#"#!/bin/sh
[ "$1" != -G ] || exit 0
for word; do destination=$command command=$word; done
echo "$destination" >>logins
case $destination in admin@* | deploy@*) host=${destination#*@} ;; *) exit 255 ;; esac
case $host in
    www) host=10.0.0.1 command="export SSH_CONNECTION='10.0.0.9 40000 192.0.2.10 22'; $command" ;;
    b.example) host=10.0.0.2 ;;
esac
[ "$host" = 10.0.0.2 ] && [ -n "$FILTER" ] || exec connect "$host" "$command"
sed -u "$FILTER" | connect "$host" "$command"
"#;

/// A `FILTER` that holds back the requests after which keys have travelled, each until `held` is removed.
const HOLD: &str = r#"/"Install"\|"Finish"/e touch held; while test -e held; do sleep 0.1; done"#;

/// Prints the writable memory of the process whose ID is its argument.
const PRINT_MEMORY: &str = r#"import sys
with open(f"/proc/{sys.argv[1]}/maps") as maps, open(f"/proc/{sys.argv[1]}/mem", "rb", 0) as memory:
    for span, permissions, *_ in map(str.split, maps):
        if permissions.startswith("rw"):
            start, end = (int(address, 16) for address in span.split("-"))
            memory.seek(start)
            sys.stdout.buffer.write(memory.read(end - start))"#;

/// Prints the forms in which its input has the bytes that its argument gives in hexadecimal.
const FIND_BYTES: &str = r#"import sys
wanted = bytes.fromhex(sys.argv[1])
forms = {"bytes": wanted, "text": wanted.hex().encode(), "JSON": ",".join(map(str, wanted)).encode()}
memory = sys.stdin.buffer.read()
print(*(name for name, form in forms.items() if form in memory))"#;

const DEPLOY: &str = "standin --host admin@10.0.0.1 apply --yes repo/standin.toml";

/// Hosts that cannot log in to each other, and a workstation with a checkout in `repo`.
struct Site {
    reader: Reader,
    workstation: usize,
}

impl Site {
    /// The checkout has the first two hosts as its nodes.
    fn new(name: &str, hosts: usize) -> Option<Self> {
        let reader = Reader::new(name, hosts + 1)?;
        reader.start_sshd(0..hosts);
        // The user may not be permitted to enter the directory of the build.
        reader.on(
            hosts,
            &format!(
                "mkdir -p /run/programs /run/user/repo; cd /run/programs
cp /run/shared/ssh connect; cat >ssh <<'END'\n{SSH}END
touch standin; chmod 755 *; mount --bind {STANDIN} standin; chown -R nobody /run/user"
            ),
        );
        reader.substitute("ssh", "exit 255");

        let site = Self { reader, workstation: hosts };
        site.run(
            r#"cat >repo/standin.toml <<END
nodes = { a = "10.0.0.1", b = "10.0.0.2" }
key-file = "/etc/standin/key"
[[address]]
address = "192.0.2.10/24"
interface = "eth0"
END"#,
        );
        Some(site)
    }

    /// The same with a running cluster.
    fn founded(name: &str, hosts: usize) -> Option<Self> {
        let site = Self::new(name, hosts)?;
        site.run(DEPLOY);
        for host in 0..2 {
            site.reader.on(host, "until grep '^made .* cluster ' /var/lib/standin/nodes; do sleep 0.1; done");
        }
        Some(site)
    }

    fn execute(&self, commands: &str) -> CommandOutput {
        let user = "setpriv --reuid nobody --regid nogroup --clear-groups";
        let environment =
            "env -i -C /run/user HOME=/run/user TMPDIR=/run/user PATH=/run/programs:/usr/bin:/bin";
        let commands = shlex::try_quote(commands).unwrap();
        self.reader.execute(self.workstation, &format!("{user} {environment} sh -ec {commands}"))
    }

    /// Runs commands that must succeed on the workstation, and returns their output.
    #[track_caller]
    fn run(&self, commands: &str) -> String {
        let output = self.execute(commands);
        assert!(output.ok(), "{commands}\n{output:?}");
        output.out
    }

    #[track_caller]
    fn assert_refuses(&self, commands: &str, status: i32, words: &str) {
        let before = [self.files(0), self.files(1)];
        let output = self.execute(commands);
        assert_eq!(output.status, status, "{output:?}");
        assert!(has_words(&output.err, words), "{output:?}");
        assert_eq!([self.files(0), self.files(1)], before, "{commands}");
    }

    /// The destinations at which commands log in.
    #[track_caller]
    fn logins_of(&self, commands: &str) -> String {
        self.run(&format!("rm -f logins; {commands} >/dev/null; xargs <logins")).trim().into()
    }

    fn files(&self, host: usize) -> String {
        self.reader.on(host, "cd /etc/standin; find . -type f | sort | xargs -r sha256sum")
    }

    fn key(&self, host: usize) -> String {
        self.reader.on(host, "cat /etc/standin/key").trim().into()
    }

    #[track_caller]
    fn assert_workstation_lacks(&self, key: &str) {
        let search = format!("grep -rl {key} /run/user /etc/standin /var/lib/standin || true");
        assert_eq!(self.reader.on(self.workstation, &search), "");
    }

    /// Runs a command of `apply` that must succeed. At each request that [`HOLD`] names, appends its memory to `/run/memory`.
    fn run_and_record_memory(&self, command: &str) {
        self.run(&format!(
            "(set +e; FILTER='{HOLD}' {command} & echo $! >pid; wait $!; echo $? >status) </dev/null >output 2>&1 &"
        ));

        let record = format!(
            "cd /run/user
             until test -s status; do
                 if test -e held; then python3 -c '{PRINT_MEMORY}' $(cat pid) >>/run/memory; rm held; fi
                 sleep 0.1
             done
             cat output; exit $(cat status)"
        );
        self.reader.on(self.workstation, &record);
    }

    /// The forms in which the recorded memory has these bytes.
    fn find_in_memory(&self, hex: &str) -> String {
        self.reader
            .on(self.workstation, &format!("python3 -c '{FIND_BYTES}' {hex} </run/memory"))
            .trim()
            .into()
    }

    /// Waits until the first node reports an unfinished run, and no node is locked.
    fn await_unfinished(&self) {
        self.run(
            "until standin --host admin@10.0.0.1 status --json | grep apply_unfinished; do sleep 0.1; done",
        );
        for host in 0..2 {
            self.reader.on(host, "flock /etc/standin true");
        }
    }
}

#[test]
fn a_checkout_founds_and_changes_a_cluster() {
    let Some(site) = Site::new("checkout", 2) else { return };
    let modes = |host| site.reader.on(host, "cd /etc/standin; stat -c '%a %U' standin.toml standin.d/*");

    site.assert_refuses(&DEPLOY.replace("10.0.0.1", "www"), 64, "192.0.2.10 is a virtual IP");
    site.assert_refuses(&DEPLOY.replace("admin@", ""), 255, "10.0.0.1: ssh cannot log in");
    assert_eq!(site.logins_of(DEPLOY), "admin@10.0.0.1 admin@10.0.0.2");
    site.assert_workstation_lacks(&site.key(0));

    site.run("sed s/10.0.0.1/10.0.0.7/ repo/standin.toml >other.toml");
    site.assert_refuses(
        "standin --host admin@10.0.0.1 apply --yes other.toml",
        78,
        "admin@10.0.0.1 is not a node of other.toml",
    );

    site.run(
        r#"cd repo; mkdir standin.d checks; printf '#!/bin/sh\n' >checks/web
           printf '[[check]]\nname = "web"\ncommand = "/etc/standin/checks/web"\n' >standin.d/web.toml"#,
    );
    site.assert_refuses(DEPLOY, 78, "repo/checks/web is missing on a (10.0.0.1)");
    site.reader
        .on(0, r"cd /etc/standin; mkdir checks; printf '#!/bin/sh\n\n' >checks/web; chmod 755 checks/web");
    site.assert_refuses(DEPLOY, 78, "repo/checks/web differs from /etc/standin/checks/web on a (10.0.0.1)");

    site.reader.on(1, &format!("chmod 644 {FILE}"));
    site.run(&format!("echo >>repo/checks/web; echo '# an edit' >>repo/standin.toml; {DEPLOY}"));
    assert_eq!(site.files(0), site.files(1));
    assert_eq!(site.reader.on(1, &format!("cat {FILE}")), site.run("cat repo/standin.toml"));
    assert_eq!(modes(0), "600 root\n600 root\n");
    assert_eq!(modes(1), "644 root\n600 root\n");
    assert!(site.run(DEPLOY).starts_with("Nothing to do"));
}

#[test]
#[ignore = "slow: it changes the key and the nodes"]
fn slow_a_workstation_rotates_the_key_and_replaces_a_host() {
    let Some(mut site) = Site::founded("checkout-key", 3) else { return };

    let retired = site.key(0);
    site.run("standin --host admin@10.0.0.2 apply --yes --rotate-key");
    let current = site.key(0);
    assert_ne!(current, retired);
    assert_eq!(site.key(1), current);

    site.reader.bed.power_off(1).unwrap();
    site.run(r#"sed -i 's/b = "10.0.0.2"/c = "10.0.0.3"/' repo/standin.toml"#);
    // The partner counts as running until its last heartbeats and beacons have expired.
    let preview = DEPLOY.replace("--yes", "--dry-run");
    site.run(&format!("until {preview} --remove b; do sleep 0.2; done"));
    site.run(&format!("{DEPLOY} --remove b"));
    assert_eq!(site.files(2), site.files(0));
    site.run("until standin --host admin@10.0.0.3 status | grep '2 of 2 nodes are up'; do sleep 0.1; done");
    site.assert_workstation_lacks(&retired);
    site.assert_workstation_lacks(&current);
}

/// What a process has in its memory can reach the disk through swap or hibernation.
#[test]
#[ignore = "slow: it changes the key and the nodes"]
fn slow_no_key_is_in_the_memory_of_the_workstation() {
    let Some(site) = Site::founded("checkout-mem", 3) else { return };
    let retired = site.key(0);

    // A node that joins during a rotation gets both keys.
    site.run(r#"sed -i '1s/ }$/, c = "10.0.0.3" }/' repo/standin.toml"#);
    site.run_and_record_memory(&format!("{DEPLOY} --rotate-key"));
    let current = site.key(0);
    assert_ne!(current, retired);
    assert_eq!(site.key(2), current);

    let configuration = site.run("cat repo/standin.toml");
    assert_eq!(site.find_in_memory(&hex::encode(configuration)), "bytes", "the search misses the heap");
    assert_eq!([site.find_in_memory(&retired), site.find_in_memory(&current)], ["", ""]);
}

#[test]
#[ignore = "slow: it rotates the key twice"]
fn slow_a_run_is_continued_after_a_lost_connection_and_after_ctrl_c() {
    let Some(site) = Site::founded("checkout-cut", 2) else { return };
    let rotate = format!("{DEPLOY} --rotate-key");
    let assert_continues = |retired: &str| {
        site.await_unfinished();
        site.run("standin --host admin@10.0.0.2 addresses");
        site.run(&rotate);
        assert_eq!(site.files(0), site.files(1));
        assert!(!site.key(0).contains(retired));
        site.run("until standin --host admin@10.0.0.1 status --nagios; do sleep 0.1; done");
    };

    // The connection ends at that node's second installation, while both keys are valid.
    let retired = site.key(0);
    let lost = site.execute(&format!(r#"FILTER='/"Install"/{{x;/./Q;g}}' {rotate}"#));
    assert_eq!(lost.status, 1, "{lost:?}");
    assert!(has_words(&lost.err, "b (10.0.0.2): the connection has been lost"), "{lost:?}");
    assert_continues(&retired);

    let retired = site.key(0);
    let interrupted = site.execute(&format!(
        r#"FILTER=$(printf '/"Install"/w held\n/"Install"/d') {rotate} &
           until test -s held; do sleep 0.1; done; kill -INT $!; wait $!"#
    ));
    assert_eq!(interrupted.status, 1, "{interrupted:?}");
    assert!(has_words(&interrupted.err, "interrupted"), "{interrupted:?}");
    assert_continues(&retired);
}

#[test]
#[ignore = "slow: it runs the command many times"]
fn slow_only_the_logins_of_flags_are_remembered_and_only_on_the_workstation() {
    let Some(site) = Site::founded("checkout-ssh", 2) else { return };
    let as_another_user = DEPLOY.replace("admin@", "deploy@");

    assert_eq!(site.logins_of(&as_another_user), "deploy@10.0.0.1 deploy@10.0.0.2");
    assert_eq!(site.logins_of(DEPLOY), "admin@10.0.0.1 admin@10.0.0.2");
    site.run(&format!("{DEPLOY} --ssh b=deploy@b.example"));
    assert_eq!(site.logins_of(DEPLOY), "admin@10.0.0.1 deploy@b.example");

    // A node that shares the home directory still tries its usual login.
    site.reader.on(site.workstation, "cp -r /run/user/.local/state /run/shared/state");
    let on_node = site.reader.execute(0, "XDG_STATE_HOME=/run/shared/state standin apply --yes");
    assert!(has_words(&on_node.err, "ssh cannot log in at 10.0.0.2"), "{on_node:?}");
}

#[test]
#[ignore = "slow: it runs the command many times"]
fn slow_the_node_is_the_local_host_of_a_run() {
    let Some(site) = Site::founded("checkout-own", 2) else { return };
    let without_file = "standin --host admin@10.0.0.1 apply";

    site.reader.on(0, &format!("echo 'lable = 1' >>{FILE}"));
    site.assert_refuses(without_file, 78, &format!("admin@10.0.0.1: {FILE}:6:"));
    site.reader.on(0, &format!("sed -i 's/^lable/# &/' {FILE}"));
    site.assert_refuses(without_file, 1, "confirm with `--yes`");
    site.assert_refuses(&format!("{without_file} --skip a"), 64, "that is the node of `--host`");
    site.run(&format!("{without_file} --yes"));
    assert_eq!(site.files(0), site.files(1));

    site.reader.on(1, &format!("echo '# later' >>{FILE}; touch -d '1 minute' {FILE}"));
    let preview = site.run(&format!("{without_file} --dry-run"));
    let advice =
        "newer files than a (10.0.0.1). To keep those, run `standin --host admin@10.0.0.2 apply` instead";
    assert!(has_words(&preview, advice), "{preview}");

    // Only the nodes know the name of this table.
    site.run(r#"echo 'routes = ["default via 192.0.2.254 table uplink"]' >>repo/standin.toml"#);
    site.assert_refuses(DEPLOY, 78, "is not a routing table of admin@10.0.0.1");
    for host in 0..2 {
        site.reader.on(host, "mkdir -p /etc/iproute2; echo '100 uplink' >>/etc/iproute2/rt_tables");
    }
    site.run(DEPLOY);
    assert!(site.reader.on(1, &format!("cat {FILE}")).contains("table uplink"));
}

#[test]
#[ignore = "slow: it adds a node"]
fn slow_a_witness_that_is_an_instance_can_be_the_node() {
    let Some(site) = Site::founded("checkout-third", 3) else { return };
    site.reader.on(2, "cp /run/shared/systemctl /run/shared/plain-systemctl");
    site.reader.substitute(
        "systemctl",
        r#"[ "$*" = 'enable --now standin@web' ] || exec plain-systemctl "$@"
setsid standind --instance web --config </dev/null >/run/instance.log 2>&1 &"#,
    );
    site.run(r#"sed -i '1s/ }$/, c = "10.0.0.3" }\nwitnesses = ["c"]/' repo/standin.toml"#);
    site.run(&format!("{DEPLOY} --witness-instance c=web"));

    let through_witness = "standin --host admin@10.0.0.3 --instance web apply --yes repo/standin.toml";
    site.run(&format!("echo '# an edit' >>repo/standin.toml; {through_witness}"));
    let file = site.run("cat repo/standin.toml");
    assert_eq!(site.reader.on(2, "cat /etc/standin/instances/web/standin.toml"), file);
    assert_eq!(site.reader.on(0, &format!("cat {FILE}")), file);

    site.run(
        r#"cd repo; echo true >hook; printf '[commands]\nstart = "/etc/standin/hook"\n' >>standin.toml"#,
    );
    site.assert_refuses(through_witness, 78, "repo/hook would not be deployed");
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_only_the_named_node_must_be_later_than_0_8_0() {
    let Some(site) = Site::founded("checkout-old", 2) else { return };
    let Program::Standind { path, .. } = crate::upgrade::release() else { panic!("0.8.0 has standind") };
    let old = path.with_file_name("standin");
    site.reader.on(1, "touch /run/is-old");
    site.reader.substitute(
        "standin",
        &format!(r#"[ -e /run/is-old ] || exec {STANDIN} "$@"; exec {} "$@""#, old.display()),
    );

    site.assert_refuses(&DEPLOY.replace("10.0.0.1", "10.0.0.2"), 1, "too old for `--host`");
    site.run(&format!("mkdir repo/standin.d; echo '# new' >repo/standin.d/a.toml; {DEPLOY}"));
    assert_eq!(site.files(1), site.files(0));
    assert_eq!(site.reader.on(1, "stat -c %a /etc/standin/standin.d/a.toml"), "600\n");

    site.assert_refuses(&format!("{DEPLOY} --rotate-key"), 1, "a key must be copied to or from");

    // The other direction.
    site.reader.on(site.workstation, "cp /run/programs/connect /run/shared/ssh");
    site.reader.on(1, &format!("echo '# by 0.8.0' >>{FILE}; standin apply --yes"));
    assert_eq!(site.files(0), site.files(1));
}
