//! The nodes of the cluster: keepalived's files name hosts only as each other's peers.

use std::net::IpAddr;

use super::keepalived::host::{Host, Instance};
use super::notes::{Kind, Notes};

/// The nodes, those whose files were read first; and which of them each file belongs to.
///
/// # Errors
/// If the files do not say, and `named` does not either.
pub(super) fn nodes(
    hosts: &[Host],
    named: &[IpAddr],
    notes: &mut Notes,
) -> Result<(Vec<IpAddr>, Vec<IpAddr>), String> {
    let first = hosts.iter().flat_map(|host| &host.instances).find(|instance| names_hosts(instance));
    let talks: Vec<_> = hosts.iter().map(|host| first.and_then(|first| same_talk(host, first))).collect();
    let is_v4 = first.is_none_or(|first| first.own.iter().chain(&first.peers).any(IpAddr::is_ipv4));
    let peers_of = |talk: &Option<&Instance>| -> Vec<IpAddr> {
        let own = talk.and_then(|talk| talk.own);
        let peers = talk.iter().flat_map(|talk| &talk.peers).copied();
        peers.filter(|peer| peer.is_ipv4() == is_v4 && Some(*peer) != own).collect()
    };
    let mut all: Vec<IpAddr> = named.to_vec();
    if named.is_empty() {
        for address in
            talks.iter().flat_map(|talk| talk.and_then(|talk| talk.own).into_iter().chain(peers_of(talk)))
        {
            if address.is_ipv4() == is_v4 && !all.contains(&address) {
                all.push(address);
            }
        }
    }
    if all.len() < 2 {
        return Err(unknown(hosts.len(), named, first.is_some()));
    }
    let mut owners: Vec<IpAddr> = Vec::new();
    for (at, talk) in talks.iter().enumerate() {
        let own = talk.and_then(|talk| talk.own).filter(|own| all.contains(own) && !owners.contains(own));
        // A host's peers are all nodes but itself.
        let peers = peers_of(talk);
        let mut left = all.iter().filter(|address| !peers.contains(address) && !peers.is_empty());
        let only = left.next().filter(|_| left.next().is_none()).copied();
        owners.extend(own.or(only).or(named.get(at).copied()).filter(|owner| !owners.contains(owner)));
        // If none of them is a node, `--nodes` names the hosts on another network.
        if let Some(talk) = talk.filter(|_| peers.iter().any(|peer| all.contains(peer))) {
            for peer in peers.iter().filter(|peer| !all.contains(peer)) {
                let what = format!(
                    "the peer {peer} is not in `--nodes`: add it there if it is a host, or it would go on with VRRP alone"
                );
                notes.add(Kind::Missing, talk.place, what);
            }
        }
    }
    if owners.len() < hosts.len() {
        // The files contradict each other, as when all hosts have the same one.
        owners = named.get(..hosts.len()).ok_or_else(|| unknown(hosts.len(), named, first.is_some()))?.into();
    }
    let rest: Vec<_> = all.iter().filter(|address| !owners.contains(address)).copied().collect();
    Ok((owners.iter().copied().chain(rest).collect(), owners))
}

/// The instance of a host by which it talks to the same peers.
fn same_talk<'a>(host: &'a Host, first: &Instance) -> Option<&'a Instance> {
    let mut talks = host.instances.iter().filter(|instance| names_hosts(instance)).peekable();
    let any = talks.peek().copied();
    talks.find(|instance| instance.name == first.name).or(any)
}

fn names_hosts(instance: &Instance) -> bool {
    instance.own.is_some() || !instance.peers.is_empty()
}

fn unknown(hosts: usize, named: &[IpAddr], has_peers: bool) -> String {
    let files = if hosts == 1 { "the file does not specify" } else { "the files do not specify" };
    let why = match named.len() {
        0 if has_peers => {
            format!("{files} the nodes: unicast_src_ip and unicast_peer do not tell which host is which")
        }
        0 => format!("{files} the nodes: unicast_src_ip and unicast_peer are missing"),
        count => format!("`--nodes` names {count} of at least {} hosts", hosts.max(2)),
    };
    format!(
        "{why} (expected `--nodes 10.0.0.1,10.0.0.2`: the hosts' own addresses, in the order of the files)"
    )
}
