//! A host's IP firewall for the daemons' traffic. Clients and Ethernet frames pass it.

use standin_base::machine::Machine;
use standin_base::time::Duration;

use super::World;
use super::ids::HostId;

/// For how long Linux tracks a flow of datagrams.
const FLOW_TIMEOUT: Duration = Duration::from_secs(30);

/// Which packets a firewall drops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden, alias = "internal")]
pub enum Drops {
    /// All that arrive.
    Incoming,
    /// All that leave.
    Outgoing,
    /// Those that arrive, unless they belong to an established connection or answer this host's datagrams.
    Unsolicited,
    /// The datagrams that leave with this byte at this offset.
    Matching {
        /// The position in the payload.
        offset: u8,
        /// The byte.
        value: u8,
    },
}

/// A protocol that a firewall can tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden, alias = "internal")]
pub enum IpProtocol {
    /// Datagrams.
    Udp,
    /// Streams.
    Tcp,
}

/// One rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden, alias = "internal")]
pub struct Firewall {
    /// Which packets it drops.
    pub drops: Drops,
    /// Of which protocol; none means both.
    pub only: Option<IpProtocol>,
}

pub(super) fn drops(firewall: Option<Firewall>, which: Drops, protocol: IpProtocol) -> bool {
    firewall.is_some_and(|it| it.drops == which && it.only.is_none_or(|only| only == protocol))
}

/// Whether the firewalls of a sender and a receiver let an established flow pass.
pub(super) fn passes([from, to]: [Option<Firewall>; 2], protocol: IpProtocol) -> bool {
    !drops(from, Drops::Outgoing, protocol) && !drops(to, Drops::Incoming, protocol)
}

impl<M: Machine> World<M> {
    /// Replaces a host's firewall, which outlasts a reboot.
    #[doc(hidden, alias = "internal")]
    pub fn set_firewall(&mut self, host: HostId, firewall: Option<Firewall>) {
        if std::mem::replace(&mut self.hosts[host.index()].firewall, firewall) != firewall {
            self.hosts[host.index()].flows.clear();
            self.changed();
        }
    }

    /// A host's firewall.
    #[doc(hidden, alias = "internal")]
    #[must_use]
    pub fn firewall(&self, host: HostId) -> Option<Firewall> {
        self.host(host).firewall
    }

    /// Tracks a datagram, and returns whether both firewalls let it pass.
    pub(super) fn filter_datagram(&mut self, from: HostId, to: HostId, bytes: &[u8]) -> bool {
        let both @ [sender, receiver] = [from, to].map(|host| self.firewall(host));
        if let Some(Firewall { drops: Drops::Matching { offset, value }, .. }) = sender
            && bytes.get(usize::from(offset)) == Some(&value)
        {
            return false;
        }
        if drops(sender, Drops::Unsolicited, IpProtocol::Udp) {
            self.hosts[from.index()].flows.insert(to, self.now);
        }
        let is_answer = || self.host(to).flows.get(&from).is_some_and(|sent| self.now < *sent + FLOW_TIMEOUT);
        passes(both, IpProtocol::Udp)
            && (!drops(receiver, Drops::Unsolicited, IpProtocol::Udp) || is_answer())
    }
}
