//! CONFIG: options seen, changed, and kept.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::{String, ToString};

use standin_base::host::Done;
use standin_base::machine::{Input, LinkId};
use standin_base::time::Duration;

use super::super::super::config::{Config, Role};
use super::super::super::types::NodeFlags;
use super::{HOME, TestServer};

fn with_file() -> (TestServer, LinkId) {
    TestServer::with(Config { has_file: true, ..Config::new(HOME, 7000) }).and_client()
}

fn kept(server: &mut TestServer, kept: Result<(), &str>) {
    let (job, _) = server.keeping.remove(0);
    server.input(Input::Job(job, Done::Kept(kept.map_err(ToString::to_string))));
}

#[test]
fn config_rewrite_answers_once_the_file_is_written() {
    let (mut server, link) = with_file();
    let other = server.client();
    server.expect(link, &[("CONFIG SET cluster-node-timeout 5000", "+OK"), ("CONFIG REWRITE", "")]);
    let told: String = server.keeping[0].1.iter().map(|(name, value)| format!("{name}={value} ")).collect();
    assert_eq!(
        told,
        "cluster-node-timeout=5000 cluster-replica-validity-factor=10 cluster-migration-barrier=1 \
         repl-ping-replica-period=10 cluster-require-full-coverage=yes protected-mode= \
         cluster-allow-reads-when-down=no \
         cluster-allow-replica-migration=yes cluster-replica-no-failover=no \
         cluster-preferred-endpoint-type=ip cluster-announce-hostname= cluster-announce-ip= \
         cluster-announce-port=0 cluster-announce-bus-port=0 requirepass= availability-zone= "
    );
    // What the client asks meanwhile is answered after it; others are served, and may want the same.
    server.expect(link, &[("PING", "")]);
    server.expect(other, &[("PING", "+PONG"), ("HELLO 3", &hello(2)), ("CONFIG REWRITE", "")]);
    kept(&mut server, Ok(()));
    assert_eq!((server.told(link).as_str(), server.told(other).as_str()), ("+OK\r\n+PONG\r\n", ""));
    kept(&mut server, Err("permission denied"));
    assert_eq!(server.told(other), "-ERR Rewriting config file: permission denied\r\n");
    server.expect(other, &[("PING", "+PONG")]);
}

fn hello(id: u64) -> String {
    format!(
        "%7¶$6¶server¶$5¶redis¶$7¶version¶$6¶7.0.15¶$5¶proto¶:3¶$2¶id¶:{id}¶$4¶mode¶$7¶cluster¶$4¶role¶\
         $6¶master¶$7¶modules¶*0"
    )
}

#[test]
fn client_that_leaves_during_config_rewrite_gets_no_answer() {
    let (mut server, link) = with_file();
    server.expect(link, &[("CONFIG REWRITE", "")]);
    server.hang_up(link);
    let other = server.client();
    kept(&mut server, Ok(()));
    assert_eq!(server.told(other), "");
    server.expect(
        other,
        &[
            ("MULTI", "+OK"),
            ("CONFIG REWRITE", "-ERR Command not allowed inside a transaction"),
            ("DISCARD", "+OK"),
        ],
    );
    assert!(server.keeping.is_empty());
    let (mut server, link) = TestServer::new(Role::Witness).and_client();
    server.expect(link, &[("CONFIG REWRITE", "-ERR The server is running without a config file")]);
}

#[test]
fn config_set_changes_all_options_or_none() {
    let (mut server, link) = TestServer::new(Role::Witness).and_client();
    server.expect(link, &[("CONFIG SET cluster-node-timeout 5000 cluster-slave-no-failover yes", "+OK")]);
    assert_eq!(server.node.config().node_timeout, Duration::from_secs(5));
    assert!(server.node.table().me().flags.contains(NodeFlags::NOFAILOVER));
    let wrong = "-ERR CONFIG SET failed (possibly related to argument 'port') - can't set immutable config";
    server.expect(link, &[("CONFIG SET cluster-node-timeout 7000 port 1", wrong)]);
    server.expect(link, &[("CONFIG GET *node-timeout", "*2¶$20¶cluster-node-timeout¶$4¶5000")]);
    server.expect(link, &[("CONFIG SET cluster-node-timeout 9223372036854775807", "+OK")]);
    server.wait(Duration::from_secs(20));
    server.expect(link, &[("CONFIG SET cluster-node-timeout 0", "+OK")]);
    server.wait(Duration::from_secs(20));
}

#[test]
fn config_set_announce_ip_takes_effect_at_once() {
    let (mut server, link) = TestServer::new(Role::Witness).and_client();
    let mine = |server: &mut TestServer| {
        let told = server.ask(link, "CLUSTER NODES");
        told.split(' ').nth(1).unwrap_or_default().to_owned()
    };
    let before = mine(&mut server);
    server.expect(link, &[("CONFIG SET cluster-announce-ip 192.0.2.9 cluster-announce-bus-port 80", "+OK")]);
    server.expect(link, &[("CONFIG SET cluster-announce-port 70", "+OK")]);
    assert_eq!(mine(&mut server), "192.0.2.9:70@80");
    let failed = "-ERR CONFIG SET failed (possibly related to argument 'cluster-announce";
    let range = format!("{failed}-port') - argument must be between 0 and 65535 inclusive");
    let no_ip = format!("{failed}-ip') - argument must be an IP address that other nodes reach");
    server.expect(
        link,
        &[
            ("CONFIG SET cluster-announce-port 65536", &range),
            ("CONFIG SET cluster-announce-ip node-7", &no_ip),
            ("CONFIG SET cluster-announce-port 0 cluster-announce-bus-port 0", "+OK"),
        ],
    );
    assert_eq!(mine(&mut server).rsplit(':').next(), before.rsplit(':').next());
}
