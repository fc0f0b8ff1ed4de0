//! Room avatars (XEP-0486). Owners set the avatar with a vCard (XEP-0054), and disco#info publishes its hash. Owners
//! may do so even in a room that a FederatedRoom resource configures, because that resource has no field for the
//! avatar.

use data_encoding::{BASE64_NOPAD, HEXLOWER};
use sha1::{Digest, Sha1};
use warren_model::{Affiliation, Row};
use warren_xmpp::{ChildRef, Condition, Content, El, ErrorType, IqType, StanzaWriter, ns};

use super::{Feature, Incoming, config, disco};
use crate::room::Room;
use crate::state::{Outbox, RoomInfo};

pub(super) const FEATURE: Feature = Feature { vars: &[ns::VCARD], handle };

/// The size limit of a vCard, which the room keeps in memory. This equals the highest value that the `maxStanzaBytes`
/// setting allows, so an oversized vCard normally exceeds `maxStanzaBytes` first.
const MAX_VCARD_BYTES: usize = 448 << 10;
/// The maximum number of pictures whose hashes are published.
const MAX_PHOTOS: usize = 4;

/// The vCard of a room.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Vcard {
    /// The serialised `<vCard/>` element. Empty if the room has none.
    bytes: Vec<u8>,
    /// SHA-1 of each picture in it (XEP-0153).
    hashes: Vec<String>,
}

impl Vcard {
    /// The hashes of the pictures, for disco#info.
    pub(super) fn hashes(&self) -> &[String] {
        &self.hashes
    }

    fn send(&self, incoming: &Incoming<'_>, info: &RoomInfo, outbox: &mut Outbox) {
        let head = &incoming.stanza.head;
        let answer = StanzaWriter::new(IqType::Result).from(info.jid().as_str()).id(head.id.as_deref());
        let answer =
            if self.bytes.is_empty() { answer.el(El::ns("vCard", ns::VCARD)) } else { answer.raw(&self.bytes) };
        outbox.send_reply(head, answer.finish().to(&incoming.from));
    }

    /// Replaces and stores the vCard. Returns whether it changed.
    fn set(&mut self, bytes: Vec<u8>, outbox: &mut Outbox) -> bool {
        let changed = bytes != self.bytes;
        if changed {
            outbox.persist(Row::Vcard(bytes.clone()));
            *self = Self::from(bytes);
        }
        changed
    }
}

impl From<Vec<u8>> for Vcard {
    fn from(bytes: Vec<u8>) -> Self {
        let vcard = Content::parse(&bytes).unwrap_or_default();
        let hashes = vcard.iter().flat_map(|vcard| hashes(&vcard)).flatten().collect();
        Self { bytes, hashes }
    }
}

/// The hash of each embedded picture, or `None` for a picture that is not valid base64. An empty `PHOTO` is skipped,
/// because clients send one to remove the avatar.
fn hashes(vcard: &ChildRef<'_>) -> Vec<Option<String>> {
    let children = vcard.children();
    let photos = children.iter().filter(|child| child.is("PHOTO", ns::VCARD));
    let base64 = photos.filter_map(|photo| {
        let text: String = photo.children().find("BINVAL", ns::VCARD)?.text().split_ascii_whitespace().collect();
        (!text.is_empty()).then_some(text)
    });
    let hash = |text: String| {
        let picture = BASE64_NOPAD.decode(text.trim_end_matches('=').as_bytes()).ok()?;
        Some(HEXLOWER.encode(&Sha1::digest(picture)))
    };
    base64.take(MAX_PHOTOS).map(hash).collect()
}

fn handle(room: &mut Room, incoming: &Incoming<'_>) -> bool {
    if incoming.nick.is_some() || !incoming.is_request() {
        return false;
    }
    let Some(vcard) = incoming.stanza.content.find("vCard", ns::VCARD) else { return false };
    let head = &incoming.stanza.head;
    if disco::is_private_to(room, incoming) {
        room.outbox.refuse(
            head,
            ErrorType::Auth,
            Condition::Forbidden,
            "only members may see the picture of this room",
        );
    } else if incoming.is(IqType::Get) {
        room.features.vcard.send(incoming, &room.info, &mut room.outbox);
    } else if room.affiliation(&incoming.from.to_bare()) < Affiliation::Owner {
        room.outbox.refuse(head, ErrorType::Auth, Condition::Forbidden, "only owners may change the picture of a room");
    } else if vcard.bytes.len() > MAX_VCARD_BYTES {
        room.outbox.refuse(
            head,
            ErrorType::Modify,
            Condition::NotAcceptable,
            "a vCard may have at most 448 KiB: choose a smaller picture",
        );
    } else if hashes(&vcard).contains(&None) {
        room.outbox.refuse(head, ErrorType::Modify, Condition::BadRequest, "the picture in BINVAL is not valid base64");
    } else {
        room.outbox.send_result(head, None);
        let is_empty = vcard.children().is_empty();
        let bytes = if is_empty { Vec::new() } else { vcard.bytes.to_vec() };
        if room.features.vcard.set(bytes, &mut room.outbox) {
            config::broadcast_change(room, vec![104]);
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vcard_has_one_hash_per_embedded_picture() {
        let vcard = |inner: &str| Vcard::from(format!("<vCard xmlns='vcard-temp'>{inner}</vCard>").into_bytes()).hashes;
        let photo = "<PHOTO><TYPE>image/png</TYPE><BINVAL>\n  YW\n  Jj</BINVAL></PHOTO>";
        assert_eq!(vcard(photo), ["a9993e364706816aba3e25717850c26c9cd0d89d"]);
        assert_eq!(vcard(&photo.repeat(2)).len(), 2);
        for none in
            ["", "<FN>Tea</FN>", "<PHOTO><EXTVAL>https://tea.lit</EXTVAL></PHOTO>", "<PHOTO><BINVAL>%</BINVAL></PHOTO>"]
        {
            assert!(vcard(none).is_empty(), "{none}");
        }
    }
}
