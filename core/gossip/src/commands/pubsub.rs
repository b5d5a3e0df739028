//! Channels: passes on to subscribers what clients publish here or what comes by the bus.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use standin_base::machine::LinkId;

use self::Topic::{Channel, Pattern, Shard};
use super::super::machine::Gossip;
use super::super::resp::{ARGUMENT_COST, ReplyWriter, Resp};
use super::super::slots::key_slot;
use super::super::table::Ix;
use super::Clients;
use super::command_spec::{CommandSpec, Flags};
use super::command_table::row;
use super::glob_pattern::glob;
use super::request::{Outcome, Request, refuse};

/// Channels one client may subscribe to, and the bytes of their names.
pub(super) const CHANNELS_MAX: usize = 1 << 16;
const CHANNEL_BYTES_MAX: usize = 4 << 20;
/// Bytes of all clients' patterns together, and of a channel's name that they are looked at with:
/// each message is held against every pattern.
const PATTERN_BYTES_MAX: usize = 64 << 10;
const NAME_MAX: usize = 1 << 10;
/// The same for PUBSUB CHANNELS: letters of the pattern times those of all channels.
const COMPARED_MAX: usize = 64 << 20;

pub(super) static PUBSUB: &[CommandSpec] = &[
    row("pubsub|channels", -2, Flags::PUBSUB, |machine, call| channels(machine, call, Channel)),
    row("pubsub|numpat", 2, Flags::PUBSUB, numpat),
    row("pubsub|numsub", -2, Flags::PUBSUB, |machine, call| numsub(machine, call, Channel)),
    row("pubsub|shardchannels", -2, Flags::PUBSUB, |machine, call| channels(machine, call, Shard)),
    row("pubsub|shardnumsub", -2, Flags::PUBSUB, |machine, call| numsub(machine, call, Shard)),
];

/// What a subscription is to. Each has names of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topic {
    Channel,
    /// A channel of a shard: its name falls into a slot, as a key does.
    Shard,
    Pattern,
}

/// What one client has subscribed to.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Subscriptions {
    /// By [`Topic`].
    names: [BTreeSet<Vec<u8>>; 3],
    bytes: usize,
}

impl Subscriptions {
    pub(super) fn of(&self, topic: Topic) -> &BTreeSet<Vec<u8>> {
        &self.names[topic as usize]
    }

    fn len(&self) -> usize {
        self.names.iter().map(BTreeSet::len).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Their bytes in memory, roughly. Each name is kept twice, here and among all subscribers.
    pub(super) fn weight(&self) -> usize {
        2 * (self.bytes + self.len() * ARGUMENT_COST)
    }

    /// Tells the client of a change, and how many subscriptions it has now. Patterns count as channels.
    fn confirm(&self, mut reply: ReplyWriter<'_>, topic: Topic, word: &str, name: Option<&[u8]>) {
        let of_shard = self.of(Shard).len();
        reply.push(3);
        reply.bulk(word);
        match name {
            Some(name) => reply.bulk(name),
            None => reply.null(),
        }
        reply.integer(if topic == Shard { of_shard } else { self.len() - of_shard } as i64);
    }
}

impl Clients {
    /// The subscribers of a channel.
    fn listeners(&self, topic: Topic, channel: &[u8]) -> Vec<LinkId> {
        let from = self.subscribers[topic as usize].range((channel.to_vec(), LinkId(0))..);
        from.take_while(|(name, _)| name == channel).map(|&(_, link)| link).collect()
    }

    /// Names with a subscriber.
    pub(super) fn subscribed(&self, topic: Topic) -> Vec<&Vec<u8>> {
        let mut names: Vec<_> = self.subscribers[topic as usize].iter().map(|(name, _)| name).collect();
        names.dedup();
        names
    }

    /// Ends a subscription, if the client has it, and confirms that in any case.
    fn unsubscribe(&mut self, link: LinkId, topic: Topic, name: Option<&[u8]>, bytes: &mut Vec<u8>) {
        let Some(client) = self.all.get_mut(&link) else { return };
        if let Some(name) = name.and_then(|name| client.subscriptions.names[topic as usize].take(name)) {
            client.subscriptions.bytes -= name.len();
            self.subscribers[topic as usize].remove(&(name, link));
        }
        let word = ["unsubscribe", "sunsubscribe", "punsubscribe"][topic as usize];
        client.subscriptions.confirm(ReplyWriter::new(bytes, client.resp), topic, word, name);
    }

    /// Ends all subscriptions of a client, without a word.
    pub(super) fn unsubscribe_all(&mut self, link: LinkId) {
        let Some(client) = self.all.get_mut(&link) else { return };
        let ended = core::mem::take(&mut client.subscriptions);
        for (subscribers, names) in self.subscribers.iter_mut().zip(ended.names) {
            for name in names {
                subscribers.remove(&(name, link));
            }
        }
    }
}

impl Gossip {
    /// Whether a client may say nothing else: RESP2 could not tell an answer from a message.
    pub(super) fn only_listens(&self, link: LinkId) -> bool {
        let client = self.clients.all.get(&link);
        client.is_some_and(|client| client.resp == Resp::Two && !client.subscriptions.is_empty())
    }

    /// Ends subscriptions to channels whose slot has left this shard, so that their clients subscribe anew.
    pub(in super::super) fn end_shard_channels(&mut self) {
        let shard = self.table.me().master.unwrap_or(Ix::ME);
        let slots = self.table.get(shard).slots();
        let subscribers = &self.clients.subscribers[Shard as usize];
        if subscribers.is_empty() || self.clients.shard_slots.replace(slots.clone()).as_ref() == Some(slots) {
            return;
        }
        let gone = subscribers.iter().filter(|(name, _)| self.table.owner(key_slot(name)) != Some(shard));
        for (channel, link) in gone.cloned().collect::<Vec<_>>() {
            let mut bytes = Vec::new();
            self.clients.unsubscribe(link, Shard, Some(&channel), &mut bytes);
            self.answer(link, bytes);
        }
    }

    /// PUBLISH on the bus, or here: to the clients that subscribed here. Returns how many they are; a client
    /// with several matching patterns gets the message several times.
    pub(in super::super) fn publish(&mut self, sharded: bool, channel: &[u8], message: &[u8]) -> usize {
        // The message would wait for the disk, with all that follow.
        if self.cannot_save() {
            return 0;
        }
        let (topic, word) = if sharded { (Shard, "smessage") } else { (Channel, "message") };
        let listeners = self.clients.listeners(topic, channel);
        for &link in &listeners {
            self.push_to(link, &[word.as_bytes(), channel, message]);
        }
        if sharded || channel.len() > NAME_MAX {
            return listeners.len();
        }
        let patterns = self.clients.subscribers[Pattern as usize].iter();
        let matching: Vec<_> = patterns.filter(|(pattern, _)| glob(pattern, channel)).cloned().collect();
        for (pattern, link) in &matching {
            self.push_to(*link, &[b"pmessage", pattern, channel, message]);
        }
        listeners.len() + matching.len()
    }

    fn push_to(&mut self, link: LinkId, words: &[&[u8]]) {
        let Some(client) = self.clients.all.get(&link) else { return };
        let mut bytes = Vec::with_capacity(words.iter().map(|word| word.len() + 16).sum());
        let mut reply = ReplyWriter::new(&mut bytes, client.resp);
        reply.push(words.len());
        words.iter().for_each(|word| reply.bulk(word));
        self.answer(link, bytes);
    }
}

pub(super) fn publish(machine: &mut Gossip, call: &mut Request<'_>, topic: Topic) -> Outcome {
    let (sharded, channel, message) = (topic == Shard, call.word(1), call.word(2));
    let here = machine.publish(sharded, channel, message);
    machine.clients.spent += machine.send_publication(sharded, channel, message);
    call.integer(here as i64)
}

pub(super) fn subscribe(machine: &mut Gossip, call: &mut Request<'_>, topic: Topic) -> Outcome {
    let names = &call.words[1..];
    let more: usize = names.iter().map(Vec::len).sum();
    let Some(client) = machine.clients.all.get_mut(&call.link) else { return Ok(()) };
    let (own, all) = (&mut client.subscriptions, &mut machine.clients.subscribers[topic as usize]);
    if own.len() + names.len() > CHANNELS_MAX || own.bytes + more > CHANNEL_BYTES_MAX {
        return refuse("too many channels for one client");
    }
    if topic == Pattern && all.iter().map(|(name, _)| name.len()).sum::<usize>() + more > PATTERN_BYTES_MAX {
        return refuse("too many patterns of all clients");
    }
    let word = ["subscribe", "ssubscribe", "psubscribe"][topic as usize];
    for name in names {
        if own.names[topic as usize].insert(name.clone()) {
            own.bytes += name.len();
            all.insert((name.clone(), call.link));
            if let Some(slots) = machine.clients.shard_slots.as_mut().filter(|_| topic == Shard) {
                slots.insert(key_slot(name));
            }
        }
        own.confirm(call.reply(), topic, word, Some(name));
    }
    Ok(())
}

/// Ends the subscriptions that the request names, or all of this kind.
pub(super) fn unsubscribe(machine: &mut Gossip, call: &mut Request<'_>, topic: Topic) -> Outcome {
    let Some(client) = machine.clients.all.get(&call.link) else { return Ok(()) };
    let names: Vec<Vec<u8>> = match &call.words[1..] {
        [] => client.subscriptions.of(topic).iter().cloned().collect(),
        names => names.to_vec(),
    };
    if names.is_empty() {
        machine.clients.unsubscribe(call.link, topic, None, call.bytes);
    }
    for name in names {
        machine.clients.unsubscribe(call.link, topic, Some(&name), call.bytes);
    }
    Ok(())
}

fn channels(machine: &Gossip, call: &mut Request<'_>, topic: Topic) -> Outcome {
    let mut names = machine.clients.subscribed(topic);
    match call.words {
        [_, _] => {}
        [_, _, pattern] => {
            let letters: usize = names.iter().map(|name| name.len()).sum();
            if pattern.len().saturating_mul(letters) > COMPARED_MAX {
                return refuse("too long a pattern for so many channels");
            }
            names.retain(|name| glob(pattern, name));
        }
        _ => return call.misused(),
    }
    call.bulks(&names)
}

fn numsub(machine: &Gossip, call: &mut Request<'_>, topic: Topic) -> Outcome {
    let names = &call.words[2..];
    let mut reply = call.reply();
    reply.array(2 * names.len());
    for name in names {
        reply.bulk(name);
        reply.integer(machine.clients.listeners(topic, name).len() as i64);
    }
    Ok(())
}

fn numpat(machine: &mut Gossip, call: &mut Request<'_>) -> Outcome {
    call.integer(machine.clients.subscribed(Pattern).len() as i64)
}
