//! Indexes the affiliation list for finding the recipients of notifications.

use std::collections::{BTreeMap, BTreeSet};

use jid::BareJid;
use warren_model::{Affiliation, AffiliationRow, Notify};

use crate::mention::NameIndex;

/// The number of users per room who may subscribe to notifications of all messages.
const MAX_ALL_MESSAGE_SUBSCRIBERS: usize = 1000;

/// Finds the users to notify of a message: the user whom a mentioned nick refers to, and the users who have subscribed
/// to all messages.
#[derive(Debug, Default)]
pub(crate) struct MentionIndex {
    /// The owner of each reserved nick, keyed by [`mention_key`].
    nicks: BTreeMap<Box<str>, BareJid>,
    /// The member who last used each nick, keyed by [`mention_key`].
    last_nicks: BTreeMap<Box<str>, BareJid>,
    /// The keys of both maps.
    names: NameIndex,
    all_message_subscribers: BTreeSet<BareJid>,
}

impl MentionIndex {
    /// Removes an affiliation entry from the indexes.
    pub(super) fn remove(&mut self, row: &AffiliationRow) {
        for (index, nick) in [(&mut self.nicks, &row.nick), (&mut self.last_nicks, &row.last_nick)] {
            if let Some(key) = nick.as_deref().map(mention_key).filter(|key| index.get(key) == Some(&row.jid)) {
                index.remove(&key);
                self.names.remove(&key);
            }
        }
        self.all_message_subscribers.remove(&row.jid);
    }

    /// Whether the room has reached its limit of subscribers to all messages.
    pub(crate) fn is_full(&self) -> bool {
        self.all_message_subscribers.len() >= MAX_ALL_MESSAGE_SUBSCRIBERS
    }

    /// The users who are notified of all messages.
    pub(crate) fn subscribers(&self) -> &BTreeSet<BareJid> {
        &self.all_message_subscribers
    }

    /// The member who last used this nick.
    pub(crate) fn last_user_of(&self, nick: &str) -> Option<&BareJid> {
        self.last_nicks.get(&mention_key(nick))
    }

    /// The user who has reserved a nick, or else the member who last used it. `key` is its [`mention_key`].
    pub(crate) fn account_of(&self, key: &str) -> Option<&BareJid> {
        self.nicks.get(key).or_else(|| self.last_nicks.get(key))
    }

    pub(crate) fn names(&self) -> &NameIndex {
        &self.names
    }
}

impl<'a> Extend<&'a AffiliationRow> for MentionIndex {
    fn extend<T: IntoIterator<Item = &'a AffiliationRow>>(&mut self, rows: T) {
        for row in rows {
            let last_nick = if row.value == Affiliation::Outcast { None } else { row.last_nick.as_deref() };
            for (index, nick) in [(&mut self.nicks, row.nick.as_deref()), (&mut self.last_nicks, last_nick)] {
                if let Some(key) = nick.map(mention_key)
                    && index.insert(key.clone(), row.jid.clone()).is_none()
                {
                    self.names.insert(&key.into());
                }
            }
            if row.notify == Notify::Everything {
                self.all_message_subscribers.insert(row.jid.clone());
            }
        }
    }
}

/// The form in which nicks and highlight words are compared: lower case, with single spaces between words.
pub(crate) fn mention_key(text: &str) -> Box<str> {
    text.to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ").into()
}
