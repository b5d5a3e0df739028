//! What an instance tracks, as checks and weights with keepalived's meaning.

use std::collections::{BTreeMap, BTreeSet};

use super::super::notes::{Kind, Notes, Place, quoted};
use super::super::probe::{Check, Probe};
use super::blocks::Statement;
use super::scripts::Defaults;
use super::trackers::{List, Tracker, Weight};
use super::values::leading_number;

/// The largest change of a priority. A file's value that lowers it by more causes the state FAULT.
const WEIGHT_MAX: i64 = 253;

/// A check that counts for an instance.
#[derive(Clone, Debug)]
pub(in super::super) struct Track {
    /// The line that tracks it.
    pub(in super::super) place: Place,
    pub(in super::super) check: Check,
    /// Added to the priority while the check is up if positive, while it is down if negative. With 0 the check is
    /// required.
    pub(in super::super) weight: i64,
}

/// A line of a `track_…` list.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    place: Place,
    tracker: Tracker,
    weight: Weight,
}

/// Why an instance may have no weights of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unweighted {
    InGroup,
    Owner,
}

/// The definitions so far.
#[derive(Debug, Default)]
pub(super) struct Trackers {
    /// Each with whether it is tracked, and its notes, of which most matter only then.
    defined: BTreeMap<(List, String), (Tracker, bool, Notes)>,
    /// The names of those that keepalived ignores, which a note already says.
    ignored: BTreeSet<String>,
}

impl Trackers {
    /// Reads a `vrrp_script`, `vrrp_track_process` or `track_file`.
    pub(super) fn define(&mut self, block: &Statement, defaults: &Defaults, notes: &mut Notes) {
        let mut own = Notes::default();
        let Some(tracker) = Tracker::read(block, defaults, &mut own) else {
            self.ignored.insert(block.first().to_owned());
            return notes.adopt(own, |_| true);
        };
        let key = (tracker.list, block.first().to_owned());
        let (first, ..) = self.defined.entry(key).or_insert((tracker, false, own));
        if first.place != block.place {
            let what = format!("{} is already defined: keepalived uses the first one", quoted(block.first()));
            notes.mistake(block.place, what);
        }
    }

    /// Reads the lists of an instance or a sync group.
    pub(super) fn entries(&mut self, block: &Statement, notes: &mut Notes) -> Vec<Entry> {
        let mut entries: Vec<Entry> = Vec::new();
        for statement in &block.block {
            let list = match statement.keyword() {
                "track_script" => List::Script,
                "track_process" => List::Process,
                "track_file" => List::File,
                "track_interface" => List::Interface,
                _ => continue,
            };
            for line in &statement.block {
                let Some(entry) = self.entry(list, line, notes) else { continue };
                if entries.iter().any(|known| known.has_tracker_of(&entry)) {
                    let what =
                        format!("{} is tracked twice: keepalived ignores this line", quoted(line.keyword()));
                    notes.mistake(line.place, what);
                } else {
                    entries.push(entry);
                }
            }
        }
        entries
    }

    fn entry(&mut self, list: List, line: &Statement, notes: &mut Notes) -> Option<Entry> {
        let name = line.keyword();
        let tracker = if list == List::Interface {
            Tracker::interface(name, line.place)
        } else if let Some((tracker, is_tracked, _)) = self.defined.get_mut(&(list, name.to_owned())) {
            *is_tracked = true;
            tracker.clone()
        } else if self.ignored.contains(name) {
            return None;
        } else {
            let what =
                format!("{} is not defined above this line: keepalived does not watch it", quoted(name));
            notes.mistake(line.place, what);
            return None;
        };
        let weight = weight(line, tracker.weight, notes)?;
        Some(Entry { place: line.place, tracker, weight })
    }

    /// Reports what nothing tracks. Returns the shell lines that initialise tracked files.
    pub(super) fn finish(self, notes: &mut Notes) -> Vec<String> {
        let mut lines = Vec::new();
        for (tracker, is_tracked, own) in self.defined.into_values() {
            notes.adopt(own, |kind| is_tracked || kind == Kind::Mistake);
            if !is_tracked {
                let what = format!(
                    "{} is tracked by no instance: keepalived never runs it",
                    quoted(&tracker.check.name)
                );
                notes.add(Kind::Needless, tracker.place, what);
            }
            lines.extend(tracker.init);
        }
        lines
    }
}

/// `NAME [weight NUMBER [reverse|noreverse]]`; none if keepalived ignores the line.
fn weight(line: &Statement, default: Weight, notes: &mut Notes) -> Option<Weight> {
    let words: Vec<&str> = line.words[1..].iter().map(String::as_str).collect();
    let ["weight", text, ref rest @ ..] = words[..] else {
        if !words.is_empty() {
            let what = "expected one name on a line, then `weight NUMBER`: keepalived 2.2.7 ignores the line, and so does the \
                import";
            notes.mistake(line.place, what);
        }
        return words.is_empty().then_some(default);
    };
    let read = leading_number(text);
    let value = if (-254..=254).contains(&read) { read } else { default.value };
    if text.parse() != Ok(value) {
        let what = format!("{} is not a weight from -254 to 254: keepalived uses {value}", quoted(text));
        notes.mistake(line.place, what);
    }
    let is_reverse = match rest.first() {
        Some(&"reverse") => true,
        Some(&"noreverse") => false,
        Some(other) => {
            notes.mistake(
                line.place,
                format!("{} is neither `reverse` nor `noreverse`: it is ignored", quoted(other)),
            );
            default.is_reverse
        }
        None => default.is_reverse,
    };
    Some(Weight { value, is_reverse })
}

/// Leaves out `track_interface` for the interface that VRRP runs on, which keepalived always requires. If `required`
/// gives a line, that requirement becomes an entry.
pub(super) fn own_interface(
    entries: &mut Vec<Entry>,
    name: &str,
    required: Option<Place>,
    notes: &mut Notes,
) {
    let place = required.unwrap_or_default();
    let own = Entry { place, tracker: Tracker::interface(name, place), weight: Weight::default() };
    for entry in entries.extract_if(.., |entry| entry.has_tracker_of(&own)) {
        notes.add(
            Kind::Needless,
            entry.place,
            "keepalived ignores `track_interface` for an instance's own interface",
        );
    }
    entries.extend(required.map(|_| own));
}

/// The checks of an instance, from its own entries and those of its sync group.
pub(super) fn tracks(
    own: Vec<Entry>,
    of_group: &[Entry],
    unweighted: Option<Unweighted>,
    notes: &mut Notes,
) -> Vec<Track> {
    let mut entries: Vec<Entry> =
        own.into_iter().filter_map(|entry| entry.limited(unweighted, notes)).collect();
    for entry in of_group {
        let Some(entry) = entry.clone().limited(unweighted.filter(|why| *why == Unweighted::Owner), notes)
        else {
            continue;
        };
        match entries.iter_mut().find(|known| known.has_tracker_of(&entry)) {
            Some(known) if known.weight.value == 0 => {}
            Some(known) => *known = entry,
            None => entries.push(entry),
        }
    }
    entries.iter().flat_map(|entry| entry.tracks(notes)).collect()
}

impl Entry {
    fn has_tracker_of(&self, other: &Self) -> bool {
        (self.tracker.list, &self.tracker.check.name) == (other.tracker.list, &other.tracker.check.name)
    }

    /// What keepalived makes of the entry in an instance that may have no weights.
    fn limited(mut self, unweighted: Option<Unweighted>, notes: &mut Notes) -> Option<Self> {
        let Some(why) = unweighted.filter(|_| self.weight.value != 0) else { return Some(self) };
        let within = if why == Unweighted::Owner { "with priority 255" } else { "of a sync group" };
        let (result, is_kept) = match self.tracker.list {
            // 1 is the default weight of a file.
            List::File if self.weight.value == 1 => ("uses weight 0, so any number but 0 is a fault", true),
            List::Script | List::Process | List::File => ("does not track it", false),
            List::Interface => ("logs that it ignores the weight; Standin omits this line", false),
        };
        let name = quoted(&self.tracker.check.name);
        notes
            .mistake(self.place, format!("{name} has a weight in an instance {within}: keepalived {result}"));
        self.weight.value = 0;
        is_kept.then_some(self)
    }

    fn tracks(&self, notes: &mut Notes) -> Vec<Track> {
        let Weight { value, is_reverse } = self.weight;
        let weight = if is_reverse { -value } else { value };
        let mut check = self.tracker.check.clone();
        let checks = match &mut check.probe {
            Probe::File { least, most, .. } if self.tracker.list == List::File && weight == 0 => {
                (*least, *most) = (Some(0), Some(0));
                vec![(if is_reverse { check.inverted() } else { check }, 0)]
            }
            Probe::File { path, .. } if self.tracker.list == List::File => {
                let path = path.clone();
                self.weighted_file(&path, weight, notes)
            }
            Probe::File { .. }
            | Probe::Program(_)
            | Probe::Shell(_)
            | Probe::Process(_)
            | Probe::Tcp(_)
            | Probe::Http { .. } => {
                // With `reverse` and a weight, failure on all hosts is as normal as success.
                let inverted = Check { is_flag: weight != 0, ..check.inverted() };
                vec![(if is_reverse { inverted } else { check }, weight)]
            }
        };
        let track = |(check, weight): (Check, i64)| Track {
            place: self.place,
            check,
            weight: weight.clamp(-WEIGHT_MAX, WEIGHT_MAX),
        };
        checks.into_iter().map(track).collect()
    }

    /// keepalived adds the file's number times the weight to the priority. A check is only up or down, so there is one
    /// for the fault and one for each sign.
    fn weighted_file(&self, path: &str, weight: i64, notes: &mut Notes) -> Vec<(Check, i64)> {
        let (name, step) = (&self.tracker.check.name, weight.abs());
        // Passes while the number, with the sign of the weight, is at least `bound`.
        let from = |suffix: &str, bound: i64| {
            let (least, most) = if weight > 0 { (Some(bound), None) } else { (None, Some(-bound)) };
            let probe = Probe::File { path: path.to_owned(), least, most };
            let name = format!("{name}{suffix}");
            Check { name, probe, is_flag: !suffix.is_empty(), ..self.tracker.check.clone() }
        };
        let mut checks = vec![(from("", -(WEIGHT_MAX / step)), 0), (from("-raises", 1), step)];
        if step <= WEIGHT_MAX {
            checks.push((from("-does-not-lower", 0), -step));
            let what = format!(
                "{}: keepalived adds the file's number times {weight} to the priority; in Standin any positive number \
                 counts as 1 and any negative one as -1. Numbers that cause a fault still do. For other steps, add \
                 checks with `at-least` or `at-most` to `weights`",
                quoted(name)
            );
            notes.add(Kind::Different, self.place, what);
        }
        checks
    }
}
