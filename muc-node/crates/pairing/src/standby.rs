//! A hub's standby, as the hub, the standby and the other sites see it.
//!
//! The hub names the standby in the statement about its pairing, so a rotation or a revocation applies to both. The
//! standby trusts exactly the keys in the hub's statements. It never binds one itself, which would fork their history.

use std::collections::BTreeSet;
use std::time::Duration;

use warren_model::{Endpoint, NamedStandby, Pairing, StandbyRole, UnixMs};

use crate::session::{digest, statements_for};
use crate::statement::{Appointment, Signed, Statement, pairing_id};
use crate::trust::{Declared, MAX_KEPT_STATEMENTS, Record, Standing, Trust};

/// How long a standby stays named without its FederationPeer. If a hub's namespace is deleted, its nodes outlive that
/// object briefly, and must not take the standby away just before the sites need it.
const REMOVAL_GRACE: Duration = Duration::from_mins(2);
/// Bounds the pairings that a standby collects over all keys of its hub.
const MAX_MIRRORED_RECORDS: usize = 2 * MAX_KEPT_STATEMENTS;
const MAX_ADDRESSES: usize = 4;

impl Record {
    /// The statement about the standby of this record's hub.
    pub(crate) fn standby(&self) -> Option<Statement> {
        if self.statement.is_revoked {
            return None;
        }
        if self.kept.is_empty() {
            return self.interim_standby.clone();
        }
        self.kept
            .iter()
            .map(Signed::content)
            .filter(Statement::is_standby)
            .max_by(|a, b| a.appointment.cmp(&b.appointment))
    }

    /// The pin of the key of that standby, if it is `domain`.
    pub(crate) fn standby_key(&self, domain: &str) -> Option<String> {
        let statement = self.standby()?;
        if statement.appointment.as_ref()?.domain == domain { statement.pin() } else { None }
    }

    /// Brings the appointment in line with the site's FederationPeer.
    fn appoint(&mut self, peer: Option<&Declared>, now: UnixMs) {
        if peer.is_none() && self.statement.is_standby() {
            let since = UnixMs(*self.undeclared_since.get_or_insert(now.0));
            if since <= now && now.since(since) < REMOVAL_GRACE {
                return;
            }
        }
        self.undeclared_since = None;
        let current = self.statement.appointment.clone().unwrap_or_default();
        let mut next = Appointment { serial: current.serial, ..Appointment::default() };
        if let Some(Declared { domain, standby: Some(StandbyRole::Standby { addresses }), .. }) = peer {
            next.domain.clone_from(domain);
            next.addresses = addresses.iter().map(ToString::to_string).collect();
        }
        if next != current {
            next.serial = current.serial.saturating_add(1).max(now.0);
            self.statement.appointment = Some(next);
        }
    }
}

impl Trust {
    /// Applies `spec.standby` and `spec.standsBy`. `peers` must be all paired FederationPeers.
    pub fn declare_standby(&mut self, peers: &[Declared], now: UnixMs) {
        let is_primary = |peer: &&Declared| {
            peer.standby == Some(StandbyRole::Primary)
                && self.standing(&peer.domain, &peer.pairing, now) != Standing::Revoked
        };
        self.ledger.primary = peers.iter().find(is_primary).map(id_of);
        if self.stands_by() {
            return self.mirror();
        }
        let ids: Vec<_> = peers.iter().map(id_of).collect();
        for record in self.ledger.records.iter_mut().filter(|record| !record.is_hub && record.statement.version > 0) {
            let at = ids.iter().position(|id| *id == record.statement.id);
            record.appoint(at.map(|at| &peers[at]), now);
        }
    }

    /// Whether this site is a standby.
    pub fn stands_by(&self) -> bool {
        self.ledger.primary.is_some()
    }

    pub(crate) fn primary(&self) -> Option<&Record> {
        self.record(self.ledger.primary.as_ref()?)
    }

    /// On a standby, takes over the hub's statements. Its own revocations stay.
    pub(crate) fn mirror(&mut self) {
        let Some(primary) = self.primary() else { return };
        let statements: Vec<_> = primary.kept.iter().map(Signed::content).collect();
        for statement in statements {
            if self.ledger.records.len() < MAX_MIRRORED_RECORDS || self.record(&statement.id).is_some() {
                let record = self.entry_by_id(&statement.id);
                if !record.is_hub && !record.statement.is_revoked {
                    record.statement = statement;
                    record.statement.appointment = None;
                }
            }
        }
    }

    /// The standby that this site's hub has named.
    pub fn standby_of(&self, hub: &str, pairing: &Pairing) -> Option<NamedStandby> {
        let Appointment { domain, addresses, .. } =
            self.record(&pairing_id(hub, &pairing.code))?.standby()?.appointment?;
        let endpoints: Vec<_> = addresses.iter().filter_map(|at| Endpoint::parse(at)).take(MAX_ADDRESSES).collect();
        let is_valid = is_domain(&domain) && !endpoints.is_empty();
        is_valid.then(|| NamedStandby { hub: hub.into(), code: pairing.code.clone(), domain: domain.into(), endpoints })
    }

    /// On a hub: the domain of its standby, and whether that site has confirmed every statement as stored.
    pub fn standby_confirmation(&self) -> Option<(&str, bool)> {
        let named = self.ledger.records.iter().filter(|record| record.statement.is_standby());
        let record = named.max_by_key(|record| &record.statement.appointment)?;
        let statements = statements_for(self.own_statements(), &record.statement);
        let is_confirmed = record.confirmed == digest(statements.into_iter().map(Statement::fingerprint));
        Some((&record.statement.appointment.as_ref()?.domain, is_confirmed))
    }

    /// On a standby: the domains of the hub's sites that have no FederationPeer with their current code here.
    pub fn undeclared_ships(&self, peers: &[Declared]) -> BTreeSet<String> {
        let Some(primary) = self.primary() else { return BTreeSet::new() };
        let declared: BTreeSet<_> = peers.iter().map(id_of).collect();
        let stated = primary.kept.iter().filter_map(|signed| self.record(&signed.content().id));
        let missing = stated.filter(|record| record.statement.version > 0 && !declared.contains(&record.statement.id));
        missing.map(|record| record.domain.clone()).filter(|domain| !domain.is_empty()).collect()
    }

    /// The statements about the sites that this one has invited.
    pub(crate) fn own_statements(&self) -> impl Iterator<Item = &Statement> {
        self.ledger.records.iter().filter(|record| !record.is_hub).map(|record| &record.statement)
    }
}

fn id_of(peer: &Declared) -> Vec<u8> {
    pairing_id(&peer.domain, &peer.pairing.code)
}

/// Whether a name from the hub has the form of `spec.domain`.
pub(crate) fn is_domain(text: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len()) && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    };
    text.len() <= 253 && text.split('.').all(is_label)
}
