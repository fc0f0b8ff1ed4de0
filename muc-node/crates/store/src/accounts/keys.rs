//! The keys of pairing. Like accounts, they belong to no shard, and any node may write them.
//!
//! A peer's key is a column of its FederationPeer's row, so every release deletes it together with that object.

use serde::{Deserialize, Serialize};
use warren_model::{Body, ObjectKind, Secret};

use super::{Snapshot, Transaction};
use crate::StoreError;
use crate::sql::{Columns, Field, Statement};

type Result<T> = std::result::Result<T, StoreError>;

/// The number of its own keys that a site retains, for peers that have not learned of a rotation yet.
const MAX_SITE_KEYS: usize = 16;

/// The key with which a paired peer has last authenticated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerKey {
    /// The peer's room domain.
    pub domain: String,
    /// The pin of the pairing code. The key is void once the FederationPeer names another code.
    pub code: String,
    /// The pin of the key.
    pub pin: String,
}

fn corrupt(error: impl std::fmt::Display) -> StoreError {
    StoreError::Corrupt(format!("a FederationPeer or its key: {error}"))
}

impl Snapshot<'_> {
    /// The seeds of the keys with which this site authenticates, newest first.
    pub fn pairing_keys(&mut self) -> Result<Vec<Secret>> {
        self.query(Statement::new("SELECT seed FROM pairing_key ORDER BY id DESC", []), Columns::get)
    }

    /// The keys of all paired peers. An object that has replaced another one of the same name has none.
    pub fn peer_keys(&mut self) -> Result<Vec<PeerKey>> {
        let sql = "SELECT peer_key FROM object WHERE kind = ?1 AND peer_key_uid = uid ORDER BY namespace, name";
        let keys: Vec<String> = self.query(Statement::new(sql, [ObjectKind::FederationPeer.value()]), Columns::get)?;
        keys.iter().map(|key| serde_json::from_str(key).map_err(corrupt)).collect()
    }

    /// Whether a key has ever been stored for the pairing code with this pin.
    pub fn is_code_used(&mut self, code: &str) -> Result<bool> {
        Ok(self.count(Statement::new("SELECT count(*) FROM used_code WHERE code = ?1", [code.into()]))? > 0)
    }
}

impl Transaction<'_> {
    /// Makes `seed` this site's newest key.
    pub fn add_pairing_key(&mut self, seed: &Secret) -> Result<()> {
        let id = self.next_id();
        self.execute("INSERT INTO pairing_key (id, seed) VALUES (?1, ?2)", [id.into(), seed.value()])?;
        self.execute(
            "DELETE FROM pairing_key WHERE id NOT IN (SELECT id FROM pairing_key ORDER BY id DESC LIMIT ?1)",
            [MAX_SITE_KEYS.into()],
        )
    }

    /// Stores a peer's key, and marks its code as used. Returns false if no FederationPeer has that domain and code.
    pub fn put_peer_key(&mut self, key: &PeerKey) -> Result<bool> {
        let kind = ObjectKind::FederationPeer;
        let statement = Statement::new("SELECT uid, body FROM object WHERE kind = ?1", [kind.value()]);
        let peers: Vec<(String, String)> = self.query(statement, |c| Ok((c.get()?, c.get()?)))?;
        for (uid, body) in peers {
            if let Body::Peer(peer) = serde_json::from_str(&body).map_err(corrupt)?
                && *peer.domain == key.domain
                && peer.streams.pairing.is_some_and(|pairing| *pairing.code == key.code)
            {
                self.execute(
                    "UPDATE object SET peer_key = ?3, peer_key_uid = uid WHERE kind = ?1 AND uid = ?2",
                    [kind.value(), uid.value(), serde_json::to_string(key).map_err(corrupt)?.value()],
                )?;
                self.execute("INSERT INTO used_code (code) VALUES (?1) ON CONFLICT DO NOTHING", [key.code.value()])?;
                return Ok(true);
            }
        }
        Ok(false)
    }
}
