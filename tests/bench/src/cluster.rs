//! `cluster`: real daemons in network namespaces, to be tried by hand.
//!
//! The cluster outlives each command and is found again by its name; `cluster down` removes it.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use standin_testbed::{Client, Error, Network, Observer, Options, Program, Testbed, has_ctdb, usable};

use crate::failure::Failure;
use crate::{build, shell_status};

/// Options of `cluster`.
#[derive(clap::Args)]
pub struct Args {
    /// Which cluster: 1 to 20 letters, digits and `-`.
    #[arg(long, global = true, default_value = "demo")]
    name: String,
    #[command(subcommand)]
    what: What,
}

#[derive(clap::Subcommand)]
enum What {
    /// Create a cluster and start its daemons.
    Up(Shape),
    /// Run the stock `ctdb` on a node: `cluster ctdb 0 status`.
    Ctdb {
        /// On which node.
        node: usize,
        /// The tool's arguments.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<OsString>,
    },
    /// Run a shell or a command on a node.
    Shell {
        /// On which node.
        node: usize,
        /// What to run instead of a shell.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<OsString>,
    },
    /// Print which node answers for each public address, one line per change, until interrupted.
    Watch {
        /// Stop after this many seconds.
        #[arg(long, value_name = "SECONDS")]
        seconds: Option<u64>,
    },
    /// Start a node's daemon.
    Start { node: usize },
    /// Shut a node's daemon down gracefully.
    Stop { node: usize },
    /// Kill a node's daemon with SIGKILL: ctdbd leaves its addresses; standind's are removed, unless `--strict`.
    Kill { node: usize },
    /// Power a node off.
    Off { node: usize },
    /// Power a node on and start its daemon.
    On { node: usize },
    /// Pull a node's cable.
    Pull {
        /// The node.
        node: usize,
        /// `private` or `public`.
        #[arg(value_parser = network)]
        network: Network,
    },
    /// Plug a node's cable in again.
    Plug {
        /// The node.
        node: usize,
        /// `private` or `public`.
        #[arg(value_parser = network)]
        network: Network,
    },
    /// Partition a network, without pulling a cable.
    Part {
        /// `private` or `public`.
        #[arg(value_parser = network)]
        network: Network,
        /// The nodes on one side of the partition.
        #[arg(required = true)]
        nodes: Vec<usize>,
    },
    /// Heal a partition.
    Heal {
        /// `private` or `public`.
        #[arg(value_parser = network)]
        network: Network,
    },
    /// Remove the cluster: processes, namespaces, files.
    Down,
    /// List the existing clusters.
    List,
}

/// What a cluster is made of, by the command line.
#[derive(clap::Args)]
pub(crate) struct Shape {
    /// How many nodes, 1 to 32.
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    #[command(flatten)]
    pub(crate) daemons: Daemons,
    /// How many public addresses; by default two per node.
    #[arg(long, value_name = "COUNT")]
    public: Option<usize>,
    /// Use a cluster lock that every node can always reach.
    #[arg(long)]
    lock: bool,
    /// Make standind follow CTDB's rules instead of majority leases.
    #[arg(long, conflicts_with_all = ["program", "leases", "timing"])]
    no_quorum: bool,
    /// Let standind move addresses by majority leases, which is the default; see docs/reference/guarantees.md.
    #[arg(long, conflicts_with_all = ["program", "strict", "ctdbd"], group = "leases")]
    quorum: bool,
    /// How soon a silent node counts as lost, `normal` or `fast`, where leases move addresses.
    #[arg(long, value_name = "PROFILE", conflicts_with = "strict", value_parser = ["normal", "fast"])]
    pub(crate) timing: Option<String>,
    /// A line of `ctdb.tunables`, such as KeepaliveInterval=1; may be repeated.
    #[arg(long, value_name = "NAME=VALUE", value_parser = tunable)]
    tunable: Vec<(String, u32)>,
}

/// What its nodes run.
#[derive(clap::Args)]
pub struct Daemons {
    /// What the nodes run.
    #[arg(long, value_enum, default_value_t = Kind::Standind)]
    program: Kind,
    /// Let these nodes run ctdbd, whatever the others run.
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    ctdbd: Vec<usize>,
    /// The standind to run; without it, this tree's is built.
    #[arg(long, value_name = "FILE", value_parser = |path: &str| std::path::absolute(path))]
    pub(crate) path: Option<PathBuf>,
    /// Make standind behave exactly like ctdbd, including its bugs.
    #[arg(long)]
    strict: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Kind {
    /// This project's daemon.
    Standind,
    /// The stock daemon of the package `ctdb`.
    Ctdbd,
}

/// Runs one command; 1 if it could not be done.
pub fn run(root: &Path, args: &Args) -> i32 {
    carry_out(root, &args.name, &args.what).unwrap_or_else(Failure::print)
}

fn carry_out(root: &Path, name: &str, what: &What) -> Result<i32, Failure> {
    let bed = || Testbed::find(name);
    match what {
        What::Up(shape) => up(root, name, shape)?,
        What::Ctdb { node, args } => return pass(&bed()?, *node, "ctdb", args),
        What::Shell { node, command } => return shell(&bed()?, *node, command),
        What::Watch { seconds } => watch(&bed()?, *seconds)?,
        What::Start { node } => bed()?.start(*node)?,
        What::Stop { node } => bed()?.stop(*node)?,
        What::Kill { node } => bed()?.kill(*node)?,
        What::Off { node } => bed()?.power_off(*node)?,
        What::On { node } => {
            let mut bed = bed()?;
            bed.power_on(*node)?;
            bed.start(*node)?;
        }
        What::Pull { node, network } => bed()?.cable(*node, *network, false)?,
        What::Plug { node, network } => bed()?.cable(*node, *network, true)?,
        What::Part { network, nodes } => bed()?.partition(*network, &[&[], nodes])?,
        What::Heal { network } => bed()?.heal(*network)?,
        What::Down => down(name)?,
        What::List => Testbed::names().iter().for_each(|name| println!("{name}")),
    }
    Ok(0)
}

fn up(root: &Path, name: &str, shape: &Shape) -> Result<(), Failure> {
    if Testbed::exists(name) {
        return Err(
            format!("{name} is up already: `cargo xtask cluster down --name {name}` removes it").into()
        );
    }
    let mut bed = Testbed::up(name, &shape.options(root, "release")?)?;
    bed.set_arguments(&shape.arguments())?;
    bed.start_all()?;
    let said = hints(&bed);
    bed.leave();
    print!("{said}");
    Ok(())
}

impl Shape {
    /// Further arguments of each standind.
    pub(crate) fn arguments(&self) -> Vec<&str> {
        let quorum = self.quorum.then_some("--quorum").or(self.no_quorum.then_some("--no-quorum"));
        let timing = self.timing.iter().flat_map(|profile| ["--timing", profile]);
        quorum.into_iter().chain(timing).collect()
    }

    /// The same for a bed; builds standind if it is wanted.
    pub(crate) fn options(&self, root: &Path, profile: &str) -> Result<Options, Failure> {
        usable()?;
        has_ctdb()?;
        Ok(Options {
            programs: self.daemons.programs(root, profile, self.nodes, false)?,
            public: self.public.unwrap_or(2 * self.nodes),
            lock: self.lock,
            tunables: self.tunable.clone(),
        })
    }
}

impl Daemons {
    /// A program a node; builds standind if it is wanted.
    pub fn programs(
        &self,
        root: &Path,
        profile: &str,
        nodes: usize,
        strict: bool,
    ) -> Result<Vec<Program>, Failure> {
        if let Some(node) = self.ctdbd.iter().find(|node| **node >= nodes) {
            return Err(Failure(crate::USAGE, format!("there is no node {node} to run ctdbd")));
        }
        let ours = |node| self.program == Kind::Standind && !self.ctdbd.contains(&node);
        let path = if (0..nodes).any(ours) { self.standind(root, profile)? } else { PathBuf::new() };
        let standind = Program::Standind { path, strict: self.strict || strict };
        Ok((0..nodes).map(|node| if ours(node) { standind.clone() } else { Program::Ctdbd }).collect())
    }

    /// The same for a `standin.toml` cluster. Builds `standind` and `standin` as the tests do.
    pub fn cluster_programs(&self, root: &Path, nodes: usize) -> Result<Vec<Program>, Failure> {
        if self.program == Kind::Ctdbd || !self.ctdbd.is_empty() || self.strict {
            return Err(Failure(crate::USAGE, "ctdbd and --strict are only for CTDB scenarios".into()));
        }
        let build = || build::as_tested(root, "standind", &["--bin=standin", "--bin=standind"]);
        let path = self.path.clone().map_or_else(build, Ok).map_err(Failure::cannot_run)?;
        Ok(vec![Program::Standind { path, strict: false }; nodes])
    }

    fn standind(&self, root: &Path, profile: &str) -> Result<PathBuf, Failure> {
        match &self.path {
            Some(path) => Ok(path.clone()),
            None => build::program(root, "standin-node", "standind", profile).map_err(Failure::cannot_run),
        }
    }
}

/// What to type next.
fn hints(bed: &Testbed) -> String {
    let programs: BTreeSet<&str> = (0..bed.len()).map(|node| bed.program(node).name()).collect();
    let programs = Vec::from_iter(programs).join(" and ");
    let name = if bed.name() == "demo" { String::new() } else { format!(" --name {}", bed.name()) };
    let addresses = match bed.addresses() {
        [] => "no public address".into(),
        [first] => format!("public address {first}"),
        [first, .., last] => format!("public addresses {first} to {last}"),
    };
    let mut text = format!("{} is up: {} nodes run {programs}, {addresses}.\n", bed.name(), bed.len());
    for (command, what) in [
        ("ctdb 0 status", "the stock tool on node 0; healthy in half a minute with ctdbd"),
        ("watch", "who answers a client for each address, a line a change"),
        ("pull 1 public", "pull a cable of node 1 (plug 1 public: back again)"),
        ("off 2", "power loss (on 2: back again)"),
        ("shell 0", "look around on node 0; logs are in /var/log/ctdb"),
        ("down", "remove everything"),
    ] {
        text += &format!("  cargo xtask cluster{name} {command:<14}  {what}\n");
    }
    text
}

/// Runs a program on a node, terminal passed on; the status is its own.
fn pass(bed: &Testbed, node: usize, program: &str, args: &[OsString]) -> Result<i32, Failure> {
    let ended = bed.command(node, program)?.args(args).status();
    Ok(shell_status(ended.map_err(|why| format!("nsenter did not start: {why}"))?))
}

fn shell(bed: &Testbed, node: usize, command: &[OsString]) -> Result<i32, Failure> {
    if command.is_empty() {
        return pass(bed, node, "sh", &["-i".into()]);
    }
    pass(bed, node, "sh", &[&["-c".into(), "exec \"$0\" \"$@\"".into()], command].concat())
}

fn down(name: &str) -> Result<(), Error> {
    usable()?;
    if !Testbed::exists(name) {
        // Namespaces may be left of one whose folder is gone: nothing speaks against looking.
        eprintln!("xtask: there is no cluster named {name}");
    }
    Testbed::remove(name)
}

fn watch(bed: &Testbed, seconds: Option<u64>) -> Result<(), Error> {
    let began = Instant::now();
    let until = seconds.map(|seconds| began + Duration::from_secs(seconds));
    let (client, observer) = (Client::start(bed)?, Observer::allowing_split_brain(bed)?);
    let say =
        |address, what: String| println!("{:>8.2} s  {address:<15} {what}", began.elapsed().as_secs_f64());
    thread::sleep(Duration::from_millis(300));
    let mut seen = vec![Seen::default(); bed.addresses().len()];
    let mut first = true;
    while until.is_none_or(|until| Instant::now() < until) {
        for ((address, node), seen) in client.all().into_iter().zip(&mut seen) {
            match node {
                _ if !first && node == seen.answering => {}
                None => {
                    say(address, "silent".into());
                    seen.silent_since = Some(Instant::now());
                }
                Some(node) => {
                    let after = seen.silent_since.take().map(|since| {
                        let looked = since.checked_sub(Duration::from_millis(200)).unwrap_or(since);
                        let gap = client.longest_gap(address, looked, Instant::now()).length();
                        format!(" after {:.2} s", gap.as_secs_f64())
                    });
                    say(address, format!("n{node}{}", after.unwrap_or_default()));
                }
            }
            seen.answering = node;
            let hosts = observer.hosts(address);
            let twice = if hosts.len() > 1 { hosts } else { BTreeSet::new() };
            if twice != seen.twice {
                let all: String = twice.iter().map(|node| format!(" n{node}")).collect();
                say(
                    address,
                    if all.is_empty() { "hosted once again".into() } else { format!("hosted twice:{all}") },
                );
                seen.twice = twice;
            }
        }
        first = false;
        thread::sleep(Duration::from_millis(20));
    }
    Ok(())
}

/// What `watch` last said of an address.
#[derive(Clone, Default)]
struct Seen {
    answering: Option<usize>,
    silent_since: Option<Instant>,
    /// The nodes that have the address, if several do.
    twice: BTreeSet<usize>,
}

fn network(text: &str) -> Result<Network, String> {
    let found = Network::ALL.into_iter().find(|network| network.name() == text);
    found.ok_or_else(|| "a network is `private` or `public`".into())
}

fn tunable(text: &str) -> Result<(String, u32), String> {
    let (name, value) = text.split_once('=').ok_or("a tunable is NAME=VALUE")?;
    Ok((name.into(), value.parse().map_err(|why| format!("`{value}`: {why}"))?))
}
