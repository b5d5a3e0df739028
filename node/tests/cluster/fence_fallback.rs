//! Hosts that cannot use the packet fence: which of them start, and what `check` and the status say.

use serde_json::{Value, json};
use standin_testbed::{Cluster, CommandOutput};

use super::common::bed::{has_words, shows, status};
use super::common::tcx::without_tcx;
use super::{FILE, STANDIN, nodes_line, one_address, section, shell, wait_until_healthy, write};

const STANDIND: &str = env!("CARGO_BIN_EXE_standind");
/// As in a container with the default capabilities.
const WITHOUT_SYS_ADMIN: &str = "setpriv --bounding-set -sys_admin --inh-caps -sys_admin";
/// Leaves no place for the packet fence on a kernel without tcx.
const OBSTACLE: &str =
    "tc qdisc replace dev eth1 clsact && tc filter add dev eth1 egress prio 1 u32 match ip dport 9 0xffff";

fn configure(cluster: &Cluster, nodes: &[usize], options: &str) {
    write(&cluster.bed, &(nodes_line(nodes) + options + &section(&cluster.bed.addresses()[0])));
}

/// Starts a daemon under a command that `wraps` it.
fn start(cluster: &Cluster, node: usize, wraps: &str) {
    let command = format!("setsid {wraps} {STANDIND} --config {FILE} </dev/null >>/run/log 2>&1 &");
    shell(&cluster.bed, node, &command);
}

fn run(cluster: &Cluster, node: usize, command: &str) -> CommandOutput {
    cluster.bed.shell(node, &format!("{command} 2>&1")).unwrap()
}

/// A single host that has stored its node list, and whose daemon is stopped.
fn former_member(name: &str) -> Option<Cluster> {
    let cluster = one_address(name, 1)?;
    configure(&cluster, &[0], "");
    cluster.bed.start(0).unwrap();
    shows(|| run(&cluster, 0, "cat /var/lib/standin/nodes").out, " cluster ");
    cluster.bed.stop(0).unwrap();
    Some(cluster)
}

#[test]
fn a_member_that_boots_without_the_packet_fence_serves_with_the_guard() {
    let Some(cluster) = former_member("fb-boot") else { return };
    shell(&cluster.bed, 0, OBSTACLE);
    without_tcx(|| start(&cluster, 0, ""));

    wait_until_healthy(&cluster.bed, &[0]);
    cluster.served_by(&[0]);
    assert_eq!(status(&cluster.bed, 0)["fence"]["uses"], "guard");
    assert_eq!(status(&cluster.bed, 0)["risk_kinds"], json!(["fence_fallback"]));
    assert!(run(&cluster, 0, &format!("{STANDIN} status --verbose")).out.starts_with("AT RISK"));
}

#[track_caller]
fn assert_refused(output: &CommandOutput) {
    assert_eq!(output.status, 78, "{output:?}");
    assert!(has_words(&output.out, "set `fence = \"kernel\"` on all nodes"), "{output:?}");
}

#[test]
fn a_first_start_without_the_packet_fence_is_refused() {
    let Some(cluster) = one_address("fb-first", 1) else { return };
    shell(&cluster.bed, 0, OBSTACLE);

    for options in ["", "fence = 'packets'\n"] {
        configure(&cluster, &[0], options);
        for command in
            [format!("{STANDIN} check"), format!("{STANDIN} check --restart"), format!("{STANDIND} --config")]
        {
            assert_refused(&without_tcx(|| run(&cluster, 0, &format!("timeout 50 {command} {FILE}"))));
        }
    }
}

#[test]
fn a_member_without_the_capability_is_refused() {
    let Some(cluster) = former_member("fb-cap") else { return };

    for command in
        [format!("{STANDIN} check"), format!("{STANDIN} check --restart"), format!("{STANDIND} --config")]
    {
        assert_refused(&run(&cluster, 0, &format!("timeout 50 {WITHOUT_SYS_ADMIN} {command} {FILE}")));
    }
}

#[test]
fn a_member_without_the_packet_fence_fails_its_check_but_may_restart() {
    let Some(cluster) = former_member("fb-restart") else { return };
    shell(&cluster.bed, 0, OBSTACLE);

    assert_refused(&without_tcx(|| run(&cluster, 0, &format!("{STANDIN} check {FILE}"))));
    without_tcx(|| shell(&cluster.bed, 0, &format!("{STANDIN} check --restart {FILE}")));
}

#[test]
fn a_witness_needs_no_packet_fence() {
    let Some(cluster) = one_address("fb-witness", 3) else { return };
    configure(&cluster, &[0, 1, 2], "witnesses = '10.77.0.3'\n");
    shell(&cluster.bed, 2, &format!("{WITHOUT_SYS_ADMIN} {STANDIN} check {FILE}"));

    cluster.bed.start(0).unwrap();
    cluster.bed.start(1).unwrap();
    start(&cluster, 2, WITHOUT_SYS_ADMIN);
    wait_until_healthy(&cluster.bed, &[0, 1, 2]);
    assert_eq!(status(&cluster.bed, 0)["nodes"][2]["fence"]["why"], Value::Null);
}

#[test]
fn a_host_that_names_another_fence_needs_no_packet_fence() {
    for fence in ["guard", "kernel"] {
        let Some(cluster) = one_address(&format!("fb-{fence}"), 1) else { return };
        configure(&cluster, &[0], &format!("fence = '{fence}'\n"));
        shell(&cluster.bed, 0, &format!("{WITHOUT_SYS_ADMIN} {STANDIN} check {FILE}"));

        start(&cluster, 0, WITHOUT_SYS_ADMIN);
        wait_until_healthy(&cluster.bed, &[0]);
        assert_eq!(status(&cluster.bed, 0)["risk_kinds"], json!([]));
    }
}

#[test]
fn a_check_without_the_capability_believes_a_daemon_that_has_the_packet_fence() {
    let Some(cluster) = one_address("fb-check", 1) else { return };
    configure(&cluster, &[0], "");
    cluster.bed.start(0).unwrap();
    wait_until_healthy(&cluster.bed, &[0]);

    shell(&cluster.bed, 0, &format!("{WITHOUT_SYS_ADMIN} {STANDIN} check {FILE}"));
}
