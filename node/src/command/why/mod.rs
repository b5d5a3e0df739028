//! `standin why`: which node had an address when, why it moved, and how long it was down.
//!
//! `known` reads what this host knows, `entry` selects from it, and `text` and `json` print that.

pub(super) mod downtime;
mod entry;
mod hosts;
mod json;
pub(super) mod known;
mod numbered;
mod since;
mod text;

use std::net::IpAddr;
use std::path::Path;

use standin_cluster::UnixMicros;

use self::known::Known;
use super::failure::{Failure, Outcome, well_if};

/// Which part of the history to show.
#[derive(Debug, clap::Args)]
pub(crate) struct Why {
    /// The address, with or without its prefix length [default: all]
    #[arg(value_parser = super::main::address)]
    address: Option<IpAddr>,
    /// Show everything since then: a duration such as `12h`, or a time in UTC such as `03:00` or
    /// `"2027-01-02 03:12:07"` [default: the last 100 events]
    #[arg(long, value_name = "TIME", value_parser = since::parse, allow_hyphen_values = true)]
    since: Option<UnixMicros>,
}

/// Prints the history that this host has stored, also while its daemon does not run.
pub(crate) fn why(args: &Why, socket: Option<&Path>, as_json: bool) -> Outcome {
    let address = args.address.map(|address| address.to_canonical());
    let known = Known::read(address, socket)?;
    match address {
        Some(address) => of_one(&known, address, args.since, as_json),
        None => of_all(&known, args.since, as_json),
    }
}

fn of_one(known: &Known, address: IpAddr, since: Option<UnixMicros>, as_json: bool) -> Outcome {
    let now = known.cluster().and_then(|cluster| cluster.address(address));
    if now.is_none() && !known.recorded_addresses().contains(&address) {
        return Err(Failure::refused(match known.cluster() {
            Some(_) => format!("{address} is not an address of this cluster"),
            None => format!("no daemon answers here, and this host has no record of {address}"),
        }));
    }

    if as_json {
        json::print_one(known, address, since);
    } else {
        text::print_one(known, address, since);
    }
    Ok(well_if(now.is_none_or(|now| now.node.is_some())))
}

fn of_all(known: &Known, since: Option<UnixMicros>, as_json: bool) -> Outcome {
    let mut addresses = known.recorded_addresses();
    match &known.status {
        Ok(cluster) => addresses.extend(cluster.addresses.iter().map(|now| now.address)),
        Err(absence) if addresses.is_empty() => {
            return Err(Failure::no_daemon(format_args!("{}{}", absence.summary, absence.details)));
        }
        Err(_) => {}
    }

    if as_json {
        json::print_all(known, since);
    } else if let Some(only) = addresses.first()
        && addresses.len() == 1
    {
        text::print_one(known, *only, since);
    } else {
        text::print_all(known, since);
    }
    Ok(well_if(known.cluster().is_none_or(|cluster| cluster.unserved().next().is_none())))
}
