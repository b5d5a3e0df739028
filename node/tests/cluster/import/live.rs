//! Imported files on hosts in namespaces: their addresses are served, and a live pair switches over.

use std::thread::sleep;
use std::time::Duration;

use standin_node::command::import::import;
use standin_testbed::{
    Client, Network, Options, Program, Published, Testbed, has_keepalived, test_has, usable,
};

use crate::common::bed::{served_by_any, shows, standind, unique};

/// A busy machine is no failure.
const LIMIT: Duration = Duration::from_secs(60);
/// Where hosts have the new file.
const FILE: &str = "/etc/ctdb/standin.toml";

fn node(number: usize) -> std::net::IpAddr {
    Network::Private.address(number).replace("/24", "").parse().unwrap()
}

#[test]
fn hosts_serve_each_published_configuration_also_without_one_of_them() {
    if !test_has(usable()) {
        return;
    }
    for published in Published::ALL {
        eprintln!("{}", published.name);
        let mut bed = published.up(&unique("import"), &standind()).unwrap();
        let addresses = published.addresses();
        let client = Client::asking(&bed, &addresses).unwrap();
        bed.start_all().unwrap();
        served_by_any(&client, &[0, 1, 2], LIMIT);
        bed.power_off(0).unwrap();
        served_by_any(&client, &[1, 2], LIMIT);
    }
}

/// The order of docs/guides/migrate.md. `xtask/package/switch-trial` runs its commands, and measures the gap.
#[test]
fn a_host_that_is_drained_before_its_first_start_leaves_the_address_to_keepalived() {
    if !test_has(usable()) || !test_has(has_keepalived()) {
        return;
    }
    let keepalived = Program::Keepalived { advert_ms: 1_000 };
    let name = unique("move-over");
    let mut bed = Testbed::up(&name, &Options { public: 1, ..Options::new(2, &keepalived) }).unwrap();
    let client = Client::start(&bed).unwrap();
    bed.start_all().unwrap();
    bed.wait_healthy(2, LIMIT).unwrap();
    let all = bed.addresses().to_vec();
    served_by_any(&client, &[0], LIMIT);

    let files = [0, 1].map(|node| bed.folder(node).join("etc/keepalived.conf"));
    let toml = import(&files, &[node(0), node(1)]).unwrap().toml;
    bed.go_by(&toml).unwrap();
    let said = bed.command(0, env!("CARGO_BIN_EXE_standin")).unwrap().args(["check", FILE]).output().unwrap();
    let said = String::from_utf8(said.stdout).unwrap();
    assert!(said.contains(&format!("keepalived runs here and serves {}: stop it", all[0])), "{said}");
    // As if keepalived ran in a container, with a file of its own.
    let hidden = format!(
        "unshare --mount sh -c 'mount --bind /dev/null /etc/ctdb/keepalived.conf && {} check {FILE}'",
        env!("CARGO_BIN_EXE_standin")
    );
    let said = bed.shell(0, &hidden).unwrap();
    assert!(said.out.contains("keepalived runs here too"), "{said:?}");

    bed.stop(1).unwrap();
    bed.set_program(1, standind()).unwrap();
    let standin =
        |line: &str| bed.shell(1, &format!("{} {line}", env!("CARGO_BIN_EXE_standin"))).unwrap().out;
    let own_etc = "mkdir /run/etc && cp -a /etc/ctdb /run/etc/standin && cp -an /etc/. /run/etc && mount --bind /run/etc /etc";
    bed.shell(1, own_etc).unwrap();
    let file = "/etc/standin/standin.toml";
    bed.shell(1, &format!("mv {file} /run/valid && echo '# The template.' >{file}")).unwrap();
    assert!(!standin("drain --persist").contains("will start drained"), "as in CTDB mode");
    bed.shell(1, &format!("mv /run/valid {file}")).unwrap();
    assert!(standin("drain --persist").contains("will start drained"));
    assert!(standin("undrain").contains("no longer start drained"));
    standin("drain --persist");
    bed.start(1).unwrap();
    shows(|| standin("status --json").replace(' ', ""), "\"majority\":true");
    sleep(Duration::from_secs(1));
    assert!(bed.addresses_on(1).unwrap().is_empty());
    bed.stop(0).unwrap();
    standin("undrain");
    served_by_any(&client, &[1], LIMIT);
}

#[test]
fn a_frozen_or_killed_holder_is_told_backup_beside_its_own_down_hook() {
    if !test_has(usable()) {
        return;
    }
    let mut bed =
        Testbed::up(&unique("state"), &Options { public: 1, ..Options::new(1, &standind()) }).unwrap();
    let hooks = "on-state = 'echo $STANDIN_STATE >>/run/states'\naddress-down = 'echo down >>/run/downs'";
    let address = format!("[[address]]\naddress = '{}/16'\ninterface = 'eth1'", bed.addresses()[0]);
    bed.go_by(&format!("nodes = ['{}']\n{address}\n{hooks}\n", node(0))).unwrap();
    let told =
        |calls: &str| shows(|| bed.shell(0, "echo [$(cat /run/states /run/downs)]").unwrap().out, calls);
    bed.start(0).unwrap();
    told("[BACKUP MASTER]");
    bed.pause(0, true).unwrap();
    told("[BACKUP MASTER BACKUP down]");
    bed.pause(0, false).unwrap();
    told("[BACKUP MASTER BACKUP MASTER down]");
    bed.kill(0).unwrap();
    told("[BACKUP MASTER BACKUP MASTER BACKUP down down]");
}
