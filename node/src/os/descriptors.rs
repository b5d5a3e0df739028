//! Messages on a Unix socket that carry file descriptors.

use std::io::{IoSlice, IoSliceMut};
use std::os::fd::{AsRawFd, FromRawFd as _, OwnedFd, RawFd};

use nix::sys::socket::{ControlMessage, ControlMessageOwned, MsgFlags, recvmsg, sendmsg};

/// Sends one message.
pub(crate) fn send(
    socket: &impl AsRawFd,
    bytes: &[u8],
    descriptors: &[RawFd],
    flags: MsgFlags,
) -> nix::Result<usize> {
    let rights = (!descriptors.is_empty()).then_some(ControlMessage::ScmRights(descriptors));
    sendmsg::<()>(
        socket.as_raw_fd(),
        &[IoSlice::new(bytes)],
        rights.as_slice(),
        flags | MsgFlags::MSG_NOSIGNAL,
        None,
    )
}

/// Receives one message. Returns its length and its descriptors, or none of them if some were lost.
pub(crate) fn receive(
    socket: &impl AsRawFd,
    bytes: &mut [u8],
    flags: MsgFlags,
) -> nix::Result<(usize, Vec<OwnedFd>)> {
    let (mut parts, mut space) = ([IoSliceMut::new(bytes)], nix::cmsg_space!([RawFd; 8]));
    let message =
        recvmsg::<()>(socket.as_raw_fd(), &mut parts, Some(&mut space), flags | MsgFlags::MSG_CMSG_CLOEXEC)?;
    let mut descriptors = Vec::new();
    for control in message.cmsgs().into_iter().flatten() {
        if let ControlMessageOwned::ScmRights(all) = control {
            // SAFETY: the kernel has just created them, and nothing else owns them.
            descriptors.extend(all.into_iter().map(|one| unsafe { OwnedFd::from_raw_fd(one) }));
        }
    }
    Ok((message.bytes, descriptors))
}
