//! The state of one direction of a connection. The sender and the receiver each hold a copy, and change it in the same
//! way for each frame.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::binary::Id;
use crate::error::DecodeError;

const MAX_TEMPLATES: usize = 256;
const MAX_ROUTES: usize = 256;
const MAX_SENDERS: usize = 2048;
const MAX_WORDS: usize = 256;
/// The capacity of the id table.
pub const MAX_IDS: usize = 4096;
/// A frame may reference only this many of the newest ids, as the frame's sender counts them.
pub const ID_WINDOW: u64 = 1024;

pub const MAX_TEMPLATE_BYTES: usize = 4096;
/// The maximum size of a localpart, a nickname, a word or a register's value.
pub const MAX_ENTRY_BYTES: usize = 256;
/// The last millisecond of the year 9999, after which XEP-0082 has no notation.
pub const MAX_TIME_MS: u64 = 253_402_300_799_999;

pub const UNKNOWN_ENTRY: DecodeError = DecodeError::Malformed("a reference names no table entry");

/// A string that a table and its index share.
pub type Key = Arc<[u8]>;

/// A ring buffer with an index. Entries are numbered from 0, and entry `n` occupies slot `n % CAPACITY`.
pub struct Table<K, V, const CAPACITY: usize> {
    slots: Vec<(K, V)>,
    numbers: BTreeMap<K, u64>,
    count: u64,
}

impl<K, V, const CAPACITY: usize> Default for Table<K, V, CAPACITY> {
    fn default() -> Self {
        Self { slots: Vec::new(), numbers: BTreeMap::new(), count: 0 }
    }
}

impl<K: Ord + Clone, V, const CAPACITY: usize> Table<K, V, CAPACITY> {
    #[expect(clippy::cast_possible_truncation, reason = "the remainder is below CAPACITY")]
    fn slot_of(number: u64) -> usize {
        (number % CAPACITY as u64) as usize
    }

    /// The number of entries that have ever been inserted.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Adds an entry and returns its slot. In a full table, it replaces the oldest entry.
    pub fn insert(&mut self, key: K, value: V) -> usize {
        let slot = Self::slot_of(self.count);
        if let Some(entry) = self.slots.get_mut(slot) {
            let (evicted, _) = std::mem::replace(entry, (key.clone(), value));
            // The index names a newer entry if the same key was inserted again.
            if self.slot(&evicted) == Some(slot) {
                self.numbers.remove(&evicted);
            }
        } else {
            self.slots.push((key.clone(), value));
        }
        self.numbers.insert(key, self.count);
        self.count += 1;
        slot
    }

    /// The number of the newest entry with this key.
    pub fn number<Q: Ord + ?Sized>(&self, key: &Q) -> Option<u64>
    where
        K: Borrow<Q>,
    {
        self.numbers.get(key).copied()
    }

    /// The slot of the newest entry with this key.
    pub fn slot<Q: Ord + ?Sized>(&self, key: &Q) -> Option<usize>
    where
        K: Borrow<Q>,
    {
        self.number(key).map(Self::slot_of)
    }

    pub fn key(&self, slot: usize) -> Result<&K, DecodeError> {
        self.slots.get(slot).map(|(key, _)| key).ok_or(UNKNOWN_ENTRY)
    }

    /// The key of entry `number`, unless that entry has been evicted.
    pub fn key_by_number(&self, number: u64) -> Result<&K, DecodeError> {
        if number >= self.count || self.count - number > CAPACITY as u64 {
            return Err(UNKNOWN_ENTRY);
        }
        self.key(Self::slot_of(number))
    }
}

pub type Ids = Table<Id, (), MAX_IDS>;
pub type Words = Table<Key, (), MAX_WORDS>;

/// A named value that a template can read without an operand. The discriminant is its letter in a template.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Register {
    /// The route's bare `from` address. Read-only.
    Room = b'r',
    /// The route's bare `to` address. Read-only.
    Peer = b'p',
    /// The resource of the sender's `from` address. Read-only.
    Nick = b'n',
    /// The sender's real JID.
    User = b'u',
    /// The sender's `xml:lang`.
    Language = b'l',
    /// The route's session.
    Session = b's',
    /// The route's newest sequence id.
    Sequence = b'q',
    /// The value that `Sequence` had before its last store. Read-only.
    Previous = b'o',
    /// The `id` attribute of the stanza.
    StanzaId = b'i',
}

impl Register {
    pub fn from_letter(letter: u8) -> Option<Self> {
        use Register::{Language, Nick, Peer, Previous, Room, Sequence, Session, StanzaId, User};
        [Room, Peer, Nick, User, Language, Session, Sequence, Previous, StanzaId]
            .into_iter()
            .find(|register| *register as u8 == letter)
    }
}

/// The registers of a pair of bare addresses, which are usually two federated rooms.
#[derive(Default)]
pub struct Route {
    session: Vec<u8>,
    sequence: Vec<u8>,
    previous: Vec<u8>,
    /// The base of the next time delta, in milliseconds since the Unix epoch.
    clock: u64,
}

/// The registers of one `from` address on a route, which is usually an occupant.
#[derive(Default)]
pub struct Sender {
    user: Vec<u8>,
    language: Vec<u8>,
}

/// The tables of one direction.
#[derive(Default)]
pub struct Tables {
    pub templates: Table<Key, (), MAX_TEMPLATES>,
    /// Keyed by the bare `from` and `to` addresses.
    pub routes: Table<(Key, Key), Route, MAX_ROUTES>,
    /// Keyed by the route's slot and the nickname.
    pub senders: Table<(usize, Key), Sender, MAX_SENDERS>,
    /// Words that rooms write: domains, addresses of rooms and the prefixes of ping ids.
    pub addresses: Words,
    /// Words that clients write: entity capabilities (XEP-0115). They are kept apart, so that a client cannot test
    /// whether an address is in the table.
    pub capabilities: Words,
    pub ids: Ids,
    /// The number of the last referenced id of the opposite direction, which is the base of the next such reference.
    pub id_cursor: u64,
    stanza_id: Vec<u8>,
}

/// The sender and the route of the current stanza. Both slots are occupied, because tables never shrink.
#[derive(Clone, Copy)]
pub struct Scope {
    sender: usize,
    route: usize,
}

impl Tables {
    pub fn scope(&self, sender: usize) -> Result<Scope, DecodeError> {
        let (route, _) = *self.senders.key(sender)?;
        self.routes.key(route)?;
        Ok(Scope { sender, route })
    }

    /// The word table that `letter` names in a template.
    pub fn words(&mut self, letter: u8) -> Option<&mut Words> {
        match letter {
            b'a' => Some(&mut self.addresses),
            b'c' => Some(&mut self.capabilities),
            _ => None,
        }
    }

    pub fn load(&self, scope: Scope, register: Register) -> &[u8] {
        let ((room, peer), route) = &self.routes.slots[scope.route];
        let ((_, nick), sender) = &self.senders.slots[scope.sender];
        match register {
            Register::Room => room,
            Register::Peer => peer,
            Register::Nick => nick,
            Register::User => &sender.user,
            Register::Language => &sender.language,
            Register::Session => &route.session,
            Register::Sequence => &route.sequence,
            Register::Previous => &route.previous,
            Register::StanzaId => &self.stanza_id,
        }
    }

    /// Sets a register. Returns `false` and changes nothing if the register is read-only or the value is too long.
    pub fn store(&mut self, scope: Scope, register: Register, value: &[u8]) -> bool {
        if value.len() > MAX_ENTRY_BYTES {
            return false;
        }
        let (_, route) = &mut self.routes.slots[scope.route];
        let (_, sender) = &mut self.senders.slots[scope.sender];
        let target = match register {
            Register::Room | Register::Peer | Register::Nick | Register::Previous => return false,
            Register::User => &mut sender.user,
            Register::Language => &mut sender.language,
            Register::Session => &mut route.session,
            Register::Sequence => {
                route.previous = std::mem::take(&mut route.sequence);
                &mut route.sequence
            }
            Register::StanzaId => &mut self.stanza_id,
        };
        *target = value.to_vec();
        true
    }

    pub fn clock(&mut self, scope: Scope) -> &mut u64 {
        &mut self.routes.slots[scope.route].1.clock
    }
}

/// The escaped bare address with this localpart, which may be empty.
pub fn bare_address(localpart: &[u8], domain: &str) -> Key {
    let mut address = localpart.to_vec();
    if !localpart.is_empty() {
        address.push(b'@');
    }
    warren_xmpp::escape_into(&mut address, domain);
    address.into()
}
