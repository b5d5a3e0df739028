//! A promise is durable before anything that follows from it leaves.

use std::net::{IpAddr, Ipv4Addr};

use standin_core::host::{Done, FileError};
use standin_core::machine::Input;
use standin_core::time::Duration;
use standin_gossip::Config;
use standin_gossip::notice::Notice;

use super::test_node::TestNode;

fn config() -> Config {
    Config::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 7_000)
}

#[test]
fn command_answer_waits_until_the_state_is_saved() {
    let mut node = TestNode::new(config(), None);
    node.pass(Duration::from_secs(3));
    node.saving = Some(Vec::new());
    let client = node.client();
    assert_eq!(node.command(client, "CLUSTER ADDSLOTS 7 8"), "");
    let job = node.saving.take().unwrap()[0];
    assert!(String::from_utf8(node.file.clone().unwrap()).unwrap().contains(" connected 7-8\n"));
    node.input(Input::Job(job, Done::Wrote(Ok(()))));
    assert_eq!(String::from_utf8(node.said(client).concat()).unwrap(), "+OK\r\n");
}

#[test]
fn a_full_disk_holds_back_the_reply_to_a_change_until_there_is_room() {
    let mut node = TestNode::new(config(), None);
    node.pass(Duration::from_secs(3));
    node.saving = Some(Vec::new());
    let client = node.client();
    node.command(client, "CLUSTER ADDSLOTS 7");
    let job = node.saving.as_mut().unwrap().remove(0);
    node.input(Input::Job(job, Done::Wrote(Err(FileError::Full))));
    assert!(node.noticed(|notice| matches!(notice, Notice::SaveFailed { error: FileError::Full })));
    assert!(node.said(client).is_empty());
    assert_eq!(node.command(client, "PING"), "", "replies keep their order");
    let other = node.client();
    assert_eq!(node.command(other, "PING"), "+PONG\r\n");
    node.saving = None;
    node.pass(Duration::from_secs(1));
    assert_eq!(String::from_utf8(node.said(client).concat()).unwrap(), "+OK\r\n+PONG\r\n");
    assert!(node.noticed(|notice| matches!(notice, Notice::SaveRecovered)));
}

#[test]
fn a_node_that_stops_has_saved_its_state_and_comes_back_as_itself() {
    let mut node = TestNode::new(config(), None);
    node.pass(Duration::from_secs(3));
    let id = node.machine.id();
    let client = node.client();
    assert_eq!(node.command(client, "CLUSTER ADDSLOTS 0"), "+OK\r\n");
    node.input(Input::Order(standin_gossip::Order::Stop));
    assert_eq!(node.exit, Some(0));
    let text = String::from_utf8(node.file.unwrap()).unwrap();
    let again = TestNode::new(config(), Some(&text));
    assert_eq!(again.machine.id(), id);
    assert_eq!(again.machine.owner_of(0), Some(id));
}

#[test]
fn malformed_state_file_is_refused_with_its_line() {
    let node = TestNode::new(config(), Some("vars currentEpoch 1 lastVoteEpoch 0\nnonsense\n"));
    assert_eq!(node.exit, Some(78));
    let said = node.notices.iter().map(ToString::to_string).collect::<Vec<_>>();
    assert!(said.iter().any(|line| line.contains("line 2")), "{said:?}");
}

#[test]
fn a_state_file_edited_by_hand_is_refused_or_made_sense_of() {
    let id = "a".repeat(40);
    let line = |flags: &str, master: &str| format!("{id} :7000@17000 {flags} {master} 0 0 4 connected\n");
    let vars = "vars currentEpoch 1 lastVoteEpoch 9\n";
    for flags in ["myself", "myself,master,slave"] {
        let node = TestNode::new(config(), Some(&format!("{}{vars}", line(flags, "-"))));
        assert_eq!(node.exit, Some(78), "{flags}");
        let said = node.notices.iter().map(ToString::to_string).collect::<Vec<_>>().concat();
        assert!(said.contains("line 1") && said.contains("master"), "{said}");
    }
    // A vote in an epoch to come means that it has come.
    let mut node = TestNode::new(config(), Some(&format!("{}{vars}", line("myself,master", "-"))));
    node.pass(Duration::from_secs(1));
    assert_eq!((node.exit, node.machine.current_epoch().0), (None, 9));
}
