//! The examples in `standin COMMAND --help` and in the man pages. `tests/help_examples.rs` describes their form.

pub(super) const STATUS: &str = "Examples:
  # Is the cluster healthy, and who serves what?
  standin status
  # As a check for Nagios or Icinga
  standin status --nagios";

pub(super) const ADDRESSES: &str = "Examples:
  # List the addresses and their nodes for a script
  standin addresses --json";

pub(super) const WATCH: &str = "Examples:
  # Follow a failover from a second terminal
  standin watch";

pub(super) const WHY: &str = "Examples:
  # List the latest moves of all addresses
  standin why
  # List the moves of one address, with their causes and downtime
  standin why 192.0.2.10
  # What has happened during the night?
  standin why --since 12h";

pub(super) const CHECK: &str = "Examples:
  # Test this host before the first start or a reload
  standin check
  # Validate a file in CI, and fail on warnings too
  standin check --no-host --strict standin.toml
  # On the holder: the status is healthy, but clients get no answer
  standin check --router";

pub(super) const IMPORT: &str = "Examples:
  # Convert the keepalived.conf of two hosts into one file
  standin import web1.conf web2.conf --output standin.toml
  # Print the equivalent of this host's CTDB configuration
  standin import /etc/ctdb";

pub(super) const KEY: &str = "Examples:
  # Create /etc/standin/key, to be copied to every other host
  standin key
  # Begin a key rotation
  standin key --next";

pub(super) const PLAN: &str = "Examples:
  # Preview your edits before `standin reload`
  standin plan
  # Preview a file that is not installed yet
  standin plan new.toml";

pub(super) const REHEARSE: &str = "Examples:
  # Fail if a single fault causes over 2 s of downtime
  standin rehearse standin.toml --at-most 2s
  # Which two faults would take the cluster down?
  standin rehearse standin.toml --deep
  # What if web2 lost power right now?
  standin rehearse --live --off web2";

pub(super) const INCIDENT: &str = "Examples:
  # Find the ID of an outage
  standin incident list
  # Save the latest incident
  standin incident save --output outage.rec";

pub(super) const INCIDENT_LIST: &str = "Examples:
  # Find the ID of an outage
  standin incident list";

pub(super) const INCIDENT_SAVE: &str = "Examples:
  # Save the latest incident
  standin incident save --output outage.rec
  # Save the last ten minutes
  standin incident save --last 10m --output recent.rec";

pub(super) const REPLAY: &str = "Examples:
  # Show what happened in an incident of `standin incident list`
  standin replay 20261226T203459Z
  # The same for a file of `standin incident save`
  standin replay outage.rec
  # Write its timeline for a browser
  standin replay outage.rec --html outage.html";

pub(super) const RELOAD: &str = "Examples:
  # Apply the edited file; run this on every host
  standin reload";

pub(super) const FORCE_QUORUM: &str = "Examples:
  # On the survivor, once you know that the other hosts are off
  standin force-quorum";

pub(super) const DRAIN: &str = "Examples:
  # Take web2 out of service for half an hour
  standin drain web2 --for 30m --reason 'new kernel'
  # Take this host out of service until `standin undrain`
  standin drain";

pub(super) const UNDRAIN: &str = "Examples:
  # Return web2 to service after maintenance
  standin undrain web2";

pub(super) const PAUSE: &str = "Examples:
  # Keep the addresses in place during a deployment
  standin pause --for 10m";

pub(super) const RESUME: &str = "Examples:
  # Let health checks move addresses again after a deployment
  standin resume";

pub(super) const MOVE: &str = "Examples:
  # Serve an address from web2
  standin move 192.0.2.10 web2";

pub(super) const UNPIN: &str = "Examples:
  # Let an address fail back again after `standin move`
  standin unpin 192.0.2.10
  # End all pins
  standin unpin";

pub(super) const DRILL: &str = "Examples:
  # Show what a drill would do
  standin drill --dry-run
  # Try each host, with your own machine as the client
  standin --host web1 drill --test 'curl -fsS http://$STANDIN_ADDRESS/'
  # On a node, with a client on another machine
  standin drill --test 'ssh office curl -fs http://$STANDIN_ADDRESS_IN_URL'
  # Clear the failed drills of web2 without a new one
  standin drill --forget web2";
