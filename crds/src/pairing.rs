//! The keys and manifests of pairing, as far as validation and the command lines share them.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};
use warren_model::{Secret, Vouch};

/// The seed of the Ed25519 key that the secret of a pairing code stands for.
pub fn code_seed(secret: &str) -> Secret {
    Secret(Sha256::digest(secret).into())
}

/// Expands a seed to its Ed25519 key.
pub fn key_pair(seed: &Secret) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&seed.0).expect("any 32 bytes are an Ed25519 seed")
}

/// The pin of the key with this seed: the [`sha256`] of its public key.
pub fn pin(seed: &Secret) -> String {
    sha256(key_pair(seed).public_key().as_ref())
}

/// The SHA-256 hash in hexadecimal.
pub fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(bytes))
}

/// Finds an entry of `entries` that has a domain in common with `others`. Both are lists as in `spec.vouch.domains`.
pub fn overlap<'a>(entries: &'a [String], others: &[String]) -> Option<&'a String> {
    let covers = |entry: &str, other: &str| {
        entry == other || entry.starts_with('*') && Vouch::Domains([entry.into()].into()).covers(other)
    };
    entries.iter().find(|entry| others.iter().any(|other| covers(entry, other) || covers(other, entry)))
}

/// Formats a manifest as one YAML document.
pub fn to_yaml(manifest: &serde_json::Value) -> Result<String, serde_saphyr::ser::Error> {
    serde_saphyr::to_string(manifest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domains_overlap_by_whole_labels() {
        for (a, b, expected) in [
            ("a.fleet.lit", "a.fleet.lit", true),
            ("a.fleet.lit", "*.fleet.lit", true),
            ("*.a.fleet.lit", "*.fleet.lit", true),
            ("a.fleet.lit", "fleet.lit", false),
            ("a.starfleet.lit", "*.fleet.lit", false),
        ] {
            assert_eq!(overlap(&[a.to_owned()], &[b.to_owned()]).is_some(), expected, "{a} {b}");
            assert_eq!(overlap(&[b.to_owned()], &[a.to_owned()]).is_some(), expected, "{b} {a}");
        }
    }
}
