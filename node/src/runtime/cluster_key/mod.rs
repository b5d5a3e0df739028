//! The secret that the nodes of a cluster share: what proves that a connection or a datagram is a node's.
//!
//! Reading order: this file (the keys that count now), [`key_file`], `sealed_datagrams` (UDP), [`peers`] (which node has
//! which key, for people), [`guard`] (a daemon's use of all that); TCP is in `streams/noise.rs`.

pub mod guard;
pub mod key_file;
pub mod peers;
pub mod sealed_datagrams;

use std::cell::RefCell;
use std::fmt;
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::task::Waker;

use ring::hkdf::{HKDF_SHA256, KeyType, Prk, Salt};
use ring::hmac;

/// The most keys that count at a time: the one that is used, and those that nodes may still have.
pub const KEYS_MAX: usize = 4;

/// Names a key in the open, and says nothing of it.
pub(crate) type Label = [u8; 4];

/// One secret, and what is derived from it: each purpose has a key of its own.
pub struct Key {
    pub(crate) label: Label,
    /// Proves the secret when a connection begins.
    pub(crate) stream: [u8; 32],
    /// Signs what nodes say before they have a session for datagrams.
    pub(crate) greeting: hmac::Key,
    /// The sessions' keys are derived from it.
    pub(crate) datagrams: Prk,
}

/// So many bytes of a derived key.
struct Bytes(usize);

impl KeyType for Bytes {
    fn len(&self) -> usize {
        self.0
    }
}

impl Key {
    /// What follows from a secret.
    #[must_use]
    pub fn new(secret: &[u8; 32]) -> Self {
        let root = Salt::new(HKDF_SHA256, b"standin 1").extract(secret);
        let bytes = |purpose: &[u8], out: &mut [u8]| {
            let derived = root.expand(&[purpose], Bytes(out.len())).and_then(|derived| derived.fill(out));
            derived.expect("it is short enough");
        };
        let (mut label, mut stream, mut datagrams) = (Label::default(), [0; 32], [0; 32]);
        bytes(b"label", &mut label);
        bytes(b"stream", &mut stream);
        bytes(b"datagrams", &mut datagrams);
        let greeting = root.expand(&[b"greeting"], hmac::HMAC_SHA256).expect("it is short enough").into();
        Self { label, stream, greeting, datagrams: Prk::new_less_safe(HKDF_SHA256, &datagrams) }
    }
}

impl fmt::Debug for Key {
    /// Its name alone.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({:02x?})", self.label)
    }
}

/// Which keys count.
#[derive(Clone, Debug, Default)]
pub struct Keys {
    /// The first is used with all nodes that have it, the others with those that do not.
    pub all: Vec<Rc<Key>>,
    /// Where they are from.
    pub file: PathBuf,
}

impl Keys {
    pub(crate) fn find(&self, label: Label) -> Option<(usize, &Rc<Key>)> {
        self.all.iter().enumerate().find(|(_, key)| key.label == label)
    }
}

/// The keys that count now, for all that ask: a reload replaces them.
#[derive(Clone, Debug, Default)]
pub struct ClusterKey(Rc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    keys: RefCell<Rc<Keys>>,
    readers: RefCell<Vec<Weak<RefCell<Waker>>>>,
}

impl ClusterKey {
    /// From now on these keys count.
    pub fn replace(&self, keys: Keys) {
        self.0.keys.replace(Rc::new(keys));
        let readers: Vec<_> = self.0.readers.borrow().iter().filter_map(Weak::upgrade).collect();
        readers.iter().for_each(|reader| reader.borrow().wake_by_ref());
    }

    /// A place for the waker of a stream's reader. It is woken when the keys change, so that an idle stream ends with its key.
    pub(crate) fn watch(&self) -> Rc<RefCell<Waker>> {
        let reader = Rc::new(RefCell::new(Waker::noop().clone()));
        let mut readers = self.0.readers.borrow_mut();
        readers.retain(|other| other.strong_count() > 0);
        readers.push(Rc::downgrade(&reader));
        reader
    }

    /// The keys that count now.
    #[must_use]
    pub fn get(&self) -> Rc<Keys> {
        Rc::clone(&self.0.keys.borrow())
    }
}
