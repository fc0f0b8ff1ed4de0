//! Decides from the read positions (XEP-0490) who has seen a message.

use std::collections::HashMap;

use warren_model::{RoomId, Seq};
use warren_room::ids::Keys;
use warren_store::StoreError;
use warren_store::accounts::{ItemRow, Snapshot};
use warren_xmpp::{Content, ns};

use crate::inbox::archive_ref;

pub(super) struct LoggedMessage<'a> {
    pub room: RoomId,
    pub keys: &'a Keys,
    pub id: &'a str,
    pub seq: Seq,
}

impl LoggedMessage<'_> {
    /// The accounts whose read position, with its exceptions for the inbox, covers this message.
    pub fn seen_by(&self, db: &mut Snapshot<'_>, positions: Vec<ItemRow>) -> Result<Vec<String>, StoreError> {
        let mut accounts = Vec::new();
        let mut accounts_by_position = HashMap::<String, Vec<String>>::new();
        for ItemRow { account, payload, .. } in positions {
            let item = Content::from_canonical(&payload).unwrap_or_default();
            let displayed = item.iter().next().map_or_default(|element| element.children());
            let inbox = displayed.find("inbox", ns::WARREN_UNREAD).map_or_default(|inbox| inbox.children());
            let lists =
                |name: &str| inbox.iter().any(|it| it.name == name && it.attr("id").as_deref() == Some(self.id));
            if lists("seen") {
                accounts.push(account);
            } else if !lists("unseen")
                && let Some(id) = displayed.find("stanza-id", ns::SID).and_then(|it| it.attr("id").map(String::from))
            {
                accounts_by_position.entry(id).or_default().push(account);
            }
        }
        for (id, readers) in accounts_by_position {
            // This site's ids hold their position, which spares the query for most earlier messages.
            let is_earlier = self.keys.decode(&id).is_some_and(|(_, seq)| seq < self.seq);
            if !is_earlier && db.log_position(self.room, &archive_ref(self.keys, &id))? >= Some(self.seq) {
                accounts.extend(readers);
            }
        }
        Ok(accounts)
    }
}
