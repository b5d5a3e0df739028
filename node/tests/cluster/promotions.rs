//! When real daemons tell a host MASTER.

use standin_testbed::{Client, Testbed};

use crate::common::bed::{log, shows, status};
use crate::frozen::{Entries, List, json, verify};
use crate::{
    LONG_LEASES, hosts, nodes_line, prefer, section, shell, standin, status_shows, wait_until_healthy, write,
};

/// It lists the calls that have ended. While `/run/slow` exists, only MASTER ends.
const HOOK: &str = "on-state = 'while [ $STANDIN_STATE != MASTER -a -e /run/slow ]; do sleep 0.05; done; \
                    echo $STANDIN_STATE >>/run/states'\n[commands]\ntimeout = '5m'\n";

/// Starts a pair whose node 0 is MASTER.
pub(crate) fn start_pair(bed: &Testbed) {
    write(bed, &(nodes_line(&[0, 1]) + LONG_LEASES + &section(&bed.addresses()[0]) + &prefer(0) + HOOK));
    for node in [0, 1] {
        shell(bed, node, ": >/run/states");
    }
    bed.start_all().unwrap();
    wait_until_healthy(bed, &[0, 1]);
    shows(|| states(bed, 0), "MASTER");
    shows(|| states(bed, 1), "BACKUP");
    shell(bed, 1, ": >/run/states");
}

pub(crate) fn states(bed: &Testbed, node: usize) -> String {
    shell(bed, node, "cat /run/states")
}

#[test]
fn master_waits_for_the_demotion_and_the_status_names_it() {
    let Some(bed) = hosts("demote-first", 2) else { return };
    start_pair(&bed);

    shell(&bed, 0, "touch /run/slow");
    standin(&bed, 0, "drain");
    let mut fields = Entries::new();
    for node in [0, 1] {
        status_shows(&bed, node, |status| status["addresses"][0]["waiting_hook"]["waits_for"]["node"] == 0);
        shows(|| standin(&bed, node, "status"), "on-state");
        json::add_fields(
            &mut fields,
            "waiting_hook",
            &status(&bed, node)["addresses"][0]["waiting_hook"],
            &[],
        );
    }
    assert_eq!(states(&bed, 1), "");

    shell(&bed, 0, "rm /run/slow");
    shows(|| states(&bed, 1), "MASTER");
    verify([List::open("standin.waiting-hook.json").compare(&fields)]);
}

#[test]
fn a_survivor_without_its_gateway_is_promoted_when_a_client_asks() {
    let Some(mut bed) = hosts("promote-one", 2) else { return };
    for node in [0, 1] {
        shell(&bed, node, "ip route replace default via 10.78.255.77 dev eth1 onlink");
    }
    start_pair(&bed);

    bed.power_off(0).unwrap();
    shows(|| log(&bed, 1), "promotion-waits");
    assert_eq!(status(&bed, 1)["addresses"][0]["waiting_hook"]["waits_for"]["kind"], "contact");
    assert_eq!(states(&bed, 1), "");

    let _client = Client::asking(&bed, &bed.addresses()[..1]).unwrap();
    shows(|| states(&bed, 1), "MASTER");
}
