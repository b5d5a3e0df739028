//! The logins to all hosts of a run, and the flags that name hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::net::IpAddr;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use standin_cluster::Suggested;

use super::Apply;
use super::destinations::{self, Destinations, Remembered};
use super::protocol::{HostState, Request};
use super::sealing::Sealed;
use super::session::Session;
use super::survey::Survey;
use crate::command::failure::{Failure, Outcome};
use crate::command::remote::{Destination, LoginError, refuse_virtual_ip};
use crate::command::table;
use crate::config::host::Host;
use crate::config::words::{joined, shell_word};
use crate::config::{ClusterFile, effective_port, routing_tables};
use crate::os::instance;
use crate::runtime::cluster_key::Label;

/// For how long the others may still count a daemon as up after it has ended, in addition to two leases.
const LOSS_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) struct Hosts {
    pub(super) survey: Survey,
    pub(super) sessions: BTreeMap<IpAddr, Session>,
    /// The destination of `--host`, at which the local node has been reached.
    pub(super) remote: Option<Destination>,
    /// Where ssh has logged in to the other nodes.
    destinations: Destinations,
    /// The nodes whose destination has come neither from a flag nor from an earlier run.
    defaults: BTreeSet<IpAddr>,
    /// The names of the nodes that have one: in the new file, or else so far.
    names: BTreeMap<IpAddr, String>,
    /// The key that the local node has generated, in case the run needs a new one.
    pub(super) fresh_key: Label,
    /// The keys that each host has received or generated during this run.
    acquired: BTreeSet<(IpAddr, Label)>,
    /// The last one that was typed for sudo.
    password: Option<String>,
}

/// This host, or the node that `--host` names, before the configuration is known.
pub(super) struct Local {
    session: Session,
    pub(super) state: HostState,
    fresh_key: Label,
    password: Option<String>,
    remote: Option<Destination>,
}

impl Local {
    pub(super) fn open(remote: Option<&Destination>) -> Outcome<Self> {
        let name = remote.map_or("this host", Destination::as_str);
        let failed = |why| Failure::refused(format!("{name}: {why}"));
        let mut password = None;
        let mut session = Session::open(remote, &mut password).map_err(|error| match remote {
            Some(destination) => error.at(destination),
            None => failed(error.to_string()),
        })?;

        let open = Request::Open {
            addresses: Vec::new(),
            instance: instance::name().map(String::from),
            port: None,
            hides_keys: true,
            seals_keys: true,
        };
        let state: HostState = session.ask(&open).map_err(failed)?;

        if remote.is_some() {
            if !state.is_upgraded() {
                return Err(failed(
                    "its Standin is too old for `--host`: upgrade it, or name another node".into(),
                ));
            }
            routing_tables::use_those_of(name, state.routing_tables.clone());
        }

        let fresh_key = session.ask(&Request::GenerateKey).map_err(failed)?;
        Ok(Self { session, state, fresh_key, password, remote: remote.cloned() })
    }

    /// Its node in the new file, or else the one that it is or was. `draft` is the path of a file that is not its own.
    fn node(&self, file: &ClusterFile, draft: Option<&Path>) -> Outcome<IpAddr> {
        let host = Host { addresses: self.state.addresses.clone(), ..Host::default() };
        if let Some(node) = file.role_of(&host).node {
            return Ok(node);
        }

        let mut leaving = self.state.unfinished.iter().flat_map(|it| it.leaving.keys().copied());
        let former =
            self.state.running_as().or_else(|| leaving.find(|node| host.addresses.contains_key(node)));
        let nodes = joined(&file.nodes, ", ");
        let refusal = match (&self.remote, draft, former) {
            (Some(destination), Some(path), _) => {
                format!(
                    "{destination} is not a node of {} (expected `--host` with one of {nodes})",
                    path.display()
                )
            }
            (.., Some(node)) => return Ok(node),
            (Some(destination), ..) => {
                format!("{destination} is not a node (expected `--host` with one of {nodes})")
            }
            (None, ..) => format!("this host is not a node (expected this command on one of {nodes})"),
        };
        Err(Failure::config(refusal))
    }

    /// Fails if `--host` has led to an address that the cluster serves, or is to serve.
    fn refuse_virtual_ip(&self, file: &ClusterFile) -> Outcome<()> {
        let Some(destination) = &self.remote else { return Ok(()) };
        let served =
            self.state.status.iter().flat_map(|status| &status.addresses).map(|served| served.address);
        let wanted = file.addresses.iter().map(|wanted| wanted.public.address);
        refuse_virtual_ip(destination, self.session.login.address(), served.chain(wanted))
    }
}

impl Hosts {
    /// Logs in to the file's nodes and to those that leave, except for the ones that a flag names.
    pub(super) fn open(arguments: &Apply, file: &ClusterFile, local: Local) -> Outcome<Self> {
        local.refuse_virtual_ip(file)?;
        let own = local.node(file, arguments.file.as_deref())?;
        let Local { session, state, fresh_key, password, remote } = local;
        let stored = state
            .unfinished
            .iter()
            .flat_map(|it| &it.leaving)
            .filter_map(|(node, name)| Some((*node, name.clone()?)));
        let active = state
            .status
            .iter()
            .flat_map(|it| &it.nodes)
            .filter_map(|it| Some((it.address, it.host_name?.into())));
        let names = stored
            .chain(active)
            .chain(file.names.iter().map(|(node, name)| (*node, String::from(*name))))
            .collect();
        let survey = Survey { local: own, hosts: [(own, state)].into() };
        let mut hosts = Self {
            survey,
            sessions: [(own, session)].into(),
            remote,
            destinations: Destinations::new(),
            defaults: BTreeSet::new(),
            names,
            fresh_key,
            acquired: [(own, fresh_key)].into(),
            password,
        };
        let remote_name = hosts.remote.is_some().then(|| hosts.name(own));
        hosts.survey.hosts.entry(own).and_modify(|state| state.remote_name = remote_name);

        // Root's ssh may ask for a password before it fails.
        if env::var_os("SUDO_USER").is_some()
            && hosts.remote.is_none()
            && arguments.user.is_none()
            && arguments.ssh.is_empty()
            && file.nodes.len() > 1
        {
            table::item(format!(
                "Note: under sudo, ssh logs in as root. To use your own login, run {} without sudo.",
                instance::command("apply")
            ));
        }

        hosts.log_in_to_nodes(arguments, file)?;
        Ok(hosts)
    }

    /// Adds the logins that this file needs. An undo knows its file only after the first ones.
    pub(super) fn log_in_to_nodes(&mut self, arguments: &Apply, file: &ClusterFile) -> Outcome<()> {
        self.names.extend(file.names.iter().map(|(node, name)| (*node, String::from(*name))));

        let ignored = self.ignored(arguments, file)?;
        let mut failures = Vec::new();
        for node in file.nodes.iter().filter(|node| !ignored.contains(node)) {
            let advice = if self.survey.own().sees(*node).is_some() {
                format!("; `--skip {node}` leaves it out")
            } else {
                String::new()
            };
            failures.extend(self.log_in(arguments, file, *node)?.map(|why| why + &advice));
        }
        let leaving = self.survey.leaving(&file.nodes);
        for (named, _) in &arguments.ssh {
            let node = self.find("--ssh", named, file)?;
            if !file.nodes.contains(&node) && !leaving.contains(&node) {
                return Err(unknown_node("--ssh", named));
            }
        }
        for (named, _) in &arguments.witness_instance {
            let node = self.find("--witness-instance", named, file)?;
            if node == self.survey.local || !file.witnesses.contains(&node) && !leaving.contains(&node) {
                let own = self.survey.own_name();
                let expected = format!("another host in `witnesses`; for {own}, use `--instance`");
                return Err(Failure::usage(format!("--witness-instance {named}: expected {expected}")));
            }
        }
        // A host that is being renumbered has answered under its new address.
        let answered: Vec<_> = self.survey.hosts.values().filter_map(HostState::running_as).collect();
        for node in leaving.into_iter().filter(|node| !ignored.contains(node) && !answered.contains(node)) {
            let failure = self.log_in(arguments, file, node)?;
            failures
                .extend(failure.map(|why| format!("{why}; if it is gone for good, add `--remove {node}`")));
        }
        // A host that was opened later may hear a node that the earlier ones do not.
        for node in Vec::from_iter(self.sessions.keys().copied()) {
            self.check_identity(node, file).map_err(Failure::refused)?;
        }
        Remembered::of(self.survey.own()).store(&self.destinations, &self.defaults);
        if failures.is_empty() { Ok(()) } else { Err(Failure::refused(failures.join("\n"))) }
    }

    /// Drops the login to a host that is not the node that it has answered for.
    fn check_identity(&mut self, node: IpAddr, file: &ClusterFile) -> Result<(), String> {
        let timings = self.survey.hosts.values().filter_map(|host| host.status.as_ref()?.timing);
        let lease = Duration::from_millis(timings.map(|timing| timing.lease_ms.into()).max().unwrap_or(0));
        let end = Instant::now() + 2 * lease + LOSS_TIMEOUT;
        while self.survey.is_heard_elsewhere(node) && Instant::now() < end {
            sleep(Duration::from_millis(250));
            for (other, host) in self.survey.hosts.iter_mut().filter(|(_, host)| host.runs()) {
                if let Some(Ok(Some(status))) =
                    self.sessions.get_mut(other).map(|it| it.ask(&Request::Status))
                {
                    host.status = Some(status);
                }
            }
        }
        let mut name = self.name(node);
        if let Some((_, destination)) = self.other_destinations().find(|(other, _)| *other == node) {
            name += &format!(" at `ssh {destination}`");
        }
        let result = self.survey.check_identity(node, &name, file.nodes.contains(&node));
        if result.is_err() && node != self.survey.local {
            self.survey.hosts.remove(&node);
            self.sessions.remove(&node);
            self.destinations.remove(&node);
            self.defaults.remove(&node);
        }
        result
    }

    /// The destinations that are not simply a node's address.
    pub(super) fn other_destinations(&self) -> impl Iterator<Item = (IpAddr, &str)> {
        self.all_destinations().filter(|(node, destination)| *destination != node.to_string())
    }

    fn all_destinations(&self) -> impl Iterator<Item = (IpAddr, &str)> {
        let own = self.remote.iter().map(|destination| (self.survey.local, destination.as_str()));
        own.chain(self.destinations.iter().map(|(node, destination)| (*node, destination.as_str())))
    }

    /// Suggests a command for a node that the message has just named: "`standin apply` there", or with `--host` all of it.
    pub(super) fn command_on(&self, node: IpAddr, arguments: &str) -> String {
        if self.remote.is_some()
            && let Some((_, destination)) = self.all_destinations().find(|(other, _)| *other == node)
        {
            let instance = self.survey.hosts[&node].operator().instance;
            let flag = instance.map_or_default(|name| format!("--instance {name} "));
            let destination = shell_word(destination);
            return Suggested::elsewhere(format!("--host {destination} {flag}{arguments}")).to_string();
        }
        format!("{} there", Suggested::elsewhere(arguments))
    }

    /// Remembers the logins for the cluster that this run has founded.
    pub(super) fn remember_for_new_cluster(&mut self) {
        if let Ok(node_list) = self.ask(self.survey.local, &Request::ReadNodeList) {
            let founded = HostState { node_list, ..self.survey.own().clone() };
            Remembered::of(&founded).store(&self.destinations, &self.defaults);
        }
    }

    /// The nodes of `--skip` and `--remove`.
    fn ignored(&self, arguments: &Apply, file: &ClusterFile) -> Outcome<Vec<IpAddr>> {
        let mut all = Vec::new();
        for (flag, named, stays) in
            [("--skip", &arguments.skip, true), ("--remove", &arguments.remove, false)]
        {
            for text in named {
                let node = self.find(flag, text, file)?;
                let mistake = match (node == self.survey.local, file.nodes.contains(&node), stays) {
                    (true, ..) if self.remote.is_some() => {
                        "that is the node of `--host` (expected another one there)"
                    }
                    (true, ..) => "that is this host",
                    (_, true, false) => {
                        "it is still in `nodes` (expected it to be deleted there, or `--skip`)"
                    }
                    (_, false, true) => "it is not in `nodes` (expected `--remove` for a node that leaves)",
                    _ => {
                        all.push(node);
                        continue;
                    }
                };
                return Err(Failure::usage(format!("{flag} {text}: {mistake}")));
            }
        }
        Ok(all)
    }

    /// The node that a flag specifies by its address or its name. A new node may have taken the name of one that leaves.
    fn find(&self, flag: &str, text: &str, file: &ClusterFile) -> Outcome<IpAddr> {
        let named =
            self.names.iter().filter(|(_, name)| name.eq_ignore_ascii_case(text)).map(|(node, _)| *node);
        let named = named.max_by_key(|node| file.nodes.contains(node) != (flag == "--remove"));
        let node = text.parse().ok().map(|address: IpAddr| address.to_canonical()).or(named);
        node.ok_or_else(|| unknown_node(flag, text))
    }

    /// Returns why a login has failed, if it has.
    fn log_in(&mut self, arguments: &Apply, file: &ClusterFile, node: IpAddr) -> Outcome<Option<String>> {
        let value = |flag, pairs: &[(String, String)]| -> Outcome<Option<String>> {
            let mut value = None;
            for (named, given) in pairs {
                if self.find(flag, named, file)? == node {
                    value = Some(given.clone());
                }
            }
            Ok(value)
        };
        let (given, instance) =
            (value("--ssh", &arguments.ssh)?, value("--witness-instance", &arguments.witness_instance)?);
        if self.sessions.contains_key(&node) {
            return Ok(None);
        }
        let remembered = Remembered::of(self.survey.own());
        let user = arguments.user.as_deref().or_else(|| destinations::user_of(self.remote.as_ref()?));
        let usual = || {
            let hosts = destinations::hosts(node, self.names.get(&node).map(String::as_str));
            let prefix = user.map_or_default(|user| format!("{user}@"));
            Vec::from_iter(hosts.iter().map(|host| format!("{prefix}{host}")))
        };
        let mut doubtful = None;
        let mut defaults = Vec::new();
        let candidates = match (given, &arguments.user) {
            (Some(given), _) => vec![given],
            (None, Some(_)) => usual(),
            (None, None) => {
                let (known, is_of_any_cluster) = remembered.get(node).unzip();
                defaults = usual();
                if is_of_any_cluster == Some(true) {
                    doubtful = known.clone().filter(|destination| !defaults.contains(destination));
                }
                defaults.retain(|host| Some(host) != known.as_ref());
                known.into_iter().chain(defaults.clone()).collect()
            }
        };
        let addresses = file.addresses_of_node(node).collect();
        let open = Request::Open {
            addresses,
            instance,
            port: Some(effective_port(file.port)),
            hides_keys: true,
            seals_keys: true,
        };
        let mut failure = None;
        let mut wrong_host = None;
        for destination in &candidates {
            match open_session(destination, &mut self.password)
                .and_then(|mut session| Ok((session.ask(&open)?, session)))
            {
                Ok((state, _))
                    if doubtful.as_ref() == Some(destination) && self.survey.is_unrelated(&state) => {}
                Ok((state, session)) => {
                    self.survey.hosts.insert(node, state);
                    self.sessions.insert(node, session);
                    self.destinations.insert(node, destination.clone());
                    if defaults.contains(destination) {
                        self.defaults.insert(node);
                    }
                    let Err(why) = self.check_identity(node, file) else { return Ok(None) };
                    wrong_host.get_or_insert(why);
                }
                Err(why) => drop(failure.get_or_insert(why)),
            }
        }
        if let Some(why) = wrong_host {
            return Err(Failure::refused(why));
        }
        Ok(failure.map(|why| format!("{}: {why}", self.name(node))))
    }

    /// Those of these keys that a host lacks. Other hosts seal them for it, so this process cannot read them.
    pub(super) fn sealed_keys_for(&mut self, node: IpAddr, keys: &[Label]) -> Result<Vec<Sealed>, String> {
        let mut sealed = Vec::new();
        for key in keys {
            if !self.survey.hosts[&node].keys.contains(key) && self.acquired.insert((node, *key)) {
                sealed.push(self.read_sealed_key(*key, node)?);
            }
        }
        Ok(sealed)
    }

    fn read_sealed_key(&mut self, key: Label, target: IpAddr) -> Result<Sealed, String> {
        let owner = if key == self.fresh_key {
            self.survey.local
        } else {
            self.survey.owner_of(key).ok_or("no host has the key")?
        };
        let public_key = self.survey.hosts[&target].public_key.clone();
        let recipient = public_key.ok_or("the host's release cannot decrypt a key")?;

        self.ask(owner, &Request::ReadSealedKey { key, recipient })
    }

    /// An error names the host.
    pub(super) fn ask<T: DeserializeOwned>(&mut self, node: IpAddr, request: &Request) -> Result<T, String> {
        self.session(node).ask(request).map_err(|why| format!("{}: {why}", self.name(node)))
    }

    /// `web2 (10.0.0.2)`, or only the address.
    pub(super) fn name(&self, node: IpAddr) -> String {
        self.names.get(&node).map_or_else(|| node.to_string(), |name| format!("{name} ({node})"))
    }

    pub(super) fn names<'a>(&self, nodes: impl IntoIterator<Item = &'a IpAddr>) -> String {
        joined(nodes.into_iter().map(|node| self.name(*node)), ", ")
    }

    pub(super) fn session(&mut self, node: IpAddr) -> &mut Session {
        self.sessions.get_mut(&node).expect("steps concern only the hosts that have answered")
    }
}

/// Logs in to another node than the local one.
fn open_session(destination: &str, password: &mut Option<String>) -> Result<Session, String> {
    match Session::open(Some(&Destination::parse(destination)?), password) {
        Ok(session) => Ok(session),
        Err(LoginError::Ssh) if env::var_os("SUDO_USER").is_some() => {
            Err("root's ssh cannot log in (without sudo, this command uses yours, and calls sudo itself)"
                .into())
        }
        Err(LoginError::Ssh) => Err(format!(
            "ssh cannot log in at {destination} (`--ssh NODE=DESTINATION` or `--user NAME` chooses another login)"
        )),
        Err(error) => Err(error.to_string()),
    }
}

fn unknown_node(flag: &str, text: &str) -> Failure {
    Failure::usage(format!("{flag}: unknown node {text} (expected a name or an address from `nodes`)"))
}
