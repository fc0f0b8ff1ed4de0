//! What a hub states about one pairing, and the order of such statements.

use std::cmp::Reverse;

use data_encoding::HEXLOWER;
use prost::Message;
use warren_model::{Secret, UnixMs};

use crate::key::{hash, is_signed, sign};

/// Bounds a statement, because a site can rotate its key at will. Beyond it, only the version orders statements.
const MAX_HISTORY_ENTRIES: usize = 52;
pub(crate) const MAX_REPLACED_KEYS: usize = 4;
/// The start of a key's hash that identifies it once it is replaced.
const KEY_ID_BYTES: usize = 16;
const FIRST_ROTATED_VERSION: u64 = 2;
/// Leaves room for further fields, within the size of a frame before authentication.
const MAX_STATEMENT_BYTES: usize = 1024;

/// Identifies a pairing without revealing the site to the other sites.
pub(crate) fn pairing_id(domain: &str, code: &str) -> Vec<u8> {
    hash::<16>(format!("{domain}\0{code}").as_bytes()).to_vec()
}

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Statement {
    #[prost(bytes = "vec", tag = "1")]
    pub id: Vec<u8>,
    /// The hash of the trusted key. Empty before the first connection, and after a revocation.
    #[prost(bytes = "vec", tag = "2")]
    key: Vec<u8>,
    /// The number of keys that the pairing has had. See also [`Self::displace`].
    #[prost(uint64, tag = "3")]
    pub version: u64,
    /// When each of them was accepted, in Unix milliseconds.
    #[prost(uint64, repeated, tag = "4")]
    history: Vec<u64>,
    #[prost(bool, tag = "5")]
    pub is_revoked: bool,
    /// Present if the site is or was the hub's standby.
    #[prost(message, optional, tag = "6")]
    pub appointment: Option<Appointment>,
    /// The ids of the preceding keys, newest first.
    #[prost(bytes = "vec", repeated, tag = "7")]
    replaced: Vec<Vec<u8>>,
}

/// Makes a site the hub's standby, or with no addresses withdraws that.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(crate) struct Appointment {
    /// Rises with each change. It is at least the time of that change, in Unix milliseconds.
    #[prost(uint64, tag = "1")]
    pub serial: u64,
    #[prost(string, tag = "2")]
    pub domain: String,
    #[prost(string, repeated, tag = "3")]
    pub addresses: Vec<String>,
}

impl Statement {
    pub fn new(id: Vec<u8>) -> Self {
        Self { id, ..Self::default() }
    }

    pub fn pin(&self) -> Option<String> {
        (!self.key.is_empty()).then(|| HEXLOWER.encode(&self.key))
    }

    pub fn is_standby(&self) -> bool {
        self.appointment.as_ref().is_some_and(|appointment| !appointment.addresses.is_empty())
    }

    /// Whether every site keeps this statement, and not only the standby and the site that it is about.
    pub fn concerns_fleet(&self) -> bool {
        self.is_revoked || self.version >= FIRST_ROTATED_VERSION || self.appointment.is_some()
    }

    /// Makes this statement, which has won against `other`, reach all the sites that keep `other`.
    pub fn displace(&mut self, other: &Self) {
        if other.concerns_fleet() && !self.concerns_fleet() {
            self.version = FIRST_ROTATED_VERSION;
        }
    }

    /// Trusts `pin` from now on. Returns whether that is a change.
    pub fn bind(&mut self, pin: &str, now: UnixMs) -> bool {
        let Ok(key) = HEXLOWER.decode(pin.as_bytes()) else { return false };
        if self.is_revoked || self.key == key {
            return false;
        }
        self.replaced = self.key_ids().take(MAX_REPLACED_KEYS).map(Vec::from).collect();
        self.key = key;
        self.version = self.version.saturating_add(1);
        if self.history.len() < MAX_HISTORY_ENTRIES {
            self.history.push(now.0);
        }
        true
    }

    pub fn revoke(&mut self) {
        *self = Self { is_revoked: true, ..Self::new(self.id.clone()) };
    }

    /// A total order. A revocation is final, and a statement outranks those that it continues. If a hub has forgotten a
    /// change and accepted another, the earlier one wins: the holder of a replaced key can only come later.
    fn outranks(&self, other: &Self) -> bool {
        let rank = |it: &Self| {
            (it.is_revoked, it.history.iter().copied().map(Reverse).collect::<Vec<_>>(), it.version, it.key.clone())
        };
        (rank(self), &self.appointment) > (rank(other), &other.appointment)
    }

    /// The statement that follows from both. A hub that has forgotten a key accepts it again at another time, so two
    /// histories conflict only after their last common key.
    pub fn merge(&self, other: &Self) -> Self {
        let candidates = [Some(other.clone()), self.rebase(other), other.rebase(self)];
        candidates.into_iter().flatten().fold(self.clone(), |best, next| if next.outranks(&best) { next } else { best })
    }

    /// Like [`Self::merge`], if `past` is the result of [`Self::continue_past`] for this statement.
    pub fn merge_with_past(&self, other: &Self, past: &[Vec<u8>]) -> Self {
        let replaced = self.continue_past(past).into_iter().skip(1).collect();
        let mut merged = Self { replaced, ..self.clone() }.merge(other);
        merged.replaced.truncate(MAX_REPLACED_KEYS);
        merged
    }

    /// The ids of all keys, newest first. `past` is an earlier result, and supplies those for which a statement has no
    /// space.
    pub fn continue_past(&self, past: &[Vec<u8>]) -> Vec<Vec<u8>> {
        let Some(oldest) = self.key_ids().last() else { return Vec::new() };
        let older = past.iter().skip_while(|id| *id != oldest).skip(1).cloned();
        self.key_ids().map(Vec::from).chain(older).take(self.history.len().max(self.key_ids().count())).collect()
    }

    /// Whether a site keeps this statement instead of `other`. Only the hub can sign a merged one.
    pub fn supersedes(&self, other: &Self) -> bool {
        if self.key == other.key { self.outranks(other) } else { self.merge(other).key == self.key }
    }

    /// This statement, with the history of `base` up to their last common key.
    fn rebase(&self, base: &Self) -> Option<Self> {
        if self.history.len().max(base.history.len()) + MAX_REPLACED_KEYS >= MAX_HISTORY_ENTRIES {
            return None;
        }
        let (added, dropped) =
            self.key_ids().enumerate().find_map(|(at, id)| Some((at, base.key_ids().position(|it| it == id)?)))?;
        let common = &base.history[..base.history.len().checked_sub(dropped)?];
        let history = [common, &self.history[self.history.len().checked_sub(added)?..]].concat();
        let ids = self.key_ids().take(added).chain(base.key_ids().skip(dropped));
        let replaced = ids.skip(1).take(MAX_REPLACED_KEYS).map(Vec::from).collect();
        Some(Self { version: history.len() as u64, history, replaced, ..self.clone() })
    }

    /// The ids of the current key and the replaced ones, newest first.
    fn key_ids(&self) -> impl Iterator<Item = &[u8]> {
        self.key.get(..KEY_ID_BYTES).into_iter().chain(self.replaced.iter().map(Vec::as_slice))
    }

    pub fn fingerprint(&self) -> u64 {
        u64::from_be_bytes(hash(&self.encode_to_vec()))
    }

    pub fn sign(&self, hub: &str, seed: &Secret) -> Signed {
        let statement = self.encode_to_vec();
        Signed { signature: sign(seed, &signed_message(hub, &statement)), statement }
    }
}

/// A statement stays encoded, so that a site preserves the fields that it does not know.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Signed {
    #[prost(bytes = "vec", tag = "1")]
    statement: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    signature: Vec<u8>,
}

impl Signed {
    pub fn verify(&self, hub: &str, public_key: &[u8]) -> Option<Statement> {
        let is_valid = self.statement.len() <= MAX_STATEMENT_BYTES
            && is_signed(public_key, &signed_message(hub, &self.statement), &self.signature);
        if is_valid { Statement::decode(&*self.statement).ok() } else { None }
    }

    /// The content of a statement that was verified before it was stored.
    pub fn content(&self) -> Statement {
        Statement::decode(&*self.statement).unwrap_or_default()
    }
}

fn signed_message(hub: &str, statement: &[u8]) -> Vec<u8> {
    [format!("warren-statement/1\0{hub}\0").as_bytes(), statement].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each entry is a key, and the time at which the hub has accepted it.
    fn statement(history: &[(u8, u64)]) -> Statement {
        let mut statement = Statement::new(vec![1]);
        for &(key, time) in history {
            statement.bind(&HEXLOWER.encode(&[key; 32]), UnixMs(time));
        }
        statement
    }

    #[test]
    fn histories_conflict_only_after_their_last_common_key() {
        let check = |winner: &[(u8, u64)], loser: &[(u8, u64)], merged: &[(u8, u64)]| {
            let [winner, loser, merged] = [winner, loser, merged].map(statement);
            assert!(winner.supersedes(&loser) && !loser.supersedes(&winner));
            for (a, b) in [(&winner, &loser), (&loser, &winner), (&merged, &winner), (&merged, &loser)] {
                assert_eq!(a.merge(b), merged);
            }
        };
        // Key 2 was accepted twice, and is replaced.
        check(&[(1, 10), (2, 30), (3, 40)], &[(1, 10), (2, 20)], &[(1, 10), (2, 20), (3, 40)]);
        // Its thief has rotated it too, but later.
        check(&[(1, 10), (2, 30), (3, 40)], &[(1, 10), (2, 20), (9, 50)], &[(1, 10), (2, 20), (3, 40)]);
        // The thief of key 1 never had key 2.
        check(&[(1, 10), (2, 20)], &[(1, 10), (8, 30), (9, 40)], &[(1, 10), (2, 20)]);
        // A site has returned to an earlier key.
        check(&[(1, 10), (2, 20), (1, 30)], &[(1, 10), (2, 20)], &[(1, 10), (2, 20), (1, 30)]);
    }

    #[test]
    fn first_key_that_wins_against_a_rotation_reaches_the_sites_that_keep_it() {
        let first = statement(&[(2, 10)]);
        let rotated = statement(&[(1, 20), (2, 20)]);
        for (stored, received) in [(&first, &rotated), (&rotated, &first)] {
            let mut record = crate::trust::Record { statement: stored.clone(), ..Default::default() };
            record.adopt(received);
            assert!(record.statement.concerns_fleet() && record.statement.supersedes(&rotated));
            assert_eq!(record.statement.history, [10]);
        }
    }

    #[test]
    fn key_that_was_accepted_twice_stays_replaced_after_many_rotations() {
        let earlier = statement(&[(1, 10), (2, 20)]);
        let mut record = crate::trust::Record { statement: statement(&[(1, 10)]), ..Default::default() };
        for key in 2..30 {
            record.bind(&HEXLOWER.encode(&[key; 32]), UnixMs(100 + u64::from(key)));
        }
        assert_eq!(record.statement.merge(&earlier), earlier, "the statement alone has lost the common key");
        record.adopt(&earlier);
        assert_eq!(record.statement.key, [29; 32]);
        assert!(record.statement.supersedes(&earlier));
    }
}
