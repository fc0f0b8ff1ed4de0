//! Message ids, occupant ids and the ids of forwarded IQs. Each is computed with keys derived from the room's secret,
//! so the room needs no table to look them up.
//!
//! A message id starts with one encrypted AES block. The block holds a constant tag, the ownership epoch and the
//! message's position in the room log. The id is unguessable (XEP-0359 6, XEP-0313). It is also unique, because the
//! epoch increases whenever a node takes ownership of the room. If the decrypted tag is wrong, another room issued the
//! id.
//!
//! An id has two formats. The *short* format is that block alone. The *long* format appends a hash of the room's
//! address, so that no other room can claim the id for one of its own messages. New messages get long ids. The
//! messages up to [`RoomRows::legacy_head`] keep their short ids. Clients may hold either, so lookups accept both.

use aes::Aes128;
use aes::cipher::{BlockCipherDecrypt, BlockCipherEncrypt, KeyInit};
use hmac::{Hmac, Mac};
use jid::BareJid;
use sha2::Sha256;
use warren_federation::ids::{BASE32, BLOCK_CHARS, ROOM_HASH_CHARS, room_hash};
use warren_model::config::OccupantIdSalt;
use warren_model::{Affiliation, Epoch, LogRow, RoomRows, Secret, Seq};

/// The first four bytes of the plaintext of a message id. If an id decrypts to this value, this room issued it. An id
/// from elsewhere matches by chance with probability 2^-32.
const POSITION_TAG: u32 = 0x5741_5252;
/// Replaces [`POSITION_TAG`] in the ids that [`Keys::replica_id`] generates.
const REPLICA_TAG: u32 = 0x5341_4944;
/// The maximum length of the `id` attribute of an IQ between occupants. The room refuses to forward an IQ with a longer
/// one.
pub const MAX_FORWARDED_ID_BYTES: usize = 256;

/// Identifies the author and the content of a message, without revealing either. See [`Keys::message_digest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MessageDigest(pub u64);

/// The keys of one room, derived from its secret.
#[derive(Clone)]
pub struct Keys {
    id: Aes128,
    room_hash: Box<str>,
    /// Messages up to this room log position keep their short ids. See [`RoomRows::legacy_head`].
    legacy_head: Seq,
    /// Holds the keyed state, which saves two SHA-256 blocks for each message.
    occupant: Hmac<Sha256>,
    iq: Hmac<Sha256>,
    imported_salt: Option<OccupantIdSalt>,
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Keys(…)")
    }
}

fn keyed(key: &[u8; 32]) -> Hmac<Sha256> {
    // HMAC pads a short key with zeros (RFC 2104). A whole block selects the constructor that cannot fail.
    let mut block = [0; 64];
    block[..key.len()].copy_from_slice(key);
    KeyInit::new(&block.into())
}

fn mac(key: &Hmac<Sha256>, parts: &[&[u8]]) -> [u8; 32] {
    let mut mac = key.clone();
    for (n, part) in parts.iter().enumerate() {
        if n > 0 {
            mac.update(&[0]);
        }
        mac.update(part);
    }
    mac.finalize().into_bytes().into()
}

impl Keys {
    /// Derives the keys of a stored room.
    pub fn of(rows: &RoomRows) -> Self {
        Self { legacy_head: rows.legacy_head, ..Self::new(&rows.room.secret, &rows.room.jid) }
    }

    /// Derives the keys of a room whose message ids all have the current, long format. Use [`Self::of`] for a stored
    /// room, which may have older messages.
    pub fn new(secret: &Secret, room: &BareJid) -> Self {
        let secret = keyed(&secret.0);
        let id = mac(&secret, &[b"id"]);
        let mut key = [0; 16];
        key.copy_from_slice(&id[..16]);
        Self {
            id: Aes128::new(&key.into()),
            room_hash: room_hash(room),
            legacy_head: Seq(0),
            occupant: keyed(&mac(&secret, &[b"occupant"])),
            iq: keyed(&mac(&secret, &[b"iq"])),
            imported_salt: None,
        }
    }

    /// The stanza id of a room log row, as clients and federated rooms see it. A message from another site keeps its
    /// original id. Any other id is computed from the row's position. The short format omits the hash of the room's
    /// address.
    pub fn row_id(&self, row: &LogRow) -> Box<str> {
        row.id.clone().unwrap_or_else(|| {
            let id = self.encode(row.epoch, row.seq);
            if row.seq <= self.legacy_head { id[..BLOCK_CHARS].into() } else { id }
        })
    }

    /// The message id, in the long format, for the room log position `seq` that was written in the ownership epoch
    /// `epoch`.
    pub fn encode(&self, epoch: Epoch, seq: Seq) -> Box<str> {
        self.encode_with_tag(POSITION_TAG, epoch, seq)
    }

    /// The id that a replica room assigns to a message before it sends the message to the primary room, which orders
    /// the messages of all sites. The id does not give the message's final log position, so [`Self::decode`] rejects
    /// it. The message must be looked up by its stored id instead.
    pub(crate) fn replica_id(&self, epoch: Epoch, seq: Seq) -> Box<str> {
        self.encode_with_tag(REPLICA_TAG, epoch, seq)
    }

    /// Whether [`Self::replica_id`] generated this id.
    pub(crate) fn is_replica_id(&self, id: &str) -> bool {
        self.decode_with_tag(REPLICA_TAG, id).is_some()
    }

    fn encode_with_tag(&self, tag: u32, epoch: Epoch, seq: Seq) -> Box<str> {
        let mut block = [0; 16];
        block[..4].copy_from_slice(&tag.to_be_bytes());
        block[4..8].copy_from_slice(&epoch.0.to_be_bytes());
        block[8..].copy_from_slice(&seq.0.to_be_bytes());
        let mut block = block.into();
        self.id.encrypt_block(&mut block);
        let mut id = String::with_capacity(BLOCK_CHARS + ROOM_HASH_CHARS);
        BASE32.encode_append(&block, &mut id);
        id.push_str(&self.room_hash);
        id.into()
    }

    /// Decodes a message id, short or long, into its ownership epoch and its room log position. Returns `None` if this
    /// room did not issue the id.
    pub fn decode(&self, id: &str) -> Option<(Epoch, Seq)> {
        self.decode_with_tag(POSITION_TAG, id)
    }

    fn decode_with_tag(&self, tag: u32, id: &str) -> Option<(Epoch, Seq)> {
        let block = Some(id.strip_suffix(&*self.room_hash).unwrap_or(id)).filter(|block| block.len() == BLOCK_CHARS)?;
        let block: [u8; 16] = BASE32.decode(block.as_bytes()).ok()?.try_into().ok()?;
        let mut block = block.into();
        self.id.decrypt_block(&mut block);
        let word = |at: usize| u32::from_be_bytes([block[at], block[at + 1], block[at + 2], block[at + 3]]);
        (word(0) == tag).then(|| (Epoch(word(4)), Seq(u64::from(word(8)) << 32 | u64::from(word(12)))))
    }

    /// Sets the salt of a room that was imported from Prosody. With a salt, local users keep the occupant ids that
    /// Prosody gave them.
    #[must_use]
    pub(crate) fn with_imported_salt(self, imported_salt: Option<OccupantIdSalt>) -> Self {
        Self { imported_salt, ..self }
    }

    /// The occupant id (XEP-0421), which is stable for each user and room.
    ///
    /// A user gets one id when joining this room directly, and a different one when joining on another site
    /// (`is_remote`). The remote id is the same whichever federated room relays the user's stanzas, because that route
    /// can change.
    pub fn occupant_id(&self, user: &BareJid, is_remote: bool) -> Box<str> {
        if let Some(salt) = self.imported_salt.as_ref().filter(|_| !is_remote) {
            return crate::store_tools::prosody_occupant_id(salt, user);
        }
        let origin: &[u8] = if is_remote { b"peer" } else { b"" };
        BASE32.encode(&mac(&self.occupant, &[origin, user.as_str().as_bytes()])[..20]).into()
    }

    /// The occupant id of a user who joined this room directly (`peer` is `None`) or through the federated room `peer`.
    ///
    /// In a room with short message ids, the id also depends on the address of `peer`. Clients have stored such ids.
    pub(crate) fn occupant_id_via(&self, user: &BareJid, peer: Option<&BareJid>) -> Box<str> {
        match peer.filter(|_| self.is_legacy()) {
            Some(peer) => {
                let digest = mac(&self.occupant, &[peer.as_str().as_bytes(), user.as_str().as_bytes()]);
                BASE32.encode(&digest[..20]).into()
            }
            None => self.occupant_id(user, peer.is_some()),
        }
    }

    /// Whether the room log has rows with short ids.
    pub(crate) fn is_legacy(&self) -> bool {
        self.legacy_head > Seq(0)
    }

    /// The keyed hash of one affiliation entry. The version of the affiliation list is the sum of these (XEP-0463).
    pub(crate) fn affiliation_hash(&self, user: &BareJid, value: Affiliation) -> u128 {
        let mac = mac(&self.occupant, &[b"affiliation", value.as_str().as_bytes(), user.as_str().as_bytes()]);
        mac.iter().take(16).fold(0, |sum, byte| sum << 8 | u128::from(*byte))
    }

    /// The keyed hash of a message. Without the key, no user can construct a collision with another user's message.
    pub(crate) fn message_digest(&self, author: &BareJid, content: &[u8]) -> MessageDigest {
        let mac = mac(&self.occupant, &[b"message", author.as_str().as_bytes(), content]);
        MessageDigest(mac.iter().take(8).fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }

    /// The `id` attribute with which the room forwards an IQ from `requester` to `target`. It encodes everything needed
    /// to route the response, so the room keeps no table of pending requests. The result is encrypted, so that the
    /// target cannot recognise the requester by the original `id` (XEP-0045 17.4). Returns `None` if `id` is too long.
    pub fn forward_id(&self, requester: &str, target: &str, id: &str) -> Option<Box<str>> {
        if id.len() > MAX_FORWARDED_ID_BYTES {
            return None;
        }
        let full = mac(&self.iq, &[requester.as_bytes(), target.as_bytes(), id.as_bytes()]);
        let tag = &full[..8];
        let mut bytes = tag.to_vec();
        bytes.extend_from_slice(&mac(&self.iq, &[b"session", requester.as_bytes()])[..4]);
        bytes.extend_from_slice(id.as_bytes());
        self.apply_key_stream(tag, &mut bytes[8..]);
        Some(BASE32.encode(&bytes).into())
    }

    /// Reverses [`Self::forward_id`] for a response from `target`. Returns the matching requester and the original id,
    /// or `None` if none of `requesters` sent the request.
    pub fn decode_forwarded_id<'a>(
        &self,
        id: &str,
        target: &str,
        requesters: impl Iterator<Item = &'a str>,
    ) -> Option<(&'a str, String)> {
        let mut bytes = BASE32.decode(id.as_bytes()).ok()?;
        if bytes.len() < 12 || bytes.len() > 12 + MAX_FORWARDED_ID_BYTES {
            return None;
        }
        let tag: [u8; 8] = bytes[..8].try_into().ok()?;
        self.apply_key_stream(&tag, &mut bytes[8..]);
        let original_id = String::from_utf8(bytes.split_off(12)).ok()?;
        let mut requesters =
            requesters.filter(|requester| mac(&self.iq, &[b"session", requester.as_bytes()])[..4] == bytes[8..12]);
        let requester = requesters.find(|requester| {
            mac(&self.iq, &[requester.as_bytes(), target.as_bytes(), original_id.as_bytes()])[..8] == tag
        })?;
        Some((requester, original_id))
    }

    /// Encrypts or decrypts `bytes` with a key stream derived from `tag`.
    fn apply_key_stream(&self, tag: &[u8], bytes: &mut [u8]) {
        for (n, chunk) in bytes.chunks_mut(32).enumerate() {
            let stream = mac(&self.iq, &[b"mask", tag, &n.to_be_bytes()]);
            chunk.iter_mut().zip(stream).for_each(|(byte, key)| *byte ^= key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use warren_federation::ids::{long_form, may_be_issued_by, short_form};

    fn room() -> BareJid {
        "rabbithole@rooms.wonderland.lit".parse().unwrap()
    }

    #[test]
    fn id_decodes_only_with_its_own_key() {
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
    fn long_id_identifies_the_issuing_room() {
        let id = Keys::new(&Secret([7; 32]), &room()).encode(Epoch(1), Seq(42));
        let other_room: BareJid = "mirror@rooms.looking.glass".parse().unwrap();
        assert!(may_be_issued_by(&id, &room()) && !may_be_issued_by(&id, &other_room));
        for foreign in ["", "3f2504e0-4f89-11d3-9a0c-0305e82c3301", &"é".repeat(21), &"A".repeat(42)] {
            assert!(may_be_issued_by(foreign, &other_room), "{foreign}");
        }
    }

    #[test]
    fn forwarded_iq_id_decodes_to_the_requesting_session() {
        let keys = Keys::new(&Secret([7; 32]), &room());
        let sessions = ["a@b/one", "a@b/two"];
        let id = keys.forward_id("a@b/two", "c@d/x", "q <1>").unwrap();
        assert!(!id.contains("q <1>"));
        assert_eq!(keys.decode_forwarded_id(&id, "c@d/x", sessions.into_iter()), Some(("a@b/two", "q <1>".into())));
        assert_eq!(
            keys.decode_forwarded_id(&id, "c@d/y", sessions.into_iter()),
            None,
            "the response is not from the target"
        );
        assert_eq!(
            keys.decode_forwarded_id(&id, "c@d/x", ["a@b/one"].into_iter()),
            None,
            "the requesting session has left"
        );
        assert_eq!(keys.decode_forwarded_id("zzzz", "c@d/x", sessions.into_iter()), None);
        assert!(keys.forward_id("a", "b", &"x".repeat(300)).is_none());
    }

    #[test]
    fn occupant_id_differs_for_local_and_remote_users() {
        let keys = Keys::new(&Secret([7; 32]), &room());
        let alice: BareJid = "alice@wonderland.lit".parse().unwrap();
        assert_ne!(keys.occupant_id(&alice, false), keys.occupant_id(&alice, true));
        assert_eq!(keys.occupant_id(&alice, false), keys.occupant_id(&alice, false));
    }
}
