//! The packet fence of a real daemon beside other programs. One node suffices to show that it closes: a daemon that hangs
//! does not renew even a lease that it grants itself.

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use standin_testbed::test_network::{http_get, ip, wait_until_safe};
use standin_testbed::{Cluster, Error, Namespace, test_has};

use super::common::bed::{status, wait};
use super::common::tcx::{accept_all_by_tcx, has_tcx, without_tcx};
use super::{FILE, LIMIT, STANDIN, one_address, prefer, shell, write};

const STANDIND: &str = env!("CARGO_BIN_EXE_standind");
const BANDWIDTH: &str = "/usr/lib/cni/bandwidth";
const AS_NOBODY: &str = "setpriv --reuid 65534 --regid 65534 --clear-groups";

/// Hosts with one floating address, which prefers the first.
fn configured(name: &str, count: usize) -> Option<Cluster> {
    let cluster = one_address(name, count)?;
    write(&cluster.bed, &(cluster.bed.cluster_file("metrics = '127.0.0.1:4380'") + &prefer(0)));
    Some(cluster)
}

/// Runs a script on the first host.
fn on_first(cluster: &Cluster, script: &str) -> String {
    shell(&cluster.bed, 0, script)
}

/// Starts a daemon under a command that `wraps` it.
fn start(cluster: &Cluster, node: usize, wraps: &str) {
    shell(
        &cluster.bed,
        node,
        &format!("setsid {wraps} {STANDIND} --config {FILE} </dev/null >>/run/log 2>&1 &"),
    );
}

/// Signals the first host's daemon and its guard.
fn send_signal(cluster: &Cluster, signal: &str) {
    on_first(
        cluster,
        &format!("daemon=$(cat /run/standin/standind.pid); kill -s {signal} $(pgrep -P $daemon) $daemon"),
    );
}

/// Asserts that the first host, which still has the address, answers neither ARP nor the client after its lease.
#[track_caller]
fn assert_silent_after(cluster: &Cluster, signal: &str) {
    let address = cluster.bed.addresses()[0];
    wait(LIMIT, || cluster.observer.hosts(address).contains(&0), || "the host answers no ARP".into());
    send_signal(cluster, signal);
    wait_until_safe("the host stops answering ARP", || !cluster.observer.hosts(address).contains(&0));
    sleep(Duration::from_millis(200));
    let silent = Instant::now();
    sleep(Duration::from_millis(300));
    assert!(cluster.client.last_answer_of(0).unwrap() < silent, "the host answers after its lease");
    wait(
        Duration::ZERO,
        || cluster.bed.addresses_on(0).unwrap() == [address],
        || "released too early".into(),
    );
}

/// Waits until the first host's metrics have this line.
#[track_caller]
fn has_metric(cluster: &Cluster, line: &str) {
    let page = || cluster.bed.inside(0, || http_get("127.0.0.1:4380", "/metrics")).unwrap();
    wait(LIMIT, || page().lines().any(|one| one == line), || format!("no `{line}` in {}", page()));
}

/// A container behind the first host's interface `pod0`, which routes for it.
fn add_container(cluster: &Cluster) -> Namespace {
    let container = Namespace::new();
    let plug = format!("link add pod0 up type veth peer name eth0 netns {}", container.path());
    cluster.bed.inside(0, || ip(&plug)).unwrap();
    on_first(cluster, "ip address add 10.79.7.1/24 dev pod0 && echo 1 >/proc/sys/net/ipv4/ip_forward");
    let setup = ["link set eth0 up", "address add 10.79.7.2/24 dev eth0", "route add default via 10.79.7.1"];
    container.inside(|| setup.map(ip));
    container
}

#[test]
fn the_fence_holds_beside_an_ingress_qdisc_and_programs_that_come_before_and_after_it() {
    let Some(cluster) = configured("fence-tcx", 1).filter(|_| has_tcx()) else { return };
    on_first(
        &cluster,
        "tc qdisc add dev eth1 ingress && tc filter add dev eth1 parent ffff: prio 1 bpf da bytecode '1,6 0 0 0'",
    );
    accept_all_by_tcx(&cluster.bed, 0);
    start(&cluster, 0, "");
    cluster.served_by(&[0]);
    accept_all_by_tcx(&cluster.bed, 0);
    has_metric(&cluster, "standin_fence_repairs_total 1");
    has_metric(&cluster, "standin_fence{fence=\"packets\"} 1");
    assert_eq!(status(&cluster.bed, 0)["fence"], json!({ "uses": "packets", "why": null }));
    assert_silent_after(&cluster, "KILL");
}

#[test]
fn without_tcx_the_fence_gets_ahead_of_a_later_filter() {
    let Some(cluster) = configured("fence-filter", 1) else { return };
    without_tcx(|| start(&cluster, 0, ""));
    cluster.served_by(&[0]);
    on_first(
        &cluster,
        "for way in ingress egress; do tc filter add dev eth1 $way prio 1 handle 1 bpf da bytecode '1,6 0 0 0'; done",
    );
    let is_first = |way| {
        on_first(&cluster, &format!("tc filter show dev eth1 {way} | grep -m 1 handle"))
            .contains("standin-fence")
    };
    wait_until_safe("the fence runs first again", || is_first("ingress") && is_first("egress"));
    assert_silent_after(&cluster, "STOP");
}

#[test]
fn a_fallback_on_the_guard_is_shown_everywhere_until_its_cause_is_gone() {
    let Some(cluster) = configured("fence-fallback", 3) else { return };
    let why = "eth1: a `u32` filter has priority 1";
    let (packets, guard) =
        (json!({ "uses": "packets", "why": null }), json!({ "uses": "guard", "why": why }));
    let block =
        "tc qdisc add dev eth1 clsact && tc filter add dev eth1 egress prio 1 u32 match ip dport 9 0xffff";
    let check =
        || without_tcx(|| cluster.bed.json::<Value>(0, &format!("check {FILE}")).unwrap())["fence"].take();
    let peer_sees = |fence: &Value| {
        let shown = || status(&cluster.bed, 1)["nodes"][0]["fence"].take();
        wait(LIMIT, || shown() == *fence, || shown().to_string());
    };
    assert_eq!(check(), packets);
    // Only a member starts without the packet fence.
    cluster.bed.start_all().unwrap();
    on_first(&cluster, "until grep -s ' cluster ' /var/lib/standin/nodes; do sleep 0.1; done");
    cluster.bed.stop(0).unwrap();
    on_first(&cluster, block);
    assert_eq!(check(), guard);
    without_tcx(|| start(&cluster, 0, ""));
    peer_sees(&guard);
    let move_back = format!("{STANDIN} move {} 0", cluster.bed.addresses()[0]);
    wait(LIMIT, || cluster.bed.shell(0, &move_back).unwrap().ok(), || "the address does not move".into());
    cluster.served_by(&[0]);
    let status = cluster.bed.shell(1, &format!("{STANDIN} status")).unwrap().out;
    assert!(status.contains(&format!("guard; packets cannot be dropped: {why}.")), "{status}");
    has_metric(&cluster, &format!("standin_fence_fallback{{reason=\"{why}\"}} 1"));

    on_first(&cluster, "tc filter del dev eth1 egress prio 1");
    peer_sees(&packets);
    has_metric(&cluster, "standin_fence{fence=\"packets\"} 1");
    // The daemon must not get between the two commands.
    let replace = "printf 'qdisc del dev eth1 clsact\\nqdisc add dev eth1 ingress\\n' | tc -batch -";
    wait(LIMIT, || cluster.bed.shell(0, replace).unwrap().ok(), || "no ingress qdisc".into());
    peer_sees(
        &json!({ "uses": "guard", "why": "eth1: its `ingress` qdisc leaves no place for a filter on outgoing packets" }),
    );
    on_first(&cluster, "kill -s STOP $(cat /run/standin/standind.pid)");
    cluster.served_by(&[1, 2]);
    cluster.assert_no_split_brain();
}

#[test]
fn the_fence_opens_and_closes_on_time_in_a_time_namespace() {
    for (name, offset) in [("fence-behind", -10), ("fence-ahead", 3_600)] {
        let has_namespaces = Path::new("/proc/self/ns/time").exists().then_some(());
        let has_namespaces =
            || test_has(has_namespaces.ok_or(Error::new("the kernel has no time namespaces")));
        let Some(cluster) = configured(name, 1).filter(|_| has_namespaces()) else { return };
        start(&cluster, 0, &format!("unshare --fork --time --boottime {offset}"));
        cluster.served_by(&[0]);
        assert_silent_after(&cluster, "STOP");
    }
}

#[test]
fn a_user_who_holds_names_and_locks_does_not_keep_a_new_daemon_from_serving() {
    let Some(cluster) = configured("fence-user", 1) else { return };
    start(&cluster, 0, "");
    cluster.served_by(&[0]);
    assert_silent_after(&cluster, "KILL");
    let squat = r#"
import fcntl, glob, socket, time
name = socket.socket(socket.AF_UNIX)
name.bind("\0standin-addresses")
files = []
for path in glob.glob("/run/standin*.lock") + glob.glob("/run/standin/*.pid"):
    try:
        files.append(open(path))
        fcntl.flock(files[-1], fcntl.LOCK_EX)
        fcntl.lockf(files[-1], fcntl.LOCK_SH)
    except PermissionError:
        pass
print("holds", len(files), flush=True)
time.sleep(120)"#;
    on_first(
        &cluster,
        &format!("setsid {AS_NOBODY} /usr/bin/python3 -c '{squat}' </dev/null >/run/user 2>&1 &"),
    );
    let said = || on_first(&cluster, "cat /run/user");
    wait(LIMIT, || said() == "holds 1\n", said);
    start(&cluster, 0, "");
    cluster.served_by(&[0]);
    assert_eq!(status(&cluster.bed, 0)["fence"]["uses"], "packets");
}

#[test]
fn the_cni_plugin_bandwidth_limits_a_container_beside_the_daemon() {
    let has_plugin = Path::new(BANDWIDTH).exists().then_some(());
    if !test_has(has_plugin.ok_or(Error::new("install the package `containernetworking-plugins`"))) {
        return;
    }
    for (name, tcx) in [("fence-cni", true), ("fence-cni-old", false)] {
        let Some(cluster) = configured(name, 1) else { return };
        let container = add_container(&cluster);
        if tcx {
            start(&cluster, 0, "");
        } else {
            without_tcx(|| start(&cluster, 0, ""));
        }
        cluster.served_by(&[0]);
        let namespace = container.path();
        let request = json!({
            "cniVersion": "1.0.0", "name": "pods", "type": "bandwidth",
            "ingressRate": 8_000_000, "ingressBurst": 800_000, "egressRate": 8_000_000, "egressBurst": 800_000,
            "prevResult": { "cniVersion": "1.0.0", "interfaces": [{ "name": "pod0" }, { "name": "eth0", "sandbox": namespace }] },
        });
        let variables = format!(
            "CNI_COMMAND=ADD CNI_CONTAINERID=pod CNI_NETNS={namespace} CNI_IFNAME=eth0 CNI_PATH=/usr/lib/cni"
        );
        let script = format!("echo '{request}' | {variables} {BANDWIDTH}");
        let run = || std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
        let added = cluster.bed.inside(0, run).unwrap();
        assert!(added.status.success(), "{}", String::from_utf8_lossy(&added.stdout));
        assert!(reaches(&container, &cluster), "the container does not reach the address");
        let counted = on_first(&cluster, "tc -s filter show dev pod0 parent ffff:");
        assert!(counted.split("Sent ").nth(1).is_some_and(|sent| !sent.starts_with('0')), "{counted}");
    }
}

/// Whether a container's connection to the floating address gets an answer: that its port is closed.
fn reaches(container: &Namespace, cluster: &Cluster) -> bool {
    let port = (cluster.bed.addresses()[0], 9).into();
    let refused =
        container.inside(|| std::net::TcpStream::connect_timeout(&port, Duration::from_secs(5)).err());
    refused.is_some_and(|error| error.kind() == std::io::ErrorKind::ConnectionRefused)
}

#[test]
fn a_container_reaches_the_new_holder_through_a_host_whose_daemon_is_dead() {
    let Some(cluster) = configured("fence-forward", 3) else { return };
    let container = add_container(&cluster);
    for node in 0..3 {
        if node > 0 {
            shell(&cluster.bed, node, "ip route add 10.79.7.0/24 via 10.78.0.1");
        }
        start(&cluster, node, "");
    }
    cluster.served_by(&[0]);
    on_first(&cluster, "kill -s KILL $(cat /run/standin/standind.pid)");
    cluster.served_by(&[1, 2]);
    wait(LIMIT, || reaches(&container, &cluster), || "the container is cut off".into());
}

#[test]
fn without_tcx_new_uplinks_are_fenced_or_reported() {
    let Some(cluster) = configured("fence-uplink", 1) else { return };
    without_tcx(|| start(&cluster, 0, ""));
    cluster.served_by(&[0]);
    on_first(
        &cluster,
        "echo 0 >/proc/sys/net/ipv4/ip_forward; for name in pod0 eth7 wan; do ip link add $name up type veth; done",
    );
    on_first(&cluster, "ip address add 10.79.8.1/24 dev wan");
    let is_fenced =
        |name| on_first(&cluster, &format!("tc filter show dev {name} egress")).contains("standin-fence");
    wait_until_safe("the uplinks are fenced", || ["eth0", "eth7", "wan"].into_iter().all(is_fenced));
    assert!(!is_fenced("pod0"));
    on_first(&cluster, "ip link add eth8 type veth && tc qdisc add dev eth8 ingress && ip link set eth8 up");
    has_metric(&cluster, "standin_fence{fence=\"guard\"} 1");
}

#[test]
fn a_stalled_guard_is_gone_before_the_next_daemon_serves() {
    let Some(cluster) = configured("fence-stall", 1) else { return };
    start(&cluster, 0, "");
    cluster.served_by(&[0]);
    let guard = on_first(&cluster, "pgrep -x standind-guard -P $(cat /run/standin/standind.pid)");
    let guard = guard.trim();
    on_first(&cluster, &format!("kill -s STOP {guard}; kill -s KILL $(cat /run/standin/standind.pid)"));
    start(&cluster, 0, "");
    wait(LIMIT, || status(&cluster.bed, 0)["well"] == true, || on_first(&cluster, "cat /run/log"));
    assert_eq!(on_first(&cluster, &format!("cat /proc/{guard}/cmdline 2>/dev/null || true")), "");
}

#[test]
fn the_fence_of_a_running_daemon_is_not_cleared_from_another_run_directory() {
    let Some(cluster) = configured("fence-clear", 1) else { return };
    on_first(&cluster, "echo 1 >/proc/sys/net/core/somaxconn");
    start(&cluster, 0, "");
    cluster.served_by(&[0]);
    let clear = format!("for run in 1 2 3; do {STANDIND} --clear-fence 2>/dev/null; echo $?; done");
    assert_eq!(
        on_first(&cluster, &format!("unshare -m sh -c 'mount -t tmpfs none /run; {clear}'")),
        "78\n".repeat(3)
    );
}

#[test]
fn a_new_mac_address_is_announced() {
    let Some(cluster) = configured("fence-mac", 1) else { return };
    start(&cluster, 0, "");
    cluster.served_by(&[0]);
    // From now on, four regular rounds would take more than ten seconds.
    sleep(Duration::from_millis(1_200));
    let four_rounds = r#"
import os, socket
frames = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
os.system("ip link set eth1 address 02:00:00:00:00:77")
def is_announcement(frame):
    is_request = frame[:22].hex() == "ffffffffffff" "020000000077" "0806" "000108000604" "0001"
    return is_request and frame[28:32] == frame[38:42]
for _ in range(4):
    while not is_announcement(frames.recv(42)):
        pass"#;
    on_first(&cluster, &format!("timeout 9 /usr/bin/python3 -c '{four_rounds}'"));
}
