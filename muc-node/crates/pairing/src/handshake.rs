//! The steps with which a site and its hub authenticate each other (docs/internals/protocol-compact.md).
//!
//! Each side trusts one key of the other: at first the one that its FederationPeer names, and later the stored one. A
//! side signs with its current key, and also with the trusted one if that differs. The same step thus redeems a pairing
//! code and completes a rotation.
//!
//! A standby takes the hub's side. Both ends then trust the keys in the hub's statements, and neither stores a new one.

use warren_model::{Pairing, PairingRole, Secret, UnixMs};

use crate::key::hash;
use crate::proof::{Pair, Side, Transcript, abbreviate};
use crate::session::{Issuer, Session, digest};
use crate::statement::pairing_id;
use crate::trust::{Standing, Trust};

/// Why a handshake fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    UnknownKey,
    Expired,
    Used,
    Revoked,
    Forgotten,
    Duplicate,
    UnknownHub,
    HubRevoked,
    Unstated,
    UnknownStandby,
}

impl Refusal {
    /// The cause, as the status of both sites shows it.
    pub fn text(self) -> &'static str {
        match self {
            Self::UnknownKey => "it has neither the paired key nor the current pairing code",
            Self::Expired => "its pairing code has expired",
            Self::Used => "its pairing code has already been used with another key",
            Self::Revoked => "its pairing was revoked, and a pairing code works only once",
            Self::Forgotten => "the hub was rebuilt, and cannot tell whether its pairing code has been used",
            Self::Duplicate => "another site with the same identity is connected",
            Self::UnknownHub => "the server does not have the hub's key",
            Self::Unstated => "it does not have the key that the hub has stated for its pairing",
            Self::UnknownStandby => "the server does not have the key that the hub has stated for its standby",
            Self::HubRevoked => "this site has revoked its pairing with the hub",
        }
    }
}

/// A site that the hub has accepted.
#[derive(Debug)]
pub struct Admitted {
    pub session: Session,
    /// Whether the site alternates between two stores.
    pub has_twin: bool,
}

/// One side of one handshake. A step that changes the [`Trust`] must be stored before its result is sent, even if it
/// fails.
#[derive(Clone, Debug)]
pub struct Handshake {
    domain: String,
    peer: String,
    pairing: Pairing,
    keys: Vec<Secret>,
    binding: [u8; 32],
}

impl Handshake {
    /// `binding` is unique to the connection, and `trust` must have a key.
    pub fn new(trust: &Trust, peer: &str, pairing: &Pairing, binding: [u8; 32]) -> Self {
        let domain = trust.domain.clone();
        Self { domain, peer: peer.to_owned(), pairing: pairing.clone(), keys: trust.keys.clone(), binding }
    }

    /// Step 1, on the site.
    pub fn request(&self, trust: &Trust) -> Pair {
        Pair { trusted: abbreviate(&self.trusted(trust)).to_owned(), ..Pair::default() }
    }

    /// Step 2, on the hub.
    pub fn challenge(&self, trust: &Trust, request: &Pair) -> Pair {
        Pair {
            trusted: self.request(trust).trusted,
            mark: Some(trust.record(&pairing_id(&self.peer, &self.pairing.code)).map_or(0, |record| record.mark)),
            ..self.transcript().prove(Side::Hub, &self.keys, &request.trusted, None)
        }
    }

    /// Step 3, on the site. The session starts once the hub has accepted the response.
    pub fn respond(&self, trust: &mut Trust, challenge: &Pair, now: UnixMs) -> Result<(Pair, Session), Refusal> {
        let (hub, code_seed, unknown) = match &self.pairing.role {
            PairingRole::Hub { code_seed, .. } => (&*self.peer, Some(code_seed), Refusal::UnknownHub),
            PairingRole::StandbyOf { hub } => (&**hub, None, Refusal::UnknownStandby),
            PairingRole::Invited { .. } => return Err(Refusal::UnknownHub),
        };
        if trust.standing(hub, &self.pairing, now) == Standing::Revoked {
            return Err(Refusal::HubRevoked);
        }
        let transcript = self.transcript();
        let trusted = self.trusted(trust);
        let proven = transcript.verify(Side::Hub, challenge).filter(|proven| proven.has(&trusted)).ok_or(unknown)?;
        let mut response = transcript.prove(Side::Site, &self.keys, &challenge.trusted, code_seed);
        response.rebuild = trust.ledger.rebuild;

        let record = trust.entry(hub, &self.pairing);
        let session = if hub == self.peer {
            record.bind(&proven.current, now);
            record.public_key = proven.public_key;
            response.skipped = transcript.prove_skipped(&self.keys, &challenge.trusted);
            response.has_met_twin = challenge.mark.is_some_and(|mark| record.compare_mark(mark));
            Session::with_hub(record, None, &self.keys[0], proven.current)
        } else {
            Session::with_hub(record, Some(self.peer.clone()), &self.keys[0], trusted)
        };
        response.digest = Some(digest(record.fingerprints()));
        let own_id = pairing_id(&self.domain, &self.pairing.code);
        if let Some(signed) = record.kept.iter().find(|signed| signed.content().id == own_id)
            && let Some(stated) = signed.content().pin()
            && abbreviate(&stated) != challenge.trusted
        {
            response.statement = Some(signed.clone());
            response.stated = transcript.prove(Side::Site, &self.keys, abbreviate(&stated), None).earlier;
        }
        Ok((response, session))
    }

    /// Step 4, on the hub. `is_connected` tells whether the hub already has a link to the site.
    pub fn admit(
        &self,
        trust: &mut Trust,
        response: &Pair,
        is_connected: bool,
        now: UnixMs,
    ) -> Result<Admitted, Refusal> {
        let proven = self.transcript().verify(Side::Site, response).ok_or(Refusal::UnknownKey)?;
        let issuer = Issuer::of_ships(trust);
        if let Some(signed) = response.statement.as_ref().filter(|signed| issuer.has_signed(signed)) {
            issuer.merge(trust, signed);
        }
        let stands_by = trust.stands_by();
        match trust.standing(&self.peer, &self.pairing, now) {
            Standing::Paired if proven.has(&self.trusted(trust)) => {}
            Standing::Revoked if stands_by => return Err(Refusal::Revoked),
            _ if stands_by => return Err(Refusal::Unstated),
            _ if !proven.has(&self.pairing.code) => return Err(Refusal::UnknownKey),
            Standing::Paired => return Err(Refusal::Used),
            Standing::Revoked => return Err(Refusal::Revoked),
            Standing::Awaited => return Err(Refusal::Forgotten),
            Standing::Expired => return Err(Refusal::Expired),
            Standing::Invited { .. } => {}
        }
        let trusted = trust.key_of(&self.peer, &self.pairing).unwrap_or_default();
        let record = trust.entry(&self.peer, &self.pairing);
        let mut has_new_key = false;
        if !stands_by {
            // A lost store may have accepted a skipped key. Its statement would win against a history without that key.
            for key in proven.keys_after(&trusted).into_iter().rev() {
                has_new_key |= record.bind(key, now);
            }
        }
        if is_connected && !has_new_key && record.rebuilds.last().is_some_and(|last| *last != response.rebuild) {
            return Err(Refusal::Duplicate);
        }
        record.has_connected = true;
        record.mark = self.mark();
        let has_twin = record.meet(response.rebuild);
        let statement = record.statement.clone();
        Ok(Admitted {
            session: Session::with_site(trust, &statement, &self.keys[0], response.digest.unwrap_or_default()),
            has_twin,
        })
    }

    /// Step 5, on the site, after the hub has accepted it.
    pub fn complete(&self, trust: &mut Trust) {
        if matches!(self.pairing.role, PairingRole::Hub { .. }) {
            let record = trust.entry(&self.peer, &self.pairing);
            record.has_connected = true;
            record.mark = self.mark();
        }
    }

    fn mark(&self) -> u32 {
        u32::from_be_bytes(hash(&self.binding))
    }

    /// The pin of the peer's key that this side trusts.
    fn trusted(&self, trust: &Trust) -> String {
        trust.key_of(&self.peer, &self.pairing).unwrap_or_else(|| match &self.pairing.role {
            PairingRole::StandbyOf { hub } => {
                let record = trust.record(&pairing_id(hub, &self.pairing.code));
                record.and_then(|record| record.standby_key(&self.peer)).unwrap_or_default()
            }
            PairingRole::Invited { .. } => self.pairing.code.to_string(),
            PairingRole::Hub { key, .. } => key.to_string(),
        })
    }

    fn transcript(&self) -> Transcript<'_> {
        if self.pairing.is_hub() {
            Transcript { binding: self.binding, hub: &self.peer, site: &self.domain }
        } else {
            Transcript { binding: self.binding, hub: &self.domain, site: &self.peer }
        }
    }
}
