//! Names of nodes, ranges and `standin.d` in a running cluster, and files that were edited and not reloaded.

use std::fs;

use serde_json::json;
use standin_testbed::test_network::http_get;
use standin_testbed::{Network, Testbed};

use super::common::bed::{log, shows, status, wait};
use super::{ALL, LIMIT, NODES, STANDIN, hosts, shell, standin, write};

const METRICS: &str = "127.0.0.1:4380";

fn wait_until_healthy(bed: &Testbed) {
    wait(LIMIT, || ALL.iter().all(|node| status(bed, *node)["well"] == true), || standin(bed, 0, "status"));
}

#[test]
fn names_and_fragments_arrive_by_reload_and_move_nothing() {
    let Some(mut bed) = hosts("toml-names", NODES) else { return };
    let [first, second, third] = ALL.map(|node| Network::Private.address(node).replace("/24", ""));
    let rest = format!(
        "metrics = '{METRICS}'\n[commands]\naddress-down = 'echo down $STANDIN_NODE_NAME >>/run/hooks'\n\
         node-lost = 'echo $STANDIN_NODE_NAME lost $STANDIN_LOST_NODE_NAME >>/run/hooks'\n"
    );
    let range = |prefer: &str| {
        format!("[[address]]\naddress = '10.78.1.1-10.78.1.4/16'\ninterface = 'eth1'\nprefer = '{prefer}'\n")
    };
    write(
        &bed,
        &format!("nodes = {:?}\nwitnesses = '{third}'\n{rest}{}", [&first, &second, &third], range(&second)),
    );
    bed.start_all().unwrap();
    let holders = || standin(&bed, 0, "addresses");
    wait(LIMIT, || holders().matches(&second).count() == 4, holders);
    wait_until_healthy(&bed);
    let releases = || ALL.map(|node| log(&bed, node).matches(" releasing ").count());
    let before = releases();

    // One host after the other gets names, and has its addresses in a fragment.
    let named = format!(
        "nodes = {{ web1 = '{first}', web2 = '{second}', arbiter = '{third}' }}\nwitnesses = 'arbiter'\n{rest}"
    );
    let fragment = bed.folder(0).join("etc/standin.d/web.toml");
    for node in ALL {
        let etc = bed.folder(node).join("etc");
        fs::create_dir(etc.join("standin.d")).unwrap();
        fs::write(etc.join("standin.d/web.toml"), range("web2")).unwrap();
        bed.write_file(node, &named).unwrap();
        shows(|| standin(&bed, node, "status"), "standin.toml has changed on this host and was not reloaded");
        // A script may test the status between the edit and its reload.
        let tested = || bed.shell(node, &format!("{STANDIN} status")).unwrap();
        wait(LIMIT, || tested().ok(), || tested().out);
        shell(&bed, node, &format!("{STANDIN} reload"));
        wait_until_healthy(&bed);
    }
    assert_eq!(releases(), before);
    let now = status(&bed, 0);
    let nodes = ALL.map(|node| json!([now["nodes"][node]["name"], now["nodes"][node]["witness"]]));
    assert_eq!(json!(nodes), json!([["web1", false], ["web2", false], ["arbiter", true]]));
    assert_eq!(
        (&now["addresses"][3]["node"], &now["addresses"][3]["node_name"]),
        (&json!(1), &json!("web2"))
    );
    let metrics = || bed.inside(0, || http_get(METRICS, "/metrics")).unwrap();
    shows(metrics, &format!("standin_node_heard{{node=\"{second}\",node_name=\"web2\"}} 1"));

    // A comment is no change. A fragment with an error is one, and its reload changes nothing.
    fs::write(&fragment, format!("# mail\n{}", range("web2"))).unwrap();
    assert_eq!(status(&bed, 0)["troubles"], json!([]));
    fs::write(&fragment, range("wbe1")).unwrap();
    shows(metrics, "standin_problem{kind=\"not_reloaded\"} 1");
    shell(&bed, 0, &format!("{STANDIN} status; test $? = 1"));
    shell(&bed, 0, "kill -HUP $(cat /run/standin/standind.pid)");
    shows(|| log(&bed, 0), "standin.d/web.toml:4:10: no node has the name `wbe1`");
    assert!(
        standin(&bed, 0, "status --nagios")
            .contains("web.toml has changed on this host and was not reloaded: a reload would fail")
    );
    assert!(shell(&bed, 0, "cat /run/standin/in-force.d/web.toml").contains("web2"));
    fs::write(&fragment, range("web2")).unwrap();
    wait_until_healthy(&bed);

    assert!(standin(&bed, 0, "drain wbe2").contains("did you mean web2?"));
    assert!(standin(&bed, 0, "drain WEB2").contains(&format!("Node web2 ({second}) is drained")));
    shows(|| shell(&bed, 1, "cat /run/hooks || true"), "down web2");
    shows(|| standin(&bed, 0, "why 10.78.1.1"), ": web2 was drained");
    assert!(!standin(&bed, 0, "why 10.78.1.1").contains(&second.to_string()), "a host is named in two ways");
    bed.power_off(1).unwrap();
    shows(|| shell(&bed, 0, "cat /run/hooks || true"), "web1 lost web2");
    shows(|| log(&bed, 0), &format!("node-dead node web2 ({second}) "));
    assert!(!log(&bed, 2).contains("may serve"));
}
