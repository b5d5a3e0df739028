//! `standin demo --shell`: a shell on the demo's client.

use std::fs::File;
use std::io::{self, Write as _};
use std::thread;
use std::time::Duration;

use super::hosts::{Hosts, VIRTUAL_IP};
use super::pings::Event;
use super::sandbox::DIRECTORY;
use super::tour::{Tour, client_line};
use crate::command::failure::OUT;
use crate::command::table::say;

/// Returns the shell's exit status.
pub(super) fn run(hosts: &Hosts, tour: Tour<'_>) -> io::Result<u8> {
    let Tour { events, start, holder, .. } = tour;
    let mut log = File::create(format!("{DIRECTORY}/client.log"))?;
    let first = Event::Answers { host: holder, downtime: Duration::ZERO };
    writeln!(log, "{}", client_line(start.elapsed(), first))?;
    thread::Builder::new().spawn(move || {
        events.iter().try_for_each(|(at, event)| writeln!(log, "{}", client_line(at - start, event)))
    })?;
    let help = format!(
        "
This shell runs on the client. Try:
  standin status           show the cluster, as a running host sees it
  crash {holder}                  cut the power of {holder}; `boot {holder}` restores it
  client                   show who has answered the client, and the downtime
  standin why {VIRTUAL_IP}   show when and why the address moved
  partition {holder}              cut the heartbeat link of {holder}; `heal {holder}` restores it
  on {holder} standin drain       move the address away, until `on {holder} standin undrain`
  on {holder} ip -brief address   run any command on a host
  tail {holder}.log               read a daemon's log
  exit                     remove the cluster
All hosts share the demo's /etc/standin. Your other files are the real ones.
"
    );
    say(help);
    // On a terminal, bash makes its own process groups, so Ctrl-C reaches only the current command.
    let status = hosts.command("bash").arg("--norc").env("PS1", "demo$ ").status()?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(OUT))
}
