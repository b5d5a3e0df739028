//! What the tests of the fence need of the kernel and no tool offers: programs on tcx, and a kernel that seems to lack it.

use std::io;

use nix::libc;
use standin_testbed::{Error, Testbed, test_has};

/// Commands of `bpf`, and the attach types of tcx.
const PROG_LOAD: u32 = 5;
const PROG_ATTACH: u32 = 8;
const PROG_QUERY: u32 = 16;
const TCX: [u32; 2] = [46, 47];
const BEFORE_ALL: u32 = 1 << 3;

/// Returns the result of the call, and the attributes after it.
fn bpf(command: u32, first_fields: &[u32]) -> io::Result<(u32, [u32; 32])> {
    let mut attributes = [0_u32; 32];
    attributes[..first_fields.len()].copy_from_slice(first_fields);
    // SAFETY: the attributes are as long as it is said, and what they point at outlives the call.
    let result =
        unsafe { libc::syscall(libc::SYS_bpf, command, attributes.as_mut_ptr(), size_of_val(&attributes)) };
    Ok((u32::try_from(result).map_err(|_| io::Error::last_os_error())?, attributes))
}

/// Whether this kernel has tcx; the test is skipped if not.
pub(crate) fn has_tcx() -> bool {
    test_has(bpf(PROG_QUERY, &[1, TCX[0]]).map(drop).map_err(|_| Error::new("tcx needs Linux 6.6")))
}

/// How many programs tcx runs on a node's public interface.
pub(crate) fn programs_by_tcx(bed: &Testbed, node: usize) -> usize {
    const COUNT: usize = 6;
    let count = |direction| {
        let index = nix::net::if_::if_nametoindex("eth1").unwrap();
        bpf(PROG_QUERY, &[index, direction]).map_or(0, |(_, answer)| answer[COUNT] as usize)
    };
    bed.inside(node, || TCX.into_iter().map(count).sum()).unwrap()
}

/// Puts a program that accepts every packet first on a node's public interface, in both directions.
pub(crate) fn accept_all_by_tcx(bed: &Testbed, node: usize) {
    // Return 0.
    let (code, licence) = ([[0xb7_u8, 0, 0, 0, 0, 0, 0, 0], [0x95, 0, 0, 0, 0, 0, 0, 0]], c"MIT");
    let pointer = |address: usize| -> [u32; 2] {
        let bytes = (address as u64).to_ne_bytes();
        std::array::from_fn(|half| u32::from_ne_bytes(bytes.as_chunks().0[half]))
    };
    let attributes = [[3, 2], pointer(code.as_ptr() as usize), pointer(licence.as_ptr() as usize)];
    let (program, _) = bpf(PROG_LOAD, attributes.as_flattened()).unwrap();
    let attach = || {
        let index = nix::net::if_::if_nametoindex("eth1").unwrap();
        TCX.into_iter()
            .for_each(|direction| _ = bpf(PROG_ATTACH, &[index, program, direction, BEFORE_ALL]).unwrap());
    };
    bed.inside(node, attach).unwrap();
}

/// Runs `work` on a thread to which, and to whose processes, the kernel answers about tcx as Linux 6.5 does.
pub(crate) fn without_tcx<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let step = |code: u32, k, jt, jf| libc::sock_filter { code: code as u16, jt, jf, k };
    let load = |offset| step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset, 0, 0);
    let skip = |value, if_equal, if_not| step(libc::BPF_JMP | libc::BPF_JEQ, value, if_equal, if_not);
    let mut filter = [
        // The number of the system call, then the low half of its first argument.
        load(0),
        skip(libc::SYS_bpf as u32, 0, 4),
        load(if cfg!(target_endian = "little") { 16 } else { 20 }),
        skip(PROG_ATTACH, 1, 0),
        skip(PROG_QUERY, 0, 1),
        step(libc::BPF_RET, libc::SECCOMP_RET_ERRNO | libc::EINVAL as u32, 0, 0),
        step(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0, 0),
    ];
    std::thread::scope(|scope| {
        let restricted = scope.spawn(|| {
            let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
            // SAFETY: the filter is as long as it is said, and the kernel copies it.
            assert_eq!(
                unsafe { libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const program) },
                0
            );
            work()
        });
        restricted.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
