//! Reconciles the statements of a hub and a site over one authenticated connection.
//!
//! The site keeps its own statement, and those about the fleet's revocations and rotations. If the digest in its
//! handshake matches, nothing is sent. Otherwise the hub asks for its inventory, and each side sends what the other lacks.
//! Every site also keeps the statement about the standby. The standby keeps all, and confirms them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost::Message;
use warren_model::Secret;

use crate::key::public_key;
use crate::standby::is_domain;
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
    /// For the standby: the room domain of the site in `statement`.
    #[prost(string, optional, tag = "5")]
    site: Option<String>,
    /// From the standby: the digest of the statements in its store.
    #[prost(fixed64, optional, tag = "6")]
    stored: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct Inventory {
    #[prost(fixed64, repeated, tag = "1")]
    fingerprints: Vec<u64>,
}

pub(crate) fn digest(fingerprints: impl Iterator<Item = u64>) -> u64 {
    fingerprints.fold(0, u64::wrapping_add)
}

/// The hub whose statements a session carries.
#[derive(Clone, Debug)]
pub(crate) struct Issuer {
    domain: String,
    public_key: Vec<u8>,
    /// The id of the pairing with that hub. `None` if this site is the hub.
    record: Option<Vec<u8>>,
}

impl Issuer {
    fn of(hub: &Record) -> Self {
        Self { domain: hub.domain.clone(), public_key: hub.public_key.clone(), record: Some(hub.statement.id.clone()) }
    }

    /// The hub of the sites that connect to this one.
    pub fn of_ships(trust: &Trust) -> Self {
        match trust.primary() {
            Some(primary) => Self::of(primary),
            None => Self { domain: trust.domain.clone(), public_key: public_key(&trust.keys[0]), record: None },
        }
    }

    /// An earlier key may have been stolen, so its statements are void.
    pub fn has_signed(&self, signed: &Signed) -> bool {
        signed.verify(&self.domain, &self.public_key).is_some()
    }

    /// Merges a verified statement.
    pub fn merge(&self, trust: &mut Trust, signed: &Signed) {
        let Some(id) = &self.record else {
            let statement = signed.content();
            return trust.entry_by_id(&statement.id).adopt(&statement);
        };
        let record = trust.entry_by_id(id);
        if record.public_key == self.public_key {
            record.keep(signed);
            trust.mirror();
        }
    }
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
    /// The peer's domain, if it is the standby of the hub in `record`.
    standby: Option<String>,
    own: Secret,
    peer: String,
    issuer: Issuer,
}

impl SessionKeys {
    fn are_current(&self, trust: &Trust) -> bool {
        let Some(record) = trust.record(&self.record) else { return false };
        let pin = match &self.standby {
            Some(domain) => record.standby_key(domain),
            None => record.statement.pin(),
        };
        trust.keys.first() == Some(&self.own)
            && pin.as_ref() == Some(&self.peer)
            && (record.is_hub || trust.ledger.primary == self.issuer.record)
    }
}

#[derive(Debug)]
enum Role {
    /// A standby has this role towards the ships, but only collects statements.
    Hub(Hub),
    Site(Site),
}

#[derive(Debug, Default)]
struct Hub {
    /// The fingerprints that the site has or was sent. `None` until its inventory arrives.
    held: Option<BTreeSet<u64>>,
    request: Option<Statements>,
    /// The number of requested statements that have not arrived.
    expected: usize,
    /// How often each pairing's statement was sent.
    sent: BTreeMap<Vec<u8>, u32>,
}

#[derive(Debug, Default)]
struct Site {
    owes_inventory: bool,
    requested: VecDeque<Signed>,
    /// The last digest that this site, a standby, has confirmed.
    confirmed: Option<u64>,
}

/// A verified statement, or a standby's confirmation, that has to be stored.
#[derive(Clone, Debug)]
pub struct Update {
    keys: SessionKeys,
    change: Change,
}

#[derive(Clone, Debug)]
enum Change {
    Statement { signed: Signed, site: Option<String> },
    Confirmation(u64),
}

impl Update {
    pub fn apply(&self, trust: &mut Trust) {
        if !self.keys.are_current(trust) {
            return;
        }
        match &self.change {
            Change::Confirmation(digest) => trust.entry_by_id(&self.keys.record).confirmed = *digest,
            Change::Statement { signed, site } => {
                self.keys.issuer.merge(trust, signed);
                let id = signed.content().id;
                if let Some(site) = site
                    && trust.ledger.primary.as_ref() == Some(&self.keys.record)
                    && trust.record(&id).is_some_and(|record| record.domain.is_empty())
                {
                    trust.entry_by_id(&id).domain.clone_from(site);
                }
            }
        }
    }
}

impl Session {
    /// `peer` is the pin of the hub in `record`, or that of its `standby`.
    pub(crate) fn with_hub(record: &Record, standby: Option<String>, own: &Secret, peer: String) -> Self {
        let issuer = Issuer::of(record);
        let keys = SessionKeys { record: record.statement.id.clone(), standby, own: own.clone(), peer, issuer };
        Self { keys, role: Role::Site(Site::default()) }
    }

    pub(crate) fn with_site(trust: &Trust, site: &Statement, own: &Secret, reported: u64) -> Self {
        let all: BTreeSet<_> =
            statements_for(known(trust).iter(), site).into_iter().map(Statement::fingerprint).collect();
        let mut hub = Hub::default();
        if reported == 0 {
            hub.held = Some(BTreeSet::new());
        } else if reported == digest(all.iter().copied()) {
            hub.held = Some(all);
        } else {
            hub.request = Some(Statements { wants_inventory: true, ..Statements::default() });
        }
        let peer = site.pin().unwrap_or_default();
        let issuer = Issuer::of_ships(trust);
        Self {
            keys: SessionKeys { record: site.id.clone(), standby: None, own: own.clone(), peer, issuer },
            role: Role::Hub(hub),
        }
    }

    /// False once either side's key is replaced or the pairing is revoked. The connection must then close.
    pub fn is_valid(&self, trust: &Trust) -> bool {
        self.keys.are_current(trust)
    }

    /// Handles a frame from the peer. It ignores a statement that the hub's current key has not signed.
    pub fn receive(&mut self, trust: &Trust, frame: Statements) -> Option<Update> {
        let record = trust.record(&self.keys.record)?;
        match &mut self.role {
            Role::Hub(hub) => {
                if let (None, Some(inventory)) = (&hub.held, frame.inventory) {
                    hub.compare(trust, inventory);
                }
                if let Some(digest) = frame.stored
                    && record.statement.is_standby()
                {
                    return Some(Update { keys: self.keys.clone(), change: Change::Confirmation(digest) });
                }
                frame.statement.as_ref()?;
                hub.expected = hub.expected.checked_sub(1)?;
            }
            Role::Site(site) => {
                site.owes_inventory |= frame.wants_inventory;
                if !frame.wanted.is_empty() {
                    let wanted = BTreeSet::from_iter(frame.wanted);
                    let mut requested = record.kept.clone();
                    requested.retain(|signed| wanted.contains(&signed.content().fingerprint()));
                    requested.sort_by_cached_key(|signed| !signed.content().is_revoked);
                    site.requested = requested.into();
                }
            }
        }
        let signed = frame.statement.filter(|signed| self.keys.issuer.has_signed(signed))?;
        let site = frame.site.filter(|domain| is_domain(domain) && *domain != trust.domain);
        Some(Update { keys: self.keys.clone(), change: Change::Statement { signed, site } })
    }

    /// Takes the next frame for the peer. After `None`, there is nothing until a frame arrives or `trust` changes.
    pub fn poll(&mut self, trust: &Trust) -> Option<Statements> {
        let record = trust.record(&self.keys.record)?;
        let mut frame = Statements::default();
        match &mut self.role {
            Role::Hub(hub) if hub.request.is_some() || trust.stands_by() => return hub.request.take(),
            Role::Hub(hub) => {
                let statement = hub.take_missing(trust, &record.statement)?;
                frame.statement = Some(statement.sign(&trust.domain, &self.keys.own));
                if record.statement.is_standby() {
                    frame.site = trust.record(&statement.id).map(|record| record.domain.clone());
                }
            }
            Role::Site(site) if site.owes_inventory => {
                site.owes_inventory = false;
                frame.inventory = Some(Inventory { fingerprints: record.fingerprints().collect() });
            }
            Role::Site(site)
                if site.requested.is_empty() && trust.ledger.primary.as_ref() == Some(&self.keys.record) =>
            {
                frame.stored = Some(digest(record.fingerprints()));
                if std::mem::replace(&mut site.confirmed, frame.stored) == frame.stored {
                    return None;
                }
            }
            Role::Site(site) => frame.statement = Some(site.requested.pop_front()?),
        }
        Some(frame)
    }
}

impl Hub {
    fn compare(&mut self, trust: &Trust, inventory: Inventory) {
        let held: BTreeSet<_> = inventory.fingerprints.into_iter().take(MAX_KEPT_STATEMENTS).collect();
        let known = known(trust).iter().map(Statement::fingerprint).collect();
        let wanted: Vec<_> = held.difference(&known).copied().collect();
        self.expected = wanted.len();
        self.request = (!wanted.is_empty()).then(|| Statements { wanted, ..Statements::default() });
        self.held = Some(held);
    }

    fn take_missing<'a>(&mut self, trust: &'a Trust, site: &Statement) -> Option<&'a Statement> {
        let held = self.held.as_mut()?;
        statements_for(trust.own_statements(), site).into_iter().find(|statement| {
            let sent = self.sent.entry(statement.id.clone()).or_default();
            let is_exempt = statement.is_revoked || statement.appointment.is_some() || site.is_standby();
            let is_due = (is_exempt || *sent < MAX_ROTATIONS_PER_SESSION) && held.insert(statement.fingerprint());
            *sent = sent.saturating_add(u32::from(is_due));
            is_due
        })
    }
}

/// The statements by which this site, a hub or a standby, admits others.
fn known(trust: &Trust) -> Vec<Statement> {
    match trust.primary() {
        Some(primary) => primary.kept.iter().map(Signed::content).collect(),
        None => trust.own_statements().cloned().collect(),
    }
}

/// The statements that `site` should keep, the most important first. The standby leads, because the first statement of
/// a new key ends [`Record::interim_standby`].
pub(crate) fn statements_for<'a>(all: impl Iterator<Item = &'a Statement>, site: &Statement) -> Vec<&'a Statement> {
    let is_kept = |it: &&Statement| it.id == site.id || it.concerns_fleet() || site.is_standby() && it.version > 0;
    let mut statements: Vec<_> = all.filter(is_kept).collect();
    statements.sort_by_key(|statement| (!statement.is_standby(), statement.id != site.id, !statement.is_revoked));
    statements.truncate(MAX_KEPT_STATEMENTS);
    statements
}
