//! Takes a cluster through the situations of `tests/frozen/surface/lists/exit-statuses.txt`.

use crate::common::bed::{status, wait};
use crate::frozen::exit_statuses;
use crate::{
    ALL, FILE, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, shell, wait_out_start_up, wait_until_healthy, write,
};

#[test]
fn exit_statuses_in_a_cluster_stay() {
    let Some(bed) = hosts("exit-status", NODES) else { return };
    let check = |situation| {
        exit_statuses::check(situation, STANDIN, || {
            let mut sh = bed.command(0, "sh").unwrap();
            sh.env("FILE", FILE).env("VIP", bed.addresses()[0].to_string());
            sh
        });
    };
    let wait_until_degraded = |is_right_holder: fn(Option<u64>) -> bool| {
        let is_so = || {
            let status = status(&bed, 0);
            let addresses = status["addresses"].as_array();
            status["well"] == false
                && addresses.is_some_and(|all| all.iter().all(|it| is_right_holder(it["node"].as_u64())))
        };
        wait(LIMIT, is_so, || status(&bed, 0).to_string());
    };
    write(&bed, &bed.cluster_file(LONG_LEASES));
    check("before the start");

    bed.start_all().unwrap();
    wait_out_start_up(&bed, &ALL);
    check("healthy");
    wait_until_degraded(|holder| holder.is_none());
    check("no node can serve");
    wait_until_healthy(&bed, &ALL);

    bed.stop(2).unwrap();
    wait_until_degraded(|holder| matches!(holder, Some(0 | 1)));
    check("one node has stopped");

    bed.stop(1).unwrap();
    wait_until_degraded(|holder| holder.is_none());
    check("two nodes have stopped");

    shell(&bed, 0, "kill -STOP $(cat /run/standin/standind.pid)");
    check("the daemon hangs");
}
