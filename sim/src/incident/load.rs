//! Reads files, and sets aside what is damaged or belongs to another cluster or build.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read as _};
use std::net::IpAddr;
use std::path::Path;

use standin_recording::events::{Outline, Reader};
use standin_recording::file::{self, Part, SIZE_MAX, Section, parse};
use standin_recording::player::Player;
use standin_recording::record::{Collection, Header};
use standin_recording::{SOURCES, printable, ring, utc};

use super::play::restore;

const VERSION: &str = env!("STANDIN_VERSION");
/// The most problems that are listed for one file, and the most recordings that are replayed together.
const PROBLEMS_MAX: usize = 10;
const PARTS_MAX: usize = 1_000;
const USE_OTHER_BUILD: &str = "use that build, or replay it up to the first difference with --other-build";

/// The content of a file.
pub(crate) struct Input {
    name: String,
    /// Empty for a ring that has no snapshot.
    pub(crate) bytes: Vec<u8>,
    problem: Option<String>,
}

impl Input {
    /// Reads a collected or stored file, or a ring. Messages call it `name`.
    pub(crate) fn read(path: &Path, name: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let name = name.display().to_string();
        let mut bytes = Vec::new();
        (&file).take(ring::MAGIC.len() as u64).read_to_end(&mut bytes)?;
        if bytes == ring::MAGIC {
            // Whether its daemon still runs cannot be told from here.
            return Ok(Self {
                name,
                bytes: ring::Content::read(&file)?.to_file(false).unwrap_or_default(),
                problem: None,
            });
        }
        (&file).take((SIZE_MAX + 1 - bytes.len()) as u64).read_to_end(&mut bytes)?;
        let problem = (bytes.len() > SIZE_MAX).then(|| {
            format!(
                "{name}: the file is too large (expected at most {} MiB); the rest is ignored",
                SIZE_MAX >> 20
            )
        });
        bytes.truncate(SIZE_MAX);
        Ok(Self { name, bytes, problem })
    }
}

/// What a recording begins with.
pub(crate) struct Start {
    pub(super) outline: Outline,
    /// The machine; or why there is none, in which case the recording is of another build and its events can be read.
    pub(super) player: Result<Player, String>,
}

impl Start {
    fn of(part: &Part<'_>, with_other_builds: bool) -> Result<Self, String> {
        let replayed = |player: Player| Self {
            outline: Outline::of(player.machine().as_ref().config(), part.header.node),
            player: Ok(player),
        };
        let Some(other) = other_build(&part.header) else { return restore(part, 0).map(replayed) };
        let restored = match with_other_builds {
            // The snapshot of a daemon that is starting may load although later ones do not.
            true => restore(part, u64::MAX).and_then(|_| restore(part, 0)),
            false => Err(USE_OTHER_BUILD.to_owned()),
        };
        restored.map(replayed).or_else(|why| match Reader::new(part) {
            Some(reader) => Ok(Self { outline: reader.outline, player: Err(why) }),
            None => Err(format!("{other}; {why}")),
        })
    }
}

/// What can be replayed or read.
#[derive(Default)]
pub(crate) struct Loaded<'a> {
    pub(crate) parts: Vec<(Part<'a>, Start)>,
    /// Why nodes have none.
    pub(super) missing: BTreeMap<IpAddr, String>,
    /// The time of day that the first file was saved for.
    pub(super) incident: Option<i64>,
    pub(crate) problems: Vec<String>,
}

/// Whether another build has made this recording. Builds that do not know their commit differ by their sources alone.
pub(super) fn other_build(header: &Header) -> Option<String> {
    (header.sources != SOURCES || commits_differ(&header.version, VERSION)).then(|| {
        let (version, sources) = (printable(&header.version), printable(&header.sources));
        format!("recorded by another build: {version} with sources {sources}, and this is {VERSION} with sources {SOURCES}")
    })
}

/// Whether two versions, such as `0.3.0 (a769c123e)`, name different commits. Either may abbreviate its commit.
fn commits_differ(one: &str, other: &str) -> bool {
    let (Some(one), Some(other)) = (one.strip_suffix(')'), other.strip_suffix(')')) else { return false };
    !one.starts_with(other) && !other.starts_with(one)
}

/// Sorts the files' content. The first cluster in them is the one that is replayed.
pub(crate) fn load(inputs: &[Input], with_other_builds: bool) -> Loaded<'_> {
    let mut loaded = Loaded::default();
    for Input { name, bytes, problem } in inputs {
        let (sections, problems) = parse(bytes);
        let mut found: Vec<String> = problem.iter().cloned().collect();
        for problem in &problems {
            let node = problem.header.as_ref().map(|header| format!(", in the recording of {}", header.node));
            found.push(format!(
                "{name}: byte {}{}: {}",
                problem.byte,
                node.unwrap_or_default(),
                problem.what
            ));
        }
        // What was collected together is of one cluster.
        let mut groups: Vec<(Option<Collection>, Vec<Part<'_>>)> = Vec::new();
        for section in sections {
            match (section, groups.last_mut()) {
                (Section::Collection(collection), _) => groups.push((Some(collection), Vec::new())),
                (Section::Part(part), Some((Some(collection), parts)))
                    if parts.len() < collection.parts as usize =>
                {
                    parts.push(part);
                }
                (Section::Part(part), _) => groups.push((None, vec![part])),
            }
        }
        for (collection, parts) in groups {
            let collection = collection.unwrap_or_default();
            if problems.is_empty() && parts.len() < collection.parts as usize {
                found.push(format!(
                    "{name}: the file is truncated: it has {} of {} recordings",
                    parts.len(),
                    collection.parts
                ));
            }
            found.extend(
                loaded
                    .add(collection, parts, with_other_builds)
                    .into_iter()
                    .map(|what| format!("{name}: {what}")),
            );
        }
        let more = found
            .len()
            .checked_sub(PROBLEMS_MAX + 1)
            .map(|more| format!("{name}: {} more problems", more + 1));
        loaded.problems.extend(found.into_iter().take(PROBLEMS_MAX).chain(more));
    }
    loaded
}

impl<'a> Loaded<'a> {
    /// Adds recordings of one cluster, and returns what is wrong with them.
    fn add(&mut self, collection: Collection, parts: Vec<Part<'a>>, with_other_builds: bool) -> Vec<String> {
        let (mut problems, mut usable, mut missing) = (Vec::new(), Vec::new(), collection.missing);
        for part in parts {
            let (node, other) = (part.header.node, other_build(&part.header));
            let start = match self.parts.len() + usable.len() < PARTS_MAX {
                true => Start::of(&part, with_other_builds),
                false => Err(format!("more than {PARTS_MAX} recordings")),
            };
            match start {
                Ok(start) => {
                    let refused = other.filter(|_| !with_other_builds);
                    problems.extend(refused.map(|other| format!("{node}: {other}; {USE_OTHER_BUILD}")));
                    usable.push((part, start));
                }
                Err(why) => {
                    problems.push(format!("{node}: {why}"));
                    missing.push((node, "it was not replayed".into()));
                }
            }
        }
        let conflict =
            usable.iter().find_map(|new| self.parts.iter().find_map(|known| other_cluster(known, new)));
        if let Some(why) = conflict {
            problems.push(format!("recordings of another cluster are ignored: {why}"));
            return problems;
        }
        for (part, first) in usable {
            let Some(known) = self.parts.iter_mut().find(|(known, _)| known.header == part.header) else {
                self.parts.push((part, first));
                continue;
            };
            if part.first > known.0.last || known.0.first > part.last {
                let (node, time) = (part.header.node, utc(part.unix(part.first)));
                problems.push(format!("{node}: the recording from {time} UTC is of another incident, and is ignored: replay it by itself"));
                continue;
            }
            let later =
                if part.first < known.0.first { std::mem::replace(known, (part, first)).0 } else { part };
            if later.last > known.0.last {
                // It is needed until the program ends.
                let joined: &'static [u8] = known.0.join(&later).leak();
                file::parts(joined).take(1).for_each(|joined| known.0 = joined);
            }
        }
        self.missing.extend(missing.into_iter().map(|(node, why)| (node, printable(&why))));
        self.incident = self.incident.or(collection.incident);
        problems
    }
}

/// Why two recordings cannot be of one cluster.
fn other_cluster((known, one): &(Part<'_>, Start), (new, other): &(Part<'_>, Start)) -> Option<String> {
    let (one, other, node) = (&one.outline, &other.outline, new.header.node);
    let addresses = |config: &Outline| config.addresses.iter().copied().collect::<BTreeSet<_>>();
    let (ours, theirs) = (addresses(one), addresses(other));
    if !other.nodes.iter().any(|node| one.nodes.contains(node)) {
        Some(format!("{node} has no node in common with {}", known.header.node))
    } else if !ours.is_empty() && !theirs.is_empty() && ours.is_disjoint(&theirs) {
        Some(format!("{node} has no floating address in common with {}", known.header.node))
    } else {
        (known.header.node == node && known.header.installation != new.header.installation)
            .then(|| format!("two different hosts have the address {node}"))
    }
}

#[cfg(test)]
mod tests {
    use super::commits_differ;

    #[test]
    fn an_abbreviated_commit_is_the_same_build() {
        let (daemon, simulator) = ("0.3.0 (a769c123e)", "0.3.0 (a769c123e35461d355af8b555ab2272930880a63)");
        assert!(!commits_differ(daemon, simulator) && !commits_differ(simulator, daemon));
        assert!(!commits_differ(daemon, "0.3.0"));
        assert!(commits_differ(simulator, "0.3.0 (908dc8540)"));
    }
}
