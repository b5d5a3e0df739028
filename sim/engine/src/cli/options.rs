//! What `sim` can be asked for.

use std::path::PathBuf;
use std::thread;
use std::time::Duration as Wall;

use clap::{ArgGroup, Command};

use super::merge::Merge;
use super::option_values::{
    Choice, Faults, Part, Span, faults, hours, minutes, part, setting, small, whole, within,
};
use super::plant_bench::PlantBench;
use super::trace_view::TraceView;
use super::{BAD_FILE, EXIT_STATUS, Program, Protocol, Refusal};
use crate::kit::{ConfigFile, Configured, Kit};
use crate::plan::aim::Trigger;
use crate::plan::{NODES_MAX, Overrides, general_names};

/// The subcommands of `sim`.
#[derive(Clone, Debug, clap::Subcommand)]
pub(crate) enum Verb {
    Merge(Merge),
    Bench(PlantBench),
}

/// Run one seed, or a campaign of many.
///
/// A seed determines a cluster, its settings and its faults; options override what it would choose.
/// The same seed and options give the same trace hash on every machine and in every build.
#[derive(Clone, Debug, clap::Args)]
#[command(
    after_help = "Use --help for details, examples and exit statuses.",
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true,
    group(ArgGroup::new("campaign").args(["seeds", "pairs", "triples"]).multiple(true)),
    mut_arg("trace", |arg| arg.conflicts_with("seeds")),
    mut_arg("trace_from", |arg| arg.requires("trace")),
    mut_arg("only", |arg| arg.requires("trace")),
    mut_arg("hide", |arg| arg.requires("trace")),
    mut_arg("state", |arg| arg.conflicts_with_all(["seeds", "trace_json", "plan", "shrink", "check_determinism"]))
)]
pub struct Sim {
    #[command(subcommand)]
    pub(crate) verb: Option<Verb>,
    /// Run this seed; without --seed and --seeds a random one is used.
    #[arg(long, value_name = "N", value_parser = whole, conflicts_with = "seeds")]
    pub(crate) seed: Option<u64>,
    /// The protocol to simulate.
    #[arg(long, value_name = "NAME")]
    pub(crate) protocol: Option<String>,
    /// Number of hosts, 1 to 250; by default the seed chooses up to 8.
    #[arg(long, value_name = "N", value_parser = small(1, NODES_MAX), help_heading = "Cluster")]
    pub(crate) nodes: Option<u32>,
    /// Take the nodes from this CTDB nodes file, with their addresses and deleted lines.
    #[arg(long, value_name = "FILE", conflicts_with = "nodes", help_heading = "Cluster")]
    pub(crate) nodes_file: Option<PathBuf>,
    /// Apply this `ctdb.tunables` file to every daemon; --set overrides it.
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    pub(crate) tunables_file: Option<PathBuf>,
    /// Give every node this CTDB public addresses file; its interfaces are mapped to the simulated ones.
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    pub(crate) public_addresses_file: Option<PathBuf>,
    /// Set an option of the protocol; may be repeated.
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = setting, help_heading = "Cluster")]
    pub(crate) settings: Vec<(String, String)>,
    /// Also set two to five tunables in each seed to values that are common in production.
    #[arg(long, help_heading = "Cluster")]
    pub(crate) tuned: bool,
    /// Inject a known bug, to see whether the checks find it; `list` prints the names.
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    pub(crate) plant: Option<String>,
    /// Simulated hours with faults, up to 10000, fractions allowed. By default the seed chooses 10 to 40
    /// minutes, occasionally hours; a dense seed lasts a few minutes at most.
    #[arg(long, value_name = "H", value_parser = hours, help_heading = "Faults")]
    pub(crate) hours: Option<Span>,
    /// `none`, `all`, a comma-separated list of fault families (`list` prints them), or the maximum number
    /// of faults, 0 to 100000.
    #[arg(long, value_name = "FAULTS", value_parser = faults, help_heading = "Faults",
          allow_hyphen_values = true)]
    pub(crate) faults: Option<Faults>,
    /// Short runs with many faults, some of them right after an event or during a write to a disk. A protocol
    /// may also choose smaller clusters and shorter timeouts. For some protocols this is the default.
    #[arg(long, help_heading = "Faults")]
    pub(crate) dense: bool,
    /// Long runs with faults minutes apart, also for a protocol whose seeds are dense by default.
    #[arg(long, help_heading = "Faults", conflicts_with = "dense")]
    pub(crate) sparse: bool,
    /// Two to five faults in quick succession on a small, settled cluster, judged only by what its clients see.
    #[arg(long, help_heading = "Faults", conflicts_with_all = NOT_FOR_BURSTS)]
    pub(crate) bursts: bool,
    /// The same for every ordered pair of faults, each at one of three distances in time. --seeds runs a sample, and
    /// --seed one pair.
    #[arg(long, help_heading = "Faults", conflicts_with = "bursts", conflicts_with_all = NOT_FOR_BURSTS)]
    pub(crate) pairs: bool,
    /// Every set of three faults that are never repaired. It fails if an address stays down although a host could serve it.
    /// --seeds runs a sample, and --seed one triple.
    #[arg(long, help_heading = "Faults", conflicts_with_all = ["bursts", "pairs"], conflicts_with_all = NOT_FOR_BURSTS)]
    pub(crate) triples: bool,
    /// Run each pair at all three distances.
    #[arg(long, help_heading = "Faults", requires = "pairs", conflicts_with_all = ["seed", "seeds", "bursts", "triples"])]
    pub(crate) all_distances: bool,
    /// Also print the settings, all measured times, and the counts of checks, faults and events.
    #[arg(long, short, help_heading = "Output")]
    pub(crate) verbose: bool,
    /// Print the seed's cluster and faults as a scenario, without running it.
    #[arg(long, conflicts_with_all = ["seeds", "trace", "trace_json", "check_determinism"],
          help_heading = "Output")]
    pub(crate) plan: bool,
    /// Reduce a failing seed to the faults, hosts and settings that the failure needs, and print them as
    /// a scenario, with the causes that hold across reruns. This takes up to 3000 runs, usually about 100.
    #[arg(long, conflicts_with_all = ["seeds", "plan", "trace", "trace_json"],
          help_heading = "Output")]
    pub(crate) shrink: bool,
    #[command(flatten)]
    pub(crate) view: TraceView,
    /// Write the trace as JSON, one object per line.
    #[arg(long, value_name = "FILE", conflicts_with = "seeds", help_heading = "Output")]
    pub(crate) trace_json: Option<PathBuf>,
    /// Write an HTML page with a timeline of addresses, hosts and faults. With `--trace inputs` it also
    /// has every input and effect.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seeds", "plan", "shrink", "state", "check_determinism"],
          help_heading = "Output")]
    pub(crate) html: Option<PathBuf>,
    /// Describe invariants instead of running: `list` for all, or a comma-separated list of the names that
    /// reports use.
    #[arg(long, value_name = "CHECKS", conflicts_with_all = ["seed", "seeds"], help_heading = "Output")]
    pub(crate) checks: Option<String>,
    /// Run each seed twice and compare the traces; a difference is a safety failure.
    #[arg(long)]
    pub(crate) check_determinism: bool,
    /// Fail instead of warning if the first seed or a failing one does not repeat, or if no client operation succeeds.
    #[arg(long, requires = "seeds", help_heading = "Campaigns")]
    pub(crate) strict: bool,
    /// Run a campaign of N seeds.
    #[arg(long, value_name = "N", value_parser = within(1, 1_000_000_000_000), help_heading = "Campaigns")]
    pub(crate) seeds: Option<u64>,
    /// The campaign's first seed.
    #[arg(long, value_name = "S", value_parser = whole, default_value = "1", requires = "seeds",
          help_heading = "Campaigns")]
    pub(crate) from: u64,
    /// Number of seeds to run in parallel, 1 to 1024; by default the number of cores.
    #[arg(long, value_name = "J", value_parser = small(1, 1024), requires = "campaign",
          help_heading = "Campaigns")]
    pub(crate) jobs: Option<u32>,
    /// Start no further seed after M minutes of real time.
    #[arg(long, value_name = "M", value_parser = minutes, requires = "campaign", help_heading = "Campaigns")]
    pub(crate) minutes: Option<Span>,
    /// Run shard I of N of the campaign, for example one per machine; `sim merge` combines the results.
    /// Progress is saved in the --json file, and the same command resumes an interrupted shard.
    #[arg(long, value_name = "I/N", value_parser = part, requires_all = ["campaign", "json"],
          conflicts_with_all = ["plant", "seed"], help_heading = "Campaigns")]
    pub(crate) shard: Option<Part>,
    /// Write the totals and every failure as one JSON object, for a campaign or a single seed. A campaign then also
    /// shrinks its failures, and groups them by the faults that remain.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["plan", "shrink", "state", "checks"])]
    pub(crate) json: Option<PathBuf>,
}

/// A burst chooses its own cluster and faults. For its trace, run the scenario that `--plan` prints.
const NOT_FOR_BURSTS: [&str; 15] = [
    "nodes",
    "nodes_file",
    "tunables_file",
    "public_addresses_file",
    "settings",
    "tuned",
    "hours",
    "faults",
    "dense",
    "sparse",
    "trace",
    "trace_json",
    "state",
    "check_determinism",
    "strict",
];

/// The command as a program tells it, whose protocols read these configuration files.
pub(super) fn told(sim: Command, program: Program<'_>, reads: impl Fn(ConfigFile) -> bool) -> Command {
    let examples = EXAMPLES.replace("PROGRAM", program.name);
    let mut sim = sim.after_long_help(format!("{examples}\n\n{EXIT_STATUS}"));
    for (option, file) in [
        ("nodes_file", ConfigFile::Nodes),
        ("tunables_file", ConfigFile::Tunables),
        ("public_addresses_file", ConfigFile::PublicAddresses),
    ] {
        sim = sim.mut_arg(option, |arg| arg.hide(!reads(file)));
    }
    let has_bursts = program.protocols.iter().any(|protocol| protocol.bursts.is_some());
    for option in ["bursts", "pairs", "triples", "all_distances"] {
        sim = sim.mut_arg(option, |arg| arg.hide(!has_bursts));
    }
    let Some(default) = program.default_protocol().map(|protocol| protocol.name) else { return sim };
    let all = program.all_protocols();
    let choice = |protocol: &Protocol| match protocol.description {
        Some(description) => format!("`{}` for {description}, ", protocol.name),
        None => format!("`{}`, ", protocol.name),
    };
    let one_of: String = program.protocols.iter().map(choice).collect();
    let help = format!(
        "The protocol to simulate: {one_of}or `{all}` for a campaign in which they take turns. By default a \
         single seed uses `{default}`, and a campaign every protocol that accepts its other options"
    );
    sim.mut_arg("protocol", |arg| arg.help(help).hide(program.protocols.len() == 1))
}

const EXAMPLES: &str = "\
Examples:
  PROGRAM sim                                 a random seed
  PROGRAM sim --seed 7 --trace                print its trace
  PROGRAM sim --seed 7 --html run.html        write a timeline for a browser
  PROGRAM sim --seed 7 --plan                 print it as a scenario
  PROGRAM sim --seed 7 --shrink               reduce it, if it fails
  PROGRAM sim --seed 7 --nodes 5 --hours 24 --faults power,partition
  PROGRAM sim --seeds 1_000 --jobs 2 --json campaign.json
  PROGRAM sim --seeds 1_000 --shard 3/8 --json part3.json
  PROGRAM sim merge part*.json                one report for all shards
  PROGRAM sim --seeds 1_000 --tuned           with tunables common in production
  PROGRAM sim --seeds 1_000 --dense           short runs with many faults
  PROGRAM sim --seeds 200 --plant NAME        is the planted bug found?
  PROGRAM sim bench                           how soon is each planted bug found?

With --plant a campaign stops at the first seed that fails.";

impl Sim {
    /// Whether the names of the fault families are asked for, and no run.
    pub(crate) fn lists_families(&self) -> bool {
        self.faults.as_ref().is_some_and(|faults| faults.text == "list")
    }

    /// How many runs are made in parallel.
    pub(super) fn threads(&self) -> usize {
        self.jobs.map_or_else(|| thread::available_parallelism().map_or(1, usize::from), |jobs| jobs as usize)
    }

    /// The real time after which no run is begun.
    pub(super) fn time_limit(&self) -> Option<Wall> {
        self.minutes.as_ref().map(|minutes| Wall::from_micros(minutes.span.as_micros()))
    }

    /// The configuration files that are named, each with its kind and its option.
    pub(super) fn files(&self) -> impl Iterator<Item = (ConfigFile, &'static str, &PathBuf)> {
        let files = [
            (ConfigFile::Nodes, "--nodes-file", &self.nodes_file),
            (ConfigFile::Tunables, "--tunables-file", &self.tunables_file),
            (ConfigFile::PublicAddresses, "--public-addresses-file", &self.public_addresses_file),
        ];
        files.into_iter().filter_map(|(kind, option, path)| Some((kind, option, path.as_ref()?)))
    }

    /// What is fixed of every plan.
    pub(crate) fn overrides<K: Kit>(&self) -> Result<Overrides, Refusal> {
        let plants = plants::<K>();
        if let Some(plant) = self.plant.as_deref().filter(|plant| !plants.contains(plant)) {
            return Err(Refusal::unknown("--plant", plant, "planted bug", &plants));
        }
        let known = families::<K>(self);
        let (mut families, mut count) = (None, None);
        match self.faults.as_ref().map(|faults| &faults.choice) {
            None => {}
            Some(Choice::Count(most)) => count = Some(*most),
            Some(Choice::None) => families = Some(Vec::new()),
            Some(Choice::All) => families = Some(known.iter().map(|&name| name.to_owned()).collect()),
            Some(Choice::Families(names)) => {
                if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
                    let names = [&["none", "all"], known.as_slice()].concat();
                    return Err(Refusal::unknown("--faults", name, "fault family", &names));
                }
                families = Some(names.clone());
            }
        }
        let Configured { nodes, mut settings, .. } = self.configured::<K>()?;
        settings.extend(self.settings.iter().cloned());
        Ok(Overrides {
            nodes: self.nodes.or(nodes),
            hours: self.hours.as_ref().map(|hours| hours.span),
            families,
            faults: count,
            settings,
            tuned: self.tuned,
            plant: self.plant.clone(),
            dense: self.dense,
            sparse: self.sparse,
            strict: self.strict,
        })
    }

    /// What the files that were named say.
    fn configured<K: Kit>(&self) -> Result<Configured, Refusal> {
        let mut all = Configured::default();
        for (kind, option, path) in self.files() {
            let text = std::fs::read(path).map_err(|why| Refusal::file(path, &why.to_string()))?;
            let Some(read) = K::read_config(kind, &text) else {
                return Err(Refusal::usage(format!("{option}: {} reads no such file", K::NAME)));
            };
            let read = read.map_err(|problems| Refusal {
                status: BAD_FILE,
                said: problems.render(&path.display().to_string(), &text).trim_end().to_owned(),
            })?;
            if !read.warnings.is_empty() {
                let told = read.warnings.render(&path.display().to_string(), &text);
                eprintln!("ignored, as the daemon would:\n{}\n", told.trim_end());
            }
            all.nodes = read.nodes.or(all.nodes);
            all.settings.extend(read.settings);
        }
        Ok(all)
    }

    /// The command that runs a seed of this again, whichever protocol's it was.
    pub(super) fn again_with(&self, program: Program<'_>, protocol: &str, seed: u64) -> String {
        Self { protocol: Some(protocol.to_owned()), ..self.clone() }.again(program, seed)
    }

    /// The command that cuts a seed of this down.
    pub(super) fn less_with(&self, program: Program<'_>, protocol: &str, seed: u64) -> String {
        self.bare().again_with(program, protocol, seed) + " --shrink"
    }

    /// The same run, with nothing asked for besides.
    pub(super) fn bare(&self) -> Self {
        Self { view: TraceView::default(), trace_json: None, html: None, ..self.clone() }
    }

    /// The command that runs a seed of this again: every option that shapes a run.
    pub(super) fn again(&self, program: Program<'_>, seed: u64) -> String {
        let mut words = vec![format!("{} sim --seed {seed}", program.name)];
        let mut say = |option: &str, value: Option<String>| {
            words.extend(value.map(|value| format!("{option} {}", quoted(&value))));
        };
        say("--protocol", self.protocol.clone().filter(|protocol| !program.is_implied_in_commands(protocol)));
        say("--nodes", self.nodes.map(|nodes| nodes.to_string()));
        self.files().for_each(|(_, option, file)| say(option, Some(file.display().to_string())));
        self.settings.iter().for_each(|(name, value)| say("--set", Some(format!("{name}={value}"))));
        say("--plant", self.plant.clone());
        say("--hours", self.hours.as_ref().map(|hours| hours.text.clone()));
        say("--faults", self.faults.as_ref().map(|faults| faults.text.clone()));
        say("--trace-json", self.trace_json.as_ref().map(|file| file.display().to_string()));
        words.extend(self.tuned.then(|| "--tuned".to_owned()));
        words.extend(self.dense.then(|| "--dense".to_owned()));
        words.extend(self.sparse.then(|| "--sparse".to_owned()));
        words.extend(self.view.words());
        words.extend(self.check_determinism.then(|| "--check-determinism".to_owned()));
        words.join(" ")
    }
}

/// The names of a protocol's planted bugs.
pub(super) fn plants<K: Kit>() -> Vec<&'static str> {
    K::PLANTS.iter().map(|(name, _)| name).chain(K::RARE_PLANTS).copied().collect()
}

/// Every family of faults a run of this protocol may meet.
pub(crate) fn families<K: Kit>(args: &Sim) -> Vec<&'static str> {
    let is_dense = args.dense || (K::ALWAYS_DENSE && !args.sparse);
    if is_dense { all_families::<K>() } else { sparse_families::<K>().collect() }
}

/// The families of a protocol's dense seeds, which include those of its sparse ones.
pub(super) fn all_families<K: Kit>() -> Vec<&'static str> {
    let dense = K::SEQUENCES.iter().copied().chain(Trigger::ALL.map(Trigger::family));
    let dense = dense.chain(K::RECOVERS_WITHIN.map(|_| crate::plan::minority::FAMILY));
    sparse_families::<K>().chain(dense).collect()
}

fn sparse_families<K: Kit>() -> impl Iterator<Item = &'static str> {
    let general = general_names().into_iter().filter(|name| !K::SPARED.contains(name));
    general.chain(K::families().iter().map(|family| family.name))
}

/// A word as a shell takes it.
pub(super) fn quoted(word: &str) -> String {
    shlex::try_quote(word).expect("arguments and paths have no zero byte").into_owned()
}
