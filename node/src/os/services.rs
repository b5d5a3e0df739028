//! The services database, which can move the port of the nodes.

use std::mem::MaybeUninit;
use std::ptr;

use nix::libc;

/// The port that the services database (`/etc/services`) has for CTDB, if it names it.
#[must_use]
pub fn service_port() -> Option<u16> {
    // The reentrant form: `getservbyname` returns a buffer that all threads share. glibc and musl have it.
    unsafe extern "C" {
        fn getservbyname_r(
            name: *const libc::c_char,
            protocol: *const libc::c_char,
            entry: *mut libc::servent,
            buffer: *mut libc::c_char,
            length: usize,
            found: *mut *mut libc::servent,
        ) -> libc::c_int;
    }
    let (mut entry, mut buffer, mut found) = (MaybeUninit::uninit(), [0; 4096], ptr::null_mut());
    // SAFETY: both names end with a zero, and the buffer has the stated length. Afterwards `found` is null or points
    // to `entry`, which is then initialised.
    let port = unsafe {
        let (name, protocol) = (c"ctdb".as_ptr(), c"tcp".as_ptr());
        getservbyname_r(
            name,
            protocol,
            entry.as_mut_ptr(),
            buffer.as_mut_ptr(),
            buffer.len(),
            &raw mut found,
        );
        found.as_ref()?.s_port
    };
    // Two bytes in the network's order.
    u16::try_from(port).ok().map(u16::from_be)
}
