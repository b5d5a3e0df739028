//! Every option of the gossip daemon's file: its name, what it takes, its default, and what a
//! person is told of it. The template is printed from this table, and files are read by it.

use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use standin_core::text::nearest;
use standin_core::time::Duration;
use standin_gossip::Config;
use standin_gossip::config::{Preferred, Role, Server};
use standin_gossip::data_nodes::{AddressRange, DataNodes};
use standin_gossip::password::{PASSWORD_MAX, Password};

use super::tls::{AUTHORITY, Auth, CERTIFICATE, KEY};
use crate::config::toml_options::OptionSpec;
use crate::config::toml_value::{InvalidValue, Value};
use crate::runtime::http::listen_address;
use crate::runtime::metrics::ListenAddress;

/// What a file says, as far as it has been read.
#[derive(Clone, Debug)]
pub(super) struct ParsedOptions {
    pub(super) config: Config,
    pub(super) data_nodes: DataNodes,
    /// The port itself says where the bus is, unless this does.
    pub(super) bus_port: Option<u16>,
    pub(super) stands: bool,
    /// Below the file's own folder unless it is a whole path.
    pub(super) dir: PathBuf,
    pub(super) tls: ParsedTlsOptions,
    pub(super) metrics: Option<ListenAddress>,
}

/// What a file says of TLS, option by option.
#[derive(Clone, Debug, Default)]
pub(super) struct ParsedTlsOptions {
    pub(super) port: Option<u16>,
    pub(super) announce_port: Option<u16>,
    pub(super) cluster: bool,
    pub(super) certificate: Option<PathBuf>,
    pub(super) key: Option<PathBuf>,
    pub(super) authority: Option<PathBuf>,
    pub(super) clients: Auth,
}

pub(super) type Spec = OptionSpec<ParsedOptions>;

const PORTS: RangeInclusive<u64> = 1..=65_535;
const COUNTS: RangeInclusive<u64> = 0..=1_000_000;
/// A tick is a tenth of a second.
const TIMEOUT_MIN: Duration = Duration::from_millis(100);
const HOUR: Duration = Duration::from_secs(3_600);
const HOSTNAME_MAX: usize = 255;

const PORT: &str = "a number from 1 to 65535";
const YES_NO: &str = "true or false";

/// All there are, in the template's order.
pub(super) const CHOICES: &[Spec] = &[
    Spec::new("role")
        .takes("\"witness\", \"replica\" or \"observer\"")
        .default("\"witness\"")
        .says(&[
            "The role of this node.",
            "  witness   a master that votes, once it has a slot; it stores nothing",
            "  replica   a replica without data: it reports failures and, if enabled, stands for election",
            "  observer  follows the cluster and redirects clients; it neither votes nor reports failures",
        ])
        .read(|value, parsed| {
            let replica = Role::Replica { stands: false };
            let roles = [("witness", Role::Witness), ("replica", replica), ("observer", Role::Observer)];
            value.one_of(&roles).map(|role| parsed.config.role = role)
        }),
    Spec::new("stands")
        .takes(YES_NO)
        .default("false")
        .says(&[
            "Role replica only: whether it stands for election when its master fails.",
            "DANGER: it has no data. If it wins, nothing of that master's keys can be read or written",
            "until a node that still has them takes over (CLUSTER FAILOVER TAKEOVER there), and it",
            "may win against a real replica. Leave it false where data matter.",
        ])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.stands = yes)),
    Spec::new("bind")
        .redis("bind")
        .takes("an IP address of this host, \"0.0.0.0\" for all of them")
        .default("\"0.0.0.0\"")
        .says(&[
            "The address to listen on. The cluster bus has no password: anyone who can reach it can control",
            "the cluster. Admit only the other nodes, with a firewall or with TLS (below).",
        ])
        .read(|value, parsed| address(value, true).map(|ip| parsed.config.listen = ip)),
    Spec::new("port")
        .redis("port")
        .takes("a number from 1 to 65535, or 0 to use only tls-port")
        .default("6379")
        .says(&["The port for clients and redis-cli. Above 55535 it needs a bus-port."])
        .read(|value, parsed| value.number(0..=65_535).map(|port| parsed.config.port = port as u16)),
    Spec::new("bus-port")
        .redis("cluster-port")
        .takes(PORT)
        .unset("port + 10000, or tls-port + 10000 with tls-cluster", "16379")
        .says(&["The port for the other nodes: the cluster bus."])
        .read(|value, parsed| port(value).map(|port| parsed.bus_port = Some(port))),
    Spec::new("announce-ip")
        .redis("cluster-announce-ip")
        .takes("an IP address that other nodes reach")
        .unset("the address other nodes see", "\"192.0.2.10\"")
        .says(&["The address to announce, if it differs from the one that others see (NAT, containers)."])
        .read(|value, parsed| address(value, false).map(|ip| parsed.config.announce_ip = Some(ip))),
    Spec::new("announce-port")
        .redis("cluster-announce-port")
        .takes(PORT)
        .unset("port", "6379")
        .says(&["The client port to announce."])
        .read(|value, parsed| port(value).map(|port| parsed.config.announce_port = Some(port))),
    Spec::new("announce-bus-port")
        .redis("cluster-announce-bus-port")
        .takes(PORT)
        .unset("bus-port", "16379")
        .says(&["The bus port to announce."])
        .read(|value, parsed| port(value).map(|port| parsed.config.announce_bus_port = Some(port))),
    Spec::new("announce-hostname")
        .redis("cluster-announce-hostname")
        .takes("at most 255 characters of A-Z, a-z, 0-9, `.` and `-`")
        .unset("no hostname", "\"witness.example.org\"")
        .says(&["The hostname to announce."])
        .read(hostname),
    Spec::new("preferred-endpoint")
        .redis("cluster-preferred-endpoint-type")
        .takes("\"ip\", \"hostname\" or \"unknown\"")
        .unset("as on the data nodes", "\"ip\"")
        .says(&["The kind of endpoint that clients are given for each node."])
        .read(|value, parsed| {
            parsed.config.adopts_endpoint = false;
            let kinds =
                [("ip", Preferred::Ip), ("hostname", Preferred::Hostname), ("unknown", Preferred::Unknown)];
            value.one_of(&kinds).map(|kind| parsed.config.preferred_endpoint = kind)
        }),
    Spec::new("announce-version")
        .takes("a version like \"7.4.1\" or \"valkey 8.1.8\"")
        .unset("that of the data nodes", "\"7.0.15\"")
        .says(&["The version to report to clients (HELLO, INFO)."])
        .read(|value, parsed| {
            let wrong = || value.wrong("is not a Redis or Valkey version");
            parsed.config.adopts_version = false;
            parsed.config.server = Server::read(value.text()?).ok_or_else(wrong)?;
            Ok(())
        }),
    Spec::new("availability-zone")
        .redis("availability-zone")
        .takes("one word of at most 255 bytes")
        .unset("no zone", "\"site-c\"")
        .says(&["The availability zone to announce to Valkey nodes and clients."])
        .read(|value, parsed| {
            let wrong = || value.wrong("is not a valid zone name");
            parsed.config.zone =
                Some(standin_gossip::wire::zone(value.text()?.as_bytes()).ok_or_else(wrong)?.into());
            Ok(())
        }),
    Spec::new("requirepass")
        .redis("requirepass")
        .takes("text of 1 to 512 bytes")
        .unset("no password", "\"a long random text\"")
        .says(&[
            "The password that redis-cli --cluster logs in with, under any user name. With a password, let",
            "only this daemon and its operators read this file. There is no masterauth: this node",
            "replicates no master.",
        ])
        .read(password),
    Spec::new("protected-mode")
        .redis("protected-mode")
        .takes(YES_NO)
        .unset("loopback and the address at which other nodes reach the bus; any before it has joined", "true")
        .says(&[
            "Where clients are served without requirepass. true: only on loopback. false: at every address.",
            "Whoever is served can read all published messages and reconfigure this node.",
        ])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.config.protected_mode = Some(yes))),
    Spec::new("data-nodes")
        .takes("a list of IP addresses, addresses with a client port, or networks")
        .unset(
            "none; but every member with tls-cluster, and this host if bind is a loopback address",
            "[\"10.0.0.1\", \"10.0.0.2:6379\", \"10.0.1.0/24\"]",
        )
        .says(&[
            "The Redis nodes that may be sent passwords, replicas included. This node asks them whether",
            "their users may log in here and with which permissions, for their settings, and whether a slot",
            "has keys.",
        ])
        .read(|value, parsed| {
            let range = |item: &Value<'_>| {
                let range = AddressRange::parse(item.text().map_err(|invalid| invalid.at(item))?);
                range.ok_or_else(|| item.wrong("is not an IP address or network").at(item))
            };
            parsed.data_nodes.trusted = value.items().iter().map(range).collect::<Result<_, _>>()?;
            if parsed.data_nodes.trusted.is_empty() {
                Err(InvalidValue::says("the list is empty"))
            } else {
                Ok(())
            }
        }),
    Spec::new("data-node-user")
        .takes("a user name")
        .default("\"default\"")
        .says(&[
            "The user that this node logs in as at those nodes, with requirepass as its password. It needs",
            "the permissions +acl|dryrun +config|get +cluster|slots +cluster|countkeysinslot, and",
            "+cluster|slot-stats if they have several databases.",
        ])
        .read(|value, parsed| {
            let name = value.text()?;
            if name.is_empty() || name.contains([' ', '\0']) {
                return Err(value.wrong("is not a user name"));
            }
            parsed.data_nodes.user = name.into();
            Ok(())
        }),
    Spec::new("tls-cluster")
        .redis("tls-cluster")
        .takes(YES_NO)
        .default("false")
        .says(&[
            "Whether the bus uses mutual TLS. Must match the other nodes.",
            "If true, tls-port is announced as the main port, and port as the secondary one.",
        ])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.tls.cluster = yes)),
    Spec::new("tls-port")
        .redis("tls-port")
        .takes(PORT)
        .unset("no TLS port", "6380")
        .says(&["The port for TLS clients."])
        .read(|value, parsed| port(value).map(|port| parsed.tls.port = Some(port))),
    Spec::new("announce-tls-port")
        .redis("cluster-announce-tls-port")
        .takes(PORT)
        .unset("tls-port", "6380")
        .says(&["The TLS port to announce."])
        .read(|value, parsed| port(value).map(|port| parsed.tls.announce_port = Some(port))),
    Spec::new(CERTIFICATE)
        .redis("tls-cert-file")
        .takes("a file's name")
        .unset("no certificate", "\"node.crt\"")
        .says(&[
            "This node's certificate for clients and other nodes: X.509 v3 in PEM, followed by any",
            "intermediate certificates. Relative paths start at the directory of",
            "this file. Certificate, key and CA are reloaded on SIGHUP.",
        ])
        .read(|value, parsed| path(value).map(|path| parsed.tls.certificate = Some(path))),
    Spec::new(KEY)
        .redis("tls-key-file")
        .takes("a file's name")
        .unset("no key", "\"node.key\"")
        .says(&["Its private key, in PEM and without a password."])
        .read(|value, parsed| path(value).map(|path| parsed.tls.key = Some(path))),
    Spec::new(AUTHORITY)
        .redis("tls-ca-cert-file")
        .takes("a file's name")
        .unset("no certificate is accepted", "\"ca.crt\"")
        .says(&[
            "The authority that signs the certificates of nodes and clients, in PEM. Any certificate that it",
            "signed is accepted; the names in it do not matter.",
        ])
        .read(|value, parsed| path(value).map(|path| parsed.tls.authority = Some(path))),
    Spec::new("tls-auth-clients")
        .redis("tls-auth-clients")
        .takes("\"yes\", \"optional\" or \"no\"")
        .default("\"yes\"")
        .says(&["Whether clients on tls-port must present a certificate, may present one, or are not asked."])
        .read(|value, parsed| {
            let ways = [("yes", Auth::Yes), ("optional", Auth::Optional), ("no", Auth::No)];
            value.one_of(&ways).map(|way| parsed.tls.clients = way)
        }),
    Spec::new("node-timeout")
        .redis("cluster-node-timeout")
        .takes("a duration from \"100ms\" to \"1h\": \"15s\", \"1.5s\", \"2m30s\"")
        .unset("that of the masters, and 15s until it is known", "\"15s\"")
        .says(&["How long a node may be silent before it is suspected. The same on all nodes."])
        .read(|value, parsed| {
            parsed.data_nodes.adopts_timeout = false;
            duration(value, TIMEOUT_MIN..=HOUR).map(|time| parsed.config.node_timeout = time)
        }),
    Spec::new("dir")
        .redis("dir")
        .takes("an existing directory")
        .unset(
            "the directory of this file, but /var/lib/standin-witness for the service standin-witness",
            "\"/var/lib/standin\"",
        )
        .says(&["The directory of the state file. A relative path starts at the directory of this file."])
        .read(|value, parsed| {
            let dir = value.text()?;
            if dir.is_empty() {
                return Err(InvalidValue::says("the directory name is empty"));
            }
            parsed.dir = dir.into();
            Ok(())
        }),
    Spec::new("state-file")
        .redis("cluster-config-file")
        .takes("a file's name")
        .default("\"nodes.conf\"")
        .says(&[
            "This node's id, epochs and view of the cluster, in Redis' format. It is kept up to",
            "date by the daemon; without it the node gets a new identity. Only one daemon may use it.",
        ])
        .read(|value, parsed| {
            let name = value.text()?;
            if name.is_empty() || name.ends_with('/') || name.contains('\0') {
                return Err(value.wrong("is not a file name"));
            }
            parsed.config.state_file = name.into();
            Ok(())
        }),
    Spec::new("require-full-coverage")
        .redis("cluster-require-full-coverage")
        .takes(YES_NO)
        .unset("as on the masters, but a witness refuses its slot if they require it", "false")
        .says(&[
            "Whether the cluster counts as down while a slot is not served. With true, you accept that masters",
            "which require full coverage stop serving all keys whenever this witness is down.",
        ])
        .read(|value, parsed| {
            let is_required = value.yes_no()?;
            parsed.config.adopts_coverage = false;
            parsed.config.require_full_coverage = is_required;
            parsed.config.accepts_full_coverage = is_required;
            Ok(())
        }),
    Spec::new("allow-reads-when-down")
        .redis("cluster-allow-reads-when-down")
        .takes(YES_NO)
        .default("false")
        .says(&["Whether reads are redirected while the cluster is down."])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.config.allow_reads_when_down = yes)),
    Spec::new("no-failover")
        .redis("cluster-replica-no-failover")
        .takes(YES_NO)
        .default("false")
        .says(&["Role replica only: whether to announce that this node never stands for election."])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.config.no_failover = yes)),
    Spec::new("replica-validity-factor")
        .redis("cluster-replica-validity-factor")
        .takes("a number from 0 to 1000000")
        .default("10")
        .says(&["Role replica only: node timeouts after which its data are too old; 0: never."])
        .read(|value, parsed| {
            value.number(COUNTS).map(|factor| parsed.config.replica_validity_factor = factor as u32)
        }),
    Spec::new("repl-ping-period")
        .redis("repl-ping-replica-period")
        .takes("a duration from \"1s\" to \"1h\"")
        .default("\"10s\"")
        .says(&["How often masters ping their replicas. As on the other nodes."])
        .read(|value, parsed| {
            duration(value, Duration::from_secs(1)..=HOUR).map(|time| parsed.config.repl_ping_period = time)
        }),
    Spec::new("migration-barrier")
        .redis("cluster-migration-barrier")
        .takes("a number from 0 to 1000000")
        .default("1")
        .says(&[
            "Role replica only: how many replicas a master keeps when one migrates to an orphaned master.",
        ])
        .read(|value, parsed| value.number(COUNTS).map(|many| parsed.config.migration_barrier = many as u32)),
    Spec::new("allow-replica-migration")
        .redis("cluster-allow-replica-migration")
        .takes(YES_NO)
        .default("true")
        .says(&["Role replica only: whether it may migrate to an orphaned master."])
        .read(|value, parsed| value.yes_no().map(|yes| parsed.config.allow_replica_migration = yes)),
    Spec::new("sparing-from")
        .takes("a number from 0 to 1000000")
        .default("256")
        .says(&[
            "The cluster size from which this node gossips sparingly: it sends only recent changes, and",
            "pings only nodes without recent news, a few at a time. Redis nodes accept this, and failures",
            "are detected as quickly. 0: never, as Redis does.",
        ])
        .read(|value, parsed| value.number(COUNTS).map(|nodes| parsed.config.sparing_from = nodes as u32)),
    Spec::new("metrics")
        .takes("a port on loopback and the address of bind, or an address and a port: \"10.0.0.9:4380\"")
        .unset("no metrics", "4380")
        .says(&["Where to serve Prometheus metrics, at /metrics. Anyone who can reach it can read them."])
        .read(|value, parsed| listen_address::read(value).map(|address| parsed.metrics = Some(address))),
];

fn port(value: &Value<'_>) -> Result<u16, InvalidValue> {
    value.number(PORTS).map(|port| port as u16)
}

fn path(value: &Value<'_>) -> Result<PathBuf, InvalidValue> {
    let name = value.text()?;
    if name.is_empty() || name.contains('\0') {
        return Err(value.wrong("is not a file name"));
    }
    Ok(name.into())
}

fn address(value: &Value<'_>, all: bool) -> Result<IpAddr, InvalidValue> {
    let ip: IpAddr = value.text()?.parse().map_err(|_| value.wrong("is not an IP address"))?;
    if ip.is_multicast() {
        return Err(value.wrong("is a multicast address"));
    }
    if ip.is_unspecified() && !all {
        return Err(value.wrong("is not the address of a host"));
    }
    Ok(ip)
}

/// What is wrong with it is told without it.
fn password(value: &Value<'_>, parsed: &mut ParsedOptions) -> Result<(), InvalidValue> {
    let text = value.value.as_str().ok_or_else(|| InvalidValue::says("the password is not a string"))?;
    let wrong =
        || InvalidValue::says(format!("a password of {} bytes; the maximum is {PASSWORD_MAX}", text.len()));
    parsed.config.password = Some(Password::new(text.as_bytes()).ok_or_else(wrong)?);
    Ok(())
}

fn hostname(value: &Value<'_>, parsed: &mut ParsedOptions) -> Result<(), InvalidValue> {
    let name = value.text()?;
    let fits = |letter: char| letter.is_ascii_alphanumeric() || letter == '.' || letter == '-';
    if let Some((at, odd)) = name.char_indices().find(|&(_, letter)| !fits(letter)) {
        let what = format!("a hostname cannot contain `{}`", odd.escape_default());
        return Err(InvalidValue::says(what).within(at..at + odd.len_utf8()));
    }
    if name.is_empty() || name.len() > HOSTNAME_MAX {
        return Err(InvalidValue::says(format!("a hostname of {} characters", name.len())));
    }
    parsed.config.hostname = Some(name.into());
    Ok(())
}

fn duration(value: &Value<'_>, within: RangeInclusive<Duration>) -> Result<Duration, InvalidValue> {
    value.bounded(value.duration()?, within)
}

/// The option of that name.
pub(super) fn find(name: &str) -> Option<&'static Spec> {
    CHOICES.iter().find(|choice| choice.name == name)
}

/// The option that was probably meant: by Redis' name for it, or by a slip of the finger.
pub(super) fn meant(name: &str) -> Option<&'static str> {
    let lower = name.to_ascii_lowercase().replace('_', "-");
    let by_redis = CHOICES.iter().find(|choice| !choice.redis.is_empty() && choice.redis == lower);
    by_redis.map(|choice| choice.name).or_else(|| nearest(&lower, CHOICES.iter().map(|choice| choice.name)))
}

/// A file with every option, its unit and its default, which means what an empty one does.
#[must_use]
pub fn template() -> String {
    let mut out = String::from(
        "# standind --gossip FILE: a member of a Redis Cluster that stores nothing.\n\
         # Omitted options have their defaults. Lines that start with `#` and no space are examples.\n",
    );
    CHOICES.iter().for_each(|choice| choice.describe(&mut out, false));
    out
}
