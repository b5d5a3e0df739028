//! `standin demo`: real daemons and a client in namespaces on this machine.

mod hosts;
mod page;
mod pings;
mod programs;
mod sandbox;
mod shell;
mod tour;

use std::time::Instant;

use nix::unistd::geteuid;
use standin_cluster::Fence;

use self::hosts::{Hosts, VIRTUAL_IP};
use self::tour::Tour;
use super::failure::{Failure, Outcome};
use super::table::sentence;

/// Watch real failovers on this machine, without root
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  # Watch three failovers
  standin demo
  # Follow them on the status page
  standin demo --page
  # Break a pair of nodes yourself
  standin demo --nodes 2 --shell")]
pub(crate) struct Demo {
    /// The number of hosts: 2 or 3
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = node_count)]
    nodes: usize,
    /// Open a shell in the running cluster instead, with commands to break and repair it
    #[arg(long)]
    shell: bool,
    /// Serve the status page on this machine's loopback, and keep running until Ctrl-C or the end of the shell
    #[arg(long)]
    page: bool,
}

fn node_count(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|count| matches!(count, 2 | 3)).ok_or("expected 2 or 3")
}

/// Runs the demo.
pub(crate) fn demo(options: &Demo, has_global_option: bool) -> Outcome {
    if has_global_option {
        return Err(Failure::usage("--json, --socket and --instance do not apply to the demo"));
    }
    let (start, is_root) = (Instant::now(), geteuid().is_root());
    let programs = programs::find()?;
    let no_page = |error| Failure::refused(format!("cannot serve the status page on loopback: {error}"));
    let listener = options.page.then(page::listen).transpose().map_err(no_page)?;
    sandbox::enter(&programs)?;
    sentence(format_args!(
        "Starting {} hosts with real daemons, in private namespaces on this machine.\n\
         A client pings their virtual IP {VIRTUAL_IP} every {} ms.",
        options.nodes,
        pings::INTERVAL.as_millis()
    ));
    let hosts = Hosts::start(options.nodes, &programs.path, options.page)?;
    let url =
        listener.map(|listener| page::forward(listener, options.nodes as u8)).transpose().map_err(no_page)?;
    url.iter().for_each(|url| sentence(format_args!("The status page is at {url}")));
    let events =
        pings::start().map_err(|error| Failure::refused(format!("cannot start the client: {error}")))?;
    let mut tour = Tour::begin(&hosts, events, start)?;
    print_fences(&hosts, is_root)?;
    if options.shell {
        return shell::run(&hosts, tour)
            .map_err(|error| Failure::refused(format!("cannot start bash: {error}")));
    }
    let status = tour.run()?;
    url.map_or(Ok(status), |url| tour.keep_running(&url))
}

fn print_fences(hosts: &Hosts, is_root: bool) -> Outcome<()> {
    let mut fences = Vec::new();
    for name in hosts.names {
        fences.extend(hosts::status(name)?.fence.filter(|fence| !fences.contains(fence)));
    }
    for fence in &fences {
        let effect = match *fence == Fence::Packets {
            true => "the kernel drops the IP's packets",
            false => "a guard process removes the IP",
        };
        sentence(format_args!("\nFence: {}. When a host's lease ends, {effect}.", fence.name()));
    }
    if !is_root && !fences.contains(&Fence::Packets) {
        sentence("The default fence, packets, fails over faster but needs root.");
    }
    Ok(())
}
