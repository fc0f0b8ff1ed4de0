//! The signatures with which a paired site proves its keys on one TLS connection.

use aws_lc_rs::signature::{ED25519, KeyPair, UnparsedPublicKey};
use warren_compact::{KeyProof, Pair};
use warren_crds::pairing::{key_pair, pin, sha256};
use warren_model::Secret;

/// An abbreviated pin only selects one of the receiver's own keys, so it need not resist collisions.
const ABBREVIATED_PIN_CHARS: usize = 12;

pub(super) fn abbreviate(pin: &str) -> &str {
    pin.get(..ABBREVIATED_PIN_CHARS).unwrap_or(pin)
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
    earlier: Option<String>,
}

impl Proven {
    pub fn has(&self, pin: &str) -> bool {
        self.current == pin || self.earlier.as_deref() == Some(pin)
    }
}

impl Transcript<'_> {
    /// Signs with the first of the `own` keys, and with the `trusted` one. If none of them is trusted, `code` signs.
    pub fn prove(&self, side: Side, own: &[Secret], trusted: &str, code: Option<&Secret>) -> Pair {
        let Some(current) = own.first() else { return Pair::default() };
        let earlier = own.iter().find(|seed| abbreviate(&pin(seed)) == trusted).or(code);
        let message = self.message(side, key_pair(current).public_key().as_ref());
        let sign = |seed| {
            let key = key_pair(seed);
            KeyProof { key: key.public_key().as_ref().to_vec(), signature: key.sign(&message).as_ref().to_vec() }
        };
        let earlier = earlier.filter(|seed| *seed != current).map(sign);
        Pair { trusted: String::new(), current: Some(sign(current)), earlier }
    }

    /// Returns `None` unless the signature of the current key is valid.
    pub fn verify(&self, side: Side, pair: &Pair) -> Option<Proven> {
        let current = pair.current.as_ref()?;
        let message = self.message(side, &current.key);
        let verify = |proof: &KeyProof| {
            UnparsedPublicKey::new(&ED25519, &proof.key).verify(&message, &proof.signature).ok()?;
            Some(sha256(&proof.key))
        };
        Some(Proven { current: verify(current)?, earlier: pair.earlier.as_ref().and_then(verify) })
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
