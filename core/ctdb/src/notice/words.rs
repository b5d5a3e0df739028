//! How the fields of notices go into the hash of a trace: as fixed-width numbers.

use alloc::boxed::Box;
use core::net::IpAddr;

use standin_base::bytes::DecodeError;
use standin_base::host::{FileError, ScriptEnd};
use standin_base::kinds::words;
use standin_base::machine::Why;
use standin_base::time::Duration;

use super::super::files::nodes::Refusal;
use super::super::types::{DbId, Generation, NodeFlags, Opcode, Pnn, RecoveryMode, RunState};
use super::{
    AddressFault, BadFile, BanCause, Cause, Credit, DatabaseStep, DropCause, LockDenied, Obstacle, Oddity,
    RecoveryStep, StartRefusal, Stop, TakeoverStep, Trigger, Unanswered,
};

words! {
    number: u64 => [*number];
    number: u32 => [(*number).into()];
    number: Pnn | Opcode | Generation | DbId => [number.0.into()];
    pnn: Option<Pnn> => [pnn.map_or(u64::MAX, |pnn| pnn.0.into())];
    span: Duration => [span.0];
    flags: NodeFlags => [flags.bits().into()];
    address: IpAddr => [address_word(*address)];
    text: str => [text_word(text)];
    text: Option<Box<str>> => [text.as_deref().map_or(0, text_word)];
    file: BadFile => [file.problems().into()];
    state: RunState | RecoveryMode => [*state as u64];
    step: RecoveryStep | DatabaseStep | TakeoverStep => [*step as u64];
    why: Why | FileError | Unanswered | LockDenied | AddressFault | DropCause | Credit => [*why as u64];
    end: ScriptEnd => match *end {
        ScriptEnd::Ok => [0],
        ScriptEnd::Failed(status) => [0x100 | u64::from(status)],
        ScriptEnd::TimedOut => [1],
        ScriptEnd::NotStarted => [2],
    };
    error: DecodeError => match *error {
        DecodeError::Short { wanted, left } => [0x1_0000_0000 | (wanted as u64) << 8 | left as u64 & 0xff],
        DecodeError::Trailing { left } => [0x2_0000_0000 | left as u64],
        DecodeError::BadValue { value, .. } => [0x3_0000_0000 ^ value],
        DecodeError::TooLong { length, .. } => [0x4_0000_0000 ^ length],
        DecodeError::BadText { .. } => [0x5_0000_0000],
    };
    refusal: Refusal => match *refusal {
        Refusal::Missing { pnn } => [pnn.into(), 0],
        Refusal::AddressChanged { pnn, .. } => [pnn.into(), 1],
        Refusal::DeletedButConnected { pnn } => [pnn.into(), 2],
        Refusal::OtherFile { pnn } => [pnn.into(), 3],
    };
    obstacle: Obstacle => match *obstacle {
        Obstacle::Dial(why) => [why as u64],
        Obstacle::HangsUp => [0x100],
        Obstacle::NoneBack => [0x200],
    };
    trigger: Trigger => match *trigger {
        Trigger::Unfinished => [0, 0, 0],
        Trigger::InRecovery(pnn) => [1, pnn.0.into(), 0],
        Trigger::NoLock => [2, 0, 0],
        Trigger::OtherNodes(pnn) => [3, pnn.0.into(), 0],
        Trigger::MapSize { map, masters } => [4, map.into(), masters.into()],
        Trigger::NotInMap(pnn) => [5, pnn.0.into(), 0],
        Trigger::OtherMap(pnn) => [6, pnn.0.into(), 0],
    };
    cause: Cause => match *cause {
        Cause::Silence => [0],
        Cause::WroteOnOurLink => [1],
        Cause::BadFrame => [2],
        Cause::LinkOut(why) => [0x100 | why as u64],
        Cause::LinkIn(why) => [0x200 | why as u64],
    };
    stop: Stop => match stop {
        Stop::Ordered => [0],
        Stop::Asked(_) => [1],
        Stop::Version => [2],
        Stop::NodesFile => [3],
        Stop::OtherLock => [4],
    };
    cause: BanCause => match cause {
        BanCause::Told(_) => [0],
        BanCause::Conflict => [1],
        BanCause::ElectionLock => [2],
        BanCause::RecoveryLock => [3],
    };
    refusal: StartRefusal => match *refusal {
        StartRefusal::NoNodesFile => [0, 0, 0],
        StartRefusal::BadNodesFile { problems, line } => [1, problems.into(), line.into()],
        StartRefusal::NotANode { address } => [2, address_word(address), 0],
        StartRefusal::CannotListen { address, why } => [3, address_word(address), why as u64],
        StartRefusal::NoOwnAddress => [4, 0, 0],
        StartRefusal::NoAddressesFile => [5, 0, 0],
        StartRefusal::BadAddressesFile { problems, line } => [6, problems.into(), line.into()],
        StartRefusal::NoInterface { address } => [7, address_word(address), 0],
        StartRefusal::Event { name } => [8, text_word(name), 0],
        StartRefusal::BadNodeList { line } => [9, line.into(), 0],
    };
    oddity: Oddity => match *oddity {
        Oddity::Liar { claims } => [0x1_0000_0000 | u64::from(claims.0)],
        Oddity::Payload { opcode } => [0x2_0000_0000 | u64::from(opcode.0)],
        Oddity::Unasked => [0],
        Oddity::Message { srvid } => [srvid.0],
    };
}

/// FNV-1a.
fn text_word(text: &str) -> u64 {
    text.bytes()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

pub(in super::super) fn address_word(address: IpAddr) -> u64 {
    match address {
        IpAddr::V4(address) => u64::from(u32::from(address)),
        IpAddr::V6(address) => (u128::from(address) >> 64) as u64 ^ u128::from(address) as u64,
    }
}
