//! One address among 200, beyond the first 50 rows: its downtime is a tight upper bound of the true one, and its whole
//! history can be read by mouse, touch and keyboard.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde_json::Value;
use standin_testbed::{Client, Testbed, assert_in_time, comes_true};

use super::large_cluster::{
    self, CHECK_INTERVAL, GROUPS, addresses_of, assert_fits, check_name, fail_check, holder_of, node_name,
    page_of, repair_check, search, wait_for_answer, wait_until_served,
};
use super::{get_json, on_client};
use crate::browser::{Browser, Key, Screen};
use crate::common::bed::{served_by_any, wait};
use crate::{ALL, LIMIT, NODES, STANDIN, shell, wait_out_start_up, wait_until_healthy};

/// The only address of the last group.
const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 78, 80, 1);
const OUTAGE: Duration = Duration::from_secs(12);
const FAILOVERS: usize = 3;
/// The history joins equal moves that are at most two seconds apart.
const MOVES_APART: Duration = Duration::from_millis(2_100);
const CLIENT_INTERVAL: Duration = Duration::from_millis(5);
/// How far the daemon's times may be from the test's: a downtime below this is shown as "< 0.1 s".
const RESOLUTION: Duration = Duration::from_millis(100);

/// A time in which the address had no working service. The client cannot tell its beginning, since the test's
/// responders do not fail with the check.
struct Failure {
    /// The holder's check began to fail at some time in this range.
    began: Range<Instant>,
    /// The client's first answer from a healthy node.
    ended: Instant,
}

#[test]
#[ignore = "slow: 60 moves, an outage and three failovers"]
fn slow_an_address_beyond_the_first_rows_has_its_true_downtime_and_its_whole_history() {
    let Some(bed) = &large_cluster::start("page-address", NODES) else { return };
    wait_out_start_up(bed, &ALL);
    let client = &Client::precise(bed, &[ADDRESS], CLIENT_INTERVAL).unwrap();
    served_by_any(client, &ALL, LIMIT);

    on_client(&bed.space("client"), || {
        move_groups_one_by_one(bed);
        let mut failures = vec![fail_everywhere(bed, client)];
        let mut route = vec![answering_node(client)];
        for _ in 0..FAILOVERS {
            failures.push(fail_over(bed, client));
            route.push(answering_node(client));
        }

        let browser = &mut Browser::open(&page_of(0), Screen::LAPTOP);
        wait_for_answer(browser);
        its_row_is_on_the_second_page(browser);
        the_search_filters_the_moves(browser);
        let history = the_mouse_opens_its_history(browser, &route);
        the_link_opens_it_on_another_node(browser, &history);
        the_keyboard_opens_it(browser, &history);
        a_finger_opens_it(browser, &history);
        each_failure_has_a_tight_upper_bound(&failures);
    });
}

/// Gives each group of IPv4 addresses a history, and so a row, of its own.
fn move_groups_one_by_one(bed: &Testbed) {
    let mut next_move_from = [Instant::now(); NODES];
    for address in (0..GROUPS).map(|group| addresses_of(group)[0]).filter(IpAddr::is_ipv4) {
        let holder = holder_of(address).unwrap();
        sleep(next_move_from[holder].saturating_duration_since(Instant::now()));
        shell(bed, 0, &format!("{STANDIN} move {address} {}", (holder + 1) % NODES));
        next_move_from[holder] = Instant::now() + MOVES_APART;
    }
    wait_until_served();
}

fn fail_everywhere(bed: &Testbed, client: &Client) -> Failure {
    // The holder comes last, so that the address cannot move to a node whose service still works.
    let holder = answering_node(client);
    for node in ALL.into_iter().filter(|node| *node != holder) {
        fail_check(bed, node);
    }
    let began = fail_holder(bed, holder);
    wait(LIMIT, || client.answers(ADDRESS).is_none(), || "the address is still served".into());
    sleep(OUTAGE);

    let silent = Instant::now();
    for node in ALL {
        repair_check(bed, node);
    }
    wait_until_healthy(bed, &ALL);
    wait_until_served();
    Failure { began, ended: first_answer_after(client, silent) }
}

fn fail_over(bed: &Testbed, client: &Client) -> Failure {
    let holder = answering_node(client);
    let began = fail_holder(bed, holder);
    let others: Vec<usize> = ALL.into_iter().filter(|node| *node != holder).collect();
    served_by_any(client, &others, LIMIT);
    let ended = first_answer_after(client, client.last_answer_of(holder).unwrap());

    repair_check(bed, holder);
    wait_until_healthy(bed, &ALL);
    wait_until_served();
    Failure { began, ended }
}

fn fail_holder(bed: &Testbed, holder: usize) -> Range<Instant> {
    let before = Instant::now();
    fail_check(bed, holder);
    before..Instant::now()
}

fn first_answer_after(client: &Client, time: Instant) -> Instant {
    answering_node(client);
    client.silences(ADDRESS, time, Instant::now(), Duration::ZERO)[0].to
}

fn answering_node(client: &Client) -> usize {
    let mut node = None;
    let is_answered = comes_true(LIMIT, || {
        node = client.answers(ADDRESS);
        node.is_some()
    });
    assert_in_time!(is_answered, "no node answers");
    node.unwrap()
}

/// A downtime counts from the start of the check's last successful run, which is less than one interval before the
/// failure.
fn each_failure_has_a_tight_upper_bound(failures: &[Failure]) {
    let events = events_on(0);
    assert_eq!(events.len(), failures.len() + 2, "besides them, it was placed and moved once: {events:#?}");

    for (event, failure) in events.iter().zip(failures.iter().rev()) {
        let shown = downtime_of(event);
        let shortest = failure.ended.duration_since(failure.began.end);
        let longest = failure.ended.duration_since(failure.began.start);
        let end = Duration::from_millis(event["time"].as_u64().unwrap()) + shown;
        let answered = (SystemTime::now() - failure.ended.elapsed()).duration_since(UNIX_EPOCH).unwrap();
        let lag_ms = (answered.as_secs_f64() - end.as_secs_f64()) * 1e3;
        println!(
            "at most {shown:.3?} for {shortest:.3?} to {longest:.3?}; answered {lag_ms:.0} ms after its end"
        );

        assert_eq!(event["downtime"]["kind"], "at_most", "{event}");
        assert_in_time!(shown + CLIENT_INTERVAL >= shortest, "{shown:?} for at least {shortest:?}");
        assert_in_time!(shown <= longest + CHECK_INTERVAL + RESOLUTION, "{shown:?} for at most {longest:?}");
    }
}

fn events_on(node: usize) -> Vec<Value> {
    get_json(node, &format!("/page.json?address={ADDRESS}"))["moves"].as_array().cloned().unwrap_or_default()
}

fn downtime_of(event: &Value) -> Duration {
    Duration::from_micros(event["downtime"]["micros"].as_u64().unwrap_or_default())
}

/// The total is the sum of the events, rounded up. The latest of them may still change with another node's report.
#[track_caller]
fn assert_shows_total(browser: &mut Browser, selector: &str) {
    let sum = || {
        let total: Duration = events_on(0).iter().map(downtime_of).sum();
        let tenths = total.as_micros().div_ceil(100_000);
        format!("≤ {}.{} s", tenths / 10, tenths % 10)
    };
    let is_sum = comes_true(LIMIT, || browser.text(selector) == sum());
    assert!(is_sum, "{} instead of {}", browser.text(selector), sum());
}

fn row_of_address(table: &str) -> String {
    format!("{table} tr:has(a[href='#address={ADDRESS}'])")
}

fn its_row_is_on_the_second_page(browser: &mut Browser) {
    assert_fits(browser, "address-overview");
    assert_eq!(browser.texts("#addresses tbody tr").len(), 50);
    assert_eq!(browser.texts(&row_of_address("#addresses")), [""; 0]);

    browser.click("#next-rows");
    browser.find(&row_of_address("#addresses"));
    assert_shows_total(browser, &format!("{} .downtime", row_of_address("#addresses")));
}

fn the_search_filters_the_moves(browser: &mut Browser) {
    search(browser, &ADDRESS.to_string());
    assert_fits(browser, "address-search");
    assert_shows_total(browser, "#addresses .downtime");

    let moves = browser.texts("#moves tbody tr");
    assert!(moves.len() >= FAILOVERS + 2, "{moves:?}");
    assert_eq!(browser.texts(&row_of_address("#moves")), moves, "each move names the address");

    let label = browser.text("#moves button.more");
    browser.click("#moves button.more");
    wait_for_answer(browser);
    assert_eq!(label, format!("and {} more", browser.texts("#moves .rest a.address").len()));
}

/// The events of the chosen address, once they are drawn: the words of each row.
#[track_caller]
fn read_history(browser: &mut Browser) -> Vec<String> {
    browser.find("#history tbody tr");
    wait_for_answer(browser);
    assert_eq!(browser.text("#chosen-title"), ADDRESS.to_string());

    let words = |row: &String| Vec::from_iter(row.split_whitespace()).join(" ");
    browser.texts("#history tbody tr").iter().map(words).collect()
}

fn the_mouse_opens_its_history(browser: &mut Browser, route: &[usize]) -> Vec<String> {
    let search_link = browser.url();
    browser.click("#addresses a.address");
    let history = read_history(browser);
    assert_fits(browser, "address-history");
    assert_shows_total(browser, "#chosen-row .downtime");

    for (event, hosts) in history.iter().zip(route.windows(2).rev()) {
        assert!(event.contains(&format!("{} → {}", node_name(hosts[0]), node_name(hosts[1]))), "{event}");
        assert!(event.contains(&format!("{} is down", check_name())), "{event}");
    }
    assert_eq!(history.iter().filter(|event| event.contains("moved by hand")).count(), 1, "{history:#?}");
    assert!(history.last().unwrap().contains("placed on"), "{history:#?}");

    browser.back();
    wait_for_answer(browser);
    assert_eq!(browser.url(), search_link);
    assert_eq!(browser.text("#found"), "Found 1 address.");

    browser.forward();
    assert_eq!(read_history(browser), history);
    history
}

fn the_link_opens_it_on_another_node(browser: &mut Browser, history: &[String]) {
    browser.click("#ranges [data-minutes='15']");
    let link = browser.url();
    assert_eq!(link, format!("{}#address={ADDRESS}&period=15", page_of(0)));

    browser.reload();
    assert_eq!(read_history(browser), history);

    wait(LIMIT, || events_on(1) == events_on(0), || format!("{:?}\n{:?}", events_on(0), events_on(1)));
    browser.go_to(&link.replace(&page_of(0), &page_of(1)));
    assert_eq!(read_history(browser), history);
    assert_eq!(browser.text("#ranges [aria-pressed=true]"), "15 min");

    let title = browser.evaluate("document.title");
    assert!(title.as_str().unwrap().contains(&format!(" · {ADDRESS} · {} · ", node_name(1))), "{title}");
}

/// Presses Tab until the focus is on a match.
#[track_caller]
fn tab_to(browser: &mut Browser, selector: &str) {
    for _ in 0..20 {
        if has_focus(browser, selector) {
            return;
        }
        browser.press(Key::Tab);
    }
    panic!("Tab does not reach {selector}");
}

fn has_focus(browser: &mut Browser, selector: &str) -> bool {
    browser.evaluate(&format!("document.activeElement.matches({selector:?})")) == true
}

fn the_keyboard_opens_it(browser: &mut Browser, history: &[String]) {
    browser.go_to(&page_of(0));
    wait_for_answer(browser);
    tab_to(browser, "#search");
    browser.type_text(&format!("{ADDRESS}/16"));
    browser.press(Key::Enter);
    assert_eq!(read_history(browser), history);

    tab_to(browser, "#back");
    browser.press(Key::Enter);
    browser.find("#addresses a.address");
    wait_for_answer(browser);
    assert!(has_focus(browser, "#addresses a.address"), "the focus has not returned to the address");

    tab_to(browser, "#moves button.more");
    browser.press(Key::Char(' '));
    browser.find("#moves .rest");
    assert!(has_focus(browser, "#moves button.more"), "opening a list has lost the focus");

    browser.press(Key::Enter);
    wait_for_answer(browser);
    assert_eq!(browser.texts("#moves .rest"), [""; 0]);

    tab_to(browser, &format!("#moves a[href='#address={ADDRESS}']"));
    browser.press(Key::Enter);
    assert_eq!(read_history(browser), history);
}

fn a_finger_opens_it(browser: &mut Browser, history: &[String]) {
    browser.set_screen(Screen::PHONE);
    browser.go_to(&page_of(0));
    wait_for_answer(browser);
    assert_fits(browser, "address-overview");
    let nodes_top = browser.evaluate("document.getElementById('nodes').getBoundingClientRect().top");
    assert!(
        nodes_top.as_f64().unwrap() < f64::from(4 * Screen::PHONE.height),
        "the nodes begin at {nodes_top}"
    );

    browser.tap("#all-rows");
    assert_eq!(browser.texts("#addresses tbody tr").len(), 50);
    browser.tap("#next-rows");
    browser.tap(&format!("#addresses a[href='#address={ADDRESS}']"));
    assert_eq!(read_history(browser), history);
    assert_fits(browser, "address-history");

    browser.tap("#back");
    browser.find(&row_of_address("#addresses"));
    assert!(browser.url().ends_with("#page=2"), "{}", browser.url());
}
