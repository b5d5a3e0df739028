//! `--instance`: one host is the witness of two clusters, and serves an address of its own.

use standin_testbed::{Client, KEY_LINE, Observer, Testbed};

use super::common::bed::{assert_unless_stalled, served_by_any, shows, status, wait};
use super::common::tcx::{has_tcx, programs_by_tcx};
use super::{FILE, LIMIT, STANDIN, hosts, nodes_line, section, shell, wait_until_healthy, write};

const STANDIND: &str = env!("CARGO_BIN_EXE_standind");
const WITNESS: usize = 4;
pub(super) const PRIVATE_ETC: &str = "cp -a /etc /run/etc && rm -rf /run/etc/standin && mount --bind /run/etc /etc && \
                           mkdir /etc/standin";

/// What a command prints on the witness, and its exit status.
fn run(bed: &Testbed, command: &str) -> String {
    shell(bed, WITNESS, &format!("timeout 30 {command} 2>&1; echo status $?"))
}

#[track_caller]
fn assert_refused(bed: &Testbed, command: &str, why: &str) {
    let output = run(bed, command);
    assert!(output.contains(why) && output.ends_with("status 78\n"), "{command}: {output}");
}

fn put(bed: &Testbed, node: usize, path: &str, text: &str) {
    shell(bed, node, &format!("umask 077; cat >{path} <<'END'\n{text}END"));
}

#[test]
fn one_host_is_the_witness_of_two_clusters_beside_its_own() {
    let Some(mut bed) = hosts("toml-instances", 5) else { return };
    let addresses = &bed.addresses()[..3];
    let _observer = Observer::start(&bed).unwrap();
    (0..5).for_each(|node| drop(shell(&bed, node, PRIVATE_ETC)));
    let route = "routes = ['198.51.100.0/24 dev eth1']\n";
    shell(&bed, WITNESS, &format!("{STANDIN} key /etc/ctdb/key"));
    put(&bed, WITNESS, FILE, &(nodes_line(&[WITNESS]) + KEY_LINE + &section(&addresses[2]) + route));
    for (at, name) in ["web", "db"].into_iter().enumerate() {
        let (servers, directory) = ([2 * at, 2 * at + 1], format!("/etc/standin/instances/{name}"));
        let file = nodes_line(&[servers[0], servers[1], WITNESS])
            + &format!("witnesses = '10.77.0.5'\nport = 440{at}\nkey-file = '/etc/standin/key'\n")
            + &section(&addresses[at]);
        let key =
            shell(&bed, WITNESS, &format!("{STANDIN} key --instance {name} >&2 && cat {directory}/key"));
        put(&bed, WITNESS, &format!("{directory}/standin.toml"), &file);
        shell(&bed, WITNESS, &format!("{STANDIN} --instance {name} check"));
        shell(
            &bed,
            WITNESS,
            &format!("setsid -f {STANDIND} --instance {name} >/run/{name}.log 2>&1 </dev/null"),
        );
        for node in servers {
            put(&bed, node, FILE, &file);
            put(&bed, node, "/etc/standin/key", &key);
            bed.start(node).unwrap();
        }
        wait_until_healthy(&bed, &servers);
        shows(|| run(&bed, &format!("{STANDIN} --instance {name} addresses")), &addresses[at].to_string());
        shows(|| run(&bed, &format!("cat /var/lib/standin/instances/{name}/nodes")), " votes ");
        // The default instance starts after one instance, and before the other.
        if at == 0 {
            bed.start(WITNESS).unwrap();
            shows(|| run(&bed, "ip route"), "198.51.100.0/24");
            shell(&bed, WITNESS, "setsid -f ip -4 monitor route >/run/routes 2>&1 </dev/null");
        }
    }

    let web = "/etc/standin/instances/web/standin.toml";
    assert_refused(&bed, &format!("{STANDIND} --instance web"), "holds /run/standin@web/standind.pid");
    shell(&bed, WITNESS, "cp -a /etc/standin/instances/web /etc/standin/instances/copy");
    assert_refused(&bed, &format!("{STANDIND} --instance copy"), "need different ports");
    assert_refused(&bed, &format!("{STANDIND} --instance copy --config {FILE}"), "would serve addresses");
    shell(&bed, WITNESS, &format!("sed -i /^witnesses/d {web}"));
    for command in ["check", "reload"] {
        assert_refused(&bed, &format!("{STANDIN} --instance web {command}"), "would serve addresses");
    }

    // One instance dies, and the other's vote still decides a failover.
    shell(&bed, WITNESS, "kill -9 $(cat /run/standin@web/standind.pid)");
    shows(|| run(&bed, &format!("{STANDIN} --instance web status")), "--instance web is not running");
    let client = Client::asking(&bed, &addresses[1..2]).unwrap();
    served_by_any(&client, &[2, 3], LIMIT);
    let (lost, other) = if client.answers(addresses[1]) == Some(2) { (2, 3) } else { (3, 2) };
    bed.power_off(lost).unwrap();
    served_by_any(&client, &[other], LIMIT);
    wait_until_healthy(&bed, &[WITNESS]);
    assert_eq!(status(&bed, WITNESS)["fence"], status(&bed, 0)["fence"]);
    let changes = run(&bed, "cat /run/routes");
    assert_unless_stalled(&bed, !changes.contains("Deleted 198.51.100"), &changes);
}

#[test]
fn a_witness_that_begins_to_serve_is_fenced() {
    let Some(bed) = hosts("toml-promoted", 3) else { return };
    let file = |options: &str| nodes_line(&[0, 1, 2]) + options + &section(&bed.addresses()[0]);
    let (client, _observer) =
        (Client::asking(&bed, &bed.addresses()[..1]).unwrap(), Observer::start(&bed).unwrap());
    write(&bed, &file("witnesses = '10.77.0.3'\n"));
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &[0, 1, 2]);
    let has_fence = || {
        has_tcx() && programs_by_tcx(&bed, 2) > 0
            || shell(&bed, 2, "tc filter show dev eth1 egress").contains("standin-fence")
    };
    assert!(!has_fence());
    write(&bed, &file(""));
    (0..3).for_each(|node| drop(shell(&bed, node, &format!("{STANDIN} reload"))));
    let try_move = || bed.shell(2, &format!("{STANDIN} move {} 2", bed.addresses()[0])).unwrap();
    wait(LIMIT, || try_move().ok(), || format!("{:?}", try_move()));
    assert!(has_fence());
    // The observer fails the test if the frozen host still answers.
    bed.pause_all(2, true).unwrap();
    served_by_any(&client, &[0, 1], LIMIT);
}
