//! A site's keys and pairings, and the changes that its administrator makes to them.

use std::collections::BTreeSet;

use prost::Message;
use warren_model::{Pairing, PairingRole, Secret, StandbyRole, UnixMs};

use crate::key::pin;
use crate::statement::{Signed, Statement, pairing_id};

/// The number of its own keys that a site retains, for peers that have not learned of a rotation yet.
pub(crate) const MAX_SITE_KEYS: usize = 16;
/// The number of statements that a site keeps for one hub.
pub(crate) const MAX_KEPT_STATEMENTS: usize = 4096;
const MAX_REMEMBERED_REBUILDS: usize = 4;
const MAX_LOST_MARKS: usize = 4;

/// Everything that a site stores about its keys and pairings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trust {
    /// The site's room domain.
    pub domain: String,
    /// The seeds of the site's keys, newest first.
    pub keys: Vec<Secret>,
    pub ledger: Ledger,
}

/// The part of a [`Trust`] that is not secret. It is stored in this encoding.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Ledger {
    #[prost(message, repeated, tag = "1")]
    pub(crate) records: Vec<Record>,
    /// A random number if the store got its key from a saved identity, and otherwise 0.
    #[prost(fixed32, tag = "2")]
    pub(crate) rebuild: u32,
    /// The pin of the key in the identity that was last saved.
    #[prost(string, tag = "3")]
    pub saved_key: String,
    /// The hash of the last identity that was restored from the manifests.
    #[prost(string, tag = "4")]
    pub applied_identity: String,
    /// The id of the pairing with the hub for which this site stands by.
    #[prost(bytes = "vec", optional, tag = "5")]
    pub(crate) primary: Option<Vec<u8>>,
}

/// One pairing, which a domain and a code identify.
#[derive(Clone, PartialEq, Eq, Message)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Record {
    #[prost(message, required, tag = "1")]
    pub statement: Statement,
    /// The peer's room domain. Empty while the pairing is known only from a statement.
    #[prost(string, tag = "2")]
    pub domain: String,
    /// Whether the peer is this site's hub.
    #[prost(bool, tag = "3")]
    pub is_hub: bool,
    /// The statements that this site keeps for that hub.
    #[prost(message, repeated, tag = "4")]
    pub kept: Vec<Signed>,
    /// Whether a FederationPeer has named the code before.
    #[prost(bool, tag = "5")]
    pub was_declared: bool,
    /// Whether the deletion of that FederationPeer revokes the pairing.
    #[prost(bool, tag = "6")]
    pub ends_with_object: bool,
    /// Whether the peer has accepted a key of this store.
    #[prost(bool, tag = "7")]
    pub has_connected: bool,
    /// The values of [`Ledger::rebuild`] with which the peer has connected, the latest last.
    #[prost(fixed32, repeated, tag = "8")]
    pub rebuilds: Vec<u32>,
    /// The key of that hub, with which this site verifies its statements.
    #[prost(bytes = "vec", tag = "9")]
    pub public_key: Vec<u8>,
    /// The standby that the hub's previous key has named. It applies until a statement of the new key arrives.
    #[prost(message, optional, tag = "10")]
    pub interim_standby: Option<Statement>,
    /// The digest of the statements that the peer, a standby, has confirmed as stored.
    #[prost(fixed64, tag = "11")]
    pub confirmed: u64,
    /// Since when the peer, a standby, has had no FederationPeer, in Unix milliseconds.
    #[prost(uint64, optional, tag = "12")]
    pub undeclared_since: Option<u64>,
    /// A number that both sides derive from their last handshake.
    #[prost(fixed32, tag = "13")]
    pub mark: u32,
    /// The marks that the hub did not remember, the latest last.
    #[prost(fixed32, repeated, tag = "14")]
    pub lost_marks: Vec<u32>,
    /// See [`Statement::continue_past`].
    #[prost(bytes = "vec", repeated, tag = "15")]
    pub key_ids: Vec<Vec<u8>>,
}

impl Record {
    pub fn bind(&mut self, pin: &str, now: UnixMs) -> bool {
        let past = self.statement.continue_past(&self.key_ids);
        let is_new = self.statement.bind(pin, now);
        if is_new {
            self.key_ids = self.statement.continue_past(&past);
            self.void_statements();
        }
        is_new
    }

    /// A hub accepts only statements that its current key has signed.
    fn void_statements(&mut self) {
        self.interim_standby = self.standby();
        self.kept.clear();
        self.public_key.clear();
    }

    pub fn adopt(&mut self, statement: &Statement) {
        let mut merged = self.statement.merge_with_past(statement, &self.key_ids);
        merged.displace(statement);
        merged.displace(&self.statement);
        if merged.pin() != self.statement.pin() {
            self.void_statements();
        }
        self.statement = merged;
    }

    pub fn keep(&mut self, signed: &Signed) {
        let statement = signed.content();
        match self.kept.iter().position(|kept| kept.content().id == statement.id) {
            Some(at) if statement.supersedes(&self.kept[at].content()) => self.kept[at] = signed.clone(),
            None if self.kept.len() < MAX_KEPT_STATEMENTS => self.kept.push(signed.clone()),
            _ => {}
        }
    }

    pub fn fingerprints(&self) -> impl Iterator<Item = u64> {
        self.kept.iter().map(|signed| signed.content().fingerprint())
    }

    /// Compares the hub's mark with this site's. A hub that was restored or rebuilt forgets a mark once. Returns true if
    /// a forgotten one has come back, which takes a second store.
    pub fn compare_mark(&mut self, mark: u32) -> bool {
        if mark == self.mark {
            return false;
        }
        if self.mark != 0 && !self.lost_marks.contains(&self.mark) {
            self.lost_marks.push(self.mark);
        }
        if self.lost_marks.len() > MAX_LOST_MARKS {
            self.lost_marks.remove(0);
        }
        self.lost_marks.contains(&mark)
    }

    /// Records which store the peer runs on. Returns true if that store has returned after another one replaced it.
    pub fn meet(&mut self, rebuild: u32) -> bool {
        let has_returned = self.rebuilds.last() != Some(&rebuild) && self.rebuilds.contains(&rebuild);
        self.rebuilds.retain(|known| *known != rebuild);
        self.rebuilds.push(rebuild);
        if self.rebuilds.len() > MAX_REMEMBERED_REBUILDS {
            self.rebuilds.remove(0);
        }
        has_returned
    }
}

/// A FederationPeer with a pairing.
#[derive(Clone, Debug)]
pub struct Declared {
    pub domain: String,
    pub pairing: Pairing,
    pub standby: Option<StandbyRole>,
    /// The copy of [`Trust::key_of`] that is stored with the object, and so disappears when it is deleted.
    pub object_key: Option<String>,
    /// Whether the store lists the code as redeemed, although the ledger may have no record of it.
    pub is_code_used: bool,
}

/// The state of one pairing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// The code is unused, and valid until this time.
    Invited {
        expires: UnixMs,
    },
    Expired,
    /// The code predates the hub's rebuild, and the site has not connected since. On a standby, the hub has
    /// stated no key for it.
    Awaited,
    Paired,
    Revoked,
}

impl Trust {
    /// The pin of the current key. Empty if the site has none yet.
    pub fn pin(&self) -> String {
        self.keys.first().map_or_default(pin)
    }

    /// Makes `seed` the current key.
    pub fn rotate(&mut self, seed: Secret) {
        self.keys.insert(0, seed);
        self.keys.truncate(MAX_SITE_KEYS);
    }

    /// The value of `spec.auth.pairing.rebuildId` without which this hub redeems no code.
    pub fn rebuild_id(&self) -> Option<String> {
        (self.ledger.rebuild != 0).then(|| format!("rebuild-{:08x}", self.ledger.rebuild))
    }

    /// The pin of the key that this site has stored for a peer.
    pub fn key_of(&self, domain: &str, pairing: &Pairing) -> Option<String> {
        self.record(&pairing_id(domain, &pairing.code))?.statement.pin()
    }

    pub fn standing(&self, domain: &str, pairing: &Pairing, now: UnixMs) -> Standing {
        let statement = self.record(&pairing_id(domain, &pairing.code)).map(|record| &record.statement);
        if pairing.policy.is_revoked || statement.is_some_and(|statement| statement.is_revoked) {
            return Standing::Revoked;
        }
        let PairingRole::Invited { expires } = pairing.role else { return Standing::Paired };
        if statement.is_some_and(|statement| statement.version > 0) {
            Standing::Paired
        } else if self.stands_by() || self.ledger.rebuild != 0 && self.rebuild_id() != pairing.policy.rebuild_id {
            Standing::Awaited
        } else if now >= expires {
            Standing::Expired
        } else {
            Standing::Invited { expires }
        }
    }

    /// The domains of the invited sites whose keys this hub trusts, with or without a FederationPeer.
    pub fn paired_sites(&self) -> BTreeSet<&str> {
        let paired = self.ledger.records.iter().filter(|record| !record.is_hub && record.statement.version > 0);
        paired.map(|record| record.domain.as_str()).filter(|domain| !domain.is_empty()).collect()
    }

    /// Whether a FederationPeer has ever declared a pairing with `domain`.
    pub fn knows(&self, domain: &str) -> bool {
        self.ledger.records.iter().any(|record| record.domain == domain)
    }

    /// Ends every pairing with `domain` for good. Returns false if the site has never had one.
    pub fn revoke(&mut self, domain: &str) -> bool {
        let mut is_known = false;
        for record in self.ledger.records.iter_mut().filter(|record| !domain.is_empty() && record.domain == domain) {
            record.statement.revoke();
            is_known = true;
        }
        is_known
    }

    /// Applies the changes to the objects' keys since the last transaction: a deletion, or a key that the ledger
    /// lacks. The caller must then bring [`Declared::object_key`] up to date.
    pub fn observe(&mut self, peers: &[Declared], now: UnixMs) {
        let mut intact = BTreeSet::new();
        for peer in peers {
            let record = self.entry(&peer.domain, &peer.pairing);
            if let Some(key) = &peer.object_key {
                record.has_connected |= record.bind(key, now);
                intact.insert(record.statement.id.clone());
            } else if peer.is_code_used && !record.is_hub && record.statement.version == 0 {
                record.statement.revoke();
            }
        }
        for record in &mut self.ledger.records {
            if record.ends_with_object && record.statement.version > 0 && !intact.contains(&record.statement.id) {
                record.statement.revoke();
            }
        }
    }

    /// Applies the FederationPeers. A code that is declared for the first time ends the site's other pairings. A
    /// standby leaves that to its hub, because its copies of the manifests may be outdated.
    pub fn declare(&mut self, peers: &[Declared]) {
        let stands_by = self.stands_by();
        for Declared { domain, pairing, .. } in peers {
            let record = self.entry(domain, pairing);
            let is_own = !record.is_hub && !stands_by;
            record.ends_with_object = is_own && !pairing.policy.is_retained;
            let is_new = !std::mem::replace(&mut record.was_declared, true);
            let supersedes = is_new && is_own && !record.statement.is_revoked;
            if pairing.policy.is_revoked {
                record.statement.revoke();
            }
            if supersedes {
                let id = record.statement.id.clone();
                for other in &mut self.ledger.records {
                    if !other.is_hub && other.domain == *domain && other.statement.id != id {
                        other.statement.revoke();
                    }
                }
            }
        }
    }

    pub(crate) fn record(&self, id: &[u8]) -> Option<&Record> {
        self.ledger.records.iter().find(|record| record.statement.id == id)
    }

    pub(crate) fn entry(&mut self, domain: &str, pairing: &Pairing) -> &mut Record {
        let record = self.entry_by_id(&pairing_id(domain, &pairing.code));
        domain.clone_into(&mut record.domain);
        record.is_hub = pairing.is_hub();
        record
    }

    pub(crate) fn entry_by_id(&mut self, id: &[u8]) -> &mut Record {
        let records = &mut self.ledger.records;
        let at = records.iter().position(|record| record.statement.id == id).unwrap_or(records.len());
        if at == records.len() {
            records.push(Record { statement: Statement::new(id.to_vec()), ..Record::default() });
        }
        &mut records[at]
    }
}
