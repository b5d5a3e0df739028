//! What a search finds, the history of a chosen address, pages of rows, and lists that open.

use standin_cluster::PathStatus;

use super::*;

const IPV6: &str = "2001:db8::a:1";

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

/// 200 addresses in 80 groups and one of IPv6. The first 56 have moved one by one to `Web10`, and `witness` serves nothing.
fn large_cluster() -> (Snapshot, Past) {
    let mut story = Story::begin((0..200).map(address).chain([ip(IPV6)]));
    for number in 0..56 {
        story.fail_over(address(number), 1, 200 + 10 * u64::from(number), 1);
    }

    let mut status = story.status();
    for (number, address) in status.addresses.iter_mut().take(200).enumerate() {
        address.group = Some(format!("Shop-{}", number % 80));
    }
    for (node, name) in status.nodes.iter_mut().zip(["web1", "Web10", "witness"]) {
        node.host_name = Some(name.to_owned().try_into().unwrap());
    }
    status.nodes[1].paths.push(PathStatus { local: ip("fd00::1"), remote: ip("fd00::2"), up: true });
    (snapshot(status), story.past())
}

fn answer((snapshot, past): &(Snapshot, Past), view: &View) -> Value {
    Page::new(snapshot, past).answer(snapshot, past, view)
}

fn search(cluster: &(Snapshot, Past), typed: &str) -> Value {
    answer(cluster, &View { search: Some(typed.into()), ..View::default() })
}

fn rows(page: &Value) -> &[Value] {
    page["rows"].as_array().unwrap()
}

fn moves(page: &Value) -> &[Value] {
    page["moves"].as_array().unwrap()
}

#[track_caller]
fn assert_all_find(spellings: &[&str], address: &str) {
    let cluster = large_cluster();
    for typed in spellings {
        let page = search(&cluster, typed);

        assert_eq!(page["found"], json!({ "addresses": 1, "nodes": [] }), "{typed}");
        assert_eq!(page["rows"][0]["addresses"]["listed"], json!([address]), "{typed}");
    }
}

#[test]
fn an_ipv4_address_is_found_as_people_type_it() {
    let spellings = [
        "10.78.0.1",
        " 10.78.0.1 ",
        "10.78.0.1/24",
        "10.78.0.1/32",
        "10.78.0.1/",
        "10.78.0.1:443",
        "[10.78.0.1]",
        "\"10.78.0.1/16\",",
        "10.78.0.1.",
        "010.078.000.001",
        "HTTPS://10.78.0.1:8443/24",
        "::ffff:10.78.0.1",
    ];
    assert_all_find(&spellings, "10.78.0.1");
}

#[test]
fn an_ipv6_address_is_found_in_any_spelling() {
    let spellings = [
        "2001:DB8::A:1",
        "2001:0db8:0000:0000:0000:0000:000a:0001",
        "2001:db8::0.10.0.1",
        "2001:db8::a:1/64",
        "2001:db8::a:1%eth0",
        "2001:db8::a:1:443",
        "[2001:db8::a:1]",
        "[2001:db8:0::a:1]:443",
        "http://[2001:db8::a:1]:80/",
        "[2001:0db8:0000",
        "::a:1",
        "2001:db8::/32",
    ];
    assert_all_find(&spellings, IPV6);
}

#[test]
fn a_network_or_a_part_finds_several_addresses_and_an_absent_address_none() {
    let cluster = large_cluster();

    for (typed, count) in [
        ("10.78.0.64/26", 64),
        ("10.78.0.0/16", 200),
        (".0.19", 11),
        ("10.78.1.1", 0),
        ("10.78.1.1/8", 0),
        ("[2001:db8::a]", 0),
        ("\"", 0),
    ] {
        assert_eq!(search(&cluster, typed)["found"]["addresses"], count, "{typed}");
    }
}

#[test]
fn a_network_with_a_node_finds_only_the_addresses_in_it() {
    let inside = ip("10.0.0.100");
    let mut story = Story::begin([inside, ADDRESS]);
    story.fail_over(ADDRESS, 1, 150, 2);

    let page = search(&(snapshot(story.status()), story.past()), "10.0.0.0/24");

    assert_eq!(page["found"]["addresses"], 1);
    assert_eq!(page["rows"][0]["addresses"]["listed"], json!([inside]));
    assert_eq!(page["moves"], json!([]));
}

#[test]
fn every_group_is_found_although_the_rows_have_no_room_for_groups() {
    let cluster = large_cluster();
    assert_eq!(answer(&cluster, &View::parse("page=2"))["rows"][6]["description"], "");

    for group in 0..80 {
        let page = search(&cluster, &format!("SHOP-{group}"));

        assert_eq!(page["found"]["addresses"], if group < 40 { 3 } else { 2 });
        assert_eq!(page["rows"][0]["description"], format!("Shop-{group}"));
    }
    assert_eq!(search(&cluster, "shop")["found"]["addresses"], 200);
}

#[test]
fn a_node_is_found_by_its_name_or_any_of_its_addresses() {
    let cluster = large_cluster();

    for (spellings, found) in [
        (["web1", "WEB1.example.net", "10.0.0.1:4381", "fd00::1"], json!({ "addresses": 145, "nodes": [0] })),
        (
            ["web10", "http://web10:4381/", "10.0.0.2", "[fd00:0::2]"],
            json!({ "addresses": 56, "nodes": [1] }),
        ),
        (["witness", "wit", "10.0.0.3", "10.0.0.3/24"], json!({ "addresses": 0, "nodes": [2] })),
    ] {
        for typed in spellings {
            assert_eq!(search(&cluster, typed)["found"], found, "{typed}");
        }
    }
}

#[test]
fn no_text_makes_a_search_or_a_link_panic_or_find_what_is_not_there() {
    let cluster = (snapshot(one_failover().status()), one_failover().past());

    for seed in 0..500 {
        let text = odd_text(seed);
        let chosen = answer(&cluster, &View { address: Some(text.clone()), ..View::default() });

        assert_eq!(rows(&chosen).len(), usize::from(chosen["chosen"] == json!(ADDRESS)), "{text}");
        assert_eq!(search(&cluster, &format!("x{text}x"))["found"]["nodes"], json!([]), "{text}");
        search(&cluster, &text);
    }
}

#[test]
fn a_search_filters_the_moves_before_the_latest_are_taken() {
    let cluster = large_cluster();

    let addresses = |typed| {
        let page = search(&cluster, typed);
        Value::from_iter(moves(&page).iter().map(|one_move| one_move["addresses"]["listed"][0].clone()))
    };
    assert_eq!(addresses("10.78.0.1"), json!([address(1)]));
    assert_eq!(addresses("shop-2"), json!([address(2)]));
    assert_eq!(addresses("10.78.0.2/31"), json!([address(3), address(2)]));
    assert_eq!(addresses("witness"), json!([]));
    assert_eq!(addresses("web1")[19], json!(address(36)));
}

/// Ten addresses have moved together. The last was down for 900 ms, and the others for 500.
fn joint_move() -> (Snapshot, Past) {
    let mut story = Story::begin((0..10).map(address));
    let failover = |number, millis| story.failover(address(number), 1, 150, Duration::from_millis(millis));
    let quick = (0..9).map(|number| failover(number, 500)).collect();
    let slow = vec![failover(9, 900)];

    // One record would keep only a bound for all ten.
    story.record(quick);
    story.record(slow);
    (snapshot(story.status()), story.past())
}

#[test]
fn an_address_that_is_found_alone_has_its_own_downtime() {
    let cluster = joint_move();
    let all = answer(&cluster, &View::default());
    let alone = search(&cluster, "10.78.0.7");

    assert_eq!(*total(&all["rows"][0]), json!({ "kind": "at_most", "micros": 900_000 }));
    assert_eq!(all["moves"][0]["downtime"]["micros"], 900_000);
    assert_eq!(all["moves"][0]["downtime_of"], "the longest of 10");

    let own = json!({ "kind": "exact", "micros": 500_000 });
    assert_eq!(*total(&alone["rows"][0]), own);
    assert_eq!(alone["moves"][0]["downtime"], own);
    assert_eq!(alone["moves"][0]["downtime_of"], "of 10.78.0.7");
    assert_eq!(alone["moves"][0]["addresses"]["listed"], json!([address(7)]));
}

#[test]
fn a_row_whose_addresses_arrived_at_different_times_has_been_served_for_at_least_the_shorter() {
    let page = answer(&joint_move(), &View::default());

    assert_eq!(page["rows"][0]["since"], 150_900);
    assert_eq!(page["rows"][0]["at_least"], true);
}

#[test]
fn the_list_of_a_row_or_a_move_opens_by_its_key() {
    let cluster = joint_move();
    let closed = answer(&cluster, &View::default());

    for table in ["rows", "moves"] {
        let list = &closed[table][0]["addresses"];
        assert_eq!(list["more"], 7);
        assert_eq!(list["rest"], Value::Null);

        let open = answer(&cluster, &View::parse(&format!("open={}", list["key"].as_str().unwrap())));
        assert_eq!(open[table][0]["addresses"]["rest"], json!(Vec::from_iter((3..10).map(address))));
    }
}

#[test]
fn the_rows_past_the_fiftieth_are_on_the_next_page() {
    let cluster = large_cluster();

    let first = answer(&cluster, &View::default());
    let last = answer(&cluster, &View::parse("page=99"));

    assert_eq!(first["paging"], json!({ "page": 1, "before": 0, "after": 7 }));
    assert_eq!(last["paging"], json!({ "page": 2, "before": 50, "after": 0 }));
    assert_eq!(rows(&last).len(), 7);
}

#[test]
fn a_chosen_address_has_all_its_events_with_their_causes() {
    let mut story = Story::begin([address(0), address(1)]);
    story.fail_over(address(0), 2, 500, 7);
    for round in 1..=300 {
        story.fail_over(address(1), round % 2, 1_000 + 10 * u64::from(round), 2);
    }

    let page = story.view("address=10.78.0.1%2F24");

    assert_eq!(page["chosen"], "10.78.0.1");
    assert_eq!(*total(&page["rows"][0]), figure("exact", 600));
    let (placement, failovers) = moves(&page).split_last().unwrap();
    assert_eq!(placement["downtime"], Value::Null);
    assert_eq!(failovers.len(), 300);
    for (failover, round) in failovers.iter().rev().zip(1..) {
        assert_eq!(failover["time"], (1_000 + 10 * round) * 1_000);
        assert_eq!(failover["to"], round % 2);
        assert_eq!(failover["why"], "its holder was lost");
        assert_eq!(failover["downtime"], figure("exact", 2));
    }
}

#[test]
fn a_removed_address_keeps_its_history_and_can_be_found() {
    let cluster = (snapshot(three_nodes()), one_failover().past());

    let chosen = answer(&cluster, &View::parse("address=192.0.2.10"));

    assert!(rows(&chosen).is_empty());
    assert_eq!(moves(&chosen).len(), 2);
    assert_eq!(moves(&search(&cluster, "192.0.2.10")).len(), 1);
}

#[test]
fn an_unserved_address_is_found_by_its_unit() {
    let mut status = status_with_secrets();
    status.addresses[0].node = None;

    let page = search(&(snapshot(status), one_failover().past()), "mail.service");

    assert_eq!(page["found"], json!({ "addresses": 1, "nodes": [] }));
}

#[test]
fn a_search_finds_no_private_text() {
    let cluster = (snapshot(status_with_secrets()), one_failover().past());

    let page = search(&cluster, "secret");

    assert_eq!(page["found"], json!({ "addresses": 0, "nodes": [] }));
    assert!(moves(&page).is_empty());
}
