//! `standin check`: prints what the preflight finds, or with `--router` tests the way to the clients.

mod router;
mod router_text;

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde_json::json;
use standin_cluster::summarise;

use super::failure::{CONFIG, Outcome, WELL};
use super::preflight::{self, FenceHere, Findings, Kind, Scope};
use super::remote::caller;
use super::table;
use crate::checks::{next_start, unsafe_files};
use crate::os::instance;

/// The command's arguments.
#[derive(Debug, clap::Args)]
pub(crate) struct Check {
    /// The file [default: /etc/standin/standin.toml]
    pub(super) file: Option<PathBuf>,
    /// Validate only the file, for example on a machine that is not a node
    #[arg(long)]
    no_host: bool,
    /// Also run the health checks that are commands, which may have side effects
    #[arg(long, conflicts_with = "no_host")]
    run_checks: bool,
    /// Exit with 78 after a warning, except those about beacons, a competing route, a disabled service and nodes that are not started yet
    #[arg(long)]
    strict: bool,
    /// For the packages: fail only for what would stop a restart, and print unsafe files to standard error
    #[arg(long, hide = true, conflicts_with_all = ["no_host", "router"])]
    restart: bool,
    /// Instead, test by pings whether the router reaches the addresses that this host holds; needs root
    #[arg(long, conflicts_with_all = ["file", "no_host", "run_checks", "strict"])]
    router: bool,
    /// With --router, test only this address
    // The parser excuses a missing `--router` beside an argument that conflicts with it.
    #[arg(long, requires = "router", conflicts_with_all = ["file", "no_host", "run_checks", "strict"])]
    address: Option<IpAddr>,
}

/// Checks the file, then the host; or only the router.
pub(crate) fn check(arguments: &Check, socket: Option<&Path>, as_json: bool) -> Outcome {
    let &Check { ref file, no_host, run_checks, strict, restart, router, address } = arguments;
    if router {
        return router::check(address, socket, as_json);
    }
    let path = file.as_deref().unwrap_or(instance::config_file());
    let expected: &[Kind] = if restart && next_start::may_fall_back() { &[Kind::FenceFallback] } else { &[] };
    let scope = if no_host {
        Scope::File
    } else {
        Scope::Host { socket, run_commands: run_checks, also_run: &[], expected, installed: &[] }
    };
    let mut findings = match caller::draft() {
        Some(draft) => preflight::run_on_draft(draft, path, scope),
        None => preflight::run(path, scope),
    };
    if restart && !unsafe_files::is_first_start() {
        for finding in &findings.unsafe_files {
            table::error(&finding.to_string());
        }
        findings.warnings.append(&mut findings.unsafe_files);
    } else {
        findings.wrong.append(&mut findings.unsafe_files);
    }

    let Findings { wrong, fence, timing, key, fragments, node_name, checks, .. } = &findings;
    let warnings: Vec<_> = findings.expected.iter().chain(&findings.warnings).collect();
    let right = wrong.is_empty() && (!strict || findings.warnings.is_empty());
    if as_json {
        let file = path.display().to_string();
        let mut object = json!({ "file": file, "right": right, "wrong": wrong, "warnings": warnings,
            "fence": fence, "key": key,
        });
        if let Some(timing) = timing {
            object["timing"] = json!(timing);
        }
        if !fragments.is_empty() {
            object["fragments"] = json!(fragments);
        }
        if let Some(name) = node_name {
            object["node_name"] = json!(name);
        }
        if !findings.interfaces.is_empty() {
            object["interfaces"] = json!(findings.interfaces);
        }
        if !checks.is_empty() {
            object["checks"] = json!(checks);
        }
        if !findings.advice.is_empty() {
            object["advice"] = json!(findings.advice);
        }
        if !findings.units.is_empty() {
            object["units"] = json!(findings.units);
        }
        table::print_json(object);
    } else {
        wrong.iter().for_each(table::sentence_or_quotation);
        warnings.iter().for_each(|warning| table::sentence(format_args!("warning: {warning}")));
        if wrong.is_empty() {
            findings.advice.iter().for_each(|advice| table::sentence(format_args!("advice: {advice}")));
            checks.iter().filter(|check| !check.is_warning).for_each(table::sentence);
            findings.units.iter().for_each(table::sentence);
            fragments.iter().for_each(|path| table::sentence(format_args!("includes: {path}")));
            node_name.iter().for_each(|name| table::sentence(format_args!("this node: {name}")));
            for (name, addresses) in &findings.interfaces {
                let addresses = summarise(addresses.iter().copied()).unwrap_or_default();
                table::sentence(format_args!("interface: {name} for {addresses}"));
            }
            if let Some(FenceHere { uses, why, .. }) = fence {
                let why = why.as_ref().map(|why| format!("; packets cannot be dropped: {why}"));
                table::sentence(format_args!("fence: {uses}{}", why.unwrap_or_default()));
            }
            timing.iter().for_each(|timing| table::sentence(format_args!("timing: {timing}")));
            key.iter().for_each(|key| table::sentence(format_args!("key: {}", key.display())));
            let host = match findings.warnings.len() {
                0 if no_host => String::new(),
                0 => ", and this host is ready for it".to_owned(),
                _ if strict => ", but `--strict` fails because of the warnings above".to_owned(),
                _ => ", but see the warnings above".to_owned(),
            };
            table::sentence(format_args!("{} is valid{host}.", path.display()));
        }
    }
    Ok(if right { WELL } else { CONFIG })
}
