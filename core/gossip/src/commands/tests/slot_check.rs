//! What a witness asks before it takes a slot, and what it makes of the answers.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::super::super::password::Password;
use super::super::super::resp::command;
use super::{
    Address, Config, Duration, Endpoint, HOME, Input, Ix, LinkId, LinkInput, Node, NodeFlags, NodeId, OTHER,
    TestServer,
};

/// How all other nodes answer.
#[derive(Clone, Copy)]
struct Redis {
    full_coverage: &'static str,
    migration: &'static str,
    barrier: &'static str,
    /// The replies to COUNTKEYSINSLOT and SLOT-STATS.
    keys: &'static str,
    is_standin: bool,
    allows_config: bool,
}

const HARMLESS: Redis = Redis {
    full_coverage: "no",
    migration: "no",
    barrier: "1",
    keys: ":0\r\n-ERR unknown subcommand\r\n",
    is_standin: false,
    allows_config: true,
};
const ONE_KEY: Redis = Redis { keys: ":1\r\n-ERR unknown subcommand\r\n", ..HARMLESS };
const FULL_COVERAGE: Redis = Redis { full_coverage: "yes", ..HARMLESS };
const MIGRATION: Redis = Redis { migration: "yes", ..HARMLESS };

impl Redis {
    fn reply(self, request: &str) -> String {
        let login = if request.contains("AUTH") { "+OK\r\n" } else { "" };
        if request.contains("COUNTKEYSINSLOT") {
            return format!("{login}{}", self.keys);
        }
        if !self.allows_config {
            return format!("{login}{}", "-NOPERM\r\n".repeat(4));
        }

        let pair = |name: &str, value: &str| {
            String::from_utf8(command(&[name.as_bytes(), value.as_bytes()])).unwrap()
        };
        [
            login.into(),
            pair("cluster-require-full-coverage", self.full_coverage),
            pair("cluster-allow-replica-migration", self.migration),
            pair("cluster-migration-barrier", self.barrier),
            if self.is_standin { "*0\r\n".into() } else { pair("dbfilename", "dump.rdb") },
        ]
        .concat()
    }
}

/// A witness beside a master with the slots up to 100, and an operator.
struct Setup {
    server: TestServer,
    operator: LinkId,
    master: Ix,
}

impl Setup {
    fn new() -> Self {
        Self::with(Config::new(HOME, 7000))
    }

    fn with(config: Config) -> Self {
        let config = Config { adopts_version: true, ..config };
        let (mut server, operator) = TestServer::with(config).and_client();
        let master = server.other(0, 100);
        server.wait(Duration::from_secs(4));
        Self { server, operator, master }
    }

    fn add_replica(&mut self, master: Ix) {
        let id = NodeId::new(format!("{:040}", self.server.node.table.len()).as_bytes()).unwrap();
        let address = Address { ip: Some(HOME), port: 7001, bus_port: 17001, plain_port: 0 };
        let mut node = Node::new(id, NodeFlags::REPLICA, address, self.server.now);
        node.master = Some(master);
        self.server.node.table.add(node).unwrap();
    }

    /// Answers the witness's queries for this long, and returns them.
    fn serve(&mut self, redis: Redis, span: Duration) -> String {
        let mut requests = String::new();
        let end = self.server.now + span;
        while self.server.now < end {
            while let Some(link) = self.server.questions.pop() {
                self.server
                    .input(Input::Link(link, LinkInput::Opened { local: Endpoint::Tcp((HOME, 1).into()) }));
                let request = self.server.told(link);
                if !request.contains("HELLO") {
                    self.server.send(link, redis.reply(&request).as_bytes());
                    requests += &request;
                }
            }
            self.server.wait(Duration::from_millis(100));
        }
        requests
    }

    fn setslot(&mut self, redis: Redis, words: &str) -> String {
        self.server.send(self.operator, format!("CLUSTER SETSLOT {words}\r\n").as_bytes());
        self.serve(redis, Duration::from_secs(3));
        self.server.told(self.operator).trim_end().into()
    }

    fn import(&mut self, redis: Redis) -> String {
        self.setslot(redis, &format!("7 IMPORTING {OTHER}"))
    }

    fn take(&mut self, redis: Redis) -> String {
        self.setslot(redis, &format!("7 NODE {}", self.server.node.id()))
    }

    /// The problems about settings, once the witness has polled.
    fn problems(&mut self, redis: Redis) -> Vec<&'static str> {
        self.serve(redis, Duration::from_secs(13));
        let kinds = self.server.node.vote_problems().map(|problem| problem.kind());
        kinds.filter(|kind| ["full-coverage", "replica-migration", "stray-replica"].contains(kind)).collect()
    }
}

#[test]
fn a_harmless_slot_is_taken() {
    let mut setup = Setup::new();
    assert_eq!(setup.import(HARMLESS), "+OK");
    assert_eq!(setup.take(HARMLESS), "+OK");
    assert_eq!(setup.server.node.table.owner(7), Some(Ix::ME));
}

#[test]
fn full_coverage_is_refused_until_the_setting_changes() {
    let mut setup = Setup::new();
    assert!(setup.import(FULL_COVERAGE).contains("cluster-require-full-coverage no"));
    assert!(setup.take(FULL_COVERAGE).starts_with("-ERR A witness takes slot 7 from its owner only after"));
    assert_eq!(setup.import(HARMLESS), "+OK");
}

#[test]
fn only_the_file_accepts_full_coverage() {
    let mut setup = Setup::with(Config { accepts_full_coverage: true, ..Config::new(HOME, 7000) });
    assert_eq!(setup.import(FULL_COVERAGE), "+OK");
    assert!(setup.problems(FULL_COVERAGE).is_empty());

    let mut setup = Setup::new();
    setup.server.expect(setup.operator, &[("CONFIG SET cluster-require-full-coverage yes", "+OK")]);
    assert!(setup.import(FULL_COVERAGE).starts_with("-ERR"));
}

#[test]
fn migration_is_refused_only_if_a_replica_would_move() {
    for (replicas, barrier, is_refused) in [(1, "0", false), (2, "1", true), (2, "2", false), (3, "2", true)]
    {
        let mut setup = Setup::new();
        for _ in 0..replicas {
            setup.add_replica(setup.master);
        }
        let reply = setup.import(Redis { barrier, ..MIGRATION });
        let expected = if is_refused { "cluster-allow-replica-migration no" } else { "+OK" };
        assert!(reply.contains(expected), "{replicas} replicas, barrier {barrier}: {reply}");
    }
}

#[test]
fn a_key_that_is_written_between_the_steps_ends_the_import() {
    let mut setup = Setup::new();
    assert_eq!(setup.import(HARMLESS), "+OK");
    assert!(setup.take(ONE_KEY).contains("it has keys (1)"));
    assert_eq!(setup.server.node.table.owner(7), Some(setup.master));
    assert!(setup.server.node.importing.is_empty());
}

#[test]
fn keys_in_other_databases_count() {
    let keys = ":0\r\n*1\r\n*2\r\n:7\r\n*2\r\n$9\r\nkey-count\r\n:3\r\n";
    assert!(Setup::new().import(Redis { keys, ..HARMLESS }).contains("it has keys (3)"));
}

#[test]
fn a_master_that_refuses_config_still_has_its_keys_counted() {
    assert!(Setup::new().import(Redis { allows_config: false, ..ONE_KEY }).contains("it has keys"));
}

#[test]
fn a_master_that_cannot_be_asked_is_noted_until_it_answers() {
    for redis in [
        Redis { allows_config: false, ..FULL_COVERAGE },
        Redis { keys: "-NOPERM\r\n-NOPERM\r\n", ..HARMLESS },
        Redis { keys: "", ..HARMLESS },
    ] {
        let mut setup = Setup::new();
        assert_eq!(setup.import(redis), "+OK");
        assert!(setup.server.node.unanswering_nodes().next().is_some());

        setup.serve(HARMLESS, Duration::from_secs(13));
        assert!(setup.server.node.unanswering_nodes().next().is_none());
    }
}

#[test]
fn a_slot_without_an_owner_is_never_refused() {
    let redis = Redis { full_coverage: "yes", ..ONE_KEY };
    let mut setup = Setup::new();
    assert_eq!(setup.setslot(redis, &format!("200 IMPORTING {OTHER}")), "+OK");

    let mut setup = Setup::new();
    assert_eq!(setup.setslot(redis, &format!("200 NODE {}", setup.server.node.id())), "+OK");
}

#[test]
fn a_request_waits_for_the_slots_of_a_node_that_was_just_met() {
    let config = Config { adopts_version: true, ..Config::new(HOME, 7000) };
    let (mut server, operator) = TestServer::with(config).and_client();
    let master = server.other(0, 0);
    assert_eq!(server.ask(operator, &format!("CLUSTER SETSLOT 7 IMPORTING {OTHER}")), "");

    server.node.table.bind(7, master);
    let mut setup = Setup { server, operator, master };
    setup.serve(ONE_KEY, Duration::from_secs(3));
    assert!(setup.server.told(operator).contains("it has keys"));
}

#[test]
fn a_transaction_does_not_evade_the_check() {
    let Setup { mut server, operator, .. } = Setup::new();
    server
        .expect(operator, &[("MULTI", "+OK"), (&format!("CLUSTER SETSLOT 7 IMPORTING {OTHER}"), "+QUEUED")]);
    assert!(server.ask(operator, "EXEC").contains("inside a transaction"));
    assert!(server.node.importing.is_empty());
}

#[test]
fn an_operator_that_hangs_up_does_not_block_the_next() {
    let mut setup = Setup::new();
    let first = setup.server.client();
    setup.server.send(first, format!("CLUSTER SETSLOT 8 IMPORTING {OTHER}\r\n").as_bytes());
    setup.server.hang_up(first);
    assert_eq!(setup.import(HARMLESS), "+OK");
}

#[test]
fn the_password_goes_only_to_trusted_nodes() {
    for (listen, is_trusted) in [(HOME, true), ([0, 0, 0, 0].into(), false)] {
        let mut setup =
            Setup::with(Config { password: Password::new(b"secret"), ..Config::new(listen, 7000) });
        let requests = setup.serve(HARMLESS, Duration::from_secs(13));
        assert!(requests.contains("CONFIG"));
        assert_eq!(requests.contains("secret"), is_trusted);
    }
}

#[test]
fn settings_that_change_later_are_reported() {
    let mut setup = Setup::new();
    setup.add_replica(setup.master);
    setup.add_replica(setup.master);
    setup.import(HARMLESS);
    assert_eq!(setup.take(HARMLESS), "+OK");

    assert_eq!(setup.problems(FULL_COVERAGE), ["full-coverage"]);
    assert_eq!(setup.problems(MIGRATION), ["replica-migration"]);
    assert!(setup.problems(HARMLESS).is_empty());
}

#[test]
fn a_replica_of_the_witness_is_reported_unless_it_is_a_standin_node() {
    let mut setup = Setup::new();
    setup.add_replica(Ix::ME);
    assert_eq!(setup.problems(HARMLESS), ["stray-replica"]);
    assert!(setup.problems(Redis { is_standin: true, ..HARMLESS }).is_empty());
}

#[test]
fn the_masters_coverage_is_adopted() {
    let mut setup = Setup::with(Config { adopts_coverage: true, ..Config::new(HOME, 7000) });
    for (redis, expected) in [(HARMLESS, false), (FULL_COVERAGE, true)] {
        setup.serve(redis, Duration::from_secs(13));
        assert_eq!(setup.server.node.config().require_full_coverage, expected);
    }
}
