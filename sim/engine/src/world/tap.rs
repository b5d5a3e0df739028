//! Lets checkers read the datagrams that daemons send.

use std::cell::OnceCell;
use std::fmt;

use standin_base::machine::{Datagram, Machine};

use super::World;
use super::ids::HostId;

type Reader<M> = Box<dyn Fn(&World<M>, HostId, &[Datagram])>;

/// A copy of the world has no reader, since its future is no part of the run.
pub(super) struct Tap<M: Machine>(pub(super) OnceCell<Reader<M>>);

impl<M: Machine> World<M> {
    /// Has `reader` called with the datagrams of each input, before the network can lose or damage them.
    ///
    /// # Panics
    /// If there is a reader already.
    #[doc(hidden, alias = "internal")]
    pub fn tap_datagrams(&self, reader: Reader<M>) {
        assert!(self.tap.0.set(reader).is_ok(), "a world has one tap");
    }
}

impl<M: Machine> Default for Tap<M> {
    fn default() -> Self {
        Self(OnceCell::new())
    }
}

impl<M: Machine> Clone for Tap<M> {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl<M: Machine> fmt::Debug for Tap<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tap")
    }
}
