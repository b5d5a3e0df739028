//! A gossip node answers clients in the very bytes of a real one: `captures/redis-replies.json`
//! has what redis-server said.
//!
//! With `STANDIN_RECORD=1` the installed redis-server is asked anew first, on loopback ports 7999
//! and 17999, and the file is rewritten. Ids that Redis drew itself stand as `<me>`.

use std::fmt::Write as _;
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, TcpStream};
use std::process::{Child, Command, Stdio};

use serde::Deserialize;
use serde_json::Value;
use standin_core::machine::LinkId;
use standin_core::time::Duration;
use standin_gossip::Config;
use standin_gossip::config::Role;
use standin_testbed::test_network::wait_until;

use crate::test_node::TestNode;

const PORT: u16 = 7999;
const HOME: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/captures/redis-replies.json");

#[test]
fn every_recorded_redis_reply_is_matched() {
    if std::env::var_os("STANDIN_RECORD").is_some() {
        record();
    }
    let mut wrong = String::new();
    let mut asked = 0;
    for scene in scenes() {
        let mut ours = Ours::new(&scene);
        for (at, (line, theirs)) in scene.asked.iter().enumerate() {
            // The record is of Redis 7.0. Servers that pass a FORGET on, as we do, accept it a second time.
            let first =
                scene.asked[..at].iter().find(|(earlier, reply)| earlier == line && reply == "+OK\r\n");
            let theirs = first.filter(|_| line.starts_with("CLUSTER FORGET")).map_or(theirs, |(_, ok)| ok);
            let said = ours.ask(line);
            asked += 1;
            if said != *theirs {
                let _ = writeln!(wrong, "{}: {line}\n  redis {theirs:?}\n  ours  {said:?}", scene.name);
            }
        }
    }
    assert!(wrong.is_empty(), "\n{wrong}");
    assert!(asked > 400, "{asked}");
}

/// A node in some state, and what it was asked.
#[derive(Deserialize)]
struct Scene {
    name: String,
    about: String,
    nodes_conf: String,
    wait_ms: u64,
    setup: Vec<String>,
    asked: Vec<(String, String)>,
}

fn scenes() -> Vec<Scene> {
    let mut file: Value = serde_json::from_slice(&std::fs::read(FILE).unwrap()).unwrap();
    serde_json::from_value(file["scenes"].take()).unwrap()
}

/// Words as an array of bulk strings; `""` is an empty one.
fn request(line: &str) -> Vec<u8> {
    let words: Vec<&str> = line.split(' ').map(|word| if word == "\"\"" { "" } else { word }).collect();
    let mut bytes = format!("*{}\r\n", words.len());
    words.iter().for_each(|word| bytes += &format!("${}\r\n{word}\r\n", word.len()));
    bytes.into_bytes()
}

/// Our node with one client.
struct Ours {
    node: TestNode,
    client: LinkId,
}

impl Ours {
    fn new(scene: &Scene) -> Self {
        let config =
            Config { role: Role::Register, node_timeout: Duration::from_secs(60), ..Config::new(HOME, PORT) };
        let mut node = TestNode::new(config, Some(&scene.nodes_conf[..]).filter(|file| !file.is_empty()));
        let mut ours = Self { client: node.client(), node };
        scene.setup.iter().for_each(|line| drop(ours.ask(line)));
        ours.node.pass(Duration::from_millis(scene.wait_ms));
        ours
    }

    fn ask(&mut self, line: &str) -> String {
        self.node.bytes(self.client, &request(line));
        assert_eq!(self.node.exit, None, "{line}");
        let told = String::from_utf8(self.node.said(self.client).concat()).unwrap();
        told.replace(self.node.machine.id().as_str(), "<me>")
    }
}

/// A real node with one client.
struct Theirs {
    server: Child,
    client: TcpStream,
    _directory: tempfile::TempDir,
    id: String,
}

impl Theirs {
    fn new(scene: &Scene) -> Self {
        let directory = tempfile::tempdir().unwrap();
        if !scene.nodes_conf.is_empty() {
            std::fs::write(directory.path().join("nodes.conf"), &scene.nodes_conf).unwrap();
        }
        let server = Command::new("redis-server")
            .args(["--bind", "127.0.0.1", "--port", &PORT.to_string(), "--cluster-enabled", "yes"])
            .args(["--cluster-node-timeout", "60000", "--save", "", "--dir"])
            .arg(directory.path())
            .stdout(Stdio::null())
            .spawn()
            .unwrap();
        let mut client = None;
        wait_until("redis-server listens", || {
            client = TcpStream::connect((HOME, PORT)).ok();
            client.is_some()
        });
        let client = client.unwrap();
        client.set_read_timeout(Some(std::time::Duration::from_millis(40))).unwrap();
        let mut theirs = Self { server, client, _directory: directory, id: String::new() };
        theirs.learn_id();
        scene.setup.iter().for_each(|line| drop(theirs.ask(line)));
        std::thread::sleep(std::time::Duration::from_millis(scene.wait_ms));
        theirs
    }

    /// Asks for its id: after a hard reset it has another.
    fn learn_id(&mut self) {
        self.id = String::from("unknown-id");
        self.id = self.ask("CLUSTER MYID").split("\r\n").nth(1).unwrap_or("unknown-id").to_owned();
    }

    /// Everything that comes until nothing comes for a while.
    fn ask(&mut self, line: &str) -> String {
        let _ = self.client.write_all(&request(line));
        let mut told = Vec::new();
        let mut piece = [0; 65_536];
        while let Ok(count @ 1..) = self.client.read(&mut piece) {
            told.extend_from_slice(&piece[..count]);
        }
        String::from_utf8(told).unwrap().replace(&self.id, "<me>")
    }
}

impl Drop for Theirs {
    fn drop(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}

/// Asks a real node everything anew.
fn record() {
    let mut scenes = scenes();
    for scene in &mut scenes {
        let mut theirs = Theirs::new(scene);
        for (line, answer) in &mut scene.asked {
            *answer = theirs.ask(line);
            if line.starts_with("CLUSTER RESET") {
                theirs.learn_id();
            }
        }
    }
    let quoted = |text: &str| Value::from(text).to_string();
    let mut file = String::from("{\n  \"source\": \"redis-server 7.0.15\",\n  \"scenes\": [\n");
    for (at, scene) in scenes.iter().enumerate() {
        let setup = Value::from(scene.setup.clone());
        let pairs: Vec<String> = scene
            .asked
            .iter()
            .map(|(line, answer)| format!("        [{}, {}]", quoted(line), quoted(answer)))
            .collect();
        let _ = write!(
            file,
            "    {{\n      \"name\": {},\n      \"about\": {},\n      \"nodes_conf\": {},\n      \"wait_ms\": {},\n      \
             \"setup\": {setup},\n      \"asked\": [\n{}\n      ]\n    }}{}\n",
            quoted(&scene.name),
            quoted(&scene.about),
            quoted(&scene.nodes_conf),
            scene.wait_ms,
            pairs.join(",\n"),
            if at + 1 < scenes.len() { "," } else { "" },
        );
    }
    file += "  ]\n}\n";
    std::fs::write(FILE, file).unwrap();
}
