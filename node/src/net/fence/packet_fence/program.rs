//! The fence's two programs, one for each direction, as instructions of BPF.
//!
//! Once the deadline has passed nothing leaves from a public address: no IP packet, no ARP packet that says who has it, no
//! neighbour advertisement. Nothing that is sent to one comes in. Before the deadline that holds for marked addresses
//! alone. What this host exchanges with another holder passes, and so does what it routes to or from one: the programs ask
//! the kernel's routing table whether the address is elsewhere, so that needs no process either.

use std::os::fd::{AsRawFd as _, BorrowedFd};

use nix::libc;

use self::Register::{R0, R1, R2, R3, R4, R6, R7, R8, Stack};
use crate::net::addresses::link_scope::{INDEX_AT, MARK};

/// Which way packets go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    In,
    Out,
}

impl Direction {
    pub(super) const BOTH: [Self; 2] = [Self::In, Self::Out];

    /// What its program is called in the kernel, in every release.
    pub(super) const fn program_name(self) -> &'static str {
        match self {
            Self::In => "standin_in",
            Self::Out => "standin_out",
        }
    }
}

/// Arguments are in R1 to R4, a result in R0; calls leave R6 to R8 alone.
#[derive(Clone, Copy)]
enum Register {
    R0,
    R1,
    R2,
    R3,
    R4,
    R6 = 6,
    R7,
    R8,
    Stack = 10,
}

/// Where jumps lead.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Label {
    Open,
    Look,
    Ipv4,
    Arp,
    Ipv6,
    Public4,
    Public6,
    Pass,
    Drop,
    /// The end of the block that begins at this instruction.
    After(usize),
}

/// Functions of the kernel (`enum bpf_func_id`).
const MAP_LOOKUP_ELEM: i32 = 1;
const SKB_LOAD_BYTES: i32 = 26;
const FIB_LOOKUP: i32 = 69;
const KTIME_GET_BOOT_NS: i32 = 125;

/// Instructions (`linux/bpf.h`): class, operation, and whether the operand is a register.
const MOVE: u8 = 0xb7;
const MOVE_REGISTER: u8 = 0xbf;
const ADD: u8 = 0x07;
const XOR_REGISTER: u8 = 0xaf;
const LOAD_4: u8 = 0x61;
const LOAD_8: u8 = 0x79;
const LOAD_1: u8 = 0x71;
const STORE_4: u8 = 0x62;
const STORE_8: u8 = 0x7a;
const STORE_1: u8 = 0x72;
const STORE_4_REGISTER: u8 = 0x63;
const STORE_8_REGISTER: u8 = 0x7b;
const LOAD_MAP: u8 = 0x18;
const JUMP: u8 = 0x05;
const JUMP_EQUAL: u8 = 0x15;
const JUMP_EQUAL_REGISTER: u8 = 0x1d;
const JUMP_NOT_EQUAL: u8 = 0x55;
const JUMP_GREATER_REGISTER: u8 = 0x2d;
const CALL: u8 = 0x85;
const EXIT: u8 = 0x95;

/// The number in a map's instruction is a descriptor: of the map, or of the map whose first value is meant.
const MAP: u8 = 1;
const MAP_VALUE: u8 = 2;

/// Verdicts: the next filter decides, or the packet is dropped.
const UNSPEC: i32 = -1;
const SHOT: i32 = 2;

/// Where `struct __sk_buff` has the protocol, in the network's order.
const PROTOCOL: i16 = 16;
/// Where it has the interface that the packet came in by, 0 if this host made it, and the interface that it is at.
const INGRESS_INTERFACE: i16 = 36;
const INTERFACE: i16 = 40;

/// Results of a route lookup that mean "through another host", and name the interface: with a neighbour, without one yet,
/// and too long for the link. A local address has another.
const ROUTED: [i32; 3] = [0, 7, 8];
/// The result for a route through a tunnel, which names no interface.
const TUNNELLED: i32 = 6;

/// Where packets have what matters, from the Ethernet header's first byte.
const ETHERNET: i32 = 14;
const IPV4_SOURCE: i32 = ETHERNET + 12;
const IPV4_DESTINATION: i32 = ETHERNET + 16;
const ARP_SENDER: i32 = ETHERNET + 14;
const IPV6_NEXT: i32 = ETHERNET + 6;
const IPV6_SOURCE: i32 = ETHERNET + 8;
const IPV6_DESTINATION: i32 = ETHERNET + 24;
const ICMPV6_TYPE: i32 = ETHERNET + 40;
const NDP_TARGET: i32 = ETHERNET + 48;

/// The first byte of a link-local address.
const LINK_LOCAL: i32 = 0xfe;
const ICMPV6: i32 = 58;
const NEIGHBOUR_ADVERTISEMENT: i32 = 136;

/// On the stack: the address looked for, 16 bytes, and a byte of the packet.
const ADDRESS: i16 = -16;
const BYTE: i16 = -24;
/// Below them a `struct bpf_fib_lookup`, which begins with the address family.
const ROUTE: i16 = BYTE - ROUTE_BYTES;
const ROUTE_BYTES: i16 = 64;
const ROUTE_INTERFACE: i16 = ROUTE + 8;
const ROUTE_SOURCE: i16 = ROUTE + 16;
const ROUTE_DESTINATION: i16 = ROUTE + 32;

/// The program for a direction. `state` has two numbers, the deadline and how many addresses are marked; `addresses` has
/// the public ones as keys, and whether each is marked.
pub(super) fn fence(direction: Direction, state: BorrowedFd<'_>, addresses: BorrowedFd<'_>) -> Vec<u64> {
    let mut code = Assembler::default();
    let into = direction == Direction::In;
    code.register(MOVE_REGISTER, R6, R1);
    code.map(R7, MAP_VALUE, state);
    code.load(LOAD_8, R8, R7, 8);
    code.load(LOAD_8, R7, R7, 0);
    code.call(KTIME_GET_BOOT_NS);
    code.compare(JUMP_GREATER_REGISTER, R7, R0, Label::Open);
    // From here on: 0 if every public address counts, not only marked ones.
    code.number(MOVE, R8, 0);
    code.jump(Label::Look);
    code.label(Label::Open);
    code.jump_if(JUMP_EQUAL, R8, 0, Label::Pass);

    code.label(Label::Look);
    code.load(LOAD_4, R7, R6, PROTOCOL);
    code.jump_if(JUMP_EQUAL, R7, network_order(0x0800), Label::Ipv4);
    code.jump_if(JUMP_EQUAL, R7, network_order(0x86dd), Label::Ipv6);
    if !into {
        code.jump_if(JUMP_EQUAL, R7, network_order(0x0806), Label::Arp);
    }
    code.jump(Label::Pass);

    // This host's end of the packet, and the other.
    let (near4, far4) = if into { (IPV4_DESTINATION, IPV4_SOURCE) } else { (IPV4_SOURCE, IPV4_DESTINATION) };
    let (near6, far6) = if into { (IPV6_DESTINATION, IPV6_SOURCE) } else { (IPV6_SOURCE, IPV6_DESTINATION) };
    code.label(Label::Ipv4);
    code.jump_if_public(near4, 4, addresses, Label::Public4);
    code.jump(Label::Pass);

    if !into {
        code.label(Label::Arp);
        code.jump_if_public(ARP_SENDER, 4, addresses, Label::Drop);
        code.jump(Label::Pass);
    }

    code.label(Label::Ipv6);
    code.jump_if_public(near6, 16, addresses, Label::Public6);
    if !into {
        code.pass_unless_byte(IPV6_NEXT, ICMPV6);
        code.pass_unless_byte(ICMPV6_TYPE, NEIGHBOUR_ADVERTISEMENT);
        code.jump_if_public(NDP_TARGET, 16, addresses, Label::Drop);
    }
    code.jump(Label::Pass);

    code.label(Label::Public4);
    code.drop_unless_routed(direction, libc::AF_INET, (near4, far4), 4);
    code.label(Label::Public6);
    code.drop_unless_routed(direction, libc::AF_INET6, (near6, far6), 16);

    code.label(Label::Pass);
    code.exit(UNSPEC);
    code.label(Label::Drop);
    code.exit(SHOT);
    code.finish()
}

/// A program that writes the time of the fence's clock into `time`.
pub(super) fn clock(time: BorrowedFd<'_>) -> Vec<u64> {
    let mut code = Assembler::default();
    code.call(KTIME_GET_BOOT_NS);
    code.map(R1, MAP_VALUE, time);
    code.push(STORE_8_REGISTER, R1, R0 as u8, 0, 0);
    code.exit(UNSPEC);
    code.finish()
}

const fn network_order(protocol: u16) -> i32 {
    protocol.to_be() as i32
}

#[derive(Default)]
struct Assembler {
    code: Vec<u64>,
    labels: Vec<(Label, usize)>,
    /// Instructions that lead to a label.
    jumps: Vec<(usize, Label)>,
}

impl Assembler {
    /// `struct bpf_insn`, which has its registers in the machine's order of bits.
    fn push(&mut self, operation: u8, to: Register, from: u8, offset: i16, number: i32) {
        let to = to as u8;
        let registers = if cfg!(target_endian = "little") { from << 4 | to } else { to << 4 | from };
        let ([o0, o1], [n0, n1, n2, n3]) = (offset.to_ne_bytes(), number.to_ne_bytes());
        self.code.push(u64::from_ne_bytes([operation, registers, o0, o1, n0, n1, n2, n3]));
    }

    fn number(&mut self, operation: u8, to: Register, number: i32) {
        self.push(operation, to, 0, 0, number);
    }

    fn register(&mut self, operation: u8, to: Register, from: Register) {
        self.push(operation, to, from as u8, 0, 0);
    }

    fn load(&mut self, operation: u8, to: Register, from: Register, offset: i16) {
        self.push(operation, to, from as u8, offset, 0);
    }

    fn store(&mut self, operation: u8, at: i16, number: i32) {
        self.push(operation, Stack, 0, at, number);
    }

    /// The only instruction of two parts.
    fn map(&mut self, to: Register, kind: u8, map: BorrowedFd<'_>) {
        self.push(LOAD_MAP, to, kind, 0, map.as_raw_fd());
        self.code.push(0);
    }

    fn call(&mut self, function: i32) {
        self.number(CALL, R0, function);
    }

    fn jump(&mut self, to: Label) {
        self.jump_if(JUMP, R0, 0, to);
    }

    fn jump_if(&mut self, operation: u8, register: Register, number: i32, to: Label) {
        self.jumps.push((self.code.len(), to));
        self.number(operation, register, number);
    }

    fn compare(&mut self, operation: u8, one: Register, other: Register, to: Label) {
        self.jumps.push((self.code.len(), to));
        self.register(operation, one, other);
    }

    fn label(&mut self, label: Label) {
        self.labels.push((label, self.code.len()));
    }

    fn exit(&mut self, verdict: i32) {
        self.number(MOVE, R0, verdict);
        self.number(EXIT, R0, 0);
    }

    fn address_of(&mut self, to: Register, at: i16) {
        self.register(MOVE_REGISTER, to, Stack);
        self.number(ADD, to, at.into());
    }

    /// Copies a part of the packet to the stack. A packet that is too short for it passes.
    fn copy(&mut self, from: i32, to: i16, length: i32) {
        self.register(MOVE_REGISTER, R1, R6);
        self.number(MOVE, R2, from);
        self.address_of(R3, to);
        self.number(MOVE, R4, length);
        self.call(SKB_LOAD_BYTES);
        self.jump_if(JUMP_NOT_EQUAL, R0, 0, Label::Pass);
    }

    /// Jumps if the packet has a public address there that counts, of 4 bytes or 16.
    fn jump_if_public(&mut self, at: i32, length: i32, addresses: BorrowedFd<'_>, to: Label) {
        if length == 4 {
            // As IPv6 has it: ::ffff:192.0.2.1.
            self.store(STORE_8, ADDRESS, 0);
            self.store(STORE_4, ADDRESS + 8, 0xffff_u32.to_be() as i32);
        }
        self.copy(at, ADDRESS + 16 - length as i16, length);
        self.jump_if_listed(addresses, to);
        if length == 16 {
            // A link-local address may be listed under its name on this interface.
            let (after, index_at) = (Label::After(self.code.len()), ADDRESS + INDEX_AT as i16);
            self.load(LOAD_1, R1, Stack, ADDRESS);
            self.jump_if(JUMP_NOT_EQUAL, R1, LINK_LOCAL, after);
            self.store(STORE_1, ADDRESS, MARK.into());
            self.load(LOAD_4, R1, Stack, index_at);
            self.load(LOAD_4, R2, R6, INTERFACE);
            self.register(XOR_REGISTER, R1, R2);
            self.push(STORE_4_REGISTER, Stack, R1 as u8, index_at, 0);
            self.jump_if_listed(addresses, to);
            self.label(after);
        }
    }

    /// Jumps if the address on the stack is public, and counts.
    fn jump_if_listed(&mut self, addresses: BorrowedFd<'_>, to: Label) {
        self.map(R1, MAP, addresses);
        self.address_of(R2, ADDRESS);
        self.call(MAP_LOOKUP_ELEM);
        // The address is not public: the next three instructions do not matter.
        self.push(JUMP_EQUAL, R0, 0, 3, 0);
        self.jump_if(JUMP_EQUAL, R8, 0, to);
        self.load(LOAD_1, R1, R0, 0);
        self.jump_if(JUMP_NOT_EQUAL, R1, 0, to);
    }

    /// Passes the packet only if this host routes from its `far` address to the `public` one, through another interface.
    fn drop_unless_routed(
        &mut self,
        direction: Direction,
        family: i32,
        (public, far): (i32, i32),
        length: i32,
    ) {
        if direction == Direction::Out {
            self.load(LOAD_4, R1, R6, INGRESS_INTERFACE);
            self.jump_if(JUMP_EQUAL, R1, 0, Label::Drop);
        }
        (ROUTE..ROUTE + ROUTE_BYTES).step_by(8).for_each(|at| self.store(STORE_8, at, 0));
        self.store(STORE_1, ROUTE, family);
        self.load(LOAD_4, R1, R6, INTERFACE);
        self.push(STORE_4_REGISTER, Stack, R1 as u8, ROUTE_INTERFACE, 0);
        self.copy(far, ROUTE_SOURCE, length);
        self.copy(public, ROUTE_DESTINATION, length);
        self.register(MOVE_REGISTER, R1, R6);
        self.address_of(R2, ROUTE);
        self.number(MOVE, R3, ROUTE_BYTES.into());
        self.number(MOVE, R4, 0);
        self.call(FIB_LOOKUP);
        self.jump_if(JUMP_EQUAL, R0, TUNNELLED, Label::Pass);
        // On the address's own network this is a client with a stale ARP entry, which a DNAT rule would still serve.
        self.load(LOAD_4, R1, Stack, ROUTE_INTERFACE);
        self.load(LOAD_4, R2, R6, INTERFACE);
        self.compare(JUMP_EQUAL_REGISTER, R1, R2, Label::Drop);
        ROUTED.into_iter().for_each(|result| self.jump_if(JUMP_EQUAL, R0, result, Label::Pass));
        self.jump(Label::Drop);
    }

    fn pass_unless_byte(&mut self, at: i32, is: i32) {
        self.copy(at, BYTE, 1);
        self.load(LOAD_1, R7, Stack, BYTE);
        self.jump_if(JUMP_NOT_EQUAL, R7, is, Label::Pass);
    }

    /// The code, with jumps that know where they lead: so many instructions further than the next.
    fn finish(mut self) -> Vec<u64> {
        for (at, label) in self.jumps {
            let found = self.labels.iter().find(|(one, _)| *one == label);
            let to = found.expect("every label is somewhere").1;
            let mut bytes = self.code[at].to_ne_bytes();
            bytes[2..4].copy_from_slice(&((to - at - 1) as i16).to_ne_bytes());
            self.code[at] = u64::from_ne_bytes(bytes);
        }
        self.code
    }
}
