//! An SVG picture of scenarios, one below the other: which hosts answer for an address over time.
//!
//! Each scenario gets a panel about its first address and its first lasting fault. Times count from that fault, so that
//! the panels share one axis. The picture has a background of its own, and follows the reader's light or dark theme.

use std::fmt::Write as _;
use std::net::IpAddr;

use crate::outcome::Outcome;
use crate::page::escaped;
use crate::recording::FaultSpan;
use crate::world::availability::history::Sighting;
use crate::world::ids::HostId;
use crate::world::time::Moment;

const WIDTH: i64 = 800;
/// Where the time axis begins and ends, in pixels.
const PLOT: (i64, i64) = (84, 776);
const LANE: i64 = 24;
/// The room above a panel's lanes for its title and labels, and below them for the label of its downtime.
const MARGINS: (i64, i64) = (58, 26);
const SECOND: i64 = 1_000_000;

/// Plain colours, since librsvg has no CSS variables. It skips the dark theme.
const STYLE: &str = "\
text { font-size: 13px; font-family: system-ui, 'Segoe UI', Helvetica, Arial, sans-serif; fill: #59636e }
.title { font-size: 15px; font-weight: 600; fill: #1f2328 }
.paper { fill: #fff; stroke: #d1d9e0 }
.line { fill: #d1d9e0 }
.fault { fill: #eef1f4 }
.serves { fill: #1f6feb }
.bad { fill: #cf222e; font-weight: 600 }
.down { fill: #9a6700; font-weight: 600 }
.middle { text-anchor: middle }
.end { text-anchor: end }
@media (prefers-color-scheme: dark) {
text { fill: #9198a1 }
.title { fill: #f0f6fc }
.paper { fill: #0d1117; stroke: #3d444d }
.line { fill: #3d444d }
.fault { fill: #1f252d }
.serves { fill: #4493f8 }
.bad { fill: #ff6b63 }
.down { fill: #e3b341 }
}
";

/// A time in microseconds since a panel's fault: its beginning and its end.
type Period = (i64, i64);

/// One scenario.
pub(crate) struct Panel<'a> {
    title: &'a str,
    hosts: u32,
    address: IpAddr,
    seen: &'a [Sighting],
    fault: &'a FaultSpan,
    end: Moment,
}

impl<'a> Panel<'a> {
    /// The panel of a recorded run; an error says what the run lacks.
    pub(crate) fn new(title: &'a str, outcome: &'a Outcome) -> Result<Self, &'static str> {
        let recording = outcome.recording.as_ref().ok_or("the run was not recorded")?;
        let (address, seen) = recording
            .addresses
            .first()
            .ok_or("there is no floating address to draw; expected at least one")?;
        let fault = recording.faults.iter().find(|fault| fault.lasts);
        let fault = fault.ok_or("there is no lasting fault to draw; expected one such as `partition`")?;
        let end = Moment(outcome.simulated.0);
        Ok(Self { title, hosts: outcome.nodes, address: *address, seen, fault, end })
    }

    fn since_fault(&self, at: Moment) -> i64 {
        at.0.cast_signed() - self.fault.at.0.cast_signed()
    }

    /// The periods from `from` on in which something was true of the address.
    fn periods(&self, from: i64, is_true: impl Fn(&Sighting) -> bool) -> Vec<Period> {
        let ends = self.seen.iter().skip(1).map(|next| next.at).chain([self.end]);
        let mut periods: Vec<Period> = Vec::new();
        for (seen, until) in self.seen.iter().zip(ends).filter(|(seen, _)| is_true(seen)) {
            let (since, until) = (self.since_fault(seen.at).max(from), self.since_fault(until));
            match periods.last_mut() {
                Some(last) if last.1 == since => last.1 = until,
                _ if since < until => periods.push((since, until)),
                _ => {}
            }
        }
        periods
    }

    /// Draws the panel from `top` down; the answer is where it ends.
    fn draw(&self, canvas: &mut Canvas, top: i64) -> i64 {
        let from = canvas.shown.0;
        let (first, height) = (top + MARGINS.0, LANE * i64::from(self.hosts));
        let split = self.periods(from, |seen| seen.answering.len() > 1);
        let down = self.periods(from, |seen| seen.by.is_none());
        canvas.text("title", 20, top + 26, self.title);
        let fault = (0, self.since_fault(self.fault.until.unwrap_or(self.end)));
        canvas.bar("fault", fault, first - 22, height + 22);
        canvas.text("", canvas.x(0) + 6, first - 7, &self.fault_in_words());
        for host in 0..self.hosts {
            let y = first + LANE * i64::from(host);
            canvas.text("", 20, y + 17, &format!("host {}", host + 1));
            canvas.bar("line", canvas.shown, y + 12, 1);
            let answers = |seen: &Sighting| seen.answering.contains(&HostId(host));
            for period in self.periods(from, answers) {
                canvas.bar("serves", period, y + 5, 15);
            }
            for period in self.periods(from, |seen| answers(seen) && seen.answering.len() > 1) {
                canvas.bar("bad", period, y + 5, 15);
            }
        }
        for period in &down {
            canvas.bar("down", *period, first, height + 6);
        }
        if let Some(longest) = down.iter().max_by_key(|(since, until)| until - since) {
            let label = format!("{} downtime", total(&down));
            canvas.text("down middle", canvas.x(longest.0.midpoint(longest.1)), first + height + 20, &label);
        }
        match &split[..] {
            [] => canvas.text("title end", PLOT.1, top + 26, "no split brain"),
            _ => canvas.text("title end bad", PLOT.1, top + 26, &format!("{} of split brain", total(&split))),
        }
        first + height + MARGINS.1
    }

    /// The fault as its scenario has it, with hosts counted from 1; the commonest one as a sentence.
    fn fault_in_words(&self) -> String {
        let named = |word: &str| match word.strip_prefix('n').and_then(|number| number.parse::<u32>().ok()) {
            Some(number) => format!("host {}", number + 1),
            None => word.to_owned(),
        };
        match self.fault.text.split(' ').collect::<Vec<_>>()[..] {
            ["cut", "private", host, "|", ..] => {
                format!("partition: {} is cut off from the other hosts, but not from clients", named(host))
            }
            ref words => words.iter().map(|word| named(word)).collect::<Vec<_>>().join(" "),
        }
    }
}

/// The sum of periods, rounded: `0.45 s`, `34 s`.
fn total(periods: &[Period]) -> String {
    let micros: u64 = periods.iter().map(|(since, until)| until.abs_diff(*since)).sum();
    match micros.div_ceil(10_000) {
        hundredths @ 0..1_000 => format!("{}.{:02} s", hundredths / 100, hundredths % 100),
        hundredths => format!("{} s", (hundredths + 50) / 100),
    }
}

struct Canvas {
    shown: Period,
    elements: String,
}

impl Canvas {
    fn x(&self, time: i64) -> i64 {
        let share = i128::from(time - self.shown.0) * i128::from(PLOT.1 - PLOT.0);
        PLOT.0 + (share / i128::from(self.shown.1 - self.shown.0)) as i64
    }

    /// A rectangle over a period, wide enough to be seen.
    fn bar(&mut self, class: &str, (since, until): Period, y: i64, height: i64) {
        let (x, width) = (self.x(since), (self.x(until) - self.x(since)).max(1));
        let _ = writeln!(
            self.elements,
            r#"<rect class="{class}" x="{x}" y="{y}" width="{width}" height="{height}"/>"#
        );
    }

    fn text(&mut self, class: &str, x: i64, y: i64, text: &str) {
        let _ = writeln!(self.elements, r#"<text class="{class}" x="{x}" y="{y}">{}</text>"#, escaped(text));
    }
}

/// The picture of these panels.
pub(crate) fn svg(panels: &[Panel<'_>]) -> String {
    let end = panels.iter().map(|panel| panel.since_fault(panel.end)).max().unwrap_or(0).max(SECOND);
    let mut canvas = Canvas { shown: (-end / 8, end), elements: String::new() };
    let axis = panels.iter().fold(4, |top, panel| panel.draw(&mut canvas, top)) + 4;
    canvas.bar("line", canvas.shown, axis, 1);
    let steps = (0..10).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_i64.pow(power)));
    let step = steps.into_iter().find(|step| end / SECOND / step < 10).unwrap_or(i64::MAX);
    for seconds in (0..=end / SECOND / step).map(|count| count * step) {
        canvas.bar("line", (seconds * SECOND, seconds * SECOND), axis, 5);
        canvas.text("middle", canvas.x(seconds * SECOND), axis + 19, &format!("{seconds} s"));
    }
    let address = panels.first().map(|panel| panel.address.to_string()).unwrap_or_default();
    let serves = format!("answers for {address}");
    let legend = [
        ("serves", 0, &*serves),
        ("bad", 200, "split brain: two hosts answer"),
        ("down", 440, "downtime: no answer"),
    ];
    for (class, offset, meaning) in legend {
        let (x, y) = (PLOT.0 + offset, axis + 36);
        let _ =
            writeln!(canvas.elements, r#"<rect class="{class}" x="{x}" y="{y}" width="14" height="14"/>"#);
        canvas.text("", x + 20, y + 12, meaning);
    }
    let height = axis + 66;
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{height}\" viewBox=\"0 0 {WIDTH} {height}\" \
         role=\"img\">\n<title>Which simulated hosts answer for {address} over time</title>\n<style>\n{STYLE}</style>\n\
         <rect class=\"paper\" x=\"0.5\" y=\"0.5\" width=\"{}\" height=\"{}\" rx=\"8\"/>\n{}</svg>\n",
        WIDTH - 1,
        height - 1,
        canvas.elements
    )
}
