//! Every figure on a page equals that of the text report.
//!
//! The report's tables are counted by the simulated client and by checkers, and the page's outages come from the run's
//! history. So this compares two calculations, and not only two wordings.

use serde_json::{Value, json};
use standin_sim_engine::units::measured;

use super::{root, run, take, temporary};

/// A text report, and the data of its page.
#[derive(Clone)]
struct Output {
    report: String,
    page: Value,
}

impl Output {
    fn of(command: &str) -> Self {
        let (_directory, [file]) = temporary(["page.html"]);
        let (_, report) = run(&format!("{command} --html {file}"));

        let html = take(&file);
        let (_, rest) = html.split_once("id=\"data\">").unwrap();
        let (data, _) = rest.split_once("</script>").unwrap();
        Self { report, page: serde_json::from_str(data).unwrap() }
    }

    fn of_seed(options: &str) -> Self {
        Self::of(&format!("sim --verbose {options}"))
    }

    fn assert_agrees(&self) {
        assert_eq!(self.differences(), Vec::<String>::new(), "{}", self.report);
    }

    /// What the page of a seed says, and its report does not.
    fn differences(&self) -> Vec<String> {
        let mut missing = self.expected_lines();
        missing.retain(|line| !self.report.lines().any(|real| cells(real).join("  ").contains(line)));
        missing.extend(self.services().flat_map(|service| self.wrong_lengths(service)));
        missing.extend(self.services().filter_map(|service| self.wrong_totals(service)));
        missing.extend(self.wrong_slot_figures());
        missing
    }

    /// The page's figures as parts of the report's lines, with two spaces between columns.
    fn expected_lines(&self) -> Vec<String> {
        let mut lines = vec![format!(", {}", text(&self.page["size"]))];

        for stretch in list(&self.page["stretches"]) {
            let length = text(&stretch["length"]);
            let what = match stretch["holders"].as_str() {
                Some(holders) => format!("split brain for {length}, on {holders}"),
                None => format!("down for {length}, "),
            };
            lines.push(format!("{}  client  {}: {what}", text(&stretch["at"]), text(&stretch["services"])));
        }

        for fault in list(&self.page["faults"]) {
            if let Some(lasted) = fault["lasted"].as_str().filter(|lasted| lasted.starts_with("for ")) {
                lines.push(format!("fault  {} ({lasted})", text(&fault["text"])));
            }
        }

        for cause in list(&self.page["downtime"]["causes"]) {
            lines.push(format!("why {} was down", text(&self.page["downtime"]["address"])));
            lines.push(format!("{}  {}", text(&cause["length"]), text(&cause["cause"])));
        }
        lines
    }

    fn services(&self) -> impl Iterator<Item = &Value> {
        list(&self.page["services"]).iter().filter(|service| service["for_clients"] == true)
    }

    /// The labels in a lane that do not state the length of what they label.
    fn wrong_lengths(&self, service: &Value) -> Vec<String> {
        let intervals = list(&service["outages"]).iter().chain(list(&service["split_brains"]));
        let wrong = intervals.filter(|interval| {
            let expected = format!("for {}", measured(length(interval)));
            interval["from"] != self.page["end"] && !text(&interval["lasted"]).starts_with(&expected)
        });
        wrong.map(|interval| format!("{}: {interval}", service["name"])).collect()
    }

    /// Compares a lane with its row in the table of addresses, which has only the worst of very many.
    fn wrong_totals(&self, service: &Value) -> Option<String> {
        let row = self.row(text(&service["name"]))?;
        let is_right = |cell: &str, intervals: &Value, label: &str| {
            let lengths: Vec<_> = list(intervals).iter().map(length).collect();
            let total = measured(lengths.iter().sum());
            match lengths.iter().max() {
                None => cell == "none" && text(&service["totals"]).contains(&format!("{label}: none.")),
                // It has stopped the run.
                Some(0) => cell == "none" || cell.ends_with("until the run ended"),
                Some(&longest) => {
                    cell.starts_with(&format!("{total} ("))
                        && (lengths.len() == 1 || cell.contains(&format!("longest {},", measured(longest))))
                        && text(&service["totals"]).contains(&format!("{label}: {total}."))
                }
            }
        };
        let agrees = is_right(row[2], &service["outages"], "Downtime")
            && is_right(row[3], &service["split_brains"], "Split brain");
        (!agrees).then(|| format!("{row:?}: {service}"))
    }

    /// Compares the lanes of Redis' slots with the count and the extremes that the report has of what has ended.
    fn wrong_slot_figures(&self) -> Vec<String> {
        let mut wrong = Vec::new();
        for (name, field) in [("slot downtime", "outages"), ("slot split brain", "split_brains")] {
            let slots = self.services().filter(|service| service["address"] == false);
            let intervals = slots.flat_map(|service| list(&service[field]));
            let mut lengths: Vec<_> =
                intervals.filter(|interval| interval["to"] != self.page["end"]).map(length).collect();
            lengths.sort_unstable();

            let extremes = lengths.first().zip(lengths.last());
            let on_page = extremes.map(|(&shortest, &longest)| {
                [lengths.len().to_string(), measured(shortest), measured(longest)]
            });
            let in_report = self.row(name).map(|row| [row[1], row[2], row[5]].map(str::to_owned));
            if on_page != in_report {
                wrong.push(format!("{name}: {on_page:?} on the page, {in_report:?} in the report"));
            }
        }
        wrong
    }

    fn row(&self, name: &str) -> Option<Vec<&str>> {
        self.report.lines().map(cells).find(|row| row.first() == Some(&name))
    }
}

fn cells(line: &str) -> Vec<&str> {
    line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no text"))
}

fn length(interval: &Value) -> u64 {
    interval["to"].as_u64().unwrap() - interval["from"].as_u64().unwrap()
}

/// Falsifies one figure of the page at a time, each given by a JSON pointer.
fn assert_notices_wrong_figures(output: &Output, changes: &[(&str, Value)]) {
    for (pointer, value) in changes {
        let mut wrong = output.clone();
        *wrong.page.pointer_mut(pointer).unwrap_or_else(|| panic!("the page has no {pointer}")) =
            value.clone();
        assert!(!wrong.differences().is_empty(), "{pointer} = {value} went unnoticed:\n{}", output.report);
    }
}

#[test]
fn the_page_of_a_cluster_has_the_figures_of_its_report_and_wrong_ones_are_noticed() {
    let output = Output::of_seed("--protocol cluster --nodes 3 --hours 0.003 --seed 3");
    output.assert_agrees();

    assert_notices_wrong_figures(
        &output,
        &[
            ("/size", json!("3 nodes, 99 random faults")),
            ("/stretches/0/length", json!("51.0ms")),
            ("/stretches/0/services", json!("10.1.0.11 and 9 more")),
            ("/stretches/0/at", json!("0.001s")),
            ("/faults/0/lasted", json!("for 99.0s")),
            ("/downtime/causes/0/length", json!("51.0ms")),
            ("/services/0/totals", json!("Downtime: 51.0ms. Split brain: none.")),
            ("/services/0/outages/0/lasted", json!("for 14.0ms")),
            ("/services/0/outages", json!([])),
        ],
    );
}

#[test]
#[ignore = "slow: a seed with its page"]
fn slow_the_page_of_ctdb_has_the_figures_of_its_report_and_wrong_ones_are_noticed() {
    let output = Output::of_seed("--protocol ctdb --nodes 3 --hours 0.04 --seed 4");
    output.assert_agrees();

    let last = format!("/stretches/{}/holders", list(&output.page["stretches"]).len() - 1);
    assert_notices_wrong_figures(&output, &[(&last, json!("n0, n7"))]);
}

#[test]
#[ignore = "slow: a seed with its page"]
fn slow_the_page_of_redis_has_the_figures_of_its_report_and_wrong_ones_are_noticed() {
    let output = Output::of_seed("--protocol gossip --nodes 3 --hours 0.02 --seed 5");
    output.assert_agrees();

    assert_notices_wrong_figures(&output, &[("/services/0/outages", json!([]))]);
}

fn assert_seeds_agree(options: &str) {
    for seed in (1..=8).chain([42]) {
        Output::of_seed(&format!("{options} --seed {seed}")).assert_agrees();
    }
}

#[test]
#[ignore = "slow: nine seeds, each with its page"]
fn slow_the_pages_of_clusters_have_the_figures_of_their_reports() {
    assert_seeds_agree("--protocol cluster");
}

#[test]
#[ignore = "slow: nine seeds, each with its page"]
fn slow_the_pages_of_ctdb_have_the_figures_of_their_reports() {
    assert_seeds_agree("--protocol ctdb --hours 0.15");
}

#[test]
#[ignore = "slow: nine seeds, each with its page"]
fn slow_the_pages_of_redis_have_the_figures_of_their_reports() {
    assert_seeds_agree("--protocol gossip --hours 0.15");
}

#[test]
fn the_page_of_an_incident_has_the_figures_of_its_account() {
    let file = root().join("tests/frozen/incidents/with-events/incident");
    let Output { report, page } = Output::of(&format!("replay {}", file.display()));

    assert!(report.contains(&format!("\n{}.\n", text(&page["size"]))), "{}\n{report}", page["size"]);
    assert!(!list(&page["stretches"]).is_empty(), "{report}");
    for stretch in list(&page["stretches"]) {
        let (at, _) = text(&stretch["at"]).split_once(' ').unwrap();
        let line = format!("  {}: {} at {at}, ", text(&stretch["services"]), text(&stretch["length"]));
        assert!(report.contains(&line), "no `{line}` in\n{report}");
    }
}
