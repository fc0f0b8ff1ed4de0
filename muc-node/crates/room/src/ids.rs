//! Ids that need no index, because each is computed from its subject and the room's secret.
//!
//! A message id starts with one encrypted block of (tag, epoch, seq). It is unguessable (XEP-0359 6, XEP-0313), unique because
//! epochs never repeat, and can be decoded without a table. A wrong tag identifies a foreign id.
//!
//! The *long* format appends a hash of the room's address, so that no other room can claim the id for one of its own messages.
//! Release 83d0614 issued the *short* format, which is the block alone. Its messages keep their short ids. Both formats resolve
//! for every message, because 18bf57b showed those same messages under long ids.

use std::sync::LazyLock;

use aes::Aes128;
use aes::cipher::{BlockCipherDecrypt, BlockCipherEncrypt, KeyInit};
use data_encoding::{Encoding, Specification};
use hmac::{Hmac, Mac};
use jid::BareJid;
use sha2::{Digest, Sha256};
use warren_model::config::OccupantIdSalt;
use warren_model::{Affiliation, Epoch, LogRow, RoomRows, Secret, Seq};

/// Says "one of ours" after decryption; a foreign id of the right length passes once in 2^32.
const TAG: u32 = 0x5741_5252;
/// The same of what was said at a replica before it had a place in any log.
const SAID: u32 = 0x5341_4944;
/// Characters of the encrypted block.
const BLOCK: usize = 26;
/// Characters of the hash of the room's address: 80 bits, so that nobody finds another room with the same.
const OWNER: usize = 16;
/// Longest id of an IQ that is forwarded; longer ones are refused.
pub const MAX_FORWARDED_ID: usize = 256;

static BASE32: LazyLock<Encoding> = LazyLock::new(|| {
    let mut spec = Specification::new();
    spec.symbols.push_str("abcdefghijklmnopqrstuvwxyz234567");
    // 128 bits do not fill 26 characters; whatever stands in the spare bits is not ours.
    spec.check_trailing_bits = true;
    spec.encoding().unwrap_or(data_encoding::BASE32_NOPAD)
});

/// The keys of one room, derived from its secret.
#[derive(Clone)]
pub struct Keys {
    id: Aes128,
    owner: Box<str>,
    /// See [`RoomRows::legacy_head`].
    legacy_head: Seq,
    occupant: [u8; 32],
    iq: [u8; 32],
    imported_salt: Option<OccupantIdSalt>,
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Keys(…)")
    }
}

fn mac(key: &[u8], parts: &[&[u8]]) -> [u8; 32] {
    // HMAC takes keys of every length, so this cannot fail; the fallback keeps the signature honest.
    let Ok(mut mac) = <Hmac<Sha256> as KeyInit>::new_from_slice(key) else { return [0; 32] };
    for (n, part) in parts.iter().enumerate() {
        if n > 0 {
            mac.update(&[0]);
        }
        mac.update(part);
    }
    mac.finalize().into_bytes().into()
}

/// What stands behind the block in ids of that room.
fn owner(room: &BareJid) -> Box<str> {
    BASE32.encode(&Sha256::digest(room.as_str())[..OWNER * 5 / 8]).into()
}

/// Whether an id of a log row may be one of that room's. Ids of rooms that are not Warren's look otherwise and say nothing.
pub(crate) fn may_be_of(id: &str, room: &BareJid) -> bool {
    id.len() != BLOCK + OWNER || !is_base32(id) || id[BLOCK..] == *owner(room)
}

fn is_base32(text: &str) -> bool {
    text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'2'..=b'7'))
}

/// Converts a short id that `room` issued to the long format. Returns `None` for any other id.
pub(crate) fn long_form(id: &str, room: &BareJid) -> Option<Box<str>> {
    (id.len() == BLOCK && is_base32(id)).then(|| [id, &owner(room)].concat().into())
}

/// Converts a long id to the short format. Returns `None` for any other id.
pub(crate) fn short_form(id: &str) -> Option<&str> {
    (id.len() == BLOCK + OWNER && is_base32(id)).then(|| &id[..BLOCK])
}

impl Keys {
    /// Derives the keys of a stored room.
    pub fn of(rows: &RoomRows) -> Self {
        Self { legacy_head: rows.legacy_head, ..Self::new(&rows.room.secret, &rows.room.jid) }
    }

    /// Derives the keys of a room that has no messages with short ids.
    pub fn new(secret: &Secret, room: &BareJid) -> Self {
        let id = mac(&secret.0, &[b"id"]);
        let mut key = [0; 16];
        key.copy_from_slice(&id[..16]);
        Self {
            id: Aes128::new(&key.into()),
            owner: owner(room),
            legacy_head: Seq(0),
            occupant: mac(&secret.0, &[b"occupant"]),
            iq: mac(&secret.0, &[b"iq"]),
            imported_salt: None,
        }
    }

    /// The id that clients and peers know a row by.
    pub fn row_id(&self, row: &LogRow) -> Box<str> {
        row.id.clone().unwrap_or_else(|| {
            let id = self.encode(row.epoch, row.seq);
            if row.seq <= self.legacy_head { id[..BLOCK].into() } else { id }
        })
    }

    /// The long id of a log position.
    pub fn encode(&self, epoch: Epoch, seq: Seq) -> Box<str> {
        self.block(TAG, epoch, seq)
    }

    /// The id of what is said at a replica, which goes to the primary first. No row is found by it but the one that has it.
    pub(crate) fn said(&self, epoch: Epoch, seq: Seq) -> Box<str> {
        self.block(SAID, epoch, seq)
    }

    /// Whether an id is one of these.
    pub(crate) fn is_said(&self, id: &str) -> bool {
        self.unblock(SAID, id).is_some()
    }

    fn block(&self, tag: u32, epoch: Epoch, seq: Seq) -> Box<str> {
        let mut block = [0; 16];
        block[..4].copy_from_slice(&tag.to_be_bytes());
        block[4..8].copy_from_slice(&epoch.0.to_be_bytes());
        block[8..].copy_from_slice(&seq.0.to_be_bytes());
        let mut block = block.into();
        self.id.encrypt_block(&mut block);
        let mut id = String::with_capacity(BLOCK + OWNER);
        BASE32.encode_append(&block, &mut id);
        id.push_str(&self.owner);
        id.into()
    }

    /// Decodes an id of this room in either format. Returns `None` for a foreign id.
    pub fn decode(&self, id: &str) -> Option<(Epoch, Seq)> {
        self.unblock(TAG, id)
    }

    fn unblock(&self, tag: u32, id: &str) -> Option<(Epoch, Seq)> {
        let block = Some(id.strip_suffix(&*self.owner).unwrap_or(id)).filter(|block| block.len() == BLOCK)?;
        let block: [u8; 16] = BASE32.decode(block.as_bytes()).ok()?.try_into().ok()?;
        let mut block = block.into();
        self.id.decrypt_block(&mut block);
        let word = |at: usize| u32::from_be_bytes([block[at], block[at + 1], block[at + 2], block[at + 3]]);
        (word(0) == tag).then(|| (Epoch(word(4)), Seq(u64::from(word(8)) << 32 | u64::from(word(12)))))
    }

    /// Derives the occupant ids of local users as Prosody does, if the room was imported from there.
    #[must_use]
    pub(crate) fn with_imported_salt(self, imported_salt: Option<OccupantIdSalt>) -> Self {
        Self { imported_salt, ..self }
    }

    /// The occupant id (XEP-0421), which is stable for each user and room.
    ///
    /// A remote user, whom a peer vouches for, never has the id of a local user with the same address. The id does not depend
    /// on the peer, because that can change.
    pub fn occupant_id(&self, user: &BareJid, is_remote: bool) -> Box<str> {
        if let Some(salt) = self.imported_salt.as_ref().filter(|_| !is_remote) {
            return crate::past::prosody_occupant_id(salt, user);
        }
        let origin: &[u8] = if is_remote { b"peer" } else { b"" };
        BASE32.encode(&mac(&self.occupant, &[origin, user.as_str().as_bytes()])[..20]).into()
    }

    /// The occupant id of a user who joined here, or through `peer`.
    ///
    /// Release 83d0614 included the peer's address in the id. Rooms that it used keep doing so, because clients have stored
    /// those ids.
    pub(crate) fn occupant_id_via(&self, user: &BareJid, peer: Option<&BareJid>) -> Box<str> {
        match peer.filter(|_| self.is_legacy()) {
            Some(peer) => {
                let digest = mac(&self.occupant, &[peer.as_str().as_bytes(), user.as_str().as_bytes()]);
                BASE32.encode(&digest[..20]).into()
            }
            None => self.occupant_id(user, peer.is_some()),
        }
    }

    /// Whether release 83d0614 used this room.
    pub(crate) fn is_legacy(&self) -> bool {
        self.legacy_head > Seq(0)
    }

    /// What somebody's affiliation adds to the version of the lists (XEP-0463).
    pub(crate) fn affiliation(&self, user: &BareJid, value: Affiliation) -> u128 {
        let mac = mac(&self.occupant, &[b"affiliation", value.as_str().as_bytes(), user.as_str().as_bytes()]);
        mac.iter().take(16).fold(0, |sum, byte| sum << 8 | u128::from(*byte))
    }

    /// The id under which an IQ of `asker` goes on to `target` (XEP-0045 17.4: ids must not be linkable).
    /// It carries all that the way back needs, so that no table of open requests exists.
    pub fn forward_id(&self, asker: &str, target: &str, id: &str) -> Option<Box<str>> {
        if id.len() > MAX_FORWARDED_ID {
            return None;
        }
        let full = mac(&self.iq, &[asker.as_bytes(), target.as_bytes(), id.as_bytes()]);
        let tag = &full[..8];
        let mut bytes = tag.to_vec();
        bytes.extend_from_slice(&mac(&self.iq, &[b"session", asker.as_bytes()])[..4]);
        bytes.extend_from_slice(id.as_bytes());
        self.mask(tag, &mut bytes[8..]);
        Some(BASE32.encode(&bytes).into())
    }

    /// Undoes [`Self::forward_id`] for an answer of `target`: which of the possible askers asked, and
    /// under which id. `None`: never asked.
    pub fn unforward<'a>(
        &self,
        id: &str,
        target: &str,
        askers: impl Iterator<Item = &'a str>,
    ) -> Option<(&'a str, String)> {
        let mut bytes = BASE32.decode(id.as_bytes()).ok()?;
        if bytes.len() < 12 || bytes.len() > 12 + MAX_FORWARDED_ID {
            return None;
        }
        let tag: [u8; 8] = bytes[..8].try_into().ok()?;
        self.mask(&tag, &mut bytes[8..]);
        let asked = String::from_utf8(bytes.split_off(12)).ok()?;
        let mut askers = askers.filter(|asker| mac(&self.iq, &[b"session", asker.as_bytes()])[..4] == bytes[8..12]);
        let asker =
            askers.find(|asker| mac(&self.iq, &[asker.as_bytes(), target.as_bytes(), asked.as_bytes()])[..8] == tag)?;
        Some((asker, asked))
    }

    /// A key stream per tag; encrypts and decrypts.
    fn mask(&self, tag: &[u8], bytes: &mut [u8]) {
        for (n, chunk) in bytes.chunks_mut(32).enumerate() {
            let stream = mac(&self.iq, &[b"mask", tag, &n.to_be_bytes()]);
            chunk.iter_mut().zip(stream).for_each(|(byte, key)| *byte ^= key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn room() -> BareJid {
        "rabbithole@rooms.wonderland.lit".parse().unwrap()
    }

    #[test]
    fn an_id_decodes_with_its_own_key_only() {
        let keys = Keys::new(&Secret([7; 32]), &room());
        let id = keys.encode(Epoch(1_790_000_000), Seq(42));
        assert_eq!(id.len(), 42);
        assert_eq!(keys.decode(&id), Some((Epoch(1_790_000_000), Seq(42))));
        assert_eq!(Keys::new(&Secret([8; 32]), &room()).decode(&id), None, "an earlier room's id is foreign");
        for foreign in ["", "é", "3f2504e0-4f89-11d3-9a0c-0305e82c3301", "abcdefghijklmnopqrstuvwxyz", &"é".repeat(13)]
        {
            assert_eq!(keys.decode(foreign), None, "{foreign}");
        }
    }

    #[test]
    fn short_and_long_ids_decode_to_the_same_position() {
        let keys = Keys::new(&Secret([7; 32]), &room());
        let long = keys.encode(Epoch(3), Seq(42));
        let short = short_form(&long).unwrap();
        assert_eq!(keys.decode(short), Some((Epoch(3), Seq(42))));
        assert_eq!(long_form(short, &room()), Some(long.clone()));
        let other_room = "mirror@rooms.looking.glass".parse().unwrap();
        assert_eq!(keys.decode(&long_form(short, &other_room).unwrap()), None);
        assert_eq!((short_form(&"é".repeat(21)), long_form(&"é".repeat(13), &room())), (None, None));
    }

    #[test]
    fn an_id_says_whose_it_is() {
        let id = Keys::new(&Secret([7; 32]), &room()).encode(Epoch(1), Seq(42));
        let liar: BareJid = "mirror@rooms.looking.glass".parse().unwrap();
        assert!(may_be_of(&id, &room()) && !may_be_of(&id, &liar));
        for foreign in ["", "3f2504e0-4f89-11d3-9a0c-0305e82c3301", &"é".repeat(21), &"A".repeat(42)] {
            assert!(may_be_of(foreign, &liar), "{foreign}");
        }
    }

    #[test]
    fn a_forwarded_iq_finds_its_way_back_to_the_session_that_asked() {
        let keys = Keys::new(&Secret([7; 32]), &room());
        let sessions = ["a@b/one", "a@b/two"];
        let id = keys.forward_id("a@b/two", "c@d/x", "q <1>").unwrap();
        assert!(!id.contains("q <1>"));
        assert_eq!(keys.unforward(&id, "c@d/x", sessions.into_iter()), Some(("a@b/two", "q <1>".into())));
        assert_eq!(keys.unforward(&id, "c@d/y", sessions.into_iter()), None, "somebody else answered");
        assert_eq!(keys.unforward(&id, "c@d/x", ["a@b/one"].into_iter()), None, "the session that asked is gone");
        assert_eq!(keys.unforward("zzzz", "c@d/x", sessions.into_iter()), None);
        assert!(keys.forward_id("a", "b", &"x".repeat(300)).is_none());
    }

    #[test]
    fn occupant_ids_tell_origins_apart() {
        let keys = Keys::new(&Secret([7; 32]), &room());
        let alice: BareJid = "alice@wonderland.lit".parse().unwrap();
        assert_ne!(keys.occupant_id(&alice, false), keys.occupant_id(&alice, true));
        assert_eq!(keys.occupant_id(&alice, false), keys.occupant_id(&alice, false));
    }
}
