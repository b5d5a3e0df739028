//! Panics of machines: part of a run's verdict, with the place and what called it.

use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};

thread_local! {
    /// Whether [`guarded`] is on this thread's stack.
    static GUARDED: Cell<bool> = const { Cell::new(false) };
    /// Where the last panic under it happened.
    static PANICKED_AT: RefCell<Option<String>> = const { RefCell::new(None) };
    /// Whether the calls that led to a panic are wanted, and those of the last one.
    static CALLS: RefCell<Option<Vec<String>>> = const { RefCell::new(None) };
}

/// For a program's panic hook: notes where a machine panicked, so that the verdict can say it.
/// False if it happened outside of [`guarded`], and should be reported as usual.
pub fn note_panic(panic: &PanicHookInfo<'_>) -> bool {
    let guarded = GUARDED.get();
    if guarded {
        let place = panic.location().map(|place| format!("{}:{}", portable(place.file()), place.line()));
        PANICKED_AT.set(place);
        CALLS.with_borrow_mut(|calls| {
            if let Some(calls) = calls {
                *calls = called_by(&Backtrace::force_capture().to_string());
            }
        });
    }
    guarded
}

/// A dependency's source file without the directory of Cargo's registry, which differs between machines.
fn portable(file: &str) -> &str {
    let in_registry = file.split_once("/registry/src/").and_then(|(_, rest)| rest.split_once('/'));
    in_registry.map_or(file, |(_, file)| file)
}

/// Runs something in which a machine may panic; the error is what it said.
///
/// # Errors
/// The panic's message, behind the place where it happened if a hook called [`note_panic`].
pub fn guarded(what: impl FnOnce()) -> Result<(), String> {
    let outer = GUARDED.replace(true);
    PANICKED_AT.take();
    let ended = catch_unwind(AssertUnwindSafe(what));
    GUARDED.set(outer);
    ended.map_err(|panic| {
        let said = panic.downcast_ref::<String>().cloned();
        let said = said.or_else(|| panic.downcast_ref::<&str>().map(|&text| text.to_owned()));
        let said = said.unwrap_or_else(|| "a panic without a message".to_owned());
        PANICKED_AT.take().map_or_else(|| said.clone(), |place| format!("{place}: {said}"))
    })
}

/// Does `what`, and answers with the functions that were under way when a machine panicked in it, the
/// innermost first; none if no hook calls [`note_panic`].
pub fn calls_of_panic<T>(what: impl FnOnce() -> T) -> (T, Vec<String>) {
    CALLS.set(Some(Vec::new()));
    let done = what();
    (done, CALLS.take().unwrap_or_default())
}

/// The machine's part of a backtrace: below the panic's own functions, above the simulator's.
fn called_by(backtrace: &str) -> Vec<String> {
    let mut calls: Vec<String> = Vec::new();
    for line in backtrace.lines().map(str::trim) {
        if let Some(place) = line.strip_prefix("at ") {
            if let Some(call) = calls.last_mut() {
                *call = format!("{call}  {}", place.trim_start_matches("./"));
            }
        } else if let Some((_, function)) = line.split_once(": ") {
            if function.contains(concat!(env!("CARGO_CRATE_NAME"), "::world::")) {
                break;
            }
            calls.push(function.to_owned());
        }
    }
    let panics = |call: &String| call.starts_with("core::panicking::") || call.contains("begin_unwind");
    let own = calls.iter().rposition(panics).map_or(0, |last| last + 1);
    calls.split_off(own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dependency_has_the_same_path_on_every_machine() {
        assert_eq!(
            portable("/opt/cargo/registry/src/index-19/raft-0.7.0/src/log.rs"),
            "raft-0.7.0/src/log.rs"
        );
        assert_eq!(portable("core/src/lib.rs"), "core/src/lib.rs");
    }

    #[test]
    fn calls_are_the_machines_own() {
        let backtrace = "   0: standin_sim_engine::panics::note_panic
             at ./sim/engine/src/panics.rs:25:40
   1: __rustc::rust_begin_unwind
   2: core::panicking::panic_fmt
             at /rustc/0/library/core/src/panicking.rs:75:14
   3: standin_ctdb::events::next
             at ./core/ctdb/src/events.rs:7:9
   4: <standin_ctdb::Ctdb as standin_base::machine::Machine>::handle
   5: standin_sim_engine::world::dispatch::give
   6: main";
        let expected = [
            "standin_ctdb::events::next  core/ctdb/src/events.rs:7:9",
            "<standin_ctdb::Ctdb as standin_base::machine::Machine>::handle",
        ];
        assert_eq!(called_by(backtrace), expected);
        assert_eq!(called_by("disabled backtrace"), [""; 0]);
    }
}
