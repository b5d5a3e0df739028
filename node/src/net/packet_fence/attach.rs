//! Programs on interfaces, as filters of traffic control. They stay there when this process ends.

use std::os::fd::{AsRawFd as _, OwnedFd};

use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL, NlasIterator};
use nix::errno::Errno;
use nix::libc;

use super::super::netlink::{Message, Netlink, attribute};
use super::program::Direction;

/// The qdisc that has filters in both directions and queues nothing (`linux/pkt_sched.h`), and its name.
const CLSACT: u32 = 0xffff_fff1;
const CLSACT_HANDLE: u32 = 0xffff_0000;
const CLSACT_KIND: &[u8] = b"clsact\0";

/// Ours come first, before one that accepts what it likes.
const PRIORITY: u32 = 1;
/// Tells ours from other filters of that priority, which their makers number from 1.
const HANDLE: u32 = 4379;
const KIND: &[u8] = b"bpf\0";
/// What `tc filter show` calls it.
const NAME: &[u8] = b"standin-fence\0";

/// Attributes of a filter by BPF (`linux/pkt_cls.h`).
const TCA_BPF_FD: u16 = 6;
const TCA_BPF_NAME: u16 = 7;
const TCA_BPF_FLAGS: u16 = 8;
const TCA_BPF_ID: u16 = 11;
/// The program says itself what becomes of a packet.
const DIRECT_ACTION: u32 = 1;

/// `struct tcmsg`.
const HEADER: usize = 20;

const DIRECTIONS: [Direction; 2] = [Direction::In, Direction::Out];

impl Direction {
    const fn parent(self) -> u32 {
        match self {
            Self::In => 0xffff_fff2,
            Self::Out => 0xffff_fff3,
        }
    }
}

/// The two programs.
#[derive(Debug)]
pub(super) struct Programs {
    pub(super) into: OwnedFd,
    pub(super) out: OwnedFd,
}

impl Programs {
    /// Sees to it that an interface has both programs. If it has, that costs two short requests.
    pub(super) fn attach(&self, netlink: &mut Netlink, interface: u32) -> Result<(), Errno> {
        DIRECTIONS.into_iter().try_for_each(|direction| {
            let filter = self.filter(interface, direction);
            if let Ok(()) | Err(Errno::EEXIST) =
                netlink.ask(libc::RTM_NEWTFILTER, NLM_F_CREATE | NLM_F_EXCL, &filter)
            {
                return Ok(());
            }
            // Without a qdisc there is no place for it.
            let mut qdisc = message(interface, CLSACT, CLSACT_HANDLE, 0);
            attribute(&mut qdisc, libc::TCA_KIND, CLSACT_KIND);
            match netlink.ask(libc::RTM_NEWQDISC, NLM_F_CREATE | NLM_F_EXCL, &qdisc) {
                Ok(()) | Err(Errno::EEXIST) => {}
                Err(errno) => return Err(errno),
            }
            netlink.ask(libc::RTM_NEWTFILTER, NLM_F_CREATE | NLM_F_EXCL, &filter)
        })
    }

    fn filter(&self, interface: u32, direction: Direction) -> Vec<u8> {
        let program = if direction == Direction::In { &self.into } else { &self.out };
        let mut options = Vec::new();
        attribute(&mut options, TCA_BPF_FD, &program.as_raw_fd().to_ne_bytes());
        attribute(&mut options, TCA_BPF_NAME, NAME);
        attribute(&mut options, TCA_BPF_FLAGS, &DIRECT_ACTION.to_ne_bytes());
        let mut filter = ours(interface, direction);
        attribute(&mut filter, libc::TCA_KIND, KIND);
        attribute(&mut filter, libc::TCA_OPTIONS, &options);
        filter
    }
}

/// The number of the fence's program on an interface, this process's or one that was left there.
pub(super) fn program_on(netlink: &mut Netlink, interface: u32) -> Option<u32> {
    DIRECTIONS.into_iter().find_map(|direction| {
        let found =
            netlink.list(libc::RTM_GETTFILTER, NLM_F_ACK, &ours(interface, direction), program_of_filter);
        // No such filter, or no place for one.
        found.ok()?.first().copied()
    })
}

fn program_of_filter(message: &Message<'_>) -> Option<u32> {
    let options = find(message.body.get(HEADER..)?, libc::TCA_OPTIONS)?;
    let ours = find(&options, TCA_BPF_NAME)? == NAME;
    let id = find(&options, TCA_BPF_ID)?;
    ours.then_some(u32::from_ne_bytes(*id.first_chunk()?))
}

/// Takes both programs off an interface, and the qdisc if no filter is left.
pub(super) fn detach(netlink: &mut Netlink, interface: u32) -> Result<(), Errno> {
    for direction in DIRECTIONS {
        match netlink.ask(libc::RTM_DELTFILTER, 0, &ours(interface, direction)) {
            // A filter may have been deleted by hand.
            Ok(()) | Err(Errno::ENOENT | Errno::EINVAL) => {}
            // The interface has gone.
            Err(Errno::ENODEV) => return Ok(()),
            Err(errno) => return Err(errno),
        }
    }
    for direction in DIRECTIONS {
        let all = message(interface, direction.parent(), 0, 0);
        if !netlink.list(libc::RTM_GETTFILTER, NLM_F_DUMP, &all, |_| Some(()))?.is_empty() {
            return Ok(());
        }
    }
    match netlink.ask(libc::RTM_DELQDISC, 0, &message(interface, CLSACT, CLSACT_HANDLE, 0)) {
        Err(Errno::ENOENT | Errno::EINVAL | Errno::ENODEV) => Ok(()),
        other => other,
    }
}

fn ours(interface: u32, direction: Direction) -> Vec<u8> {
    let every_protocol = u32::from((libc::ETH_P_ALL as u16).to_be());
    message(interface, direction.parent(), HANDLE, PRIORITY << 16 | every_protocol)
}

fn message(interface: u32, parent: u32, handle: u32, info: u32) -> Vec<u8> {
    [0, interface, handle, parent, info].into_iter().flat_map(u32::to_ne_bytes).collect()
}

fn find(attributes: &[u8], kind: u16) -> Option<Vec<u8>> {
    let mut all = NlasIterator::new(attributes).map_while(Result::ok);
    all.find(|attribute| attribute.kind() == kind).map(|attribute| attribute.value().to_vec())
}
