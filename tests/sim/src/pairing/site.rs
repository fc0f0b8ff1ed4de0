//! One site's store, and a connection between two of them.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use warren_model::{Pairing, Secret, UnixMs};
use warren_pairing::{Handshake, Identity, Ledger, Message, Refusal, Session, Statements, Trust, code_seed};

use crate::rng::Rng;

/// A connection that needs more frames than this does not converge.
pub(super) const MAX_FRAMES: u64 = 1000;

#[derive(Clone)]
pub(super) struct Site {
    pub trust: Trust,
    /// The checker's own record of the revoked codes and replaced keys that this store must know of, as pins.
    pub ended: BTreeSet<String>,
}

pub(super) fn random_key(rng: &mut Rng) -> Secret {
    code_seed(&rng.bits().to_string())
}

impl Site {
    pub fn new(domain: &str, rng: &mut Rng) -> Self {
        let trust = Trust { domain: domain.to_owned(), keys: vec![random_key(rng)], ledger: Ledger::default() };
        Self { trust, ended: BTreeSet::new() }
    }

    /// Restores the identity that was taken from `saved`.
    pub fn restore(&mut self, saved: &Self, rng: &mut Rng) -> anyhow::Result<()> {
        let rebuild = NonZeroU32::MIN.saturating_add(u32::try_from(rng.bits() >> 33)?);
        self.trust.restore(&Identity::parse(&saved.trust.identity(), &self.trust.domain)?, rebuild)?;
        self.ended.extend(saved.ended.iter().cloned());
        Ok(())
    }
}

/// The two FederationPeers of one code.
#[derive(Clone)]
pub(super) struct Code {
    pub at_hub: Pairing,
    pub at_ship: Pairing,
}

pub(super) struct Link {
    pub at_hub: Session,
    at_ship: Session,
}

impl Link {
    pub fn open(hub: &mut Site, ship: &mut Site, code: &Code, now: UnixMs) -> Result<Self, Refusal> {
        let binding = code_seed(&now.0.to_string()).0;
        let dialler = Handshake::new(&ship.trust, &hub.trust.domain, &code.at_ship, binding);
        let acceptor = Handshake::new(&hub.trust, &ship.trust.domain, &code.at_hub, binding);
        // The statements of an earlier key or code are void.
        if !hub.trust.stands_by() && ship.trust.key_of(&hub.trust.domain, &code.at_ship) != Some(hub.trust.pin()) {
            ship.ended.clear();
        }
        let challenge = acceptor.challenge(&hub.trust, &dialler.request(&ship.trust));
        let (response, at_ship) = dialler.respond(&mut ship.trust, &challenge, now)?;
        let at_hub = acceptor.admit(&mut hub.trust, &response, false, now)?.session;
        dialler.complete(&mut ship.trust);
        Ok(Self { at_hub, at_ship })
    }

    pub fn is_open(&self, hub: &Site, ship: &Site) -> bool {
        self.at_hub.is_valid(&hub.trust) && self.at_ship.is_valid(&ship.trust)
    }

    /// Carries up to `frames` frames. Returns whether both sides have fallen silent on an open link.
    pub fn carry(&mut self, hub: &mut Site, ship: &mut Site, frames: u64, rng: &mut Rng) -> bool {
        for _ in 0..frames {
            if !self.is_open(hub, ship) {
                break;
            }
            let mut ends = [(&mut self.at_hub, &mut hub.trust), (&mut self.at_ship, &mut ship.trust)];
            rng.shuffle(&mut ends);
            let [first, second] = &mut ends;
            if !carry_frame(first, second) && !carry_frame(second, first) {
                return true;
            }
        }
        false
    }
}

type End<'a> = (&'a mut Session, &'a mut Trust);

fn carry_frame((sender, from): &mut End<'_>, (receiver, to): &mut End<'_>) -> bool {
    let Some(frame) = sender.poll(from) else { return false };
    let frame = Statements::decode(&*frame.encode_to_vec()).expect("an encoded frame decodes");
    if let Some(update) = receiver.receive(to, frame) {
        update.apply(to);
    }
    true
}
