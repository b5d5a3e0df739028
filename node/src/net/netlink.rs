//! Requests to the kernel over netlink, and what it says of links and addresses.
//!
//! A request is answered before its `send` returns: the kernel does the work in that call. So
//! requests wait here, in plain calls without a runtime, and the guard shares them.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;

use netlink_packet_core::{
    Emitable, NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_DUMP_INTR, NLM_F_EXCL, NLM_F_REPLACE, NLM_F_REQUEST,
    NlaBuffer, Parseable,
};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::address::{
    AddressAttribute, AddressCacheInfo, AddressFlags, AddressMessage, AddressScope,
};
use nix::errno::Errno;
use nix::libc::{self, NETLINK_ROUTE};
use nix::sys::socket::{MsgFlags, recv, setsockopt, sockopt};
use nix::sys::time::{TimeVal, time_t};
use standin_core::address_options::AddressOptions;
use standin_core::host::Placed;

use super::addresses::link_layers::{Layers, find};

/// Longest answer the kernel gives in one piece.
pub(super) const ANSWER_BYTES: usize = 64 * 1024;

/// Seconds until an answer counts as lost. None ever is; a daemon must not hang on that.
const PATIENCE: time_t = 2;

/// Changes asked for at a time. The kernel makes them in some ten milliseconds, during which this thread does nothing
/// else, and as many errors have room in the socket.
const TOGETHER: usize = 100;

/// How often a dump is asked again when changes ran through it.
const DUMPS_MAX: usize = 5;

const NLMSG_ERROR: u16 = libc::NLMSG_ERROR as u16;
const NLMSG_DONE: u16 = libc::NLMSG_DONE as u16;

const HEADER: usize = 16;
pub(super) const LINK_HEADER: usize = 16;

/// A socket for requests.
#[derive(Debug)]
pub(crate) struct Netlink {
    socket: netlink_sys::Socket,
    sequence: u32,
    answer: Vec<u8>,
}

impl Netlink {
    /// For links and addresses (`NETLINK_ROUTE`) or sockets (`NETLINK_SOCK_DIAG`).
    pub(crate) fn open(protocol: i32) -> io::Result<Self> {
        let socket = netlink_sys::Socket::new(protocol)?;
        socket.bind_auto()?;
        socket.connect(&netlink_sys::SocketAddr::new(0, 0))?;
        setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::new(PATIENCE, 0))?;
        Ok(Self { socket, sequence: 0, answer: vec![0; ANSWER_BYTES] })
    }

    /// Asks for one thing to be done and waits until it is.
    pub(super) fn ask(&mut self, kind: u16, flags: u16, body: &[u8]) -> Result<(), Errno> {
        self.exchange(kind, flags | NLM_F_ACK, body, &mut |_| ()).map(drop)
    }

    /// Asks for one thing, or with `NLM_F_DUMP` for all of a kind, each read by `take`.
    pub(super) fn list<T>(
        &mut self,
        kind: u16,
        flags: u16,
        body: &[u8],
        take: impl Fn(&Message<'_>) -> Option<T>,
    ) -> Result<Vec<T>, Errno> {
        let mut tries = 0;
        loop {
            let mut found = Vec::new();
            let whole = self.exchange(kind, flags, body, &mut |message| found.extend(take(message)))?;
            tries += 1;
            if whole || tries == DUMPS_MAX {
                return Ok(found);
            }
        }
    }

    /// As [`list`](Self::list), but only what the request describes, where the kernel can tell them apart (Linux 4.20).
    pub(super) fn list_those<T>(
        &mut self,
        kind: u16,
        flags: u16,
        body: &[u8],
        take: impl Fn(&Message<'_>) -> Option<T>,
    ) -> Result<Vec<T>, Errno> {
        // Refused by older kernels, which list all.
        let _ = self.socket.set_netlink_strict_chk(true);
        let found = self.list(kind, flags, body, take);
        let _ = self.socket.set_netlink_strict_chk(false);
        found
    }

    /// Whether a dump has a message that `matches`. The rest is not read, so the socket is closed.
    pub(super) fn lists_any(
        mut self,
        kind: u16,
        body: &[u8],
        matches: impl Fn(&Message<'_>) -> bool,
    ) -> Result<bool, Errno> {
        let mut request = Vec::new();
        self.append(&mut request, kind, NLM_F_DUMP, body);
        self.send(&request)?;
        let mut result = None;
        loop {
            self.receive(|message| match message.kind {
                NLMSG_DONE | NLMSG_ERROR => _ = result.get_or_insert(message.verdict().map(|()| false)),
                _ if matches(message) => result = Some(Ok(true)),
                _ => {}
            })?;
            if let Some(result) = result {
                return result;
            }
        }
    }

    /// All links.
    pub(super) fn links(&mut self) -> Result<Vec<Link>, Errno> {
        self.list(libc::RTM_GETLINK, NLM_F_DUMP, &[0; LINK_HEADER], Link::read)
    }

    /// All addresses, in the kernel's order: a subnet's primary before its secondaries.
    pub(super) fn addresses(&mut self) -> Result<Vec<AddressMessage>, Errno> {
        self.list(libc::RTM_GETADDR, NLM_F_DUMP, &[0; 8], read_address)
    }

    /// Has several addresses changed, in order; how each went. Nothing is asked twice.
    pub(super) fn change_all(&mut self, all: &[Change]) -> Vec<Result<(), Errno>> {
        all.chunks(TOGETHER).flat_map(|some| self.change_together(some)).collect()
    }

    /// The kernel tells of errors one by one, and of the last request how it went in any case.
    fn change_together(&mut self, some: &[Change]) -> Vec<Result<(), Errno>> {
        let first = self.sequence.wrapping_add(1);
        let mut requests = Vec::new();
        for (number, Change { kind, flags, message }) in (1..).zip(some) {
            let flags = if number == some.len() { flags | NLM_F_ACK } else { *flags };
            match bytes(message) {
                Ok(body) => self.append(&mut requests, *kind, flags, &body),
                Err(errno) if some.len() == 1 => return vec![Err(errno)],
                // One change that cannot be encoded must not fail the others.
                Err(_) => return some.chunks(1).flat_map(|one| self.change_together(one)).collect(),
            }
        }
        let mut results = vec![Ok(()); some.len()];
        let mut ended = false;
        let mut asked = self.send(&requests);
        while asked.is_ok() && !ended {
            asked = self.receive(|message| {
                let number = message.sequence.wrapping_sub(first) as usize;
                if message.kind == NLMSG_ERROR
                    && let Some(result) = results.get_mut(number)
                {
                    *result = message.verdict();
                    ended |= number + 1 == some.len();
                }
            });
        }
        // What is not known to have worked has failed.
        asked.map_or_else(|error| vec![Err(error); some.len()], |()| results)
    }

    /// True if the answer was whole: false if changes ran through a dump.
    fn exchange(
        &mut self,
        kind: u16,
        flags: u16,
        body: &[u8],
        take: &mut dyn FnMut(&Message<'_>),
    ) -> Result<bool, Errno> {
        let mut request = Vec::with_capacity(HEADER + body.len());
        self.append(&mut request, kind, flags, body);
        self.send(&request)?;
        let (sequence, mut whole, mut verdict) = (self.sequence, true, None);
        while verdict.is_none() {
            self.receive(|message| {
                // Not the late answer to an earlier request.
                if message.sequence == sequence && verdict.is_none() {
                    whole &= message.flags & NLM_F_DUMP_INTR == 0;
                    match message.kind {
                        NLMSG_DONE | NLMSG_ERROR => verdict = Some(message.verdict()),
                        _ => take(message),
                    }
                }
            })?;
        }
        verdict.unwrap_or(Ok(())).map(|()| whole)
    }

    /// Adds a request with the next sequence number.
    fn append(&mut self, requests: &mut Vec<u8>, kind: u16, flags: u16, body: &[u8]) {
        self.sequence = self.sequence.wrapping_add(1);
        let length = u32::try_from(HEADER + body.len()).expect("a short request");
        requests.extend(length.to_ne_bytes());
        requests.extend(kind.to_ne_bytes());
        requests.extend((flags | NLM_F_REQUEST).to_ne_bytes());
        requests.extend(self.sequence.to_ne_bytes());
        requests.extend([0; 4]);
        requests.extend(body);
        requests.resize(requests.len().next_multiple_of(4), 0);
    }

    fn send(&self, requests: &[u8]) -> Result<(), Errno> {
        self.socket.send(requests, 0).map(drop).map_err(|error| errno(&error))
    }

    /// Reads one datagram of answers.
    fn receive(&mut self, mut take: impl FnMut(&Message<'_>)) -> Result<(), Errno> {
        let length = loop {
            match recv(self.socket.as_raw_fd(), &mut self.answer, MsgFlags::MSG_TRUNC) {
                Err(Errno::EINTR) => {}
                other => break other?,
            }
        };
        let answer = self.answer.get(..length).ok_or(Errno::EMSGSIZE)?;
        messages(answer).for_each(|message| take(&message));
        Ok(())
    }
}

/// An address that is to be put on, renewed or taken off.
#[derive(Debug)]
pub(super) struct Change {
    kind: u16,
    flags: u16,
    message: AddressMessage,
}

impl Change {
    /// Puts an address there; `EEXIST` if it is.
    pub(super) const fn add(message: AddressMessage) -> Self {
        Self { kind: libc::RTM_NEWADDR, flags: NLM_F_CREATE | NLM_F_EXCL, message }
    }

    /// Gives an address that is there the lifetime that the message says. A missing address is put there.
    pub(super) const fn renew(message: AddressMessage) -> Self {
        Self { kind: libc::RTM_NEWADDR, flags: NLM_F_REPLACE, message }
    }

    /// Takes an address away; `EADDRNOTAVAIL` if it is not there.
    pub(super) const fn drop(message: AddressMessage) -> Self {
        Self { kind: libc::RTM_DELADDR, flags: 0, message }
    }
}

/// A socket that hears what the kernel reports to these groups.
pub(super) fn subscribe(groups: &[u32]) -> io::Result<netlink_sys::Socket> {
    let socket = netlink_sys::Socket::new(NETLINK_ROUTE)?;
    socket.bind_auto()?;
    groups.iter().try_for_each(|group| socket.add_membership(*group))?;
    Ok(socket)
}

/// The body of a request; `EINVAL` if a value does not fit its attribute.
pub(super) fn bytes(message: &impl Emitable) -> Result<Vec<u8>, Errno> {
    let mut bytes = Vec::new();
    message.emit(&mut bytes).or(Err(Errno::EINVAL))?;
    Ok(bytes)
}

/// Adds an attribute to the body of a request.
pub(super) fn attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    let length = u16::try_from(4 + value.len()).expect("a short attribute");
    body.extend(length.to_ne_bytes());
    body.extend(kind.to_ne_bytes());
    body.extend(value);
    body.resize(body.len().next_multiple_of(4), 0);
}

/// The value of the first attribute of a kind.
pub(super) fn find_attribute(attributes: &[u8], kind: u16) -> Option<Vec<u8>> {
    find(attributes, kind).map(<[u8]>::to_vec)
}

/// The kinds, without their flags, and the values of attributes, up to the first that is malformed.
pub(super) fn attributes(mut rest: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let attribute = NlaBuffer::new(rest).ok()?;
        rest = rest.get(usize::from(attribute.length()).next_multiple_of(4)..).unwrap_or_default();
        Some((attribute.kind_bare(), attribute.value()))
    })
}

/// What an error of a socket says, as a number.
pub(super) fn errno(error: &io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().unwrap_or(libc::EIO))
}

/// One message of the kernel's.
#[derive(Debug)]
pub(super) struct Message<'a> {
    pub(super) kind: u16,
    pub(super) flags: u16,
    pub(super) sequence: u32,
    pub(super) body: &'a [u8],
}

impl Message<'_> {
    /// What the end of an answer says: a negative error number, or 0.
    fn verdict(&self) -> Result<(), Errno> {
        match self.body.first_chunk().map_or(0, |bytes| i32::from_ne_bytes(*bytes)) {
            0 => Ok(()),
            code => Err(Errno::from_raw(code.wrapping_neg())),
        }
    }
}

/// The messages of a datagram, up to the first that does not fit into it.
pub(super) fn messages(datagram: &[u8]) -> impl Iterator<Item = Message<'_>> {
    let mut rest = datagram;
    std::iter::from_fn(move || {
        let here = rest;
        let length = u32::from_ne_bytes(*here.first_chunk()?) as usize;
        let body = here.get(HEADER..length)?;
        rest = here.get(length.next_multiple_of(4)..).unwrap_or_default();
        let two = |at: usize| u16::from_ne_bytes([here[at], here[at + 1]]);
        let sequence = u32::from_ne_bytes(*here[8..].first_chunk()?);
        Some(Message { kind: two(4), flags: two(6), sequence, body })
    })
}

/// An interface as the kernel tells it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) index: u32,
    pub(super) name: String,
    /// Administratively up and with carrier.
    pub(super) up: bool,
    pub(super) loopback: bool,
    /// The hardware address, if it is an Ethernet one.
    pub(super) mac: Option<[u8; 6]>,
    pub(super) layers: Layers,
}

impl Link {
    /// Reads what a message says of a link, whether it is there or gone. Nothing else of it is
    /// looked at: what a newer kernel tells besides must not stop us.
    pub(super) fn read(message: &Message<'_>) -> Option<Self> {
        if !matches!(message.kind, libc::RTM_NEWLINK | libc::RTM_DELLINK) {
            return None;
        }
        let header: &[u8; LINK_HEADER] = message.body.first_chunk()?;
        // A bridge tells with its own family that a port left it; the port is still there.
        if i32::from(header[0]) != libc::AF_UNSPEC {
            return None;
        }
        let four = |at: usize| [header[at], header[at + 1], header[at + 2], header[at + 3]];
        let flags = i32::from_ne_bytes(four(8));
        let has = |flag: i32| flags & flag == flag;
        let mut link = Self {
            index: u32::from_ne_bytes(four(4)),
            name: String::new(),
            up: has(libc::IFF_UP | libc::IFF_LOWER_UP),
            loopback: has(libc::IFF_LOOPBACK),
            mac: None,
            layers: Layers::default(),
        };
        let ethernet = u16::from_ne_bytes([header[2], header[3]]) == libc::ARPHRD_ETHER;
        for (kind, value) in attributes(&message.body[LINK_HEADER..]) {
            match kind {
                libc::IFLA_IFNAME => {
                    let name = value.split(|byte| *byte == 0).next().unwrap_or_default();
                    link.name = String::from_utf8_lossy(name).into_owned();
                }
                libc::IFLA_ADDRESS if ethernet => link.mac = value.try_into().ok(),
                _ => {}
            }
        }
        link.layers = Layers::read(&link.name, &message.body[LINK_HEADER..]);
        (!link.name.is_empty()).then_some(link)
    }
}

/// Reads what a message says of an address, whether it is there or gone.
pub(super) fn read_address(message: &Message<'_>) -> Option<AddressMessage> {
    if !matches!(message.kind, libc::RTM_NEWADDR | libc::RTM_DELADDR) {
        return None;
    }
    AddressMessage::parse(message.body).ok()
}

/// The address a message is about: on a link with a peer, our own end.
pub(super) fn local(message: &AddressMessage) -> Option<IpAddr> {
    let local = message.attributes.iter().find_map(|attribute| {
        if let AddressAttribute::Local(address) = attribute { Some(*address) } else { None }
    });
    local.or_else(|| peer(message))
}

/// The other end of a link with a peer; else the address itself.
pub(super) fn peer(message: &AddressMessage) -> Option<IpAddr> {
    message.attributes.iter().find_map(|attribute| {
        if let AddressAttribute::Address(address) = attribute { Some(*address) } else { None }
    })
}

/// All flags of an address.
pub(super) fn flags(message: &AddressMessage) -> AddressFlags {
    let long = message.attributes.iter().find_map(|attribute| {
        if let AddressAttribute::Flags(flags) = attribute { Some(*flags) } else { None }
    });
    long.unwrap_or_else(|| AddressFlags::from_bits_retain(u32::from(message.header.flags.bits())))
}

/// Whether an address answers: not while it is being checked for duplicates, or if it failed that.
pub(super) fn is_usable(message: &AddressMessage) -> bool {
    let flags = flags(message);
    let checked = !flags.contains(AddressFlags::Tentative) || flags.contains(AddressFlags::Optimistic);
    checked && !flags.contains(AddressFlags::DadFailed)
}

/// The message for an address to be put on.
pub(super) fn address_message(index: u32, placed: &Placed) -> AddressMessage {
    let mut message = AddressMessage::default();
    message.header.index = index;
    message.header.prefix_len = placed.prefix;
    message.attributes =
        vec![AddressAttribute::Local(placed.address), AddressAttribute::Address(placed.address)];
    match placed.address {
        IpAddr::V4(address) => {
            message.header.family = AddressFamily::Inet;
            if address.is_loopback() {
                message.header.scope = AddressScope::Host;
            }
            message.attributes.extend(broadcast(address, placed.prefix).map(AddressAttribute::Broadcast));
        }
        IpAddr::V6(_) => message.header.family = AddressFamily::Inet6,
    }
    message
}

/// Has a message say how the kernel is to keep its address. The flags count instead of those in the header; whether the
/// address is a secondary one is for the kernel to say.
pub(super) fn set_options(message: &mut AddressMessage, options: AddressOptions) {
    let mut flags = flags(message);
    flags.remove(AddressFlags::Secondary);
    if message.header.family == AddressFamily::Inet6 {
        flags.set(AddressFlags::NoDad, !options.duplicate_detection);
        flags.set(AddressFlags::NoPrefixRoute, !options.prefix_route);
    }
    let mut lifetime = AddressCacheInfo::default();
    lifetime.ifa_valid = options.lifetime.unwrap_or(u32::MAX);
    lifetime.ifa_preferred = if options.deprecated { 0 } else { lifetime.ifa_valid };
    let is_old = |attribute: &AddressAttribute| {
        matches!(attribute, AddressAttribute::Flags(_) | AddressAttribute::CacheInfo(_))
    };
    message.attributes.retain(|attribute| !is_old(attribute));
    message.attributes.extend([AddressAttribute::Flags(flags), AddressAttribute::CacheInfo(lifetime)]);
}

/// The last address of a subnet, if it has one of its own: not on a link of two, nor alone.
fn broadcast(address: Ipv4Addr, prefix: u8) -> Option<Ipv4Addr> {
    (prefix < 31).then(|| Ipv4Addr::from(u32::from(address) | (u32::MAX >> prefix)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_broadcast_address_is_the_last_of_the_subnet() {
        let address = Ipv4Addr::new(10, 88, 5, 103);
        assert_eq!(broadcast(address, 24), Some(Ipv4Addr::new(10, 88, 5, 255)));
        assert_eq!(broadcast(address, 22), Some(Ipv4Addr::new(10, 88, 7, 255)));
        assert_eq!(broadcast(address, 0), Some(Ipv4Addr::BROADCAST));
        assert_eq!(broadcast(address, 31), None);
        assert_eq!(broadcast(address, 32), None);
    }

    #[test]
    fn a_datagram_ends_where_a_message_does_not_fit() {
        let mut datagram = Vec::new();
        for (kind, body) in [(16_u16, 5_usize), (20, 0), (21, 8)] {
            let length = u32::try_from(HEADER + body).unwrap();
            datagram.extend(length.to_ne_bytes());
            datagram.extend(kind.to_ne_bytes());
            datagram.extend([0; 10]);
            datagram.extend(vec![7; body]);
            datagram.resize(datagram.len().next_multiple_of(4), 0);
        }
        let kinds = |bytes: &[u8]| messages(bytes).map(|message| message.kind).collect::<Vec<_>>();
        assert_eq!(kinds(&datagram), [16, 20, 21]);
        assert_eq!(kinds(&datagram[..datagram.len() - 1]), [16, 20]);
        assert_eq!(kinds(&[0; 40]), [0; 0], "a length that cannot be");
        for end in 0..datagram.len() {
            assert!(kinds(&datagram[..end]).len() < 3);
        }
    }

    #[test]
    fn attributes_are_read_without_their_flags_up_to_a_malformed_one() {
        let mut body = Vec::new();
        attribute(&mut body, 1, b"odd");
        attribute(&mut body, 2 | netlink_packet_core::NLA_F_NESTED, b"");
        body.extend([0xff; 4]);
        assert_eq!(attributes(&body).collect::<Vec<_>>(), [(1, &b"odd"[..]), (2, b"")]);
    }

    #[test]
    fn a_change_that_cannot_be_encoded_fails_alone() {
        // No interface has this index, so the kernel changes nothing.
        let mut absent = AddressMessage::default();
        (absent.header.family, absent.header.index) = (AddressFamily::Inet, 0x7fff_ffff);
        let mut too_long = absent.clone();
        too_long.attributes.push(AddressAttribute::Label("x".repeat(70_000)));
        let changes = [absent.clone(), too_long, absent].map(Change::drop);
        let results = Netlink::open(NETLINK_ROUTE).unwrap().change_all(&changes);
        let refused = |result: &Result<(), Errno>| matches!(result, Err(Errno::ENODEV | Errno::EPERM));
        assert!(refused(&results[0]) && refused(&results[2]), "{results:?}");
        assert_eq!(results[1], Err(Errno::EINVAL));
    }

    #[test]
    fn any_bytes_are_read_without_a_panic() {
        let mut rng = 1_u32;
        for _ in 0..2000 {
            let mut bytes = Vec::new();
            for _ in 0..(rng >> 8) % 90 {
                rng = rng.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                bytes.push(if rng & 0x400 == 0 { 0 } else { (rng >> 24) as u8 });
            }
            rng = rng.wrapping_add(77);
            for kind in [libc::RTM_NEWLINK, libc::RTM_NEWADDR] {
                let message = Message { kind, flags: 0, sequence: 0, body: &bytes };
                let _ = (Link::read(&message), read_address(&message), message.verdict());
            }
            messages(&bytes).for_each(drop);
        }
    }
}
