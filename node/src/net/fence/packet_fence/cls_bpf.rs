//! Programs as filters of traffic control, for kernels without tcx. They stay attached when this process ends.

use netlink_packet_core::{NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL};
use nix::errno::Errno;
use nix::libc;

use super::bpf::Program;
use super::program::Direction;
use crate::net::netlink::{Message, Netlink, attribute, find_attribute};

/// The place of the qdisc that has filters in both directions and queues nothing (`linux/pkt_sched.h`), and its name. An
/// `ingress` qdisc takes the same place, and has no filters for outgoing packets.
const CLSACT: u32 = 0xffff_fff1;
const CLSACT_HANDLE: u32 = 0xffff_0000;
const CLSACT_KIND: &[u8] = b"clsact\0";

/// The first priority. Of its BPF filters the latest runs first.
const PRIORITY: u32 = 1;
/// That priority for every protocol, as `tcm_info` has it.
const PLACE: u32 = PRIORITY << 16 | (libc::ETH_P_ALL as u16).to_be() as u32;
/// The handle of a program's first copy. Other makers number their filters from 1.
pub(super) const HANDLE: u32 = 4379;
const KIND: &[u8] = b"bpf\0";
/// What `tc filter show` calls it, in every release.
const NAME: &[u8] = b"standin-fence\0";

/// Attributes of qdiscs and filters (`linux/rtnetlink.h`), and of a filter by BPF (`linux/pkt_cls.h`).
const TCA_CHAIN: u16 = 11;
const TCA_SHARED_BLOCKS: [u16; 2] = [13, 14];
const TCA_BPF_FD: u16 = 6;
const TCA_BPF_NAME: u16 = 7;
const TCA_BPF_FLAGS: u16 = 8;
const TCA_BPF_ID: u16 = 11;
/// The program says itself what becomes of a packet.
const DIRECT_ACTION: u32 = 1;

/// `struct tcmsg`.
const HEADER: usize = 20;

/// A filter of any maker.
#[derive(Debug)]
pub(super) struct Filter {
    /// 0 for the head of a priority, which is listed before its filters.
    pub(super) handle: u32,
    /// The number of its program, if it is a packet fence.
    pub(super) fence: Option<u32>,
    /// Whether packets get there by themselves, and not only by another filter's `goto chain`.
    pub(super) is_in_first_chain: bool,
    place: u32,
    kind: Vec<u8>,
}

/// What is in the place of `clsact`.
#[derive(Debug)]
struct Qdisc {
    kind: Vec<u8>,
    shares_filters: bool,
}

/// The filters of a direction, in the order in which they run.
pub(super) fn filters(
    netlink: &mut Netlink,
    interface: u32,
    direction: Direction,
) -> Result<Vec<Filter>, Errno> {
    let read = |message: &Message<'_>| {
        let ([_, _, handle, _, place], attributes) = split(message)?;
        let options = find_attribute(attributes, libc::TCA_OPTIONS).unwrap_or_default();
        let kind = find_attribute(attributes, libc::TCA_KIND)?;
        let is_fence =
            kind == KIND && find_attribute(&options, TCA_BPF_NAME).is_some_and(|name| name == NAME);
        let fence = number(&options, TCA_BPF_ID).filter(|_| is_fence);
        Some(Filter {
            handle,
            fence,
            is_in_first_chain: number(attributes, TCA_CHAIN).unwrap_or(0) == 0,
            place,
            kind,
        })
    };
    netlink.list(libc::RTM_GETTFILTER, NLM_F_DUMP, &message(interface, parent(direction), 0, 0), read)
}

/// What of another program keeps the fence from running first on an interface.
pub(super) fn obstacle(netlink: &mut Netlink, interface: u32) -> Result<Option<String>, Errno> {
    let Some(Qdisc { kind, shares_filters }) = qdisc(netlink, interface)? else { return Ok(None) };
    if kind != CLSACT_KIND {
        return Ok(Some(format!(
            "its `{}` qdisc leaves no place for a filter on outgoing packets",
            shown(&kind)
        )));
    }
    if shares_filters {
        return Ok(Some("it shares its filters with other interfaces".to_owned()));
    }
    for direction in Direction::BOTH {
        let conflicts = |one: &Filter| {
            one.is_in_first_chain && one.place >> 16 == PRIORITY && (one.place != PLACE || one.kind != KIND)
        };
        if let Some(other) = filters(netlink, interface, direction)?.into_iter().find(conflicts) {
            return Ok(Some(format!("a `{}` filter has priority {PRIORITY}", shown(&other.kind))));
        }
    }
    Ok(None)
}

/// Gives an interface the qdisc for filters. Returns false if it has one.
pub(super) fn add_qdisc(netlink: &mut Netlink, interface: u32) -> Result<bool, Errno> {
    let mut qdisc = message(interface, CLSACT, CLSACT_HANDLE, 0);
    attribute(&mut qdisc, libc::TCA_KIND, CLSACT_KIND);
    match netlink.ask(libc::RTM_NEWQDISC, NLM_F_CREATE | NLM_F_EXCL, &qdisc) {
        Err(Errno::EEXIST) => Ok(false),
        added => added.map(|()| true),
    }
}

/// Removes that qdisc, unless it has filters or is of another kind.
pub(super) fn remove_empty_qdisc(netlink: &mut Netlink, interface: u32) -> Result<(), Errno> {
    for direction in Direction::BOTH {
        if !filters(netlink, interface, direction)?.is_empty() {
            return Ok(());
        }
    }
    if qdisc(netlink, interface)?.is_none_or(|qdisc| qdisc.kind != CLSACT_KIND) {
        return Ok(());
    }
    unless_gone(netlink.ask(libc::RTM_DELQDISC, 0, &message(interface, CLSACT, CLSACT_HANDLE, 0)))
}

/// Adds a filter before all others.
pub(super) fn attach(
    netlink: &mut Netlink,
    (interface, direction): (u32, Direction),
    handle: u32,
    program: &Program,
) -> Result<(), Errno> {
    let mut options = Vec::new();
    attribute(&mut options, TCA_BPF_FD, &program.descriptor().to_ne_bytes());
    attribute(&mut options, TCA_BPF_NAME, NAME);
    attribute(&mut options, TCA_BPF_FLAGS, &DIRECT_ACTION.to_ne_bytes());
    let mut filter = message(interface, parent(direction), handle, PLACE);
    attribute(&mut filter, libc::TCA_KIND, KIND);
    attribute(&mut filter, libc::TCA_OPTIONS, &options);
    netlink.ask(libc::RTM_NEWTFILTER, NLM_F_CREATE | NLM_F_EXCL, &filter)
}

/// Removes a filter that was [attached](attach).
pub(super) fn detach(
    netlink: &mut Netlink,
    (interface, direction): (u32, Direction),
    handle: u32,
) -> Result<(), Errno> {
    unless_gone(netlink.ask(libc::RTM_DELTFILTER, 0, &message(interface, parent(direction), handle, PLACE)))
}

/// It is no error if what was to be removed, its qdisc or its interface has gone already.
fn unless_gone(removed: Result<(), Errno>) -> Result<(), Errno> {
    match removed {
        Err(Errno::ENOENT | Errno::EINVAL | Errno::ENODEV) => Ok(()),
        other => other,
    }
}

fn qdisc(netlink: &mut Netlink, interface: u32) -> Result<Option<Qdisc>, Errno> {
    let read = |message: &Message<'_>| {
        let ([_, index, _, parent, _], attributes) = split(message)?;
        let shares_filters = TCA_SHARED_BLOCKS.into_iter().any(|block| number(attributes, block).is_some());
        let kind = find_attribute(attributes, libc::TCA_KIND)?;
        ((index, parent) == (interface, CLSACT)).then_some(Qdisc { kind, shares_filters })
    };
    Ok(netlink.list(libc::RTM_GETQDISC, NLM_F_DUMP, &message(interface, 0, 0, 0), read)?.pop())
}

const fn parent(direction: Direction) -> u32 {
    match direction {
        Direction::In => 0xffff_fff2,
        Direction::Out => 0xffff_fff3,
    }
}

fn message(interface: u32, parent: u32, handle: u32, info: u32) -> Vec<u8> {
    [0, interface, handle, parent, info].into_iter().flat_map(u32::to_ne_bytes).collect()
}

/// The fields of a message's header, in the order of [`message`]'s bytes, and its attributes.
fn split<'a>(message: &Message<'a>) -> Option<([u32; 5], &'a [u8])> {
    let (header, attributes) = message.body.split_first_chunk::<HEADER>()?;
    Some((std::array::from_fn(|field| u32::from_ne_bytes(header.as_chunks().0[field])), attributes))
}

fn number(attributes: &[u8], kind: u16) -> Option<u32> {
    Some(u32::from_ne_bytes(*find_attribute(attributes, kind)?.first_chunk()?))
}

fn shown(kind: &[u8]) -> String {
    String::from_utf8_lossy(kind).trim_end_matches('\0').to_owned()
}
