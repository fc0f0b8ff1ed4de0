//! Reads and changes the site's [`Trust`] in the store. The synchronous functions block.
//!
//! Each transaction first applies the stored FederationPeers and the declared identity. No decision therefore depends on
//! whether a node has noticed a change of the configuration.

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use anyhow::Context;
use warren_model::{NamedStandby, Secret};
use warren_pairing::{Declared, Identity, IdentityError, Ledger, Message, Trust, sha256};
use warren_store::accounts::{AccountStore, PairedPeer, Snapshot, Transaction};

use crate::store::StoreUrl;
use crate::{clock, entropy};

/// The result of a transaction.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Stored {
    pub trust: Trust,
    /// The pin of the identity in `spec.identitySecretRef`, or why it is ignored.
    pub declared_identity: Option<Result<String, IdentityError>>,
    /// The standbys that this site's hubs have named, whether or not it accepts them.
    pub standbys: Vec<NamedStandby>,
    /// See [`Trust::undeclared_ships`].
    pub undeclared_ships: BTreeSet<String>,
}

/// Reads [`Stored::standbys`] for a node that starts, so that its rooms can resume with a standby. After a failure, the
/// keyring supplies them later.
pub(crate) async fn standbys(url: StoreUrl, domain: Box<str>) -> Vec<NamedStandby> {
    let read = move || anyhow::Ok(url.accounts()?.read(|read| Draft::new(read, &domain, |_| ()))?.after.standbys);
    let result = tokio::task::spawn_blocking(read).await.map_err(anyhow::Error::from).flatten();
    result.inspect_err(|error| tracing::warn!("cannot read the hub's standby: {error:#}")).unwrap_or_default()
}

/// Applies the configuration.
pub(super) fn refresh(store: &mut AccountStore, domain: &str) -> anyhow::Result<Stored> {
    Ok(transact(store, domain, |_| ())?.0)
}

/// Runs `change` on a `Trust` that has a key. If it changes anything, it runs again with other writers excluded.
pub(crate) fn update<T>(
    store: &mut AccountStore,
    domain: &str,
    change: impl Fn(&mut Trust) -> T,
) -> anyhow::Result<(Stored, T)> {
    let first_key = Secret(entropy::bytes()?);
    transact(store, domain, |trust| {
        if trust.keys.is_empty() {
            trust.rotate(first_key.clone());
        }
        change(trust)
    })
}

pub(crate) fn random_rebuild() -> anyhow::Result<NonZeroU32> {
    Ok(NonZeroU32::new(u32::from_be_bytes(entropy::bytes()?)).unwrap_or(NonZeroU32::MIN))
}

fn transact<T>(
    store: &mut AccountStore,
    domain: &str,
    change: impl Fn(&mut Trust) -> T,
) -> anyhow::Result<(Stored, T)> {
    let mut draft = store.read(|read| Draft::new(read, domain, &change))?;
    if draft.before != draft.after.trust || draft.outdated_rows().next().is_some() {
        draft = store.write(|write| {
            let draft = Draft::new(write, domain, &change)?;
            draft.save(write)?;
            anyhow::Ok(draft)
        })?;
        draft.log();
    }
    Ok((draft.after, draft.result))
}

/// A change that is not stored yet.
struct Draft<T> {
    before: Trust,
    rows: Vec<PairedPeer>,
    after: Stored,
    result: T,
}

impl<T> Draft<T> {
    fn new(read: &mut Snapshot<'_>, domain: &str, change: impl Fn(&mut Trust) -> T) -> anyhow::Result<Self> {
        let ledger = Ledger::decode(&*read.pairing_state()?).context("the table pairing_state is damaged")?;
        let before = Trust { domain: domain.to_owned(), keys: read.pairing_keys()?, ledger };
        let mut rows = read.paired_peers()?;
        // A standby may have a copy of the hub's FederationPeer for itself.
        rows.retain(|row| row.domain != domain);
        let convert = |row: &PairedPeer| Declared {
            domain: row.domain.clone(),
            pairing: row.pairing.clone(),
            standby: row.standby.clone(),
            object_key: row.key.clone(),
            is_code_used: row.is_code_used,
        };
        let peers: Vec<_> = rows.iter().map(convert).collect();
        let mut trust = before.clone();
        trust.observe(&peers, clock::wall());
        let rebuild = random_rebuild()?;
        let declared_identity = read.declared_identity()?.map(|text| restore_once(&mut trust, &text.0, rebuild));
        trust.declare_standby(&peers, clock::wall());
        trust.declare(&peers);
        let result = change(&mut trust);
        trust.declare_standby(&peers, clock::wall());
        trust.declare(&peers);
        let standbys = peers.iter().filter_map(|peer| trust.standby_of(&peer.domain, &peer.pairing)).collect();
        let undeclared_ships = trust.undeclared_ships(&peers);
        Ok(Self { before, rows, after: Stored { trust, declared_identity, standbys, undeclared_ships }, result })
    }

    fn key_of(&self, row: &PairedPeer) -> Option<String> {
        self.after.trust.key_of(&row.domain, &row.pairing)
    }

    fn outdated_rows(&self) -> impl Iterator<Item = &PairedPeer> {
        self.rows.iter().filter(|row| row.has_stale_key || row.key != self.key_of(row))
    }

    fn save(&self, write: &mut Transaction<'_>) -> anyhow::Result<()> {
        if self.after.trust.keys != self.before.keys {
            write.put_pairing_keys(&self.after.trust.keys)?;
        }
        write.put_pairing_state(&self.after.trust.ledger.encode_to_vec())?;
        for row in self.outdated_rows() {
            write.put_peer_key(row, self.key_of(row))?;
        }
        Ok(())
    }

    fn log(&self) {
        let trust = &self.after.trust;
        if trust.rebuild_id() != self.before.rebuild_id() {
            tracing::info!(key = trust.pin(), rebuild_id = trust.rebuild_id(), "restored the site's identity");
        }
        for row in self.outdated_rows() {
            if let Some(key) = self.key_of(row) {
                tracing::info!(domain = row.domain, key, "stored the key of a paired site");
            }
        }
        for domain in self.before.paired_sites().difference(&trust.paired_sites()) {
            tracing::warn!(domain, "a pairing has ended permanently; the site needs a new code to return");
        }
    }
}

/// A reference that stays in the manifests must not undo a later rotation.
fn restore_once(trust: &mut Trust, text: &str, rebuild: NonZeroU32) -> Result<String, IdentityError> {
    let identity = Identity::parse(text, &trust.domain)?;
    let hash = sha256(text.as_bytes());
    if trust.ledger.applied_identity != hash {
        trust.restore(&identity, rebuild)?;
        trust.ledger.applied_identity = hash;
    }
    Ok(identity.pin())
}
