//! CONFIG: the options that Redis lets an operator see and change at run time.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::{JobId, Outbox};
use standin_base::time::{Duration, Instant};

use super::super::config::{Config, Preferred};
use super::super::machine::Gossip;
use super::super::password::Password;
use super::super::resp::{ReplyWriter, is, number};
use super::super::wire;
use super::CLIENTS_MAX;
use super::command_spec::{CommandSpec, Flags};
use super::command_table::{A, admin, sub};
use super::glob_pattern::{PATTERN_MAX, glob};
use super::login::refuse_guest;
use super::request::{Outcome, Request, SYNTAX_ERROR, refuse, shown};
use super::statistics::Statistics;

pub(super) static CONFIG: &[CommandSpec] = &[
    admin("config|get", -3, get),
    admin("config|resetstat", 2, resetstat),
    // Its answer comes later, which a transaction's cannot.
    CommandSpec { flags: A.union(Flags::NO_MULTI), ..sub("config|rewrite", 2, rewrite) },
    admin("config|set", -4, set),
];

/// An option: its name, how it is told, how it is changed.
struct Setting {
    name: &'static str,
    tell: fn(&Config) -> String,
    change: Change,
}

/// How an option is changed.
enum Change {
    /// Not at run time.
    Never,
    Switch(fn(&mut Config, bool)),
    /// From, to.
    Number(u64, u64, fn(&mut Config, u64)),
    Text(fn(&mut Config, &[u8]) -> Result<(), &'static str>),
}

const fn fixed(name: &'static str, tell: fn(&Config) -> String) -> Setting {
    Setting { name, tell, change: Change::Never }
}

/// `yes` or `no`.
macro_rules! switch {
    ($name:literal, $field:ident) => {
        Setting {
            name: $name,
            tell: |config| yes(config.$field),
            change: Change::Switch(|config, on| config.$field = on),
        }
    };
}

fn yes(on: bool) -> String {
    String::from(if on { "yes" } else { "no" })
}

const NODE_TIMEOUT: &str = "cluster-node-timeout";
const INT_MAX: u64 = i32::MAX as u64;
const PORT_MAX: u64 = u16::MAX as u64;

/// A port; 0 is Redis' word for none.
fn unless_zero(port: u64) -> Option<u16> {
    u16::try_from(port).ok().filter(|port| *port != 0)
}

/// Of Redis' options those that mean something here, and a few that clients look for.
static SETTINGS: &[Setting] = &[
    Setting {
        name: NODE_TIMEOUT,
        tell: |config| (config.node_timeout.0 / 1_000).to_string(),
        change: Change::Number(0, i64::MAX as u64, |config, millis| {
            config.node_timeout = Duration(millis.saturating_mul(1_000));
        }),
    },
    Setting {
        name: "cluster-replica-validity-factor",
        tell: |config| config.replica_validity_factor.to_string(),
        change: Change::Number(0, INT_MAX, |config, factor| config.replica_validity_factor = factor as u32),
    },
    Setting {
        name: "cluster-migration-barrier",
        tell: |config| config.migration_barrier.to_string(),
        change: Change::Number(0, INT_MAX, |config, replicas| config.migration_barrier = replicas as u32),
    },
    Setting {
        name: "repl-ping-replica-period",
        tell: |config| config.repl_ping_period.as_secs().to_string(),
        change: Change::Number(1, INT_MAX, |config, seconds| {
            config.repl_ping_period = Duration::from_secs(seconds);
        }),
    },
    Setting {
        name: "cluster-require-full-coverage",
        tell: |config| if config.adopts_coverage { String::new() } else { yes(config.require_full_coverage) },
        change: Change::Switch(|config, on| {
            config.adopts_coverage = false;
            config.require_full_coverage = on;
            // Tools set this on all nodes at once, so only the file can accept the risk.
            config.accepts_full_coverage &= on;
        }),
    },
    Setting {
        name: "protected-mode",
        tell: |config| config.protected_mode.map(yes).unwrap_or_default(),
        change: Change::Switch(|config, on| config.protected_mode = Some(on)),
    },
    switch!("cluster-allow-reads-when-down", allow_reads_when_down),
    switch!("cluster-allow-replica-migration", allow_replica_migration),
    switch!("cluster-replica-no-failover", no_failover),
    Setting {
        name: "cluster-preferred-endpoint-type",
        tell: |config| {
            String::from(match config.preferred_endpoint {
                _ if config.adopts_endpoint => "",
                Preferred::Ip => "ip",
                Preferred::Hostname => "hostname",
                Preferred::Unknown => "unknown-endpoint",
            })
        },
        change: Change::Text(|config, word| {
            config.adopts_endpoint = false;
            config.preferred_endpoint = match word {
                _ if is(word, "ip") => Preferred::Ip,
                _ if is(word, "hostname") => Preferred::Hostname,
                _ if is(word, "unknown-endpoint") => Preferred::Unknown,
                _ => {
                    return Err("argument(s) must be one of the following: ip, hostname, unknown-endpoint");
                }
            };
            Ok(())
        }),
    },
    Setting {
        name: "cluster-announce-hostname",
        tell: |config| config.hostname.as_deref().unwrap_or_default().into(),
        change: Change::Text(|config, word| {
            config.hostname = hostname(word)?;
            Ok(())
        }),
    },
    Setting {
        name: "cluster-announce-ip",
        tell: |config| config.announce_ip.map_or(String::new(), |ip| ip.to_string()),
        change: Change::Text(|config, word| {
            config.announce_ip = announced_ip(word)?;
            Ok(())
        }),
    },
    Setting {
        name: "cluster-announce-port",
        tell: |config| config.announce_port.unwrap_or(0).to_string(),
        change: Change::Number(0, PORT_MAX, |config, port| config.announce_port = unless_zero(port)),
    },
    Setting {
        name: "cluster-announce-bus-port",
        tell: |config| config.announce_bus_port.unwrap_or(0).to_string(),
        change: Change::Number(0, PORT_MAX, |config, port| config.announce_bus_port = unless_zero(port)),
    },
    Setting {
        name: "requirepass",
        tell: |config| {
            let told = config.password.as_ref().map(|password| String::from_utf8_lossy(password.reveal()));
            told.unwrap_or_default().into_owned()
        },
        change: Change::Text(|config, word| {
            config.password = Password::new(word).filter(|_| str::from_utf8(word).is_ok());
            if config.password.is_some() || word.is_empty() {
                Ok(())
            } else {
                Err("argument must be text of at most 512 bytes")
            }
        }),
    },
    Setting {
        name: "availability-zone",
        tell: |config| config.zone.as_deref().unwrap_or_default().into(),
        change: Change::Text(|config, word| {
            config.zone = wire::zone(word).map(Into::into);
            if config.zone.is_some() || word.is_empty() {
                Ok(())
            } else {
                Err("argument must be one word of at most 255 bytes")
            }
        }),
    },
    fixed("cluster-announce-tls-port", |config| {
        config.tls.and_then(|tls| tls.announce_port).unwrap_or(0).to_string()
    }),
    fixed("tls-port", |config| config.tls.map_or(0, |tls| tls.port).to_string()),
    fixed("tls-cluster", |config| yes(config.is_tls_cluster())),
    fixed("cluster-port", |config| config.bus_port.to_string()),
    fixed("cluster-config-file", |config| config.state_file.to_string()),
    fixed("cluster-enabled", |_| yes(true)),
    fixed("bind", |config| config.listen.to_string()),
    fixed("port", |config| config.port.to_string()),
    fixed("maxclients", |_| CLIENTS_MAX.to_string()),
    fixed("io-threads", |_| String::from("1")),
    fixed("databases", |_| String::from("1")),
    fixed("appendonly", |_| yes(false)),
    fixed("save", |_| String::new()),
    fixed("maxmemory", |_| String::from("0")),
    // Idle clients stay connected, replicas take no writes, and there are no keys.
    fixed("timeout", |_| String::from("0")),
    fixed("replica-read-only", |_| yes(true)),
    fixed("notify-keyspace-events", |_| String::new()),
];

/// Redis' names of before; they are understood, and told as well.
const FORMER: [(&str, &str); 4] = [
    ("cluster-slave-validity-factor", "cluster-replica-validity-factor"),
    ("cluster-slave-no-failover", "cluster-replica-no-failover"),
    ("slave-read-only", "replica-read-only"),
    ("repl-ping-slave-period", "repl-ping-replica-period"),
];

/// What Redis 7.0 lets an operator change about keys: how they are stored, copied, watched and tidied.
/// Clients set these on all masters. Here they apply to no key, and are only kept for CONFIG GET.
/// Not the options that guard a node, or say which clients may connect to it.
const MOOT: &str = "\
    active-defrag-cycle-max active-defrag-cycle-min active-defrag-ignore-bytes active-defrag-max-scan-fields \
    active-defrag-threshold-lower active-defrag-threshold-upper active-expire-effort activedefrag \
    activerehashing aof-disable-auto-gc aof-load-truncated aof-rewrite-incremental-fsync \
    aof-timestamp-enabled aof-use-rdb-preamble appendfsync appendonly auto-aof-rewrite-min-size \
    auto-aof-rewrite-percentage busy-reply-threshold dynamic-hz hash-max-listpack-entries \
    hash-max-listpack-value hash-max-ziplist-entries hash-max-ziplist-value hll-sparse-max-bytes hz \
    jemalloc-bg-thread latency-monitor-threshold latency-tracking latency-tracking-info-percentiles \
    lazyfree-lazy-eviction lazyfree-lazy-expire lazyfree-lazy-server-del lazyfree-lazy-user-del \
    lazyfree-lazy-user-flush lfu-decay-time lfu-log-factor list-compress-depth list-max-listpack-size \
    list-max-ziplist-size lua-time-limit masterauth masteruser maxmemory maxmemory-eviction-tenacity \
    maxmemory-policy maxmemory-samples min-replicas-max-lag min-replicas-to-write min-slaves-max-lag \
    min-slaves-to-write no-appendfsync-on-rewrite notify-keyspace-events primaryauth primaryuser \
    rdb-del-sync-files rdb-save-incremental-fsync rdbcompression repl-backlog-size repl-backlog-ttl \
    repl-disable-tcp-nodelay repl-diskless-load repl-diskless-sync repl-diskless-sync-delay \
    repl-diskless-sync-max-replicas repl-timeout replica-ignore-disk-write-errors replica-ignore-maxmemory \
    replica-lazy-flush replica-priority replica-read-only replica-serve-stale-data sanitize-dump-payload \
    save set-max-intset-entries slave-ignore-maxmemory slave-lazy-flush slave-priority slave-read-only \
    slave-serve-stale-data slowlog-log-slower-than slowlog-max-len stop-writes-on-bgsave-error \
    stream-node-max-bytes stream-node-max-entries tracking-table-max-keys zset-max-listpack-entries \
    zset-max-listpack-value zset-max-ziplist-entries zset-max-ziplist-value";

/// Bytes of a value of one of those.
const MOOT_VALUE_MAX: usize = 1 << 10;

/// The values that were set for options in [`MOOT`].
#[derive(Clone, Default)]
pub(super) struct KeyOptions(BTreeMap<&'static str, String>);

/// Without the values: `masterauth` is a password.
impl core::fmt::Debug for KeyOptions {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

fn hostname(word: &[u8]) -> Result<Option<Box<str>>, &'static str> {
    if word.len() >= 256 {
        return Err("Hostnames must be less than 256 characters");
    }
    let plain = word.iter().all(|&byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'));
    let text = core::str::from_utf8(word).ok().filter(|_| plain);
    let text = text.ok_or("Hostnames may only contain alphanumeric characters, hyphens or dots")?;
    Ok((!text.is_empty()).then(|| text.into()))
}

/// Redis takes any text here, which other nodes then cannot dial.
fn announced_ip(word: &[u8]) -> Result<Option<IpAddr>, &'static str> {
    if word.is_empty() {
        return Ok(None);
    }
    let ip = core::str::from_utf8(word).ok().and_then(|text| text.parse().ok());
    let ip = ip.filter(|ip: &IpAddr| !ip.is_unspecified());
    ip.map(Some).ok_or("argument must be an IP address that other nodes reach")
}

fn find(name: &[u8]) -> Option<&'static Setting> {
    let former = FORMER.iter().find(|(former, _)| is(name, former)).map(|(_, now)| now.as_bytes());
    SETTINGS.iter().find(|setting| is(former.unwrap_or(name), setting.name))
}

/// `CONFIG GET pattern …`
fn get(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let patterns: Vec<Vec<u8>> = call.words[2..].iter().map(|word| word.to_ascii_lowercase()).collect();
    if patterns.len() > 64 {
        return refuse("too many patterns");
    }
    if patterns.iter().any(|pattern| pattern.len() > PATTERN_MAX) {
        return refuse("too long a pattern");
    }
    let changed = &machine.clients.key_options.0;
    let names = SETTINGS.iter().map(|setting| setting.name).chain(FORMER.map(|(former, _)| former));
    let names = names.filter(|name| !changed.contains_key(name)).chain(changed.keys().copied());
    let config = Config {
        preferred_endpoint: machine.preferred_endpoint(),
        adopts_endpoint: false,
        adopts_coverage: false,
        ..machine.config.clone()
    };
    let told: Vec<(&str, String)> = names
        .filter(|name| {
            !matches!(*name, "requirepass" | "masterauth" | "primaryauth") || machine.is_operator(call)
        })
        .filter(|name| patterns.iter().any(|pattern| matches(pattern, name.as_bytes())))
        .filter_map(|name| {
            let value =
                changed.get(name).cloned().or_else(|| Some((find(name.as_bytes())?.tell)(&config)))?;
            Some((name, value))
        })
        .collect();
    let mut reply = call.reply();
    reply.map(told.len());
    for (name, value) in told {
        reply.key(name).bulk(value);
    }
    Ok(())
}

/// A name without `*`, `?` or `[` is no pattern.
fn matches(pattern: &[u8], name: &[u8]) -> bool {
    let plain = !pattern.iter().any(|letter| b"*?[".contains(letter));
    if plain { pattern == name } else { glob(pattern, name) }
}

/// `CONFIG SET name value …`: all or none. Gone with the process, unless CONFIG REWRITE follows.
fn set(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if call.words.len() % 2 == 1 {
        return refuse(SYNTAX_ERROR);
    }
    let mut config = machine.config.clone();
    let mut key_options = machine.clients.key_options.clone();
    let mut seen: Vec<&str> = Vec::new();
    for pair in call.words[2..].chunks(2) {
        let name = shown(&pair[0]);
        if let Some(moot) = MOOT.split(' ').find(|moot| is(&pair[0], moot) && !machine.keeps_data()) {
            if pair[1].len() > MOOT_VALUE_MAX {
                return refuse(format!(
                    "CONFIG SET failed (possibly related to argument '{name}') - argument must have at most \
                     {MOOT_VALUE_MAX} bytes"
                ));
            }
            key_options.0.insert(moot, String::from_utf8_lossy(&pair[1]).into_owned());
            continue;
        }
        let Some(setting) = find(&pair[0]) else {
            return refuse(format!("Unknown option or number of arguments for CONFIG SET - '{name}'"));
        };
        if !machine.is_operator(call) {
            return refuse_guest("config|set");
        }
        let changed = if seen.contains(&setting.name) {
            Err(String::from("duplicate parameter"))
        } else {
            apply(&setting.change, &mut config, &pair[1])
        };
        if let Err(why) = changed {
            return refuse(format!("CONFIG SET failed (possibly related to argument '{name}') - {why}"));
        }
        seen.push(setting.name);
    }
    if seen.contains(&NODE_TIMEOUT) {
        machine.timeout_was_set();
    }
    machine.clients.key_options = key_options;
    machine.reconfigure(config);
    call.ok()
}

fn resetstat(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let clients = &mut machine.clients;
    clients.statistics = Statistics { accepted_before: clients.accepted, ..Statistics::default() };
    (clients.refused, clients.requests) = (0, 0);
    call.ok()
}

fn apply(change: &Change, config: &mut Config, word: &[u8]) -> Result<(), String> {
    match change {
        Change::Never => Err("can't set immutable config".into()),
        Change::Switch(switch) => {
            let on = match word {
                _ if is(word, "yes") => true,
                _ if is(word, "no") => false,
                _ => return Err("argument must be 'yes' or 'no'".into()),
            };
            switch(config, on);
            Ok(())
        }
        Change::Number(from, to, put) => {
            let said = number(word).ok_or("argument couldn't be parsed into an integer")?;
            let said = u64::try_from(said).ok().filter(|said| (*from..=*to).contains(said));
            put(config, said.ok_or_else(|| format!("argument must be between {from} and {to} inclusive"))?);
            Ok(())
        }
        Change::Text(put) => put(config, word).map_err(String::from),
    }
}

/// Options that can be changed at run time go into the file; the client waits until they are there.
fn rewrite(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    if !machine.config.has_file {
        return refuse("The server is running without a config file");
    }
    let mut settings = machine.config.changeable();
    settings.retain(|(name, _)| name != NODE_TIMEOUT || !machine.data_nodes.adopts_timeout);
    let job = machine.keep_settings(call.out, settings);
    machine.clients.wait_for(call.link, job);
    Ok(())
}

impl Config {
    /// The options that CONFIG SET can change, by Redis' names and in Redis' words.
    #[must_use]
    pub fn changeable(&self) -> Vec<(String, String)> {
        let changeable = SETTINGS.iter().filter(|setting| !matches!(setting.change, Change::Never));
        changeable.map(|setting| (setting.name.into(), (setting.tell)(self))).collect()
    }
}

impl Gossip {
    /// Answers the client that asked for it, which may go on.
    pub(in super::super) fn settings_kept(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        job: JobId,
        kept: Result<(), String>,
    ) {
        let Some((link, resp)) = self.clients.waited_for(job) else { return };
        let mut bytes = Vec::new();
        let mut reply = ReplyWriter::new(&mut bytes, resp);
        match kept {
            Ok(()) => reply.simple("OK"),
            Err(why) => reply.error(format_args!("Rewriting config file: {why}")),
        }
        self.answer(link, bytes);
        self.serve_requests(now, out, link);
    }
}
