//! Access through a witness is never wider than at a node with data.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use standin_testbed::test_network::ip;

use super::client::{ask, ask_all};
use super::cluster::{Cluster, LONG};

/// A master with all slots and a witness with these options. Returns the witness.
fn master_and_witness(cluster: &mut Cluster, options: &str) -> usize {
    let (master, witness) = (cluster.redis(), cluster.standin(options));
    cluster.tell(master, "CLUSTER ADDSLOTSRANGE 0 16383");
    cluster.meet(master, witness);
    cluster.wait("they have met", |it| it.meshed(&[master, witness]));
    cluster.wait_seen("its slots are known", &[witness], master, |line| line.count() > 1);
    witness
}

/// The reply to a command after a login, or that to the login if it fails.
fn ask_as(cluster: &Cluster, at: usize, login: &str, command: &str) -> String {
    let replies = ask_all(&cluster.address(at), &[&format!("AUTH {login}"), command]).unwrap_or_default();
    replies.iter().find(|reply| reply.starts_with('-')).or(replies.last()).cloned().unwrap_or_default()
}

fn subscriber(cluster: &Cluster, at: usize, login: &str, channel: &str) -> TcpStream {
    let mut stream = TcpStream::connect(cluster.address(at)).expect("it listens");
    stream.set_read_timeout(Some(LONG)).expect("a timeout");
    write!(stream, "AUTH {login}\r\nSUBSCRIBE {channel}\r\n").expect("it reads");
    read_until(&mut stream, ":1\r\n");
    stream
}

fn read_until(stream: &mut TcpStream, end: &str) {
    let (mut received, mut byte) = (Vec::new(), [0]);
    while !received.ends_with(end.as_bytes()) {
        assert!(stream.read_exact(&mut byte).is_ok(), "no {end:?} in {}", String::from_utf8_lossy(&received));
        received.push(byte[0]);
    }
}

/// A story of `server_versions`.
pub(crate) fn acls_apply(mut cluster: Cluster) {
    let witness = master_and_witness(&mut cluster, "data-nodes = \"10.0.0.1\"");
    cluster.tell(0, "ACL SETUSER pinger on >pw -@all +ping");
    for user in ["kept", "deleted", "rotated", "narrowed"] {
        cluster.tell(0, &format!("ACL SETUSER {user} on >pw resetchannels &news.* +@all -@admin"));
    }
    [witness, 0].into_iter().for_each(|at| cluster.tell(at, "CONFIG SET requirepass own"));
    for (login, command, is_allowed) in [
        ("pinger pw", "PING", true),
        ("pinger pw", "PSUBSCRIBE *", false),
        ("pinger pw", "PUBLISH news.a x", false),
        ("pinger pw", "CLUSTER NODES", false),
        ("pinger pw", "INFO", false),
        ("kept pw", "CLUSTER NODES", true),
        ("kept pw", "CLIENT LIST", false),
        ("kept pw", "PUBLISH news.a x", true),
        ("kept pw", "PUBLISH secret x", false),
        ("kept pw", "SUBSCRIBE news.a secret", false),
        ("kept pw", "PSUBSCRIBE news.*", true),
        ("kept pw", "PSUBSCRIBE *", false),
    ] {
        let replies = [0, witness].map(|at| ask_as(&cluster, at, login, command));
        let expected =
            |reply: &String| if is_allowed { !reply.starts_with('-') } else { reply.starts_with("-NOPERM") };
        assert!(replies.iter().all(expected), "{login}: {command}: {replies:?}");
    }
    let refused = ask_as(&cluster, witness, "own", "ACL SETUSER default resetpass >new");
    assert!(refused.starts_with("-ERR") && refused.contains("CONFIG SET requirepass"), "{refused}");

    // The changes are made at the master only.
    let [mut kept, revoked @ ..] = ["kept", "deleted", "rotated", "narrowed"]
        .map(|user| subscriber(&cluster, witness, &format!("{user} pw"), "news.a"));
    for change in ["DELUSER deleted", "SETUSER rotated resetpass >new", "SETUSER narrowed resetchannels"] {
        assert!(!ask_as(&cluster, 0, "own", &format!("ACL {change}")).starts_with('-'), "{change}");
    }
    for mut stream in revoked {
        assert!(stream.read_to_end(&mut Vec::new()).is_ok(), "still connected\n{}", cluster.log(witness));
    }
    ask_as(&cluster, 0, "own", "PUBLISH news.a afterwards");
    read_until(&mut kept, "afterwards\r\n");
}

#[test]
fn passwords_go_only_to_listed_nodes() {
    for options in ["", "data-nodes = [\"10.0.0.1:6380\", \"10.0.1.0/24\"]"] {
        let Some(mut cluster) = Cluster::new("unlisted") else { return };
        let witness = master_and_witness(&mut cluster, options);
        cluster.tell(0, "ACL SETUSER app on >pw +@all");
        cluster.tell(witness, "CONFIG SET requirepass own");
        let refused = ask_as(&cluster, witness, "app pw", "PING");
        assert!(refused.starts_with("-WRONGPASS") && refused.contains("`data-nodes`"), "{refused}");
        cluster.wait("it is logged", |it| it.log(witness).contains("data-nodes-missing"));
        assert!(!cluster.ask(0, "INFO commandstats").expect("a reply").contains("cmdstat_auth"));
    }
}

#[test]
fn the_list_that_an_upgrade_recorded_applies_unless_the_option_is_set() {
    for (recorded, options, is_trusted) in
        [("10.0.0.1", "", true), ("10.0.0.9", "", false), ("10.0.0.1", "data-nodes = '10.0.0.9'", false)]
    {
        let Some(mut cluster) = Cluster::new("recorded") else { return };
        std::fs::create_dir_all(cluster.dir(1)).unwrap();
        std::fs::write(cluster.dir(1).join("standin.toml.data-nodes"), recorded).unwrap();
        let witness = master_and_witness(&mut cluster, options);
        cluster.tell(0, "ACL SETUSER app on >pw +@all");
        let [right, wrong] = ["app pw", "app wrong"].map(|login| ask_as(&cluster, witness, login, "PING"));
        assert_eq!(right == "PONG", is_trusted, "{right}");
        assert!(wrong.starts_with("-WRONGPASS") && wrong.contains("data-nodes") != is_trusted, "{wrong}");
    }
}

#[test]
fn a_witness_without_a_password_is_closed_if_the_masters_have_one() {
    let Some(mut cluster) = Cluster::new("closed") else { return };
    let (master, witness) = (cluster.redis(), cluster.standin(""));
    let mut early = subscriber(&cluster, witness, "default any", "news");
    cluster.tell(master, "CLUSTER ADDSLOTSRANGE 0 16383");
    cluster.tell(master, "CONFIG SET requirepass pw");
    cluster.meet(witness, master);
    assert!(early.read_to_end(&mut Vec::new()).is_ok(), "still connected\n{}", cluster.log(witness));
    assert!(cluster.ask(witness, "SUBSCRIBE news").is_some_and(|reply| reply.starts_with("-NOAUTH")));
    assert!(ask_as(&cluster, witness, "default any", "PING").starts_with("-WRONGPASS"));
    cluster.wait("it is logged", |it| it.log(witness).contains("password-missing"));
}

#[test]
fn a_witness_without_a_password_serves_only_the_network_of_its_cluster() {
    for options in ["", "bind = '::'"] {
        let Some(mut cluster) = Cluster::new("networks") else { return };
        let master = cluster.redis();
        let witness = cluster.standin(options);
        ip("addr add 10.0.1.254/24 dev lan");
        cluster.host(witness).within(|| ip("addr add 10.0.1.2/24 dev eth0"));
        let outside = "10.0.1.2:6379";
        let mut early = TcpStream::connect(outside).expect("it listens");
        early.set_read_timeout(Some(LONG)).expect("a timeout");
        early.write_all(b"PSUBSCRIBE *\r\n").expect("it reads");
        read_until(&mut early, ":1\r\n");

        cluster.meet(master, witness);
        read_until(&mut early, "-DENIED");
        assert_eq!(cluster.ask(witness, "PING").as_deref(), Some("PONG"));

        // The stored state is enough: no member connects after this restart.
        cluster.kill(master);
        cluster.stop(witness);
        cluster.start(witness);
        assert_ne!(ask(outside, "PING").as_deref(), Some("PONG"));
        assert_eq!(cluster.ask_there(witness, "CONFIG SET protected-mode no"), "OK");
        assert_eq!(ask(outside, "PING").as_deref(), Some("PONG"));
    }
}
