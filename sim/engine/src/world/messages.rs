//! Messages between daemons, each with its end and the message that it answers: the arrows of a page.

use std::collections::{BTreeMap, VecDeque};

use super::endpoint::ConnId;
use super::ids::HostId;
use super::time::Moment;

/// Messages that are written down at most.
const MESSAGES_MAX: usize = 100_000;

/// A datagram, or one write to a stream.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) sent: Moment,
    pub(crate) from: HostId,
    pub(crate) to: HostId,
    pub(crate) text: String,
    /// When the other daemon read it, or why it was lost.
    pub(crate) end: Option<Result<Moment, &'static str>>,
    /// The message that its sender was handling, by its place.
    pub(crate) cause: Option<usize>,
}

/// Sender, receiver, and the stream unless it is a datagram.
pub(super) type Route = (HostId, HostId, Option<ConnId>);

/// The messages of a span of time.
#[derive(Debug, Default)]
pub(crate) struct Messages {
    pub(crate) all: Vec<Message>,
    pub(super) until: Moment,
    pub(super) handled: Option<usize>,
    under_way: BTreeMap<(Route, Vec<u8>), VecDeque<usize>>,
}

impl Messages {
    pub(super) fn are_complete(&self, now: Moment) -> bool {
        now > self.until || self.all.len() >= MESSAGES_MAX
    }

    pub(super) fn sent(
        &mut self,
        sent: Moment,
        route: Route,
        bytes: &[u8],
        text: String,
        lost: Option<&'static str>,
    ) {
        if lost.is_none() {
            self.under_way.entry((route, bytes.to_vec())).or_default().push_back(self.all.len());
        }
        let (from, to, _) = route;
        self.all.push(Message { sent, from, to, text, end: lost.map(Err), cause: self.handled });
    }

    /// Of equal messages it is the first on a stream, and the last of datagrams.
    pub(super) fn ended(&mut self, route: Option<Route>, bytes: &[u8], end: Result<Moment, &'static str>) {
        self.handled = route.and_then(|route| {
            let (key, mut equal) = self.under_way.remove_entry(&(route, bytes.to_vec()))?;
            let place = if route.2.is_some() { equal.pop_front() } else { equal.pop_back() }?;
            self.under_way.extend((!equal.is_empty()).then_some((key, equal)));
            self.all[place].end = Some(end);
            Some(place)
        });
    }
}
