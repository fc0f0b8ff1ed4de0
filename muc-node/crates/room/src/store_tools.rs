//! Support for the commands that read or write rooms directly in the store, such as import, restore and erase.

use data_encoding::BASE64;
use hmac::{Hmac, KeyInit, Mac};
use jid::BareJid;
use sha2::Sha256;
use warren_model::config::OccupantIdSalt;
use warren_model::log_summary::{Filter, Tag};
use warren_model::{LogRow, RoomConfig};
use warren_xmpp::{Content, ns};

use crate::feature::message::sanitize_message;
use crate::feature::transient::is_transient_message;
use crate::payload::{Message, Payload};

pub use crate::confusables::{is_visible as is_visible_nick, skeletons as nick_skeletons};
pub use crate::feature::archive::open_archive_queries;
pub use crate::feature::settings::set as set_field;
pub use crate::federation::sequence::digest;
pub use warren_federation::sharing::stored_copy;

/// Removes the elements that only a room may add to a message.
pub fn sanitized(content: &Content) -> Content {
    sanitize_message(content)
}

/// Whether a room would deliver a message with this content without archiving it.
pub fn is_transient(content: &Content) -> bool {
    is_transient_message(content)
}

/// Computes a user's occupant id (XEP-0421) as Prosody does, for a room that was imported from it. Prosody uses the JID
/// as the HMAC key and the salt as the data.
pub fn prosody_occupant_id(salt: &OccupantIdSalt, user: &BareJid) -> Box<str> {
    // HMAC accepts keys of any length.
    let Ok(mac) = <Hmac<Sha256> as KeyInit>::new_from_slice(user.as_str().as_bytes()) else { return Box::default() };
    BASE64.encode(&mac.chain_update(salt.0.as_bytes()).finalize().into_bytes()).into()
}

/// The occupant id stored inside a message that was imported from another server. The import stores it there if the
/// author's JID is unknown.
pub fn imported_occupant_id(message: &Message) -> Option<String> {
    let content = Content::parse(message.retracted.as_ref().unwrap_or(&message.content)).ok()?;
    content.find("occupant-id", ns::OCCUPANT_ID)?.attr("id").map(Into::into)
}

/// The occupant id in a log entry that was imported without its author's JID.
pub fn imported_author(row: &LogRow) -> Option<String> {
    match Payload::decode(&row.payload)? {
        Payload::Message(message) => imported_occupant_id(&message),
        _ => None,
    }
}

/// Tests whether room log entries belong to a given user. An instance is valid for one room only.
#[derive(Debug)]
pub struct Author<'a> {
    user: &'a BareJid,
    /// The user's occupant id (XEP-0421), if the room was imported from Prosody. Some imported messages have no JID,
    /// and only this id shows that the user wrote them.
    imported_occupant_id: Option<Box<str>>,
}

impl<'a> Author<'a> {
    /// Creates the test for the room with the configuration `config`.
    pub fn new(user: &'a BareJid, config: Option<&RoomConfig>) -> Self {
        let salt = config.and_then(|config| config.owners.occupant_id_salt.as_ref());
        Self { user, imported_occupant_id: salt.map(|salt| prosody_occupant_id(salt, user)) }
    }

    /// Selects every entry for which [`Self::wrote`] is true.
    pub fn filter(&self) -> Filter {
        let imported = self.imported_occupant_id.as_deref().map(Tag::occupant_id);
        Filter::any_of(imported.into_iter().chain([Tag::author(self.user.as_str())]))
    }

    /// Whether the entry records a message or an action of this user.
    pub fn wrote(&self, row: &LogRow) -> bool {
        match (&row.jid, &self.imported_occupant_id) {
            (Some(jid), _) => jid.to_bare() == *self.user,
            (None, Some(id)) => imported_author(row).as_deref() == Some(id),
            (None, None) => false,
        }
    }
}

/// Serialises a configuration for the room's stored record. [`crate::stored_config`] is the inverse.
pub fn config_to_store(config: &RoomConfig) -> Vec<u8> {
    let mut row = Vec::new();
    // Serialising plain data into a `Vec` cannot fail.
    let _ = ciborium::into_writer(config, &mut row);
    row
}

/// Decodes the record [`warren_model::RecordRow::WEBHOOKS`].
pub fn stored_webhooks(body: &[u8]) -> std::collections::BTreeMap<Box<str>, warren_model::CreatedWebhook> {
    ciborium::from_reader(body).unwrap_or_default()
}
