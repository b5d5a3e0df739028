//! Ethernet frames on the clients' network. They meet its cuts, delay and loss, but no IP firewall.

use standin_base::machine::Machine;

use super::host::QueuedInput;
use super::host_model::Attachment;
use super::ids::{HostId, Net};
use super::{Event, World};

/// Frames that may wait for a process before its kernel drops further ones.
const UNREAD_MAX: usize = 256;

/// A frame under way to one interface.
#[derive(Clone, Debug)]
pub(super) struct Frame {
    to: HostId,
    mac: [u8; 6],
    /// An `M::Fact`.
    fact: Attachment,
}

impl<M: Machine> World<M> {
    /// Sends a frame to a host's interface, whose daemon receives it as `fact`.
    #[doc(hidden, alias = "internal")]
    pub fn send_frame(&mut self, from: HostId, (to, mac): (HostId, [u8; 6]), fact: M::Fact)
    where
        M::Fact: Send + Sync,
    {
        let delay = if self.network.open(Net::Public, from, to) {
            self.network.datagram(Net::Public, from, to, &mut self.frames).ok_or("packet loss")
        } else {
            Err("the link is cut")
        };
        if self.now >= self.log_from {
            self.log_frame(from, to, &fact, delay.err());
        }
        if let Ok(delay) = delay {
            let frame = Frame { to, mac, fact: Attachment::once(fact) };
            self.schedule.push(self.now + delay, Event::Frame(Box::new(frame)));
        }
    }

    pub(super) fn frame_arrives(&mut self, Frame { to, mac, fact }: Frame) {
        let there = self.host(to);
        let inbox = there.process.iter().flat_map(|process| &process.inbox);
        let mut unread = inbox.filter(|(_, input)| matches!(input, QueuedInput::OwnFact(_)));
        if there.awake()
            && there.kernel.interfaces().iter().any(|it| it.mac == mac && it.is_up())
            && unread.nth(UNREAD_MAX).is_none()
        {
            self.deliver(to, QueuedInput::OwnFact(fact));
        }
    }
}
