//! The signatures with which a paired site proves its keys on one TLS connection.

use warren_model::Secret;

use crate::key::{is_signed, pin, public_key, sha256, sign};
use crate::statement::{MAX_REPLACED_KEYS, Signed};

/// An abbreviated pin only selects one of the receiver's own keys, so it need not resist collisions.
const ABBREVIATED_PIN_CHARS: usize = 12;
/// Leaves room for the trusted key among the replaced keys of a statement.
const MAX_SKIPPED_KEYS: usize = MAX_REPLACED_KEYS - 1;

pub(super) fn abbreviate(pin: &str) -> &str {
    pin.get(..ABBREVIATED_PIN_CHARS).unwrap_or(pin)
}

/// One step of the authentication between two paired sites.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Pair {
    /// The start of the pin of the receiver's key that the sender trusts.
    #[prost(string, tag = "1")]
    pub(crate) trusted: String,
    /// The proof for the sender's current key.
    #[prost(message, optional, tag = "2")]
    pub(crate) current: Option<KeyProof>,
    /// The proof for an earlier key or for the pairing code, unless the receiver trusts the current key.
    #[prost(message, optional, tag = "3")]
    pub(crate) earlier: Option<KeyProof>,
    /// The hub's statement about the sender, unless the hub already trusts the key in it.
    #[prost(message, optional, tag = "4")]
    pub(crate) statement: Option<Signed>,
    /// The proof for the key in that statement, unless it is the current one.
    #[prost(message, optional, tag = "5")]
    pub(crate) stated: Option<KeyProof>,
    /// The digest of the statements that the sender keeps.
    #[prost(fixed64, optional, tag = "6")]
    pub(crate) digest: Option<u64>,
    /// Tells the site's store from others with the same identity.
    #[prost(fixed32, tag = "7")]
    pub(crate) rebuild: u32,
    /// Whether the site has met another hub with this identity since it last met this one.
    #[prost(bool, tag = "8")]
    pub has_met_twin: bool,
    /// The mark of the site's last handshake in the hub's store, or 0.
    #[prost(fixed32, optional, tag = "9")]
    pub(crate) mark: Option<u32>,
    /// The proofs for the site's keys between the current and the trusted one, newest first.
    #[prost(message, repeated, tag = "10")]
    pub(crate) skipped: Vec<KeyProof>,
}

/// Shows that the sender has the private half of a key.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct KeyProof {
    /// An Ed25519 public key.
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    /// Its signature, which is valid only on this connection.
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) signature: Vec<u8>,
}

impl KeyProof {
    fn new(seed: &Secret, message: &[u8]) -> Self {
        Self { key: public_key(seed), signature: sign(seed, message) }
    }
}

/// The signer.
#[derive(Clone, Copy)]
pub(super) enum Side {
    Hub,
    Site,
}

/// The connection to which a signature is bound.
#[derive(Clone, Copy)]
pub(super) struct Transcript<'a> {
    pub binding: [u8; 32],
    pub hub: &'a str,
    pub site: &'a str,
}

/// The pins of the keys that the peer has signed with.
pub(super) struct Proven {
    pub current: String,
    /// The current key itself.
    pub public_key: Vec<u8>,
    earlier: Vec<String>,
    skipped: Vec<String>,
}

impl Proven {
    pub fn has(&self, pin: &str) -> bool {
        self.current == pin || self.earlier.iter().any(|earlier| earlier == pin)
    }

    /// The peer's keys that are newer than `trusted`, newest first.
    pub fn keys_after(&self, trusted: &str) -> Vec<&String> {
        std::iter::once(&self.current).chain(&self.skipped).take_while(|pin| *pin != trusted).collect()
    }
}

impl Transcript<'_> {
    /// Signs with the first of the `own` keys, and with the `trusted` one. If none of them is trusted, `code` signs.
    pub fn prove(&self, side: Side, own: &[Secret], trusted: &str, code: Option<&Secret>) -> Pair {
        let Some(current) = own.first() else { return Pair::default() };
        let earlier = own.iter().find(|seed| abbreviate(&pin(seed)) == trusted).or(code);
        let message = self.message(side, &public_key(current));
        let prove = |seed| KeyProof::new(seed, &message);
        let earlier = earlier.filter(|seed| *seed != current).map(prove);
        Pair { current: Some(prove(current)), earlier, ..Pair::default() }
    }

    /// Signs with a site's `own` keys between the first and the `trusted` one.
    pub fn prove_skipped(&self, own: &[Secret], trusted: &str) -> Vec<KeyProof> {
        let mut newer = own.iter().take_while(|seed| abbreviate(&pin(seed)) != trusted);
        let Some(current) = newer.next() else { return Vec::new() };
        let message = self.message(Side::Site, &public_key(current));
        newer.take(MAX_SKIPPED_KEYS).map(|seed| KeyProof::new(seed, &message)).collect()
    }

    /// Returns `None` unless the signature of the current key is valid.
    pub fn verify(&self, side: Side, pair: &Pair) -> Option<Proven> {
        let current = pair.current.as_ref()?;
        let message = self.message(side, &current.key);
        let verify = |proof: &KeyProof| is_signed(&proof.key, &message, &proof.signature).then(|| sha256(&proof.key));
        Some(Proven {
            current: verify(current)?,
            public_key: current.key.clone(),
            earlier: pair.earlier.iter().chain(&pair.stated).filter_map(verify).collect(),
            skipped: pair.skipped.iter().take(MAX_SKIPPED_KEYS).filter_map(verify).collect(),
        })
    }

    fn message(&self, side: Side, current_key: &[u8]) -> Vec<u8> {
        let side = match side {
            Side::Hub => "hub",
            Side::Site => "site",
        };
        let context = format!("warren-pairing/1\0{side}\0{}\0{}\0", self.hub, self.site);
        [context.as_bytes(), &self.binding, current_key].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRANSCRIPT: Transcript<'static> = Transcript { binding: [7; 32], hub: "hq.lit", site: "ship.lit" };
    const KEYS: [Secret; 3] = [Secret([3; 32]), Secret([2; 32]), Secret([1; 32])];

    #[test]
    fn a_proof_is_valid_only_for_its_connection_side_and_domains() {
        let pair = TRANSCRIPT.prove(Side::Site, &KEYS, "", None);
        assert_eq!(TRANSCRIPT.verify(Side::Site, &pair).unwrap().current, pin(&KEYS[0]));
        assert!(TRANSCRIPT.verify(Side::Hub, &pair).is_none());
        assert!(TRANSCRIPT.verify(Side::Site, &Pair::default()).is_none());
        for other in [
            Transcript { binding: [8; 32], ..TRANSCRIPT },
            Transcript { hub: "other.lit", ..TRANSCRIPT },
            Transcript { site: "other.lit", ..TRANSCRIPT },
        ] {
            assert!(other.verify(Side::Site, &pair).is_none());
        }
    }

    #[test]
    fn an_earlier_key_endorses_only_the_current_key_beside_it() {
        let oldest = pin(&KEYS[2]);
        let mut pair = TRANSCRIPT.prove(Side::Hub, &KEYS, abbreviate(&oldest), None);
        assert!(TRANSCRIPT.verify(Side::Hub, &pair).unwrap().has(&oldest));
        pair.current = TRANSCRIPT.prove(Side::Hub, &[Secret([9; 32])], "", None).current;
        assert!(!TRANSCRIPT.verify(Side::Hub, &pair).unwrap().has(&oldest));
    }
}
