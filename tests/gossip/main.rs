//! A gossip machine, packet by packet: what real Redis nodes sent is what it is driven with, and
//! what none of them would send.

#[path = "../captured_packets.rs"]
mod captured_packets;
mod captures;
mod hostile_members;
mod persistence;
mod recorded_packets;
mod redis_replies;
mod test_node;
