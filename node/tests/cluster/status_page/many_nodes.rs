//! The search and the layout, in a large cluster of which 3 of 20 nodes run.

use std::net::IpAddr;

use serde_json::json;
use standin_testbed::{Testbed, assert_in_time};

use super::large_cluster::{
    self, addresses_of, assert_fits, count_held_by, fail_check, group_name, holder_of, node_name, page_of,
    search, wait_for_answer, wait_until_served,
};
use super::on_client;
use crate::LIMIT;
use crate::browser::{Browser, Screen, Theme};
use crate::common::bed::wait;

const NODES: usize = 20;

/// For each node whose state is one word, the number of lines that this takes.
const LINES_OF_STATES: &str = "[...document.querySelectorAll('#nodes strong')]
  .filter(state => /^\\w+$/.test(state.textContent))
  .map(state => { const range = new Range(); range.selectNodeContents(state); return range.getClientRects().length; })";

/// The lowest contrast of any text on a grey page, as WCAG defines it.
const LOWEST_CONTRAST: &str = "{
  const channels = colour => colour.match(/[\\d.]+/g).map(Number);
  const grey = colour => { const [red, green, blue] = channels(colour); return (.2126 * red + .7152 * green + .0722 * blue) / 255; };
  const luminance = grey => grey <= .04045 ? grey / 12.92 : ((grey + .055) / 1.055) ** 2.4;
  const styles = element => element ? [getComputedStyle(element), ...styles(element.parentElement)] : [];
  const contrast = element => {
    const background = grey(styles(element).find(style => channels(style.backgroundColor)[3] !== 0).backgroundColor);
    const opacity = styles(element).reduce((product, style) => product * style.opacity, 1);
    const text = background + opacity * (grey(getComputedStyle(element).color) - background);
    return (luminance(Math.max(text, background)) + .05) / (luminance(Math.min(text, background)) + .05);
  };
  const hasText = element => element.checkVisibility() && [...element.childNodes].some(node => node.data?.trim());
  Math.min(...[...document.querySelectorAll('.fades *')].filter(hasText).map(contrast));
}";

#[test]
#[ignore = "slow: many searches in Chromium"]
fn slow_the_page_of_twenty_nodes_with_long_names_fits_and_finds_what_people_type() {
    let Some(bed) = &large_cluster::start("page-nodes", NODES) else { return };
    on_client(&bed.space("client"), || {
        let long_address = addresses_of(4)[0];
        fail_over(bed, long_address);

        let browser = &mut Browser::open(&page_of(0), Screen::LAPTOP);
        for screen in [Screen::LAPTOP, Screen::PHONE] {
            browser.set_screen(screen);
            browser.go_to(&page_of(0));
            wait_for_answer(browser);
            the_overview_fits(browser);
            a_group_can_be_opened_and_its_history_fits(browser);
            a_shared_link_shows_its_address_on_the_first_screen(browser);
        }

        browser.set_screen(Screen::LAPTOP);
        browser.go_to(&page_of(0));
        an_address_is_found_in_every_spelling(browser);
        groups_and_networks_are_found(browser);
        nodes_are_found_by_name_and_address(browser, holder_of(long_address).unwrap());
        other_text_finds_nothing(browser);
        a_broken_link_is_explained(browser);
        the_page_of_a_dead_daemon_stays_readable(bed, browser);
    });
}

/// Gives the page moves with a long cause, and a node with a failed check.
fn fail_over(bed: &Testbed, address: IpAddr) {
    let holder = holder_of(address).unwrap();
    fail_check(bed, holder);
    wait(LIMIT, || count_held_by(holder) == 0, || format!("node {holder} keeps its addresses"));
    wait_until_served();
}

fn the_overview_fits(browser: &mut Browser) {
    assert_fits(browser, "nodes-overview");
    assert_eq!(browser.texts("#nodes > li").len(), NODES);
    assert!(browser.text("#moves").contains(&large_cluster::check_name()), "{}", browser.text("#moves"));

    let lines: Vec<usize> = serde_json::from_value(browser.evaluate(LINES_OF_STATES)).unwrap();
    assert_eq!(lines.iter().max(), Some(&1), "a word is broken in two");

    let title = browser.evaluate("document.title");
    let ending = format!(" · 10.78.1.1 and 199 more · {} · Standin", node_name(0));
    assert!(title.as_str().unwrap().ends_with(&ending), "{title}");
}

fn a_group_can_be_opened_and_its_history_fits(browser: &mut Browser) {
    let members: Vec<String> = addresses_of(4).iter().map(IpAddr::to_string).collect();
    search(browser, &group_name(4));
    assert_eq!(browser.texts("#addresses a.address"), members[..3]);

    browser.choose("#addresses td:first-child button.more");
    wait_for_answer(browser);
    assert_eq!(browser.texts("#addresses a.address"), members);

    browser.choose("#addresses [data-label='Can take over'] button.more");
    let row = browser.text("#addresses tbody tr");
    for node in 0..NODES {
        assert!(row.contains(&node_name(node)), "node {node} is missing: {row}");
    }
    assert_fits(browser, "nodes-group");

    let last = browser.find_text("#addresses a.address", &members[5]);
    browser.choose_at(last);
    browser.find_text("#history", &large_cluster::check_name());
    assert_eq!(browser.text("#chosen-title"), members[5]);
    assert_fits(browser, "nodes-history");
}

fn a_shared_link_shows_its_address_on_the_first_screen(browser: &mut Browser) {
    let link = browser.url();
    browser.go_to(&link);
    wait_for_answer(browser);
    let is_in_sight = "document.getElementById('chosen-title').getBoundingClientRect().bottom < innerHeight";
    assert_eq!(browser.evaluate(&format!("scrollY === 0 && {is_in_sight}")), true);

    browser.choose("#details summary");
    browser.find_text("#findings dd", &node_name(NODES - 1));
}

#[track_caller]
fn assert_finds_only(browser: &mut Browser, typed: &str, address: &str) {
    search(browser, typed);
    assert_eq!(browser.texts("#addresses a.address"), [address], "{typed:?}");
    assert_eq!(browser.text("#found"), "Found 1 address.", "{typed:?}");
}

fn an_address_is_found_in_every_spelling(browser: &mut Browser) {
    for typed in [
        "10.78.73.6",
        " 10.78.73.6 ",
        "10.78.73.6/16",
        "10.78.73.6:443",
        "https://10.78.73.6/shop",
        "::ffff:10.78.73.6",
    ] {
        assert_finds_only(browser, typed, "10.78.73.6");
    }

    for typed in [
        "FD78::73:2",
        "fd78::73:2/64",
        "[fd78::73:2]",
        "[fd78::73:2]:443",
        "fd78::73:2%eth1",
        "fd78:0:0:0:0:0:73:2",
        "fd78:0000:0000:0000:0000:0000:0073:0002",
    ] {
        assert_finds_only(browser, typed, "fd78::73:2");
    }
}

fn groups_and_networks_are_found(browser: &mut Browser) {
    assert_finds_only(browser, &group_name(79), "10.78.80.1");
    assert_finds_only(browser, "SHOP79", "10.78.80.1");

    search(browser, "10.78.73.0/24");
    assert_eq!(browser.text("#found"), "Found 6 addresses.");
}

/// The holder has taken addresses over.
fn nodes_are_found_by_name_and_address(browser: &mut Browser, holder: usize) {
    for typed in [node_name(holder), format!("lb{holder:02}"), format!("10.77.0.{}", holder + 1)] {
        search(browser, &typed);
        let expected = format!("Found {} addresses and 1 node.", count_held_by(holder));
        assert_eq!(browser.text("#found"), expected, "{typed}");
        assert_eq!(browser.texts("#nodes .host"), [node_name(holder)], "{typed}");

        let moves = browser.texts("#moves tbody tr");
        assert!(!moves.is_empty(), "{typed}");
        assert!(moves.iter().all(|row| row.contains(&node_name(holder))), "{typed}: {moves:?}");
    }

    // It is a part of the addresses of ten other nodes.
    search(browser, "10.77.0.1");
    assert_eq!(browser.texts("#nodes .host"), [node_name(0)]);

    search(browser, "10.77.0.20");
    assert_eq!(browser.text("#found"), "Found 1 node.");
    assert_eq!(browser.texts("#nodes .host"), [node_name(19)]);
}

fn other_text_finds_nothing(browser: &mut Browser) {
    for typed in ["10.78.73.7", "<b>&%#ü"] {
        search(browser, typed);
        assert_eq!(browser.text("#found"), format!("Nothing matches “{typed}”."));
        assert_eq!(browser.texts("#overview a.address[href^='#']"), [""; 0]);

        browser.reload();
        wait_for_answer(browser);
        assert_eq!(browser.evaluate("document.getElementById('search').value"), json!(typed));
    }
}

fn a_broken_link_is_explained(browser: &mut Browser) {
    for (address, note) in [("%", "not an IP address"), ("10.78.73.7", "not configured")] {
        browser.go_to(&format!("{}#address={address}", page_of(0)));
        wait_for_answer(browser);
        assert!(browser.text("#chosen-note").contains(note), "{}", browser.text("#chosen"));
    }

    browser.click("#back");
    wait_for_answer(browser);
    assert_eq!(browser.text("#address-count"), "200");
}

fn the_page_of_a_dead_daemon_stays_readable(bed: &Testbed, browser: &mut Browser) {
    bed.kill(0).unwrap();
    let is_grey = browser.comes_true("document.getElementById('no-data').ariaHidden === 'false'");
    assert_in_time!(is_grey, "{}", browser.text("body"));
    let reason = browser.text("#no-data-reason");
    assert!(reason.starts_with("the daemon does not answer"), "{reason}");

    for theme in [Theme::Dark, Theme::Light] {
        browser.set_theme(theme);
        browser.screenshot("nodes-stale");
        let contrast = browser.evaluate(LOWEST_CONTRAST).as_f64().unwrap();
        assert!(contrast >= 4.5, "{theme:?}: {contrast}");
    }
}
