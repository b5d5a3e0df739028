//! `standin incident list` and `save`: the recordings of all reachable nodes.

use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde_json::{Value, json};
use standin_cluster::EventDowntime;
use standin_core::text::parse_duration;
use standin_recording::collection::{Catalogue, Query};
use standin_recording::file::{SIZE_MAX, begin, parts};
use standin_recording::mark::Mark;
use standin_recording::record::{Collection, Record};
use standin_recording::{printable, utc};

use super::failure::{Failure, Outcome, WELL};
use super::incident_downtime::{self, Downtimes};
use super::incident_sources::{Source, ask_all, sources};
use super::incident_words::{Marked, Names, describe};
use super::remote::{self, Call, Destination, caller};
use super::table::{error, print, print_json, sentence};
use super::why::downtime::{self, Qualifiers};
use super::why::known::Known;
use crate::config::words::joined;
use crate::os::atomic_file::{self, Durability};
use crate::os::instance;
use crate::recorder::relay::unix_now;
use crate::recorder::{AFTER, BEFORE};

const SECOND: i64 = 1_000_000;
/// Events belong to one incident if they are at most this far apart, and the first is not older than [`LENGTH_MAX`].
const GAP_MAX: i64 = 5 * SECOND;
const LENGTH_MAX: i64 = 300 * SECOND;

/// What to do with the incidents.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Incidents {
    /// Show the incidents that the reachable nodes have recorded, with their downtime
    #[command(after_help = super::examples::INCIDENT_LIST)]
    List,
    /// Collect an incident from all reachable nodes into one file, for `standin replay` or a bug report
    #[command(after_help = super::examples::INCIDENT_SAVE)]
    Save {
        /// The incident, as `standin incident list` names it [default: the latest]
        #[arg(value_name = "ID")]
        id: Option<String>,
        /// The file to write
        #[arg(long, short, value_name = "FILE")]
        output: PathBuf,
        /// Save this much of the most recent time instead, such as `10m`
        #[arg(long, value_name = "TIME", value_parser = micros, conflicts_with = "id")]
        last: Option<i64>,
    },
}

fn micros(text: &str) -> Result<i64, String> {
    let time = parse_duration(text).map_err(|error| format!("{error} (expected a time such as 10m)"))?;
    i64::try_from(time.as_micros()).map_err(|error| error.to_string())
}

/// Events of any nodes that are close in time. Times are microseconds since 1970 by this host's clock.
#[derive(Debug, PartialEq, Eq)]
struct Incident {
    first: i64,
    last: i64,
    /// In the order of time.
    causes: Vec<Marked>,
    description: String,
}

/// An incident in `incident list --json`.
#[derive(Serialize)]
struct ListedJson {
    #[serde(flatten)]
    incident: Value,
    down_seconds: Option<f64>,
    #[serde(flatten)]
    qualifiers: Qualifiers,
}

/// What the nodes have answered to the request for their catalogues.
struct Survey {
    sources: Vec<Source>,
    /// For each source how far its clock is ahead, and its catalogue; or why there is none.
    answers: Vec<Result<(i64, Catalogue), String>>,
    incidents: Vec<Incident>,
}

/// The recordings of several nodes, as the content of one file.
struct Collected<'a> {
    bytes: Vec<u8>,
    saved: Vec<&'a Source>,
    /// The other nodes, and why each has supplied nothing.
    missing: Vec<(&'a Source, String)>,
}

pub(crate) fn incident(what: &Incidents, socket: Option<&Path>, as_json: bool) -> Outcome {
    let survey = Survey::take(socket)?;
    match what {
        Incidents::List => survey.list(&survey.downtimes(socket), as_json),
        Incidents::Save { id, output, last } => survey.save(id.as_deref(), *last, output, as_json)?,
    }
    Ok(WELL)
}

/// Has a node collect an incident, and writes the file on this machine.
pub(super) fn save_from(host: &Destination, output: &Path) -> Outcome {
    let call = Call::start(host, &remote::own_arguments(), None)?;
    write_private(output, &call.delivery()?)?;
    call.finish()
}

/// Whether a text has the form of an incident's ID.
pub(super) fn is_id(text: &str) -> bool {
    time_of(text).is_some()
}

/// What `standin incident save ID` would write.
pub(super) fn collect(id: &str, socket: Option<&Path>) -> Outcome<Vec<u8>> {
    let survey = Survey::take(socket)?;
    let incident = survey.find(Some(id))?;
    Ok(survey.collect(Some(incident), None)?.bytes)
}

impl Survey {
    fn take(socket: Option<&Path>) -> Outcome<Self> {
        let sources = sources(socket)?;
        let decode = |(ahead, bytes): (i64, Vec<u8>)| {
            Ok((ahead, Catalogue::decode(&bytes).ok_or("its answer cannot be decoded")?))
        };
        let answers: Vec<_> =
            ask_all(&sources, |_| Ok(Query::Catalogue)).into_iter().map(|it| it.and_then(decode)).collect();
        let mut events = Vec::new();
        for (source, (ahead, catalogue)) in
            sources.iter().zip(&answers).filter_map(|(source, it)| Some((source, it.as_ref().ok()?)))
        {
            let known = catalogue.events.iter();
            events.extend(known.map(|event| {
                (event.at.saturating_sub(*ahead).max(0), printable(&event.cause), source.name.clone())
            }));
        }
        let names = sources.iter().filter_map(|it| Some((it.node?, it.name.clone()))).collect();
        Ok(Self { sources, answers, incidents: group(events, &names) })
    }

    /// The downtime of each incident.
    fn downtimes(&self, socket: Option<&Path>) -> Vec<EventDowntime> {
        if self.incidents.is_empty() {
            return Vec::new();
        }

        match Known::read(None, socket) {
            Ok(known) => {
                let downtimes = Downtimes::new(&known);
                self.incidents.iter().map(|incident| downtimes.of(incident.first, incident.last)).collect()
            }
            Err(failure) => {
                error(&format!("downtimes are unknown: {}", failure.what));
                vec![EventDowntime::Unknown; self.incidents.len()]
            }
        }
    }

    fn list(&self, downtimes: &[EventDowntime], as_json: bool) {
        let note = |answer: &Result<(i64, Catalogue), String>| match answer {
            Ok((_, catalogue)) => (!catalogue.is_recording).then(|| "it is not recording".to_owned()),
            Err(why) => Some(why.clone()),
        };
        let notes: Vec<_> = self
            .sources
            .iter()
            .zip(&self.answers)
            .filter_map(|(source, it)| Some((source, note(it)?)))
            .collect();

        let rows = self.incidents.iter().zip(downtimes);
        if as_json {
            let incidents: Vec<_> = rows
                .map(|(incident, &downtime)| ListedJson {
                    incident: incident.to_json(),
                    down_seconds: downtime::seconds(downtime),
                    qualifiers: downtime.into(),
                })
                .collect();
            return print_json(json!({ "incidents": incidents, "missing": missing_json(&notes) }));
        }
        if self.incidents.is_empty() {
            sentence("No incident has been recorded.");
        } else {
            let rows = rows.map(|(incident, &downtime)| {
                let time = utc(incident.first)[..19].to_owned();
                [incident.id(), time, incident_downtime::describe(downtime), incident.description.clone()]
            });
            print(["ID", "TIME (UTC)", "DOWNTIME", "WHAT HAPPENED"], rows);
        }
        notes.iter().for_each(|(source, why)| sentence(format_args!("Note on {}: {why}.", source.name)));
    }

    fn save(&self, id: Option<&str>, last: Option<i64>, output: &Path, as_json: bool) -> Outcome<()> {
        let incident = if last.is_some() { None } else { Some(self.find(id)?) };
        let Collected { bytes, saved, missing } = self.collect(incident, last)?;
        match caller::get() {
            Some(caller) => caller.deliver(&bytes)?,
            None => write_private(output, &bytes)?,
        }

        let size = bytes.len();
        if as_json {
            let nodes: Vec<Option<IpAddr>> = saved.iter().map(|source| source.node).collect();
            let incident = incident.map(Incident::to_json);
            let file = output.to_string_lossy();
            print_json(
                json!({ "incident": incident, "file": file, "bytes": size, "nodes": nodes, "missing": missing_json(&missing) }),
            );
            return Ok(());
        }
        let what = incident.map_or_else(
            || "the most recent time".to_owned(),
            |one| format!("incident {} ({})", one.id(), one.description),
        );
        sentence(format_args!("Saved {what} to {}, {} KiB.", output.display(), size.div_ceil(1024)));
        sentence(format_args!(
            "It has the recordings of {}.",
            joined(saved.iter().map(|source| &source.name), ", ")
        ));
        for (source, why) in &missing {
            sentence(format_args!("No recording of {}: {why}.", source.name));
        }
        Ok(())
    }

    /// Fetches the recordings of an incident, or else of the `last` microseconds.
    fn collect(&self, incident: Option<&Incident>, last: Option<i64>) -> Outcome<Collected<'_>> {
        let now = unix_now();
        let (from, at, to) = match incident {
            Some(one) => (one.first - BEFORE.0 as i64, one.first, one.last.saturating_add(AFTER.0 as i64)),
            None => (now.saturating_sub(last.unwrap_or(0)), now, i64::MAX),
        };
        let windows = ask_all(&self.sources, |place| {
            let (ahead, _) = self.answers[place].as_ref()?;
            let [from, at, to] = [from, at, to].map(|time| time.saturating_add(*ahead));
            Ok(Query::Window { from, at, to })
        });
        let (mut body, mut count, mut saved, mut missing) = (Vec::new(), 0, Vec::new(), Vec::new());
        for (source, window) in self.sources.iter().zip(windows) {
            match window.map(|(_, bytes)| (parts(&bytes).count(), bytes)) {
                Err(why) => missing.push((source, why)),
                Ok((0, _)) => missing.push((source, "it has no recording of that time".into())),
                Ok((_, bytes)) if body.len() + bytes.len() > SIZE_MAX - (1 << 20) => {
                    missing.push((source, format!("the file would have more than {} MiB", SIZE_MAX >> 20)));
                }
                Ok((found, mut bytes)) => {
                    body.append(&mut bytes);
                    count += found as u32;
                    saved.push(source);
                }
            }
        }
        if saved.is_empty() {
            let reasons =
                joined(missing.iter().map(|(source, why)| format!("\n  {}: {why}", source.name)), "");
            return Err(Failure::refused(format!("no node has supplied a recording{reasons}")));
        }
        let absent = missing.iter().filter_map(|(source, why)| Some((source.node?, why.clone()))).collect();
        let head = begin(&Record::Collection(
            Collection { incident: incident.map(|one| one.first), parts: count, missing: absent }.into(),
        ));
        body.splice(0..0, head);
        Ok(Collected { bytes: body, saved, missing })
    }

    /// An id may be off by a second or two, if it comes from another host or other nodes were reachable then.
    fn find(&self, id: Option<&str>) -> Outcome<&Incident> {
        let Some(id) = id else {
            let none = "no incident has been recorded (`--last 5m` saves the most recent time)";
            return self.incidents.last().ok_or_else(|| Failure::refused(none));
        };
        let expected = format!("(expected an ID that {} shows)", instance::command("incident list"));
        let time = time_of(id)
            .ok_or_else(|| Failure::usage(format!("{id:?} is not an incident's ID {expected}")))?;
        let is_near =
            |one: &&Incident| (one.first - 3 * SECOND..=one.last.saturating_add(2 * SECOND)).contains(&time);
        let nearest = self.incidents.iter().filter(is_near).min_by_key(|one| one.first.abs_diff(time));
        nearest.ok_or_else(|| Failure::refused(format!("there is no incident {id} {expected}")))
    }
}

impl Incident {
    /// `20261218T213533Z`
    fn id(&self) -> String {
        format!("{}Z", utc(self.first)[..19].replace(['-', ':'], "").replace(' ', "T"))
    }

    fn to_json(&self) -> Value {
        let time = |micros| format!("{}Z", utc(micros).replace(' ', "T"));
        let causes: Vec<_> = self
            .causes
            .iter()
            .map(|Marked { trigger, by }| {
                json!({ "cause": trigger.to_string(), "seen_by": Vec::from_iter(by.keys()) })
            })
            .collect();
        json!({
            "id": self.id(), "time": time(self.first), "until": time(self.last), "causes": causes,
            "description": self.description,
        })
    }
}

fn time_of(id: &str) -> Option<i64> {
    let part = |from, to| id.get(from..to);
    let text =
        format!("{}-{}-{}:{}:{}", part(0, 4)?, part(4, 6)?, part(6, 11)?, part(11, 13)?, id.get(13..)?);
    Some(humantime::parse_rfc3339(&text).ok()?.duration_since(std::time::UNIX_EPOCH).ok()?.as_micros() as i64)
}

/// Makes incidents of events, each of which is a time, an encoded mark and a node.
fn group(mut events: Vec<(i64, String, String)>, names: &Names) -> Vec<Incident> {
    events.sort();
    let (mut incidents, mut places) = (Vec::<Incident>::new(), BTreeMap::new());
    for (at, mark, node) in events {
        let Mark { trigger, details } = Mark::decode(&mark);
        if incidents.last().is_none_or(|open| at - open.last > GAP_MAX || at - open.first > LENGTH_MAX) {
            incidents.push(Incident { first: at, last: at, causes: Vec::new(), description: String::new() });
            places.clear();
        }
        let open = incidents.last_mut().expect("there is one by now");
        let place = *places.entry(trigger.clone()).or_insert_with(|| {
            open.causes.push(Marked { trigger, by: BTreeMap::new() });
            open.causes.len() - 1
        });
        open.causes[place].by.entry(node).or_default().extend(details);
        open.last = at;
    }
    incidents.iter_mut().for_each(|one| one.description = describe(&one.causes, names));
    incidents
}

fn missing_json(missing: &[(&Source, String)]) -> Vec<Value> {
    missing.iter().map(|(source, why)| json!({ "node": source.node, "reason": why })).collect()
}

/// Writes a whole file that only its owner may read, or leaves the old one. A link, a device or a pipe stays what it is.
fn write_private(path: &Path, bytes: &[u8]) -> Outcome<()> {
    let written = if path.metadata().is_ok_and(|existing| !existing.is_file()) {
        fs::write(path, bytes)
    } else {
        let target = path.canonicalize().unwrap_or_else(|_| path.into());
        atomic_file::replace(&target, bytes, 0o600, Durability::Durable)
    };
    written.map_err(|error| Failure::refused(format!("{}: {error}", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> Names {
        (1..).zip(["a", "b", "c"]).map(|(host, name)| ([10, 0, 0, host].into(), name.into())).collect()
    }

    #[test]
    fn events_that_are_close_in_time_are_one_incident() {
        let events = [
            (100, "node 10.0.0.3 lost", "a"),
            (101, "lease lapsed", "c"),
            (105, "node 10.0.0.3 lost", "b"),
            (120, "daemon crashed", "b"),
        ];
        let incidents =
            group(events.map(|(at, cause, node)| (at * SECOND, cause.into(), node.into())).into(), &names());
        let rows: Vec<_> = incidents.iter().map(|one| format!("{} {}", one.id(), one.description)).collect();
        assert_eq!(
            rows,
            ["19700101T000140Z node c lost; lease lapsed on c", "19700101T000200Z daemon crashed on b"]
        );
        assert_eq!((time_of(&incidents[1].id()), time_of("1970é")), (Some(120 * SECOND), None));
    }

    #[test]
    fn a_node_that_is_cut_off_does_not_make_the_others_lost() {
        let marks = [
            ("lease lapsed", "a"),
            ("node 10.0.0.2 lost", "a"),
            ("node 10.0.0.3 lost", "a"),
            ("node 10.0.0.1 lost", "b"),
            ("node 10.0.0.1 lost", "c"),
            ("cable pulled (no link on eth0)", "a"),
        ];
        let described = |count| {
            let events = marks.iter().take(count).map(|&(mark, node)| (0, mark.into(), node.into()));
            group(events.collect(), &names()).remove(0).description
        };
        assert_eq!(described(4), "node a cut off; node c lost");
        assert_eq!(described(5), "node a cut off");
        assert_eq!(described(6), "cable pulled on a (no link on eth0)");
    }
}
