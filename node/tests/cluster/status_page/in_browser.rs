//! The page in Chromium is never green without fresh data, and has the same history on every node.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use standin_testbed::{Network, Testbed, assert_in_time};

use super::{OPTIONS, PAGE, StalledDriver, get_json, on_client, port_of, request};
use crate::browser::{Browser, Screen, Theme};
use crate::common::bed::wait;
use crate::{ALL, LIMIT, hosts, section, shell, standin, wait_out_start_up, wait_until_healthy, write};

/// The word that a viewer sees at the top.
const BANNER: &str = "document.querySelector(getComputedStyle(document.getElementById('verdict')).opacity > 0 \
    ? '#verdict strong' : '#no-data strong').textContent";
/// The six seconds of freshness, and a frame.
const GREY_WITHIN: Duration = Duration::from_millis(6_300);
const MARKUP: &str = "<b>shop</b>";
/// The screen of the README's picture.
const WIDE: Screen = Screen { width: 1_200, height: 600, has_touch: false };

/// `stored`: the history that the first host has on its disk.
fn start(name: &str, stored: &str) -> Option<Testbed> {
    let bed = hosts(name, 3)?;
    let mut file =
        format!("nodes = {{ web1 = '10.77.0.1', web2 = '10.77.0.2', web3 = '10.77.0.3' }}\n{OPTIONS}");
    let shop = "group = 'shop'\nprefer = 'web1'";
    std::fs::write(bed.folder(0).join("moves/moves.json"), stored).unwrap();
    for (address, options) in
        bed.addresses().iter().zip([shop, shop, "prefer = 'web2'", "checks = ['postgres']\nprefer = 'web3'"])
    {
        file += &format!("{}watch-router = false\n{options}\n", section(address));
    }
    for check in ["nginx", "postgres"] {
        file +=
            &format!("[[check]]\nname = '{check}'\ncommand = 'test ! -e /run/no-{check}'\nevery = '500ms'\n");
    }
    write(&bed, &file);
    bed.start_all().unwrap();
    wait_until_healthy(&bed, &ALL);
    Some(bed)
}

#[track_caller]
fn shows(browser: &mut Browser, expression: &str, text: &str) {
    let has_text = browser.comes_true(&format!("({expression}).includes({})", json!(text)));
    assert_in_time!(has_text, "no {text:?} in {}", browser.text("body"));
}

/// Waits for a banner and a text. With `STANDIN_SCREENSHOTS`, stores pictures of the page in that directory.
#[track_caller]
fn expect(browser: &mut Browser, name: &str, banner: &str, text: &str) {
    shows(browser, BANNER, banner);
    shows(browser, "document.body.innerText", text);

    for (screen, theme) in [(Screen::PHONE, Theme::Light), (WIDE, Theme::Dark), (WIDE, Theme::Light)] {
        browser.set_screen(screen);
        browser.set_theme(theme);
        browser.screenshot(name);
    }
}

/// Waits until all nodes list the same moves, and draw the same timelines.
#[track_caller]
fn wait_for_one_history() {
    let history = |node| {
        let mut page = get_json(node, "/page.json");
        let mut timelines = Vec::new();
        for row in page["rows"].as_array_mut().into_iter().flatten() {
            // The last span ends at the time of the request.
            if let Some(last) = row["spans"].as_array_mut().and_then(|spans| spans.last_mut()) {
                last["to"] = Value::Null;
            }
            timelines.push(json!([row["addresses"], row["spans"], row["totals"]["0"]]));
        }
        json!({ "moves": page["moves"], "timelines": timelines })
    };
    let agree = || {
        let [first, second, third] = ALL.map(history);
        first["moves"][0].is_object() && first == second && second == third
    };
    wait(LIMIT, agree, || ALL.map(|node| history(node).to_string()).join("\n"));
}

/// To be called when a fault has begun. Lateness is never excused here.
#[track_caller]
fn turns_grey(browser: &mut Browser) {
    sleep(GREY_WITHIN);
    assert_eq!(browser.evaluate(BANNER), "NO DATA");
    assert_eq!(
        browser.evaluate("getComputedStyle(document.getElementById('cluster')).filter"),
        "grayscale(1)"
    );
}

#[test]
fn the_page_fits_a_phone_keeps_text_as_text_and_turns_grey_with_a_stalled_driver() {
    let stored = json!({
        "time": "2026-12-26T00:55:46.799692Z", "address": "10.78.1.1", "from": 0, "to": null, "from_address": "10.77.0.1", "why": MARKUP,
    });
    let Some(bed) = &start("page-browser", &stored.to_string()) else { return };
    on_client(&bed.space("client"), || {
        let browser = &mut Browser::open(
            &format!("http://{}/", port_of(0, PAGE)),
            Screen { width: 360, ..Screen::PHONE },
        );
        browser.set_theme(Theme::Dark);
        shows(browser, BANNER, "HEALTHY");
        shows(browser, "document.body.innerText", MARKUP);
        assert_eq!(browser.overflowing("html"), [""; 0]);
        let bounds = "['at_least', 'at_most'].map(kind => [4_150e3, 179_500e3].map(micros => downtime({ kind, micros })))";
        assert_eq!(browser.evaluate(bounds), json!([["≥ 4.1 s", "≥ 2 min 59 s"], ["≤ 4.2 s", "≤ 3 min"]]));
        let stalled = StalledDriver::new(bed, 0);
        turns_grey(browser);
        assert_eq!(browser.evaluate("document.title"), "NO DATA · 10.78.1.1 and 3 more · web1 · Standin");
        let answer = request(port_of(0, PAGE), "GET /status.json").unwrap();
        assert!(answer.status == 503 && !answer.body.contains("verdict"), "{answer:?}");
        drop(stalled);
        shows(browser, "document.getElementById('verdict').ariaHidden", "false");
    });
}

#[test]
#[ignore = "slow: the colour lasts for six seconds"]
fn slow_a_hung_host_a_replayed_answer_and_a_dead_script_turn_grey_and_a_moved_address_is_announced() {
    let Some(bed) = &start("page-grey", "") else { return };
    wait_out_start_up(bed, &ALL);
    let address = bed.addresses()[0];
    on_client(&bed.space("client"), || {
        let browser = &mut Browser::open(&format!("http://{address}:{PAGE}/"), WIDE);
        shows(browser, BANNER, "HEALTHY");
        standin(bed, 0, &format!("move {address} web2"));
        shows(browser, "document.body.innerText", "web2 answers here instead of web1");

        browser.go_to(&format!("http://{}/", port_of(2, PAGE)));
        shows(browser, "document.getElementById('source').textContent", "web3");
        bed.pause(2, true).unwrap();
        turns_grey(browser);
        bed.pause(2, false).unwrap();
        shows(browser, BANNER, "HEALTHY");

        browser.evaluate("{ const old = JSON.stringify(latest.page); window.real = fetch; fetch = async () => new Response(old) }");
        turns_grey(browser);
        browser.evaluate("{ fetch = real }");
        shows(browser, BANNER, "HEALTHY");

        browser.evaluate("for (let timer = 0; timer < 99; timer++) clearInterval(timer)");
        turns_grey(browser);
    });
}

/// Also makes the README's picture.
#[test]
#[ignore = "slow: a history has to build up"]
fn slow_the_page_follows_moves_an_outage_a_lost_quorum_and_its_own_death() {
    let Some(bed) = &mut start("page-story", "") else { return };
    let space = bed.space("client");
    on_client(&space, || {
        let browser = &mut Browser::open(&format!("http://{}/", port_of(1, PAGE)), WIDE);
        let pause = || sleep(Duration::from_secs(8));
        pause();
        shell(bed, 0, "touch /run/no-nginx");
        pause();
        shell(bed, 0, "rm /run/no-nginx");
        bed.power_off(2).unwrap();
        pause();
        bed.power_on(2).unwrap();
        bed.start(2).unwrap();
        wait_until_healthy(bed, &ALL);
        standin(bed, 0, &format!("move {} web3", bed.addresses()[0]));
        pause();
        expect(browser, "healthy", "HEALTHY", "moved by hand");
        wait_for_one_history();

        ALL.into_iter().for_each(|node| drop(shell(bed, node, "touch /run/no-postgres")));
        bed.power_off(2).unwrap();
        pause();
        expect(browser, "outage", "OUTAGE", "web1: postgres is down");
        bed.partition(Network::Private, &[&[0], &[1]]).unwrap();
        pause();
        expect(browser, "no-quorum", "OUTAGE", "no quorum");
        bed.power_off(1).unwrap();
        expect(browser, "dead", "NO DATA", "the daemon does not answer");
    });
}

#[test]
#[ignore = "slow: all hosts are off for a while"]
fn slow_the_time_in_which_all_hosts_were_off_is_unknown_and_their_downtime_a_lower_bound() {
    let Some(bed) = &mut start("page-blackout", "") else { return };
    let space = bed.space("client");
    on_client(&space, || {
        let has_history = |node| get_json(node, "/status.json")["addresses"][0]["since"].is_string();
        wait(LIMIT, || ALL.into_iter().all(has_history), || get_json(0, "/page.json").to_string());
        sleep(Duration::from_secs(12));

        for node in ALL {
            bed.power_off(node).unwrap();
        }
        let powered_off = Instant::now();
        sleep(Duration::from_secs(10));
        for node in ALL {
            bed.power_on(node).unwrap();
        }
        let off = powered_off.elapsed();
        bed.start_all().unwrap();
        wait_until_healthy(bed, &ALL);

        let browser = &mut Browser::open(&format!("http://{}/", port_of(1, PAGE)), WIDE);
        shows(browser, "document.body.innerText", "no node observed that time");
        wait(LIMIT, || ALL.into_iter().all(has_history), || get_json(0, "/page.json").to_string());
        wait_for_one_history();
        sleep(Duration::from_secs(3));
        expect(browser, "blackout", "HEALTHY", "≥");

        for row in get_json(0, "/page.json")["rows"].as_array().unwrap() {
            let total = &row["totals"]["0"];
            assert_eq!(total["downtime"]["kind"], "at_least", "{row}");
            assert!(Duration::from_micros(total["unobserved"].as_u64().unwrap()) >= off, "{row}");
        }
    });
}
