//! What it costs to find each other: each topology at each size, from nothing.

use serde::Serialize;
use standin_sim::membership::{Spreading, Topology, WAYS, search, spread};
use standin_sim_engine::cli::report::{Paint, section};
use standin_sim_engine::cli::{Refusal, print};

use super::{Measured, table, with_spinner};

#[derive(Serialize)]
struct Row {
    topology: &'static str,
    nodes: u32,
    #[serde(flatten)]
    spreading: Option<Spreading>,
}

/// Runs every topology at every size and prints the table.
pub(super) fn run(sizes: &[u32]) -> Result<Measured, Refusal> {
    let searches = searches(sizes)?;
    print(&format!(
        "\n{}\nall nodes start at once; payload of TCP, without its headers; one seed\n\n",
        Paint::stdout().bold("all know all"),
    ));
    // A row at a time: the large ones take minutes.
    print(&line(&HEADINGS.map(str::to_owned)));
    let mut rows = Vec::new();
    for topology in Topology::ALL {
        for &nodes in sizes {
            let message = format!("{}, {nodes} nodes", topology.name());
            let spreading =
                with_spinner(&message, || topology.runs(nodes).then(|| spread(topology, nodes, 1)));
            let row = Row { topology: topology.name(), nodes, spreading };
            print(&line(&cells(&row)));
            rows.push(row);
        }
    }
    Ok((0, serde_json::json!({ "rows": rows, "searches": searches })))
}

/// Prints the table of the ways to look one node up, and returns its rows.
fn searches(sizes: &[u32]) -> Result<Vec<serde_json::Value>, Refusal> {
    let (mut lines, mut rows) = (Vec::new(), Vec::new());
    for (way, &nodes) in WAYS.iter().flat_map(|way| sizes.iter().map(move |nodes| (way, nodes))) {
        let it = with_spinner(&format!("{way}, {nodes} nodes"), || search(way, nodes, 1))?;
        let joined = it.joined_s.map_or("never".to_owned(), |seconds| format!("{seconds} s"));
        let [mean, most] = it.idle_bytes_a_second.map(|bytes| size(bytes) + "/s");
        let [at_rest, under_loss, after_deaths, later] = it.found.map(|found| format!("{found} %"));
        lines.push([
            ("way", way.to_string()),
            ("nodes", nodes.to_string()),
            ("joined", joined),
            ("sent till then", size(it.joining_bytes)),
            ("at rest", mean),
            ("busiest", most),
            ("a search", size(it.search_bytes)),
            ("found", at_rest),
            ("10 % loss", under_loss),
            ("20 % dead", after_deaths),
            ("60 s later", later),
        ]);
        rows.push(serde_json::json!({ "way": way, "nodes": nodes, "measured": it }));
    }
    print(&section(Paint::stdout(), "membership bench: one node looks another up", &table(lines)));
    Ok(rows)
}

const HEADINGS: [&str; 5] = ["topology", "nodes", "all know after", "sent by a node until then", "at rest"];

fn line(cells: &[String; 5]) -> String {
    let [topology, nodes, known, until, rest] = cells;
    format!("  {topology:<36}  {nodes:>5}  {known:>14}  {until:>25}  {rest:>10}\n")
}

fn cells(row: &Row) -> [String; 5] {
    let (topology, nodes) = (row.topology.to_owned(), row.nodes.to_string());
    let Some(spreading) = row.spreading else {
        return [topology, nodes, "not run".to_owned(), String::new(), String::new()];
    };
    let known = spreading.all_know_us;
    let known = known.map_or_else(|| "never".to_owned(), |us| format!("{:.2} s", us as f64 / 1e6));
    let rest = format!("{}/s", size(spreading.idle_bytes_a_second));
    [topology, nodes, known, size(spreading.bytes_a_node), rest]
}

fn size(bytes: u64) -> String {
    match bytes {
        0..10_000 => format!("{bytes} B"),
        10_000..10_000_000 => format!("{} kB", bytes / 1_000),
        _ => format!("{} MB", bytes / 1_000_000),
    }
}
