//! A reader finds the cause on a page in Chromium, with real clicks, taps and keys.

use std::fs;
use std::path::Path;

use serde_json::json;
use tempfile::TempDir;

use crate::browser::{Browser, Key, Modifier, Screen};
use crate::{run, temporary};

const SCREENS: [Screen; 2] = [Screen::LAPTOP, Screen::PHONE];
const HEADING: &str = "#arrows-heading";
const MESSAGES: &str = "#runs > :first-child [data-message]";
const SEARCH: &str = "#filter-text";
const LANE_NAMES: &str = ".lane > span";

/// The master n2 votes for n4, and then for n5 in the same epoch.
const VOTES_TWICE: &str = "protocol gossip
nodes 6; seed 1
plant votes-twice
set masters 3
set node-timeout 5000
at 3s weather private n5 latency 100ms jitter 0ms loss 0ppm
at 3.1s failover n4 force
at 3.1s failover n5 force
end 5s";

/// A page that lasts as long as this value.
struct Page {
    _directory: TempDir,
    file: String,
}

impl Page {
    /// From a command in which `FILE` stands for the scenario, and `PAGES` for a directory whose index is the page.
    fn write(command: &str, scenario: &str) -> Self {
        let (directory, [scenario_file, file]) = temporary(["story.scn", "index.html"]);
        fs::write(&scenario_file, scenario).unwrap();
        let pages = directory.path().to_str().unwrap();
        let (_, report) = run(&command.replace("PAGES", pages).replace("FILE", &scenario_file));
        assert!(Path::new(&file).exists(), "{report}");
        Self { _directory: directory, file }
    }

    fn of_scenario(scenario: &str) -> Self {
        Self::write("scenario run FILE --no-trace --html PAGES/index.html", scenario)
    }

    fn url(&self) -> String {
        format!("file://{}", self.file)
    }

    fn open(&self, screen: Screen) -> Browser {
        Browser::open(&self.url(), screen)
    }
}

/// 40 addresses of both families, which differ only at their ends.
fn addresses() -> Vec<String> {
    let ipv4 = (100..120).map(|last| format!("192.168.100.{last}"));
    let ipv6 = (10..30).map(|last| format!("2001:db8:1234:5678:9abc:def0:1234:56{last}"));
    ipv4.chain(ipv6).collect()
}

/// 20 names of 63 characters, which differ only in their middle.
fn long_names() -> Vec<String> {
    let name = |host| format!("frontend-loadbalancer-production-{host:02}.frankfurt-1.example.network");
    (0..20).map(name).collect()
}

fn large_cluster(rest: &str) -> String {
    let with_prefix = |address: &String| format!("{address}/{}", if address.contains(':') { 64 } else { 24 });
    let addresses: Vec<_> = addresses().iter().map(with_prefix).collect();
    format!("protocol cluster\nnodes 20\nset invariants false\nset vips {}\n{rest}", addresses.join(","))
}

/// Chooses a button that shows more lanes, which then disappears.
fn show_more(browser: &mut Browser, button: &str) {
    choose_text(browser, "#lanes button", button);
    browser.wait_until(&format!("!element('lanes').textContent.includes('{button}')"));
}

fn choose_text(browser: &mut Browser, selector: &str, text: &str) {
    let point = browser.find_text(selector, text);
    browser.choose_at(point);
}

fn tab_to(browser: &mut Browser, selector: &str) {
    for _ in 0..30 {
        browser.press(Key::Tab);
        if browser.evaluate(&format!("document.activeElement.matches('{selector}')")) == true {
            return;
        }
    }
    panic!("Tab does not reach {selector}");
}

fn number(browser: &mut Browser, script: &str) -> f64 {
    browser.evaluate(script).as_f64().unwrap()
}

/// Nothing is wider than the screen, and no text is wider than its box.
fn assert_nothing_is_cut(browser: &mut Browser) {
    assert_eq!(browser.overflowing("body"), [""; 0]);
    let cut = "[...document.querySelectorAll('.lane > span, .heads button, .row > :last-child, td')]
        .filter(box => box.scrollWidth > box.clientWidth + 1).map(box => box.textContent)";
    assert_eq!(browser.evaluate(cut), json!([]));
}

/// Chooses the links to both ends of each listed outage, and expects messages on both sides of that moment.
fn assert_outages_lead_to_messages(browser: &mut Browser) {
    let outages = browser.texts("#stretches li").len();
    assert!(outages >= 2);

    for outage in 0..outages {
        for (link, end) in [("first", "from"), ("last", "to")] {
            browser.choose(&format!("#stretches li:nth-child({}) small a:{link}-child", outage + 1));
            let time = number(browser, &format!("run.stretches[{outage}].{end}"));
            browser.wait_until(&format!("cursor() === {time} && document.activeElement.id === 'arrows'"));

            let shown = number(browser, "+document.querySelector('.row.current time').textContent") * 1e6;
            assert!((shown - time).abs() <= 100.0, "{shown} is shown instead of {time}");
            assert_eq!(browser.text("#runs .note"), "", "messages are missing at {time}");
            let near = format!("histories[0].messages.filter(({{ time }}) => Math.abs(time - {time}) < 2e5)");
            browser.wait_until(&format!("{near}.some(({{ time }}) => time < {time})"));
            browser.wait_until(&format!("{near}.some(({{ time }}) => time > {time})"));
        }
    }
}

#[test]
#[ignore = "slow: drives Chromium"]
fn slow_a_failure_leads_to_the_vote_and_its_request() {
    let page = Page::of_scenario(VOTES_TWICE);
    for screen in SCREENS {
        let mut browser = page.open(screen);
        assert!(browser.text("#failure").contains(" (n2) voted for n4 and for n5"));
        let at_first = browser.text(HEADING);

        browser.choose("#failure a");
        browser.wait_until("cursor() === run.failure.at");
        assert_ne!(browser.text(HEADING), at_first);

        choose_text(&mut browser, "#failure a", "auth ack");
        browser.wait_until("place.followed && document.activeElement.id === 'arrows'");
        let chain = browser.texts(MESSAGES);
        assert_eq!(chain.len(), 2, "{chain:?}");
        assert!(chain[0].contains("n5 → n2 auth request"), "{chain:?}");
        assert!(chain[1].contains("n2 → n5 auth ack"), "{chain:?}");
        assert!(browser.text("#runs").contains("(n5) in epoch 4"), "the voter's log is missing");

        browser.choose("#node-ids summary");
        browser.wait_until("element('node-ids').open");
        assert_eq!(browser.texts("#node-ids dt"), ["n0", "n1", "n2", "n3", "n4", "n5"]);
        assert_nothing_is_cut(&mut browser);
        browser.screenshot("vote");
    }
}

#[test]
#[ignore = "slow: drives Chromium"]
fn slow_the_search_finds_messages_and_outlasts_reload_and_back() {
    let page = Page::of_scenario(VOTES_TWICE);
    for screen in SCREENS {
        let mut browser = page.open(screen);

        browser.fill(SEARCH, "Auth ack");
        let votes = browser.texts(MESSAGES);
        assert_eq!(votes.len(), 6, "{votes:?}");
        assert_eq!(browser.texts("#messages tbody tr").len(), votes.len());
        browser.screenshot("search");

        browser.choose("#messages tbody a");
        browser.wait_until("place.followed");
        let chain = browser.texts(MESSAGES);
        assert!(chain[0].contains("auth request"), "{chain:?}");

        browser.reload();
        assert_eq!(browser.texts(MESSAGES), chain);
        assert_eq!(browser.evaluate("filter.text.value"), "Auth ack");

        browser.back();
        browser.wait_until("!place.followed");
        assert_eq!(browser.texts(MESSAGES), votes);

        // All keys of the search were one step.
        browser.back();
        browser.wait_until("filter.text.value === ''");
        assert!(browser.text("#runs").contains("pong"));

        browser.fill(SEARCH, "n2->n5 auth");
        assert_eq!(browser.texts(MESSAGES).len(), 1);
    }
}

#[test]
#[ignore = "slow: drives Chromium"]
fn slow_keys_search_follow_and_turn_over_the_messages() {
    let page = Page::of_scenario(VOTES_TWICE);
    let mut browser = page.open(Screen::LAPTOP);

    browser.press(Key::Char('/'));
    browser.type_text("pong");
    let later = browser.texts(MESSAGES);
    tab_to(&mut browser, "#earlier");
    browser.press(Key::Enter);
    let earlier = browser.texts(MESSAGES);
    assert!(earlier.iter().all(|row| !later.contains(row)), "{earlier:?}\n{later:?}");

    tab_to(&mut browser, "[data-message]");
    browser.press(Key::Enter);
    assert!(browser.text(HEADING).starts_with("Causes and effects"));
    assert_eq!(browser.evaluate("document.activeElement.ariaPressed"), "true");

    browser.back();
    browser.reload();
    assert_eq!(browser.texts(MESSAGES), earlier);
}

#[test]
#[ignore = "slow: drives Chromium"]
fn slow_a_bad_fragment_opens_the_first_view() {
    let page = Page::of_scenario(VOTES_TWICE);
    let mut browser = page.open(Screen::LAPTOP);
    let first_view = browser.text("main");

    let huge = format!("t={0}s&at={0}s&row={0}", "9".repeat(400));
    for fragment in [
        "t=%",
        "%E0%A4%A=%&&=",
        "t=.s...s&at=-1s&row=-3",
        "message=999999&passing-message=0&host=6&show=__proto__",
        "message=length&host=constructor",
        &huge,
    ] {
        browser.go_to(&format!("{}#{fragment}", page.url()));
        assert_eq!(browser.text("main"), first_view, "{fragment}");
    }
}

#[test]
#[ignore = "slow: drives Chromium"]
fn slow_each_outage_of_seed_42_leads_to_its_messages() {
    let page = Page::write("sim --seed 42 --html PAGES/index.html", "");
    let mut browser = page.open(Screen::LAPTOP);

    assert_outages_lead_to_messages(&mut browser);

    browser.choose("#stretches p a");
    browser.wait_until("cursor() === run.stretches[0].from");
    assert!(browser.text(MESSAGES).contains(" → "));
    browser.screenshot("seed-42");
}

#[test]
#[ignore = "slow: simulates 20 nodes, and drives Chromium"]
fn slow_the_page_of_a_large_cluster_works_with_mouse_and_touch() {
    let page = Page::of_scenario(&large_cluster("at 3s power-off n1\nat 14s power-off n17\nend 16s"));
    for screen in SCREENS {
        let mut browser = page.open(screen);

        show_more(&mut browser, "Show 24 more addresses");
        let names = browser.texts(LANE_NAMES);
        assert!(addresses().iter().all(|address| names.contains(address)), "{names:?}");

        assert_page_scrolls_over_the_timeline(&mut browser, screen);
        assert_outages_lead_to_messages(&mut browser);
        assert_nothing_is_cut(&mut browser);
        browser.screenshot("large");

        assert!(browser.text("#arrows-scope").contains("its limit is 40,000"));
        let gap = number(&mut browser, "run.close_up.left_out[0][0] + run.close_up.left_out[0][1]") / 2e6;
        browser.go_to(&format!("{}#t={gap}s", page.url()));
        assert!(browser.text("#runs .note").starts_with("Not in this file: "));
    }

    // An incident's page has the hosts' real names.
    let names = format!("\"recorded\":{},\"began\":0,\"failure\":", json!(long_names()));
    fs::write(&page.file, fs::read_to_string(&page.file).unwrap().replacen("\"failure\":", &names, 1))
        .unwrap();
    for screen in SCREENS {
        let mut browser = page.open(screen);
        browser.fill(SEARCH, &long_names()[7]);

        assert!(browser.texts(".heads button").contains(&"…07…".to_owned()));
        assert_nothing_is_cut(&mut browser);
        browser.screenshot("long-names");
    }
}

/// Only a drag to the side, or the wheel with Ctrl, moves the timeline.
fn assert_page_scrolls_over_the_timeline(browser: &mut Browser, screen: Screen) {
    const VIEW: &str = "`${view.from}..${view.to}`";
    browser.choose("[data-do=in]");
    browser.wait_until("location.hash");
    let view = browser.evaluate(VIEW);

    let lane = browser.find(".lane.host:not([hidden]) canvas");
    let top = number(browser, "scrollY");
    if screen.has_touch {
        browser.swipe(lane, lane.offset(2.0, -120.0));
    } else {
        browser.wheel(lane, 120.0);
    }
    browser.wait_until(&format!("scrollY > {top} + 50"));
    assert_eq!(browser.evaluate(VIEW), view);

    let lane = browser.find(".lane.host:not([hidden]) canvas");
    if screen.has_touch {
        browser.swipe(lane, lane.offset(-60.0, 0.0));
    } else {
        browser.drag(lane, lane.offset(-60.0, 0.0));
    }
    browser.wait_until(&format!("{VIEW} !== {view}"));
    assert_eq!(browser.text("#state-heading"), "", "a drag is no click");

    if !screen.has_touch {
        let span = number(browser, "view.to - view.from");
        browser.wheel_with(Modifier::Control, lane, -120.0);
        browser.wait_until(&format!("view.to - view.from < {span}"));
    }

    browser.wait_until("location.hash === currentFragment()");
    browser.choose(".lane.host:not([hidden]) canvas");
    browser.wait_until("element('state').open");
    browser.press(Key::Escape);
}

#[test]
#[ignore = "slow: simulates 20 nodes, and drives Chromium"]
fn slow_a_rehearsal_shows_long_names_and_addresses_whole() {
    let names = long_names();
    let rest = format!("set timing 5s\nset node-names {}\nat 60s power-off n1\nend 75s", names.join(","));
    let page = Page::write("rehearse FILE --html PAGES", &large_cluster(&rest));
    for screen in SCREENS {
        let mut browser = page.open(screen);

        show_more(&mut browser, "more addresses");
        show_more(&mut browser, "more hosts");

        let shown = browser.texts(LANE_NAMES);
        assert!(names.iter().chain(&addresses()).all(|name| shown.contains(name)), "{shown:?}");
        assert_nothing_is_cut(&mut browser);
        browser.screenshot("rehearsal");
    }
}
