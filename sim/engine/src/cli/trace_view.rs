//! Which lines of a trace are shown, and a machine's state at a moment.

use std::io::{self, BufRead, Write};

use standin_base::machine::{Machine, Noticed};
use standin_base::text::parse_duration;

use super::Refusal;
use crate::kit::Kit;
use crate::scenario::parse_fault;
use crate::snapshots::Snapshots;
use crate::trace::{Line, debug_text};
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// What a trace is made of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Traced {
    /// What machines noticed, and faults.
    Notices,
    /// Each input of a daemon and what it asked for, too.
    Inputs,
}

/// Options about a trace and about single moments.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args)]
pub struct TraceView {
    /// Print the trace; `inputs` adds each input of a daemon and each effect it requested.
    #[arg(long, value_name = "WHAT", num_args = 0..=1, default_missing_value = "notices", hide_possible_values = true,
          help_heading = "Output")]
    pub trace: Option<Traced>,
    /// Omit the trace before T: `17m3s`, or `1023.5` as traces print it.
    #[arg(long, value_name = "T", value_parser = moment, help_heading = "Output")]
    pub(crate) trace_from: Option<Moment>,
    /// Show only faults and these hosts: `n1,n3`.
    #[arg(long, value_name = "HOSTS", value_parser = host, value_delimiter = ',',
          help_heading = "Output")]
    pub(crate) only: Vec<HostId>,
    /// Omit lines of these kinds: `input,node-dead`.
    #[arg(long, value_name = "KINDS", value_delimiter = ',', help_heading = "Output")]
    pub(crate) hide: Vec<String>,
    /// Print a daemon's complete state at a time: `n1@1018.5s`. May be repeated; `-` reads one HOST@T per
    /// line from standard input.
    #[arg(long, value_name = "HOST@T", conflicts_with = "trace", help_heading = "Output")]
    pub state: Vec<String>,
}

impl TraceView {
    /// From when on inputs and effects have to be written down.
    pub fn inputs_from(&self) -> Moment {
        match self.trace {
            Some(Traced::Inputs) => self.trace_from.unwrap_or_default(),
            Some(Traced::Notices) | None => Moment::NEVER,
        }
    }

    /// The options that ask for this trace.
    pub(crate) fn words(&self) -> Vec<String> {
        let Some(trace) = self.trace else { return Vec::new() };
        let all = match trace {
            Traced::Notices => "--trace",
            Traced::Inputs => "--trace inputs",
        };
        let from = self.trace_from.map(|from| format!("--trace-from {from}"));
        let only: Vec<_> = self.only.iter().map(HostId::to_string).collect();
        let lists = [("--only", &only), ("--hide", &self.hide)];
        let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());
        let lists = lists.map(|(option, names)| format!("{option} {}", names.join(",")));
        [all.to_owned()].into_iter().chain(from).chain(lists).collect()
    }

    /// Refuses hosts that a cluster of so many nodes does not have, and kinds that no line can have.
    pub fn check<K: Kit>(&self, nodes: u32) -> Result<(), Refusal> {
        for host in &self.only {
            exists(*host, nodes).map_err(|why| Refusal::usage(format!("--only: {why}")))?;
        }
        match self.hide.iter().find(|kind| !has_line_kind::<K>(kind)) {
            Some(kind) => Err(Refusal::unknown("--hide", kind, "kind of lines", &line_kinds::<K>())),
            None => Ok(()),
        }
    }

    /// Whether a line is to be shown.
    pub fn shows(&self, line: &Line) -> bool {
        self.trace_from.is_none_or(|from| line.at >= from)
            && (self.only.is_empty() || line.host.is_none_or(|host| self.only.contains(&host)))
            && !self.hide.contains(&line.kind)
    }

    /// Prints the states that were asked for, of a run with so many nodes.
    pub(crate) fn states<M: Machine>(
        &self,
        snapshots: &Snapshots<M>,
        nodes: u32,
        out: &mut dyn Write,
    ) -> Result<u8, Refusal> {
        let state = |host, at| {
            snapshots.at(at).host(host).machine().map_or("no daemon runs".into(), debug_text::told)
        };
        self.states_of(nodes, snapshots.end(), &state, out)
    }

    /// The same for any run that ends at `end`.
    pub fn states_of(
        &self,
        nodes: u32,
        end: Moment,
        state: &dyn Fn(HostId, Moment) -> String,
        out: &mut dyn Write,
    ) -> Result<u8, Refusal> {
        let mut told = |asked: &str| -> Result<(), Refusal> {
            let (host, at) =
                host_at(asked, nodes).map_err(|why| Refusal::usage(format!("--state {asked}: {why}")))?;
            let at = at.min(end);
            // A reader that has gone away wants no more.
            let _ = writeln!(out, "{host} at {at}: {}", state(host, at));
            Ok(())
        };
        for asked in &self.state {
            if asked != "-" {
                told(asked)?;
                continue;
            }
            for line in io::stdin().lock().lines() {
                let line = line.map_err(|why| Refusal::usage(format!("--state -: {why}")))?;
                if let Err(refused) = told(line.trim()) {
                    eprintln!("{refused}");
                }
            }
        }
        Ok(0)
    }
}

/// Whether a line in a protocol's trace can be of this kind.
pub(super) fn has_line_kind<K: Kit>(kind: &str) -> bool {
    K::NAMES_KINDS || line_kinds::<K>().contains(&kind)
}

fn line_kinds<K: Kit>() -> Vec<&'static str> {
    let notices = <<K::Machine as Machine>::Notice as Noticed>::KINDS;
    let others = ["input", "effect", "lost", "disk-lost", "exited", crate::world::tracing_events::KIND];
    notices.iter().chain(parse_fault::VERBS).chain(K::VERBS).copied().chain(others).collect()
}

/// `n1@1018.5s`
fn host_at(text: &str, nodes: u32) -> Result<(HostId, Moment), String> {
    let expected = "expected a host and a time, such as n1@1018.5s";
    let (name, at) = text.split_once('@').ok_or(expected)?;
    let host = host(name)?;
    exists(host, nodes)?;
    Ok((host, moment(at)?))
}

fn exists(host: HostId, nodes: u32) -> Result<(), String> {
    let last = HostId(nodes - 1);
    if host <= last { Ok(()) } else { Err(format!("there is no {host}: the hosts are n0 to {last}")) }
}

/// `n1`
fn host(text: &str) -> Result<HostId, String> {
    let number = text.trim().strip_prefix('n').and_then(|number| number.parse().ok());
    number.map(HostId).ok_or_else(|| format!("`{text}` is no host; expected one such as n1"))
}

/// A time as people write it (`17m3s`), or as traces print it (`1023.500000`).
fn moment(text: &str) -> Result<Moment, String> {
    let text = text.trim();
    let bare = text.ends_with(|c: char| c.is_ascii_digit());
    let span = parse_duration(&if bare { format!("{text}s") } else { text.to_owned() });
    span.map(|span| Moment(span.0)).map_err(|why| why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_left_out_by_time_host_and_kind() {
        let view = TraceView {
            trace_from: Some(Moment(5)),
            only: vec![HostId(1)],
            hide: vec!["input".to_owned()],
            ..TraceView::default()
        };
        let line = Line::bare;
        assert!(view.shows(&line(5, Some(1), "said")) && view.shows(&line(5, None, "power")));
        assert!(!view.shows(&line(4, Some(1), "said")));
        assert!(!view.shows(&line(5, Some(0), "said")));
        assert!(!view.shows(&line(5, Some(1), "input")));
    }

    #[test]
    fn a_moment_is_read_as_people_write_it_and_as_traces_print_it() {
        assert_eq!(host_at("n1@1018.5s", 2), Ok((HostId(1), Moment(1_018_500_000))));
        assert_eq!(host_at("n0@1018.512345", 2), Ok((HostId(0), Moment(1_018_512_345))));
        assert_eq!(moment("17m3s"), Ok(Moment(1_023_000_000)));
        assert!(host_at("n2@1s", 2).is_err_and(|why| why.contains("n0 to n1")));
        for wrong in ["", "n1", "@", "n1@", "n1@x", "x@1s", "n1@1s1"] {
            assert!(host_at(wrong, 2).is_err(), "{wrong}");
        }
    }
}
