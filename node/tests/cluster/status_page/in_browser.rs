//! The page in Chromium is never green without fresh data.

use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::json;
use standin_testbed::{Network, Testbed, assert_in_time, comes_true};

use super::browser::Browser;
use super::{OPTIONS, PAGE, StalledDriver, get_json, on_client, port_of, request};
use crate::{ALL, LIMIT, hosts, section, shell, standin, wait_out_start_up, wait_until_healthy, write};

/// The word that a viewer sees at the top.
const BANNER: &str = "document.querySelector(getComputedStyle(document.getElementById('verdict')).opacity > 0 \
    ? '#verdict strong' : '#no-data strong').textContent";
/// The six seconds of freshness, and a frame.
const GREY_WITHIN: Duration = Duration::from_millis(6_300);
const MARKUP: &str = "<b>shop</b>";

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
    let has_text = || browser.evaluate(expression).as_str().is_some_and(|value| value.contains(text));
    assert_in_time!(
        comes_true(LIMIT, has_text),
        "no {text:?} in {}",
        browser.evaluate("document.body.innerText")
    );
    assert_eq!(browser.errors, [json!(null); 0]);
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
        let browser = &mut Browser::open(&format!("http://{}/", port_of(0, PAGE)));
        browser.resize(360, true);
        shows(browser, BANNER, "HEALTHY");
        shows(browser, "document.body.innerText", MARKUP);
        let overflows =
            "[...document.querySelectorAll('body *')].some(one => one.getBoundingClientRect().right > 360)";
        assert_eq!(browser.evaluate(overflows), false);
        let stalled = StalledDriver::new(bed, 0);
        turns_grey(browser);
        assert_eq!(browser.evaluate("document.title"), "NO DATA · Standin");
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
        let browser = &mut Browser::open(&format!("http://{address}:{PAGE}/"));
        shows(browser, BANNER, "HEALTHY");
        standin(bed, 0, &format!("move {address} web2"));
        shows(browser, "document.body.innerText", "web2 answers here instead of web1");

        browser.call("Page.navigate", json!({ "url": format!("http://{}/", port_of(2, PAGE)) }));
        shows(browser, "document.getElementById('source').textContent", "web3");
        bed.pause(2, true).unwrap();
        turns_grey(browser);
        bed.pause(2, false).unwrap();
        shows(browser, BANNER, "HEALTHY");

        browser.evaluate("{ const old = JSON.stringify(latest.page); window.real = fetch; fetch = async () => new Response(old) }");
        turns_grey(browser);
        browser.evaluate("fetch = real");
        shows(browser, BANNER, "HEALTHY");

        browser.evaluate("for (let timer = 0; timer < 99; timer++) clearInterval(timer)");
        turns_grey(browser);
    });
}

/// Also makes the README's picture. With `STANDIN_SCREENSHOTS`, all are stored in that directory.
#[test]
#[ignore = "slow: a history has to build up"]
fn slow_the_page_follows_moves_an_outage_a_lost_quorum_and_its_own_death() {
    let Some(bed) = &mut start("page-story", "") else { return };
    let directory = std::env::var_os("STANDIN_SCREENSHOTS").map(PathBuf::from);
    let space = bed.space("client");
    on_client(&space, || {
        let browser = &mut Browser::open(&format!("http://{}/", port_of(1, PAGE)));
        let expect = |browser: &mut Browser, name: &str, banner: &str, text: &str| {
            shows(browser, BANNER, banner);
            shows(browser, "document.body.innerText", text);
            for (width, is_dark) in [(1_200, false), (1_200, true), (360, false)] {
                browser.resize(width, is_dark);
                let file = format!("{name}-{width}{}.png", if is_dark { "-dark" } else { "" });
                directory.iter().for_each(|directory| browser.screenshot(&directory.join(&file)));
            }
        };
        let pause = || sleep(Duration::from_secs(8));
        pause();
        shell(bed, 0, "touch /run/no-nginx");
        pause();
        shell(bed, 0, "rm /run/no-nginx");
        bed.power_off(2).unwrap();
        let off = Instant::now();
        pause();
        bed.power_on(2).unwrap();
        let off = off.elapsed();
        bed.start(2).unwrap();
        wait_until_healthy(bed, &ALL);
        standin(bed, 0, &format!("move {} web3", bed.addresses()[0]));
        pause();
        expect(browser, "healthy", "HEALTHY", "moved by hand");
        for row in get_json(2, "/page.json")["rows"].as_array().unwrap() {
            let spans = row["spans"].as_array().unwrap();
            let time = |span: &serde_json::Value, end: &str| span[end].as_i64().unwrap();
            let longest_gap =
                spans.windows(2).map(|pair| time(&pair[1], "from") - time(&pair[0], "to")).max();
            assert!(
                longest_gap.is_none_or(|gap| gap >= off.as_millis() as i64),
                "web3 claims to know its absence: {row}"
            );
        }

        ALL.into_iter().for_each(|node| drop(shell(bed, node, "touch /run/no-postgres")));
        bed.power_off(2).unwrap();
        pause();
        expect(browser, "outage", "OUTAGE", "web1: postgres is down");
        bed.partition(Network::Private, &[&[0], &[1]]).unwrap();
        pause();
        expect(browser, "no-quorum", "OUTAGE", "no quorum");
        bed.power_off(1).unwrap();
        expect(browser, "dead", "NO DATA", "the host does not answer");
    });
}
