//! Reconciles the statements of a hub and a site over one authenticated connection.
//!
//! The site keeps its own statement, and those about the fleet's revocations and rotations. If the digest in its
//! handshake matches, nothing is sent. Otherwise the hub asks for its inventory, and each side sends what the other lacks.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost::Message;
use warren_model::Secret;

use crate::key::{public_key, sha256};
use crate::statement::{Signed, Statement};
use crate::trust::{MAX_KEPT_STATEMENTS, Record, Trust};

/// A site that rotates its key incessantly must not fill the links of the others. They catch up when they reconnect.
const MAX_ROTATIONS_PER_SESSION: u32 = 4;

/// The content of a `statements` frame.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Statements {
    #[prost(message, optional, tag = "1")]
    pub(crate) statement: Option<Signed>,
    #[prost(bool, tag = "2")]
    wants_inventory: bool,
    #[prost(message, optional, tag = "3")]
    inventory: Option<Inventory>,
    #[prost(fixed64, repeated, tag = "4")]
    wanted: Vec<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Inventory {
    #[prost(fixed64, repeated, tag = "1")]
    fingerprints: Vec<u64>,
}

pub(crate) fn digest(fingerprints: impl Iterator<Item = u64>) -> u64 {
    fingerprints.fold(0, u64::wrapping_add)
}

/// One side of an authenticated connection.
#[derive(Debug)]
pub struct Session {
    keys: SessionKeys,
    role: Role,
}

#[derive(Clone, Debug)]
struct SessionKeys {
    record: Vec<u8>,
    own: Secret,
    peer: String,
}

impl SessionKeys {
    fn are_current(&self, trust: &Trust) -> bool {
        trust.keys.first() == Some(&self.own)
            && trust.record(&self.record).is_some_and(|record| record.statement.pin().as_ref() == Some(&self.peer))
    }
}

#[derive(Debug)]
enum Role {
    Hub(Hub),
    Site(Site),
}

#[derive(Debug, Default)]
struct Hub {
    /// The fingerprints that the site has or was sent. `None` until its inventory arrives, and for release 0.2.0.
    held: Option<BTreeSet<u64>>,
    request: Option<Statements>,
    /// The number of requested statements that have not arrived.
    expected: usize,
    /// How often each pairing's statement was sent.
    sent: BTreeMap<Vec<u8>, u32>,
}

#[derive(Debug)]
struct Site {
    hub: String,
    hub_key: Vec<u8>,
    owes_inventory: bool,
    requested: VecDeque<Signed>,
}

/// A verified statement that has to be stored.
#[derive(Clone, Debug)]
pub struct Update {
    keys: SessionKeys,
    signed: Signed,
}

impl Update {
    pub fn apply(&self, trust: &mut Trust) {
        if !self.keys.are_current(trust) {
            return;
        }
        let record = trust.entry_by_id(&self.keys.record);
        if record.is_hub {
            record.keep(&self.signed);
        } else {
            let statement = self.signed.content();
            trust.entry_by_id(&statement.id).adopt(&statement);
        }
    }
}

impl Session {
    pub(crate) fn with_hub(record: &Record, own: &Secret, hub_key: Vec<u8>) -> Self {
        let keys = SessionKeys { record: record.statement.id.clone(), own: own.clone(), peer: sha256(&hub_key) };
        let site = Site { hub: record.domain.clone(), hub_key, owes_inventory: false, requested: VecDeque::new() };
        Self { keys, role: Role::Site(site) }
    }

    pub(crate) fn with_site(trust: &Trust, record: Vec<u8>, own: &Secret, peer: String, reported: Option<u64>) -> Self {
        let all: BTreeSet<_> = statements_for(trust, &record).into_iter().map(Statement::fingerprint).collect();
        let mut hub = Hub::default();
        match reported {
            None => {}
            Some(0) => hub.held = Some(BTreeSet::new()),
            Some(reported) if reported == digest(all.iter().copied()) => hub.held = Some(all),
            Some(_) => hub.request = Some(Statements { wants_inventory: true, ..Statements::default() }),
        }
        Self { keys: SessionKeys { record, own: own.clone(), peer }, role: Role::Hub(hub) }
    }

    /// False once either side's key is replaced or the pairing is revoked. The connection must then close.
    pub fn is_valid(&self, trust: &Trust) -> bool {
        self.keys.are_current(trust)
    }

    /// Handles a frame from the peer. It ignores a statement that the hub's current key has not signed.
    pub fn receive(&mut self, trust: &Trust, frame: Statements) -> Option<Update> {
        match &mut self.role {
            Role::Hub(hub) => {
                if let (None, Some(inventory)) = (&hub.held, frame.inventory) {
                    hub.compare(trust, inventory);
                }
                let signed = frame.statement.as_ref()?;
                hub.expected = hub.expected.checked_sub(1)?;
                signed.verify(&trust.domain, &public_key(&self.keys.own))?;
            }
            Role::Site(site) => {
                site.owes_inventory |= frame.wants_inventory;
                if !frame.wanted.is_empty() {
                    let wanted = BTreeSet::from_iter(frame.wanted);
                    let mut requested = trust.record(&self.keys.record)?.kept.clone();
                    requested.retain(|signed| wanted.contains(&signed.content().fingerprint()));
                    requested.sort_by_cached_key(|signed| !signed.content().is_revoked);
                    site.requested = requested.into();
                }
                frame.statement.as_ref()?.verify(&site.hub, &site.hub_key)?;
            }
        }
        Some(Update { keys: self.keys.clone(), signed: frame.statement? })
    }

    /// Takes the next frame for the peer. After `None`, there is nothing until a frame arrives or `trust` changes.
    pub fn poll(&mut self, trust: &Trust) -> Option<Statements> {
        let signed = match &mut self.role {
            Role::Hub(hub) if hub.request.is_some() => return hub.request.take(),
            Role::Hub(hub) => hub.take_missing(trust, &self.keys.record)?.sign(&trust.domain, &self.keys.own),
            Role::Site(site) if site.owes_inventory => {
                site.owes_inventory = false;
                let kept = &trust.record(&self.keys.record)?.kept;
                let fingerprints = kept.iter().map(|signed| signed.content().fingerprint()).collect();
                return Some(Statements { inventory: Some(Inventory { fingerprints }), ..Statements::default() });
            }
            Role::Site(site) => site.requested.pop_front()?,
        };
        Some(Statements { statement: Some(signed), ..Statements::default() })
    }
}

impl Hub {
    fn compare(&mut self, trust: &Trust, inventory: Inventory) {
        let held: BTreeSet<_> = inventory.fingerprints.into_iter().take(MAX_KEPT_STATEMENTS).collect();
        let known = trust.ledger.records.iter().map(|record| record.statement.fingerprint()).collect();
        let wanted: Vec<_> = held.difference(&known).copied().collect();
        self.expected = wanted.len();
        self.request = (!wanted.is_empty()).then(|| Statements { wanted, ..Statements::default() });
        self.held = Some(held);
    }

    fn take_missing<'a>(&mut self, trust: &'a Trust, site: &[u8]) -> Option<&'a Statement> {
        let held = self.held.as_mut()?;
        statements_for(trust, site).into_iter().find(|statement| {
            let sent = self.sent.entry(statement.id.clone()).or_default();
            let is_due =
                (statement.is_revoked || *sent < MAX_ROTATIONS_PER_SESSION) && held.insert(statement.fingerprint());
            *sent += u32::from(is_due);
            is_due
        })
    }
}

/// The statements that the site with the pairing `site` should keep, the most important first.
fn statements_for<'a>(trust: &'a Trust, site: &[u8]) -> Vec<&'a Statement> {
    let invited = trust.ledger.records.iter().filter(|record| !record.is_hub).map(|record| &record.statement);
    let mut statements: Vec<_> = invited.filter(|it| it.id == site || it.is_revoked || it.version > 1).collect();
    statements.sort_by_key(|statement| (statement.id != site, !statement.is_revoked));
    statements.truncate(MAX_KEPT_STATEMENTS);
    statements
}
