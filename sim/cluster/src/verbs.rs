//! What operators and hosts can do to a cluster, beyond the world's faults: the actions, their words and what undoes them.

mod display;
mod drills;

use std::net::{IpAddr, SocketAddr};

use standin_base::text::{Piece, Problem};
use standin_base::time::Duration;
use standin_cluster::{Config, Connection, DrillStage, Maintenance};
use standin_sim_engine::kit_helpers::{self, ip_address, optional, take_rest, usual_address};
use standin_sim_engine::scenario::words::{Words, unknown};
use standin_sim_engine::world::fault::Target;
use standin_sim_engine::world::firewall::Firewall;
use standin_sim_engine::world::ids::{HostId, Net};
use standin_sim_engine::world::scripts::ScriptFault;

use self::drills::DrillReport;
use super::beacons::Dropped;
use super::firewall;
use super::host::systemd::UnitEvent;
use super::options::{self, HOOKS, OPTIONS, Scope};
use super::provider::ProviderFault;

/// The first words of actions.
pub(super) const VERBS: &[&str] = &[
    "stop",
    "restart-gracefully",
    "start-as",
    "edit",
    "reconfigure",
    "reload",
    "sighup",
    "delete-node-list",
    "mark-founder",
    "copy-node-list",
    "save-node-list",
    "restore-node-list",
    "downgrade-node-list",
    "cut-node-list",
    "clone",
    "unclone",
    "status",
    "force-quorum",
    "drain",
    "drain-persistently",
    "undrain",
    "pause-moves",
    "resume-moves",
    "move",
    "pin",
    "unpin",
    "drill-fail",
    "drill-pass",
    "drill-forget",
    "add-connection",
    "remove-connection",
    "list-connections",
    "clients-connect",
    "clients-close",
    "check-fail",
    "check-hang",
    "check-slow",
    "check-fine",
    "hook-fail",
    "hook-hang",
    "hook-slow",
    "hook-fine",
    "service-stop",
    "service-hang",
    "service-start",
    "routes-refuse",
    "routes-accept",
    "routes-flush",
    "removals-refuse",
    "removals-accept",
    "provider-refuse",
    "provider-throttle",
    "provider-hang",
    "provider-slow",
    "provider-late",
    "provider-busy",
    "provider-fine",
    "provider-point",
    "kill-guard",
    "fence-defeat",
    "fence-restore",
    "announcements-drop",
    "announcements-pass",
    "uplink-down",
    "uplink-up",
    "endpoint-block",
    "endpoint-free",
    "interface-rename",
    "interface-rename-back",
    "gateway-ignore",
    "gateway-answer",
    "gateway-stale",
    "gateway-fresh",
    "default-route-del",
    "default-route-add",
    "port-dead",
    "port-fine",
    "beacons-drop",
    "beacons-pass",
    "udp",
    "firewall",
    "log-stall",
    "log-resume",
    "unit",
    "message-cost",
];

const STATES: [(Maintenance, &str); 3] =
    [(Maintenance::Drained, "drained"), (Maintenance::Stopped, "stopped"), (Maintenance::Banned, "banned")];
const SWITCH: [(bool, &str); 2] = [(true, "on"), (false, "off")];

/// Something that is done to a cluster. It prints as its words, which `scenarios/README.md` explains.
#[derive(Clone, Debug, PartialEq)]
pub struct Action(pub(crate) Vec<Verb>);

/// One part of an action; the parts happen at the same moment.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Verb {
    /// SIGTERM.
    Stop(Whom),
    RestartGracefully(Whom),
    /// The world's `restart`, as a part of an action.
    Restart(Target),
    /// Whether the next daemons start drained.
    StartDrained(Target, bool),
    Edit(Target, Edit),
    /// An edit and a reload.
    Reconfigure(Target, Edit),
    Reload(Target),
    ForceReload(Target),
    Sighup(Target),
    DeleteNodeList(Target),
    /// The mark of `standin apply --no-start`, for the nodes of the host's file.
    MarkFounder(Target),
    /// The second host gets the stored node list of the first, as from a cloned disk.
    CopyNodeList(HostId, HostId),
    /// A backup, and its return.
    SaveNodeList(Target),
    RestoreNodeList(Target),
    DowngradeNodeList(Target),
    /// Only so many nodes are left in the stored list.
    CutNodeList(Target, u32),
    /// The second host reboots with the disk and the addresses of the first.
    Clone(HostId, HostId),
    /// A clone reboots as itself.
    Unclone(HostId),
    Status(Target),
    /// With `true` the network is not asked.
    ForceQuorum(Target, bool),
    Drain {
        whom: Whom,
        state: Maintenance,
        seconds: Option<u32>,
        force: bool,
        on: Option<HostId>,
    },
    DrainPersistently {
        whom: Whom,
        seconds: Option<u32>,
        force: bool,
        on: Option<HostId>,
    },
    /// `standin pause` on a host, perhaps for so many seconds.
    PauseMoves(HostId, Option<u32>),
    ResumeMoves(HostId),
    Undrain {
        whom: Whom,
        state: Maintenance,
        on: Option<HostId>,
    },
    Move {
        address: IpAddr,
        to: HostId,
        on: Option<HostId>,
    },
    /// Pins addresses on the hosts that serve them, or ends their pins there. An empty list stands for all addresses.
    Pin {
        addresses: Vec<IpAddr>,
        who: Target,
        is_pinned: bool,
        on: Option<HostId>,
    },
    Drill {
        report: DrillReport,
        who: Target,
        on: Option<HostId>,
    },
    /// Registers a connection (true), or forgets it.
    Connection(HostId, Connection, bool),
    ListConnections(HostId, IpAddr),
    /// So many clients connect to an address. With `true` its holder has not listed them yet.
    ClientsConnect(IpAddr, u32, bool),
    /// So many of its oldest open connections are closed.
    ClientsClose(IpAddr, u32),
    Check(Target, String, Option<ScriptFault>),
    Hook(Target, String, Option<ScriptFault>),
    /// Whether the service behind a check runs.
    Service(Target, String, bool),
    /// The service behind a check runs, and does not answer.
    HangService(Target, String),
    /// Whether the kernel accepts routes.
    Routes(Target, bool),
    FlushRoutes(Target),
    /// Whether the kernel removes addresses when the daemon asks it to.
    Removals(Target, bool),
    /// What happens to the calls of the host's claims.
    Provider(Target, Option<ProviderFault>),
    /// Someone else has the provider route an address to a host.
    PointProvider(IpAddr, HostId),
    KillGuard(Target),
    /// Whether the packet fence can work.
    Fence(Target, bool),
    /// Whether announcements leave the host.
    Announcements(Target, bool),
    /// Whether the uplink of the host's bridges works.
    Uplink(Target, bool),
    /// Whether the port of the host's `holder-endpoint` is free.
    Endpoint(Target, bool),
    /// Whether the host's first interface on the clients' network has another name than at first.
    Rename(Target, bool),
    /// Whether the gateway answers the host's probes.
    Gateway(Target, bool),
    /// Whether the gateway's neighbour entries follow the addresses to the host.
    GatewayEntries(Target, bool),
    /// Whether the host has its default route.
    DefaultRoute(Target, bool),
    /// Whether the switch port works behind which these hosts are.
    Port(Vec<HostId>, bool),
    Beacons(Target, Dropped),
    Udp(Target, bool),
    Firewall(Target, Option<Firewall>),
    /// Whether the log is read.
    Log(Target, bool),
    Unit(Target, String, UnitEvent),
    /// The CPU time for each message that a daemon receives.
    MessageCost(Target, Duration),
}

/// The nodes that a request is about.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Whom {
    Hosts(Target),
    /// The first host that thinks it leads, at that moment.
    Leader,
}

/// A change to a host's `standin.toml`.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Edit {
    /// One of [`OPTIONS`] gets a value. For `vips` that may be `original`.
    Set(&'static str, String),
    /// A syntax error, until the next edit.
    Broken,
    /// As the run began.
    Original,
}

/// Reads an action: verbs with `and` between them.
pub(super) fn parse(words: &[Piece<'_>], hosts: u32) -> Result<Action, Problem> {
    let (mut all, mut from) = (Vec::new(), 0);
    for part in words.split(|word| word.text == "and") {
        if part.is_empty() {
            return Err(words[from.min(words.len() - 1)].problem("a verb is missing beside `and`", "a verb"));
        }
        from += part.len() + 1;
        let mut words = Words::new(part, hosts);
        let first = words.take("a verb")?;
        all.push(verb(first, &mut words)?);
        words.end()?;
    }
    Ok(Action(all))
}

fn verb(first: Piece<'_>, words: &mut Words<'_, '_>) -> Result<Verb, Problem> {
    Ok(match first.text {
        "stop" => Verb::Stop(whom(words)?),
        // The engine's fault, which may follow a verb in one action: `edit n0 vips 3 and restart n0`.
        "restart" => Verb::Restart(words.who()?),
        "restart-gracefully" => Verb::RestartGracefully(whom(words)?),
        "start-as" => {
            let ways = [(true, "drained"), (false, "normal")];
            Verb::StartDrained(words.who()?, words.one_of("a way to start", &ways)?)
        }
        "edit" => Verb::Edit(words.who()?, edit(words)?),
        "reconfigure" => Verb::Reconfigure(words.who()?, edit(words)?),
        "reload" => match (words.who()?, words.take_if("force")) {
            (who, true) => Verb::ForceReload(who),
            (who, false) => Verb::Reload(who),
        },
        "sighup" => Verb::Sighup(words.who()?),
        "delete-node-list" => Verb::DeleteNodeList(words.who()?),
        "mark-founder" => Verb::MarkFounder(words.who()?),
        "copy-node-list" => Verb::CopyNodeList(words.host()?, words.host()?),
        "save-node-list" => Verb::SaveNodeList(words.who()?),
        "downgrade-node-list" => Verb::DowngradeNodeList(words.who()?),
        "cut-node-list" => Verb::CutNodeList(words.who()?, words.number(0, 255)? as u32),
        "restore-node-list" => Verb::RestoreNodeList(words.who()?),
        "clone" => match (words.host()?, words.host()?) {
            (original, host) if original == host => {
                return Err(
                    first.problem(format!("{host} cannot be its own clone"), "two hosts: `clone n0 n3`")
                );
            }
            (original, host) => Verb::Clone(original, host),
        },
        "unclone" => Verb::Unclone(words.host()?),
        "status" => Verb::Status(words.who()?),
        "force-quorum" => Verb::ForceQuorum(words.who()?, words.take_if("no-probe")),
        "drain" => {
            let (whom, state) = (whom(words)?, state(words)?);
            let seconds = words.take_if("for").then(|| whole_seconds(words)).transpose()?;
            Verb::Drain { whom, state, seconds, force: words.take_if("force"), on: on(words)? }
        }
        "drain-persistently" => {
            let whom = whom(words)?;
            let seconds = words.take_if("for").then(|| whole_seconds(words)).transpose()?;
            Verb::DrainPersistently { whom, seconds, force: words.take_if("force"), on: on(words)? }
        }
        "pause-moves" => {
            Verb::PauseMoves(words.host()?, words.take_if("for").then(|| whole_seconds(words)).transpose()?)
        }
        "resume-moves" => Verb::ResumeMoves(words.host()?),
        "undrain" => Verb::Undrain { whom: whom(words)?, state: state(words)?, on: on(words)? },
        "move" => Verb::Move { address: ip_address(words)?, to: words.host()?, on: on(words)? },
        "pin" | "unpin" => {
            let addresses = if words.take_if("all") { Vec::new() } else { address_list(words)? };
            Verb::Pin { addresses, who: words.who()?, is_pinned: first.text == "pin", on: on(words)? }
        }
        "drill-fail" => {
            let address = ip_address(words)?;
            let who = words.who()?;
            let stage = if words.take_if("takeover") { DrillStage::Takeover } else { DrillStage::Test };
            Verb::Drill { report: DrillReport::Failed { address, stage }, who, on: on(words)? }
        }
        "drill-pass" => {
            let address = ip_address(words)?;
            let who = words.who()?;
            let tested = !words.take_if("untested");
            Verb::Drill { report: DrillReport::Passed { address, tested }, who, on: on(words)? }
        }
        "drill-forget" => {
            let address = if words.take_if("all") { None } else { Some(ip_address(words)?) };
            Verb::Drill { report: DrillReport::Forgotten { address }, who: words.who()?, on: on(words)? }
        }
        "add-connection" | "remove-connection" => {
            let (host, server) = (words.host()?, socket(words)?);
            Verb::Connection(host, Connection::new(server, socket(words)?), first.text == "add-connection")
        }
        "list-connections" => Verb::ListConnections(words.host()?, ip_address(words)?),
        "clients-connect" => {
            Verb::ClientsConnect(ip_address(words)?, client_count(words)?, words.take_if("unlisted"))
        }
        "clients-close" => Verb::ClientsClose(ip_address(words)?, client_count(words)?),
        "check-fail" | "check-hang" | "check-slow" | "check-fine" => {
            Verb::Check(words.who()?, check_name(words)?, command_fault(first, words)?)
        }
        "hook-fail" | "hook-hang" | "hook-slow" | "hook-fine" => {
            Verb::Hook(words.who()?, hook_name(words)?, command_fault(first, words)?)
        }
        "service-stop" | "service-start" => {
            Verb::Service(words.who()?, check_name(words)?, first.text == "service-start")
        }
        "service-hang" => Verb::HangService(words.who()?, check_name(words)?),
        "routes-refuse" | "routes-accept" => Verb::Routes(words.who()?, first.text == "routes-accept"),
        "removals-refuse" | "removals-accept" => {
            Verb::Removals(words.who()?, first.text == "removals-accept")
        }
        "routes-flush" => Verb::FlushRoutes(words.who()?),
        "provider-refuse" => Verb::Provider(words.who()?, Some(ProviderFault::Refuses)),
        "provider-throttle" => Verb::Provider(words.who()?, Some(ProviderFault::Throttles)),
        "provider-hang" => Verb::Provider(words.who()?, Some(ProviderFault::Hangs)),
        "provider-slow" => Verb::Provider(words.who()?, Some(ProviderFault::Slow(words.span()?))),
        "provider-late" => Verb::Provider(words.who()?, Some(ProviderFault::Late(words.span()?))),
        "provider-busy" => Verb::Provider(words.who()?, Some(ProviderFault::Busy(words.span()?))),
        "provider-fine" => Verb::Provider(words.who()?, None),
        "provider-point" => Verb::PointProvider(ip_address(words)?, words.host()?),
        "unit" => Verb::Unit(
            words.who()?,
            words.take("the name of a unit")?.text.to_owned(),
            UnitEvent::read(words)?,
        ),
        "kill-guard" => Verb::KillGuard(words.who()?),
        "log-stall" | "log-resume" => Verb::Log(words.who()?, first.text == "log-resume"),
        "fence-defeat" | "fence-restore" => Verb::Fence(words.who()?, first.text == "fence-restore"),
        "announcements-drop" | "announcements-pass" => {
            Verb::Announcements(words.who()?, first.text == "announcements-pass")
        }
        "endpoint-block" | "endpoint-free" => Verb::Endpoint(words.who()?, first.text == "endpoint-free"),
        "uplink-down" | "uplink-up" => Verb::Uplink(words.who()?, first.text == "uplink-up"),
        "interface-rename" | "interface-rename-back" => {
            Verb::Rename(words.who()?, first.text == "interface-rename")
        }
        "gateway-ignore" | "gateway-answer" => Verb::Gateway(words.who()?, first.text == "gateway-answer"),
        "gateway-stale" | "gateway-fresh" => {
            Verb::GatewayEntries(words.who()?, first.text == "gateway-fresh")
        }
        "default-route-del" | "default-route-add" => {
            Verb::DefaultRoute(words.who()?, first.text == "default-route-add")
        }
        "port-dead" | "port-fine" => Verb::Port(host_list(words)?, first.text == "port-fine"),
        "beacons-drop" => {
            let (who, ways) = (
                words.who()?,
                [
                    (Dropped::Incoming, "in"),
                    (Dropped::Outgoing, "out"),
                    (Dropped::FirstInterface, "eth1"),
                    (Dropped::Broadcasts, "broadcast"),
                ],
            );
            Verb::Beacons(
                who,
                optional(words, |words| words.one_of("a direction, an interface or a kind of frame", &ways))?
                    .unwrap_or(Dropped::All),
            )
        }
        "beacons-pass" => Verb::Beacons(words.who()?, Dropped::None),
        "message-cost" => {
            Verb::MessageCost(words.who()?, if words.take_if("off") { Duration::ZERO } else { words.span()? })
        }
        "udp" => Verb::Udp(words.who()?, words.one_of("a switch", &kit_helpers::SWITCH)?),
        "firewall" => Verb::Firewall(words.who()?, firewall::read(words)?),
        _ => return Err(unknown(first, "a verb", VERBS)),
    })
}

fn edit(words: &mut Words<'_, '_>) -> Result<Edit, Problem> {
    if words.take_if("broken") {
        return Ok(Edit::Broken);
    }
    if words.take_if("original") {
        return Ok(Edit::Original);
    }
    let names: Vec<_> = OPTIONS.iter().map(|option| (*option, option.0)).collect();
    let (option, expected) = words.one_of("`original`, `broken` or an option", &names)?;
    let first = words.peek().ok_or_else(|| words.missing(expected))?;
    let value = take_rest(words).iter().map(|word| word.text).collect::<Vec<_>>().join(" ");
    if !is_valid(option, &value, words.hosts()) {
        return Err(first.problem(format!("`{option}` cannot be `{value}`"), expected));
    }
    Ok(Edit::Set(option, value))
}

/// Whether an option can have a value in a cluster of so many hosts.
fn is_valid(option: &str, value: &str, hosts: u32) -> bool {
    let hosts: Vec<_> = (0..hosts).map(|host| usual_address(Net::Private, false, host)).collect();
    let scope =
        Scope { one_network: false, ignores_routes: false, host: HostId(0), hosts: &hosts, interfaces: &[] };
    (option, value) == ("vips", "original")
        || options::apply(&mut Config::default(), scope, option, value).is_some()
}

fn whom(words: &mut Words<'_, '_>) -> Result<Whom, Problem> {
    Ok(if words.take_if("leader") { Whom::Leader } else { Whom::Hosts(words.who()?) })
}

/// `as banned`, or nothing.
fn state(words: &mut Words<'_, '_>) -> Result<Maintenance, Problem> {
    if words.take_if("as") { words.one_of("a maintenance state", &STATES) } else { Ok(Maintenance::Drained) }
}

/// `on n0`, or the end of the line.
fn on(words: &mut Words<'_, '_>) -> Result<Option<HostId>, Problem> {
    optional(words, |words| words.literal("on").and_then(|()| words.host()))
}

fn address_list(words: &mut Words<'_, '_>) -> Result<Vec<IpAddr>, Problem> {
    let (list, hosts) = (words.take("public addresses with commas between them, or `all`")?, words.hosts());
    list.split(',').map(|one| ip_address(&mut Words::new(&[one], hosts))).collect()
}

fn whole_seconds(words: &mut Words<'_, '_>) -> Result<u32, Problem> {
    let (rest, span) = (words.rest(), words.span()?);
    let seconds = u32::try_from(span.0 / 1_000_000).ok();
    let whole = seconds.filter(|&seconds| seconds > 0 && Duration::from_secs(seconds.into()) == span);
    whole.ok_or_else(|| {
        rest[0].problem(format!("{} is not in whole seconds", rest[0].quoted()), "a time: `60s`")
    })
}

/// At least one host, up to the end of the line.
fn host_list(words: &mut Words<'_, '_>) -> Result<Vec<HostId>, Problem> {
    let mut hosts = vec![words.host()?];
    while words.peek().is_some() {
        hosts.push(words.host()?);
    }
    Ok(hosts)
}

fn client_count(words: &mut Words<'_, '_>) -> Result<u32, Problem> {
    words.number(1, 200_000).map(|count| count as u32)
}

fn socket(words: &mut Words<'_, '_>) -> Result<SocketAddr, Problem> {
    const EXPECTED: &str = "an address with a port: `10.1.0.10:445`";
    let word = words.take(EXPECTED)?;
    word.text
        .parse()
        .map_err(|_| word.problem(format!("{} is not an address with a port", word.quoted()), EXPECTED))
}

pub(super) fn check_name(words: &mut Words<'_, '_>) -> Result<String, Problem> {
    Ok(words.take("the name of a check")?.text.to_owned())
}

pub(super) fn hook_name(words: &mut Words<'_, '_>) -> Result<String, Problem> {
    let names = HOOKS.into_iter().chain(options::CHECK_HOOKS).chain(standin_cluster::HookConfig::STATES);
    let names = names.chain([standin_cluster::HookConfig::VERDICT]);
    words.one_of("a hook", &Vec::from_iter(names.map(|name| (name, name)))).map(str::to_owned)
}

fn command_fault(verb: Piece<'_>, words: &mut Words<'_, '_>) -> Result<Option<ScriptFault>, Problem> {
    Ok(match verb.text.split_once('-') {
        Some((_, "fail")) if words.take_if("with") => Some(ScriptFault::Fails(
            words.one_of("a status of a missing program", &[(126, "126"), (127, "127")])?,
        )),
        Some((_, "fail")) => Some(ScriptFault::Fails(1)),
        Some((_, "hang")) => Some(ScriptFault::Hangs),
        Some((_, "slow")) => Some(ScriptFault::Slow(words.span()?)),
        _ => None,
    })
}

impl Action {
    /// What undoes it, if anything has to.
    pub(super) fn undo(&self) -> Option<Self> {
        let all: Vec<_> = self.0.iter().rev().filter_map(Verb::undo).collect();
        (!all.is_empty()).then_some(Self(all))
    }
}

impl Verb {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others leave nothing to undo")]
    fn undo(&self) -> Option<Self> {
        Some(match self.clone() {
            Self::StartDrained(who, true) => Self::StartDrained(who, false),
            Self::Edit(_, Edit::Original) | Self::Reconfigure(_, Edit::Original) => return None,
            Self::Edit(who, _) | Self::Reconfigure(who, _) => Self::Reconfigure(who, Edit::Original),
            // By then another node may lead.
            Self::Drain { whom: Whom::Leader, state, .. } => {
                Self::Undrain { whom: Whom::Hosts(Target::All), state, on: None }
            }
            Self::Drain { whom, state, on, .. } => Self::Undrain { whom, state, on },
            Self::DrainPersistently { whom, on, .. } => {
                let whom = if whom == Whom::Leader { Whom::Hosts(Target::All) } else { whom };
                Self::Undrain { whom, state: Maintenance::Drained, on }
            }
            Self::Clone(_, host) => Self::Unclone(host),
            Self::Drill { report: DrillReport::Failed { address, .. }, who, on } => {
                Self::Drill { report: DrillReport::Forgotten { address: Some(address) }, who, on }
            }
            Self::PauseMoves(host, _) => Self::ResumeMoves(host),
            Self::Connection(host, connection, true) => Self::Connection(host, connection, false),
            Self::Check(who, name, Some(_)) => Self::Check(who, name, None),
            Self::Hook(who, name, Some(_)) => Self::Hook(who, name, None),
            Self::Service(who, name, false) | Self::HangService(who, name) => Self::Service(who, name, true),
            Self::Removals(who, false) => Self::Removals(who, true),
            Self::Routes(who, false) => Self::Routes(who, true),
            Self::Provider(who, Some(_)) => Self::Provider(who, None),
            Self::Unit(
                who,
                name,
                UnitEvent::Broken | UnitEvent::Missing | UnitEvent::Slow(_) | UnitEvent::SlowStop(_),
            ) => Self::Unit(who, name, UnitEvent::Fine),
            Self::Log(who, false) => Self::Log(who, true),
            Self::Fence(who, false) => Self::Fence(who, true),
            Self::Announcements(who, false) => Self::Announcements(who, true),
            Self::Uplink(who, false) => Self::Uplink(who, true),
            Self::Endpoint(who, false) => Self::Endpoint(who, true),
            Self::Rename(who, true) => Self::Rename(who, false),
            Self::Gateway(who, false) => Self::Gateway(who, true),
            Self::GatewayEntries(who, false) => Self::GatewayEntries(who, true),
            Self::DefaultRoute(who, false) => Self::DefaultRoute(who, true),
            Self::Port(hosts, false) => Self::Port(hosts, true),
            Self::Beacons(who, dropped) if dropped != Dropped::None => Self::Beacons(who, Dropped::None),
            Self::Udp(who, false) => Self::Udp(who, true),
            Self::MessageCost(who, Duration(1..)) => Self::MessageCost(who, Duration::ZERO),
            Self::Firewall(who, Some(_)) => Self::Firewall(who, None),
            _ => return None,
        })
    }
}
