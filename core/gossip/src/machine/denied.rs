//! Why an operator's command is refused, in Redis' words.

use standin_base::kinds::texts;

/// Why a command is refused; prints as the text after `-ERR `. Those of an unknown node lack its
/// name, which need not be one: the caller, which has the request's words, adds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each prints as Redis' sentence")]
pub enum Denied {
    SlotBusy(u16),
    SlotUnassigned(u16),
    SlotTwice(u16),
    RangeReversed(u16, u16),
    NotOwner(u16),
    AlreadyOwner(u16),
    UnknownNode,
    DontKnow,
    SetSlotAtReplica,
    TargetNotMaster,
    KeysLeft(u16),
    ReplicateMyself,
    ReplicateReplica,
    NotEmpty,
    ForgetMyself,
    ForgetMaster,
    EpochNotAlone,
    EpochSet,
    FailoverAtMaster,
    MasterUnknown,
    MasterDown,
    ResetWithKeys,
    /// Ours: a witness takes the slot that it votes with and no more.
    SlotsWithoutKeys,
    /// Ours: a witness takes another node's slot only after it has accepted the import.
    NotImported(u16),
    /// Ours: a witness or an observer stays what it is.
    RoleFixed(&'static str),
}

texts! {
    Denied {
        Self::SlotBusy(slot) => "Slot {slot} is already busy";
        Self::SlotUnassigned(slot) => "Slot {slot} is already unassigned";
        Self::SlotTwice(slot) => "Slot {slot} specified multiple times";
        Self::RangeReversed(first, last) =>
            "start slot number {first} is greater than end slot number {last}";
        Self::NotOwner(slot) => "I'm not the owner of hash slot {slot}";
        Self::AlreadyOwner(slot) => "I'm already the owner of hash slot {slot}";
        Self::SlotsWithoutKeys =>
            "A witness takes one slot and stores no keys: keys of further slots could not be written. \
             For `redis-cli --cluster rebalance` give each master its number of slots as its weight; for `fix` \
             stop the witness, and start it again afterwards.";
        Self::NotImported(slot) =>
            "A witness takes slot {slot} from its owner only after it has accepted CLUSTER SETSLOT {slot} IMPORTING. \
             Do not assign the slot to it on other nodes.";
        Self::UnknownNode => "Unknown node";
        Self::DontKnow => "I don't know about node";
        Self::SetSlotAtReplica => "Please use SETSLOT only with masters.";
        Self::TargetNotMaster => "Target node is not a master";
        Self::KeysLeft(slot) =>
            "Can't assign hashslot {slot} to a different node while I still hold keys for this hash slot.";
        Self::ReplicateMyself => "Can't replicate myself";
        Self::ReplicateReplica => "I can only replicate a master, not a replica.";
        Self::NotEmpty => "To set a master the node must be empty and without assigned slots.";
        Self::ForgetMyself => "I tried hard but I can't forget myself...";
        Self::ForgetMaster => "Can't forget my master!";
        Self::EpochNotAlone =>
            "The user can assign a config epoch only when the node does not know any other node.";
        Self::EpochSet => "Node config epoch is already non-zero";
        Self::FailoverAtMaster => "You should send CLUSTER FAILOVER to a replica";
        Self::MasterUnknown => "I'm a replica but my master is unknown to me";
        Self::MasterDown => "Master is down or failed, please use CLUSTER FAILOVER FORCE";
        Self::ResetWithKeys => "CLUSTER RESET can't be called with master nodes containing keys";
        Self::RoleFixed(role) => "This node is a standin {role}: it stores no keys and keeps its role";
    }
}
