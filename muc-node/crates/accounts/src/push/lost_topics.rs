//! An ntfy topic that has ended without its user's choice. The user gets no more pages there, so the loss is reported
//! until the user turns ntfy on again, or declines to.

use std::collections::BTreeSet;

use warren_model::phone::TopicState;
use warren_model::push::Target;
use warren_store::StoreError;
use warren_store::accounts::{AccountRow, ItemRow, Snapshot, Transaction};

use super::targets::{NTFY_COLLECTION, TOPIC_ID, topic};
use crate::phones::publish;
use crate::{Account, Accounts, Result, existing};

/// The item that records the loss. It holds the former topic until a node has sent the last notification there.
const LOSS_ID: &str = "lost";

/// Call this wherever an account's credentials end together, because their holders could read the topic.
pub(crate) fn revoke_topic(tx: &mut Transaction<'_>, account: &str) -> Result<()> {
    publish::end_topic(tx, account, TopicState::Revoked)?;
    if let Some(item) = tx.item(account, NTFY_COLLECTION, TOPIC_ID)? {
        tx.delete_item(account, NTFY_COLLECTION, TOPIC_ID)?;
        tx.put_item(&ItemRow { id: LOSS_ID.to_owned(), ..item })?;
    }
    Ok(())
}

/// Follows an equal site that has revoked the topic. That site sends the last notification.
pub(crate) fn record_loss(tx: &mut Transaction<'_>, account: &str) -> Result<()> {
    if let Some(item) = tx.item(account, NTFY_COLLECTION, TOPIC_ID)? {
        tx.delete_item(account, NTFY_COLLECTION, TOPIC_ID)?;
        tx.put_item(&ItemRow { id: LOSS_ID.to_owned(), payload: Vec::new(), ..item })?;
    }
    Ok(())
}

pub(super) fn forget_loss(tx: &mut Transaction<'_>, account: &str) -> Result<()> {
    Ok(tx.delete_item(account, NTFY_COLLECTION, LOSS_ID)?)
}

/// The losses among some changed accounts.
pub(crate) struct Losses(Vec<ItemRow>);

impl Losses {
    pub fn read(db: &mut Snapshot<'_>, rows: &[AccountRow]) -> Result<Self, StoreError> {
        let names: Vec<_> = rows.iter().map(|row| row.name.clone()).collect();
        Ok(Self(db.item_of_each(&names, NTFY_COLLECTION, LOSS_ID)?))
    }

    /// Updates the names of the enabled accounts that have lost their topic. A disabled one needs no pages.
    pub fn apply(&self, mut names: BTreeSet<String>, rows: &[AccountRow], deleted: &[String]) -> BTreeSet<String> {
        for name in deleted {
            names.remove(name);
        }
        names.extend(self.0.iter().map(|item| item.account.clone()));
        for row in rows {
            if names.contains(&row.name) && (row.disabled || self.0.iter().all(|item| item.account != row.name)) {
                names.remove(&row.name);
            }
        }
        names
    }
}

impl Accounts {
    /// Sends the last notification to each former topic, unless another node has.
    pub(crate) async fn announce_losses(&self, losses: &Losses) -> Result<()> {
        for item in losses.0.iter().filter(|item| !item.payload.is_empty()) {
            let account = item.account.clone();
            let taken = self.write(move |tx| {
                let item = tx.item(&account, NTFY_COLLECTION, LOSS_ID)?.filter(|item| !item.payload.is_empty());
                let Some(item) = item else { return Ok(None) };
                tx.put_item(&ItemRow { payload: Vec::new(), ..item.clone() })?;
                Ok(Some(topic(&item.payload)))
            });
            if let Some(topic) = taken.await?
                && self.current_settings()?.clients.notifications.ntfy.is_some()
            {
                self.send_last_push(item.account.clone(), Target::Ntfy { topic })?;
            }
        }
        Ok(())
    }

    /// Whether an enabled account has lost its topic, and its user has not reacted yet.
    pub fn has_lost_topic(&self, name: &str) -> bool {
        self.0.progress.borrow().lost_topics.contains(name)
    }

    /// Records that the user wants no new topic.
    pub async fn accept_lost_topic(&self, account: &Account) -> Result<()> {
        let name = account.name.clone();
        let settings = self.current_settings()?;
        self.write(move |tx| {
            let row = existing(tx, &name)?;
            publish::turn_off(tx, &row, &settings)?;
            forget_loss(tx, &name)
        })
        .await
    }

    /// Waits until this node has applied all changes to accounts that are stored by now.
    pub async fn await_changes(&self) -> Result<()> {
        let version = self.read(|db| Ok(db.meta()?.version)).await?;
        self.await_progress(|progress| progress.version() >= version).await
    }
}
