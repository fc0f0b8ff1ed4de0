//! Ed25519 keys and their hashes.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use data_encoding::HEXLOWER;
use warren_model::Secret;

/// The seed of the key that the secret of a pairing code stands for.
pub fn code_seed(secret: &str) -> Secret {
    Secret(hash(secret.as_bytes()))
}

/// The pin of the key with this seed: the [`sha256`] of its public key.
pub fn pin(seed: &Secret) -> String {
    sha256(&public_key(seed))
}

/// The SHA-256 hash in hexadecimal.
pub fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(&hash::<32>(bytes))
}

/// The first `N` bytes of the SHA-256 hash.
pub(crate) fn hash<const N: usize>(bytes: &[u8]) -> [u8; N] {
    *digest(&SHA256, bytes).as_ref().first_chunk().expect("N is at most 32")
}

pub(crate) fn public_key(seed: &Secret) -> Vec<u8> {
    key_pair(seed).public_key().as_ref().to_vec()
}

pub(crate) fn sign(seed: &Secret, message: &[u8]) -> Vec<u8> {
    key_pair(seed).sign(message).as_ref().to_vec()
}

pub(crate) fn is_signed(public_key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    UnparsedPublicKey::new(&ED25519, public_key).verify(message, signature).is_ok()
}

fn key_pair(seed: &Secret) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&seed.0).expect("any 32 bytes are an Ed25519 seed")
}
