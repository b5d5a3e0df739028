//! The cluster as it is now: its nodes, its addresses, and whether a majority is there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::cluster::checks::SERVES_WHAT_IS_LEFT;
use crate::config::words::joined;
use serde::Serialize;
use standin_core::ctdb::types::{ControlFlags, NodeFlags, Pnn, RunState};
use standin_core::ctdb::wire::{NodeReport, PublicIp, ReplyData, RequestData};

use super::client::Client;
use super::failure::{Failure, Outcome};
use super::table;

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Node {
    pub(crate) number: u32,
    pub(crate) address: IpAddr,
    /// Whether the daemon here is connected with it.
    pub(crate) up: bool,
    /// Whether it says something itself.
    #[serde(skip)]
    pub(crate) answers: bool,
    /// How many addresses its configuration has.
    #[serde(skip)]
    pub(crate) addresses: usize,
    /// Whether its checks succeed; unknown for a lost node.
    pub(crate) healthy: Option<bool>,
    /// Whether it was told to serve no addresses.
    pub(crate) drained: bool,
    /// When it takes addresses again by itself.
    pub(crate) drained_seconds_left: Option<u32>,
    /// Whether it says which node serves which address.
    pub(crate) leads: bool,
    /// What keeps it from serving, in words.
    pub(crate) problems: Vec<String>,
}

impl Node {
    fn new(number: Pnn, address: IpAddr, flags: NodeFlags, told: Option<&Told>) -> Self {
        let report = told.and_then(|told| told.report.as_ref());
        let up = !flags.contains(NodeFlags::DISCONNECTED);
        let drained = up && flags.contains(NodeFlags::PERMANENTLY_DISABLED);
        let unhealthy = flags.contains(NodeFlags::UNHEALTHY);
        let left = report.and_then(|report| report.drained_for).filter(|_| drained);
        let for_how_long = left.map(|left| format!(" for {} more", span(left))).unwrap_or_default();
        let (stopped, banned) = (flags.contains(NodeFlags::STOPPED), flags.contains(NodeFlags::BANNED));
        let possible = [
            (!up, "lost: it does not answer".to_owned()),
            (up && unhealthy, unhealthy_because(report)),
            (drained, format!("drained{for_how_long}")),
            (up && stopped, "stopped by hand (ctdb continue ends that)".to_owned()),
            (up && banned, "banned for a while after repeated errors, see its log".to_owned()),
            (report.is_some_and(|report| report.majority == Some(false)), "sees no majority".to_owned()),
        ];
        let problems = match told {
            None if up => vec![NO_ANSWER.to_owned()],
            Some(Told { serves: false, .. }) => vec![STARTING.to_owned()],
            _ => possible.into_iter().filter_map(|(applies, problem)| applies.then_some(problem)).collect(),
        };
        Self {
            number: number.0,
            address,
            up,
            answers: up && told.is_some(),
            addresses: told.map_or(0, |told| told.addresses.len()),
            healthy: up.then_some(!unhealthy),
            drained,
            drained_seconds_left: left,
            leads: false,
            problems,
        }
    }

    /// `2 (10.0.0.3)`.
    pub(crate) fn name(&self) -> String {
        format!("{} ({})", self.number, self.address)
    }

    /// `ok`, or its problems.
    pub(crate) fn state(&self) -> String {
        if self.is_well() { "ok".to_owned() } else { self.problems.join("; ") }
    }

    /// Whether it may have addresses.
    pub(crate) const fn is_well(&self) -> bool {
        self.problems.is_empty()
    }
}

/// The problem of a node that is connected, and says nothing.
const NO_ANSWER: &str = "does not answer: it hangs, or is being lost";
/// The problem of a silent node, where the daemon here knows why.
const OTHER_NODES: &str = "its file has other `nodes` than the one here, or in another order";
const FEWER_ADDRESSES: &str = "its file lacks addresses that another node's has";
/// The problem of a daemon that does not serve yet.
const STARTING: &str = "still starting";
/// The script that stands for the checks of `standin.toml`, and says itself which failed.
const OWN_CHECKS: &[u8] = b"50.standin";
const UNHEALTHY: &str = "unhealthy";

fn unhealthy_because(report: Option<&NodeReport>) -> String {
    let Some(report) = report else { return UNHEALTHY.to_owned() };
    if let Some(check) = &report.failed_check {
        return match (&report.check_output, check.as_bytes() == OWN_CHECKS) {
            (Some(output), true) => format!("{UNHEALTHY}: {output}"),
            (Some(output), false) => format!("{UNHEALTHY}: check {check} fails: {output}"),
            (None, true) => format!("{UNHEALTHY}: a check fails"),
            (None, false) => format!("{UNHEALTHY}: check {check} fails"),
        };
    }
    match report.links_down.is_empty() {
        true => UNHEALTHY.to_owned(),
        false => format!("{UNHEALTHY}: no link on {}", joined(&report.links_down, ", ")),
    }
}

/// `9 min`, rounded up.
pub(crate) fn span(seconds: u32) -> String {
    match seconds {
        0..=90 => format!("{seconds} s"),
        91..=5400 => format!("{} min", seconds.div_ceil(60)),
        _ => format!("{} h", seconds.div_ceil(3600)),
    }
}

/// `192.0.2.10 and 2 more`; none without an address.
pub(crate) fn first_and_more(addresses: &[IpAddr]) -> Option<String> {
    let (first, more) = addresses.split_first()?;
    Some(if more.is_empty() { first.to_string() } else { format!("{first} and {} more", more.len()) })
}

/// One address, and the node that serves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Address {
    pub(crate) address: IpAddr,
    /// None: it is not served.
    pub(crate) node: Option<u32>,
    /// An operator has moved it there: it stays until that node is lost or cannot serve it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) moved_by_hand: bool,
}

/// The nodes and addresses, as the nodes tell of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cluster {
    /// The node on this host.
    pub(crate) here: u32,
    /// Whether a majority of the nodes is there; none where CTDB's rules ask for no majority.
    pub(crate) majority: Option<bool>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) addresses: Vec<Address>,
    /// The nodes that could serve each address now.
    able: BTreeMap<IpAddr, BTreeSet<u32>>,
}

impl Cluster {
    /// Asks all nodes.
    ///
    /// # Errors
    /// If the daemon here does not answer.
    pub(crate) fn read(client: &mut Client) -> Outcome<Self> {
        let here = client.ask(Pnn::CURRENT_NODE, &RequestData::GetPnn)?.status.cast_unsigned();
        let ReplyData::NodeMap(map) =
            client.ask(Pnn::CURRENT_NODE, &RequestData::GetNodemap)?.done("the list of nodes")?
        else {
            return Err(Failure::refused("the daemon does not say which nodes there are"));
        };
        let own = client.report(Pnn::CURRENT_NODE)?;
        let leader = own.as_ref().and_then(|own| own.leader);
        let majority = own.as_ref().and_then(|own| own.majority);
        let (mut nodes, mut holders, mut moved) = (Vec::new(), BTreeMap::new(), BTreeSet::new());
        let mut able: BTreeMap<IpAddr, BTreeSet<u32>> = BTreeMap::new();
        for entry in map.nodes.iter().filter(|entry| !entry.flags.contains(NodeFlags::DELETED)) {
            let told = match entry.flags.contains(NodeFlags::DISCONNECTED) {
                true => None,
                false => Told::ask(client, entry.pnn)?,
            };
            // Others may not have heard yet how a node is.
            let flags = told.as_ref().map_or(entry.flags, |told| told.flags);
            let mut node = Node::new(entry.pnn, entry.address.ip(), flags, told.as_ref());
            if told.is_none() && own.as_ref().is_some_and(|own| own.other_nodes.contains(&entry.pnn)) {
                node.problems = vec![OTHER_NODES.to_owned()];
            }
            node.leads = node.up && leader == Some(entry.pnn);
            if let Some(told) = told {
                let report = told.report.iter().flat_map(|report| &report.moved.ips);
                let here = report.filter(|ip| ip.pnn == entry.pnn);
                moved.extend(here.map(|ip| (ip.address.ip(), entry.pnn.0)));
                told.hold(entry.pnn, &mut holders);
                let serves_last = matches!(&node.problems[..], [one] if one.contains(SERVES_WHAT_IS_LEFT));
                let last = told.addresses.iter().map(|ip| ip.address.ip()).filter(|_| serves_last);
                for address in told.able.iter().copied().filter(|_| node.is_well()).chain(last) {
                    able.entry(address).or_default().insert(entry.pnn.0);
                }
            }
            nodes.push(node);
        }
        let held = |(address, node): (IpAddr, Option<u32>)| {
            let moved_by_hand = node.is_some_and(|node| moved.contains(&(address, node)));
            Address { address, node, moved_by_hand }
        };
        let addresses = holders.into_iter().map(held).collect();
        Ok(Self { here, majority, nodes, addresses, able })
    }

    /// The node that a person means: by its number or its address.
    ///
    /// # Errors
    /// If there is none.
    pub(crate) fn node(&self, named: &str) -> Outcome<&Node> {
        let is_meant = |node: &&Node| match named.parse::<IpAddr>() {
            Ok(address) => node.address == address.to_canonical(),
            Err(_) => named.parse() == Ok(node.number),
        };
        self.nodes.iter().find(is_meant).ok_or_else(|| {
            let all = joined(self.nodes.iter().map(Node::name), ", ");
            Failure::usage(format!("no node is called {named}; there are {all}"))
        })
    }

    /// Whether the daemon here has yet to learn what the others do.
    pub(crate) fn is_starting(&self) -> bool {
        self.by_number(self.here).is_some_and(|node| node.problems == [STARTING])
    }

    pub(crate) fn by_number(&self, number: u32) -> Option<&Node> {
        self.nodes.iter().find(|node| node.number == number)
    }

    pub(crate) fn address(&self, address: IpAddr) -> Option<&Address> {
        self.addresses.iter().find(|held| held.address == address)
    }

    /// The node that serves an address.
    pub(crate) fn holder(&self, address: IpAddr) -> Option<u32> {
        self.address(address)?.node
    }

    pub(crate) fn answering(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.answers)
    }

    /// The node behind a number, in words.
    pub(crate) fn name_of(&self, number: u32) -> String {
        self.by_number(number).map_or_else(|| number.to_string(), Node::name)
    }

    pub(crate) fn served_by(&self, number: u32) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().filter(move |held| held.node == Some(number)).map(|held| held.address)
    }

    /// Where all nodes go by one file: it is a problem if a node's lacks addresses. A witness has none at all.
    pub(crate) fn compare_files(&mut self) {
        let fewer = 1..self.addresses.len();
        for node in self.nodes.iter_mut().filter(|node| fewer.contains(&node.addresses)) {
            node.problems.push(FEWER_ADDRESSES.to_owned());
        }
    }

    /// Whether its nodes are these.
    pub(crate) fn has_nodes(&self, nodes: &[IpAddr]) -> bool {
        self.nodes.len() == nodes.len() && self.nodes.iter().all(|node| nodes.contains(&node.address))
    }

    /// What this node serves and no other could now.
    pub(crate) fn only_on(&self, node: u32) -> Vec<IpAddr> {
        let other_is_able = |address: &IpAddr| {
            self.able.get(address).is_some_and(|able| able.iter().any(|other| *other != node))
        };
        self.served_by(node).filter(|address| !other_is_able(address)).collect()
    }

    /// What would be out if one more node were lost, a sentence each.
    pub(crate) fn risks(&self) -> Vec<String> {
        let mut risks = Vec::new();
        let (up, all) = (self.answering().count(), self.nodes.len());
        if self.majority == Some(true) && all > 2 && up == all / 2 + 1 {
            risks.push(format!("{up} of {all} nodes are up: if one more is lost, no address is served"));
        }
        // A node that has no address to serve only votes.
        if self.nodes.iter().filter(|node| node.addresses > 0 || !node.up).count() < 2 {
            return risks;
        }
        for node in &self.nodes {
            if let Some(addresses) = first_and_more(&self.only_on(node.number)) {
                risks.push(format!("no other node than {} can serve {addresses} now", node.name()));
            }
        }
        risks
    }

    /// Tells a person what would be out if one more node were lost.
    pub(crate) fn say_risks(&self) {
        self.risks().iter().for_each(|risk| table::say(format_args!("At risk: {risk}.")));
    }

    pub(crate) fn unserved(&self) -> Vec<IpAddr> {
        self.addresses.iter().filter(|held| held.node.is_none()).map(|held| held.address).collect()
    }
}

/// What a node says of itself.
struct Told {
    serves: bool,
    flags: NodeFlags,
    report: Option<NodeReport>,
    addresses: Vec<PublicIp>,
    /// The addresses that the node could serve now.
    able: Vec<IpAddr>,
}

impl Told {
    /// None if it does not answer.
    fn ask(client: &mut Client, node: Pnn) -> Outcome<Option<Self>> {
        let mut ask = |data, flags| Outcome::Ok(client.state(node, &data, flags)?.map(|reply| reply.data));
        let (all, available) = (ControlFlags::empty(), ControlFlags::AVAILABLE_ONLY);
        if let Some(ReplyData::RunState(state)) = ask(RequestData::GetRunState, all)?
            && let Some(ReplyData::PublicIps(known)) = ask(RequestData::GetPublicIps, all)?
            && let Some(ReplyData::PublicIps(able)) = ask(RequestData::GetPublicIps, available)?
            && let Some(ReplyData::NodeMap(map)) = ask(RequestData::GetNodemap, all)?
            && let Some(own) = map.nodes.iter().find(|entry| entry.pnn == node)
        {
            let (serves, addresses) = (state == RunState::Running, known.ips);
            let able = able.ips.iter().map(|ip| ip.address.ip()).collect();
            return Ok(Some(Self {
                serves,
                flags: own.flags,
                report: client.report(node)?,
                addresses,
                able,
            }));
        }
        Ok(None)
    }

    /// Which addresses it knows, and which of them it says it has itself: of others it may be wrong.
    fn hold(&self, node: Pnn, holders: &mut BTreeMap<IpAddr, Option<u32>>) {
        for ip in &self.addresses {
            let holder = holders.entry(ip.address.ip()).or_default();
            if ip.pnn == node {
                *holder = Some(node.0);
            }
        }
    }
}

#[cfg(test)]
impl Cluster {
    /// Nodes from 0 on, and whether each answers; node 0 serves the addresses.
    pub(crate) fn of(answers: &[bool], addresses: &[IpAddr]) -> Self {
        let node = |(number, &answers)| Node {
            answers,
            ..Node::new(Pnn(number), [10, 0, 0, 1].into(), NodeFlags::empty(), None)
        };
        let served = |&address| Address { address, node: Some(0), moved_by_hand: false };
        let (nodes, addresses) =
            ((0..).zip(answers).map(node).collect(), addresses.iter().map(served).collect());
        Self { here: 0, majority: None, nodes, addresses, able: BTreeMap::new() }
    }
}
