//! INFO and its kin: what this node is, in figures.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Write as _;

use super::super::config::{Role, Server};
use super::super::machine::Gossip;
use super::super::resp::is;
use super::CLIENTS_MAX;
use super::pubsub::Topic;
use super::redirection::ip;
use super::request::{Outcome, Request};
use super::statistics::Calls;

/// A part of INFO: its name, what it says, and the fields that never change here: 0, unless a value follows.
type Section = (&'static str, fn(&Gossip, &Request<'_>, &mut String), &'static str);

/// In Redis' order. What we have no figures of is left out.
const SECTIONS: [Section; 11] = [
    ("Server", server, "hz:10 configured_hz:10 io_threads_active"),
    ("Clients", clients, NO_BUFFERS),
    ("Memory", memory, NO_STORE),
    ("Persistence", persistence, NO_FILES),
    ("Stats", stats, NO_KEYS),
    ("Replication", replication, NO_BACKLOG),
    ("CPU", processor, ""),
    ("Commandstats", commands, ""),
    ("Errorstats", errors, ""),
    ("Cluster", vote, "cluster_enabled:1"),
    ("Keyspace", keyspace, ""),
];

const NO_BUFFERS: &str = "\
    client_recent_max_input_buffer client_recent_max_output_buffer clients_in_timeout_table";
const NO_STORE: &str = "\
    used_memory_dataset used_memory_lua used_memory_scripts number_of_cached_scripts \
    allocator_frag_ratio:1.00 allocator_frag_bytes allocator_rss_ratio:1.00 allocator_rss_bytes \
    mem_fragmentation_bytes mem_not_counted_for_evict mem_clients_slaves active_defrag_running \
    lazyfree_pending_objects";
const NO_FILES: &str = "\
    loading async_loading rdb_changes_since_last_save rdb_bgsave_in_progress rdb_last_bgsave_status:ok \
    rdb_last_bgsave_time_sec:-1 rdb_current_bgsave_time_sec:-1 rdb_last_cow_size aof_enabled \
    aof_rewrite_in_progress aof_rewrite_scheduled aof_last_rewrite_time_sec:-1 \
    aof_current_rewrite_time_sec:-1 aof_last_bgrewrite_status:ok aof_last_write_status:ok aof_last_cow_size \
    module_fork_in_progress module_fork_last_cow_size";
const NO_KEYS: &str = "\
    sync_full sync_partial_ok sync_partial_err expired_keys expired_stale_perc \
    expired_time_cap_reached_count evicted_keys keyspace_hits keyspace_misses latest_fork_usec \
    migrate_cached_sockets slave_expires_tracked_keys active_defrag_hits active_defrag_misses \
    active_defrag_key_hits active_defrag_key_misses tracking_total_keys tracking_total_items \
    tracking_total_prefixes unexpected_error_replies dump_payload_sanitizations io_threaded_reads_processed \
    io_threaded_writes_processed";
const NO_BACKLOG: &str = "\
    second_repl_offset:-1 repl_backlog_active repl_backlog_size repl_backlog_first_byte_offset \
    repl_backlog_histlen";

/// `INFO [section …]`.
pub(super) fn info(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let asked = &call.words[1..];
    let says = |name| asked.iter().any(|word| is(word, name));
    let (usual, all) = (asked.is_empty() || says("default"), says("all") || says("everything"));
    let mut text = String::new();
    for (name, tell, fixed) in SECTIONS {
        if all || usual && name != "Commandstats" || says(name) {
            if !text.is_empty() {
                text.push_str("\r\n");
            }
            text.push_str(&format!("# {name}\r\n"));
            tell(machine, call, &mut text);
            for field in fixed.split_whitespace() {
                text.extend([field, if field.contains(':') { "\r\n" } else { ":0\r\n" }]);
            }
        }
    }
    call.verbatim(&text)
}

/// A line of INFO. A string takes what is written to it.
macro_rules! line {
    ($text:expr, $($what:tt)*) => {
        let _ = write!($text, $($what)*);
        $text.push_str("\r\n");
    };
}

fn server(machine: &Gossip, call: &Request<'_>, text: &mut String) {
    let uptime = call.now.0 / 1_000_000;
    let Server { is_valkey, version } = machine.server();
    if *is_valkey {
        // The version that Valkey tells clients that look for a Redis.
        line!(text, "redis_version:7.2.4");
        line!(text, "server_name:valkey");
        line!(text, "valkey_version:{version}");
        line!(text, "server_mode:cluster");
    } else {
        line!(text, "redis_version:{version}");
    }
    line!(text, "redis_mode:cluster");
    line!(text, "standin_version:{}", env!("CARGO_PKG_VERSION"));
    line!(text, "standin_role:{}", machine.config.role.word());
    if let Some(zone) = &machine.config.zone {
        line!(text, "availability_zone:{zone}");
    }
    line!(text, "arch_bits:64");
    line!(text, "run_id:{}", machine.id());
    let tls_port = machine.config.tls.map_or(0, |tls| tls.port);
    line!(text, "tcp_port:{}", if machine.config.port == 0 { tls_port } else { machine.config.port });
    line!(text, "server_time_usec:{}", machine.wall.millis(call.now) * 1_000);
    line!(text, "uptime_in_seconds:{uptime}");
    line!(text, "uptime_in_days:{}", uptime / 86_400);
}

/// Whether a witness's vote counts, and each problem with its remedy.
fn vote(machine: &Gossip, _: &Request<'_>, text: &mut String) {
    if machine.config.role != Role::Witness {
        return;
    }
    line!(text, "standin_vote_counts:{}", u8::from(machine.vote_counts()));
    for problem in machine.vote_problems() {
        // Client libraries take a value with `:` or `=` apart.
        let remedy = format!("{problem}").replace(':', " ");
        line!(text, "standin_problem_{}:{remedy}", problem.kind().replace('-', "_"));
    }
    let masters =
        machine.masters_timeout().map_or_else(|| "unknown".into(), |it| format!("{}", it.0 / 1_000));
    line!(text, "standin_masters_node_timeout:{masters}");
}

fn persistence(machine: &Gossip, _: &Request<'_>, text: &mut String) {
    line!(text, "rdb_last_save_time:{}", machine.wall.millis(machine.clients.saved) / 1_000);
}

/// Commands are not timed: the machine has no clock.
fn commands(machine: &Gossip, _: &Request<'_>, text: &mut String) {
    for (name, Calls { run, rejected, failed }) in &machine.clients.statistics.commands {
        line!(
            text,
            "cmdstat_{name}:calls={run},usec=0,usec_per_call=0.00,rejected_calls={rejected},failed_calls={failed}"
        );
    }
}

fn errors(machine: &Gossip, _: &Request<'_>, text: &mut String) {
    for (code, count) in &machine.clients.statistics.errors {
        line!(text, "errorstat_{code}:count={count}");
    }
}

/// `MEMORY STATS`: all that the process holds is overhead.
pub(super) fn memory_stats(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let (now, peak) = machine.spent.map_or((0, 0), |spent| (spent.memory, spent.memory_most));
    let measured = [
        ("peak.allocated", peak),
        ("total.allocated", now),
        ("overhead.total", now),
        ("clients.normal", machine.clients.kept as u64),
        ("keys.count", machine.data.count() as u64),
    ];
    let none = ["replication.backlog", "clients.slaves", "aof.buffer", "lua.caches", "dataset.bytes"];
    let mut reply = call.reply();
    reply.map(measured.len() + none.len());
    for (name, value) in measured.into_iter().chain(none.map(|name| (name, 0))) {
        reply.key(name).integer(value as i64);
    }
    Ok(())
}

fn clients(machine: &Gossip, _: &Request<'_>, text: &mut String) {
    line!(text, "connected_clients:{}", machine.clients.all.len());
    line!(text, "cluster_connections:{}", machine.links.len());
    line!(text, "maxclients:{CLIENTS_MAX}");
    line!(text, "blocked_clients:{}", machine.clients.waiting.len());
    let tracking = machine.clients.all.values().filter(|client| client.tracking.is_some());
    line!(text, "tracking_clients:{}", tracking.count());
}

/// All of it is what the process holds: there is no store to tell apart. Nothing where no host counts,
/// in a rehearsal.
fn memory(machine: &Gossip, _: &Request<'_>, text: &mut String) {
    let Some(spent) = machine.spent else { return };
    for (name, bytes) in [
        ("used_memory", spent.memory),
        ("used_memory_rss", spent.memory),
        ("used_memory_peak", spent.memory_most),
        ("maxmemory", 0),
    ] {
        line!(text, "{name}:{bytes}");
        line!(text, "{name}_human:{}", human(bytes));
    }
    for name in ["used_memory_overhead", "allocator_allocated", "allocator_active", "allocator_resident"] {
        line!(text, "{name}:{}", spent.memory);
    }
    line!(text, "mem_clients_normal:{}", machine.clients.kept);
    line!(text, "maxmemory_policy:noeviction");
    line!(text, "mem_fragmentation_ratio:1.00");
}

/// Bytes as Redis tells them to people: `12.40M`.
fn human(bytes: u64) -> String {
    for (shift, unit) in [(30, 'G'), (20, 'M'), (10, 'K')] {
        if bytes >> shift > 0 {
            let hundredths = (u128::from(bytes) * 100) >> shift;
            return format!("{}.{:02}{unit}", hundredths / 100, hundredths % 100);
        }
    }
    format!("{bytes}B")
}

fn processor(machine: &Gossip, _: &Request<'_>, text: &mut String) {
    let Some(spent) = machine.spent else { return };
    for (name, time) in [
        ("sys", spent.system),
        ("user", spent.user),
        ("sys_main_thread", spent.system),
        ("user_main_thread", spent.user),
    ] {
        line!(text, "used_cpu_{name}:{}.{:06}", time.as_secs(), time.0 % 1_000_000);
    }
    line!(text, "used_cpu_sys_children:0.000000");
    line!(text, "used_cpu_user_children:0.000000");
}

fn stats(machine: &Gossip, _: &Request<'_>, text: &mut String) {
    let traffic = machine.traffic();
    let accepted = machine.clients.accepted - machine.clients.statistics.accepted_before;
    line!(text, "total_connections_received:{accepted}");
    line!(text, "total_commands_processed:{}", machine.clients.requests);
    line!(text, "total_net_input_bytes:{}", machine.clients.statistics.bytes_in);
    line!(text, "total_net_output_bytes:{}", machine.clients.statistics.bytes_out);
    line!(text, "total_error_replies:{}", machine.clients.statistics.errors.values().sum::<u64>());
    line!(text, "rejected_connections:{}", machine.clients.refused);
    line!(text, "pubsub_channels:{}", machine.clients.subscribed(Topic::Channel).len());
    line!(text, "pubsub_patterns:{}", machine.clients.subscribed(Topic::Pattern).len());
    line!(text, "pubsubshard_channels:{}", machine.clients.subscribed(Topic::Shard).len());
    line!(text, "standin_bus_bytes_sent:{}", traffic.bytes_sent);
    line!(text, "standin_bus_bytes_received:{}", traffic.bytes_received);
}

fn replication(machine: &Gossip, call: &Request<'_>, text: &mut String) {
    let me = machine.table.me();
    let offset = machine.replication_offset();
    if me.is_master() {
        line!(text, "role:master");
    } else {
        let up = machine.replication.link_word() == "connected";
        line!(text, "role:slave");
        if let Some(master) = me.master {
            let master = machine.table.get(master);
            line!(text, "master_host:{}", ip(master));
            line!(text, "master_port:{}", master.address.port);
        }
        line!(text, "master_link_status:{}", if up { "up" } else { "down" });
        line!(text, "master_sync_in_progress:{}", u8::from(machine.replication.link_word() == "sync"));
        line!(text, "slave_repl_offset:{offset}");
        line!(text, "slave_read_only:1");
    }
    let replicas = machine.streams(call.now);
    line!(text, "connected_slaves:{}", replicas.len());
    for (number, replica) in replicas.iter().enumerate() {
        let lag = replica.lag.as_secs();
        line!(
            text,
            "slave{number}:ip={},port={},state=online,offset={},lag={lag}",
            replica.ip,
            replica.port,
            replica.offset
        );
    }
    line!(text, "master_failover_state:no-failover");
    line!(text, "master_replid:{:040x}", machine.data.history());
    line!(text, "master_repl_offset:{offset}");
}

/// Redis tells of a database only if it holds a key; redis-cli looks for just that.
fn keyspace(machine: &Gossip, _: &Request<'_>, text: &mut String) {
    if machine.data.holds_any() {
        line!(text, "db0:keys={},expires=0,avg_ttl=0", machine.data.count());
    }
}

pub(super) fn dbsize(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    call.integer(machine.data.count() as i64)
}

/// Seconds since 1970, and microseconds.
pub(super) fn time(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let millis = machine.wall.millis(call.now);
    let micros = millis % 1_000 * 1_000 + call.now.0 % 1_000;
    call.bulks(&[format!("{}", millis / 1_000), format!("{micros}")])
}

/// When we started, or a client last asked for a save.
pub(super) fn lastsave(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let seconds = machine.wall.millis(machine.clients.saved) / 1_000;
    call.integer(seconds as i64)
}

pub(super) fn role(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let me = machine.table.me();
    let offset = i64::try_from(machine.replication_offset()).unwrap_or(i64::MAX);
    if let Some(master) = me.replicates() {
        let master = machine.table.get(master);
        let mut reply = call.reply();
        reply.array(5);
        reply.bulk("slave");
        reply.bulk(ip(master));
        reply.integer(master.address.port.into());
        reply.bulk(machine.replication.link_word());
        return call.integer(offset);
    }
    let replicas: Vec<_> = machine.streams(call.now);
    let mut reply = call.reply();
    reply.array(3);
    reply.bulk("master");
    reply.integer(offset);
    reply.array(replicas.len());
    for replica in &replicas {
        reply.bulks(&[&replica.ip, &format!("{}", replica.port), &format!("{}", replica.offset)]);
    }
    Ok(())
}
