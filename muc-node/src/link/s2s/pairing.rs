//! Authenticates paired sites within the handshake of the compact link (docs/protocol-compact.md).
//!
//! Each site trusts one key of the other: at first the one that its FederationPeer names, and later the one in the
//! store. A site signs with its current key, and also with the trusted one if that differs. The same step thus redeems
//! a pairing code and completes a rotation.

pub(crate) mod keyring;
mod proof;

use anyhow::{Context, bail};
use warren_compact::Pair;
use warren_model::{Pairing, PairingRole, UnixMs};
use warren_store::accounts::PeerKey;

use self::keyring::Keys;
use self::proof::{Proven, Side, Transcript, abbreviate};
use super::Shared;
use super::certificates::ChannelBinding;
use super::failures::NotAuthenticated;

/// Why a hub refuses a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    UnknownKey,
    Expired,
    Used,
    Revoked,
}

impl Refusal {
    /// The cause, as the status of both sites shows it.
    pub fn text(self) -> &'static str {
        match self {
            Self::UnknownKey => "it has neither the paired key nor the current pairing code",
            Self::Expired => "its pairing code has expired",
            Self::Used => "its pairing code has already been used with another key",
            Self::Revoked => "its pairing was revoked, and a pairing code works only once",
        }
    }
}

/// One side's state during one handshake.
pub(super) struct Exchange<'a> {
    shared: &'a Shared,
    domain: &'a str,
    pairing: &'a Pairing,
    keys: Keys,
    transcript: Transcript<'a>,
}

impl<'a> Exchange<'a> {
    /// Reads the keys from the store, because another node may just have changed them.
    pub async fn begin(
        shared: &'a Shared,
        domain: &'a str,
        pairing: &'a Pairing,
        binding: ChannelBinding,
    ) -> anyhow::Result<Self> {
        let binding = binding.signed.context("paired sites need TLS 1.3")?;
        let transcript = if pairing.is_hub() {
            Transcript { binding, hub: domain, site: &shared.domain }
        } else {
            Transcript { binding, hub: &shared.domain, site: domain }
        };
        Ok(Self { shared, domain, pairing, keys: shared.keyring.run(Keys::read).await?, transcript })
    }

    /// The pin of the peer's key that this site trusts.
    fn trusted(&self) -> &str {
        self.keys.of_peer(self.domain, self.pairing).unwrap_or(match &self.pairing.role {
            PairingRole::Invited { .. } => &self.pairing.code,
            PairingRole::Hub { key, .. } => key,
        })
    }

    /// The joining site's first frame.
    pub fn request(&self) -> Pair {
        Pair { trusted: abbreviate(self.trusted()).to_owned(), ..Pair::default() }
    }

    /// This site's proof, in response to the peer's frame.
    pub fn prove(&self, request: &Pair) -> Pair {
        match &self.pairing.role {
            PairingRole::Invited { .. } => Pair {
                trusted: self.request().trusted,
                ..self.transcript.prove(Side::Hub, &self.keys.own, &request.trusted, None)
            },
            PairingRole::Hub { code_seed, .. } => {
                self.transcript.prove(Side::Site, &self.keys.own, &request.trusted, Some(code_seed))
            }
        }
    }

    /// Verifies the hub's proof, and stores the hub's key if it is new.
    pub async fn verify_hub(&self, pair: &Pair) -> anyhow::Result<()> {
        let Some(proven) = self.transcript.verify(Side::Hub, pair).filter(|proven| proven.has(self.trusted())) else {
            bail!(NotAuthenticated("the server does not have the hub's key".to_owned()));
        };
        if proven.current != self.trusted() {
            let key = self.peer_key(&proven);
            self.shared.keyring.run(move |store| Ok(store.write(|write| write.put_peer_key(&key))?)).await?;
            tracing::info!(domain = self.domain, key = proven.current, "stored the key of a paired site");
        }
        Ok(())
    }

    /// Verifies an invited site's proof, and stores the site's key if it is new.
    pub async fn verify_site(&self, pair: &Pair) -> anyhow::Result<Result<(), Refusal>> {
        let PairingRole::Invited { expires } = self.pairing.role else { return Ok(Err(Refusal::UnknownKey)) };
        let proven = self.transcript.verify(Side::Site, pair);
        let Some(proven) = proven.filter(|proven| proven.has(self.trusted()) || proven.has(&self.pairing.code)) else {
            return Ok(Err(Refusal::UnknownKey));
        };
        if self.keys.of_peer(self.domain, self.pairing) == Some(&proven.current) {
            return Ok(Ok(()));
        }
        let key = self.peer_key(&proven);
        let pin = key.pin.clone();
        let verdict = self.shared.keyring.run(move |store| store.write(|write| bind(write, &key, &proven, expires)));
        Ok(verdict.await?.inspect(|()| {
            tracing::info!(domain = self.domain, key = pin, "stored the key of a paired site");
        }))
    }

    fn peer_key(&self, proven: &Proven) -> PeerKey {
        PeerKey { domain: self.domain.to_owned(), code: self.pairing.code.to_string(), pin: proven.current.clone() }
    }
}

/// Decides within the transaction, so that only one of two sites that race with the same code is accepted.
fn bind(
    write: &mut warren_store::accounts::Transaction<'_>,
    key: &PeerKey,
    proven: &Proven,
    expires: UnixMs,
) -> anyhow::Result<Result<(), Refusal>> {
    let bound = write.peer_keys()?.into_iter().find(|bound| bound.domain == key.domain && bound.code == key.code);
    match bound {
        Some(bound) if proven.has(&bound.pin) => {}
        _ if !proven.has(&key.code) => return Ok(Err(Refusal::UnknownKey)),
        Some(_) => return Ok(Err(Refusal::Used)),
        None if write.is_code_used(&key.code)? => return Ok(Err(Refusal::Revoked)),
        None if crate::clock::wall() >= expires => return Ok(Err(Refusal::Expired)),
        None => {}
    }
    Ok(if write.put_peer_key(key)? { Ok(()) } else { Err(Refusal::UnknownKey) })
}
