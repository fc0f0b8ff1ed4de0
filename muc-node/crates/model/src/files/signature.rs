//! The signature in a file's URL, with which a client that cannot log in over HTTP downloads the file.

use hmac::{Hmac, KeyInit, Mac};
use jid::BareJid;
use sha2::Sha256;

use super::FileId;
use crate::{Secret, UnixMs};

const DAY_BYTES: usize = 2;
const MAC_BYTES: usize = 12;
const MILLISECONDS_PER_DAY: u64 = 24 * 60 * 60 * 1000;
/// A signature is valid on the day of its issue and the 34 that follow.
const LIFETIME_DAYS: u16 = 35;
/// Clients cache a file by its URL, so a room repeats one signature for this long.
const RENEWAL_DAYS: u16 = 14;

/// The day of issue, followed by a truncated HMAC under the site's key ([`super::FileQuery::Key`]).
///
/// A room's signature covers the room's address, and opens only a file of that room. Otherwise, anybody who knows an id
/// could post it in another room to have it signed.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct FileSignature(pub(super) [u8; DAY_BYTES + MAC_BYTES]);

impl FileSignature {
    /// The signature for the URL of an upload slot. It stays valid when the file is posted.
    pub fn for_upload(key: &Secret, id: FileId, now: UnixMs) -> Self {
        Self::sign(key, id, None, day_of(now))
    }

    /// The signature that the readers of `room` get. `posted` is the one in the author's link, from whose day the
    /// renewals count. Until the first renewal, a link from this site's upload slot stays as the author wrote it.
    pub fn for_room(key: &Secret, id: FileId, room: &BareJid, posted: Option<Self>, now: UnixMs) -> Self {
        let today = day_of(now);
        let age = (i32::from(today) - i32::from(posted.unwrap_or_default().day())).rem_euclid(RENEWAL_DAYS.into());
        let day = today.saturating_sub(u16::try_from(age).unwrap_or_default());
        match posted {
            Some(posted) if posted.day() == day && posted.verify(key, id, None) => posted,
            _ => Self::sign(key, id, Some(room), day),
        }
    }

    /// Whether the signature opens the file `id`, which was posted in `room`, if any.
    pub fn is_valid(self, key: &Secret, id: FileId, room: Option<&BareJid>, now: UnixMs) -> bool {
        // Another node's clock may have passed midnight. A later day comes from a wrong clock, and would not expire.
        let is_current = (-1..i32::from(LIFETIME_DAYS)).contains(&(i32::from(day_of(now)) - i32::from(self.day())));
        is_current && (self.verify(key, id, room) || self.verify(key, id, None))
    }

    fn day(self) -> u16 {
        u16::from_be_bytes([self.0[0], self.0[1]])
    }

    fn sign(key: &Secret, id: FileId, room: Option<&BareJid>, day: u16) -> Self {
        let mut signature = Self::default();
        signature.0[..DAY_BYTES].copy_from_slice(&day.to_be_bytes());
        signature.0[DAY_BYTES..].copy_from_slice(&mac(key, id, room, day).finalize().into_bytes()[..MAC_BYTES]);
        signature
    }

    fn verify(self, key: &Secret, id: FileId, room: Option<&BareJid>) -> bool {
        mac(key, id, room, self.day()).verify_truncated_left(&self.0[DAY_BYTES..]).is_ok()
    }
}

fn day_of(time: UnixMs) -> u16 {
    u16::try_from(time.0 / MILLISECONDS_PER_DAY).unwrap_or(u16::MAX)
}

fn mac(key: &Secret, id: FileId, room: Option<&BareJid>, day: u16) -> Hmac<Sha256> {
    let mac = <Hmac<Sha256> as KeyInit>::new_from_slice(&key.0).expect("HMAC accepts any key length");
    mac.chain_update(id.0).chain_update(day.to_be_bytes()).chain_update(room.map_or("", |room| room.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: Secret = Secret([1; 32]);
    const ID: FileId = FileId([7; 20]);

    fn day(number: u64) -> UnixMs {
        UnixMs((20_003 + number) * MILLISECONDS_PER_DAY + 5)
    }

    fn room() -> BareJid {
        BareJid::new("ops@rooms.example.org").unwrap()
    }

    #[test]
    fn link_changes_every_two_weeks_and_lasts_three_to_five() {
        let slot = FileSignature::for_upload(&KEY, ID, day(0));
        let shown = |number| FileSignature::for_room(&KEY, ID, &room(), Some(slot), day(number));
        assert_eq!(shown(0), slot);
        for number in 1..100 {
            assert_eq!(shown(number) != shown(number - 1), number % 14 == 0, "day {number}");
            let is_valid_after = |days| shown(number).is_valid(&KEY, ID, Some(&room()), day(number + days));
            assert_eq!([0, 21, 35].map(is_valid_after), [true, true, false], "day {number}");
        }
    }

    #[test]
    fn signature_opens_only_its_file_in_its_room_on_its_site() {
        let signature = FileSignature::for_room(&KEY, ID, &room(), None, day(0));
        assert!(signature.is_valid(&KEY, ID, Some(&room()), day(0)));
        assert!(!signature.is_valid(&KEY, FileId([8; 20]), Some(&room()), day(0)));
        assert!(!signature.is_valid(&KEY, ID, Some(&BareJid::new("board@rooms.example.org").unwrap()), day(0)));
        assert!(!signature.is_valid(&KEY, ID, None, day(0)));
        assert!(!signature.is_valid(&Secret([2; 32]), ID, Some(&room()), day(0)));
        let mut postdated = signature;
        postdated.0[..DAY_BYTES].copy_from_slice(&day_of(day(300)).to_be_bytes());
        assert!(!postdated.is_valid(&KEY, ID, Some(&room()), day(300)));
    }

    #[test]
    fn signature_from_a_clock_that_was_ahead_is_refused() {
        let issued_on = |number| FileSignature::for_upload(&KEY, ID, day(number)).is_valid(&KEY, ID, None, day(0));
        assert_eq!([1, 2, 730].map(issued_on), [true, false, false]);
    }
}
