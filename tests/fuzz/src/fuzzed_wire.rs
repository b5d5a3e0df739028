//! A wire that changes what nodes say to each other.
//!
//! Whatever is heard: no machine panics, spins or goes round in circles, each keeps its
//! invariants, and none has an own fault to report.

use std::rc::Rc;

use standin_core::machine::{Depth, Level, Noticed as _};
use standin_memory_cluster::{Resident, Wire};

/// What is done to the next bytes between two that it fits; says whether it did.
type Twist = Rc<dyn Fn(&mut Vec<u8>) -> bool>;

/// The changes to come: sender, receiver, change.
#[derive(Clone, Default)]
pub(crate) struct FuzzedWire(Vec<(usize, usize, Twist)>);

impl FuzzedWire {
    /// The next bytes from one to another that `twist` fits are changed by it.
    pub(crate) fn twist(&mut self, from: usize, to: usize, twist: impl Fn(&mut Vec<u8>) -> bool + 'static) {
        self.0.push((from, to, Rc::new(twist)));
    }

    /// The next bytes from one to another that are long enough are others from `at` on. `with` none,
    /// the next are lost, or said twice.
    pub(crate) fn overwrite(&mut self, from: usize, to: usize, at: usize, with: Vec<u8>, twice: bool) {
        self.twist(from, to, move |bytes| {
            if with.is_empty() {
                *bytes = if twice { bytes.repeat(2) } else { Vec::new() };
                return true;
            }
            let Some(place) = bytes.get_mut(at..).filter(|place| place.len() >= with.len()) else {
                return false;
            };
            place[..with.len()].copy_from_slice(&with);
            true
        });
    }
}

impl<M: Resident> Wire<M> for FuzzedWire {
    const CHECK: Depth = Depth::Quick;
    const CARRIES_DATAGRAMS: bool = true;

    fn sent(&mut self, _: u64, from: usize, to: usize, bytes: &mut Vec<u8>) -> Option<Vec<u8>> {
        let fits = |(one, other, twist): &(usize, usize, Twist)| (*one, *other) == (from, to) && twist(bytes);
        if let Some(at) = self.0.iter().position(fits) {
            self.0.remove(at);
        }
        None
    }

    fn noticed(&mut self, _: u64, _: usize, notice: M::Notice) {
        assert!(notice.level() < Level::Error, "its own fault: {notice}");
        let _ = notice.to_string();
        notice.words(&mut |_| {});
    }
}
