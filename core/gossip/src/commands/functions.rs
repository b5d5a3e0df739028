//! FUNCTION and SCRIPT. They run where keys are, so none is kept here: what clients load on every
//! master, as a lock of theirs may, is taken and forgotten, but for its name.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crc::{CRC_64_REDIS, Crc};
use sha1_smol::Sha1;

use super::super::machine::Gossip;
use super::super::resp::is;
use super::command_spec::CommandSpec;
use super::command_table::{MAY, W, row, sub};
use super::empty_keyspace;
use super::request::{Outcome, Request, refuse};

/// Names that are kept of each kind, and their length.
const NAMES_MAX: usize = 1_024;
const NAME_MAX: usize = 128;

/// Keeps the name of what was loaded. What is forgotten is loaded again, which costs nothing.
fn keep(names: &mut BTreeSet<Vec<u8>>, name: &[u8]) {
    if name.len() > NAME_MAX || names.contains(name) {
        return;
    }
    if names.len() >= NAMES_MAX {
        names.clear();
    }
    names.insert(name.into());
}

pub(super) static FUNCTION: &[CommandSpec] = &[
    row("function|delete", 3, W, delete),
    // An error: redis-cli, which asks when it adds a node, then copies none.
    sub("function|dump", 2, unoffered),
    row("function|flush", -2, W, function_flush),
    sub("function|list", -2, list),
    row("function|load", -3, W, function_load),
    row("function|restore", -3, W, restore),
    sub("function|stats", 2, stats),
];

pub(super) static SCRIPT: &[CommandSpec] = &[
    sub("script|debug", 3, debug),
    sub("script|exists", -3, exists),
    row("script|flush", -2, MAY, script_flush),
    sub("script|load", 3, script_load),
];

/// Refuses a command that needs the code of scripts or functions, which is not kept.
fn unoffered(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let role = machine.config.role.word();
    let what = call.text(0).to_ascii_uppercase();
    let how = call.text(1).to_ascii_uppercase();
    refuse(format_args!("{what} {how} is not offered: this node is a standin {role} and keeps none"))
}

/// `FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]`
fn list(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let (mut at, mut name, mut code) = (2, false, false);
    while at < call.words.len() {
        if is(call.word(at), "withcode") && !code {
            code = true;
        } else if is(call.word(at), "libraryname") && !name {
            if at + 1 == call.words.len() {
                return refuse("library name argument was not given");
            }
            name = true;
            at += 1;
        } else {
            return refuse(format_args!("Unknown argument {}", call.text(at)));
        }
        at += 1;
    }
    call.empty_list()
}

/// A client that deletes it on all masters loaded it here too, and must not stop at this one.
fn delete(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    empty_keyspace::check_writable(machine)?;
    if machine.clients.libraries.remove(call.word(2)) { call.ok() } else { refuse("Library not found") }
}

/// Forgets names, if it is told how by `SYNC`, `ASYNC`, or nothing.
fn flush(names: &mut BTreeSet<Vec<u8>>, call: &mut Request<'_>, wrong: &str) -> Outcome {
    match call.words.get(2) {
        Some(how) if !is(how, "sync") && !is(how, "async") => refuse(wrong),
        _ => {
            names.clear();
            call.ok()
        }
    }
}

fn function_flush(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    empty_keyspace::check_writable(machine)?;
    if call.words.len() > 3 {
        return call.misused();
    }
    flush(&mut machine.clients.libraries, call, "FUNCTION FLUSH only supports SYNC|ASYNC option")
}

fn script_flush(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let wrong = "SCRIPT FLUSH only support SYNC|ASYNC option";
    if call.words.len() > 3 { refuse(wrong) } else { flush(&mut machine.clients.scripts, call, wrong) }
}

/// `FUNCTION LOAD [REPLACE] code`, whose first line names the library: `#!lua name=mylib`.
fn function_load(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    empty_keyspace::check_writable(machine)?;
    // The last word is the code, whatever it is.
    let options = 2..call.words.len() - 1;
    if let Some(at) = options.clone().find(|&at| !is(call.word(at), "replace")) {
        return refuse(format_args!("Unknown option given: {}", call.text(at)));
    }
    let name = library(call.word(options.end))?;
    keep(&mut machine.clients.libraries, name.as_bytes());
    call.bulk(name)
}

/// The name of a library by its first line.
fn library(code: &[u8]) -> Result<String, String> {
    let first = code.strip_prefix(b"#!").ok_or("Missing library metadata")?;
    let end = first.iter().position(|&byte| byte == b'\n').ok_or("Invalid library metadata")?;
    let line = String::from_utf8_lossy(&first[..end]);
    let (engine, rest) = line.split_once(' ').unwrap_or((&line, ""));
    let mut name = None;
    for word in rest.split_whitespace() {
        let Some(value) = word.strip_prefix("name=") else {
            return Err(format!("Invalid metadata value given: {word}"));
        };
        if name.replace(value).is_some() {
            return Err("Invalid metadata value, name argument was given multiple times".into());
        }
    }
    let name = name.ok_or("Library name was not given")?;
    if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return Err("Library names can only contain letters, numbers, or underscores(_) and must be at \
                    least one character long"
            .into());
    }
    if !engine.eq_ignore_ascii_case("lua") {
        return Err(format!("Engine '{engine}' not found"));
    }
    Ok(name.into())
}

/// The name it would have: EVALSHA goes to the node with the keys, and there to a script that was loaded
/// there.
fn script_load(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let name = Sha1::from(call.word(2)).digest().to_string();
    keep(&mut machine.clients.scripts, name.as_bytes());
    call.bulk(name)
}

/// The payload must be a dump of a Redis. It is taken and forgotten: redis-cli copies the
/// cluster's functions to the node it adds.
fn restore(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    empty_keyspace::check_writable(machine)?;
    if call.words.len() > 4 {
        return call.misused();
    }
    let policy = call.words.get(3);
    if policy.is_some_and(|word| !["flush", "append", "replace"].iter().any(|known| is(word, known))) {
        return refuse("Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
    }
    if is_dump(call.word(2)) { call.ok() } else { refuse("DUMP payload version or checksum are wrong") }
}

static CRC64: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// Behind what is dumped stand the RDB version (2 bytes) and a checksum of all before it (8 bytes),
/// the least byte first. Any version will do: nothing of the dump is read.
fn is_dump(payload: &[u8]) -> bool {
    let Some((said, checksum)) = payload.split_last_chunk::<8>() else { return false };
    said.len() >= 2 && u64::from_le_bytes(*checksum) == CRC64.checksum(said)
}

fn stats(_: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let mut reply = call.reply();
    reply.map(2);
    reply.key("running_script").null();
    reply.key("engines").map(1);
    reply.key("LUA").map(2);
    reply.key("libraries_count").integer(0);
    reply.key("functions_count").integer(0);
    Ok(())
}

/// A script that was loaded here exists where keys are too, if it was loaded on all masters.
fn exists(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    let known = |name: &Vec<u8>| machine.clients.scripts.contains(&name.to_ascii_lowercase());
    let known: Vec<bool> = call.words[2..].iter().map(known).collect();
    let mut reply = call.reply();
    reply.array(known.len());
    known.into_iter().for_each(|known| reply.integer(known.into()));
    Ok(())
}

fn debug(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    match call.word(2) {
        word if is(word, "no") => call.ok(),
        word if is(word, "yes") || is(word, "sync") => unoffered(machine, call),
        _ => refuse("Use SCRIPT DEBUG YES/SYNC/NO"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_is_taken_by_its_first_line() {
        for (code, said) in [
            ("#!LUA name=q\nredis.register_function('f', f)", Ok("q")),
            ("x", Err("Missing library metadata")),
            ("#!lua", Err("Invalid library metadata")),
            ("#!lua\n", Err("Library name was not given")),
            ("#!js name=a\n", Err("Engine 'js' not found")),
            ("#! name=a\n", Err("Engine '' not found")),
            ("#!lua name=a x=1\n", Err("Invalid metadata value given: x=1")),
            ("#!lua name=a name=b\n", Err("Invalid metadata value, name argument was given multiple times")),
        ] {
            assert_eq!(library(code.as_bytes()).as_deref().map_err(String::as_str), said, "{code}");
        }
        assert!(library(b"#!lua name=a-b\n").is_err_and(|why| why.starts_with("Library names can only")));
    }

    #[test]
    fn what_redis_dumped_is_known_by_its_checksum() {
        // FUNCTION DUMP of a Redis 7.0.15 without functions.
        let mut dump = *b"\x0a\x00\x5d\x9b\x5c\x40\x0f\x7f\xa2\xda";
        assert!(is_dump(&dump));
        dump[9] ^= 1;
        assert!(!is_dump(&dump));
        assert!(!is_dump(b"junk") && !is_dump(&[0; 9]));
        // Those of Redis 7.2 and Valkey 8, of Redis 7.4, and of Valkey 9.
        for version in [11, 12, 80] {
            let mut later = [version, 0].to_vec();
            later.extend_from_slice(&CRC64.checksum(&later).to_le_bytes());
            assert!(is_dump(&later), "{version}");
        }
        // The check value that Redis' own test has.
        assert_eq!(CRC64.checksum(b"123456789"), 0xe9c6_d914_c4b8_d9ca);
    }
}
