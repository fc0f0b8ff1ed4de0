//! A user's choices about notifications, which the web client keeps in private XML (XEP-0049).

use std::collections::HashMap;

use jid::BareJid;
use warren_gateway::account::Collection;
use warren_model::notification::{Notification, Reason};
use warren_model::push::Target;
use warren_model::{ClientSettings, Group};
use warren_os::clock;
use warren_store::StoreError;
use warren_store::accounts::{AccountRow, Snapshot};
use warren_xmpp::Content;

use super::targets;
use crate::credentials::token_hash;
use crate::phones::Standings;

const NS: &str = "urn:warren:web-client:0";
pub(crate) const CHOICES_ID: &str = "{urn:warren:web-client:0}preferences";
/// Every node keeps the followed rooms of all accounts in memory.
const MAX_FOLLOWED_ROOMS: usize = 500;

/// The children of `<preferences/>`.
#[derive(Default)]
pub(super) struct Choices(Content);

impl Choices {
    /// The choices of those accounts that have stored any.
    pub fn read(db: &mut Snapshot<'_>, accounts: &[String]) -> Result<HashMap<String, Self>, StoreError> {
        let items = db.item_of_each(accounts, Collection::Private.name(), CHOICES_ID)?;
        let parse = |xml: &[u8]| Some(Self(Content::from_canonical(xml)?.find("preferences", NS)?.children()));
        Ok(items.into_iter().filter_map(|item| Some((item.account, parse(&item.payload)?))).collect())
    }

    /// The addresses of the rooms that have this level.
    fn rooms(&self, level: &str) -> impl Iterator<Item = String> {
        let rooms = self.0.iter().filter(move |it| it.is("room", NS) && it.attr("notify").as_deref() == Some(level));
        rooms.filter_map(|room| room.attr("jid").map(String::from))
    }

    pub fn allow_pages(&self) -> bool {
        !self.0.has("dnd", NS) || !self.0.has("quiet-urgent", NS)
    }

    pub fn allow(&self, notification: &Notification, reason: Reason) -> bool {
        let has_level = |level| self.rooms(level).any(|room| room == notification.room.as_str());
        if notification.is_clearing() {
            true
        } else if self.0.has("dnd", NS) {
            notification.is_urgent && self.allow_pages()
        } else if reason == Reason::Follower {
            has_level("all")
        } else {
            notification.is_urgent || !has_level("none")
        }
    }
}

pub(crate) fn allows_pages(db: &mut Snapshot<'_>, account: &str) -> Result<bool, StoreError> {
    Ok(Choices::read(db, &[account.to_owned()])?.values().all(Choices::allow_pages))
}

/// The groups that follow from each account's devices: whether it can be paged, and the rooms for which it has chosen all
/// messages. Omits the accounts that cannot receive a push, so that they cost a room nothing.
pub(crate) fn device_groups(
    db: &mut Snapshot<'_>,
    rows: &[AccountRow],
    standings: &Standings,
    settings: &ClientSettings,
) -> Result<HashMap<String, Vec<Group>>, StoreError> {
    let now = clock::wall();
    let mut groups = HashMap::new();
    for batch in rows.chunks(super::BATCH_RECIPIENTS) {
        let names: Vec<String> = batch.iter().map(|row| row.name.clone()).collect();
        let mut devices = HashMap::<_, Vec<_>>::new();
        for (name, target) in targets::read(db, &names, settings)? {
            devices.entry(name).or_default().push(target);
        }
        let mut all_choices = Choices::read(db, &devices.keys().cloned().collect::<Vec<_>>())?;
        for row in batch {
            let Some(devices) = devices.get(&row.name) else { continue };
            let choices = all_choices.remove(&row.name).unwrap_or_default();
            let rooms = choices.rooms("all").filter_map(|room| BareJid::new(&room).ok());
            let mut own: Vec<_> = rooms.take(MAX_FOLLOWED_ROOMS).map(Group::FollowersOf).collect();
            let standing = standings.of(row, settings);
            if choices.allow_pages() && standing.may_be_paged(now) {
                let topic = standing.subscription().map(|shared| &shared.topic);
                let topic = topic.filter(|topic| devices.contains(&Target::Ntfy { topic: (*topic).clone() }));
                let digest = topic.and_then(|topic| token_hash(topic).first_chunk().copied().map(u64::from_be_bytes));
                own.push(Group::Pageable);
                if devices.iter().any(|device| matches!(device, Target::Ntfy { .. })) {
                    own.push(digest.map_or(Group::LocalTopic, Group::SharedTopic));
                }
            }
            groups.insert(row.name.clone(), own);
        }
    }
    Ok(groups)
}
