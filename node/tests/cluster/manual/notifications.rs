//! The settings of the packaged script `notify`, and its queue for the hooks that the monitoring guide of 0.8.0 shows.

use std::fs;

use serde_json::Value;
use standin_testbed::assert_in_time;

use super::{Reader, has_programs};
use crate::LIMIT;
use crate::common::bed::wait;

pub(super) const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../xtask/package/notify");

/// Accepts a mail once `/run/shared/mail-works` exists, and hangs until then.
const SENDMAIL: &str = r#"[ "$*" = "-i -t" ] || exit 64
until [ -e /run/shared/mail-works ]; do sleep 0.2; done
jq -cRs '{text: .}' >>/run/shared/mail
"#;

/// Stores each request that is valid JSON as one line.
const WEBHOOK: &str = r#"exec python3 -c '
import http.server, json, socketserver
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        assert self.headers["Content-Type"] == "application/json"
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with open("/run/shared/webhook", "a") as file:
            file.write(json.dumps(message) + "\n")
        self.send_response(204)
        self.end_headers()
socketserver.TCPServer(("10.0.0.4", 8080), Hook).serve_forever()
'"#;

/// What a failing check prints.
const AWKWARD: &str = r#""full" \ 100%s $(echo x) é"#;

#[test]
fn failovers_lost_hosts_and_a_lost_quorum_are_reported() {
    report_each_event("guide-notify", 12);
}

#[test]
#[ignore = "slow: 300 hooks run at once"]
fn slow_100_addresses_cause_no_flood() {
    report_each_event("guide-flood", 100);
}

#[test]
fn missing_and_invalid_settings_are_reported() {
    let Some(reader) = Reader::new("guide-unset", 1) else { return };
    for (prepare, message) in [
        ("true", "cannot read /etc/standin/notify.conf"),
        ("echo PAUSE=1 >notify.conf", "has no destination"),
        ("echo MAIL_TO=root PAUSE=soon >notify.conf", "PAUSE is 'soon'"),
        (r"printf 'PAUSE=0\nURL=http://127.0.0.1/?key=k&token=t\n' >notify.conf", "line 2: cannot read URL"),
        (r"printf 'PAUSE=0\r\nMAIL_TO=a@x, b@x\r\n' >notify.conf", "line 2: cannot read MAIL_TO"),
        (r"printf 'URL=\rPAUSE=0\rmailto = a@x\r' >notify.conf", "line 3: cannot read MAIL_TO"),
        (r#"printf 'PAUSE=0\nMAIL_TO="a@x' >notify.conf"#, "line 2: cannot read MAIL_TO"),
        (r"printf 'set -u\n[ -e x ] && . x\nURL=a&b=c\nreturn' >notify.conf", "line 3: cannot read URL"),
        (r"printf 'URL=a\nURL=\nMAIL_TO=${UNSET:-}' >notify.conf", "has no destination"),
        (r"printf 'URL=${UNSET:?}' >notify.conf", "has a command that fails"),
        ("echo 'exit 9' >notify.conf; chmod 664 notify.conf", "run `chmod go-w /etc/standin/notify.conf`"),
        ("chmod 600 notify.conf; chown 1 notify.conf", "run `chown root /etc/standin/notify.conf`"),
    ] {
        let output = reader.execute(0, &format!("cd /etc/standin; {prepare}; {SCRIPT} test"));
        assert!(output.status == 78 && output.err.contains(message), "{output:?}");
    }
}

#[test]
fn settings_may_depend_on_the_event_and_the_host() {
    let Some(reader) = Reader::new("guide-branch", 1) else { return };
    reader.substitute("sendmail", "cat >/dev/null");
    for settings in [
        r"case $1 in test | --send) MAIL_TO=a@x ;; esac",
        r"MAIL_TO=a@x\ncase $(uname -n) in\nother)\nURL=http://127.0.0.1/ ;;\nesac",
        r"MAIL_TO=a@x\nurl=http://127.0.0.1/\nif false; then\nURL=$url; fi",
        r"MAIL_TO=a@x\nif false; then\nURL=${UNSET:?}\nfi",
    ] {
        let output =
            reader.execute(0, &format!("printf '{settings}\\n' >/etc/standin/notify.conf; {SCRIPT} test"));
        assert!(output.status == 0, "{settings}: {output:?}");
    }
}

#[test]
fn a_standbys_check_is_mailed_but_no_role_even_if_the_webhook_cannot_be_read() {
    let Some(mut reader) = Reader::new("guide-standby", 2) else { return };
    reader.substitute("sendmail", "cat >>/run/shared/mail");
    reader.configure_with_key(
        "nodes = [\"10.0.0.1\", \"10.0.0.2\"]\ntiming = '3s'\n\
         [[address]]\naddress = '10.0.0.10/24'\ninterface = 'eth0'\nchecks = ['web', 'primary']\n\
         [[check]]\nname = 'web'\ncommand = 'test ! -e /run/sick'\nevery = '200ms'\nalarm = 'any-down'\n\
         [[check]]\nname = 'primary'\ncommand = 'test -e /run/primary'\nrole = true\n",
    );
    add_event_hooks(&mut reader);
    let settings =
        r"printf '\357\273\277MAIL_TO=ops@example.com\r\nURL=http://127.0.0.1/?a&b=c\r\nPAUSE=0\r\n'";
    reader.on(0, "touch /run/primary");
    reader.run(
        &format!("# On every host\n{settings} >/etc/standin/notify.conf; systemctl start standin"),
        None,
    );
    let expect = |line: &str| reader.run("# On any host\ncat /run/shared/mail", Some(line));
    expect("… address-up 10.0.0.10: …");
    reader.on(1, "touch /run/sick");
    expect("… check-down: check web is down: exited with status 1");
    reader.on(1, "rm /run/sick");
    expect("… check-up: check web is up");
    let mail = reader.on(0, "cat /run/shared/mail");
    assert!(
        mail.starts_with("To: ops@example.com\n") && !mail.contains("check-down: check primary"),
        "{mail}"
    );
    reader.run("# On any host\nstandin status --nagios", Some("…line 2: cannot read URL…"));
}

fn report_each_event(name: &str, addresses: usize) {
    if !has_programs(&["curl", "jq", "python3"]) {
        return;
    }
    let Some(mut reader) = Reader::new(name, 4) else { return };
    reader.substitute("sendmail", SENDMAIL);
    reader.substitute("webhook-server", WEBHOOK);
    // RHEL 8 has curl 7.61.
    let newer = "*--retry-all-errors* | *--json* | *--fail-with-body* | *--no-progress-meter*";
    reader.substitute(
        "curl",
        &format!("case $* in {newer}) exit 2 ;; esac; PATH=${{PATH#*:}} exec curl \"$@\""),
    );
    reader.substitute("logger", r#"echo "$*" >>/run/shared/errors"#);
    let mut file = "nodes = [\"10.0.0.1\", \"10.0.0.2\", \"10.0.0.3\"]\n".to_owned();
    for last in 1..=addresses {
        file += &format!(
            "[[address]]\naddress = '198.51.100.{last}/24'\ninterface = 'eth0'\nprefer = '10.0.0.2'\n"
        );
    }
    file += "[placement]\nreturn-home = true\nreturn-home-after = '1s'\n";
    reader.configure_with_key(
        &(file + "[[check]]\nname = 'disk'\ncommand = '! cat /run/sick'\nevery = '200ms'\n"),
    );
    let no_proxy = "unset http_proxy all_proxy ALL_PROXY";
    reader.run(&format!("# On every host\n{no_proxy}; systemctl start standin"), None);
    let held = |reader: &Reader, host| reader.on(host, "ip -o address").matches("inet 198.51.100.").count();
    let status = |reader: &Reader| reader.on(0, "standin status || true");
    wait(LIMIT, || held(&reader, 1) == addresses, || status(&reader));
    reader.wait_until_healthy();
    add_event_hooks(&mut reader);
    let settings = format!("MAIL_TO=ops@example.com\\nURL=http://10.0.0.4:8080/\\nPAUSE=0\\n{no_proxy}\\n");
    reader.run(
        &format!("# On every host\nprintf '{settings}' >/etc/standin/notify.conf; standin reload"),
        None,
    );

    // The mail hangs, and the webhook refuses connections.
    fs::write(reader.bed.root(1).unwrap().join("run/sick"), AWKWARD).unwrap();
    wait(LIMIT, || held(&reader, 0) + held(&reader, 2) == addresses, || status(&reader));
    reader.spawn(3, "webhook", "webhook-server");
    reader.on(3, "touch /run/shared/mail-works");

    let shared = reader.bed.root(0).unwrap().join("run/shared");
    let messages = |channel: &str| -> Vec<String> {
        let lines = fs::read_to_string(shared.join(channel)).unwrap_or_default();
        let complete = lines.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        complete
            .map(|line| serde_json::from_str::<Value>(line).unwrap()["text"].as_str().unwrap().to_owned())
            .collect()
    };
    let expect = |parts: &[&str]| {
        for channel in ["mail", "webhook"] {
            let has_parts = |line: &str| parts.iter().all(|part| line.contains(part));
            let arrived = || messages(channel).iter().any(|text| text.lines().any(has_parts));
            wait(LIMIT, arrived, || format!("no {channel} has {parts:?}: {:#?}", messages(channel)));
        }
    };
    expect(&["unfit: ", AWKWARD]);
    expect(&["address-up 198.51.100.", "check disk"]);
    expect(&["more address events"]);
    for host in 0..3 {
        let log = reader.on(host, "journalctl");
        assert!(
            log.lines().all(|line| !line.contains("hook-failed") || !line.contains("exited with")),
            "{log}"
        );
        assert_in_time!(!log.contains("hook-failed"), "{log}");
    }

    reader.bed.power_off(1).unwrap();
    expect(&["node-lost: ", "10.0.0.2"]);
    reader.bed.power_off(2).unwrap();
    expect(&["unfit: ", "majority"]);

    for channel in ["mail", "webhook"] {
        // There were more than three events for each address.
        let all = messages(channel);
        assert_in_time!(all.len() <= 30 && all.iter().all(|text| text.lines().count() <= 30), "{all:#?}");
    }
    assert!(messages("mail")[0].starts_with("To: ops@example.com\nSubject: Standin on "));
    let errors = fs::read_to_string(shared.join("errors")).unwrap_or_default();
    assert!(errors.lines().all(|line| line.contains("webhook failed, and is tried again")), "{errors}");
}

/// Adds the seven lines of the monitoring guide of 0.8.0.
fn add_event_hooks(reader: &mut Reader) {
    let script = reader.bed.install_script("notify").unwrap();
    let events = ["address-up", "address-down", "fit", "unfit", "node-lost", "check-down", "check-up"];
    let lines = events.map(|event| format!("{event} = \"{script} {event}\"\n"));
    reader.configure(&format!("# In /etc/standin/standin.toml\n[commands]\n{}", lines.concat()));
}
