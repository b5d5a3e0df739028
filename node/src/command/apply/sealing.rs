//! Encrypts a cluster key on its way from one `apply-host` to another. sudo may record their messages, and `apply`, which
//! relays them, may run on a workstation that swaps or hibernates.
//!
//! The recipient's key pair exists only in its memory, so nobody can open a recorded message later. Authentication is
//! the job of ssh and sudo.

use serde::{Deserialize, Serialize};
use snow::resolvers::{DefaultResolver, FallbackResolver, RingResolver};
use snow::{Builder, Keypair};

use super::protocol::Secret;

/// One message to a recipient whose public key is known.
const PATTERN: &str = "Noise_N_25519_ChaChaPoly_SHA256";
/// An ephemeral public key, the secret, and a tag.
const SEALED_SIZE: usize = 32 + size_of::<Secret>() + 16;

/// The public key of a [`Recipient`].
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct PublicKey([u8; 32]);

/// A cluster key that only one [`Recipient`] can open.
#[derive(Serialize, Deserialize)]
pub(super) struct Sealed(Vec<u8>);

/// A key pair that is never stored.
pub(super) struct Recipient(Keypair);

fn builder<'a>() -> Builder<'a> {
    let resolver = FallbackResolver::new(Box::new(RingResolver), Box::new(DefaultResolver));
    Builder::with_resolver(PATTERN.parse().expect("the pattern is valid"), Box::new(resolver))
}

impl PublicKey {
    pub(super) fn seal(&self, secret: &Secret) -> Result<Sealed, String> {
        let mut message = vec![0; SEALED_SIZE];
        builder()
            .remote_public_key(&self.0)
            .and_then(Builder::build_initiator)
            .and_then(|mut noise| noise.write_message(secret, &mut message))
            .map_err(|error| format!("cannot encrypt the key: {error}"))?;
        Ok(Sealed(message))
    }
}

impl Recipient {
    pub(super) fn new() -> Result<Self, String> {
        builder().generate_keypair().map(Self).map_err(|error| format!("cannot generate a key pair: {error}"))
    }

    pub(super) fn public_key(&self) -> PublicKey {
        PublicKey(self.0.public[..].try_into().expect("a key of Curve25519 has 32 bytes"))
    }

    pub(super) fn open(&self, sealed: &Sealed) -> Result<Secret, String> {
        let mut secret = Secret::default();
        let length = builder()
            .local_private_key(&self.0.private)
            .and_then(Builder::build_responder)
            .and_then(|mut noise| noise.read_message(&sealed.0, &mut secret));
        match length {
            Ok(length) if length == secret.len() => Ok(secret),
            _ => Err("cannot decrypt the key: its message is damaged".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: Secret = [7; 32];

    #[test]
    fn only_the_recipient_opens_a_sealed_key() {
        let recipient = Recipient::new().unwrap();
        let sealed = recipient.public_key().seal(&SECRET).unwrap();

        assert_eq!(recipient.open(&sealed), Ok(SECRET));
        assert!(Recipient::new().unwrap().open(&sealed).is_err());
        assert!(!sealed.0.array_windows().any(|bytes| *bytes == SECRET));
    }

    #[test]
    fn a_damaged_message_is_refused() {
        let recipient = Recipient::new().unwrap();
        let Sealed(message) = recipient.public_key().seal(&SECRET).unwrap();

        for at in [0, 31, 32, 48, SEALED_SIZE - 1] {
            let mut changed = message.clone();
            changed[at] ^= 1;
            assert!(recipient.open(&Sealed(changed)).is_err(), "changed at {at}");
            assert!(recipient.open(&Sealed(message[..at].into())).is_err(), "cut at {at}");
        }
        assert!(recipient.open(&Sealed(message.repeat(2))).is_err());
    }
}
