//! Rolling reloads with a new address, and with a mistyped check.

use super::common::bed::wait;
use super::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, section, shell, wait_out_start_up,
    write,
};

#[test]
fn a_new_address_goes_to_its_node_and_the_last_node_refuses_a_mistyped_check() {
    let Some(bed) = hosts("toml-reload", NODES) else { return };
    let (old, new) = (bed.addresses()[0], bed.addresses()[1]);
    let reload = |node, flags| shell(&bed, node, &format!("{STANDIN} reload {flags} 2>&1; echo status $?"));
    let last_has = |address, wanted| {
        let has = || bed.addresses_on(2).unwrap();
        wait(LIMIT, || has().contains(&address) == wanted, || format!("node 2 has {:?}", has()));
    };
    let mut file = format!("{}{LONG_LEASES}{}{}", nodes_line(&ALL), section(&old), prefer(0));
    write(&bed, &file);
    bed.start_all().unwrap();
    wait_out_start_up(&bed, &ALL);

    file += &format!("{}{}", section(&new), prefer(2));
    write(&bed, &file);
    for node in ALL {
        shell(&bed, node, &format!("{STANDIN} reload"));
    }
    last_has(new, true);

    write(&bed, &format!("{file}[[check]]\nname = \"proxy\"\ncommand = \"chek-proxy\"\n"));
    for node in [0, 1] {
        let said = reload(node, "");
        assert!(said.contains("warning: check proxy fails") && said.contains("status 0"), "{said}");
    }
    let said = reload(2, "");
    assert!(said.contains("not reloaded: check proxy fails") && said.trim().ends_with("status 1"), "{said}");
    last_has(old, true);

    let said = reload(2, "--force --json");
    assert!(said.contains("failing_checks") && said.contains("status 0"), "{said}");
    last_has(old, false);
}
