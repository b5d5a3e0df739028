//! Keeps a limited number of a run's messages: those nearest to the moments that matter.
//!
//! Distance is counted in messages, not in time, so that a burst at one moment does not take the share of the others.

use super::ids::HostId;
use super::time::Moment;

/// A datagram, or one write to a stream.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    /// How many were sent before it.
    pub(crate) number: usize,
    pub(crate) sent: Moment,
    pub(crate) from: HostId,
    pub(crate) to: HostId,
    pub(crate) text: String,
    /// When the other daemon read it, or why it was lost.
    pub(crate) end: Option<Result<Moment, &'static str>>,
    /// The number of the message that led to it.
    pub(crate) cause: Option<usize>,
}

/// Takes messages in the order in which they are sent, and never holds more than twice its limit.
#[derive(Debug, Default)]
pub(crate) struct KeptMessages {
    limit: usize,
    /// The moments that no message has reached yet, the earliest last.
    ahead: Vec<Moment>,
    /// For each other moment, the number of the first message from then on.
    anchors: Vec<usize>,
    messages: Vec<Message>,
    count: usize,
}

impl KeptMessages {
    pub(crate) fn new(moments: &[Moment], limit: usize) -> Self {
        let mut ahead = moments.to_vec();
        ahead.sort_unstable_by(|one, other| other.cmp(one));
        Self { limit, ahead, ..Self::default() }
    }

    /// How many messages were added, kept or not. That is the number of the next.
    pub(crate) const fn count(&self) -> usize {
        self.count
    }

    pub(crate) fn add(&mut self, message: Message) {
        while self.ahead.pop_if(|moment| *moment <= message.sent).is_some() {
            self.anchors.push(self.count);
        }
        self.messages.push(message);
        self.count += 1;

        if self.messages.len() > 2 * self.limit {
            self.thin_out();
        }
    }

    /// The message of that number, if it is still kept.
    pub(crate) fn get_mut(&mut self, number: usize) -> Option<&mut Message> {
        let place = place_of(&self.messages, number)?;
        Some(&mut self.messages[place])
    }

    /// The messages within the limit, in order.
    pub(crate) fn finish(mut self) -> Vec<Message> {
        self.thin_out();
        self.messages
    }

    fn thin_out(&mut self) {
        if self.messages.len() <= self.limit {
            return;
        }

        // The next moment may come at any time, and then needs the latest messages.
        let mut anchors = self.anchors.clone();
        if !self.ahead.is_empty() {
            anchors.push(self.count);
        }
        let distance = |message: &Message| {
            anchors.iter().map(|anchor| anchor.abs_diff(message.number)).min().unwrap_or(message.number)
        };

        let mut distances: Vec<usize> = self.messages.iter().map(distance).collect();
        let too_far = *distances.select_nth_unstable(self.limit).1;
        self.messages.retain(|message| distance(message) < too_far);
    }
}

/// Where the message of a number is among these, which are in order.
pub(crate) fn place_of(messages: &[Message], number: usize) -> Option<usize> {
    messages.binary_search_by_key(&number, |message| message.number).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The numbers that are kept of messages that are sent at these times.
    fn kept(times: impl IntoIterator<Item = u64>, moments: &[u64], limit: usize) -> Vec<usize> {
        let moments: Vec<_> = moments.iter().copied().map(Moment).collect();
        let mut kept = KeptMessages::new(&moments, limit);
        for (number, time) in times.into_iter().enumerate() {
            let host = HostId(0);
            let text = String::new();
            kept.add(Message {
                number,
                sent: Moment(time),
                from: host,
                to: host,
                text,
                end: None,
                cause: None,
            });
            assert!(kept.messages.len() <= 2 * limit);
        }
        kept.finish().iter().map(|message| message.number).collect()
    }

    #[test]
    fn all_messages_are_kept_within_the_limit() {
        assert_eq!(kept(0..5, &[1], 5), [0, 1, 2, 3, 4]);
    }

    #[test]
    fn a_moment_after_the_last_message_gets_the_last_ones() {
        assert_eq!(kept(0..1_000, &[100, 5_000], 8), [98, 99, 100, 101, 102, 997, 998, 999]);
    }

    #[test]
    fn a_burst_at_one_moment_leaves_the_others_their_share() {
        let times = [10; 500].into_iter().chain((1..=10).map(|second| second * 1_000));
        assert_eq!(kept(times, &[10, 5_000], 5), [0, 1, 503, 504, 505]);
    }

    proptest! {
        #[test]
        fn each_moment_has_its_share_on_both_sides(
            count in 0..2_000_usize,
            moments in prop::collection::vec(0..2_000_u64, 1..8),
            limit in 30..200_usize,
        ) {
            let kept = kept(0..count as u64, &moments, limit);

            prop_assert!(kept.len() <= limit);
            let share = (limit / moments.len() - 1) / 2;
            for moment in moments {
                let anchor = count.min(moment as usize);
                for number in anchor.saturating_sub(share)..count.min(anchor + share + 1) {
                    prop_assert!(kept.contains(&number), "{number} is missing near {moment}");
                }
            }
        }
    }
}
