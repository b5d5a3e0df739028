//! Socket filters that keep ARP and neighbour discovery about other hosts' addresses in the kernel.
//!
//! An address is reduced to the sum of its 32-bit words. The program has a bitmap for each block of 32 sums that is in
//! use. If the kernel has no room for all blocks, each bit stands for several sums. So a filter may pass an unrelated
//! packet, but never drops a wanted one.

use std::collections::BTreeMap;
use std::net::IpAddr;

use nix::libc::{
    BPF_ABS, BPF_ADD, BPF_ALU, BPF_AND, BPF_B, BPF_IMM, BPF_JA, BPF_JEQ, BPF_JMP, BPF_JSET, BPF_LD, BPF_LSH,
    BPF_MEM, BPF_MISC, BPF_RET, BPF_RSH, BPF_ST, BPF_X,
};
use socket2::{SockFilter, Socket};

use super::ndp;

/// A program has at most 4,096 instructions, and a block takes three.
const BLOCKS_MAX: usize = 1_024;
const PASS: SockFilter = statement(BPF_RET, u32::MAX);
const DROP: SockFilter = statement(BPF_RET, 0);
const COPY_TO_X: SockFilter = statement(BPF_MISC, 0);

/// The address in a packet that a filter looks at, and its offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::net) enum Field {
    ArpSender = 14,
    ArpTarget = 24,
    /// The target of a neighbour advertisement. No other IPv6 packet passes.
    Advertised = 48,
}

impl Field {
    /// The program that passes any address.
    pub(in crate::net) fn any(self) -> Vec<SockFilter> {
        self.check_kind().chain([PASS]).collect()
    }

    /// Has a socket receive packets about any address.
    pub(in crate::net) fn pass_all(self, socket: &Socket) {
        if self != Self::Advertised || socket.attach_filter(&self.any()).is_err() {
            // This needs no memory.
            let _ = socket.detach_filter();
        }
    }

    /// Has a socket receive packets about these addresses, and as few others as the kernel allows.
    pub(in crate::net) fn pass_only<'a>(self, socket: &Socket, addresses: impl Iterator<Item = &'a IpAddr>) {
        let of_family = addresses.filter(|address| address.is_ipv6() == (self == Self::Advertised));
        let mut sums: Vec<u32> = of_family.map(sum).collect();
        sums.sort_unstable();
        let mut room = BLOCKS_MAX;
        for shift in 0..u32::BITS {
            let blocks = sums.chunk_by(|one, next| (one ^ next) >> shift < 32).take(room + 1).count();
            if blocks <= room {
                if socket.attach_filter(&self.program(&sums, shift)).is_ok() {
                    return;
                }
                room = blocks / 2;
            }
        }
        self.pass_all(socket);
    }

    fn check_kind(self) -> impl Iterator<Item = SockFilter> {
        let bytes = [(6, ndp::ICMPV6), (40, ndp::ADVERTISEMENT)]
            .into_iter()
            .filter(move |_| self == Self::Advertised);
        bytes.flat_map(|(at, value)| {
            [statement(BPF_LD | BPF_B | BPF_ABS, at), jump(BPF_JEQ, value.into(), 1, 0), DROP]
        })
    }

    /// Ignores the lowest `shift` bits of each sum.
    fn program(self, sums: &[u32], shift: u32) -> Vec<SockFilter> {
        let mut blocks = BTreeMap::<u32, u32>::new();
        sums.iter()
            .map(|sum| sum >> shift)
            .for_each(|key| *blocks.entry(key / 32).or_default() |= 1 << (key % 32));
        let load = |word: u32| statement(BPF_LD | BPF_ABS, self as u32 + 4 * word);
        let mut program: Vec<_> = self.check_kind().chain([load(0)]).collect();
        if self == Self::Advertised {
            program.extend(
                (1..4).flat_map(|word| [COPY_TO_X, load(word), statement(BPF_ALU | BPF_ADD | BPF_X, 0)]),
            );
        }
        // Leaves the address's bit in X, and its block in A.
        program.extend([statement(BPF_ALU | BPF_RSH, shift), statement(BPF_ST, 0)]);
        program.extend([statement(BPF_ALU | BPF_AND, 31), COPY_TO_X]);
        program.extend([statement(BPF_LD | BPF_IMM, 1), statement(BPF_ALU | BPF_LSH | BPF_X, 0), COPY_TO_X]);
        program.extend([statement(BPF_LD | BPF_MEM, 0), statement(BPF_ALU | BPF_RSH, 5)]);
        for (later, (block, bitmap)) in blocks.into_iter().enumerate().rev() {
            let to_test = jump(BPF_JA, 3 * later as u32 + 1, 0, 0);
            program.extend([jump(BPF_JEQ, block, 0, 2), statement(BPF_LD | BPF_IMM, bitmap), to_test]);
        }
        program.extend([DROP, jump(BPF_JSET | BPF_X, 0, 0, 1), PASS, DROP]);
        program
    }
}

/// The program that passes the neighbour solicitations and advertisements among IPv6 packets.
pub(in crate::net) fn neighbour_discovery() -> [SockFilter; 7] {
    [
        statement(BPF_LD | BPF_B | BPF_ABS, 6),
        jump(BPF_JEQ, ndp::ICMPV6.into(), 0, 4),
        statement(BPF_LD | BPF_B | BPF_ABS, 40),
        jump(BPF_JEQ, ndp::SOLICITATION.into(), 1, 0),
        jump(BPF_JEQ, ndp::ADVERTISEMENT.into(), 0, 1),
        PASS,
        DROP,
    ]
}

fn sum(address: &IpAddr) -> u32 {
    match address {
        IpAddr::V4(address) => address.to_bits(),
        IpAddr::V6(address) => {
            (0..4).map(|word| (address.to_bits() >> (32 * word)) as u32).fold(0, u32::wrapping_add)
        }
    }
}

const fn statement(code: u32, value: u32) -> SockFilter {
    SockFilter::new(code as u16, 0, 0, value)
}

const fn jump(test: u32, value: u32, if_true: u8, if_false: u8) -> SockFilter {
    SockFilter::new((BPF_JMP | test) as u16, if_true, if_false, value)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use socket2::{Domain, Type};

    use super::*;
    use crate::net::neighbours::arp;

    #[test]
    fn the_kernel_passes_all_wanted_addresses_and_few_others() {
        let (sender, receiver) = Socket::pair(Domain::UNIX, Type::DGRAM.nonblocking(), None).unwrap();
        for field in [Field::ArpSender, Field::ArpTarget, Field::Advertised] {
            let address = |number: u32| match field {
                Field::Advertised => {
                    IpAddr::V6((0xfd00_0001_0002_0003_0004 << 48 | u128::from(number)).into())
                }
                Field::ArpSender | Field::ArpTarget => IpAddr::V4((0xc000_0000 + number).into()),
            };
            let passes = |address: &IpAddr| {
                let frame = match *address {
                    IpAddr::V4(address) if field == Field::ArpTarget => arp::probe([2; 6], address),
                    IpAddr::V4(address) => arp::frames([2; 6], address)[0][..32].to_vec(),
                    IpAddr::V6(address) => ndp::advertisement([2; 6], address, false),
                };
                sender.send(&frame[14..]).unwrap();
                (&receiver).read(&mut [0; 64]).is_ok()
            };
            // The last are too scattered for an exact filter.
            for (count, step, distance) in [(1, 2, 1), (2_500, 2, 1), (5_000, 1_001, 1 << 24)] {
                let wanted: Vec<_> = (0..count).map(|at| address(at * step)).collect();
                field.pass_only(&receiver, wanted.iter());
                assert!(wanted.iter().all(passes), "{field:?}, {count}");
                assert!(!(0..count).any(|at| passes(&address(at * step + distance))), "{field:?}, {count}");
                field.pass_all(&receiver);
                assert!(passes(&address(distance)));
            }
        }
    }
}
