//! What users have run when an address comes or goes, and when this node may have some or not. Nothing waits for it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use standin_core::time::Duration;
use tokio::sync::Mutex as Turn;

use super::Commands;
use super::checks::failure;
use crate::runtime::jobs::scripts::run_command;
use crate::runtime::mutex::lock;

/// The turns of commands, by address: they run in the order of events. Those of the whole node have one of their own.
#[derive(Debug, Default)]
pub(super) struct UserCommands {
    turns: Mutex<BTreeMap<String, Arc<Turn<()>>>>,
    /// Addresses that have come. An address that left before its event had its turn never came.
    here: Mutex<BTreeSet<String>>,
    /// Why addresses last came or went.
    reasons: Mutex<BTreeMap<IpAddr, String>>,
}

impl UserCommands {
    /// An event `takeip` or `releaseip` has come, with an interface, an address and its network's bits.
    pub(super) fn address_event(&self, commands: &Commands, event: &str, arguments: &[String]) {
        let [interface, address, bits] = arguments else { return };
        let mut here = lock(&self.here);
        let (name, command) = if event == "takeip" {
            here.insert(address.clone());
            ("address-up", &commands.address_up)
        } else if here.remove(address) {
            ("address-down", &commands.address_down)
        } else {
            return;
        };
        drop(here);
        let Some(command) = command else { return };
        let known =
            address.parse().ok().and_then(|address: IpAddr| lock(&self.reasons).get(&address).cloned());
        let environment = vec![
            ("STANDIN_ADDRESS", address.clone()),
            ("STANDIN_PREFIX", bits.clone()),
            ("STANDIN_INTERFACE", interface.clone()),
            ("STANDIN_REASON", known.unwrap_or_default()),
        ];
        self.run(address.clone(), (name, command.clone()), environment, commands.timeout);
    }

    /// Runs the command of this name, if there is one, for something that has happened to the whole node.
    pub(super) fn node_event(&self, name: &'static str, command: Option<&str>, limit: Duration, why: String) {
        if let Some(command) = command {
            self.run(String::new(), (name, command.into()), vec![("STANDIN_REASON", why)], limit);
        }
    }

    /// The reason why an address comes or goes, ahead of its event.
    pub(super) fn moves(&self, address: IpAddr, why: String) {
        lock(&self.reasons).insert(address, why);
    }

    /// Runs a command once those of the same turn have ended.
    fn run(
        &self,
        turn: String,
        (name, command): (&'static str, String),
        environment: Vec<(&'static str, String)>,
        limit: Duration,
    ) {
        let limit = std::time::Duration::from_micros(limit.as_micros());
        let mut turns = lock(&self.turns);
        let taken = Arc::clone(turns.entry(turn.clone()).or_default());
        // What is to be done with an address follows what is done for the whole node.
        let of_node = turns.get("").filter(|_| !turn.is_empty()).cloned();
        drop(turns);
        tokio::spawn(async move {
            let _turn = taken.lock_owned().await;
            if let Some(of_node) = of_node {
                drop(of_node.lock_owned().await);
            }
            let (outcome, output) = run_command(&command, &environment, limit).await;
            match failure(outcome, &output) {
                Some(failure) if turn.is_empty() => tracing::warn!("the command {name} failed: {failure}"),
                Some(failure) => tracing::warn!(address = turn, "the command {name} failed: {failure}"),
                None => tracing::debug!(address = turn, "the command {name} is done"),
            }
        });
    }

    /// Waits for those under way.
    pub(super) async fn finish(&self) {
        let turns: Vec<_> = lock(&self.turns).values().cloned().collect();
        for turn in turns {
            drop(turn.lock().await);
        }
    }
}
