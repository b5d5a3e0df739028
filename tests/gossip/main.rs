//! A gossip machine, packet by packet: what real Redis nodes sent is what it is driven with, and
//! what none of them would send.

mod captures;
mod hostile_members;
mod persistence;
mod recorded_packets;
#[path = "../recordings.rs"]
mod recordings;
mod redis_replies;
mod test_node;
