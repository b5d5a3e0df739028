//! What the packaged script `notify` sends, and what it says when a destination fails.

use std::fs;

use serde::Deserialize;
use standin_testbed::CommandOutput;

use super::notifications::SCRIPT;
use super::{Reader, has_programs, section};
use crate::LIMIT;
use crate::common::bed::wait;

/// Answers as the first part of the path says, and stores each request that it accepts as one line.
///
/// While a request is open, it also looks for the path in the arguments of all processes.
const WEBHOOK: &str = r#"exec python3 -c '
import glob, http.server, json, socketserver, threading
def arguments(path):
    try:
        return open(path, "rb").read()
    except OSError:
        return b""
class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])).decode())
        answer = self.path.split("/")[1]
        if answer == "hang":
            threading.Event().wait()
        if answer == "200":
            message["is_url_visible"] = any(self.path.encode() in arguments(path) for path in glob.glob("/proc/*/cmdline"))
            with open("/run/shared/webhook", "a") as file:
                file.write(json.dumps(message) + "\n")
        self.send_response(int(answer))
        self.end_headers()
socketserver.ThreadingTCPServer(("", 8080), Hook).serve_forever()
'"#;

const NO_PROXY: &str = "unset http_proxy all_proxy ALL_PROXY";
const WORKING_URL: &str = "URL=http://127.0.0.1:8080/200/s3cret";
const OUTAGE: &str = "STANDIN_NODE_NAME=web1 STANDIN_VERDICT=OUTAGE STANDIN_MESSAGE='OUTAGE: nobody serves.\nRun `standin status`.'";

/// A request that the webhook has accepted.
#[derive(Debug, Deserialize)]
struct Post {
    text: String,
    is_url_visible: bool,
}

impl Post {
    /// The text in the code block, with which the post must end.
    fn code(&self) -> &str {
        let (_, block) = self.text.split_once("\n```\n").expect("a code block follows the title");
        block.strip_suffix("\n```").expect("the post ends with its code block")
    }
}

/// Hosts without a working `jq`. The last has the webhook, and every `sendmail` appends to one file.
struct Destinations(Reader);

impl Destinations {
    fn new(name: &str) -> Option<Self> {
        Self::on(Reader::new(name, 1)?)
    }

    fn on(reader: Reader) -> Option<Self> {
        if !has_programs(&["curl", "python3"]) {
            return None;
        }
        reader.substitute("jq", "exit 127");
        reader.substitute("sendmail", "cat >>/run/shared/mail");
        reader.substitute("logger", r#"echo "$*" >>/run/shared/log"#);
        reader.substitute("webhook-server", WEBHOOK);

        let host = reader.bed.len() - 1;
        reader.spawn(host, "webhook", "webhook-server");
        reader.on(host, "until curl -so /dev/null --noproxy '*' 127.0.0.1:8080; do sleep 0.1; done");
        Some(Self(reader))
    }

    fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        fs::write(self.0.bed.root(0).unwrap().join(path), content).unwrap();
    }

    fn set(&self, settings: &str) {
        self.write("etc/standin/notify.conf", format!("{settings}\nPAUSE=0\n{NO_PROXY}\n"));
    }

    fn notify(&self, variables: &str, event: &str) -> CommandOutput {
        self.0.execute(0, &format!("{variables} {SCRIPT} {event}"))
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.bed.root(0).unwrap().join("run/shared").join(name)).unwrap_or_default()
    }

    fn posts(&self) -> Vec<Post> {
        let lines = self.read("webhook");
        let complete = lines.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        complete.map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    #[track_caller]
    fn wait_for_post(&self, part: &str) {
        let has_arrived = || self.posts().iter().any(|post| post.text.contains(part));
        wait(LIMIT * 2, has_arrived, || format!("no {part:?} in {:#?}\n{}", self.posts(), self.read("log")));
    }
}

#[test]
fn a_verdict_has_reached_both_destinations_when_the_script_ends() {
    let Some(destinations) = Destinations::new("notify-both") else { return };
    destinations.set(&format!("{WORKING_URL}\nMAIL_TO=ops@example.com"));

    let output = destinations.notify(OUTAGE, "verdict");

    assert!(output.ok(), "{output:?}");
    let post = &destinations.posts()[0];
    assert!(post.text.starts_with("OUTAGE: reported by Standin on web1, "), "{post:?}");
    assert_eq!(post.code(), "OUTAGE: nobody serves.\nRun `standin status`.");
    assert!(!post.is_url_visible);
    let mail = destinations.read("mail");
    assert!(mail.starts_with("To: ops@example.com\nSubject: [Standin] OUTAGE: nobody serves.\n"), "{mail}");
    assert!(mail.ends_with("\n\nOUTAGE: nobody serves.\nRun `standin status`.\n"), "{mail}");
}

#[test]
fn each_failure_is_named_without_the_url_and_a_corrected_url_works_at_once() {
    let Some(destinations) = Destinations::new("notify-fail") else { return };
    destinations.0.substitute("sendmail", "exit 75");

    for (settings, status, why) in [
        ("URL=http://127.0.0.1:8080/404/s3cret", 69, "HTTP status 404"),
        ("URL=http://127.0.0.1:8080/302/s3cret", 69, "redirects"),
        ("URL='http://127.0.0.1:8080/{500,204}/s3cret'", 69, "HTTP status 500"),
        ("URL=http://127.0.0.1:8081/s3cret", 69, "no connection"),
        ("URL='http://127.0.0.1:8080/s3cret/{a,b}/[z-a]'", 69, "not valid"),
        ("URL= http://127.0.0.1:8080/s3cret", 78, "cannot read URL"),
        ("MAIL_TO=ops@example.com", 69, "sendmail exited with status 75"),
    ] {
        destinations.set(settings);
        for event in ["test", "verdict"] {
            let output = destinations.notify(OUTAGE, event);
            assert!(output.status == status && output.err.contains(why), "{settings}: {output:?}");
            assert!(!format!("{output:?}").contains("s3cret"), "{output:?}");
        }
    }

    destinations.set(WORKING_URL);
    let output = destinations.notify("STANDIN_REASON='sent by hand'", "test");
    assert!(output.ok(), "{output:?}");
    assert_eq!(destinations.posts()[0].code(), "test: sent by hand");
}

#[test]
fn the_queue_logs_a_wrong_url_and_follows_its_correction() {
    let Some(destinations) = Destinations::new("notify-queue") else { return };
    destinations.set("URL=http://127.0.0.1:8080/404/s3cret");

    assert!(destinations.notify("STANDIN_REASON=first", "unfit").ok());
    wait(LIMIT, || destinations.read("log").contains("HTTP status 404"), || destinations.read("log"));
    destinations.set(WORKING_URL);

    destinations.wait_for_post("unfit: first");
    assert!(!destinations.posts()[0].is_url_visible);
    assert!(!destinations.read("log").contains("s3cret"));
}

#[test]
fn a_repeated_verdict_goes_only_to_the_destination_that_has_failed() {
    let Some(destinations) = Destinations::new("notify-again") else { return };
    let mails = || destinations.read("mail").matches("Subject: ").count();
    destinations.set("URL=http://127.0.0.1:8080/500/\nMAIL_TO=ops@example.com");

    for _ in 0..2 {
        assert_eq!(destinations.notify(OUTAGE, "verdict").status, 69);
    }
    assert_eq!(mails(), 1);

    destinations.notify("STANDIN_VERDICT=HEALTHY STANDIN_MESSAGE='HEALTHY again'", "verdict");
    assert_eq!(mails(), 2, "another verdict is news");

    destinations.set(&format!("{WORKING_URL}\nMAIL_TO=ops@example.com"));
    for _ in 0..2 {
        assert!(destinations.notify(OUTAGE, "verdict").ok());
    }
    assert_eq!(mails(), 4, "after a success, the same text is about a new outage");
}

#[test]
fn a_verdict_that_one_destination_has_counts_as_delivered_at_the_third_attempt() {
    let Some(destinations) = Destinations::new("notify-enough") else { return };
    let attempts = || [(); 3].map(|()| destinations.notify(OUTAGE, "verdict").status);

    destinations.set("URL=http://127.0.0.1:8080/500/");
    assert_eq!(attempts(), [69, 69, 69]);

    destinations.set("URL=http://127.0.0.1:8080/500/\nMAIL_TO=ops@example.com");
    assert_eq!(attempts(), [69, 69, 0]);
    assert_eq!(destinations.read("mail").matches("Subject: ").count(), 1);
    assert!(destinations.read("log").contains("only one destination"));
}

#[test]
fn users_text_is_no_markup_in_any_event() {
    let Some(destinations) = Destinations::new("notify-markup") else { return };
    destinations.set(WORKING_URL);
    let text = "<!channel> @here <https://example.com|a> [b](c) *d* &lt; \"\\\n```\n@all é";
    let expected =
        "&lt;!channel&gt; @here &lt;https://example.com|a&gt; [b](c) *d* &amp;lt; \"\\\n`'`\n@all é";
    let variables =
        format!("STANDIN_NODE_NAME='@all<!here>' STANDIN_MESSAGE='{text}' STANDIN_REASON='{text}'");

    for event in ["verdict", "test", "check-down"] {
        assert!(destinations.notify(&variables, event).ok());
    }

    destinations.wait_for_post("check-down: ");
    let posts = destinations.posts();
    assert_eq!(posts.len(), 3);
    for post in posts {
        assert!(post.code().ends_with(expected), "{post:?}");
        assert!(post.text.lines().next().unwrap().contains("Standin on ?all??here?, "), "{post:?}");
    }
}

#[test]
fn any_bytes_become_valid_json_that_fits_one_post() {
    let Some(destinations) = Destinations::new("notify-bytes") else { return };
    destinations.set(WORKING_URL);
    // Each byte of these classes before each pair of them, and then more than a post can have.
    let classes = b"\x01\r\n\"\\`\x7f\x80\xa0\xc2\xe0\xed\xf4\xff";
    let mut message = Vec::new();
    for first in classes {
        for second in classes {
            for third in classes {
                message.extend([*first, *second, *third]);
            }
        }
    }
    message.extend("€".repeat(5_000).bytes());
    destinations.write("run/message", message);

    let output = destinations.notify(r#"STANDIN_MESSAGE="$(cat /run/message)""#, "verdict");

    assert!(output.ok(), "{output:?}");
    let post = &destinations.posts()[0];
    assert!(post.code().ends_with("€ [cut]"), "{post:?}");
    assert!(!post.code().contains("``"));
    assert!(post.text.chars().count() < 16_383);
}

#[test]
fn users_text_adds_no_mail_header() {
    let Some(destinations) = Destinations::new("notify-header") else { return };
    destinations.set("MAIL_TO='a@example.com,\nb@example.com'");
    let text = "'=?utf-8?q?a?=\rCc: b@example.com\nBcc: c@example.com'";

    for event in ["verdict", "test"] {
        destinations.write("run/shared/mail", "");
        destinations.notify(&format!("STANDIN_NODE_NAME={text} STANDIN_MESSAGE={text}"), event);

        let mail = destinations.read("mail");
        let (header, _) = mail.split_once("\n\n").unwrap();
        let names: Vec<_> = header.split(['\r', '\n']).map(|line| line.split(':').next().unwrap()).collect();
        assert_eq!(names, ["To", "Subject", "MIME-Version", "Content-Type", "Content-Transfer-Encoding"]);
        assert!(!header.contains("=?"), "{header}");
    }
}

#[test]
#[ignore = "slow: it waits for the script to give up"]
fn slow_destinations_that_hang_are_failures() {
    let Some(destinations) = Destinations::new("notify-hang") else { return };
    destinations.0.substitute("sendmail", "trap '' TERM; sleep infinity");
    destinations.set("URL=http://127.0.0.1:8080/hang/\nMAIL_TO=ops@example.com");

    let output = destinations.notify(OUTAGE, "verdict");

    assert_eq!(output.status, 69, "{output:?}");
    assert!(output.err.contains("it has not answered within 8 s"), "{output:?}");
    assert!(output.err.contains("sendmail has not ended within 8 s"), "{output:?}");
}

#[test]
#[ignore = "slow: a daemon reports no outage in its first minute"]
fn slow_the_guides_one_hook_reports_an_outage() {
    let Some(reader) = Reader::with_cluster("guide-verdict", 4) else { return };
    let Some(mut destinations) = Destinations::on(reader) else { return };
    let script = destinations.0.bed.install_script("notify").unwrap();
    let guide =
        section("guides/monitoring.md", "Mail and webhooks").replace("/usr/lib/standin/notify", &script);
    let url = "URL='https://chat.example.com/hooks/standin'";
    assert!(guide.contains(url));

    destinations.0.follow_text(&guide.replace(url, &format!("URL=http://10.0.0.4:8080/200/\n{NO_PROXY}")));
    destinations.wait_for_post("test: ");

    for host in [1, 2] {
        destinations.0.bed.power_off(host).unwrap();
    }
    destinations.wait_for_post("```\nOUTAGE");
}
