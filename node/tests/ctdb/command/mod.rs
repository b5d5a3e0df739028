//! The command `standin` beside daemons in test mode: what people read, and the JSON of
//! docs/reference/standin-command.md.

mod cluster;
mod metrics;

use serde_json::{Value, json};
use standin_testbed::test_network::{in_namespace, wait_until, wait_until_safe};

use self::cluster::Cluster;
use self::metrics::Prometheus;

#[test]
fn status_tells_who_serves_what_and_what_is_out() {
    in_namespace(|| {
        let mut cluster = Cluster::start("status", &["--no-quorum"]);
        let said = cluster.standin(1, "status");
        assert_eq!(said.status, 0, "{}{}", said.out, said.err);
        assert!(said.out.ends_with("\nCluster healthy.\n"), "{}", said.out);

        let mut status = cluster.json(1, "status");
        let leader = status["nodes"].as_array().unwrap().iter().position(|node| node["leads"] == true);
        let held: Vec<Value> =
            status["addresses"].as_array_mut().unwrap().iter_mut().map(Value::take).collect();
        let node = |number: usize| {
            json!({
                "number": number,
                "address": format!("127.0.0.{}", number + 1),
                "witness": false,
                "up": true,
                "healthy": true,
                "drained": false,
                "drained_seconds_left": null,
                "fence": null,
                "leads": leader == Some(number),
                "problems": [],
            })
        };
        let warning = "split brain is possible, because this node runs with --no-quorum, STANDIN_NO_QUORUM=1 or --strict";
        assert!(said.out.contains("Warning: split brain is possible"), "{}", said.out);
        let expected = json!({
            "version": 1,
            "well": true,
            "this_node": 1,
            "majority": null,
            "no_leases": warning,
            "nodes": [node(0), node(1), node(2)],
            "addresses": [null, null, null],
            "unserved": [],
            "troubles": [],
            "risks": [],
            "key": null,
            "fence": null,
        });
        assert_eq!(status, expected);
        let said = cluster.standin(1, "status --nagios");
        assert_eq!((said.status, said.out), (0, format!("OK: 3 addresses are served; {warning}\n")));
        assert!(leader.is_some());
        assert_eq!(cluster.json(0, "addresses"), json!({ "version": 1, "addresses": held }));
        let of = |address: &str, node: &Value| json!({ "address": address, "node": node });
        for (held, address) in held.iter().zip(["192.168.100.1", "192.168.100.2", "192.168.100.3"]) {
            assert_eq!(*held, of(address, &held["node"]));
        }

        let mut watch = cluster.watch(0);
        cluster.kill(2);
        let line = watch.wait_for("\"node\":2");
        let seen: Value = serde_json::from_str(&line).unwrap();
        let time = &seen["time"];
        let expected = json!({ "version": 1, "time": time, "kind": "node", "node": 2, "problems": ["lost: it does not answer"] });
        assert_eq!(seen, expected);
        assert_eq!(cluster.standin(0, "status").status, 1);
    });
}

#[test]
fn each_node_sees_the_majority_that_is_there() {
    in_namespace(|| {
        let mut cluster = Cluster::start("majority", &[]);
        wait_until("each node sees it", || {
            (0..3).all(|node| cluster.json(node, "status")["majority"] == true)
        });
        let prometheus = Prometheus::start(&cluster);
        let alerts = "ALERTS{severity='critical',alertstate='firing'}";
        if let Some(prometheus) = &prometheus {
            prometheus.try_dashboard();
            wait_until("no alert fires", || prometheus.query(alerts).is_empty());
        }
        metrics::promtool(&["check", "metrics"], &metrics::page(0));
        wait_until("all addresses are served", || {
            metrics::page(0).contains("\nstandin_addresses_unserved 0\n")
        });
        cluster.kill(1);
        cluster.kill(2);
        wait_until_safe("node 0 sees none", || cluster.json(0, "status")["majority"] == false);
        let status = cluster.json(0, "status");
        assert_eq!(status["nodes"][0]["problems"], json!(["cannot reach a majority"]));
        wait_until_safe("it serves none", || {
            cluster.json(0, "status")["unserved"].as_array().unwrap().len() == 3
        });
        wait_until("metrics say so", || metrics::page(0).contains("\nstandin_addresses_unserved 3\n"));
        if let Some(prometheus) = &prometheus {
            wait_until("each address is an alert", || prometheus.query(alerts).len() == 3);
            let lost = "ALERTS{alertname='StandinAtRisk',kind='lost',alertstate='firing'}";
            wait_until("so is each lost node", || prometheus.query(lost).len() == 2);
        }
    });
}

#[test]
fn the_variable_turns_leases_off_unless_the_flag_asks_for_them() {
    for (arguments, majority) in [(&[][..], Value::Null), (&["--quorum"], Value::Bool(true))] {
        in_namespace(move || {
            let cluster = Cluster::start_with("variable", arguments, &[("STANDIN_NO_QUORUM", "1")]);
            assert_eq!(cluster.json(0, "status")["majority"], majority);
        });
    }
}

#[test]
fn what_a_failed_check_printed_is_shown_on_every_host() {
    in_namespace(|| {
        let cluster = Cluster::start("check", &[]);
        let script = format!(
            "#!/bin/sh\n[ $1 = monitor ] || exit 0\necho\necho 'disk full {}'\necho more\nexit 3\n",
            "x".repeat(200)
        );
        std::fs::write(cluster.base(1).join("events/legacy/50.disk.script"), script).unwrap();
        let problems = |node| cluster.json(node, "status")["nodes"][1]["problems"].take();
        let expected = json!([format!("unhealthy: check 50.disk fails: disk full {}…", "x".repeat(110))]);
        for node in 0..3 {
            wait_until("it is shown", || problems(node) == expected);
        }
    });
}

#[test]
fn drained_nodes_and_moved_addresses_are_where_they_were_sent() {
    in_namespace(|| {
        let cluster = Cluster::start("drain", &[]);
        let serves = |node: u64| {
            let held = cluster.json(0, "addresses")["addresses"].take();
            held.as_array().unwrap().iter().filter(|held| held["node"] == node).count()
        };
        let address = "192.168.100.1";
        let moved = cluster.json(0, &format!("move {address} 127.0.0.2"));
        let expected = json!({ "version": 1, "address": address, "from": moved["from"], "to": 1 });
        assert_eq!(moved, expected);

        let drained = cluster.json(0, "drain 1");
        let left = drained["moved"].clone();
        let expected = json!({
            "version": 1, "node": 1, "drained": true, "seconds": null, "moved": left, "kept": [], "unserved": [],
            "risks": [],
        });
        assert_eq!(drained, expected);
        assert!(left.as_array().unwrap().contains(&json!(address)), "{left}");
        assert_eq!(serves(1), 0);
        let refused = cluster.standin(0, &format!("move {address} 1"));
        assert_eq!(refused.status, 1);
        assert!(refused.err.contains("cannot move to node 1 (127.0.0.2): drained"), "{}", refused.err);

        let undrained = cluster.json(2, "undrain 1");
        let serves_again = &undrained["serves"];
        let expected = json!({ "version": 1, "node": 1, "drained": false, "serves": serves_again, "problems": [], "risks": [] });
        assert_eq!(undrained, expected);
        assert_eq!(cluster.standin(0, "status").status, 0);

        // The node itself keeps the time.
        assert_eq!(cluster.standin(0, "drain 2 --for 5s").status, 0);
        wait_until("node 2 is undrained", || cluster.standin(0, "status").status == 0 && serves(2) > 0);
        assert_eq!(cluster.standin(0, "drain 7").status, 64);
    });
}

#[test]
fn the_record_says_why_an_address_moved_also_after_a_restart() {
    record_says_why("why", &["--no-quorum"]);
}

#[test]
fn the_record_says_why_an_address_moved_by_leases() {
    record_says_why("why-leases", &[]);
}

fn record_says_why(name: &'static str, arguments: &'static [&'static str]) {
    in_namespace(move || {
        let mut cluster = Cluster::start(name, arguments);
        let address = "192.168.100.1";
        let now = cluster.json(0, &format!("why {address}"))["node"].as_u64().unwrap();
        let to = (now + 1) % 3;
        assert_eq!(cluster.standin(0, &format!("move {address} {to}")).status, 0);
        assert_eq!(cluster.standin(0, &format!("drain {to}")).status, 0);
        let last = |cluster: &Cluster, node: usize| -> Vec<Value> {
            let moves = cluster.json(node, &format!("why {address}"))["moves"].take();
            moves.as_array().unwrap().iter().rev().take(2).cloned().collect()
        };
        let drained = format!("node 127.0.0.{} was drained", to + 1);
        let is_told = |one: &Value| one["why"].as_str().is_some_and(|why| why.starts_with(&drained));
        let seen = |node: usize| last(&cluster, node).first().is_some_and(is_told);
        wait_until("all nodes have written it down", || (0..3).all(seen));
        for node in 0..3 {
            let moves = last(&cluster, node);
            let expected = json!({
                "time": moves[1]["time"], "address": address, "from": now, "to": to, "why": "moved by hand",
            });
            assert_eq!(moves[1], expected, "on node {node}");
        }
        // What others know of their own part only they can tell.
        let ways = |moves: Vec<Value>| -> Vec<_> {
            moves
                .into_iter()
                .map(|one| (one["time"].clone(), one["from"].clone(), one["to"].clone()))
                .collect()
        };
        let moves = ways(last(&cluster, 0));
        cluster.kill(0);
        assert_eq!(ways(last(&cluster, 0)), moves);
        let said = cluster.standin(0, &format!("why {address}"));
        assert!(
            said.out.starts_with("No daemon answers here") && said.out.contains(drained.trim_prefix("node ")),
            "{}",
            said.out
        );
    });
}

#[test]
fn a_file_is_checked_and_planned_before_it_is_read() {
    in_namespace(|| {
        let mut cluster = Cluster::start("plan", &["--no-quorum"]);
        let holders = || [0, 1, 2].map(|at| cluster.json(0, "addresses")["addresses"][at]["node"].as_u64());
        let node = holders().map(|node| format!("127.0.0.{}", node.unwrap() + 1));
        let other = node[2].as_str();
        let key = cluster.base(0).join("key").display().to_string();
        assert_eq!(cluster.standin(0, &format!("key {key}")).status, 0);
        let text = format!(
            "nodes = [\"127.0.0.1\", \"127.0.0.2\", \"127.0.0.3\"]\nkey-file = '{key}'\n\
             [[address]]\naddress = \"192.168.100.1/24\"\ninterface = \"lo\"\nprefer = [\"{other}\"]\n\
             [[address]]\naddress = \"192.168.100.2/24\"\ninterface = \"lo\"\n\
             [placement]\nreturn-home = true\n"
        );
        let file = cluster.base(0).join("standin.toml");
        std::fs::write(&file, &text).unwrap();
        let moved = |address: &str, from: &str, to: Option<&str>| json!({ "address": address, "from": from, "to": to, "new": false, "removed": to.is_none() });
        let mut expected = json!({
            "version": 1,
            "nodes_added": [],
            "nodes_removed": [],
            "moves": [
                moved("192.168.100.1", &node[0], Some(other)),
                moved("192.168.100.3", &node[2], None),
            ],
            "needs_restart": null,
        });
        let plan = format!("plan {}", file.display());
        let status = cluster.json(0, "status");
        let leader = (0..3).find(|&node| status["nodes"][node]["leads"] == true).unwrap();
        assert_eq!(cluster.json(leader, &plan), expected);
        // Only the leader knows that the failback need not wait.
        expected["moves"][0]["waits_for"] = json!("return-home-after");
        assert_eq!(cluster.json((leader + 1) % 3, &plan), expected);

        cluster.kill(0);
        let check = format!("check {}", file.display());
        let right = json!({
            "version": 1, "file": file, "right": true, "wrong": [], "warnings": [],
            "fence": { "uses": "packets", "why": null }, "key": key,
        });
        let mut checked = cluster.json(0, &check);
        let timing = checked.as_object_mut().unwrap().remove("timing").unwrap();
        assert_eq!(
            (checked, &timing["name"], &timing["failover_ms"]),
            (right, &json!("normal"), &json!(433))
        );
        std::fs::write(&file, text.replace("\"lo\"", "\"eth7\"")).unwrap();
        let said = cluster.standin(0, &check);
        assert_eq!(said.status, 78);
        let wrong = format!("{}:3: there is no interface eth7 here (expected one of lo)\n", file.display());
        assert_eq!(said.out, wrong);
        std::fs::write(&file, text.replace("\"lo\"", "[\"lo\", \"eth7\"]")).unwrap();
        let warnings = ["there is no interface eth7 here: it will be used when it appears"];
        assert_eq!(cluster.json(0, &check)["warnings"], json!(warnings));
    });
}

/// The leader keeps an address where it was moved to, whatever the file prefers.
#[test]
fn a_plan_leaves_addresses_where_operators_moved_them() {
    in_namespace(|| {
        let cluster = Cluster::start("plan-moved", &[]);
        let section = |last: u8| {
            format!(
                "[[address]]\naddress = '192.168.100.{last}/24'\ninterface = 'lo'\nprefer = ['127.0.0.1']\n"
            )
        };
        let nodes = "nodes = ['127.0.0.1', '127.0.0.3', '127.0.0.2']\nkey-file = '/etc/standin/key'\n";
        let file = cluster.base(0).join("standin.toml");
        let text = format!("{nodes}{}{}[placement]\nreturn-home = true\n", section(1), section(2));
        std::fs::write(&file, text).unwrap();
        for address in ["192.168.100.1", "192.168.100.2"] {
            assert_eq!(cluster.standin(1, &format!("move {address} 0")).status, 0);
        }
        assert_eq!(cluster.standin(1, "move 192.168.100.1 2").status, 0);
        for node in 0..3 {
            let moves = cluster.json(node, &format!("plan {}", file.display()))["moves"].take();
            let moved: Vec<_> = moves.as_array().unwrap().iter().map(|one| &one["address"]).collect();
            assert_eq!(moved, ["192.168.100.3"], "only the one that is in no section: {moves}");
        }
    });
}

/// One of the nodes leads.
#[test]
fn an_address_that_is_moved_to_its_own_node_stays_there() {
    in_namespace(|| {
        let cluster = Cluster::start("move-here", &["--quorum"]);
        let mut text =
            "nodes = ['127.0.0.1', '127.0.0.2', '127.0.0.3']\nkey-file = '/etc/standin/key'\n".to_owned();
        for held in cluster.json(0, "addresses")["addresses"].as_array().unwrap() {
            let (address, node) = (held["address"].as_str().unwrap(), held["node"].as_u64().unwrap());
            let other = (node + 1) % 3 + 1;
            text += &format!(
                "[[address]]\naddress = '{address}/24'\ninterface = 'lo'\nprefer = ['127.0.0.{other}']\n"
            );
            assert_eq!(cluster.standin(0, &format!("move {address} {node}")).status, 0);
        }
        let file = cluster.base(0).join("standin.toml");
        std::fs::write(&file, text + "[placement]\nreturn-home = true\n").unwrap();
        let plan = cluster.json(0, &format!("plan {}", file.display()));
        assert_eq!(plan["moves"], json!([]), "{plan}");
    });
}
