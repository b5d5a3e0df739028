//! `standind`: the command line. A copy named `ctdbd` goes to the background by itself, as ctdbd does.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use crate::config;
use crate::config::Profile;
use crate::daemon::ctdb::records;
use crate::daemon::ctdb::settings::ctdb_version;
use crate::daemon::ctdb::start::{self, Quorum, StartOptions};
use crate::daemon::redis::state_file::StateFile;
use crate::daemon::{cluster, redis};
use crate::net::fence::{self, Fence, LeaseOptions, guard};
use crate::os::instance::{self, Instance};
use crate::os::log::{self, Form};
use crate::os::manual;
use crate::os::startup_error::{StartupError, Status, system};
use crate::os::{daemon, launcher, process_one};
use crate::runtime::metrics::{ListenAddress, parse_address};
use crate::runtime::streams::fd_limit;
use clap::{CommandFactory as _, Parser};
use standin_core::machine::Level;
use standin_ctdb::config::DATABASE_BYTES_MAX;

/// Default of `--database-mib`.
const DATABASE_MIB: u32 = (DATABASE_BYTES_MAX >> 20) as u32;

/// The options that do not apply to a `standin.toml` cluster.
const OTHER_MODES: [&str; 10] = [
    "base",
    "strict",
    "quorum",
    "no_quorum",
    "timing",
    "fence",
    "recover_databases",
    "ctdb_version",
    "metrics",
    "gossip",
];

/// The options with which there are no leases to configure.
const WITHOUT_LEASES: [&str; 3] = ["strict", "no_quorum", "gossip"];

const CTDB: &str = "Replacing ctdbd (without --config)";
const REDIS: &str = "Redis Cluster witness";

/// The Standin daemon: virtual IP failover for the cluster in a standin.toml.
///
/// `standin init` creates that file, and `systemctl start standin` runs `standind --config`. Use `standin` to inspect
/// and operate the running cluster.
#[derive(Debug, Parser)]
#[command(
    name = "standind",
    version = crate::VERSION,
    after_help = "Examples:
  # Run the cluster of /etc/standin/standin.toml in the foreground
  standind --config
  # Use another file, and log JSON
  standind --config /srv/standin.toml --log json
  # Replace ctdbd, using CTDB's files and protocol
  standind --base /etc/ctdb
  # Join a Redis Cluster as a witness that votes and stores no data
  standind --gossip /etc/standin/witness.toml

Exit status:
  0   graceful shutdown
  1   the cluster runs another version, or the nodes file lacks this
      node; with --gossip, the state could not be saved at shutdown
  64  invalid command line
  71  a socket, file or process could not be created, or the launcher
      process has failed
  77  a capability is missing: CAP_NET_ADMIN and CAP_NET_RAW
  78  a configuration file is invalid or missing, a script prevents the
      start, or another daemon runs here; with --gossip, the state file
      is invalid or another daemon's, or a port is in use"
)]
struct Arguments {
    #[arg(help = standin_base::manual::installed(
        "Run the cluster that this file describes, in the foreground [default: /etc/standin/standin.toml]. See \
         docs/reference/configuration.md"
    ))]
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = OTHER_MODES)]
    config: Option<Option<PathBuf>>,

    /// Print a template for --config with every option, its unit and its default
    #[arg(long, exclusive = true)]
    template: bool,

    #[arg(help = standin_base::manual::installed(
        "Run as the witness of one more cluster, beside other daemons on this host. The default of --config is then \
         /etc/standin/instances/NAME/standin.toml. See docs/guides/two-nodes.md"
    ))]
    #[arg(long, value_name = "NAME", value_parser = Instance::parse, conflicts_with_all = OTHER_MODES)]
    instance: Option<Instance>,

    /// Format of log lines
    #[arg(long, value_name = "FORM", value_enum, default_value_t = Form::Text)]
    log: Form,

    /// Remove the packet fence and the floating addresses that a killed daemon left behind. Starting the daemon
    /// also does this
    #[arg(long, exclusive = true)]
    clear_fence: bool,

    /// Directory of ctdb.conf, nodes, public_addresses, ctdb.tunables and scripts [default: $CTDB_BASE,
    /// else /etc/ctdb]
    #[arg(long, value_name = "DIR", help_heading = CTDB)]
    base: Option<PathBuf>,

    /// Stay in the foreground and log to standard error (ctdbd: --interactive)
    #[arg(long, short = 'i', alias = "interactive", help_heading = CTDB)]
    foreground: bool,

    /// Run in the background, write the pid file and log to a file; the default if this program is named ctdbd
    #[arg(long, conflicts_with_all = ["foreground", "gossip", "config", "instance"], help_heading = CTDB)]
    background: bool,

    /// Behave exactly like ctdbd, including its bugs; implies --no-quorum
    #[arg(long, help_heading = CTDB)]
    strict: bool,

    #[arg(help = standin_base::manual::installed(
        "Follow CTDB's rules instead of majority leases: the last node keeps serving, but failover takes half a minute, and a \
         partition causes split brain. STANDIN_NO_QUORUM=1 does the same. See docs/ctdb/replace-ctdbd.md"
    ))]
    #[arg(long, conflicts_with = "gossip", help_heading = CTDB)]
    no_quorum: bool,

    /// Use majority leases once three or more nodes all run standind, which is the default. Overrides STANDIN_NO_QUORUM,
    /// applies even if an event script adds addresses itself, and refuses more public addresses than leases support
    #[arg(long, conflicts_with_all = ["strict", "no_quorum"], help_heading = CTDB)]
    quorum: bool,

    /// With leases: how soon a silent node counts as down; `fast` is for lightly loaded hosts on one local network
    #[arg(long, value_name = "PROFILE", value_enum, default_value_t = Profile::Normal)]
    #[arg(conflicts_with_all = WITHOUT_LEASES, help_heading = CTDB)]
    timing: Profile,

    /// With leases: what keeps addresses off the network when a host has lost its lease [default: packets where the
    /// kernel can, else guard]
    #[arg(long, value_name = "FENCE", value_enum, conflicts_with_all = WITHOUT_LEASES, help_heading = CTDB)]
    fence: Option<Fence>,

    /// CTDB version to announce to other nodes, 4.17 or later, as `ctdb version` prints it [default: that
    /// of the nodes that are already running]
    #[arg(long, value_name = "VERSION", value_parser = ctdb_version, help_heading = CTDB)]
    ctdb_version: Option<u32>,

    #[arg(help = standin_base::manual::installed(
        "Lead clusters whose other nodes keep databases, and recover these databases: each is in memory \
         while it is recovered, none on disk. This node is then not a location master. See docs/ctdb/reference.md"
    ))]
    #[arg(long, help_heading = CTDB)]
    recover_databases: bool,

    /// With --recover-databases: largest database to recover, in MiB; a record counts as its key, its data
    /// and 160 bytes. With a larger one another node has to lead
    #[arg(long, value_name = "MIB", requires = "recover_databases", default_value_t = DATABASE_MIB)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_048_576), help_heading = CTDB)]
    database_mib: u32,

    /// Start although the event script 49.winbind, 50.samba or 60.nfs is enabled, and drop what its service stores in
    /// CTDB's databases; for hosts that serve only NFSv4. STANDIN_WITHOUT_RECORDS=1 does the same
    #[arg(long, conflicts_with_all = ["gossip", "config", "instance"], help_heading = CTDB)]
    without_records: bool,

    #[arg(help = standin_base::manual::installed(
        "Serve Prometheus metrics at this port of loopback and the node's address, such as `4380`, or at exactly this \
         address. See docs/reference/metrics.md"
    ))]
    #[arg(long, value_name = "[ADDRESS:]PORT", value_parser = parse_address, help_heading = CTDB)]
    metrics: Option<ListenAddress>,

    /// Join a Redis Cluster as this file configures it; always in the foreground
    #[arg(long, value_name = "FILE.toml", conflicts_with_all = ["base", "strict", "recover_databases", "ctdb_version", "metrics"])]
    #[arg(help_heading = REDIS)]
    gossip: Option<PathBuf>,

    /// Print a template for --gossip with every option, its unit and its default
    #[arg(long, exclusive = true, help_heading = REDIS)]
    gossip_template: bool,

    /// Write manual pages and completions into a directory
    #[arg(long, value_name = "DIR", exclusive = true, hide = true)]
    write_manual: Option<PathBuf>,
}

/// The definition of the command line.
#[must_use]
pub fn command() -> clap::Command {
    Arguments::command()
}

/// Runs the daemon with the arguments of this process.
pub fn main() -> ExitCode {
    if guard::is_asked_for() {
        guard::run();
    }
    launcher::run_if_asked_for(cluster::launch_policy::LaunchPolicy::new);
    match begin() {
        Ok(status) => ExitCode::from(status),
        Err(StartupError { status, what }) => {
            log::stderr::write_last(what.lines().map(|line| format!("standind: {line}\n")).collect());
            ExitCode::from(status as u8)
        }
    }
}

fn begin() -> Result<u8, StartupError> {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return Ok(if error.use_stderr() { 64 } else { 0 });
        }
    };
    if arguments.template {
        let _ = io::stdout().write_all(config::template().as_bytes());
        return Ok(0);
    }
    if arguments.gossip_template {
        let _ = io::stdout().write_all(redis::template().as_bytes());
        return Ok(0);
    }
    if let Some(folder) = arguments.write_manual {
        manual::write(command(), &folder)
            .and_then(|()| std::fs::write(folder.join("standin.toml.5"), config::man_page()))
            .map_err(system("cannot write the manual"))?;
        return Ok(0);
    }
    if arguments.clear_fence {
        return fence::clear().map(|()| 0);
    }
    process_one::stand_aside().map_err(|errno| system("cannot start a process")(errno.into()))?;
    log::stderr::report_panics();
    // If this fails, the old limit holds.
    let _ = fd_limit::raise();
    if arguments.config.is_some() || arguments.instance.is_some() {
        arguments.instance.iter().for_each(Instance::select);
        let file = arguments.config.as_ref().and_then(Option::as_deref).unwrap_or(instance::config_file());
        return crate::daemon::ctdb_tools::begin(file, arguments.log);
    }
    if let Some(file) = &arguments.gossip {
        return begin_gossip(file, arguments.log);
    }
    let is_bare = arguments.base.is_none() && std::env::var_os("CTDB_BASE").is_none() && !is_ctdbd();
    let quorum = quorum(&arguments)?;
    let options = StartOptions {
        base: arguments.base,
        foreground: arguments.foreground || !(arguments.background || is_ctdbd()),
        log: arguments.log,
        strict: arguments.strict,
        version: arguments.ctdb_version,
        recover_databases: arguments.recover_databases.then_some((arguments.database_mib as usize) << 20),
        without_records: arguments.without_records || is_set(records::VARIABLE)?,
        metrics: arguments.metrics,
    };
    start::begin(&options, quorum).map_err(|mut error| {
        if is_bare && !Path::new("/etc/ctdb/nodes").exists() {
            let file = instance::config_file().display();
            let is_unconfigured = config::sources::is_unconfigured(instance::config_file());
            let first =
                if is_unconfigured { "no cluster is configured: run `standin init` first\n" } else { "" };
            error.what = format!(
                "{first}to run the cluster of {file}, use `standind --config` or `systemctl start standin`\n\
                 without --config, standind replaces ctdbd, which has failed:\n{}",
                error.what
            );
        }
        error
    })
}

/// Whether CTDB mode uses majority leases. A flag takes precedence over the environment.
fn quorum(arguments: &Arguments) -> Result<Quorum, StartupError> {
    let leases = LeaseOptions { timing: arguments.timing.timing(), fence: arguments.fence };
    Ok(if arguments.quorum {
        Quorum::Required(leases)
    } else if arguments.no_quorum || arguments.strict || is_set("STANDIN_NO_QUORUM")? {
        Quorum::Off
    } else {
        Quorum::IfPossible(leases)
    })
}

/// Whether the variable that stands for a flag is 1.
fn is_set(variable: &str) -> Result<bool, StartupError> {
    let value = std::env::var_os(variable).unwrap_or_default();
    match value.to_str() {
        Some("1") => Ok(true),
        Some("" | "0") => Ok(false),
        _ => {
            let what = format!("{variable}: `{}` is not valid (expected 1 or 0)", value.display());
            Err(StartupError { status: Status::Usage, what })
        }
    }
}

/// Whether we are called by the name of the stock daemon.
fn is_ctdbd() -> bool {
    let name = std::env::args_os().next();
    name.is_some_and(|name| Path::new(&name).file_name().is_some_and(|name| name == "ctdbd"))
}

/// A member of a Redis Cluster, in the foreground.
fn begin_gossip(file: &Path, form: Form) -> Result<u8, StartupError> {
    let (settings, data_nodes) = redis::read_settings(file).map_err(StartupError::config)?;
    let state = StateFile::take_at_start(&settings.state_file())?;
    let _volume = log::begin(log::To::terminal(form), form, Level::Info);
    daemon::in_runtime(async {
        redis::serve_with(file, settings, data_nodes, state).await.map_err(system("cannot start"))
    })
}
