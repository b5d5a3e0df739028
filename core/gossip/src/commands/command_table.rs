//! The commands.

use super::command_spec::{CommandSpec, Flags, Handler, KeyPositions};
use super::pubsub::Topic::{Channel, Pattern, Shard};
use super::{
    acl, client_command, client_greeting, cluster, command_list, config_command, empty_keyspace, functions,
    info, key_commands, login, pubsub, register_commands, replica_commands, transactions,
};

pub(super) const N: Flags = Flags::empty();
pub(super) const F: Flags = Flags::FAST;
pub(super) const R: Flags = Flags::READONLY;
pub(super) const W: Flags = Flags::WRITE;
pub(super) const A: Flags = Flags::ADMIN;
pub(super) const MAY: Flags = Flags::MAY_REPLICATE;
pub(super) const ENDS: Flags = Flags::ENDS_MULTI.union(Flags::FAST);
pub(super) const LISTEN: Flags = Flags::PUBSUB.union(Flags::WHILE_LISTENING);
const PUBLISH: Flags = Flags::PUBSUB.union(F).union(MAY);
pub(super) const ONE: KeyPositions = KeyPositions::At(1, 1, 1);
pub(super) const TWO: KeyPositions = KeyPositions::At(1, 2, 1);
pub(super) const ALL: KeyPositions = KeyPositions::At(1, -1, 1);
pub(super) const SECOND: KeyPositions = KeyPositions::At(2, 2, 1);
const ONE_CHANNEL: KeyPositions = KeyPositions::Channels(1, 1);
const CHANNELS: KeyPositions = KeyPositions::Channels(1, -1);
const NO_KEYS: Flags = Flags::NO_MANDATORY_KEYS;
pub(super) const BUT_LAST: KeyPositions = KeyPositions::At(1, -2, 1);

pub(super) const fn row(name: &'static str, arity: i32, flags: Flags, run: Handler) -> CommandSpec {
    keyed(name, arity, flags, KeyPositions::None, run)
}

/// A command of a family.
pub(super) const fn sub(name: &'static str, arity: i32, run: Handler) -> CommandSpec {
    row(name, arity, N, run)
}

/// The same, for operators.
pub(super) const fn admin(name: &'static str, arity: i32, run: Handler) -> CommandSpec {
    row(name, arity, A, run)
}

pub(super) const fn keyed(
    name: &'static str,
    arity: i32,
    flags: Flags,
    keys: KeyPositions,
    run: Handler,
) -> CommandSpec {
    CommandSpec { name, arity, flags, keys, run, within: &[], canned: None }
}

/// A family; only `command` is also a command by itself.
pub(super) const fn family(name: &'static str, arity: i32, within: &'static [CommandSpec]) -> CommandSpec {
    CommandSpec { within, ..sub(name, arity, command_list::command) }
}

/// A command that is done where its keys are; only their positions are known here.
pub(super) const fn far(name: &'static str, arity: i32, flags: Flags, keys: KeyPositions) -> CommandSpec {
    keyed(name, arity, flags, keys, key_commands::unoffered)
}

/// A command without keys that every node with data does.
pub(super) const fn any(name: &'static str, arity: i32, flags: Flags) -> CommandSpec {
    row(name, arity, flags, key_commands::anywhere)
}

/// Redis 7.0's commands as far as a client may ask for them here, with its arities and keys.
pub(super) static TABLE: &[CommandSpec] = &[
    row("ping", -1, F.union(Flags::WHILE_LISTENING), client_greeting::ping),
    row("echo", 2, F, client_greeting::echo),
    row("hello", -1, F, client_greeting::hello),
    row("auth", -2, F, login::auth),
    row("select", 2, F, client_greeting::select),
    row("quit", -1, ENDS.union(Flags::WHILE_LISTENING), client_greeting::quit),
    row("reset", 1, ENDS.union(Flags::WHILE_LISTENING), client_greeting::reset),
    row("readonly", 1, F, client_greeting::readonly),
    row("readwrite", 1, F, client_greeting::readwrite),
    row("asking", 1, F, client_greeting::asking),
    family("client", -2, client_command::CLIENT),
    family("command", -1, command_list::COMMAND),
    family("config", -2, config_command::CONFIG),
    family("cluster", -2, cluster::CLUSTER),
    family("function", -2, functions::FUNCTION),
    family("pubsub", -2, pubsub::PUBSUB),
    family("acl", -2, acl::ACL),
    family("latency", -2, &[]),
    family("module", -2, &[]),
    family("script", -2, functions::SCRIPT),
    family("slowlog", -2, empty_keyspace::SLOWLOG),
    family("commandlog", -2, empty_keyspace::COMMANDLOG),
    row("info", -1, N, info::info),
    row("dbsize", 1, R.union(F), info::dbsize),
    row("time", 1, F, info::time),
    row("role", 1, F, info::role),
    row("lastsave", 1, F, info::lastsave),
    row("flushall", -1, W, empty_keyspace::flush),
    row("flushdb", -1, W, empty_keyspace::flush),
    row("keys", 2, R, empty_keyspace::keys),
    row("randomkey", 1, R, empty_keyspace::randomkey),
    row("scan", -2, R, empty_keyspace::scan),
    row("wait", 3, N, replica_commands::wait),
    row("waitaof", 4, N, replica_commands::waitaof),
    row("replconf", -1, A, replica_commands::replconf),
    row("psync", -3, A.union(Flags::NO_MULTI), replica_commands::psync),
    row("sync", 1, A.union(Flags::NO_MULTI), replica_commands::psync),
    row("replicaof", 3, A, replica_commands::replicaof),
    row("slaveof", 3, A, replica_commands::replicaof),
    row("failover", -1, A, replica_commands::failover),
    row("multi", 1, ENDS, transactions::multi),
    row("exec", 1, Flags::ENDS_MULTI, transactions::exec),
    row("discard", 1, ENDS, transactions::discard),
    keyed("watch", -2, ENDS, ALL, transactions::watch),
    row("unwatch", 1, F, transactions::unwatch),
    row("subscribe", -2, LISTEN, |machine, call| pubsub::subscribe(machine, call, Channel)),
    row("unsubscribe", -1, LISTEN, |machine, call| pubsub::unsubscribe(machine, call, Channel)),
    row("psubscribe", -2, LISTEN, |machine, call| pubsub::subscribe(machine, call, Pattern)),
    row("punsubscribe", -1, LISTEN, |machine, call| pubsub::unsubscribe(machine, call, Pattern)),
    row("publish", 3, PUBLISH, |machine, call| pubsub::publish(machine, call, Channel)),
    keyed("ssubscribe", -2, LISTEN, CHANNELS, |machine, call| pubsub::subscribe(machine, call, Shard)),
    keyed("sunsubscribe", -1, LISTEN, CHANNELS, |machine, call| pubsub::unsubscribe(machine, call, Shard)),
    keyed("spublish", 3, PUBLISH, ONE_CHANNEL, |machine, call| pubsub::publish(machine, call, Shard)),
    keyed("get", 2, R.union(F), ONE, register_commands::get),
    keyed("set", -3, W, ONE, register_commands::set),
    keyed("incr", 2, W.union(F), ONE, register_commands::incr),
    keyed("incrby", 3, W.union(F), ONE, register_commands::incr),
    keyed("del", -2, W, ALL, register_commands::del),
    keyed("unlink", -2, W.union(F), ALL, register_commands::del),
    keyed("exists", -2, R.union(F), ALL, register_commands::exists),
    keyed("mget", -2, R.union(F), ALL, register_commands::mget),
    keyed("mset", -3, W, KeyPositions::At(1, -1, 2), register_commands::mset),
    keyed("type", 2, R.union(F), ONE, register_commands::kind),
    keyed("migrate", -6, W, KeyPositions::Migrate, register_commands::migrate),
    far("append", 3, W.union(F), ONE),
    far("bitcount", -2, R, ONE),
    far("bitfield", -2, W, ONE),
    far("bitfield_ro", -2, R.union(F), ONE),
    far("bitop", -4, W, KeyPositions::At(2, -1, 1)),
    far("bitpos", -3, R, ONE),
    far("blmove", 6, W, TWO),
    far("blmpop", -5, W, KeyPositions::Counted(2)),
    far("blpop", -3, W, BUT_LAST),
    far("brpop", -3, W, BUT_LAST),
    far("brpoplpush", 4, W, TWO),
    far("bzmpop", -5, W, KeyPositions::Counted(2)),
    far("bzpopmax", -3, W.union(F), BUT_LAST),
    far("bzpopmin", -3, W.union(F), BUT_LAST),
    far("copy", -3, W, TWO),
    far("decr", 2, W.union(F), ONE),
    far("decrby", 3, W.union(F), ONE),
    far("dump", 2, R, ONE),
    far("eval", -3, MAY.union(NO_KEYS), KeyPositions::Counted(2)),
    far("eval_ro", -3, R.union(NO_KEYS), KeyPositions::Counted(2)),
    far("evalsha", -3, MAY.union(NO_KEYS), KeyPositions::Counted(2)),
    far("evalsha_ro", -3, R.union(NO_KEYS), KeyPositions::Counted(2)),
    far("expire", -3, W.union(F), ONE),
    far("expireat", -3, W.union(F), ONE),
    far("expiretime", 2, R.union(F), ONE),
    far("fcall", -3, MAY.union(NO_KEYS), KeyPositions::Counted(2)),
    far("fcall_ro", -3, R.union(NO_KEYS), KeyPositions::Counted(2)),
    far("geoadd", -5, W, ONE),
    far("geodist", -4, R, ONE),
    far("geohash", -2, R, ONE),
    far("geopos", -2, R, ONE),
    far("georadius", -6, W, KeyPositions::Geo),
    far("georadius_ro", -6, R, ONE),
    far("georadiusbymember", -5, W, KeyPositions::Geo),
    far("georadiusbymember_ro", -5, R, ONE),
    far("geosearch", -7, R, ONE),
    far("geosearchstore", -8, W, TWO),
    far("getbit", 3, R.union(F), ONE),
    far("getdel", 2, W.union(F), ONE),
    far("getex", -2, W.union(F), ONE),
    far("getrange", 4, R, ONE),
    far("getset", 3, W.union(F), ONE),
    far("hdel", -3, W.union(F), ONE),
    far("hexists", 3, R.union(F), ONE),
    far("hget", 3, R.union(F), ONE),
    far("hgetall", 2, R, ONE),
    far("hincrby", 4, W.union(F), ONE),
    far("hincrbyfloat", 4, W.union(F), ONE),
    far("hkeys", 2, R, ONE),
    far("hlen", 2, R.union(F), ONE),
    far("hmget", -3, R.union(F), ONE),
    far("hmset", -4, W.union(F), ONE),
    far("hrandfield", -2, R, ONE),
    far("hscan", -3, R, ONE),
    far("hset", -4, W.union(F), ONE),
    far("hsetnx", 4, W.union(F), ONE),
    far("hstrlen", 3, R.union(F), ONE),
    far("hvals", 2, R, ONE),
    far("incrbyfloat", 3, W.union(F), ONE),
    far("lcs", -3, R, TWO),
    far("lindex", 3, R, ONE),
    far("linsert", 5, W, ONE),
    far("llen", 2, R.union(F), ONE),
    far("lmove", 5, W, TWO),
    far("lmpop", -4, W, KeyPositions::Counted(1)),
    far("lpop", -2, W.union(F), ONE),
    far("lpos", -3, R, ONE),
    far("lpush", -3, W.union(F), ONE),
    far("lpushx", -3, W.union(F), ONE),
    far("lrange", 4, R, ONE),
    far("lrem", 4, W, ONE),
    far("lset", 4, W, ONE),
    far("ltrim", 4, W, ONE),
    family("memory", -2, key_commands::MEMORY),
    far("move", 3, W.union(F), ONE),
    far("msetnx", -3, W, KeyPositions::At(1, -1, 2)),
    family("object", -2, key_commands::OBJECT),
    far("persist", 2, W.union(F), ONE),
    far("pexpire", -3, W.union(F), ONE),
    far("pexpireat", -3, W.union(F), ONE),
    far("pexpiretime", 2, R.union(F), ONE),
    far("pfadd", -2, W.union(F), ONE),
    far("pfcount", -2, R, ALL),
    far("pfdebug", 3, W.union(A), SECOND),
    far("pfmerge", -2, W, ALL),
    far("psetex", 4, W, ONE),
    far("pttl", 2, R.union(F), ONE),
    far("rename", 3, W, TWO),
    far("renamenx", 3, W.union(F), TWO),
    far("restore", -4, W, ONE),
    far("restore-asking", -4, W.union(Flags::ASKING), ONE),
    far("rpop", -2, W.union(F), ONE),
    far("rpoplpush", 3, W, TWO),
    far("rpush", -3, W.union(F), ONE),
    far("rpushx", -3, W.union(F), ONE),
    far("sadd", -3, W.union(F), ONE),
    far("scard", 2, R.union(F), ONE),
    far("sdiff", -2, R, ALL),
    far("sdiffstore", -3, W, ALL),
    far("setbit", 4, W, ONE),
    far("setex", 4, W, ONE),
    far("setnx", 3, W.union(F), ONE),
    far("setrange", 4, W, ONE),
    far("sinter", -2, R, ALL),
    far("sintercard", -3, R, KeyPositions::Counted(1)),
    far("sinterstore", -3, W, ALL),
    far("sismember", 3, R.union(F), ONE),
    far("smembers", 2, R, ONE),
    far("smismember", -3, R.union(F), ONE),
    far("smove", 4, W.union(F), TWO),
    far("sort", -2, W, KeyPositions::Sort),
    far("sort_ro", -2, R, KeyPositions::Patterned),
    far("spop", -2, W.union(F), ONE),
    far("srandmember", -2, R, ONE),
    far("srem", -3, W.union(F), ONE),
    far("sscan", -3, R, ONE),
    far("strlen", 2, R.union(F), ONE),
    far("substr", 4, R, ONE),
    far("sunion", -2, R, ALL),
    far("sunionstore", -3, W, ALL),
    far("touch", -2, R.union(F), ALL),
    far("ttl", 2, R.union(F), ONE),
    far("xack", -4, W.union(F), ONE),
    far("xadd", -5, W.union(F), ONE),
    far("xautoclaim", -6, W.union(F), ONE),
    far("xclaim", -6, W.union(F), ONE),
    far("xdel", -3, W.union(F), ONE),
    family("xgroup", -2, key_commands::XGROUP),
    family("xinfo", -2, key_commands::XINFO),
    far("xlen", 2, R.union(F), ONE),
    far("xpending", -3, R, ONE),
    far("xrange", -4, R, ONE),
    far("xread", -4, R, KeyPositions::Streams),
    far("xreadgroup", -7, W, KeyPositions::Streams),
    far("xrevrange", -4, R, ONE),
    far("xsetid", -3, W.union(F), ONE),
    far("xtrim", -4, W, ONE),
    far("zadd", -4, W.union(F), ONE),
    far("zcard", 2, R.union(F), ONE),
    far("zcount", 4, R.union(F), ONE),
    far("zdiff", -3, R, KeyPositions::Counted(1)),
    far("zdiffstore", -4, W, KeyPositions::StoredCounted(2)),
    far("zincrby", 4, W.union(F), ONE),
    far("zinter", -3, R, KeyPositions::Counted(1)),
    far("zintercard", -3, R, KeyPositions::Counted(1)),
    far("zinterstore", -4, W, KeyPositions::StoredCounted(2)),
    far("zlexcount", 4, R.union(F), ONE),
    far("zmpop", -4, W, KeyPositions::Counted(1)),
    far("zmscore", -3, R.union(F), ONE),
    far("zpopmax", -2, W.union(F), ONE),
    far("zpopmin", -2, W.union(F), ONE),
    far("zrandmember", -2, R, ONE),
    far("zrange", -4, R, ONE),
    far("zrangebylex", -4, R, ONE),
    far("zrangebyscore", -4, R, ONE),
    far("zrangestore", -5, W, TWO),
    far("zrank", -3, R.union(F), ONE),
    far("zrem", -3, W.union(F), ONE),
    far("zremrangebylex", 4, W, ONE),
    far("zremrangebyrank", 4, W, ONE),
    far("zremrangebyscore", 4, W, ONE),
    far("zrevrange", -4, R, ONE),
    far("zrevrangebylex", -4, R, ONE),
    far("zrevrangebyscore", -4, R, ONE),
    far("zrevrank", -3, R.union(F), ONE),
    far("zscan", -3, R, ONE),
    far("zscore", 3, R.union(F), ONE),
    far("zunion", -3, R, KeyPositions::Counted(1)),
    far("zunionstore", -4, W, KeyPositions::StoredCounted(2)),
];
