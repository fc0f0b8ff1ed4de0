//! The keys of pairing. Like accounts, they belong to no shard, and any node may write them.
//!
//! One row holds the state of all pairings. A peer's key is also a column of its FederationPeer's row. Its
//! disappearance shows that the object was deleted or replaced.

use serde::{Deserialize, Serialize};
use warren_model::{Body, ObjectKind, Pairing, SavedIdentity, Secret, StandbyRole};

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Field, Statement, Value};

type Result<T> = std::result::Result<T, StoreError>;

/// A FederationPeer with a pairing.
#[derive(Clone, Debug)]
pub struct PairedPeer {
    uid: String,
    /// The peer's room domain.
    pub domain: String,
    /// The value of `spec.auth.pairing`.
    pub pairing: Pairing,
    /// The peer's part in a fleet with a standby. A suspended standby has none.
    pub standby: Option<StandbyRole>,
    /// The pin in the object's row. An object that has replaced another one of the same name has none.
    pub key: Option<String>,
    /// Whether the row holds the key of another code or domain instead.
    pub has_stale_key: bool,
    /// Whether the table `used_code` lists the code.
    pub is_code_used: bool,
}

/// The content of the column `peer_key`.
#[derive(Serialize, Deserialize)]
struct PeerKey {
    domain: String,
    code: String,
    pin: String,
}

fn corrupt(error: impl std::fmt::Display) -> StoreError {
    StoreError::Corrupt(format!("a configuration object or its key: {error}"))
}

impl Snapshot<'_> {
    /// The seeds of the keys with which this site authenticates, newest first.
    pub fn pairing_keys(&mut self) -> Result<Vec<Secret>> {
        self.query(Statement::new("SELECT seed FROM pairing_key ORDER BY id DESC", []), Columns::get)
    }

    /// The encoded state of all pairings. It is empty at first.
    pub fn pairing_state(&mut self) -> Result<Vec<u8>> {
        Ok(self.query(Statement::new("SELECT body FROM pairing_state", []), Columns::get)?.pop().unwrap_or_default())
    }

    /// The FederationPeers that have a pairing.
    pub fn paired_peers(&mut self) -> Result<Vec<PairedPeer>> {
        let used: Vec<String> = self.query(Statement::new("SELECT code FROM used_code", []), Columns::get)?;
        let sql = "SELECT uid, body, CASE WHEN peer_key_uid = uid THEN peer_key END FROM object WHERE kind = ?1 \
                   ORDER BY namespace, name";
        let statement = Statement::new(sql, [ObjectKind::FederationPeer.value()]);
        let rows: Vec<(String, String, Option<String>)> =
            self.query(statement, |c| Ok((c.get()?, c.get()?, c.get()?)))?;
        let mut peers = Vec::new();
        for (uid, body, column) in rows {
            let Body::Peer(peer) = serde_json::from_str(&body).map_err(corrupt)? else { continue };
            let domain = peer.domain.to_string();
            let standby = if peer.suspended && peer.is_standby() { None } else { peer.standby };
            let Some(pairing) = peer.streams.pairing else { continue };
            let key: Option<PeerKey> = column.as_deref().map(serde_json::from_str).transpose().map_err(corrupt)?;
            let key = key.filter(|key| key.domain == domain && key.code == *pairing.code).map(|key| key.pin);
            let has_stale_key = column.is_some() && key.is_none();
            let is_code_used = used.iter().any(|code| **code == *pairing.code);
            peers.push(PairedPeer { uid, domain, pairing, standby, key, has_stale_key, is_code_used });
        }
        Ok(peers)
    }

    /// The identity that the MucService refers to.
    pub fn declared_identity(&mut self) -> Result<Option<SavedIdentity>> {
        // The filter spares other sites the parsing of a body that may hold thousands of accounts.
        let sql = r#"SELECT body FROM object WHERE kind = ?1 AND body LIKE '%"identity"%'"#;
        let bodies: Vec<String> = self.query(Statement::new(sql, [ObjectKind::MucService.value()]), Columns::get)?;
        match bodies.first().map(|body| serde_json::from_str(body)).transpose().map_err(corrupt)? {
            Some(Body::Service(service)) => Ok(service.identity),
            _ => Ok(None),
        }
    }
}

impl Transaction<'_> {
    /// Replaces this site's keys. `seeds` starts with the newest.
    pub fn put_pairing_keys(&mut self, seeds: &[Secret]) -> Result<()> {
        self.execute("DELETE FROM pairing_key", [])?;
        for seed in seeds.iter().rev() {
            let id = self.next_id();
            self.execute("INSERT INTO pairing_key (id, seed) VALUES (?1, ?2)", [id.into(), seed.value()])?;
        }
        Ok(())
    }

    /// Replaces the state of all pairings.
    pub fn put_pairing_state(&mut self, state: &[u8]) -> Result<()> {
        let sql =
            "INSERT INTO pairing_state (id, body) VALUES (1, ?1) ON CONFLICT (id) DO UPDATE SET body = excluded.body";
        self.execute(sql, [Value::Bytes(state.into())])
    }

    /// Sets or clears the pin in a peer's row.
    pub fn put_peer_key(&mut self, peer: &PairedPeer, pin: Option<String>) -> Result<()> {
        let kind = ObjectKind::FederationPeer;
        let Some(pin) = pin else {
            let sql = "UPDATE object SET peer_key = NULL, peer_key_uid = NULL WHERE kind = ?1 AND uid = ?2";
            return self.execute(sql, [kind.value(), peer.uid.value()]);
        };
        let key = PeerKey { domain: peer.domain.clone(), code: peer.pairing.code.to_string(), pin };
        self.execute(
            "UPDATE object SET peer_key = ?3, peer_key_uid = uid WHERE kind = ?1 AND uid = ?2",
            [kind.value(), peer.uid.value(), serde_json::to_string(&key).map_err(corrupt)?.value()],
        )
    }
}
