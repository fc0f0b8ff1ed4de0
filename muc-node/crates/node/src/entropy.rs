//! Pseudorandom identities and secrets for new rooms.

use std::sync::Arc;

use hmac::{Hmac, KeyInit, Mac};
use jid::BareJid;
use sha2::Sha256;
use warren_model::{Generation, RoomConfig, RoomInstance, Secret};
use warren_room::NewRoom;

/// A deterministic random generator: HMAC-SHA-256 of a counter.
pub(crate) struct Entropy {
    seed: [u8; 32],
    counter: u64,
}

impl Entropy {
    pub(crate) fn new(seed: [u8; 32]) -> Self {
        Self { seed, counter: 0 }
    }

    /// Returns 48 new pseudorandom bytes.
    pub(crate) fn next(&mut self) -> [u8; 48] {
        self.counter += 1;
        let mut bits = [0; 48];
        for (part, chunk) in (0_u8..).zip(bits.chunks_mut(32)) {
            // HMAC takes a key of any length.
            if let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(&self.seed) {
                mac.update(&self.counter.to_be_bytes());
                mac.update(&[part]);
                let digest = mac.finalize().into_bytes();
                chunk.copy_from_slice(&digest[..chunk.len()]);
            }
        }
        bits
    }

    /// Builds a [`NewRoom`] with a fresh random instance id and secret. A room that already exists keeps its own id and
    /// secret.
    pub(crate) fn new_room(&mut self, jid: &BareJid, uid: &str, generation: Generation, config: RoomConfig) -> NewRoom {
        let bits = self.next();
        let (mut instance, mut secret) = ([0; 16], [0; 32]);
        instance.copy_from_slice(&bits[..16]);
        secret.copy_from_slice(&bits[16..]);
        NewRoom {
            predecessor: None,
            jid: jid.clone(),
            instance: RoomInstance(u128::from_be_bytes(instance)),
            secret: Secret(secret),
            uid: uid.to_owned(),
            generation,
            config: Arc::new(config),
        }
    }
}
