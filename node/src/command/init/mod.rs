//! `standin init`: sets up a host of a new cluster, and prints the commands for the others.

mod commands;
mod draft;
mod files;

use std::io::{self, BufRead as _, IsTerminal as _, Read as _, Write as _};
use std::path::Path;

use nix::unistd::geteuid;
use serde_json::json;
use standin_base::manual;
use standin_cluster::summarise;

use self::commands::Commands;
use self::draft::{Draft, Node};
use self::files::Written;
use super::failure::{CONFIG, Failure, NO_DAEMON, Outcome, WELL};
use super::preflight::{self, Finding, Findings, Kind, Scope};
use super::table;
use super::wrap::{self, Break};
use crate::config::words::joined;
use crate::os::instance;
use crate::runtime::cluster_key::key_file;

const COLUMNS: usize = 80;

/// Set up a new cluster: write a minimal configuration and a key
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Two hosts that share one virtual IP
  standin init --nodes 10.0.0.1,10.0.0.2 --address 10.0.0.10/24
  # With IPv6, and names for the nodes
  standin init --nodes a=fd00::1,b=fd00::2 --address fd00::10/64")]
pub(crate) struct Init {
    /// The own IP addresses of all hosts, including this one. NAME=ADDRESS gives a node a name
    #[arg(long, required = true, value_name = "ADDRESS,…", value_delimiter = ',', value_parser = Node::parse)]
    nodes: Vec<Node>,
    /// The virtual IPs, each with its prefix length
    #[arg(long, required = true, value_name = "CIDR,…", value_delimiter = ',')]
    address: Vec<String>,
    /// The interface for the virtual IPs [default: on each host, the one in the address's network]
    #[arg(long, value_name = "NAME")]
    interface: Option<String>,
    /// Read the first host's key from standard input instead of generating one
    #[arg(long)]
    key_stdin: bool,
}

/// Writes the files, and then runs the preflight. The files stay if that fails: it is the host that needs a change.
pub(crate) fn init(arguments: &Init, socket: Option<&Path>, as_json: bool) -> Outcome {
    let (draft, written) = set_up(arguments, socket).map_err(|Failure { status, what }| {
        let lines =
            what.lines().flat_map(|line| wrap::within(line, COLUMNS - "standin: ".len(), 2, Break::Clause));
        Failure { status, what: joined(lines, "\n") + "\nNothing was changed." }
    })?;
    // The first host has checked that the addresses were unused, and may serve them by now.
    let expected: &[Kind] = if arguments.key_stdin { &[Kind::OtherHolder] } else { &[] };
    let scope = Scope::Host { socket, run_commands: false, also_run: &[], expected, installed: &[] };
    let mut findings = preflight::run(instance::config_file(), scope);
    findings.wrong.append(&mut findings.unsafe_files);
    let node_list = instance::state_directory().join("nodes");
    if written.config && node_list.exists() {
        findings.warnings.push(Finding::from(format!(
            "{} is left from an earlier cluster: remove it before the start, unless this host rejoins that cluster",
            node_list.display()
        )));
    }
    let commands = Commands::new(arguments, draft.own);
    if as_json {
        table::print_json(json!({
            "file": instance::config_file(), "file_written": written.config,
            "key": instance::key_file(), "key_written": written.key,
            "right": findings.wrong.is_empty(), "wrong": findings.wrong,
            "warnings": Vec::from_iter(findings.expected.iter().chain(&findings.warnings)),
            "interfaces": findings.interfaces,
            "commands": { "this_host": commands.start, "other_hosts": commands.join },
        }));
    } else {
        print_findings(&written, &findings);
        // With `--key-stdin`, the user is following these steps already.
        if !arguments.key_stdin {
            print_next_steps(&draft, &commands);
        }
    }
    Ok(if findings.wrong.is_empty() { WELL } else { CONFIG })
}

fn set_up(arguments: &Init, socket: Option<&Path>) -> Outcome<(Draft, Written)> {
    if instance::name().is_some() {
        return Err(Failure::usage(manual::installed(
            "--instance: an instance is a witness of an existing cluster: copy that cluster's files, as \
             docs/guides/two-nodes.md describes",
        )));
    }
    let draft = Draft::new(arguments)?;
    if !geteuid().is_root() {
        let what = format!("only root may write {}: run this command with sudo", instance::CONFIG);
        return Err(Failure { status: NO_DAEMON, what });
    }
    let secrets = arguments.key_stdin.then(read_key).transpose().map_err(Failure::refused)?;
    let has_daemon = preflight::running(socket).is_some();
    let written = files::install(&draft.text, secrets.as_deref(), has_daemon).map_err(Failure::refused)?;
    Ok((draft, written))
}

fn read_key() -> Result<Vec<[u8; 32]>, String> {
    let (mut input, mut bytes) = (io::stdin().lock().take(key_file::SIZE_MAX), Vec::new());
    let read = if io::stdin().is_terminal() {
        let _ = writeln!(io::stderr(), "Paste the line from {} on the first host:", instance::KEY);
        input.read_until(b'\n', &mut bytes)
    } else {
        input.read_to_end(&mut bytes)
    };
    read.map_err(|error| format!("standard input: {error}"))?;
    let secrets = key_file::parse(&bytes).map_err(|what| format!("standard input, line {what}"))?;
    if secrets.is_empty() {
        return Err(format!(
            "standard input has no key (expected the first host's {}). If ssh or sudo has failed, leave out \
             `ssh … |`, and paste the key when asked",
            instance::KEY
        ));
    }
    Ok(secrets)
}

fn print_findings(written: &Written, findings: &Findings) {
    for (is_new, path) in [(written.config, instance::CONFIG), (written.key, instance::KEY)] {
        say(&format!("{} {path}", if is_new { "Wrote" } else { "Kept the existing" }), 2);
    }
    for (name, addresses) in &findings.interfaces {
        say(
            &format!("interface: {name} for {}", summarise(addresses.iter().copied()).unwrap_or_default()),
            2,
        );
    }
    findings.fence.iter().for_each(|fence| say(&format!("fence: {}", fence.uses), 2));
    for (kind, all) in
        [("note", &findings.expected), ("warning", &findings.warnings), ("error", &findings.wrong)]
    {
        for finding in all {
            // Wrapping would break the commands.
            if finding.firewall_commands.is_some() {
                let check = instance::command("check");
                say(&format!("{kind}: {}. {check} prints the firewall commands", finding.what), 2);
            } else {
                say(&format!("{kind}: {finding}"), 2);
            }
        }
    }
    table::say(match (findings.wrong.is_empty(), findings.warnings.is_empty()) {
        (true, true) => "This host is ready.",
        (true, false) => "This host can start, but see the warnings above.",
        (false, _) => "This host is not ready. Fix the errors above, and run this command again.",
    });
}

fn print_next_steps(Draft { file, own, .. }: &Draft, commands: &Commands) {
    let step = |title: &str, command: &str| {
        table::say("");
        say(title, 0);
        command.lines().for_each(|line| table::say(format_args!("  {line}")));
    };
    if file.nodes.len() > 1 {
        step("Install Standin on the other hosts. Then set up and start all over ssh:", "standin apply");
        if commands.uses_sudo {
            return;
        }
        table::say("");
        say("Or do that by hand.", 0);
    }
    step("On this host, run:", &commands.start);
    if file.nodes.len() > 1 {
        let others = file.nodes.iter().filter(|node| *node != own).map(|node| file.describe_node(*node));
        step(&format!("On {}, install Standin and run:", joined(others, ", ")), &commands.join);
        table::say("");
        say(
            &format!(
                "Without ssh to this host, leave out `ssh … |` and paste the line from {} when asked.",
                instance::KEY
            ),
            0,
        );
    }
    step("Then see which host serves:", &commands.status);
    table::say("");
    say(
        "If your hosts pause, as virtual machines do for a snapshot, add `timing = \"3s\"`: failover is then slower, but a pause of two seconds breaks no connection.",
        0,
    );
}

fn say(text: &str, indent: usize) {
    wrap::within(text, COLUMNS, indent, Break::Word).iter().for_each(table::say);
}
